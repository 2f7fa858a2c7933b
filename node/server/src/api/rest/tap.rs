//! Follows HTTP/1.1 in the fault proxy, so that it can record the calls of REST clients.
//!
//! The proxy adds [`OPERATION_HEADER`] to a request, and the node adds [`RECORD_HEADER`] to its response. A call begins with its head.
//!
//! Reference: RFC 9112 §6 and §7.1, for the length of a body.

use super::{CONTEXT, HEAD_BYTES, context, unescaped, write};
use crate::api::front::request;
use crate::api::manual::{FrontCodec, OpenCommands, ReplyHead};
use bytes::Bytes;
use httparse::{EMPTY_HEADER, Header, Status};
use hyper::Uri;
use std::collections::VecDeque;
use tidemark_core::tap::OPERATION_HEADER;
use tidemark_replica::limits::Limits;
use tidemark_replica::request::{Request, RequestKind};
use tonic::Code;

pub(in crate::api) struct RestCodec {
    limits: Limits,
    part: RequestPart,
    /// An incomplete head or line.
    unread: Vec<u8>,
    /// For a POST: the start of its body, and the body's length so far.
    value: Option<(Vec<u8>, usize)>,
    /// For each request without a response: whether it is a HEAD, whose response has a length but no body.
    is_head: VecDeque<bool>,
}

/// What the client sends next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestPart {
    Head,
    /// This many bytes, at least one.
    Body(usize),
    ChunkSize,
    Chunk(usize),
    ChunkEnd,
    Trailer,
    /// Anything, after an error at which the node closes the connection.
    Opaque,
}

impl RestCodec {
    pub(in crate::api) fn new(limits: &Limits) -> Self {
        Self {
            limits: limits.clone(),
            part: RequestPart::Head,
            unread: Vec::new(),
            value: None,
            is_head: VecDeque::new(),
        }
    }

    /// Forwards a head. Returns its length and what follows it; `None` if it is incomplete.
    fn head(
        &mut self,
        bytes: &[u8],
        commands: &mut OpenCommands,
        out: &mut Vec<u8>,
    ) -> Option<(usize, RequestPart)> {
        let mut headers = [EMPTY_HEADER; MOST_HEADERS];
        let mut head = httparse::Request::new(&mut headers);
        let length = match head.parse(bytes) {
            Ok(Status::Complete(length)) => length,
            Ok(Status::Partial) => return None,
            Err(_) => return Some((0, RequestPart::Opaque)),
        };
        let blank = bytes.len() - bytes.trim_ascii_start().len();
        let (first, rest) = bytes[..length].split_at(blank + line(&bytes[blank..])?.len());
        out.extend(first);
        for id in commands.begin(self.request(&head)) {
            out.extend(format!("{OPERATION_HEADER}: {}\r\n", id.bits()).bytes());
        }
        out.extend(rest);
        self.is_head.push_back(head.method == Some("HEAD"));
        self.value = (head.method == Some("POST")).then(Default::default);
        let next = match (
            header(head.headers, "transfer-encoding"),
            content_length(head.headers),
        ) {
            (Some(_), _) => RequestPart::ChunkSize,
            (None, 0) => RequestPart::Head,
            (None, left) => RequestPart::Body(left),
        };
        Some((length, next))
    }

    /// The same for any other part.
    fn body(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Option<(usize, RequestPart)> {
        use RequestPart::{Body, Chunk, ChunkEnd, ChunkSize, Head, Opaque, Trailer};
        let (length, next) = match self.part {
            Body(left) if left > bytes.len() => (bytes.len(), Body(left - bytes.len())),
            Body(left) => (left, Head),
            Chunk(left) if left > bytes.len() => (bytes.len(), Chunk(left - bytes.len())),
            Chunk(left) => (left, ChunkEnd),
            ChunkEnd => (line(bytes)?.len(), ChunkSize),
            ChunkSize => match httparse::parse_chunk_size(bytes) {
                Ok(Status::Complete((length, 0))) => (length, Trailer),
                Ok(Status::Complete((length, size))) => (length, Chunk(size as usize)),
                Ok(Status::Partial) => return None,
                Err(_) => (0, Opaque),
            },
            Trailer if line(bytes)?.trim_ascii().is_empty() => (line(bytes)?.len(), Head),
            Trailer => (line(bytes)?.len(), Trailer),
            Head | Opaque => (bytes.len(), Opaque),
        };
        if let (Body(_) | Chunk(_), Some((start, total))) = (self.part, &mut self.value) {
            let room = self.limits.recorded_value_bytes as usize - start.len();
            start.extend(&bytes[..length.min(room)]);
            *total += length;
        }
        out.extend(&bytes[..length]);
        Some((length, next))
    }

    /// The request to the store, without its value and its quorum; `None` if the head asks for none.
    fn request(&self, head: &httparse::Request<'_, '_>) -> Option<Request> {
        let uri: Uri = head.path?.parse().ok()?;
        let key = uri
            .path()
            .strip_prefix("/d/")
            .filter(|key| !key.is_empty())?;
        let context = context(header(head.headers, CONTEXT)).unwrap_or_default();
        let needs = Default::default();
        let call = match head.method? {
            "GET" => RequestKind::Get {
                needs: Default::default(),
            },
            "POST" => write(Bytes::new(), context, needs),
            "DELETE" => RequestKind::Delete {
                context,
                read_quorum: None,
                needs,
            },
            _ => return None,
        };
        Some(request(unescaped(key, u32::MAX).ok()?, call))
    }
}

impl FrontCodec for RestCodec {
    fn on_request(&mut self, bytes: &[u8], commands: &mut OpenCommands, out: &mut Vec<u8>) {
        let input = [&self.unread, bytes].concat();
        let mut rest = &input[..];
        while !rest.is_empty() {
            let step = match self.part {
                RequestPart::Head => self.head(rest, commands, out),
                _ => self.body(rest, out),
            };
            let too_long = (rest.len() > HEAD_BYTES).then_some((0, RequestPart::Opaque));
            let Some((length, next)) = step.or(too_long) else {
                break;
            };
            (rest, self.part) = (&rest[length..], next);
            if let (Some((start, total)), Some(record)) = (&self.value, commands.last()) {
                record.set_value(start, *total, next == RequestPart::Head);
            }
            self.value.take_if(|_| next == RequestPart::Head);
        }
        self.unread = rest.to_vec();
    }

    fn reply_head(&mut self, reply: &[u8], out: &mut Vec<u8>) -> Option<ReplyHead> {
        let mut headers = [EMPTY_HEADER; MOST_HEADERS];
        let mut head = httparse::Response::new(&mut headers);
        let head_bytes = match head.parse(reply) {
            Ok(Status::Complete(length)) => length,
            Ok(Status::Partial) => return None,
            Err(_) => return Some(ReplyHead::OPAQUE),
        };
        let is_record = |line: &[u8]| {
            line.get(..RECORD_HEADER.len())
                .is_some_and(|name| name.eq_ignore_ascii_case(RECORD_HEADER.as_bytes()))
        };
        let lines = reply[..head_bytes].split_inclusive(|byte| *byte == b'\n');
        out.extend(lines.filter(|line| !is_record(line)).flatten());
        let otherwise = match head.code? {
            100..200 => {
                return Some(ReplyHead {
                    head_bytes,
                    body_bytes: 0,
                    result: None,
                });
            }
            429 => Code::ResourceExhausted,
            _ => Code::InvalidArgument,
        };
        let has_body = self.is_head.pop_front() != Some(true);
        let records = header(head.headers, RECORD_HEADER).unwrap_or_default();
        Some(ReplyHead {
            head_bytes,
            body_bytes: if has_body {
                content_length(head.headers)
            } else {
                0
            },
            result: Some((records.to_vec(), otherwise)),
        })
    }
}

/// The first line with its end; `None` if it is incomplete.
fn line(bytes: &[u8]) -> Option<&[u8]> {
    Some(&bytes[..=bytes.iter().position(|byte| *byte == b'\n')?])
}

fn header<'a>(headers: &[Header<'a>], name: &str) -> Option<&'a [u8]> {
    Some(
        headers
            .iter()
            .find(|it| it.name.eq_ignore_ascii_case(name))?
            .value,
    )
}

fn content_length(headers: &[Header<'_>]) -> usize {
    let length = header(headers, "content-length");
    length
        .and_then(|it| str::from_utf8(it).ok()?.parse().ok())
        .unwrap_or(0)
}

pub(super) const RECORD_HEADER: &str = "tidemark-record";
/// As many as the node accepts.
const MOST_HEADERS: usize = 100;
