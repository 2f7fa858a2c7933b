//! A whole replication protocol from another crate.

mod adapter;
mod state;

pub use adapter::build;

use super::encoding::{Data, context_of, decode_own, encode};
use super::entry::Options;
use super::node::Node;
use super::trace::{describe, note};
use super::version::Version;
use crate::declaration::{Assumption, DeclaredPromise as Promise, ReplicaPlacement as Placement};
use crate::versioning::Versions;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use state::ProtocolState;
use std::ops::{Deref, DerefMut};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::wire::StoredVersion;

/// A replication protocol. Every node has one value of this type, from its start until it crashes.
pub trait Protocol: Sized + Send + 'static {
    /// The keys of `[replication]` in a plan.
    type Options: Options;
    /// What nodes send to each other, usually an enum.
    type Message: Data;
    /// What orders the versions of a key.
    type Clock: Data;
    /// What a client carries from its replies to its next requests; `()` if nothing.
    type Token: Data;

    /// What it guarantees with these options. Every protocol also promises to return only what was written, and to serve requests again
    /// after faults.
    fn promises(_options: &Self::Options) -> Vec<Promise> {
        Vec::new()
    }

    /// What its promises depend on. The fuzzer keeps within these assumptions, and a run outside them breaks no promise.
    fn assumptions(_options: &Self::Options) -> Vec<Assumption> {
        Vec::new()
    }

    /// Which nodes should hold a key. Convergence and visibility are measured on these.
    fn placement(_options: &Self::Options) -> Placement {
        Placement::AllNodes
    }

    /// Called when the node starts, also after a crash. Only what it has stored or saved is left then.
    fn start(options: Self::Options, node: &mut ProtocolNode<'_, Self>) -> Self;

    /// Handles a client's read, write or delete. Reply now, or keep the request and reply later. Without a reply, it times out.
    fn on_request(&mut self, node: &mut ProtocolNode<'_, Self>, request: Request<Self>);

    /// Handles a message from another node.
    fn on_message(
        &mut self,
        node: &mut ProtocolNode<'_, Self>,
        from: NodeId,
        message: Self::Message,
    );

    /// Called when a timer is due.
    fn on_timer(&mut self, _node: &mut ProtocolNode<'_, Self>, _timer: u64) {}
}

/// A client's read, write or delete of one key.
pub struct Request<P: Protocol> {
    /// The operation. A retry has the same one, and may come to another node.
    pub id: OperationId,
    /// The key.
    pub key: Bytes,
    /// For a write or delete, the clocks of the versions that the client had read.
    pub context: Vec<P::Clock>,
    /// The tokens of the client's latest replies. It has several if its requests overlapped.
    pub tokens: Vec<P::Token>,
    /// `None` for a read, and `Some(None)` for a delete.
    write: Option<Option<Bytes>>,
    /// Its number among the open requests.
    number: u64,
}

impl<P: Protocol> Request<P> {
    /// Whether it is a read.
    pub fn is_read(&self) -> bool {
        self.write.is_none()
    }

    /// The version that a write makes, or the tombstone of a delete.
    ///
    /// # Panics
    /// The request is a read.
    #[track_caller]
    pub fn version<C>(&self, clock: C) -> Version<C> {
        let value = self
            .write
            .clone()
            .expect("a read makes no version; ask is_read() first");
        Version::new(value, self.id, clock)
    }
}

/// What a protocol can do on its node: everything in [`Node`], and also store and reply.
///
/// All that one input stores or saves reaches the disk before any of its messages or replies leave. While the disk is full, the node
/// stands still: it refuses requests, drops messages, and delays timers.
pub struct ProtocolNode<'a, P: Protocol> {
    node: Node<'a, P::Message>,
    state: &'a mut ProtocolState,
}

impl<P: Protocol> ProtocolNode<'_, P> {
    /// The versions that this node has stored for a key. A damaged copy counts as missing.
    #[track_caller]
    pub fn load(&mut self, key: &[u8]) -> Vec<Version<P::Clock>> {
        let stored = self.state.load(&mut self.node.context, key);
        let mut versions = Vec::with_capacity(stored.len());
        for it in stored {
            versions.push(Version::new(
                it.value,
                OperationId::from_bits(it.operation),
                decode_own(&it.clock),
            ));
        }
        versions
    }

    /// Replaces the versions of a key. Tidemark takes them as what this node shows to readers, so [save](Self::save) a version that must
    /// stay hidden for now. Keep siblings in the same order on all nodes, or replicas count as different.
    ///
    /// # Panics
    /// There are several versions, but the protocol does not promise `KeepsConcurrent`.
    #[track_caller]
    pub fn store(&mut self, key: &Bytes, versions: &[Version<P::Clock>]) {
        note(|| format!("stores {} = {}", key.escape_ascii(), describe(&versions)));
        let versions = self.stored(versions);
        self.state.store(
            &mut self.node.context,
            self.node.runtime.cause,
            key,
            versions,
        );
    }

    /// Every key that this node has stored.
    pub fn keys(&self) -> Vec<Bytes> {
        (self.node.context.local_store.storage).keys(0..=u64::MAX, None, usize::MAX)
    }

    /// Keeps any other state under a name, so that it survives a crash. That needs a `storage` on disk, as stored versions do.
    #[track_caller]
    pub fn save(&mut self, name: &str, value: &impl Serialize) {
        note(|| format!("saves {name} = {}", describe(value)));
        self.state
            .save(&mut self.node.context, name, Some(encode(value)));
    }

    /// Removes what was saved under a name.
    pub fn forget(&mut self, name: &str) {
        note(|| format!("forgets {name}"));
        self.state.save(&mut self.node.context, name, None);
    }

    /// What was saved under names that begin with `prefix`, in the order of the names.
    ///
    /// # Panics
    /// One of them was saved as another type.
    #[track_caller]
    pub fn saved<T: DeserializeOwned>(&self, prefix: &str) -> Vec<(String, T)> {
        let mut records = Vec::new();
        for (name, bytes) in self.state.saved(&self.node.context, prefix) {
            records.push((name, decode_own(&bytes)));
        }
        records
    }

    /// Answers a read with the versions that it found, or acknowledges a write with its version. Their clocks become the context of the
    /// client's next write. Only the first reply counts, and none after the request has timed out.
    ///
    /// # Panics
    /// As [`store`](Self::store).
    #[track_caller]
    pub fn reply(&mut self, request: &Request<P>, versions: &[Version<P::Clock>]) {
        self.answer(request, versions, Bytes::new());
    }

    /// Like [`reply`](Self::reply), and gives the client a token in place of those that the request had.
    #[track_caller]
    pub fn reply_with_token(
        &mut self,
        request: &Request<P>,
        versions: &[Version<P::Clock>],
        token: &P::Token,
    ) {
        note(|| format!("gives {} the token {}", request.id, describe(token)));
        self.answer(request, versions, encode(token));
    }

    /// Tells the client that its request has failed, and will never take effect.
    pub fn refuse(&mut self, request: &Request<P>, reason: &str) {
        self.state.refuse(
            &mut self.node.context,
            &mut self.node.runtime.outbox,
            request.number,
            reason,
        );
    }

    /// Hands a request to another node, whose reply goes back through this one.
    ///
    /// # Panics
    /// `to` is this node, or none of the cluster.
    #[track_caller]
    pub fn forward(&mut self, request: Request<P>, to: NodeId) {
        let (id, nodes) = (self.id(), self.node.context.view.nodes());
        assert!(
            to != id && nodes.contains(&to),
            "{id} forwards a request to {to}, which is not another node"
        );
        self.state
            .forward(&mut self.node.runtime.outbox, request.number, to);
    }

    #[track_caller]
    fn answer(&mut self, request: &Request<P>, versions: &[Version<P::Clock>], token: Bytes) {
        let versions = self.stored(versions);
        let covered = context_of(versions.iter().map(|it| &it.clock));
        let outbox = &mut self.node.runtime.outbox;
        self.state.reply(
            &self.node.context,
            outbox,
            request.number,
            (&versions, covered),
            token,
        );
    }

    #[track_caller]
    fn stored(&self, versions: &[Version<P::Clock>]) -> Versions {
        assert!(
            versions.len() <= 1 || self.state.has_siblings,
            "a key has {} versions, but the protocol does not promise keeps-concurrent; keep only one, or make that promise",
            versions.len()
        );
        let stored = |it: &Version<P::Clock>| StoredVersion {
            clock: encode(&it.clock),
            value: it.value.clone(),
            operation: it.write.bits(),
        };
        versions.iter().map(stored).collect()
    }
}

impl<'a, P: Protocol> Deref for ProtocolNode<'a, P> {
    type Target = Node<'a, P::Message>;

    fn deref(&self) -> &Self::Target {
        &self.node
    }
}

impl<P: Protocol> DerefMut for ProtocolNode<'_, P> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.node
    }
}
