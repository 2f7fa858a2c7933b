//! Read atomicity and single session guarantees, as promises of protocols in Python.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use tempfile::TempDir;
use tidemark_test_support::output::tidemark;

/// If this fails, RAMP is blamed for timestamps that ignore real time, or passes with a mistake that fractures reads.
#[test]
fn only_a_correct_ramp_is_read_atomic() {
    for (mistake, mark) in [("none", '✓'), ("one-round", '✗'), ("forgets-prepared", '✗')] {
        let text = run(FRACTURING, &format!("mistake = '{mistake}'"));
        let claim = format!("{mark} a read of several keys sees all");
        assert!(text.contains(&claim), "{mistake}:\n{text}");
    }
}

/// If this fails, a protocol cannot promise monotonic reads alone, or keeps that promise although its clients move between stale nodes.
#[test]
fn one_session_guarantee_can_be_promised_and_broken() {
    let text = run(LAMPORT, "promise = 'monotonic-reads'");
    assert!(text.contains("✗ a session's reads of a key"), "{text}");
}

/// If this fails, the author of a protocol has to guess how a promise is spelt.
#[test]
fn a_misspelt_promise_is_corrected() {
    for (name, advice) in [
        ("monotonic_read", "\"monotonic-reads\"?"),
        ("ReadAtomic", "\"read-atomic\"?"),
        ("acid", "reorders-writes"),
    ] {
        let text = run(LAMPORT, &format!("promise = '{name}'"));
        assert!(text.contains(advice), "{text}");
    }
}

/// If this fails, the default check of promises doubles the time of a protocol's run, or does not happen.
#[test]
fn a_protocol_is_checked_without_a_second_simulation() {
    let _turn = crate::alone();
    let folder = TempDir::new().unwrap();
    let start = "    def start(self) -> None:\n";
    let protocol = STARTER.replace(start, &format!("{start}        print('a node starts')\n"));
    let plan = PLAN.replace("check_promises = true", "");
    fs::write(folder.path().join("idea.py"), protocol).unwrap();
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let (_, text) = tidemark(folder.path(), &["run", "plan.toml"]);
    assert!(text.contains("promises were kept"), "{text}");
    assert_eq!(text.matches("a node starts").count(), 3, "{text}");
}

/// Runs a protocol with these options, and returns what the program prints.
fn run(protocol: &str, options: &str) -> String {
    let _turn = crate::alone();
    let folder = TempDir::new().unwrap();
    // The Lamport protocol does not expect to crash.
    let faults = if protocol == LAMPORT { "" } else { CRASHES };
    let plan = format!("{PLAN}replication.options = {{ {options} }}\n{faults}");
    fs::write(folder.path().join("idea.py"), protocol).unwrap();
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let (_, text) = tidemark(folder.path(), &["run", "plan.toml", "--verbose"]);
    text
}

const STARTER: &str = include_str!("../../starters/protocol.py");
const FRACTURING: &str = include_str!("../nodes/fracturing_protocol.py");
const LAMPORT: &str = include_str!("../nodes/lamport_protocol.py");
const CRASHES: &str =
    "fault = [{ at = '300ms', every = '100ms', crash = 'n1', restart_after = '1ms' }]";
const PLAN: &str = r#"
question = "Is the promise kept?"
backend = "sim"
seed = 2
check_promises = true
duration = "2s"
warmup = "0s"
settle = "1s"
cluster.nodes = 3
storage.kind = "lsm"
client = { count = 3, rate = 150, route = "random", update = "blind" }
workload = { kind = "uniform", keys = 6, reads = 0.8, value_bytes = 8, keys_per_read = 3, keys_per_write = 3 }
network = [{ links = "peers", latency = { exponential = "20ms" } }]
replication.kind = "python"
replication.file = "idea.py"
"#;
