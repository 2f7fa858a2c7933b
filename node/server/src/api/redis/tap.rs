//! What the fault proxy and a node add to the Redis protocol, so that the proxy can record calls.
//!
//! Before each command, the proxy sends [`ANNOUNCEMENT`] with the ids of its operations, which has no reply. Before the command's reply, the
//! node then sends the line `@<length of the reply> <records>`.

use super::frame::{Frame, Version};
use super::parser::{CommandArguments, Parser};
use crate::api::manual::{FrontCodec, OpenCommands, ReplyHead, encode_records};
use bytes::BytesMut;
use tidemark_core::event::Operation;
use tidemark_core::id::OperationId;
use tidemark_replica::limits::Limits;
use tonic::Code;

pub(in crate::api) struct RedisCodec {
    /// `None` after a protocol error, at which the node closes the connection.
    parser: Option<Parser>,
    /// An incomplete command, as it was sent.
    unsent: Vec<u8>,
    /// How many bytes of an incomplete head of a reply have been searched for its end.
    searched_bytes: usize,
}

impl RedisCodec {
    pub(in crate::api) fn new(limits: &Limits) -> Self {
        Self {
            parser: Some(super::parser(limits)),
            unsent: Vec::new(),
            searched_bytes: 0,
        }
    }
}

impl FrontCodec for RedisCodec {
    fn on_request(&mut self, bytes: &[u8], commands: &mut OpenCommands, out: &mut Vec<u8>) {
        let Some(parser) = &mut self.parser else {
            return out.extend(bytes);
        };
        parser.input.extend_from_slice(bytes);
        self.unsent.extend(bytes);
        let mut start = 0;
        let kept = loop {
            let mut action = match parser.next() {
                Ok(Some(words)) => super::action(words),
                Ok(None) => break parser.input.len(),
                Err(_) => {
                    self.parser = None;
                    break 0;
                }
            };
            let steps = action.iter_mut().flat_map(|action| action.steps());
            let ids = commands.begin(steps.map(|step| step.request.clone()));
            let ids: Vec<u8> = ids.iter().flat_map(|id| id.bits().to_be_bytes()).collect();
            let mut announcement = BytesMut::new();
            Frame::list([ANNOUNCEMENT.into(), ids.into()]).write(Version::Two, &mut announcement);
            let end = self.unsent.len() - parser.unread();
            out.extend_from_slice(&announcement);
            out.extend(&self.unsent[start..end]);
            start = end;
        };
        let end = self.unsent.len() - kept;
        out.extend(self.unsent.drain(..end).skip(start));
        if kept == 0 {
            self.unsent = Vec::new();
        }
    }

    fn reply_head(&mut self, reply: &[u8], _: &mut Vec<u8>) -> Option<ReplyHead> {
        // The line has a record for each key of the command, so it can be long. Each byte is searched only once.
        let searched = std::mem::replace(&mut self.searched_bytes, reply.len());
        let length = searched + reply[searched..].iter().position(|byte| *byte == b'\n')?;
        self.searched_bytes = 0;
        let line = &reply[..length];
        let head = || {
            let (length, records) = str::from_utf8(line)
                .ok()?
                .strip_prefix('@')?
                .split_once(' ')?;
            // The node has refused the whole command, or has stopped at the first operation that failed.
            let otherwise = if records.is_empty() {
                Code::InvalidArgument
            } else {
                Code::FailedPrecondition
            };
            Some(ReplyHead {
                head_bytes: line.len() + 1,
                body_bytes: length.parse().ok()?,
                result: Some((records.into(), otherwise)),
            })
        };
        Some(head().unwrap_or(ReplyHead::OPAQUE))
    }
}

/// The ids in an announcement; `None` for any other command.
pub(super) fn announced(words: CommandArguments<'_>) -> Option<Vec<OperationId>> {
    let ids = words.at(1).as_chunks().0.iter();
    let ids = ids.map(|id| OperationId::from_bits(u64::from_be_bytes(*id)));
    words
        .is(0, ANNOUNCEMENT)
        .then(|| ids.filter(|id| id.is_known()).collect())
}

/// Inserts the line for the proxy before the reply that begins at `start`.
pub(super) fn insert_records(records: &[Operation], start: usize, out: &mut BytesMut) {
    let reply = out[start..].to_vec();
    out.truncate(start);
    out.extend_from_slice(format!("@{} {}\n", reply.len(), encode_records(records)).as_bytes());
    out.extend_from_slice(&reply);
}

const ANNOUNCEMENT: &str = "tidemark.operations";
