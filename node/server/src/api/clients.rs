//! The client service: the methods of `Kv`.

use super::manual::ValueForm;
use super::messages::{RequestStream, answer, exhausted};
use super::sizes::ValueSizeCache;
use super::{RequestGate, named_by_proxy};
use h2::RecvStream;
use prost::Message;
use std::fmt::Display;
use std::sync::Arc;
use tidemark_core::connection::Call;
use tidemark_core::message::Method;
use tidemark_core::status::status;
use tidemark_core::time::Timestamp;
use tidemark_core::wire;
use tidemark_replica::request::{Refusal, Reply, Request};
use tidemark_replica::{datatype, request};
use tonic::body::Body;
use tonic::codegen::http;
use tonic::{Code, Status};

/// Serves client calls.
pub(super) struct KvService {
    pub(super) reception: RequestGate,
    pub(super) sizes: Arc<ValueSizeCache>,
    /// The longest request in bytes.
    pub(super) most: usize,
}

impl KvService {
    /// Carries out a call. Unlike the generated service, it answers INVALID_ARGUMENT if the request cannot be decoded.
    pub(super) async fn answer(
        &self,
        call: &mut Call,
        request: http::Request<RecvStream>,
    ) -> Result<http::Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let method = match head.uri.path().rsplit('/').next().unwrap_or_default() {
            "Get" => Method::Get,
            "Put" => Method::Put,
            "Delete" => Method::Delete,
            "Update" => Method::Update,
            "Changes" => Method::Changes,
            "Scan" => Method::Scan,
            _ => {
                return Err(Status::unimplemented(
                    "choose one of: Get, Put, Delete, Update, Changes, Scan",
                ));
            }
        };
        let message = RequestStream::new(body, call.connection(), self.most)
            .only()
            .await?;
        let request = Request::decode(method, message).map_err(refused)?;
        let key = request.key.clone();
        match &request.call {
            request::RequestKind::Get { .. } | request::RequestKind::Probe => {
                call.expect(self.sizes.needed(&key)).map_err(exhausted)?;
            }
            request::RequestKind::Put { value, .. } => self.sizes.learn(&key, value.len()),
            request::RequestKind::Delete { .. }
            | request::RequestKind::Update { .. }
            | request::RequestKind::Changes { .. }
            | request::RequestKind::Scan(_)
            | request::RequestKind::Watch(_) => {}
        }
        let reply = match named_by_proxy(&head.headers) {
            Some(operation) => self.reception.ask_as(operation, request, call.room()).await,
            None => {
                self.reception
                    .ask(request, ValueForm::Raw, call.room())
                    .await
            }
        };
        match reply {
            Reply::Got(got) => {
                let mut got = wire::GetReply::from(got);
                decode_values(&mut got);
                self.sizes.learn(&key, got.encoded_len());
                answer(call, &got).map_err(exhausted)
            }
            Reply::Written(written) => answer(call, &wire::PutReply::from(written)).map_err(unsent),
            Reply::Updated(updated) => {
                let updated = wire::UpdateReply::from(*updated);
                answer(call, &updated).map_err(unsent)
            }
            Reply::Changes(changes) => {
                answer(call, &wire::ChangesReply::from(*changes)).map_err(exhausted)
            }
            Reply::Scanned(page) => {
                let mut page = wire::ScanReply::from(page);
                (page.entries.iter_mut().flat_map(|entry| &mut entry.read)).for_each(decode_values);
                answer(call, &page).map_err(exhausted)
            }
            Reply::Watched(_) => Err(Status::internal("the reply is for another method")),
            Reply::Refused(refusal) => Err(refused(refusal)),
        }
    }
}

/// Adds the decoded values to a reply, if any of them has a data type or an expiry.
fn decode_values(got: &mut wire::GetReply) {
    let values = got.versions.iter().map(|version| &version.value);
    if values.clone().any(|value| datatype::is_encoded(value)) {
        // The coordinator has already dropped expired values.
        let held = datatype::read_dated(values, Timestamp(0));
        got.held = held.into_iter().map(Into::into).collect();
    }
}

/// The status for a write whose answer cannot be sent. `RESOURCE_EXHAUSTED` would mean that nothing was written.
fn unsent(reason: impl Display) -> Status {
    Status::unavailable(format!("it was written, but {reason}"))
}

/// The status for a request that was not carried out.
pub(super) fn refused(refusal: Refusal) -> Status {
    status(Code::from_i32(refusal.code as i32), refusal.message)
}
