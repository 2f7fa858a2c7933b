//! One directed link: a listener for its sender, the address of its receiver, and its message counts.

use super::call::ClientConnection;
use super::injector::{FaultInjector, Lane};
use super::upstream::Upstream;
use super::{call, tcp};
use h2::server::Builder;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tidemark_core::event::Direction;
use tidemark_core::http2::{CONNECTION_WINDOW, HEADER_BYTES, STREAM_WINDOW};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::message::Method;
use tidemark_core::socket::Socket;
use tidemark_core::tap::ClientTap;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

pub(super) type AcceptResult = io::Result<(TcpStream, SocketAddr)>;

pub(super) struct Link {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) judge: Arc<FaultInjector>,
    /// The receiver, as `host:port`.
    target: Mutex<Arc<str>>,
    /// Whether streamed messages may overtake each other.
    pub(super) datagram: AtomicBool,
    /// Whether it carries the bytes of any TCP connection, rather than gRPC messages.
    pub(super) tcp: bool,
    /// The method name that rules and the journal use for the link's raw TCP bytes.
    pub(super) service: String,
    /// Bytes that streams may still hold back.
    pub(super) room: Arc<Semaphore>,
    methods: Mutex<BTreeMap<String, Arc<MessageCounter>>>,
}

impl Link {
    pub(super) fn new(
        (from, to): (NodeId, NodeId),
        target: String,
        tcp: bool,
        judge: Arc<FaultInjector>,
    ) -> Self {
        Self {
            from,
            to,
            target: Mutex::new(target.into()),
            tcp,
            service: TCP.to_owned(),
            datagram: AtomicBool::new(false),
            room: Arc::new(Semaphore::new(judge.limits.held_bytes)),
            methods: Mutex::default(),
            judge,
        }
    }

    /// Sets the name of the service that the link leads to, unless the name is empty.
    pub(super) fn leading_to(mut self, service: &str) -> Self {
        if !service.is_empty() {
            service.clone_into(&mut self.service);
        }
        self
    }

    /// What records the calls on this link, if anything does.
    pub(super) fn tap(&self) -> Option<&Arc<dyn ClientTap>> {
        let is_of_client = self.from.role() == Role::Client;
        self.judge.tap.as_ref().filter(|_| is_of_client)
    }

    pub(super) fn target(&self) -> Arc<str> {
        let target = self.target.lock();
        target.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Sends new calls and connections to `target`. Open ones stay where they are.
    pub(super) fn redirect(&self, target: &str) {
        let mut old = self.target.lock().unwrap_or_else(PoisonError::into_inner);
        *old = target.into();
    }

    /// Returns the message counts of a method. Methods beyond the limit share theirs.
    pub(super) fn method(&self, name: &str) -> Arc<MessageCounter> {
        let mut methods = self.methods.lock().unwrap_or_else(PoisonError::into_inner);
        let full = methods.len() >= self.judge.limits.methods;
        let name = if full && !methods.contains_key(name) {
            OTHER
        } else {
            name
        };
        if let Some(counted) = methods.get(name) {
            return counted.clone();
        }
        let shared: Arc<str> = name.into();
        let lane = |direction| Lane::new(self.from, self.to, shared.clone(), direction);
        let counted = Arc::new(MessageCounter {
            lanes: [Direction::Request, Direction::Response]
                .map(lane)
                .map(Mutex::new),
            name: shared,
            requests: AtomicU64::new(0),
            responses: AtomicU64::new(0),
            messages: Default::default(),
            streams: Default::default(),
        });
        methods.insert(name.to_owned(), counted.clone());
        counted
    }

    pub(super) fn lane(&self, method: &MessageCounter, direction: Direction) -> Lane {
        Lane::new(self.from, self.to, method.name.clone(), direction)
    }

    pub(super) async fn serve(self: Arc<Self>, listener: TcpListener) {
        self.serve_from(move |context| listener.poll_accept(context))
            .await;
    }

    /// Serves the connections that `accept` yields. Never ends.
    pub(super) async fn serve_from(
        self: Arc<Self>,
        mut accept: impl FnMut(&mut Context<'_>) -> Poll<AcceptResult>,
    ) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = poll_fn(&mut accept) => match accepted {
                    Ok(_) if self.tcp && connections.len() >= self.judge.limits.tcp_connections => {
                        tracing::warn!("link {} -> {} has too many connections", self.from, self.to);
                    }
                    Ok((stream, _)) => drop(connections.spawn(self.clone().converse(stream))),
                    Err(error) => {
                        tracing::warn!(%error, "link {} -> {} accepts no connections", self.from, self.to);
                        tokio::time::sleep(RETRY).await;
                    }
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn converse(self: Arc<Self>, stream: TcpStream) {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "a connection could not disable Nagle's algorithm");
        }
        let ended = if self.tcp {
            tcp::forward(self, stream).await.map_err(Box::from)
        } else {
            let answered = self.answer(stream).await;
            answered.map_err(Box::<dyn std::error::Error + Send + Sync>::from)
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a connection broke");
        }
    }

    /// Handles the calls of a connection, each in a task that ends with the connection at the latest.
    async fn answer(self: Arc<Self>, stream: TcpStream) -> Result<(), h2::Error> {
        let limits = self.judge.limits.connections;
        let caller = Arc::new(ClientConnection {
            connection: self.judge.connections.open(),
            upstream: Upstream::new(self.clone()),
            link: self.clone(),
        });
        // The windows limit only bodies that pass untouched, because messages are read at once.
        let mut connection = Builder::new()
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_header_list_size(HEADER_BYTES)
            .max_concurrent_streams(limits.calls())
            // What arrives for a refused call must be recognized, or it counts as an error of the client.
            .max_concurrent_reset_streams(limits.calls() as usize)
            .max_pending_accept_reset_streams(limits.cancelled as usize)
            .max_local_error_reset_streams(Some(limits.cancelled as usize))
            .handshake(Socket::new(stream, Arc::clone(&caller.connection)))
            .await?;
        while let Some(accepted) = connection.accept().await {
            let (request, answer) = accepted?;
            tokio::spawn(call::answer(caller.clone(), request.into(), answer));
        }
        Ok(())
    }
}

/// Counts the messages of a method that arrive without a number.
pub(super) struct MessageCounter {
    pub(super) name: Arc<str>,
    /// The lanes that unary calls share, so that each need not look them up.
    lanes: [Mutex<Lane>; 2],
    requests: AtomicU64,
    responses: AtomicU64,
    /// On a TCP link: the messages in each direction, without retransmissions.
    messages: [AtomicU64; 2],
    /// Whether a call has had several requests, and whether one has had several responses.
    streams: [AtomicBool; 2],
}

impl MessageCounter {
    pub(super) fn lane(&self, direction: Direction) -> MutexGuard<'_, Lane> {
        let lane = self.lanes[direction as usize].lock();
        lane.unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn reads(&self) -> bool {
        [Method::Get, Method::Scan]
            .map(Method::name)
            .contains(&&*self.name)
    }

    /// Returns `true` if a call has had several messages in this direction.
    pub(super) fn has_streamed(&self, direction: Direction) -> bool {
        self.streams[direction as usize].load(Ordering::Relaxed)
    }

    /// Notes that a call has several messages in this direction.
    pub(super) fn note_stream(&self, direction: Direction) {
        self.streams[direction as usize].store(true, Ordering::Relaxed);
    }

    /// The next number in this direction, from 1.
    pub(super) fn next(&self, direction: Direction) -> u64 {
        let count = match direction {
            Direction::Request => &self.requests,
            Direction::Response => &self.responses,
        };
        count.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Like [`next`](Self::next), but for a count that leaves out the retransmissions of a TCP link.
    pub(super) fn next_message(&self, direction: Direction) -> u64 {
        self.messages[direction as usize].fetch_add(1, Ordering::Relaxed) + 1
    }
}

const RETRY: Duration = Duration::from_millis(50);
const TCP: &str = "tcp";
const OTHER: &str = "/other";
