//! Follows the files of a run, and keeps what the live view shows. One thread per run serves all browsers, in bounded memory.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: it waits for files to grow"
)]

use super::links::Links;
use super::view;
use crate::plan::Plan;
use crate::record::{Folder, RunRecord};
use anyhow::ensure;
use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_observer::history::{FILES, Tail};
use tidemark_observer::judge::{Lookahead, Verdict};
use tidemark_observer::story::Narrator;
use tidemark_observer::timeline::Timeline;
use tidemark_proto::event::{Event, MachineChange};
use tidemark_proto::id::NodeId;
use tidemark_proto::upkeep::Chore;
use tokio::sync::watch;

/// The runs that are being followed.
#[derive(Default)]
pub(super) struct Watchers(Mutex<BTreeMap<PathBuf, Arc<Watcher>>>);

pub(super) struct Watcher {
    seen: Mutex<Seen>,
    /// The latest update for browsers, as JSON. The channel closes when the run is over.
    pub(super) updates: watch::Receiver<Arc<str>>,
}

/// The state of a run.
pub(super) struct Seen {
    /// With scaled times.
    pub(super) plan: Plan,
    /// How far the run has come.
    pub(super) now: Duration,
    /// How far its events have been taken in.
    pub(super) until: Duration,
    pub(super) narrator: Narrator,
    pub(super) timeline: Timeline,
    pub(super) links: Links,
    /// The nodes that are down or paused.
    pub(super) stopped: BTreeMap<NodeId, MachineChange>,
    /// What the first node believes of the second.
    pub(super) beliefs: BTreeMap<(NodeId, NodeId), Chore>,
    /// The latest leader of each partition of a log.
    pub(super) leaders: BTreeMap<bytes::Bytes, NodeId>,
}

impl Watchers {
    /// The watcher of a run, which starts if there is none yet.
    pub(super) fn of(&self, path: &Path) -> anyhow::Result<Arc<Watcher>> {
        let (folder, record) = Folder::open(&path.canonicalize()?)?;
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(watcher) = all.get(folder.path()) {
            return Ok(Arc::clone(watcher));
        }
        all.retain(|_, watcher| watcher.updates.has_changed().is_ok());
        ensure!(folder.is_running(), "the run is over");
        ensure!(
            all.len() < MOST_RUNS,
            "{MOST_RUNS} runs are being watched, which is the limit"
        );
        let (send, updates) = watch::channel(Arc::from("{}"));
        let seen = Mutex::new(Seen::new(&record));
        let watcher = Arc::new(Watcher { seen, updates });
        all.insert(folder.path().to_owned(), Arc::clone(&watcher));
        let following = Arc::clone(&watcher);
        std::thread::Builder::new()
            .name("watcher".to_owned())
            .spawn(move || following.follow(&folder, &send))?;
        Ok(watcher)
    }
}

impl Watcher {
    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn follow(&self, folder: &Folder, send: &watch::Sender<Arc<str>>) {
        let (mut files, mut ahead) = (Files::default(), Lookahead::within(LONGEST_WAIT));
        while folder.is_running() {
            // A run that began long ago takes many rounds to catch up with.
            let behind = files.read(folder.path());
            let mut seen = self.seen();
            seen.now = behind.unwrap_or_else(|| seen.now.max(files.now(folder.path())));
            seen.until = seen.now.saturating_sub(LAG);
            for event in files.tail.take(seen.until) {
                ahead.push(event);
                while let Some(event) = seen.narrator.ready(&mut ahead) {
                    seen.observe(&event);
                }
            }
            let before = seen.until.saturating_sub(view::SHOWN + BIN);
            seen.timeline.forget(before);
            if behind.is_none() {
                let Seen {
                    links, plan, now, ..
                } = &mut *seen;
                links.update(plan, folder.by_hand(), *now);
                send.send_replace(view::update(&seen).to_string().into());
                drop(seen);
                std::thread::sleep(EVERY);
            }
        }
    }
}

impl Seen {
    fn new(record: &RunRecord) -> Self {
        Self {
            plan: record.plan.clone().scaled(),
            now: Duration::ZERO,
            until: Duration::ZERO,
            narrator: Narrator::new(record.plan.view(), record.plan.time_scale),
            timeline: Timeline::new(BIN),
            links: Links::default(),
            stopped: BTreeMap::new(),
            beliefs: BTreeMap::new(),
            leaders: BTreeMap::new(),
        }
    }

    fn observe(&mut self, event: &Event) {
        let verdict = self.narrator.observe(event);
        match event {
            Event::Returned(operation) if operation.purpose.is_measured() => {
                let is_stale =
                    matches!(verdict, Some(Verdict::Judged(it)) if it.staleness.is_some());
                // By their start, the newest bins would lack the requests that are about to time out.
                self.timeline.add(operation.returned, operation, is_stale);
            }
            Event::Machine { node, change, .. } => match change {
                MachineChange::Restarted
                | MachineChange::RestartedEmpty
                | MachineChange::Resumed => {
                    self.stopped.remove(node);
                }
                change if change.is_death() => {
                    self.stopped.insert(*node, *change);
                    self.beliefs.retain(|(believer, _), _| believer != node);
                    self.leaders.retain(|_, leader| leader != node);
                }
                MachineChange::Paused => self.stopped.extend([(*node, *change)]),
                _ => {}
            },
            Event::Upkeep(upkeep) => match (upkeep.chore, upkeep.peer) {
                (Chore::BelievesUp | Chore::Suspects | Chore::BelievesDown, Some(peer)) => {
                    self.beliefs.insert((upkeep.node, peer), upkeep.chore);
                }
                (Chore::Elected, _) => self.leaders.extend([(upkeep.key.clone(), upkeep.node)]),
                _ => {}
            },
            _ => {}
        }
    }
}

/// The history files of a run, and how far each has been read.
#[derive(Default)]
struct Files {
    tail: Tail,
    offsets: [u64; FILES.len()],
    /// Whether the last piece of each was a full one.
    has_more: [bool; FILES.len()],
}

impl Files {
    /// Reads a piece of each file that is not ahead. If more is waiting, returns the time up to which all have been read.
    fn read(&mut self, folder: &Path) -> Option<Duration> {
        let (mut piece, behind) = (vec![0; PIECE], self.behind());
        for (place, name) in FILES.iter().enumerate() {
            if behind.is_some_and(|behind| self.tail.reached(place) > behind) {
                continue;
            }
            // The files appear a moment after the folder.
            let read = File::open(folder.join(name))
                .and_then(|file| file.read_at(&mut piece, self.offsets[place]));
            let length = read.unwrap_or(0);
            self.tail.push(place, &piece[..length]);
            self.offsets[place] += length as u64;
            self.has_more[place] = length == PIECE;
        }
        self.behind()
    }

    fn behind(&self) -> Option<Duration> {
        let unread = (0..FILES.len()).filter(|place| self.has_more[*place]);
        unread.map(|place| self.tail.reached(place)).min()
    }

    /// The run's time: that of a file's latest event, plus the time since the file was written.
    fn now(&self, folder: &Path) -> Duration {
        let written = FILES.iter().enumerate().filter_map(|(place, name)| {
            let about = folder.join(name).metadata().ok()?;
            let since = about.modified().ok()?.elapsed().unwrap_or_default();
            Some(self.tail.reached(place) + since)
        });
        written.max().unwrap_or_default()
    }
}

/// Processes report ten times a second. An event that takes longer than this to arrive is judged out of order.
const LAG: Duration = Duration::from_millis(700);
/// How long the view stands still at most, while the verdict on a read depends on a write in flight.
const LONGEST_WAIT: Duration = Duration::from_secs(10);
const EVERY: Duration = Duration::from_millis(250);
const BIN: Duration = Duration::from_secs(1);
const PIECE: usize = 1 << 18;
const MOST_RUNS: usize = 8;
