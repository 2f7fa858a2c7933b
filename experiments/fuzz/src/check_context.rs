//! The check of each promise, with the conditions under which its result counts.

use super::agreement::agreement;
use super::applicable_promises::promised;
use super::changes::{changes, stays_split, with_drill};
use super::check_result::{CheckResult, CheckResults, outside};
use super::exclusions::{
    bit_rot, corrupt_calls, excess_drift, fast_timers, forgotten_writes, judge_outside,
    lost_storage, lost_writes, own_quorums, reforwarded_writes, rollbacks,
};
use super::features::{converges_by_plugin, says, syncs_late};
use super::guarantee::Guarantee;
use super::healing::broken_quorums;
use super::history::{Ancestry, RetryMemory};
use super::network::{hinders_repairs, outlasts_sweeps};
use super::recovery::recovery;
use super::replica_checks::ReplicaContents;
use super::trial_run::TrialRun;
use super::{client_checks, consistency_levels, convergence, hints, logs, placement, tombstones};
use std::cell::OnceCell;
use std::collections::BTreeMap;
use tidemark_core::event::Event;
use tidemark_core::registry::Promise;
use tidemark_replica::promises::LevelPromise;
use tidemark_verdict::NotJudgedReason;

/// Checks a run that has ended. Every promise that applies gets a record, and so does any other that is broken.
pub(super) fn records(trial: &TrialRun<'_>) -> CheckResults {
    records_of(trial, promised(trial))
}

/// Checks one promise. Returns `None` if the plan does not make the promise, or if the promise neither applies nor is broken.
pub(super) fn record(trial: &TrialRun<'_>, promise: Guarantee) -> Option<CheckResult> {
    let mut promises = promised(trial);
    promises.retain(|made| *made == promise);
    records_of(trial, promises).remove(&promise)
}

fn records_of(trial: &TrialRun<'_>, promises: Vec<Guarantee>) -> CheckResults {
    let ancestry = Ancestry::of(&trial.events);
    let memory = trial.plan.versioning.options.get("retries").cloned();
    let memory = memory.and_then(|memory| serde_json::from_value(memory).ok());
    let checks = CheckContext {
        trial,
        ancestry: &ancestry,
        memory,
        replicas: ReplicaContents::follow(&trial.events, &ancestry, memory),
        placements: OnceCell::new(),
    };
    let records = promises.into_iter().filter_map(|guarantee| {
        let applies = guarantee.applies(trial);
        // This check would blame a client that moves.
        if !applies && guarantee == Guarantee::OfLevel(LevelPromise::StaysAvailable) {
            return None;
        }
        let record = CheckResult {
            kind: guarantee.chance(),
            ..checks
                .check(guarantee)
                .unless(|| super::assumptions::breach(trial))
        };
        (applies || record.broken.is_some()).then_some((guarantee, record))
    });
    records.collect()
}

/// A run, with what several checks need to know of it.
struct CheckContext<'a> {
    trial: &'a TrialRun<'a>,
    ancestry: &'a Ancestry,
    memory: Option<RetryMemory>,
    replicas: ReplicaContents<'a>,
    placements: OnceCell<BTreeMap<Promise, CheckResult>>,
}

impl CheckContext<'_> {
    fn check(&self, guarantee: Guarantee) -> CheckResult {
        let trial = self.trial;
        match guarantee {
            Guarantee::OfStrategy(promise) => self.of_strategy(promise),
            Guarantee::OfLevel(LevelPromise::Recovers) => {
                recovery(trial, &self.replicas).unless(|| self.hinders_convergence())
            }
            Guarantee::OfLevel(promise) => {
                consistency_levels::check(trial, promise, &self.replicas)
            }
            Guarantee::OfMerge(law) => law.check(trial),
            Guarantee::Session => self.check(Guarantee::OfLevel(LevelPromise::Session)),
            Guarantee::ReplicasAgree => self.of_strategy(Promise::Converges),
            // Unlike a log, a plugin takes a damaged copy for a missing one.
            Guarantee::Linearizable => {
                let exclusions = lost_storage(trial)
                    .into_iter()
                    .chain([corrupt_calls(trial)]);
                judge_outside(trial, exclusions, logs::linearizable)
            }
            Guarantee::RunEnds => CheckResult::held(),
            Guarantee::NoPanic | Guarantee::Deterministic => {
                unreachable!("they are promises of the simulator, not of a plan")
            }
            Guarantee::ReturnsOnce => client_checks::returns(&trial.events),
            Guarantee::ChangesComplete => {
                let planned = changes(trial).unless(|| self.hinders_progress());
                with_drill(trial, planned, || self.hinders_progress())
            }
            Guarantee::NoInventedValue => {
                judge_outside(trial, [corrupt_calls(trial)], client_checks::invented)
            }
            Guarantee::NoFutureValue => judge_outside(trial, [corrupt_calls(trial)], |part| {
                client_checks::from_future(part, self.ancestry)
            }),
            Guarantee::NoFailedValue | Guarantee::NoRefusedValue => {
                // A log refuses all copies of a write only as long as it remembers the first one.
                let amnesia = trial.plan.log().and_then(|_| lost_writes(trial));
                judge_outside(
                    trial,
                    [corrupt_calls(trial), amnesia],
                    client_checks::failed,
                )
            }
        }
    }

    fn of_strategy(&self, promise: Promise) -> CheckResult {
        let (trial, plan) = (self.trial, self.trial.plan);
        let of_replicas = |part: &TrialRun<'_>| self.of_replicas(part, promise);
        let forgotten = || {
            forgotten_writes(trial, &self.replicas.forgetful_keys)
                .or_else(|| reforwarded_writes(trial))
        };
        let losses = || {
            lost_storage(trial)
                .into_iter()
                .chain([corrupt_calls(trial), forgotten()])
        };
        // Built-in clocks survive the loss of a node's storage. A protocol need not.
        let amnesia = || lost_writes(trial).filter(|_| plan.replication.is_protocol());
        match promise {
            Promise::PlacesEveryKey
            | Promise::EveryNodeOwns
            | Promise::MovesFewOwners
            | Promise::MovesFewReplicas
            | Promise::ReplacesInPlace => self
                .placements
                .get_or_init(|| placement::records(trial))
                .get(&promise)
                .cloned()
                .unwrap_or_default(),
            Promise::NoSiblings => of_replicas(trial),
            Promise::KeepsConcurrent => {
                let exclusions = [
                    rollbacks(trial),
                    bit_rot(trial),
                    corrupt_calls(trial),
                    amnesia(),
                ];
                judge_outside(trial, exclusions, of_replicas)
            }
            Promise::SupersedesWhatWasRead | Promise::DeletesForGood => {
                let exclusions = [
                    rollbacks(trial),
                    bit_rot(trial),
                    corrupt_calls(trial),
                    forgotten(),
                    amnesia(),
                ];
                judge_outside(trial, exclusions, of_replicas)
            }
            Promise::SurvivesCrash => judge_outside(trial, [bit_rot(trial)], of_replicas).needing(
                "no node held a key when it crashed",
                "crash a replica after the first writes",
            ),
            Promise::AgreesInAnyOrder => self.agreement(),
            Promise::FreshWhenQuorumsOverlap => judge_outside(
                trial,
                losses().chain([own_quorums(trial), broken_quorums(trial)]),
                client_checks::stale,
            ),
            Promise::KeepsAcknowledged => {
                judge_outside(trial, losses(), |part| self.lost_writes(part))
            }
            Promise::RepairsWhatIsRead => convergence::reads(trial, &self.replicas)
                .unless(|| hinders_repairs(plan).or_else(|| Some(corrupt_calls(trial)?.obstacle)))
                .unless(|| fast_timers(trial))
                .needing(
                    "no key's last operation was an undisturbed read that all replicas answered",
                    "end the faults earlier, or add reads",
                ),
            Promise::DeliversHints => match hints::abandoned_hint(trial) {
                Some(example) => CheckResult::broken(example),
                None => hints::hints(trial)
                    .unless(|| stays_split(trial).or_else(|| hinders_repairs(plan)))
                    .unless(|| hints::slow_hints(trial)),
            },
            Promise::Converges => convergence::convergence(trial, &self.replicas)
                .unless(|| tombstones::forgets_tombstones(trial))
                .unless(|| self.hinders_convergence()),
            Promise::DetectsCrashes => {
                convergence::beliefs(trial).unless(|| convergence::misleads_detector(plan))
            }
            Promise::Linearizable | Promise::NoDeposedReads => {
                let exclusions = [
                    lost_writes(trial),
                    corrupt_calls(trial),
                    excess_drift(trial),
                ];
                judge_outside(trial, exclusions, |part| match promise {
                    Promise::Linearizable => logs::linearizable(part),
                    _ => logs::deposed_reads(part),
                })
            }
            Promise::OneLog => judge_outside(trial, [lost_writes(trial)], logs::one_log)
                .needing("no leader was elected", "raise `replication.election`"),
        }
    }

    /// The record of a promise about single replicas, in the run or a part of it.
    fn of_replicas(&self, part: &TrialRun<'_>, promise: Promise) -> CheckResult {
        let record = |replicas: &ReplicaContents<'_>| match promise {
            Promise::SurvivesCrash if syncs_late(part.plan) => replicas.synced_survive.clone(),
            _ => replicas.records.get(&promise).cloned().unwrap_or_default(),
        };
        if std::ptr::eq(part, self.trial) {
            return record(&self.replicas);
        }
        record(&ReplicaContents::follow(
            &part.events,
            self.ancestry,
            self.memory,
        ))
    }

    fn lost_writes(&self, part: &TrialRun<'_>) -> CheckResult {
        if std::ptr::eq(part, self.trial) {
            return client_checks::lost(part, &self.replicas);
        }
        // A part can end while a node is down, before it has reported what it still holds.
        let stores = part
            .events
            .iter()
            .filter(|it| matches!(it, Event::Stored(_)));
        let stores: Vec<_> = stores.cloned().collect();
        client_checks::lost(
            part,
            &ReplicaContents::follow(&stores, self.ancestry, self.memory),
        )
    }

    fn agreement(&self) -> CheckResult {
        let versioning = &self.trial.plan.versioning;
        let prunes = says(versioning, "prune", "writes") || says(versioning, "prune", "everywhere");
        let exclusions = [
            corrupt_calls(self.trial),
            bit_rot(self.trial),
            rollbacks(self.trial),
        ];
        let cause = "replicas prune their clocks at different times";
        judge_outside(self.trial, exclusions, agreement)
            .unless(|| prunes.then(|| outside(cause, "set versioning.prune = \"off\"")))
            .needing(
                "no two replicas received the same writes before a repair, a retry or a crash",
                "add writes before the first fault",
            )
    }

    /// What can keep a cluster from completing any work in its quiet phase.
    fn hinders_progress(&self) -> Option<NotJudgedReason> {
        let (trial, plan) = (self.trial, self.trial.plan);
        // Hosts that disagree about what is committed are never repaired.
        let amnesia = || plan.log().and_then(|_| Some(lost_writes(trial)?.obstacle));
        (logs::loses_leaders(trial))
            .or_else(amnesia)
            .or_else(|| stays_split(trial))
            .or_else(|| hinders_repairs(plan))
    }

    fn hinders_convergence(&self) -> Option<NotJudgedReason> {
        let (trial, plan) = (self.trial, self.trial.plan);
        let mut repairs = plan.repair.iter();
        let is_blind = repairs.any(|repair| says(repair, "leaf_hash", "xor-without-key"));
        let cause = "the hash of anti-entropy misses some differences";
        // Streams send no write twice, and no plugin promises to restore lost data.
        let is_plugin = converges_by_plugin(plan);
        let losses = (is_plugin || plan.replication.stream().is_some())
            .then(|| [lost_writes(trial), bit_rot(trial)]);
        let mut losses = losses.into_iter().flatten().chain([corrupt_calls(trial)]);
        (is_blind.then(|| outside(cause, "choose another `leaf_hash`")))
            .or_else(|| outlasts_sweeps(plan))
            .or_else(|| losses.find_map(|it| Some(it?.obstacle)))
            .or_else(|| self.hinders_progress())
    }
}
