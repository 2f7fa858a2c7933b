//! Accepts the connections of one link, and hands their traffic to the code for gRPC calls or for TCP bytes.

use super::call::{self, ClientConnection};
use super::crossing::{CALLER, Crossing};
use super::gate::Gate;
use super::link::Link;
use super::tcp;
use super::upstream::{CONNECTION_WINDOW, HEADER_BYTES, Upstream};
use h2::Reason;
use h2::server::Builder;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tidemark_core::http2::STREAM_WINDOW;
use tidemark_core::socket::Socket;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// A connection that a listener accepted, with the address of its other end.
pub(super) type AcceptResult = io::Result<(TcpStream, SocketAddr)>;

/// Serves the connections of `link` that arrive at `listener`. Never ends.
pub(super) async fn serve(link: Arc<Link>, listener: TcpListener) {
    serve_from(link, move |context| listener.poll_accept(context)).await;
}

/// Serves the connections of `link` that `accept` yields. Never ends.
pub(super) async fn serve_from(
    link: Arc<Link>,
    mut accept: impl FnMut(&mut Context<'_>) -> Poll<AcceptResult>,
) {
    let mut connections = JoinSet::new();
    let mut modelled = pin!(link.nodes.drive(|| link.target(), !link.is_standalone));
    loop {
        tokio::select! {
            accepted = poll_fn(&mut accept) => match accepted {
                Ok(_) if link.tcp && connections.len() >= link.injector.limits.tcp_connections => {
                    tracing::warn!("link {} -> {} has too many connections", link.from, link.to);
                }
                Ok((stream, _)) => drop(connections.spawn(serve_connection(link.clone(), stream))),
                Err(error) => {
                    tracing::warn!(%error, "link {} -> {} accepts no connections", link.from, link.to);
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
            },
            Some(_) = connections.join_next() => {}
            () = &mut modelled => {}
        }
    }
}

/// Forwards the traffic of one accepted connection until it ends.
async fn serve_connection(link: Arc<Link>, stream: TcpStream) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "a connection could not disable Nagle's algorithm");
    }
    let ended = if link.tcp {
        tcp::forward(link, stream).await.map_err(Box::from)
    } else {
        let served = serve_grpc(link, stream).await;
        served.map_err(Box::<dyn std::error::Error + Send + Sync>::from)
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a connection broke");
    }
}

/// Serves a connection of a gRPC link until it ends.
async fn serve_grpc(link: Arc<Link>, stream: TcpStream) -> Result<(), h2::Error> {
    let crossing = Crossing::open(&link);
    let connection = link.injector.connections.open();
    let socket = Socket::new(stream, Arc::clone(&connection));
    let mut gate = Gate::new(socket, crossing.clone(), CALLER);
    let caller = Arc::new(ClientConnection {
        connection,
        upstream: Upstream::new(link.clone(), crossing.clone()),
        crossing: crossing.clone(),
        link,
    });
    let served = serve_calls(caller, &mut gate).await;
    // The socket must not go on waiting for a receiver that has not greeted yet.
    crossing.on_hang_up(None);
    gate.close().await;
    served
}

/// Handles the calls of a connection, each in a task of its own.
async fn serve_calls(
    caller: Arc<ClientConnection>,
    gate: &mut Gate<Socket>,
) -> Result<(), h2::Error> {
    let limits = caller.link.injector.limits.connections;
    let mut connection = Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_header_list_size(HEADER_BYTES)
        .max_concurrent_streams(limits.calls())
        // Frames that still arrive for a refused call must be recognized, or they count as protocol errors of the client.
        .max_concurrent_reset_streams(limits.calls() as usize)
        .max_pending_accept_reset_streams(limits.cancelled as usize)
        .max_local_error_reset_streams(Some(limits.cancelled as usize))
        .handshake(gate)
        .await?;
    let mut next_call = |context: &mut Context<'_>| {
        let accepted = connection.poll_accept(context);
        if accepted.is_pending() && caller.crossing.is_orphaned() && !connection.has_streams() {
            connection.abrupt_shutdown(Reason::NO_ERROR);
            return connection.poll_accept(context);
        }
        accepted
    };
    let mut connecting = pin!(caller.upstream.connect());
    let mut must_connect = caller.link.is_standalone;
    loop {
        tokio::select! {
            biased;
            accepted = poll_fn(&mut next_call) => {
                let Some(accepted) = accepted else { return Ok(()) };
                let (request, responder) = accepted?;
                // Without the box, the runtime would copy the future's kilobytes seven more times.
                tokio::spawn(Box::pin(call::answer(caller.clone(), request.into(), responder)));
            }
            () = &mut connecting, if must_connect => must_connect = false,
        }
    }
}

/// How long a link waits after it has failed to accept a connection.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);
