//! All clients of a run as one state machine. It does no I/O: the back-ends carry out its requests and return the replies, so all of them
//! see the same load.
//!
//! A back-end calls [`Clients::act`] at the time that [`Clients::next_due`] gives, and [`Clients::answered`] for each reply. An operation
//! begins at an arrival time, whether or not earlier ones have ended (`arrivals.rs`), or else after its client's previous one
//! (`closed_loop.rs`). The workload chooses what it does (`intent.rs`), and the router chooses the node (`route.rs`). When an attempt ends,
//! the operation is recorded, retried, or followed by another one, such as the write after a read (`completion.rs`).

mod arrivals;
mod change;
mod closed_loop;
mod completion;
mod failover;
mod initial_keys;
mod intent;
mod members;
mod multi_key;
mod pending_operation;
mod request_options;
mod retries;
mod route;
mod scan;
mod script;
mod trace;
mod value;

pub use initial_keys::InitialKey;
use tidemark_core::time::earlier;
use tidemark_plan_language::client::ClientOptions;
pub use value::{is_intact, writer_of};

use arrivals::ArrivalTimes;
use bytes::Bytes;
use closed_loop::ClosedLoop;
use pending_operation::{FollowUp, LastRead, OperationStart, PendingOperation};
use rand_xoshiro::Xoshiro256PlusPlus;
use request_options::ClientClocks;
use retries::RetryPolicy;
use route::Router;
use scan::ScanMethod;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Operation, OperationKind, Purpose};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_plan_language::workload::trace::TraceOperation;
use tidemark_plan_language::workload::{ObjectKind, ScheduledStep, Workload};
use tidemark_plan_language::{Plan, workload};
use tidemark_replica::partitioner::MemberList;
use tidemark_replica::random;
use tidemark_replica::request::{
    ReadQuorumOptions, Refusal, Reply, Request, StatusCode, WriteQuorumOptions,
};
use tidemark_stats::lookup::{FastMap, FastSet};
use tidemark_verdict::Incident;

/// What the clients ask the back-end to do.
#[derive(Debug)]
pub enum ClientAction {
    /// Send a request, and pass the reply to [`Clients::answered`].
    Send {
        /// The attempt's number, which identifies the reply.
        attempt: u64,
        /// The client that asks.
        client: NodeId,
        /// The node to ask.
        node: NodeId,
        /// The request.
        request: Request,
    },
    /// Report an event to the observer.
    Note(Event),
}

/// The clients of a run.
pub struct Clients {
    seed: u64,
    options: ClientOptions,
    workload: Box<dyn Workload>,
    /// The kind of object that the workload's keys hold.
    object: ObjectKind,
    router: Router,
    retry_policy: RetryPolicy,
    /// How often one operation may fail over to another node.
    max_failovers: u32,
    /// True if the network may deliver a forwarded write twice.
    has_duplicates: bool,
    /// The random generator that picks which client issues each operation of an open loop.
    client_rng: Xoshiro256PlusPlus,
    /// Drives the workload's choice of operations and keys.
    workload_rng: Xoshiro256PlusPlus,
    /// The load of each group of clients. A plan without groups has one for all clients.
    loads: Vec<GroupLoad>,
    /// The clients that belong to a group, and those of them that may write. If none may, all count as writers of the initial keys.
    active: Vec<NodeId>,
    writers: Vec<NodeId>,
    /// The state of the closed loop, in which each client waits for its reply before it begins its next operation. `None` in an open loop,
    /// where operations begin at times that do not depend on replies.
    closed_loop: Option<ClosedLoop>,
    value_length_rng: Xoshiro256PlusPlus,
    /// N, the number of replicas of a key. The write of an initial key waits for all of them.
    all_replicas: u32,
    scan_method: ScanMethod,
    /// The clients' clocks; `None` if writes carry no timestamps.
    clocks: Option<ClientClocks>,
    /// The state of the recorded trace that the workload replays; `None` if the workload is not a trace.
    trace: Option<trace::TraceReplay>,
    /// The state of each client, starting with `c1`.
    sessions: Vec<Session>,
    /// When each task is due, earliest first.
    task_queue: BinaryHeap<Reverse<TaskDeadline>>,
    /// The scheduled tasks, by their numbers.
    tasks: BTreeMap<u64, ScheduledTask>,
    tasks_scheduled: u64,
    /// The number of initial keys written so far. Clients take turns in writing them.
    preloaded_keys: u64,
    /// The keys that were not preloaded, and whose replicas have been reported to the observer.
    placed_keys: FastSet<Bytes>,
    /// The attempts in flight, by their numbers. All have the same timeout, so the first expires first.
    in_flight: BTreeMap<u64, Box<PendingOperation>>,
    /// The number of attempts sent so far.
    attempts: u64,
    /// True while the clients are on hold. They then skip visibility probes: the measured writes, and the reads that would follow them.
    is_held: bool,
    /// The number of visibility probes (a write, and a later read of its key) that were skipped while the clients were on hold.
    left_out: u64,
}

/// The operations that one group of clients begins.
struct GroupLoad {
    clients: Vec<NodeId>,
    arrivals: ArrivalTimes,
    /// When the next arrival is due; `None` if there are no more.
    next_arrival: Option<Duration>,
    /// The workload with the group's share of reads; `None` if it has the usual share.
    workload: Option<Box<dyn Workload>>,
}

/// What one client remembers between its operations.
#[derive(Default)]
struct Session {
    /// The number of the client's latest operation.
    operations: u64,
    /// The operation that the client began last.
    latest: Option<LatestOperation>,
    /// The last context received for each key, if the client has to remember it.
    last_read: FastMap<Bytes, LastRead>,
    /// The session tokens to send with the next request. The token of a reply replaces those that its request carried.
    tokens: Vec<Bytes>,
    /// The timestamp of the client's latest write, in nanoseconds.
    last_timestamp: u64,
    /// For recently written keys, the number of the client's latest write. Empty if no write of the run can arrive twice.
    last_writes: FastMap<Bytes, u64>,
}

#[derive(Clone, Copy)]
struct LatestOperation {
    id: OperationId,
    invoked: Duration,
}

/// A task's place in the queue. Tasks that are due at the same time keep the order in which they were scheduled.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TaskDeadline {
    due: Duration,
    /// The task's key in `Clients::tasks`.
    number: u64,
}

/// Something that the clients do at a set time, apart from the arrivals of the load.
enum ScheduledTask {
    /// Writes an initial key.
    Preload(Bytes),
    /// Begins a visibility probe: writes a key, and reads it again `wait` after the write has returned.
    ProbeWrite {
        client: NodeId,
        key: Bytes,
        wait: Duration,
    },
    /// Reads a key, either to see whether an earlier test write has become visible, or as a last read at the end of the workload.
    ProbeRead { client: NodeId, key: Bytes },
    /// Begins a client's next operation in a closed loop.
    Iteration(NodeId),
    /// Runs a step of a script.
    Step(Box<ScheduledStep>),
    /// Replays a row of a trace.
    TraceRow(Box<TraceOperation>),
    /// Sends an operation again after its backoff.
    Retry(Box<PendingOperation>),
    /// Records that a client's clock has become wrong, or right again.
    ClockChange(NodeId, MachineChange),
    /// Handles a reply that was postponed. The client began its next operation without this reply, so the history must show the two
    /// operations as overlapping. See [`Clients::conclude`].
    Conclude(Box<PendingOperation>, Box<Reply>),
}

impl ScheduledTask {
    /// The unfinished operation that the task holds, if any.
    fn pending_operation(&self) -> Option<&PendingOperation> {
        match self {
            Self::Retry(pending) | Self::Conclude(pending, _) => Some(pending),
            Self::Preload(_)
            | Self::ProbeWrite { .. }
            | Self::ProbeRead { .. }
            | Self::Iteration(_)
            | Self::Step(_)
            | Self::TraceRow(_)
            | Self::ClockChange(..) => None,
        }
    }
}

impl Clients {
    /// Creates the plan's clients. Call [`Plan::scaled`] on the plan first.
    pub fn new(plan: &Plan) -> anyhow::Result<Self> {
        Self::create(plan, true)
    }

    /// Creates the plan's clients, which will not write the initial keys. The back-end must store those keys directly; see
    /// [`Clients::bulk_load`].
    pub fn without_preload(plan: &Plan) -> anyhow::Result<Self> {
        Self::create(plan, false)
    }

    fn create(plan: &Plan, writes_initial_keys: bool) -> anyhow::Result<Self> {
        let workload = workload::of(&plan.workload)?;
        // A probe writes its key `lead` before the write that is measured, so arrivals begin and end earlier by that time. They also stop
        // before the quiet time in which the closing reads are made.
        let arrivals_start = plan.warmup.0.saturating_sub(workload.lead());
        let (quiet_time, _) = workload.closing();
        let arrivals_end = plan.duration.0.saturating_sub(workload.lead() + quiet_time);
        let stream = |purpose| random::stream(plan.seed, purpose, NodeId::client(1));
        let groups = plan.client_groups();
        let mut loads = Vec::new();
        for (group, number) in groups.iter().zip(1..) {
            let rng = random::stream(plan.seed, "arrivals", NodeId::client(number));
            let own_workload = group
                .reads
                .map(|reads| workload::of(&plan.workload_with(Some(reads))));
            loads.push(GroupLoad {
                clients: group.clients.clone(),
                arrivals: ArrivalTimes::new(&group.options, arrivals_start, arrivals_end, rng),
                next_arrival: None,
                workload: own_workload.transpose()?,
            });
        }
        let only_reads = groups.iter().all(|group| group.reads == Some(1.0));
        let writing = groups
            .iter()
            .filter(|group| only_reads || group.reads != Some(1.0));
        let mut clients = Self {
            seed: plan.seed,
            options: plan.client.clone(),
            object: plan.object(),
            router: Router::new(plan)?,
            retry_policy: RetryPolicy::new(&plan.client, plan.seed),
            max_failovers: plan.client.failovers(plan.most_coordinators()),
            has_duplicates: request_options::has_duplicates(plan),
            client_rng: stream("clients"),
            workload_rng: stream("intents"),
            loads,
            active: groups
                .iter()
                .flat_map(|group| group.clients.clone())
                .collect(),
            writers: writing.flat_map(|group| group.clients.clone()).collect(),
            closed_loop: ClosedLoop::of(plan, arrivals_start..arrivals_end),
            all_replicas: u32::try_from(plan.replicas())?,
            scan_method: ScanMethod::of(plan),
            clocks: ClientClocks::of(plan),
            value_length_rng: stream("value lengths"),
            trace: workload
                .trace()
                .map(|trace| trace::TraceReplay::new(trace, plan))
                .transpose()?,
            sessions: plan.clients().iter().map(|_| Session::default()).collect(),
            task_queue: BinaryHeap::new(),
            tasks: BTreeMap::new(),
            tasks_scheduled: 0,
            preloaded_keys: 0,
            placed_keys: FastSet::default(),
            in_flight: BTreeMap::new(),
            attempts: 0,
            is_held: false,
            left_out: 0,
            workload,
        };
        if writes_initial_keys {
            clients.schedule_preload(plan.warmup.0);
        }
        clients.schedule_clock_faults();
        clients.schedule_closing_reads(plan.duration.0);
        clients.schedule_next_trace_row();
        let has_script = clients.schedule_script()?;
        // A script or a trace brings its own times, and replaces the arrivals.
        if !has_script && clients.trace.is_none() {
            for load in &mut clients.loads {
                load.next_arrival = load.arrivals.after(arrivals_start);
            }
        }
        for client in plan.clients() {
            if let Some(closed_loop) = &clients.closed_loop
                && let Some(first_iteration) = closed_loop.first_iteration(client)
            {
                clients.schedule(first_iteration, ScheduledTask::Iteration(client));
            }
        }
        Ok(clients)
    }

    /// When [`Clients::act`] is due next if no reply arrives before; `None` if nothing is planned.
    #[must_use]
    pub fn next_due(&self) -> Option<Duration> {
        let next_task = self.task_queue.peek().map(|Reverse(task)| task.due);
        let next_timeout = self
            .in_flight
            .first_key_value()
            .map(|(_, pending)| pending.deadline);
        let next_arrival = self.next_arrival().map(|(at, _)| at);
        earlier(next_arrival, earlier(next_task, next_timeout))
    }

    /// When the next arrival of any group is due, and the index of that group.
    fn next_arrival(&self) -> Option<(Duration, usize)> {
        let loads = self.loads.iter().enumerate();
        loads
            .filter_map(|(group, load)| Some((load.next_arrival?, group)))
            .min()
    }

    /// Tells the clients the members in the membership configuration with this number. They ignore all but the newest configuration.
    #[inline]
    pub fn learn_members(&mut self, config_number: u64, members: &MemberList) {
        self.router.learn_members(config_number, members);
    }

    /// Puts the clients on hold, or releases them. While on hold, they skip visibility probes, each of which is a write and a later read of
    /// its key. All other operations go on.
    pub fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// The number of visibility probes (a write, and a later read of its key) that were skipped while the clients were [held](Self::hold).
    pub fn left_out(&self) -> u64 {
        self.left_out
    }

    /// Returns a warning if closed-loop clients were forced to pause, because their operations took no simulated time.
    #[must_use]
    pub fn incident(&self) -> Option<Incident> {
        let pauses = self.closed_loop.as_ref()?.forced_pauses;
        (pauses > 0).then_some(Incident::InstantOperations { pauses })
    }

    /// Does everything that is due by `now`: begins the operations that have arrived, runs scheduled tasks, and times out attempts.
    pub fn act(&mut self, now: Duration, actions: &mut Vec<ClientAction>) {
        while let Some((intended, group)) = self.next_arrival().filter(|(at, _)| *at <= now) {
            self.on_arrival(now, intended, group, actions);
            self.loads[group].next_arrival = self.loads[group].arrivals.after(intended);
        }
        while let Some(Reverse(TaskDeadline {
            due: intended,
            number,
        })) = self.task_queue.peek().copied()
            && intended <= now
        {
            self.task_queue.pop();
            if let Some(task) = self.tasks.remove(&number) {
                self.execute(now, intended, task, actions);
            }
        }
        while let Some(entry) = self.in_flight.first_entry()
            && entry.get().deadline <= now
        {
            let pending = entry.remove();
            let refusal = Refusal::new(StatusCode::DeadlineExceeded, "the client gave up");
            self.conclude(now, pending, Reply::Refused(refusal), actions);
        }
    }

    /// Handles the reply to an attempt. A reply after the timeout is ignored.
    pub fn answered(
        &mut self,
        now: Duration,
        attempt: u64,
        mut reply: Reply,
        actions: &mut Vec<ClientAction>,
    ) {
        if let Some(mut pending) = self.in_flight.remove(&attempt) {
            let token = reply.take_session();
            if !token.is_empty() {
                pending.reply_token = token;
            }
            self.conclude(now, pending, reply, actions);
        }
    }

    /// Ends the run: operations still in flight return with an unknown outcome.
    pub fn abandon(&mut self, now: Duration, actions: &mut Vec<ClientAction>) {
        let tasks = std::mem::take(&mut self.tasks);
        let in_flight = std::mem::take(&mut self.in_flight);
        let sent = in_flight.values().map(Box::as_ref);
        let waiting = tasks.values().filter_map(ScheduledTask::pending_operation);
        for pending in sent.chain(waiting) {
            actions.extend(pending.abandoned(now).into_iter().map(returned));
        }
        for load in &mut self.loads {
            load.next_arrival = None;
        }
        self.task_queue.clear();
    }

    /// Runs a task that was due at `intended`. With real processes, `now` may be later.
    fn execute(
        &mut self,
        now: Duration,
        intended: Duration,
        task: ScheduledTask,
        actions: &mut Vec<ClientAction>,
    ) {
        match task {
            ScheduledTask::Preload(key) => {
                let client = self.next_loader();
                self.preload(now, intended, client, key, actions);
            }
            ScheduledTask::ProbeWrite { .. } if self.is_held => self.left_out += 1,
            ScheduledTask::ProbeWrite { client, key, wait } => {
                let last_read = self.session(client).last_read.remove(&key);
                let write = self.new_operation(now, intended, client, key);
                let then = FollowUp::Read(wait);
                self.put(
                    OperationStart { then, ..write },
                    last_read,
                    WriteQuorumOptions::default(),
                    actions,
                );
            }
            ScheduledTask::ProbeRead { client, key } => {
                let read = self.new_operation(now, intended, client, key);
                self.get(read, actions);
            }
            ScheduledTask::Iteration(client) => self.on_iteration(now, intended, client, actions),
            ScheduledTask::TraceRow(operation) => self.replay(now, *operation, actions),
            ScheduledTask::Step(scheduled) => self.run_step(now, intended, *scheduled, actions),
            ScheduledTask::ClockChange(node, change) => {
                actions.push(ClientAction::Note(Event::Machine {
                    at: now,
                    node,
                    change,
                }))
            }
            ScheduledTask::Retry(pending) => self.send(now, pending, actions),
            ScheduledTask::Conclude(pending, reply) => self.conclude(now, pending, *reply, actions),
        }
    }

    fn schedule(&mut self, at: Duration, task: ScheduledTask) {
        self.tasks_scheduled += 1;
        self.task_queue.push(Reverse(TaskDeadline {
            due: at,
            number: self.tasks_scheduled,
        }));
        self.tasks.insert(self.tasks_scheduled, task);
    }

    /// The context that a client remembers for a key, if any.
    fn last_read(&mut self, client: NodeId, key: &Bytes) -> Option<LastRead> {
        self.session(client).last_read.get(key).cloned()
    }

    /// Reports which nodes replicate a key, unless that has been done before.
    fn report_placement_once(&mut self, key: &Bytes, actions: &mut Vec<ClientAction>) {
        if self.placed_keys.insert(key.clone()) {
            actions.push(self.placement_event(key));
        }
    }

    fn session(&mut self, client: NodeId) -> &mut Session {
        &mut self.sessions[usize::from(client.number()) - 1]
    }

    fn next_operation(&mut self, client: NodeId) -> OperationId {
        let session = self.session(client);
        session.operations += 1;
        OperationId::new(client, session.operations)
    }

    /// Begins a read with the cluster's default quorum.
    fn get(&mut self, start: OperationStart, actions: &mut Vec<ClientAction>) {
        self.begin(
            PendingOperation::get(start, ReadQuorumOptions::default()),
            actions,
        );
    }

    /// Begins a put or a delete, as `kind` says, with the context of `last_read`.
    fn write(
        &mut self,
        start: OperationStart,
        kind: OperationKind,
        last_read: Option<LastRead>,
        actions: &mut Vec<ClientAction>,
    ) {
        let needs = WriteQuorumOptions::default();
        if kind == OperationKind::Delete {
            self.begin(PendingOperation::delete(start, last_read, needs), actions);
        } else {
            self.put(start, last_read, needs, actions);
        }
    }

    /// Begins a put with the context of `last_read`. The value's size is drawn, unless `start` gives one.
    fn put(
        &mut self,
        start: OperationStart,
        last_read: Option<LastRead>,
        needs: WriteQuorumOptions,
        actions: &mut Vec<ClientAction>,
    ) {
        let value_bytes = start.value_bytes.unwrap_or_else(|| self.draw_value_bytes());
        self.begin(
            PendingOperation::put(start, last_read, value_bytes, needs),
            actions,
        );
    }

    /// Draws the size of a value from the workload's distribution.
    fn draw_value_bytes(&mut self) -> u64 {
        self.workload.value_bytes().draw(&mut self.value_length_rng)
    }

    /// Begins an operation: sets its options, records the start of a write, and sends the first attempt.
    fn begin(&mut self, mut pending: PendingOperation, actions: &mut Vec<ClientAction>) {
        let Operation { id, invoked, .. } = pending.operation;
        self.session(id.issuer()).latest = Some(LatestOperation { id, invoked });
        if let Some(closed_loop) = &mut self.closed_loop {
            closed_loop.on_operation_begun(id.issuer());
        }
        self.set_options(&mut pending);
        if pending.operation.kind != OperationKind::Get {
            self.mark_repeatable(&mut pending);
            for part in pending.parts_or_self() {
                let invocation = Box::new(part.operation.invocation());
                actions.push(ClientAction::Note(Event::Invoked(invocation)));
            }
        }
        self.send(invoked, Box::new(pending), actions);
    }

    /// Describes the start of a client's next operation, and gives it an id. By default the operation is part of the normal load, and no
    /// other operation follows from it. Callers override the fields that differ.
    fn new_operation(
        &mut self,
        now: Duration,
        intended: Duration,
        client: NodeId,
        key: Bytes,
    ) -> OperationStart {
        let id = self.next_operation(client);
        OperationStart {
            id,
            key,
            purpose: Purpose::Load,
            intended,
            invoked: now,
            then: FollowUp::Nothing,
            value_bytes: None,
        }
    }

    /// Sends the next attempt of an operation, to the node that the operation names or else to the router's choice.
    fn send(
        &mut self,
        now: Duration,
        pending: Box<PendingOperation>,
        actions: &mut Vec<ClientAction>,
    ) {
        let client = pending.operation.id.issuer();
        let node = match pending.node {
            Some(node) => node,
            None => self
                .router
                .choose(now, client, &pending.operation.key, pending.operation.kind),
        };
        self.send_to(node, now, pending, actions);
    }

    /// Sends the next attempt of an operation to `node`.
    fn send_to(
        &mut self,
        node: NodeId,
        now: Duration,
        mut pending: Box<PendingOperation>,
        actions: &mut Vec<ClientAction>,
    ) {
        let client = pending.operation.id.issuer();
        self.attempts += 1;
        pending.count_attempt(node);
        pending.deadline = now + self.options.timeout.0;
        let attempt = self.attempts;
        let request = pending.request.clone();
        actions.push(ClientAction::Send {
            attempt,
            client,
            node,
            request,
        });
        self.in_flight.insert(attempt, pending);
    }
}

/// The action that records a finished operation.
fn returned(operation: Operation) -> ClientAction {
    ClientAction::Note(Event::Returned(Box::new(operation)))
}
