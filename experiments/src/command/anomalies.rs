//! `tidemark anomalies`.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_console::exit::ErrorClass;
use tidemark_console::terminal::print;
use tidemark_metrics::oracle::Verdict;
use tidemark_runner::anomalies::{self, AnomalyOptions, FOLDER, names, table};
use tidemark_runner::run::{OutputFormat, stopped_by_ctrlc};
use tidemark_stats::words::counted;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Run only this anomaly; may be repeated.
    #[arg(long, value_name = "ANOMALY", value_parser = anomaly_names())]
    only: Vec<String>,
    /// Number of seeds per cell; by default what each plan says.
    #[arg(long)]
    seeds: Option<NonZeroUsize>,
    /// Folder for results.
    #[arg(long, default_value = "results")]
    out: PathBuf,
    /// Number of runs at a time; by default one per core.
    #[arg(long)]
    jobs: Option<NonZeroUsize>,
    /// Print the figures of each plan as JSON.
    #[arg(long)]
    json: bool,
}

/// Runs the anomaly plans, and exits with an error code if a result contradicts its oracle.
pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let request = AnomalyOptions {
        seeds: arguments.seeds,
        out: arguments.out.clone(),
        jobs: arguments.jobs,
    };
    let progress = stopped_by_ctrlc()?;
    let only = &arguments.only;
    let is_asked_for = |name: &&str| only.is_empty() || only.iter().any(|only| only == name);
    let mut results = Vec::new();
    for name in names().filter(is_asked_for) {
        match anomalies::execute(&format!("{FOLDER}{name}"), &request, &progress)? {
            Some(figures) => results.push(figures),
            None => return Ok(ErrorClass::Interrupted.into()),
        }
    }
    print(&match OutputFormat::json(arguments.json) {
        OutputFormat::Json => serde_json::to_string_pretty(&results)? + "\n",
        OutputFormat::Text(_) => table(&results),
    })?;
    let checked = results.iter().flat_map(|figures| &figures.oracles);
    let missed = checked
        .filter(|oracle| oracle.verdict != Verdict::Holds)
        .count();
    if missed == 0 {
        return Ok(ExitCode::SUCCESS);
    }
    let missed = counted(missed as u64, "expectations");
    tidemark_core::say!("tidemark: not met: {missed}");
    Ok(ErrorClass::Other.into())
}

/// Accepts the names of the built-in anomalies.
fn anomaly_names() -> clap::builder::PossibleValuesParser {
    names().collect::<Vec<_>>().into()
}
