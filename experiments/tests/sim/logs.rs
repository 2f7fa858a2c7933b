//! Plans with a replicated log, in the simulator and on real processes.

use serde_json::Value;
use std::fs;
use std::process::Command;
use tempfile::TempDir;

/// If this fails, Raft on real processes loses a write or returns a stale value when all its nodes are killed in turn.
#[test]
fn real_nodes_stay_linearizable_while_they_are_killed() {
    let faults = ["n1", "n2", "n3"].iter().zip([2, 4, 6]);
    let faults = faults.map(|(node, at)| {
        format!("{{ crash = {node:?}, at = \"{at}s\", restart_after = \"1s\" }}")
    });
    let faults = format!("fault=[{}]", faults.collect::<Vec<_>>().join(", "));
    let sets = [
        &faults,
        "duration=9s",
        "client.rate=100",
        "workload.keys=5",
        "replication.keep=20",
    ];
    let (out, _) = run("real", "reads-read-index", &sets);
    let checked = tidemark(&["check", &out.path().join("latest").to_string_lossy()]);
    assert!(checked.0, "{}", checked.1);
    let events = fs::read_to_string(out.path().join("latest/upkeep.csv")).expect("it has events");
    assert!(
        events.matches("elected").count() >= 2,
        "no leader was killed"
    );
}

/// If this fails, the figure does not count the elections in the history, or stale reads from a log have no cause.
#[test]
fn the_report_counts_leader_changes_and_blames_the_partition() {
    let (out, text) = run("sim", "reads-any", &[]);
    let file =
        |name: &str| fs::read_to_string(out.path().join("latest").join(name)).expect("it exists");
    let elections = file("upkeep.csv").matches("elected").count();
    let figures: Value = serde_json::from_str(&file("metrics.json")).expect("it is JSON");
    let mut values = figures["values"]
        .as_array()
        .expect("it has plain figures")
        .iter();
    let changes = values.find(|it| it["name"] == "leader_changes_per_minute");
    // Ten seconds are measured, and the first election does not count.
    let expected = format!("{{\"sum\":{},\"of\":10}}", 60 * (elections - 1));
    let changes = changes.expect("it is measured").to_string();
    assert!(elections > 1 && changes.contains(&expected), "{changes}");
    let text = text.replace('\n', " ");
    assert!(
        text.contains("cut by a partition (“n1 is cut off”)"),
        "{text}"
    );
    assert!(!text.contains("unmatched"), "{text}");
}

/// Runs one cell of the plan `raft`. Returns its results, and what it printed.
fn run(backend: &str, cell: &str, sets: &[&str]) -> (TempDir, String) {
    let out = tempfile::tempdir().expect("there is room");
    let folder = out.path().to_string_lossy();
    let mut words = vec![
        "run",
        "raft",
        "--backend",
        backend,
        "--cell",
        cell,
        "--out",
        &folder,
    ];
    words.extend(sets.iter().flat_map(|set| ["--set", set]));
    let (is_ok, text) = tidemark(&words);
    assert!(is_ok, "{text}");
    (out, text)
}

fn tidemark(words: &[&str]) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_tidemark"))
        .args(words)
        .output();
    let output = output.expect("the program runs");
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}
