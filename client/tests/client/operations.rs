//! What the client's operations return, on quorums and on logs.

use crate::mock::{MockNode, Reaction};
use prost::Message as _;
use tidemark_client::{Bytes, Client, Error, LocalCluster, Value, ValueError, WriteError};
use tidemark_core::wire::kv_client::KvClient;
use tidemark_core::wire::update::Kind;
use tidemark_core::wire::{Elements, GetReply, MapField, Update, UpdateRequest, Version};
use tokio::task::JoinSet;

/// If this fails, a put does not tell its offset, or a read of a topic skips a removed record.
#[tokio::test]
async fn a_topic_is_read_from_the_offset_of_a_put() {
    let settings = "replication = { kind = 'raft', n = 3, timeout = '3s', collections = [{ prefix = '', kind = 'topic', retention.records = 2 }] }";
    let cluster = LocalCluster::with_settings(3, settings).await.unwrap();
    let mut client = Client::connect(cluster.addresses()).await.unwrap();
    for (offset, value) in (0..).zip(["a", "b", "c"]) {
        assert_eq!(
            client.put_blind("key", value).await.unwrap().offset,
            Some(offset)
        );
    }
    let page = client.read_topic("key", Some(2)).await.unwrap();
    assert_eq!(page.available, 1..3);
    assert_eq!(
        Vec::from_iter(page.records.into_iter().map(|record| record.value)),
        ["c"]
    );
    let removed = client.read_topic("key", Some(0)).await;
    assert!(matches!(removed, Err(Error::Refused(_))), "{removed:?}");
}

/// If this fails, an operation does not work with some way of replicating.
#[tokio::test]
async fn every_operation_works_on_every_store() {
    for settings in [
        "",
        "versioning.kind = 'last-write'",
        "replication = { r = 1, w = 1, session = 'ask' }",
        "replication = { kind = 'harpoon', n = 3, partitions = 4, timeout = '3s' }",
        "replication = { kind = 'raft', n = 3, reads = 'any', session = 'wait', timeout = '3s' }",
    ] {
        println!("settings: {settings}");
        let cluster = LocalCluster::with_settings(4, settings).await.unwrap();
        let mut client = Client::connect(cluster.addresses()).await.unwrap();
        assert_eq!(value(&mut client).await, None);
        let first = client.put_blind("key", "first").await.unwrap();
        let second = client.put("key", "", &first.context).await.unwrap();
        assert_eq!(value(&mut client).await.unwrap(), "");
        client.delete("key", &second.context).await.unwrap();
        assert_eq!(value(&mut client).await, None);

        let created = client.compare_and_set("key", None, "a").await.unwrap();
        assert!(created.applied && created.previous.is_empty());
        for wrong in [None, Some(&b"b"[..])] {
            let missed = client.compare_and_set("key", wrong, "c").await.unwrap();
            assert!(!missed.applied && missed.previous == ["a"], "{missed:?}");
        }
        let swapped = client.compare_and_set("key", Some(b"a"), "b").await;
        assert!(swapped.unwrap().applied);
        assert_eq!(value(&mut client).await.unwrap(), "b");
        assert_eq!(client.take("key").await.unwrap(), ["b"]);
        assert!(client.take("key").await.unwrap().is_empty());
        client.put_blind("key", "c").await.unwrap();
        client.delete_blind("key").await.unwrap();
        assert_eq!(value(&mut client).await, None);
    }
}

/// If this fails, the client picks one sibling silently, or a delete removes a version that its context does not cover.
#[tokio::test]
async fn siblings_are_never_hidden() {
    let cluster = LocalCluster::with_quorums(1).await.unwrap();
    let mut client = Client::connect(cluster.addresses()).await.unwrap();
    let absent = client.get("key").await.unwrap();
    let first = client.put_blind("key", "a").await.unwrap();
    client.put_blind("key", "b").await.unwrap();
    client.delete("key", &absent.context).await.unwrap();
    let siblings = ValueError::Siblings(vec!["a".into(), "b".into()]);
    assert_eq!(client.get("key").await.unwrap().value(), Err(siblings));
    client.delete("key", &first.context).await.unwrap();
    assert_eq!(value(&mut client).await.unwrap(), "b");
}

/// If this fails, compare-and-set on a log has two winners, or clones cannot work in tasks of their own.
#[tokio::test]
async fn one_compare_and_set_wins_on_a_log() {
    let cluster = LocalCluster::with_log(1).await.unwrap();
    let client = Client::connect(cluster.addresses()).await.unwrap();
    let mut contenders = JoinSet::new();
    for number in 0..8 {
        let mut client = client.clone();
        contenders
            .spawn(async move { client.compare_and_set("key", None, [number]).await.unwrap() });
    }
    let answers = contenders.join_all().await;
    assert_eq!(answers.iter().filter(|answer| answer.applied).count(), 1);
}

/// If this fails, a program gets the store's internal encoding of a value in place of the value.
#[tokio::test]
async fn typed_and_expiring_values_are_decoded() {
    let cluster = LocalCluster::with_quorums(1).await.unwrap();
    let mut client = Client::connect(cluster.addresses()).await.unwrap();
    let mut grpc = KvClient::connect(format!("http://{}", cluster.addresses()[0]))
        .await
        .unwrap();
    let request = |key: &str, kind| UpdateRequest {
        key: key.to_owned(),
        update: Some(Update { kind: Some(kind) }),
        ..UpdateRequest::default()
    };
    let tea = || Bytes::from("tea");
    let elements = || Elements {
        elements: vec![tea()],
    };
    let field = MapField {
        name: "drink".into(),
        value: tea(),
    };
    for (type_name, update, expected) in [
        ("counter", Kind::Increment(-3), Value::Counter(-3)),
        ("register", Kind::Register(tea()), Value::Register(tea())),
        ("set", Kind::SetAdd(elements()), Value::Set([tea()].into())),
        (
            "list",
            Kind::ListPushBack(elements()),
            Value::List(vec![tea()]),
        ),
        (
            "map",
            Kind::MapPutIfAbsent(field),
            Value::Map([("drink".into(), tea())].into()),
        ),
    ] {
        grpc.update(request(type_name, update)).await.unwrap();
        let read = client.get(type_name).await.unwrap();
        assert_eq!(read.versions[0].value, expected);
        assert_eq!(read.value(), Err(ValueError::Typed(type_name.to_owned())));
    }

    client.put_blind("key", "tea").await.unwrap();
    grpc.update(request("key", Kind::ExpireMs(3_600_000)))
        .await
        .unwrap();
    let read = client.get("key").await.unwrap();
    assert_eq!(read.value(), Ok(Some(tea())));
    assert!(read.versions[0].expires.is_some());
}

/// If this fails, versions of a set that merge into the empty set are returned as plain bytes.
#[tokio::test]
async fn encoded_versions_without_a_decoded_value_are_absent() {
    let encoded = Version {
        value: Bytes::from_static(b"\xfftidemark and a state"),
        ..Version::default()
    };
    let reply = GetReply {
        versions: vec![encoded; 2],
        ..GetReply::default()
    };
    let node = MockNode::start(Reaction::Reply(reply.encode_to_vec())).await;
    let mut client = Client::connect([node.address]).await.unwrap();
    assert_eq!(value(&mut client).await, None);
}

/// If this fails, a wrong argument is accepted, or its error does not say what is wrong.
#[tokio::test]
async fn wrong_arguments_are_explained() {
    let cluster = LocalCluster::with_settings(1, "limits.value_bytes = 100")
        .await
        .unwrap();
    let address = cluster.addresses()[0];
    for addresses in [
        vec![],
        vec![String::new()],
        vec![format!("http://{address}")],
        vec![address.ip().to_string()],
    ] {
        let error = Client::connect(addresses).await.unwrap_err();
        assert!(matches!(error, Error::Invalid(_)), "{error:?}");
    }

    let mut client = Client::connect([address]).await.unwrap();
    let other = client.get("other").await.unwrap().context;
    for (result, expected) in [
        (client.put_blind("", "value").await, "the key is empty"),
        (client.put_blind("key", [0; 101]).await, "the limit is 100"),
        (client.put_blind("key", b"\xfftidemark").await, "reserves"),
        (
            client.put("key", "value", &other).await,
            "belongs to the key",
        ),
        (client.delete("key", &other).await, "belongs to the key"),
    ] {
        let Err(WriteError::NotWritten(Error::Invalid(reason))) = result else {
            panic!("{expected}: {result:?}");
        };
        assert!(reason.contains(expected), "{reason}");
    }
}

async fn value(client: &mut Client) -> Option<Bytes> {
    client.get("key").await.unwrap().value().unwrap()
}
