//! Protocols in Python on real processes. Nodes have a low priority, so beside other tests Python may not keep up with the load.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use tempfile::TempDir;
use tidemark_test_support::figures_json::FiguresJson as _;
use tidemark_test_support::output::tidemark;

/// If this fails, a part of the interface for protocols works only in the simulator.
#[test]
fn a_protocol_has_siblings_deletes_tokens_and_saved_state() {
    let _turn = crate::alone();
    let (code, text, folder) = run(PROTOCOL);
    assert_eq!(code, Some(0), "{text}");
    let figures = fs::read(folder.path().join("results/latest/metrics.json")).unwrap();
    let figures: serde_json::Value = serde_json::from_slice(&figures).unwrap();
    let siblings = figures.share("siblings")["count"].as_u64();
    assert!(siblings > Some(0), "{text}");
}

/// If this fails, the user sees that a node has died, but not why.
#[test]
fn an_exception_ends_the_run_and_is_named() {
    let _turn = crate::alone();
    let (code, text, _) = run(&PROTOCOL.replace("self.load(request.key)", "1 / 0"));
    assert!(
        code == Some(5) && text.contains("ZeroDivisionError"),
        "{text}"
    );
}

/// If this fails, the time that a protocol takes to start counts as failed or slow operations.
#[test]
fn the_load_waits_until_every_protocol_has_started() {
    let _turn = crate::alone();
    let start = "    def start(self):\n";
    assert!(PROTOCOL.contains(start));
    // Longer than the whole run.
    let slow = format!("{start}        __import__('time').sleep(12)\n");
    let (code, text, folder) = run(&PROTOCOL.replace(start, &slow));
    let figures = fs::read(folder.path().join("results/latest/metrics.json")).unwrap();
    let figures: serde_json::Value = serde_json::from_slice(&figures).unwrap();
    let served = figures.share("availability")["count"].as_u64();
    assert!(code == Some(0) && served > Some(0), "{text}");
}

/// If this fails, the keys of a request reach a protocol together only in the simulator, or the example of RAMP is wrong.
#[test]
fn ramp_is_read_atomic() {
    let _turn = crate::alone();
    let plan = PLAN.replace(", options = { delay = \"5ms\" }", "").replace(
        "keys = 2,",
        "keys = 5, keys_per_read = 4, keys_per_write = 3,",
    );
    let (_, text, _) = run_plan(include_str!("../../papers/ramp.py"), &plan);
    assert!(text.contains("✓ a read of several keys sees all"), "{text}");
}

/// If this fails, a protocol cannot have messages of its own that are named like the handlers for several keys.
#[test]
fn a_message_may_be_called_multi_read_or_multi_write() {
    let _turn = crate::alone();
    let folder = TempDir::new().unwrap();
    fs::write(
        folder.path().join("idea.py"),
        include_str!("../nodes/multi_message_protocol.py"),
    )
    .unwrap();
    let plan = PLAN.replace(", options = { delay = \"5ms\" }", "");
    let plan = plan.replace("deletes = 0.1", "keys_per_read = 2, keys_per_write = 2");
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let arguments = [
        "run",
        "plan.toml",
        "--backend=sim",
        "--goal=availability >= 100%",
    ];
    let (code, text) = tidemark(folder.path(), &arguments);
    assert_eq!(code, Some(0), "{text}");
}

fn run(protocol: &str) -> (Option<i32>, String, TempDir) {
    run_plan(protocol, PLAN)
}

fn run_plan(protocol: &str, plan: &str) -> (Option<i32>, String, TempDir) {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("idea.py"), protocol).unwrap();
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let (code, text) = tidemark(
        folder.path(),
        &["run", "plan.toml", "--backend=real", "--verbose"],
    );
    (code, text, folder)
}

const PROTOCOL: &str = include_str!("../nodes/sibling_protocol.py");
/// The long times let every request succeed, even if the disk stalls.
const PLAN: &str = r#"
extends = "quickstart"
duration = "6s"
warmup = "2s"
settle = "5s"
check_promises = true
repair = []
fault = []
cluster.nodes = 3
storage.kind = "lsm"
client = { rate = 60, timeout = "10s" }
workload = { keys = 2, deletes = 0.1 }
replication = { kind = "python", file = "idea.py", options = { delay = "5ms" } }
"#;
