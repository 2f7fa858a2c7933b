//! `tidemark measure`: how stale reads are from the replicas of a store that is already running.
//!
//! A client writes to the first server, waits, and reads the key from another. The rest is an ordinary run: its history and its
//! report have the same form, and goals apply to the same figures.

#![expect(clippy::disallowed_methods, reason = "a shell: it waits")]

mod failures;
mod metrics;

use crate::backends::Backend;
use crate::run::{Say, run_one};
use anyhow::{Context as _, anyhow, ensure};
use failures::Failures;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tidemark_harness::backend::{Progress, Run};
use tidemark_harness::run_dir::recorder::Recorder;
use tidemark_metrics::oracle::RUNNING;
use tidemark_plan::plan::{Draft, Goal};
use tidemark_proto::clock::Clock;
use tidemark_proto::event::{Event, Milestone};
use tidemark_proto::span::Span;
use tidemark_real::real::{Load, Note, runtime};
use tidemark_results::record::Folder;
use tidemark_store::store::{Address, CONNECTIONS, Encryption, Store};
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::program::{program, quoted};
use tidemark_support::terminal::escaped;
use tokio::runtime::Runtime;

/// What to measure, and how.
#[derive(Debug)]
pub struct Measuring {
    /// The servers; the first takes the writes.
    pub servers: Vec<Address>,
    /// How connections are encrypted.
    pub encryption: Encryption,
    /// How long to measure.
    pub length: Span,
    /// Probes per second, each with two writes and a read.
    pub rate: f64,
    /// The greatest age of a write at which it is read.
    pub ages: Span,
    /// Requirements for figures.
    pub goals: Vec<Goal>,
    /// A file for the figures in the format of `OpenMetrics`.
    pub metrics: Option<PathBuf>,
}

impl Measuring {
    /// Measures again and again, with this time between two beginnings, until `progress` is stopped. Once it has measured, it goes
    /// on whatever happens to the store, unless a server refuses the password.
    pub fn repeat(
        &self,
        every: Span,
        progress: &Progress,
        out: &Path,
        how: Say,
    ) -> anyhow::Result<Milestone> {
        let mut has_measured = false;
        while !progress.is_stopped() {
            let begun = Clock::start();
            if let Err(error) = self.run(out, how) {
                let is_judged = matches!(Class::of(&error), Class::Missed | Class::Untold);
                if !is_judged && !has_measured || self.denied().is_some() {
                    return Err(error);
                }
                eprintln!("tidemark: {}", escaped(&format!("{error:#}")));
            }
            has_measured = true;
            while !progress.is_stopped() && begun.elapsed() < every.0 {
                std::thread::sleep(LOOK_EVERY);
            }
        }
        Ok(Milestone::Interrupted)
    }

    /// Measures, and prints the figures.
    pub fn run(&self, out: &Path, how: Say) -> anyhow::Result<Milestone> {
        let system = self.servers[0].system();
        for server in &self.servers {
            ensure!(
                server.system().scheme == system.scheme,
                "{} and {server} are different kinds of stores; measure one at a time",
                self.servers[0]
            );
        }
        let draft = Draft::inner("measure", PLAN, &self.sets())?;
        let sweep = draft.sweep("real")?;
        let expiry = sweep.plan.duration.0 + sweep.plan.settle.0 + SPARE;
        let runtime = runtime()?;
        let store = (system.attach)(self.servers.clone(), expiry);
        let store = match runtime.block_on(store) {
            Ok(store) => Arc::new(Failures::of(store)),
            Err(error) => {
                self.publish(&metrics::down())?;
                return Err(error).class(Class::Cluster);
            }
        };
        let (plan, goals) = (&sweep.plan, sweep.oracles);
        let begun = Folder::create(out, &sweep.name, RUNNING, plan, goals, self.replay());
        let begun = begun.inspect_err(|_| drop(runtime.block_on(store.store.clean())));
        let (servers, begun) = (Running { runtime, store }, begun.class(Class::File)?);
        let folder = begun.0.clone();
        let ended = run_one(
            &mut |run, folder, _| servers.run(run, folder).map(Into::into),
            begun,
            out,
            how,
        );
        for line in servers.store.lines(&self.servers) {
            eprintln!("tidemark: {}", escaped(&line));
        }
        let figures = folder.figures();
        self.publish(&figures.map_or_else(|_| metrics::down(), |figures| metrics::text(&figures)))?;
        match self.denied() {
            Some(denied) => Err(match &ended {
                Err(error) => anyhow!("{error:#}; {denied}"),
                Ok(_) => anyhow!(denied),
            })
            .class(Class::Cluster),
            None => ended,
        }
    }

    /// Says which server has refused the password, if one has.
    fn denied(&self) -> Option<String> {
        self.servers.iter().find_map(|server| {
            let (place, why) = (server.place(), server.logins().denial()?);
            Some(format!(
                "{place} refused the password, which was not tried again: {why}"
            ))
        })
    }

    /// Replaces the file of metrics, if there is to be one.
    fn publish(&self, text: &str) -> anyhow::Result<()> {
        let Some(file) = &self.metrics else {
            return Ok(());
        };
        // Renaming replaces the file at once, so that nobody reads half of it.
        let new = file.with_extension("new");
        fs::write(&new, text)
            .and_then(|()| fs::rename(&new, file))
            .with_context(|| file.display().to_string())
            .class(Class::File)
    }

    /// The measurement as changes to its plan.
    fn sets(&self) -> Vec<String> {
        let places: Vec<_> = self.servers.iter().map(Address::place).collect();
        let (first, others) = places.split_first().expect("there is a server");
        let others = match others {
            [] => "it".to_owned(),
            others => others.join(" and "),
        };
        let question = format!("How long until a write to {first} can be read from {others}?");
        let versioning = match self.servers[0].system().one_value {
            true => "last-write",
            false => "vector",
        };
        let mut sets = vec![
            format!("question={question:?}"),
            format!("cluster.nodes={}", self.servers.len()),
            format!("replication.n={}", self.servers.len()),
            format!("versioning.kind={versioning}"),
            format!("duration={:?}", Span(self.length.0 + LEAD).to_string()),
            format!("client.rate={}", self.rate),
            format!("workload.range={:?}", self.ages.to_string()),
            format!("settle={:?}", Span(self.ages.0 + LEAD).to_string()),
        ];
        if !self.goals.is_empty() {
            sets.push(Goal::set(&self.goals));
        }
        sets
    }

    /// The command that measures again, without passwords.
    fn replay(&self) -> String {
        let servers = self
            .servers
            .iter()
            .map(|server| quoted(&server.to_string()));
        let servers: Vec<_> = servers.collect();
        let goals = self.goals.iter();
        let goals = goals.map(|goal| format!(" --goal {}", quoted(goal.given())));
        let connections = match self.servers[0].connections() {
            CONNECTIONS => String::new(),
            most => format!(" --connections {most}"),
        };
        format!(
            "{} measure {}{}{connections} --for {} --rate {} --ages {}{}",
            program(),
            servers.join(" "),
            self.encryption.words(),
            self.length,
            self.rate,
            self.ages,
            goals.collect::<String>()
        )
    }
}

/// Servers that were running before.
struct Running {
    runtime: Runtime,
    store: Arc<Failures>,
}

impl Backend for Running {
    fn run(&self, run: &Run, folder: &Folder) -> anyhow::Result<Milestone> {
        let mut recorder = Recorder::create(folder)?;
        recorder.flush_often();
        let recorder = Arc::new(Mutex::new(Some(recorder)));
        let (history, detail) = (Arc::clone(&recorder), run.plan.events);
        let note: Note = Arc::new(move |event: Event| {
            let mut history = history.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(recorder) = history.as_mut().filter(|_| event.detail() <= detail) {
                recorder.write(&event);
            }
        });
        let clock = Clock::start();
        let store: Arc<dyn Store> = Arc::clone(&self.store) as _;
        let load = Load::start(run, store, clock, Arc::clone(&note), self.runtime.handle())?;
        let reach = |milestone| {
            let at = clock.elapsed();
            note(Event::Milestone { at, milestone });
        };
        let ended = wait(run, clock, reach);
        load.end();
        reach(ended);
        let cleaned = self.runtime.block_on(self.store.store.clean());
        let recorder = recorder
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        recorder.map_or(Ok(()), Recorder::close)?;
        cleaned.context(
            "some keys of the measurement could not be removed; their names, or that of their table, begin with tidemark",
        )?;
        Ok(ended)
    }
}

/// Waits for the end of the load, or until the run is to stop.
fn wait(run: &Run, clock: Clock, reach: impl Fn(Milestone)) -> Milestone {
    let plan = &run.plan;
    for (at, milestone) in [
        (plan.warmup.0, Milestone::Started),
        (plan.duration.0, Milestone::Healed),
        (plan.duration.0 + plan.settle.0, Milestone::Ended),
    ] {
        while let Some(left) = at
            .checked_sub(clock.elapsed())
            .filter(|left| !left.is_zero())
        {
            run.progress.reach(clock.elapsed());
            if run.progress.is_stopped() {
                return Milestone::Interrupted;
            }
            std::thread::sleep(left.min(LOOK_EVERY));
        }
        if milestone != Milestone::Ended {
            reach(milestone);
        }
    }
    Milestone::Ended
}

const PLAN: &str = include_str!("plan.toml");
/// The time before the measured time, as in the plan.
const LEAD: Duration = Duration::from_secs(1);
/// How long keys outlive the measurement if they cannot be removed.
const SPARE: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(50);
