//! The client service: the methods of `Kv`.

use super::manual::ValueForm;
use super::messages::{RequestStream, answer, exhausted_status};
use super::sizes::ValueSizeCache;
use super::{RequestGate, proxy_operation_id};
use h2::RecvStream;
use prost::Message;
use std::fmt::Display;
use std::sync::Arc;
use tidemark_core::connection::Call;
use tidemark_core::message::Method;
use tidemark_core::status::status;
use tidemark_core::time::Timestamp;
use tidemark_core::wire;
use tidemark_replica::datatype;
use tidemark_replica::request::{Refusal, Reply, Request, RequestKind};
use tonic::body::Body;
use tonic::codegen::http;
use tonic::{Code, Status};

/// Serves client calls.
pub(super) struct KvService {
    pub(super) gate: RequestGate,
    /// The known sizes of values, to reserve memory for a read before it begins.
    pub(super) sizes: Arc<ValueSizeCache>,
    /// The longest request in bytes.
    pub(super) max_request_bytes: usize,
}

impl KvService {
    /// Carries out a call. Unlike the generated service, it answers INVALID_ARGUMENT if the request cannot be decoded.
    pub(super) async fn answer(
        &self,
        call: &mut Call,
        request: http::Request<RecvStream>,
    ) -> Result<http::Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let method = method_of(head.uri.path())?;
        let message = RequestStream::new(body, call.connection(), self.max_request_bytes)
            .single_message()
            .await?;
        let request = Request::decode(method, message).map_err(refusal_status)?;
        let key = request.key.clone();
        // A read reserves the memory that it will probably need, so that it can be refused before the replicas send large values.
        match &request.call {
            RequestKind::Get { .. } | RequestKind::Probe => {
                call.expect(self.sizes.memory_for_read(&key))
                    .map_err(exhausted_status)?;
            }
            RequestKind::Put { value, .. } => self.sizes.record(&key, value.len()),
            RequestKind::Delete { .. }
            | RequestKind::Update { .. }
            | RequestKind::Changes { .. }
            | RequestKind::Scan(_)
            | RequestKind::Watch(_) => {}
        }
        let reply = match proxy_operation_id(&head.headers) {
            Some(operation) => self.gate.ask_as(operation, request, call.room()).await,
            None => self.gate.ask(request, ValueForm::Raw, call.room()).await,
        };
        self.respond(call, &key, reply)
    }

    /// Encodes the reply to a request for `key`, or turns a refusal into a status.
    fn respond(
        &self,
        call: &mut Call,
        key: &[u8],
        reply: Reply,
    ) -> Result<http::Response<Body>, Status> {
        match reply {
            Reply::Got(got) => {
                let mut got = wire::GetReply::from(got);
                decode_values(&mut got);
                self.sizes.record(key, got.encoded_len());
                answer(call, &got).map_err(exhausted_status)
            }
            Reply::Written(written) => {
                answer(call, &wire::PutReply::from(written)).map_err(unsent_write_status)
            }
            Reply::Updated(updated) => {
                let updated = wire::UpdateReply::from(*updated);
                answer(call, &updated).map_err(unsent_write_status)
            }
            Reply::Changes(changes) => {
                answer(call, &wire::ChangesReply::from(*changes)).map_err(exhausted_status)
            }
            Reply::Scanned(page) => {
                let mut page = wire::ScanReply::from(page);
                for entry in &mut page.entries {
                    if let Some(read) = &mut entry.read {
                        decode_values(read);
                    }
                }
                answer(call, &page).map_err(exhausted_status)
            }
            Reply::Watched(_) => Err(Status::internal("the reply is for another method")),
            Reply::Refused(refusal) => Err(refusal_status(refusal)),
        }
    }
}

/// The method that the path of a call names.
fn method_of(path: &str) -> Result<Method, Status> {
    match path.rsplit('/').next().unwrap_or_default() {
        "Get" => Ok(Method::Get),
        "Put" => Ok(Method::Put),
        "Delete" => Ok(Method::Delete),
        "Update" => Ok(Method::Update),
        "Changes" => Ok(Method::Changes),
        "Scan" => Ok(Method::Scan),
        _ => Err(Status::unimplemented(
            "choose one of: Get, Put, Delete, Update, Changes, Scan",
        )),
    }
}

/// Adds the decoded values to a reply, if any of them has a data type or an expiry.
fn decode_values(got: &mut wire::GetReply) {
    let values = got.versions.iter().map(|version| &version.value);
    if values.clone().any(|value| datatype::is_encoded(value)) {
        // The coordinator has already dropped expired values.
        let decoded = datatype::read_with_expiry(values, Timestamp(0));
        got.held = decoded.into_iter().map(Into::into).collect();
    }
}

/// The status for a write whose answer cannot be sent. `RESOURCE_EXHAUSTED` would mean that nothing was written.
fn unsent_write_status(reason: impl Display) -> Status {
    Status::unavailable(format!("it was written, but {reason}"))
}

/// The status for a request that was not carried out.
pub(super) fn refusal_status(refusal: Refusal) -> Status {
    status(Code::from_i32(refusal.code as i32), refusal.message)
}
