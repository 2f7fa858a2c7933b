//! A sweep's folder, `results/<plan>/<UTC time>-<seed>/`, with the folder of a run for each cell and seed below `runs/`.

use super::simulated::{NeededResults, OnlineResults};
use super::stored::entries;
use super::{FIGURES, RunFolder, fresh, lean, manifest, utc_now};
use crate::prediction::{broken, plan_prediction};
use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tidemark_console::bundle;
use tidemark_harness::run_dir::{HistoryRetention, RunManifest};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::hlog;
use tidemark_metrics::sweep::doubt::{Doubts, WithDoubts};
use tidemark_metrics::sweep::overlay::{OverlaySeries, PREDICT, PredictionOverlay};
use tidemark_metrics::sweep::rows::{CellRow, RunRow};
use tidemark_metrics::sweep::{RunSummary, RunsByCell, SweepFacts, SweepFigures, overlay, rows};
use tidemark_plan_language::figures::plot::stored;
use tidemark_plan_language::source::files::{FileRecord, with_names_of};
use tidemark_plan_language::source::sources::ProtocolSources;
use tidemark_plan_language::vary::setting::varies_settings;
use tidemark_plan_language::{Cell, Plan, Sweep};
use tidemark_report::doubts::{self, DoubtColumns};
use tidemark_report::pages::{sweep_markdown, sweep_page};
use tidemark_report::plot::{Plot, render_report};
use tidemark_report::sweep::{PlanSummary, SweepOverview};

/// The folder of one sweep.
#[derive(Clone, Debug)]
pub struct SweepFolder(RunFolder);

/// The content of a sweep's `manifest.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SweepManifest {
    /// The sweep's design: the settings that it varies, its cells and seeds, and the values that are expected of its figures.
    pub sweep: SweepFacts,
    /// Whether the sweep's runs keep their histories.
    pub history: HistoryRetention,
    /// Whether each run gets a report even if its history is removed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_run_reports: bool,
    /// The sources of the sweep's protocols in Python.
    #[serde(default, skip_serializing_if = "ProtocolSources::is_empty")]
    pub sources: ProtocolSources,
    /// Where the plan's files are, and which contents they had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<FileRecord>,
    /// The plan, program version and replay command that the report shows.
    #[serde(flatten)]
    pub manifest: Manifest,
}

impl SweepManifest {
    /// The manifest of a sweep that begins now, and has no folder yet.
    pub fn new(sweep: &Sweep, history: HistoryRetention, replay: String) -> anyhow::Result<Self> {
        Ok(Self {
            sweep: sweep.facts(),
            history,
            has_run_reports: false,
            sources: sweep.sources(),
            files: sweep.files(),
            manifest: Manifest {
                changes: sweep.changes(None),
                ..manifest(Path::new(""), utc_now(), sweep.to_toml()?, replay)
            },
        })
    }

    /// Which results the sweep needs of `run`.
    #[must_use]
    pub fn needs(&self, run: &RunManifest) -> NeededResults {
        if self.is_overlaid(run) {
            NeededResults::History
        } else if self.has_run_reports || run.plan.checks_promises() {
            NeededResults::Report
        } else {
            NeededResults::Figures
        }
    }

    /// True if `run` is plotted beside those of other back-ends. A sweep that compares back-ends does that with its first seed.
    fn is_overlaid(&self, run: &RunManifest) -> bool {
        self.sweep.by_backend && self.sweep.seeds.first() == Some(&run.plan.seed)
    }
}

impl SweepFolder {
    /// Creates the folder of a new sweep below `out`, and writes its manifest.
    pub fn create(
        out: &Path,
        sweep: &Sweep,
        history: HistoryRetention,
        replay: String,
    ) -> anyhow::Result<(Self, SweepManifest)> {
        Self::anew(out, SweepManifest::new(sweep, history, replay)?)
    }

    /// Creates the folder of a new sweep with this manifest.
    pub fn anew(out: &Path, mut record: SweepManifest) -> anyhow::Result<(Self, SweepManifest)> {
        let seed = record.sweep.seeds.first().copied().unwrap_or_default();
        let path = fresh(
            &out.join(&record.sweep.plan),
            &record.manifest.started_utc,
            seed,
        )?;
        record.manifest.folder = path.display().to_string();
        Self::begin(path, record)
    }

    /// The folder at `path`, whose manifest is not read.
    pub(super) fn at(path: PathBuf) -> Self {
        Self(RunFolder::at(path))
    }

    /// Copies a run into this folder from `from`, another folder of the same sweep. `replay` takes the run's new path, and returns the
    /// command that repeats the run. `files` says where this machine has the sweep's files.
    pub fn take_run(
        &self,
        from: &Self,
        cell: &str,
        seed: u64,
        files: Option<&FileRecord>,
        replay: &dyn Fn(&Path) -> String,
    ) -> anyhow::Result<()> {
        let path = self.run(cell, seed);
        copy(&from.run(cell, seed), &path)?;
        // The old command names the shards' folder, or a path inside a pod.
        let (folder, mut run) = RunFolder::open(&path)?;
        run.manifest.folder = path.display().to_string();
        run.manifest.replay = replay(&path);
        if let Some(files) = files {
            run.plan.use_files_of(files);
            let renamed = super::to_toml(&run.plan.with_names())?;
            run.manifest.plan_toml = with_names_of(&run.manifest.plan_toml, &renamed);
        }
        folder.write_manifest(&run)
    }

    /// Reads the summary of the run of `cell` with `seed`. Fails if its files are missing or damaged.
    pub fn sample(&self, cell: &str, seed: u64) -> anyhow::Result<RunSummary> {
        let (folder, run) = RunFolder::open(&self.run(cell, seed))?;
        folder.sample(&run)
    }

    pub(super) fn begin(
        path: PathBuf,
        record: SweepManifest,
    ) -> anyhow::Result<(Self, SweepManifest)> {
        let folder = Self::at(path);
        folder.write_manifest(&record)?;
        folder.0.list_claims(&record.sweep.oracles, None)?;
        Ok((folder, record))
    }

    /// Adds seeds to the sweep until it has `count` of them, and writes its manifest again.
    pub fn extend(&self, record: &mut SweepManifest, count: usize) -> anyhow::Result<()> {
        let seeds = &mut record.sweep.seeds;
        let next = seeds.last().map_or(0, |last| last.saturating_add(1));
        let missing = count.saturating_sub(seeds.len());
        seeds.extend((next..u64::MAX).take(missing));
        self.write_manifest(record)
    }

    /// Creates or replaces the sweep's manifest.
    pub fn write_manifest(&self, record: &SweepManifest) -> anyhow::Result<()> {
        let mut stored = record.clone();
        stored.files = stored.files.map(|files| files.saved_in(self.path()));
        self.0.write_json("manifest.json", &stored)
    }

    /// Opens the folder of an existing sweep, and reads its manifest; `None` if it is not a sweep's.
    #[must_use]
    pub fn open(path: &Path) -> Option<(Self, SweepManifest)> {
        let folder = RunFolder::at(path.to_owned());
        let mut record: SweepManifest = folder.read_json("manifest.json").ok()?;
        record.manifest.folder = path.display().to_string();
        let plan = &record.manifest.plan_toml;
        record.files = record.files.map(|files| files.read_from(path, plan));
        Some((Self(folder), record))
    }

    /// The folder's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// The folder of the sweep's first run, if the sweep removes the histories of its runs. `None` if it keeps them.
    #[must_use]
    pub fn first_removed(&self, record: &SweepManifest) -> Option<PathBuf> {
        let cell = record.sweep.cells.first()?;
        let seed = record.sweep.seeds.first()?;
        (record.history == HistoryRetention::Removed).then(|| self.run(&cell.slug, *seed))
    }

    /// Creates the folder of the run of `cell` with `seed`, and writes its manifest.
    pub fn begin_run(
        &self,
        record: &SweepManifest,
        cell: &Cell,
        seed: u64,
        replay: String,
    ) -> anyhow::Result<(RunFolder, RunManifest)> {
        let plan = cell.seeded(seed);
        let path = self.run(&cell.slug, seed);
        // A shard that was killed may have left a part of this run's folder.
        remove(&path)?;
        fs::create_dir_all(&path).with_context(|| path.display().to_string())?;
        let run = RunManifest {
            // Name the run as if its cell were run alone, because repeating it puts the results in a folder of this name.
            name: format!("{}-{}", record.sweep.plan, cell.slug),
            backend: cell.backend.clone(),
            history: record.history,
            oracles: record.sweep.oracles_of(&cell.label),
            report: record.sweep.report.clone(),
            // The reports of single runs are opened for their examples of stale reads, which need every event.
            asked_figures: lean::asked_figures(&record.sweep, &plan, &cell.backend)
                .filter(|_| !record.has_run_reports),
            is_dev_build: bundle::is_dev_build(),
            manifest: manifest(
                &path,
                utc_now(),
                super::to_toml(&plan.with_names())?,
                replay,
            ),
            plan,
        };
        Ok((RunFolder::begin(path, &run)?, run))
    }

    /// Computes what the sweep needs of a complete run, then removes its history if asked to. `computed` has the results that were worked out
    /// while the run was going on. `predicted` is the plan whose prediction the run is compared with.
    pub fn end_run(
        &self,
        record: &SweepManifest,
        (folder, run): (&RunFolder, &RunManifest),
        computed: OnlineResults,
        predicted: Option<&Plan>,
    ) -> anyhow::Result<RunSummary> {
        let figures = match run.history {
            HistoryRetention::Kept => folder.conclude(run, computed)?.figures,
            HistoryRetention::Removed if record.has_run_reports || run.plan.checks_promises() => {
                let mut analysis = folder.explain(run, computed)?;
                folder.verify(run, &mut analysis)?;
                // The report of a run that broke a promise shows how.
                if record.has_run_reports || analysis.counterexample.name.is_some() {
                    folder.write_page(
                        run,
                        &analysis,
                        &folder.all_plots(run, &analysis.figures)?,
                    )?;
                }
                analysis.figures
            }
            HistoryRetention::Removed => {
                let (figures, ..) = folder.compute(run, computed)?;
                figures
            }
        };
        if record.is_overlaid(run) {
            let scale = run.plan.time_scale;
            let times = folder.times(&figures, scale)?;
            let prediction = predicted.map(plan_prediction).transpose()?;
            let prediction = prediction.as_ref().map(|(_, prediction)| prediction);
            let source = OverlaySeries::of_run((&figures, &times), scale, prediction);
            folder.write_json(SOURCE, &source)?;
        }
        if run.history == HistoryRetention::Removed {
            folder.remove_files(RunFolder::history_files())?;
        }
        folder.sample_of(run, &figures)
    }

    /// Computes the model's prediction for a cell and a seed, and stores it like a run. `real` is the plan for real processes, if the
    /// sweep also runs on them.
    pub fn predict(
        &self,
        record: &SweepManifest,
        (cell, seed): (&Cell, u64),
        real: Option<&Plan>,
        replay: String,
    ) -> anyhow::Result<RunSummary> {
        let (folder, run) = self.begin_run(record, cell, seed, replay)?;
        let (model, prediction) = plan_prediction(&run.plan)?;
        if record.sweep.seeds.first() == Some(&seed) {
            let broken = broken(&run.plan, (&model, &prediction), real);
            folder.write_json(SOURCE, &OverlaySeries::predicted(&prediction, broken))?;
        }
        folder.write(hlog::FILE, hlog::predicted(&prediction))?;
        folder.sample(&run)
    }

    /// Removes a run that was interrupted.
    pub fn drop_run(&self, folder: &RunFolder) -> anyhow::Result<()> {
        remove(folder.path())
    }

    /// The summaries of all complete runs. Where a history was kept, the figures are computed again.
    pub fn samples(&self, record: &SweepManifest) -> anyhow::Result<RunsByCell> {
        self.read_complete_runs(record, |folder, run| {
            if folder.has_history() {
                folder.compute(run, OnlineResults::default())?;
            }
            folder.sample(run)
        })
    }

    /// The summaries of all complete runs, as last computed.
    pub fn stored(&self, record: &SweepManifest) -> anyhow::Result<RunsByCell> {
        self.read_complete_runs(record, RunFolder::sample)
    }

    /// Calls `read` for every complete run, and returns the results by cell and seed.
    fn read_complete_runs(
        &self,
        record: &SweepManifest,
        read: impl Fn(&RunFolder, &RunManifest) -> anyhow::Result<RunSummary>,
    ) -> anyhow::Result<RunsByCell> {
        let cells = record.sweep.cells.iter().map(|cell| {
            let mut samples = BTreeMap::new();
            for (seed, path) in self.complete_runs(&record.sweep, &cell.slug) {
                let (folder, run) = RunFolder::open(&path)?;
                samples.insert(seed, read(&folder, &run)?);
            }
            Ok(samples)
        });
        cells.collect()
    }

    /// Computes the figures of the sweep, and writes its tables, plots and reports.
    pub fn analyse(
        &self,
        record: &SweepManifest,
        samples: &RunsByCell,
    ) -> anyhow::Result<SweepFigures> {
        let (figures, _preface) = self.conclude(record, samples)?;
        Ok(figures)
    }

    /// Like [`Self::analyse`], but also returns the opening part of the report, which includes the verdict on the sweep.
    pub fn conclude(
        &self,
        record: &SweepManifest,
        samples: &RunsByCell,
    ) -> anyhow::Result<(SweepFigures, PlanSummary)> {
        let Self(folder) = self;
        let samples = &*tidemark_metrics::sweep::with_zeros(samples);
        let mut figures = SweepFigures::new(record.sweep.clone(), samples);
        figures.overlays = self.overlays(&record.sweep)?;
        let plan = &record.manifest.plan_toml;
        figures
            .prices
            .retain(|price| varies_settings(plan, &price.axis));
        let mut preface = self.preface(record, &mut figures, samples)?;
        folder.write_verdict(&preface.verdict)?;
        folder.write_csv("cells.csv", run_rows(&record.sweep, samples))?;
        let others = rows::other_figures(&record.sweep, samples);
        let other_doubts = doubts::of_sweep(&others, samples);
        let summary = cell_rows(&record.sweep, &figures.figures, &preface.doubts);
        let summary = summary.chain(cell_rows(&record.sweep, &others, &other_doubts));
        folder.write_csv("summary.csv", summary)?;
        folder.write_csv("differences.csv", rows::differences(&figures))?;
        folder.write_csv("oracles.csv", rows::oracles(&figures.oracles))?;
        folder.write_json(FIGURES, &WithDoubts::new(&figures, &preface.doubts))?;
        if record.sweep.by_backend {
            folder.write_csv("overlay.csv", overlay::rows(&figures.overlays))?;
            folder.write_csv("quantiles.csv", overlay::quantiles(&figures.overlays))?;
        }
        let plots = sweep_plots(&figures, samples, plan);
        folder.write_plots(&plots)?;
        self.add_traces(&record.sweep, samples, &mut preface.examples);
        let overview = SweepOverview {
            figures: &figures,
            samples,
            preface: &preface,
            manifest: &super::shown(&record.manifest),
        };
        folder.write("report.md", sweep_markdown(overview, &plots))?;
        folder.write("report.html", sweep_page(overview, &plots))?;
        self.mark_reported()?;
        Ok((figures, preface))
    }

    /// The plan of each cell; `None` for a cell that is only predicted, or has no complete run.
    pub(super) fn plans(&self, sweep: &SweepFacts) -> anyhow::Result<Vec<Option<Plan>>> {
        let mut plans = Vec::new();
        for cell in &sweep.cells {
            let mut plan = None;
            if let Some((_, path)) = self.complete_runs(sweep, &cell.slug).next() {
                let (_, run) = RunFolder::open(&path)?;
                plan = (run.backend != PREDICT).then_some(run.plan);
            }
            plans.push(plan);
        }
        Ok(plans)
    }

    /// For each cell, the results of all back-ends with the first seed, to be plotted together. Empty unless the sweep compares
    /// back-ends.
    pub(super) fn overlays(&self, sweep: &SweepFacts) -> anyhow::Result<Vec<PredictionOverlay>> {
        if !sweep.by_backend {
            return Ok(Vec::new());
        }
        let mut overlays: Vec<(&[usize], PredictionOverlay)> = Vec::new();
        for cell in &sweep.cells {
            // The last axis is the back-end. Cells that agree on all other axes share an overlay.
            let Some((_, cases)) = cell.cases.split_last() else {
                continue;
            };
            let path = self.run(&cell.slug, sweep.seeds[0]);
            if !path.join(SOURCE).exists() {
                continue;
            }
            let source: OverlaySeries = RunFolder::at(path).read_json(SOURCE)?;
            if let Some((_, overlay)) = overlays
                .iter_mut()
                .find(|(overlay_cases, _)| *overlay_cases == cases)
            {
                overlay.sources.push(source);
                continue;
            }
            let names = sweep.axes.iter().zip(cases);
            let mut names: Vec<_> = names
                .map(|(axis, case)| axis.cases[*case].as_str())
                .collect();
            let overlay = PredictionOverlay {
                cell: names.join(" · "),
                group: match names.len() {
                    0 | 1 => String::new(),
                    _ => names.remove(0).to_owned(),
                },
                case: names.join(" · "),
                sources: vec![source],
            };
            overlays.push((cases, overlay));
        }
        Ok(overlays.into_iter().map(|(_, overlay)| overlay).collect())
    }

    /// The seed and the folder of each complete run of `cell`.
    pub(super) fn complete_runs(
        &self,
        sweep: &SweepFacts,
        cell: &str,
    ) -> impl Iterator<Item = (u64, PathBuf)> {
        let runs = sweep
            .seeds
            .iter()
            .map(move |seed| (*seed, self.run(cell, *seed)));
        runs.filter(|(_, path)| path.join(hlog::FILE).exists())
    }

    pub(super) fn run(&self, cell: &str, seed: u64) -> PathBuf {
        self.path().join(Self::run_path(cell, seed))
    }

    /// The folder of a run, relative to that of its sweep.
    pub fn run_path(cell: &str, seed: u64) -> String {
        format!("runs/{cell}-{seed}")
    }
}

/// The index of the cell and the seed of the run with this `number`. Runs are numbered seed by seed, so that any range of numbers has
/// about equally many runs of every cell.
#[must_use]
pub fn run_of(sweep: &SweepFacts, number: u64) -> (usize, u64) {
    let number = number as usize;
    let cells = sweep.cells.len();
    (number % cells, sweep.seeds[number / cells])
}

/// Draws all plots of a sweep in the order of its report: the plots that its plan asks for, the default ones, the distributions, and any
/// further plots of predictions. The first plot opens the report.
#[must_use]
pub fn sweep_plots(figures: &SweepFigures, samples: &RunsByCell, plan_toml: &str) -> Vec<Plot> {
    render_report(figures, samples, &stored(plan_toml, &figures.facts.axes))
}

/// The rows of `cells.csv`.
fn run_rows<'a>(
    facts: &'a SweepFacts,
    samples: &'a RunsByCell,
) -> impl Iterator<Item = (RunRow<'a>, DoubtColumns)> {
    let names = Vec::from_iter(facts.metrics().iter().map(|figure| figure.name));
    let runs = samples.iter().flat_map(BTreeMap::values);
    let columns = runs.flat_map(move |run| {
        let doubts = doubts::of_run(run, names.iter().copied());
        Vec::from_iter(names.iter().map(|name| DoubtColumns::of(doubts.get(*name))))
    });
    rows::runs(facts, samples).zip(columns)
}

/// The rows of `summary.csv` for these estimates of each cell.
fn cell_rows<'a>(
    facts: &'a SweepFacts,
    by_cell: &'a [Vec<Estimate>],
    doubts: &'a [Doubts],
) -> impl Iterator<Item = (CellRow<'a>, DoubtColumns)> {
    let columns = by_cell.iter().zip(doubts).flat_map(|(estimates, doubts)| {
        (estimates.iter()).map(|estimate| DoubtColumns::of(doubts.get(&estimate.metric)))
    });
    rows::estimates(facts, by_cell).zip(columns)
}

/// Removes a folder, if it exists.
pub(super) fn remove(path: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).with_context(|| path.display().to_string())
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Copies a folder, with hard links where the file system allows them.
fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to).with_context(|| to.display().to_string())?;
    for entry in entries(from)? {
        let from = entry.path();
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&from, &to)?;
        } else if fs::hard_link(&from, &to).is_err() {
            fs::copy(&from, &to).with_context(|| to.display().to_string())?;
        }
    }
    Ok(())
}

/// The file with one back-end's result for a cell, which is plotted beside those of other back-ends.
const SOURCE: &str = "source.json";
