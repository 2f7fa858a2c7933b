//! A table of all stale reads: what each of them missed, and by how much.

use crate::cause::Attribution;
use crate::judge::{Staleness, Verdict};
use crate::metric::{MAX_TRACKED, Metric, ObservedEvent, RunContext};
use crate::phases::Phase;
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::id::OperationId;
use tidemark_core::time::nanoseconds;
use tidemark_history::Key;
use tidemark_stats::literal;
use tidemark_verdict::{MissingObservations, ObservationKind};

/// The name of the table of stale reads in a run's folder.
pub(crate) const FILE: &str = "stale.csv";

#[derive(Default)]
pub(crate) struct StaleReads {
    rows: Vec<Row>,
}

/// One stale read.
struct Row {
    read: OperationId,
    key: Bytes,
    invoked: Duration,
    phase: usize,
    staleness: Staleness,
    /// The newest write that the read missed.
    missed: OperationId,
    /// Why the read was stale; `None` if the run does not record enough events to tell.
    blame: Option<Attribution>,
}

impl StaleReads {
    /// The table as CSV.
    pub(crate) fn result(&self, run: &RunContext<'_>) -> String {
        let mut csv = csv::Writer::from_writer(Vec::new());
        let mut write = |cells: [&str; 9]| csv.write_record(cells).expect("memory takes every row");
        write(COLUMNS);
        for row in &self.rows {
            let Staleness { t, k } = row.staleness;
            let phase = run.phases.get(row.phase).map(|phase| phase.name.as_str());
            let cause = row.blame.as_ref().map(|blame| blame.cause.words());
            let fault = row.blame.as_ref().and_then(|blame| blame.fault.as_deref());
            write([
                &row.read.to_string(),
                &Key(&row.key).cell(),
                &nanoseconds(row.invoked).to_string(),
                &literal::cell(phase.unwrap_or_default()),
                &nanoseconds(t).to_string(),
                &k.to_string(),
                &row.missed.to_string(),
                cause.unwrap_or_default(),
                &literal::cell(fault.unwrap_or_default()),
            ]);
        }
        let bytes = csv.into_inner().expect("memory takes every row");
        String::from_utf8(bytes).expect("every cell is text")
    }

    /// The stale reads near the end of the `last` phase, each with whether it missed a write from the start of that phase or before.
    pub(crate) fn late_reads(&self, last: &Phase) -> impl Iterator<Item = (&Bytes, bool)> {
        let margin = (last.until - last.from).mul_f64(MARGIN);
        let (early, late) = (last.from + margin, last.until - margin);
        let rows = self.rows.iter().filter(move |row| row.invoked >= late);
        rows.map(move |row| (&row.key, row.invoked - row.staleness.t <= early))
    }

    /// True if the last row of the table is about this read.
    pub(crate) fn ends_with(&self, read: OperationId) -> bool {
        self.rows.last().is_some_and(|row| row.read == read)
    }

    /// Adds a cause to the last row, if that row is about the given read and has no cause yet.
    pub(crate) fn explain(&mut self, (read, blame): &(OperationId, Attribution)) {
        if let Some(row) = self.rows.last_mut().filter(|row| row.read == *read)
            && row.blame.is_none()
        {
            row.blame = Some(blame.clone());
        }
    }
}

impl Metric for StaleReads {
    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Some((read, place)) = seen.answered_read()
            && let Some(Verdict::Judged(judgement)) = seen.verdict
            && let Some((missed, _)) = seen.judge.newest_missed()
            && let Some(staleness) = judgement.staleness
            && self.rows.len() < MAX_TRACKED
        {
            self.rows.push(Row {
                read: read.id,
                key: read.key.clone(),
                invoked: read.invoked,
                phase: place.phase,
                staleness,
                missed,
                blame: None,
            });
        }
    }

    /// Reports the staleness that was still growing: reads missed old writes until the load ended, and no repair made up for it later.
    fn missing(&self, run: &RunContext<'_>) -> Vec<MissingObservations> {
        let Some(last) = run.phases.iter().max_by_key(|phase| phase.until) else {
            return Vec::new();
        };
        let may_differ =
            run.lacks_holdings().is_some() || run.holdings.diverged_keys().next().is_some();
        let is_growing = |(key, is_old): &(&Bytes, bool)| {
            *is_old && (may_differ || !run.lost_writes(key).0.is_empty())
        };
        let growing = self.late_reads(last).filter(is_growing).count();
        let mut missing = MissingObservations::new(
            ObservationKind::GrowingStaleness,
            growing as u64,
            "staleness was still growing when the load ended, so a longer run would show more",
            "add the background repair `anti-entropy`, or raise `duration` well above the limit",
        );
        // If such reads are the rule, a longer run would raise every percentile.
        if 2 * growing > self.late_reads(last).count() {
            missing.count = None;
        }
        let phases = Vec::from_iter((!last.fault).then(|| last.name.clone()));
        Vec::from_iter((growing > 0).then(|| missing.in_phases(phases)))
    }
}

/// The share of a phase that counts as its start, and as its end.
const MARGIN: f64 = 0.2;

const COLUMNS: [&str; 9] = [
    "operation",
    "key",
    "invoked_ns",
    "phase",
    "t_staleness_ns",
    "k_staleness",
    "missed",
    "cause",
    "fault",
];
