//! The table of promises: [`row`] has the sentence, the conditions and the check of each. A row states only the columns in which it differs
//! from one of the defaults at the end of this file.
//!
//! `findings.rs` judges a finished run by every promise that its plan makes, and `exclusions.rs` has the conditions under which a promise
//! need not hold. Most other files check one promise, or one family of promises.
//!
//! To add a promise, name it in [`Promise`], write its row, and list it in the entry of each strategy that makes it.

pub(crate) mod agreement;
pub(crate) mod assumptions;
pub(crate) mod causality;
pub(crate) mod changes;
pub(crate) mod check_context;
pub(crate) mod check_result;
pub(crate) mod client_checks;
pub(crate) mod consistency_levels;
pub(crate) mod convergence;
pub(crate) mod determinism;
pub(crate) mod evidence;
pub(crate) mod exclusions;
pub(crate) mod features;
pub(crate) mod findings;
pub(crate) mod healing;
pub(crate) mod hints;
pub(crate) mod history;
pub(crate) mod last_copy;
pub(crate) mod log_checks;
pub(crate) mod merge_laws;
pub(crate) mod message_faults;
pub(crate) mod network;
pub(crate) mod placement;
pub(crate) mod promise_row;
pub(crate) mod promises_made;
pub(crate) mod quiescence;
pub(crate) mod read_repair;
pub(crate) mod recovery;
pub(crate) mod reordering;
pub(crate) mod replay;
pub(crate) mod replica_checks;
pub(crate) mod storage_loss;
pub(crate) mod tombstones;
pub(crate) mod version_order;
pub(crate) mod write_order;

use causality::{DependencyScope, check_causality};
use changes::{check_changes, stays_split, with_drill};
use check_context::CheckContext;
use check_result::CheckResult;
use client_checks::{
    check_no_failed_values, check_no_future_values, check_no_invented_values, check_no_stale_reads,
    check_returns_once,
};
use consistency_levels::{
    check_availability, check_bounded_staleness, check_freshness, check_freshness_within_site,
    check_level, check_session_guarantee, check_snapshots,
};
use convergence::{check_beliefs, check_convergence, misleads_detector};
use exclusions::{
    corrupt_calls, excess_drift, fast_timers, judge_with_exclusions, own_quorums, rollbacks,
};
use features::{
    has_acknowledged_copies, has_deletes, has_hints, has_machine_fault, has_reads, planned_changes,
    reads_ask_all_replicas, stays_in_one_site,
};
use healing::{broken_quorums, has_removal};
use hints::{abandoned_hint, check_hints, slow_hints};
use last_copy::check_last_copies;
use log_checks::{check_linearizable, check_no_deposed_reads, check_one_log};
use merge_laws::{Merge, check_merge_law};
use network::hinders_repairs;
use promise_row::Row;
use read_repair::check_read_repair;
use recovery::check_recovery;
use storage_loss::{bit_rot, damaged_copies, ever_damaged_copies, lost_storage, lost_writes};
use tidemark_core::event::DataLoss;
use tidemark_core::registry::Promise;
use tidemark_replica::durability::SyncPolicy;
use tidemark_verdict::{Chance, ClaimKind, NotJudgedReason, ReasonKind};
use tombstones::forgets_tombstones;
use version_order::check_read_atomicity;

/// The row of a promise.
#[must_use]
pub fn row(promise: Promise) -> Row {
    match promise {
        // The promises of partitioners.
        Promise::PlacesEveryKey => Row {
            sentence: "every key has N distinct replicas, the same on every node",
            check: |run| run.of_placement(Promise::PlacesEveryKey),
            ..SAFETY
        },
        Promise::EveryNodeOwns => Row {
            sentence: "every node is the first replica of some keys",
            check: |run| run.of_placement(Promise::EveryNodeOwns),
            ..SAFETY
        },
        Promise::MovesFewOwners => Row {
            sentence: "a key's owner changes only when the owner leaves or a new node takes over",
            applies_if: |trial| planned_changes(trial.plan).any(|change| change.replace.is_none()),
            check: |run| run.of_placement(Promise::MovesFewOwners),
            ..SAFETY
        },
        Promise::MovesFewReplicas => Row {
            sentence: "when a node joins, data moves only to it; when a node leaves, only its data moves",
            applies_if: |trial| planned_changes(trial.plan).any(|change| change.replace.is_none()),
            check: |run| run.of_placement(Promise::MovesFewReplicas),
            ..SAFETY
        },
        Promise::ReplacesInPlace => Row {
            sentence: "a replacement gets exactly the keys of the node it replaces",
            // A replacement has its own weight, and so may get more or fewer keys than the node that it replaces.
            made_if: |plan| plan.partitioner.weights().is_empty(),
            applies_if: |trial| planned_changes(trial.plan).any(|change| change.replace.is_some()),
            check: |run| run.of_placement(Promise::ReplacesInPlace),
            ..SAFETY
        },

        // The promises of versioning and deletion.
        Promise::KeepsConcurrent => Row {
            sentence: "no concurrent write is ever lost",
            // When a tombstone is removed, its clock goes too, and counting starts again from 1.
            needs_with_deletes: &[Promise::DeletesForGood],
            broken_by: PRUNING,
            check: |run| {
                run.of_replicas(
                    Promise::KeepsConcurrent,
                    [
                        rollbacks(run.trial),
                        damaged_copies(run.trial),
                        corrupt_calls(run.trial),
                        run.protocol_lost_writes(),
                    ],
                )
            },
            ..SAFETY
        },
        Promise::SupersedesWhatWasRead => Row {
            sentence: "a write always replaces the versions that its client had read",
            needs_with_deletes: &[Promise::DeletesForGood],
            broken_by: PRUNING,
            check: |run| run.of_replicas(Promise::SupersedesWhatWasRead, run.revived_versions()),
            ..SAFETY
        },
        Promise::DeletesForGood => Row {
            sentence: "a version that a replica has dropped never comes back to it",
            needs: &[Promise::KeepsConcurrent],
            applies_if: has_deletes,
            check: |run| run.of_replicas(Promise::DeletesForGood, run.revived_versions()),
            ..SAFETY
        },
        Promise::AgreesInAnyOrder => Row {
            sentence: "replicas that receive the same writes hold the same versions, whatever the order",
            broken_by: &[("stamp", "replica")],
            applies_if: |trial| trial.plan.replicas() > 1,
            needs_every_event: true,
            check: |run| run.check_agreement(),
            ..SAFETY
        },
        Promise::NoSiblings => Row {
            sentence: "a key never has siblings",
            check: |run| run.of_replicas(Promise::NoSiblings, []),
            ..SAFETY
        },

        // The promises of quorums.
        Promise::FreshWhenQuorumsOverlap => Row {
            sentence: "with R + W > N, reads are never stale unless a replica loses its storage",
            needs: &[Promise::KeepsConcurrent],
            needs_with_deletes: &[Promise::DeletesForGood],
            broken_by: ROLLING_BACK,
            made_if: |plan| {
                plan.quorums()
                    .is_some_and(|quorums| quorums.r + quorums.w > quorums.n)
            },
            check: |run| {
                let exclusions = lost_storage(run.trial).into_iter().chain([
                    corrupt_calls(run.trial),
                    run.reapplied_writes(),
                    own_quorums(run.trial),
                    broken_quorums(run.trial),
                ]);
                judge_with_exclusions(run.trial, exclusions, check_no_stale_reads)
            },
            ..OF_READS
        },
        Promise::Durable => Row {
            sentence: "acknowledged writes survive unless a replica loses its storage",
            chance: Chance::ReadBackWrite,
            needs: &[Promise::KeepsConcurrent],
            needs_with_deletes: &[Promise::DeletesForGood],
            broken_by: ROLLING_BACK,
            assumes_one_order: true,
            needs_every_event: true,
            check: |run| {
                let exclusions = [
                    lost_writes(run.trial),
                    bit_rot(run.trial),
                    corrupt_calls(run.trial),
                    run.reapplied_writes(),
                ];
                judge_with_exclusions(run.trial, exclusions, |part| run.check_no_lost_writes(part))
            },
            ..SAFETY
        },

        // The promises of repair, storage and membership.
        Promise::RepairsWhatIsRead => Row {
            sentence: "if all replicas answer a read, they hold the same versions of that key afterwards",
            // The repair of an earlier read may arrive last.
            needs: &[Promise::AgreesInAnyOrder],
            made_if: |plan| plan.properties().repairs_every_read,
            applies_if: |trial| {
                has_reads(trial) && trial.plan.replicas() > 1 && reads_ask_all_replicas(trial.plan)
            },
            needs_every_event: true,
            check: |run| {
                check_read_repair(run.trial, &run.replicas)
                .excused_by(|| hinders_repairs(run.trial.plan))
                .excused_by(|| Some(corrupt_calls(run.trial)?.obstacle))
                .excused_by(|| fast_timers(run.trial))
                .explain_if_no_chances(
                    "no key's last operation was an undisturbed read that all replicas answered",
                    "end the faults earlier, or add reads",
                )
            },
            ..LIVENESS
        },
        Promise::DeliversHints => Row {
            sentence: "a hint is delivered once both nodes have been up for a while",
            applies_if: has_hints,
            needs_every_event: true,
            check: |run| match abandoned_hint(run.trial) {
                Some(example) => CheckResult::broken(example),
                None => check_hints(run.trial, &run.replicas.contents)
                    .excused_by(|| stays_split(run.trial))
                    .excused_by(|| hinders_repairs(run.trial.plan))
                    .excused_by(|| slow_hints(run.trial)),
            },
            ..EVENTUAL
        },
        Promise::Converges => Row {
            sentence: "once all replicas are up and writes stop, they become equal, and repair stops sending keys",
            chance: Chance::StoredKey,
            applies_if: |trial| trial.plan.replicas() > 1,
            needs_every_event: true,
            check: |run| {
                check_convergence(run.trial, &run.replicas)
                    .excused_by(|| forgets_tombstones(run.trial))
                    .excused_by(|| run.hinders_convergence())
            },
            ..EVENTUAL
        },
        Promise::SurvivesCrash => Row {
            sentence: "what was synced survives a crash of the process",
            made_if: |plan| plan.properties().sync != Some(SyncPolicy::Off),
            applies_if: |trial| {
                has_machine_fault(trial.plan, |kind| kind.loses() == DataLoss::Memory)
            },
            needs_every_event: true,
            check: |run| {
                run.of_replicas(Promise::SurvivesCrash, [ever_damaged_copies(run.trial)])
                    .explain_if_no_chances(
                        "no node held a key when it crashed, and then started again",
                        "crash a replica after the first writes, and leave it time to start",
                    )
            },
            ..SAFETY
        },
        Promise::DetectsCrashes => Row {
            sentence: "once messages get through, every node knows which others are up and which are down, though random gossip may err for a moment",
            applies_if: |trial| trial.plan.cluster.nodes > 1,
            needs_every_event: true,
            check: |run| check_beliefs(run.trial).excused_by(|| misleads_detector(run.trial.plan)),
            ..EVENTUAL
        },

        // The promises of replicated logs.
        Promise::Linearizable => Row {
            sentence: "every key is linearizable if writes wait and reads go to the leader, unless a host loses its storage",
            chance: Chance::ReadAfterWrite,
            made_if: |plan| plan.log().is_none_or(|log| log.is_linearizable()),
            check: |run| {
                let exclusions =
                    [lost_writes, corrupt_calls, excess_drift].map(|find| find(run.trial));
                judge_with_exclusions(run.trial, exclusions, check_linearizable)
            },
            ..SAFETY
        },
        Promise::NoDeposedReads => Row {
            sentence: "a deposed leader answers no reads if they go to the leader, unless a host loses its storage",
            chance: Chance::AnsweredRead,
            made_if: |plan| plan.log().is_some_and(|log| log.is_linearizable()),
            needs_every_event: true,
            check: |run| {
                let exclusions =
                    [lost_writes, corrupt_calls, excess_drift].map(|find| find(run.trial));
                judge_with_exclusions(run.trial, exclusions, check_no_deposed_reads)
            },
            ..OF_READS
        },
        Promise::OneLog => Row {
            sentence: "a term has one leader and committed entries stay, unless a host loses its storage",
            check: |run| {
                judge_with_exclusions(run.trial, [lost_writes(run.trial)], check_one_log)
                    .explain_if_no_chances("no leader was elected", "raise `replication.election`")
            },
            ..SAFETY
        },

        // The promises of consistency levels. `check_level` has the exclusions that they share.
        Promise::Fresh => Row {
            sentence: "reads are never stale, unless a node loses its storage, or timestamps order the writes and a clock is wrong",
            check: |run| check_level(run, Promise::Fresh, check_freshness),
            ..OF_READS
        },
        Promise::FreshWithinSite => Row {
            sentence: "at local-quorum, a read misses no write that was coordinated in its site, unless a replica loses its storage",
            check: |run| check_level(run, Promise::FreshWithinSite, check_freshness_within_site),
            ..OF_READS
        },
        Promise::FreshInEverySite => Row {
            sentence: "with one of R and W at each-quorum and the other at local-quorum, reads are never stale, unless a replica loses its storage",
            check: |run| check_level(run, Promise::FreshInEverySite, check_freshness),
            ..OF_READS
        },
        Promise::FreshByTimestamps => Row {
            sentence: "with last-write and R + W > N, reads are never stale if clocks agree, unless a replica loses its storage, a retry is stamped again or a tombstone is collected",
            check: |run| check_level(run, Promise::FreshByTimestamps, check_freshness),
            ..OF_READS
        },
        Promise::Bounded => Row {
            sentence: "a read misses no write that completed more than max_staleness before it, if clocks agree and no node loses its storage",
            check: |run| check_level(run, Promise::Bounded, check_bounded_staleness),
            ..OF_READS
        },
        Promise::Session => Row {
            sentence: "for each key in its token, a session reads its own writes and never goes back, and its writes follow its reads and each other, unless last-write stamps a retry again, a disk flips bits, or a host of a log loses its storage",
            check: |run| check_session_guarantee(run, Promise::Session),
            ..OF_READS
        },
        Promise::ReadYourWrites => Row {
            sentence: "a session reads its own writes of each key, unless a node loses its storage",
            assumes_one_order: true,
            check: |run| check_session_guarantee(run, Promise::ReadYourWrites),
            ..OF_READS
        },
        Promise::MonotonicReads => Row {
            sentence: "a session's reads of a key never go back, unless a node loses its storage",
            assumes_one_order: true,
            check: |run| check_session_guarantee(run, Promise::MonotonicReads),
            ..OF_READS
        },
        Promise::MonotonicWrites => Row {
            sentence: "a session's writes of a key take effect in order, unless a node loses its storage",
            assumes_one_order: true,
            check: |run| check_session_guarantee(run, Promise::MonotonicWrites),
            ..OF_READS
        },
        Promise::WritesFollowReads => Row {
            sentence: "a session's write of a key follows the versions that it has read, unless a node loses its storage",
            assumes_one_order: true,
            check: |run| check_session_guarantee(run, Promise::WritesFollowReads),
            ..OF_READS
        },
        Promise::Causal => Row {
            sentence: "no session sees an effect before its cause, and all agree on the order of writes, unless a node loses its storage",
            check: |run| {
                check_level(run, Promise::Causal, |part| {
                    check_causality(part, DependencyScope::AllKeys)
                })
            },
            ..OF_READS
        },
        // This promise and the next always apply, because a run without multi-key operations must say that it has not tested them.
        Promise::CausalSnapshots => Row {
            sentence: "a read of several keys returns a causal snapshot, unless a node loses its storage",
            chance: Chance::ReadAfterWrite,
            check: |run| check_level(run, Promise::CausalSnapshots, check_snapshots),
            ..SAFETY
        },
        Promise::ReadAtomic => Row {
            sentence: "a read of several keys sees all of a write or none of it, unless a node loses its storage",
            chance: Chance::ReadAfterWrite,
            check: |run| {
                check_level(run, Promise::ReadAtomic, |part| {
                    check_read_atomicity(run.trial, part)
                })
            },
            ..SAFETY
        },
        Promise::StaysAvailable => Row {
            sentence: "a client that stays in its site never waits for another site, unless a node loses its storage",
            chance: Chance::Request,
            // The check would blame the store for the waits of a client that moves between sites.
            made_if: stays_in_one_site,
            check: |run| check_level(run, Promise::StaysAvailable, check_availability),
            ..LIVENESS
        },

        // The sentences of built-in strategies name built-in mechanisms. A plugin makes these promises in their place.
        Promise::PluginConverges => Row {
            // Tidemark cannot tell which of a plugin's messages are repairs.
            sentence: "once all replicas are up and writes stop, they become equal",
            ..row(Promise::Converges)
        },
        Promise::PluginLinearizable => Row {
            sentence: "every key is linearizable, unless a node loses its storage",
            // Unlike a replicated log, a plugin treats a damaged copy of a key as missing. So the run after any loss of stored data is
            // excluded.
            check: |run| {
                let exclusions = lost_storage(run.trial)
                    .into_iter()
                    .chain([corrupt_calls(run.trial)]);
                judge_with_exclusions(run.trial, exclusions, check_linearizable)
            },
            ..row(Promise::Linearizable)
        },
        Promise::PluginSession => Row {
            sentence: "for each key, a session reads its own writes and never goes back, and its writes follow its reads and each other, unless a node loses its storage",
            assumes_one_order: true,
            ..row(Promise::Session)
        },
        Promise::PluginNoFailedValue => Row {
            sentence: "no read returns a write that failed, unless a copy of it reaches a node that has restarted",
            ..row(Promise::NoFailedValue)
        },

        // The laws of a CRDT's merge.
        Promise::MergeCommutative => Row {
            sentence: "the merge is commutative",
            check: |run| check_merge_law(run.trial, Promise::MergeCommutative),
            ..OF_MERGE
        },
        Promise::MergeAssociative => Row {
            sentence: "the merge is associative",
            check: |run| check_merge_law(run.trial, Promise::MergeAssociative),
            ..OF_MERGE
        },
        Promise::MergeIdempotent => Row {
            sentence: "the merge is idempotent",
            check: |run| check_merge_law(run.trial, Promise::MergeIdempotent),
            ..OF_MERGE
        },
        // Without this law, a merge that keeps the smaller of two counts would pass.
        Promise::MergeInflationary => Row {
            sentence: "merging an earlier state undoes no command",
            check: |run| check_merge_law(run.trial, Promise::MergeInflationary),
            ..OF_MERGE
        },

        // The promises of every plan.
        Promise::Available => Row {
            sentence: "requests succeed again once faults have ended, unless they need data that is lost or that no repair delivers",
            check: |run| {
                check_recovery(run.trial, &run.replicas).excused_by(|| run.hinders_convergence())
            },
            ..EVENTUAL
        },
        Promise::ReturnsOnce => Row {
            sentence: "every operation returns once",
            check: |run| check_returns_once(&run.trial.events),
            ..SAFETY
        },
        Promise::ChangesComplete => Row {
            sentence: "every membership change completes",
            applies_if: |trial| planned_changes(trial.plan).next().is_some() || has_removal(trial),
            check: |run| {
                let planned = check_changes(run.trial).excused_by(|| run.hinders_progress());
                with_drill(run.trial, planned, || run.hinders_progress())
            },
            ..EVENTUAL
        },
        Promise::KeepsLastCopy => Row {
            sentence: "the store never drops the last copy of an acknowledged write",
            made_if: |plan| !plan.replication.is_protocol(),
            applies_if: has_acknowledged_copies,
            check: |run| check_last_copies(run.trial),
            ..SAFETY
        },
        Promise::NoInventedValue => Row {
            sentence: "reads return only what was written",
            check: |run| {
                let exclusions = [corrupt_calls(run.trial)];
                judge_with_exclusions(run.trial, exclusions, check_no_invented_values)
            },
            ..OF_VALUES
        },
        Promise::NoFutureValue => Row {
            sentence: "no read returns a value from a future write",
            check: |run| {
                judge_with_exclusions(run.trial, [corrupt_calls(run.trial)], |part| {
                    check_no_future_values(part, run.ancestry)
                })
            },
            ..OF_VALUES
        },
        Promise::NoFailedValue => Row {
            sentence: "no read returns a write that failed, unless a copy of it reaches a coordinator that has restarted, or a host of a log loses its storage",
            check: |run| {
                // A log refuses the duplicates of a refused write only while it remembers the original, which it may not after losing
                // writes.
                let amnesia = run.trial.plan.log().and_then(|_| lost_writes(run.trial));
                let exclusions = [corrupt_calls(run.trial), amnesia];
                judge_with_exclusions(run.trial, exclusions, check_no_failed_values)
            },
            ..OF_VALUES
        },

        // The promises of the simulator. `findings.rs` finds their violations while it runs the plan.
        Promise::RunEnds => Row {
            sentence: "every run ends",
            // Only a run that has ended is checked.
            check: |_| CheckResult::held(),
            ..LIVENESS
        },
        Promise::NoPanic => Row {
            sentence: "no node panics",
            ..SAFETY
        },
        Promise::Deterministic => Row {
            sentence: "the same seed gives the same run",
            ..SAFETY
        },
    }
}

/// The check of a promise that the history of one run cannot show.
fn no_check(_: &CheckContext<'_>) -> CheckResult {
    CheckResult::not_judged(NotJudgedReason::new(
        ReasonKind::NoChecker,
        "Tidemark has no check for it",
        "check the history with another tool",
    ))
}

/// Something never happens, in any plan and any run.
const SAFETY: Row = Row {
    sentence: "",
    kind: ClaimKind::Safety,
    takes_time: false,
    chance: Chance::Event,
    needs: &[],
    needs_with_deletes: &[],
    broken_by: &[],
    made_if: |_| true,
    applies_if: |_| true,
    assumes_one_order: false,
    needs_every_event: false,
    check: no_check,
};
/// Something happens, and more time at the end of the run would not help.
const LIVENESS: Row = Row {
    kind: ClaimKind::Liveness,
    ..SAFETY
};
/// Something happens if the cluster gets enough time.
const EVENTUAL: Row = Row {
    takes_time: true,
    ..LIVENESS
};
/// Reads see certain writes.
const OF_READS: Row = Row {
    chance: Chance::ReadAfterWrite,
    applies_if: has_reads,
    ..SAFETY
};
/// Reads never return certain values.
const OF_VALUES: Row = Row {
    chance: Chance::ReturnedValue,
    ..OF_READS
};
/// The merge of the plan's data type obeys a law.
const OF_MERGE: Row = Row {
    made_if: |plan| Merge::of(plan).is_some(),
    ..SAFETY
};

const PRUNING: &[(&str, &str)] = &[("prune", "writes"), ("prune", "everywhere")];
const ROLLING_BACK: &[(&str, &str)] = &[("failed_write", "roll-back")];

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_replica::{replication, versioning};

    /// If this fails, an option or its value was renamed, and a promise that it breaks is still made.
    #[test]
    fn the_settings_that_break_a_promise_exist() {
        let of_versioning = versioning::ENTRIES
            .iter()
            .map(|entry| (entry.promises, (entry.schema)().to_value()));
        let of_replication = replication::ENTRIES
            .iter()
            .map(|entry| (entry.promises, (entry.schema)().to_value()));
        let strategies = Vec::from_iter(of_versioning.chain(of_replication));
        let promises = strategies.iter().flat_map(|(promises, _)| *promises);
        let settings = Vec::from_iter(promises.flat_map(|promise| row(*promise).broken_by));
        assert!(!settings.is_empty());
        for (option, value) in settings {
            let mut choices = strategies
                .iter()
                .map(|(_, schema)| schema["properties"][option].to_string());
            let choice = format!("\"const\":\"{value}\"");
            assert!(
                choices.any(|choices| choices.contains(&choice)),
                "{option} = {value}"
            );
        }
    }
}
