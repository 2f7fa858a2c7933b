//! Moves keys to their new holders. Each old holder offers a page of keys with their digests. The new holder requests the keys that
//! differ, receives them and acknowledges them. Because every old holder makes offers, the new one ends up with all their versions,
//! and most data is sent only once. The next page yields to queued client requests.
//!
//! A ring that heals itself, or an operator, may end a change without the only nodes that hold a write. Then no key is dropped unseen: after each change,
//! a node offers its *strays*, the keys that it does not own, to all their holders, and drops each once they have all acknowledged it.

use super::HandoverOptions;
use super::recipients::{recipients, skippable};
use crate::admission::BackgroundThrottle;
use crate::context::Context;
use crate::hash_ordered_map::place;
use crate::versioning::{Versions, digest};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::{Message, Method};
use tidemark_core::wire;

/// This node's progress in handing over keys during the current change.
pub(super) struct KeyTransfer {
    /// The cursor: the last key of the completed pages, in order of place.
    behind: Option<Bytes>,
    /// The last key of the page in flight.
    page_end: Option<Bytes>,
    /// The pages in flight, by recipient.
    on_their_way: BTreeMap<NodeId, TransferBatch>,
    /// Keys to offer again, because their new holders missed an update.
    again: BTreeSet<Bytes>,
    /// Whether the next life must scan from the start, since `again` is not stored.
    starts_over: bool,
    /// Whether the last page has been read.
    at_end: bool,
    reported: bool,
    pages: u32,
    due: Duration,
    turn: BackgroundThrottle,
    sent: BTreeMap<NodeId, (u64, u64)>,
    /// Set if strays are handed over: those in flight, each with its digest when it was first offered.
    strays: Option<Vec<(Bytes, u64)>>,
    /// The new holders that are not waited for: they are absent, and have left an offer unanswered.
    skipped: BTreeSet<NodeId>,
}

/// Keys offered to one new holder.
struct TransferBatch {
    number: u64,
    keys: Vec<Bytes>,
    /// When the keys were first offered.
    offered_at: Duration,
    /// When to repeat the offer if there is no reply.
    due: Duration,
}

impl KeyTransfer {
    /// Resumes where this node's previous life stopped, if it had begun this step.
    pub(super) fn new(context: &Context<'_>) -> Self {
        Self {
            behind: cursor(context),
            page_end: None,
            on_their_way: BTreeMap::new(),
            again: BTreeSet::new(),
            starts_over: false,
            at_end: false,
            reported: false,
            // A late reply to an earlier life must not acknowledge a page of this one.
            pages: context.life.wrapping_sub(1) << 24,
            due: context.now.elapsed,
            turn: BackgroundThrottle::default(),
            sent: BTreeMap::new(),
            strays: None,
            skipped: BTreeSet::new(),
        }
    }

    /// Hands over the keys that this node does not own, from `due` on.
    pub(super) fn of_strays(context: &Context<'_>, due: Duration) -> Self {
        Self {
            due,
            strays: Some(Vec::new()),
            ..Self::new(context)
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        let again = self.on_their_way.values().map(|page| page.due).min();
        again.or((!self.is_over()).then_some(self.due))
    }

    /// Whether all keys have been handed over.
    pub(super) fn is_over(&self) -> bool {
        self.at_end && self.on_their_way.is_empty() && self.again.is_empty()
    }

    /// A recipient of the current page that is absent, or has not acknowledged it within `patience`.
    pub(super) fn blocker(&self, context: &Context<'_>, patience: Duration) -> Option<NodeId> {
        // A recipient that is about to be skipped blocks nothing.
        let mut to_skip = skippable(context);
        to_skip.retain(|node| !self.skipped.contains(node));
        let is_blocking = |(node, batch): &(&NodeId, &TransferBatch)| {
            let is_overdue = batch.offered_at + patience <= context.now.elapsed;
            !to_skip.contains(node) && (is_overdue || context.view.is_absent(**node))
        };
        let (node, _) = self.on_their_way.iter().find(is_blocking)?;
        Some(*node)
    }

    /// The percentage of keys processed. It is estimated from the cursor, because places are spread evenly.
    pub(super) fn percent(&self) -> u32 {
        if self.is_over() {
            return 100;
        }
        let behind = self.behind.as_ref().map_or(0, |key| place(key));
        ((u128::from(behind) * 100) >> u64::BITS) as u32
    }

    /// Returns `true` on the first call after the hand-over completes, and records how much was sent.
    pub(super) fn is_newly_over(&mut self, context: &mut Context<'_>) -> bool {
        if self.reported || !self.is_over() {
            return false;
        }
        self.reported = true;
        for (node, (keys, bytes)) in std::mem::take(&mut self.sent) {
            context.note_maintenance(MaintenanceKind::HandedOver, node, |upkeep| {
                (upkeep.count, upkeep.bytes) = (keys, bytes);
            });
        }
        true
    }

    /// Queues a key that changed, in case it was already handed over.
    pub(super) fn again(&mut self, context: &mut Context<'_>, key: &Bytes) {
        if !recipients(context, key, &BTreeSet::new()).is_empty() {
            self.again.insert(key.clone());
            (self.reported, self.starts_over) = (false, true);
            self.remember(context, None);
        }
    }

    pub(super) fn timeout(&mut self, context: &mut Context<'_>, options: &HandoverOptions) {
        let now = context.now.elapsed;
        self.skip_dead(context);
        self.bypass_absent(context, options);
        for (node, page) in &mut self.on_their_way {
            if page.due <= now {
                page.due = now + options.retry.0;
                offer(context, *node, page);
            }
        }
        if self.on_their_way.is_empty() && self.due <= now && !self.is_over() {
            match self.turn.put_off(context.now.elapsed, context.admission) {
                Some(later) => self.due = later,
                None => self.next_page(context, options),
            }
            self.skip_dead(context);
        }
    }

    /// Stops waiting for absent holders that the change can do without, and offers their keys to the other holders.
    fn bypass_absent(&mut self, context: &mut Context<'_>, options: &HandoverOptions) {
        if self.strays.is_some() {
            return;
        }
        // Every node gets one offer, because a failure detector can be wrong.
        let now = context.now.elapsed;
        let unanswered = self
            .on_their_way
            .iter()
            .filter(|(_, batch)| batch.due <= now);
        let unanswered: Vec<NodeId> = unanswered.map(|(node, _)| *node).collect();
        let mut skipped = skippable(context);
        skipped.retain(|node| self.skipped.contains(node) || unanswered.contains(node));
        self.skipped = skipped;

        for node in unanswered {
            if context.view.is_absent(node) {
                self.redirect(context, options, node);
            }
        }
    }

    /// Offers the keys of a node's batch to their current recipients, unless the node must still take all of them.
    fn redirect(&mut self, context: &mut Context<'_>, options: &HandoverOptions, absent: NodeId) {
        let Some(batch) = self.on_their_way.get(&absent) else {
            return;
        };
        let mut batches: BTreeMap<NodeId, Vec<Bytes>> = BTreeMap::new();
        for key in &batch.keys {
            for node in recipients(context, key, &self.skipped) {
                batches.entry(node).or_default().push(key.clone());
            }
        }
        let still_needed = batches.get(&absent).map_or(0, Vec::len);
        if still_needed == batch.keys.len() {
            return;
        }
        for (node, mut keys) in batches {
            // A node has one batch in flight, so the new one includes what the old one has not delivered yet.
            if let Some(earlier) = self.on_their_way.get(&node).filter(|_| node != absent) {
                keys.extend(earlier.keys.iter().cloned());
                keys.sort();
                keys.dedup();
            }
            self.send_batch(context, options, node, keys);
        }
        if still_needed == 0 {
            self.end_batch(context, absent);
        }
    }

    /// Gives up on new holders that are down, once another dead member waits for its removal. That begins only when this change is over.
    fn skip_dead(&mut self, context: &mut Context<'_>) {
        let view = &context.view;
        let is_urgent = view.dead.iter().any(|node| view.coming().contains(node));
        if self.strays.is_some() || !is_urgent || !view.has_majority() {
            return;
        }
        let targets = self.on_their_way.keys().copied();
        for node in Vec::from_iter(targets.filter(|node| !view.is_up(*node))) {
            context.note_maintenance(MaintenanceKind::PeerSkipped, node, |_| {});
            self.end_batch(context, node);
        }
    }

    /// Handles a new holder's reply, which either requests keys or acknowledges the page.
    pub(super) fn answered(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
        reply: &wire::MoveReply,
    ) {
        let Some(page) = self.on_their_way.get(&from) else {
            return;
        };
        if page.number != reply.request {
            return;
        }
        let asked = page.keys.iter().filter(|key| reply.wanted.contains(*key));
        let asked: Vec<_> = asked.cloned().collect();
        let keys: Vec<_> = asked
            .into_iter()
            .map(|key| described(context, key, Clone::clone))
            // Skip keys that were removed since the offer.
            .filter(|moved| !moved.versions.is_empty())
            .collect();
        if !keys.is_empty() {
            let bytes: usize = keys.iter().map(size).sum();
            let total = self.sent.entry(from).or_default();
            *total = (total.0 + keys.len() as u64, total.1 + bytes as u64);
            let request = reply.request;
            context.send(from, Message::Move(wire::Move { request, keys }));
            return;
        }
        self.end_batch(context, from);
    }

    /// Stops waiting for a node, and completes the page if it was the last.
    fn end_batch(&mut self, context: &mut Context<'_>, node: NodeId) {
        self.on_their_way.remove(&node);
        if !self.on_their_way.is_empty() {
            return;
        }
        self.behind = self.page_end.take().or(self.behind.take());
        self.remember(context, self.behind.as_ref().filter(|_| !self.starts_over));
        let mut dropped = 0;
        for (key, offered) in self.strays.iter_mut().flat_map(std::mem::take) {
            if described(context, key.clone(), |_| Versions::new()).digest == offered {
                let gone = context.replace(&key, Vec::new(), OperationId::NONE, Method::Move);
                dropped += u64::from(gone.is_ok());
            } else {
                self.again.insert(key);
            }
        }
        if dropped > 0 {
            context.note_maintenance(MaintenanceKind::GaveUp, context.id, |it| it.count = dropped);
        }
    }

    /// Stores the cursor. Strays are all looked at again in the next life.
    fn remember(&self, context: &mut Context<'_>, cursor: Option<&Bytes>) {
        if self.strays.is_none() {
            remember(context, cursor);
        }
    }

    /// Offers the next page: first the keys ahead of the cursor, then those in `again` once the scan has ended.
    fn next_page(&mut self, context: &mut Context<'_>, options: &HandoverOptions) {
        let batch = options.batch.max(1) as usize;
        let keys = if self.at_end {
            let keys: Vec<_> = self.again.iter().take(batch).cloned().collect();
            keys.iter().for_each(|key| {
                self.again.remove(key);
            });
            keys
        } else {
            let keys = context
                .local_store
                .storage
                .keys(0..=u64::MAX, self.behind.as_ref(), batch);
            self.at_end = keys.len() < batch;
            self.page_end = keys.last().cloned();
            keys
        };
        let pause = |keys: usize, rate: u32| {
            Duration::from_secs(1).mul_f64(keys as f64 / f64::from(rate.max(1)))
        };
        let scanning = pause(keys.len(), options.rate.max(SCANNED_PER_SECOND));
        let mut offered = 0;
        let mut pages: BTreeMap<NodeId, Vec<Bytes>> = BTreeMap::new();
        for key in keys {
            if planted!("hand-over-loses-a-range") && place(&key) > u64::MAX / 2 {
                continue;
            }
            let targets = recipients(context, &key, &self.skipped);
            offered += usize::from(!targets.is_empty());
            match &mut self.strays {
                Some(_) if targets.is_empty() => {
                    context.place(&key, &context.view.preference(&key, context.replicas));
                }
                Some(_) if planted!("strays-are-dropped-unseen") => {
                    let _ = context.replace(&key, Vec::new(), OperationId::NONE, Method::Move);
                    continue;
                }
                Some(strays) => {
                    let offer = described(context, key.clone(), |_| Versions::new());
                    strays.push((offer.key, offer.digest));
                }
                None => {}
            }
            for node in targets {
                pages.entry(node).or_default().push(key.clone());
            }
        }
        self.due = context.now.elapsed + scanning.max(pause(offered, options.rate));
        if pages.is_empty() {
            self.behind = self.page_end.take().or(self.behind.take());
        }
        for (node, keys) in pages {
            self.send_batch(context, options, node, keys);
        }
    }

    fn send_batch(
        &mut self,
        context: &mut Context<'_>,
        options: &HandoverOptions,
        to: NodeId,
        keys: Vec<Bytes>,
    ) {
        self.pages = self.pages.wrapping_add(1);
        let batch = TransferBatch {
            // The configuration number prevents confusion with replies from another step.
            number: context.view.members_config().number << 32 | u64::from(self.pages),
            keys,
            offered_at: context.now.elapsed,
            due: context.now.elapsed + options.retry.0,
        };
        offer(context, to, &batch);
        self.on_their_way.insert(to, batch);
    }
}

/// The number of the configuration under which the keys were offered or sent.
pub(super) fn members_config_of(part: &wire::Move) -> u64 {
    part.request >> 32
}

/// The new holder's side: requests offered keys that differ from its own, and stores and acknowledges the keys that it receives.
pub(super) fn receive(context: &mut Context<'_>, from: NodeId, part: wire::Move) {
    let mut wanted = Vec::new();
    for wire::MoveKey {
        key,
        versions,
        digest: theirs,
    } in part.keys
    {
        if versions.is_empty() {
            let mine = context.load(&key, OperationId::NONE).unwrap_or_default();
            if digest(&mine) != theirs {
                wanted.push(key);
            }
        } else if context.accepts(&versions, OperationId::NONE)
            && context
                .hold(&key, &versions, OperationId::NONE, Method::Move)
                .is_err()
        {
            // Without a reply the sender retries, and there may be room by then.
            return;
        } else if context.view.offers_strays && context.view.members_config().under_way.is_none() {
            // No holder may have had the key when it recorded where its keys belong.
            context.place(&key, &context.view.preference(&key, context.replicas));
        }
    }
    let reply = wire::MoveReply {
        request: part.request,
        wanted,
    };
    context.send(from, Message::MoveReply(reply));
}

fn offer(context: &mut Context<'_>, to: NodeId, page: &TransferBatch) {
    let keys = page.keys.iter().cloned();
    let keys = keys.map(|key| described(context, key, |_| Versions::new()));
    let keys = keys.collect();
    let request = page.number;
    context.send(to, Message::Move(wire::Move { request, keys }));
}

fn described(
    context: &mut Context<'_>,
    key: Bytes,
    versions: impl Fn(&Versions) -> Versions,
) -> wire::MoveKey {
    let held = context.load(&key, OperationId::NONE).unwrap_or_default();
    wire::MoveKey {
        digest: digest(&held),
        versions: versions(&held),
        key,
    }
}

fn size(moved: &wire::MoveKey) -> usize {
    let of_version = |version: &tidemark_core::wire::StoredVersion| {
        version.clock.len() + version.value.as_ref().map_or(0, Bytes::len)
    };
    moved.key.len() + moved.versions.iter().map(of_version).sum::<usize>()
}

/// The cursor that an earlier life saved for the current change.
fn cursor(context: &Context<'_>) -> Option<Bytes> {
    let record = context.local_store.storage.record(CURSOR)?;
    let (number, key) = record.split_at_checked(8)?;
    let is_of_this = number == context.view.members_config().number.to_be_bytes();
    (is_of_this && !key.is_empty()).then(|| record.slice(8..))
}

fn remember(context: &mut Context<'_>, cursor: Option<&Bytes>) {
    let mut record = context.view.members_config().number.to_be_bytes().to_vec();
    record.extend_from_slice(cursor.map_or(&[], |key| key));
    // If the disk is full, the next life only has to repeat some pages.
    let _ = context
        .local_store
        .storage
        .write_record(CURSOR, Some(record.into()));
}

const CURSOR: &[u8] = b"handover";

/// How fast a node looks through keys that stay where they are, at least.
const SCANNED_PER_SECOND: u32 = 100_000;
