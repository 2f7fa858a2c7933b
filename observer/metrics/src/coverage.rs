//! Counts the chances that a run gives its claims to break, by kind, by node and by fault. The warm-up counts too.
//!
//! A node is *meant to serve* once it has been asked several times outside partitions and machine faults. If it then serves no reads or no
//! writes, or nothing for a while after its last restart, it is listed without chances.

mod hidden_losses;
mod read_evidence;
pub(crate) mod run;
mod timeouts;

use crate::replica_contents::restarted;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{
    Event, FaultSpan, Operation, OperationKind, Outcome, Purpose, SET_PREFIX,
};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Method;
use tidemark_stats::lookup::{FastMap, grown};
use tidemark_verdict::{Chance, Chances, Coverage, Incident};

/// The chances in a history whose faults nobody chose, so that none of them must be covered.
pub fn of_events(events: &[Event]) -> Coverage {
    let (mut counter, mut keys) = (ChanceCounter::default(), FastMap::default());
    for event in events {
        counter.observe(event);
        if let Event::Returned(operation) = event {
            let next = keys.len();
            let key = *keys.entry(&operation.key).or_insert(next);
            counter.count_request(operation, Some(key));
            counter.count_checked_write(operation, key);
            counter.note_write(operation, key);
        }
    }
    let mut coverage = counter.coverage(|_| true);
    coverage.change(|it| it.faults.clear());
    coverage
}

#[derive(Default)]
struct ChanceCounter {
    tally: Tally,
    keys: Vec<Option<NewestWrite>>,
    /// Whether only a write that has read another can replace it, so that it hides no loss.
    keeps_siblings: bool,
    /// Of all nodes together, for reads and for writes.
    service: [Service; 2],
}

#[derive(Clone, Default)]
struct Tally {
    whole: Counts,
    nodes: BTreeMap<NodeId, NodeTally>,
    /// The latest occurrence of each fault, and the start of its first.
    faults: Vec<(FaultSpan, Duration, Counts)>,
}

type Counts = [u64; Chance::ALL.len()];

#[derive(Clone, Default)]
struct NodeTally {
    counts: Counts,
    /// For reads and for writes.
    service: [Service; 2],
    /// `None` if it was never restarted, or has answered since.
    since_restart: Option<Service>,
}

/// The last success, and the failures since then that no fault excuses.
#[derive(Clone, Copy, Default)]
struct Service {
    served: Option<Duration>,
    failures: u64,
    first_failure: Duration,
    length: Duration,
}

/// The last acknowledged write of a key.
#[derive(Clone, Copy)]
struct NewestWrite {
    id: OperationId,
    node: NodeId,
    acknowledged: Duration,
    /// When the key got its first one.
    first: Duration,
    /// The start of the last read that returned it.
    found: Option<Duration>,
}

impl ChanceCounter {
    fn observe(&mut self, event: &Event) {
        let tally = &mut self.tally;
        match event {
            Event::Sent { .. } | Event::Received { .. } | Event::Fate(_) => return,
            Event::Fault(span) => match tally.faults.iter_mut().find(|it| it.0.name == span.name) {
                Some((latest, ..)) => latest.clone_from(span),
                None => tally
                    .faults
                    .push(((**span).clone(), span.from, Counts::default())),
            },
            Event::Stored(it) if it.method == Method::Get && it.versions != [OperationId::NONE] => {
                tally.nodes.entry(it.node).or_default().since_restart = None;
            }
            _ => {}
        }
        if let Some(node) = restarted(event) {
            tally
                .nodes
                .entry(node)
                .or_default()
                .since_restart
                .get_or_insert_default();
        }
        tally.add(Chance::Event, None, |_, _| true);
    }

    /// Counts the chances that an operation gives by itself. `key` is a number for its key.
    fn count_request(&mut self, operation: &Operation, key: Option<usize>) {
        let is_read = operation.kind == OperationKind::Get;
        let is_written = is_acknowledged_write(operation);
        let before = key.and_then(|key| *grown(&mut self.keys, key));
        if operation.purpose != Purpose::Preload && operation.attempts > 0 {
            self.note_service(operation);
            // An update reads its own context.
            let is_update = operation.context_from == Some(operation.id) && operation.is_served();
            let has_read = operation.is_replica_read();
            for (kind, counts) in [
                (Chance::Request, true),
                (Chance::AnsweredRead, is_read && operation.is_served()),
                (Chance::AcknowledgedWrite, is_written),
                (
                    Chance::ReadAfterWrite,
                    (has_read || is_update)
                        && before.is_some_and(|it| it.first <= operation.invoked),
                ),
                (
                    Chance::ReturnedValue,
                    has_read && !operation.versions.is_empty(),
                ),
            ] {
                if counts {
                    self.tally.add(kind, Some(operation.asked), |_, first| {
                        first <= operation.invoked
                    });
                }
            }
        }
    }

    /// Counts the newest write of a key as checked if this operation has found it, or is a write that cannot hide its loss.
    fn count_checked_write(&mut self, operation: &Operation, key: usize) {
        let hides_no_loss = is_acknowledged_write(operation)
            && (self.keeps_siblings || operation.key.starts_with(SET_PREFIX.as_bytes()));
        if let Some(write) = &mut self.keys[key]
            && (hides_no_loss || operation.versions.contains(&write.id))
        {
            self.tally.read_back(write, operation.invoked);
            write.found = write.found.max(Some(operation.invoked));
        }
    }

    /// Makes an acknowledged write the newest of its key.
    fn note_write(&mut self, operation: &Operation, key: usize) {
        if !is_acknowledged_write(operation) {
            return;
        }
        let first = self.keys[key].map_or(operation.returned, |before| before.first);
        self.keys[key] = Some(NewestWrite {
            id: operation.id,
            node: operation.asked,
            acknowledged: operation.returned,
            first,
            found: None,
        });
    }

    fn note_service(&mut self, operation: &Operation) {
        let class = usize::from(operation.kind != OperationKind::Get);
        if operation.is_served() {
            let served = Service {
                served: Some(operation.returned),
                ..Service::default()
            };
            self.service[class] = served;
            for node in operation.coordinator.into_iter().chain([operation.asked]) {
                let node = self.tally.nodes.entry(node).or_default();
                (node.service[class], node.since_restart) = (served, None);
            }
            return;
        }
        let faults = self.tally.faults.iter().map(|it| &it.0);
        let mut in_force = faults
            .filter(|it| it.from <= operation.returned && operation.invoked <= it.until)
            .peekable();
        let node = self.tally.nodes.entry(operation.asked).or_default();
        if in_force.peek().is_none() {
            for service in node
                .since_restart
                .iter_mut()
                .chain([&mut self.service[class]])
            {
                service.fail(operation.invoked);
            }
        }
        if !in_force.any(|it| it.kind == "partition" || !it.targets.nodes.is_empty()) {
            node.service[class].fail(operation.invoked);
        }
    }

    /// `is_stored` says whether any node holds the key with a number at the end.
    fn coverage(&self, is_stored: impl Fn(usize) -> bool) -> Coverage {
        let mut tally = self.tally.clone();
        for (key, write) in self.keys.iter().enumerate() {
            if let Some(write) = write.filter(|_| is_stored(key)) {
                tally.read_back(&write, Duration::MAX);
                tally.add(Chance::StoredKey, None, |_, _| true);
            }
        }
        let mut coverage = Coverage::default();
        for (kind, unit) in Chance::ALL {
            let mut chances = Chances::new(tally.whole[kind as usize], unit);
            let nodes = tally
                .nodes
                .iter()
                .filter_map(|(node, it)| Some((node.to_string(), it.chances(kind)?)));
            chances.nodes.extend(nodes);
            let faults = tally
                .faults
                .iter()
                .map(|(span, _, counts)| (span.name.clone(), counts[kind as usize]));
            chances.faults.extend(faults);
            coverage.chances.insert(kind, chances);
        }
        coverage
    }

    /// Whether reads or writes succeeded at first, and then failed until the end.
    fn no_recovery(&self) -> Option<Incident> {
        let last = self
            .service
            .map(|it| it.served.filter(|_| it.has_failed_for(NO_RECOVERY)));
        let (operation, at) = match last {
            [Some(read), Some(write)] => ("operation", read.max(write)),
            [Some(read), None] => ("read", read),
            [None, write] => ("write", write?),
        };
        Some(Incident::NoRecovery {
            operation: operation.to_owned(),
            at_s: at.as_secs_f64(),
        })
    }
}

impl Tally {
    /// `is_under` is asked about the latest occurrence of each fault, and the start of its first.
    fn add(
        &mut self,
        kind: Chance,
        node: Option<NodeId>,
        is_under: impl Fn(&FaultSpan, Duration) -> bool,
    ) {
        self.whole[kind as usize] += 1;
        if let Some(node) = node {
            self.nodes.entry(node).or_default().counts[kind as usize] += 1;
        }
        for (span, first, counts) in &mut self.faults {
            counts[kind as usize] += u64::from(is_under(span, *first));
        }
    }

    /// Counts a write that is looked for at this time: once in all, and once for each occurrence of a fault.
    fn read_back(&mut self, write: &NewestWrite, at: Duration) {
        if write.found.is_none() {
            self.add(Chance::ReadBackWrite, Some(write.node), |_, _| false);
        }
        for (span, _, counts) in &mut self.faults {
            let latest = if destroys_data(span) {
                span.from
            } else {
                span.until
            };
            let is_first_look = write.found < Some(span.from) && span.from <= at;
            counts[Chance::ReadBackWrite as usize] +=
                u64::from(is_first_look && write.acknowledged <= latest);
        }
    }
}

impl NodeTally {
    /// `None` if it had none, and needed none.
    fn chances(&self, kind: Chance) -> Option<u64> {
        let service = match kind {
            Chance::AnsweredRead | Chance::ReadAfterWrite | Chance::ReturnedValue => {
                &self.service[..1]
            }
            Chance::AcknowledgedWrite => &self.service[1..],
            Chance::Event | Chance::Request | Chance::ReadBackWrite | Chance::StoredKey => {
                &self.service
            }
        };
        let is_silent = |service: &[Service]| {
            service.iter().all(|it| it.served.is_none())
                && service.iter().map(|it| it.failures).sum::<u64>() >= SEVERAL
        };
        let hangs = self.since_restart.is_some_and(|it| it.has_failed_for(HANG));
        if hangs || is_silent(service) || is_silent(&self.service) {
            return Some(0);
        }
        Some(self.counts[kind as usize]).filter(|it| *it > 0)
    }
}

impl Service {
    fn fail(&mut self, at: Duration) {
        // It may have begun before the last success, and only ended after it.
        if Some(at) < self.served {
            return;
        }
        if self.failures == 0 {
            self.first_failure = at;
        }
        self.failures += 1;
        self.length = self.length.max(at.saturating_sub(self.first_failure));
    }

    fn has_failed_for(self, length: Duration) -> bool {
        self.failures >= SEVERAL && self.length >= length
    }
}

fn is_acknowledged_write(operation: &Operation) -> bool {
    operation.kind != OperationKind::Get && operation.outcome == Outcome::Ok
}

fn destroys_data(span: &FaultSpan) -> bool {
    can_destroy_data(&span.kind)
}

/// True if a fault of this kind can destroy data that a node already has.
#[must_use]
pub fn can_destroy_data(fault_kind: &str) -> bool {
    ["crash", "power_loss", "wipe", "bit_rot"].contains(&fault_kind)
}

const SEVERAL: u64 = 5;
/// Longer than an election takes.
const HANG: Duration = Duration::from_secs(5);
const NO_RECOVERY: Duration = Duration::from_secs(2);
