//! `tidemark fuzz`.

use super::exit::{Class, Classed as _};
use super::plan_name::PlanName;
use crate::backend::Progress;
use crate::fuzz::{Found, Request, hunt};
use crate::run::{ctrlc, print, style};
use anyhow::anyhow;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use tidemark_observer::report::words::counted;
use tidemark_proto::span::Span;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Fuzz this plan: use random seeds and replace its faults with random ones. By default, each plan is generated at random.
    #[arg(long, value_parser = PlanName, hide_possible_values = true)]
    plan: Option<String>,
    /// Generate only plans with a replicated log (raft or harpoon). By default, one plan in five has one.
    #[arg(long, conflicts_with = "plan")]
    logs: bool,
    /// Number of seeds to try; by default 1,000, or as many as fit into `--time`.
    #[arg(long)]
    seeds: Option<u64>,
    /// The first seed; by default, the search continues where the last one ended.
    #[arg(long, value_parser = clap::value_parser!(u64).range(..=LAST))]
    from: Option<u64>,
    /// Number of plans to run at a time; by default one per core.
    #[arg(long)]
    jobs: Option<NonZeroUsize>,
    /// Stop after this time, like `10m`.
    #[arg(long)]
    time: Option<Span>,
    /// Folder for results.
    #[arg(long, default_value = "results")]
    out: PathBuf,
}

/// Fails if a promise is broken.
pub(super) fn execute(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let progress = Arc::new(Progress::default());
    let stop = Arc::clone(&progress);
    ctrlc(move || stop.stop())?;
    // A panic in a run is reported with its plan. Only the search's own threads have no name.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if std::thread::current().name().is_some() {
            report(panic);
        }
    }));
    let seeds = match arguments.time {
        Some(_) => u64::MAX,
        None => SEEDS,
    };
    let request = Request {
        plan: arguments.plan,
        logs: arguments.logs,
        seeds: arguments.seeds.unwrap_or(seeds),
        from: arguments.from,
        jobs: arguments.jobs,
        time: arguments.time.map(|Span(time)| time),
        out: arguments.out,
        plant: |_| {},
    };
    let (corpus, found) = hunt(&request, &progress)?;
    let texts: String = found.iter().map(Found::text).collect();
    print(&(corpus.text(style()) + &texts))?;
    if progress.is_stopped() {
        return Ok(Class::Interrupted.into());
    }
    if found.is_empty() {
        print("\nNo promise was broken.\n")?;
        return Ok(ExitCode::SUCCESS);
    }
    let found = counted(found.len() as u64, "plans");
    Err(anyhow!("broken promises in {found}")).class(Class::Missed)
}

const SEEDS: u64 = 1_000;
/// Plans are written as TOML, whose numbers are signed.
const LAST: u64 = i64::MAX as u64;
