//! Tells a [tap](tidemark_core::tap) how calls end for their clients.

use super::body::OutgoingBody;
use crate::timer;
use bytes::Bytes;
use h2::Reason;
use http::HeaderMap;
use std::borrow::Cow;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tidemark_core::event::Direction;
use tidemark_core::frames::PREFIX;
use tidemark_core::http2::patience;
use tidemark_core::tap::{CallTap, ConnectionTap, OPERATION_HEADER};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::Code;

/// A gRPC call that is being recorded.
pub(super) struct TappedCall {
    tap: Box<dyn CallTap>,
    /// When its request arrived, on CLOCK_MONOTONIC.
    arrival: Duration,
    /// How long its client waits.
    pub(super) patience: Option<Duration>,
}

impl TappedCall {
    /// Adds the call's id to the headers of its request.
    pub(super) fn new(tap: Box<dyn CallTap>, arrival: Duration, headers: &mut HeaderMap) -> Self {
        headers.insert(OPERATION_HEADER, tap.operation().bits().into());
        Self {
            tap,
            arrival,
            patience: patience(headers),
        }
    }

    pub(super) fn on_response(self, headers: &HeaderMap, body: &OutgoingBody) {
        let OutgoingBody::Whole(frame, trailers) = body else {
            return self.tap.end(Err(Code::Unknown));
        };
        let status = trailers.as_ref().unwrap_or(headers).get("grpc-status");
        let reply = |frame: &Bytes| frame.slice(PREFIX..);
        self.tap.end(
            match status.map_or(Code::Unknown, |it| Code::from_bytes(it.as_bytes())) {
                Code::Ok => frame.as_ref().map(reply).ok_or(Code::Internal),
                code => Err(code),
            },
        );
    }

    /// Reference: gRPC over HTTP/2, “Errors”.
    pub(super) fn on_reset(self, reason: Reason) {
        self.tap.end(Err(match reason {
            Reason::CANCEL => Code::Cancelled,
            Reason::REFUSED_STREAM => Code::Unavailable,
            _ => Code::Internal,
        }));
    }

    /// A client does not say why it gives up. Its own timer began before its request arrived, so it runs out a little early.
    pub(super) fn on_cancel(self) {
        let waited = timer::now().saturating_sub(self.arrival);
        let is_overdue = self.patience.is_some_and(|it| waited >= it - it / 10);
        self.tap.end(Err(if is_overdue {
            Code::DeadlineExceeded
        } else {
            Code::Cancelled
        }));
    }
}

/// The tap of a TCP connection, which both directions share. Most connections have none.
pub(super) struct SharedTap(Option<Mutex<Box<dyn ConnectionTap>>>);

impl SharedTap {
    pub(super) fn new(tap: Option<Box<dyn ConnectionTap>>) -> Self {
        Self(tap.map(Mutex::new))
    }

    /// Returns the bytes to forward, and their size for the rules: without what the tap and the node tell each other.
    pub(super) fn rewrite<'a>(
        &self,
        direction: Direction,
        bytes: &'a [u8],
    ) -> (Cow<'a, [u8]>, usize) {
        let forwarded = self.with(|tap| tap.rewrite(direction, bytes));
        let forwarded = forwarded.map_or(Cow::Borrowed(bytes), Cow::Owned);
        let size = match direction {
            Direction::Request => bytes.len(),
            Direction::Response => forwarded.len(),
        };
        (forwarded, size)
    }

    /// Records the first request on a connection that cannot be forwarded.
    pub(super) async fn refuse(&self, client: &mut TcpStream) {
        if self.0.is_some() {
            let mut request = Vec::with_capacity(FIRST_BYTES);
            // Without a request, there is nothing to record.
            let _ = timeout(SENT_WITHIN, client.read_buf(&mut request)).await;
            self.rewrite(Direction::Request, &request);
        }
    }

    pub(super) fn with<T>(&self, work: impl FnOnce(&mut dyn ConnectionTap) -> T) -> Option<T> {
        let mut tap = self
            .0
            .as_ref()?
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        Some(work(&mut **tap))
    }
}

/// How long a client may take from connecting to sending.
const SENT_WITHIN: Duration = Duration::from_millis(300);
const FIRST_BYTES: usize = 1 << 16;
