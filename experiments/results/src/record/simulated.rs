//! Carries out a run in the simulator, and computes from its events, as they come, what its folder needs.

use super::RunFolder;
use super::history_writer::HistoryWriter;
use super::replay::Replay;
use anyhow::anyhow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tidemark_core::event::{Event, Milestone};
use tidemark_harness::administrator::MembershipAdmin;
use tidemark_harness::backend::RunContext;
use tidemark_harness::run_dir::{HistoryRetention, RunManifest};
use tidemark_history::fingerprint::Fingerprint;
use tidemark_metrics::observe::{OnlineObserver, RunResults};
use tidemark_replica::invariants::panic_message;
use tidemark_report::timeline::{RunningTimeline, Timeline};
use tidemark_sim::{EventCount, MessageFilter, Simulation, check_memory};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};

/// What was computed during a run, so that its history need not be read for it.
#[derive(Default)]
pub struct OnlineResults {
    /// The figures; `None` if they must be computed from the history.
    pub observed: Option<RunResults>,
    pub timeline: Option<Timeline>,
    /// True if `history.edn` and `history.jsonl` have already been written in full.
    pub has_recordings: bool,
}

/// Which results of a run the caller needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeededResults {
    Figures,
    /// The figures, and the rest of its report.
    Report,
    /// The report, and also the files of the history, even if they are removed afterwards.
    History,
}

impl RunFolder {
    /// Simulates a run. Its history is written only if it is kept or needed.
    pub fn simulate(
        &self,
        run: &RunContext,
        record: &RunManifest,
        needs: NeededResults,
    ) -> anyhow::Result<(Milestone, OnlineResults)> {
        check_memory(&run.plan)?;
        let is_kept = record.history == HistoryRetention::Kept;
        // The end of a membership change is reported with the time of its start, and only files put that in order.
        let is_in_order = MembershipAdmin::of(&run.plan).next_due().is_none();
        let is_written = is_kept || needs == NeededResults::History || !is_in_order;
        let facts = self.facts(record)?;
        let mut observer = is_in_order.then(|| OnlineObserver::new(facts));
        let mut timeline = (is_in_order && (is_kept || needs != NeededResults::Figures))
            .then(|| RunningTimeline::new(run.plan.duration.0));
        let mut on_return = |operation: &_, is_stale| {
            if let Some(timeline) = &mut timeline {
                timeline.add(operation, is_stale);
            }
        };
        let mut fingerprint = Fingerprint::default();
        let mut simulate = |pass: &mut dyn FnMut(&mut Vec<Event>)| {
            simulate_in_batches(run, &record.manifest.replay, &mut |events| {
                fingerprint.add(events, run.plan.events);
                pass(events);
            })
        };
        let mut consume = |events: &mut Vec<Event>| {
            if let Some(observer) = &mut observer {
                observer.observe_all(events, &mut on_return);
            }
        };
        let (ended, has_recordings) = if is_written {
            let writer = HistoryWriter::create(self, &run.plan, is_kept)?;
            writer.pipeline(simulate, &mut consume)?
        } else {
            (simulate(&mut consume)?, false)
        };
        let observed = observer.and_then(|observer| observer.report_with(&mut on_return));
        // The figures could not be computed during the run, and there are no files to compute them from. Simulate again, and write them.
        if observed.is_none() && !is_written {
            return self.simulate(run, record, NeededResults::History);
        }
        let is_complete = ended == Milestone::Ended;
        if is_complete {
            Replay::remember(self, &fingerprint)?;
        }
        // The bins of a run that was cut short are wider than they need be.
        let keeps_timeline = observed.is_some() && (is_complete || !is_written);
        let timeline = if keeps_timeline { timeline } else { None };
        let computed = OnlineResults {
            observed,
            timeline: timeline.and_then(RunningTimeline::end),
            has_recordings,
        };
        Ok((ended, computed))
    }
}

/// Simulates a run, and passes its events to `consume` in batches, including those before an error. `replay` is the command that repeats
/// the run, for the message if a node panics.
fn simulate_in_batches(
    run: &RunContext,
    replay: &str,
    consume: &mut dyn FnMut(&mut Vec<Event>),
) -> anyhow::Result<Milestone> {
    let mut simulation = Simulation::new(run, MessageFilter::All)?;
    let mut pace = EventCount::default();
    let mut events = Vec::new();
    loop {
        let ended = catch_unwind(AssertUnwindSafe(|| {
            simulation.advance(&mut pace, &mut events)
        }));
        let ended = ended.unwrap_or_else(|panic| {
            let seed = run.plan.seed;
            let reason = panic_message(&*panic);
            Err(anyhow!(
                "a node panicked with seed {seed}: {reason}\nreplay  {replay}"
            ))
            .class(ErrorClass::Process)
        });
        consume(&mut events);
        if let Some(ended) = ended? {
            return Ok(ended);
        }
    }
}
