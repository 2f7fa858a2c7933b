//! The promises of a store, checked against a run on real processes.

use std::fs;
use tidemark_test_support::output::tidemark;

/// If this fails, the replay of a plan on real processes blames a sound store, or misses a write that is gone.
#[test]
fn promises_are_checked_against_the_history_of_a_real_run() {
    let out = tempfile::tempdir().expect("there is room for a folder");
    let plan = out.path().join("one.toml");
    fs::write(&plan, ONE_WRITE).expect("the folder takes files");
    let (code, text) = tidemark(out.path(), &["run", "one.toml", "--out", ".", "--verbose"]);
    assert!(
        code == Some(0) && text.contains("✓ acknowledged writes survive"),
        "{text}"
    );

    let run = out.path().join("latest");
    let events = fs::read_to_string(run.join("events.csv")).expect("it has a history");
    let rest = events
        .split_inclusive('\n')
        .filter(|row| !row.contains(",stored,"));
    fs::write(run.join("events.csv"), rest.collect::<String>()).expect("the folder takes files");
    fs::remove_file(run.join("metrics.json")).expect("it has figures");
    let (code, text) = tidemark(out.path(), &["observe", "latest"]);
    assert!(
        code == Some(9) && text.contains("✗ acknowledged writes survive"),
        "{text}"
    );
    let report = fs::read_to_string(run.join("report.html")).expect("it has a report");
    for part in [": broken.</strong>", "c1.1 write k1", "c1.1 acknowledged"] {
        assert!(report.contains(part), "the report lacks {part:?}");
    }
}

const ONE_WRITE: &str = r#"
question = "Is a write kept?"
check_promises = true
seed = 1
duration = "2s"
settle = "3s"
cluster.nodes = 2
client = { count = 1, timeout = "3s" }
replication = { kind = "strict", n = 2, r = 1, w = 2, timeout = "3s" }
workload = { kind = "script", keys = 1, value_bytes = 1, step = [{ at = "1s", client = "c1", do = "put" }] }
"#;
