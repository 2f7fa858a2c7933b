//! Three real servers of Cassandra, which `experiments/install-store` installs. They take a minute to start, so one run checks all.

use serde_json::Value;
use std::fs;
use tidemark_store_interface::system::installed_by_script;
use tidemark_test_support::figures_json::FiguresJson as _;
use tidemark_test_support::missing::{has_namespaces, missing};
use tidemark_test_support::output::{spaced, text_of};
use tidemark_test_support::tidemark;

/// If this fails, the plan's levels or settings do not reach Cassandra, a cut or a crash does not, or clients do not fail over.
#[test]
fn cassandra_is_stale_in_a_cut_and_serves_through_a_crash() {
    let _turn = crate::alone();
    if !installed_by_script("cassandra").is_dir() {
        return missing("cassandra", ".ci/stores");
    }
    if !has_namespaces() {
        return;
    }
    let place = tempfile::tempdir().unwrap();
    fs::write(place.path().join("plan.toml"), PLAN).unwrap();
    let mut run = tidemark();
    let output = run
        .args(["run", "plan.toml", "--verbose"])
        .current_dir(&place)
        .output()
        .unwrap();
    let said = spaced(&text_of(&output));
    assert_eq!(output.status.code(), Some(0), "{said}");
    for part in [
        "version 5.0.9",
        "reads at ONE",
        "until it accepted connections",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }

    let result = |name| fs::read_to_string(place.path().join("results/latest").join(name)).unwrap();
    let figures: Value = serde_json::from_str(&result("metrics.json")).unwrap();
    assert!(
        figures.share("stale during cut")["share"].as_f64() > Some(0.05),
        "{said}"
    );
    // Without failover, a third of the operations would fail.
    assert!(
        figures.share("availability during crash")["share"].as_f64() > Some(0.9),
        "{said}"
    );

    // Cassandra logs its configuration when it starts.
    let log = result("n1.log");
    assert!(log.contains("max_hint_window=2h"), "{log}");
}

const PLAN: &str = "
extends  = 'cassandra'
warmup   = '2s'
duration = '18s'
settle   = '1s'
cluster  = { zones = ['a', 'b', 'c'] }
workload = { keys = 10, reads = 0.6, deletes = 0.1 }
system   = { config = { max_hint_window = '2h' }, table = { speculative_retry = '50ms', compaction = { class = 'LeveledCompactionStrategy' } } }
fault    = [
    { name = 'cut', at = '3s', for = '5s', partition = { isolate = 'n3' } },
    { name = 'crash', at = '10s', crash = 'n3', restart_after = '6s' },
]
";
