//! A run of a test with all that promises are judged by, and the evidence that it gives.

use super::promise::{Failure, Promise};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_checker::recording::{Call, RecordedOperation, Recording};
use tidemark_core::event::{Event, FaultSpan, MachineChange};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_harness::run_dir::RunManifest;
use tidemark_history::EventReader;
use tidemark_maelstrom::evidence::Evidence;
use tidemark_metrics::figures::Figures;
use tidemark_real::programs::journal::Journal;
use tidemark_results::record::RunFolder;
use tidemark_stats::words::seconds;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_verdict::{ClaimKind, Incident, Verdict};

pub(super) struct CompletedRun {
    pub(super) folder: RunFolder,
    pub(super) record: RunManifest,
    pub(super) figures: Figures,
    pub(super) recording: Recording,
    /// The node that each operation was sent to, by its name.
    asked: BTreeMap<String, NodeId>,
    /// For each key, the write that each node returned at the end: [`OperationId::NONE`] if it gave no answer.
    pub(super) held: BTreeMap<String, BTreeMap<NodeId, Option<OperationId>>>,
    pub(super) crashes: Vec<Crash>,
    /// The faults of the network.
    faults: Vec<FaultSpan>,
}

pub(super) struct Crash {
    node: NodeId,
    pub(super) at: Duration,
    /// When it was started again, and whether its folder was empty.
    back: Option<(Duration, bool)>,
}

impl CompletedRun {
    pub(super) fn new(folder: RunFolder, record: RunManifest) -> anyhow::Result<Self> {
        let mut ran = Self {
            figures: folder.analyse(&record)?.0,
            recording: folder.recording(&record)?,
            asked: BTreeMap::new(),
            held: BTreeMap::new(),
            crashes: Vec::new(),
            faults: Vec::new(),
            folder,
            record,
        };
        for event in EventReader::new(ran.folder.history(&ran.record)?)? {
            match event? {
                Event::Returned(it) => _ = ran.asked.insert(it.id.to_string(), it.asked),
                Event::Stored(it) => {
                    let nodes = ran
                        .held
                        .entry(String::from_utf8_lossy(&it.key).into())
                        .or_default();
                    nodes.insert(it.node, it.versions.first().copied());
                }
                Event::Fault(span) if span.kind != "crash" => ran.faults.push(*span),
                Event::Machine { at, node, change } if change.is_death() => {
                    ran.crashes.push(Crash {
                        node,
                        at,
                        back: None,
                    })
                }
                Event::Machine { at, node, change } => {
                    if let Some(crash) = ran.crashes.iter_mut().rfind(|it| it.node == node) {
                        crash.back = Some((at, change == MachineChange::RestartedEmpty));
                    }
                }
                _ => {}
            }
        }
        Ok(ran)
    }

    pub(super) fn named(&self, name: &str) -> Option<&RecordedOperation> {
        self.recording
            .operations
            .iter()
            .find(|it| it.name.as_deref() == Some(name))
    }

    pub(super) fn asked(&self, operation: &RecordedOperation) -> Option<NodeId> {
        self.asked.get(operation.name.as_deref()?).copied()
    }

    /// The write whose value an operation wrote or returned.
    pub(super) fn write_behind<'a>(
        &'a self,
        operation: &'a RecordedOperation,
    ) -> Option<&'a RecordedOperation> {
        let Call::Read(value) = &operation.call else {
            return Some(operation);
        };
        let mut all = self.recording.operations.iter();
        all.find(|it| {
            it.key == operation.key
                && matches!(&it.call, Call::Write(written) if Some(written) == value.as_ref())
        })
    }

    pub(super) fn nodes(&self) -> Vec<String> {
        self.record
            .plan
            .nodes()
            .iter()
            .map(NodeId::to_string)
            .collect()
    }

    /// That of any run, but a node that refuses every request has answered, and nodes that send each other nothing are proof against
    /// the faults of their network.
    pub(super) fn blank_verdict(&self) -> anyhow::Result<Verdict> {
        let (nodes, warmup_ms) = (self.nodes(), self.record.plan.warmup.0.as_secs_f64() * 1e3);
        let (mut asked, mut answering, mut is_used) = (BTreeMap::new(), BTreeSet::new(), false);
        let last_crash_ms = |node: &str| {
            let last = self.crashes.iter().rfind(|it| it.node.to_string() == node);
            last.map_or(0.0, |it| it.at.as_secs_f64() * 1e3)
        };
        for entry in Journal::read(self.folder.path())? {
            let entry = entry?;
            let [from, dest] =
                [&entry.from, &entry.dest].map(|name| nodes.iter().find(|it| *it == name));
            is_used |= from.zip(dest).is_some_and(|(from, dest)| from != dest)
                && entry.sent_ms >= warmup_ms;
            match (entry.operation, dest) {
                (Some(operation), Some(node)) => _ = asked.insert(operation, node),
                (Some(operation), None) => answering.extend(
                    asked
                        .get(&operation)
                        .copied()
                        .filter(|it| entry.sent_ms >= last_crash_ms(it)),
                ),
                (None, _) => {}
            }
        }
        let blank = self.folder.blank_verdict(&self.record)?;
        let incidents = blank.incidents().filter(|incident| match incident {
            Incident::IdleFault { .. } => is_used,
            Incident::SilentNode { node } => !answering.contains(node),
            _ => true,
        });
        let mut verdict = Verdict::new(incidents.cloned()).covering(blank.coverage.clone());
        verdict.coverage.change(|chances| {
            chances
                .nodes
                .retain(|node, count| *count > 0 || !answering.contains(node));
            // The condition is what was asked for. A node may need longer to recover from its last fault than the load lasts.
            if chances.faults.values().any(|it| *it > 0) || !is_used && self.crashes.is_empty() {
                chances.faults.retain(|_, count| *count > 0);
            }
        });
        Ok(verdict)
    }

    /// A failure in words. If it has operations, their diagram goes into the run's folder.
    pub(super) fn explain(
        &self,
        promise: &Promise,
        failure: Failure,
        advice: Option<&str>,
    ) -> anyhow::Result<String> {
        if failure.operations.is_empty() {
            return Ok(failure.sentence);
        }
        let is_of_end = failure.property == ClaimKind::Liveness || promise.name == "durable";
        let mut evidence = self.evidence(failure, is_of_end)?;
        evidence.faults.extend(advice.map(str::to_owned));
        let page = self.folder.path().join(format!("{}.html", promise.name));
        std::fs::write(&page, evidence.page(&promise.statement())).class(ErrorClass::File)?;
        Ok(format!("{evidence}diagram  {}", page.display()))
    }

    /// Looks up what the nodes saw of these operations, and the faults meanwhile, or until the end.
    fn evidence(&self, failure: Failure, is_of_end: bool) -> anyhow::Result<Evidence> {
        let mut evidence = Evidence::gather(
            self.folder.path(),
            failure.sentence,
            &failure.operations,
            None,
        )?;
        let (from, until) = (
            evidence.span.0,
            if is_of_end {
                Duration::MAX
            } else {
                evidence.span.1
            },
        );
        let at = |time: Duration| seconds(time.as_secs_f64());
        for fault in self
            .faults
            .iter()
            .filter(|it| it.from <= until && from < it.until)
        {
            evidence.faults.push(format!(
                "From {} to {}: {}.",
                at(fault.from),
                at(fault.until),
                fault.name
            ));
        }
        // What a crash has erased can show much later.
        let before = self
            .crashes
            .iter()
            .rfind(|it| it.at <= until)
            .map(|last| last.at.min(from));
        for Crash {
            node,
            at: down,
            back,
        } in self
            .crashes
            .iter()
            .filter(|it| before.is_some_and(|from| (from..=until).contains(&it.at)))
        {
            let folder = back.map(|(_, is_empty)| {
                if is_empty {
                    " and came back with an empty folder"
                } else {
                    " and came back with its folder"
                }
            });
            evidence.faults.push(format!(
                "{node} crashed at {}{}.",
                at(*down),
                folder.unwrap_or_default()
            ));
            evidence
                .marks
                .push((*down, node.to_string(), "crashes".to_owned()));
            evidence
                .marks
                .extend(back.map(|(at, _)| (at, node.to_string(), "starts again".to_owned())));
        }
        Ok(evidence)
    }
}
