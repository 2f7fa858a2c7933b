//! The summary of a run that sweeps and comparisons work with.

use super::RunFolder;
use crate::layout::replication_name;
use crate::migrate;
use anyhow::Context as _;
use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::sweep::RunSummary;
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_metrics::{hlog, json, timeline};
use tidemark_plan_language::Plan;
use tidemark_report::doubts;

impl RunFolder {
    /// Reads the run's summary, which sweeps and comparisons work with. It uses the stored figures, and does not compute them again.
    pub fn sample(&self, record: &RunManifest) -> anyhow::Result<RunSummary> {
        let histograms = self.histograms()?;
        let path = || self.path().join(hlog::FILE).display().to_string();
        let sample = if record.backend == PREDICT {
            RunSummary::predicted(&histograms)
        } else if let Some(rows) = migrate::summary_rows(self, record)? {
            RunSummary::of_rows(rows, &histograms, record.plan.time_scale)
        } else {
            doubts::summary(&self.figures()?, &histograms, record.plan.time_scale)
        };
        self.with_timeline(with_plan(sample.with_context(path)?, &record.plan))
    }

    /// Adds the run's stored timeline, if it has one, to `sample`.
    fn with_timeline(&self, sample: RunSummary) -> anyhow::Result<RunSummary> {
        let path = self.path().join(timeline::FILE);
        if !path.exists() {
            return Ok(sample);
        }
        let bins = json::timeline(&self.read_text(timeline::FILE)?)
            .with_context(|| path.display().to_string())?;
        anyhow::ensure!(
            bins.format <= timeline::FORMAT,
            "{} has a {} of a newer version",
            self.path().display(),
            timeline::FILE
        );
        Ok(sample.with_timeline(bins))
    }

    /// Like [`Self::sample`], with the figures that were just computed.
    pub(super) fn sample_of(
        &self,
        record: &RunManifest,
        figures: &Figures,
    ) -> anyhow::Result<RunSummary> {
        let sample = doubts::summary(figures, &self.histograms()?, record.plan.time_scale)?;
        self.with_timeline(with_plan(sample, &record.plan))
    }
}

/// Adds to `sample` what a sweep needs to know of the run's plan.
fn with_plan(mut sample: RunSummary, plan: &Plan) -> RunSummary {
    sample.is_closed_loop = plan.client.is_closed_loop();
    sample.has_random_episodes = plan.has_random_episodes();
    sample.with_replication(replication_name(plan))
}
