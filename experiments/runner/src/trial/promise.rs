//! What a program can promise, and how a run shows whether that holds.

use anyhow::Context as _;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use tidemark_checker::checker::{Budget, Model, Verdict, check, shrink};
use tidemark_checker::recording::{Call, Recorded, Recording};
use tidemark_harness::run_dir::RunRecord;
use tidemark_history::history::Events;
use tidemark_metrics::figures::{Figures, Measured};
use tidemark_proto::event::Event;
use tidemark_results::check::told;
use tidemark_results::record::Folder;

/// A promise that can be tested.
pub struct Promise {
    /// Its name, as programs and the command line say it.
    pub name: &'static str,
    /// What it means.
    pub about: &'static str,
    judge: fn(&Ran<'_>) -> anyhow::Result<Judgement>,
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

/// A run with its results.
pub(super) struct Ran<'a> {
    folder: &'a Folder,
    record: &'a RunRecord,
    figures: &'a Figures,
    recording: Recording,
}

/// Every promise, the strongest first.
pub const PROMISES: &[Promise] = &[
    Promise {
        name: "linearizable",
        about: "all nodes together behave like a single one",
        judge: |ran| ran.linearizable(),
    },
    Promise {
        name: "durable",
        about: "no acknowledged write is lost",
        judge: |ran| ran.durable(),
    },
    Promise {
        name: "read-your-writes",
        about: "a client that has written a key never reads an older value",
        judge: |ran| ran.session("read_your_writes", |call| matches!(call, Call::Write(_))),
    },
    Promise {
        name: "monotonic-reads",
        about: "a client that has read a value never reads an older one",
        judge: |ran| ran.session("monotonic_reads", |call| matches!(call, Call::Read(_))),
    },
    Promise {
        name: "converges",
        about: "once messages get through again, all nodes return the same values",
        judge: |ran| ran.converges(),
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

    pub(super) fn judge(&self, ran: &Ran<'_>) -> anyhow::Result<Judgement> {
        let whole = &ran.figures.whole;
        let operations = [
            ("write", whole.writes_available.count),
            ("read", whole.reads_available.count),
        ];
        // A program that does nothing breaks no promise.
        if let Some((what, _)) = operations.iter().find(|(_, succeeded)| *succeeded == 0) {
            let reason = format!("no {what} succeeded, so there is nothing to judge");
            return Ok(Judgement::Unknown(reason));
        }
        (self.judge)(ran)
    }
}

impl<'a> Ran<'a> {
    pub(super) fn new(
        folder: &'a Folder,
        record: &'a RunRecord,
        figures: &'a Figures,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            folder,
            record,
            figures,
            recording: folder.recording(record)?,
        })
    }

    fn linearizable(&self) -> anyhow::Result<Judgement> {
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
                let short = shrink(&self.recording, key, &model, &mut budget);
                let operations = self.list(short.operations.iter())?;
                Judgement::Broken(format!(
                    "No order of these operations on {key} explains their results:\n{operations}"
                ))
            }
            (None, Verdict::Unknown(doubt)) => Judgement::Unknown(doubt.to_string()),
            (None, Verdict::True | Verdict::False) => Judgement::Kept,
        })
    }

    /// Judges a session guarantee. The evidence is the earlier operation of this kind that showed the client a newer value.
    fn session(&self, name: &str, is_kind: fn(&Call) -> bool) -> anyhow::Result<Judgement> {
        let name = format!("{name}_single_value");
        let mut guarantees = self.figures.guarantees.iter();
        let guarantee = guarantees.find(|guarantee| guarantee.name == name);
        let guarantee = guarantee.with_context(|| format!("there is no figure {name}"))?;
        let Some(witness) = guarantee.witnesses.first() else {
            return Ok(Judgement::Kept);
        };
        let operations = &self.recording.operations;
        let read = operations
            .iter()
            .find(|it| it.name.as_deref() == Some(witness));
        let read = read.with_context(|| format!("there is no {witness}"))?;
        let old = self.write_behind(read);
        // In the simulator, operations can take no time, so a write could come after itself.
        let comes_after =
            |newer: &Recorded, old: &Recorded| newer.name != old.name && old.end <= newer.start;
        let is_newer = |it: &Recorded| {
            let newer = self.write_behind(it);
            newer.is_some_and(|newer| old.is_none_or(|old| comes_after(newer, old)))
        };
        let mut before = operations.iter().rev().filter(|it| {
            (client(it), &it.key) == (client(read), &read.key) && it.end <= read.start
        });
        let newer = before.find(|it| is_kind(&it.call) && is_newer(it));
        let operations = self.list(newer.into_iter().chain([read]))?;
        Ok(Judgement::Broken(format!(
            "A client made these two operations on {}. The later one found an older state:\n{operations}",
            read.key
        )))
    }

    /// The write whose value an operation wrote or returned.
    fn write_behind<'b>(&'b self, operation: &'b Recorded) -> Option<&'b Recorded> {
        let Call::Read(value) = &operation.call else {
            return Some(operation);
        };
        let mut all = self.recording.operations.iter();
        all.find(|it| {
            it.key == operation.key
                && matches!(&it.call, Call::Write(written) if Some(written) == value.as_ref())
        })
    }

    fn durable(&self) -> anyhow::Result<Judgement> {
        Ok(match &self.figures.lost_writes {
            Measured::Missing(reason) => Judgement::Unknown(reason.clone()),
            Measured::Known(lost) if lost.lost.count == 0 => Judgement::Kept,
            Measured::Known(lost) => Judgement::Broken(format!(
                "At the end, {} of {} acknowledged writes are on no node, although no newer write replaced them, for example {}.\n",
                lost.lost.count,
                lost.lost.of,
                lost.examples.first().map_or("", String::as_str)
            )),
        })
    }

    fn converges(&self) -> anyhow::Result<Judgement> {
        let convergence = match &self.figures.convergence {
            Measured::Missing(reason) => return Ok(Judgement::Unknown(reason.clone())),
            Measured::Known(convergence) if convergence.diverged_at_end == 0 => {
                return Ok(Judgement::Kept);
            }
            Measured::Known(convergence) => convergence,
        };
        let mut held: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for event in Events::new(self.folder.history(self.record)?)? {
            if let Event::Stored(stored) = event? {
                let write = stored.versions.first().copied();
                held.entry(stored.key)
                    .or_default()
                    .insert(stored.node, write);
            }
        }
        let mut text = format!(
            "{} of {} keys differ between nodes at the end.",
            convergence.diverged_at_end, convergence.keys
        );
        let is_equal =
            |nodes: &BTreeMap<_, _>| nodes.values().all(|it| Some(it) == nodes.values().next());
        if let Some((key, nodes)) = held.iter().find(|(_, nodes)| !is_equal(nodes)) {
            writeln!(text, " For example, {}:", String::from_utf8_lossy(key))?;
            for (node, write) in nodes {
                let write = write.map_or("nothing".to_owned(), |write| {
                    format!("the value of {write}")
                });
                writeln!(text, "  {node} returns {write}")?;
            }
        }
        Ok(Judgement::Broken(text))
    }

    /// One line for each operation, with the node that the client asked.
    fn list<'b>(&self, operations: impl Iterator<Item = &'b Recorded>) -> anyhow::Result<String> {
        let operations: Vec<_> = operations.collect();
        let mut asked = BTreeMap::new();
        for event in Events::new(self.folder.history(self.record)?)? {
            if let Event::Returned(it) = event? {
                let name = it.id.to_string();
                if operations
                    .iter()
                    .any(|known| known.name.as_deref() == Some(&name))
                {
                    asked.insert(name, it.asked);
                }
            }
        }
        let lines = operations.into_iter().map(|it| {
            let node = it.name.as_deref().and_then(|name| asked.get(name));
            let node = node.map_or_else(String::new, |node| format!(", at {node}"));
            format!("  {}{node}\n", told(it, self.recording.times))
        });
        Ok(lines.collect())
    }
}

/// The client that issued an operation of a run. Its process does not tell, because a client continues as a new process after an
/// unknown outcome.
fn client(operation: &Recorded) -> Option<&str> {
    let (client, _) = operation.name.as_deref()?.split_once('.')?;
    Some(client)
}

const MEMORY: usize = 1 << 30;
