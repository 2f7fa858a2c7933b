//! Carries out a sweep in one folder, from its start or from where it was interrupted.

use super::output::summarise_sweep;
use super::work::{RequestedSweep, Work};
use super::{RunOptions, combined_end, stopped_by_ctrlc};
use crate::record::{SweepFolder, SweepManifest, point_latest};
use crate::sweep::{Parallelism, SweepRunner};
use anyhow::{Context as _, anyhow};
use std::num::NonZeroUsize;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_core::event::Milestone;
use tidemark_harness::backend::jobs;
use tidemark_plan_language::Sweep;
use tidemark_plan_language::backends::{PLANNED_FOR, REAL};

/// Completes the newest unfinished sweep that was begun with the same plan and options.
pub fn resume(options: &RunOptions) -> anyhow::Result<Milestone> {
    let Work::Sweep(requested) = Work::of(options)? else {
        return Err(anyhow!(
            "{} is a single run, but only a sweep can be resumed",
            options.plan
        ))
        .class(ErrorClass::Usage);
    };
    let current = requested.manifest(options)?;
    let Some((folder, mut record)) = SweepFolder::unfinished(&options.out, &current) else {
        let out = options.out.display();
        let error = match SweepFolder::changed_file(&options.out, &current) {
            Some(file) => anyhow!(
                "{file} has changed since the unfinished sweep in {out} began; restore the file, or start again without --resume"
            ),
            None => anyhow!(
                "{out} has no unfinished sweep that this program began with this plan and these options"
            ),
        };
        return Err(error).class(ErrorClass::File);
    };
    let _running = folder.start().class(ErrorClass::File)?;

    // Files may have moved, and a cell whose own file has changed runs again. The manifest must describe the files that are used now.
    if current.files.is_some() {
        record.files = current.files;
        record.sources = current.sources;
        record.manifest.plan_toml = current.manifest.plan_toml;
        folder.write_manifest(&record).class(ErrorClass::File)?;
    }
    complete(options, &requested.sweep, &folder, record)
}

/// Carries out a sweep in a new folder, and prints its summary.
pub(super) fn run(options: &RunOptions, requested: &RequestedSweep) -> anyhow::Result<Milestone> {
    let created = SweepFolder::anew(&options.out, requested.manifest(options)?);
    let (folder, record) = created.class(ErrorClass::File)?;
    let _running = folder.start().class(ErrorClass::File)?;
    complete(options, &requested.sweep, &folder, record)
}

/// Carries out the runs that the folder lacks, and prints the summary.
fn complete(
    options: &RunOptions,
    sweep: &Sweep,
    folder: &SweepFolder,
    mut record: SweepManifest,
) -> anyhow::Result<Milestone> {
    point_latest(&options.out, folder.path());
    let progress = stopped_by_ctrlc()?;
    let mut jobs = Parallelism::simulated(jobs(PLANNED_FOR, options.jobs));
    if sweep.cells.iter().all(|cell| cell.backend != REAL.0) {
        jobs.real = options.jobs.map_or(1, NonZeroUsize::get);
    }
    let runner = SweepRunner {
        sweep,
        folder,
        jobs,
        progress: &progress,
        replay: &|cell, seed| options.replay_of_cell(cell, seed),
    };
    let (samples, execution) = runner.carry_out_to_precision(&mut record);
    if matches!(execution, Ok(Milestone::Ended)) {
        folder.finish().class(ErrorClass::File)?;
    }
    let report = summarise_sweep(folder, &record, &samples, options.format);
    if folder.is_unfinished() {
        tidemark_core::say!(
            "tidemark: the sweep is unfinished; to go on, repeat the command with --resume"
        );
    }
    let context = || {
        format!(
            "the sweep was cut short; {} has the runs that were complete",
            folder.path().display()
        )
    };
    combined_end(execution.with_context(context), report)
}
