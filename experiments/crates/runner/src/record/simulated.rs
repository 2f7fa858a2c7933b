//! Carries out a run in the simulator, and computes its figures and the parts of its report from the events as they occur.

use super::history_writer::HistoryWriter;
use super::replay::Replay;
use super::{RunFolder, lean};
use anyhow::anyhow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_core::event::{DetailLevel, Event, FaultSpan, Milestone};
use tidemark_fuzz::RunEvidence;
use tidemark_harness::administrator::MembershipAdmin;
use tidemark_harness::backend::RunContext;
use tidemark_harness::run_dir::{HistoryRetention, INCIDENTS, RunManifest};
use tidemark_history::fingerprint::Fingerprint;
use tidemark_metrics::observe::{OnlineObserver, RunFacts, RunObserver, RunResults};
use tidemark_plan_language::Plan;
use tidemark_replica::invariants::panic_message;
use tidemark_report::explain::{ExampleCollector, StaleReadTrace};
use tidemark_report::timeline::{RunningTimeline, Timeline};
use tidemark_sim::{EventCount, MessageFilter, Simulation, check_memory};

/// The results that were computed while a run was going on. They need not be computed from the run's history afterwards.
#[derive(Default)]
pub struct OnlineResults {
    /// The figures; `None` if they must be computed from the history.
    pub observed: Option<RunResults>,
    pub timeline: Option<Timeline>,
    /// The first stale read of each cause, with the events that led to it. Only traces that could be built during the run are included.
    pub examples: Vec<StaleReadTrace>,
    /// True if `history.edn` and `history.jsonl` have already been written in full.
    pub has_recordings: bool,
    /// What the run has collected for the checks of its promises.
    pub evidence: Option<RunEvidence>,
}

/// Which results of a run the caller needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeededResults {
    Figures,
    /// The caller needs the run's whole report, including the figures.
    Report,
    /// The caller needs the report, and also the files of the run's history, even if they are removed afterwards.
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
        let mut facts = self.facts(record)?;
        facts.selection = lean::selection(record);
        if let Some(selection) = &facts.selection {
            facts.detail = facts.detail.min(selection.detail());
        }
        self.simulate_with(run, record, needs, facts)
    }

    /// Simulates a run, like [`Self::simulate`]. `facts` tells the observer, which computes the figures, what the run's events do not
    /// contain.
    fn simulate_with(
        &self,
        run: &RunContext,
        record: &RunManifest,
        needs: NeededResults,
        facts: RunFacts,
    ) -> anyhow::Result<(Milestone, OnlineResults)> {
        let is_kept = record.history == HistoryRetention::Kept;
        let is_written = is_kept || needs == NeededResults::History;
        let is_lean = facts.selection.is_some();
        // A history on disk has every event that the plan records, so that any figure can be computed from it later.
        let is_reduced = is_lean && !is_written && facts.detail < run.plan.events;
        let lean_detail = is_reduced.then_some(facts.detail);
        let detail = lean_detail.unwrap_or(run.plan.events);

        let mut observer = OnlineObserver::new(facts.clone());
        observer.foresee(ended_membership_changes(run));
        let has_report = is_kept || needs != NeededResults::Figures;
        let mut report_parts = ReportParts::new(has_report, &facts, run.plan.duration.0);
        let mut on_observed =
            |event: &Event, observer: &RunObserver| report_parts.observe(event, observer);

        let mut fingerprint = Fingerprint::default();
        let mut evidence = RunEvidence::new(&record.plan);
        let mut simulate = |pass: &mut dyn FnMut(&mut Vec<Event>)| {
            simulate_in_batches(self, run, record, detail, &mut evidence, &mut |events| {
                fingerprint.add(events, detail);
                pass(events);
            })
        };
        let mut consume = |events: &mut Vec<Event>| observer.observe_all(events, &mut on_observed);
        let (ended, has_recordings) = if is_written {
            let writer = HistoryWriter::create(self, &run.plan, is_kept)?;
            writer.pipeline(simulate, &mut consume)?
        } else {
            (simulate(&mut consume)?, false)
        };
        observer.end(&mut on_observed);

        let is_complete = ended == Milestone::Ended;
        if is_complete && observer.misses_stored_events() {
            let facts = RunFacts {
                detail: DetailLevel::Arrivals,
                ..facts
            };
            return self.simulate_with(run, record, needs, facts);
        }
        let observed = observer.report();
        // The figures could not be computed during the run, and there are no files to compute them from. Simulate again, and write them.
        if observed.is_none() && !is_written {
            return self.simulate_with(run, record, NeededResults::History, facts);
        }
        if is_complete {
            Replay::remember(self, &fingerprint, lean_detail)?;
        }

        let timeline = match report_parts.timeline {
            _ if observed.is_none() => None,
            // A run that computes only some figures has no timeline of single keys in its report.
            _ if is_lean => Some(Timeline::default()),
            // The bins were sized for the planned length, and are too wide for a run that was cut short. Its timeline is built from its
            // history, if that was written.
            Some(timeline) if is_complete || !is_written => timeline.end(),
            Some(_) | None => None,
        };
        let computed = OnlineResults {
            observed,
            timeline,
            examples: report_parts
                .examples
                .map(ExampleCollector::end)
                .unwrap_or_default(),
            has_recordings,
            evidence,
        };
        Ok((ended, computed))
    }
}

/// What a run's report shows besides the figures. A part is `None` if it is not needed.
struct ReportParts {
    timeline: Option<RunningTimeline>,
    examples: Option<ExampleCollector>,
}

impl ReportParts {
    /// Starts to collect the report's timeline and its examples of stale reads, where they are needed. `length` is how long the load lasts.
    fn new(has_report: bool, facts: &RunFacts, length: Duration) -> Self {
        let has_timeline = has_report && facts.selection.is_none();
        let has_examples = has_report && facts.has_causes();
        Self {
            timeline: has_timeline.then(|| RunningTimeline::new(length)),
            examples: has_examples.then(ExampleCollector::default),
        }
    }

    fn observe(&mut self, event: &Event, observer: &RunObserver) {
        if let Some(timeline) = &mut self.timeline
            && let Event::Returned(operation) = event
        {
            timeline.add(operation, observer.lists_as_stale(operation.id));
        }
        if let Some(examples) = &mut self.examples {
            examples.observe(event, observer);
        }
    }
}

/// Returns a copy of `run` whose nodes and network record events at the level `detail`.
fn recording(run: &RunContext, detail: DetailLevel) -> RunContext {
    RunContext {
        plan: Plan {
            events: detail,
            ..run.plan.clone()
        },
        progress: Arc::clone(&run.progress),
    }
}

/// Finds out when and how the plan's membership changes end. For that, it simulates the run without recording events or computing figures,
/// until the last change has ended.
///
/// The metrics must know the end of a change as soon as it starts, to tell which phase an operation is in. The alternative is to write the
/// whole history and read it back, which takes much longer.
fn ended_membership_changes(run: &RunContext) -> Vec<FaultSpan> {
    let mut reports = Vec::new();
    if MembershipAdmin::of(&run.plan).next_due().is_none() {
        return reports;
    }
    let unobserved = RunContext {
        progress: Arc::default(),
        ..recording(run, DetailLevel::None)
    };
    // An error or a panic ends this simulation early. The run itself then meets it again, and reports it.
    let Ok(mut simulation) = Simulation::new(&unobserved, MessageFilter::All) else {
        return reports;
    };
    let mut count = EventCount::default();
    let mut events = Vec::new();
    let mut goes_on = true;
    while goes_on && simulation.has_pending_membership_changes() && !run.progress.is_stopped() {
        let ended = catch_unwind(AssertUnwindSafe(|| {
            simulation.advance(&mut count, &mut events)
        }));
        goes_on = matches!(ended, Ok(Ok(None)));
        for event in events.drain(..) {
            // A change that ends in the instant in which it began is reported in order.
            if let Event::Fault(span) = event
                && span.is_membership_change()
                && span.from < span.until
                && span.until != FaultSpan::OPEN
            {
                reports.push(*span);
            }
        }
    }
    reports
}

/// Simulates a run, and passes its events of the level `detail` to `consume` in batches, including those before an error. `evidence`, if
/// there is any to collect, gets the events of all levels. The run's incidents are written to `folder`.
fn simulate_in_batches(
    folder: &RunFolder,
    run: &RunContext,
    record: &RunManifest,
    detail: DetailLevel,
    evidence: &mut Option<RunEvidence>,
    consume: &mut dyn FnMut(&mut Vec<Event>),
) -> anyhow::Result<Milestone> {
    let reported = evidence.as_ref().map_or(detail, |_| DetailLevel::All);
    let mut simulation = Simulation::new(&recording(run, reported), MessageFilter::All)?;
    if let Some(evidence) = evidence {
        evidence.begin(&record.plan, &mut simulation);
    }
    let mut pace = EventCount::default();
    let mut events = Vec::new();
    loop {
        let ended = catch_unwind(AssertUnwindSafe(|| {
            simulation.advance(&mut pace, &mut events)
        }));
        let ended = ended.unwrap_or_else(|panic| {
            let (seed, replay) = (run.plan.seed, &record.manifest.replay);
            let reason = panic_message(&*panic);
            Err(anyhow!(
                "a node panicked with seed {seed}: {reason}\nreplay  {replay}"
            ))
            .class(ErrorClass::Process)
        });
        if let Some(evidence) = evidence {
            evidence.add(&events);
        }
        if detail < reported {
            events.retain(|event| event.detail() <= detail);
        }
        consume(&mut events);
        if let Some(ended) = ended? {
            let incidents = simulation.incidents();
            if !incidents.is_empty() {
                folder.write_json(INCIDENTS, &incidents)?;
            }
            if let (Some(evidence), Milestone::Ended) = (evidence, ended) {
                evidence.end(&record.plan, simulation, pace);
            }
            return Ok(ended);
        }
    }
}
