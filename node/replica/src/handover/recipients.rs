//! Which nodes a key is offered to.
//!
//! Normally these are the nodes that gain it in the change. If one of them is dead, waiting for it would block the change for ever. So
//! the key goes to *all* its other new holders instead, including those that were holders before and may have missed a write. Then
//! only the skipped holders lack a write, and as long as they are fewer than a read quorum, every read still finds it.

use crate::context::Context;
use std::collections::BTreeSet;
use tidemark_core::id::NodeId;

/// The new holders that the change under way need not wait for.
pub(super) fn skippable(context: &Context<'_>) -> BTreeSet<NodeId> {
    let view = &context.view;
    let others = view.coming().iter().filter(|node| **node != context.id);
    let mut absent: BTreeSet<_> = others
        .copied()
        .filter(|node| view.is_dispensable(*node))
        .collect();
    // A ring that heals itself removes a dead member anyway, and has its own rule until then.
    if view.heals || absent.len() > most_skipped(context) {
        absent.retain(|node| view.members_config().without().contains(node));
    }
    absent
}

/// The nodes that this one must offer a key to, if it does not wait for those in `skipped`.
pub(super) fn recipients(
    context: &Context<'_>,
    key: &[u8],
    skipped: &BTreeSet<NodeId>,
) -> Vec<NodeId> {
    let (id, view) = (context.id, &context.view);
    let (before, after) = view.holders(key, context.replicas);
    let is_holder = before.contains(&id);
    if view.members_config().under_way.is_none() {
        // Between changes, only strays are handed over.
        return before.into_iter().filter(|_| !is_holder).collect();
    }

    let after = after.unwrap_or_else(|| before.clone());
    let needy: Vec<NodeId> = if is_holder {
        let gainers = after.iter().filter(|node| !before.contains(node));
        gainers.copied().collect()
    } else if view.offers_strays && !view.heals && view.is_leaving(id) {
        // This node may be erased after its leave, so its strays cannot wait until then.
        after.to_vec()
    } else {
        Vec::new()
    };
    if !needy.iter().any(|node| skipped.contains(node)) {
        return needy;
    }

    // If no new holder is left, the key must stay here as a stray. A node that cannot keep it has to wait.
    let has_holder = after.iter().any(|node| !skipped.contains(node));
    let can_keep = view.offers_strays && !view.is_leaving(id);
    if !has_holder && !can_keep {
        return needy;
    }
    if planted!("skipped-holder-has-no-substitute") {
        return needy
            .into_iter()
            .filter(|node| !skipped.contains(node))
            .collect();
    }
    let is_substitute = |node: &NodeId| *node != id && !skipped.contains(node);
    after.into_iter().filter(is_substitute).collect()
}

/// How many new holders of a key may be skipped without an operator's consent.
fn most_skipped(context: &Context<'_>) -> usize {
    let (n, left_behind) = (context.replicas, context.may_leave_behind);
    if left_behind >= n {
        // Writes wait for no replica, so there is no quorum to keep.
        return n.saturating_sub(1);
    }
    // The holders that get the key must outnumber those that the next change may leave behind.
    left_behind.min(n - 1 - left_behind)
}
