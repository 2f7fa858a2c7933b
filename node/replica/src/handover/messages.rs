//! Handles the messages of a membership change: configurations, progress reports, and keys that move.

use super::{Handover, receiver, send_config};
use crate::context::Context;
use crate::membership_config::MembershipConfig;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::wire;

impl Handover {
    /// Handles a peer's message about the membership configuration or about moving keys.
    pub(crate) fn message(&mut self, context: &mut Context<'_>, from: NodeId, message: Message) {
        match message {
            Message::Members(members) => match MembershipConfig::from_bytes(&members.roll) {
                Some(peer_config) => self.on_config(context, from, peer_config),
                None => {
                    context.record_refusal(OperationId::NONE, "a membership view cannot be read")
                }
            },
            Message::MembersReply(report) => self.on_progress_report(context, from, &report),
            Message::Move(batch) => receiver::receive(context, from, batch),
            Message::MoveReply(reply) => {
                if let Some(transfer) = &mut self.transfer {
                    transfer.on_reply(context, from, &reply);
                }
                self.report_if_transfer_finished(context);
            }
            other => context.ignore(&other),
        }
    }

    /// Compares a peer's membership configuration with this node's, so that both end up with the newer one.
    fn on_config(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
        peer_config: MembershipConfig,
    ) {
        // Two nodes that both led a membership change may have made different configurations with the same number.
        if let Some(winner) = context.view.members_config().resolve(&peer_config) {
            self.adopt_and_announce(context, winner);
            return;
        }
        let own_number = context.view.members_config().number;
        if peer_config.number < own_number {
            send_config(context, from);
            return;
        }
        if peer_config.number > own_number {
            self.adopt(context, peer_config);
        } else {
            self.reminder.on_repeated_config(context, from);
        }
        // Always report, even if the configuration is not new: the earlier report may have been lost.
        self.report_to = Some(from);
        self.last_report = None;
        self.report_progress(context);
    }

    /// Records a peer's report of its progress in a membership change. If this report was the last missing confirmation, the node begins
    /// the change's next step, or the automatic removal or return of a member.
    fn on_progress_report(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
        report: &wire::MembersReply,
    ) {
        self.coordinator.on_progress_report(context, from, report);
        if let Some(healing) = &mut self.healing {
            healing.on_answer(context, from);
        }
        self.advance_if_confirmed(context);
        self.heal(context);
    }
}
