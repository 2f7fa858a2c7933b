//! The clients of a run on real sockets: their state machine runs on its own thread, each call in its own task.

use super::child;
use super::cluster::EventSink;
use anyhow::Context as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::Event;
use tidemark_core::id::NodeId;
use tidemark_core::message::Method;
use tidemark_core::time::Timestamp;
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_harness::client::{ClientAction, Clients};
use tidemark_proxy::timer::Alarm;
use tidemark_replica::request::{Refusal, Reply, Request, StatusCode};
use tidemark_store::Store;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::yield_now;

pub struct LoadGenerator {
    tell: UnboundedSender<DriverEvent>,
    thread: JoinHandle<u64>,
}

enum DriverEvent {
    Answer {
        at: Duration,
        attempt: u64,
        /// With its session token.
        reply: Box<Reply>,
    },
    End,
}

impl LoadGenerator {
    /// Starts the clients' thread; their load begins when the plan says.
    pub fn start(
        run: &RunContext,
        store: Arc<dyn Store>,
        clock: Clock,
        note: EventSink,
        runtime: &Handle,
    ) -> anyhow::Result<Self> {
        Self::start_on(run, store, clock, note, Some(runtime))
    }

    /// Does the same. Without a runtime, calls run on the clients' thread too, so that no other has to be woken for them.
    pub(super) fn start_on(
        run: &RunContext,
        store: Arc<dyn Store>,
        clock: Clock,
        note: EventSink,
        runtime: Option<&Handle>,
    ) -> anyhow::Result<Self> {
        let (tell, told) = unbounded_channel();
        let mut clients = Clients::new(&run.plan)?;
        clients.set_epoch(Timestamp(clock.epoch_ns()));
        let own = child::runtime()?;
        let desk = ClientDriver {
            clients,
            clock,
            alarm: own.block_on(async { Alarm::new() })?,
            caller: RequestSender {
                runtime: runtime.unwrap_or(own.handle()).clone(),
                store,
                numbers: BTreeMap::new(),
                timeout: run.plan.client.timeout.0,
                clock,
                tell: tell.clone(),
                note,
            },
            progress: Arc::clone(&run.progress),
        };
        // In a task, because waking the future of `block_on` takes a system call.
        let work = own.spawn(desk.work(told));
        let thread = std::thread::Builder::new().name("clients".to_owned());
        let thread = thread
            .spawn(move || own.block_on(work).unwrap_or(0))
            .context("the clients' thread")?;
        Ok(Self { tell, thread })
    }

    /// Ends the clients; the outcome of operations under way is unknown. Returns how many probes they left out for a slow store.
    pub fn end(self) -> u64 {
        // A thread that has ended needs no message; one that panicked has printed why.
        let _ = self.tell.send(DriverEvent::End);
        self.thread.join().unwrap_or(0)
    }
}

struct ClientDriver {
    clients: Clients,
    clock: Clock,
    alarm: Alarm,
    caller: RequestSender,
    progress: Arc<Progress>,
}

impl ClientDriver {
    async fn work(mut self, mut told: UnboundedReceiver<DriverEvent>) -> u64 {
        let mut wants = Vec::new();
        let mut set = None;
        loop {
            let due = self.clients.next_due().unwrap_or(Duration::MAX);
            let is_due = due <= self.clock.elapsed();
            if !is_due && set.replace(due) != Some(due) {
                let epoch = Duration::from_nanos(self.clock.epoch_ns());
                self.alarm.set(epoch.saturating_add(due));
            }
            tokio::select! {
                biased;
                told = told.recv() => match told {
                    Some(DriverEvent::Answer { at, attempt, reply }) => {
                        self.clients.answered(at, attempt, *reply, &mut wants);
                    }
                    Some(DriverEvent::End) | None => {
                        self.clients.abandon(self.clock.elapsed(), &mut wants);
                        self.apply_actions(&mut wants);
                        return self.clients.left_out();
                    }
                },
                () = self.alarm.rung() => {}
                () = yield_now(), if is_due => {}
            }
            self.clients.hold(self.caller.store.is_slow());
            self.clients.act(self.clock.elapsed(), &mut wants);
            self.apply_actions(&mut wants);
        }
    }

    fn apply_actions(&mut self, actions: &mut Vec<ClientAction>) {
        for action in actions.drain(..) {
            match action {
                ClientAction::Note(event) => {
                    if matches!(event, Event::Returned(_)) {
                        self.progress.count_operation();
                    }
                    (self.caller.note)(event);
                }
                ClientAction::Send {
                    attempt,
                    client,
                    node,
                    request,
                } => {
                    self.caller.call(attempt, client, node, request);
                }
            }
        }
    }
}

struct RequestSender {
    runtime: Handle,
    store: Arc<dyn Store>,
    /// The last message number for each client, node and method.
    numbers: BTreeMap<(NodeId, NodeId, Method), u64>,
    timeout: Duration,
    clock: Clock,
    tell: UnboundedSender<DriverEvent>,
    note: EventSink,
}

impl RequestSender {
    fn call(&mut self, attempt: u64, client: NodeId, node: NodeId, request: Request) {
        let operation = request.operation;
        let (tell, clock) = (self.tell.clone(), self.clock);
        let answer = move |reply: Reply| {
            // The thread is gone once the run is over.
            let _ = tell.send(DriverEvent::Answer {
                at: clock.elapsed(),
                attempt,
                reply: Box::new(reply),
            });
        };
        let method = request.method();
        let k = self.numbers.entry((client, node, method)).or_default();
        *k += 1;
        let k = *k;
        let Some(reply) = (self.store).call(client, node, request, k, self.timeout) else {
            let refusal = Refusal::new(StatusCode::Unavailable, "there is no such link");
            return answer(Reply::Refused(refusal));
        };
        (self.note)(Event::Sent {
            at: clock.elapsed(),
            operation,
            from: client,
            to: node,
            method,
            k,
        });
        self.runtime.spawn(async move { answer(reply.await) });
    }
}
