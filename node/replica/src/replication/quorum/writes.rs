//! How a coordinator starts and ends its writes.

use super::after_read::{DependentWrite, WriteKind};
use super::quorums::MissedWrite;
use super::quorums::{FailedWrite, WriteQuorum};
use super::request_state::RequestState;
use super::votes::ResponseCounts;
use super::write::{PendingWrite, ReplyContent, UnstampedWrite};
use super::{Coordinator, NOBODY_WAITS, PendingRequest, write};
use crate::context::Context;
use crate::request::{Refusal, ReturnSiblings};
use crate::versioning::{StampedWrite, Versions, operations};
use tidemark_core::id::{Actor, OperationId, Role};

impl Coordinator {
    /// Stamps a put or a delete, and starts it.
    pub(super) fn write(
        &mut self,
        context: &mut Context<'_>,
        header: RequestState,
        writing: WriteQuorum,
        written: UnstampedWrite<'_>,
        siblings: ReturnSiblings,
    ) -> Result<(), Refusal> {
        let stamped = write::stamp(context, &mut self.counters, &header, written)?;
        self.spread(
            context,
            header,
            writing,
            stamped,
            ReplyContent::Write(siblings),
        )
    }

    /// Starts a write once the read before it is over.
    pub(super) fn follow_up(
        &mut self,
        context: &mut Context<'_>,
        dependent: DependentWrite,
    ) -> Result<(), Refusal> {
        let DependentWrite {
            mut header,
            writing,
            write_kind,
            read,
        } = dependent;
        // The key may have changed hands during the read. Its old holders may have handed it over already.
        let members_version = context.view.members_config().number;
        header.targets.extend(header.left_out.drain(..));
        if header.members_version != members_version || header.is_local {
            self.route(context, &mut header);
        }
        self.options.check_reach(context, &header, &writing)?;
        match *write_kind {
            WriteKind::Update(update) => self.update(context, header, writing, &update, read),
            WriteKind::Delete => self.delete_what_was_read(context, header, writing, read),
            WriteKind::Follow {
                value,
                seen,
                siblings,
            } => {
                let seen = &seen;
                let written = UnstampedWrite { value, seen, read };
                self.write(context, header, writing, written, siblings)
            }
        }
    }

    /// Starts a delete without a context. Its reply lists the versions that it removes, because its client cannot know them otherwise.
    fn delete_what_was_read(
        &mut self,
        context: &mut Context<'_>,
        header: RequestState,
        writing: WriteQuorum,
        read: Versions,
    ) -> Result<(), Refusal> {
        // A recognized retry removes nothing, and what the first attempt removed is no longer known.
        let is_retry = header.may_repeat && {
            let own = context.local_store.load(&header.key).unwrap_or_default();
            let versioning = &context.local_store.versioning;
            let has_it = |versions| versioning.has_applied(versions, header.operation);
            has_it(&read) || has_it(&own)
        };
        let mut covered = Vec::new();
        if !is_retry {
            covered = operations(&read);
            covered.push(header.operation);
        }
        let seen = &context.local_store.versioning.resolve(&read);
        let tombstone = UnstampedWrite {
            value: None,
            seen,
            read,
        };
        let stamped = write::stamp(context, &mut self.counters, &header, tombstone)?;
        self.spread(
            context,
            header,
            writing,
            stamped,
            ReplyContent::Delete(covered),
        )
    }

    /// Sends a stamped write to its targets.
    pub(super) fn spread(
        &mut self,
        context: &mut Context<'_>,
        mut header: RequestState,
        mut writing: WriteQuorum,
        stamped: StampedWrite,
        replying: ReplyContent,
    ) -> Result<(), Refusal> {
        let (operation, deadline) = (header.operation, header.deadline);
        // A run's clients report the placement of their own keys, but only for the initial membership.
        let has_moved = context.view.members_config().number > 0;
        let is_new = || context.local_store.storage.load(&header.key) == Ok(Versions::new());
        if operation.issuer().role() != Role::Client || has_moved && is_new() {
            context.place(&header.key, &header.replicas);
        }
        if let Some(there) = context.view.other_side(&header.key, header.replicas.len()) {
            header.join(&there);
            writing.join();
        }
        self.options.skip_down(context, &mut header);
        let relays = self.relays.as_mut();
        let relayed = relays
            .map(|it| it.choose(context, &header))
            .unwrap_or_default();
        let (mut write, held) = PendingWrite::new(context, header, writing, stamped, replying);
        if writing.need == ResponseCounts::default() {
            write.send(context, NOBODY_WAITS, held, &relayed)?;
            return Ok(());
        }
        let alarm = write.be_patient(context, self.options.quorums.preferred_within.0);
        let number = self
            .flights
            .insert(deadline, operation, PendingRequest::Write(write));
        let Some(PendingRequest::Write(write)) = self.flights.find(number, operation) else {
            return Ok(());
        };
        let sent = write.send(context, number, held, &relayed);
        let is_over = sent.inspect_err(|_| drop(self.flights.remove(number)))?;
        self.end(context, number, is_over);
        self.flights.wake(number, alarm);
        Ok(())
    }

    /// Ends a write once all its targets have responded.
    pub(super) fn end(&mut self, context: &mut Context<'_>, number: u64, is_over: bool) {
        if is_over && let Some(PendingRequest::Write(write)) = self.flights.remove(number) {
            self.give_up(context, write);
        }
    }

    /// Stops waiting for a write. Even if it missed its quorum, it may be on some replicas and may still reach others.
    pub(super) fn give_up(&mut self, context: &mut Context<'_>, mut write: PendingWrite) {
        if write.is_done(context) {
            if self.options.quorums.missed_write == MissedWrite::Hint {
                write.keep_hints(context, &mut self.outages);
            }
            return;
        }
        write.refuse_overdue(context);
        match self.options.quorums.failed_write {
            FailedWrite::Leave => {}
            FailedWrite::Hint => write.keep_hints(context, &mut self.outages),
            FailedWrite::RollBack => {
                self.named += 1;
                let sequence = of_roll_backs(context.life) | self.named;
                let operation = OperationId::new(context.id, sequence);
                write.roll_back(context, &mut self.counters, operation);
            }
        }
    }
}

/// The highest bit of a life's numbers. It distinguishes the operation ids of rollbacks from those assigned to client requests.
fn of_roll_backs(life: u32) -> u64 {
    if life < Actor::TIMED {
        1 << 31
    } else {
        1 << 23
    }
}
