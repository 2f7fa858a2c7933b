//! Carries out a single run in a new folder, and prints its summary.

use super::progress::{ProgressDisplay, stopped_by_ctrlc};
use super::work::SingleRun;
use super::{OutputFormat, RunOptions, combined_end, summarise_run};
use crate::backends::{ENTRIES, RunOutcome};
use crate::exit;
use crate::record::simulated::{NeededResults, OnlineResults};
use crate::record::{RunFolder, lean, point_latest};
use anyhow::Context as _;
use indicatif::MultiProgress;
use std::path::Path;
use std::sync::Arc;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_core::event::Milestone;
use tidemark_core::registry::{Options, find};
use tidemark_harness::backend::RunContext;
use tidemark_harness::run_dir::{HistoryRetention, RunManifest};
use tidemark_plan_language::Plan;

/// A function that carries out a single run with `--live` or on other hosts. Its last argument creates the run's folder.
pub type LiveRunner = fn(
    &RunOptions,
    &Plan,
    &dyn Fn() -> anyhow::Result<(RunFolder, RunManifest)>,
) -> anyhow::Result<Milestone>;

/// A callback that carries out a run, and leaves its history in its folder.
type RunExecutor<'a> =
    &'a mut dyn FnMut(&RunContext, &RunFolder, &RunManifest) -> anyhow::Result<RunOutcome>;

/// Carries out a single run, prints its summary, and removes its history unless it is to be kept.
pub(super) fn run(
    options: &RunOptions,
    run: &SingleRun,
    live_runner: LiveRunner,
) -> anyhow::Result<Milestone> {
    if options.needs_live_runner() {
        return live_runner(options, &run.plan, &|| create_folder(options, run));
    }
    let backend = (find("back-end", ENTRIES, run.backend)?.build)(&Options::new());
    let (folder, mut record) = create_folder(options, run)?;

    // The stored manifest keeps its defaults while the history exists, so that `observe` can compute every figure from it.
    record.history = options.history.unwrap_or(HistoryRetention::Kept);
    record.asked_figures = lean::asked_figures(&run.facts, &run.plan, run.backend);

    let end = execute_and_summarise(
        &mut |context, folder, record| {
            backend.execute(context, folder, record, NeededResults::Report)
        },
        &folder,
        &record,
        &options.out,
        options.format,
    );

    // Without a report, the history is all that is left of the run.
    let is_history_needed = folder.has_history() && !folder.path().join("report.html").exists();
    if record.history == HistoryRetention::Removed && !is_history_needed {
        folder.remove_history(&record).class(ErrorClass::File)?;
    }
    end
}

/// Has `execute` carry out the run of a folder, with a progress line, and prints its summary. Afterwards, `latest` in the folder `out`
/// points at the run.
pub fn execute_and_summarise(
    execute: RunExecutor<'_>,
    folder: &RunFolder,
    record: &RunManifest,
    out: &Path,
    format: OutputFormat,
) -> anyhow::Result<Milestone> {
    let progress = stopped_by_ctrlc()?;
    let context = RunContext {
        plan: record.plan.clone().scaled(),
        progress: Arc::clone(&progress),
    };
    let name = format!("{} · {}", record.name, record.backend);
    let display = ProgressDisplay::start(&context.plan, name, progress, &MultiProgress::new());
    let _running = folder.mark_running().class(ErrorClass::File)?;
    let (execution, computed) = match execute(&context, folder, record) {
        Ok(RunOutcome { ended, computed }) => (Ok(ended), computed),
        Err(error) => (Err(error), OnlineResults::default()),
    };
    display.end();

    // A run that could not start has no history, and so no figures. One that failed later is summarised as far as it came.
    if execution.is_err() && folder.operations().unwrap_or(0) == 0 {
        return execution;
    }
    let execution = execution.with_context(|| {
        let path = folder.path().display();
        format!("the run was cut short; {path} has the partial results")
    });
    point_latest(out, folder.path());
    let verdict = summarise_run(folder, record, computed, format);
    combined_end(execution, verdict.and_then(|verdict| exit::of(&verdict)))
}

/// Creates the run's folder, with a manifest that has all that a later `observe` or `plot` needs to know of the plan.
fn create_folder(
    options: &RunOptions,
    run: &SingleRun,
) -> anyhow::Result<(RunFolder, RunManifest)> {
    let replay = options.replay(
        &[run.backend.to_owned()],
        run.cell.as_deref(),
        Some(run.plan.seed),
    );
    let created = RunFolder::create(
        &options.out,
        &run.name,
        run.backend,
        &run.plan,
        run.oracles.clone(),
        replay,
    );
    let (folder, mut record) = created.class(ErrorClass::File)?;
    record.report.clone_from(&run.facts.report);
    record.manifest.changes.clone_from(&run.changes);
    if !run.plots_toml.is_empty() {
        record.manifest.plan_toml += &format!("\n{}", run.plots_toml);
    }
    folder.write_manifest(&record).class(ErrorClass::File)?;
    Ok((folder, record))
}
