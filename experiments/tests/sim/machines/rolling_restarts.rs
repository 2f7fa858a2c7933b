//! A fault that takes each node in turn, and the worst occurrence of a repeating fault.

use crate::workbench::{Workbench, number};
use std::collections::BTreeSet;
use tidemark_test_support::output::spaced;

/// If this fails, a rolling restart leaves a member out, takes one twice without being told to, or has a phase for each node.
#[test]
fn a_rolling_restart_takes_each_member_once() {
    let bench = plan("stop", "");
    let turns = |sets: &str| {
        bench.says(&format!("run plan.toml {sets}"), 0);
        let stops = bench.table("faults.csv").into_iter();
        let stops = stops.filter(|row| row["kind"] == "stop");
        Vec::from_iter(stops.map(|row| row["nodes"].clone())).join(" ")
    };
    assert_eq!(turns(""), "n1 n2 n3");
    let rows = bench.table("summary.csv");
    let phases = BTreeSet::from_iter(rows.iter().map(|row| row["phase"].as_str()));
    let expected = [
        "quiet",
        "each node shuts down",
        "between faults",
        "after each node shuts down",
        "whole",
    ];
    assert_eq!(phases, BTreeSet::from(expected));

    assert_eq!(turns("--set fault[0].until=6s"), "n1 n2 n3 n1");
    assert_eq!(turns("--set cluster.nodes=4"), "n1 n2 n3 n4");
    let joined = plan("stop", "{ at = '1500ms', join = 'n4' }");
    let said = spaced(&joined.says("run plan.toml --set cluster.spares=1 --verbose", 0));
    assert!(said.contains("struck 4 times"), "{said}");
}

/// If this fails, a plan silently restarts only some of its nodes.
#[test]
fn a_round_that_cannot_be_completed_is_refused() {
    let said = spaced(&plan("stop", "").says("plan check plan.toml --set cluster.nodes=9", 3));
    assert!(said.contains("ends after 5 of its 9 nodes"), "{said}");
    let bench = Workbench::with_plan("fault = [{ at = '2s', crash = 'each' }]");
    let said = spaced(&bench.says("plan check plan.toml", 3));
    assert!(said.contains("every is missing"), "{said}");
}

/// If this fails, the summary blames the wrong node, or miscounts what clients saw.
#[test]
fn the_worst_occurrence_is_named() {
    // While n3 is down as well, no quorum is left.
    for (at, worst) in [("2s", "2 s (n1)"), ("3s", "3 s (n2)")] {
        let bench = plan(
            "crash",
            &format!("{{ at = '{at}', crash = 'n3', restart_after = '500ms' }}"),
        );
        let said = spaced(&bench.says("run plan.toml --verbose", 0));
        let row = bench.row("whole", "availability");
        let failed = ((1.0 - number(&row, "value")) * number(&row, "count")).round();
        let expected = format!("struck 3 times, and was worst at {worst}: {failed} of");
        assert!(
            failed > 0.0 && said.contains(&expected),
            "{expected}\n{said}"
        );
    }
}

/// Three nodes that have a fault of this `kind` in turn from 2 s on, and the fault `other`.
fn plan(kind: &str, other: &str) -> Workbench {
    Workbench::with_plan(&format!(
        "duration = '7s'
        cluster.nodes = 3
        replication = {{ r = 2, w = 2, timeout = '100ms' }}
        client = {{ rate = 100, failover = true }}
        fault = [{{ at = '2s', every = '1s', {kind} = 'each', restart_after = '600ms' }}, {other}]"
    ))
}
