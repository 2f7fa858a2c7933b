//! A protocol of one's own that has a leader, and promises more than it keeps after a failover.

use crate::workbench::Workbench;
use tidemark_test_support::output::spaced;

/// If this fails, a fault misses the protocol's leader, or the protocol's refusals are blamed on a quorum that it does not have.
#[test]
fn faults_and_figures_follow_the_leader_that_a_protocol_names() {
    let bench = bench();
    let said = bench.says("run plan.toml", 9);
    let events = bench.table("events.csv");
    let crashes = events.iter().filter(|row| row["word"] == "crashed");
    assert_eq!(
        Vec::from_iter(crashes.map(|row| &row["node"])),
        ["n1", "n3"]
    );
    // A successor waits for 1 or 1.1 s from the last heartbeat, and both nodes act only every 0.1 s.
    let failover = bench.figure("whole", "failover_mean_ms");
    assert!((900.0..1_400.0).contains(&failover), "{failover}");
    assert_eq!(bench.figure("whole", "failures_no_quorum"), 0.0);
    assert!(
        spaced(&said).contains("because a node refused: “no leader”"),
        "{said}"
    );
    assert!(said.contains("✗ every key is linearizable"), "{said}");
}

/// If this fails, the runs that go into a paper check nothing, or a cell is blamed for what another one broke.
#[test]
fn a_sweep_names_the_cell_and_the_seed_that_broke_a_promise() {
    let bench = bench();
    let sweep = "run plan.toml --seeds 2 --set vary.takeover={never={'replication.options.patience'=0.0},soon={}}";
    bench.says(&format!("{sweep} --set check_promises=false"), 0);
    let said = bench.says(sweep, 9);
    assert!(
        spaced(&said).contains("broken in 1 of 2 cells; the worst is “soon”"),
        "{said}"
    );
    assert!(said.contains("in 2 of 2 runs, first with seed 7"), "{said}");
    bench.says("observe results/latest", 9);
}

/// If this fails, a quick first election hides every mistake of a failover, or a search without one passes for strong evidence.
#[test]
fn the_search_forces_failovers_and_says_so_if_it_saw_none() {
    let bench = bench();
    let search = "fuzz primary.py --from 1 --seeds 3 --first --faults partition --jobs 1";
    let said = bench.says(search, 9);
    assert!(said.contains("the leader changed in"), "{said}");
    let said = bench.says(
        &format!("{search} --set replication.options.patience=0.0 --out other"),
        0,
    );
    assert!(said.contains("the leader never changed"), "{said}");
}

fn bench() -> Workbench {
    let bench = Workbench::with_plan(
        "seed = 7
        duration = '7s'
        repair = []
        fault = [{ at = '2s', every = '3s', crash = 'leader', restart_after = '2s' }]
        storage.kind = 'lsm'
        cluster.nodes = 3
        client = { rate = 40, update = 'blind' }
        replication = { kind = 'python', file = 'primary.py' }
        workload.keys = 5",
    );
    bench.write("primary.py", include_str!("../nodes/primary_protocol.py"));
    bench
}
