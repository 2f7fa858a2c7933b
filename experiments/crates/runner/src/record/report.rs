//! The report of a run, with its plots.

use super::analysis::Analysis;
use super::setup::setup_of_run;
use super::{RunFolder, fresh_folder, point_latest};
use crate::name::shortened;
use anyhow::Context as _;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Mutex;
use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::timeline;
use tidemark_report::overview::RunOverview;
use tidemark_report::pages::{RunDetails, page, read_only_page};
use tidemark_report::plot::{
    CLOCK_DISTANCE_FILE, Plot, missing_letters, render, render_clock_distance, render_lag,
};
use tidemark_report::replicas::{LagSamples, MeasuredServers};
use tidemark_verdict::Verdict;

impl RunFolder {
    /// Writes the HTML report.
    pub(super) fn write_page(
        &self,
        record: &RunManifest,
        analysis: &Analysis,
        plots: &[Plot],
    ) -> anyhow::Result<()> {
        let figures = &analysis.figures;
        let servers = self.servers()?;
        let overview = RunOverview {
            question: &record.plan.question,
            setup: &setup_of_run(record, figures),
            figures,
            doubts: &analysis.doubts,
            verdict: &analysis.verdict,
            notes: &self.all_notes(record)?,
            manifest: &super::shown(&record.manifest),
        };
        let details = RunDetails {
            traces: &analysis.traces,
            timeline: &analysis.timeline,
            counts: &self.counts_over_time()?,
            plots,
            counterexample: &analysis.counterexample,
            servers: servers.as_ref(),
        };
        self.write("report.html", shortened(&page(overview, details)))
    }

    /// The run's counts in bins of time. Empty if they were not recorded.
    fn counts_over_time(&self) -> anyhow::Result<timeline::Timeline> {
        Ok(self.read_if_there(timeline::FILE)?.unwrap_or_default())
    }

    /// Reads what `tidemark measure` found out about the servers of the measured store. `None` for a run of any other command.
    pub fn servers(&self) -> anyhow::Result<Option<MeasuredServers>> {
        self.read_if_there(SERVERS)
    }

    /// Stores what a measurement found out about the servers, and the samples of their lag.
    pub fn write_servers(&self, servers: &MeasuredServers) -> anyhow::Result<()> {
        // Indentation would more than double the size of this file.
        self.write(LAG, serde_json::to_string(&LagSamples::of(servers))? + "\n")?;
        self.write_json(SERVERS, servers)
    }

    /// Draws the lag of a measurement over time. `None` for a run of any other command, or if no samples were recorded.
    pub(super) fn lag_plot(&self) -> anyhow::Result<Option<Plot>> {
        #[derive(Deserialize)]
        struct AnyFormat {
            format: u32,
        }

        let Some(AnyFormat { format }) = self.read_if_there(LAG)? else {
            return Ok(None);
        };
        anyhow::ensure!(
            format <= LagSamples::FORMAT,
            "{} has format {format}, which needs a newer Tidemark",
            self.path().join(LAG).display()
        );
        Ok(render_lag(&self.read_json(LAG)?))
    }

    /// Creates a folder below `out` for a read-only measurement, and writes its verdict and report. Such a measurement is not a run, so
    /// it has neither a manifest nor figures.
    pub fn of_lag(
        out: &Path,
        question: &str,
        (verdict, servers): (&Verdict, &MeasuredServers),
        replay: &str,
    ) -> anyhow::Result<Self> {
        let folder = Self::at(fresh_folder(&out.join("measure"), 1)?);
        folder.write_servers(servers)?;
        folder.write_verdict(verdict)?;
        let plots = Vec::from_iter(render_lag(&LagSamples::of(servers)));
        folder.write_plots(&plots)?;
        folder.write(
            "report.html",
            read_only_page(question, (verdict, servers), &plots, replay),
        )?;
        point_latest(out, folder.path());
        Ok(folder)
    }

    /// Draws the plots of a run. A run without vector clocks has no table of clock distances, and so no plot of them.
    pub fn plots(&self, figures: &Figures) -> Vec<Plot> {
        let table = self.read(CLOCK_DISTANCE_FILE).unwrap_or_default();
        let mut plots = render(figures);
        plots.extend(render_clock_distance(figures, &table));
        plots
    }

    pub(super) fn write_plots(&self, drawn: &[Plot]) -> anyhow::Result<()> {
        let plots = self.path().join("plots");
        fs::create_dir_all(&plots).with_context(|| plots.display().to_string())?;
        if let Some(warning) = missing_letters(drawn) {
            // The runs of a sweep would all say the same.
            static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
            if WARNED
                .lock()
                .is_ok_and(|mut warned| warned.insert(warning.clone()))
            {
                tidemark_core::say!("tidemark: {warning}");
            }
        }
        for plot in drawn {
            self.write(&format!("plots/{}.svg", plot.name), plot.svg())?;
            self.write(&format!("plots/{}.png", plot.name), plot.png())?;
            if plot.is_planned() {
                self.write(&format!("plots/{}.pdf", plot.name), plot.pdf())?;
            }
            if let Some(csv) = plot.csv() {
                self.write(&format!("plots/{}.csv", plot.name), csv)?;
            }
        }
        Ok(())
    }
}

const SERVERS: &str = "servers.json";
const LAG: &str = "lag.json";
