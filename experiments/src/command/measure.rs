//! `tidemark measure`.

use anyhow::anyhow;
use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use tidemark_harness::backend::Progress;
use tidemark_plan::plan::Goal;
use tidemark_proto::event::Milestone;
use tidemark_proto::span::Span;
use tidemark_runner::measure::Measuring;
use tidemark_runner::run::{Say, ctrlc};
use tidemark_store::store::{Address, CONNECTIONS, Encryption};
use tidemark_support::exit::{Class, Classed as _};

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub(super) struct Arguments {
    /// The servers: first the one that takes writes, then those to read from, like redis://127.0.0.1:6379.
    #[arg(required = true, value_name = "URL")]
    servers: Vec<String>,
    /// How long to measure.
    #[arg(long = "for", value_name = "TIME", default_value = "20s")]
    length: Span,
    /// Probes per second. A probe writes a key, waits, and reads it from another server.
    #[arg(long, default_value_t = 100.0)]
    rate: f64,
    /// The longest wait between a write and its read.
    #[arg(long, value_name = "TIME", default_value = "100ms")]
    ages: Span,
    /// The most connections to hold to each server of Redis, Postgres or MySQL.
    #[arg(long, value_name = "N", default_value_t = CONNECTIONS)]
    connections: NonZeroU16,
    /// What you require of a figure, like `--goal 'fresh at 50ms >= 99%'`; may be repeated.
    #[arg(long = "goal", value_name = "GOAL")]
    goals: Vec<Goal>,
    /// Repeat the measurement at this interval, like 10m, until Ctrl-C.
    #[arg(long, value_name = "TIME")]
    every: Option<Span>,
    /// Write the latest figures to this file in the format of OpenMetrics, for example for Prometheus.
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
    #[command(flatten)]
    encryption: Encryption,
    /// Folder for results.
    #[arg(long, default_value = "results")]
    out: PathBuf,
    /// Print the figures as JSON.
    #[arg(long)]
    json: bool,
}

pub(super) fn execute(arguments: Arguments) -> anyhow::Result<ExitCode> {
    // Parsed here, because errors of the command line would repeat the password.
    let servers = (1..).zip(&arguments.servers).map(|(number, server)| {
        let address = server.parse::<Address>();
        let address = address.map_err(|error| anyhow!("server {number}: {error}"))?;
        Ok(address.limited(arguments.connections))
    });
    let servers = servers
        .collect::<anyhow::Result<Vec<_>>>()
        .class(Class::Usage)?;
    let mut places = BTreeSet::new();
    if let Some(twice) = servers.iter().find(|server| !places.insert(server.place())) {
        let twice = anyhow!("{twice} is listed twice; list the primary first, then its replicas");
        return Err(twice).class(Class::Usage);
    }
    let mut encryption = arguments.encryption;
    encryption.tls |= servers.iter().any(Address::wants_tls);
    let servers = match encryption.is_on() {
        true => {
            let tls = encryption.load()?;
            let servers = servers.into_iter();
            servers.map(|it| it.encrypted(tls.clone())).collect()
        }
        false => servers,
    };
    let measuring = Measuring {
        servers,
        encryption,
        length: arguments.length,
        rate: arguments.rate,
        ages: arguments.ages,
        goals: arguments.goals,
        metrics: arguments.metrics,
    };
    let (out, how) = (&arguments.out, Say::json(arguments.json));
    let ended = match arguments.every {
        None => measuring.run(out, how)?,
        Some(every) => {
            let progress = Arc::new(Progress::default());
            let stop = Arc::clone(&progress);
            ctrlc(move || stop.stop())?;
            measuring.repeat(every, &progress, out, how)?
        }
    };
    Ok(match ended {
        Milestone::Interrupted => Class::Interrupted.into(),
        _ => ExitCode::SUCCESS,
    })
}

const HELP: &str =
    "It checks every server first. Then it writes keys that begin with tidemark- (in SQL databases, to a table of its own), and removes them at the end.
If more than 1% of reads or writes fail, it ends with exit code 10.
A password is taken from the URL, like redis://:password@host, or from REDISCLI_AUTH, ETCDCTL_PASSWORD, PGPASSWORD or MYSQL_PWD.";
