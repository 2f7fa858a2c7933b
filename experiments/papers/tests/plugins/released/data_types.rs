//! Data types that were written for an earlier release still run, and read the states that they stored then.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use super::ADDITIONS;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use tidemark_test_support::released::{Node, TestFolder};

/// If this fails, the API for data types has kept its signatures, but not its meaning.
#[test]
fn the_starter_of_a_crdt_keeps_its_promises_and_laws() {
    let folder = TestFolder::with("d5fcf137/own-types").using(ADDITIONS);
    let summary = folder.said(
        "run starter.toml --set duration=4s --set settle=2s --set fault[0].at=1500ms --set fault[0].for=2s --set workload.keys=3 --verbose",
    );
    assert!(summary.contains("✓ the merge is associative"), "{summary}");
}

/// Both nodes had the members `kept`, `removed` and `contested`. Then, each while the other was down, n1 removed the last two, and n2
/// added `contested` and `added`.
///
/// If this fails, the stored states of a CRDT have changed their encoding, or are no longer merged.
#[test]
fn a_crdt_merges_the_states_that_it_stored_and_takes_commands() {
    let folder = TestFolder::with("d5fcf137/own-types").using(ADDITIONS);
    let [mut n1, _n2] = Node::pair(&folder, "crdt", "--redis 127.0.0.1:0 --set replication.r=2");
    let redis = redis_address(&mut n1);
    assert_eq!(
        send(&redis, "SMEMBERS cart"),
        ["added", "contested", "kept"]
    );
    assert_eq!(send(&redis, "my-crdt.remove cart kept"), ["2"]);
    assert_eq!(send(&redis, "SMEMBERS cart"), ["added", "contested"]);
}

/// The account got 100, and paid 30.
///
/// If this fails, a log has lost the state of a type without a merge, or the type's replies and refusals do not reach the client.
#[test]
fn a_type_without_a_merge_goes_on_from_its_stored_state() {
    let folder = TestFolder::with("d5fcf137/own-types").using(ADDITIONS);
    let mut node = Node::start(
        &folder,
        "--id n1 --plan account.toml --data account-data --redis 127.0.0.1:0",
    );
    let redis = redis_address(&mut node);
    let refusal = send(&redis, "account.withdraw savings 71").concat();
    assert!(refusal.contains("the balance is only 70"), "{refusal}");
    assert_eq!(send(&redis, "account.deposit savings 5"), ["75"]);
}

/// The address of the Redis front end, which a node prints after its own.
fn redis_address(node: &mut Node<'_>) -> String {
    let line = node.next_line();
    line.rsplit(' ').next().unwrap().to_owned()
}

/// Sends a Redis command, and returns the strings of its reply, or its error.
fn send(address: &str, command: &str) -> Vec<String> {
    let mut connection = TcpStream::connect(address).unwrap();
    // `QUIT` makes the node close the connection, which marks the end of the reply.
    write!(connection, "{command}\r\nQUIT\r\n").unwrap();
    let mut reply = String::new();
    connection.read_to_string(&mut reply).unwrap();
    // Lines that begin with `*` or `$` only give the length of an array or a string.
    let lines = reply.strip_suffix("+OK\r\n").unwrap().lines();
    let strings = lines.filter(|line| !line.starts_with(['*', '$']));
    strings.map(str::to_owned).collect()
}
