//! Reads the plan that `tidemark run` was given, and decides which runs it asks for.

use super::{DEFAULT_BACKEND, RunOptions};
use crate::backends::ENTRIES;
use crate::fit::describe_file;
use crate::prediction::quorums;
use crate::record::SweepManifest;
use anyhow::{Context as _, anyhow, bail};
use std::collections::BTreeSet;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::terminal::escaped;
use tidemark_core::registry::find;
use tidemark_harness::run_dir::HistoryRetention;
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep::SweepFacts;
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_metrics::sweep::words::expected;
use tidemark_plan_language::backends::PLANNED_FOR;
use tidemark_plan_language::workload::unhonoured;
use tidemark_plan_language::{BackendChoice, Plan, Sweep, UnresolvedPlan};

/// What a command asks for.
pub(super) enum Work {
    Single(Box<SingleRun>),
    Sweep(Box<RequestedSweep>),
}

/// One run of a plan, or of one of its cells.
pub(super) struct SingleRun {
    pub(super) name: String,
    pub(super) backend: &'static str,
    pub(super) plan: Plan,
    /// The run's goals, and what theory predicts for it.
    pub(super) oracles: Vec<Oracle>,
    /// The plan's `[[plot]]` tables, as TOML.
    pub(super) plots_toml: String,
    /// The cell's name in paths; `None` if the plan varies nothing.
    pub(super) cell: Option<String>,
    /// What the user has changed in the plan, in words.
    pub(super) changes: Vec<String>,
    /// The description of the plan as a sweep, which says which figures matter for this run.
    pub(super) facts: SweepFacts,
}

/// A sweep, with the back-ends that the command to repeat it must name.
pub(super) struct RequestedSweep {
    pub(super) sweep: Sweep,
    named_backends: Vec<String>,
}

impl Work {
    /// Reads and checks the plan, and prints its warnings.
    pub(super) fn of(options: &RunOptions) -> anyhow::Result<Self> {
        let draft = UnresolvedPlan::read(&options.plan, &options.plan_changes())?;
        warn_about_files(&draft);

        // The command line's back-ends replace the plan's.
        let named = options.backends.iter();
        let mut backends = Vec::from_iter(named.filter_map(|name| BackendChoice::whole(name)));
        if backends.is_empty() {
            backends = draft.backends()?;
        }
        if let Some(cell) = &options.cell {
            let measuring = backends.iter().find(|backend| !backend.predicts());
            warn_of_skipped_goals(
                &draft,
                measuring.map_or(PLANNED_FOR, |backend| backend.name),
                cell,
            );
        }
        match backends.as_slice() {
            [] => Self::on_one_backend(options, &draft, DEFAULT_BACKEND),
            [backend] if !backend.predicts() => Self::on_one_backend(options, &draft, backend.name),
            // Several back-ends, or a prediction, make a sweep that compares them.
            _ => Self::across_backends(options, &draft, &backends),
        }
    }

    fn on_one_backend(
        options: &RunOptions,
        draft: &UnresolvedPlan,
        backend: &str,
    ) -> anyhow::Result<Self> {
        let backend = find("back-end", ENTRIES, backend)?.name;
        let sweep = draft.sweep(backend)?;
        draft.refuse_unusable(&sweep)?;
        let run = match &options.cell {
            None if sweep.varies() => return Self::sweep(sweep, vec![backend.to_owned()]),
            None => SingleRun::of_plan(sweep, backend)?,
            Some(cell) if !sweep.varies() => bail!(
                "{} has only one cell, which has no name: there is no cell {cell:?}",
                options.plan
            ),
            // Several seeds make a sweep of a single cell.
            Some(cell) if options.has_seeds() => {
                let cell = sweep.cell(cell)?;
                let mut sweep = draft.cells(backend, |slug| slug == cell.slug)?;
                let is_about_cell = |oracle: &Oracle| {
                    oracle
                        .cell
                        .as_ref()
                        .is_none_or(|label| *label == cell.label)
                };
                sweep.oracles.retain(is_about_cell);
                return Self::sweep(sweep, vec![backend.to_owned()]);
            }
            Some(cell) => SingleRun::of_cell(
                &sweep,
                cell,
                options.seed.unwrap_or(sweep.plan.seed),
                backend,
            )?,
        };
        warn_of_ignored_settings([&run.plan]);
        Ok(Self::Single(Box::new(run)))
    }

    fn across_backends(
        options: &RunOptions,
        draft: &UnresolvedPlan,
        backends: &[BackendChoice],
    ) -> anyhow::Result<Self> {
        let mut sweep = draft.beside(backends, (options.cell.as_deref(), options.seed))?;
        if options.cell.is_none() {
            draft.refuse_unusable(&sweep)?;
        } else if options.has_seeds() {
            // A single cell runs with one seed, unless the command asks for several.
            sweep.seeds = draft.beside(backends, (None, None))?.seeds;
        }
        Self::sweep(sweep, options.backends.clone())
    }

    /// Fails if promises are to be checked although nothing runs, or if a cell is to be predicted and the model cannot describe it.
    fn sweep(sweep: Sweep, named_backends: Vec<String>) -> anyhow::Result<Self> {
        let only_predicts = sweep.cells.iter().all(|cell| cell.backend == PREDICT);
        let checks_promises =
            (sweep.cells.iter()).any(|cell| cell.plan.check_promises == Some(true));
        if only_predicts && checks_promises {
            let error = anyhow!(
                "check_promises is true, but predictions cannot be checked; choose another back-end, or add --set check_promises=false"
            );
            return Err(error).class(ErrorClass::Plan);
        }
        for cell in sweep.cells.iter().filter(|cell| cell.backend == PREDICT) {
            let context = || format!("{} cannot be predicted", sweep.name);
            quorums(&cell.plan)
                .with_context(context)
                .class(ErrorClass::Plan)?;
        }
        warn_of_ignored_settings(sweep.cells.iter().map(|cell| &cell.plan));
        Ok(Self::Sweep(Box::new(RequestedSweep {
            sweep,
            named_backends,
        })))
    }
}

impl SingleRun {
    /// The only run of a plan that varies nothing.
    fn of_plan(sweep: Sweep, backend: &'static str) -> anyhow::Result<Self> {
        Ok(Self {
            backend,
            plots_toml: sweep.plots_toml()?,
            cell: None,
            changes: sweep.changes(None),
            facts: sweep.facts(),
            name: sweep.name,
            plan: sweep.plan,
            oracles: sweep.oracles,
        })
    }

    /// The run of the cell with this `name`, with `seed`.
    fn of_cell(
        sweep: &Sweep,
        name: &str,
        seed: u64,
        backend: &'static str,
    ) -> anyhow::Result<Self> {
        let cell = sweep.cell(name)?;
        let facts = sweep.facts();
        Ok(Self {
            name: format!("{}-{}", sweep.name, cell.slug),
            backend,
            plan: cell.seeded(seed),
            oracles: facts.oracles_of(&cell.label),
            plots_toml: String::new(),
            cell: Some(cell.slug.clone()),
            changes: sweep.changes(Some(cell)),
            facts,
        })
    }
}

impl RequestedSweep {
    /// The manifest of the sweep, which has no folder yet.
    pub(super) fn manifest(&self, options: &RunOptions) -> anyhow::Result<SweepManifest> {
        let sweep = &self.sweep;
        // People look at a single run per back-end as at an ordinary run, so its history is kept.
        let is_one_run_per_backend =
            sweep.by_backend && sweep.axes.len() == 1 && sweep.seeds.len() == 1;
        let usual = if is_one_run_per_backend {
            HistoryRetention::Kept
        } else {
            HistoryRetention::Removed
        };
        let replay = options.replay(&self.named_backends, options.cell.as_deref(), options.seed);
        SweepManifest::new(sweep, options.history.unwrap_or(usual), replay)
    }
}

/// Says what was read from the plan's files of latencies, and warns if its other files have changed.
fn warn_about_files(draft: &UnresolvedPlan) {
    for (file, column) in draft.latencies() {
        tidemark_core::say!("{}", describe_file(&file, &column).trim_end());
    }
    for warning in [draft.source_warning(), draft.trace_warning()]
        .into_iter()
        .flatten()
    {
        tidemark_core::say!("warning: {}", escaped(&warning));
    }
}

/// Warns of each goal that is left out because it is only about other cells than `cell`. Errors in the plan are left for the run to
/// report.
fn warn_of_skipped_goals(draft: &UnresolvedPlan, backend: &str, cell: &str) {
    if draft.aside().contains_key("goal")
        && let Ok(sweep) = draft.sweep(backend)
        && let Ok(cell) = sweep.cell(cell)
    {
        let goals = |oracles: &[Oracle]| {
            BTreeSet::from_iter(oracles.iter().filter(|oracle| oracle.goal).map(expected))
        };
        for goal in goals(&sweep.oracles).difference(&goals(&sweep.facts().oracles_of(&cell.label)))
        {
            tidemark_core::say!(
                "tidemark: this goal is left out, because it is about other cells: {}",
                escaped(goal)
            );
        }
    }
}

/// Warns of the settings in workload files that Tidemark ignores.
fn warn_of_ignored_settings<'a>(plans: impl IntoIterator<Item = &'a Plan>) {
    let plans = plans.into_iter();
    let notes: BTreeSet<_> = plans.flat_map(|plan| unhonoured(&plan.workload)).collect();
    for note in notes {
        let note = escaped(note);
        tidemark_core::say!("tidemark: ignored settings in the workload file: {note}");
    }
}
