//! The least work that a simulator can do for the job of `turmoil/plan.toml`: the limit for the speed of Tidemark's simulator.
//!
//! It has a quorum store with vector clocks and timeouts, counts stale reads, and keeps a histogram of latencies. It has no plans,
//! strategies, storage, repair, faults or report. It needs only the standard library, and `commands.py` compiles it with `rustc`.
//!
//! Its argument is the length of the load in seconds.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::rc::Rc;

type Nanoseconds = u64;
type OperationId = u64;
/// A vector clock, with one counter for each node.
type Clock = [u32; NODES];

#[derive(Clone)]
struct Version {
    clock: Clock,
    value: Rc<[u8]>,
}

/// A read of a key, or a write if it has a version.
#[derive(Clone)]
struct Request {
    id: OperationId,
    key: usize,
    write: Option<Version>,
}

enum Event {
    /// A client begins an operation.
    Arrival,
    /// A client's request reaches its coordinator.
    ClientRequest {
        node: usize,
        request: Request,
    },
    /// A coordinator's request reaches another replica.
    ReplicaRequest {
        node: usize,
        coordinator: usize,
        request: Request,
    },
    /// A replica's answer reaches the coordinator.
    ReplicaReply {
        coordinator: usize,
        id: OperationId,
        versions: Vec<Version>,
    },
    /// The coordinator's answer reaches the client. It has no versions if the request timed out.
    ClientReply {
        id: OperationId,
        versions: Option<Vec<Version>>,
    },
    NodeAlarm {
        node: usize,
    },
    ClientAlarm,
}

/// An operation that a client waits for.
struct PendingOperation {
    client: usize,
    key: usize,
    is_read: bool,
    began: Nanoseconds,
    /// Covers the writes that were acknowledged before the operation began. A read that does not cover it is stale.
    acknowledged: Clock,
}

/// Requests that wait for an answer. All have the same timeout, so they expire in order, and one alarm is enough.
struct PendingRequests<T> {
    open: HashMap<OperationId, T>,
    deadlines: VecDeque<(Nanoseconds, OperationId)>,
}

impl<T> PendingRequests<T> {
    fn new() -> Self {
        Self {
            open: HashMap::new(),
            deadlines: VecDeque::new(),
        }
    }

    /// Adds a request. Returns the time for the alarm, unless one is set already.
    fn add(&mut self, id: OperationId, deadline: Nanoseconds, value: T) -> Option<Nanoseconds> {
        self.open.insert(id, value);
        self.deadlines.push_back((deadline, id));
        (self.deadlines.len() == 1).then_some(deadline)
    }

    /// Removes the requests that are overdue, and returns them with the time for the next alarm.
    fn expire(&mut self, now: Nanoseconds) -> (Vec<OperationId>, Option<Nanoseconds>) {
        let mut overdue = Vec::new();
        while let Some(&(deadline, id)) = self.deadlines.front() {
            if deadline > now && self.open.contains_key(&id) {
                return (overdue, Some(deadline));
            }
            self.deadlines.pop_front();
            if self.open.remove(&id).is_some() {
                overdue.push(id);
            }
        }
        (overdue, None)
    }
}

struct Node {
    /// The siblings of each key.
    store: Vec<Vec<Version>>,
    /// How many writes this node has coordinated, which is its counter in their clocks.
    writes: u32,
    requests: PendingRequests<()>,
}

/// Events by time. Those of the same time leave in the order in which they came.
#[derive(Default)]
struct EventQueue {
    /// The time, the number and the slot of each event.
    heap: BinaryHeap<Reverse<(Nanoseconds, u64, usize)>>,
    slots: Vec<Option<Event>>,
    free_slots: Vec<usize>,
    pushed: u64,
}

impl EventQueue {
    fn push(&mut self, at: Nanoseconds, event: Event) {
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.pushed += 1;
        self.heap.push(Reverse((at, self.pushed, slot)));
    }

    fn pop(&mut self) -> Option<(Nanoseconds, Event)> {
        let Reverse((at, _, slot)) = self.heap.pop()?;
        self.free_slots.push(slot);
        Some((at, self.slots[slot].take()?))
    }
}

/// What the clients have seen.
#[derive(Default)]
struct Tally {
    operations: u64,
    failed: u64,
    reads: u64,
    stale_reads: u64,
    /// The number of operations by latency, in 128 buckets for each power of two.
    latencies: Vec<u64>,
}

impl Tally {
    fn add_latency(&mut self, latency: Nanoseconds) {
        let shift = (latency | 128).ilog2() - 7;
        self.latencies[shift as usize * 128 + (latency >> shift) as usize] += 1;
    }

    fn median_latency_ms(&self) -> f64 {
        let half = self.latencies.iter().sum::<u64>().div_ceil(2);
        let mut passed = 0;
        let reaches_half = |count: &u64| {
            passed += count;
            passed >= half
        };
        let bucket = self.latencies.iter().position(reaches_half).unwrap_or(0);
        let shift = (bucket / 128).saturating_sub(1);
        ((bucket - shift * 128) << shift) as f64 / 1e6
    }
}

struct World {
    now: Nanoseconds,
    /// When the load ends.
    until: Nanoseconds,
    queue: EventQueue,
    rng_state: u64,
    nodes: Vec<Node>,
    operations: PendingRequests<PendingOperation>,
    /// By client and key: the clock that the client saw last, which is the context of its next write.
    contexts: Vec<[Clock; KEYS]>,
    /// By key: a clock that covers all acknowledged writes.
    acknowledged: [Clock; KEYS],
    tally: Tally,
}

impl World {
    fn new(until: Nanoseconds) -> Self {
        let node = |_| Node {
            store: vec![Vec::new(); KEYS],
            writes: 0,
            requests: PendingRequests::new(),
        };
        Self {
            now: 0,
            until,
            queue: EventQueue::default(),
            rng_state: 7,
            nodes: (0..NODES).map(node).collect(),
            operations: PendingRequests::new(),
            contexts: vec![[[0; NODES]; KEYS]; CLIENTS],
            acknowledged: [[0; NODES]; KEYS],
            tally: Tally {
                latencies: vec![0; 64 * 128],
                ..Tally::default()
            },
        }
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Arrival if self.now >= self.until => {}
            Event::Arrival => self.begin_operation(),
            Event::ClientRequest { node, request } => self.coordinate(node, request),
            Event::ReplicaRequest {
                node,
                coordinator,
                request,
            } => {
                let id = request.id;
                let versions = self.apply(node, request);
                self.send(Event::ReplicaReply {
                    coordinator,
                    id,
                    versions,
                });
            }
            Event::ReplicaReply {
                coordinator,
                id,
                versions,
            } => self.reply(coordinator, id, versions),
            Event::ClientReply { id, versions } => self.end_operation(id, versions),
            Event::NodeAlarm { node } => {
                let (overdue, next_alarm) = self.nodes[node].requests.expire(self.now);
                for id in overdue {
                    self.send(Event::ClientReply { id, versions: None });
                }
                self.set_alarm(next_alarm, Event::NodeAlarm { node });
            }
            Event::ClientAlarm => {
                let (overdue, next_alarm) = self.operations.expire(self.now);
                self.tally.failed += overdue.len() as u64;
                self.set_alarm(next_alarm, Event::ClientAlarm);
            }
        }
    }

    /// Has a random client read or write a random key, and schedules the next arrival.
    fn begin_operation(&mut self) {
        self.tally.operations += 1;
        let id = self.tally.operations;
        let is_read = self.random_below(2) == 0;
        let client = self.random_below(CLIENTS);
        let key = self.random_below(KEYS);
        let write = (!is_read).then(|| Version {
            clock: self.contexts[client][key],
            value: Rc::new([id as u8; VALUE_BYTES]),
        });

        let operation = PendingOperation {
            client,
            key,
            is_read,
            began: self.now,
            acknowledged: self.acknowledged[key],
        };
        let alarm = self.operations.add(id, self.now + 2 * TIMEOUT, operation);
        self.set_alarm(alarm, Event::ClientAlarm);
        self.send(Event::ClientRequest {
            node: client % NODES,
            request: Request { id, key, write },
        });
        self.queue.push(id * SECOND / RATE, Event::Arrival);
    }

    /// Gives a write its clock, and sends a request to all replicas of its key.
    fn coordinate(&mut self, node: usize, mut request: Request) {
        if let Some(version) = &mut request.write {
            self.nodes[node].writes += 1;
            version.clock[node] = self.nodes[node].writes;
        }
        let alarm = self.nodes[node]
            .requests
            .add(request.id, self.now + TIMEOUT, ());
        self.set_alarm(alarm, Event::NodeAlarm { node });

        for replica in (request.key..request.key + REPLICAS).map(|place| place % NODES) {
            if replica == node {
                let versions = self.apply(node, request.clone());
                self.reply(node, request.id, versions);
            } else {
                self.send(Event::ReplicaRequest {
                    node: replica,
                    coordinator: node,
                    request: request.clone(),
                });
            }
        }
    }

    /// Stores a write and returns it, or returns the versions that a read asks for.
    fn apply(&mut self, node: usize, request: Request) -> Vec<Version> {
        let stored = &mut self.nodes[node].store[request.key];
        let Some(new) = request.write else {
            return stored.clone();
        };
        if !stored.iter().any(|old| covers(&old.clock, &new.clock)) {
            stored.retain(|old| !covers(&new.clock, &old.clock));
            stored.push(new.clone());
        }
        vec![new]
    }

    /// Answers the client with the first answer of a replica, because R = W = 1.
    fn reply(&mut self, coordinator: usize, id: OperationId, versions: Vec<Version>) {
        if self.nodes[coordinator].requests.open.remove(&id).is_some() {
            let versions = Some(versions);
            self.send(Event::ClientReply { id, versions });
        }
    }

    /// Counts an operation whose answer has reached its client.
    fn end_operation(&mut self, id: OperationId, versions: Option<Vec<Version>>) {
        let Some(operation) = self.operations.open.remove(&id) else {
            return;
        };
        let Some(versions) = versions else {
            self.tally.failed += 1;
            return;
        };
        let mut context = [0; NODES];
        for version in &versions {
            assert_eq!(version.value.len(), VALUE_BYTES);
            context = merge(context, version.clock);
        }
        self.contexts[operation.client][operation.key] = context;

        if operation.is_read {
            self.tally.reads += 1;
            self.tally.stale_reads += u64::from(!covers(&context, &operation.acknowledged));
        } else {
            self.acknowledged[operation.key] = merge(self.acknowledged[operation.key], context);
        }
        self.tally.add_latency(self.now - operation.began);
    }

    fn send(&mut self, message: Event) {
        self.queue.push(self.now + LATENCY, message);
    }

    fn set_alarm(&mut self, at: Option<Nanoseconds>, alarm: Event) {
        if let Some(at) = at {
            self.queue.push(at, alarm);
        }
    }

    /// Draws a number with the generator SplitMix64.
    fn random_below(&mut self, bound: usize) -> usize {
        self.rng_state = self.rng_state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.rng_state;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((u128::from(bits ^ (bits >> 31)) * bound as u128) >> 64) as usize
    }
}

/// True if `one` has seen every write that `other` has seen.
fn covers(one: &Clock, other: &Clock) -> bool {
    one.iter().zip(other).all(|(own, others)| own >= others)
}

fn merge(one: Clock, other: Clock) -> Clock {
    std::array::from_fn(|node| one[node].max(other[node]))
}

fn main() {
    // `cargo bench` passes a flag of its own.
    let argument = std::env::args().skip(1).find(|word| word != "--bench");
    let load_s: u64 = argument.map_or(400, |text| {
        text.parse()
            .expect("the argument is a whole number of seconds")
    });

    let mut world = World::new(load_s * SECOND);
    world.queue.push(0, Event::Arrival);
    while let Some((at, event)) = world.queue.pop() {
        world.now = at;
        world.on_event(event);
    }

    let tally = world.tally;
    println!("{} operations, {} failed", tally.operations, tally.failed);
    println!("{} of {} reads were stale", tally.stale_reads, tally.reads);
    println!("median latency: {:.1} ms", tally.median_latency_ms());
}

const NODES: usize = 5;
const REPLICAS: usize = 3;
const CLIENTS: usize = 15;
const KEYS: usize = 100;
const VALUE_BYTES: usize = 100;
/// Operations per second.
const RATE: u64 = 750;
const SECOND: Nanoseconds = 1_000_000_000;
const LATENCY: Nanoseconds = 4_000_000;
const TIMEOUT: Nanoseconds = 500_000_000;
