//! `tidemark plot`.

use anyhow::{Context as _, anyhow};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tidemark_plan::plan::Figure;
use tidemark_report::plot::{MOST_CELLS, Plot, render_sweep};
use tidemark_results::record::{Folder, SweepFolder};
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::terminal::print;
use tidemark_sweep::sweep::SweepFigures;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folder of a run or of a sweep.
    result: PathBuf,
    /// What to plot. For a sweep: metrics from `tidemark list`, like `--metric stale,siblings_at_end_mean`; by default the ones
    /// that its plan reports. For a run: one of its report's plots: staleness, availability, freshness, latency, siblings
    /// or clock-distance.
    #[arg(long, value_name = "METRIC", value_delimiter = ',')]
    metric: Vec<String>,
    /// The title of a sweep's plot; by default the plan's name.
    #[arg(long)]
    title: Option<String>,
    /// The file to write, which must end in .pdf, .svg or .png.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let Arguments {
        result,
        metric,
        title,
        out,
    } = arguments;
    let plot = match SweepFolder::open(result) {
        Some((folder, mut record)) => {
            if !metric.is_empty() {
                let figures = metric.iter().map(|name| name.parse::<Figure>());
                let figures: Result<Vec<_>, _> = figures.collect();
                let figures = figures.map_err(anyhow::Error::msg).class(Class::Usage)?;
                let names = figures.iter().map(|figure| figure.name().to_owned());
                record.sweep.report = names.collect();
            }
            if let Some(title) = title {
                record.sweep.plan.clone_from(title);
            }
            let samples = folder.stored(&record).class(Class::File)?;
            let figures = SweepFigures::new(record.sweep, &samples);
            let mut plots = render_sweep(&figures).into_iter();
            let plot = plots.find(|plot| ["choices", "cells"].contains(&plot.name.as_str()));
            plot.ok_or_else(|| match figures.facts.cells.len() {
                cells if cells > MOST_CELLS => {
                    anyhow!("the sweep has {cells} cells, but a plot has room for {MOST_CELLS}")
                }
                _ => anyhow!("nothing to draw: no cell has a value for these figures"),
            })
        }
        None if title.is_some() => {
            let result = result.display();
            Err(anyhow!(
                "--title works only for sweeps, and {result} is not one"
            ))
        }
        None => {
            let (folder, _) = Folder::open(result).class(Class::File)?;
            chosen(folder.plots(&folder.figures().class(Class::File)?), metric)
        }
    };
    write(&plot.class(Class::Usage)?, out)?;
    print(&format!("{}\n", out.display()))?;
    Ok(ExitCode::SUCCESS)
}

fn chosen(plots: Vec<Plot>, names: &[String]) -> anyhow::Result<Plot> {
    let listed: Vec<_> = plots.iter().map(|plot| plot.name.clone()).collect();
    let is_it = |plot: &Plot| names.is_empty() || *names == [plot.name.as_str()];
    plots.into_iter().find(is_it).ok_or_else(|| {
        let (asked, listed) = (names.join(","), listed.join(", "));
        anyhow!("--metric is {asked:?}, but the run has these plots: {listed}")
    })
}

pub(super) fn write(plot: &Plot, path: &Path) -> anyhow::Result<()> {
    let bytes = match path.extension().and_then(|end| end.to_str()) {
        Some("pdf") => plot.pdf(),
        Some("svg") => plot.svg().into_bytes(),
        Some("png") => plot.png(),
        _ => {
            let path = path.display();
            let error =
                anyhow!("{path} is not a plot; choose a file that ends in .pdf, .svg or .png");
            return Err(error).class(Class::Usage);
        }
    };
    std::fs::write(path, bytes)
        .with_context(|| path.display().to_string())
        .class(Class::File)
}
