//! What the report of a sweep says before its figures: what was run, and what the figures lack.

use super::setup::setup_of_cell;
use super::{RunFolder, SweepFolder, SweepManifest, notes};
use tidemark_metrics::sweep::{RunsByCell, SweepFacts, SweepFigures};
use tidemark_plan_language::backends::is_real;
use tidemark_plan_language::departure;
use tidemark_plan_language::figures::precision;
use tidemark_report::findings::DEV_BUILD_WARNING;
use tidemark_report::sweep::PlanSummary;
use tidemark_report::{claims, doubts, losses};

impl SweepFolder {
    /// Builds what a sweep's report says before its figures: the setup, the notes and the verdict. Also sets the result of each goal in
    /// `figures` to match that verdict.
    pub fn preface(
        &self,
        record: &SweepManifest,
        figures: &mut SweepFigures,
        samples: &RunsByCell,
    ) -> anyhow::Result<PlanSummary> {
        let cells = record.sweep.cells.iter();
        let losses = cells.map(|cell| self.first_losses(&record.sweep, &cell.slug));
        let losses: Vec<_> = losses.collect::<anyhow::Result<_>>()?;
        let has_goals = record.sweep.oracles.iter().any(|oracle| oracle.goal);
        let blank_verdicts = self.blank_verdicts(record, has_goals)?;
        let mut verdict = claims::of_sweep(figures, blank_verdicts, samples, &losses);
        self.add_promises(&record.sweep, &mut verdict)?;
        let plans = self.plans(&record.sweep)?;
        let setup = |plan| setup_of_cell(plan, plans.iter().flatten());
        let setups = plans
            .iter()
            .map(|plan| plan.as_ref().map(setup).unwrap_or_default())
            .collect();
        let plans: Vec<_> = plans.into_iter().flatten().collect();
        let mut warnings = Vec::from_iter(departure::warning(&plans));
        warnings.extend(notes::warnings_of_sweep(&plans, &record.sweep.seeds));
        if self.has_real_run_of_dev_build(&record.sweep)? {
            warnings.push(DEV_BUILD_WARNING.to_owned());
        }
        let precision = precision::stored(&record.manifest.plan_toml, &record.sweep);
        let cells = record.sweep.cells.iter().zip(samples);
        let examples = cells.map(|(cell, runs)| self.example(&record.sweep, &cell.slug, runs));
        Ok(PlanSummary {
            setups,
            warnings,
            notes: notes::of_sweep(&plans, &record.sweep.seeds),
            precision: precision.map(|precision| precision.outcome(&record.sweep, samples)),
            verdict,
            doubts: doubts::of_sweep(&figures.figures, samples),
            examples: examples.collect::<anyhow::Result<_>>()?,
        })
    }

    /// True if a program that was not a release build carried out any run on real processes. The runs of a sweep that was resumed, or
    /// merged from shards, may come from different builds.
    pub(crate) fn has_real_run_of_dev_build(&self, sweep: &SweepFacts) -> anyhow::Result<bool> {
        for cell in &sweep.cells {
            for (_, path) in self.complete_runs(sweep, &cell.slug) {
                let (_, run) = RunFolder::open(&path)?;
                // All runs of a cell have the same back-end.
                if !is_real(&run.backend) {
                    break;
                }
                if run.is_dev_build {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Describes the lost writes of one run of `cell`: the first complete run that lost any. Empty if no run did.
    fn first_losses(&self, sweep: &SweepFacts, cell: &str) -> anyhow::Result<Vec<String>> {
        for (seed, path) in self.complete_runs(sweep, cell) {
            if path.join(losses::TABLE).exists() {
                let episodes = RunFolder::at(path).figures()?.loss_episodes;
                if !episodes.is_empty() {
                    return Ok(losses::of_seed(
                        &episodes,
                        seed,
                        &Self::run_path(cell, seed),
                    ));
                }
            }
        }
        Ok(Vec::new())
    }
}
