//! Forwards TCP connections, for stores that do not speak gRPC.
//!
//! The rules act on a connection's whole life, through the network's model of TCP: [`path`] says when its opening, its bytes and its end
//! reach the other side, and [`flow`] moves them between the sockets.
//!
//! Departs from a network: the caller's `connect` returns at once, and each end's own kernel gets acknowledgements and answers to its
//! keep-alives from the proxy's. From the return of `connect` on, the programs see what they would see on a network.

mod flow;
mod pacer;
mod path;

use super::link::Link;
use super::tap::SharedTap;
use crate::timer;
use flow::{Flow, Pause, SharedState};
use std::io;
use std::sync::Arc;
use tidemark_core::event::Direction;
use tokio::net::TcpStream;

/// Connects to the link's receiver, and forwards both directions of a caller's connection until they have ended.
pub(super) async fn forward(link: Arc<Link>, mut caller: TcpStream) -> io::Result<()> {
    let tap = link.tap().cloned();
    let tap = SharedTap::new(tap.and_then(|tap| tap.on_connection(link.to, &link.service)));
    let shared = SharedState::new(&link, tap);
    let mut requests = Flow::of_requests(&shared);
    let mut receiver = None;
    let [closed, closed_back] = [Direction::Request, Direction::Response].map(|direction| {
        link.injector
            .closed(link.lane(&link.method(&link.service), direction))
    });
    let ending = tokio::select! {
        biased;
        ending = connect_and_forward(&shared, &mut requests, &mut caller, &mut receiver) => ending,
        () = closed => Pause::Reset,
        () = closed_back => Pause::Reset,
    };
    if ending == Pause::Closed {
        return Ok(());
    }
    if ending == Pause::Refused && !requests.has_read() {
        shared.tap.record_refused_request(&mut caller).await;
    }
    for socket in receiver.iter().chain([&caller]) {
        // With a linger time of zero, closing a socket resets it. macOS refuses the option on a socket that was reset already.
        let _ = socket.set_zero_linger();
    }
    Err(io::ErrorKind::ConnectionReset.into())
}

/// Waits until the opening has crossed the network, connects to the receiver, and forwards until the connection ends.
async fn connect_and_forward<'a>(
    shared: &'a SharedState<'a>,
    requests: &mut Flow<'a>,
    caller: &mut TcpStream,
    receiver: &mut Option<TcpStream>,
) -> Pause {
    let (mut from_caller, to_caller) = caller.split();
    let handshake = match requests.run(&mut from_caller, None).await {
        Pause::Opened(handshake) => handshake,
        ending => return ending,
    };
    let link = shared.link;
    let connected = TcpStream::connect(&*link.target()).await;
    let Ok(connected) = connected.and_then(|socket| socket.set_nodelay(true).map(|()| socket))
    else {
        link.injector.delay(timer::now(), handshake.way_back).await;
        return Pause::Refused;
    };
    let (mut from_receiver, to_receiver) = receiver.insert(connected).split();
    let mut responses = Flow::of_responses(shared, handshake);
    tokio::select! {
        ending = requests.run(&mut from_caller, Some(to_receiver.as_ref())) => ending,
        ending = responses.run(&mut from_receiver, Some(to_caller.as_ref())) => ending,
    }
}
