//! The plots of a sweep or a run: all those of its report, or one that the user describes.

use super::lean::FullFiguresAdvice;
use super::{FIGURES, RunFolder, SweepFolder, SweepManifest, sweep_plots};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::path::Path;
use tidemark_console::bundle;
use tidemark_harness::run_dir::{RunDir, RunManifest};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::sweep::choice::ChoiceTable;
use tidemark_metrics::sweep::plot::{PlotError, PlotOptions, TIME};
use tidemark_metrics::sweep::{Cell, RunSummary, RunsByCell, SweepFacts, SweepFigures, with_zeros};
use tidemark_plan_language::figures::plot::{resolve, stored};
use tidemark_report::plot::{Plot, default_options, render_chosen, render_planned};

impl SweepFolder {
    /// Draws the plot that `asked` describes. If `asked` has a name, its unset options come from the report's plot of that name. If it
    /// has no name and says nothing about what to show, they come from the plan's first plot. The outer error is for unreadable files,
    /// the inner one for invalid options.
    pub fn plot(
        &self,
        record: &SweepManifest,
        asked: PlotOptions,
    ) -> anyhow::Result<Result<Plot, PlotError>> {
        let mut facts = record.sweep.clone();
        let planned = stored(&record.manifest.plan_toml, &facts.axes);
        let mut read = None;
        let base = match &asked.name {
            Some(name) => {
                let defaults = default_options(&facts, read.insert(self.stored(record)?));
                match planned
                    .into_iter()
                    .chain(defaults)
                    .find(|plot| plot.name == asked.name)
                {
                    None => {
                        return self.fixed_layout_plot(
                            record,
                            &read.unwrap_or_default(),
                            name,
                            &asked,
                        );
                    }
                    found => found,
                }
            }
            None if asked.x.is_some() || !asked.y.is_empty() || asked.distribution.is_some() => {
                None
            }
            None => planned.first().cloned(),
        };
        let mut options = asked.or(base.unwrap_or_default());
        let names = match resolve(&mut options, &facts.axes) {
            Ok(names) => names,
            Err(error) => return Ok(Err(error)),
        };
        if options.y.is_empty() {
            facts.ask_about(names.clone());
        } else {
            facts.report.clone_from(&names);
        }
        if !options.y.is_empty()
            && options.distribution.is_none()
            && options.x.as_deref() != Some(TIME)
            && let Some(figures) = self.stored_figures(record, &facts)
            && ChoiceTable::of(&figures).is_none()
            && let Ok(plot) = render_chosen(&figures, &RunsByCell::new(), &options)
        {
            return Ok(Ok(plot));
        }

        // Only the runs have distributions, figures over time, further figures, and the evidence for doubts and errors.
        let samples = read.map_or_else(|| self.stored(record), Ok)?;
        let runs = samples.iter().flat_map(|cell| cell.values());
        FullFiguresAdvice::new(&record.manifest, record.history).ensure_computed(&names, runs)?;
        let figures = SweepFigures::of_cells(facts, &with_zeros(&samples));
        Ok(render_chosen(&figures, &samples, &options))
    }

    /// The figures of each cell, from the sweep's `metrics.json`, to be shown as `facts` asks. `None` if the runs might give other figures,
    /// if they are lean, or if a figure that `facts` reports is in doubt.
    fn stored_figures(&self, record: &SweepManifest, facts: &SweepFacts) -> Option<SweepFigures> {
        #[derive(Deserialize)]
        struct StoredCells {
            runs: Vec<u64>,
            figures: Vec<Vec<Estimate>>,
            doubts: Vec<Map<String, Value>>,
        }

        let origin = &record.manifest;
        if origin.version != env!("CARGO_PKG_VERSION")
            || origin.commit != bundle::commit()
            || self.is_unfinished()
        {
            return None;
        }
        let StoredCells {
            runs,
            mut figures,
            doubts,
        } = RunDir::at(self.path().to_owned()).read_json(FIGURES).ok()?;
        // A run whose figures were computed again since then is not among those that the sweep has summed up.
        let computed_at = |folder: &Path| folder.join(FIGURES).metadata().ok()?.modified().ok();
        let summed_at = computed_at(self.path())?;
        let complete = facts.cells.iter().map(|cell| {
            let runs = self.complete_runs(facts, &cell.slug);
            let are_summed = runs.map(|(_, run)| (computed_at(&run)? <= summed_at).then_some(1));
            are_summed.sum::<Option<u64>>()
        });
        let is_lean = (self.plans(facts).ok()?.iter().flatten()).any(|plan| !plan.figures.is_all());
        let is_in_doubt = doubts
            .iter()
            .flat_map(Map::keys)
            .any(|name| facts.report.contains(name));
        if !complete.eq(runs.iter().copied().map(Some)) || is_lean || is_in_doubt {
            return None;
        }
        // JSON has no number for the open end of an interval.
        for estimate in figures.iter_mut().flatten() {
            estimate.high = estimate.high.or(estimate.low.and(Some(f64::INFINITY)));
        }
        Some(SweepFigures {
            facts: facts.clone(),
            runs,
            figures,
            differences: Vec::new(),
            prices: Vec::new(),
            oracles: Vec::new(),
            overlays: Vec::new(),
        })
    }

    /// Finds the report's plot called `name`, whose layout is fixed. The inner error says that the report has no such plot, or that `asked`
    /// sets an option other than the name.
    fn fixed_layout_plot(
        &self,
        record: &SweepManifest,
        samples: &RunsByCell,
        name: &str,
        asked: &PlotOptions,
    ) -> anyhow::Result<Result<Plot, PlotError>> {
        let mut figures = SweepFigures::new(record.sweep.clone(), samples);
        figures.overlays = self.overlays(&record.sweep)?;
        let mut plots = sweep_plots(&figures, samples, &record.manifest.plan_toml);
        let mut plain = PlotOptions::default();
        plain.name.clone_from(&asked.name);
        let why = match plots.iter().position(|plot| plot.name == name) {
            Some(index) if *asked == plain => return Ok(Ok(plots.swap_remove(index))),
            Some(_) => "that plot has a fixed layout, and takes no other options".to_owned(),
            None => {
                let names: Vec<_> = plots.iter().map(|plot| plot.name.as_str()).collect();
                format!("the sweep has these plots: {}", names.join(", "))
            }
        };
        let reason = format!("is {name:?}, but {why}");
        Ok(Err(PlotError::new("name", reason)))
    }
}

impl RunFolder {
    /// The plots of the run's plan, and then those that every run has.
    pub fn all_plots(&self, record: &RunManifest, figures: &Figures) -> anyhow::Result<Vec<Plot>> {
        let planned = stored(&record.manifest.plan_toml, &[]);
        let mut plots = self.plots(figures);
        plots.extend(self.lag_plot()?);
        if !planned.is_empty() {
            let (figures, samples) = as_sweep(record, self.sample_of(record, figures)?);
            plots.retain(|plot| {
                planned
                    .iter()
                    .all(|options| options.name.as_ref() != Some(&plot.name))
            });
            plots.splice(..0, render_planned(&figures, &samples, &planned));
        }
        Ok(plots)
    }

    /// Draws the plot of a single run that `asked` describes: figures over time, or a distribution. The outer error is for unreadable
    /// files, the inner one for invalid options.
    pub fn plot(
        &self,
        record: &RunManifest,
        mut asked: PlotOptions,
    ) -> anyhow::Result<Result<Plot, PlotError>> {
        let names_nothing =
            asked.name.is_none() && asked.y.is_empty() && asked.distribution.is_none();
        let mut planned = stored(&record.manifest.plan_toml, &[]).into_iter();
        match planned.find(|plot| {
            // `--x time` alone must not start from a distribution, which has no x.
            let fits = asked.x.is_none() || plot.distribution.is_none();
            (names_nothing && fits) || plot.name == asked.name || asked.y == plot.name.as_slice()
        }) {
            Some(base) => {
                asked.y.retain(|name| Some(name) != base.name.as_ref());
                asked = asked.or(base);
            }
            None if let Some(name) = &asked.name => {
                return Ok(Err(PlotError::new(
                    "name",
                    format!("is {name:?}, but the run's plan has no such plot"),
                )));
            }
            None => {}
        }
        let advice = FullFiguresAdvice::new(&record.manifest, record.history);
        // `y` may also be the name of one of the report's plots.
        match &Vec::from_iter(asked.y.iter().map(String::as_str))[..] {
            ["staleness"] => asked.y = vec!["stale".to_owned()],
            ["latency"] => {
                asked.y = ["latency_get_ok_p99_ms", "latency_put_ok_p99_ms"]
                    .map(str::to_owned)
                    .into()
            }
            [name @ ("freshness" | "clock-distance")] => {
                let figure = if *name == "freshness" {
                    "fresh_by_reads_at_0ms"
                } else {
                    "clock_distance_l1_mean"
                };
                advice.ensure_computed(&[figure.to_owned()], [&self.sample(record)?])?;
                let reason = format!(
                    "is {name:?}, but that plot has a fixed layout, and takes no other options"
                );
                return Ok(Err(PlotError::new("y", reason)));
            }
            _ => {}
        }
        if asked.distribution.is_none() && asked.x.get_or_insert_with(|| TIME.to_owned()) != TIME {
            return Ok(Err(PlotError::new(
                "x",
                format!("must be {TIME}, because this is a single run"),
            )));
        }
        let sample = self.sample(record)?;
        let names = match resolve(&mut asked, &[]) {
            Ok(names) => names,
            Err(error) => return Ok(Err(error)),
        };
        advice.ensure_computed(&names, [&sample])?;
        let (figures, samples) = as_sweep(record, sample);
        Ok(render_chosen(&figures, &samples, &asked))
    }
}

/// Presents a single run as a sweep with one cell and one seed, so that the plots of sweeps can draw it.
fn as_sweep(record: &RunManifest, sample: RunSummary) -> (SweepFigures, RunsByCell) {
    let facts = SweepFacts {
        plan: record.name.clone(),
        question: String::new(),
        backend: record.backend.clone(),
        axes: Vec::new(),
        seeds: vec![record.plan.seed],
        cells: vec![Cell {
            label: record.name.clone(),
            slug: record.name.clone(),
            cases: Vec::new(),
        }],
        oracles: Vec::new(),
        report: Vec::new(),
        independent: false,
        by_backend: false,
    };
    let samples = vec![[(record.plan.seed, sample)].into()];
    (SweepFigures::new(facts, &samples), samples)
}
