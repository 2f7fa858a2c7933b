//! The least that a quorum store needs, on turmoil. It has no clocks, timeouts, history or figures.
//!
//! `plan.toml` gives the simulator the same work, and the job `run/lean` of `../wide` compares the two.

use std::cell::Cell;
use std::collections::HashMap;
use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;
use tokio::time::{Instant, interval};
use turmoil::net::UdpSocket;

/// What the clients have completed.
#[derive(Default)]
struct Tally {
    operations: Cell<u32>,
    latency: Cell<Duration>,
}

fn main() -> turmoil::Result {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [load_s, tick_ms] = &arguments[..] else {
        return Err("give the seconds of load, and the milliseconds of a tick".into());
    };
    let load = Duration::from_secs(load_s.parse()?);
    let mut sim = turmoil::Builder::new()
        .simulation_duration(load * 2)
        .tick_duration(Duration::from_millis(tick_ms.parse()?))
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .rng_seed(1)
        .build();
    for node in 0..NODES {
        sim.host(name(node), move || serve(node));
    }
    let tally = Rc::new(Tally::default());
    let shared = Rc::clone(&tally);
    // All clients share a host, because turmoil steps every host at every tick.
    sim.client("clients", async move {
        let start = |client| spawn_local(call(client, load, Rc::clone(&shared)));
        for client in (0..CLIENTS).map(start).collect::<Vec<_>>() {
            client.await??;
        }
        Ok(())
    });
    sim.run()?;
    let operations = tally.operations.get();
    let mean = tally.latency.get() / operations.max(1);
    println!("{operations} operations, with a mean latency of {mean:?}");
    Ok(())
}

/// Runs one node, which coordinates requests with R = W = 1 and is a replica too. Like Tidemark's nodes, it sends no message to itself.
async fn serve(own_index: usize) -> turmoil::Result {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let nodes: Vec<_> = (0..NODES).map(|node| turmoil::lookup(name(node))).collect();
    let mut store = [[0; VALUE_BYTES]; KEYS];
    let mut pending = HashMap::new();
    let mut message = [0; VALUE + VALUE_BYTES];
    loop {
        let (_, from) = socket.recv_from(&mut message).await?;
        let id: [u8; VALUE - CLIENT] = message[CLIENT..VALUE].try_into()?;
        if message[KIND] == REQUEST {
            pending.insert(id, from);
            message[KIND] = TO_REPLICA;
            let key = usize::from(message[KEY]);
            let replicas = (key..key + N).map(|place| place % NODES);
            for replica in replicas.clone().filter(|replica| *replica != own_index) {
                socket.send_to(&message, (nodes[replica], PORT)).await?;
            }
            if !replicas.into_iter().any(|replica| replica == own_index) {
                continue;
            }
            apply(&mut store, &mut message);
        }
        if message[KIND] == TO_REPLICA {
            apply(&mut store, &mut message);
            socket.send_to(&message, from).await?;
        } else if let Some(client) = pending.remove(&id) {
            socket.send_to(&message, client).await?;
        }
    }
}

/// Applies a request to the store, and turns the message into the replica's reply. The greatest value wins, so a request whose value is all
/// zeros is a read.
fn apply(store: &mut [[u8; VALUE_BYTES]], message: &mut [u8]) {
    let stored = &mut store[usize::from(message[KEY])];
    if message[VALUE..] > stored[..] {
        stored.copy_from_slice(&message[VALUE..]);
    }
    message[VALUE..].copy_from_slice(stored);
    message[KIND] = REPLY;
}

/// Runs one client for the time `load`. It reads and writes in turn, at equal intervals, and always asks the same node.
async fn call(client: u8, load: Duration, tally: Rc<Tally>) -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    let node = turmoil::lookup(name(usize::from(client) % NODES));
    let mut arrivals = interval(PERIOD);
    let end = Instant::now() + load;
    for turn in 0_u32.. {
        arrivals.tick().await;
        let start = Instant::now();
        if start >= end {
            break;
        }
        let mut message = [0; VALUE + VALUE_BYTES];
        message[KIND] = REQUEST;
        message[KEY] = (turn as usize / 2 % KEYS) as u8;
        message[CLIENT] = client;
        message[TURN..VALUE].copy_from_slice(&turn.to_be_bytes());
        if turn % 2 == 1 {
            message.copy_within(TURN..VALUE, VALUE);
        }
        socket.send_to(&message, (node, PORT)).await?;
        socket.recv_from(&mut message).await?;
        tally.operations.update(|count| count + 1);
        tally.latency.update(|sum| sum + start.elapsed());
    }
    Ok(())
}

fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

const NODES: usize = 5;
const N: usize = 3;
const CLIENTS: u8 = 15;
const KEYS: usize = 100;
const VALUE_BYTES: usize = 100;
/// The time between two operations of a client.
const PERIOD: Duration = Duration::from_millis(20);
/// The latency of every message. turmoil delivers only at ticks, so a tick that does not divide this latency makes messages late.
const LATENCY: Duration = Duration::from_millis(4);
const PORT: u16 = 1;

// Where the fields of a message begin.
const KIND: usize = 0;
const KEY: usize = 1;
const CLIENT: usize = 2;
const TURN: usize = 3;
const VALUE: usize = 7;

// The kinds of message.
const REQUEST: u8 = 0;
const TO_REPLICA: u8 = 1;
const REPLY: u8 = 2;
