//! Blocking read repair: a read writes its result back to the stale targets, and replies only once a quorum holds that result.
//!
//! Reference: Apache Cassandra, `read_repair.adoc`.

use super::ReadProgress;
use super::pending::PendingRead;
use super::phase::ReadPhase;
use super::response::{ReadResponse, TargetAnswer};
use crate::context::Context;
use crate::replication::quorum::NO_REPLY_WANTED;
use crate::versioning::Versions;
use tidemark_core::id::NodeId;
use tidemark_core::message::{Message, Method};
use tidemark_core::wire;

impl PendingRead {
    /// The merged versions of the read, or `None` until a quorum holds them. The first call starts the repair of the stale targets.
    pub(super) fn result_after_blocking_repair(
        &mut self,
        context: &mut Context<'_>,
        request_number: u64,
    ) -> Option<Versions> {
        let merged = match std::mem::replace(&mut self.phase, ReadPhase::Quorum) {
            // The result is fixed once it has been written back, whatever answers have arrived since.
            ReadPhase::WriteBack(merged) => merged,
            ReadPhase::Quorum | ReadPhase::CatchUp { .. } => {
                let merged = self.merge_answers(context);
                self.write_back(context, request_number, &merged);
                merged
            }
        };
        let holds_result = |answer: &TargetAnswer| answer.holds(&merged);
        if self.answers_meet(context, &self.quorum.required, holds_result) {
            return Some(merged);
        }
        self.phase = ReadPhase::WriteBack(merged);
        None
    }

    /// Sends the merged versions to the targets that answered with other versions. If this node is such a replica, it repairs itself.
    fn write_back(&mut self, context: &mut Context<'_>, request_number: u64, merged: &Versions) {
        let key = &self.request.key;
        let operation = self.request.operation;
        for answer in &mut self.answers {
            if answer.holds(merged) {
                continue;
            }
            let node = answer.target.node;
            if let Some(replica) = answer.target.stands_for {
                // A fallback must keep the versions as a hint, and only a `Store` can name the replica that a hint is for.
                let store = wire::Store {
                    request: request_number,
                    key: key.clone(),
                    versions: merged.clone(),
                    operation: operation.bits(),
                    hint_for: Some(replica.bits().into()),
                    roll: self.request.members_version,
                    ..wire::Store::default()
                };
                context.send(node, Message::Store(store));
            } else if node == context.id {
                if context
                    .merge_and_store(key, merged, operation, Method::Repair)
                    .is_ok()
                {
                    answer.response = ReadResponse::Versions(merged.clone());
                }
            } else {
                let repair = wire::Repair {
                    key: key.clone(),
                    versions: merged.clone(),
                    operation: operation.bits(),
                    request: request_number,
                };
                context.send(node, Message::Repair(repair));
            }
        }
    }

    /// Handles a stale target's acknowledgement that it has stored the result of the read.
    pub(in crate::replication::quorum) fn on_repair_acknowledged(
        &mut self,
        context: &mut Context<'_>,
        from: NodeId,
    ) -> ReadProgress {
        let Some(merged) = self.phase.versions_written_back().cloned() else {
            return ReadProgress::default();
        };
        // From here on, the target counts as if it had answered with the result.
        if let Some(answer) = self
            .answers
            .iter_mut()
            .find(|answer| answer.target.node == from)
        {
            answer.response = ReadResponse::Versions(merged);
        }
        // The read has done all its asking by this phase, so it needs no request number for further messages.
        self.advance(context, NO_REPLY_WANTED)
    }
}
