//! The report of a run, with its plots.

use super::{Folder, RunRecord};
use crate::hand::name::shortened;
use anyhow::Context as _;
use std::fs::{self, File};
use std::time::Duration;
use tidemark_observer::figures::Figures;
use tidemark_observer::history::{Events, FILES};
use tidemark_observer::plot::{CLOCK_DISTANCE_FILE, Plot, render, render_clock_distance};
use tidemark_observer::report::page_with_plots;
use tidemark_observer::story::scenes;
use tidemark_observer::timeline::Timeline;

impl Folder {
    /// Writes the report, and its plots as files of their own.
    pub(super) fn write_report(&self, record: &RunRecord, figures: &Figures) -> anyhow::Result<()> {
        self.write_plots(&self.plots(figures))?;
        self.write_page(record, figures)
    }

    /// Writes only the HTML report.
    pub(super) fn write_page(&self, record: &RunRecord, figures: &Figures) -> anyhow::Result<()> {
        let events = || anyhow::Ok(Events::new(self.history(record)?)?.map(|event| Ok(event?)));
        let scenes = match figures.causes.known() {
            Some(causes) if !causes.is_likely => scenes(causes, events)?,
            _ => Vec::new(),
        };
        let question = &record.plan.question;
        let promises = self.check_promises(record)?;
        let open = |name| {
            File::open(self.path.join(name))
                .with_context(|| self.path.join(name).display().to_string())
        };
        let length = Duration::from_secs_f64(figures.whole.until_s);
        let timeline = Timeline::read(open(FILES[0])?, open("stale.csv")?, length)?;
        let page = page_with_plots(
            figures,
            question,
            (&scenes, &timeline, &self.plots(figures)),
            &promises,
            &record.manifest,
        );
        self.write("report.html", shortened(&page))
    }

    /// Draws the plots of a run. A run without vector clocks has no table of clock distances, and so no plot of them.
    pub(crate) fn plots(&self, figures: &Figures) -> Vec<Plot> {
        let table = self.read(CLOCK_DISTANCE_FILE).unwrap_or_default();
        let mut plots = render(figures);
        plots.extend(render_clock_distance(figures, &table));
        plots
    }

    pub(super) fn write_plots(&self, drawn: &[Plot]) -> anyhow::Result<()> {
        let plots = self.path.join("plots");
        fs::create_dir_all(&plots).with_context(|| plots.display().to_string())?;
        for plot in drawn {
            self.write(&format!("plots/{}.svg", plot.name), plot.svg())?;
            self.write(&format!("plots/{}.png", plot.name), plot.png())?;
        }
        Ok(())
    }
}
