//! `tidemark compare`.

use anyhow::anyhow;
use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_metrics::oracle::Verdict;
use tidemark_plan::plan::Figure;
use tidemark_report::summary;
use tidemark_results::compare::{Comparison, Limit, Limited};
use tidemark_runner::run::style;
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::terminal::print;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folders of runs or sweeps; each is compared with the first.
    #[arg(required = true, num_args = 2.., value_name = "RESULT")]
    results: Vec<PathBuf>,
    /// The figures to compare, in place of the ones that the first result reports, like `--report stale,siblings_at_end_mean`.
    /// `tidemark list` has all of them.
    #[arg(long, value_name = "FIGURE", value_delimiter = ',')]
    report: Vec<Figure>,
    /// Exit with code 9 if a figure changes by more than this, like `--fail-on 'stale > +1pt'`; may be repeated.
    #[arg(long, value_name = "LIMIT")]
    fail_on: Vec<Limit>,
    /// Print the comparison as JSON.
    #[arg(long)]
    json: bool,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let comparison = Comparison::of(&arguments.results, &arguments.report, &arguments.fail_on)
        .class(Class::File)?;
    let limits = arguments.fail_on.iter();
    let limited: Vec<_> = limits.flat_map(|limit| limit.check(&comparison)).collect();
    if arguments.json {
        print(&(serde_json::to_string_pretty(&comparison)? + "\n"))?;
    } else {
        let cells = comparison.cells.iter();
        let mut text = summary::plans(&comparison.plans);
        if comparison.is_identical {
            text += "All figures are exactly the same.\n";
        }
        text.extend(cells.map(|cell| summary::comparison(cell, style())));
        print(&text)?;
    }
    // On standard error, so that standard output stays JSON.
    for limited in &limited {
        eprintln!("{limited}");
    }
    judged(&limited)?;
    Ok(ExitCode::SUCCESS)
}

/// Fails if a limit is broken or could not be judged.
fn judged(limited: &[Limited<'_>]) -> anyhow::Result<()> {
    let of = |verdict| limited.iter().filter(|one| one.verdict == verdict).count();
    let (broken, untold, all) = (of(Verdict::Fails), of(Verdict::Unknown), limited.len());
    if broken > 0 {
        return Err(anyhow!("{broken} of {all} limits broken")).class(Class::Missed);
    }
    if untold > 0 {
        return Err(anyhow!("{untold} of {all} limits could not be judged")).class(Class::Untold);
    }
    Ok(())
}
