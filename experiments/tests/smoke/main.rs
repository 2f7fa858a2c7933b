//! A few short tests on real processes, for the first tier. None depends on how fast the machine is; `real/` and `alone/` go further.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod by_hand;
mod dead_member;
mod dev_build;
mod pasted;

use tidemark_test_support::released::TestFolder;
use tidemark_test_support::terminal::TestCluster;

const SMALL: &str =
    "quickstart --set cluster.nodes=3 --set client.count=2 --set admission.policy=open";

/// Runs the small plan for two seconds, and returns its folder.
fn run(backend: &str, changes: &str) -> TestFolder {
    let folder = TestFolder::empty();
    let load = "--set duration=2s --set warmup=0s --set settle=1s --set client.rate=50";
    let patient = "--set client.timeout=5s --set replication.timeout=5s";
    folder.said(&format!(
        "run {SMALL} {load} {patient} --backend {backend} {changes}"
    ));
    folder
}

/// If this fails, real nodes do not answer, or the back-ends send different operations.
#[test]
fn both_back_ends_begin_with_the_same_operations() {
    let [simulated, real] = ["sim", "real"].map(|backend| {
        let mut rows = run(backend, "--set fault=[]").rows("results/latest/ops.csv");
        rows.retain(|row| row["purpose"] == "load");
        assert!(
            rows.iter().any(|row| row["outcome"] == "ok"),
            "{backend}: {rows:?}"
        );
        rows.sort_by_key(|row| row["intended_ns"].parse::<u64>().unwrap());
        let asked = rows
            .iter()
            .map(|row| (row["kind"].clone(), row["key"].clone()));
        asked.take(20).collect::<Vec<_>>()
    });
    assert_eq!(simulated.len(), 20);
    assert_eq!(simulated, real);
}

/// If this fails, a real client in a closed loop does not wait for its answer and its think time.
#[test]
fn a_real_client_in_a_closed_loop_has_one_operation_at_a_time() {
    let closed = "--set fault=[] --set workload.keys=1 --set client={count=1,arrivals='closed',think='5ms',update='remembered'}";
    let rows = tidemark_test_support::slow_down_until(|slowdown| {
        let folder = run("real", &format!("{closed} --set duration={slowdown}s"));
        let mut rows = folder.rows("results/latest/ops.csv");
        rows.retain(|row| row["purpose"] == "load");
        if rows.len() < 3 {
            return Err(format!("only {} operations ran", rows.len()));
        }
        Ok(rows)
    });
    for pair in rows.windows(2) {
        let answered_ns: u64 = pair[0]["returned_ns"].parse().unwrap();
        let next_ns: u64 = pair[1]["intended_ns"].parse().unwrap();
        assert_eq!(next_ns, answered_ns + 5_000_000, "{pair:?}");
    }
}

/// If this fails, a fault does not kill a process, or the process does not come back.
#[test]
fn a_node_is_killed_and_restarted() {
    let folder = run(
        "real",
        "--set fault=[{at='500ms',crash='n2',restart_after='300ms'}]",
    );
    let events = std::fs::read_to_string(folder.path("results/latest/events.csv")).unwrap();
    for change in ["crashed", "restarted"] {
        let is_it = |line: &str| line.contains(change) && line.contains("n2");
        assert!(events.lines().any(is_it), "n2 has not {change}");
    }
}

/// If this fails, the cluster of the README's example with grpcurl does not work.
#[test]
fn a_cluster_returns_what_was_put_at_another_node() {
    let quorums = "--set replication.r=2 --set replication.w=2 --set replication.timeout=5s";
    let cluster = TestCluster::up(&format!("{SMALL} {quorums}")).unwrap();
    let folder = &cluster.folder;
    folder.said("put cart milk --node n1");
    assert!(folder.said("get cart --node n3").contains("milk"));
    folder.said("cluster down");
}

/// If this fails, the history or `why` lacks a value, a failed call counts twice, or a node is blamed for a key that is not its own.
#[test]
fn calls_by_hand_are_recorded_as_their_client_saw_them() {
    for (limit, value) in [(1_024, "quinces"), (0, "")] {
        let sets = format!(
            "--set replication.n=2 --set replication.timeout=20s --set limits.recorded_value_bytes={limit}"
        );
        let cluster = TestCluster::up(&format!("{SMALL} {sets}")).unwrap();
        let folder = &cluster.folder;
        let succeeds = |words: &str| folder.command(words).output().unwrap().status.success();
        folder.said("put cart quinces --w 2");
        let found = (1..=3).filter(|node| succeeds(&format!("get cart --local --node n{node}")));
        assert_eq!(found.count(), 2);
        folder.said("cluster fault loss=1,links='clients'");
        assert!(!succeeds("put cart quinces --timeout 10ms"));
        folder.said("cluster down");

        let rows = folder.rows("results/latest/ops.csv");
        let mut calls: Vec<_> = rows
            .iter()
            .map(|row| ["kind", "outcome", "values"].map(|it| row[it].as_str()))
            .collect();
        calls.sort_unstable();
        assert_eq!(
            calls,
            [
                ["get", "ok", ""],
                ["get", "ok", value],
                ["get", "ok", value],
                ["put", "ok", value],
                ["put", "unknown", value]
            ]
        );
        assert!(folder.rows("results/latest/stale.csv").is_empty());
        folder.said("check results/latest");
        let story = folder.said("why");
        assert!(story.contains("did not succeed: message lost"), "{story}");
        assert_eq!(story.contains("“quinces”"), limit > 0, "{story}");
    }
}

/// If this fails, one long key kills a node, and on a log also each of its restarts.
#[test]
fn a_key_is_refused_if_the_disk_cannot_hold_it() {
    let sets = "--set storage.kind=lsm --set limits.key_bytes=100000 --set replication.timeout=20s";
    let cluster = TestCluster::up(&format!("{SMALL} {sets}")).unwrap();
    let put = |length| format!("tidemark put {} milk --w 3 2>&1", "k".repeat(length));
    let refusal = cluster.paste(&format!("! {}", put(70_000)));
    assert!(refusal.contains("the limit is 65000"), "{refusal}");
    cluster.paste(&put(65_000));
}
