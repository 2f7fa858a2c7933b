//! The client's operations. Each builds a gRPC request, and keeps the session token of the reply.

use crate::error::{Error, WriteError};
use crate::failover::NodePool;
use crate::options::ClientOptions;
use crate::read::{Read, TYPE_MARKER};
use crate::topic::TopicPage;
use crate::write::{CompareAndSet, Context, Written};
use bytes::Bytes;
use std::sync::Arc;
use tidemark_core::wire::assign::Condition;
use tidemark_core::wire::{
    Assign, DeleteRequest, GetReply, GetRequest, Nothing, Outcome, PutReply, PutRequest,
    ReadTopicReply, ReadTopicRequest, Update, UpdateReply, UpdateRequest, update,
};
use xxhash_rust::xxh3::xxh3_64;

/// A client of one cluster. It needs a Tokio runtime, and uses the cluster's default quorums.
///
/// A client makes one request at a time, and its requests form one *session*. If the cluster gives session guarantees, they also hold
/// when the client moves to another node. For concurrent requests, clone the client. A clone shares the connections, but has its own
/// session, which begins with what the original has seen so far.
///
/// If you drop the future of a write before it completes, the outcome of that write is unknown.
#[derive(Clone, Debug)]
pub struct Client {
    nodes: Arc<NodePool>,
    /// The session token of the latest reply; empty if the cluster has no sessions.
    session: Bytes,
}

impl Client {
    /// Connects to the first node that answers. Each address has the form `host:port`, and all must belong to one cluster.
    ///
    /// # Errors
    /// An address is malformed, or no node answers.
    pub async fn connect(
        addresses: impl IntoIterator<Item = impl ToString>,
    ) -> Result<Self, Error> {
        Self::connect_with(addresses, ClientOptions::default()).await
    }

    /// Like [`Self::connect`], with your own timeouts.
    pub async fn connect_with(
        addresses: impl IntoIterator<Item = impl ToString>,
        options: ClientOptions,
    ) -> Result<Self, Error> {
        let nodes = Arc::new(NodePool::new(addresses, options)?);
        nodes.connect().await?;
        let session = Bytes::new();
        Ok(Self { nodes, session })
    }

    /// Reads all concurrent versions of a key. An absent key is not an error.
    pub async fn get(&mut self, key: &str) -> Result<Read, Error> {
        let request = GetRequest {
            key: key.to_owned(),
            session: self.session.clone(),
            ..GetRequest::default()
        };
        let reply: GetReply = self.nodes.read(GET_PATH, &request).await?;
        self.keep_session(&reply.session);
        Ok(Read::from_reply(key, reply))
    }

    /// Writes a value that replaces the versions that `context` covers. Other versions stay, as siblings.
    ///
    /// A context is not a condition. A store without siblings, such as a replicated log, also replaces a value that you have not seen.
    /// To prevent that on a log, use [`Self::compare_and_set`].
    pub async fn put(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
        context: &Context,
    ) -> Result<Written, WriteError> {
        let value = plain_value(value.as_ref())?;
        let request = PutRequest {
            key: key.to_owned(),
            checksum: Some(xxh3_64(&value)),
            value,
            context: context.encode_for(key)?,
            session: self.session.clone(),
            ..PutRequest::default()
        };
        let reply: PutReply = self.nodes.write(PUT_PATH, &request).await?;
        self.keep_session(&reply.session);
        Ok(Written::from_reply(key, reply))
    }

    /// Writes a value without a context. A store with siblings keeps it beside the key's other values.
    pub async fn put_blind(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
    ) -> Result<Written, WriteError> {
        self.put(key, value, &Context::new(key, Bytes::new())).await
    }

    /// Deletes the versions that `context` covers. A store without siblings deletes the key, whatever the context.
    pub async fn delete(&mut self, key: &str, context: &Context) -> Result<Written, WriteError> {
        self.send_delete(key, Some(context.encode_for(key)?)).await
    }

    /// Deletes all versions that a get would find now, including those that you have not seen.
    pub async fn delete_blind(&mut self, key: &str) -> Result<Written, WriteError> {
        self.send_delete(key, None).await
    }

    /// Deletes the key, and returns the values that it had: none if it was absent, and several if it had siblings.
    ///
    /// **This is atomic only on a replicated log.** On quorums, two concurrent calls may both return the value.
    pub async fn take(&mut self, key: &str) -> Result<Vec<Bytes>, WriteError> {
        let outcome = self.update(key, update::Kind::Take(Nothing {})).await?;
        Ok(outcome.values)
    }

    /// Writes `value` if the key has the value `expected`. `None` expects that the key is absent.
    ///
    /// **This is atomic only on a replicated log.** On quorums, two concurrent calls may both apply. If the key has siblings, one match
    /// is enough, and the new value replaces all of them.
    pub async fn compare_and_set(
        &mut self,
        key: &str,
        expected: Option<&[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<CompareAndSet, WriteError> {
        let condition = match expected {
            Some(expected) => Condition::IfEquals(Bytes::copy_from_slice(expected)),
            None => Condition::IfAbsent(Nothing {}),
        };
        let swap = update::Kind::Swap(Assign {
            value: plain_value(value.as_ref())?,
            condition: Some(condition),
            expiry: None,
        });
        let outcome = self.update(key, swap).await?;
        Ok(CompareAndSet {
            applied: outcome.applied,
            previous: outcome.values,
        })
    }

    /// Reads a page of a topic's records, from `offset` on, or from the oldest record if that is `None`. Any put to a topic appends a
    /// record. This read is not part of the session.
    ///
    /// # Errors
    /// [`Error::Refused`] if the key is not a topic, or the record at `offset` has been removed.
    pub async fn read_topic(&self, key: &str, offset: Option<u64>) -> Result<TopicPage, Error> {
        let request = ReadTopicRequest {
            key: key.to_owned(),
            offset,
            ..ReadTopicRequest::default()
        };
        let reply: ReadTopicReply = self.nodes.read(READ_TOPIC_PATH, &request).await?;
        Ok(TopicPage::from_reply(reply))
    }

    /// Forgets what this client has read and written. This frees a session that is stuck because no replica still has what it saw.
    pub fn reset_session(&mut self) {
        self.session.clear();
    }

    async fn update(&mut self, key: &str, kind: update::Kind) -> Result<Outcome, WriteError> {
        let request = UpdateRequest {
            key: key.to_owned(),
            update: Some(Update { kind: Some(kind) }),
            session: self.session.clone(),
            ..UpdateRequest::default()
        };
        let reply: UpdateReply = self.nodes.write(UPDATE_PATH, &request).await?;
        self.keep_session(&reply.write.unwrap_or_default().session);
        Ok(reply.outcome.unwrap_or_default())
    }

    async fn send_delete(
        &mut self,
        key: &str,
        context: Option<Bytes>,
    ) -> Result<Written, WriteError> {
        let request = DeleteRequest {
            key: key.to_owned(),
            context,
            session: self.session.clone(),
            ..DeleteRequest::default()
        };
        let reply: PutReply = self.nodes.write(DELETE_PATH, &request).await?;
        self.keep_session(&reply.session);
        Ok(Written::from_reply(key, reply))
    }

    fn keep_session(&mut self, token: &[u8]) {
        if !token.is_empty() {
            // A copy, so that the token does not keep the whole reply in memory.
            self.session = Bytes::copy_from_slice(token);
        }
    }
}

/// Copies a value for a request. Refuses bytes that a later get would decode as a data type.
fn plain_value(value: &[u8]) -> Result<Bytes, Error> {
    if value.starts_with(TYPE_MARKER) {
        return Err(Error::Invalid(format!(
            "the value begins with {}, which the store reserves for data types; put other bytes before it",
            TYPE_MARKER.escape_ascii()
        )));
    }
    Ok(Bytes::copy_from_slice(value))
}

pub(crate) const GET_PATH: &str = "/tidemark.v1.Kv/Get";
const PUT_PATH: &str = "/tidemark.v1.Kv/Put";
const DELETE_PATH: &str = "/tidemark.v1.Kv/Delete";
const UPDATE_PATH: &str = "/tidemark.v1.Kv/Update";
const READ_TOPIC_PATH: &str = "/tidemark.v1.Topics/Read";
