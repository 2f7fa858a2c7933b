//! Owns the replica. It handles inputs in batches and syncs once per batch.
//!
//! The driver has a thread, so that sockets are served while it waits for the disk or works through a long queue. Waking that thread
//! costs more than most inputs do, so a few inputs that cannot block are handled by the task that would wake it.

use super::Reporter;
use super::discovery::AddressBook;
use super::outbox::Delivery;
use super::queue::Queue;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{io, thread};
use tidemark_core::event::Event;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::span::Span;
use tidemark_core::wire::RollReply;
use tidemark_replica::conditions::{MachineConditions, SharedConditions};
use tidemark_replica::config::Config;
use tidemark_replica::durability::{BATCH, DiskAction};
use tidemark_replica::input::{Input, Output};
use tidemark_replica::invariants::panic_message;
use tidemark_replica::membership_order::MembershipOrder;
use tidemark_replica::replica::Replica;
use tidemark_replica::request::{CallId, Refusal, Reply, Request, StatusCode};
use tidemark_replica::storage::StorageError;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinSet, yield_now};

/// A replica and the destinations of its outputs.
pub(super) struct Driver {
    replica: Replica,
    orders: Arc<Queue<QueuedInput>>,
    outbox: Arc<Queue<Delivery>>,
    reporter: Reporter,
    /// Set if nodes may join that the plan does not list.
    pub(super) addresses: Option<watch::Receiver<AddressBook>>,
    machine: SharedConditions,
    /// The machine's conditions, as of the current batch.
    conditions: MachineConditions,
    /// Callers waiting for a reply. One that cancels stays here until the core replies, at the latest by the request's deadline.
    waiting: BTreeMap<CallId, Caller>,
    /// The replica's pending outputs; empty between inputs.
    outputs: Vec<Output>,
    /// Whether the outbox has received anything since its task was last woken.
    has_put: bool,
    /// The orders being handled; empty between batches.
    batch: Vec<QueuedInput>,
    /// When the thread wakes by itself. `None` until it first sleeps, and after a failure.
    sleeps_until: Option<Duration>,
    /// A failure of the storage that the thread has yet to learn.
    failed: Option<StorageError>,
}

/// Whether a storage engine may keep its caller waiting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StorageBlocking {
    Never,
    Sometimes,
}

impl StorageBlocking {
    pub(super) fn of(config: &Config) -> Self {
        match config.storage.kind.as_str() {
            "memory" | "model" => Self::Never,
            _ => Self::Sometimes,
        }
    }
}

/// A driver's thread, which ends by itself only if the storage fails.
pub(super) type DriverThread = JoinHandle<Result<(), StorageError>>;

/// A handle to a driver's bounded input queue.
#[derive(Clone)]
pub(super) struct Inbox {
    orders: Arc<Queue<QueuedInput>>,
    /// The next ticket. Tickets are never reused.
    call_ids: Arc<AtomicU64>,
    driver: thread::Thread,
    reporter: Reporter,
}

/// The result of a membership request.
type MembershipResult = Result<Box<RollReply>, Refusal>;

/// An input, the time it was queued, and the caller waiting for the answer.
struct QueuedInput {
    since: Duration,
    input: Input,
    caller: Option<(CallId, Caller)>,
}

enum Caller {
    Client(oneshot::Sender<Reply>),
    /// Asks for the member list, or for a membership change.
    Administrator(oneshot::Sender<MembershipResult>),
}

impl Driver {
    /// Creates a driver that queues at most `limit` orders and puts its messages and replies in `outbox`.
    pub(super) fn new(
        replica: Replica,
        limit: u32,
        outbox: Arc<Queue<Delivery>>,
        reporter: Reporter,
        machine: SharedConditions,
    ) -> Self {
        Self {
            replica,
            orders: Arc::new(Queue::new(limit)),
            outbox,
            reporter,
            addresses: None,
            machine,
            conditions: MachineConditions::default(),
            waiting: BTreeMap::new(),
            outputs: Vec::new(),
            has_put: false,
            batch: Vec::new(),
            sleeps_until: None,
            failed: None,
        }
    }

    /// Starts the thread and the task that wakes it. The returned receiver resolves when the thread ends for any reason.
    pub(super) fn start(
        self,
        waits: StorageBlocking,
        bells: &mut JoinSet<()>,
    ) -> io::Result<(Inbox, DriverThread, oneshot::Receiver<()>)> {
        let (alive, died) = oneshot::channel::<()>();
        let (orders, reporter) = (Arc::clone(&self.orders), self.reporter.clone());
        let name = format!("driver {}", self.reporter.id);
        let driver = Arc::new(Mutex::new(self));
        let at_hand = match waits {
            StorageBlocking::Never => Arc::downgrade(&driver),
            StorageBlocking::Sometimes => Weak::new(),
        };
        let thread = thread::Builder::new().name(name).spawn(move || {
            let _alive = alive;
            Self::run(driver)
        })?;
        let inbox = Inbox {
            orders,
            call_ids: Arc::default(),
            driver: thread.thread().clone(),
            reporter,
        };
        let bell = DriverWaker {
            inbox: inbox.clone(),
            at_hand,
        };
        bells.spawn(bell.toll());
        Ok((inbox, thread, died))
    }

    fn run(driver: Arc<Mutex<Self>>) -> Result<(), StorageError> {
        let lock = || driver.lock().expect("the replica does not panic");
        lock().take_inventory();
        loop {
            let Some(rest) = lock().work()? else {
                return Ok(());
            };
            thread::park_timeout(rest);
        }
    }

    fn take_inventory(&self) {
        for stored in self.replica.inventory(self.reporter.clock.elapsed()) {
            self.reporter.note(stored);
        }
    }

    /// Handles orders and alarms until none is left. Returns how long the thread may sleep, or `None` if it is to end.
    fn work(&mut self) -> Result<Option<Duration>, StorageError> {
        self.sleeps_until = None;
        self.failed.take().map_or(Ok(()), Err)?;
        while self.orders.take(BATCH, &mut self.batch) {
            let now = self.reporter.clock.elapsed();
            self.look_at_machine(now);
            let due = self.replica.next_timeout().unwrap_or(Duration::MAX);
            if self.batch.is_empty() && due > now {
                self.sleeps_until = Some(due);
                return Ok(Some(due - now));
            }
            self.handle_batch()?;
        }
        self.replica.sync().map(|()| None)
    }

    /// Handles the queued orders in place of the sleeping thread, if that is quick. Returns whether the thread may sleep on.
    fn stand_in(&mut self) -> bool {
        let Some(sleeps_until) = self.sleeps_until else {
            return false;
        };
        self.look_at_machine(self.reporter.clock.elapsed());
        if !self.conditions.slow_sync.is_zero() || !self.orders.take_all(FEW, &mut self.batch) {
            return false;
        }
        if let Err(failed) = self.handle_batch() {
            (self.failed, self.sleeps_until) = (Some(failed), None);
            return false;
        }
        let due = self.replica.next_timeout();
        due.is_none_or(|due| due >= sleeps_until)
    }

    fn handle_batch(&mut self) -> Result<(), StorageError> {
        let mut batch = std::mem::take(&mut self.batch);
        let handled = self.handle(&mut batch);
        self.batch = batch;
        handled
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

    fn handle(&mut self, batch: &mut Vec<QueuedInput>) -> Result<(), StorageError> {
        if let Some(addresses) = &mut self.addresses
            && addresses.has_changed().unwrap_or(false)
        {
            for node in addresses.borrow_and_update().0.keys() {
                self.replica.introduce(*node);
            }
        }
        let (began, size) = (self.reporter.clock.elapsed(), batch.len());
        if self.replica.next_timeout().is_some_and(|due| due <= began) {
            self.input(Duration::ZERO, Input::Timeout);
        }
        for order in batch.extract_if(.., |order| !order.input.may_store()) {
            self.execute(began, order);
        }
        self.ring();
        for order in batch.drain(..) {
            self.execute(began, order);
        }
        // A leader sends the entries of the whole batch now, so that its followers sync while it does.
        if self.replica.next_timeout().is_some_and(|due| due <= began) {
            self.input(Duration::ZERO, Input::Timeout);
        }
        self.ring();
        let handled = self.reporter.clock.elapsed();
        if self.replica.end_batch(handled, &mut self.outputs)? == DiskAction::Sync {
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

    fn execute(&mut self, began: Duration, order: QueuedInput) {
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
        let handle = || self.replica.handle(now, waited, input, &mut self.outputs);
        if let Err(panic) = catch_unwind(AssertUnwindSafe(handle)) {
            let (id, at) = (self.reporter.id, Span(now.elapsed));
            eprintln!(
                "tidemark: {id} panicked at {at}: {}",
                panic_message(&*panic)
            );
            resume_unwind(panic);
        }
        self.release();
    }

    /// Dispatches the replica's pending outputs.
    fn release(&mut self) {
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Note(event) => self.reporter.note(event),
                Output::Send(to, message) => self.deliver(Delivery::Send(to, message)),
                Output::Reply(call_id, reply) => {
                    if let Some(Caller::Client(caller)) = self.waiting.remove(&call_id) {
                        self.deliver(Delivery::Reply(caller, reply));
                    }
                }
                Output::Enrolled(call_id, enrolled) => {
                    if let Some(Caller::Administrator(caller)) = self.waiting.remove(&call_id) {
                        // The caller may have cancelled.
                        let _ = caller.send(enrolled.map(|it| Box::new(self.replica.roll(*it))));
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
        self.order(operation, Caller::Client, |call_id| {
            Input::Request(call_id, request)
        })
    }

    /// Asks the driver for the member list, or for a membership change.
    pub(super) fn request_members(
        &self,
        order: Option<MembershipOrder>,
    ) -> Result<oneshot::Receiver<MembershipResult>, Refusal> {
        self.order(
            OperationId::NONE,
            Caller::Administrator,
            |call_id| match order {
                Some(order) => Input::Order(call_id, order),
                None => Input::Enrol(call_id, None),
            },
        )
    }

    fn order<T>(
        &self,
        operation: OperationId,
        caller: impl FnOnce(oneshot::Sender<T>) -> Caller,
        input: impl FnOnce(CallId) -> Input,
    ) -> Result<oneshot::Receiver<T>, Refusal> {
        let (reply, answer) = oneshot::channel();
        let call_id = CallId(self.call_ids.fetch_add(1, Ordering::Relaxed));
        let caller = Some((call_id, caller(reply)));
        match self.orders.push(self.order_of(input(call_id), caller)) {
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
                Err(Refusal::new(StatusCode::ResourceExhausted, message))
            }
            Err(TrySendError::Closed(_)) => Err(Refusal::new(
                StatusCode::Unavailable,
                "the node has stopped",
            )),
        }
    }

    fn order_of(&self, input: Input, caller: Option<(CallId, Caller)>) -> QueuedInput {
        QueuedInput {
            since: self.reporter.clock.elapsed(),
            input,
            caller,
        }
    }

    /// Queues a peer's message. If the queue is full, drops the message and records the drop.
    pub(super) fn on_message(&self, from: NodeId, message: Message) {
        let order = self.order_of(Input::Message(from, message), None);
        match self.orders.push(order) {
            Err(TrySendError::Full(QueuedInput {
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

/// Makes the driver handle its orders. Dropping it stops the driver.
struct DriverWaker {
    inbox: Inbox,
    /// The driver, unless only its own thread may use it.
    at_hand: Weak<Mutex<Driver>>,
}

impl DriverWaker {
    /// Acts once for all inputs that arrive in one scheduler pass.
    async fn toll(self) {
        loop {
            self.inbox.orders.rung().await;
            let stand_in = |driver: Arc<Mutex<Driver>>| {
                driver.try_lock().is_ok_and(|mut driver| driver.stand_in())
            };
            if !self.at_hand.upgrade().is_some_and(stand_in) {
                // Let all other ready tasks run first.
                yield_now().await;
                self.inbox.driver.unpark();
            }
        }
    }
}

impl Drop for DriverWaker {
    fn drop(&mut self) {
        self.inbox.stop();
    }
}

/// The most inputs that are handled without the thread. More are worth a second core.
const FEW: usize = 8;
/// Batches that take longer than this are reported.
const SLOW: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests;
