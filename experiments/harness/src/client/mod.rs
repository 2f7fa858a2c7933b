//! All clients of a run as one state machine: open-loop arrivals, probes, reconciliation and retries. It does no I/O: the back-ends
//! carry out its requests and return the replies, so all of them see the same load.

mod arrivals;
mod change;
mod completion;
mod failover;
mod initial_keys;
mod intent;
mod pending_operation;
mod request_options;
mod route;
mod scan;
mod script;
mod trace;
mod value;

pub use initial_keys::InitialKey;
use tidemark_plan::client::ClientOptions;
pub use value::{is_intact, writer_of};

use arrivals::ArrivalTimes;
use bytes::Bytes;
use pending_operation::{FollowUp, LastRead, OperationStart, PendingOperation};
use rand_xoshiro::Xoshiro256PlusPlus;
use request_options::ClientClocks;
use route::Router;
use scan::ScanMethod;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Operation, OperationKind, Purpose};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_plan::workload::trace::TraceOperation;
use tidemark_plan::workload::{ObjectKind, ScheduledStep, Workload};
use tidemark_plan::{Plan, workload};
use tidemark_replica::random;
use tidemark_replica::request::{
    ReadQuorumOptions, Refusal, Reply, Request, StatusCode, WriteQuorumOptions,
};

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
    object: ObjectKind,
    router: Router,
    /// How often one operation may fail over.
    failovers: u32,
    /// Picks the client of each arrival.
    choices: Xoshiro256PlusPlus,
    intents: Xoshiro256PlusPlus,
    arrivals: ArrivalTimes,
    lengths: Xoshiro256PlusPlus,
    all_replicas: u32,
    scanning: ScanMethod,
    /// The clients' clocks; `None` if writes carry no timestamps.
    watches: Option<ClientClocks>,
    /// When the next arrival is due; `None` if there are no more.
    arrival: Option<Duration>,
    trace: Option<trace::TraceReplay>,
    sessions: Vec<Session>,
    /// When each task is due. Tasks due at the same time keep the order in which they were planned.
    due: BinaryHeap<Reverse<(Duration, u64)>>,
    tasks: BTreeMap<u64, ScheduledTask>,
    planned: u64,
    preloads: u64,
    /// Keys that were not preloaded. The observer has been told which nodes hold them.
    begun: BTreeSet<Bytes>,
    /// Attempts in flight. All have the same timeout, so the oldest expires first.
    flights: BTreeMap<u64, Box<PendingOperation>>,
    attempts: u64,
    /// Whether new probes are left out, and how many were.
    is_held: bool,
    left_out: u64,
}

#[derive(Default)]
struct Session {
    operations: u64,
    /// The operation that began last, and when.
    latest: Option<(Duration, OperationId)>,
    /// The last context received for each key, if the client has to remember it.
    seen: BTreeMap<Bytes, LastRead>,
    /// The tokens of the replies that no later request has included yet.
    tokens: Vec<Bytes>,
    /// The last timestamp of a write.
    stamped: u64,
}

enum ScheduledTask {
    Preload(Bytes),
    ProbeWrite {
        client: NodeId,
        key: Bytes,
        wait: Duration,
    },
    ProbeRead {
        client: NodeId,
        key: Bytes,
    },
    Step(Box<ScheduledStep>),
    TraceRow(Box<TraceOperation>),
    Retry(Box<PendingOperation>),
    Clock(NodeId, MachineChange),
    Conclude(Box<PendingOperation>, Box<Reply>),
}

impl Clients {
    /// Creates the plan's clients. Call [`Plan::scaled`] on the plan first.
    pub fn new(plan: &Plan) -> anyhow::Result<Self> {
        Self::create(plan, true)
    }

    /// The same, but the back-end stores the initial keys itself; see [`Clients::bulk_load`].
    pub fn without_preload(plan: &Plan) -> anyhow::Result<Self> {
        Self::create(plan, false)
    }

    fn create(plan: &Plan, writes_keys: bool) -> anyhow::Result<Self> {
        let workload = workload::of(&plan.workload)?;
        let first = plan.warmup.0.saturating_sub(workload.lead());
        let stream = |purpose| random::stream(plan.seed, purpose, NodeId::client(1));
        let mut clients = Self {
            seed: plan.seed,
            options: plan.client.clone(),
            object: plan.object(),
            router: Router::new(plan)?,
            failovers: plan.client.failovers(plan.coordinators().len()),
            choices: stream("clients"),
            intents: stream("intents"),
            arrivals: ArrivalTimes::new(
                &plan.client,
                first,
                plan.duration
                    .0
                    .saturating_sub(workload.lead() + workload.closing().0),
                stream("arrivals"),
            ),
            all_replicas: u32::try_from(plan.replicas())?,
            scanning: ScanMethod::of(plan),
            watches: ClientClocks::of(plan),
            lengths: stream("value lengths"),
            arrival: None,
            trace: workload
                .trace()
                .map(|it| trace::TraceReplay::new(it, plan))
                .transpose()?,
            sessions: plan.clients().iter().map(|_| Session::default()).collect(),
            due: BinaryHeap::new(),
            tasks: BTreeMap::new(),
            planned: 0,
            preloads: 0,
            begun: BTreeSet::new(),
            flights: BTreeMap::new(),
            attempts: 0,
            is_held: false,
            left_out: 0,
            workload,
        };
        if writes_keys {
            clients.plan_preload(plan.warmup.0);
        }
        clients.plan_clock_faults();
        clients.plan_closing(plan.duration.0);
        clients.plan_trace();
        if !clients.plan_script()? && clients.trace.is_none() {
            clients.arrival = clients.arrivals.after(first);
        }
        Ok(clients)
    }

    /// When [`Clients::act`] is due next if no reply arrives before; `None` if nothing is planned.
    #[must_use]
    pub fn next_due(&self) -> Option<Duration> {
        let planned = self.due.peek().map(|Reverse((time, _))| *time);
        let given_up = self
            .flights
            .first_key_value()
            .map(|(_, flight)| flight.deadline);
        [self.arrival, planned, given_up]
            .into_iter()
            .flatten()
            .min()
    }

    /// While clients are held, they leave out the probes that would write.
    pub fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    pub fn left_out(&self) -> u64 {
        self.left_out
    }

    /// Does everything that is due by now.
    pub fn act(&mut self, now: Duration, actions: &mut Vec<ClientAction>) {
        while let Some(intended) = self.arrival.filter(|arrival| *arrival <= now) {
            self.arrive(now, intended, actions);
            self.arrival = self.arrivals.after(intended);
        }
        while let Some(Reverse((intended, number))) = self.due.peek().copied()
            && intended <= now
        {
            self.due.pop();
            if let Some(task) = self.tasks.remove(&number) {
                self.execute(now, intended, task, actions);
            }
        }
        while let Some(entry) = self.flights.first_entry()
            && entry.get().deadline <= now
        {
            let flight = entry.remove();
            let refusal = Refusal::new(StatusCode::DeadlineExceeded, "the client gave up");
            self.conclude(now, flight, Reply::Refused(refusal), actions);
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
        if let Some(mut flight) = self.flights.remove(&attempt) {
            let token = reply.take_session();
            if !token.is_empty() {
                flight.token = token;
            }
            self.conclude(now, flight, reply, actions);
        }
    }

    /// Ends the run: operations still in flight return with an unknown outcome.
    pub fn abandon(&mut self, now: Duration, actions: &mut Vec<ClientAction>) {
        let tasks = std::mem::take(&mut self.tasks).into_values();
        let waiting = tasks.filter_map(|task| match task {
            ScheduledTask::Retry(flight) | ScheduledTask::Conclude(flight, _) => Some(flight),
            ScheduledTask::Preload(_)
            | ScheduledTask::ProbeWrite { .. }
            | ScheduledTask::ProbeRead { .. }
            | ScheduledTask::Step(_)
            | ScheduledTask::TraceRow(_)
            | ScheduledTask::Clock(..) => None,
        });
        let under_way = std::mem::take(&mut self.flights).into_values();
        actions.extend(
            under_way
                .chain(waiting)
                .flat_map(|flight| flight.abandoned(now))
                .map(returned),
        );
        self.arrival = None;
        self.due.clear();
    }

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
                let seen = self.session(client).seen.remove(&key);
                let write = self.beginning(now, intended, client, key);
                let then = FollowUp::Read(wait);
                self.put(
                    OperationStart { then, ..write },
                    seen,
                    WriteQuorumOptions::default(),
                    actions,
                );
            }
            ScheduledTask::ProbeRead { client, key } => {
                let read = self.beginning(now, intended, client, key);
                self.get(read, actions);
            }
            ScheduledTask::TraceRow(operation) => self.replay(now, *operation, actions),
            ScheduledTask::Step(scheduled) => self.step(now, intended, *scheduled, actions),
            ScheduledTask::Clock(node, change) => {
                actions.push(ClientAction::Note(Event::Machine {
                    at: now,
                    node,
                    change,
                }))
            }
            ScheduledTask::Retry(flight) => self.send(now, flight, actions),
            ScheduledTask::Conclude(flight, reply) => self.conclude(now, flight, *reply, actions),
        }
    }

    fn get(&mut self, beginning: OperationStart, actions: &mut Vec<ClientAction>) {
        self.begin(
            PendingOperation::get(beginning, ReadQuorumOptions::default()),
            actions,
        );
    }

    fn write(
        &mut self,
        beginning: OperationStart,
        kind: OperationKind,
        seen: Option<LastRead>,
        actions: &mut Vec<ClientAction>,
    ) {
        let needs = WriteQuorumOptions::default();
        if kind == OperationKind::Delete {
            self.begin(PendingOperation::delete(beginning, seen, needs), actions);
        } else {
            self.put(beginning, seen, needs, actions);
        }
    }

    fn put(
        &mut self,
        beginning: OperationStart,
        seen: Option<LastRead>,
        needs: WriteQuorumOptions,
        actions: &mut Vec<ClientAction>,
    ) {
        let value_bytes = beginning.value_bytes.unwrap_or_else(|| self.value_bytes());
        self.begin(
            PendingOperation::put(beginning, seen, value_bytes, needs),
            actions,
        );
    }

    fn value_bytes(&mut self) -> u64 {
        self.workload.value_bytes().draw(&mut self.lengths)
    }

    fn begin(&mut self, mut flight: PendingOperation, actions: &mut Vec<ClientAction>) {
        let (invoked, id) = (flight.operation.invoked, flight.operation.id);
        self.session(id.issuer()).latest = Some((invoked, id));
        self.set_options(&mut flight);
        if flight.operation.kind != OperationKind::Get {
            // Clients never resend an update, so failover alone is no reason for its key to remember it. Plans set `retries` to have
            // keys remember every write, which also protects against copies that the network makes.
            let failovers = if flight.is_update() {
                0
            } else {
                self.failovers
            };
            flight.request.may_repeat = self.options.retries + failovers > 0;
            actions.push(ClientAction::Note(Event::Invoked(Box::new(
                flight.operation.invocation(),
            ))));
        }
        self.send(invoked, Box::new(flight), actions);
    }

    /// Begins an operation of the load that nothing follows. Callers override what differs.
    fn beginning(
        &mut self,
        now: Duration,
        intended: Duration,
        client: NodeId,
        key: Bytes,
    ) -> OperationStart {
        let id = self.next_operation(client);
        let (purpose, then) = (Purpose::Load, FollowUp::Nothing);
        OperationStart {
            id,
            key,
            purpose,
            intended,
            invoked: now,
            then,
            value_bytes: None,
        }
    }

    fn send(
        &mut self,
        now: Duration,
        mut flight: Box<PendingOperation>,
        actions: &mut Vec<ClientAction>,
    ) {
        let client = flight.operation.id.issuer();
        let (key, kind) = (&flight.operation.key, flight.operation.kind);
        let routed = || self.router.choose(now, client, key, kind);
        let node = flight.node.unwrap_or_else(routed);
        self.attempts += 1;
        flight.sent += 1;
        flight.deadline = now + self.options.timeout.0;
        flight.operation.asked = node;
        flight.operation.attempts = flight.sent;
        let (attempt, request) = (self.attempts, flight.request.clone());
        actions.push(ClientAction::Send {
            attempt,
            client,
            node,
            request,
        });
        self.flights.insert(attempt, flight);
    }

    fn plan(&mut self, at: Duration, task: ScheduledTask) {
        self.planned += 1;
        self.due.push(Reverse((at, self.planned)));
        self.tasks.insert(self.planned, task);
    }

    fn seen(&mut self, client: NodeId, key: &Bytes) -> Option<LastRead> {
        self.session(client).seen.get(key).cloned()
    }

    fn session(&mut self, client: NodeId) -> &mut Session {
        &mut self.sessions[usize::from(client.number()) - 1]
    }

    fn next_operation(&mut self, client: NodeId) -> OperationId {
        let session = self.session(client);
        session.operations += 1;
        OperationId::new(client, session.operations)
    }
}

fn returned(operation: Operation) -> ClientAction {
    ClientAction::Note(Event::Returned(Box::new(operation)))
}
