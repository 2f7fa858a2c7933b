//! Clients of real processes while the members change.

use crate::workbench::Workbench;
use tidemark_test_support::slow_down_until;

/// If this fails, clients do not learn of a change of the members from real nodes, or build another ring than the nodes have.
#[test]
fn new_members_get_their_share_of_the_requests() {
    slow_down_until(|pace| {
        let bench = Workbench::with_plan(&format!(
            "duration = '{}s'
            settle = '500ms'
            cluster = {{ nodes = 3, spares = 2 }}
            partitioner.tokens = 256
            replication = {{ n = 1, r = 1, w = 1 }}
            client = {{ rate = 200, update = 'blind', route = 'random-replica' }}
            workload.keys = 200
            fault = [{{ at = '1s', join = 'n4' }}, {{ at = '1s', replace = {{ node = 'n1', by = 'n5' }} }}]",
            2 + 3 * pace
        ));
        let said = bench.says("run plan.toml --backend real", 0);
        let mut operations = bench.table("ops.csv");
        operations.retain(|row| row["outcome"] == "ok");
        let last = &operations[operations.len().saturating_sub(200)..];
        let count = |node| last.iter().filter(|row| row["asked"] == node).count();
        // With N = 1, the node that answers is the key's only replica.
        let is_ring_known = last.iter().all(|row| row["asked"] == row["answered"]);
        let is_shared = ["n2", "n3", "n4", "n5"]
            .into_iter()
            .all(|node| count(node) >= 20);
        (is_ring_known && is_shared && count("n1") == 0)
            .then_some(())
            .ok_or(said)
    });
}
