//! The simulated world: machines, network, clients and the order in which things happen.

use super::calls::OpenCalls;
use super::connections::TcpConnections;
use super::event::SimEvent;
use super::lanes::MessageChannels;
use super::machine::{EPOCH, Machine};
use super::{ConcurrentStates, EventCount, MessageFilter, Remarks};
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, MachineChange, Milestone};
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_core::message::Method;
use tidemark_core::wire::RollReply;
use tidemark_harness::administrator::{MembershipAdmin, MembershipRequest};
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_harness::client::{ClientAction, Clients};
use tidemark_harness::queue::EventQueue;
use tidemark_network::Network;
use tidemark_plan::machine::{Injection, injections};
use tidemark_plan::{Plan, SimOptions};
use tidemark_replica::config::Config;
use tidemark_replica::input::{Input, Output};
use tidemark_replica::plugin::PluginTrace;
use tidemark_replica::request::CallId;

pub(super) struct World {
    pub(super) options: SimOptions,
    pub(super) config: Config,
    progress: Arc<Progress>,
    /// The events that have not been handed on.
    pub(super) events: Vec<Event>,
    pub(super) messages: MessageFilter,
    pub(super) detail: DetailLevel,
    pub(super) now: Duration,
    pub(super) queue: EventQueue<SimEvent>,
    pub(super) network: Network,
    pub(super) lanes: MessageChannels,
    /// `None` if no link behaves like TCP.
    pub(super) connections: Option<TcpConnections>,
    pub(super) machines: Vec<Machine>,
    pub(super) clients: Clients,
    clients_alarm: Option<Duration>,
    /// After a bulk load: the only keys that events may be about.
    pub(super) touched: Option<std::collections::BTreeSet<bytes::Bytes>>,
    administrator: MembershipAdmin,
    administrator_alarm: Option<Duration>,
    pub(super) calls: OpenCalls,
    pub(super) actions: Vec<ClientAction>,
    pub(super) outputs: Vec<Output>,
    pub(super) remarks: Option<(PluginTrace, Remarks)>,
    pub(super) concurrent_states: Option<ConcurrentStates>,
}

impl World {
    pub(super) fn new(
        RunContext { plan, progress }: &RunContext,
        messages: MessageFilter,
    ) -> anyhow::Result<Self> {
        let config = plan.config();
        let (nodes, gateways) = (
            config.nodes.len() + plan.spares().len(),
            config.gateways.len(),
        );
        Ok(Self {
            progress: Arc::clone(progress),
            events: Vec::new(),
            messages,
            detail: plan.events,
            now: Duration::ZERO,
            queue: EventQueue::default(),
            network: Network::new(plan.seed, &plan.spec())?.drawing_by_time(plan.sim.draw_by_time),
            lanes: MessageChannels::new(nodes, gateways, usize::from(plan.client.count)),
            connections: TcpConnections::of(plan),
            machines: Vec::with_capacity(nodes + gateways),
            clients: Self::clients(plan)?,
            clients_alarm: None,
            administrator: MembershipAdmin::of(plan),
            administrator_alarm: None,
            calls: OpenCalls::default(),
            actions: Vec::new(),
            outputs: Vec::new(),
            remarks: None,
            concurrent_states: None,
            touched: None,
            config,
            options: plan.sim.clone(),
        })
    }

    pub(super) fn prepare(&mut self, plan: &Plan) -> anyhow::Result<()> {
        self.clients.set_epoch(EPOCH);
        for id in plan.members() {
            self.machines.push(Machine::start(&self.config, id)?);
            self.note(Event::Machine {
                at: self.now,
                node: id,
                change: MachineChange::Started,
            });
            let node = self.machines.len() - 1;
            self.arm(node, self.machines[node].next_timeout());
        }
        for span in self.network.fault_spans() {
            self.queue.push(span.from, SimEvent::begin(span));
        }
        for at in self.network.closings() {
            self.queue.push(at, SimEvent::Closing);
        }
        for Injection {
            nodes,
            effect,
            span,
        } in injections(plan)
        {
            let (from, until) = (span.from, span.until);
            self.queue.push(from, SimEvent::begin(span));
            // Clients look after their own clocks.
            let nodes = nodes.iter().filter(|id| id.role() != Role::Client);
            let nodes: Vec<_> = nodes.map(|id| self.lanes.member(*id)).collect();
            for node in nodes {
                self.queue.push(from, SimEvent::Inject { node, effect });
                self.queue.push(until, SimEvent::Recover { node, effect });
            }
        }
        self.bulk_load(plan)?;
        self.administer();
        let healed = plan.duration.0;
        let ended = healed + plan.settle.0;
        self.queue
            .push(plan.warmup.0, SimEvent::Milestone(Milestone::Started));
        self.queue
            .push(healed, SimEvent::Milestone(Milestone::Healed));
        self.queue
            .push(ended, SimEvent::Milestone(Milestone::Ended));
        self.arm_clients();
        Ok(())
    }

    /// Goes on until there is a batch of events. Returns the last milestone if the run is over.
    pub(super) fn run_batch(&mut self, pace: &mut EventCount) -> Option<Milestone> {
        while self.events.len() < BATCH {
            let Some((at, event)) = self.queue.pop() else {
                return Some(self.end(Milestone::Aborted));
            };
            self.now = at;
            if let Some(end) = self.on_event(event) {
                return Some(end);
            }
            pace.happenings += 1;
            if pace.happenings == self.options.happenings {
                return Some(self.end(Milestone::Aborted));
            }
            if pace.happenings.is_multiple_of(1 << 12) {
                self.progress.reach(at);
                if self.progress.is_stopped() {
                    return Some(self.end(Milestone::Interrupted));
                }
            }
        }
        None
    }

    /// Carries out an event; returns the last milestone if the run is over.
    pub(super) fn on_event(&mut self, due_event: SimEvent) -> Option<Milestone> {
        match due_event {
            SimEvent::Arrive { from, to, message } => {
                let about = Some((from, message.method()));
                self.enqueue_input(to, Input::Message(from, message), about);
            }
            SimEvent::Ask {
                call,
                request,
                corruption,
            } => self.ask(call, *request, corruption),
            SimEvent::Answer { attempt, reply } => {
                let mut actions = std::mem::take(&mut self.actions);
                self.clients
                    .answered(self.now, attempt, *reply, &mut actions);
                self.apply_actions(actions);
            }
            SimEvent::Handle {
                to,
                life,
                input,
                about,
            } => {
                if self.machines[to].life != life {
                } else if self.machines[to].paused.is_some() {
                    self.hold(to, *input, about);
                } else {
                    self.process_or_wait(to, *input, about);
                }
            }
            SimEvent::DiskDone { node, life } => {
                let machine = &mut self.machines[node];
                if machine.life != life || !machine.is_up() {
                } else if let Some(paused) = &mut machine.paused {
                    paused.is_disk_done = true;
                } else {
                    self.end_disk_work(node);
                }
            }
            SimEvent::Alarm { node } => self.alarm(node),
            // Ignores an alarm that was replaced by an earlier one.
            SimEvent::Clients if self.clients_alarm != Some(self.now) => {}
            SimEvent::Clients => {
                self.clients_alarm = None;
                let mut actions = std::mem::take(&mut self.actions);
                self.clients.act(self.now, &mut actions);
                self.apply_actions(actions);
            }
            SimEvent::Administrator if self.administrator_alarm != Some(self.now) => {}
            SimEvent::Administrator => {
                self.administrator_alarm = None;
                if let Some(ask) = self.administrator.act(self.now) {
                    self.request_members(ask);
                }
                self.administer();
            }
            SimEvent::Connection { from, to } => self.wake_connection((from, to)),
            SimEvent::Closing => self.close_broken(),
            SimEvent::Note(event) => self.note(*event),
            SimEvent::Inject { node, effect } => {
                self.inject(node, effect);
                self.set_clock(node);
            }
            SimEvent::Recover { node, effect } => {
                self.recover(node, effect);
                self.set_clock(node);
            }
            SimEvent::Milestone(milestone @ Milestone::Ended) => return Some(self.end(milestone)),
            SimEvent::Milestone(milestone) => {
                if milestone == Milestone::Healed {
                    self.network.heal(self.now);
                }
                self.note(Event::Milestone {
                    at: self.now,
                    milestone,
                });
            }
        }
        None
    }

    fn end(&mut self, milestone: Milestone) -> Milestone {
        let mut actions = std::mem::take(&mut self.actions);
        self.clients.abandon(self.now, &mut actions);
        for action in actions {
            if let ClientAction::Note(event) = action {
                self.note(event);
            }
        }
        self.administrator.abandon(self.now);
        self.administer();
        self.note(Event::Milestone {
            at: self.now,
            milestone,
        });
        self.progress.reach(self.now);
        milestone
    }

    /// Notes which changes have begun or ended, and sets the administrator's alarm.
    fn administer(&mut self) {
        for span in self.administrator.news() {
            self.note(Event::Fault(Box::new(span)));
        }
        let Some(due) = self.administrator.next_due() else {
            return;
        };
        let due = due.max(self.now);
        if self.administrator_alarm != Some(due) {
            self.administrator_alarm = Some(due);
            self.queue.push(due, SimEvent::Administrator);
        }
    }

    /// Asks a node for the administrator. A node that is down gives an error at once.
    fn request_members(
        &mut self,
        MembershipRequest {
            number,
            node,
            change,
        }: MembershipRequest,
    ) {
        let node = self.lanes.member(node);
        if self.machines[node].is_up() {
            self.enqueue_input(node, Input::Enrol(CallId(number), change), None);
        } else {
            self.enrolled(number, Err("the node is down".to_owned()));
        }
    }

    fn enrolled(&mut self, number: u64, answer: Result<RollReply, String>) {
        if let Some(ask) = self.administrator.answered(self.now, number, answer) {
            self.request_members(ask);
        }
        self.administer();
    }

    pub(super) fn apply_actions(&mut self, mut actions: Vec<ClientAction>) {
        for action in actions.drain(..) {
            match action {
                ClientAction::Note(event) => {
                    if matches!(event, Event::Returned(_)) {
                        self.progress.count_operation();
                    }
                    self.note(event);
                }
                ClientAction::Send {
                    attempt,
                    client,
                    node,
                    request,
                } => {
                    self.request(attempt, client, node, request);
                }
            }
        }
        self.actions = actions;
        self.arm_clients();
    }

    fn arm_clients(&mut self) {
        let Some(due) = self.clients.next_due() else {
            return;
        };
        if self.clients_alarm.is_none_or(|alarm| due < alarm) {
            let due = due.max(self.now);
            self.clients_alarm = Some(due);
            self.queue.push(due, SimEvent::Clients);
        }
    }

    /// Gives a node an input, now or once it has worked off earlier ones.
    // An input is large, so the steps on its way to the node are inlined to spare copies.
    #[inline(always)]
    pub(super) fn enqueue_input(
        &mut self,
        to: usize,
        input: Input,
        about: Option<(NodeId, Method)>,
    ) {
        if self.machines[to].paused.is_some() {
            return self.hold(to, input, about);
        }
        let machine = &mut self.machines[to];
        machine.observe_queue_delay(self.now);
        let Some(service) = &self.options.service else {
            return self.process_or_wait(to, input, about);
        };
        let life = machine.life;
        let done = machine.busy_for(self.now, service);
        self.queue.push(
            done,
            SimEvent::Handle {
                to,
                life,
                input: Box::new(input),
                about,
            },
        );
    }

    /// Has a node take an input, or keeps it while the node waits for its disk.
    #[inline(always)]
    pub(super) fn process_or_wait(
        &mut self,
        to: usize,
        input: Input,
        about: Option<(NodeId, Method)>,
    ) {
        if self.machines[to].is_syncing() {
            return self.machines[to].wait((input, about));
        }
        self.process_input(to, input, about);
        self.end_batch(to);
    }

    /// Ends the work of a node's disk, and handles the inputs that came meanwhile as one batch.
    pub(super) fn end_disk_work(&mut self, node: usize) {
        let batch = self.machines[node].end_disk_work(self.now, &mut self.outputs);
        self.dispatch_outputs(node);
        for (input, about) in batch {
            self.process_input(node, input, about);
        }
        self.end_batch(node);
    }

    fn end_batch(&mut self, node: usize) {
        let (sync_latency, machine) =
            (self.options.sync_latency.as_ref(), &mut self.machines[node]);
        if let Some(done) = machine.end_batch(self.now, sync_latency) {
            let life = machine.life;
            self.queue.push(done, SimEvent::DiskDone { node, life });
        }
        self.arm(node, self.machines[node].next_timeout());
    }

    #[inline(always)]
    fn process_input(&mut self, to: usize, input: Input, about: Option<(NodeId, Method)>) {
        let (machine, operation) = (&mut self.machines[to], operation_of(&input));
        let (id, sync_latency) = (machine.id, self.options.sync_latency.as_ref());
        if !machine.handle(self.now, input, sync_latency, &mut self.outputs) {
            return;
        }
        self.collect_notes(id, operation);
        if let Some((from, method)) = about.filter(|(_, method)| self.reports(*method)) {
            let at = self.now;
            self.note(Event::Received {
                at,
                operation,
                from,
                to: id,
                method,
            });
        }
        self.dispatch_outputs(to);
    }

    /// Carries out what a node wants done.
    pub(super) fn dispatch_outputs(&mut self, node: usize) {
        let id = self.machines[node].id;
        if self.outputs.is_empty() {
            return;
        }
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Send(node, message) => self.send(id, node, message),
                Output::Reply(call_id, reply) => self.reply(call_id, reply),
                Output::Enrolled(call_id, enrolled) => {
                    let answer = enrolled.map(|enrolled| (*enrolled).into());
                    self.enrolled(
                        call_id.0,
                        answer.map_err(|refusal| refusal.message.into_owned()),
                    );
                }
                Output::Note(event) => self.note_from(node, event),
            }
        }
        self.outputs = outputs;
    }

    pub(super) fn arm(&mut self, node: usize, due: Option<Duration>) {
        let machine = &mut self.machines[node];
        // Anything overdue is due now, such as everything at the start of a life.
        let Some(due) = due.map(|due| due.max(self.now)) else {
            return;
        };
        if machine.alarm.is_none_or(|alarm| due < alarm) {
            machine.alarm = Some(due);
            self.queue.push(due, SimEvent::Alarm { node });
        }
    }

    /// Sets the alarm of a node again if its clock has changed its speed.
    fn set_clock(&mut self, node: usize) {
        if self.machines[node].set_clock(self.now) {
            self.arm(node, self.machines[node].next_timeout());
        }
    }

    /// Wakes a node, or sets its alarm again if it came too early because its reason is gone.
    fn alarm(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if machine.alarm != Some(self.now) {
            return;
        }
        machine.alarm = None;
        if machine.paused.is_some() {
            return;
        }
        let due = machine.next_timeout();
        if due.is_some_and(|due| due <= self.now) {
            self.process_or_wait(node, Input::Timeout, None);
        } else {
            self.arm(node, due);
        }
    }

    #[inline(always)]
    pub(super) fn note(&mut self, event: Event) {
        if event.detail() <= self.detail {
            self.events.push(event);
        }
    }
}

pub(super) fn operation_of(input: &Input) -> OperationId {
    match input {
        Input::Message(_, message) => message.operation(),
        Input::Request(_, request) => request.operation,
        Input::Enrol(..) | Input::Order(..) | Input::Timeout => OperationId::NONE,
    }
}

const BATCH: usize = 512;
