//! A batch of keys that a node offers to their new replica during a membership change. `transfer.rs` describes the whole exchange.

use crate::context::Context;
use crate::versioning::{Versions, digest};
use bytes::Bytes;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::Message;
use tidemark_core::wire;

/// Keys that this node has offered to one of their new replicas, and that the replica has not acknowledged yet.
pub(super) struct TransferBatch {
    /// Identifies the batch in messages: the membership configuration's number in the high 32 bits, and the batch counter in the low ones.
    pub(super) number: u64,
    pub(super) keys: Vec<Bytes>,
    /// When the keys were first offered.
    pub(super) offered_at: Duration,
    /// When to repeat the offer if there is no reply.
    pub(super) retry_at: Duration,
}

/// The number of the membership configuration under which a batch was offered or sent.
pub(super) fn config_number_of(batch: &wire::Move) -> u64 {
    batch.request >> u32::BITS
}

/// Sends the keys of a batch with their current digests, but without their versions.
pub(super) fn send_offer(context: &mut Context<'_>, to: NodeId, batch: &TransferBatch) {
    let entries = batch.keys.iter().map(|key| {
        let versions = context.load(key, OperationId::NONE).unwrap_or_default();
        // A stray gets no more writes, so its holders are usually ahead. The mark saves them from requesting it.
        let (old_holders, _) = context.view.holders(key, context.replicas);
        let mark = (!old_holders.contains(&context.id))
            .then(|| context.local_store.versioning.mark(&versions));
        wire::MoveKey {
            key: key.clone(),
            digest: digest(&versions),
            mark: mark.unwrap_or_default(),
            versions: Versions::new(),
        }
    });
    let offer = wire::Move {
        request: batch.number,
        keys: entries.collect(),
        strays: is_of_strays(context),
    };
    context.send(to, Message::Move(offer));
}

/// True if the batches that this node sends now consist of strays, as all batches between changes do.
pub(super) fn is_of_strays(context: &Context<'_>) -> bool {
    context.view.members_config().under_way.is_none()
}

/// The digest of this node's versions of a key. A damaged copy counts as having no versions.
pub(super) fn stored_digest(context: &mut Context<'_>, key: &[u8]) -> u64 {
    digest(&context.load(key, OperationId::NONE).unwrap_or_default())
}
