//! Real processes that a fault slows down.

use crate::workbench::Workbench;
use tidemark_test_support::slow_down_until;

/// If this fails, a slowed process answers as fast as ever, or stays stopped after the fault.
#[test]
fn a_slowed_node_misses_deadlines_and_then_answers_again() {
    slow_down_until(|pace| {
        // At this factor, the process runs once a second, or less often.
        let bench = Workbench::with_plan(&format!(
            "duration = '{}s'
            settle = '500ms'
            cluster.nodes = 1
            replication.n = 1
            client = {{ rate = 50, update = 'blind', timeout = '300ms' }}
            fault = [{{ at = '1500ms', for = '2s', slow = {{ node = 'n1', factor = 1000 }} }}]",
            4 + pace
        ));
        let said = bench.says("run plan.toml --backend real", 0);
        let of_machines = bench
            .table("events.csv")
            .into_iter()
            .filter(|row| row["event"] == "machine");
        let changes = Vec::from_iter(of_machines.map(|row| row["word"].clone()));
        assert_eq!(changes, ["started", "slowed", "speed-mended"]);
        let [during, after] =
            ["n1 is slow", "after"].map(|phase| bench.figure(phase, "availability"));
        assert!(during < 0.7, "{said}");
        (after > 0.95).then_some(()).ok_or(said)
    });
}

/// If this fails, a pause or a crash spares a slow process, or ends its slowdown.
#[test]
fn a_slow_process_can_be_paused_and_killed() {
    let bench = Workbench::with_plan(
        "duration = '4s'
        settle = '500ms'
        cluster.nodes = 3
        client.rate = 20
        fault = [
            { at = '1s', for = '2500ms', slow = { node = 'n1', factor = 2 } },
            { at = '1500ms', for = '300ms', pause = 'n1' },
            { at = '2s', crash = 'n1', restart_after = '200ms' },
        ]",
    );
    let said = bench.says("run plan.toml --backend real", 0);
    let events = bench.table("events.csv").into_iter();
    let of_n1 = events.filter(|row| row["event"] == "machine" && row["node"] == "n1");
    let changes = Vec::from_iter(of_n1.map(|row| row["word"].clone()));
    for change in ["slowed", "paused", "resumed", "crashed", "speed-mended"] {
        assert!(
            changes.iter().any(|made| made == change),
            "{change} in {changes:?}: {said}"
        );
    }
}
