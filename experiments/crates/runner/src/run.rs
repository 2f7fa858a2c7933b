//! `tidemark run`: the way from a plan to its summary.
//!
//! 1. `work` reads the plan, and decides whether it is a single run or a sweep.
//! 2. `single` or `whole_sweep` creates a folder for the results, and has a back-end carry out the runs.
//! 3. The folder computes the figures from the runs' histories, judges the goals, and writes the report.
//! 4. `output` prints the summary, and turns the verdict into the exit code.

mod observe;
mod options;
mod output;
mod progress;
mod shards;
mod single;
mod whole_sweep;
mod work;

pub use observe::{judge, observe};
pub use options::{DEFAULT_BACKEND, RunOptions};
pub use output::{OutputFormat, style, summarise_run};
pub use progress::stopped_by_ctrlc;
pub use shards::{merge, sharded};
pub use single::{LiveRunner, execute_and_summarise};
pub use whole_sweep::resume;

use anyhow::anyhow;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_core::event::Milestone;
use work::Work;

/// Runs a plan with all its cells and seeds, prints its summary, and returns how it ended. Fails if a goal is missed or not judged.
///
/// `live_runner` takes over a single run if the user asks for `--live` or for other hosts.
pub fn run(options: &RunOptions, live_runner: LiveRunner) -> anyhow::Result<Milestone> {
    if let Some(shard) = options.shard {
        return shards::run(options, shard);
    }
    match Work::of(options)? {
        Work::Single(run) => single::run(options, &run, live_runner),
        Work::Sweep(_) if options.needs_live_runner() => {
            let plan = &options.plan;
            let error = anyhow!(
                "{plan} is a sweep, but only a single run can be watched or deployed; choose one with --cell"
            );
            Err(error).class(ErrorClass::Usage)
        }
        Work::Sweep(sweep) => whole_sweep::run(options, &sweep),
    }
}

/// Combines how a run or a sweep ended with the result of reporting it.
fn combined_end(
    execution: anyhow::Result<Milestone>,
    report: anyhow::Result<()>,
) -> anyhow::Result<Milestone> {
    // An error of the run itself comes first, because it is likely to be the cause of any other.
    match execution? {
        // A user who stops a run does not want to hear that its goals could not be judged.
        Milestone::Interrupted => Ok(Milestone::Interrupted),
        milestone => report.map(|()| milestone),
    }
}
