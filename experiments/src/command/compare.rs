//! `tidemark compare`.

use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_plan::MetricName;
use tidemark_report::style::ColourMode;
use tidemark_report::summary;
use tidemark_results::compare::{Comparison, RegressionLimit};
use tidemark_results::exit;
use tidemark_runner::run::style;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::terminal::{escaped, print};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folders of runs or sweeps; each is compared with the first.
    #[arg(required = true, num_args = 2.., value_name = "RESULT")]
    results: Vec<PathBuf>,
    /// The figures to compare, in place of the ones that the first result reports, like `--report stale,siblings_at_end_mean`.
    /// `tidemark list` has all of them.
    #[arg(long, value_name = "FIGURE", value_delimiter = ',')]
    report: Vec<MetricName>,
    /// Exit with code 9 if a figure changes by more than this, like `--fail-on 'stale > +1pt'`; may be repeated.
    #[arg(long, value_name = "LIMIT")]
    fail_on: Vec<RegressionLimit>,
    /// Print the comparison as JSON.
    #[arg(long)]
    json: bool,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    for warning in arguments
        .fail_on
        .iter()
        .filter_map(RegressionLimit::warning)
    {
        eprintln!("tidemark: {}", escaped(&warning));
    }
    let compared =
        Comparison::with_verdict(&arguments.results, &arguments.report, &arguments.fail_on);
    let (comparison, verdict) = compared.class(ErrorClass::File)?;
    if arguments.json {
        print(&exit::json(&comparison, &verdict)?)?;
    } else {
        let incidents = summary::incidents(&verdict, style()).into_iter();
        let mut text: String = incidents.map(|line| line + "\n").collect();
        text += &summary::plans(&comparison.plans);
        if comparison.is_identical {
            text += "All figures are exactly the same.\n";
        }
        for cell in &comparison.cells {
            text += &summary::comparison(cell, style());
        }
        print(&text)?;
    }
    // The claims go to standard error, so that standard output stays valid JSON.
    eprint!(
        "{}",
        escaped(&summary::claims(&verdict, |_| true, ColourMode::Plain))
    );
    exit::of(&verdict).map(|()| ExitCode::SUCCESS)
}
