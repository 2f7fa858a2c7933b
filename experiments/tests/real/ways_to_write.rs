//! The observer knows what every way to write replaces, wherever its context comes from. `docs/reference/files.md` has the list.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::clients::Client;
use bytes::Bytes;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;
use tidemark_core::id::OperationId;
use tidemark_core::wire::{DeleteRequest, GetRequest, PutRequest, ScanRequest, UpdateRequest};
use tidemark_replica::request::{
    Condition, ConditionalPut, Expiry, ListEnd, ListUpdate, MapUpdate, SetUpdate, Update,
};
use tidemark_test_support::figures_json::FiguresJson as _;
use tidemark_test_support::released::{Node, TestFolder};
use tidemark_test_support::terminal::TestCluster;
use tidemark_test_support::wait_for;

/// If this fails, the observer calls a read of a replaced value fresh, or a read of its replacement stale.
#[test]
fn a_replica_that_misses_any_write_is_stale() {
    for versioning in VERSIONINGS {
        let cluster = three_nodes(&format!(
            "--set versioning.kind={versioning} --set replication.w=2"
        ));
        let cases = write_in_every_way(&cluster, Some("partition = { isolate = n3 }"));
        let figures = end(&cluster);

        // Each read at n3 must miss the last write before it, and no read at n1 may be stale.
        let (mut last_write, mut expected) = (BTreeMap::new(), BTreeSet::new());
        for row in cluster.folder.rows("results/latest/ops.csv") {
            if row["kind"] != "get" && row["outcome"] == "ok" {
                last_write.insert(row["key"].clone(), row["operation"].clone());
            } else if row["asked"] == "n3" {
                expected.insert(
                    [&row["key"], &row["operation"], &last_write[&row["key"]]].map(String::clone),
                );
            }
        }
        let stale = cluster.folder.rows("results/latest/stale.csv").into_iter();
        let stale =
            stale.map(|row| ["key", "operation", "missed"].map(|column| row[column].clone()));
        let stale: BTreeSet<_> = stale.collect();
        let wrong: Vec<_> = stale.symmetric_difference(&expected).collect();
        assert!(wrong.is_empty(), "{versioning}: {wrong:#?}");
        assert_eq!(stale.len(), cases, "{versioning}");
        assert_eq!(figures["unjudged_reads"], Value::Null, "{versioning}");
    }
}

/// If this fails, the observer misses the value that a write has rightly replaced.
#[test]
fn without_a_cut_nothing_is_stale_or_lost() {
    for versioning in VERSIONINGS {
        let cluster = three_nodes(&format!(
            "--set versioning.kind={versioning} --set replication.w=3"
        ));
        let cases = write_in_every_way(&cluster, None);
        assert_flawless(&end(&cluster), 2 * cases, versioning);
    }
}

/// If this fails, a store with one value is blamed for a read that rightly finds nothing.
#[test]
fn a_collection_that_is_emptied_is_not_stale() {
    for replication in ["kind = \"raft\", n = 1", "kind = \"causal\""] {
        let store = format!("--set 'replication={{ {replication}, timeout = \"30s\" }}'");
        let cluster = three_nodes(&store);
        let client = Client::of(&cluster, "n1");
        for commands in [
            ["RPUSH list a", "LPOP list", "LLEN list"],
            ["SADD set a", "SREM set a", "SCARD set"],
            ["HSET map a 1", "HDEL map a", "HLEN map"],
        ] {
            let replies = commands.map(|command| client.redis(command));
            assert_eq!(replies[2], ":0", "{replication}: {commands:?}");
        }
        assert_flawless(&end(&cluster), 3, replication);
    }
}

/// If this fails, the observer guesses what a write has replaced, or does not say that it cannot know.
#[test]
fn a_read_is_not_judged_if_it_is_unknown_what_a_write_replaced() {
    let cluster = three_nodes("--set replication.w=3 --set versioning.context_check=off");
    let client = Client::of(&cluster, "n1");
    for key in ["unmarked", "foreign", "unrecorded", "empty"] {
        client.put(put(key, Bytes::new()));
    }
    // Calls that name their own operation are not recorded, so the context of this read comes from nowhere.
    let own_name = |name: &str| name.parse::<OperationId>().unwrap().bits();
    let unrecorded_read = client.get(GetRequest {
        operation: own_name("c9.1"),
        ..get("unmarked")
    });
    client.put(put("unmarked", unrecorded_read.context));
    client.put(put("foreign", client.get(get("empty")).context));
    client.delete(DeleteRequest {
        operation: own_name("c9.2"),
        ..delete("unrecorded", None)
    });
    // An empty context is known to cover nothing, so the read after this delete is judged.
    client.delete(delete("empty", Some(Bytes::new())));
    for (key, versions) in [
        ("unmarked", 1),
        ("foreign", 1),
        ("unrecorded", 0),
        ("empty", 1),
    ] {
        assert_eq!(client.get(get(key)).versions.len(), versions, "{key}");
    }

    let figures = end(&cluster);
    assert_eq!(figures["unjudged_reads"]["count"], 3);
    assert_eq!(figures.share("stale")["count"], 0);
    assert_eq!(figures.share("stale")["of"], 2);
    assert_eq!(figures.share("lost_writes")["count"], 0);
    let summary = cluster.paste("tidemark observe --verbose");
    assert!(summary.contains("3 reads were not judged"), "{summary}");
    let first = figures["unjudged_reads"]["first"].as_str().unwrap();
    let story = cluster.paste(&format!("tidemark why results/latest {first}"));
    assert!(story.contains("It cannot be judged"), "{story}");
}

/// If this fails, a script that passes each answer's context to its next write erases a value that it has never seen.
#[test]
fn a_context_covers_siblings_only_if_the_client_asked_for_them() {
    let folder = TestFolder::empty();
    let plan = "--plan quickstart --set cluster.nodes=1 --set replication.n=1 --set fault=[] --set replication.timeout=30s";
    let node = Node::start(
        &folder,
        &format!("--id n1 {plan} --set versioning.kind=dotted"),
    );
    for (key, verb, words, left) in [
        ("a", "put", "a mine", &["next", "theirs"][..]),
        ("b", "put", "b mine --siblings", &["next"]),
        ("c", "update", "persist c", &["next", "theirs"]),
    ] {
        node.ask("put", &format!("{key} theirs"));
        let answer = node.ask(verb, words);
        let context = answer["context"].as_str().unwrap();
        node.ask("put", &format!("{key} next --context={context}"));
        assert_eq!(node.values(key), left, "{verb} {words}");
    }
}

/// If this fails, the records of a command grow with the values that it reads, although its reply is one number.
#[test]
fn a_long_redis_command_records_every_key_but_only_some_values() {
    let cluster = three_nodes("--set replication.w=3");
    let client = Client::of(&cluster, "n1");
    client.redis(&format!("SET k {}", "x".repeat(1_024)));
    assert_eq!(
        client.redis(&format!("EXISTS{}", " k".repeat(2_000))),
        ":2000"
    );
    assert_flawless(&end(&cluster), 2_000, "EXISTS");
    let rows = cluster.folder.rows("results/latest/ops.csv");
    let reads = rows.iter().filter(|row| row["kind"] == "get");
    let whole = reads.filter(|row| row["values"] == "x".repeat(1_024));
    assert_eq!(whole.count(), 1_024);
}

/// One way to write, on a key of its own.
struct Case {
    key: String,
    /// Gives the key its old value.
    first_write: Update,
    /// Replaces that value.
    write: Box<Write>,
}

type Write = dyn Fn(&Client, &str);
type ContextSource = fn(&Client, &str) -> Bytes;
type WriteWithContext = fn(&Client, &str, Bytes);

/// Gives each key an old value at all replicas, begins the fault, replaces each value at n1, and reads it at n1 and n3. Returns the
/// number of keys.
fn write_in_every_way(cluster: &TestCluster, fault: Option<&str>) -> usize {
    let [writer, other] = ["n1", "n3"].map(|node| Client::of(cluster, node));
    let mut cases = with_contexts();
    cases.extend(without_contexts());
    cases.extend(updates());
    cases.extend(redis_commands());
    for case in &cases {
        writer.update(UpdateRequest {
            write_quorum: Some(3),
            ..update(&case.key, case.first_write.clone())
        });
    }
    if let Some(fault) = fault {
        cluster.paste(&format!("tidemark cluster fault '{fault}'"));
    }
    for Case { key, write, .. } in &cases {
        write(&writer, key);
        writer.get(get(key));
        other.get(get(key));
    }
    cases.len()
}

/// Each write that takes a context, with each source of one.
fn with_contexts() -> Vec<Case> {
    let writes: [(&str, WriteWithContext); 4] = [
        ("put", |client, key, context| {
            drop(client.put(put(key, context)))
        }),
        ("delete", |client, key, context| {
            drop(client.delete(delete(key, Some(context))))
        }),
        ("rest-post", |client, key, context| {
            drop(client.rest("POST", key, Some(&context)))
        }),
        ("rest-delete", |client, key, context| {
            drop(client.rest("DELETE", key, Some(&context)))
        }),
    ];
    let sources: [(&str, ContextSource); 13] = [
        ("get", |client, key| client.get(get(key)).context),
        ("local-get", |client, key| {
            client
                .get(GetRequest {
                    local: true,
                    ..get(key)
                })
                .context
        }),
        ("scan", |client, key| {
            let prefix = key.to_owned();
            let mut page = client.scan(ScanRequest {
                prefix,
                ..ScanRequest::default()
            });
            page.entries.remove(0).read.unwrap().context
        }),
        ("put", |client, key| {
            client.put(put(key, client.get(get(key)).context)).context
        }),
        ("put-with-siblings", |client, key| {
            client
                .put(PutRequest {
                    return_siblings: true,
                    ..put(key, Bytes::new())
                })
                .context
        }),
        ("delete", |client, key| {
            client
                .delete(delete(key, Some(client.get(get(key)).context)))
                .context
        }),
        ("delete-without-context", |client, key| {
            client.delete(delete(key, None)).context
        }),
        ("update", |client, key| {
            context_of_update(client, key, Update::Append("er".into()))
        }),
        ("take", |client, key| {
            context_of_update(client, key, Update::Take)
        }),
        ("update-not-applied", |client, key| {
            context_of_update(client, key, Update::compare_and_set(None, "new".into()))
        }),
        ("rest-get", |client, key| client.rest("GET", key, None)),
        ("rest-post", |client, key| client.rest("POST", key, None)),
        ("rest-delete", |client, key| {
            client.rest("DELETE", key, None)
        }),
    ];
    let mut cases = Vec::new();
    for (write_name, write) in writes {
        for (source_name, source) in sources {
            cases.push(Case {
                // The dot keeps one key from being a prefix of another.
                key: format!("{write_name}-after-{source_name}."),
                first_write: string(),
                write: Box::new(move |client, key| write(client, key, source(client, key))),
            });
        }
    }
    // No reply shows an expired sibling, but the context covers it.
    cases.push(Case {
        key: "put-after-expired-sibling".to_owned(),
        first_write: string_with(Expiry::After(Duration::from_millis(1))),
        write: Box::new(|client, key| {
            wait_for("the value has expired", || {
                (!client.get(get(key)).found).then_some(())
            });
            let beside = client.put(PutRequest {
                return_siblings: true,
                ..put(key, Bytes::new())
            });
            client.put(put(key, beside.context));
        }),
    });
    cases
}

fn without_contexts() -> Vec<Case> {
    let writes: [(&str, Box<Write>); 4] = [
        (
            "put",
            Box::new(|client, key| drop(client.put(put(key, Bytes::new())))),
        ),
        (
            "delete",
            Box::new(|client, key| drop(client.delete(delete(key, None)))),
        ),
        (
            "rest-post",
            Box::new(|client, key| drop(client.rest("POST", key, None))),
        ),
        (
            "rest-delete",
            Box::new(|client, key| drop(client.rest("DELETE", key, None))),
        ),
    ];
    let case = |(name, write)| Case {
        key: format!("{name}-without-context"),
        first_write: string(),
        write,
    };
    writes.map(case).into()
}

/// Each built-in update of `Kv.Update`. Those that remove an element remove the last one.
fn updates() -> Vec<Case> {
    let (old, new) = (|| Bytes::from("1"), || Bytes::from("2"));
    let pairs = [
        (string(), string()),
        (string(), Update::compare_and_set(Some(old()), new())),
        (string(), Update::Take),
        (string(), Update::Delete),
        (string(), Update::Append(new())),
        (string(), Update::Expire(Duration::from_secs(3_600))),
        (string(), Update::Expire(Duration::ZERO)),
        (string(), Update::Register(new())),
        (string(), Update::Increment(1)),
        (expiring_string(), Update::Persist),
        (set(), Update::Set(SetUpdate::Add(vec![new()]))),
        (set(), Update::Set(SetUpdate::Remove(vec![old()]))),
        (set(), Update::Set(SetUpdate::Pop(1))),
        (map(), Update::Map(MapUpdate::Put(vec![(old(), new())]))),
        (map(), Update::Map(MapUpdate::PutIfAbsent(new(), new()))),
        (map(), Update::Map(MapUpdate::Remove(vec![old()]))),
        (map(), Update::Map(MapUpdate::Increment(old(), 1))),
        (
            list(),
            Update::List(ListUpdate::Push(ListEnd::Front, vec![new()])),
        ),
        (list(), Update::List(ListUpdate::Pop(ListEnd::Back, 1))),
        (list(), Update::List(ListUpdate::Put(0, new()))),
        (list(), Update::List(ListUpdate::Remove(0, old()))),
        (list(), Update::List(ListUpdate::Trim(1, 0))),
    ];
    let case = |(number, (first_write, change)): (usize, (Update, Update))| Case {
        key: format!("update-{number}"),
        first_write,
        write: Box::new(move |client, key| {
            let reply = client.update(update(key, change.clone()));
            assert!(reply.outcome.unwrap().applied, "{change:?}");
        }),
    };
    pairs.into_iter().enumerate().map(case).collect()
}

/// Each Redis command that writes. `@` stands for the key. `FLUSHALL` comes last, because it also deletes all other keys.
fn redis_commands() -> Vec<Case> {
    let groups = [
        (set(), "SADD @ 2, SREM @ 1, SPOP @"),
        (
            map(),
            "HSET @ 1 2, HMSET @ 1 2, HSETNX @ 2 2, HINCRBY @ 1 1, HDEL @ 1",
        ),
        (
            list(),
            "LPUSH @ 2, RPUSH @ 2, LPOP @, RPOP @, LSET @ 0 2, LREM @ 0 1, LTRIM @ 1 0",
        ),
        (expiring_string(), "PERSIST @"),
        (
            string(),
            "SET @ 2, SET @ 2 XX, SETEX @ 3600 2, PSETEX @ 3600000 2, GETSET @ 2, MSET @ 2, APPEND @ 2, CAS @ 1 2",
        ),
        (
            string(),
            "INCR @, INCRBY @ 2, DECR @, DECRBY @ 2, EXPIRE @ 3600, PEXPIRE @ 3600000",
        ),
        (
            string(),
            "DEL @, DEL absent @, UNLINK @, GETDEL @, EXPIRE @ 0, FLUSHALL",
        ),
    ];
    let mut cases = Vec::new();
    for (first_write, commands) in groups {
        for command in commands.split(", ") {
            cases.push(Case {
                key: format!("redis-{}", command.replace(' ', "-")),
                first_write: first_write.clone(),
                write: Box::new(move |client, key| drop(client.redis(&command.replace('@', key)))),
            });
        }
    }
    cases
}

fn string() -> Update {
    string_with(Expiry::Never)
}

fn expiring_string() -> Update {
    string_with(Expiry::After(Duration::from_secs(3_600)))
}

fn string_with(expiry: Expiry) -> Update {
    Update::Put(ConditionalPut {
        value: "1".into(),
        condition: Condition::Always,
        expiry,
    })
}

fn set() -> Update {
    Update::Set(SetUpdate::Add(vec!["1".into()]))
}

fn map() -> Update {
    Update::Map(MapUpdate::Put(vec![("1".into(), "1".into())]))
}

fn list() -> Update {
    Update::List(ListUpdate::Push(ListEnd::Back, vec!["1".into()]))
}

fn get(key: &str) -> GetRequest {
    GetRequest {
        key: key.to_owned(),
        ..GetRequest::default()
    }
}

fn put(key: &str, context: Bytes) -> PutRequest {
    PutRequest {
        key: key.to_owned(),
        value: "new".into(),
        context,
        ..PutRequest::default()
    }
}

fn delete(key: &str, context: Option<Bytes>) -> DeleteRequest {
    DeleteRequest {
        key: key.to_owned(),
        context,
        ..DeleteRequest::default()
    }
}

fn update(key: &str, update: Update) -> UpdateRequest {
    UpdateRequest {
        key: key.to_owned(),
        update: Some(update.into()),
        ..UpdateRequest::default()
    }
}

fn context_of_update(client: &Client, key: &str, change: Update) -> Bytes {
    client.update(update(key, change)).write.unwrap().context
}

/// Three replicas without repair. A read asks only the node that gets it.
fn three_nodes(changes: &str) -> TestCluster {
    let plan = "quickstart --set cluster.nodes=3 --set 'repair=[]' --set 'network=[]' --set replication.timeout=30s";
    let fronts = r#"--set 'front.protocols=["redis", "rest"]'"#;
    // On a busy machine, a node that sheds load would refuse some requests.
    TestCluster::up(&format!(
        "{plan} {fronts} --set admission.policy=open {changes}"
    ))
    .unwrap()
}

/// Ends the cluster, and returns its figures.
fn end(cluster: &TestCluster) -> Value {
    cluster.paste("tidemark cluster down");
    let figures = fs::read(cluster.folder.path("results/latest/metrics.json"));
    serde_json::from_slice(&figures.unwrap()).unwrap()
}

/// Checks that all reads were judged, that there were at least `reads` of them, and that nothing was stale or lost.
fn assert_flawless(figures: &Value, reads: usize, store: &str) {
    let stale = figures.share("stale");
    assert_eq!(stale["count"], 0, "{store}");
    assert!(
        stale["of"].as_u64().unwrap() >= reads as u64,
        "{store}: {stale}"
    );
    assert_eq!(figures["unjudged_reads"], Value::Null, "{store}");
    assert_eq!(figures.share("lost_writes")["count"], 0, "{store}");
}

const VERSIONINGS: [&str; 3] = ["vector", "dotted", "last-write"];
