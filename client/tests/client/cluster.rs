//! Local clusters start, stop and refuse wrong settings.

use std::time::Duration;
use tidemark_client::{
    Client, ClientOptions, ClusterError, Error, LocalCluster, Value, WriteError,
};
use tidemark_core::wire::GetRequest;
use tidemark_core::wire::kv_client::KvClient;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// If this fails, the client stops with its node, or an election loses an acknowledged record or appends a record twice.
#[tokio::test]
async fn records_are_appended_once_while_the_leader_crashes() {
    let settings =
        "replication = { kind = 'raft', n = 3, collections = [{ prefix = 'log/', kind = 'log' }] }";
    let mut cluster = LocalCluster::with_settings(3, settings).await.unwrap();
    let leader = leader_index(&cluster).await;
    let mut addresses = cluster.addresses().to_vec();
    addresses.swap(0, leader);
    let mut client = Client::connect(addresses).await.unwrap();

    let mut acknowledged = Vec::new();
    for record in 0..20 {
        if record == 5 {
            cluster.stop_node(leader);
        }
        match client.put_blind("log/orders", [record]).await {
            Ok(_) => acknowledged.push(record),
            Err(error) => assert!(matches!(error, WriteError::Unknown(_)), "{error}"),
        }
    }
    assert!(acknowledged.len() > 5, "{acknowledged:?}");

    let read = client.get("log/orders").await.unwrap();
    let Value::List(records) = &read.versions[0].value else {
        panic!("{read:?}");
    };
    let stored = records.concat();
    for record in 0..20 {
        let copies = stored.iter().filter(|other| **other == record).count();
        let required = usize::from(acknowledged.contains(&record));
        assert!((required..=1).contains(&copies), "{record}: {stored:?}");
    }
}

/// If this fails, a stopped node still serves, or a write that reached no node is reported as unknown.
#[tokio::test]
async fn nothing_is_written_if_all_nodes_are_stopped() {
    let mut cluster = LocalCluster::with_quorums(2).await.unwrap();
    let mut options = ClientOptions::default();
    options.retry_for = Duration::ZERO;
    options.check_after_idle = Duration::ZERO;
    let mut client = Client::connect_with(cluster.addresses(), options.clone())
        .await
        .unwrap();
    for index in [0, 1, 1] {
        cluster.stop_node(index);
    }
    let put = client.put_blind("key", "value").await;
    let Err(WriteError::NotWritten(Error::Unavailable(errors))) = put else {
        panic!("{put:?}");
    };
    assert_eq!(errors.len(), 2);
    let connected = Client::connect_with(cluster.addresses(), options).await;
    assert!(matches!(connected, Err(Error::Unavailable(_))));
}

/// If this fails, nodes outlive their cluster.
#[tokio::test]
async fn dropping_a_cluster_closes_its_connections() {
    let cluster = LocalCluster::with_quorums(1).await.unwrap();
    let mut stream = TcpStream::connect(cluster.addresses()[0]).await.unwrap();
    drop(cluster);
    let closed = timeout(Duration::from_secs(20), stream.read_to_end(&mut Vec::new())).await;
    assert!(closed.is_ok());
}

/// If this fails, a test runs on another store than its author asked for, or waits for a cluster that cannot start.
#[tokio::test]
async fn wrong_settings_are_explained() {
    for (node_count, settings, expected) in [
        (0, "", "choose 1 to 32"),
        (33, "", "choose 1 to 32"),
        (1, "replication = {", "line 1"),
        (1, "replication = 3", "replication"),
        (1, "storage.kind = 'lsm'", "no setting \"storage\""),
        (1, "replication.kind = 'paxos'", "raft"),
        (1, "replication.n = 3", "replication.n is 3"),
        (3, "replication.n = { east = 2 }", "no sites"),
        (3, "replication.r = 4", "r is 4"),
        (1, "replication.coordinator = 'gateway'", "no gateways"),
        (1, "replication.qourum = 1", "qourum"),
        (1, "limits.valeu_bytes = 1", "valeu_bytes"),
    ] {
        let started = LocalCluster::with_settings(node_count, settings).await;
        let Err(ClusterError::Settings(reason)) = started else {
            panic!("{settings}: {started:?}");
        };
        assert!(reason.contains(expected), "{settings}: {reason}");
    }
}

/// The leader is the node that coordinates a linearizable read.
async fn leader_index(cluster: &LocalCluster) -> usize {
    let mut grpc = KvClient::connect(format!("http://{}", cluster.addresses()[0]))
        .await
        .unwrap();
    let request = GetRequest {
        key: "key".to_owned(),
        ..GetRequest::default()
    };
    let leader = grpc.get(request).await.unwrap().into_inner().coordinator;
    ["n1", "n2", "n3"]
        .iter()
        .position(|name| *name == leader)
        .unwrap()
}
