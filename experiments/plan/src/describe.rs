//! Describes a plan's store, load, network and faults in plain words, for the top of a summary or a report.
//!
//! Each function returns one text for each line to show. Times are those of the plan that it is given, so a caller that wants the times
//! of a stretched run passes [`Plan::scaled`].

use super::machine::{FaultKind, MachineFault, injections_of};
use super::members::{ScheduledChange, steps};
use super::{Fault, Plan};
use crate::client::ContextPolicy;
use crate::request::LengthDistribution;
use crate::roles::RoleFault;
use serde_json::Value;
use std::time::Duration;
use tidemark_core::registry::Options;
use tidemark_network::Network;
use tidemark_stats::words::{count, counted, level, number, seconds};
use tidemark_store::system::OWN;

/// The store in one line, such as "5 nodes, sloppy quorum, N = 3, R = 1, W = 1, vector clocks".
#[must_use]
pub fn store(plan: &Plan) -> String {
    let cluster = &plan.cluster;
    let mut parts = vec![counted(cluster.nodes.into(), "nodes")];
    if plan.system.kind != OWN {
        parts.insert(0, plan.system.kind.clone());
    }
    if cluster.sites.len() > 1 {
        parts.push(counted(cluster.sites.len() as u64, "sites"));
    }
    if cluster.gateways > 0 {
        parts.push(counted(cluster.gateways.into(), "gateways"));
    }
    if cluster.spares > 0 {
        parts.push(counted(cluster.spares.into(), "spare nodes"));
    }
    if plan.system.kind == OWN {
        parts.extend(replication(plan));
    }
    parts.join(", ")
}

/// Explains the letters N, R and W in the line of [`store`]. `None` if that line has none of them.
#[must_use]
pub fn quorum_legend(plan: &Plan) -> Option<&'static str> {
    if plan.system.kind != OWN {
        None
    } else if plan.log().is_some() {
        Some("a key has N replicas")
    } else if plan.quorums().is_some() {
        Some("a key has N replicas; a read waits for R of them, and a write for W")
    } else {
        None
    }
}

/// The mechanisms that repair replicas, such as "read repair, hinted handoff". `None` for a store that does not replicate by quorums,
/// because it brings its replicas up to date in a way of its own.
#[must_use]
pub fn repair(plan: &Plan) -> Option<String> {
    if plan.system.kind != OWN || plan.log().is_some() || plan.quorums().is_none() {
        return None;
    }
    let names = plan.repair.iter().map(|repair| match repair.kind.as_str() {
        "read" => "read repair",
        "hint" => "hinted handoff",
        "pull" => "a starting node pulls its keys",
        other => other,
    });
    let names: Vec<_> = names.collect();
    if names.is_empty() {
        return Some("none".to_owned());
    }
    Some(names.join(", "))
}

/// How much the clients ask for, and when, such as "15 clients send 400 operations a second, from 1 s to 9 s".
#[must_use]
pub fn load(plan: &Plan) -> String {
    if let Some(trace) = crate::workload::trace_of(&plan.workload) {
        return trace.load_line(plan);
    }
    let clients = counted(plan.client.count.into(), "clients");
    let start = time(plan.warmup.0);
    let end = time(plan.duration.0);
    if plan.client.is_closed_loop() {
        let think_time = match &plan.client.think {
            Some(think) => format!("think time {think}"),
            None => "no think time".to_owned(),
        };
        let end = time(plan.end_of_arrivals().0);
        return format!("{clients} in a closed loop, {think_time}, from {start} to {end}");
    }
    let targets = plan.client.stages.iter().map(|stage| stage.target);
    let lowest = targets.fold(plan.client.rate, f64::min);
    let highest = plan.client.rates().peak();
    let rate = match plan.workload.kind.as_str() {
        "script" => return format!("a script for {clients}, until {end}"),
        _ if highest == 0.0 => return "none".to_owned(),
        _ if lowest < highest => {
            // The mean tells a short spike from a long plateau.
            let length_s = plan.duration.0.saturating_sub(plan.warmup.0).as_secs_f64();
            let mean = plan.client.rates().arrivals(length_s) / length_s;
            format!(
                "{} to {} (mean: {})",
                number(lowest),
                number(highest),
                number(mean)
            )
        }
        _ => number(highest),
    };
    format!("{rate} operations a second from {clients}, from {start} to {end}")
}

/// What the operations of the load are, such as "200 equally popular keys; 50% reads". `None` if [`load`] says it all.
#[must_use]
pub fn workload(plan: &Plan) -> Option<String> {
    if plan.client.rates().peak() == 0.0 {
        return None;
    }
    let options = &plan.workload.options;
    let whole = |name| options.get(name).and_then(Value::as_u64);
    let real = |name| options.get(name).and_then(Value::as_f64);
    let keys = whole("keys").or_else(|| whole("records"));
    let keys = keys.map(|keys| counted(keys, "keys"));
    let reads = real("reads").or_else(|| real("read"));

    let kind = plan.workload.kind.as_str();
    let popularity = match (kind, keys) {
        ("script" | "trace", _) => return None,
        ("uniform", Some(keys)) => format!("{keys}, chosen uniformly"),
        ("zipf", Some(keys)) => {
            let exponent = number(real("exponent")?);
            format!("{keys}, chosen by Zipf's law with exponent {exponent}")
        }
        ("clustered", Some(keys)) => {
            let hot_keys = count(whole("hot_keys")?);
            let hot_share = level(real("hot_share")?);
            format!("{keys}, of which {hot_keys} get {hot_share} of the operations")
        }
        (_, Some(keys)) => format!("the workload “{kind}” on {keys}"),
        (_, None) => format!("the workload “{kind}”"),
    };
    let mut parts = vec![popularity];
    if kind == "ycsb" {
        parts.extend(ycsb_shares(options));
    } else if let Some(reads) = reads {
        parts.push(format!("{} reads", level(reads)));
    }
    // YCSB's inserts are writes too, but have one key.
    let write = if kind == "ycsb" { "update" } else { "write" };
    for (option, operation) in [("keys_per_read", "read"), ("keys_per_write", write)] {
        if let Some(keys) = options.get(option).and_then(key_count) {
            parts.push(format!("{keys} in each {operation}"));
        }
    }

    // Such reads count as operations, which explains why a run has more operations than its rate suggests.
    let has_plain_writes = matches!(kind, "uniform" | "zipf" | "clustered" | "ycsb");
    let reads_first = plan.client.update == ContextPolicy::ReadFirst;
    if has_plain_writes && reads_first && reads != Some(1.0) {
        let keys = if options.contains_key("keys_per_write") {
            "keys"
        } else {
            "key"
        };
        parts.push(format!("a write first reads its {keys}"));
    }
    Some(parts.join("; "))
}

/// The operations of a YCSB workload with their shares, such as "5% inserts, 95% scans".
fn ycsb_shares(options: &Options) -> Option<String> {
    let share = |name| options.get(name).and_then(Value::as_f64).unwrap_or(0.0);

    // The deletes take their share first, and YCSB's own five shares divide the rest.
    let rest = 1.0 - share("deletes");
    let shares = [
        ("reads", rest * share("read")),
        ("updates", rest * share("update")),
        ("inserts", rest * share("insert")),
        ("scans", rest * share("scan")),
        ("read-modify-writes", rest * share("read_modify_write")),
        ("deletes", share("deletes")),
    ];
    let texts: Vec<String> = shares
        .into_iter()
        .filter(|(_, share)| *share > 0.0)
        .map(|(operations, share)| format!("{} {operations}", level(share)))
        .collect();
    (!texts.is_empty()).then(|| texts.join(", "))
}

/// The value of `keys_per_read` or `keys_per_write` in words, such as "4 keys" or "1 to 8 keys".
fn key_count(option: &Value) -> Option<String> {
    let keys: LengthDistribution = serde_json::from_value(option.clone()).ok()?;
    let most = counted(keys.greatest(), "keys");
    if keys.least() == keys.greatest() {
        return Some(most);
    }
    Some(format!("{} to {most}", keys.least()))
}

/// The network conditions outside faults, one rule a line. Empty for a network without rules.
#[must_use]
pub fn network(plan: &Plan) -> Vec<String> {
    let Ok(network) = Network::new(plan.seed, &plan.with_stand_ins().spec()) else {
        return Vec::new();
    };
    let rules = network.summaries().filter(|rule| rule.period.is_none());
    rules.map(|rule| rule.effect).collect()
}

/// The faults and membership changes with their times, one a line, the earliest first.
#[must_use]
pub fn faults(plan: &Plan) -> Vec<String> {
    let mut faults = network_faults(plan);
    for (index, fault) in plan.fault.iter().enumerate() {
        if let Fault::Machine(machine_fault) = fault.or_stand_in() {
            let effect = match fault {
                Fault::ByRole(fault) => fault.default_name(),
                Fault::Machine(_) | Fault::Members(_) | Fault::Rule(_) => None,
            };
            let effect = effect.unwrap_or_else(|| machine_fault.default_name());
            faults.push(TimedText {
                at: machine_fault.at.0,
                text: describe_machine_fault(plan, index, machine_fault, effect),
            });
        }
    }
    for step in steps(plan) {
        // A change without a name is called by its effect, such as "n4 joins".
        let effect = ScheduledChange::new(step.at, None, step.change).name;
        faults.push(TimedText {
            at: step.at,
            text: format!("at {}: {}", time(step.at), with_name(effect, &step.name)),
        });
    }
    faults.sort_by_key(|fault| fault.at);
    faults.into_iter().map(|fault| fault.text).collect()
}

/// The description of a fault, and when the fault begins.
struct TimedText {
    at: Duration,
    text: String,
}

/// How Tidemark's own nodes replicate: the strategy, the quorums and the versioning.
fn replication(plan: &Plan) -> Vec<String> {
    let kind = plan.replication.kind.as_str();
    let strategy = match kind {
        "strict" | "sloppy" => format!("{kind} quorum"),
        "raft" => "Raft".to_owned(),
        "python" => "a protocol in Python".to_owned(),
        _ => format!("“{kind}” replication"),
    };
    if let Some(log) = plan.log() {
        return vec![strategy, format!("N = {}", log.n)];
    }
    let Some(options) = plan.replication.quorums() else {
        return vec![strategy];
    };
    let [r, w] = options.names();
    let versioning = match plan.versioning.kind.as_str() {
        "vector" => "vector clocks".to_owned(),
        "dotted" => "dotted version vectors".to_owned(),
        "last-write" => "last write wins".to_owned(),
        other => format!("“{other}” versioning"),
    };
    let quorums = format!("N = {}, R = {r}, W = {w}", options.quorums.n);
    vec![strategy, quorums, versioning]
}

/// The faults that are rules of the network.
fn network_faults(plan: &Plan) -> Vec<TimedText> {
    let spec = plan.with_stand_ins().spec();
    let Ok(network) = Network::new(plan.seed, &spec) else {
        return Vec::new();
    };
    let role_fault_named = |name: &str| {
        let mut faults = plan.role_faults().map(|(_, fault)| fault);
        faults.find(|fault| matches!(fault.stand_in(), Fault::Rule(rule) if rule.name.as_deref() == Some(name)))
    };
    let faults = network.summaries().filter_map(|rule| {
        let period = rule.period?;
        // Which node has a role is known only during a run, so the rule's own description would name the wrong node.
        let effect = role_fault_named(rule.name).and_then(RoleFault::default_name);
        let what = with_name(effect.unwrap_or(rule.effect), rule.name);
        let until = period.until.min(plan.duration.0);
        Some(TimedText {
            at: period.from,
            text: format!("from {} to {}: {what}", time(period.from), time(until)),
        })
    });
    faults.collect()
}

/// Describes the machine fault with this index in the plan, such as "at 1.5 s: n1 crashes (down until 4 s)". `effect` says what the fault
/// does to which nodes.
fn describe_machine_fault(
    plan: &Plan,
    index: usize,
    fault: &MachineFault,
    effect: String,
) -> String {
    let injections = injections_of(plan, std::iter::once((index, fault)));
    let size = injections.first().map(|injection| injection.effect.about());
    let what = with_name(effect, &fault.called()) + &size.unwrap_or_default();

    let from = time(fault.at.0);
    let healed = plan.duration.0;
    let lasting = fault
        .length
        .map_or_else(String::new, |length| format!(", for {}", time(length.0)));
    let delay = fault
        .jitter
        .map(|jitter| format!(", or up to {} later", time(jitter.0)));
    if let Some(every) = fault.every {
        let every = time(every.0);
        let until = time(fault.until.map_or(healed, |until| until.0.min(healed)));
        let delay = delay.unwrap_or_default();
        return format!("every {every} from {from} to {until}{delay}: {what}{lasting}");
    }
    // The seed decides when such a fault begins, and so also when it ends.
    if let Some(delay) = delay {
        return format!("at {from}{delay}: {what}{lasting}");
    }

    let length = fault.length.map_or(Duration::MAX, |length| length.0);
    let until = time(fault.at.0.saturating_add(length).min(healed));
    match fault.kind {
        FaultKind::Crash(_) | FaultKind::PowerLoss(_) | FaultKind::Wipe(_) => {
            format!("at {from}: {what} (down until {until})")
        }
        FaultKind::BitRot(_) => format!("at {from}: {what}"),
        FaultKind::Pause(_)
        | FaultKind::Clock(_)
        | FaultKind::SlowSync(_)
        | FaultKind::DiskFull(_)
        | FaultKind::Command(_) => format!("from {from} to {until}: {what}"),
    }
}

/// What a fault does, followed by its name if that differs. The table of phases calls the fault by that name.
fn with_name(effect: String, name: &str) -> String {
    if effect == name {
        effect
    } else {
        format!("{effect} (“{name}”)")
    }
}

fn time(time: Duration) -> String {
    seconds(time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_stats::words::SPACE;

    fn quickstart(sets: &[&str]) -> Plan {
        let sets: Vec<_> = sets.iter().map(ToString::to_string).collect();
        crate::load("../plans/quickstart.toml", "sim", &sets)
            .unwrap()
            .1
    }

    #[test]
    fn the_store_has_n_r_and_w() {
        let plan = quickstart(&["replication.w=2"]);
        let expected = "5 nodes, strict quorum, N = 3, R = 1, W = 2, vector clocks";
        assert_eq!(store(&plan), expected);
    }

    /// If this fails, a short spike and a long plateau are described as the same load.
    #[test]
    fn a_changing_load_has_its_range_and_its_mean() {
        let stages = "client.stages=[{ duration = '19s', target = 300 }]";
        let text = load(&quickstart(&["client.rate=100", stages]));
        assert!(
            text.starts_with("100 to 300 (mean: 200) operations"),
            "{text}"
        );
    }

    /// If this fails, a load of scans looks as if it only wrote, or its shares do not sum to 100%.
    #[test]
    fn a_ycsb_load_lists_its_operations() {
        let plan = quickstart(&["workload={ kind = 'ycsb', preset = 'e', deletes = 0.2 }"]);
        let text = workload(&plan).unwrap();
        assert!(
            text.contains("; 4% inserts, 76% scans, 20% deletes"),
            "{text}"
        );
    }

    /// If this fails, the name of a membership change hides which node joins or leaves.
    #[test]
    fn a_named_membership_change_says_what_changes() {
        let (_, plan) = crate::load("../plans/elastic.toml", "sim", &[]).unwrap();
        let first_fault = faults(&plan)[0].replace(SPACE, " ");
        assert_eq!(first_fault, "at 3 s: n4 joins (“growing”)");
    }

    /// If this fails, the set-up gives a fault times that the run does not have.
    #[test]
    fn faults_have_their_times_in_order() {
        let plan = quickstart(&["fault=[\
            { at = '9s', every = '2s', until = '15s', for = '1s', pause = 'n3' }, \
            { at = '5s', jitter = '1s', crash = 'n2', restart_after = '2s' }, \
            { at = '2s', crash = 'n1', restart_after = '1500ms' }, \
            { name = 'flaky', at = '3s', for = '1s', links = 'peers', loss = 0.1 }]"]);
        assert_eq!(
            faults(&plan).join("\n").replace(SPACE, " "),
            "at 2 s: n1 crashes (down until 3.5 s)\n\
             from 3 s to 4 s: messages between nodes are lost with probability 0.1 (“flaky”)\n\
             at 5 s, or up to 1 s later: n2 crashes, for 2 s\n\
             every 2 s from 9 s to 15 s: n3 pauses, for 1 s"
        );
    }
}
