//! The commands that change the members: where they find the cluster, what they ask consent for, and what they say about a blocked change.

use super::ClusterFolder;
use crate::command::process::loopback;
use anyhow::anyhow;
use std::net::SocketAddr;
use tidemark_core::id::NodeId;
use tidemark_core::wire::RollReply;
use tidemark_harness::operator::{Answers, overview};
use tidemark_live::control;
use tidemark_live::interactive::node_selector::option;
use tidemark_live::standalone::StandaloneCluster;
use tidemark_replica::membership_order::{MembershipOrder, OrderAction};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::program::program;
use tidemark_support::terminal::print;

#[derive(clap::Args)]
pub(in crate::command) struct ClusterLocation {
    /// Address of any node that is up, if the nodes were started with `tidemark node`.
    #[arg(long, value_name = "ADDRESS", value_parser = loopback, conflicts_with = "out")]
    pub(super) address: Option<SocketAddr>,
    #[command(flatten)]
    pub(super) of: ClusterFolder,
}

#[derive(clap::Args)]
pub(in crate::command) struct OverrideArguments {
    /// Members that are gone for good, like n3 or n3,n5: the change does not wait for them. Without --yes, it only says what that risks.
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    without: Vec<NodeId>,
    /// Accept the risks of --without.
    #[arg(long, requires = "without")]
    yes: bool,
    #[command(flatten)]
    at: ClusterLocation,
}

impl OverrideArguments {
    /// Sends an order. If it goes on without a member and has no consent, this fails with the risks instead.
    pub(super) fn order(&self, action: OrderAction) -> anyhow::Result<()> {
        let order = MembershipOrder::new(action, self.without.iter().copied());
        if !order.without.is_empty() && !self.yes {
            return Err(anyhow!(risks(&order, &self.at.answers()?))).class(ErrorClass::Usage);
        }
        self.at.send(order)
    }
}

impl ClusterLocation {
    /// Sends an order, and prints how far the change is.
    pub(super) fn send(&self, order: MembershipOrder) -> anyhow::Result<()> {
        let sent = match self.address {
            Some(address) => {
                StandaloneCluster::find(address).and_then(|cluster| cluster.order(order.clone()))
            }
            None => {
                control::order(&self.of.out, &order).map(|reply| reply.roll.unwrap_or_default())
            }
        };
        let roll = match sent {
            Ok(roll) => roll,
            Err(refusal) => {
                let explained = match self.advice(&order) {
                    Some(advice) => anyhow!("{refusal:#}\n  {advice}"),
                    None => refusal,
                };
                return Err(explained).class(ErrorClass::Cluster);
            }
        };
        if order.action == OrderAction::Cancel && roll.change.is_empty() {
            print("the change is cancelled\n")?;
        }
        print(&format!("{}\n", self.progress(&roll)))
    }

    /// Says how far the change is. If it is blocked, further lines give the ways out.
    pub(super) fn progress(&self, roll: &RollReply) -> String {
        let version = format!("membership version {}", roll.number);
        if roll.change.is_empty() {
            return format!("{version}: no change is under way");
        }
        let step = if is_cancelling(roll) {
            "being cancelled"
        } else {
            &roll.step
        };
        let mut text = format!("{version}: {} is {step}", roll.change);
        if !roll.without.is_empty() {
            text += &format!(", without {}", roll.without.join(", "));
        }
        if !roll.blocked_by.is_empty() {
            let blockers = roll.blocked_by.join(", ");
            text += &format!("; it is blocked by {blockers}\n{}", self.ways_out(roll));
        } else if !roll.awaited.is_empty() {
            text += &format!("; it waits for {}", roll.awaited.join(", "));
        }
        text
    }

    fn ways_out(&self, roll: &RollReply) -> String {
        let blockers = roll.blocked_by.join(", ");
        let mut lines = vec![format!(
            "it goes on as soon as it can reach {blockers} again; otherwise:"
        )];
        if !is_cancelling(roll) {
            lines.push(format!("to take it back: {}", self.command("cancel")));
        }
        let mut undecided = roll.blocked_by.clone();
        undecided.retain(|node| !roll.without.contains(node));
        if undecided.is_empty() {
            lines.push(format!(
                "then replace or remove {blockers} first, because some keys have no other node to go to"
            ));
        } else {
            let proceed = self.command(&format!("proceed --without {}", undecided.join(",")));
            lines.push(format!("to go on anyway: {proceed}"));
        }
        let indented: Vec<_> = lines.iter().map(|line| format!("    {line}")).collect();
        indented.join("\n")
    }

    /// What may help after an order was refused: the ways out of a blocked change, or to go on without silent members.
    fn advice(&self, order: &MembershipOrder) -> Option<String> {
        let answers = self.answers().ok()?;
        let roll = overview(&answers)?;
        if !roll.change.is_empty() {
            return (!roll.blocked_by.is_empty()).then(|| self.progress(&roll));
        }
        // A member that is known to be down keeps no change from beginning.
        let is_obstacle = |name: &&str| {
            let is_silent = |node| !answers.contains_key(&node) && !order.excludes(node);
            name.parse().is_ok_and(is_silent) && !roll.down.iter().any(|down| down == name)
        };
        let silent: Vec<_> = roll
            .members
            .iter()
            .map(String::as_str)
            .filter(is_obstacle)
            .collect();
        let silent = silent.join(",");
        let is_beginning = matches!(order.action, OrderAction::Begin(_));
        (is_beginning && !silent.is_empty()).then(|| {
            format!("to go on without the members that do not answer, add --without {silent}")
        })
    }

    fn answers(&self) -> anyhow::Result<Answers> {
        if let Some(address) = self.address {
            let cluster = StandaloneCluster::find(address).class(ErrorClass::Cluster)?;
            return Ok(cluster.answers());
        }
        let nodes = control::status(&self.of.out)?.nodes.into_iter();
        let answers = nodes.filter_map(|node| Some((node.name.parse().ok()?, node.roll?)));
        Ok(answers.collect())
    }

    /// A command for this cluster, ready to be pasted.
    fn command(&self, words: &str) -> String {
        let location = match self.address {
            Some(address) => format!(" --address {address}"),
            None => option(&self.of.out),
        };
        format!("{} cluster {words}{location}", program())
    }
}

fn is_cancelling(roll: &RollReply) -> bool {
    roll.cancelled.contains(&roll.change)
}

/// What an order risks by going on without some members.
fn risks(order: &MembershipOrder, answers: &Answers) -> String {
    let names: Vec<_> = order.without.iter().map(NodeId::to_string).collect();
    let names = names.join(", ");
    let mut lines = vec![
        format!("nothing was changed, because going on without {names} has risks:"),
        "  - A write or hint that no other node has is lost, unless its node returns with its data. With strict quorums, a write is \
         at risk only if W nodes are missing."
            .to_owned(),
        "  - Reads can be stale if a missing node still serves clients or returns, or if a key loses all its replicas.".to_owned(),
        "  - A missing member stays a member unless this change removes it, so its keys have one replica fewer.".to_owned(),
    ];
    for node in order
        .without
        .iter()
        .filter(|node| answers.contains_key(node))
    {
        lines.push(format!("  - {node} is still running. Unless it is cut off from the others, let the change wait for it."));
    }
    lines.push("to accept these risks, run the command again with --yes".to_owned());
    lines.join("\n")
}
