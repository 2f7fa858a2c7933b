//! The events of a simulated run that has no history: it is simulated again, and a hash tells whether it went the same way.

use super::RunFolder;
use anyhow::ensure;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fs::File;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event};
use tidemark_harness::backend::RunContext;
use tidemark_harness::run_dir::RunManifest;
use tidemark_history::fingerprint::Fingerprint;
use tidemark_history::{FILES, Selection, rank};
use tidemark_plan_language::Plan;
use tidemark_sim::{EventCount, MessageFilter, Simulation};

/// The events of a run, in order of time.
pub type RunEvents = Box<dyn Iterator<Item = anyhow::Result<Event>>>;

/// A simulated run that this version of the program can simulate again with exactly the same events.
pub struct Replay(RunContext);

/// The content of `replay.json`.
#[derive(Serialize, Deserialize)]
struct ReplayRecord {
    events_hash: String,
    /// How detailed the hashed events were; `None` means as detailed as the plan's `events` asks. It is set only if `figures = "reported"`
    /// made the run record less than that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    events: Option<DetailLevel>,
}

impl Replay {
    /// Simulates a stored run again, with every kind of event, and checks that it goes the same way. `None` unless it is a complete run
    /// of the simulator. Fails if the events differ from those of the original run.
    pub fn of(folder: &RunFolder, record: &RunManifest) -> anyhow::Result<Option<Self>> {
        let Some(stored) = folder.read_if_there::<ReplayRecord>(FILE)? else {
            return Ok(None);
        };
        record.plan.check_consent()?;
        let hashed_detail = stored.events.unwrap_or(record.plan.events);
        let mut plan = record.plan.clone();
        plan.events = DetailLevel::All;
        plan.find_trace(folder.path())?;
        let replay = Self::trusted(&plan);
        let mut batches = replay.batches(MessageFilter::All)?;
        let mut fingerprint = Fingerprint::default();
        while let Some(events) = batches.next()? {
            fingerprint.add(events, hashed_detail);
        }
        let manifest = &record.manifest;
        let path = folder.path().display();
        ensure!(
            fingerprint.text() == stored.events_hash,
            "simulating {path} again gives other events than it had: the program or a file of the plan has changed; \
             use tidemark {} (commit {:?}), or make a new run:\n{}",
            manifest.version,
            manifest.commit,
            manifest.replay
        );
        Ok(Some(replay))
    }

    /// The replay of a run that this process has just simulated, which therefore needs no check.
    pub(super) fn trusted(plan: &Plan) -> Self {
        Self(RunContext {
            plan: plan.clone().scaled(),
            progress: Arc::default(),
        })
    }

    /// Stores the hash of a run's events in its folder, so that a later replay can be checked against it.
    /// `lean_detail` is set if the run recorded less detail than its plan says.
    pub(super) fn remember(
        folder: &RunFolder,
        fingerprint: &Fingerprint,
        lean_detail: Option<DetailLevel>,
    ) -> anyhow::Result<()> {
        let record = ReplayRecord {
            events_hash: fingerprint.text(),
            events: lean_detail,
        };
        folder.write_json(FILE, &record)
    }

    /// The run's events, simulated lazily. Events with the same time come in the order that they have in the history's files.
    pub fn events(&self) -> anyhow::Result<RunEvents> {
        self.selected_events(&Selection::All)
    }

    /// Like [`Self::events`], but may leave out those that are not in the `selection`.
    pub fn selected_events(&self, selection: &Selection) -> anyhow::Result<RunEvents> {
        let messages = match selection {
            Selection::All | Selection::About { .. } => MessageFilter::All,
            Selection::WithoutMessages => MessageFilter::Few {
                is_reported: |_| false,
                late: Duration::MAX,
            },
        };
        let mut batches = self.batches(messages)?;
        let mut ready = VecDeque::new();
        let mut moment = Vec::<Event>::new();
        Ok(Box::new(std::iter::from_fn(move || {
            while ready.is_empty() {
                let events = match batches.next() {
                    Ok(Some(events)) => events,
                    Ok(None) if moment.is_empty() => return None,
                    Ok(None) => {
                        flush_moment(&mut moment, &mut ready);
                        break;
                    }
                    Err(error) => return Some(Err(error)),
                };
                for event in events.drain(..) {
                    if moment.first().is_some_and(|first| first.at() < event.at()) {
                        flush_moment(&mut moment, &mut ready);
                    }
                    moment.push(event);
                }
            }
            ready.pop_front().map(Ok)
        })))
    }

    fn batches(&self, messages: MessageFilter) -> anyhow::Result<EventBatches> {
        Ok(EventBatches {
            simulation: Some(Simulation::new(&self.0, messages)?),
            pace: EventCount::default(),
            events: Vec::new(),
        })
    }
}

impl RunFolder {
    /// Whether the files of the run's history are there.
    #[must_use]
    pub fn has_history(&self) -> bool {
        self.path().join(FILES[0]).exists()
    }

    /// The events in the files of the run's history.
    pub fn events(&self, record: &RunManifest) -> anyhow::Result<RunEvents> {
        selected_events(&self.history(record)?, &Selection::All)
    }
}

/// Reads the events of a `selection`, and maybe others, from the files of a history. An earlier reader of these files must not be used again.
pub fn selected_events(
    files: &[File; FILES.len()],
    selection: &Selection,
) -> anyhow::Result<RunEvents> {
    let [operations, events, fates, faults, upkeep] = files.each_ref().map(File::try_clone);
    let events = selection.read([operations?, events?, fates?, faults?, upkeep?])?;
    Ok(Box::new(events.map(|event| Ok(event?))))
}

/// A simulation that yields its events batch by batch.
struct EventBatches {
    /// The simulation that produces the events; `None` once the run is over.
    simulation: Option<Simulation>,
    pace: EventCount,
    events: Vec<Event>,
}

impl EventBatches {
    /// Simulates the next batch of events; `None` once the run is over.
    fn next(&mut self) -> anyhow::Result<Option<&mut Vec<Event>>> {
        let Some(simulation) = &mut self.simulation else {
            return Ok(None);
        };
        let ended = simulation.advance(&mut self.pace, &mut self.events);
        if !matches!(ended, Ok(None)) {
            self.simulation = None;
        }
        ended.map(|_| Some(&mut self.events))
    }
}

/// Sorts `moment`, whose events all have the same time, into the order of the history's files, and moves them to `ready`.
fn flush_moment(moment: &mut Vec<Event>, ready: &mut VecDeque<Event>) {
    moment.sort_by_key(rank);
    ready.extend(moment.drain(..));
}

const FILE: &str = "replay.json";
