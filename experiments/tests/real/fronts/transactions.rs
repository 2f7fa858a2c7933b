//! Redis transactions on a replicated log, beside redis-server and with redis-py.

use super::random;
use super::servers::{Client, Cluster, Node, Redis, Reply, installed, port, printed, script};
use rand::{RngExt as _, SeedableRng as _};
use rand_xoshiro::Xoshiro256PlusPlus;
use std::path::Path;
use std::process::Command;
use tidemark_server::Protocol;

/// If this fails, a mistake in a transaction has other consequences than in Redis.
#[test]
fn mistakes_get_the_same_answers_as_from_redis() {
    let Some(redis) = Redis::start() else { return };
    let node = Node::start(&[LOG]);
    let mut clients = [&node.redis, &redis.address].map(|address| Client::connect(address));
    let mistakes = [
        "MULTI",
        "MULTI x",
        "WATCH a",
        "WATCH",
        "NOSUCH a",
        "GET",
        "CONFIG GET",
        "DISCARD",
        "DISCARD x",
        "EXEC",
        "EXEC x",
        "LPUSH a x",
        "SET a 1 NX XX",
        "MSET a 1 b",
        "INCRBY a x",
        "SELECT 99",
        "PING a b",
        "SET a 1 PX 9223372036854775807",
        "CLIENT SETNAME name",
        "EXPIRE a 9 NX GT",
        "EXPIRE a x GT LT",
        "EXPIRE a 9 NX SOON",
    ];
    for mistake in mistakes {
        for command in [
            "MULTI",
            "INCR a",
            mistake,
            "INCR b",
            "EXEC",
            "MGET a b",
            "CLIENT GETNAME",
            "MULTI",
            "EXEC",
        ] {
            let [ours, theirs] = clients.each_mut().map(|client| client.ask(command));
            assert_eq!(ours, theirs, "{command}, in the transaction with {mistake}");
        }
    }
}

/// If this fails, a command behaves differently within a transaction, or misses the effect of an earlier one.
#[test]
fn random_transactions_get_the_same_answers_as_from_redis() {
    let Some(redis) = Redis::start() else { return };
    let node = Node::start(&[LOG]);
    let mut clients = [&node.redis, &redis.address].map(|address| Client::connect(address));
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    for _ in 0..500 {
        let length = rng.random_range(1..20);
        let mut commands: Vec<String> = (0..length).map(|_| random::command(&mut rng)).collect();
        commands.retain(|command| !command.starts_with("KEYS") && command != "DBSIZE");
        let [ours, theirs] = clients.each_mut().map(|client| exec(client, &commands));
        assert_eq!(ours, theirs, "{commands:#?}");
    }
}

/// If this fails, a key expires in the middle of a transaction.
///
/// Tidemark gets expiries that are shorter than a transaction takes, and Redis gets long ones. Each transaction begins by asking which keys
/// are left, and Redis loses the others before it runs the same commands. If one moment explains Tidemark's replies, they equal Redis's.
#[test]
fn one_moment_explains_transactions_with_short_expiries() {
    const KEYS: [&str; 7] = ["s", "\"\\xff\"", "\"\"", "h", "l", "t", "u"];

    let Some(redis) = Redis::start() else { return };
    let cluster = Cluster::start(&[
        "replication={ kind = 'raft', n = 3, timeout = '20s', election = '2s' }",
        "network=[{ links = 'peers', latency = { constant = '2ms' } }]",
    ]);
    let mut nodes = [1, 2, 3].map(|node| Client::connect(cluster.address(Protocol::Redis, node)));
    let mut redis = Client::connect(&redis.address);
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(2);
    let mut expired_count = 0;
    for round in 0..300 {
        let mut commands = Vec::from_iter(KEYS.map(|key| format!("EXISTS {key}")));
        commands.extend((0..rng.random_range(1..30)).map(|_| random::command(&mut rng)));
        // The replies to these depend on the length of an expiry, or cannot be atomic.
        commands.retain(|command| {
            !["KEYS", "DBSIZE", "TTL", "EXPIRE"]
                .iter()
                .any(|name| command.starts_with(name))
        });
        let short_time = format!(" {}", [1, 1, 3, 10, 30][rng.random_range(0..5)]);
        let shortened = Vec::from_iter(
            commands
                .iter()
                .map(|command| command.replace(" 200000000", &short_time)),
        );

        let ours = exec(&mut nodes[round % 3], &shortened);
        let Reply(_, results) = ours.last().unwrap();
        for (key, exists) in KEYS.iter().zip(results) {
            if exists.0 == ":0" && redis.ask(&format!("PTTL {key}")) != ":-1" {
                expired_count += usize::from(redis.ask(&format!("DEL {key}")) == ":1");
            }
        }
        assert_eq!(ours, exec(&mut redis, &commands), "{shortened:#?}");
    }
    assert!(expired_count > 0, "no key has expired");
}

/// If this fails, redis-py's default pipeline does not work on go-fish, or a reader at some node sees half of it.
#[test]
fn redis_py_pipelines_are_atomic_on_go_fish() {
    let python = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../clients/bin/python");
    let Some(()) = installed(&python, ".ci/clients") else {
        return;
    };
    // A busy machine must cause neither elections nor refusals.
    let cluster = Cluster::of_plan(
        Path::new("systems/go-fish"),
        &["replication.election='2s'", "admission.policy='open'"],
    );
    let ports = [1, 2, 3, 4, 5].map(|node| port(cluster.address(Protocol::Redis, node)));
    printed(
        Command::new(&python)
            .arg(script("pipelines.py"))
            .args(ports),
    );
}

/// Sends the commands as a transaction. Returns all replies, of which the last has the results.
fn exec(client: &mut Client, commands: &[String]) -> Vec<Reply> {
    client.send(&format!("MULTI\r\n{}\r\nEXEC", commands.join("\r\n")));
    let mut replies: Vec<Reply> = (0..=commands.len()).map(|_| client.reply()).collect();
    let Reply(head, results) = client.reply();
    let results = commands.iter().zip(results);
    let results = results.map(|(command, result)| random::settled(command, result));
    replies.push(Reply(head, results.collect()));
    replies
}

const LOG: &str = "replication={ kind = 'raft', n = 1, timeout = '20s' }";
