//! `tidemark cluster up`, `fault`, `heal`, `join`, `leave`, `replace`, `status`, `down`.

use super::plan::PlanOverrides;
use super::plan_name::PlanName;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tidemark_core::id::NodeId;
use tidemark_core::span::Span;
use tidemark_core::wire::{
    ClusterFaultRequest, ClusterStatusReply, FailedStart, RollReply, StandingFault, StandingNode,
};
use tidemark_live::cluster::UpRequest;
use tidemark_live::interactive::node_selector::option;
use tidemark_live::{cluster, control};
use tidemark_plan::machine::FaultKind;
use tidemark_replica::partitioner::MembershipChange;
use tidemark_stats::words::count;
use tidemark_support::exit::ErrorClass;
use tidemark_support::program::program;
use tidemark_support::terminal::print;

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
    /// Show which nodes are up and which are members, their hints, the progress of a membership change, active faults, and message counts.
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
    /// How long the fault lasts; by default until `cluster heal`.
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
    of: ClusterFolder,
}

#[derive(clap::Args)]
pub(super) struct ReplaceArguments {
    /// The member that is gone, like n2.
    node: NodeId,
    /// The spare node that takes its place, like n6.
    by: NodeId,
    #[command(flatten)]
    of: ClusterFolder,
}

#[derive(clap::Args)]
pub(super) struct StatusArguments {
    /// Print the status as JSON.
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) of: ClusterFolder,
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
            let line = |it: StandingFault| format!("{}\n", line(&it, None, &fault.of.out));
            print(&reply.fault.map(line).unwrap_or_default())?;
        }
        Command::Heal(of) => {
            let healed = control::heal(&of.out)?;
            let list = |what: &str, names: &[String]| match names {
                [] => String::new(),
                _ => format!("{what}: {}\n", names.join(", ")),
            };
            let failed = healed.failed.iter().map(failure).collect::<String>();
            let said =
                list("ended", &healed.faults) + &list("started again", &healed.restarted) + &failed;
            let nothing = "nothing to heal\n".to_owned();
            print(&if said.is_empty() { nothing } else { said })?;
            if !failed.is_empty() {
                return Ok(ErrorClass::Process.into());
            }
        }
        Command::Join(MemberArguments { node, of }) => change(&of, MembershipChange::Join(node))?,
        Command::Leave(MemberArguments { node, of }) => change(&of, MembershipChange::Leave(node))?,
        Command::Replace(ReplaceArguments { node, by, of }) => {
            change(&of, MembershipChange::Replace { old: node, new: by })?;
        }
        Command::Status(status) => {
            let reply = control::status(&status.of.out)?;
            print(&if status.json {
                serde_json::to_string_pretty(&json(&reply))? + "\n"
            } else {
                text(&reply, &status.of.out)?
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
            "  if its storage is damaged: delete {folder} and heal again; its keys are then copied from the other replicas\n"
        );
    }
    text
}

fn change(of: &ClusterFolder, change: MembershipChange) -> anyhow::Result<()> {
    let reply = control::change(&of.out, change)?;
    let members_config = reply.roll.unwrap_or_default();
    print(&format!("{}\n", under_way(&members_config)))
}

fn text(status: &ClusterStatusReply, out: &Path) -> anyhow::Result<String> {
    let mut text = format!("{} · up for {}\n\n", status.plan, seconds(status.up_s));
    for node in &status.nodes {
        let process = match node.pid {
            Some(pid) => format!("process {pid}"),
            None => "down".to_owned(),
        };
        let moved = node.moved_percent;
        let moved = moved.map_or_else(String::new, |percent| format!(", {percent}% moved"));
        let hints = hints(node);
        let part = part(node, status.roll.as_ref());
        let (name, address, life) = (&node.name, &node.address, node.life);
        writeln!(
            text,
            "  {name:<4} {address:<15}  start no. {life}  {process:<14}  {part}{moved}{hints}"
        )?;
    }
    text += "\n";
    match &status.roll {
        Some(members_config) => writeln!(text, "  {}", under_way(members_config))?,
        None if status.nodes.iter().any(|node| node.pid.is_some()) => {}
        None => text += "  no node answers, so the members are unknown\n",
    }
    for fault in &status.faults {
        writeln!(text, "  {}", line(fault, Some(status.up_s), out))?;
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

/// Like `, keeps 2 hints for n3, 1 hint for n4`.
fn hints(node: &StandingNode) -> String {
    let all = node.roll.iter().flat_map(|roll| &roll.hints);
    let phrases = all.enumerate().map(|(index, it)| {
        let verb = if index == 0 { "keeps " } else { "" };
        let noun = if it.count == 1 { "hint" } else { "hints" };
        format!(", {verb}{} {noun} for {}", count(it.count), it.target)
    });
    phrases.collect()
}

fn part(node: &StandingNode, members_config: Option<&RollReply>) -> &'static str {
    let Some(members_config) = members_config else {
        return "";
    };
    if node.name.starts_with('g') {
        "gateway"
    } else if members_config.members.contains(&node.name) {
        "member"
    } else {
        "spare"
    }
}

fn under_way(members_config: &RollReply) -> String {
    let waits = match &members_config.awaited[..] {
        [] => String::new(),
        nodes => format!("; it waits for {}", nodes.join(", ")),
    };
    match &members_config.change[..] {
        "" => format!(
            "membership version {}: no change is under way",
            members_config.number
        ),
        change => format!(
            "membership version {}: {change} is {}{waits}",
            members_config.number, members_config.step
        ),
    }
}

/// Describes a fault, and since when it is in force if `now` is known.
fn line(fault: &StandingFault, now: Option<f64>, out: &Path) -> String {
    let since = now.map(|now| format!(" for {}", seconds(now - fault.from_s)));
    let end = match fault.until_s {
        Some(until) => {
            let left = until - now.unwrap_or(fault.from_s);
            format!("{} more", seconds(left.max(0.0)))
        }
        None => format!("until `{} cluster heal{}`", program(), option(out)),
    };
    let (name, kind, about) = (&fault.name, &fault.kind, &fault.about);
    // Machine faults are named after what happens.
    let what = match FaultKind::KINDS.contains(&kind.as_str()) {
        true => name.clone(),
        false => format!("{name}: {kind}, {about}"),
    };
    format!("{what}; in force{}, {end}", since.unwrap_or_default())
}

fn json(status: &ClusterStatusReply) -> serde_json::Value {
    let node = |node: &StandingNode| {
        let hints = node
            .roll
            .as_ref()
            .map(|roll| BTreeMap::from_iter(roll.hints.iter().map(|it| (&it.target, it.count))));
        serde_json::json!({
            "name": node.name, "address": node.address, "life": node.life, "pid": node.pid,
            "part": part(node, status.roll.as_ref()), "moved_percent": node.moved_percent,
            "hints": hints,
        })
    };
    let roll = status.roll.as_ref().map(|roll| {
        serde_json::json!({
            "number": roll.number, "members": roll.members, "change": roll.change,
            "step": roll.step, "awaited": roll.awaited, "down": roll.down,
            "registrar": roll.registrar,
        })
    });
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
        "roll": roll,
        "faults": status.faults.iter().map(fault).collect::<Vec<_>>(),
        "operations": status.operations,
        "messages": status.messages,
        "lost": status.lost,
        "held": status.held,
    })
}

fn seconds(seconds: f64) -> String {
    format!("{seconds:.1} s")
}
