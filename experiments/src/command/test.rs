//! `tidemark test`.

use anyhow::anyhow;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use tidemark_harness::backend::Progress;
use tidemark_runner::run::ctrlc;
use tidemark_runner::trial::{PROMISES, Promise, Trial};
use tidemark_stats::words::counted;
use tidemark_support::exit::{Class, Classed as _};

#[derive(clap::Args)]
#[command(after_help = after())]
pub(super) struct Arguments {
    /// The program to run as a node, such as ./node.py, with its arguments. `tidemark node new` creates a starter program.
    #[arg(required = true, value_name = "PROGRAM")]
    command: Vec<String>,
    /// More arguments for the program, after `--`.
    #[arg(last = true)]
    arguments: Vec<String>,
    /// Test this promise, in place of those that the program claims; may be repeated.
    #[arg(long = "promise", value_name = "PROMISE", value_parser = promise)]
    promises: Vec<String>,
    /// The seed of the load and of the network.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Where to run the nodes; by default in the simulator, if the program can run there.
    #[arg(long, value_parser = super::run::backends())]
    backend: Option<String>,
    /// Folder for results.
    #[arg(long, default_value = "results")]
    out: PathBuf,
}

pub(super) fn execute(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let progress = Arc::new(Progress::default());
    let stop = Arc::clone(&progress);
    ctrlc(move || stop.stop())?;
    let trial = Trial {
        command: [arguments.command, arguments.arguments].concat(),
        promises: arguments.promises,
        seed: arguments.seed,
        backend: arguments.backend,
        out: arguments.out,
    };
    match trial.run(&progress)? {
        (0, 0) => Ok(ExitCode::SUCCESS),
        (0, unknown) => Err(anyhow!(
            "not judged: {}",
            counted(unknown as u64, "results")
        ))
        .class(Class::Untold),
        (broken, _) => {
            Err(anyhow!("failed: {}", counted(broken as u64, "tests"))).class(Class::Missed)
        }
    }
}

fn promise(name: &str) -> Result<String, String> {
    Promise::named(name).map(|promise| promise.name.to_owned())
}

fn after() -> String {
    let promises = PROMISES.iter();
    let lines = promises.map(|it| format!("\n  {:16}  {}", it.name, it.about));
    format!(
        "Promises:{}\n\nA program claims promises in its answer to \"init\": {{\"type\": \"init_ok\", \"promises\": [\"converges\"]}}. If it claims none, it is tested for linearizability.",
        lines.collect::<String>()
    )
}
