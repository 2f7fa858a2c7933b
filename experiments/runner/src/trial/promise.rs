//! What a program can promise, and how a run shows whether that holds.

use super::completed_run::CompletedRun;
use anyhow::Context as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_checker::recording::{Call, RecordedOperation};
use tidemark_checker::{Budget, Model, Verdict, check, shrink};
use tidemark_core::event::Outcome;
use tidemark_core::id::OperationId;
use tidemark_maelstrom::history;
use tidemark_metrics::figures::MaybeMeasured;
use tidemark_stats::words::{percent, seconds};
use tidemark_verdict::{Chance, ReasonKind};

/// A promise that can be tested.
pub struct Promise {
    /// Its name, as programs and the command line say it.
    pub name: &'static str,
    /// What it means.
    pub about: &'static str,
    pub(super) chance: Chance,
    judge: fn(&CompletedRun) -> anyhow::Result<Finding>,
}

/// Whether a run kept a promise.
pub enum Judgement {
    /// It did.
    Kept,
    /// It did not; with the evidence.
    Broken(String),
    /// Undecided, for this reason.
    Unknown(String),
}

/// Operations have their names here.
pub(super) type Finding = history::CheckResult<String>;
pub(super) type Failure = history::Violation<String>;

/// Every promise, the strongest first.
pub const PROMISES: &[Promise] = &[
    Promise {
        name: "linearizable",
        about: "all nodes together behave like a single one",
        chance: Chance::ReadAfterWrite,
        judge: |ran| ran.linearizable(),
    },
    Promise {
        name: "durable",
        about: "no acknowledged write is lost",
        chance: Chance::ReadBackWrite,
        judge: |ran| Ok(ran.durable()),
    },
    Promise {
        name: "read-your-writes",
        about: "a client that has written a key never reads an older value",
        chance: Chance::ReadAfterWrite,
        judge: |ran| ran.session("read_your_writes", |call| matches!(call, Call::Write(_))),
    },
    Promise {
        name: "monotonic-reads",
        about: "a client that has read a value never reads an older one",
        chance: Chance::ReadAfterWrite,
        judge: |ran| ran.session("monotonic_reads", |call| matches!(call, Call::Read(_))),
    },
    Promise {
        name: "converges",
        about: "once messages get through again, all nodes return the same values",
        chance: Chance::StoredKey,
        judge: |ran| Ok(ran.converges()),
    },
    Promise {
        name: AVAILABLE,
        about: "requests are served while nothing is wrong, and again after faults",
        chance: Chance::Request,
        judge: |ran| Ok(ran.available()),
    },
];

impl Promise {
    /// Finds a promise by its name.
    pub fn named(name: &str) -> Result<&'static Self, String> {
        let known = PROMISES.iter().find(|promise| promise.name == name);
        known.ok_or_else(|| {
            let names: Vec<_> = PROMISES.iter().map(|promise| promise.name).collect();
            format!(
                "there is no promise {name:?}; choose from: {}",
                names.join(", ")
            )
        })
    }

    pub(super) fn statement(&self) -> String {
        format!("{} ({})", self.name, self.about)
    }

    pub(super) fn judge(&self, ran: &CompletedRun) -> anyhow::Result<Finding> {
        let whole = &ran.figures.whole;
        let finding = (self.judge)(ran)?;
        // A program that does nothing breaks no promise.
        let doubt = match (
            whole.writes_available.count,
            whole.reads_available.count,
            whole.availability.share,
        ) {
            _ if matches!(finding, Finding::Wrong(_)) => return Ok(finding),
            (0, ..) => "no write succeeded, so there is nothing to judge".to_owned(),
            (_, 0, _) => "no read succeeded, so there is nothing to judge".to_owned(),
            (.., Some(share)) if share < HARDLY => {
                format!("only {} of the operations succeeded", percent(share))
            }
            _ => return Ok(finding.given(&ran.available())),
        };
        Ok(Finding::unknown(
            ReasonKind::FailedOperations,
            doubt,
            "make the nodes serve requests; messages.jsonl has their answers",
        ))
    }
}

fn failure<'a>(
    sentence: impl Into<String>,
    operations: impl IntoIterator<Item = &'a RecordedOperation>,
) -> Failure {
    Failure::new(
        sentence,
        operations
            .into_iter()
            .filter_map(|it| it.name.as_deref())
            .map(str::to_owned),
    )
}

impl CompletedRun {
    fn linearizable(&self) -> anyhow::Result<Finding> {
        let model = Model::new("register", None)?;
        let mut is_over = || false;
        let mut budget = Budget::new(MEMORY, &mut is_over);
        let report = check(&self.recording, &model, &mut budget)?;
        let wrong = report
            .keys
            .iter()
            .find(|(_, key)| key.linearizable == Verdict::False);
        Ok(match (wrong, report.valid) {
            (Some((key, _)), _) => {
                let short = shrink(&self.recording, key, &model, &mut budget).operations;
                let mut behind = short.iter().filter_map(|it| self.write_behind(it));
                let refused = behind.find(|write| write.outcome == Outcome::Failed);
                let more = refused.and_then(|it| it.name.as_ref()).map(|name| {
                    format!(" The error of {name} says that it certainly had no effect.")
                });
                let sentence = format!(
                    "No order of these operations explains their results.{}",
                    more.unwrap_or_default()
                );
                Finding::Wrong(failure(sentence, short.iter().chain(refused)))
            }
            (None, Verdict::Unknown(doubt)) => Finding::unknown(
                ReasonKind::SearchLimit,
                doubt.to_string(),
                "try another seed",
            ),
            (None, Verdict::True | Verdict::False) => Finding::Right,
        })
    }

    /// Judges a session guarantee. The evidence is the earlier operation of this kind that showed the client a newer value.
    fn session(&self, name: &str, is_kind: fn(&Call) -> bool) -> anyhow::Result<Finding> {
        let name = format!("{name}_single_value");
        let mut guarantees = self.figures.guarantees.iter();
        let guarantee = guarantees.find(|guarantee| guarantee.name == name);
        let guarantee = guarantee.with_context(|| format!("there is no figure {name}"))?;
        if guarantee.broken.of == 0 {
            let cause = "no client read a key that it had already written or found";
            return Ok(Finding::unknown(
                ReasonKind::NoOpportunity,
                cause,
                "make the nodes return what was written",
            ));
        }
        let Some(witness) = guarantee.witnesses.first() else {
            return Ok(Finding::Right);
        };
        let read = self
            .named(witness)
            .with_context(|| format!("there is no {witness}"))?;
        let mut before = self.recording.operations.iter().rev().filter(|it| {
            (client(it), &it.key) == (client(read), &read.key) && it.end <= read.start
        });
        let newer = before.find(|it| is_kind(&it.call) && self.is_older(read, it));
        let sentence = "A client made these two operations. The later one found an older state.";
        Ok(Finding::Wrong(failure(
            sentence,
            newer.into_iter().chain([read]),
        )))
    }

    /// Whether a read returned a state from before what another operation wrote or returned.
    fn is_older(&self, read: &RecordedOperation, other: &RecordedOperation) -> bool {
        // In the simulator, operations can take no time, so a write could come after itself.
        let comes_after = |newer: &RecordedOperation, old: &RecordedOperation| {
            newer.name != old.name && old.end <= newer.start
        };
        let old = self.write_behind(read);
        self.write_behind(other)
            .is_some_and(|newer| old.is_none_or(|old| comes_after(newer, old)))
    }

    fn durable(&self) -> Finding {
        let hidden = self.overwritten_loss();
        match &self.figures.lost_writes {
            MaybeMeasured::Known(lost) if lost.lost.count > 0 => {
                let example = lost
                    .examples
                    .first()
                    .and_then(|it| self.named(it.split(' ').next()?));
                let sentence = format!(
                    "At the end, {} of {} acknowledged writes are on no node, although no newer write replaced them. This is one of them:",
                    lost.lost.count, lost.lost.of
                );
                Finding::Wrong(failure(sentence, example))
            }
            MaybeMeasured::Missing(reason) if matches!(hidden, Finding::Right) => Finding::unknown(
                ReasonKind::MissingEvents,
                reason,
                "make the nodes serve reads after the load",
            ),
            MaybeMeasured::Known(_) | MaybeMeasured::Missing(_) => hidden,
        }
    }

    /// Looks for a loss that a later write has hidden: after a crash, a node that had a write returns an older state, and no node ever
    /// returns that write again. Another node may still have had it, unless all of them returned an older state.
    fn overwritten_loss(&self) -> Finding {
        let succeeded = || {
            self.recording
                .operations
                .iter()
                .filter(|it| it.outcome == Outcome::Ok)
        };
        let mut finding = Finding::Right;
        for (crash, write) in self
            .crashes
            .iter()
            .flat_map(|crash| succeeded().map(move |it| (crash.at.as_nanos() as u64, it)))
        {
            if !matches!(write.call, Call::Write(_)) || write.end > crash {
                continue;
            }
            let reads =
                succeeded().filter(|it| it.key == write.key && matches!(it.call, Call::Read(_)));
            let is_it = |read: &&RecordedOperation| matches!((&read.call, &write.call), (Call::Read(Some(got)), Call::Write(value)) if got == value);
            let knew: BTreeSet<_> = reads
                .clone()
                .filter(is_it)
                .chain([write])
                .map(|it| self.asked(it))
                .collect();
            let older: Vec<_> = reads
                .clone()
                .filter(|it| it.start >= crash && self.is_older(it, write))
                .collect();
            let Some(first) = older.iter().find(|it| knew.contains(&self.asked(it))) else {
                continue;
            };
            let mut held = self
                .held
                .get(&*write.key)
                .into_iter()
                .flat_map(|nodes| nodes.values().flatten());
            if reads.filter(is_it).any(|it| it.end > first.start)
                || held.any(|id| Some(&*id.to_string()) == write.name.as_deref())
            {
                continue;
            }
            let mut nodes = BTreeSet::new();
            let each: Vec<_> = older
                .iter()
                .copied()
                .filter(|it| nodes.insert(self.asked(it)))
                .collect();
            if each.len() == self.record.plan.nodes().len() {
                let sentence = "After a crash, every node returned a state from before this acknowledged write, and none returned the write again.";
                return Finding::Wrong(failure(sentence, [write].into_iter().chain(each)));
            }
            if matches!(finding, Finding::Right) {
                let [write, read] = [write, first].map(|it| it.name.as_deref().unwrap_or_default());
                let cause = format!(
                    "after a crash, {read} no longer found the acknowledged write {write}. It was replaced before any node returned it again, so it may have been lost"
                );
                finding = Finding::unknown(
                    ReasonKind::NoOpportunity,
                    cause,
                    "try more seeds, with --seeds",
                );
            }
        }
        finding
    }

    fn converges(&self) -> Finding {
        let differs = |nodes: &&BTreeMap<_, _>| {
            BTreeSet::from_iter(nodes.values().filter(|it| **it != UNANSWERED)).len() > 1
        };
        let Some(nodes) = self.held.values().find(differs) else {
            let silent = self
                .held
                .values()
                .flatten()
                .find(|(_, write)| **write == UNANSWERED);
            let doubt = silent.map(|(node, _)| {
                format!("{node} did not serve every final read, so it is not known what it has")
            });
            return doubt.map_or(Finding::Right, |doubt| {
                Finding::unknown(
                    ReasonKind::FailedOperations,
                    doubt,
                    "make it serve reads after the load",
                )
            });
        };
        let answered = nodes.iter().filter(|(_, write)| **write != UNANSWERED);
        let returns = answered.map(|(node, write)| match write {
            Some(write) => format!("{node} returns the value of {write}"),
            None => format!("{node} returns nothing"),
        });
        let sentence = format!(
            "{} of {} keys differ between nodes at the end. For one of them, {}.",
            self.held.values().filter(differs).count(),
            self.held.len(),
            Vec::from_iter(returns).join(", ")
        );
        let writes = nodes
            .values()
            .flatten()
            .filter_map(|write| self.named(&write.to_string()));
        Finding::Wrong(failure(sentence, writes).eventual())
    }

    fn available(&self) -> Finding {
        let (plan, operations) = (&self.record.plan, &self.recording.operations);
        let last = operations
            .iter()
            .filter(|it| it.outcome == Outcome::Ok)
            .max_by_key(|it| it.start);
        let since = Duration::from_nanos(last.map_or(0, |it| it.start));
        let next = operations
            .iter()
            .find(|it| it.outcome != Outcome::Ok && last.is_none_or(|last| it.start > last.start));
        let share = self.figures.whole.availability.share.unwrap_or_default();
        // The final reads ask again, so an election at the end of the load is no failure.
        let is_silent = self
            .held
            .values()
            .flatten()
            .all(|(_, write)| *write == UNANSWERED);
        let written = operations
            .iter()
            .filter(|it| it.outcome == Outcome::Ok && !matches!(it.call, Call::Read(_)))
            .max_by_key(|it| it.start);
        let has_stopped = self
            .figures
            .service_incidents
            .iter()
            .any(|it| matches!(it, tidemark_verdict::Incident::NoRecovery { .. }));
        if let Some(write) = written.filter(|it| {
            has_stopped && !is_silent && Duration::from_nanos(it.start) + READ_ONLY_FOR < since
        }) {
            let at = seconds(Duration::from_nanos(write.start).as_secs_f64());
            let refused = operations
                .iter()
                .rfind(|it| it.outcome != Outcome::Ok && !matches!(it.call, Call::Read(_)));
            let sentence = format!(
                "No write succeeded after {at}, not even without a fault, although reads did."
            );
            return Finding::Wrong(
                failure(sentence, [write].into_iter().chain(refused)).eventual(),
            );
        }
        let sentence = match plan.fault.is_empty() {
            true if is_silent && since < plan.duration.0 => format!(
                "No operation succeeded after {}, although there was no fault.",
                seconds(since.as_secs_f64())
            ),
            true if share < WHEN_CALM => format!(
                "Only {} of the operations succeeded, although there was no fault.",
                percent(share)
            ),
            _ if is_silent => "No node served a read after the faults had ended.".to_owned(),
            _ => return Finding::Right,
        };
        let refused = next.or_else(|| operations.iter().rfind(|it| it.outcome != Outcome::Ok));
        Finding::Wrong(failure(sentence, last.into_iter().chain(refused)).eventual())
    }
}

/// The client that issued an operation of a run. Its process does not tell, because a client continues as a new process after an
/// unknown outcome.
fn client(operation: &RecordedOperation) -> Option<&str> {
    let (client, _) = operation.name.as_deref()?.split_once('.')?;
    Some(client)
}

/// Every program is tested for it, unless the user names the promises.
pub(super) const AVAILABLE: &str = "available";
const UNANSWERED: Option<OperationId> = Some(OperationId::NONE);
/// The share of operations that must succeed without faults. A leader that serves only its own clients is above it.
const WHEN_CALM: f64 = 0.15;
/// Longer than a fault of the test and an election take together.
const READ_ONLY_FOR: Duration = Duration::from_secs(7);
/// Below this share, a run says nothing.
const HARDLY: f64 = 0.05;
const MEMORY: usize = 1 << 30;
