//! Carries out a plan that varies something: every cell with every seed.
//!
//! Simulated runs use all cores, one thread per run; the results depend neither on the number of cores nor on the order. Real
//! runs can disturb each other, so they run one after another, or in small groups that start together.

use crate::backends::ENTRIES;
use anyhow::bail;
use indicatif::{HumanDuration, ProgressBar, ProgressStyle};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;
use tidemark_core::event::Milestone;
use tidemark_core::registry::{Options, find};
use tidemark_harness::backend::{Progress, RunContext, fitting_jobs, free_memory};
use tidemark_plan::backends::is_real;
use tidemark_plan::{Cell, Plan, Sweep};
use tidemark_results::record::sweep::run_of;
use tidemark_results::record::{SweepFolder, SweepManifest};
use tidemark_stats::words::counted;
use tidemark_sweep::overlay::PREDICT;
use tidemark_sweep::{RunSummary, RunsByCell, SweepFacts};

/// How many runs to carry out at a time.
#[derive(Clone, Copy, Debug)]
pub struct Parallelism {
    /// Simulated runs.
    pub simulated: usize,
    /// Runs on real processes. Use more than one only for a light load.
    pub real: usize,
}

impl Parallelism {
    /// This many simulated runs at a time, and real ones one by one.
    #[must_use]
    pub fn simulated(simulated: usize) -> Self {
        Self { simulated, real: 1 }
    }
}

/// Carries out the runs of a sweep; returns the complete ones, and how the sweep ended. Simulated runs come first.
///
/// The first run that fails ends the sweep, as does a request to stop. Runs that are complete by then are kept.
pub fn execute(
    sweep: &Sweep,
    (folder, record): (&SweepFolder, &SweepManifest),
    jobs: Parallelism,
    progress: &Arc<Progress>,
    replay: &(dyn Fn(&Cell, u64) -> String + Sync),
) -> (RunsByCell, anyhow::Result<Milestone>) {
    // Seeds that a precision has added are left to its rounds, so that a resumed sweep ends like any other.
    let mut samples = vec![BTreeMap::new(); sweep.cells.len()];
    let all: Vec<_> = (0..(sweep.cells.len() * sweep.seeds.len()) as u64).collect();
    let ended = collect(
        sweep,
        (folder, record),
        (&all, &mut samples),
        jobs,
        progress,
        replay,
    );
    (samples, ended)
}

/// Like [`execute`], but then adds seeds in rounds to the cells that lack the plan's precision.
pub(crate) fn carry_out_to_precision(
    sweep: &Sweep,
    (folder, record): (&SweepFolder, &mut SweepManifest),
    jobs: Parallelism,
    progress: &Arc<Progress>,
    replay: &(dyn Fn(&Cell, u64) -> String + Sync),
) -> (RunsByCell, anyhow::Result<Milestone>) {
    let (mut samples, mut ended) = execute(sweep, (folder, record), jobs, progress, replay);
    while let (Some(precision), Ok(Milestone::Ended)) = (&sweep.precision, &ended) {
        let wanted: Vec<_> = samples.iter().map(|it| precision.seeds_for(it)).collect();
        if let Err(error) = folder.extend(record, wanted.iter().copied().max().unwrap_or(0)) {
            return (samples, Err(error));
        }
        let is_missing = |number: &u64| {
            let ((cell, seed), index) = (
                run_of(&record.sweep, *number),
                *number as usize / wanted.len(),
            );
            index < wanted[cell] && !samples[cell].contains_key(&seed)
        };
        let missing: Vec<_> = (0..runs(&record.sweep)).filter(is_missing).collect();
        if missing.is_empty() {
            break;
        }
        ended = collect(
            sweep,
            (folder, record),
            (&missing, &mut samples),
            jobs,
            progress,
            replay,
        );
    }
    (samples, ended)
}

/// Carries out the runs with these numbers, unless the folder has them, and adds them to the samples.
fn collect(
    sweep: &Sweep,
    (folder, record): (&SweepFolder, &SweepManifest),
    (numbers, samples): (&[u64], &mut RunsByCell),
    jobs: Parallelism,
    progress: &Arc<Progress>,
    replay: &(dyn Fn(&Cell, u64) -> String + Sync),
) -> anyhow::Result<Milestone> {
    let mut missing = Vec::new();
    for number in numbers {
        let (cell, seed) = run_of(&record.sweep, *number);
        match folder.reusable(&sweep.cells[cell], seed) {
            Some(sample) => _ = samples[cell].insert(seed, sample),
            None => missing.push(*number),
        }
    }
    let samples = Mutex::new(samples);
    let keep = |number, sample| {
        let (cell, seed) = run_of(&record.sweep, number);
        let mut samples = samples.lock().unwrap_or_else(PoisonError::into_inner);
        samples[cell].insert(seed, sample);
        Ok(())
    };
    carry_out_some(
        sweep,
        (folder, record),
        (&missing, &keep),
        jobs,
        progress,
        replay,
    )
}

/// The number of a sweep's runs.
#[must_use]
pub fn runs(sweep: &SweepFacts) -> u64 {
    (sweep.cells.len() * sweep.seeds.len()) as u64
}

/// Receives the number and the sample of each complete run.
pub(crate) type SampleCallback<'a> = &'a (dyn Fn(u64, RunSummary) -> anyhow::Result<()> + Sync);

/// Carries out the runs with these numbers.
pub(crate) fn carry_out_some(
    sweep: &Sweep,
    (folder, record): (&SweepFolder, &SweepManifest),
    (numbers, keep): (&[u64], SampleCallback<'_>),
    jobs: Parallelism,
    progress: &Arc<Progress>,
    replay: &(dyn Fn(&Cell, u64) -> String + Sync),
) -> anyhow::Result<Milestone> {
    let is_real = |number: &u64| is_real(&sweep.cells[run_of(&record.sweep, *number).0].backend);
    let (real, simulated): (Vec<_>, Vec<_>) = numbers.iter().copied().partition(is_real);
    let wanted = jobs.simulated.min(simulated.len());
    let at_once = fitting_jobs(wanted, sweep.cells.iter().map(|it| &it.plan), free_memory());
    if at_once < wanted {
        eprintln!(
            "tidemark: the free memory is enough for {} at a time, not for {wanted}",
            counted(at_once as u64, "runs")
        );
    }
    let shown = shown(sweep, numbers.len());
    let failed = OnceLock::new();
    let work = |numbers: &[u64], next: &AtomicUsize| {
        while !progress.is_stopped() {
            let Some(number) = numbers.get(next.fetch_add(1, Ordering::Relaxed)) else {
                return;
            };
            let (cell, seed) = run_of(&record.sweep, *number);
            let cell = &sweep.cells[cell];
            let ran = run(
                sweep,
                cell,
                seed,
                (folder, record),
                progress,
                replay(cell, seed),
            );
            let kept = ran.and_then(|sample| sample.map_or(Ok(()), |sample| keep(*number, sample)));
            if let Err(error) = kept {
                failed.get_or_init(|| {
                    error.context(format!("the cell “{}” with seed {seed}", cell.label))
                });
                progress.stop();
            }
            shown.inc(1);
        }
    };
    let over = AtomicBool::new(false);
    let real_began = OnceLock::new();
    thread::scope(|scope| {
        let watch = scope.spawn(|| {
            let mut next_line = LINE_EVERY;
            while !over.load(Ordering::Relaxed) {
                let done = shown.position() as usize;
                let spent =
                    (shown.elapsed()).saturating_sub(*real_began.get().unwrap_or(&Duration::ZERO));
                let left = time_left(done, (simulated.len(), real.len()), spent);
                shown.set_message(format!("{left} · {} operations", progress.read().1));
                // Without a terminal, such as in CI, lines take the bar's place.
                if shown.is_hidden() && shown.elapsed() >= next_line {
                    next_line += LINE_EVERY;
                    eprintln!(
                        "{}: {done} of {} runs{}",
                        shown.prefix(),
                        numbers.len(),
                        shown.message()
                    );
                }
                thread::park_timeout(SHOWN_EVERY);
            }
        });
        let next = AtomicUsize::new(0);
        thread::scope(|scope| {
            for _ in 0..at_once {
                scope.spawn(|| work(&simulated, &next));
            }
        });
        real_began.get_or_init(|| shown.elapsed());
        // Starting a cluster takes far more CPU than running it, so none starts while another is being measured.
        for group in real.chunks(jobs.real) {
            let next = AtomicUsize::new(0);
            thread::scope(|scope| {
                for _ in group {
                    scope.spawn(|| work(group, &next));
                }
            });
        }
        over.store(true, Ordering::Relaxed);
        watch.thread().unpark();
    });
    shown.finish_and_clear();
    match failed.into_inner() {
        Some(error) => Err(error),
        None if progress.is_stopped() => Ok(Milestone::Interrupted),
        None => Ok(Milestone::Ended),
    }
}

/// Carries out one run; returns `None` if it was asked to stop.
fn run(
    sweep: &Sweep,
    cell: &Cell,
    seed: u64,
    (folder, record): (&SweepFolder, &SweepManifest),
    progress: &Arc<Progress>,
    replay: String,
) -> anyhow::Result<Option<RunSummary>> {
    let plan_of = |backend| sweep.counterpart(cell, backend).map(|cell| &cell.plan);
    if cell.backend == PREDICT {
        let predicted = folder.predict(record, (cell, seed), plan_of(REAL), replay);
        return predicted.map(Some);
    }
    let backend = find("back-end", ENTRIES, &cell.backend)?;
    let (place, own) = folder.begin_run(record, cell, seed, replay)?;
    let run = RunContext {
        plan: own.plan.clone().scaled(),
        progress: Arc::clone(progress),
    };
    let executed =
        (backend.build)(&Options::new()).execute(&run, &place, &own, record.needs(&own))?;
    match executed.ended {
        Milestone::Ended => {
            let predicted = plan_of(PREDICT).map(|plan| Plan {
                seed,
                ..plan.clone()
            });
            let ended = folder.end_observed_run(
                record,
                (&place, &own),
                executed.computed,
                predicted.as_ref(),
            );
            ended.map(Some)
        }
        Milestone::Interrupted => folder.drop_run(&place).map(|()| None),
        other => bail!("it did not complete: it ended as {other:?}"),
    }
}

fn shown(sweep: &Sweep, runs: usize) -> ProgressBar {
    let bar = ProgressBar::new(runs as u64);
    if let Ok(style) = ProgressStyle::with_template("{prefix} {bar:40} {pos} of {len} runs{msg}") {
        bar.set_style(style);
    }
    bar.set_prefix(format!("{} · {}", sweep.name, sweep.backend));
    if bar.is_hidden() {
        eprintln!("{}: {}", bar.prefix(), counted(runs as u64, "runs"));
    }
    bar.tick();
    bar
}

/// How long the runs of the current kind will go on, if one of them is done. `spent` is the time since the first of them began.
///
/// Simulated runs say nothing about the length of real ones.
fn time_left(done: usize, (simulated, real): (usize, usize), spent: Duration) -> String {
    let (done, runs, goal) = match done.checked_sub(simulated) {
        Some(done) => (done, real, "left"),
        None if real == 0 => (done, simulated, "left"),
        None => (done, simulated, "until the real runs begin"),
    };
    if done == 0 {
        return String::new();
    }
    let left = spent.mul_f64((runs - done) as f64 / done as f64);
    format!(", about {} {goal}", HumanDuration(left))
}

const REAL: &str = "real";
const SHOWN_EVERY: Duration = Duration::from_millis(250);
const LINE_EVERY: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a sweep promises to end in seconds while its real runs take an hour.
    #[test]
    fn the_time_left_of_real_runs_comes_from_real_runs() {
        let minute = Duration::from_mins(1);
        for (done, runs, said) in [
            (0, (20, 0), ""),
            (5, (20, 0), ", about 3 minutes left"),
            (5, (20, 6), ", about 3 minutes until the real runs begin"),
            (20, (20, 6), ""),
            (21, (20, 6), ", about 5 minutes left"),
            (1, (0, 6), ", about 5 minutes left"),
        ] {
            assert_eq!(time_left(done, runs, minute), said, "{done} of {runs:?}");
        }
    }
}
