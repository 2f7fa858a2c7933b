//! `tidemark cluster up`, `fault`, `heal`, `join`, `leave`, `replace`, `cancel`, `proceed`, `status`, `down`.

mod members;

use super::plan::PlanOverrides;
use super::plan_name::PlanName;
use crate::live::cluster::UpRequest;
use crate::live::interactive::node_selector::option;
use crate::live::standalone::StandaloneCluster;
use crate::live::{cluster, control};
use members::{ClusterLocation, OverrideArguments};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::program::program;
use tidemark_console::terminal::print;
use tidemark_core::event::FaultType;
use tidemark_core::id::NodeId;
use tidemark_core::span::Span;
use tidemark_core::wire::{
    ClusterFaultRequest, ClusterStatusReply, FailedStart, RefusedPeer, RollReply, StandingFault,
    StandingNode,
};
use tidemark_harness::operator::overview;
use tidemark_replica::membership_order::{MembershipOrder, OrderAction};
use tidemark_replica::partitioner::MembershipChange;
use tidemark_stats::words::count;

#[derive(clap::Subcommand)]
pub(super) enum Command {
    /// Start a plan's cluster, without its load and faults, and keep it up until Ctrl-C or `cluster down`.
    Up(UpArguments),
    /// Add a fault, written on one line like a plan's [[fault]]. Messages already on their way are not affected.
    Fault(FaultArguments),
    /// End every fault, and restart nodes that are down.
    Heal(ClusterFolder),
    /// Make a spare node a member and move keys to it. Returns once this has begun; `cluster status` shows the progress.
    Join(MemberArguments),
    /// Remove a member for good, after moving its keys to the others.
    Leave(MemberArguments),
    /// Put a spare node in the place of a member that is gone for good.
    Replace(ReplaceArguments),
    /// Take back the membership change that is under way. The members stay as they were, and no write is lost.
    Cancel(ClusterLocation),
    /// Let a blocked membership change go on without members that are gone for good.
    #[command(mut_arg("without", |without| without.required(true)))]
    Proceed(OverrideArguments),
    /// Show which nodes are up and which are members, their hints, the progress of a membership change and what blocks it, active faults, and message counts.
    Status(StatusArguments),
    /// Stop the cluster, and wait until the run's folder is written.
    Down(ClusterFolder),
}

#[derive(clap::Args)]
pub(super) struct UpArguments {
    /// A plan file, or the name of a built-in plan (see `tidemark list`).
    #[arg(value_parser = PlanName, hide_possible_values = true)]
    plan: String,
    #[command(flatten)]
    changes: PlanOverrides,
    /// Base port: control uses PORT, n1 uses PORT+1, and so on, and front ends use the ports after those; by default any free ports.
    #[arg(long)]
    port: Option<u16>,
    /// Maximum time to keep the cluster up.
    #[arg(long = "for", default_value = "24h", value_name = "TIME")]
    length: Span,
    /// Show the cluster in a browser, with buttons to break it.
    #[arg(long)]
    live: bool,
    /// The port of the live view; by default 7300, or any free port if that is taken.
    #[arg(long, value_name = "PORT", requires = "live")]
    live_port: Option<u16>,
    #[command(flatten)]
    of: ClusterFolder,
}

#[derive(clap::Args)]
pub(super) struct ClusterFolder {
    /// The cluster's results folder.
    #[arg(long, default_value = "results")]
    pub(super) out: PathBuf,
}

#[derive(clap::Args)]
pub(super) struct FaultArguments {
    /// The fault, like 'partition = { isolate = "n3" }', 'loss = 0.3, links = "peers"' or 'crash = "n2", restart_after =
    /// "2s"'.
    #[arg(required = true, value_name = "RULE")]
    pub(super) rule: Vec<String>,
    /// How long the fault lasts, or goes on repeating; by default until `cluster heal`, or for at most 9,999 occurrences.
    #[arg(long = "for", value_name = "TIME")]
    pub(super) length: Option<Span>,
    /// The fault's name in the report.
    #[arg(long)]
    pub(super) name: Option<String>,
    #[command(flatten)]
    pub(super) of: ClusterFolder,
}

#[derive(clap::Args)]
pub(super) struct MemberArguments {
    /// The node, like n4.
    node: NodeId,
    #[command(flatten)]
    overrides: OverrideArguments,
}

#[derive(clap::Args)]
pub(super) struct ReplaceArguments {
    /// The member that is gone, like n2.
    node: NodeId,
    /// The spare node that takes its place, like n6.
    by: NodeId,
    #[command(flatten)]
    overrides: OverrideArguments,
}

#[derive(clap::Args)]
pub(super) struct StatusArguments {
    /// Print the status as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    at: ClusterLocation,
}

impl StatusArguments {
    /// The arguments of a plain `cluster status` for the cluster in this results folder.
    pub(super) fn of(of: ClusterFolder) -> Self {
        let at = ClusterLocation { address: None, of };
        Self { json: false, at }
    }
}

pub(super) fn execute(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Up(up) => cluster::up(&UpRequest {
            plan: up.plan,
            seed: up.changes.seed,
            sets: up.changes.sets,
            out: up.of.out,
            port: up.port,
            length: up.length,
            live: up.live,
            live_port: up.live_port,
        })?,
        Command::Fault(fault) => {
            let request = ClusterFaultRequest {
                rule: fault.rule.join(" "),
                length: fault
                    .length
                    .map(|span| span.to_string())
                    .unwrap_or_default(),
                name: fault.name.unwrap_or_default(),
            };
            let reply = control::fault(&fault.of.out, request)?;
            let line =
                |added: StandingFault| format!("{}\n", fault_line(&added, None, &fault.of.out));
            print(&reply.fault.map(line).unwrap_or_default())?;
        }
        Command::Heal(of) => {
            let healed = control::heal(&of.out)?;
            let list = |what: &str, names: &[String]| match names {
                [] => String::new(),
                _ => format!("{what}: {}\n", names.join(", ")),
            };
            let failed = healed.failed.iter().map(failure).collect::<String>();
            let text =
                list("ended", &healed.faults) + &list("started again", &healed.restarted) + &failed;
            let nothing = "nothing to heal\n".to_owned();
            print(&if text.is_empty() { nothing } else { text })?;
            if !failed.is_empty() {
                return Ok(ErrorClass::Process.into());
            }
        }
        Command::Join(MemberArguments { node, overrides }) => {
            overrides.order(OrderAction::Begin(MembershipChange::Join(node)))?;
        }
        Command::Leave(MemberArguments { node, overrides }) => {
            overrides.order(OrderAction::Begin(MembershipChange::Leave(node)))?;
        }
        Command::Replace(ReplaceArguments {
            node,
            by,
            overrides,
        }) => {
            let change = MembershipChange::Replace { old: node, new: by };
            overrides.order(OrderAction::Begin(change))?;
        }
        Command::Cancel(at) => at.send(MembershipOrder::new(OrderAction::Cancel, []))?,
        Command::Proceed(overrides) => overrides.order(OrderAction::Proceed)?,
        Command::Status(status) if let Some(address) = status.at.address => {
            print(&standalone_status(address, &status)?)?;
        }
        Command::Status(status) => {
            let reply = control::status(&status.at.of.out)?;
            print(&if status.json {
                serde_json::to_string_pretty(&status_json(&reply))? + "\n"
            } else {
                status_text(&reply, &status.at)?
            })?;
        }
        Command::Down(of) => {
            let down = control::down(&of.out)?;
            print(&format!("report  {}/report.html\n", down.folder))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Says why a node could not be restarted, and what to do about it.
fn failure(failed: &FailedStart) -> String {
    let FailedStart {
        node,
        reason,
        folder,
    } = failed;
    let mut text = format!("{node} did not start: {reason}; see the output of `cluster up`\n");
    if !folder.is_empty() {
        text += &format!(
            "  if its storage is damaged: keep {folder}, and put a spare in its place with `cluster replace`\n  \
             or delete that folder and heal again, which can lose acknowledged writes, with a replicated log even on other nodes\n"
        );
    }
    text
}

/// The status of nodes that were started by hand. Their processes, faults and messages are unknown.
fn standalone_status(address: SocketAddr, arguments: &StatusArguments) -> anyhow::Result<String> {
    let cluster = StandaloneCluster::find(address).class(ErrorClass::Cluster)?;
    let answers = cluster.answers();
    let membership = overview(&answers);
    let describe = |(id, address): (&NodeId, &SocketAddr)| StandingNode {
        name: id.to_string(),
        address: address.to_string(),
        moved_percent: answers.get(id).and_then(|status| status.moved_percent),
        roll: answers.get(id).cloned(),
        ..StandingNode::default()
    };
    let nodes: Vec<_> = cluster.addresses.iter().map(describe).collect();
    if arguments.json {
        let node = |node: &StandingNode| {
            serde_json::json!({
                "name": node.name, "address": node.address, "answers": node.roll.is_some(),
                "part": role_of(node, membership.as_ref()), "moved_percent": node.moved_percent,
                "hints": hints_json(node),
                "refuses": BTreeMap::from_iter(refused_peers(node).map(|peer| (&peer.node, &peer.reason))),
            })
        };
        let nodes: Vec<_> = nodes.iter().map(node).collect();
        let json =
            serde_json::json!({ "nodes": nodes, "roll": membership.as_ref().map(membership_json) });
        return Ok(serde_json::to_string_pretty(&json)? + "\n");
    }

    let mut text = String::new();
    for node in &nodes {
        let state = if node.roll.is_some() {
            "up"
        } else {
            "no answer"
        };
        let name = &node.name;
        let address = &node.address;
        let duties = duties(node, membership.as_ref());
        writeln!(text, "  {name:<4} {address:<15}  {state:<9}  {duties}")?;
        for RefusedPeer { node, reason } in refused_peers(node) {
            writeln!(text, "       refuses {node}: {reason}")?;
        }
    }
    if let Some(membership) = &membership {
        writeln!(text, "\n  {}", arguments.at.progress(membership))?;
    }
    Ok(text)
}

fn refused_peers(node: &StandingNode) -> impl Iterator<Item = &RefusedPeer> {
    node.roll.iter().flat_map(|status| &status.refused)
}

/// Formats the status of a cluster of `cluster up`: its nodes, membership, faults and message counts.
fn status_text(status: &ClusterStatusReply, at: &ClusterLocation) -> anyhow::Result<String> {
    let out = &at.of.out;
    let mut text = format!("{} · up for {}\n\n", status.plan, seconds(status.up_s));
    for node in &status.nodes {
        let process = match node.pid {
            Some(pid) => format!("process {pid}"),
            None => "down".to_owned(),
        };
        let duties = duties(node, status.roll.as_ref());
        let name = &node.name;
        let address = &node.address;
        let life = node.life;
        writeln!(
            text,
            "  {name:<4} {address:<15}  start no. {life}  {process:<14}  {duties}"
        )?;
    }
    text += "\n";
    match &status.roll {
        Some(membership) => writeln!(text, "  {}", at.progress(membership))?,
        None if status.nodes.iter().any(|node| node.pid.is_some()) => {}
        None => text += "  no node answers, so the members are unknown\n",
    }
    for fault in &status.faults {
        writeln!(text, "  {}", fault_line(fault, Some(status.up_s), out))?;
    }
    if status.faults.is_empty() {
        text += "  no fault is active\n";
    }
    writeln!(
        text,
        "\n  {} operations recorded · {} messages, {} lost, {} in flight\n  {}",
        status.operations, status.messages, status.lost, status.held, status.folder
    )?;
    Ok(text)
}

/// Describes a node's role and its pending work, like `member, 40% moved, keeps 2 hints for n3`.
fn duties(node: &StandingNode, membership: Option<&RollReply>) -> String {
    let moved = node.moved_percent;
    let moved = moved.map_or_else(String::new, |percent| format!(", {percent}% moved"));
    format!("{}{moved}{}", role_of(node, membership), hints(node))
}

/// Describes the hints that a node keeps, like `, keeps 2 hints for n3, 1 hint for n4`; empty if it has none.
fn hints(node: &StandingNode) -> String {
    let hints_by_target = node.roll.iter().flat_map(|status| &status.hints);
    let phrases = hints_by_target.enumerate().map(|(index, hints)| {
        let verb = if index == 0 { "keeps " } else { "" };
        let noun = if hints.count == 1 { "hint" } else { "hints" };
        format!(", {verb}{} {noun} for {}", count(hints.count), hints.target)
    });
    phrases.collect()
}

/// Whether a node is a gateway, a member or a spare; empty if the membership is unknown.
fn role_of(node: &StandingNode, membership: Option<&RollReply>) -> &'static str {
    let Some(membership) = membership else {
        return "";
    };
    if node.name.starts_with('g') {
        "gateway"
    } else if membership.members.contains(&node.name) {
        "member"
    } else {
        "spare"
    }
}

/// Describes a fault and when it ends. If the run's time `now` is given, also says how long the fault has been in force.
fn fault_line(fault: &StandingFault, now: Option<f64>, out: &Path) -> String {
    let since = now.map(|now| format!(" for {}", seconds(now - fault.from_s)));
    let end = match fault.until_s {
        Some(until) => {
            let left = until - now.unwrap_or(fault.from_s);
            format!("{} more", seconds(left.max(0.0)))
        }
        None => format!("until `{} cluster heal{}`", program(), option(out)),
    };
    let name = &fault.name;
    let kind = &fault.kind;
    let about = &fault.about;
    // The name of a machine fault already says what happens.
    let description = if FaultType::from_name(kind).row().is_some() {
        name.clone()
    } else {
        format!("{name}: {kind}, {about}")
    };
    format!(
        "{description}; in force{}, {end}",
        since.unwrap_or_default()
    )
}

fn status_json(status: &ClusterStatusReply) -> serde_json::Value {
    let node = |node: &StandingNode| {
        serde_json::json!({
            "name": node.name, "address": node.address, "life": node.life, "pid": node.pid,
            "part": role_of(node, status.roll.as_ref()), "moved_percent": node.moved_percent,
            "hints": hints_json(node),
        })
    };
    let membership = status.roll.as_ref().map(membership_json);
    let fault = |fault: &StandingFault| {
        serde_json::json!({
            "name": fault.name, "kind": fault.kind, "about": fault.about,
            "from_s": fault.from_s, "until_s": fault.until_s,
        })
    };
    serde_json::json!({
        "plan": status.plan,
        "folder": status.folder,
        "up_s": status.up_s,
        "nodes": status.nodes.iter().map(node).collect::<Vec<_>>(),
        "roll": membership,
        "faults": status.faults.iter().map(fault).collect::<Vec<_>>(),
        "operations": status.operations,
        "messages": status.messages,
        "lost": status.lost,
        "held": status.held,
    })
}

/// How many hints a node keeps for each other node; `None` if it did not answer.
fn hints_json(node: &StandingNode) -> Option<BTreeMap<&String, u64>> {
    let waiting = node.roll.as_ref()?.hints.iter();
    Some(waiting.map(|hints| (&hints.target, hints.count)).collect())
}

fn membership_json(membership: &RollReply) -> serde_json::Value {
    serde_json::json!({
        "number": membership.number, "members": membership.members, "change": membership.change,
        "step": membership.step, "awaited": membership.awaited, "down": membership.down,
        "registrar": membership.registrar, "blocked_by": membership.blocked_by,
        "without": membership.without, "cancelled": membership.cancelled,
    })
}

fn seconds(seconds: f64) -> String {
    format!("{seconds:.1} s")
}
