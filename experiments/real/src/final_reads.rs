//! What the servers of a store hold, for stores that report nothing themselves: every key is read from every server.

use super::cluster::{Cluster, EventSink};
use super::process::wait;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::{Event, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_harness::backend::Progress;
use tidemark_harness::client::writer_of;
use tidemark_harness::final_reads::FinalReads;
use tidemark_replica::request::{Reply, Request, RequestKind};
use tidemark_store::Store;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

pub(super) struct FinalReader {
    store: Arc<dyn Store>,
    nodes: Vec<NodeId>,
    clock: Clock,
    note: EventSink,
    runtime: Handle,
    written: Arc<Mutex<BTreeSet<Bytes>>>,
    /// When each write was acknowledged.
    acknowledged: Arc<Mutex<BTreeMap<OperationId, Duration>>>,
    /// The nodes that have had their time to answer, and are asked no more.
    given_up: BTreeSet<NodeId>,
    census: FinalReads,
    /// More keys than this are read only once, at the end, because reading them would hold up the end of the faults.
    most_at_once: usize,
    /// When to look again; `None` before the load has ended, and once all nodes hold the same.
    next: Option<Duration>,
}

impl FinalReader {
    pub(super) fn new(
        cluster: &Cluster,
        nodes: Vec<NodeId>,
        runtime: &Handle,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            most_at_once: match cluster.has_client_programs() {
                true => THROUGH_PROGRAMS / nodes.len(),
                false => MOST_AT_ONCE,
            },
            store: cluster.store()?,
            nodes,
            clock: cluster.clock(),
            note: cluster.noted(),
            runtime: runtime.clone(),
            written: Arc::default(),
            acknowledged: Arc::default(),
            given_up: BTreeSet::new(),
            census: FinalReads::default(),
            next: None,
        })
    }

    /// Passes events on, and remembers the keys that are written.
    pub(super) fn listening(&self) -> EventSink {
        let (written, note) = (Arc::clone(&self.written), Arc::clone(&self.note));
        let acknowledged = Arc::clone(&self.acknowledged);
        Arc::new(move |event| {
            if let Event::Returned(it) = &event
                && (it.kind, it.outcome) == (OperationKind::Put, Outcome::Ok)
            {
                let mut times = acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
                times.insert(it.id, it.returned);
            }
            if let Event::Invoked(invocation) = &event {
                let mut written = written.lock().unwrap_or_else(PoisonError::into_inner);
                written.insert(invocation.key.clone());
            }
            note(event);
        })
    }

    /// Looks once before all faults end, if there are few enough keys to read them at once.
    pub(super) fn look_first(&mut self) {
        if self.written().len() <= self.most_at_once {
            self.look(SOON);
        }
    }

    /// From now on, [`Self::keep_looking`] looks again and again until all nodes hold the same.
    pub(super) fn begin_looking(&mut self) {
        let has_few_keys = self.written().len() <= self.most_at_once;
        self.next = has_few_keys.then(|| self.clock.elapsed());
    }

    fn written(&self) -> MutexGuard<'_, BTreeSet<Bytes>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn keep_looking(&mut self) {
        if self.next.is_some_and(|next| self.clock.elapsed() >= next) {
            let is_equal = self.look(SOON).is_empty() && self.census.is_equal();
            self.next = (!is_equal).then(|| self.clock.elapsed() + LOOK_EVERY);
        }
    }

    /// Waits until every restarted server answers a read, or has had its time. Returns those that hang, each with the second of its restart.
    pub(super) fn await_restarted(
        &mut self,
        cluster: &mut Cluster,
        progress: &Progress,
    ) -> BTreeMap<NodeId, f64> {
        let (mut silent, keys) = (cluster.restarted(), self.written().clone());
        let earliest = self.clock.elapsed() + READ_WITHIN;
        let deadline = silent.iter().map(|it| it.2).fold(earliest, Duration::max);
        for key in keys.iter().cycle() {
            let left = deadline.saturating_sub(self.clock.elapsed());
            // A server may rightly refuse reads while another one is dead.
            let has_dead = cluster.running().len() < self.nodes.len();
            if silent.is_empty()
                || has_dead
                || progress.is_stopped()
                || cluster.check_clients().is_err()
            {
                break;
            }
            if left.is_zero() {
                self.given_up.extend(silent.iter().map(|it| it.0));
                return silent.iter().map(|it| (it.0, it.1.as_secs_f64())).collect();
            }
            silent.retain(|(node, ..)| {
                let within = left.clamp(SOON, READ_WITHIN);
                let answer = async { held(read(&*self.store, key.clone(), *node, within)?.await) };
                self.runtime.block_on(answer).is_none()
            });
            if !silent.is_empty() {
                wait(LOOK_EVERY);
                cluster.note_deaths();
            }
        }
        BTreeMap::new()
    }

    /// When the oldest write that a node holds was acknowledged.
    pub(super) fn oldest_kept(&self) -> Option<Duration> {
        let times = self
            .acknowledged
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        self.census
            .writes()
            .filter_map(|it| times.get(it))
            .min()
            .copied()
    }

    /// Looks one last time. Where a node does not answer, it is unknown what it holds.
    pub(super) fn look_last(&mut self) {
        let deadline = self.clock.elapsed() + READ_WITHIN;
        let mut unread = self.look(READ_WITHIN);
        while unread.iter().any(|it| !self.given_up.contains(&it.1))
            && self.clock.elapsed() < deadline
        {
            unread = self.look(READ_WITHIN);
        }
        for (key, node) in unread {
            self.report(self.clock.elapsed(), key, node, vec![OperationId::NONE]);
        }
    }

    /// Reads every key from every node, and reports what has changed. Gives up a read after the given time. Returns what could
    /// not be read.
    fn look(&mut self, within: Duration) -> Vec<(Bytes, NodeId)> {
        let keys = self.written().clone().into_iter();
        let nodes = self.nodes.clone();
        let places = keys.flat_map(|key| {
            nodes
                .clone()
                .into_iter()
                .map(move |node| (key.clone(), node))
        });
        let store = Arc::clone(&self.store);
        let found = self.runtime.block_on(async {
            let (mut reads, mut found) = (JoinSet::new(), Vec::new());
            let mut silent = self.given_up.clone();
            for (key, node) in places {
                if reads.len() == AT_ONCE {
                    let read = reads.join_next().await;
                    if let Some(Ok((_, _, node, None))) = &read {
                        silent.insert(*node);
                    }
                    found.extend(read);
                }
                // Its other keys would take as long.
                if silent.contains(&node) {
                    found.push(Ok((self.clock.elapsed(), key, node, None)));
                    continue;
                }
                let read = read(&*store, key.clone(), node, within);
                let clock = self.clock;
                reads.spawn(async move {
                    let held = match read {
                        Some(read) => held(read.await),
                        None => None,
                    };
                    (clock.elapsed(), key, node, held)
                });
            }
            found.extend(reads.join_all().await.into_iter().map(Ok));
            found
        });
        let mut unread = Vec::new();
        // A read that panicked has printed why.
        for (at, key, node, held) in found.into_iter().flatten() {
            match held {
                Some(write) => self.report(at, key, node, write),
                None => unread.push((key, node)),
            }
        }
        unread
    }

    /// Reports what a node holds, if that has changed.
    fn report(&mut self, at: Duration, key: Bytes, node: NodeId, write: Vec<OperationId>) {
        if let Some(event) = self.census.find(at, key, node, write) {
            (self.note)(event);
        }
    }
}

fn read(
    store: &dyn Store,
    key: Bytes,
    node: NodeId,
    within: Duration,
) -> Option<tidemark_store::BoxFuture<Reply>> {
    let request = Request {
        operation: OperationId::NONE,
        key,
        timeout: None,
        may_repeat: false,
        call: RequestKind::Probe,
        options: Default::default(),
    };
    store.call(NodeId::client(1), node, request, 0, within)
}

/// The writes that a node holds; `None` if it did not answer.
fn held(reply: Reply) -> Option<Vec<OperationId>> {
    match reply {
        Reply::Got(answer) => {
            let versions = answer.versions.iter();
            Some(
                versions
                    .filter_map(|version| writer_of(&version.value))
                    .collect(),
            )
        }
        Reply::Written(_)
        | Reply::Updated(_)
        | Reply::Changes(_)
        | Reply::Scanned(_)
        | Reply::Watched(_)
        | Reply::Refused(_) => None,
    }
}

const AT_ONCE: usize = 16;
const MOST_AT_ONCE: usize = 1_000;
/// How many reads a client program manages in about half a second.
const THROUGH_PROGRAMS: usize = 600;
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How long to wait for a node while others go on.
const SOON: Duration = Duration::from_millis(500);
const READ_WITHIN: Duration = Duration::from_secs(10);
