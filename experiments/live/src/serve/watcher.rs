//! Follows the files of a run, and keeps what the live view shows. One thread per run serves all browsers, in bounded memory.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: it waits for files to grow"
)]

use super::links::LinkStates;
use super::view;
use anyhow::ensure;
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Operation};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_harness::run_dir::RunManifest;
use tidemark_history::{FILES, HistoryTail};
use tidemark_metrics::judge::{Lookahead, Verdict};
use tidemark_plan::Plan;
use tidemark_report::explain::StaleReadSampler;
use tidemark_report::timeline::Timeline;
use tidemark_results::record::RunFolder;
use tokio::sync::watch;

/// The runs that are being followed.
#[derive(Default)]
pub(super) struct RunWatchers(Mutex<BTreeMap<PathBuf, Arc<RunWatcher>>>);

pub(super) struct RunWatcher {
    seen: Mutex<RunState>,
    /// The latest update for browsers, as JSON. The channel closes when the run is over.
    pub(super) updates: watch::Receiver<Arc<str>>,
}

/// The state of a run.
pub(super) struct RunState {
    /// With scaled times.
    pub(super) plan: Plan,
    /// How far the run has come.
    pub(super) now: Duration,
    /// How far its events have been taken in.
    pub(super) until: Duration,
    pub(super) narrator: StaleReadSampler,
    pub(super) timeline: Timeline,
    /// The last calls that were made by hand, newest first, and whether each was a stale read.
    pub(super) calls: VecDeque<(Operation, bool)>,
    pub(super) links: LinkStates,
    /// The nodes that are down or paused.
    pub(super) stopped: BTreeMap<NodeId, MachineChange>,
    /// What the first node believes of the second.
    pub(super) beliefs: BTreeMap<(NodeId, NodeId), MaintenanceKind>,
    /// The latest leader of each partition of a log.
    pub(super) leaders: BTreeMap<bytes::Bytes, NodeId>,
}

impl RunWatchers {
    /// The watcher of a run, which starts if there is none yet.
    pub(super) fn of(&self, path: &Path) -> anyhow::Result<Arc<RunWatcher>> {
        let (folder, record) = RunFolder::open(&path.canonicalize()?)?;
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
        let seen = Mutex::new(RunState::new(&record));
        let watcher = Arc::new(RunWatcher { seen, updates });
        all.insert(folder.path().to_owned(), Arc::clone(&watcher));
        let following = Arc::clone(&watcher);
        std::thread::Builder::new()
            .name("watcher".to_owned())
            .spawn(move || following.follow(&folder, &send))?;
        Ok(watcher)
    }
}

impl RunWatcher {
    pub(super) fn seen(&self) -> MutexGuard<'_, RunState> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn follow(&self, folder: &RunFolder, send: &watch::Sender<Arc<str>>) {
        let (mut files, mut ahead) = (HistoryFiles::default(), Lookahead::within(LONGEST_WAIT));
        while folder.is_running() {
            // A run that began long ago takes many rounds to catch up with.
            let behind = files.read(folder.path());
            let mut seen = self.seen();
            seen.now = behind.unwrap_or_else(|| seen.now.max(files.now));
            seen.until = seen.now.saturating_sub(LAG);
            for event in files.tail.drain_until(seen.until) {
                ahead.push(event);
                while let Some(event) = seen.narrator.ready(&mut ahead) {
                    seen.observe(&event);
                }
            }
            let before = seen.until.saturating_sub(view::SHOWN + BIN);
            seen.timeline.forget(before);
            if behind.is_none() {
                let RunState {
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

impl RunState {
    fn new(record: &RunManifest) -> Self {
        Self {
            plan: record.plan.clone().scaled(),
            now: Duration::ZERO,
            until: Duration::ZERO,
            narrator: StaleReadSampler::new(record.plan.view(), record.plan.time_scale),
            timeline: Timeline::new(BIN),
            calls: VecDeque::new(),
            links: LinkStates::default(),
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
                self.timeline.count(operation.returned, operation, is_stale);
                if operation.manual.is_some() {
                    self.calls.push_front(((**operation).clone(), is_stale));
                    self.calls.truncate(MOST_CALLS);
                }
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
            Event::Upkeep(upkeep) => match (upkeep.kind, upkeep.peer) {
                (
                    MaintenanceKind::BelievesUp
                    | MaintenanceKind::Suspects
                    | MaintenanceKind::BelievesDown,
                    Some(peer),
                ) => {
                    self.beliefs.insert((upkeep.node, peer), upkeep.kind);
                }
                (MaintenanceKind::Elected, _) => {
                    self.leaders.extend([(upkeep.key.clone(), upkeep.node)])
                }
                _ => {}
            },
            _ => {}
        }
    }
}

/// The history files of a run, and how far each has been read.
#[derive(Default)]
struct HistoryFiles {
    tail: HistoryTail,
    offsets: [u64; FILES.len()],
    /// Whether the last piece of each was a full one.
    has_more: [bool; FILES.len()],
    /// The run's time at the end of the last round.
    now: Duration,
}

impl HistoryFiles {
    /// Reads a piece of each file that is not ahead. Returns `None` if all have been read up to `now`, and otherwise the time up to which
    /// they have been.
    ///
    /// One write that is judged before the read that gave it its context can hide stale reads of its key for the rest of the run.
    fn read(&mut self, folder: &Path) -> Option<Duration> {
        let (mut piece, behind) = (vec![0; PIECE], self.behind());
        let mut grown = Vec::new();
        for (index, name) in FILES.iter().enumerate() {
            let before = self.tail.reached(index);
            if behind.is_some_and(|behind| before > behind) {
                continue;
            }
            // The files appear a moment after the folder.
            let read = File::open(folder.join(name))
                .and_then(|file| file.read_at(&mut piece, self.offsets[index]));
            let length = read.unwrap_or(0);
            self.tail.push(index, &piece[..length]);
            self.offsets[index] += length as u64;
            self.has_more[index] = length == PIECE;
            grown.extend((length > 0).then_some(before));
        }
        self.now = self.now.max(self.clock(folder));
        // Files that were skipped, or read just before an overdue row arrived, may lack earlier rows. The next round brings those.
        let overdue = grown.into_iter().filter(|before| *before + LAG < self.now);
        overdue.chain(behind).chain(self.behind()).min()
    }

    fn behind(&self) -> Option<Duration> {
        let unread = (0..FILES.len()).filter(|index| self.has_more[*index]);
        unread.map(|index| self.tail.reached(index)).min()
    }

    /// The run's time: that of a file's latest event, plus the time since the file was written.
    fn clock(&self, folder: &Path) -> Duration {
        let written = FILES.iter().enumerate().filter_map(|(index, name)| {
            let about = folder.join(name).metadata().ok()?;
            let since = about.modified().ok()?.elapsed().unwrap_or_default();
            let reached = self.tail.reached(index);
            // A file without a later event may be older than the run's epoch, so it counts only while there is no other.
            Some((!reached.is_zero(), reached + since))
        });
        written.max().unwrap_or_default().1
    }
}

/// Processes report ten times a second. An event that takes longer than this to arrive is judged out of order.
const LAG: Duration = Duration::from_millis(700);
/// How long the view stands still at most, while the verdict on a read depends on a write in flight.
const LONGEST_WAIT: Duration = Duration::from_secs(10);
const EVERY: Duration = Duration::from_millis(250);
const BIN: Duration = Duration::from_secs(1);
const PIECE: usize = 1 << 18;
const MOST_CALLS: usize = 8;
const MOST_RUNS: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;
    use tempfile::TempDir;
    use tidemark_core::id::OperationId;
    use tidemark_core::maintenance::MaintenanceEvent;
    use tidemark_history::TableWriter;

    /// If this fails, a live view that is opened late judges events out of order, and misses stale reads.
    #[test]
    fn a_file_that_grows_while_another_is_caught_up_with_is_not_overtaken() {
        let folder = TempDir::new().unwrap();
        let create = |name| File::create(folder.path().join(name)).unwrap();
        let mut tables = TableWriter::new(FILES.map(create)).unwrap();
        let mut write = |times_ms: std::ops::Range<u64>| {
            for event in times_ms.map(event) {
                tables.write(&event).unwrap();
            }
            tables.flush().unwrap();
        };
        let (mut files, mut taken) = (HistoryFiles::default(), Vec::new());
        let mut round = || {
            let behind = files.read(folder.path());
            let until = behind.unwrap_or(files.now).saturating_sub(LAG);
            taken.extend(files.tail.drain_until(until).iter().map(Event::at));
            behind.is_some()
        };
        write(0..13_000);
        assert!(round(), "one round was enough to catch up");
        write(13_000..15_500);
        while round() {}
        assert!(!round());
        assert!(taken.is_sorted());
        assert!(taken.len() > 14_500, "{} events", taken.len());
    }

    /// If this fails, the view runs ahead by the time that the nodes took to start, and does not wait for events that are on their way.
    #[test]
    fn the_clock_does_not_count_from_before_the_epoch() {
        let folder = TempDir::new().unwrap();
        let create = |name| File::create(folder.path().join(name)).unwrap();
        let mut tables = TableWriter::new(FILES.map(create)).unwrap();
        tables.write(&event(1)).unwrap();
        tables.flush().unwrap();
        let empty = tables.writers().next().unwrap();
        empty.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let mut files = HistoryFiles::default();
        files.read(folder.path());
        assert!(files.now < Duration::from_secs(1_000_000));
    }

    /// Most go to one file, which needs several pieces, and a few to another.
    fn event(at_ms: u64) -> Event {
        let (at, node) = (Duration::from_millis(at_ms), NodeId::node(1));
        match at_ms % 100 {
            0 => Event::Upkeep(Box::new(MaintenanceEvent {
                at,
                node,
                kind: MaintenanceKind::Elected,
                peer: None,
                operation: OperationId::NONE,
                key: bytes::Bytes::new(),
                count: 0,
                bytes: 0,
            })),
            _ => Event::Refused {
                at,
                node,
                operation: OperationId::NONE,
                reason: "a reason that makes the row long".into(),
            },
        }
    }
}
