//! Hinted handoff: writes kept for an unreachable node are delivered once it can be reached, and forgotten once they are
//! acknowledged. A replica whose copy of the key is damaged refuses them until another repair has replaced the copy.
//!
//! Delivery yields to queued client requests. Hints for a node that is believed to be down wait; if the membership strategy never
//! suspects a node, they are resent repeatedly. If a node no longer holds a key, its hint goes to the nodes that do.
//! A node that leaves cannot wait: if a replica is down or does not answer, another member takes the hint over.
//!
//! Reference: DeCandia et al., Dynamo, SOSP 2007, §4.6. Departs from it: hints for the same key are joined, so that a returning
//! node receives each key only once.

use super::{Build, Notification, Repair};
use crate::admission::BackgroundThrottle;
use crate::backoff::backoff;
use crate::context::Context;
use crate::identity::NodeIdentity;
use crate::local_store::LocalStore;
use crate::local_store::hints::{Hint, HintLimits, OverflowPolicy};
use crate::versioning::{bytes_of, digest};
use crate::view::PeerStatus;
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Message;
use tidemark_core::registry::{Entry, OptionError, Options, Promise, parse, resolve, schema};
use tidemark_core::span::{Period, Span};
use tidemark_core::wire;

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "hint",
    about: "hinted handoff: writes kept for an unreachable node are delivered once it can be reached",
    promises: &[Promise::DeliversHints],
    resolve: resolve::<HintOptions>,
    schema: schema::<HintOptions>,
    build,
};

/// How much is kept, for how long, and how fast it goes home.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct HintOptions {
    /// Maximum number of hints kept, with one per key and target node. Too few: writes are refused or dropped in an outage; too many: more
    /// memory is used.
    max_hints: u32,
    /// Maximum total size of hints in bytes, counting keys, values and clocks. Too few or too many: as for `max_hints`.
    max_bytes: u64,
    /// How long a hint is kept. Too short: hints expire before the node returns. Too long: old hints resurrect deleted keys.
    max_age: Span,
    /// A coordinator keeps no hints for writes that begin this long after the first write that the replica missed. Absent: no limit.
    /// Too short: a replica that returns lacks writes; too long: more memory is used. It limits `failed_write` and `missed_write`, not fallbacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    window: Option<Span>,
    /// What happens to a hint when there is no room for it.
    overflow: OverflowPolicy,
    /// Hints delivered per second, to all nodes together. Too few: replicas stay out of sync longer; too many: a node that has
    /// just come back is flooded.
    #[schemars(range(min = 1))]
    rate: u32,
    /// Hints in flight to one node.
    #[schemars(range(min = 1))]
    batch: u32,
    /// How long to wait for an acknowledgement before resending a hint; grows with each retry. Too short: hints are sent twice; too long:
    /// lost hints are resent late.
    retry: Period,
}

impl Default for HintOptions {
    fn default() -> Self {
        Self {
            max_hints: 100_000,
            max_bytes: 256 << 20,
            max_age: Span(Duration::from_secs(3 * 60 * 60)),
            window: None,
            overflow: OverflowPolicy::Refuse,
            rate: 1_000,
            batch: 100,
            retry: Period(Duration::from_secs(1)),
        }
    }
}

struct HintedHandoff {
    options: HintOptions,
    /// Hints in flight.
    sent: BTreeMap<(NodeId, Bytes), HintDelivery>,
    /// For each node, how many times in a row it did not acknowledge within `retry`.
    late: BTreeMap<NodeId, u32>,
    /// For each node that left hints unanswered: the key after which its next batch begins. A hint that the node keeps refusing must not
    /// hold up those behind it.
    resume_after: BTreeMap<NodeId, Bytes>,
    /// The node that was served last.
    last: Option<NodeId>,
    /// The earliest time for the next batch.
    free: Duration,
    due: Option<Duration>,
    turn: BackgroundThrottle,
}

/// When a hint was sent, and when it is sent again.
struct HintDelivery {
    at: Duration,
    until: Duration,
}

impl Repair for HintedHandoff {
    fn on_notification(&mut self, context: &mut Context<'_>, news: &Notification) {
        match news {
            Notification::HintKept(_)
            | Notification::Believed(_, PeerStatus::Up)
            | Notification::Enrolled => {
                self.set_alarm(context);
            }
            Notification::Believed(..) | Notification::ReadFinished(_) => {}
        }
    }

    fn message(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
        message: Message,
    ) -> Option<Message> {
        let Message::HandoffReply(reply) = message else {
            return Some(message);
        };
        let wire::HandoffReply {
            key,
            digest,
            hint_for,
            ..
        } = reply;
        if let Some(bits) = hint_for {
            let replica = NodeId::from_bits(u16::try_from(bits).ok()?);
            self.sent.remove(&(replica, key.clone()));
            acknowledged(
                context,
                replica,
                &key,
                digest,
                MaintenanceKind::HintPassedOn,
            );
            self.set_alarm(context);
            return None;
        }
        let retry = self.options.retry.0;
        if let Some(sent) = self.sent.remove(&(from, key.clone()))
            && context.now.elapsed <= sent.at + retry
        {
            self.late.remove(&from);
        }
        // Even a late acknowledgement proves that the node holds these versions.
        acknowledged(context, from, &key, digest, MaintenanceKind::HintDelivered);
        self.set_alarm(context);
        None
    }

    fn timeout(&mut self, context: &mut Context<'_>) {
        let now = context.now.elapsed;
        while let Some((since, replica, key)) = context.local_store.hints.oldest()
            && since + self.options.max_age.0 <= now
        {
            let key = key.clone();
            forget(context, replica, &key, MaintenanceKind::HintExpired);
        }
        let lost = self.sent.extract_if(.., |_, sent| sent.until <= now);
        let silent: BTreeMap<_, _> = lost.map(|(hint, _)| hint).collect();
        for (node, last_key) in silent {
            *self.late.entry(node).or_default() += 1;
            self.resume_after.insert(node, last_key);
        }
        if self.free <= now
            && let Some(to) = self.next(context)
        {
            match self.turn.put_off(context.now.elapsed, context.admission) {
                Some(later) => self.free = later,
                None => self.deliver(context, to),
            }
        }
        self.set_alarm(context);
    }

    fn next_timeout(&self, _local_store: &LocalStore) -> Option<Duration> {
        self.due
    }

    fn hint_window(&self) -> Option<Duration> {
        self.options.window.map(|window| window.0)
    }

    fn hint_limits(&self) -> Option<HintLimits> {
        Some(HintLimits {
            hints: self.options.max_hints as usize,
            bytes: self.options.max_bytes,
            overflow: self.options.overflow,
        })
    }
}

impl HintedHandoff {
    /// Sends a node's hints to it, or readdresses those for keys that it no longer holds.
    fn deliver(&mut self, context: &mut Context<'_>, to: NodeId) {
        let room = self.options.batch as usize - self.on_their_way(to);
        let hints = &context.local_store.hints;
        let is_backlog = hints.of(to).nth(self.options.batch as usize).is_some();
        let after = self.resume_after.remove(&to).filter(|_| is_backlog);
        let is_passed = |(key, _): &(&Bytes, &Hint)| Some(*key) <= after.as_ref();
        let waiting = (hints.of(to).skip_while(is_passed))
            .chain(hints.of(to).take_while(is_passed))
            .filter(|(key, _)| !self.sent.contains_key(&(to, (*key).clone())))
            .take(room);
        let waiting: Vec<_> = waiting
            .map(|(key, hint)| (key.clone(), hint.clone()))
            .collect();
        if let Some((key, _)) = waiting
            .last()
            .filter(|(key, _)| after.as_ref().is_some_and(|after| key > after))
        {
            self.resume_after.insert(to, key.clone());
        }
        let now = context.now.elapsed;
        self.last = Some(to);
        self.free = now + Duration::from_secs(1) * waiting.len() as u32 / self.options.rate;
        let tries = self.late.get(&to).copied().unwrap_or_default();
        let until = now + backoff(self.options.retry.0, tries);
        for (key, hint) in waiting {
            if context.is_holder(to, &key) {
                let taker = taker(context, to, &key, tries);
                let handoff = wire::Handoff {
                    key: key.clone(),
                    versions: hint.versions,
                    operation: hint.operation.bits(),
                    hint_for: (taker != to).then(|| to.bits().into()),
                };
                context.send(taker, Message::Handoff(handoff));
            } else if readdress(context, to, &key, &hint) {
                continue;
            }
            self.sent.insert((to, key), HintDelivery { at: now, until });
        }
    }

    /// The next node whose hints can be sent, in round-robin order.
    fn next(&self, context: &Context<'_>) -> Option<NodeId> {
        let (nodes, gateways) = (context.view.nodes(), context.view.gateways());
        // Only members and gateways learn which nodes are up. Any other node has to try sending.
        let tracks_peers = nodes.contains(&context.id) || gateways.contains(&context.id);
        let may_wait = tracks_peers && !context.is_departing();
        let is_ready = |(replica, hints): &(NodeId, usize)| {
            let sent = self.on_their_way(*replica);
            let must_wait = may_wait && nodes.contains(replica) && !context.view.is_up(*replica);
            !must_wait && sent < *hints && sent < self.options.batch as usize
        };
        let ready = || {
            context
                .local_store
                .hints
                .replicas()
                .filter(is_ready)
                .map(|(replica, _)| replica)
        };
        let behind = ready().find(|replica| Some(*replica) > self.last);
        behind.or_else(|| ready().next())
    }

    fn on_their_way(&self, to: NodeId) -> usize {
        self.sent
            .range((to, Bytes::new())..)
            .take_while(|((node, _), _)| *node == to)
            .count()
    }

    fn set_alarm(&mut self, context: &Context<'_>) {
        let expires = context
            .local_store
            .hints
            .oldest()
            .map(|(since, ..)| since + self.options.max_age.0);
        let ready = self.next(context);
        let ready = ready.map(|_| self.free.max(context.now.elapsed));
        let lost = self.sent.values().map(|sent| sent.until).min();
        let lost = lost.filter(|_| !planted!("hint-timer-lost"));
        self.due = expires.into_iter().chain(ready).chain(lost).min();
    }
}

/// The node that a hint for `replica` is sent to. A node that leaves turns to the next member after each try without an answer.
fn taker(context: &Context<'_>, replica: NodeId, key: &[u8], tries: u32) -> NodeId {
    if !context.is_departing() {
        return replica;
    }
    let takers = context.view.hint_takers(replica, key, context.replicas);
    let turn = (tries as usize).checked_rem(takers.len());
    turn.map_or(replica, |turn| takers[turn])
}

/// Readdresses a hint to the newest replicas of its key, as space allows. Returns `false` if no copy could be kept.
fn readdress(context: &mut Context<'_>, former: NodeId, key: &Bytes, hint: &Hint) -> bool {
    let mut is_kept = false;
    context.local_store.hints.leaving = Some(bytes_of(key, &hint.versions));
    let (before, after) = context.view.holders(key, context.replicas);
    for replica in after.unwrap_or(before) {
        let kept = context.stand_in(replica, key, &hint.versions, hint.operation);
        is_kept |= kept.is_ok();
    }
    context.local_store.hints.leaving = None;
    if is_kept {
        forget(context, former, key, MaintenanceKind::HintPassedOn);
    }
    is_kept
}

/// Forgets an acknowledged hint, unless it has changed since it was sent.
fn acknowledged(
    context: &mut Context<'_>,
    to: NodeId,
    key: &Bytes,
    sent: u64,
    end: MaintenanceKind,
) {
    let hint = context.local_store.hints.get(to, key);
    if hint.is_some_and(|hint| digest(&hint.versions) == sent) {
        forget(context, to, key, end);
    }
}

fn forget(context: &mut Context<'_>, replica: NodeId, key: &Bytes, why: MaintenanceKind) {
    if let Some(hint) = context.local_store.forget_hint(replica, key) {
        let count = context.local_store.hints.len() as u64;
        context.note_maintenance(why, replica, |note| {
            note.operation = hint.operation;
            note.key = key.clone();
            note.count = count;
            note.bytes = bytes_of(key, &hint.versions);
        });
    }
}

fn build(options: &Options, _: NodeIdentity) -> Result<Box<dyn Repair>, OptionError> {
    let options: HintOptions = parse(options)?;
    for (name, number) in [("rate", options.rate), ("batch", options.batch)] {
        if number == 0 {
            let reason = format!("{name} is 0; no hint would ever be delivered");
            return Err(OptionError::of(name, reason));
        }
    }
    Ok(Box::new(HintedHandoff {
        options,
        sent: BTreeMap::new(),
        late: BTreeMap::new(),
        resume_after: BTreeMap::new(),
        last: None,
        free: Duration::ZERO,
        due: Some(Duration::ZERO),
        turn: BackgroundThrottle::default(),
    }))
}
