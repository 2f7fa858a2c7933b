//! The result of reading a topic.

use bytes::Bytes;
use std::ops::Range;
use tidemark_core::wire::ReadTopicReply;

/// Consecutive records of a topic. For the next page, read from the offset after that of the last record.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TopicPage {
    /// The records; empty if none has been appended at the requested offset yet.
    pub records: Vec<Record>,
    /// The offsets of all records that the topic has.
    pub available: Range<u64>,
}

/// One value that was appended to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// The record's number in its topic, counted from 0.
    pub offset: u64,
    /// The bytes that were put.
    pub value: Bytes,
}

impl TopicPage {
    pub(crate) fn from_reply(reply: ReadTopicReply) -> Self {
        let records = reply.records.into_iter().map(|record| Record {
            offset: record.offset,
            value: record.value,
        });
        Self {
            records: records.collect(),
            available: reply.first_offset..reply.end_offset,
        }
    }
}
