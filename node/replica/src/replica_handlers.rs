//! The replica side of reads and writes, shared by all replication strategies: storing versions and returning them.

use crate::context::Context;
use crate::handover::{self, Handover};
use crate::request::{Refusal, StatusCode};
use crate::versioning::{Versions, digest};
use std::collections::BTreeSet;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::message::{Message, Method};
use tidemark_core::wire;

/// Handles a peer's request to store or fetch versions.
pub(crate) fn message(
    context: &mut Context<'_>,
    handover: &mut Handover,
    from: NodeId,
    message: Message,
) {
    let operation = message.operation();
    let from = match &message {
        Message::Store(store) => {
            let Some(coordinator) = coordinator(context, from, store) else {
                return context.refuse(operation, NO_COORDINATOR);
            };
            relay(context, coordinator, store);
            coordinator
        }
        _ => from,
    };
    let Some(message) = up_to_date(context, from, message) else {
        return;
    };
    match message {
        Message::Store(store) => {
            let (key, versions) = (&store.key, &store.versions);
            if !context.accepts(versions, operation) {
                return;
            }
            let stand_in = |context: &mut Context<'_>, bits| match node(context, bits) {
                Some(replica) => context.stand_in(replica, key, versions, operation),
                None => {
                    context.refuse(operation, STRANGER);
                    Err(Refusal::new(StatusCode::InvalidArgument, STRANGER))
                }
            };
            let held = match store.hint_for {
                Some(bits) => stand_in(context, bits),
                None => context.hold(key, versions, operation, Method::Store),
            };
            for bits in store.also_for.iter().filter(|_| held.is_ok()) {
                // The write is stored already. A further hint over the limit is reported and dropped.
                let _ = stand_in(context, *bits);
            }
            let durable = store.durable && context.is_durable();
            let held = held.map(|()| durable);
            acknowledge(context, from, store.request, operation, held);
            if store.hint_for.is_none() {
                handover.came(context, &store.key, store.roll);
            }
        }
        Message::Repair(repair) => {
            if context.accepts(&repair.versions, operation) {
                // `hold` records a refusal, and the sender is told if it expects a reply.
                let held = context.hold(&repair.key, &repair.versions, operation, Method::Repair);
                let held = held.map(|()| false);
                acknowledge(context, from, repair.request, operation, held);
                // A repair carries no configuration, so it may be as old as the first.
                handover.came(context, &repair.key, 0);
            }
        }
        Message::Handoff(hint) if hint.hint_for.is_some() => take_over(context, from, &hint),
        // The sender uses an old configuration. With the new one, it can find the nodes that hold the key.
        Message::Handoff(hint) if !context.is_holder(context.id, &hint.key) => {
            context.refuse(operation, MOVED);
            handover::send_progress(context, from);
        }
        // The sender keeps the hint, and readdresses it in the next step of the change.
        Message::Handoff(hint) if handover.has_handed_over(context, &hint.key) => {
            context.refuse(operation, HANDED_OVER)
        }
        Message::Handoff(hint) => {
            if context.accepts(&hint.versions, operation) {
                // If only hints had the key during a membership change, no holder has recorded where it belongs now.
                let members_config = context.view.members_config();
                let has_moved = members_config.number > 0 && members_config.under_way.is_none();
                if has_moved && context.local_store.storage.load(&hint.key) == Ok(Versions::new()) {
                    let replicas = context.view.preference(&hint.key, context.replicas);
                    context.place(&hint.key, &replicas);
                }
                // On failure, `hold` records the reason and the sender keeps the hint.
                if (context.hold(&hint.key, &hint.versions, operation, Method::Handoff)).is_ok() {
                    confirm(context, from, &hint);
                    // A refused hint comes again and again, and must not keep a hand-over from ending.
                    handover.missed(context, &hint.key);
                }
            }
        }
        Message::Fetch(fetch) => {
            let known = context.known(&fetch.key, operation);
            answer(context, from, &fetch, known);
        }
        other => context.ignore(&other),
    }
}

/// Keeps a hint of a node that leaves. Without room it stays silent, whatever `overflow` says, so that the sender asks another member.
fn take_over(context: &mut Context<'_>, from: NodeId, handoff: &wire::Handoff) {
    let (key, versions) = (&handoff.key, &handoff.versions);
    let operation = OperationId::from_bits(handoff.operation);
    let Some(replica) = handoff.hint_for.and_then(|bits| node(context, bits)) else {
        return context.refuse(operation, STRANGER);
    };
    if !context.accepts(versions, operation) {
        return;
    }
    let store = &context.local_store;
    let hint = store.hint(context.now.elapsed, replica, key, versions, operation);
    if context.is_departing() || !store.hints.has_room(replica, key, &hint) {
        return context.refuse(operation, NOT_TAKEN);
    }
    if context.stand_in(replica, key, versions, operation).is_ok() {
        confirm(context, from, handoff);
    }
}

/// Tells the sender of a hint that it may forget it.
fn confirm(context: &mut Context<'_>, to: NodeId, hint: &wire::Handoff) {
    let reply = wire::HandoffReply {
        key: hint.key.clone(),
        digest: digest(&hint.versions),
        operation: hint.operation,
        hint_for: hint.hint_for,
    };
    context.send(to, Message::HandoffReply(reply));
}

/// The node that waits for the reply to a write; `None` if the write names one that cannot be its coordinator.
fn coordinator(context: &Context<'_>, from: NodeId, store: &wire::Store) -> Option<NodeId> {
    let Some(bits) = store.reply_to else {
        return Some(from);
    };
    let view = &*context.view;
    let mut all = view.known().iter().chain(view.gateways()).copied();
    all.find(|node| u32::from(node.bits()) == bits && *node != context.id)
}

/// Passes a write on to the replicas that it names, whether or not this node can store it.
///
/// Reference: Apache Cassandra, `MutationVerbHandler.forwardToLocalNodes`.
fn relay(context: &mut Context<'_>, coordinator: NodeId, store: &wire::Store) {
    if store.relay_to.is_empty() {
        return;
    }
    let named = store
        .relay_to
        .iter()
        .filter_map(|bits| node(context, *bits));
    let others: BTreeSet<_> = named.filter(|node| *node != context.id).collect();
    for other in others {
        let relayed = wire::Store {
            relay_to: Vec::new(),
            reply_to: Some(coordinator.bits().into()),
            ..store.clone()
        };
        context.send(other, Message::Store(relayed));
    }
}

/// Decodes a node id; `None` if the cluster has no such node.
fn node(context: &Context<'_>, bits: u32) -> Option<NodeId> {
    let node = NodeId::from_bits(u16::try_from(bits).ok()?);
    context.view.known().contains(&node).then_some(node)
}

/// Replies to a write, unless `request` is 0. `held` is either whether the write is durable, or why it was refused.
fn acknowledge(
    context: &mut Context<'_>,
    to: NodeId,
    request: u64,
    operation: OperationId,
    held: Result<bool, Refusal>,
) {
    if request != 0 {
        let held = planted!("acknowledges-without-storing", held.or(Ok(false)), held);
        let reply = wire::StoreReply {
            request,
            operation: operation.bits(),
            durable: held.as_ref().is_ok_and(|durable| *durable),
            refusal: held.err().map(Into::into),
        };
        context.send(to, Message::StoreReply(reply));
    }
}

/// Replies to a fetch with the versions, or with only their digest if the fetch asks for that.
fn answer(
    context: &mut Context<'_>,
    to: NodeId,
    fetch: &wire::Fetch,
    known: Result<Versions, Refusal>,
) {
    let (versions, digest, refusal) = match known {
        Ok(known) if fetch.digest => (Versions::new(), Some(digest(&known)), None),
        Ok(known) => (known, None, None),
        Err(refusal) => (Versions::new(), None, Some(refusal.into())),
    };
    let reply = wire::FetchReply {
        request: fetch.request,
        versions,
        operation: fetch.operation,
        digest,
        refusal,
    };
    context.send(to, Message::FetchReply(reply));
}

/// Returns the message unless its coordinator's configuration is more than one step behind. Such a coordinator's quorum may not overlap the
/// current ones, so it gets a refusal and the current configuration.
fn up_to_date(context: &mut Context<'_>, from: NodeId, message: Message) -> Option<Message> {
    let now = context.view.members_config().number;
    let (roll, operation) = match &message {
        Message::Store(store) => (store.roll, message.operation()),
        Message::Fetch(fetch) => (fetch.roll, message.operation()),
        _ => return Some(message),
    };
    if roll.saturating_add(1) >= now {
        return Some(message);
    }
    let reason = format!("{from} uses membership view {roll}, but the current one is {now}");
    context.refuse(operation, reason.clone());
    handover::send_progress(context, from);
    let refusal = Err(Refusal::new(StatusCode::Unavailable, reason));
    match message {
        Message::Store(store) => acknowledge(context, from, store.request, operation, refusal),
        Message::Fetch(fetch) => answer(context, from, &fetch, refusal.map(|_| Versions::new())),
        _ => {}
    }
    None
}

const MOVED: &str = "received a hint for a key that this node does not hold";
const HANDED_OVER: &str = "received a hint for a key that this node has handed over";
const NOT_TAKEN: &str = "cannot take over a hint: this node has no room for it, or is leaving too";
const NO_COORDINATOR: &str =
    "received a relayed write whose coordinator is not a peer of this node";
const STRANGER: &str = "received a hint for a node that is not in this cluster";
