//! Moves keys to their new holders (Dynamo §4.9). Each old holder scans its keys a page at a time. For each page:
//!
//! 1. It offers each new holder a *batch*: the keys that this holder gains, with their digests (`Move`).
//! 2. The new holder requests the keys whose digests differ from its own (`MoveReply`, in `receiver.rs`).
//! 3. The old holder sends the versions of those keys (`Move`).
//! 4. The new holder stores them, and acknowledges the batch with a reply that requests nothing.
//!
//! Because every old holder makes offers, the new one ends up with all their versions, and most data is sent only once. An unanswered offer
//! is repeated. The next page begins once all batches are acknowledged, and yields to queued client requests.
//!
//! A node may still have the only copy of a write when a change is over: the change may have gone on without it, or a new holder may have
//! lost its disk. So after each change, a node offers its *strays*, the keys that it does not own, to all their holders. It drops a stray
//! once all of them have acknowledged it. `former_keys.rs` has the one exception.

use super::batch::{TransferBatch, is_of_strays, send_offer};
use super::former_keys::FormerKeys;
use super::recipients::{recipients, skippable_holders};
use super::strays::OfferedStrays;
use super::{HandoverOptions, RETRIES_UNTIL_BLOCKED, cursor};
use crate::admission::BackgroundThrottle;
use crate::context::Context;
use crate::hash_ordered_map::place;
use crate::majority::has_majority;
use crate::versioning::{bytes_of, digest};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Message;
use tidemark_core::wire;

/// This node's progress in handing over keys during the current membership change.
pub(super) struct KeyTransfer {
    /// The last key of the completed pages. Keys are scanned in the order of their hashes.
    cursor: Option<Bytes>,
    /// The last key of the page in flight.
    page_end: Option<Bytes>,
    /// The unacknowledged batches of the current page, by recipient.
    in_flight: BTreeMap<NodeId, TransferBatch>,
    /// Keys to offer again after the scan, because their new holders missed an update.
    changed_keys: BTreeSet<Bytes>,
    /// True if the scan of keys must start over after a restart. This is so once a key has changed during the handover, because the list of
    /// such keys (`changed_keys`) is only in memory.
    must_rescan_after_restart: bool,
    /// True if a damaged block has hidden some keys from the scan.
    pub(super) has_skipped_keys: bool,
    /// True once the last page has been read.
    is_scan_complete: bool,
    /// True once [`KeyTransfer::take_completion`] has reported the end of the transfer.
    is_completion_reported: bool,
    /// Numbers the batches, so that a reply can be matched to its batch.
    batch_counter: u32,
    /// The earliest time for the next page.
    next_page_at: Duration,
    /// Postpones pages while client requests are queued.
    throttle: BackgroundThrottle,
    /// How much data each new holder has been sent.
    traffic: BTreeMap<NodeId, TransferTraffic>,
    /// `None` unless this transfer hands over strays.
    strays: Option<OfferedStrays>,
    /// The new replicas that the handover no longer waits for. Each has left an offer of keys unanswered, and is believed down or was
    /// excluded by an operator.
    skipped: BTreeSet<NodeId>,
}

/// The keys that were sent with their versions, and their total size.
#[derive(Default)]
struct TransferTraffic {
    keys: u64,
    bytes: u64,
}

impl KeyTransfer {
    /// Starts to hand over keys for the current step of a membership change. If the node had begun that before a restart, it resumes from
    /// the stored cursor.
    pub(super) fn new(context: &Context<'_>) -> Self {
        Self {
            cursor: cursor::load(context),
            page_end: None,
            in_flight: BTreeMap::new(),
            changed_keys: BTreeSet::new(),
            must_rescan_after_restart: false,
            has_skipped_keys: false,
            is_scan_complete: false,
            is_completion_reported: false,
            // Each start of the node has its own range of numbers, so that a late reply from before a restart cannot acknowledge a new
            // batch.
            batch_counter: context.life.wrapping_sub(1) << 24,
            next_page_at: context.now.elapsed,
            throttle: BackgroundThrottle::default(),
            traffic: BTreeMap::new(),
            strays: None,
            skipped: BTreeSet::new(),
        }
    }

    /// A transfer of *strays*: the keys that this node holds but does not own. It starts at `start_at`.
    pub(super) fn of_strays(context: &Context<'_>, start_at: Duration) -> Self {
        Self {
            next_page_at: start_at,
            strays: Some(OfferedStrays::default()),
            ..Self::new(context)
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Duration> {
        if self.is_finished() {
            return None;
        }
        let next_retry = self.in_flight.values().map(|batch| batch.retry_at).min();
        Some(next_retry.unwrap_or(self.next_page_at))
    }

    /// True if all keys have been handed over.
    pub(super) fn is_finished(&self) -> bool {
        self.is_scan_complete && self.in_flight.is_empty() && self.changed_keys.is_empty()
    }

    /// A node that holds up the current page of keys: it is believed down, was excluded by an operator, or has not acknowledged its batch
    /// within `patience`.
    pub(super) fn blocking_recipient(
        &self,
        context: &Context<'_>,
        patience: Duration,
    ) -> Option<NodeId> {
        // A recipient that is about to be skipped blocks nothing.
        let mut about_to_be_skipped = skippable_holders(context);
        about_to_be_skipped.retain(|node| !self.skipped.contains(node));
        for (node, batch) in &self.in_flight {
            let is_overdue = batch.offered_at + patience <= context.now.elapsed;
            if !about_to_be_skipped.contains(node) && (is_overdue || context.view.is_absent(*node))
            {
                return Some(*node);
            }
        }
        None
    }

    /// The percentage of keys processed. It is estimated from the hash of the cursor, because hashes are spread evenly.
    pub(super) fn percent_done(&self) -> u32 {
        if self.is_finished() {
            return 100;
        }
        let cursor_hash = self.cursor.as_ref().map_or(0, |key| place(key));
        ((u128::from(cursor_hash) * 100) >> u64::BITS) as u32
    }

    /// Returns `true` on the first call after the transfer has finished, and then records in events how much was sent.
    pub(super) fn take_completion(&mut self, context: &mut Context<'_>) -> bool {
        if self.is_completion_reported || !self.is_finished() {
            return false;
        }
        self.is_completion_reported = true;
        for (node, traffic) in std::mem::take(&mut self.traffic) {
            context.note_maintenance(MaintenanceKind::HandedOver, node, |event| {
                event.count = traffic.keys;
                event.bytes = traffic.bytes;
            });
        }
        true
    }

    /// Queues a key that has changed, so that it is offered to its new replicas again. They may have received it before the change.
    pub(super) fn offer_again(&mut self, context: &mut Context<'_>, key: &Bytes) {
        if recipients(context, key, &BTreeSet::new()).is_empty() {
            return;
        }
        self.changed_keys.insert(key.clone());
        self.is_completion_reported = false;
        self.must_rescan_after_restart = true;
        self.store_cursor(context);
    }

    /// Repeats the offers that are unanswered, and begins the next page if it is due.
    pub(super) fn timeout(
        &mut self,
        context: &mut Context<'_>,
        options: &HandoverOptions,
        former_keys: &FormerKeys,
    ) {
        let now = context.now.elapsed;
        self.abandon_dead_recipients(context);
        // A stray is dropped afterwards, so no other node can acknowledge it in place of one of its holders.
        if self.strays.is_some() {
            self.postpone_silent_holders(context, options);
        } else {
            self.bypass_absent_recipients(context, options);
        }
        for (node, batch) in &mut self.in_flight {
            if batch.retry_at <= now {
                batch.retry_at = now + options.retry.0;
                send_offer(context, *node, batch);
            }
        }
        if self.in_flight.is_empty() && self.next_page_at <= now && !self.is_finished() {
            match self.throttle.put_off(now, context.admission) {
                Some(later) => self.next_page_at = later,
                None => self.offer_next_page(context, options, former_keys),
            }
            self.abandon_dead_recipients(context);
        }
    }

    /// Handles a new holder's reply, which either requests keys or acknowledges its batch.
    pub(super) fn on_reply(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
        reply: &wire::MoveReply,
    ) {
        let Some(batch) = self.in_flight.get(&from) else {
            return;
        };
        if batch.number != reply.request {
            return;
        }
        let mut entries = Vec::new();
        for key in batch.keys.iter().filter(|key| reply.wanted.contains(*key)) {
            let versions = context.load(key, OperationId::NONE).unwrap_or_default();
            // The key may have been removed since the offer.
            if !versions.is_empty() {
                entries.push(wire::MoveKey {
                    key: key.clone(),
                    digest: digest(&versions),
                    versions,
                    mark: Bytes::new(),
                });
            }
        }
        if entries.is_empty() {
            self.end_batch(context, from);
            return;
        }

        let traffic = self.traffic.entry(from).or_default();
        for entry in &entries {
            traffic.keys += 1;
            traffic.bytes += bytes_of(&entry.key, &entry.versions);
        }
        let message = wire::Move {
            request: reply.request,
            keys: entries,
            strays: is_of_strays(context),
        };
        context.send(from, Message::Move(message));
    }

    /// Lets the first scan of strays go on without the holders that have long not answered.
    fn postpone_silent_holders(&mut self, context: &mut Context<'_>, options: &HandoverOptions) {
        let patience = options.retry.0 * RETRIES_UNTIL_BLOCKED;
        for node in Vec::from_iter(self.in_flight.keys().copied()) {
            let batch = &self.in_flight[&node];
            let is_silent = batch.offered_at + patience <= context.now.elapsed;
            if is_silent
                && self
                    .strays
                    .as_mut()
                    .is_some_and(|strays| strays.postpone(node, &batch.keys))
            {
                self.end_batch(context, node);
            }
        }
    }

    /// Stops waiting for recipients that are down or excluded, if the membership change can do without them. Their keys are offered to the
    /// other replicas.
    fn bypass_absent_recipients(&mut self, context: &mut Context<'_>, options: &HandoverOptions) {
        // A node is skipped only after an offer has gone unanswered, because a failure detector can be wrong.
        let overdue = self
            .in_flight
            .iter()
            .filter(|(_, batch)| batch.retry_at <= context.now.elapsed);
        let silent_nodes: Vec<NodeId> = overdue.map(|(node, _)| *node).collect();
        let mut skipped = skippable_holders(context);
        skipped.retain(|node| self.skipped.contains(node) || silent_nodes.contains(node));
        self.skipped = skipped;

        for node in silent_nodes {
            if context.view.is_absent(node) {
                self.redirect_batch(context, options, node);
            }
        }
    }

    /// Redistributes the batch of keys that was offered to the node `absent`: offers each key to the nodes that should now receive it. Does
    /// nothing if `absent` itself must still receive all of the keys.
    fn redirect_batch(
        &mut self,
        context: &mut Context<'_>,
        options: &HandoverOptions,
        absent: NodeId,
    ) {
        let Some(batch) = self.in_flight.get(&absent) else {
            return;
        };
        let mut keys_by_recipient: BTreeMap<NodeId, Vec<Bytes>> = BTreeMap::new();
        for key in &batch.keys {
            for node in recipients(context, key, &self.skipped) {
                keys_by_recipient.entry(node).or_default().push(key.clone());
            }
        }
        let keys_left_for_absent = keys_by_recipient.get(&absent).map_or(0, Vec::len);
        if keys_left_for_absent == batch.keys.len() {
            return;
        }
        for (node, mut keys) in keys_by_recipient {
            // A node has one batch in flight, so the new batch includes the keys that the old one has not delivered yet.
            if node != absent
                && let Some(earlier_batch) = self.in_flight.get(&node)
            {
                keys.extend(earlier_batch.keys.iter().cloned());
                keys.sort();
                keys.dedup();
            }
            self.start_batch(context, options, node, keys);
        }
        if keys_left_for_absent == 0 {
            self.end_batch(context, absent);
        }
    }

    /// Stops handing over keys to new replicas that are down, if a dead member is waiting to be removed. That removal can begin only once
    /// the current membership change is over.
    fn abandon_dead_recipients(&mut self, context: &mut Context<'_>) {
        let view = &context.view;
        let is_removal_waiting = view.dead.iter().any(|node| view.coming().contains(node));
        if self.strays.is_some() || !is_removal_waiting || !has_majority(view) {
            return;
        }
        let down: Vec<NodeId> = self
            .in_flight
            .keys()
            .copied()
            .filter(|node| !view.is_up(*node))
            .collect();
        for node in down {
            context.note_maintenance(MaintenanceKind::PeerSkipped, node, |_| {});
            self.end_batch(context, node);
        }
    }

    /// Reads the next page of keys, and offers each recipient its batch.
    fn offer_next_page(
        &mut self,
        context: &mut Context<'_>,
        options: &HandoverOptions,
        former_keys: &FormerKeys,
    ) {
        let mut keys = self.read_next_page(context, options.batch.max(1) as usize);
        let scanned_count = keys.len();
        keys.retain(|key| !former_keys.needs_no_offer(context, key));
        let mut offered_count = 0;
        let mut keys_by_recipient: BTreeMap<NodeId, Vec<Bytes>> = BTreeMap::new();
        for key in keys {
            if planted!("hand-over-loses-a-range") && place(&key) > u64::MAX / 2 {
                continue;
            }
            let mut key_recipients = recipients(context, &key, &self.skipped);
            if let Some(strays) = &mut self.strays {
                strays.offer(context, &key, &mut key_recipients);
            }
            offered_count += usize::from(!key_recipients.is_empty());
            for node in key_recipients {
                keys_by_recipient.entry(node).or_default().push(key.clone());
            }
        }

        // Only offered keys count towards `rate`. Otherwise, a node with nothing to offer would hold up the change.
        let scan_time = time_for_keys(scanned_count, options.rate.max(MIN_SCANNED_PER_SECOND));
        let offer_time = time_for_keys(offered_count, options.rate);
        self.next_page_at = context.now.elapsed + scan_time.max(offer_time);
        if keys_by_recipient.is_empty() {
            self.advance_cursor();
        }
        for (node, keys) in keys_by_recipient {
            self.start_batch(context, options, node, keys);
        }
    }

    /// The next keys after the cursor or, once the scan is complete, the next keys that have changed since their offer.
    fn read_next_page(&mut self, context: &mut Context<'_>, page_size: usize) -> Vec<Bytes> {
        if self.is_scan_complete {
            return std::iter::from_fn(|| self.changed_keys.pop_first())
                .take(page_size)
                .collect();
        }
        let listing = context
            .local_store
            .list_keys(0..=u64::MAX, self.cursor.as_ref(), page_size);
        if listing.has_gaps() {
            context.record_gap();
            self.has_skipped_keys = true;
        }
        let keys = listing.keys;
        self.is_scan_complete = keys.len() < page_size;
        self.page_end = keys.last().cloned();
        keys
    }

    /// Offers keys to a node as a new batch, which replaces any batch that is in flight to that node.
    fn start_batch(
        &mut self,
        context: &mut Context<'_>,
        options: &HandoverOptions,
        to: NodeId,
        keys: Vec<Bytes>,
    ) {
        // Its own acknowledgement would let this node drop a key that no other node has.
        invariant!(
            to != context.id,
            "a node hands keys over only to other nodes"
        );
        self.batch_counter = self.batch_counter.wrapping_add(1);
        let batch = TransferBatch {
            // The configuration's number prevents confusion with replies from another step.
            number: context.view.members_config().number << u32::BITS
                | u64::from(self.batch_counter),
            keys,
            offered_at: context.now.elapsed,
            retry_at: context.now.elapsed + options.retry.0,
        };
        send_offer(context, to, &batch);
        self.in_flight.insert(to, batch);
    }

    /// Stops waiting for a node's batch, and completes the page if no other batch is in flight.
    fn end_batch(&mut self, context: &mut Context<'_>, node: NodeId) {
        self.in_flight.remove(&node);
        if self.in_flight.is_empty() {
            self.advance_cursor();
            self.store_cursor(context);
            if let Some(strays) = &mut self.strays {
                self.changed_keys.extend(strays.drop_acknowledged(context));
            }
        }
    }

    /// Moves the cursor to the end of the current page, or back to the start if the strays need another scan.
    fn advance_cursor(&mut self) {
        if let Some(page_end) = self.page_end.take() {
            self.cursor = Some(page_end);
        }
        if self.is_scan_complete && self.strays.as_mut().is_some_and(OfferedStrays::end_scan) {
            self.is_scan_complete = false;
            self.cursor = None;
        }
    }

    /// Stores where the scan of keys resumes after a restart. A transfer of keys that this node holds but does not own stores nothing, and
    /// scans all keys again.
    fn store_cursor(&self, context: &mut Context<'_>) {
        if self.strays.is_some() {
            return;
        }
        // After a restart, the scan must come across a damaged block again.
        let resume_after = if self.must_rescan_after_restart || self.has_skipped_keys {
            None
        } else {
            self.cursor.as_ref()
        };
        cursor::store(context, resume_after);
    }
}

/// How long `count` keys take at this rate.
fn time_for_keys(count: usize, keys_per_second: u32) -> Duration {
    Duration::from_secs(1).mul_f64(count as f64 / f64::from(keys_per_second.max(1)))
}

/// The minimum speed of the scan, in keys per second. The option `rate` limits the keys that are offered, but keys that need no
/// offer may be scanned this fast even if `rate` is lower.
const MIN_SCANNED_PER_SECOND: u32 = 100_000;
