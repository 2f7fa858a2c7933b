//! A mock node, which keeps the requests that it gets and fails as a test tells it to.

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::{HeaderMap, Request, Response};
use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tidemark_core::frames::PREFIX;
use tidemark_core::status::unreached;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tonic::{Code, Status};

/// What the mock does after it has read a whole request.
#[derive(Clone, Debug)]
pub(crate) enum Reaction {
    /// Replies with this encoded message.
    Reply(Vec<u8>),
    Fail(Code),
    /// Answers as the fault proxy does if its node is dead.
    Unreached,
    Reset(Reason),
    Disconnect,
    Hang,
}

#[derive(Clone)]
pub(crate) struct MockNode {
    pub(crate) address: SocketAddr,
    state: Arc<Mutex<State>>,
}

struct State {
    on_request: Reaction,
    on_health_check: Reaction,
    /// The encoded requests, without health checks.
    requests: Vec<Bytes>,
}

impl MockNode {
    /// Starts a healthy node, which runs until the test's runtime ends.
    pub(crate) async fn start(on_request: Reaction) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let node = Self {
            address: listener.local_addr().unwrap(),
            state: Arc::new(Mutex::new(State {
                on_request,
                on_health_check: Reaction::Reply(SERVING.to_vec()),
                requests: Vec::new(),
            })),
        };
        let server = node.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        node
    }

    pub(crate) fn on_request(&self, reaction: Reaction) {
        self.state.lock().unwrap().on_request = reaction;
    }

    pub(crate) fn on_health_check(&self, reaction: Reaction) {
        self.state.lock().unwrap().on_health_check = reaction;
    }

    pub(crate) fn requests(&self) -> Vec<Bytes> {
        self.state.lock().unwrap().requests.clone()
    }

    async fn serve(self, stream: TcpStream) {
        stream.set_nodelay(true).unwrap();
        let mut connection = h2::server::handshake(stream).await.unwrap();
        let mut calls = JoinSet::new();
        loop {
            tokio::select! {
                accepted = connection.accept() => {
                    let Some(Ok((request, responder))) = accepted else { return };
                    calls.spawn(self.clone().react(request, responder));
                }
                Some(Ok(unanswered)) = calls.join_next() => {
                    if unanswered.is_some() {
                        return;
                    }
                }
            }
        }
    }

    /// Handles one call. Returns its responder if the connection must be closed, because dropping the responder would reset the call first.
    async fn react(
        self,
        mut request: Request<RecvStream>,
        mut responder: SendResponse<Bytes>,
    ) -> Option<SendResponse<Bytes>> {
        let mut body = Vec::new();
        while let Some(piece) = request.body_mut().data().await {
            body.extend(piece.unwrap());
        }
        let reaction = {
            let mut state = self.state.lock().unwrap();
            if request.uri().path().starts_with("/grpc.health") {
                state.on_health_check.clone()
            } else {
                state.requests.push(Bytes::from(body).slice(PREFIX..));
                state.on_request.clone()
            }
        };
        match reaction {
            Reaction::Reply(message) => send_reply(responder, &message),
            Reaction::Fail(code) => send_status(responder, Status::new(code, "as planned")),
            Reaction::Unreached => send_status(responder, unreached("the node is dead")),
            Reaction::Reset(reason) => responder.send_reset(reason),
            Reaction::Disconnect => return Some(responder),
            Reaction::Hang => pending().await,
        }
        None
    }
}

fn send_reply(mut responder: SendResponse<Bytes>, message: &[u8]) {
    let mut stream = responder.send_response(Response::new(()), false).unwrap();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let framed = [&[0], &length[..], message].concat();
    stream.send_data(framed.into(), false).unwrap();
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", 0.into());
    stream.send_trailers(trailers).unwrap();
}

fn send_status(mut responder: SendResponse<Bytes>, status: Status) {
    responder.send_response(status.into_http(), true).unwrap();
}

/// An empty message is a valid reply of every method.
pub(crate) const SUCCEED: Reaction = Reaction::Reply(Vec::new());
/// The encoded replies to a health check.
const SERVING: [u8; 2] = [8, 1];
pub(crate) const NOT_SERVING: [u8; 2] = [8, 2];
