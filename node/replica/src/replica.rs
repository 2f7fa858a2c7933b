//! The core of a node or gateway: it turns inputs into outputs, and leaves all I/O to its shell.

mod batch;
mod bulk_load;
mod inventory;
mod start;

use crate::admission::AdmissionControl;
use crate::context::Context;
use crate::deletion::Deletion;
use crate::durability::Durability;
use crate::feed::Feed;
use crate::handover::Handover;
use crate::input::{Input, Output};
use crate::limits::Limits;
use crate::local_store::LocalStore;
use crate::membership::Membership;
use crate::membership_order::MembershipOrder;
use crate::notification::Notification;
use crate::repair::Repair;
use crate::replication::Replication;
use crate::request::{MembershipStatus, Refusal, Reply, StatusCode};
use crate::selection::Selection;
use crate::storage::{CrashSurvival, Storage};
use crate::view::{ClusterView, PeerStatus};
use crate::{deletion, replica_handlers, selection};
use std::collections::VecDeque;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event};
use tidemark_core::id::NodeId;
use tidemark_core::message::Message;
use tidemark_core::skew::SteadyClock;
use tidemark_core::time::Now;

/// One node.
///
/// A shell calls [`handle`](Self::handle) for each input, and [`end_batch`](Self::end_batch) after some of them. The
/// simulator knows in advance how long an input will wait and when the disk will be done, so it calls the steps of `handle`
/// at the right times itself.
pub struct Replica {
    id: NodeId,
    life: u32,
    clock: SteadyClock,
    limits: Limits,
    admission: AdmissionControl,
    detail: DetailLevel,
    view: ClusterView,
    membership: Box<dyn Membership>,
    replication: Box<dyn Replication>,
    repairs: Vec<Box<dyn Repair>>,
    deletion: Box<dyn Deletion>,
    handover: Handover,
    feed: Feed,
    /// N: how many nodes hold a key.
    replicas: usize,
    local_store: LocalStore,
    durability: Durability,
    /// When committed writes must be synced to disk, on the node's clock.
    sync_due: Option<Duration>,
    /// Outputs that wait for the disk, in order.
    held: Vec<Output>,
    /// News that the strategies have not received yet; empty between inputs.
    news: VecDeque<Notification>,
    /// The earliest timeout of any strategy, on the node's clock.
    alarm: Option<Duration>,
    hint_window: Option<Duration>,
    blocks_reads: bool,
    keeps_tombstones: bool,
    may_leave_behind: usize,
    has_selection: bool,
    /// How long the latest input had to wait.
    queue_delay: Duration,
}

impl Replica {
    /// Handles an input that was queued for `waited`, and appends the outputs to `out` in order. While writes are pending, outputs
    /// that claim durability wait for [`Replica::end_batch`].
    pub fn handle(&mut self, now: Now, waited: Duration, input: Input, out: &mut Vec<Output>) {
        if !matches!(input, Input::Timeout) {
            self.on_queue_delay(now.elapsed, waited);
        }
        if self.admit(now.elapsed, waited, &input, out) {
            self.apply(now, input, out);
            self.hold_back(out);
        }
    }

    /// Has the node believe that a peer is up exactly while it is connected to it. Its strategies react with the next input.
    pub fn on_connection(&mut self, peer: NodeId, is_open: bool) {
        let belief = if is_open {
            PeerStatus::Up
        } else {
            PeerStatus::Down
        };
        if self.view.believe(peer, belief) {
            self.news.push_back(Notification::Believed(peer, belief));
        }
    }

    /// Tells the node of another that its plan does not list.
    pub fn introduce(&mut self, node: NodeId) {
        if self.view.introduce(node) {
            self.handover.on_introduction();
            self.alarm = self.next_alarm();
        }
    }

    /// Records an input's queueing delay. Do not call this for alarms.
    pub fn on_queue_delay(&mut self, now: Duration, waited: Duration) {
        self.queue_delay = waited;
        self.admission.hear(self.clock.read(now), waited);
    }

    /// Returns `false` if the node refuses an input that was queued for `waited`, and adds the refusal to `out`. An overloaded node
    /// refuses only client requests.
    pub fn admit(
        &mut self,
        now: Duration,
        waited: Duration,
        input: &Input,
        out: &mut Vec<Output>,
    ) -> bool {
        let Input::Request(call_id, request) = input else {
            return true;
        };
        let admits = self.admission.admit(waited);
        if !admits {
            let message = format!("{} is overloaded, and would answer too late", self.id);
            out.push(Output::Note(Event::Refused {
                at: now,
                node: self.id,
                operation: request.operation,
                reason: message.clone().into(),
            }));
            let refusal = Refusal::new(StatusCode::ResourceExhausted, message);
            out.push(Output::Reply(*call_id, Reply::Refused(refusal)));
        }
        admits
    }

    /// Carries out an input and appends all outputs to `out` in order, including those that must wait for the disk.
    pub fn apply(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let at = now.elapsed;
        let now = Now {
            elapsed: self.clock.read(at),
            ..now
        };
        let is_changing = self.view.members_config().under_way.is_some();
        let oldest_write = is_changing
            .then(|| self.replication.oldest_write())
            .flatten();
        let has_moved = is_changing && self.replication.has_moved(&self.view) == Some(true);
        let first_output = out.len();
        let mut context = Context {
            now,
            at,
            id: self.id,
            life: self.life,
            limits: &self.limits,
            admission: &mut self.admission,
            detail: self.detail,
            view: &mut self.view,
            local_store: &mut self.local_store,
            in_flight: 0,
            outputs: out,
            news: &mut self.news,
            hint_window: self.hint_window,
            blocks_reads: self.blocks_reads,
            keeps_tombstones: self.keeps_tombstones,
            replicas: self.replicas,
            oldest_write,
            has_moved,
            may_leave_behind: self.may_leave_behind,
        };
        if self.has_selection
            && let Input::Message(from, message) = &input
            && let Some(selection) = selection_of(&mut *self.replication)
        {
            selection.on_receive(&mut context, *from, message, self.queue_delay);
        }
        match input {
            Input::Request(call_id, request)
                if Feed::serves(&request)
                    && self.replication.has_feed()
                    && !self.replication.serves_scan(&request) =>
            {
                self.feed.request(&mut context, call_id, &request);
            }
            Input::Request(call_id, request) => {
                self.replication.request(&mut context, call_id, request);
            }
            Input::Message(from, message) => match message {
                Message::Fetch(_) | Message::Repair(_) if self.replication.repairs_keys() => {
                    self.replication.message(&mut context, from, message);
                }
                Message::Custom(_, ref custom) if custom.strategy < selection::NUMBER => {
                    self.replication.message(&mut context, from, message);
                }
                // The selection has seen it above.
                Message::Custom(_, custom)
                    if custom.strategy == selection::NUMBER && self.has_selection => {}
                Message::Store(_)
                | Message::Fetch(_)
                | Message::Repair(_)
                | Message::Handoff(_) => {
                    replica_handlers::message(&mut context, &mut self.handover, from, message);
                }
                Message::StoreReply(_)
                | Message::FetchReply(_)
                | Message::Forward(_)
                | Message::ForwardReply(_)
                | Message::Append(_)
                | Message::AppendReply(_)
                | Message::Snapshot(_)
                | Message::Vote(_)
                | Message::VoteReply(_)
                | Message::Leader(_) => self.replication.message(&mut context, from, message),
                Message::Range(_)
                | Message::RangeReply(_)
                | Message::Interest(_)
                | Message::Notice(_) => self.feed.message(&mut context, from, message),
                Message::Gossip(gossip) => {
                    self.membership.message(&mut context, from, gossip.body);
                }
                Message::Collect(collect) => {
                    deletion::message(&mut *self.deletion, &mut context, from, collect);
                }
                Message::Members(_) | Message::Move(_) if self.replication.has_fixed_members() => {
                    context.ignore(&message);
                }
                Message::Members(_)
                | Message::MembersReply(_)
                | Message::Move(_)
                | Message::MoveReply(_) => self.handover.message(&mut context, from, message),
                Message::HandoffReply(_)
                | Message::Sweep(_)
                | Message::Bulk(_)
                | Message::BulkReply(_)
                | Message::Custom(..) => {
                    context.in_flight = self.replication.in_flight();
                    let mut left = Some(message);
                    for repair in &mut self.repairs {
                        left = left.and_then(|one| repair.message(&mut context, from, one));
                    }
                    if let Some(message) = left {
                        context.ignore(&message);
                    }
                }
            },
            Input::Enrol(call_id, change) => {
                let order = change.map(MembershipOrder::begin);
                let status =
                    administer(&mut context, &mut self.handover, &*self.replication, order);
                context.outputs.push(Output::Enrolled(call_id, status));
            }
            Input::Order(call_id, order) => {
                let status = administer(
                    &mut context,
                    &mut self.handover,
                    &*self.replication,
                    Some(order),
                );
                context.outputs.push(Output::Enrolled(call_id, status));
            }
            Input::Timeout => {
                context.in_flight = self.replication.in_flight();
                let is_due = |due: Option<Duration>| due.is_some_and(|due| due <= now.elapsed);
                if is_due(self.replication.next_timeout()) {
                    self.replication.timeout(&mut context);
                }
                if is_due(self.handover.next_timeout()) {
                    self.handover.timeout(&mut context);
                }
                if is_due(self.feed.next_timeout(context.local_store)) {
                    self.feed.timeout(&mut context);
                }
                if is_due(self.membership.next_timeout()) {
                    self.membership.timeout(&mut context);
                }
                if is_due(self.deletion.next_timeout()) {
                    self.deletion.timeout(&mut context);
                }
                for repair in &mut self.repairs {
                    if is_due(repair.next_timeout(context.local_store)) {
                        repair.timeout(&mut context);
                    }
                }
            }
        }
        // A strategy that reacts to news may add more.
        while let Some(news) = context.news.pop_front() {
            if let Notification::Believed(node, belief) = news {
                self.replication.believed(&mut context, node, belief);
                self.handover.believed(&context);
            }
            // A node may be removed and join again within one period of the detector.
            if matches!(news, Notification::Enrolled) && context.view.heals {
                self.membership.admit(&mut context);
            }
            for repair in &mut self.repairs {
                repair.on_notification(&mut context, &news);
            }
            if let Notification::ReadFinished(read) = &news {
                self.deletion.read_finished(&mut context, read);
            }
        }
        while let Some(key) = (context.local_store.changed.as_mut()).and_then(VecDeque::pop_front) {
            for repair in &mut self.repairs {
                repair.on_change(&mut context, &key);
            }
        }
        self.feed.report(&mut context);
        if self.has_selection
            && let Some(selection) = selection_of(&mut *self.replication)
        {
            for output in &out[first_output..] {
                if let Output::Send(to, message) = output {
                    selection.on_send(now.elapsed, *to, message);
                }
            }
        }
        self.alarm = self.next_alarm();
    }

    /// Returns when `Input::Timeout` is due. The shell sets this one alarm and no other.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Duration> {
        let first = self.alarm.into_iter().chain(self.sync_due).min()?;
        Some(self.clock.when(first))
    }

    /// Makes the clock of the node's timers gain `drift` seconds per second from `now` on. Returns `false` if it does so already.
    pub fn set_drift(&mut self, now: Duration, drift: f64) -> bool {
        self.clock.set_drift(now, drift)
    }

    fn next_alarm(&self) -> Option<Duration> {
        let mut first = self.replication.next_timeout();
        let mut consider = |due: Option<Duration>| {
            if let Some(due) = due {
                first = Some(first.map_or(due, |first| first.min(due)));
            }
        };
        consider(self.membership.next_timeout());
        consider(self.deletion.next_timeout());
        consider(self.handover.next_timeout());
        consider(self.feed.next_timeout(&self.local_store));
        for repair in &self.repairs {
            consider(repair.next_timeout(&self.local_store));
        }
        first
    }

    /// Simulates a process crash and returns the storage that survives.
    #[must_use]
    pub fn crash(mut self) -> (Box<dyn Storage>, CrashSurvival) {
        if planted!("crash-loses-writes") {
            return self.power_loss();
        }
        let kept = self.local_store.storage.crash();
        (self.local_store.storage, kept)
    }

    /// Simulates a power loss and returns the storage that survives.
    #[must_use]
    pub fn power_loss(mut self) -> (Box<dyn Storage>, CrashSurvival) {
        let kept = self.local_store.storage.power_loss();
        (self.local_store.storage, kept)
    }

    /// Mutable access to the storage, for injecting disk faults.
    pub fn disk(&mut self) -> &mut dyn Storage {
        &mut *self.local_store.storage
    }

    /// This node's storage.
    #[must_use]
    pub fn storage(&self) -> &dyn Storage {
        &*self.local_store.storage
    }
}

fn selection_of(replication: &mut dyn Replication) -> Option<&mut Box<dyn Selection>> {
    replication.selection()?.as_mut()
}

/// Carries out an operator's order, if there is one, and returns the members.
fn administer(
    context: &mut Context<'_>,
    handover: &mut Handover,
    replication: &dyn Replication,
    order: Option<MembershipOrder>,
) -> Result<Box<MembershipStatus>, Refusal> {
    if let Some(order) = order {
        if replication.has_fixed_members() {
            return Err(Refusal::new(StatusCode::FailedPrecondition, FIXED));
        }
        let done = handover.carry_out(context, &order);
        done.map_err(|error| Refusal::new(StatusCode::FailedPrecondition, error.to_string()))?;
    }
    let mut status = handover.status(context);
    let missing = handover.missing_members(context);
    status
        .blocked_by
        .extend(replication.blockers(context.view, &missing));
    Ok(Box::new(status))
}

const FIXED: &str = "with this kind of replication, the members cannot change";
