//! Updates on quorums: a replica of the key reads R replicas, applies the update, and writes the result with the context of that read.
//!
//! The coordinator adds its own copy to what it read, and stores the result before it handles anything else. Updates at one coordinator
//! therefore see each other. Updates at different coordinators may not: both succeed, and their results become siblings. Data types merge
//! such siblings. Compare-and-set cannot, so two clients may both be told that they succeeded, even if R + W > N.
//!
//! The network can deliver an update twice. The coordinator keeps recent results in memory, and answers a copy with the same result. That
//! memory is gone after a restart, so the key's clock also remembers each update that [may repeat](crate::request::Request::may_repeat).
//!
//! Reference: Brown, Cribbs, Meiklejohn, Elliott, Riak DT map, PaPEC 2014, where a replica also applies each operation.

use super::Coordinator;
use super::quorums::WriteQuorum;
use super::request_state::RequestState;
use super::write::{self, ReplyContent, UnstampedWrite};
use crate::context::Context;
use crate::datatype::{self, UpdateWrite};
use crate::replication::answer::answer;
use crate::request::{Refusal, Reply, StatusCode, Update, UpdateOutcome, UpdateResult};
use crate::versioning::{self, Versions, operations};

impl Coordinator {
    /// Applies an update to the versions that its read found, and starts the write.
    pub(super) fn update(
        &mut self,
        context: &mut Context<'_>,
        mut header: RequestState,
        writing: WriteQuorum,
        update: &Update,
        read: Versions,
    ) -> Result<(), Refusal> {
        datatype::check_without_log(update, context.local_store.merges_custom_types)?;
        let operation = header.operation;
        let (read, actor) = if header.replicas.contains(&context.id) {
            let own = context.load(&header.key, operation)?;
            let read = context.local_store.versioning.sync(&read, &own);
            (read, self.counters.replica(context))
        } else {
            // The read may lack this node's earlier updates, so this update needs a new actor.
            (read, self.counters.new_actor(context))
        };
        let mut seen = context.local_store.versioning.resolve(&read);
        if let Some(updated) = self.outcomes.get(operation) {
            if !updated.outcome.applied {
                reply(context, &mut header, updated, &read);
                return Ok(());
            }
            // The original request may not have reached its quorum yet, so its result is written again.
            let again = versioning::StampedWrite {
                held: read.clone(),
                sent: read,
                context: seen,
            };
            let replying = ReplyContent::Update(Box::new(updated));
            return self.spread(context, header, writing, again, replying);
        }
        if context.local_store.versioning.has_applied(&read, operation) {
            // This status leaves the outcome unknown, which is true: the first copy may not have reached its quorum.
            return Err(Refusal::new(StatusCode::Unavailable, APPLIED_BEFORE));
        }
        let applied = datatype::apply(update, &read, actor, context.now.wall)?
            .within(context.limits.value_bytes)?;
        let updated = result(applied.outcome, &read);
        let value = match applied.write {
            UpdateWrite::Value(value) => Some(value),
            UpdateWrite::Delete => applied.emptied,
            UpdateWrite::Keep => {
                self.outcomes.remember(context, operation, &updated);
                reply(context, &mut header, updated, &read);
                return Ok(());
            }
        };
        if header.may_repeat {
            let versioning = &context.local_store.versioning;
            seen = versioning.remember_update(seen, operation, context.now.wall);
            self.has_unsynced_update = true;
            // Otherwise, stamping would treat the update as a put that may be retried.
            header.may_repeat = false;
        }
        let seen = &seen;
        let written = UnstampedWrite { value, seen, read };
        let stamped = write::stamp(context, &mut self.counters, &header, written)?;
        let replying = ReplyContent::Update(Box::new(updated.clone()));
        self.spread(context, header, writing, stamped, replying)?;
        self.outcomes.remember(context, operation, &updated);
        Ok(())
    }
}

fn result(outcome: UpdateOutcome, read: &Versions) -> UpdateResult {
    UpdateResult {
        outcome,
        read: operations(read),
        ..UpdateResult::default()
    }
}

/// Answers an update that wrote nothing.
fn reply(
    context: &mut Context<'_>,
    header: &mut RequestState,
    mut updated: UpdateResult,
    read: &Versions,
) {
    let covered = context.local_store.versioning.resolve(read);
    updated.answer = answer(context, &header.key, &Versions::new(), covered, Vec::new());
    header.reply(context, Reply::Updated(Box::new(updated)), read);
}

const APPLIED_BEFORE: &str =
    "another copy of this update was applied before, and its result is no longer known";
