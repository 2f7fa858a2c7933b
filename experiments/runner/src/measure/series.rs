//! The repetitions of a measurement, which may be only one. They share a budget and a table.

use super::running::{CheckedServers, InterimView};
use super::{MeasureOptions, Measurement, dry_run, metrics};
use crate::backends::monitored;
use crate::run::{OutputFormat, run_one, stopped_by_ctrlc, style};
use anyhow::{Context as _, anyhow};
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::Milestone;
use tidemark_harness::backend::Progress;
use tidemark_metrics::figures::Figures;
use tidemark_metrics::oracle::RUNNING;
use tidemark_plan::Sweep;
use tidemark_real::client::MeasurementClient;
use tidemark_real::monitor::OverloadMonitor;
use tidemark_real::runtime;
use tidemark_report::replicas::{FEWEST_WRITES, MeasuredServers, ProblemKind, Replica};
use tidemark_report::{claims, summary};
use tidemark_results::exit;
use tidemark_results::record::RunFolder;
use tidemark_store::{
    Address, BUDGET_MB, MeasurementName, MonitoredCluster, WriteBudget, WritePermissions,
};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::terminal::{escaped, print};
use tidemark_verdict::{Incident, Verdict};
use tokio::runtime::Runtime;

pub(super) struct RepeatedMeasurement<'a> {
    measuring: &'a Measurement,
    options: &'a MeasureOptions,
    /// The time between two beginnings, if there is more than one.
    period: Option<Duration>,
    budget: Arc<WriteBudget>,
    table_mark: MeasurementName,
    /// The last repetition that has written. Its table is still there.
    last: Option<CheckedServers>,
    /// The results so far, the oldest first.
    folders: VecDeque<PathBuf>,
    /// The figures of the last probes.
    figures: Option<Figures>,
    /// The most servers that have answered at each address.
    most_behind: BTreeMap<String, usize>,
    /// Whether it must not write again.
    is_halted: bool,
}

impl<'a> RepeatedMeasurement<'a> {
    pub(super) fn new(
        measuring: &'a Measurement,
        options: &'a MeasureOptions,
        period: Option<Duration>,
    ) -> Self {
        Self {
            measuring,
            options,
            period,
            budget: Arc::new(WriteBudget::of_megabytes(
                options.budget_mb.unwrap_or(BUDGET_MB),
            )),
            table_mark: MeasurementName::new(),
            last: None,
            folders: VecDeque::new(),
            figures: None,
            most_behind: BTreeMap::new(),
            is_halted: false,
        }
    }

    /// Whether a later repetition could do harm, or lock an account.
    pub(super) fn is_over(&self) -> bool {
        self.is_halted || self.denied().is_some()
    }

    /// Checks the servers, and prints what a measurement would do.
    pub(super) fn dry_run(&mut self, how: OutputFormat) -> anyhow::Result<()> {
        self.measuring.check(self.options)?;
        let (runtime, client) = (runtime()?, self.client()?);
        let shards = self.inspect(client.as_ref(), &runtime)?;
        print(&match how {
            OutputFormat::Text => dry_run::text(self.measuring, &shards, &self.budget),
            OutputFormat::Json => dry_run::json(self.measuring, &shards),
        })
    }

    /// Measures once, unless `outer` is stopped during the checks.
    pub(super) fn measure(
        &mut self,
        outer: &Progress,
        out: &Path,
        how: OutputFormat,
    ) -> anyhow::Result<Milestone> {
        let (begun, goals) = (Clock::start(), self.measuring.check(self.options)?);
        let (runtime, client) = (runtime()?, self.client()?);
        let shards = self
            .inspect(client.as_ref(), &runtime)
            .or_else(|error| self.down(error))?;
        let survey = shards[0].survey();
        let places: Vec<_> = (0..survey.servers.len())
            .map(|it| survey.name(it))
            .collect();
        let plan = self.measuring.plan(&places, shards.len())?;
        let mut servers = MeasuredServers {
            goals,
            replicas: self.missing_replicas(&shards),
            ..self.servers(&shards)
        };
        // What can go wrong on this machine does so before the first write.
        fs::create_dir_all(out)
            .with_context(|| out.display().to_string())
            .class(ErrorClass::File)?;
        let (progress, patience) = (stopped_by_ctrlc()?, self.options.patience());
        if outer.is_stopped() {
            return Ok(Milestone::Interrupted);
        }
        let running = CheckedServers {
            runtime,
            shards,
            progress,
            patience,
        };
        let ended = match self.options.read_only {
            true => self.watch(
                (&running, begun),
                &plan.plan.question,
                &mut servers,
                (out, how),
            ),
            false => self.probe((running, begun), (plan, client), &mut servers, (out, how)),
        };
        for line in servers
            .failures()
            .iter()
            .filter(|_| how == OutputFormat::Json)
        {
            warn(line);
        }
        self.prune();
        match (self.denied(), ended) {
            (Some(denied), Err(error)) => {
                Err(anyhow!("{error:#}; {denied}")).class(ErrorClass::Cluster)
            }
            (Some(denied), Ok(_)) => Err(anyhow!(denied)).class(ErrorClass::Cluster),
            (None, Err(error)) if ErrorClass::of(&error) == ErrorClass::Untold => {
                own_replicas(&servers).and(Err(error))
            }
            (None, ended) => ended,
        }
    }

    /// Removes the table that the repetitions have shared.
    pub(super) fn end(mut self) -> anyhow::Result<()> {
        let Some(last) = self.last.take() else {
            return Ok(());
        };
        let cleaned = last.clean().class(ErrorClass::Cluster);
        last.take_notes().iter().for_each(|note| warn(note));
        cleaned
    }

    /// Follows the application's writes.
    fn watch(
        &mut self,
        (running, begun): (&CheckedServers, Clock),
        question: &str,
        servers: &mut MeasuredServers,
        (out, how): (&Path, OutputFormat),
    ) -> anyhow::Result<Milestone> {
        let Measurement { length, rate, .. } = self.measuring;
        warn(&format!("following the application's writes for {length}"));
        let monitor = OverloadMonitor::start(false, || true);
        let ended = running.watch((length.0, *rate), servers, &mut self.interim(begun));
        let overload = monitor.overload().map(Incident::Overload);
        let mut verdict = Verdict::new(
            (ended != Milestone::Ended)
                .then_some(Incident::CutShort)
                .into_iter()
                .chain(overload),
        );
        claims::of_measurement(&mut verdict, None, servers);
        self.publish(None, Some(servers))?;
        let replay = self.measuring.replay(self.options);
        let folder = RunFolder::of_lag(out, question, (&verdict, servers), &replay)
            .class(ErrorClass::File)?;
        self.folders.push_back(folder.path().to_owned());
        let path = folder.path().display().to_string();
        print(&match how {
            OutputFormat::Json => exit::json(&json!({ "servers": servers }), &verdict)?,
            OutputFormat::Text => {
                summary::lag_alone(question, (&verdict, servers), (&path, &replay), style())
                    + &summary::claims(&verdict, |_| true, style())
            }
        })?;
        match ended {
            Milestone::Interrupted => Ok(ended),
            _ => exit::of(&verdict).map(|()| ended),
        }
    }

    /// Writes heartbeats and probes.
    fn probe(
        &mut self,
        (running, begun): (CheckedServers, Clock),
        (sweep, client): (Sweep, Option<MeasurementClient>),
        servers: &mut MeasuredServers,
        (out, how): (&Path, OutputFormat),
    ) -> anyhow::Result<Milestone> {
        if self.folders.is_empty() {
            self.announce(&running.shards);
        }
        if let Err(error) = running.prepare().class(ErrorClass::Cluster) {
            self.is_halted = running.halt().is_some();
            if self.last.is_some() && !self.is_halted {
                running.hand_over();
            }
            return self.down(error);
        }
        self.last
            .take()
            .into_iter()
            .for_each(CheckedServers::hand_over);
        let replay = self.measuring.replay(self.options);
        let made = RunFolder::create(
            out,
            &sweep.name,
            RUNNING,
            &sweep.plan,
            sweep.oracles,
            replay,
        )
        .class(ErrorClass::File)?;
        let (folder, mut cleaned) = (made.0.clone(), Ok(()));
        let ended = run_one(
            &mut |run, folder, _| {
                let ended;
                let mut interim = self.interim(begun);
                (ended, cleaned) = monitored(run, folder, || {
                    running.probe((run, folder), self.period.is_some(), servers, &mut interim)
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
            made,
            out,
            how,
        );
        let halt = running.halt();
        self.folders.push_back(folder.path().to_owned());
        (self.is_halted, self.last) = (halt.is_some(), Some(running));
        let figures = folder.figures().ok();
        self.publish(figures.as_ref(), figures.is_some().then_some(servers))?;
        self.figures = figures;
        let ended = halt.map_or(ended, |why| {
            Err(anyhow!("the measurement stopped early: {why}")).class(ErrorClass::Cluster)
        });
        match (cleaned, ended) {
            (Ok(()), ended) => ended,
            (Err(left), Ok(_)) => Err(left).class(ErrorClass::Cluster),
            (Err(left), Err(error)) => {
                Err(anyhow!("{error:#}; {left:#}")).class(ErrorClass::Cluster)
            }
        }
    }

    fn announce(&self, shards: &[Arc<dyn MonitoredCluster>]) {
        for (index, shard) in shards.iter().enumerate() {
            warn(&dry_run::intent(self.measuring, (index, &**shard), "will"));
            shard.survey().notes.iter().for_each(|note| warn(note));
        }
        warn(&dry_run::cost(self.measuring, shards.len(), &self.budget));
    }

    fn client(&self) -> anyhow::Result<Option<MeasurementClient>> {
        let command = self.options.client.as_ref();
        command
            .map(|command| MeasurementClient::spawn(command, &self.measuring.servers))
            .transpose()
    }

    /// Checks the budget and the servers.
    fn inspect(
        &mut self,
        client: Option<&MeasurementClient>,
        runtime: &Runtime,
    ) -> anyhow::Result<Vec<Arc<dyn MonitoredCluster>>> {
        let (measuring, options) = (self.measuring, self.options);
        let first = &measuring.servers[0];
        let plan = measuring.plan(&[first.place()], 1)?.plan;
        let writes = if options.read_only {
            0
        } else {
            measuring.writes(1)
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
            poll_every: measuring.poll_every(options),
            writes,
            budget: Arc::clone(&self.budget),
            is_forced: options.force,
            expiry: plan.duration.0 + plan.settle.0 + options.patience().at_most + SPARE,
            schema: options.schema.clone(),
            table: options.table.clone(),
            down: Vec::new(),
        };
        let servers = measuring.servers.clone();
        let shards = match client {
            Some(client) => runtime
                .block_on(client.inspect(servers, &setup))
                .map(|all| vec![all]),
            None => runtime.block_on((first.dialect().inspect)(servers, setup)),
        };
        let shards = shards.class(ErrorClass::Cluster)?;
        let is_alone = |shard: &Arc<dyn MonitoredCluster>| {
            shard.survey().servers.len() + shard.survey().down.len() == 1
        };
        if options.read_only && shards.iter().all(is_alone) {
            return Err(anyhow!(
                "there is no replica to follow; list it after {first}"
            ))
            .class(ErrorClass::Usage);
        }
        Ok(shards)
    }

    /// What is known before the measurement.
    fn servers(&self, shards: &[Arc<dyn MonitoredCluster>]) -> MeasuredServers {
        let (first, surveys) = (shards[0].survey(), || {
            shards.iter().map(|shard| shard.survey())
        });
        let alone = surveys().filter(|it| it.servers.len() == 1);
        let alone = alone.map(|it| {
            format!(
                "No replica of {} was measured, so it was read itself.",
                it.name(0)
            )
        });
        let sharded = (shards.len() > 1 && !first.is_read_only).then(|| {
            format!("The lag covers all {} shards. Stale reads, latency and their goals cover only that of {}.", shards.len(), first.name(0))
        });
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        MeasuredServers {
            own_figure: first.own_figure.map(|figure| figure.name.to_owned()),
            ages_ms: if first.is_read_only {
                0.0
            } else {
                ms(self.measuring.ages.0)
            },
            length_s: self.measuring.length.0.as_secs_f64(),
            poll_ms: self.measuring.poll_every(self.options).map(ms),
            notes: surveys()
                .flat_map(|it| it.notes.clone())
                .chain(alone)
                .chain(sharded)
                .collect(),
            ..MeasuredServers::default()
        }
    }

    /// Says which server has refused the password, if one has.
    fn denied(&self) -> Option<String> {
        let (place, why) = self.measuring.servers.iter().find_map(Address::denial)?;
        Some(format!(
            "{place} refused the password, which was not tried again: {why}"
        ))
    }

    /// Publishes the lag so far in every period, but at least once a minute.
    fn interim(&self, begun: Clock) -> impl FnMut(InterimView<'_>) {
        let period = self
            .period
            .unwrap_or(Duration::MAX)
            .clamp(SHORTEST_WAIT, LONGEST_SILENCE);
        let mut due = period;
        move |view| {
            let now = begun.elapsed();
            if now < due {
                return;
            }
            let servers = view.servers((period / 2).max(SHORTEST_WAIT));
            let has_enough = |it: &Replica| {
                it.unjudged + it.lag.as_ref().map_or(0, |lag| lag.writes) >= FEWEST_WRITES
            };
            if view.is_load_over
                || servers
                    .as_ref()
                    .is_none_or(|it| it.replicas.iter().any(has_enough))
            {
                due = now + period;
                // The figures of the last probes stay until the next ones are due.
                let figures = self
                    .figures
                    .as_ref()
                    .filter(|_| !view.is_load_over && servers.is_some());
                // The last attempt reports its error.
                let _ = self.publish(figures, servers.as_ref());
            }
        }
    }

    /// A row for each address at which an earlier repetition found more servers: a balancer takes out those that have died.
    fn missing_replicas(&mut self, shards: &[Arc<dyn MonitoredCluster>]) -> Vec<Replica> {
        let mut missing = Vec::new();
        for survey in shards.iter().map(|shard| shard.survey()) {
            for (index, server) in survey.servers.iter().enumerate().skip(1) {
                let most = self.most_behind.entry(survey.name(index)).or_default();
                *most = server.behind.len().max(*most);
                let name = server.unknown_name();
                if server.behind.len() < *most && !survey.down.contains(&name) {
                    let words = "has stopped answering; if it was removed on purpose, start the measurement again";
                    missing.push(Replica::unreachable(&name, words));
                }
            }
        }
        missing
    }

    /// Publishes that the store could not be measured.
    fn down<T>(&mut self, error: anyhow::Error) -> anyhow::Result<T> {
        self.figures = None;
        self.publish(None, None).and(Err(error))
    }

    /// Replaces the file of metrics, if there is to be one.
    fn publish(
        &self,
        figures: Option<&Figures>,
        servers: Option<&MeasuredServers>,
    ) -> anyhow::Result<()> {
        let Some(file) = &self.measuring.metrics else {
            return Ok(());
        };
        let text = metrics::text(&self.measuring.servers[0].to_string(), figures, servers);
        // Renaming replaces the file at once, so that nobody reads half of it.
        let new = file.with_extension("new");
        fs::write(&new, text)
            .and_then(|()| fs::rename(&new, file))
            .with_context(|| file.display().to_string())
            .class(ErrorClass::File)
    }

    /// Removes its oldest results beyond those that are to be kept.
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
}

/// Fails if a replica follows another primary, which no longer measurement would mend.
fn own_replicas(servers: &MeasuredServers) -> anyhow::Result<()> {
    let foreign = servers
        .troubles()
        .find(|(kind, _)| *kind == ProblemKind::Foreign);
    foreign.map_or(Ok(()), |(_, words)| {
        Err(anyhow!(words)).class(ErrorClass::Cluster)
    })
}

pub(super) fn warn(line: &str) {
    // The terminal may be gone.
    let _ = writeln!(std::io::stderr(), "tidemark: {}", escaped(line));
}

/// How long keys outlive the measurement if they cannot be removed.
const SPARE: Duration = Duration::from_secs(60);
const SHORTEST_WAIT: Duration = Duration::from_secs(1);
const LONGEST_SILENCE: Duration = Duration::from_secs(60);
