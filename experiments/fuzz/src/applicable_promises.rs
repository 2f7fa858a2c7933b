//! Lists the promises that apply to a run: those that its strategies make, about features that its plan has.

use super::features::{converges_by_plugin, deletes, has, says};
use super::guarantee::{Guarantee, MergeLaw};
use super::healing::has_removal;
use super::merge_laws::Merge;
use super::trial_run::TrialRun;
use serde_json::Value;
use tidemark_core::event::{Event, OperationKind};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::registry::Promise;
use tidemark_plan::client::RoutingPolicy;
use tidemark_plan::members::MemberChange;
use tidemark_plan::{Fault, Plan};
use tidemark_replica::promises::{LevelPromise, level_promises, promises};
use tidemark_replica::replication::quorum::ReadSet;

impl Guarantee {
    /// Whether the plan has what the promise is about.
    pub(super) fn applies(self, trial: &TrialRun<'_>) -> bool {
        let plan = trial.plan;
        match self {
            Self::OfStrategy(promise) => has_feature(trial, promise),
            Self::ReplicasAgree => has_feature(trial, Promise::Converges),
            Self::Linearizable | Self::OfMerge(_) | Self::OfLevel(LevelPromise::Recovers) => true,
            Self::OfLevel(LevelPromise::StaysAvailable) => {
                plan.client.route == RoutingPolicy::Sticky
                    && plan.client.move_after.is_none()
                    && plan.workload.kind != "script"
            }
            Self::OfLevel(_)
            | Self::NoInventedValue
            | Self::NoFutureValue
            | Self::Session
            | Self::NoRefusedValue
            | Self::NoFailedValue => has_reads(trial),
            Self::ChangesComplete => changes(plan).next().is_some() || has_removal(trial),
            Self::RunEnds | Self::NoPanic | Self::Deterministic | Self::ReturnsOnce => true,
        }
    }
}

/// The promises that the plan's strategies make, whether or not they [apply](Guarantee::applies).
pub(super) fn promised(trial: &TrialRun<'_>) -> Vec<Guarantee> {
    let (plan, config, deletes) = (trial.plan, trial.plan.config(), deletes(trial));
    let repairs_every_read = plan.repair.iter().any(|repair| {
        let chance = repair.options.get("chance").and_then(Value::as_f64);
        chance == Some(1.0) && !says(repair, "mode", "off")
    });
    let mut of_strategies = promises(&config, deletes);
    if plan.quorums().is_none_or(|it| it.r + it.w <= it.n) {
        of_strategies.remove(&Promise::FreshWhenQuorumsOverlap);
    }
    if !repairs_every_read {
        of_strategies.remove(&Promise::RepairsWhatIsRead);
    }
    if says(&plan.storage, "sync", "off") {
        of_strategies.remove(&Promise::SurvivesCrash);
    }
    let of_strategies = of_strategies.into_iter().map(|promise| match promise {
        Promise::Converges if converges_by_plugin(plan) => Guarantee::ReplicasAgree,
        Promise::Linearizable if plan.log().is_none() => Guarantee::Linearizable,
        promise => Guarantee::OfStrategy(promise),
    });
    let of_levels = level_promises(&config, deletes).into_iter();
    let all = of_strategies.chain(of_levels.map(Guarantee::OfLevel));
    let is_protocol = plan.replication.is_protocol();
    let all = all.chain(OF_EVERY_PLAN).map(|it| match it {
        Guarantee::OfLevel(LevelPromise::Session) if is_protocol => Guarantee::Session,
        Guarantee::NoFailedValue if is_protocol => Guarantee::NoRefusedValue,
        other => other,
    });
    let laws = Merge::of(plan).map(|_| MergeLaw::ALL.map(Guarantee::OfMerge));
    all.chain(laws.into_iter().flatten()).collect()
}

fn has_feature(trial: &TrialRun<'_>, promise: Promise) -> bool {
    let plan = trial.plan;
    match promise {
        Promise::MovesFewOwners | Promise::MovesFewReplicas => {
            changes(plan).any(|change| change.replace.is_none())
        }
        Promise::ReplacesInPlace => changes(plan).any(|change| change.replace.is_some()),
        Promise::DeletesForGood => deletes(trial),
        Promise::SurvivesCrash => has(plan, &["crash"]),
        Promise::DetectsCrashes => plan.cluster.nodes > 1,
        Promise::AgreesInAnyOrder | Promise::Converges => plan.replicas() > 1,
        Promise::FreshWhenQuorumsOverlap | Promise::NoDeposedReads => has_reads(trial),
        Promise::RepairsWhatIsRead => has_reads(trial) && plan.replicas() > 1 && asks_all(plan),
        Promise::DeliversHints => has_hints(trial),
        Promise::PlacesEveryKey
        | Promise::EveryNodeOwns
        | Promise::KeepsConcurrent
        | Promise::SupersedesWhatWasRead
        | Promise::NoSiblings
        | Promise::KeepsAcknowledged
        | Promise::Linearizable
        | Promise::OneLog => true,
    }
}

fn changes(plan: &Plan) -> impl Iterator<Item = &MemberChange> {
    plan.fault.iter().filter_map(|fault| match fault {
        Fault::Members(change) => Some(&**change),
        Fault::Machine(_) | Fault::Rule(_) | Fault::ByRole(_) => None,
    })
}

/// Whether clients read. A run without any operation may have been meant to.
fn has_reads(trial: &TrialRun<'_>) -> bool {
    trial.operations().next().is_none()
        || trial.operations().any(|it| it.kind == OperationKind::Get)
}

/// Whether reads ask all replicas of their key.
fn asks_all(plan: &Plan) -> bool {
    plan.replication.quorums().is_some_and(|options| {
        let quorums = &options.quorums;
        let asks_enough = quorums.preferred_reads.unwrap_or(quorums.r) >= quorums.n;
        let is_local = options.r.is_some_and(|level| level.is_local());
        !is_local && (quorums.read_set == ReadSet::All || asks_enough)
    })
}

/// Whether a node kept a hint, or a fault makes a node unreachable and so should cause one.
fn has_hints(trial: &TrialRun<'_>) -> bool {
    let is_hint =
        |event: &Event| matches!(event, Event::Upkeep(it) if it.kind == MaintenanceKind::HintKept);
    let is_partition = |fault: &Fault| matches!(fault, Fault::Rule(it) if it.kind == "partition");
    has(trial.plan, &["crash", "power_loss", "wipe", "pause"])
        || trial.plan.fault.iter().any(is_partition)
        || trial.events.iter().any(is_hint)
}

/// What holds whatever the strategies are, and shows in a history.
const OF_EVERY_PLAN: [Guarantee; 6] = [
    Guarantee::RunEnds,
    Guarantee::ReturnsOnce,
    Guarantee::ChangesComplete,
    Guarantee::NoInventedValue,
    Guarantee::NoFutureValue,
    Guarantee::NoFailedValue,
];
