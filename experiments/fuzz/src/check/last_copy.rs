//! Checks that the store never drops the last copy of an acknowledged write.
//!
//! A copy of a key, on a disk or in a hint, *covers* a write if it holds that write or one that has replaced it. If no copy covers a write
//! in the end, the check looks at how the last such copy vanished: through a fault, through an option that drops data by design, or through
//! the store itself. So it needs no exclusions, and also judges what happens after a wipe, a flipped bit or a replacement.
//!
//! The store's own merge says which write replaces which. Whether it is right about that is the subject of other promises.

use super::check_result::{CheckResult, ViolatedKey, outside_conditions};
use super::features::has_option;
use super::storage_loss::first_lost_log;
use crate::run::trial_run::TrialRun;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind};
use tidemark_core::id::{OperationId, Role};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_replica::replication::log::CollectionMode;
use tidemark_replica::versioning::{Tombstone, Versions, operations};
use tidemark_sim::Simulation;
use tidemark_sim::copies::{CopyChange, CopyLog, KeyHistory};
use tidemark_stats::words::counted;
use tidemark_verdict::NotJudgedReason;

/// Finds out what became of every acknowledged write in `log`. The `simulation` is needed to merge copies.
pub(crate) fn check_last_copies(
    trial: &TrialRun<'_>,
    simulation: &Simulation,
    log: &CopyLog,
) -> CheckResult {
    let mut result = CheckResult::default();
    let mut destroyed = 0;
    for (key, history) in &log.keys {
        let first_versions = first_versions(history);
        for write in &history.acknowledged {
            let trail = WriteTrail {
                trial,
                simulation,
                log,
                history,
                write,
                versions: first_versions.get(&write.id).copied(),
            };
            result.chances += 1;
            match trail.loss() {
                None => {}
                Some(Loss::ByFault) => destroyed += 1,
                Some(Loss::ByOption(option)) => result.obstacle = Some(option),
                Some(Loss::ByStore(evidence)) => {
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
enum Loss {
    /// A fault has destroyed the last copy.
    ByFault,
    /// An option has dropped it by design.
    ByOption(NotJudgedReason),
    /// The store has dropped it. The text says where and when.
    ByStore(String),
}

/// One acknowledged write, with all that is known about the copies of its key.
struct WriteTrail<'a> {
    trial: &'a TrialRun<'a>,
    simulation: &'a Simulation,
    log: &'a CopyLog,
    history: &'a KeyHistory,
    write: &'a Operation,
    /// Versions that include the write; `None` if no node has stored or sent it.
    versions: Option<&'a Versions>,
}

/// A copy that covered a write for some time.
struct FormerCopy<'a> {
    /// When the copy began to cover the write.
    since: Duration,
    /// The copy's last versions that covered it.
    versions: &'a Versions,
    /// The change after which the copy no longer did.
    end: &'a CopyChange,
}

impl WriteTrail<'_> {
    /// Why the write is lost; `None` if some copy covers it, or if it was deleted.
    fn loss(&self) -> Option<Loss> {
        if self.is_rolled_back() {
            return Some(by_option(
                "replication.failed_write",
                "choose another value than \"roll-back\"",
            ));
        }
        if self
            .history
            .copies
            .values()
            .any(|copy| self.is_covered_by(copy))
        {
            return None;
        }
        let former_copies = self.former_copies();
        let Some(last) = former_copies.last() else {
            return self.loss_before_any_copy();
        };
        if former_copies
            .iter()
            .any(|copy| self.is_collected_tombstone(copy))
        {
            return None;
        }
        let drop = last.end;
        let mut destroyed = former_copies.iter().filter(|copy| copy.end.fault.is_some());
        if drop.fault.is_some()
            || destroyed.clone().any(|copy| self.was_confirmed(copy, drop))
            || self.has_lost_log(drop.at)
        {
            return Some(Loss::ByFault);
        }
        let by_design = match drop.location.hint_for {
            Some(_) => self.discarded_hint(drop),
            None => destroyed.find_map(|copy| self.unrepeatable_offer(copy)),
        };
        by_design.or_else(|| Some(Loss::ByStore(self.describe(drop))))
    }

    fn is_covered_by(&self, copy: &Versions) -> bool {
        if copy.is_empty() {
            return false;
        }
        // A write that was neither stored nor sent has lost to what its coordinator held, or has changed nothing.
        let Some(versions) = self.versions else {
            return true;
        };
        // Without clocks, any value replaces any other.
        if self.is_in(copy) || self.trial.plan.versioning.kind == "vote" {
            return true;
        }
        let merged = self.simulation.merged(versions, copy);
        merged.is_some_and(|merged| !self.is_in(&merged))
    }

    fn is_in(&self, versions: &Versions) -> bool {
        versions
            .iter()
            .any(|version| version.operation == self.write.id.bits())
    }

    /// The copies that have stopped covering the write, in the order in which they did.
    fn former_copies(&self) -> Vec<FormerCopy<'_>> {
        let mut covering: BTreeMap<_, Vec<&CopyChange>> = BTreeMap::new();
        let mut former_copies = Vec::new();
        for change in &self.history.changes {
            if self.is_covered_by(&change.versions) {
                covering.entry(change.location).or_default().push(change);
            } else if let Some(changes) = covering.remove(&change.location) {
                former_copies.push(FormerCopy {
                    since: changes[0].at,
                    versions: &changes[changes.len() - 1].versions,
                    end: change,
                });
            }
        }
        former_copies
    }

    /// Why no copy has ever covered the write; `None` if it had nothing to store.
    fn loss_before_any_copy(&self) -> Option<Loss> {
        let plan = self.trial.plan;
        let is_update = self.write.context_from == Some(self.write.id);
        let may_change_nothing = is_update || self.write.kind == OperationKind::Delete;
        if self.versions.is_none() && may_change_nothing {
            return None;
        }
        if plan.replication.kind == "fire-and-forget" {
            return Some(by_option(
                "replication.w = 0",
                "let writes wait for a replica",
            ));
        }
        let mut collections = plan.log().into_iter().flat_map(|log| log.collections);
        if collections.any(|collection| collection.mode != CollectionMode::Consensus) {
            return Some(by_option(
                "replication.collections",
                "give every collection the mode \"consensus\"",
            ));
        }
        let mut discarded = self.history.discarded_hints.iter();
        if discarded.any(|hint| hint.operation == self.write.id) {
            return Some(hint_overflow());
        }
        Some(Loss::ByStore("no node has stored it".to_owned()))
    }

    /// True if the first thing to replace the write was the tombstone of a rollback, whose writer is a node.
    fn is_rolled_back(&self) -> bool {
        if !has_option(&self.trial.plan.replication, "failed_write", "roll-back") {
            return false;
        }
        let mut states = self.history.changes.iter().map(|change| &change.versions);
        let successor =
            states.find(|versions| !self.is_in(versions) && self.is_covered_by(versions));
        let mut writers = successor.into_iter().flat_map(operations);
        writers.any(|writer| writer.issuer().role() != Role::Client)
    }

    /// True if the copy was a tombstone, and the plan lets nodes remove tombstones.
    fn is_collected_tombstone(&self, copy: &FormerCopy<'_>) -> bool {
        self.trial.plan.deletion.kind != "keep"
            && Tombstone::of(&self.write.key, copy.versions).is_some()
    }

    /// True if the node of the `destroyed` copy had confirmed it to the node that made the `drop`. That node cannot know of a fault that
    /// strikes after the reply has left.
    fn was_confirmed(&self, destroyed: &FormerCopy<'_>, drop: &CopyChange) -> bool {
        self.log.confirmations.iter().any(|reply| {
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

    /// True if a host of a replicated log has lost its storage by `time`. It has then forgotten entries and votes that it had confirmed,
    /// and the other hosts cannot know that.
    fn has_lost_log(&self, time: Duration) -> bool {
        first_lost_log(self.trial).is_some_and(|lost_at| lost_at <= time)
    }

    /// The option because of which a node has made the `drop` of a hint; `None` if there is none.
    fn discarded_hint(&self, drop: &CopyChange) -> Option<Loss> {
        let mut discarded = self.history.discarded_hints.iter();
        let event =
            discarded.find(|event| event.at == drop.at && event.node == drop.location.node)?;
        Some(if event.kind == MaintenanceKind::HintExpired {
            by_option("max_age", "let the repair `hint` keep hints for longer")
        } else {
            hint_overflow()
        })
    }

    /// The option that keeps nodes from offering their keys a second time, if the copy was `destroyed` after they may have handed them over.
    fn unrepeatable_offer(&self, destroyed: &FormerCopy<'_>) -> Option<Loss> {
        let plan = self.trial.plan;
        let has_change_begun = self.trial.events.iter().any(|event| {
            matches!(event, Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::MembersChanged && upkeep.at <= destroyed.end.at)
        });
        if !has_change_begun || plan.quorums().is_none() || self.simulation.repeats_offers() {
            None
        } else if plan.deletion.kind == "keep" {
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

    fn describe(&self, drop: &CopyChange) -> String {
        let plan = self.trial.plan;
        let node = drop.location.node;
        let when = if drop.at > plan.duration.0 + plan.settle.0 {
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

/// For each write of a key, the first stored versions that include it, or else those that its coordinator sent.
fn first_versions(history: &KeyHistory) -> BTreeMap<OperationId, &Versions> {
    let stored = history.changes.iter().map(|change| &change.versions);
    let mut first_versions = BTreeMap::new();
    for versions in stored.chain(history.sent.values()) {
        for write in operations(versions) {
            first_versions.entry(write).or_insert(versions);
        }
    }
    first_versions
}

fn hint_overflow() -> Loss {
    by_option(
        "overflow = \"drop\"",
        "give the repair `hint` more room, or let it refuse writes",
    )
}

fn by_option(option: &str, remedy: &str) -> Loss {
    let cause = format!("an acknowledged write was lost because of the option `{option}`");
    Loss::ByOption(outside_conditions(cause, remedy))
}
