//! The client service: Get, Put and Delete.

use super::Reception;
use super::messages::{Incoming, answer, exhausted};
use super::sizes::Sizes;
use crate::request::{self, Refusal, Reply, Request};
use prost::Message;
use std::sync::Arc;
use tidemark_proto::connection::Call;
use tidemark_proto::message::Method;
use tidemark_proto::status::status;
use tidemark_proto::wire;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::{Code, Status};

/// Serves client calls.
pub(super) struct Clients {
    pub(super) reception: Reception,
    pub(super) sizes: Arc<Sizes>,
    /// The longest request in bytes.
    pub(super) most: usize,
}

impl Clients {
    /// Carries out a call. Unlike the generated service, it answers INVALID_ARGUMENT if the request cannot be decoded.
    pub(super) async fn answer(
        &self,
        call: &mut Call,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let method = match head.uri.path().rsplit('/').next().unwrap_or_default() {
            "Get" => Method::Get,
            "Put" => Method::Put,
            "Delete" => Method::Delete,
            _ => return Err(Status::unimplemented("choose one of: Get, Put, Delete")),
        };
        let message = Incoming::new(body, call.connection(), self.most)
            .only()
            .await?;
        let request = Request::decode(method, message).map_err(refused)?;
        let key = request.key.clone();
        match &request.call {
            request::Call::Get { .. } | request::Call::Probe => {
                call.expect(self.sizes.needed(&key)).map_err(exhausted)?;
            }
            request::Call::Put { value, .. } => self.sizes.learn(&key, value.len()),
            request::Call::Delete { .. } => {}
        }
        match self.reception.ask(request, call.room()).await {
            Reply::Got(got) => {
                let got = wire::GetReply::from(got);
                self.sizes.learn(&key, got.encoded_len());
                answer(call, &got).map_err(exhausted)
            }
            Reply::Written(written) => {
                let answer = answer(call, &wire::PutReply::from(written));
                // RESOURCE_EXHAUSTED would mean that nothing was written.
                answer.map_err(|refused| {
                    Status::unavailable(format!("it was written, but {refused}"))
                })
            }
            Reply::Refused(refusal) => Err(refused(refusal)),
        }
    }
}

/// The status for a request that was not carried out.
pub(super) fn refused(refusal: Refusal) -> Status {
    status(Code::from_i32(refusal.code as i32), refusal.message)
}
