//! The thread that owns the replica. It handles inputs in batches and syncs once per batch.

use super::Reporter;
use super::outbox::Delivery;
use super::queue::Queue;
use crate::conditions::{Conditions, Shared};
use crate::durability::{BATCH, Due};
use crate::input::{Input, Output};
use crate::partitioner::Change;
use crate::replica::Replica;
use crate::request::{Code, Enrolled, Refusal, Reply, Request, Ticket};
use crate::storage::Failed;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tidemark_proto::event::Event;
use tidemark_proto::id::{NodeId, OperationId};
use tidemark_proto::message::Message;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::oneshot;
use tokio::task::{JoinSet, yield_now};

/// A replica and the destinations of its outputs.
pub(super) struct Driver {
    replica: Replica,
    orders: Arc<Queue<Order>>,
    outbox: Arc<Queue<Delivery>>,
    reporter: Reporter,
    machine: Shared,
    /// The machine's conditions, as of the current batch.
    conditions: Conditions,
    /// Callers waiting for a reply. One that cancels stays here until the core replies, at the latest by the request's deadline.
    waiting: BTreeMap<Ticket, Caller>,
    /// The replica's pending outputs; empty between inputs.
    outputs: Vec<Output>,
    /// Whether the outbox has received anything since its task was last woken.
    has_put: bool,
}

/// A driver's thread, which ends by itself only if the storage fails.
pub(super) type Thread = JoinHandle<Result<(), Failed>>;

/// A handle to a driver's bounded input queue.
#[derive(Clone)]
pub(super) struct Inbox {
    orders: Arc<Queue<Order>>,
    /// The next ticket. Tickets are never reused.
    tickets: Arc<AtomicU64>,
    driver: thread::Thread,
    reporter: Reporter,
}

/// The result of a membership request.
type Told = Result<Box<Enrolled>, Refusal>;

/// An input, the time it was queued, and the caller waiting for the answer.
struct Order {
    since: Duration,
    input: Input,
    caller: Option<(Ticket, Caller)>,
}

enum Caller {
    Client(oneshot::Sender<Reply>),
    /// Asks for the member list, or for a membership change.
    Administrator(oneshot::Sender<Told>),
}

impl Driver {
    /// Creates a driver that queues at most `limit` orders and puts its messages and replies in `outbox`.
    pub(super) fn new(
        replica: Replica,
        limit: u32,
        outbox: Arc<Queue<Delivery>>,
        reporter: Reporter,
        machine: Shared,
    ) -> Self {
        Self {
            replica,
            orders: Arc::new(Queue::new(limit)),
            outbox,
            reporter,
            machine,
            conditions: Conditions::default(),
            waiting: BTreeMap::new(),
            outputs: Vec::new(),
            has_put: false,
        }
    }

    /// Starts the thread and the task that wakes it. The returned receiver resolves when the thread ends for any reason.
    pub(super) fn start(
        self,
        bells: &mut JoinSet<()>,
    ) -> io::Result<(Inbox, Thread, oneshot::Receiver<()>)> {
        let (alive, died) = oneshot::channel::<()>();
        let (orders, reporter) = (Arc::clone(&self.orders), self.reporter.clone());
        let name = format!("driver {}", self.reporter.id);
        let thread = thread::Builder::new().name(name).spawn(move || {
            let _alive = alive;
            self.run()
        })?;
        let inbox = Inbox {
            orders,
            tickets: Arc::default(),
            driver: thread.thread().clone(),
            reporter,
        };
        bells.spawn(Bell(inbox.clone()).toll());
        Ok((inbox, thread, died))
    }

    fn run(mut self) -> Result<(), Failed> {
        for stored in self.replica.inventory(self.reporter.clock.elapsed()) {
            self.reporter.note(stored);
        }
        let mut batch = Vec::with_capacity(BATCH);
        while self.orders.take(BATCH, &mut batch) {
            let now = self.reporter.clock.elapsed();
            self.look_at_machine(now);
            match self.replica.next_timeout() {
                _ if !batch.is_empty() => self.handle(&mut batch)?,
                None => thread::park(),
                Some(due) if due <= now => self.handle(&mut batch)?,
                Some(due) => thread::park_timeout(due - now),
            }
        }
        self.replica.sync()
    }

    /// Reads the current machine faults and applies them to the replica.
    fn look_at_machine(&mut self, now: Duration) {
        self.conditions = self.machine.take();
        let drift = self.conditions.skew.steady_drift();
        self.replica.set_drift(now, drift);
        if let Some(seed) = self.conditions.rot {
            self.replica.disk().rot(seed, self.reporter.id);
        }
    }

    fn handle(&mut self, batch: &mut Vec<Order>) -> Result<(), Failed> {
        let (began, size) = (self.reporter.clock.elapsed(), batch.len());
        if self.replica.next_timeout().is_some_and(|due| due <= began) {
            self.input(Duration::ZERO, Input::Timeout);
        }
        for order in batch.extract_if(.., |order| !order.input.may_store()) {
            self.carry_out(began, order);
        }
        self.ring();
        for order in batch.drain(..) {
            self.carry_out(began, order);
        }
        // A leader sends the entries of the whole batch now, so that its followers sync while it does.
        if self.replica.next_timeout().is_some_and(|due| due <= began) {
            self.input(Duration::ZERO, Input::Timeout);
        }
        self.ring();
        let handled = self.reporter.clock.elapsed();
        if self.replica.end_batch(handled, &mut self.outputs)? == Due::Sync {
            self.wait(self.conditions.slow_sync);
        }
        self.release();
        self.ring();
        let took = self.reporter.clock.elapsed() - began;
        if took > SLOW {
            let sync = took - (handled - began);
            let reason = format!(
                "a batch of {size} inputs took {took:?}, including {sync:?} to sync and send"
            );
            self.reporter.refuse(OperationId::NONE, reason);
        }
        Ok(())
    }

    fn carry_out(&mut self, began: Duration, order: Order) {
        self.waiting.extend(order.caller);
        self.input(began.saturating_sub(order.since), order.input);
    }

    /// Blocks for `time` to simulate a slow disk. Wake-ups do not shorten the wait.
    fn wait(&self, time: Duration) {
        let until = self.reporter.clock.elapsed() + time;
        while let Some(left) = until.checked_sub(self.reporter.clock.elapsed())
            && !left.is_zero()
        {
            thread::park_timeout(left);
        }
    }

    fn input(&mut self, waited: Duration, input: Input) {
        let now = self.conditions.skew.apply(self.reporter.clock.now());
        if let Input::Message(from, message) = &input {
            self.reporter.note(Event::Received {
                at: now.elapsed,
                operation: message.operation(),
                from: *from,
                to: self.reporter.id,
                method: message.method(),
            });
        }
        self.replica.handle(now, waited, input, &mut self.outputs);
        self.release();
    }

    /// Dispatches the replica's pending outputs.
    fn release(&mut self) {
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Note(event) => self.reporter.note(event),
                Output::Send(to, message) => self.deliver(Delivery::Send(to, message)),
                Output::Reply(ticket, reply) => {
                    if let Some(Caller::Client(caller)) = self.waiting.remove(&ticket) {
                        self.deliver(Delivery::Reply(caller, reply));
                    }
                }
                Output::Enrolled(ticket, enrolled) => {
                    if let Some(Caller::Administrator(caller)) = self.waiting.remove(&ticket) {
                        // The caller may have cancelled.
                        let _ = caller.send(enrolled);
                    }
                }
            }
        }
        self.outputs = outputs;
    }

    fn deliver(&mut self, delivery: Delivery) {
        self.has_put = true;
        if let Err(TrySendError::Full(Delivery::Send(to, message))) = self.outbox.push(delivery) {
            let method = message.method();
            let reason = format!("a {method} message to {to} was dropped: the outbox is full");
            self.reporter.refuse(message.operation(), reason);
        }
    }

    /// Wakes the outbox task once for all new deliveries.
    fn ring(&mut self) {
        if std::mem::take(&mut self.has_put) {
            self.outbox.ring();
        }
    }
}

impl Drop for Driver {
    /// Tells waiting callers that the driver has stopped.
    fn drop(&mut self) {
        self.orders.abandon();
        self.outbox.close();
        self.outbox.ring();
    }
}

impl Inbox {
    /// Queues a client request and returns a receiver for the reply.
    pub(super) fn ask(&self, request: Request) -> Result<oneshot::Receiver<Reply>, Refusal> {
        let operation = request.operation;
        self.order(operation, Caller::Client, |ticket| {
            Input::Request(ticket, request)
        })
    }

    /// Asks the driver for the member list, or for a membership change.
    pub(super) fn enrol(&self, change: Option<Change>) -> Result<oneshot::Receiver<Told>, Refusal> {
        self.order(OperationId::NONE, Caller::Administrator, |ticket| {
            Input::Enrol(ticket, change)
        })
    }

    fn order<T>(
        &self,
        operation: OperationId,
        caller: impl FnOnce(oneshot::Sender<T>) -> Caller,
        input: impl FnOnce(Ticket) -> Input,
    ) -> Result<oneshot::Receiver<T>, Refusal> {
        let (reply, answer) = oneshot::channel();
        let ticket = Ticket(self.tickets.fetch_add(1, Ordering::Relaxed));
        let caller = Some((ticket, caller(reply)));
        match self.orders.push(self.order_of(input(ticket), caller)) {
            Ok(()) => {
                self.orders.ring();
                Ok(answer)
            }
            Err(TrySendError::Full(_)) => {
                let message = format!(
                    "{} inputs are queued for the node, which is the limit",
                    self.orders.limit()
                );
                self.reporter.refuse(operation, message.clone());
                Err(Refusal::new(Code::ResourceExhausted, message))
            }
            Err(TrySendError::Closed(_)) => {
                Err(Refusal::new(Code::Unavailable, "the node has stopped"))
            }
        }
    }

    fn order_of(&self, input: Input, caller: Option<(Ticket, Caller)>) -> Order {
        Order {
            since: self.reporter.clock.elapsed(),
            input,
            caller,
        }
    }

    /// Queues a peer's message. If the queue is full, drops the message and records the drop.
    pub(super) fn hear(&self, from: NodeId, message: Message) {
        let order = self.order_of(Input::Message(from, message), None);
        match self.orders.push(order) {
            Err(TrySendError::Full(Order {
                input: Input::Message(_, message),
                ..
            })) => {
                let (method, limit) = (message.method(), self.orders.limit());
                let reason = format!(
                    "a {method} message from {from} was dropped: {limit} inputs are already queued"
                );
                self.reporter.refuse(message.operation(), reason);
            }
            _ => self.orders.ring(),
        }
    }

    /// Stops the driver once it has drained its queue.
    pub(super) fn stop(&self) {
        self.orders.close();
        self.driver.unpark();
    }
}

/// Wakes the driver. Dropping the bell stops the driver.
struct Bell(Inbox);

impl Bell {
    /// Wakes the driver once for all inputs that arrive in one scheduler pass.
    async fn toll(self) {
        loop {
            self.0.orders.rung().await;
            // Let all other ready tasks run first.
            yield_now().await;
            self.0.driver.unpark();
        }
    }
}

impl Drop for Bell {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Batches that take longer than this are reported.
const SLOW: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, storage};
    use bytes::Bytes;
    use serde_json::json;
    use tidemark_proto::clock::Clock;
    use tidemark_proto::skew::Skew;
    use tidemark_proto::wire::{self, StoredVersion};
    use tokio::sync::oneshot::error::TryRecvError;

    /// Otherwise a power loss could undo an acknowledged write.
    #[test]
    fn a_reply_waits_for_the_sync_and_a_request_to_a_peer_does_not() {
        let mut driver = driver(json!({ "kind": "model" }));
        let _caller = ask_now(&mut driver, put());
        let deliveries = delivered(&driver);
        assert!(matches!(
            deliveries[..],
            [Delivery::Send(_, Message::Store(_))]
        ));
        driver.handle(&mut Vec::new()).unwrap();
        let deliveries = delivered(&driver);
        assert!(matches!(
            deliveries[..],
            [Delivery::Reply(_, Reply::Written(_))]
        ));
    }

    /// Otherwise replies to reads, and to writes that other replicas have acknowledged, would wait for an extra sync.
    #[test]
    fn what_stores_nothing_does_not_wait_for_the_sync_of_its_batch() {
        let mut driver = driver(json!({ "kind": "model" }));
        let get = wire::GetRequest {
            key: "k".to_owned(),
            ..Default::default()
        };
        let [(put, _one), (get, _other)] = [asked(1, put()), asked(2, get.into())];
        driver.handle(&mut vec![put, get]).unwrap();
        let deliveries = delivered(&driver);
        assert!(matches!(
            deliveries[..],
            [
                Delivery::Send(_, Message::Fetch(_)),
                Delivery::Reply(_, Reply::Got(_)),
                Delivery::Send(_, Message::Store(_)),
                Delivery::Reply(_, Reply::Written(_)),
            ]
        ));
    }

    /// Otherwise an engine that never syncs would delay every reply to the end of its batch.
    #[test]
    fn nothing_waits_where_nothing_is_to_be_synced() {
        for storage in [
            json!({ "kind": "memory" }),
            json!({ "kind": "model", "sync": "off" }),
        ] {
            let mut driver = driver(storage);
            let _caller = ask_now(&mut driver, put());
            let deliveries = delivered(&driver);
            assert!(matches!(
                deliveries[..],
                [_, Delivery::Reply(_, Reply::Written(_))]
            ));
        }
    }

    /// Otherwise committed data would stay unsynced until the next write, or every batch would be synced.
    #[test]
    fn the_disk_is_given_what_the_kernel_has_once_an_interval() {
        let interval = json!({ "kind": "model", "sync": "interval", "interval": "1s" });
        let mut driver = driver(interval);
        let _caller = ask_now(&mut driver, put());
        let (replica, mut out) = (&mut driver.replica, Vec::new());
        let due = [0, 0, 999, 1_000, 1_000, 5_000].map(|now| {
            let due = replica.end_batch(Duration::from_millis(now), &mut out);
            (due.unwrap(), out.drain(..).count())
        });
        use Due::{Commit, Nothing, Sync};
        let nothing = (Nothing, 0);
        let first = (Commit, 1); // The reply waits for the kernel.
        assert_eq!(due, [first, nothing, nothing, (Sync, 0), nothing, nothing]);
    }

    /// Otherwise an overloaded node would serve abandoned requests, or waste work that other nodes have done.
    #[test]
    fn under_overload_what_has_waited_too_long_is_refused_if_a_client_asks_it() {
        let mut driver = driver(json!({ "kind": "memory" }));
        driver.reporter.clock = Clock::since(0);
        let now = driver.reporter.clock.elapsed();
        for interval in 0..2 {
            let at = now + interval * Duration::from_secs(3_600);
            driver.replica.hear_wait(at, Duration::from_millis(21));
        }
        let fetch = wire::Fetch {
            key: "k".into(),
            ..Default::default()
        };
        // Both have waited since the machine was started.
        let (asked, _caller) = asked(1, put());
        let heard = Order {
            since: Duration::ZERO,
            input: Input::Message(NodeId::node(2), Message::Fetch(fetch)),
            caller: None,
        };
        let mut orders = vec![asked, heard];
        driver.handle(&mut orders).unwrap();
        let deliveries = delivered(&driver);
        let [
            Delivery::Send(_, Message::FetchReply(_)),
            Delivery::Reply(_, Reply::Refused(refusal)),
        ] = &deliveries[..]
        else {
            panic!("{} deliveries", deliveries.len());
        };
        assert_eq!(refusal.code, Code::ResourceExhausted);
    }

    /// Otherwise a client would wait for ever for a node whose driver has died.
    #[test]
    fn whoever_waits_for_a_driver_that_has_ended_learns_it() {
        let driver = driver(json!({ "kind": "memory" }));
        let (order, mut caller) = asked(1, put());
        assert!(driver.orders.push(order).is_ok());
        let (orders, outbox) = (Arc::clone(&driver.orders), Arc::clone(&driver.outbox));
        drop(driver);
        assert!(matches!(caller.try_recv(), Err(TryRecvError::Closed)));
        let (late, _) = asked(2, put());
        assert!(matches!(orders.push(late), Err(TrySendError::Closed(_))));
        assert!(!outbox.take(1, &mut Vec::new()));
    }

    /// If this fails, bits never flip on a real node's disk, or flip again with every other change of its machine.
    #[test]
    fn bits_flip_once_and_are_found_by_the_next_read() {
        let mut driver = driver(json!({ "kind": "model" }));
        let keys: Vec<Bytes> = (0..100).map(|key: u32| key.to_string().into()).collect();
        let mut damaged = |machine: Conditions| {
            driver.machine.set(machine);
            driver.look_at_machine(Duration::ZERO);
            let disk = driver.replica.disk();
            let damaged = keys.iter().filter(|key| disk.load(key).is_err()).count();
            for key in &keys {
                disk.store(key, vec![StoredVersion::default()]).unwrap();
            }
            damaged
        };
        let rot = Conditions {
            rot: Some(7),
            ..Conditions::default()
        };
        assert_eq!(damaged(rot), 0, "nothing is stored yet");
        assert!((1..50).contains(&damaged(rot)));
        assert_eq!(damaged(Conditions::default()), 0);
    }

    /// If this fails, a drift of the clock that timers use changes nothing on a real node.
    #[test]
    fn alarms_are_due_sooner_if_the_clock_of_timers_is_fast() {
        let mut driver = driver(json!({ "kind": "memory" }));
        let _caller = ask_now(&mut driver, put());
        let due = driver.replica.next_timeout().unwrap();
        driver.machine.set(Conditions {
            skew: Skew::SteadyDrift(1.0),
            ..Conditions::default()
        });
        driver.look_at_machine(Duration::ZERO);
        let sooner = driver.replica.next_timeout().unwrap();
        assert!(2 * sooner - due < Duration::from_nanos(2));
    }

    /// Makes the driver handle a client request immediately.
    fn ask_now(driver: &mut Driver, request: Request) -> oneshot::Receiver<Reply> {
        let (order, caller) = asked(1, request);
        driver.carry_out(Duration::ZERO, order);
        caller
    }

    /// A client's order that has been queued since the clock's epoch.
    fn asked(ticket: u64, request: Request) -> (Order, oneshot::Receiver<Reply>) {
        let (ticket, (reply, caller)) = (Ticket(ticket), oneshot::channel());
        let order = Order {
            since: Duration::ZERO,
            input: Input::Request(ticket, request),
            caller: Some((ticket, Caller::Client(reply))),
        };
        (order, caller)
    }

    fn delivered(driver: &Driver) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        assert!(driver.outbox.take(usize::MAX, &mut deliveries));
        deliveries
    }

    /// A driver of n1 in a cluster of two that both hold every key.
    fn driver(storage_choice: serde_json::Value) -> Driver {
        let config: Config = serde_json::from_value(json!({
            "seed": 7, "nodes": ["n1", "n2"], "gateways": [],
            "partitioner": { "kind": "token-ring" }, "versioning": { "kind": "vector" },
            "membership": { "kind": "fixed" }, "repair": [], "storage": storage_choice,
            "replication": { "kind": "strict", "n": 2, "r": 1, "w": 1 }, "limits": {},
            "admission": { "interval": "1h" },
        }))
        .unwrap();
        let id = NodeId::node(1);
        let replica = Replica::new(&config, id, 1, storage(&config, id, None).unwrap()).unwrap();
        let reporter = Reporter {
            id,
            clock: Clock::start(),
            note: None,
        };
        let outbox = Arc::new(Queue::new(config.limits.queue));
        Driver::new(
            replica,
            config.limits.queue,
            outbox,
            reporter,
            Shared::default(),
        )
    }

    fn put() -> Request {
        let (key, value) = ("k".to_owned(), "v".into());
        wire::PutRequest {
            key,
            value,
            ..Default::default()
        }
        .into()
    }
}
