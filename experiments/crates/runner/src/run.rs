//! `tidemark run`: loads a plan, has a back-end carry out its runs, and prints the figures.

mod observe;
mod progress;
mod shards;
mod whole_sweep;

pub use observe::judge;
pub use observe::observe;
pub use progress::stopped_by_ctrlc;
pub use shards::{merge, sharded};
pub use whole_sweep::resume;

use crate::backends::{ENTRIES, RunOutcome};
use crate::exit;
use crate::fit::describe_file;
use crate::name::shortened;
use crate::prediction::quorums;
use crate::record::analysis::Analysis;
use crate::record::simulated::{NeededResults, OnlineResults};
use crate::record::{RunFolder, SweepManifest, lean, point_latest, setup_of_run};
use anyhow::{Context as _, anyhow, bail};
use indicatif::MultiProgress;
use observe::say_sweep;
use progress::ProgressDisplay;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::program::{program, quoted};
use tidemark_console::terminal::{escaped, print};
use tidemark_core::event::Milestone;
use tidemark_core::registry::{Options, find};
use tidemark_harness::backend::RunContext;
use tidemark_harness::run_dir::{HistoryRetention, RunManifest};
use tidemark_metrics::oracle::{Oracle, RUNNING};
use tidemark_metrics::sweep::SweepFacts;
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_metrics::sweep::words::expected;
use tidemark_plan_language::backends::PLANNED_FOR;
use tidemark_plan_language::shard::Shard;
use tidemark_plan_language::workload::unhonoured;
use tidemark_plan_language::{BackendChoice, Cell, Plan, Sweep, UnresolvedPlan};
use tidemark_report::doubts::WithDoubts;
use tidemark_report::overview::RunOverview;
use tidemark_report::style::ColourMode;
use tidemark_report::summary::{self, MeasurementOverview, RunState, Verbosity};

/// Options of `tidemark run`.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// A plan file, or the name of a built-in plan.
    pub plan: String,
    /// Back-ends named on the command line, or `predict`; if empty, the plan decides.
    pub backends: Vec<String>,
    /// The seed to use instead of the plan's; `None` to keep the plan's seed.
    pub seed: Option<u64>,
    /// Changes to the plan, `key=value`.
    pub sets: Vec<String>,
    /// The folder for results.
    pub out: PathBuf,
    /// The only cell to run, if the plan varies something.
    pub cell: Option<String>,
    /// Whether to keep the histories of a sweep's runs.
    pub history: HistoryRetention,
    /// How many simulated runs of a sweep are carried out at a time; `None` for one per core.
    pub jobs: Option<NonZeroUsize>,
    /// The only part of a sweep to run; `None` for all of it.
    pub shard: Option<Shard>,
    /// Whether to show the run in a browser, and take faults from there.
    pub live: bool,
    /// The port of the live view; `None` for the usual one, or any free one if that is taken.
    pub live_port: Option<u16>,
    /// The file that lists the hosts for the nodes; `None` to run them on this machine.
    pub hosts: Option<PathBuf>,
    /// The format for the figures.
    pub say: OutputFormat,
}

/// The format in which figures are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputFormat {
    /// Text for people to read.
    Text,
    /// JSON in the format of `metrics.json`.
    Json,
}

impl OutputFormat {
    /// Returns `Json` if `is_asked_for` is true, and otherwise `Text`.
    #[must_use]
    pub fn json(is_asked_for: bool) -> Self {
        if is_asked_for { Self::Json } else { Self::Text }
    }
}

/// A function that carries out a single run with `--live` or on other hosts. Its last argument creates the run's folder.
pub type LiveRunner = fn(
    &RunOptions,
    &Plan,
    &dyn Fn() -> anyhow::Result<(RunFolder, RunManifest)>,
) -> anyhow::Result<Milestone>;

/// Runs a plan with all its cells and seeds, prints the result, and returns how the run ended. `single` says whether a single run keeps its
/// history. `length` says how much of a sweep's summary is printed. `steered` is a callback that takes over a single run if the user asks
/// for `--live` or for other hosts.
pub fn run(
    request: &RunOptions,
    (single, length): (HistoryRetention, Verbosity),
    steered: LiveRunner,
) -> anyhow::Result<Milestone> {
    if let Some(shard) = request.shard {
        return shards::run(request, shard);
    }
    match planned(request)? {
        RunOrSweep::One(single_run, backend) => {
            run_single(request, *single_run, single, backend, steered)
        }
        RunOrSweep::Sweep(..) if request.live || request.hosts.is_some() => {
            let plan = &request.plan;
            Err(anyhow!("{plan} is a sweep, but only a single run can be watched or deployed; choose one with --cell")).class(ErrorClass::Usage)
        }
        RunOrSweep::Sweep(sweep, backends) => {
            whole_sweep::run(request, &backends, &sweep, single, length)
        }
    }
}

/// What a request resolves to: a single run or a sweep.
enum RunOrSweep {
    /// One run, and its back-end.
    One(Box<SingleRun>, &'static str),
    /// A sweep, and the back-ends that its replay command names.
    Sweep(Box<Sweep>, Vec<String>),
}

/// Reads the plan of a request, prints its warnings, and decides whether it is a single run or a sweep.
fn planned(request: &RunOptions) -> anyhow::Result<RunOrSweep> {
    let draft = UnresolvedPlan::read(&request.plan, &request.sets())?;
    for (file, column) in draft.latencies() {
        tidemark_core::say!("{}", describe_file(&file, &column).trim_end());
    }
    for warning in [draft.source_warning(), draft.trace_warning()]
        .into_iter()
        .flatten()
    {
        tidemark_core::say!("warning: {}", escaped(&warning));
    }
    let named = request.backends.iter();
    let mut carriers: Vec<_> = named
        .filter_map(|name| BackendChoice::whole(name))
        .collect();
    if carriers.is_empty() {
        carriers = draft.carriers()?;
    }
    if let Some(cell) = &request.cell {
        let measured = carriers.iter().find(|carrier| !carrier.predicts());
        warn_of_skipped_goals(
            &draft,
            measured.map_or(PLANNED_FOR, |carrier| carrier.name),
            cell,
        );
    }
    let carrier = match carriers.as_slice() {
        [] => DEFAULT_BACKEND,
        [carrier] if !carrier.predicts() => carrier.name,
        // Several back-ends, or a prediction, make a sweep that compares them.
        _ => {
            let asked = (request.cell.as_deref(), request.seed);
            let mut sweep = draft.beside(&carriers, asked)?;
            if request.cell.is_none() {
                draft.refuse_unusable(&sweep)?;
            }
            // A single cell runs with one seed, unless the command asks for several.
            if request.cell.is_some() && request.has_seeds() {
                sweep.seeds = draft.beside(&carriers, (None, None))?.seeds;
            }
            return checked_sweep(sweep, request.backends.clone());
        }
    };
    let backend = find("back-end", ENTRIES, carrier)?;
    let sweep = draft.sweep(backend.name)?;
    draft.refuse_unusable(&sweep)?;
    let single_run = match &request.cell {
        None if sweep.varies() => {
            return checked_sweep(sweep, vec![backend.name.to_owned()]);
        }
        None => SingleRun::whole(sweep.plots_toml()?, sweep),
        // Several seeds make a sweep of a single cell.
        Some(cell) if sweep.varies() && request.has_seeds() => {
            let label = sweep.cell(cell)?.label.clone();
            let slug = &sweep.cell(cell)?.slug;
            let mut sweep = draft.cells(backend.name, |name| name == slug)?;
            let is_about_cell = |oracle: &Oracle| {
                oracle
                    .cell
                    .as_ref()
                    .is_none_or(|oracle_cell| *oracle_cell == label)
            };
            sweep.oracles.retain(is_about_cell);
            return checked_sweep(sweep, vec![backend.name.to_owned()]);
        }
        Some(cell) if sweep.varies() => {
            SingleRun::of(&sweep, cell, request.seed.unwrap_or(sweep.plan.seed))?
        }
        Some(cell) => bail!(
            "{} has only one cell, which has no name: there is no cell {cell:?}",
            request.plan
        ),
    };
    Ok(RunOrSweep::One(Box::new(single_run), backend.name))
}

/// Carries out a single run, prints its figures, and removes its history unless it is to be kept.
fn run_single(
    request: &RunOptions,
    single_run: SingleRun,
    history: HistoryRetention,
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
        facts,
    } = single_run;
    say_unhonoured([&plan]);
    let carrier = [backend.name.to_owned()];
    let replayed = replay(request, &carrier, cell.as_deref(), Some(plan.seed));
    let out = &request.out;
    let backend_name = backend.name;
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
            folder.write_manifest(&record).class(ErrorClass::File)?;
        }
        Ok((folder, record))
    };
    if request.live || request.hosts.is_some() {
        return steered(request, &plan, &create);
    }
    let backend = (backend.build)(&Options::new());
    let (folder, record) = create()?;
    let record = RunManifest {
        history,
        asked_figures: lean::asked_figures(&facts, &plan, backend_name),
        ..record
    };
    // Promises are checked against the files.
    let needs = if plan.checks_promises() {
        NeededResults::History
    } else {
        NeededResults::Report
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

/// A callback that carries out a run, and leaves its history in its folder.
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
    let display = ProgressDisplay::start(&run.plan, name, progress, &MultiProgress::new());
    let _running = folder.mark_running().class(ErrorClass::File)?;
    let (ended, computed) = match execute(&run, &folder, &record) {
        Ok(RunOutcome { ended, computed }) => (Ok(ended), computed),
        Err(error) => (Err(error), OnlineResults::default()),
    };
    display.end();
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

/// Combines how a run or a sweep ended with the result of reporting it. An error of the run takes precedence. If the run was
/// interrupted, an error from the report, such as a missed goal, is ignored.
fn ended(
    ended: anyhow::Result<Milestone>,
    reported: anyhow::Result<()>,
) -> anyhow::Result<Milestone> {
    match ended? {
        Milestone::Interrupted => Ok(Milestone::Interrupted),
        milestone => reported.map(|()| milestone),
    }
}

/// One run of a plan, or of one of its cells.
struct SingleRun {
    name: String,
    plan: Plan,
    oracles: Vec<Oracle>,
    /// The plan's `[[plot]]` tables, as TOML.
    plots: String,
    /// The cell's name in paths; `None` if the plan varies nothing.
    cell: Option<String>,
    /// The description of the plan as a sweep, which says which figures and goals matter for this run.
    facts: SweepFacts,
}

impl SingleRun {
    /// The only run of a plan that varies nothing.
    fn whole(plots: String, sweep: Sweep) -> Self {
        Self {
            facts: sweep.facts(),
            name: sweep.name,
            plan: sweep.plan,
            oracles: sweep.oracles,
            cell: None,
            plots,
        }
    }

    /// The run of the cell `slug` with `seed`.
    fn of(sweep: &Sweep, slug: &str, seed: u64) -> anyhow::Result<Self> {
        let cell = sweep.cell(slug)?;
        let facts = sweep.facts();
        Ok(Self {
            name: format!("{}-{}", sweep.name, cell.slug),
            plan: cell.seeded(seed),
            oracles: facts.oracles_of(&cell.label),
            cell: Some(cell.slug.clone()),
            plots: String::new(),
            facts,
        })
    }
}

impl RunOptions {
    /// The manifest of the sweep that these options ask for.
    fn record(&self, backends: &[String], sweep: &Sweep) -> anyhow::Result<SweepManifest> {
        // People look at a single run per back-end as at an ordinary run, so its history is kept.
        let history = if sweep.by_backend && sweep.axes.len() == 1 && sweep.seeds.len() == 1 {
            HistoryRetention::Kept
        } else {
            self.history
        };
        let replayed = replay(self, backends, self.cell.as_deref(), self.seed);
        SweepManifest::new(sweep, history, replayed)
    }

    /// The command that repeats the run of `cell` with `seed`.
    fn replay_of(&self, cell: &Cell, seed: u64) -> String {
        let backend = std::slice::from_ref(&cell.backend);
        replay(self, backend, cell.own.as_deref(), Some(seed))
    }

    /// Whether the command line asks for several seeds.
    fn has_seeds(&self) -> bool {
        self.sets.iter().any(|set| set.starts_with(SEEDS_KEY))
    }

    /// The `--set` arguments for the plan. `--seed` becomes one of them, unless it picks one run of the cell that `--cell` names.
    fn sets(&self) -> Vec<String> {
        let seed_changes_plan = self.cell.is_none() || self.has_seeds();
        let seed = match self.seed {
            Some(seed) if seed_changes_plan => Some(format!("seed={seed}")),
            _ => None,
        };
        self.sets.iter().cloned().chain(seed).collect()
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

/// Returns the sweep if it can be carried out. Fails if `check_promises` is set although nothing runs, or if a cell is to be predicted and
/// the model cannot describe it.
fn checked_sweep(sweep: Sweep, backends: Vec<String>) -> anyhow::Result<RunOrSweep> {
    let only_predicts = sweep.cells.iter().all(|cell| cell.backend == PREDICT);
    if only_predicts
        && sweep
            .cells
            .iter()
            .any(|cell| cell.plan.check_promises == Some(true))
    {
        let error = anyhow!(
            "check_promises is true, but predictions cannot be checked; choose another back-end, or add --set check_promises=false"
        );
        return Err(error).class(ErrorClass::Plan);
    }
    for cell in sweep.cells.iter().filter(|cell| cell.backend == PREDICT) {
        let cannot = || format!("{} cannot be predicted", sweep.name);
        quorums(&cell.plan)
            .with_context(cannot)
            .class(ErrorClass::Plan)?;
    }
    Ok(RunOrSweep::Sweep(Box::new(sweep), backends))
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
fn say_unhonoured<'a>(plans: impl IntoIterator<Item = &'a Plan>) {
    let plans = plans.into_iter();
    let notes: BTreeSet<_> = plans.flat_map(|plan| unhonoured(&plan.workload)).collect();
    for note in notes {
        let note = escaped(note);
        tidemark_core::say!("tidemark: ignored settings in the workload file: {note}");
    }
}

/// Finishes a single run: writes its files, and prints its summary. Fails unless the goals and guarantees that were checked have held.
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

/// Prints the summary of a single run or a measurement, as text or as JSON.
fn say(
    (folder, record): (&RunFolder, &RunManifest),
    analysis: &Analysis,
    how: OutputFormat,
) -> anyhow::Result<()> {
    let figures = &analysis.figures;
    let prediction = analysis.prediction.as_ref();
    let verdict = &analysis.verdict;
    let result = WithDoubts::new(figures, &analysis.doubts);
    print(&match (how, folder.servers()?) {
        (OutputFormat::Json, None) => exit::json(&result, verdict)?,
        (OutputFormat::Json, Some(servers)) => {
            let mut json = serde_json::to_value(result)?;
            json["servers"] = serde_json::to_value(servers)?;
            exit::json(&json, verdict)?
        }
        (OutputFormat::Text, servers) => {
            let prediction = prediction
                .map(|prediction| prediction.text())
                .unwrap_or_default();
            let style = style();
            let notes = folder.all_notes(record)?;
            let theory = summary::theory(&figures.oracles, style) + &prediction;
            let text = if record.backend == RUNNING {
                let overview = MeasurementOverview {
                    question: &record.plan.question,
                    servers: servers.as_ref(),
                    probes: Some(figures),
                    verdict,
                    appendix: &(summary::notes(&notes) + &theory),
                    folder: &record.manifest.folder,
                    replay: &record.manifest.replay,
                };
                summary::measured(overview, style)
            } else {
                let overview = RunOverview {
                    question: &record.plan.question,
                    setup: &setup_of_run(record, figures),
                    figures,
                    doubts: &analysis.doubts,
                    verdict,
                    notes: &notes,
                    manifest: &record.manifest,
                };
                let appendix = theory + &summary::held_claims(verdict, style);
                summary::text(overview, &appendix, RunState::Ended, style)
            };
            shortened(&text)
        }
    })
}

/// Whether to print in colour: only on a terminal, and only if `NO_COLOR` is not set.
pub fn style() -> ColourMode {
    use std::io::IsTerminal as _;
    let is_plain = !std::io::stdout().is_terminal() || std::env::var_os("NO_COLOR").is_some();
    if is_plain {
        ColourMode::Plain
    } else {
        ColourMode::Colour
    }
}

pub const DEFAULT_BACKEND: &str = "real";
const SEEDS_KEY: &str = "vary.seed";
