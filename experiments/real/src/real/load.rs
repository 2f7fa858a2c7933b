//! The clients of a run on real sockets: their state machine runs on its own thread, each call in its own task.

use super::cluster::Note;
use anyhow::Context as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use tidemark_harness::backend::{Progress, Run};
use tidemark_harness::client::{Clients, Want};
use tidemark_node::request::{Code, Refusal, Reply, Request};
use tidemark_proto::clock::Clock;
use tidemark_proto::event::Event;
use tidemark_proto::id::NodeId;
use tidemark_proto::message::Method;
use tidemark_store::store::Store;
use tokio::runtime::Handle;

#[doc(hidden)]
pub struct Load {
    tell: Sender<Told>,
    thread: JoinHandle<()>,
}

enum Told {
    Answer {
        at: Duration,
        attempt: u64,
        reply: Reply,
    },
    End,
}

impl Load {
    /// Starts the clients' thread; their load begins when the plan says.
    pub fn start(
        run: &Run,
        store: Arc<dyn Store>,
        clock: Clock,
        note: Note,
        runtime: &Handle,
    ) -> anyhow::Result<Self> {
        let (tell, told) = channel();
        let desk = Desk {
            clients: Clients::new(&run.plan)?,
            clock,
            caller: Caller {
                runtime: runtime.clone(),
                store,
                numbers: BTreeMap::new(),
                timeout: run.plan.client.timeout.0,
                clock,
                tell: tell.clone(),
                note,
            },
            progress: Arc::clone(&run.progress),
        };
        let thread = std::thread::Builder::new().name("clients".to_owned());
        let thread = thread
            .spawn(move || desk.work(&told))
            .context("the clients' thread")?;
        Ok(Self { tell, thread })
    }

    /// Ends the clients; the outcome of operations under way is unknown.
    pub fn end(self) {
        // A thread that has ended needs no message; one that panicked has printed why.
        let _ = self.tell.send(Told::End);
        let _ = self.thread.join();
    }
}

struct Desk {
    clients: Clients,
    clock: Clock,
    caller: Caller,
    progress: Arc<Progress>,
}

impl Desk {
    fn work(mut self, told: &Receiver<Told>) {
        let mut wants = Vec::new();
        loop {
            let due = self.clients.next_due().unwrap_or(Duration::MAX);
            let left = due.saturating_sub(self.clock.elapsed()).min(LONGEST_WAIT);
            match told.recv_timeout(left) {
                Ok(Told::Answer { at, attempt, reply }) => {
                    self.clients.answered(at, attempt, reply, &mut wants);
                }
                Ok(Told::End) | Err(RecvTimeoutError::Disconnected) => {
                    self.clients.abandon(self.clock.elapsed(), &mut wants);
                    self.satisfy(&mut wants);
                    return;
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
            self.clients.act(self.clock.elapsed(), &mut wants);
            self.satisfy(&mut wants);
        }
    }

    fn satisfy(&mut self, wants: &mut Vec<Want>) {
        for want in wants.drain(..) {
            match want {
                Want::Note(event) => {
                    if matches!(event, Event::Returned(_)) {
                        self.progress.count_operation();
                    }
                    (self.caller.note)(event);
                }
                Want::Send {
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

struct Caller {
    runtime: Handle,
    store: Arc<dyn Store>,
    /// The last message number for each client, node and method.
    numbers: BTreeMap<(NodeId, NodeId, Method), u64>,
    timeout: Duration,
    clock: Clock,
    tell: Sender<Told>,
    note: Note,
}

impl Caller {
    fn call(&mut self, attempt: u64, client: NodeId, node: NodeId, request: Request) {
        let operation = request.operation;
        let (tell, clock) = (self.tell.clone(), self.clock);
        let answer = move |reply: Reply| {
            // The thread is gone once the run is over.
            let _ = tell.send(Told::Answer {
                at: clock.elapsed(),
                attempt,
                reply,
            });
        };
        let method = request.method();
        let k = self.numbers.entry((client, node, method)).or_default();
        *k += 1;
        let k = *k;
        let Some(reply) = (self.store).call(client, node, request, k, self.timeout) else {
            return answer(Reply::Refused(Refusal::new(
                Code::Unavailable,
                "there is no such link",
            )));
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

const LONGEST_WAIT: Duration = Duration::from_millis(100);
