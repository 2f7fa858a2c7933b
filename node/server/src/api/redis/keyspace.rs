//! Redis commands for keys of any type: deleting, expiry, siblings, and listing all keys.

use super::action::{
    Action, Command, ReadResult, ReplyBuilder, StoreRequest, command, read, sum, unexpected, update,
};
use super::collections::map;
use super::frame::{Error, Frame};
use super::parser::CommandArguments;
use super::pattern::matches;
use super::pipeline::{Pipeline, fits};
use super::strings::lifetime;
use crate::api::front::{FrontEndHandle, request};
use crate::api::key;
use bytes::Bytes;
use tidemark_replica::datatype::Value;
use tidemark_replica::request::{self, Reply, RequestKind, ScanFrom, ScanValues, Update};

pub(super) const COMMANDS: &[Command] = &[
    command("del", -2, delete),
    command("unlink", -2, delete),
    command("exists", -2, |words| {
        let step =
            |index| StoreRequest::read(words.at(index), |found| Ok(Frame::flag(found.exists())));
        Ok(counted((1..words.len()).map(step).collect()))
    }),
    command("type", 2, |words| {
        read(words, |found| Ok(Frame::Simple(found.kind())))
    }),
    command("expire", -3, |words| expire(words, 1_000)),
    command("pexpire", -3, |words| expire(words, 1)),
    command("persist", 2, |words| {
        update(words, Update::Persist, ReplyBuilder::APPLIED)
    }),
    command("ttl", 2, |words| {
        read(words, |found| Ok(remaining(&found, 1_000)))
    }),
    command("pttl", 2, |words| {
        read(words, |found| Ok(remaining(&found, 1)))
    }),
    command("siblings", 2, |words| {
        read(words, |found| {
            Ok(Frame::Array(found.siblings().map(whole).collect()))
        })
    }),
    command("scan", -2, scan),
    command("keys", 2, |words| {
        Ok(Action::Scan(Scan::Keys(words.bytes(1))))
    }),
    command("dbsize", 1, |_| Ok(Action::Scan(Scan::Count))),
    command("flushdb", -1, flush),
    command("flushall", -1, flush),
];

/// A command that iterates over the keys of the cluster.
pub(super) enum Scan {
    Page {
        cursor: u64,
        limit: u32,
        pattern: Bytes,
    },
    /// Lists all keys that match a pattern.
    Keys(Bytes),
    Count,
    /// Deletes all keys.
    Flush,
}

impl Scan {
    pub(super) async fn run(
        self,
        front: &FrontEndHandle,
        pipeline: &mut Pipeline,
    ) -> Result<Frame, Error> {
        // Matching takes time for every pair of a byte in the pattern and one in the key.
        let most = front.limits.key_bytes as usize;
        if let Self::Page { pattern, .. } | Self::Keys(pattern) = &self
            && pattern.len() > most
        {
            let length = pattern.len();
            return Err(format!("ERR the pattern has {length} bytes; the limit is {most}").into());
        }
        let (mut cursor, limit) = match self {
            Self::Page { cursor, limit, .. } => (cursor, limit),
            Self::Keys(_) | Self::Count | Self::Flush => (0, PAGE),
        };
        let (mut listed, mut bytes, mut count) = (Vec::new(), 0, 0);
        loop {
            let mut keys;
            (keys, cursor) = page(front, cursor, limit).await?;
            match &self {
                Self::Page { pattern, .. } => {
                    keep_matching(&mut keys, pattern).await;
                    let cursor = Frame::bulk(cursor.to_string());
                    return Ok(Frame::Array(vec![cursor, Frame::list(keys)]));
                }
                Self::Keys(pattern) => {
                    keep_matching(&mut keys, pattern).await;
                    bytes += keys
                        .iter()
                        .map(|key| size_of::<Frame>() + key.len())
                        .sum::<usize>();
                    fits(bytes, front)?;
                    listed.append(&mut keys);
                }
                Self::Count => count += keys.len(),
                Self::Flush => {
                    pipeline
                        .each(keys.iter().map(|key| deletion(key)).collect())
                        .await?;
                }
            }
            if cursor == 0 {
                break;
            }
        }
        Ok(match self {
            Self::Page { .. } | Self::Keys(_) => Frame::list(listed),
            Self::Count => Frame::count(count),
            Self::Flush => Frame::OK,
        })
    }
}

/// Returns some keys and the next cursor, which is 0 at the end.
async fn page(front: &FrontEndHandle, cursor: u64, limit: u32) -> Result<(Vec<Bytes>, u64), Error> {
    let scan = request::Scan {
        from: ScanFrom::Hash(cursor),
        limit,
        values: ScanValues::Omitted,
        quorum: None,
    };
    let pending = front.begin(request(Bytes::new(), RequestKind::Scan(scan)));
    let scanned = match pending.reply().await.0 {
        Reply::Scanned(scanned) => scanned,
        other => return Err(unexpected(other)),
    };
    let next = match scanned.next {
        Some(ScanFrom::Hash(next)) => next,
        Some(ScanFrom::Key { .. }) | None => 0,
    };
    let entries = scanned.entries.into_iter();
    Ok((entries.map(|entry| key::shown(entry.key)).collect(), next))
}

/// Matching a long pattern is slow, so this yields to other connections.
async fn keep_matching(keys: &mut Vec<Bytes>, pattern: &[u8]) {
    for key in std::mem::take(keys) {
        keys.extend(matches(pattern, &key).then_some(key));
        tokio::task::consume_budget().await;
    }
}

fn scan(words: CommandArguments<'_>) -> Result<Action, Error> {
    let cursor = str::from_utf8(words.at(1))
        .ok()
        .and_then(|cursor| cursor.parse().ok());
    let cursor = cursor.ok_or(Error::of("ERR invalid cursor"))?;
    let (mut limit, mut pattern) = (10, Bytes::from_static(b"*"));
    for index in (2..words.len()).step_by(2) {
        let has_value = index + 1 < words.len();
        if has_value && words.is(index, "match") {
            pattern = words.bytes(index + 1);
        } else if has_value && words.is(index, "count") && words.integer(index + 1)? > 0 {
            limit = u32::try_from(words.integer(index + 1)?).map_or(PAGE, |count| count.min(PAGE));
        } else {
            return Err(Error::SYNTAX);
        }
    }
    Ok(Action::Scan(Scan::Page {
        cursor,
        limit,
        pattern,
    }))
}

fn flush(words: CommandArguments<'_>) -> Result<Action, Error> {
    let has_mode = words.is(1, "sync") || words.is(1, "async");
    if words.len() > 1 + usize::from(has_mode) {
        return Err(Error::SYNTAX);
    }
    Ok(Action::Scan(Scan::Flush))
}

fn delete(words: CommandArguments<'_>) -> Result<Action, Error> {
    Ok(counted(
        (1..words.len())
            .map(|index| deletion(words.at(index)))
            .collect(),
    ))
}

fn deletion(key: &[u8]) -> StoreRequest {
    StoreRequest::update(key, Update::Delete, ReplyBuilder::APPLIED)
}

/// Sums the replies of the steps. A single step becomes [`Action::One`], so it need not wait for earlier commands.
fn counted(steps: Vec<StoreRequest>) -> Action {
    match <[StoreRequest; 1]>::try_from(steps) {
        Ok([step]) => Action::One(step),
        Err(steps) => Action::Each(steps, sum),
    }
}

fn expire(words: CommandArguments<'_>, unit_ms: i64) -> Result<Action, Error> {
    if words.len() > 3 {
        return Err(format!("ERR Unsupported option {}", words.quoted(3)).into());
    }
    update(
        words,
        Update::Expire(lifetime(words, 2, unit_ms)?),
        ReplyBuilder::APPLIED,
    )
}

fn remaining(found: &ReadResult, unit_ms: u128) -> Frame {
    match found.remaining() {
        Some(time) => Frame::Integer(((time.as_millis() + unit_ms / 2) / unit_ms) as i64),
        None if found.exists() => Frame::Integer(-1),
        None => Frame::Integer(-2),
    }
}

fn whole(value: Value) -> Frame {
    match value {
        Value::String(string) => Frame::Bulk(string),
        Value::Set(members) => Frame::Set(members),
        Value::Map(fields) => map(fields),
        Value::List(elements) => Frame::list(elements),
    }
}

/// The most keys that one request to the store lists.
const PAGE: u32 = 1_000;
