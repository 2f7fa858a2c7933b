//! Elasticity: members come and go while clients read and write, and keys move with ownership.
//!
//! The [`MembershipConfig`] holds the current step of a change. One member, the *registrar*, begins changes and advances to the next step once
//! the others have confirmed the current one (`coordinator`). Nodes send keys to their new holders (`transfer`), and drop the keys that
//! they no longer own when the change is over (`cleanup`). A node that leaves confirms the last step once it has no hints left.
//! With `remove_after`, the registrar also begins changes by itself (`healing`). An operator begins, cancels and unblocks them (`orders`).
//!
//! Reference: see [`crate::membership_config`].

mod cleanup;
mod coordinator;
mod healing;
mod options;
mod orders;
mod recipients;
mod transfer;

pub use options::HandoverOptions;

use crate::context::Context;
use crate::membership_config::{ChangePhase, MembershipConfig};
use crate::membership_order::MembershipOrder;
use crate::partitioner::MembershipChange;
use crate::request::MembershipStatus;
use cleanup::KeyCleanup;
use coordinator::ChangeCoordinator;
use healing::HealingState;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::wire;
use transfer::KeyTransfer;

/// A node's role in membership changes.
pub struct Handover {
    options: HandoverOptions,
    mover: TransferOwner,
    registrar: ChangeCoordinator,
    /// Set if the ring heals itself.
    healing: Option<HealingState>,
    /// Set while keys move. In a ring that heals itself, also after a change.
    moving: Option<KeyTransfer>,
    /// Set during the cleanup after a change.
    giving_up: Option<KeyCleanup>,
    /// The registrar that sent the current configuration.
    answer_to: Option<NodeId>,
    /// The last reply to it: this node's configuration number, and whether it has moved all keys.
    answered: Option<wire::MembersReply>,
    /// While a change stays at one step: when to send the configuration to the registrar.
    remind_at: Option<Duration>,
    /// Whether this life has checked for unfinished work from an earlier one.
    begun: bool,
    /// Whether the registrar may have heard, in this life or an earlier one, that this node has moved its keys.
    may_have_reported: bool,
    /// Whether keys are offered again in the last step. A write that timed out may have reached only old holders, after they had moved
    /// its key. A session that read it there needs it on the new holders.
    moves_twice: bool,
    /// How long a node may stay silent before it counts as blocking a change.
    patience: Duration,
}

/// The options of replication that demand more of a membership change.
#[derive(Clone, Copy)]
pub(crate) struct QuorumFeatures {
    pub(crate) has_sessions: bool,
    /// Whether one node may stand in for several replicas, and so be a write quorum by itself.
    pub(crate) shares_fallbacks: bool,
    /// How long a write may be in flight. A node confirms a step only once its earlier writes have ended.
    pub(crate) request_timeout: Duration,
}

/// The component that moves keys to their new holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransferOwner {
    Handover,
    /// The replication strategy, which also removes the old copies.
    Strategy,
    /// The members are fixed, so a node that restarts has nothing to ask its peers.
    Nobody,
}

/// Why a change cannot begin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeRefusal {
    /// Another node is the registrar.
    #[error("{0} manages membership; send the request to it")]
    AskRegistrar(NodeId),
    /// Another change is in progress.
    #[error("a membership change is in progress: {0}; wait until it completes")]
    UnderWay(MembershipChange),
    /// Some nodes have not confirmed that the last change is over.
    #[error("not every member knows yet that the last change is over; try again soon")]
    NotEverywhere,
    /// The change is invalid.
    #[error("{0}")]
    Senseless(String),
    /// The registrar cannot store the new configuration.
    #[error("{0} cannot store the new membership view: its disk refuses writes")]
    NotKept(NodeId),
}

impl Handover {
    /// The state of a node that starts its `life` with `roll`.
    pub(crate) fn new(
        options: HandoverOptions,
        features: QuorumFeatures,
        members_config: &MembershipConfig,
        life: u32,
        mover: TransferOwner,
        remove_after: Option<Duration>,
    ) -> Self {
        Self {
            healing: remove_after.map(|after| HealingState::new(after, options.retry.0)),
            patience: features.request_timeout + options.retry.0 * RETRIES_UNTIL_BLOCKED,
            options,
            may_have_reported: true,
            moves_twice: features.has_sessions,
            mover,
            registrar: ChangeCoordinator::new(features.shares_fallbacks),
            moving: None,
            giving_up: None,
            answer_to: None,
            answered: None,
            remind_at: None,
            begun: mover == TransferOwner::Nobody || members_config.number == 0 && life == 1,
        }
    }

    /// Carries out an operator's order.
    pub(crate) fn carry_out(
        &mut self,
        context: &mut Context<'_>,
        order: &MembershipOrder,
    ) -> Result<(), ChangeRefusal> {
        let next = orders::next_config(context, &self.registrar, order)?;
        if !self.adopt(context, next) {
            return Err(ChangeRefusal::NotKept(context.id));
        }
        self.registrar.restart(context, true);
        Ok(())
    }

    /// The members as this node knows them.
    pub(crate) fn status(&self, context: &Context<'_>) -> MembershipStatus {
        let view = &context.view;
        let down = view.nodes().iter().filter(|node| !view.is_up(**node));
        let mut blocked_by = self.registrar.blockers(context, self.patience);
        blocked_by.extend(self.blocking_recipient(context));
        MembershipStatus {
            blocked_by,
            roll: view.members_config().clone(),
            down: down.copied().collect(),
            registrar: coordinator::first(context),
            awaited: self.registrar.lacks(context),
            moved_percent: (view.members_config().under_way)
                .and(self.moving.as_ref().map(KeyTransfer::percent)),
        }
    }

    /// The members that are absent, or that have long not answered this node as their registrar.
    pub(crate) fn missing_members(&self, context: &Context<'_>) -> Vec<NodeId> {
        let is_silent = |node| self.registrar.is_silent(context, node, self.patience);
        let members = context.view.nodes().iter().copied();
        members
            .filter(|node| context.view.is_absent(*node) || is_silent(*node))
            .collect()
    }

    /// A node that keeps this one from handing over its keys for the change under way.
    fn blocking_recipient(&self, context: &Context<'_>) -> Option<NodeId> {
        context.view.members_config().under_way?;
        self.moving.as_ref()?.blocker(context, self.patience)
    }

    /// Handles a peer's message about the configuration or about moving keys.
    pub(crate) fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        match message {
            Message::Members(members) => match MembershipConfig::from_bytes(&members.roll) {
                Some(theirs)
                    if let Some(winner) = context.view.members_config().resolve(&theirs) =>
                {
                    if self.adopt(context, winner) {
                        self.registrar.restart(context, true);
                    }
                }
                Some(members_config)
                    if members_config.number >= context.view.members_config().number =>
                {
                    if members_config.number > context.view.members_config().number {
                        self.adopt(context, members_config);
                    }
                    // Always reply, even to a repeat: the earlier reply may have been lost.
                    (self.answer_to, self.answered) = (Some(from), None);
                    self.answer(context);
                }
                Some(_) => send_progress(context, from),
                None => context.refuse(OperationId::NONE, "a membership view cannot be read"),
            },
            Message::MembersReply(reply) => {
                self.registrar.on_progress(context, from, &reply);
                if let Some(healing) = &mut self.healing {
                    healing.on_answer(context, from);
                }
                self.step(context);
                self.heal(context);
            }
            // The sender drops a key once it is acknowledged, so both must agree on where it belongs.
            Message::Move(part)
                if context.view.offers_strays
                    && transfer::members_config_of(&part)
                        != context.view.members_config().number =>
            {
                send_progress(context, from);
            }
            Message::Move(part) => {
                for moved in &part.keys {
                    self.came(context, &moved.key, transfer::members_config_of(&part));
                }
                transfer::receive(context, from, part);
            }
            Message::MoveReply(reply) => {
                if let Some(moving) = &mut self.moving {
                    moving.answered(context, from, &reply);
                }
                self.moved(context);
            }
            other => context.ignore(&other),
        }
    }

    /// Offers a key again after a hint for it was stored, because the hint's sender did not send it to the new holders.
    pub(crate) fn missed(&mut self, context: &mut Context<'_>, key: &bytes::Bytes) {
        if let Some(moving) = &mut self.moving {
            moving.again(context, key);
        }
    }

    /// Whether this node gives up a key in the current change, and can no longer be sure to pass a new version on.
    pub(crate) fn has_handed_over(&self, context: &Context<'_>, key: &[u8]) -> bool {
        let step = context.view.members_config().under_way.map(|it| it.step);
        let after = || context.view.other_side(key, context.replicas);
        self.may_have_reported
            && step == Some(ChangePhase::Moving)
            && after().is_some_and(|after| !after.contains(&context.id))
    }

    /// Called when a peer that uses `roll` has sent a key. If the message is so late that this node no longer owns the key, the
    /// cleanup runs again.
    pub(crate) fn came(
        &mut self,
        context: &mut Context<'_>,
        key: &bytes::Bytes,
        members_version: u64,
    ) {
        let (view, now) = (&context.view, context.now.elapsed);
        let is_late = members_version < view.members_config().number
            && view.members_config().under_way.is_none();
        if is_late
            && self.mover == TransferOwner::Handover
            && !view.preference(key, context.replicas).contains(&context.id)
        {
            if view.offers_strays && self.moving.is_some() {
                return self.missed(context, key);
            }
            let giving_up = KeyCleanup::new(now + self.options.keep.0);
            self.giving_up.get_or_insert(giving_up).start_again();
        }
    }

    /// Called when this node changes its belief about another.
    pub(crate) fn believed(&mut self, context: &Context<'_>) {
        self.registrar.take_over(context);
        if let Some(healing) = &mut self.healing {
            healing.watch(context);
        }
    }

    /// Called when this node learns of another, which may have an older or a newer configuration.
    pub(crate) fn on_introduction(&mut self) {
        if self.mover != TransferOwner::Nobody {
            self.registrar.announce();
        }
    }

    /// Begins the removal of a dead member, or its return, if one is due.
    fn heal(&mut self, context: &mut Context<'_>) {
        let healing = self.healing.as_mut();
        if let Some(next) = healing.and_then(|it| it.propose(context, &mut self.registrar))
            && self.adopt(context, next)
        {
            healing::note_change(context);
            self.registrar.restart(context, true);
        }
    }

    /// Called when the alarm is due.
    pub(crate) fn timeout(&mut self, context: &mut Context<'_>) {
        if !self.begun {
            self.begun = true;
            if context.view.members_config().number > 0 {
                self.resume(context);
            }
            // Peers may have missed this node's configuration, or may have a newer one that its storage lost.
            self.registrar.restart(context, true);
        }
        self.heal(context);
        self.registrar.timeout(context, &self.options);
        self.remind(context);
        self.step(context);
        if let Some(moving) = &mut self.moving {
            moving.timeout(context, &self.options);
        }
        self.moved(context);
        self.answer(context);
        if let Some(giving_up) = &mut self.giving_up
            && giving_up.timeout(context, &self.options)
        {
            self.giving_up = None;
        }
    }

    /// When the alarm is due next.
    pub(crate) fn next_timeout(&self) -> Option<Duration> {
        if !self.begun {
            return Some(Duration::ZERO);
        }
        let moving = self.moving.as_ref().and_then(KeyTransfer::next_timeout);
        let giving_up = self.giving_up.as_ref().map(KeyCleanup::next_timeout);
        [
            self.registrar.next_timeout(),
            moving,
            giving_up,
            self.remind_at,
            self.healing.as_ref().and_then(HealingState::next_timeout),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Adopts and persists a configuration, and starts its step. Returns `false` if the configuration is refused.
    fn adopt(&mut self, context: &mut Context<'_>, members_config: MembershipConfig) -> bool {
        let is_taken = context.request_members(members_config);
        if is_taken {
            self.may_have_reported = false;
            self.resume(context);
        }
        is_taken
    }

    /// Starts this node's work for the current step.
    fn resume(&mut self, context: &mut Context<'_>) {
        self.registrar.restart(context, false);
        self.remind_at = self.next_reminder(context);
        if let Some(healing) = &mut self.healing {
            healing.watch(context);
        }
        if self.mover == TransferOwner::Strategy {
            return;
        }
        let config = context.view.members_config();
        // A member that the change goes on without may have died with keys that it had just received.
        let moves_twice = self.moves_twice || !config.without().is_empty();
        if config.roster.overrides.offers_strays {
            // The cleanup after an earlier change would drop keys unseen.
            self.giving_up = None;
        }
        self.moving = match config.under_way.map(|pending| pending.step) {
            Some(ChangePhase::Moving) => Some(KeyTransfer::new(context)),
            Some(ChangePhase::Closing) if moves_twice => Some(KeyTransfer::new(context)),
            Some(_) | None => None,
        };
        if context.view.members_config().under_way.is_none() {
            let due = context.now.elapsed + self.options.keep.0;
            if context.view.offers_strays {
                self.moving = Some(KeyTransfer::of_strays(context, due));
            } else {
                self.giving_up = Some(KeyCleanup::new(due));
            }
        }
    }

    /// Sends the configuration to the registrar if a step takes long. A registrar that has lost its disk may not know of the change, or may
    /// have ended it without telling this node.
    fn remind(&mut self, context: &mut Context<'_>) {
        if self.remind_at.is_none_or(|at| at > context.now.elapsed) {
            return;
        }
        self.remind_at = self.next_reminder(context);
        if let Some(registrar) = coordinator::first(context).filter(|node| *node != context.id) {
            send_progress(context, registrar);
        }
    }

    fn next_reminder(&self, context: &Context<'_>) -> Option<Duration> {
        let under_way = context.view.members_config().under_way;
        under_way.map(|_| context.now.elapsed + self.options.retry.0 * RETRIES_A_REMINDER)
    }

    /// Whether this node has no keys or hints left to move in the current step.
    fn is_moved(&self, context: &Context<'_>) -> bool {
        let hints = &context.local_store.hints;
        if context.is_departing() && hints.limits().is_some() && !hints.is_empty() {
            return false;
        }
        let step = context.view.members_config().under_way.map(|it| it.step);
        match self.mover {
            TransferOwner::Nobody => true,
            TransferOwner::Handover => self.moving.as_ref().is_none_or(KeyTransfer::is_over),
            TransferOwner::Strategy => step != Some(ChangePhase::Moving) || context.has_moved,
        }
    }

    /// Advances to the next step if all awaited nodes have confirmed this one.
    fn step(&mut self, context: &mut Context<'_>) {
        let is_moved = self.is_moved(context);
        if is_drained(context) && self.registrar.is_ready(context, is_moved) {
            coordinator::note_skipped(context, &self.registrar);
            let next = context.view.members_config().next();
            if self.adopt(context, next) {
                self.registrar.restart(context, true);
            }
        }
    }

    /// Tells the registrar once the last key has moved.
    fn moved(&mut self, context: &mut Context<'_>) {
        let moving = self.moving.as_mut();
        if moving.is_some_and(|moving| moving.is_newly_over(context)) {
            self.may_have_reported = true;
            self.answer(context);
            self.step(context);
        }
    }

    /// Reports this node's progress to the registrar, if it has changed.
    fn answer(&mut self, context: &mut Context<'_>) {
        let Some(registrar) = self.answer_to.filter(|_| is_drained(context)) else {
            return;
        };
        let reply = wire::MembersReply {
            number: context.view.members_config().number,
            moved: self.is_moved(context),
            blocked_by: self
                .blocking_recipient(context)
                .map(|node| node.bits().into()),
        };
        // A blocker alone is no news: the registrar keeps asking until the keys have moved.
        let is_known =
            |last: wire::MembersReply| last.number == reply.number && last.moved == reply.moved;
        if !self.answered.is_some_and(is_known) {
            self.answered = Some(reply);
            context.send(registrar, Message::MembersReply(reply));
        }
    }
}

/// Whether all of this node's writes in flight began under the current configuration. An older write could soon be two steps behind.
fn is_drained(context: &Context<'_>) -> bool {
    (context.oldest_write)
        .is_none_or(|members_version| members_version >= context.view.members_config().number)
}

/// Sends the configuration to a node.
pub(crate) fn send_progress(context: &mut Context<'_>, to: NodeId) {
    let members_config = context.view.members_config().to_bytes().into();
    context.send(
        to,
        Message::Members(wire::Members {
            roll: members_config,
        }),
    );
}

/// How many times `retry` a step may take before nodes remind the registrar of it.
const RETRIES_A_REMINDER: u32 = 10;
/// How many times `retry` a node may leave a message unanswered before the status names it.
const RETRIES_UNTIL_BLOCKED: u32 = 5;
