//! `tidemark deploy` and `agent`.

use super::plan::PlanOverrides;
use super::plan_name::PlanName;
use super::run::code;
use crate::live::steered;
use anyhow::Context as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_proxy::tool::socket_address;
use tidemark_real::token::{AuthToken, VARIABLE};
use tidemark_runner::run::run;
use tidemark_runner::run::{DEFAULT_BACKEND, OutputFormat, RunOptions};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The file that lists the hosts; see experiments/deploy/hosts.toml.
    hosts: PathBuf,
    /// A plan file, or the name of a built-in plan.
    #[arg(default_value = "quickstart", value_parser = PlanName, hide_possible_values = true)]
    plan: String,
    #[command(flatten)]
    changes: PlanOverrides,
    /// Run this cell of a sweep.
    #[arg(long)]
    cell: Option<String>,
    /// Show the run in a browser, with buttons to break the cluster.
    #[arg(long)]
    live: bool,
    /// The port of the live view; by default 7300, or any free port if that is taken.
    #[arg(long, value_name = "PORT", requires = "live")]
    live_port: Option<u16>,
    /// Folder for results.
    #[arg(long, default_value = "results")]
    out: PathBuf,
    /// Print the figures as JSON.
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args)]
pub(super) struct AgentArguments {
    /// Address to listen on. Connections need TLS and the token in TIDEMARK_TOKEN.
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address)]
    listen: SocketAddr,
    /// Read the token from standard input, and end when that closes.
    #[arg(long)]
    attached: bool,
}

/// Runs a plan with its nodes on the hosts that the hosts file lists.
pub(super) fn execute(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let request = RunOptions {
        plan: arguments.plan,
        backends: vec![DEFAULT_BACKEND.to_owned()],
        seed: arguments.changes.seed,
        sets: arguments.changes.sets,
        out: arguments.out,
        cell: arguments.cell,
        history: None,
        jobs: None,
        shard: None,
        live: arguments.live,
        live_port: arguments.live_port,
        hosts: Some(arguments.hosts),
        format: OutputFormat::json(arguments.json),
    };
    run(&request, steered::run).map(code)
}

/// Runs the agent, which starts nodes on this host for a remote runner. An attached agent ends when its standard input closes.
pub(super) fn agent(arguments: &AgentArguments) -> anyhow::Result<ExitCode> {
    let token = if arguments.attached {
        AuthToken::of(
            &std::io::stdin()
                .lines()
                .next()
                .transpose()?
                .unwrap_or_default(),
        )
    } else {
        AuthToken::given()?.with_context(|| {
            format!("{VARIABLE} is not set, and an agent does not listen without a token")
        })
    };
    let closed = async {
        if !arguments.attached {
            std::future::pending::<()>().await;
        }
        // An error also means that the runner is gone.
        let _ = tokio::io::copy(&mut tokio::io::stdin(), &mut tokio::io::sink()).await;
    };
    tidemark_real::deploy::serve(arguments.listen, token.class(ErrorClass::Usage)?, closed)?;
    Ok(ExitCode::SUCCESS)
}
