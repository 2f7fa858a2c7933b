//! `tidemark observe`.

use super::figure_list::FigureList;
use crate::live::interactive::node_selector::{newest, option};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::program::program;
use tidemark_console::terminal::print;
use tidemark_core::event::Milestone;
use tidemark_plan_language::Goal;
use tidemark_report::overview::RunOverview;
use tidemark_report::summary::{RunQuestion, Verbosity};
use tidemark_runner::name::shortened;
use tidemark_runner::record::{ClusterRecord, RunFolder, choose_result, setup_of_run};
use tidemark_runner::run::{OutputFormat, judge, observe, style};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folder of a run or of a sweep; by default the running cluster's, or else the newest result's.
    run: Option<PathBuf>,
    /// Judge a sweep by this goal instead of its own, like `--goal 'stale <= 1%'`; may be repeated. Its files stay as they are.
    #[arg(long = "goal", value_name = "GOAL")]
    goals: Vec<Goal>,
    /// Compare a sweep's cells on these figures instead of its own, like `--report 't-staleness p50'`. Its files stay as they are.
    #[arg(long, value_name = "FIGURE")]
    report: Vec<FigureList>,
    /// Also print the whole set-up, every row, further figures, and the evidence for each goal.
    #[arg(long)]
    verbose: bool,
    /// Print the figures as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    code: super::run_code::RunCode,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    arguments.code.apply();
    let run = arguments.run.as_deref().map(choose_result);
    let run = run.unwrap_or_else(|| newest(Path::new("results")));
    let format = OutputFormat::json_or(arguments.json, Verbosity::of_flag(arguments.verbose));
    let Arguments { goals, report, .. } = arguments;
    match results_folder_if_running(&run) {
        _ if !goals.is_empty() || !report.is_empty() => {
            judge(&run, goals, &FigureList::joined(report), format)?
        }
        Some(out) => print_figures_so_far(&run, &out, format)?,
        None => observe(&run, format)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// If `run` is the folder of a cluster that is still running, returns the results folder that holds the cluster's record.
fn results_folder_if_running(run: &Path) -> Option<PathBuf> {
    let run = run.canonicalize().ok()?;
    let is_this_run = |record: ClusterRecord| record.folder.file_name() == run.file_name();
    let mut ancestors = run.ancestors().skip(1);
    let out = ancestors.find(|out| ClusterRecord::read(out).is_ok_and(is_this_run))?;
    Some(out.to_owned())
}

/// Prints the figures so far of a running cluster. Writes nothing, since the cluster writes its folder when it ends.
fn print_figures_so_far(run: &Path, out: &Path, format: OutputFormat) -> anyhow::Result<()> {
    let (folder, record) = RunFolder::open(run).class(ErrorClass::File)?;
    let mut figures = folder.observe(&record).class(ErrorClass::File)?.figures;
    let OutputFormat::Text(verbosity) = format else {
        return print(&(serde_json::to_string_pretty(&figures)? + "\n"));
    };
    // Without an end, the summary would say that the run broke off.
    figures.run.ended = Some(Milestone::Ended);
    let verdict = tidemark_report::claims::of_figures(&figures);
    let overview = RunOverview {
        question: &record.plan.question,
        setup: &setup_of_run(&record, &figures),
        figures: &figures,
        doubts: &tidemark_report::doubts::of_figures(&figures, ""),
        verdict: &verdict,
        notes: &[],
        manifest: &record.manifest,
    };
    let text = overview
        .outline(RunQuestion {
            report: &record.report,
            histograms: "",
            has_report: false,
            verbosity,
        })
        .text(style());
    print(&format!(
        "The cluster is still running. These are its figures so far; `{} cluster down{}` ends it and writes the report.\n\n{}\n",
        program(),
        option(out),
        shortened(text.trim_end())
    ))
}
