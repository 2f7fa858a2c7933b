//! The watches of a node's clients: each asks all members to report their writes, and passes every write on at most once.
//!
//! All replicas of a key report the same write. A watch therefore joins the reported versions of each key, like an extra replica. It passes
//! a write on only if the write survives the join and was not passed on before. A write that arrives after its successor is dropped.

use super::refuse;
use crate::context::Context;
use crate::datatype::reported_value;
use crate::request::{CallId, Refusal, Reply, Request, StatusCode, WatchBatch, WatchEvent};
use crate::versioning::Versions;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::wire::{Interest, Notice, StoredVersion};

/// The watches of this node's clients, by number.
#[derive(Default)]
pub(super) struct Watches(BTreeMap<u64, Watch>);

struct Watch {
    interest: Interest,
    /// The members that have not confirmed the interest; `None` once the client knows that the watch has begun.
    unconfirmed: Option<BTreeSet<NodeId>>,
    seen: BTreeMap<Bytes, WatchedKey>,
    /// The changes that wait for a poll.
    changes: Vec<WatchEvent>,
    bytes: usize,
    dropped: u64,
    /// Why the watch ended. It is kept until a poll returns it.
    failure: Option<Refusal>,
    /// The request that waits for a reply.
    poll: Option<CallId>,
    /// The deadline for answering `poll`. If there is no poll, the time at which the watch ends.
    due: Duration,
    /// When the interest is sent again.
    renewal: Duration,
}

/// What a watch knows of a key.
#[derive(Default)]
struct WatchedKey {
    /// The join of all reported versions, without their values.
    versions: Versions,
    /// The writes in `versions` that were passed on to the client.
    delivered: Vec<u64>,
}

impl Watches {
    /// Begins a watch. The client gets its reply when all members have confirmed the watch, or after `limits.feed.patience`.
    pub(super) fn begin(&mut self, context: &mut Context<'_>, call_id: CallId, interest: Interest) {
        let (limits, now) = (&context.limits.feed, context.now.elapsed);
        if self.0.len() >= limits.watches as usize {
            let message = format!("{} watches are open, which is the limit", limits.watches);
            let refusal = Refusal::new(StatusCode::ResourceExhausted, message);
            return refuse(context, call_id, OperationId::NONE, refusal);
        }
        let members = context.view.nodes().iter().copied();
        let watch = Watch {
            unconfirmed: Some(members.filter(|node| context.view.is_up(*node)).collect()),
            seen: BTreeMap::new(),
            changes: Vec::new(),
            bytes: 0,
            dropped: 0,
            failure: None,
            poll: Some(call_id),
            due: now + limits.timeout.0,
            renewal: now,
            interest,
        };
        self.0.insert(watch.interest.watch, watch);
    }

    pub(super) fn poll(
        &mut self,
        context: &mut Context<'_>,
        call_id: CallId,
        request: &Request,
        number: u64,
    ) {
        let Some(watch) = self.0.get_mut(&number).filter(|it| it.poll.is_none()) else {
            let message = format!(
                "watch {number} has ended because its changes were not read in time, or another request is polling it"
            );
            let refusal = Refusal::new(StatusCode::FailedPrecondition, message);
            return refuse(context, call_id, request.operation, refusal);
        };
        let longest = context.limits.feed.timeout.0;
        watch.poll = Some(call_id);
        watch.due = context.now.elapsed + request.timeout.map_or(longest, |it| it.min(longest));
        self.answer(context, number);
    }

    pub(super) fn on_notice(&mut self, context: &mut Context<'_>, from: NodeId, notice: &Notice) {
        let remembered: usize = self.0.values().map(|watch| watch.seen.len()).sum();
        let Some(watch) = self.0.get_mut(&notice.watch) else {
            return;
        };
        if let Some(unconfirmed) = &mut watch.unconfirmed {
            unconfirmed.remove(&from);
        }
        let operation = OperationId::from_bits(notice.operation);
        if !notice.versions.is_empty()
            && watch.failure.is_none()
            && context.accepts(&notice.versions, operation)
        {
            let most = context.limits.feed.watched_keys;
            if remembered < most as usize || watch.seen.contains_key(&notice.key) {
                watch.join(context, notice);
            } else {
                // End the watch: if it forgot a key instead, it could report a write twice.
                let message = format!(
                    "the node's watches have seen {most} different keys, which is the limit; begin a new watch"
                );
                watch.failure = Some(Refusal::new(StatusCode::ResourceExhausted, message));
                watch.seen.clear();
            }
        }
        self.answer(context, notice.watch);
    }

    /// Answers overdue polls and ends abandoned watches. Returns the interests that must be sent to all members now.
    pub(super) fn timeout(&mut self, context: &mut Context<'_>) -> Vec<Interest> {
        let (limits, now) = (&context.limits.feed, context.now.elapsed);
        (self.0).retain(|_, watch| watch.due > now || watch.poll.is_some());
        let mut renewed = Vec::new();
        for watch in self.0.values_mut() {
            if watch.due <= now {
                watch.reply(context);
            }
            if watch.renewal <= now {
                let pause = match watch.unconfirmed {
                    Some(_) => limits.patience(),
                    None => limits.lease() / RENEWALS,
                };
                watch.renewal = now + pause;
                renewed.push(watch.interest.clone());
            }
        }
        renewed
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        let due = |watch: &Watch| watch.due.min(watch.renewal);
        self.0.values().map(due).min()
    }

    /// Replies to the poll of a watch if there is anything to report.
    fn answer(&mut self, context: &mut Context<'_>, number: u64) {
        let Some(watch) = self.0.get_mut(&number) else {
            return;
        };
        let has_news = match &watch.unconfirmed {
            Some(unconfirmed) => unconfirmed.is_empty(),
            None => !watch.changes.is_empty(),
        };
        if has_news {
            watch.reply(context);
        } else if let Some(call_id) = watch.poll
            && let Some(failure) = watch.failure.take()
        {
            self.0.remove(&number);
            refuse(context, call_id, OperationId::NONE, failure);
        }
    }
}

impl Watch {
    fn join(&mut self, context: &Context<'_>, notice: &Notice) {
        let bare = |version: &StoredVersion| StoredVersion {
            clock: Bytes::copy_from_slice(&version.clock),
            value: version.value.as_ref().map(|_| Bytes::new()),
            operation: version.operation,
        };
        let reported: Versions = notice.versions.iter().map(bare).collect();
        let seen = (self.seen.entry(Bytes::copy_from_slice(&notice.key))).or_default();
        seen.versions = context
            .local_store
            .versioning
            .sync(&seen.versions, &reported);
        let is_current = |write: &u64| seen.versions.iter().any(|it| it.operation == *write);
        seen.delivered.retain(is_current);
        let written = (notice.versions.iter()).find(|it| it.operation == notice.operation);
        let Some(written) = written.filter(|it| is_current(&it.operation)) else {
            return;
        };
        if seen.delivered.contains(&written.operation) {
            return;
        }
        seen.delivered.push(written.operation);
        if self.bytes >= context.limits.feed.page_bytes as usize {
            self.dropped += 1;
            return;
        }
        self.bytes +=
            CHANGE_BYTES + notice.key.len() + written.value.as_ref().map_or(0, Bytes::len);
        self.changes.push(WatchEvent {
            key: notice.key.clone(),
            value: reported_value(written.value.as_ref()),
            operation: OperationId::from_bits(written.operation),
        });
    }

    fn reply(&mut self, context: &mut Context<'_>) {
        let Some(call_id) = self.poll.take() else {
            return;
        };
        let mut watched = WatchBatch {
            watch: self.interest.watch,
            ..WatchBatch::default()
        };
        if self.unconfirmed.take().is_none() {
            watched.changes = std::mem::take(&mut self.changes);
            watched.dropped = std::mem::take(&mut self.dropped);
            self.bytes = 0;
        }
        self.due = context.now.elapsed + context.limits.feed.lease();
        context.reply(call_id, Reply::Watched(watched));
    }
}

/// How often an interest is sent within one lease, so that it survives lost messages.
const RENEWALS: u32 = 5;
/// The memory of a waiting change in bytes, without its key and value.
const CHANGE_BYTES: usize = 80;
