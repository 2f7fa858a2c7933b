//! Describes a plan's store, load, network and faults in plain words, for the top of a summary or a report.
//!
//! Times are those of the plan that a function is given, so a caller that wants the times of a stretched run passes [`Plan::scaled`].

mod changes;
mod load;
mod store;
pub mod text;

pub(crate) use changes::UserChanges;
pub use load::{clients, extra_operations, load, load_until, workload};
pub use store::{machine_fault_types, quorum_legend, repair, sites, storage, store};

use super::{Fault, Plan};
use crate::faults::machine::{MachineFault, injections_of};
use crate::faults::members::{ScheduledChange, steps};
use crate::faults::roles::RoleFault;
use std::time::Duration;
use tidemark_core::event::DiskEffect;
use tidemark_core::span::Span;
use tidemark_network::Network;
use tidemark_network::rule::repetition::Repetition;
use tidemark_network::schedule::Transport;
use tidemark_network::spec::NetworkSpec;
use tidemark_stats::words::seconds;

/// The network conditions outside faults, one rule a line. Empty for a network without rules.
#[must_use]
pub fn network(plan: &Plan) -> Vec<String> {
    let spec = plan.with_stand_ins().spec();
    let Ok(network) = Network::new(plan.seed, &spec) else {
        return Vec::new();
    };
    let rules = network.summaries(transport(plan, &spec));
    let permanent = rules.filter(|rule| rule.period.is_none());
    permanent.map(|rule| rule.effect).collect()
}

fn transport<'a>(plan: &Plan, spec: &'a NetworkSpec) -> Transport<'a> {
    Transport {
        participants: &spec.participants,
        is_all_tcp: crate::foreign::servers(plan).is_some(),
    }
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
    let mut previous_at = None;
    for step in steps(plan) {
        // Changes that are ordered together are carried out one after the other.
        let when = if previous_at.replace(step.at) == Some(step.at) {
            "after that".to_owned()
        } else {
            format!("at {}", time(step.at))
        };
        // A change without a name is called by its effect, such as "n4 joins".
        let effect = ScheduledChange::new(step.at, None, step.change).name;
        faults.push(TimedText {
            at: step.at,
            text: format!("{when}: {}", with_name(effect, &step.name)),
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
    let rules = network.summaries(transport(plan, &spec));
    let faults = rules.skip(spec.network.len()).zip(&spec.fault);
    let faults = faults.filter_map(|(rule, written)| {
        let period = rule.period?;
        // Which node has a role is known only during a run, so the rule's own description would name the wrong node.
        let effect = role_fault_named(rule.name).and_then(RoleFault::default_name);
        let what = with_name(effect.unwrap_or(rule.effect), rule.name);
        let until = period.until.min(plan.duration.0);
        let text = format!("from {} to {}: {what}", time(period.from), time(until));
        let scaled = |span: Span| time(span.scaled(plan.time_scale).0);
        let text = match (written.repetition, written.selector.every) {
            (Some(Repetition { every, length }), _) => {
                format!("every {} {text}, for {}", scaled(every), scaled(length))
            }
            (None, Some(n)) => {
                format!("{text}; `every = {n}` counts messages, and does not repeat the fault")
            }
            (None, None) => text,
        };
        Some(TimedText {
            at: period.from,
            text,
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
        let last_turn = injections
            .last()
            .filter(|_| fault.kind.targets().takes_turns());
        let end = last_turn.map_or(healed, |last| last.span.extent().1);
        let until = time(fault.until.map_or(end, |until| until.0.min(healed)));
        let delay = delay.unwrap_or_default();
        return format!("every {every} from {from} to {until}{delay}: {what}{lasting}");
    }
    // The seed decides when such a fault begins, and so also when it ends.
    if let Some(delay) = delay {
        return format!("at {from}{delay}: {what}{lasting}");
    }

    let length = fault.length.map_or(Duration::MAX, |length| length.0);
    let end = fault.at.0.saturating_add(length).min(healed);
    let until = time(end);
    let kind = fault.kind.fault_type();
    if kind.ends_process() {
        // A simulated node stays down while it starts, which can outlast the run.
        let start_time = plan.sim.start_time.filter(|span| !span.0.is_zero());
        let starting = start_time.map_or_else(String::new, |span| {
            format!(", or {} if simulated", time(end.saturating_add(span.0)))
        });
        format!("at {from}: {what} (down until {until}{starting})")
    } else if kind.disk() == DiskEffect::CorruptsData {
        format!("at {from}: {what}")
    } else {
        format!("from {from} to {until}: {what}")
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

    pub(super) fn quickstart(sets: &[&str]) -> Plan {
        let sets: Vec<_> = sets.iter().map(ToString::to_string).collect();
        crate::load("../../plans/quickstart.toml", "sim", &sets)
            .unwrap()
            .1
    }

    #[test]
    fn the_store_has_n_r_and_w() {
        let plan = quickstart(&["replication.w=2"]);
        let expected = "5 nodes, strict quorum, N = 3, R = 1, W = 2, vector clocks";
        assert_eq!(store(&plan).join(", "), expected);
    }

    /// If this fails, the set-up names a repair that is off, or hides that requests wait for more than R or W replicas.
    #[test]
    fn the_store_is_described_by_what_its_options_do() {
        let repairs = |sets: &[&str]| repair(&quickstart(sets)).unwrap().concat();
        assert_eq!(repairs(&["repair[0].mode=off"]), "");
        assert_eq!(repairs(&["repair[0].chance=0"]), "");
        assert_eq!(
            repairs(&["repair[0].chance=0.1"]),
            "read repair in 10% of reads"
        );
        assert!(repairs(&["replication.read_set=quorum"]).contains("idle"));
        let patient = quickstart(&["replication.preferred_reads=2"]);
        assert!(store(&patient).concat().ends_with("for 2 replicas"));
        assert!(quorum_legend(&patient).unwrap().contains("at least R"));
    }

    /// If this fails, the name of a membership change hides which node joins or leaves.
    #[test]
    fn a_named_membership_change_says_what_changes() {
        let (_, plan) = crate::load("../../plans/elastic.toml", "sim", &[]).unwrap();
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
             from 3 s to 4 s: messages between nodes are lost with probability 0.1, for good (“flaky”)\n\
             at 5 s, or up to 1 s later: n2 crashes, for 2 s\n\
             every 2 s from 9 s to 15 s: n3 pauses, for 1 s"
        );
    }

    /// If this fails, a reader takes lost messages for lost packets, or the other way round.
    #[test]
    fn the_set_up_says_which_loss_is_meant() {
        let (tcp, one_way) = ("{ tcp = {} }", "partition = { one_way = ['n3 -> n1'] }");
        for (network, rule, expected) in [
            (
                "",
                "loss = 0.1",
                "messages are lost with probability 0.1, for good",
            ),
            (tcp, "links = 'clients', loss = 0.1", "0.1, for good"),
            (
                tcp,
                "loss = 0.1",
                "on the TCP links, packets are lost and sent again",
            ),
            (
                tcp,
                "links = 'peers', loss = 0.1",
                "packets between nodes are lost with probability 0.1, and sent again by TCP",
            ),
            (
                tcp,
                "links = ['n1 -> n2'], burst-loss = { share = 0.1, burst = 3 }",
                "and sent again by TCP",
            ),
            (
                tcp,
                one_way,
                "stalls the other direction too, because TCP gets no acknowledgements",
            ),
            ("", one_way, "no message n3 -> n1"),
            (tcp, "partition = { isolate = 'n3' }", "from all peers"),
        ] {
            let plan = quickstart(&[
                &format!("network=[{network}]"),
                &format!("fault=[{{ name = 'it', at = '2s', for = '1s', {rule} }}]"),
            ]);
            let said = faults(&plan).concat();
            assert!(said.ends_with(&format!("{expected} (“it”)")), "{said}");
        }
    }

    /// If this fails, the set-up hides why a store with R = W = 1 has no stale reads.
    #[test]
    fn the_store_names_a_coordinator_other_than_the_node_that_is_asked() {
        let plan = quickstart(&["replication.coordinator=first"]);
        assert!(store(&plan).contains(&"a key's first replica coordinates".to_owned()));
    }
}
