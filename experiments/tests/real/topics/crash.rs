//! Appends to one topic on five real nodes of `systems/rasputin`, kills their leader meanwhile, and checks what subscribers get.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tidemark::live::interactive::feed::Subscriber;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::wire::kv_client::KvClient;
use tidemark_core::wire::{PutReply, PutRequest, SubscribeRequest};
use tidemark_store_interface::system::{feed, kv};
use tidemark_test_support::released::{Node, TestFolder};
use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tonic::transport::Channel;

/// Runs ten rounds of appends. `settings` are further arguments for the nodes. Panics if a subscriber misses or repeats a record.
pub(crate) fn append_through_a_crash(folder: &TestFolder, appends_per_round: u64, settings: &str) {
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    runtime.block_on(async {
        let mut cluster = Cluster::start(folder, settings);
        let first_reply = append(cluster.clients.clone(), 0)
            .await
            .expect("the cluster elects a leader");

        // The subscriber begins at the leader, so the crash also breaks its stream.
        let subscription = tokio::spawn(follow(cluster.subscriber(leader_in(&first_reply))));
        let mut offsets = BTreeMap::new();
        for round in 1..=ROUNDS {
            if round == RESTART_ROUND {
                cluster.start_missing_nodes();
            }
            let numbers = round * appends_per_round..(round + 1) * appends_per_round;
            let kill_at = (round == CRASH_ROUND).then(|| numbers.start.midpoint(numbers.end));
            cluster.run_round(numbers, kill_at, &mut offsets).await;
        }
        append(cluster.clients.clone(), LAST_NUMBER)
            .await
            .expect("the last record is appended");

        let received = subscription.await.expect("the subscriber reaches the end");
        assert_eq!(
            BTreeSet::from_iter(&received).len(),
            received.len(),
            "a record came twice"
        );
        for (number, offset) in offsets {
            assert_eq!(
                received[offset as usize], number,
                "the record at offset {offset}"
            );
        }
        let received_later = follow(cluster.subscriber(NodeId::node(1))).await;
        assert!(
            received_later == received,
            "two subscribers got different records"
        );
    });
}

struct Cluster<'a> {
    folder: &'a TestFolder,
    settings: &'a str,
    addresses: BTreeMap<NodeId, String>,
    clients: Vec<KvClient<Channel>>,
    running: BTreeMap<NodeId, Node<'a>>,
    /// Bound but not listening, so that nothing else takes the port of a node that is down.
    _reserved_ports: Vec<TcpSocket>,
}

impl<'a> Cluster<'a> {
    fn start(folder: &'a TestFolder, settings: &'a str) -> Self {
        let mut addresses = BTreeMap::new();
        let mut reserved_ports = Vec::new();
        for number in 1..=NODES {
            let socket = TcpSocket::new_v4().expect("a socket opens");
            socket.set_reuseaddr(true).expect("a port can be shared");
            socket
                .bind(([127, 0, 0, 1], 0).into())
                .expect("a port is free");
            addresses.insert(
                NodeId::node(number),
                socket.local_addr().expect("it is bound").to_string(),
            );
            reserved_ports.push(socket);
        }
        let mut cluster = Self {
            folder,
            settings,
            clients: addresses
                .values()
                .map(|address| kv(address).expect("the address is valid"))
                .collect(),
            addresses,
            running: BTreeMap::new(),
            _reserved_ports: reserved_ports,
        };
        cluster.start_missing_nodes();
        cluster
    }

    fn start_missing_nodes(&mut self) {
        for (id, address) in &self.addresses {
            let peers = self.addresses.iter().filter(|(peer, _)| *peer != id);
            let peers =
                String::from_iter(peers.map(|(peer, address)| format!(" --peer {peer}={address}")));
            let arguments = format!(
                "--plan systems/rasputin --id {id} --data {id} --listen {address} {peers} {}",
                self.settings
            );
            self.running
                .entry(*id)
                .or_insert_with(|| Node::start(self.folder, &arguments));
        }
    }

    /// Appends the records with these numbers, and notes the offsets of the acknowledged ones. The leader that first acknowledges a number
    /// from `kill_at` on is killed, while other appends are in flight.
    async fn run_round(
        &mut self,
        mut numbers: Range<u64>,
        mut kill_at: Option<u64>,
        offsets: &mut BTreeMap<u64, u64>,
    ) {
        let acknowledged_before = offsets.len();
        let mut in_flight = JoinSet::new();
        loop {
            for number in numbers.by_ref().take(WRITERS - in_flight.len()) {
                let clients = self.clients.clone();
                in_flight.spawn(async move { (number, append(clients, number).await) });
            }
            let Some(finished) = in_flight.join_next().await else {
                break;
            };
            if let (number, Some(reply)) = finished.expect("an append does not panic") {
                offsets.insert(number, reply.offset.expect("an append has an offset"));
                if kill_at.take_if(|first| *first <= number).is_some() {
                    self.running.remove(&leader_in(&reply));
                }
            }
        }
        assert_eq!(kill_at, None, "no leader was killed");
        assert!(
            offsets.len() > acknowledged_before,
            "no append was acknowledged"
        );
    }

    /// A subscriber that begins with the first record, at this node.
    fn subscriber(&self, node: NodeId) -> Subscriber {
        let addresses = [&self.addresses[&node]]
            .into_iter()
            .chain(self.addresses.values());
        let nodes = addresses.map(|address| feed(address).expect("the address is valid"));
        Subscriber::new(
            nodes.collect(),
            SubscribeRequest {
                prefix: KEY.to_owned(),
                from: "offset:0".to_owned(),
            },
        )
    }
}

/// Appends the record with this number, trying the nodes in turn. All attempts have the same operation ID, so at most one takes effect.
async fn append(mut clients: Vec<KvClient<Channel>>, number: u64) -> Option<PutReply> {
    let put = PutRequest {
        key: KEY.to_owned(),
        value: format!("{number:0RECORD_BYTES$}").into(),
        operation: OperationId::new(NodeId::client(1), number + 1).bits(),
        may_repeat: true,
        ..PutRequest::default()
    };
    for attempt in 0..MAX_ATTEMPTS {
        let place = (number as usize + attempt) % clients.len();
        if let Ok(reply) = clients[place].put(put.clone()).await {
            return Some(reply.into_inner());
        }
    }
    None
}

/// Returns the numbers of all records, in the order in which they arrive.
async fn follow(mut subscriber: Subscriber) -> Vec<u64> {
    let mut numbers = Vec::new();
    loop {
        for change in subscriber
            .next()
            .await
            .expect("the subscription goes on")
            .changes
        {
            assert_eq!(
                change.offset,
                Some(numbers.len() as u64),
                "offsets have no gaps"
            );
            match String::from_utf8_lossy(change.value())
                .parse()
                .expect("a record is a number")
            {
                LAST_NUMBER => return numbers,
                number => numbers.push(number),
            }
        }
    }
}

fn leader_in(reply: &PutReply) -> NodeId {
    reply
        .coordinator
        .parse()
        .expect("the reply names its leader")
}

const KEY: &str = "topic/events";
const RECORD_BYTES: usize = 1_000;
const NODES: u16 = 5;
/// How many appends are in flight at a time.
const WRITERS: usize = 32;
const MAX_ATTEMPTS: usize = 30;
const ROUNDS: u64 = 10;
const CRASH_ROUND: u64 = 4;
/// By then, the log has been compacted beyond what the killed node has, so that node needs a snapshot.
const RESTART_ROUND: u64 = 7;
/// The number of the record that tells subscribers to stop.
const LAST_NUMBER: u64 = 1 << 40;
