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
