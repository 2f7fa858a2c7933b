//! `tidemark run`: loads a plan, has a back-end carry out its runs, and prints the figures.

mod observe;
mod output;
mod progress;
mod shards;
mod whole_sweep;

pub use observe::judge;
pub use observe::observe;
pub use progress::{ctrlc, stopped_by_ctrlc};
pub use shards::{merge, sharded};
pub use whole_sweep::resume;

use crate::backends::{ENTRIES, RunOutcome};
use tidemark_harness::backend::RunContext;
use tidemark_metrics::oracle::Oracle;
use tidemark_results::record::simulated::{NeededResults, OnlineResults};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::program::{program, quoted};
use tidemark_support::terminal::escaped;

use anyhow::{Context as _, anyhow, bail};
use indicatif::MultiProgress;
use observe::say_sweep;
use output::say;
use progress::ProgressDisplay;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tidemark_core::event::Milestone;
use tidemark_core::registry::{Options, find};
use tidemark_harness::run_dir::{HistoryRetention, RunManifest};
use tidemark_plan::backends::PLANNED_FOR;
use tidemark_plan::workload::unhonoured;
use tidemark_plan::{BackendChoice, Cell, Plan, Sweep, UnresolvedPlan};
use tidemark_report::style::ColourMode;
use tidemark_report::summary::Verbosity;
use tidemark_results::exit;
use tidemark_results::fit::warn_of;
use tidemark_results::prediction::quorums;
use tidemark_results::record::{RunFolder, SweepManifest, point_latest};
use tidemark_support::shard::Shard;
use tidemark_sweep::overlay::PREDICT;
use tidemark_sweep::words::expected;

/// Options of `tidemark run`.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// A plan file, or the name of a built-in plan.
    pub plan: String,
    /// Back-ends named on the command line, or `predict`; if empty, the plan decides.
    pub backends: Vec<String>,
    /// Replaces the plan's seed.
    pub seed: Option<u64>,
    /// Changes to the plan, `key=value`.
    pub sets: Vec<String>,
    /// The folder for results.
    pub out: PathBuf,
    /// The only cell to run, if the plan varies something.
    pub cell: Option<String>,
    /// Whether to keep the histories of a sweep's runs.
    pub history: HistoryRetention,
    /// Simulated runs of a sweep at a time; `None` for one per core.
    pub jobs: Option<NonZeroUsize>,
    /// The only part of a sweep to run; `None` for all of it.
    pub shard: Option<Shard>,
    /// Whether to show the run in a browser, and take faults from there.
    pub live: bool,
    /// The file that lists the hosts for the nodes; `None` to run them on this machine.
    pub hosts: Option<PathBuf>,
    /// The format for the figures.
    pub say: OutputFormat,
}

/// The format in which figures are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputFormat {
    /// For people.
    Text,
    /// As in `metrics.json`.
    Json,
}

impl OutputFormat {
    /// JSON if it is asked for.
    #[must_use]
    pub fn json(is_asked_for: bool) -> Self {
        if is_asked_for { Self::Json } else { Self::Text }
    }
}

/// Carries out a single run with `--live` or on other hosts. The last argument makes the run's folder.
pub type LiveRunner = fn(
    &RunOptions,
    &Plan,
    &dyn Fn() -> anyhow::Result<(RunFolder, RunManifest)>,
) -> anyhow::Result<Milestone>;

/// Runs a plan, with all its cells and seeds, and prints the result. Returns how it ended. `single` says what becomes of the
/// history of a single run.
pub fn run(
    request: &RunOptions,
    (single, length): (HistoryRetention, Verbosity),
    steered: LiveRunner,
) -> anyhow::Result<Milestone> {
    if let Some(shard) = request.shard {
        return shards::run(request, shard);
    }
    match planned(request)? {
        RunOrSweep::One(one, backend) => run_single(request, (*one, single), backend, steered),
        RunOrSweep::Sweep(..) if request.live || request.hosts.is_some() => {
            let plan = &request.plan;
            Err(anyhow!("{plan} is a sweep, but only a single run can be watched or deployed; choose one with --cell")).class(ErrorClass::Usage)
        }
        RunOrSweep::Sweep(sweep, backends) => {
            whole_sweep::run(request, &backends, (&sweep, single), length)
        }
    }
}

/// What a request asks for.
enum RunOrSweep {
    /// One run, and its back-end.
    One(Box<SingleRun>, &'static str),
    /// A sweep, and the back-ends that the command to repeat it names.
    Sweep(Box<Sweep>, Vec<String>),
}

fn planned(request: &RunOptions) -> anyhow::Result<RunOrSweep> {
    let draft = UnresolvedPlan::read(&request.plan, &request.sets())?;
    for (file, column) in draft.latencies() {
        warn_of(&file, &column);
    }
    if let Some(warning) = draft.source_warning() {
        eprintln!("warning: {}", escaped(&warning));
    }
    let named = request.backends.iter();
    let mut carriers: Vec<_> = named
        .filter_map(|name| BackendChoice::whole(name))
        .collect();
    if carriers.is_empty() {
        carriers = draft.carriers()?;
    }
    if let Some(cell) = &request.cell {
        let measured = carriers.iter().find(|it| !it.predicts());
        say_other_goals(&draft, measured.map_or(PLANNED_FOR, |it| it.name), cell);
    }
    let carrier = match carriers.as_slice() {
        [] => DEFAULT_BACKEND,
        [carrier] if !carrier.predicts() => carrier.name,
        _ => {
            let asked = (request.cell.as_deref(), request.seed);
            let sweep = draft.beside(&carriers, asked)?;
            return checked(sweep, request.backends.clone());
        }
    };
    let backend = find("back-end", ENTRIES, carrier)?;
    let sweep = draft.sweep(backend.name)?;
    let one = match &request.cell {
        None if sweep.varies() => {
            return checked(sweep, vec![backend.name.to_owned()]);
        }
        None => SingleRun::whole(sweep.plots_toml()?, sweep),
        // Several seeds make a sweep of a single cell.
        Some(cell) if sweep.varies() && request.has_seeds() => {
            let (label, slug) = (sweep.cell(cell)?.label.clone(), &sweep.cell(cell)?.slug);
            let mut sweep = draft.cells(backend.name, |name| name == slug)?;
            let is_of = |oracle: &Oracle| oracle.cell.as_ref().is_none_or(|of| *of == label);
            sweep.oracles.retain(is_of);
            return checked(sweep, vec![backend.name.to_owned()]);
        }
        Some(cell) if sweep.varies() => {
            SingleRun::of(&sweep, cell, request.seed.unwrap_or(sweep.plan.seed))?
        }
        Some(cell) => bail!(
            "{} has only one cell, which has no name: there is no cell {cell:?}",
            request.plan
        ),
    };
    Ok(RunOrSweep::One(Box::new(one), backend.name))
}

fn run_single(
    request: &RunOptions,
    (one, history): (SingleRun, HistoryRetention),
    backend: &str,
    steered: LiveRunner,
) -> anyhow::Result<Milestone> {
    let backend = find("back-end", ENTRIES, backend)?;
    let SingleRun {
        name,
        plan,
        oracles,
        cell,
        plots,
    } = one;
    say_unhonoured([&plan]);
    let carrier = [backend.name.to_owned()];
    let replayed = replay(request, &carrier, cell.as_deref(), Some(plan.seed));
    let (out, backend_name) = (&request.out, backend.name);
    let create = || {
        let (folder, mut record) = RunFolder::create(
            out,
            &name,
            backend_name,
            &plan,
            oracles.clone(),
            replayed.clone(),
        )
        .class(ErrorClass::File)?;
        if !plots.is_empty() {
            record.manifest.plan_toml += &format!("\n{plots}");
            folder
                .write_json("manifest.json", &record)
                .class(ErrorClass::File)?;
        }
        Ok((folder, record))
    };
    if request.live || request.hosts.is_some() {
        return steered(request, &plan, &create);
    }
    let backend = (backend.build)(&Options::new());
    let (folder, record) = create()?;
    let record = RunManifest { history, ..record };
    // Promises are checked against the files.
    let needs = match plan.check_promises {
        true => NeededResults::History,
        false => NeededResults::Report,
    };
    let ended = run_one(
        &mut |run, folder, record| backend.execute(run, folder, record, needs),
        (folder.clone(), record.clone()),
        out,
        request.say,
    );
    // Without a report, the history is all that is left of the run.
    if history == HistoryRetention::Removed
        && (!folder.has_history() || folder.path().join("report.html").exists())
    {
        folder.remove_history(&record).class(ErrorClass::File)?;
    }
    ended
}

/// Carries out a run, and leaves its history in its folder.
pub(crate) type RunExecutor<'a> =
    &'a mut dyn FnMut(&RunContext, &RunFolder, &RunManifest) -> anyhow::Result<RunOutcome>;

/// Has a back-end carry out a run, with a progress line, and prints its figures.
pub fn run_one(
    execute: RunExecutor<'_>,
    (folder, record): (RunFolder, RunManifest),
    out: &Path,
    how: OutputFormat,
) -> anyhow::Result<Milestone> {
    let progress = stopped_by_ctrlc()?;
    let run = RunContext {
        plan: record.plan.clone().scaled(),
        progress: Arc::clone(&progress),
    };
    let name = format!("{} · {}", record.name, record.backend);
    let shown = ProgressDisplay::start(&run.plan, name, progress, &MultiProgress::new());
    let _running = folder.mark_running().class(ErrorClass::File)?;
    let (ended, computed) = match execute(&run, &folder, &record) {
        Ok(RunOutcome { ended, computed }) => (Ok(ended), computed),
        Err(error) => (Err(error), OnlineResults::default()),
    };
    shown.end();
    // A run that could not start has no history, and so no figures.
    if ended.is_err() && folder.operations().unwrap_or(0) == 0 {
        return ended;
    }
    let cut = || {
        format!(
            "the run was cut short; {} has the partial results",
            folder.path().display()
        )
    };
    let ended = ended.with_context(cut);
    point_latest(out, folder.path());
    self::ended(ended, conclude(&folder, &record, computed, how))
}

/// How a run or a sweep ended: being interrupted comes before a missed goal.
fn ended(ended: anyhow::Result<Milestone>, said: anyhow::Result<()>) -> anyhow::Result<Milestone> {
    match ended? {
        Milestone::Interrupted => Ok(Milestone::Interrupted),
        milestone => said.map(|()| milestone),
    }
}

struct SingleRun {
    name: String,
    plan: Plan,
    oracles: Vec<Oracle>,
    /// Its `[[plot]]` tables.
    plots: String,
    /// The cell's name in paths; `None` if the plan varies nothing.
    cell: Option<String>,
}

impl SingleRun {
    fn whole(plots: String, sweep: Sweep) -> Self {
        Self {
            name: sweep.name,
            plan: sweep.plan,
            oracles: sweep.oracles,
            cell: None,
            plots,
        }
    }

    fn of(sweep: &Sweep, slug: &str, seed: u64) -> anyhow::Result<Self> {
        let cell = sweep.cell(slug)?;
        Ok(Self {
            name: format!("{}-{}", sweep.name, cell.slug),
            plan: cell.seeded(seed),
            oracles: sweep.facts().oracles_of(&cell.label),
            cell: Some(cell.slug.clone()),
            plots: String::new(),
        })
    }
}

impl RunOptions {
    /// The manifest of its sweep.
    fn record(&self, backends: &[String], sweep: &Sweep) -> anyhow::Result<SweepManifest> {
        // People look at a single run per back-end as at an ordinary run, so its history is kept.
        let history = match sweep.by_backend && sweep.axes.len() == 1 && sweep.seeds.len() == 1 {
            true => HistoryRetention::Kept,
            false => self.history,
        };
        let replayed = replay(self, backends, self.cell.as_deref(), self.seed);
        SweepManifest::new(sweep, history, replayed)
    }

    /// The command that repeats one run of its sweep.
    fn replay_of(&self, cell: &Cell, seed: u64) -> String {
        let backend = std::slice::from_ref(&cell.backend);
        replay(self, backend, cell.own.as_deref(), Some(seed))
    }

    /// Whether the command line asks for several seeds.
    fn has_seeds(&self) -> bool {
        self.sets.iter().any(|set| set.starts_with(SEEDS))
    }

    /// Changes to the plan; the seed is one of them, unless it chooses a cell's run.
    fn sets(&self) -> Vec<String> {
        let seed = self
            .seed
            .filter(|_| self.cell.is_none() || self.has_seeds());
        let seed = seed.map(|seed| format!("seed={seed}"));
        self.sets.iter().cloned().chain(seed).collect()
    }
}

/// Refuses a sweep that cannot be carried out.
fn checked(sweep: Sweep, backends: Vec<String>) -> anyhow::Result<RunOrSweep> {
    if sweep.cells.iter().any(|cell| cell.plan.check_promises) {
        let error = anyhow!(
            "check_promises is true, but sweeps and predictions cannot be checked; make a single run, or add --set check_promises=false"
        );
        return Err(error).class(ErrorClass::Plan);
    }
    for cell in sweep.cells.iter().filter(|cell| cell.backend == PREDICT) {
        let cannot = || format!("{} cannot be predicted", sweep.name);
        let told = quorums(&cell.plan).with_context(cannot);
        told.class(ErrorClass::Plan)?;
    }
    Ok(RunOrSweep::Sweep(Box::new(sweep), backends))
}

/// Names the goals that are only about other cells than this one. Errors are left to the run.
fn say_other_goals(draft: &UnresolvedPlan, backend: &str, cell: &str) {
    if draft.aside().contains_key("goal")
        && let Ok(sweep) = draft.sweep(backend)
        && let Ok(cell) = sweep.cell(cell)
    {
        let goals =
            |all: &[Oracle]| BTreeSet::from_iter(all.iter().filter(|it| it.goal).map(expected));
        for goal in goals(&sweep.oracles).difference(&goals(&sweep.facts().oracles_of(&cell.label)))
        {
            eprintln!(
                "tidemark: this goal is left out, because it is about other cells: {}",
                escaped(goal)
            );
        }
    }
}

fn say_unhonoured<'a>(plans: impl IntoIterator<Item = &'a Plan>) {
    let plans = plans.into_iter();
    let notes: BTreeSet<_> = plans.flat_map(|plan| unhonoured(&plan.workload)).collect();
    for note in notes {
        let note = escaped(note);
        eprintln!("tidemark: ignored settings in the workload file: {note}");
    }
}

/// What follows every single run: its files, its summary and its exit code.
pub fn conclude(
    folder: &RunFolder,
    record: &RunManifest,
    computed: OnlineResults,
    how: OutputFormat,
) -> anyhow::Result<()> {
    exit::of(&summarise(folder, record, computed, how)?)
}

/// Writes a run's files, and prints its summary.
pub fn summarise(
    folder: &RunFolder,
    record: &RunManifest,
    computed: OnlineResults,
    how: OutputFormat,
) -> anyhow::Result<tidemark_verdict::Verdict> {
    let analysis = folder.conclude(record, computed).class(ErrorClass::File)?;
    say((folder, record), &analysis, how)?;
    Ok(analysis.verdict)
}

pub fn style() -> ColourMode {
    use std::io::IsTerminal as _;
    let is_plain = !std::io::stdout().is_terminal() || std::env::var_os("NO_COLOR").is_some();
    if is_plain {
        ColourMode::Plain
    } else {
        ColourMode::Colour
    }
}

/// The command that repeats a run, a cell of a sweep, or a whole sweep.
fn replay(
    request: &RunOptions,
    backends: &[String],
    cell: Option<&str>,
    seed: Option<u64>,
) -> String {
    let mut words = match &request.hosts {
        Some(hosts) => vec![
            program(),
            "deploy".to_owned(),
            quoted(&hosts.to_string_lossy()),
        ],
        None => vec![program(), "run".to_owned()],
    };
    words.push(quoted(&request.plan));
    if !backends.is_empty() && request.hosts.is_none() {
        words.extend(["--backend".to_owned(), backends.join(",")]);
    }
    if let Some(cell) = cell {
        words.extend(["--cell".to_owned(), quoted(cell)]);
    }
    if let Some(seed) = seed {
        words.extend(["--seed".to_owned(), seed.to_string()]);
    }
    for set in &request.sets {
        words.extend(["--set".to_owned(), quoted(set)]);
    }
    if request.live {
        words.push(" # without the faults that were added by hand".to_owned());
    }
    words.join(" ")
}

pub const DEFAULT_BACKEND: &str = "real";
const SEEDS: &str = "vary.seed";
