//! The repetitions of a measurement, which may be only one. They share a budget and a table.

use super::running::{CheckedServers, InterimView};
use super::{MeasureOptions, Measurement, dry_run, metrics};
use crate::backends::monitored;
use crate::exit;
use crate::record::RunFolder;
use crate::run::{OutputFormat, execute_and_summarise, stopped_by_ctrlc, style};
use anyhow::{Context as _, anyhow};
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tidemark_console::bundle::is_dev_build;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::terminal::{escaped, print};
use tidemark_core::clock::Clock;
use tidemark_core::event::Milestone;
use tidemark_core::file;
use tidemark_harness::backend::Progress;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::oracle::RUNNING;
use tidemark_plan_language::Sweep;
use tidemark_real::client::MeasurementClient;
use tidemark_real::monitor::OverloadMonitor;
use tidemark_real::runtime;
use tidemark_report::findings::DEV_BUILD_WARNING;
use tidemark_report::replicas::{FEWEST_WRITES, HiddenLag, MeasuredServers, ProblemKind, Replica};
use tidemark_report::{claims, summary};
use tidemark_store_interface::{
    Address, BUDGET_MB, MeasurementName, MonitoredCluster, WriteBudget, WritePermissions,
};
use tidemark_verdict::{Incident, Verdict};
use tokio::runtime::Runtime;

/// A measurement of a running store, which may be repeated periodically. This holds the state that the repetitions share.
pub(super) struct RepeatedMeasurement<'a> {
    measurement: &'a Measurement,
    options: &'a MeasureOptions,
    /// If the measurement is repeated: the time from one start to the next. `None` if it runs only once.
    period: Option<Duration>,
    budget: Arc<WriteBudget>,
    table_mark: MeasurementName,
    /// The servers that the measurement last wrote to. They still hold the table with its test data.
    last: Option<CheckedServers>,
    /// The folders of the results so far, the oldest first.
    folders: VecDeque<PathBuf>,
    /// The figures, such as the share of stale reads, from the latest repetition that made probes (test writes and reads).
    figures: Option<Figures>,
    /// For each address, the largest number of servers that any repetition has found there. A load balancer has several.
    max_servers_at: BTreeMap<String, usize>,
    /// True if the measurement must not write again.
    is_halted: bool,
}

/// The folder for the results of one measurement, and the format in which they are printed.
#[derive(Clone, Copy)]
struct Output<'a> {
    folder: &'a Path,
    format: OutputFormat,
}

impl<'a> RepeatedMeasurement<'a> {
    pub(super) fn new(
        measurement: &'a Measurement,
        options: &'a MeasureOptions,
        period: Option<Duration>,
    ) -> Self {
        Self {
            measurement,
            options,
            period,
            budget: Arc::new(WriteBudget::of_megabytes(
                options.budget_mb.unwrap_or(BUDGET_MB),
            )),
            table_mark: MeasurementName::new(),
            last: None,
            folders: VecDeque::new(),
            figures: None,
            max_servers_at: BTreeMap::new(),
            is_halted: false,
        }
    }

    /// True if the measurement must not be repeated, because that could do harm, or lock an account whose password was refused.
    pub(super) fn is_over(&self) -> bool {
        self.is_halted || self.password_refusal().is_some()
    }

    /// Checks the servers, and prints what a measurement would do.
    pub(super) fn dry_run(&mut self, how: OutputFormat) -> anyhow::Result<()> {
        self.measurement.check(self.options)?;
        let runtime = runtime()?;
        let client = self.spawn_client()?;
        let shards = self.inspect(client.as_ref(), &runtime)?;
        print(&match how {
            OutputFormat::Text(_) => dry_run::text(self.measurement, &shards, &self.budget),
            OutputFormat::Json => dry_run::json(self.measurement, &shards),
        })
    }

    /// Checks the servers, and then measures them once. Measures nothing if the caller's `outer` reports a stop request during the checks.
    pub(super) fn measure(
        &mut self,
        outer: &Progress,
        out: &Path,
        how: OutputFormat,
    ) -> anyhow::Result<Milestone> {
        let begun = Clock::start();
        let goals = self.measurement.check(self.options)?;
        let runtime = runtime()?;
        let client = self.spawn_client()?;
        let shards = self
            .inspect(client.as_ref(), &runtime)
            .or_else(|error| self.publish_failure(error))?;
        let survey = shards[0].survey();
        let places: Vec<_> = (0..survey.servers.len())
            .map(|index| survey.name(index))
            .collect();
        let plan = self.measurement.plan(&places, shards.len())?;
        let mut servers = MeasuredServers {
            goals,
            replicas: self.missing_replicas(&shards),
            ..self.initial_report(&shards)
        };
        // Anything that can fail on this machine should fail before the first write.
        fs::create_dir_all(out)
            .with_context(|| out.display().to_string())
            .class(ErrorClass::File)?;
        let progress = stopped_by_ctrlc()?;
        let patience = self.options.patience();
        if outer.is_stopped() {
            return Ok(Milestone::Interrupted);
        }
        let running = CheckedServers {
            runtime,
            shards,
            progress,
            patience,
        };
        let ended = if !self.options.may_write {
            self.watch(&running, begun, &plan.plan.question, &mut servers, out, how)
        } else {
            self.probe(
                running,
                begun,
                plan,
                client,
                &mut servers,
                Output {
                    folder: out,
                    format: how,
                },
            )
        };
        if how == OutputFormat::Json {
            for line in &servers.failures() {
                warn(line);
            }
        }
        self.prune();
        match (self.password_refusal(), ended) {
            (Some(refusal), Err(error)) => {
                Err(anyhow!("{error:#}; {refusal}")).class(ErrorClass::Cluster)
            }
            (Some(refusal), Ok(_)) => Err(anyhow!(refusal)).class(ErrorClass::Cluster),
            (None, Err(error)) if ErrorClass::of(&error) == ErrorClass::Untold => {
                refuse_foreign_replicas(&servers).and(Err(error))
            }
            (None, ended) => ended,
        }
    }

    /// Ends a series of measurements, and removes the table with their test data from the store.
    pub(super) fn end(mut self) -> anyhow::Result<()> {
        let Some(last) = self.last.take() else {
            return Ok(());
        };
        let cleaned = last.clean().class(ErrorClass::Cluster);
        for note in last.take_notes() {
            warn(&note);
        }
        cleaned
    }

    /// Measures the store once without writing to it, by following the writes of the user's application. Prints the result.
    fn watch(
        &mut self,
        running: &CheckedServers,
        begun: Clock,
        question: &str,
        servers: &mut MeasuredServers,
        out: &Path,
        how: OutputFormat,
    ) -> anyhow::Result<Milestone> {
        let Measurement { length, rate, .. } = self.measurement;
        warn(&format!("following the application's writes for {length}"));
        let monitor = OverloadMonitor::start(false, || true);
        let ended = running.watch(length.0, *rate, servers, &mut self.interim(begun));
        let overload = monitor.overload().map(Incident::Overload);
        let cut_short = (ended != Milestone::Ended).then_some(Incident::CutShort);
        let mut verdict = Verdict::new(cut_short.into_iter().chain(overload));
        claims::of_measurement(&mut verdict, None, servers);
        self.publish(None, Some(servers))?;
        let replay = self.measurement.replay(self.options);
        let folder = RunFolder::of_lag(out, question, (&verdict, servers), &replay)
            .class(ErrorClass::File)?;
        self.folders.push_back(folder.path().to_owned());
        let path = folder.path().display().to_string();
        print(&match how {
            OutputFormat::Json => exit::json(&json!({ "servers": servers }), &verdict)?,
            OutputFormat::Text(_) => {
                let overview = summary::MeasurementOverview {
                    question,
                    servers: Some(servers),
                    probes: None,
                    verdict: &verdict,
                    appendix: "",
                    folder: &path,
                    replay: &replay,
                };
                summary::measured(overview, style())
            }
        })?;
        match ended {
            Milestone::Interrupted => Ok(ended),
            _ => exit::of(&verdict).map(|()| ended),
        }
    }

    /// Makes one repetition that writes heartbeats and probes, as an ordinary run, and prints its result.
    fn probe(
        &mut self,
        running: CheckedServers,
        begun: Clock,
        sweep: Sweep,
        client: Option<MeasurementClient>,
        servers: &mut MeasuredServers,
        output: Output<'_>,
    ) -> anyhow::Result<Milestone> {
        if self.folders.is_empty() {
            self.announce(&running.shards);
        }
        if let Err(error) = running.prepare().class(ErrorClass::Cluster) {
            self.is_halted = running.halt().is_some();
            // The table belongs to the previous repetition, so this one must not remove it.
            if self.last.is_some() && !self.is_halted {
                running.hand_over();
            }
            return self.publish_failure(error);
        }
        if let Some(previous) = self.last.take() {
            previous.hand_over();
        }
        let replay = self.measurement.replay(self.options);
        let (folder, record) = RunFolder::create(
            output.folder,
            &sweep.name,
            RUNNING,
            &sweep.plan,
            sweep.oracles,
            replay,
        )
        .class(ErrorClass::File)?;
        let mut cleaned = Ok(());
        let ended = execute_and_summarise(
            &mut |run, folder, _| {
                let ended;
                let mut interim = self.interim(begun);
                (ended, cleaned) = monitored(run, folder, || {
                    running.probe(run, folder, self.period.is_some(), servers, &mut interim)
                })?;
                if let Some(client) = &client
                    && matches!(running.runtime.block_on(client.clean_again()), Some(Ok(())))
                {
                    cleaned = Ok(());
                }
                folder.write_notes(client.as_ref().and_then(MeasurementClient::note).as_slice())?;
                client.as_ref().map_or(Ok(()), MeasurementClient::check)?;
                Ok(ended.into())
            },
            &folder,
            &record,
            output.folder,
            output.format,
        );
        let halt = running.halt();
        self.folders.push_back(folder.path().to_owned());
        self.is_halted = halt.is_some();
        self.last = Some(running);
        let figures = folder.figures().ok();
        self.publish(figures.as_ref(), figures.is_some().then_some(servers))?;
        self.figures = figures;
        let ended = halt.map_or(ended, |why| {
            Err(anyhow!("the measurement stopped early: {why}")).class(ErrorClass::Cluster)
        });
        match (cleaned, ended) {
            (Ok(()), ended) => ended,
            (Err(cleanup_error), Ok(_)) => Err(cleanup_error).class(ErrorClass::Cluster),
            (Err(cleanup_error), Err(error)) => {
                Err(anyhow!("{error:#}; {cleanup_error:#}")).class(ErrorClass::Cluster)
            }
        }
    }

    /// Tells the user what the measurement is about to write.
    fn announce(&self, shards: &[Arc<dyn MonitoredCluster>]) {
        for (index, shard) in shards.iter().enumerate() {
            warn(&dry_run::intent(self.measurement, index, &**shard, "will"));
            for note in &shard.survey().notes {
                warn(note);
            }
        }
        warn(&dry_run::cost(self.measurement, shards.len(), &self.budget));
    }

    /// Says which server has refused the password, if one has.
    fn password_refusal(&self) -> Option<String> {
        let (place, why) = self.measurement.servers.iter().find_map(Address::denial)?;
        Some(format!(
            "{place} refused the password, which was not tried again: {why}"
        ))
    }

    /// Returns a callback that publishes the replicas' lag while a measurement is still running. It publishes at the interval at which the
    /// measurement repeats, but at least once a minute.
    fn interim(&self, begun: Clock) -> impl FnMut(InterimView<'_>) {
        let period = self
            .period
            .unwrap_or(Duration::MAX)
            .clamp(MIN_INTERIM_PERIOD, MAX_INTERIM_PERIOD);
        let mut due = period;
        move |view| {
            let now = begun.elapsed();
            if now < due {
                return;
            }
            let servers = view.servers((period / 2).max(MIN_INTERIM_PERIOD));
            let has_enough = |replica: &Replica| {
                replica.unjudged + replica.lag.as_ref().map_or(0, |lag| lag.writes) >= FEWEST_WRITES
            };
            if view.is_load_over
                || servers
                    .as_ref()
                    .is_none_or(|servers| servers.replicas.iter().any(has_enough))
            {
                due = now + period;
                // The figures of the last probes stay until the next ones are due.
                let keeps_figures = !view.is_load_over && servers.is_some();
                let figures = if keeps_figures {
                    self.figures.as_ref()
                } else {
                    None
                };
                // If publishing keeps failing, the attempt at the end of the repetition reports the error.
                let _ = self.publish(figures, servers.as_ref());
            }
        }
    }

    /// Finds the addresses at which fewer servers answer now than in an earlier repetition of the measurement, and returns an "unreachable"
    /// replica for each, for the report. A load balancer hides servers that have died, so their loss would otherwise go unnoticed.
    fn missing_replicas(&mut self, shards: &[Arc<dyn MonitoredCluster>]) -> Vec<Replica> {
        let mut missing = Vec::new();
        for survey in shards.iter().map(|shard| shard.survey()) {
            for (index, server) in survey.servers.iter().enumerate().skip(1) {
                let max_servers = self.max_servers_at.entry(survey.name(index)).or_default();
                *max_servers = server.behind.len().max(*max_servers);
                let name = server.unknown_name();
                if server.behind.len() < *max_servers && !survey.down.contains(&name) {
                    let words = "has stopped answering; if it was removed on purpose, start the measurement again";
                    missing.push(Replica::unreachable(&name, words));
                }
            }
        }
        missing
    }

    /// Publishes that the store could not be measured, and returns `error`.
    fn publish_failure<T>(&mut self, error: anyhow::Error) -> anyhow::Result<T> {
        self.figures = None;
        self.publish(None, None).and(Err(error))
    }

    /// Replaces the file of metrics, if the user asked for one.
    fn publish(
        &self,
        figures: Option<&Figures>,
        servers: Option<&MeasuredServers>,
    ) -> anyhow::Result<()> {
        let Some(file) = &self.measurement.metrics else {
            return Ok(());
        };
        let text = metrics::text(&self.measurement.servers[0].to_string(), figures, servers);
        file::save(file, text.as_bytes()).class(ErrorClass::File)
    }

    /// Deletes the oldest result folders, so that only as many remain as `--keep` allows. Without that option, no folder is deleted, and
    /// the older ones are only dropped from the list in memory.
    fn prune(&mut self) {
        let kept = self.options.keep.map_or(1, usize::from);
        for folder in self
            .folders
            .drain(..self.folders.len().saturating_sub(kept))
        {
            if self.options.keep.is_some()
                && let Err(error) = fs::remove_dir_all(&folder)
            {
                warn(&format!(
                    "{} could not be removed: {error}",
                    folder.display()
                ));
            }
        }
    }

    /// Starts the program that `--client` names; `None` without that option.
    fn spawn_client(&self) -> anyhow::Result<Option<MeasurementClient>> {
        let command = self.options.client.as_ref();
        command
            .map(|command| MeasurementClient::spawn(command, &self.measurement.servers))
            .transpose()
    }

    /// Checks that the servers can be measured, and that another repetition of the measurement stays within the limit on writes. Returns
    /// the store's shards.
    fn inspect(
        &mut self,
        client: Option<&MeasurementClient>,
        runtime: &Runtime,
    ) -> anyhow::Result<Vec<Arc<dyn MonitoredCluster>>> {
        let measurement = self.measurement;
        let options = self.options;
        let first = &measurement.servers[0];
        let plan = measurement.plan(&[first.place()], 1)?.plan;
        let writes = if options.may_write {
            measurement.writes(1)
        } else {
            0
        };
        if let Some(why) = self.budget.lack(writes) {
            self.is_halted = true;
            return Err(anyhow!("the measurement was not begun: {why}")).class(ErrorClass::Cluster);
        }
        let setup = WritePermissions {
            mark: if self.folders.is_empty() {
                self.table_mark
            } else {
                MeasurementName::new()
            },
            table_mark: self.table_mark,
            poll_every: measurement.poll_every(options),
            writes,
            budget: Arc::clone(&self.budget),
            is_forced: options.force,
            expiry: plan.duration.0 + plan.settle.0 + options.patience().at_most + EXPIRY_MARGIN,
            schema: options.schema.clone(),
            table: options.table.clone(),
            down: Vec::new(),
        };
        let servers = measurement.servers.clone();
        let shards = match client {
            Some(client) => runtime
                .block_on(client.inspect(servers, &setup))
                .map(|shard| vec![shard]),
            None => runtime.block_on((first.dialect().inspect)(servers, setup)),
        };
        let shards = shards.class(ErrorClass::Cluster)?;
        let is_alone = |shard: &Arc<dyn MonitoredCluster>| {
            shard.survey().servers.len() + shard.survey().down.len() == 1
        };
        if !options.may_write && shards.iter().all(is_alone) {
            return Err(anyhow!(
                "there is no replica to follow; list it after {first}, or measure this server alone with --write"
            ))
            .class(ErrorClass::Usage);
        }
        Ok(shards)
    }

    /// The report on the servers, with only what is known before the measurement: its settings and notes.
    fn initial_report(&self, shards: &[Arc<dyn MonitoredCluster>]) -> MeasuredServers {
        let first = shards[0].survey();
        let surveys = || shards.iter().map(|shard| shard.survey());
        let alone = surveys().filter(|survey| survey.servers.len() == 1);
        let alone = alone.map(|survey| {
            format!(
                "No replica of {} was measured, so it was read itself.",
                survey.name(0)
            )
        });
        let sharded = (shards.len() > 1 && !first.is_read_only).then(|| {
            format!("The lag covers all {} shards. Stale reads, latency and their goals cover only that of {}.", shards.len(), first.name(0))
        });
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        let limit_ms = |hidden: &HiddenLag| hidden.at_most_ms.unwrap_or(f64::INFINITY);
        MeasuredServers {
            hidden_lag: surveys()
                .flat_map(dry_run::hidden_lags)
                .max_by(|left, right| limit_ms(left).total_cmp(&limit_ms(right))),
            own_figure: first.own_figure.map(|figure| figure.name.to_owned()),
            ages_ms: if first.is_read_only {
                0.0
            } else {
                ms(self.measurement.ages.0)
            },
            length_s: self.measurement.length.0.as_secs_f64(),
            poll_ms: self.measurement.poll_every(self.options).map(ms),
            notes: surveys()
                .flat_map(|survey| survey.notes.clone())
                .chain(alone)
                .chain(sharded)
                .chain(is_dev_build().then(|| DEV_BUILD_WARNING.to_owned()))
                .collect(),
            ..MeasuredServers::default()
        }
    }
}

/// Fails if a replica gets its writes from a primary other than the one that is measured. Measuring for longer would not help with that.
fn refuse_foreign_replicas(servers: &MeasuredServers) -> anyhow::Result<()> {
    let foreign = servers
        .troubles()
        .find(|(kind, _)| *kind == ProblemKind::Foreign);
    foreign.map_or(Ok(()), |(_, words)| {
        Err(anyhow!(words)).class(ErrorClass::Cluster)
    })
}

/// Prints a line to standard error, and ignores any failure to do so.
pub(super) fn warn(line: &str) {
    // The terminal may be gone.
    let _ = writeln!(std::io::stderr(), "tidemark: {}", escaped(line));
}

const MIN_INTERIM_PERIOD: Duration = Duration::from_secs(1);
const MAX_INTERIM_PERIOD: Duration = Duration::from_secs(60);
/// The margin that is added to the longest possible duration of a measurement to get the expiry time of its keys. Keys that cannot
/// be removed outlive the measurement by this much.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);
