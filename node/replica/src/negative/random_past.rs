//! Random past: a strict quorum whose coordinators answer a read with a random recent result for the same key.
//!
//! The replicas hold the correct data; only the replies are wrong.

use crate::context::Context;
use crate::identity::NodeIdentity;
use crate::input::Output;
use crate::random::{below, stream};
use crate::replication::quorum::{Coordinator, Quorums, Route};
use crate::replication::{Build, Replication};
use crate::request::{Answer, CallId, Reply, Request, RequestKind};
use crate::view::PeerStatus;
use bytes::Bytes;
use rand_xoshiro::Xoshiro256PlusPlus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::message::Message;
use tidemark_core::registry::{Entry, OptionError, Options, parse, resolve, schema};

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "random-past",
    about: "like strict, but each read returns one of the key's recent values at random",
    promises: &[],
    resolve: resolve::<RandomPastOptions>,
    schema: schema::<RandomPastOptions>,
    build,
};

/// How far back it goes, and what a strict quorum has.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
struct RandomPastOptions {
    /// How many states of a key are remembered, the present one among them. One: nothing is wrong.
    states: usize,
    /// What is drawn follows from it.
    seed: u64,
    #[serde(flatten)]
    quorums: Options,
}

fn build(options: &Options, identity: NodeIdentity) -> Result<Box<dyn Replication>, OptionError> {
    let RandomPastOptions {
        states,
        seed,
        quorums,
    } = parse(options)?;
    if states == 0 {
        return Err(OptionError::of(
            "states",
            "states is 0; choose 1 or more (1 means only the current value)",
        ));
    }
    let quorums: Quorums = parse(&quorums)?;
    quorums.check(1)?;
    Ok(Box::new(RandomPast {
        coordinator: Coordinator::new(identity, quorums, Route::to_replicas),
        states,
        chance: stream(seed, ENTRY.name, identity.id),
        asked: BTreeMap::new(),
        past: BTreeMap::new(),
    }))
}

struct RandomPast {
    coordinator: Coordinator,
    states: usize,
    chance: Xoshiro256PlusPlus,
    /// The keys of reads in flight.
    asked: BTreeMap<CallId, Bytes>,
    /// The recent read results for each key, oldest first.
    past: BTreeMap<Bytes, VecDeque<Answer>>,
}

impl RandomPast {
    fn wrongly(
        &mut self,
        context: &mut Context<'_>,
        work: impl FnOnce(&mut Coordinator, &mut Context<'_>),
    ) {
        let before = context.outputs.len();
        work(&mut self.coordinator, context);
        for output in &mut context.outputs[before..] {
            if let Output::Reply(call_id, reply) = output
                && let Some(key) = self.asked.remove(call_id)
                && let Reply::Got(answer) = reply
            {
                self.recall(key, answer);
            }
        }
    }

    /// Remembers an answer and replaces it with a random remembered one. The coordinator and the answering replicas are unchanged.
    fn recall(&mut self, key: Bytes, answer: &mut Answer) {
        let past = self.past.entry(key).or_default();
        let last = past.back();
        if last.is_none_or(|last| last.versions != answer.versions) {
            past.push_back(answer.clone());
        }
        if past.len() > self.states {
            past.pop_front();
        }
        let drawn = past[below(&mut self.chance, past.len())].clone();
        *answer = Answer {
            versions: drawn.versions,
            lapsed: drawn.lapsed,
            covered_writes: Vec::new(),
            is_off_replica: answer.is_off_replica,
            context: drawn.context,
            clock: drawn.clock,
            answered: std::mem::take(&mut answer.answered),
            coordinator: answer.coordinator,
            session: std::mem::take(&mut answer.session),
        };
    }
}

impl Replication for RandomPast {
    fn replicas(&self) -> usize {
        self.coordinator.replicas()
    }

    fn in_flight(&self) -> usize {
        self.coordinator.in_flight()
    }

    fn oldest_write(&self) -> Option<u64> {
        self.coordinator.oldest_write()
    }

    fn may_leave_behind(&self) -> usize {
        self.coordinator.may_leave_behind()
    }

    fn request(&mut self, context: &mut Context<'_>, call_id: CallId, request: Request) {
        if let RequestKind::Get { .. } = request.call {
            self.asked.insert(call_id, request.key.clone());
        }
        self.wrongly(context, |it, context| it.request(context, call_id, request));
    }

    fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        self.wrongly(context, |it, context| it.message(context, from, message));
    }

    fn believed(&mut self, context: &mut Context<'_>, node: NodeId, belief: PeerStatus) {
        self.wrongly(context, |it, context| it.believed(context, node, belief));
    }

    fn timeout(&mut self, context: &mut Context<'_>) {
        self.wrongly(context, |it, context| it.timeout(context));
    }

    fn next_timeout(&self) -> Option<Duration> {
        self.coordinator.next_timeout()
    }
}
