//! Decides which promises a run must keep: what its strategies promise together, if the run meets the conditions of each promise.

use super::logs::has_good_clocks;
use super::trial::Trial;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tidemark_netfuzz::Distribution;
use tidemark_node::config::Choice;
use tidemark_node::promises;
use tidemark_node::repair::sweep_patience;
use tidemark_plan::plan::{Fault, Plan};
use tidemark_proto::event::{Direction, Event, Kind, MachineChange};
use tidemark_proto::message::Method;
use tidemark_proto::registry::{OptionError, Promise, parse};
use tidemark_proto::span::Span;
use tidemark_proto::upkeep::Chore;

/// Returns the promises that the run must keep.
pub(super) fn promised(trial: &Trial<'_>) -> BTreeSet<Promise> {
    let plan = trial.plan;
    let rolls_back = says(&plan.replication, "failed_write", "roll-back");
    let mut promised = promises::promises(&plan.config(), deletes(trial));
    let (is_garbled, is_damaged) = (garbles_calls(plan), has(plan, &[BIT_ROT]));
    let (loses_storage, comes_to_rest) = (loses_storage(trial), comes_to_rest(plan));
    promised.retain(|promise| match promise {
        Promise::FreshWhenQuorumsOverlap => {
            let overlap = plan.quorums().is_some_and(|it| it.r + it.w > it.n);
            overlap && !loses_storage && !is_garbled
        }
        Promise::KeepsAcknowledged => !loses_storage && !is_garbled,
        Promise::RepairsWhatIsRead => {
            let repairs = plan.repair.iter().any(|repair| {
                let chance = repair.options.get("chance").and_then(Value::as_f64);
                chance == Some(1.0) && !says(repair, "mode", "off")
            });
            repairs && comes_to_rest && !is_garbled
        }
        // No event says what the writer of a roll-back's tombstone had read, because it is no client.
        Promise::KeepsConcurrent | Promise::SupersedesWhatWasRead | Promise::DeletesForGood => {
            !rolls_back && !is_damaged && !is_garbled
        }
        Promise::Linearizable | Promise::NoDeposedReads => {
            !loses_writes(trial) && !is_garbled && has_good_clocks(plan)
        }
        Promise::OneLog => !loses_writes(trial),
        // A log repairs neither damaged keys nor hosts that disagree about what is committed. Streams send no write twice.
        Promise::Converges if plan.quorums().is_none() => {
            comes_to_rest && !loses_writes(trial) && !is_damaged && !is_garbled
        }
        // This hash misses some differences.
        Promise::Converges => {
            let mut repairs = plan.repair.iter();
            let is_blind = repairs.any(|repair| says(repair, "leaf_hash", "xor-without-key"));
            !is_blind && comes_to_rest && !is_garbled
        }
        Promise::SurvivesCrash => {
            !says(&plan.storage, "sync", "off") && !syncs_late(plan) && !is_damaged
        }
        // A node that answers a probe too late is believed to be down. If nodes forget others, one that was cut off may stay isolated.
        Promise::DetectsCrashes => {
            let forgets = plan.membership.options.get("forget_when_isolated");
            plan.network.is_empty()
                && forgets != Some(&Value::Bool(true))
                && waits_for_heartbeats(plan)
        }
        Promise::DeliversHints => comes_to_rest && has_time_for_hints(trial),
        Promise::PlacesEveryKey
        | Promise::EveryNodeOwns
        | Promise::MovesFewOwners
        | Promise::MovesFewReplicas
        | Promise::ReplacesInPlace
        | Promise::AgreesInAnyOrder
        | Promise::NoSiblings => true,
    });
    promised
}

/// Whether keys are deleted. A write that is rolled back is deleted too.
pub(super) fn deletes(trial: &Trial<'_>) -> bool {
    let is_delete =
        |event: &Event| matches!(event, Event::Invoked(write) if write.kind == Kind::Delete);
    says(&trial.plan.replication, "failed_write", "roll-back") || trial.events.iter().any(is_delete)
}

/// Whether a rule flips bits in client calls. Unlike messages between nodes, these have no checksum over the key and the
/// context, so the store may do what no client asked for.
pub(super) fn garbles_calls(plan: &Plan) -> bool {
    let spec = plan.spec();
    let rules = spec.network.iter().chain(&spec.fault);
    let mut rules = rules.filter(|rule| rule.kind == "corrupt");
    let members = plan.members();
    rules.any(|rule| {
        let concerns = |client, method: Method, direction| {
            let mut nodes = members.iter();
            nodes.any(|node| {
                rule.selector
                    .concerns(client, *node, method.name(), direction)
            })
        };
        plan.clients().into_iter().any(|client| {
            [
                Method::Get,
                Method::Put,
                Method::Delete,
                Method::Update,
                Method::Scan,
            ]
            .iter()
            .any(|method| {
                concerns(client, *method, Direction::Request)
                    || concerns(client, *method, Direction::Response)
            })
        })
    })
}

/// Whether messages between nodes get through fast enough for repairs in the quiet phase, in which only the plan's `network` affects them.
pub(super) fn comes_to_rest(plan: &Plan) -> bool {
    // A leader is stable only if messages take much less time than the election timeout.
    let patience = plan.log().map(|log| log.election.0 / 4);
    let soon = patience.unwrap_or(Duration::MAX).min(plan.settle.0 / 10);
    plan.network.iter().all(|rule| match rule.kind.as_str() {
        "latency" | "round-trip" => {
            let latency: Result<Distribution, OptionError> = parse(&rule.options);
            latency.is_ok_and(|latency| latency.quantile(0.99) <= soon)
        }
        "loss" => {
            let share = rule.options.get("probability").and_then(Value::as_f64);
            share.is_some_and(|share| share <= 0.2)
        }
        "regions" => soon >= FARTHEST,
        // The last two affect only client calls.
        "duplicate" | "status" | "reset" => true,
        _ => false,
    })
}

/// Whether a round trip may take longer than a step of the plan's sweep waits, with all its tries.
pub(super) fn outlasts_sweeps(plan: &Plan) -> bool {
    let sweep = plan.repair.iter().find(|repair| repair.kind == "sweep");
    let timeout = sweep.and_then(|sweep| sweep.options.get("timeout")?.as_str()?.parse().ok());
    timeout.is_some_and(|Span(timeout)| round_trip(plan, 0.9) >= sweep_patience(timeout))
}

/// The time there and back outside faults, if every leg takes this quantile of its latency.
pub(super) fn round_trip(plan: &Plan, quantile: f64) -> Duration {
    let one_way = plan.network.iter().map(|rule| match rule.kind.as_str() {
        "latency" | "round-trip" => {
            parse(&rule.options).map_or(Duration::ZERO, |it: Distribution| it.quantile(quantile))
        }
        "regions" => FARTHEST,
        _ => Duration::ZERO,
    });
    one_way
        .fold(Duration::ZERO, Duration::saturating_add)
        .saturating_mul(2)
}

/// Whether the failure detector's timeout, if it has one, is longer than the time between two heartbeats.
fn waits_for_heartbeats(plan: &Plan) -> bool {
    let options = &plan.membership.options;
    let time = |value: Option<&Value>| value?.as_str()?.parse::<Span>().ok();
    let timeout = options
        .get("detector")
        .and_then(|detector| time(detector.get("dead_after")));
    timeout.is_none() || timeout > time(options.get("period"))
}

/// Whether nodes deliver hints fast enough for the quiet phase.
pub(super) fn has_time_for_hints(trial: &Trial<'_>) -> bool {
    let plan = trial.plan;
    let repair = plan.repair.iter().find(|repair| repair.kind == "hint");
    let rate = repair.and_then(|repair| repair.options.get("rate")?.as_f64());
    let kept = trial.events.iter().filter_map(|event| match event {
        Event::Upkeep(upkeep) if upkeep.chore == Chore::HintKept => Some(upkeep.count),
        _ => None,
    });
    let most = kept.max().unwrap_or(0) as f64;
    // Some hints are lost on their way and sent several times.
    rate.is_none_or(|rate| 4.0 * most <= rate * plan.settle.0.as_secs_f64())
}

/// Whether a machine fault can take hints that a node had noted, because they had not reached its disk.
pub(super) fn takes_hints(plan: &Plan, change: MachineChange) -> bool {
    match change {
        MachineChange::RestartedEmpty => true,
        MachineChange::Crashed => syncs_late(plan) || says(&plan.storage, "sync", "off"),
        MachineChange::LostPower => syncs_late(plan) || !says(&plan.storage, "sync", "batch"),
        _ => false,
    }
}

/// Whether syncs take time. Then a write may be noted before it is synced.
fn syncs_late(plan: &Plan) -> bool {
    plan.sim.sync_latency.is_some() || has(plan, &["slow_sync"])
}

/// Whether a replica lost data, or left the cluster with it.
pub(super) fn loses_storage(trial: &Trial<'_>) -> bool {
    let plan = trial.plan;
    let is_replaced = plan.fault.iter().any(|fault| match fault {
        Fault::Members(change) => change.replace.is_some(),
        Fault::Machine(_) | Fault::Rule(_) => false,
    });
    is_replaced || has(plan, &[BIT_ROT]) || loses_writes(trial)
}

/// Whether a node restarted without some writes that it had counted as durable.
pub(super) fn loses_writes(trial: &Trial<'_>) -> bool {
    let plan = trial.plan;
    let promises = promises::promises(&plan.config(), false);
    let survives = promises.contains(&Promise::SurvivesCrash);
    let sync = |value| says(&plan.storage, "sync", value);
    let loses = |event: &Event| match event {
        Event::Machine { change, .. } => match change {
            MachineChange::Wiped => true,
            MachineChange::Crashed => !survives || sync("off"),
            MachineChange::LostPower => !survives || !sync("batch"),
            _ => false,
        },
        _ => false,
    };
    trial.events.iter().any(loses)
}

/// Whether the plan has a machine fault of one of these kinds.
pub(super) fn has(plan: &Plan, kinds: &[&str]) -> bool {
    plan.fault.iter().any(|fault| match fault {
        Fault::Machine(fault) => kinds.contains(&fault.harm.kind()),
        Fault::Members(_) | Fault::Rule(_) => false,
    })
}

fn says(choice: &Choice, option: &str, value: &str) -> bool {
    choice.options.get(option).is_some_and(|is| is == value)
}

const BIT_ROT: &str = "bit_rot";
/// The longest delay between two regions.
const FARTHEST: Duration = Duration::from_millis(206);

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use serde_json::json;
    use tidemark_proto::id::{NodeId, OperationId};
    use tidemark_proto::upkeep::Upkeep;

    /// If this fails, plans with these rules are not tested for convergence, or others seem to break it.
    #[test]
    fn replicas_converge_on_a_network_that_delays_them_little() {
        for (rule, is_calm) in [
            (json!({ "regions": "aws-21" }), true),
            (json!({ "status": "unavailable", "probability": 0.1 }), true),
            (json!({ "latency": { "constant": "2s" } }), false),
            (json!({ "loss": 0.5 }), false),
        ] {
            let plan = plan("network", json!([rule]));
            assert_eq!(comes_to_rest(&plan), is_calm, "{rule}");
        }
    }

    /// If this fails, hints that a node delivers slowly seem to stay for ever, or no hints are checked.
    #[test]
    fn hints_are_checked_if_there_is_time_to_deliver_them() {
        for (rate, is_checked) in [(1, false), (1_000, true)] {
            let plan = plan("repair", json!([{ "kind": "hint", "rate": rate }]));
            let kept = Upkeep {
                at: Duration::ZERO,
                node: NodeId::node(1),
                chore: Chore::HintKept,
                peer: Some(NodeId::node(2)),
                operation: OperationId::NONE,
                key: Bytes::new(),
                count: 10,
                bytes: 10,
            };
            let trial = Trial {
                plan: &plan,
                events: vec![Event::Upkeep(Box::new(kept))],
            };
            let is_promised = promised(&trial).contains(&Promise::DeliversHints);
            assert_eq!(is_promised, is_checked, "rate: {rate}");
        }
    }

    /// Two nodes with 8 s of quiet, and one more key of the plan.
    fn plan(key: &str, value: Value) -> Plan {
        let mut plan = json!({
            "question": "Do repairs get through?",
            "seed": 1,
            "duration": "2s",
            "warmup": "0s",
            "settle": "8s",
            "cluster": { "nodes": 2 },
            "replication": { "kind": "strict", "n": 2, "r": 1, "w": 1, "failed_write": "hint" },
            "workload": { "kind": "uniform", "keys": 3, "reads": 0.5, "value_bytes": 1 },
            "client": { "count": 1, "rate": 50.0 },
        });
        plan[key] = value;
        Plan::simulated(plan).unwrap()
    }
}
