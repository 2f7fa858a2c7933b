//! `tidemark compare`.

use super::figure_list::FigureList;
use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::terminal::{escaped, print};
use tidemark_metrics::sweep::doubt::WithDoubts;
use tidemark_report::style::ColourMode;
use tidemark_report::summary::{self, Verbosity};
use tidemark_runner::compare::{JudgedComparison, RegressionLimit};
use tidemark_runner::exit;
use tidemark_runner::record::choose_result;
use tidemark_runner::run::style;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folders of runs or sweeps; each is compared with the first.
    #[arg(required = true, num_args = 2.., value_name = "RESULT")]
    results: Vec<PathBuf>,
    /// The figures to compare, in place of the ones that the first result reports, like `--report stale,siblings_at_end_mean`.
    /// `tidemark list figures` has all of them.
    #[arg(long, value_name = "FIGURE")]
    report: Vec<FigureList>,
    /// Exit with code 9 if a figure changes by more than this, like `--fail-on 'stale > +1pt'`; may be repeated.
    #[arg(long, value_name = "LIMIT")]
    fail_on: Vec<RegressionLimit>,
    /// Also print every row, the whole set-ups, and the evidence for each limit.
    #[arg(long)]
    verbose: bool,
    /// Print the comparison as JSON.
    #[arg(long)]
    json: bool,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let results = arguments.results.iter().map(|path| choose_result(path));
    let results: Vec<_> = results.collect();
    let report = FigureList::joined(&arguments.report);
    let judged = JudgedComparison::of(&results, &report, &arguments.fail_on);
    let judged = judged.class(ErrorClass::File)?;
    if arguments.json {
        let result = WithDoubts::new(&judged.comparison, &judged.doubts);
        print(&exit::json(&result, &judged.verdict)?)?;
        // The claims go to standard error, so that standard output stays valid JSON.
        let claims = summary::claims(&judged.verdict, |_| true, ColourMode::Plain);
        tidemark_core::say!("{}", escaped(claims.trim_end()));
    } else {
        print(&judged.text(Verbosity::of_flag(arguments.verbose), style()))?;
    }
    exit::of(&judged.verdict).map(|()| ExitCode::SUCCESS)
}
