//! Checks that the store never drops the last copy of an acknowledged write.
//!
//! A copy of a key, on a disk or in a hint, *covers* a write if it holds that write or one that has replaced it. If at some time no copy
//! covers a write, the check looks at how the last one vanished: through a fault, through an option that drops data by design, or through
//! the store itself. So it also judges what happens after a wipe or a replacement. A fault excuses only what the simulator has marked as
//! touched by it: the copies that it has changed, and the keys of calls in which a bit has flipped.
//!
//! The store's own merge says which write replaces which. Whether it is right about that is the subject of other promises.

mod gap;

use super::check_result::{CheckResult, ViolatedKey, outside_conditions};
use super::message_faults::repeated_writes;
use super::storage_loss::disk_losses;
use crate::run::trial_run::TrialRun;
use bytes::Bytes;
use gap::{CopyGap, FormerCopy, GapFinder};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, Purpose};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_plan_language::faults::machine::FaultEffect;
use tidemark_replica::config::simulated_storage;
use tidemark_replica::properties::{Properties, Tombstones};
use tidemark_replica::replica::Replica;
use tidemark_replica::versioning::{Tombstone, operations};
use tidemark_sim::copies::{AcknowledgedWrite, CopyChange, CopyLog, KeyHistory};
use tidemark_stats::words::counted;
use tidemark_verdict::NotJudgedReason;

/// Finds out what became of every acknowledged write of a simulated run.
pub(crate) fn check_last_copies(trial: &TrialRun<'_>) -> CheckResult {
    let mut result = CheckResult::default();
    let Some(log) = trial
        .final_state
        .as_ref()
        .map(|final_state| &final_state.copies)
    else {
        return result;
    };
    let config = trial.plan.config();
    let node = NodeId::node(1);
    let replica = simulated_storage(&config, node)
        .and_then(|storage| Replica::new(&config, node, 1, storage));
    let replica = &replica.expect("the plan has run");
    let repeated = BTreeSet::from_iter(repeated_writes(trial).map(|write| write.id));
    let properties = &trial.plan.properties();
    let rolls_back = trial.plan.rolls_back();
    let mut destroyed = 0;
    for (key, history) in &log.keys {
        let finder = GapFinder::new(trial.plan, properties, replica, history, &repeated);
        for write in &history.acknowledged {
            // A bulk load stores its keys before the simulator follows any copies.
            if trial.plan.sim.bulk_load && write.purpose == Purpose::Preload {
                continue;
            }
            let trail = WriteTrail {
                trial,
                properties,
                rolls_back,
                replica,
                log,
                history,
                key,
                write,
            };
            result.chances += 1;
            match trail.loss(&finder) {
                None => {}
                Some(LossCause::Fault) => destroyed += 1,
                Some(LossCause::Design(cause)) => result.obstacle = Some(cause),
                Some(LossCause::Store(evidence)) => {
                    let name = String::from_utf8_lossy(key);
                    let id = write.id;
                    result.broken = Some(format!(
                        "the write {id} of the key {name} was acknowledged, but {evidence}"
                    ));
                    result.subject = Some(ViolatedKey {
                        key: key.clone(),
                        missing_write: Some(id),
                    });
                    return result;
                }
            }
        }
    }
    if destroyed > 0 {
        result.caveat = Some(format!(
            "and faults destroyed {}",
            counted(destroyed, "writes")
        ));
    }
    result
}

/// Why no copy covers a write.
enum LossCause {
    /// A fault has destroyed the last copy.
    Fault,
    /// An option has dropped it by design, or a log whose hosts have lost their storage.
    Design(NotJudgedReason),
    /// The store has dropped it. The text says where and when.
    Store(String),
}

/// One acknowledged write, with all that is known about the copies of its key.
struct WriteTrail<'a> {
    trial: &'a TrialRun<'a>,
    properties: &'a Properties,
    rolls_back: bool,
    /// A node of the plan, which knows how its store behaves.
    replica: &'a Replica,
    log: &'a CopyLog,
    history: &'a KeyHistory,
    key: &'a Bytes,
    write: &'a AcknowledgedWrite,
}

impl WriteTrail<'_> {
    /// Why the write was lost; `None` if some copy has always covered it, or if it was deleted.
    fn loss(&self, finder: &GapFinder<'_>) -> Option<LossCause> {
        let (loss, at) = if self.is_rolled_back(finder) {
            let loss = by_option(
                "replication.failed_write",
                "choose another value than \"roll-back\"",
            );
            (loss, self.write.returned)
        } else {
            let CopyGap { mut former_copies } = finder.first_gap(self.write)?;
            former_copies.retain(|copy| !self.was_unsynced(copy));
            if former_copies
                .iter()
                .any(|copy| self.is_collected_tombstone(copy))
            {
                return None;
            }
            match former_copies.last() {
                Some(last) => (
                    self.cause_of_drop(last.end, &former_copies, finder),
                    last.end.at,
                ),
                None => (self.loss_before_any_copy(), self.write.returned),
            }
        };
        // A corrupted call may ask for anything, such as to replace writes that are yet to come.
        let is_corrupted = self
            .history
            .first_corrupted_call
            .is_some_and(|since| since <= at);
        let loss = if is_corrupted { LossCause::Fault } else { loss };
        // The fuzzer destroys nodes after the run. What that is bound to cost is no result of the user's plan.
        (matches!(loss, LossCause::Store(_)) || !self.is_after_run(at)).then_some(loss)
    }

    /// What is to blame for the `drop` of the last of the `former_copies`.
    fn cause_of_drop(
        &self,
        drop: &CopyChange,
        former_copies: &[FormerCopy<'_>],
        finder: &GapFinder<'_>,
    ) -> LossCause {
        let mut destroyed = former_copies.iter().filter(|copy| copy.end.fault.is_some());
        if drop.fault.is_some() || destroyed.clone().any(|copy| self.was_confirmed(copy, drop)) {
            return LossCause::Fault;
        }
        // A log removes a key only from a former host, whose copy may be outdated. So that copy could not restore a damaged one.
        let is_leftover_of_damaged_key = self.trial.plan.log().is_some()
            && drop.versions.is_empty()
            && destroyed
                .clone()
                .any(|copy| matches!(copy.end.fault, Some(FaultEffect::Rot(_))));
        if is_leftover_of_damaged_key || self.has_lost_log(drop.at) {
            return lost_log();
        }
        if !finder.has_clocks && self.has_value_after(drop) {
            return by_option(
                "versioning",
                "choose one with clocks, so that no older value takes the place of a write",
            );
        }
        if self.properties.prunes_clocks && !drop.versions.is_empty() {
            let cause = "a pruned clock does not show whether a write has replaced an acknowledged one, or destroyed it";
            return LossCause::Design(outside_conditions(cause, "set versioning.prune = \"off\""));
        }
        let by_design = match drop.location.hint_for {
            Some(_) => self.discarded_hint(drop),
            None => destroyed.find_map(|copy| self.unrepeatable_offer(copy, drop)),
        };
        by_design.unwrap_or_else(|| LossCause::Store(self.describe(drop)))
    }

    /// True if a fault has taken a copy, although the plan's storage keeps what it has synced through such a fault. No write may depend on
    /// that copy. A log is exempt, because its hosts sync their entries, and make their copies from those again.
    fn was_unsynced(&self, copy: &FormerCopy<'_>) -> bool {
        let plan = self.trial.plan;
        let fault = copy.end.fault.map(FaultEffect::fault_type);
        plan.log().is_none()
            && fault.is_some_and(|kind| kind.ends_process() && !plan.loses_durable_writes(kind))
    }

    /// True if the `drop` has stored another value or a tombstone, or if some copy of the key was left after it.
    fn has_value_after(&self, drop: &CopyChange) -> bool {
        let changes = self
            .history
            .changes
            .iter()
            .take_while(|change| change.at <= drop.at);
        let copies = BTreeMap::from_iter(changes.map(|change| (change.location, &change.versions)));
        !drop.versions.is_empty() || copies.values().any(|versions| !versions.is_empty())
    }

    fn is_after_run(&self, time: Duration) -> bool {
        time > self.trial.plan.duration.0 + self.trial.plan.settle.0
    }

    /// Why no copy has ever covered the write.
    fn loss_before_any_copy(&self) -> LossCause {
        let plan = self.trial.plan;
        let mut discarded_hints = self.history.discarded_hints.iter();
        if plan.quorums().is_some_and(|quorums| quorums.w == 0) {
            by_option("replication.w = 0", "let writes wait for a replica")
        } else if plan.log().is_some_and(|log| log.is_asynchronous(self.key)) {
            by_option(
                "replication.collections",
                "give every collection the mode \"consensus\"",
            )
        } else if self.has_lost_log(self.write.returned) {
            lost_log()
        } else if discarded_hints.any(|hint| hint.operation == self.write.id) {
            hint_overflow()
        } else {
            LossCause::Store("no node has stored it safely".to_owned())
        }
    }

    /// True if the tombstone of a rollback, whose writer is a node, has replaced the write before any acknowledged write did.
    fn is_rolled_back(&self, finder: &GapFinder<'_>) -> bool {
        if !self.rolls_back {
            return false;
        }
        let mut writers = finder
            .first_successor(self.write)
            .into_iter()
            .flat_map(operations);
        writers.any(|writer| writer.issuer().role() != Role::Client)
    }

    /// True if the copy was a tombstone, and the plan lets nodes remove tombstones.
    fn is_collected_tombstone(&self, copy: &FormerCopy<'_>) -> bool {
        self.properties.tombstones != Tombstones::Kept
            && Tombstone::of(self.key, copy.versions).is_some()
    }

    /// True if the node of the `destroyed` copy had confirmed it to the node that made the `drop`. That node cannot know of a fault that
    /// strikes after the reply has left.
    fn was_confirmed(&self, destroyed: &FormerCopy<'_>, drop: &CopyChange) -> bool {
        self.history.confirmations.iter().any(|reply| {
            let allows_drop = match drop.location.hint_for {
                Some(_) => reply.method == Method::HandoffReply,
                // A reply from an earlier step of the membership change is too old to rely on.
                None => {
                    reply.method == Method::MoveReply && reply.config_number == drop.config_number
                }
            };
            allows_drop
                && reply.from == destroyed.end.location.node
                && reply.to == drop.location.node
                && (destroyed.since..=destroyed.end.at).contains(&reply.at)
        })
    }

    /// True if, by `time`, faults have undone what the hosts of a replicated log had confirmed to each other: a host is back without its
    /// entries and votes, or enough disks for a majority are gone.
    fn has_lost_log(&self, time: Duration) -> bool {
        let Some(log) = self.trial.plan.log() else {
            return false;
        };
        let mut losses = disk_losses(self.trial);
        losses.retain(|loss| self.has_hosted_key(loss.node));
        let lost_disks = losses
            .iter()
            .filter(|loss| loss.at <= time)
            .map(|loss| loss.node);
        // The history lacks the wipes that come after the run.
        let wiped = self
            .log
            .wiped_at
            .iter()
            .filter(|(_, at)| **at <= time && self.is_after_run(**at))
            .map(|(node, _)| *node);
        losses.iter().any(|loss| loss.back_at <= time)
            || 2 * BTreeSet::from_iter(lost_disks.chain(wiped)).len() > log.n
    }

    /// True if the node had a copy of the key at some time, or was meant to have one.
    fn has_hosted_key(&self, node: NodeId) -> bool {
        let is_placement = |event: &Event| matches!(event, Event::Placed { key, nodes } if key == self.key && nodes.contains(&node));
        self.history
            .copies
            .keys()
            .any(|location| location.node == node)
            || self.trial.events.iter().any(is_placement)
    }

    /// The option because of which a node has made the `drop` of a hint; `None` if there is none.
    fn discarded_hint(&self, drop: &CopyChange) -> Option<LossCause> {
        let mut discarded = self.history.discarded_hints.iter();
        let event =
            discarded.find(|event| event.at == drop.at && event.node == drop.location.node)?;
        Some(if event.kind == MaintenanceKind::HintExpired {
            by_option("max_age", "let the repair `hint` keep hints for longer")
        } else {
            hint_overflow()
        })
    }

    /// The option that kept a node from offering the key a second time before its `drop`, if the copy was `destroyed` after that node may
    /// have handed the key over.
    fn unrepeatable_offer(
        &self,
        destroyed: &FormerCopy<'_>,
        drop: &CopyChange,
    ) -> Option<LossCause> {
        let plan = self.trial.plan;
        let may_have_handed_over = self
            .start_of_unbroken_steps(drop)
            .is_some_and(|since| since <= destroyed.end.at);
        if !may_have_handed_over || plan.quorums().is_none() || self.replica.repeats_offers() {
            None
        } else if self.properties.tombstones == Tombstones::Kept {
            Some(by_option(
                "versioning",
                "choose \"dotted\", so that a node can check a key's new replicas before it drops the key",
            ))
        } else {
            Some(by_option(
                "deletion",
                "choose \"keep\", so that a node can check a key's new replicas before it drops the key",
            ))
        }
    }

    /// Since when the node that made the `drop` had followed the membership changes without a restart, a missed step or an override. Those
    /// oblige it to offer all its old keys. Returns `None` if it had seen no step since.
    fn start_of_unbroken_steps(&self, drop: &CopyChange) -> Option<Duration> {
        let mut since = None;
        let mut last_number = 0;
        for event in self
            .trial
            .events
            .iter()
            .filter(|event| event.at() <= drop.at)
        {
            match event {
                Event::Upkeep(step)
                    if step.kind == MaintenanceKind::MembersChanged
                        && step.node == drop.location.node =>
                {
                    since = since
                        .or(Some(step.at))
                        .filter(|_| step.count == last_number + 1);
                    last_number = step.count;
                }
                Event::Machine { node, change, .. }
                    if *node == drop.location.node && change.is_death() =>
                {
                    since = None
                }
                _ => {}
            }
        }
        since
    }

    fn describe(&self, drop: &CopyChange) -> String {
        let node = drop.location.node;
        let when = if self.is_after_run(drop.at) {
            "after the run".to_owned()
        } else {
            format!("at {}", Span(drop.at))
        };
        match drop.location.hint_for {
            Some(replica) => format!("{when}, {node} dropped its last copy, a hint for {replica}"),
            None => format!("{when}, {node} dropped its last copy"),
        }
    }
}

fn lost_log() -> LossCause {
    let cause = "an acknowledged write was lost after a host of its log had lost data";
    LossCause::Design(outside_conditions(cause, "spare the disks of the hosts"))
}

fn hint_overflow() -> LossCause {
    by_option(
        "overflow = \"drop\"",
        "give the repair `hint` more room, or let it refuse writes",
    )
}

fn by_option(option: &str, remedy: &str) -> LossCause {
    let cause = format!("an acknowledged write was lost because of the option `{option}`");
    LossCause::Design(outside_conditions(cause, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a write under the wrong key is blamed on a flipped bit although none has flipped, or on the store although one has.
    #[test]
    fn a_misfiled_write_is_excused_only_if_its_call_was_corrupted() {
        let plan = tidemark_plan_language::Plan::simulated(serde_json::json!({
            "question": "?", "seed": 1, "duration": "1200ms", "events": "all", "cluster": { "nodes": 3 },
            "replication": { "kind": "strict", "n": 3, "r": 2, "w": 2 },
            "client": { "count": 1, "rate": 50 },
            "workload": { "kind": "uniform", "keys": 2, "reads": 0.0, "value_bytes": 1 },
        }))
        .unwrap();
        let mut trial = TrialRun::run(&plan, &|_| {}).unwrap();
        assert_eq!(check_last_copies(&trial).broken, None);
        for event in &mut trial.events {
            if let Event::Stored(stored) = event {
                stored.key = "elsewhere".into();
            }
        }
        for corrupted_at in [None, Some(Duration::ZERO)] {
            for history in trial.final_state.as_mut().unwrap().copies.keys.values_mut() {
                history.changes.clear();
                history.first_corrupted_call = corrupted_at;
            }
            assert_eq!(
                check_last_copies(&trial).broken.is_some(),
                corrupted_at.is_none()
            );
        }
    }
}
