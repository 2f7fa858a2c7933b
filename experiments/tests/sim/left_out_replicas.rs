//! A coordinator may leave out a replica that it believes to be down. The stale reads that follow are blamed on what led to that belief.

use crate::workbench::Workbench;
use std::collections::BTreeSet;

/// If this fails, a stale read has no cause, or the wrong one, because the write was never sent to the replica and no hint was kept.
#[test]
fn a_write_that_skips_a_replica_is_blamed_on_the_fault_behind_the_belief() {
    for (fault, cause) in [
        (
            "for = '1s', partition = { isolate = 'n3' }",
            "cut by a partition",
        ),
        ("restart_after = '1s', crash = 'n3'", "replica down"),
        ("for = '1s', pause = 'n3'", "replica paused"),
    ] {
        // The slow network lets the belief outlast the fault. Without repair, the writes of that time stay missing.
        let bench = Workbench::with_plan(&format!(
            "duration = '4s'
            settle = '100ms'
            cluster = {{ nodes = 3 }}
            replication = {{ kind = 'strict', n = 3, r = 1, w = 1, skip_down = true }}
            membership = {{ kind = 'heartbeat', period = '200ms', detector = {{ dead_after = '500ms' }} }}
            storage = {{ kind = 'lsm' }}
            repair = []
            network = [{{ links = 'peers', latency = {{ constant = '150ms' }} }}]
            fault = [{{ name = 'trouble', at = '1500ms', {fault} }}]"
        ));
        bench.says("run plan.toml", 0);

        let stale = bench.table("stale.csv");
        let causes = BTreeSet::from_iter(stale.iter().map(|row| row["cause"].as_str()));
        assert!(causes.contains(cause), "{fault}: {causes:?}");
        assert!(!causes.contains("unmatched"), "{fault}: {causes:?}");
        let mut blamed = stale.iter().filter(|row| row["cause"] == cause);
        assert!(blamed.all(|row| row["fault"] == "trouble"), "{fault}");
    }
}

/// If this fails, stale reads from a stand-in, or behind a hint, blame no fault, or their diagram does not show where the write waits.
#[test]
fn stand_ins_and_hints_are_blamed_on_the_fault_that_hid_the_replica() {
    for fault in [
        "for = '2s', partition = { isolate = 'n3' }",
        "restart_after = '2s', crash = 'n3'",
        "for = '2s', pause = 'n3'",
    ] {
        let bench = Workbench::with_plan(&format!(
            "duration = '5s'
            settle = '100ms'
            cluster = {{ nodes = 5 }}
            replication = {{ kind = 'sloppy', n = 3, r = 1, w = 1 }}
            membership = {{ kind = 'heartbeat', period = '200ms', detector = {{ dead_after = '500ms' }} }}
            storage = {{ kind = 'lsm' }}
            repair = [{{ kind = 'hint' }}]
            network = [{{ links = 'peers', latency = {{ constant = '150ms' }} }}]
            fault = [{{ name = 'trouble', at = '1500ms', {fault} }}]"
        ));
        bench.says("run plan.toml", 0);

        let stale = bench.table("stale.csv");
        for cause in ["fallback answered", "hint pending"] {
            let reads = stale.iter().filter(|row| row["cause"] == cause);
            let blamed = BTreeSet::from_iter(reads.map(|row| row["fault"].as_str()));
            assert_eq!(blamed, BTreeSet::from(["trouble"]), "{fault}: {cause}");
        }

        // Only the most common causes get a diagram, and hints are among those only after a pause.
        if fault.contains("pause") {
            let report = std::fs::read_to_string(bench.0.path().join("results/latest/report.html"));
            assert!(report.unwrap().contains(">hint for n3<"));
        }
    }
}
