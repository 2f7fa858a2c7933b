//! The coverage of a run, with what only the judge and the contents of replicas can tell: losses that `lost_writes` does not count, and
//! initial keys that were not written.

use super::{ChanceCounter, destroys_data};
use crate::judge::ConflictModel;
use crate::metric::{Metric, ObservedEvent, RunContext};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, Operation, Outcome, Purpose};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::message::Method;
use tidemark_stats::words::counted;
use tidemark_verdict::{Chance, Coverage, Incident, NotJudgedReason, ReasonKind};

#[derive(Default)]
pub(crate) struct RunCoverage {
    counter: ChanceCounter,
    /// Writes that their own node no longer returned after a fault, and nobody since. Each has its key, and that fault.
    vanished: BTreeMap<OperationId, (Bytes, String)>,
    /// The nodes that did not answer a final read.
    unread: BTreeSet<NodeId>,
    initial_writes: u64,
    unwritten: u64,
    /// For each client, when its last success began, and the first and the last failure since then.
    outages: BTreeMap<NodeId, (Duration, Option<(Duration, Duration)>)>,
    failures: u64,
    /// The failures that the end of the run caused.
    cut_off: u64,
}

impl Metric for RunCoverage {
    type Figures = (Coverage, Vec<Incident>);

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        self.counter.observe(seen.event);
        match seen.event {
            Event::Returned(operation) => self.on_return(seen, operation),
            Event::Stored(it) if it.method == Method::Get && it.versions == [OperationId::NONE] => {
                self.unread.insert(it.node);
            }
            Event::Stored(it) => it
                .versions
                .iter()
                .for_each(|id| _ = self.vanished.remove(id)),
            _ => {}
        }
    }

    fn report(&self, run: &RunContext<'_>) -> Self::Figures {
        let keys = Vec::from_iter(run.judge.keys());
        let is_unknown = run.holdings.inventory().is_none() && run.lacks_holdings().is_some();
        let mut coverage = self
            .counter
            .coverage(|key| is_unknown || !run.holdings.versions(keys[key]).is_empty());
        coverage.hidden_loss = self
            .unread_node()
            .or_else(|| lacking_node(run))
            .or_else(|| self.overwritten_loss());
        for phase in run.phases {
            for fault in run
                .course
                .kind(phase.from)
                .faults()
                .iter()
                .filter(|it| **it != phase.name)
            {
                coverage
                    .other_phases
                    .entry((*fault).to_owned())
                    .or_default()
                    .insert(phase.name.clone());
            }
        }
        let mut open = self
            .outages
            .iter()
            .filter_map(|(client, it)| Some((client, it.1?)));
        if let Some((client, (from, _))) = open.find(|(_, (from, until))| from < until) {
            let cause = format!(
                "the figure leaves out that {client} was not served from {:.1} s to the end",
                from.as_secs_f64()
            );
            coverage.omit(
                &["outage_"],
                (1, 1),
                cause,
                "end the faults well before `duration`",
            );
        }
        if self.cut_off > 0 {
            let share = (self.cut_off, coverage.of(Chance::Request).count);
            coverage.omit(
                &["latency_"],
                share,
                "the figure leaves out operations that were still open at the end",
                "raise `settle`",
            );
        }
        let cut_off = (self.cut_off > 0 && self.cut_off == self.failures).then_some(
            Incident::OpenOperations {
                operations: self.cut_off,
            },
        );
        let unwritten = Incident::UnwrittenKeys {
            failed: self.unwritten,
            of: self.initial_writes,
        };
        let unwritten = (100 * self.unwritten > self.initial_writes).then_some(unwritten);
        (
            coverage,
            unwritten
                .into_iter()
                .chain(self.counter.no_recovery())
                .chain(cut_off)
                .collect(),
        )
    }
}

impl RunCoverage {
    fn on_return(&mut self, seen: &ObservedEvent<'_>, operation: &Operation) {
        let is_held = |write| {
            seen.holdings
                .versions(&operation.key)
                .iter()
                .any(|it| seen.judge.brings(*it, write))
        };
        if operation.purpose.is_measured() && operation.id.issuer().role() == Role::Client {
            self.note_outage(operation);
        }
        let spans = seen.phases.spans();
        if operation.purpose == Purpose::Preload
            && spans.first().is_none_or(|it| it.from > operation.invoked)
        {
            self.initial_writes += 1;
            self.unwritten += u64::from(!operation.is_served() && !is_held(operation.id));
        }
        self.counter.keeps_siblings = seen.judge.view() == ConflictModel::Siblings;
        self.counter.on_return(operation, seen.key);
        if self.counter.keeps_siblings || operation.outcome != Outcome::Ok {
            return;
        }
        operation
            .versions
            .iter()
            .for_each(|id| _ = self.vanished.remove(id));
        if let Some(write) = seen.key.and_then(|key| self.counter.keys[key])
            && write.node == operation.asked
            && seen.judge.missed().iter().any(|it| it.0 == write.id)
            && let between = (write.acknowledged..=operation.invoked)
            && let Some(fault) = spans
                .iter()
                .rfind(|it| destroys_data(it) && between.contains(&it.from))
            && !is_held(write.id)
        {
            self.vanished
                .insert(write.id, (operation.key.clone(), fault.name.clone()));
        }
    }

    fn note_outage(&mut self, operation: &Operation) {
        let ((served, failed), at) = (
            self.outages.entry(operation.id.issuer()).or_default(),
            operation.intended,
        );
        if operation.is_served() {
            (*served, *failed) = (at.max(*served), failed.filter(|it| it.0 > at));
            return;
        }
        self.failures += 1;
        self.cut_off += u64::from(operation.status == "CANCELLED");
        if at > *served {
            failed.get_or_insert((at, at)).1 = at;
        }
    }

    fn unread_node(&self) -> Option<NotJudgedReason> {
        let cause = format!("{} could not be read at the end", self.unread.first()?);
        Some(NotJudgedReason::new(
            ReasonKind::SilentNode,
            cause,
            "read that node's log, or raise `settle`",
        ))
    }

    fn overwritten_loss(&self) -> Option<NotJudgedReason> {
        let (write, (key, fault)) = self.vanished.first_key_value()?;
        let cause = format!(
            "after “{fault}”, reads no longer found {}, such as {write} of {}, and a later write hides a loss",
            counted(self.vanished.len() as u64, "acknowledged writes"),
            String::from_utf8_lossy(key)
        );
        let remedy = "use more keys, or workload.kind=set on another store";
        Some(NotJudgedReason::new(
            ReasonKind::NoOpportunity,
            cause,
            remedy,
        ))
    }
}

/// The first node of another store through which the final reads miss an acknowledged write.
fn lacking_node(run: &RunContext<'_>) -> Option<NotJudgedReason> {
    run.holdings.inventory()?;
    let mut lacking = BTreeMap::<NodeId, u64>::new();
    for key in run.judge.keys() {
        for (node, versions) in run.holdings.by_replica(key) {
            let (lost, older) = run.judge.lost(key, versions);
            *lacking.entry(node).or_default() += lost.len() as u64 + older;
        }
    }
    let (node, writes) = lacking.into_iter().find(|it| it.1 > 0)?;
    let cause = format!(
        "at the end, reads through {node} still lack {}",
        counted(writes, "acknowledged writes")
    );
    let remedy = "raise `settle`; if the nodes still differ then, that node has lost them";
    Some(NotJudgedReason::new(ReasonKind::NotSettled, cause, remedy))
}
