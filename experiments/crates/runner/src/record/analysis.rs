//! Computes everything that a run's report shows, and writes the tables.

use super::replay::{Replay, RunEvents};
use super::simulated::OnlineResults;
use super::verdict::with_pending_promises;
use super::{FIGURES, RunFolder};
use crate::layout::{collections, groups, layout_of_run, store_traits};
use crate::prediction::{PredictionRecord, compare};
use crate::ring::sides;
use anyhow::Context as _;
use std::fs::File;
use std::time::Duration;
use tidemark_core::event::{Event, Operation};
use tidemark_fuzz::RunEvidence;
use tidemark_harness::run_dir::{HistoryRetention, RunManifest};
use tidemark_history::FILES;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::observe::{KeyContents, RunFacts, RunResults, observe_files};
use tidemark_metrics::rows::rows;
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_metrics::{hlog, json};
use tidemark_plan_language::Fault;
use tidemark_plan_language::workload::{ObjectKind, has_scans, trace_of};
use tidemark_report::doubts::{self, DoubtColumns};
use tidemark_report::explain::{StaleReadTrace, completed_traces};
use tidemark_report::pages::counterexample::Counterexample;
use tidemark_report::timeline::Timeline;
use tidemark_verdict::Verdict;

/// Everything that a run's report shows.
pub struct Analysis {
    pub figures: Figures,
    pub verdict: Verdict,
    /// The figures that may be much worse than measured.
    pub doubts: Doubts,
    /// The measured freshness of reads beside the prediction of the WARS latency model. `None` if the model does not apply to the plan, or
    /// if the run computed only some figures.
    pub prediction: Option<PredictionRecord>,
    pub(super) traces: Vec<StaleReadTrace>,
    pub(super) timeline: Timeline,
    pub(super) counterexample: Counterexample,
    pub(super) evidence: Option<RunEvidence>,
}

impl RunFolder {
    /// Computes every figure, and writes the tables, the plots and the report.
    pub fn analyse(
        &self,
        record: &RunManifest,
    ) -> anyhow::Result<(Figures, Option<PredictionRecord>)> {
        let analysis = self.conclude(record, OnlineResults::default())?;
        Ok((analysis.figures, analysis.prediction))
    }

    /// Finishes a single run: computes its figures, compares them with the model, checks its promises, and writes its plots and report.
    /// `computed` has the results that were already computed during the run.
    pub fn conclude(
        &self,
        record: &RunManifest,
        computed: OnlineResults,
    ) -> anyhow::Result<Analysis> {
        let mut analysis = self.explain(record, computed)?;
        // The comparison with the model needs figures that a run with `figures = "reported"` may lack.
        if analysis.figures.selection.is_none() {
            analysis.prediction = compare(&record.plan, &analysis.figures)?;
        }
        if let Some(prediction) = &analysis.prediction {
            self.write_json("prediction.json", prediction)?;
        }
        self.verify(record, &mut analysis)?;
        let plots = self.all_plots(record, &analysis.figures)?;
        self.write_plots(&plots)?;
        self.write_page(record, &analysis, &plots)?;
        Ok(analysis)
    }

    /// Computes every figure from the history, unless that was done during the run, and writes the tables.
    pub(super) fn compute(
        &self,
        record: &RunManifest,
        computed: OnlineResults,
    ) -> anyhow::Result<(Figures, Verdict, Doubts)> {
        let RunResults { mut figures, files } = match computed.observed {
            Some(observed) => observed,
            None => self.observe(record)?,
        };
        if record.history == HistoryRetention::Kept && !computed.has_recordings {
            self.write_recordings(record)?;
        }
        let histograms = files.iter().find(|(name, _)| name == hlog::FILE);
        let histograms = histograms.map_or("", |(_, text)| text);
        let verdict = self.judge(record, &mut figures, histograms)?;
        self.write_verdict(&with_pending_promises(verdict.clone(), Some(&record.plan)))?;
        let doubts = doubts::of_figures(&figures, histograms);
        self.write(FIGURES, json::of_figures(&figures, &doubts)?)?;
        let rows = rows(&figures).into_iter().map(|row| {
            let doubt = DoubtColumns::of(doubts::in_phase(&doubts, &row.metric, &row.phase));
            (row, doubt)
        });
        self.write_csv("summary.csv", rows)?;
        for (name, text) in files {
            self.write(&name, text)?;
        }
        Ok((figures, verdict, doubts))
    }

    /// Computes the figures, and adds examples of stale reads and the timeline of all operations.
    pub(super) fn explain(
        &self,
        record: &RunManifest,
        mut computed: OnlineResults,
    ) -> anyhow::Result<Analysis> {
        // A run whose figures were computed while it ran was simulated, and has mostly collected its examples and its timeline too. For
        // what it could not keep in memory, simulating it again is faster than reading its history.
        let replay = computed
            .observed
            .is_some()
            .then(|| Replay::trusted(&record.plan));
        let events = || {
            replay
                .as_ref()
                .map_or_else(|| self.events(record), Replay::events)
        };
        let evidence = computed.evidence.take();
        let timeline = computed.timeline.take();
        let examples = std::mem::take(&mut computed.examples);
        let (figures, verdict, doubts) = self.compute(record, computed)?;
        let traces = match figures.causes.known() {
            Some(causes) if !causes.is_likely => completed_traces(causes, examples, events)?,
            _ => Vec::new(),
        };
        let open = |name| {
            let path = self.path().join(name);
            File::open(&path).with_context(|| path.display().to_string())
        };
        let length = Duration::from_secs_f64(figures.whole.until_s);
        let timeline = match timeline {
            Some(timeline) => timeline,
            None if self.has_history() => {
                Timeline::read(open(FILES[0])?, open("stale.csv")?, length)?
            }
            None => Timeline::of(returned(events()?, &figures), open("stale.csv")?, length)?,
        };
        Ok(Analysis {
            figures,
            verdict,
            doubts,
            counterexample: Counterexample::default(),
            prediction: None,
            traces,
            timeline,
            evidence,
        })
    }

    /// Computes every figure from the history, but writes nothing.
    pub fn observe(&self, record: &RunManifest) -> anyhow::Result<RunResults> {
        Ok(observe_files(&self.facts(record)?, self.history(record)?)?)
    }

    /// What the metrics need to know of the run besides its events.
    pub fn facts(&self, record: &RunManifest) -> anyhow::Result<RunFacts> {
        let plan = &record.plan;
        let trace_span = trace_of(&plan.workload).map(|trace| trace.span_in_run(plan));
        // Only the simulator ends the warm-up at exactly the planned time.
        let simulated_start =
            (record.backend == "sim").then(|| plan.warmup.scaled(plan.time_scale).0);
        let has_closing_reads = plan.end_of_arrivals() < plan.duration;
        let arrivals_end = (has_closing_reads || plan.client.is_closed_loop())
            .then(|| plan.end_of_arrivals().scaled(plan.time_scale).0);
        let mut windows = plan.windows();
        if let Some(load) = trace_span
            .clone()
            .or(arrivals_end.map(|end| Duration::ZERO..end))
        {
            for window in &mut windows {
                let start = window.span.start.max(load.start);
                window.span = start..window.span.end.min(load.end).max(start);
            }
        }
        Ok(RunFacts {
            plan: record.name.clone(),
            backend: record.backend.clone(),
            seed: record.plan.seed,
            time_scale: record.plan.time_scale,
            detail: record.plan.reported_detail(),
            view: record.plan.view(),
            object: match plan.object() {
                ObjectKind::Register => KeyContents::Register,
                ObjectKind::CasRegister => KeyContents::CasRegister,
                ObjectKind::Set => KeyContents::Set,
            },
            corrections: self.corrections()?,
            sides: sides(&record.plan)?,
            sites: record.plan.cluster.sites.clone(),
            groups: groups(plan),
            oracles: record.oracles.clone(),
            nodes: record.plan.cluster.nodes,
            has_hidden_keys: plan.hides_untouched_keys() && record.backend == "sim",
            store: Some(store_traits(&record.plan)),
            layout: layout_of_run(&record.plan, self)?,
            selection: None,
            windows,
            given_fault_names: (plan.fault.iter().filter_map(Fault::given_name))
                .map(str::to_owned)
                .chain(self.names_given_by_hand())
                .collect(),
            load_start: trace_span
                .as_ref()
                .map(|span| span.start)
                .or(simulated_start),
            load_end: trace_span.map(|span| span.end).or(arrivals_end),
            has_closing_reads,
            is_closed_loop: plan.client.is_closed_loop(),
            has_scans: has_scans(&plan.workload),
            collections: collections(plan),
            time_step: record
                .plan
                .time_step
                .map(|step| step.scaled(record.plan.time_scale).0),
        })
    }
}

/// The operations that returned during a run. The iterator stops after the number of operations that `figures` counts, because the
/// replay of an interrupted run would go on past the interruption.
fn returned(
    events: RunEvents,
    figures: &Figures,
) -> impl Iterator<Item = anyhow::Result<Operation>> {
    let operations = events.filter_map(|event| match event {
        Ok(Event::Returned(operation)) => Some(Ok(*operation)),
        Ok(_) => None,
        Err(error) => Some(Err(error)),
    });
    operations.take(figures.run.operations as usize)
}
