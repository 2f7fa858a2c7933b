//! Plans with faults that name a role, and the example plans for other stores.

use crate::workbench::{Workbench, number};
use std::fs;
use tidemark_core::id::NodeId;
use tidemark_plan_language::faults::roles::RoleHolders;
use tidemark_plan_language::{Plan, UnresolvedPlan, load, to_toml};
use tidemark_test_support::output::spaced;

/// If this fails, a run's stored plan, or one that a search saves, means other faults than were run.
#[test]
fn a_role_survives_in_the_stored_plan_and_is_bound_where_it_stood() {
    let faults = "fault=[{ at = '2s', for = '1s', links = ['leader->follower', 'c* -> leader'], loss = 1 }, \
        { at = '4s', for = '1s', partition = { isolate = 'leader' } }, { at = '6s', for = '1s', partition = { isolate = 'leader' } }, \
        { at = '2s', clock = { node = ['follower', 'n1'], offset = '1s' } }]";
    let (_, plan) = load("redis", "real", &[faults.to_owned()]).unwrap();
    let stored: Plan = serde_json::from_value(serde_json::to_value(&plan).unwrap()).unwrap();
    let written = UnresolvedPlan::inner("it", &to_toml(&plan).unwrap(), &[]).unwrap();
    for plan in [stored, written.plan("real").unwrap()] {
        let names = Vec::from_iter(plan.role_faults().map(|(_, it)| it.name()));
        assert_eq!(
            names,
            [
                "loss at the leader",
                "the leader is cut off",
                "the leader is cut off 3",
                "a follower and n1 have wrong clocks"
            ]
        );
        let (leader, follower) = (NodeId::node(3), NodeId::node(2));
        let bound = plan
            .role_faults()
            .map(|(_, it)| it.bound(RoleHolders { leader, follower }).unwrap());
        let bound = serde_json::to_value(Vec::from_iter(bound)).unwrap();
        assert_eq!(
            bound[0]["links"],
            serde_json::json!(["n3 -> n2", "c* -> n3"])
        );
        assert_eq!(bound[3]["clock"]["node"], serde_json::json!(["n2", "n1"]));
    }
}

/// If this fails, a plan with a site called `leader` no longer runs.
#[test]
fn a_site_keeps_the_name_of_a_role() {
    let sets = [
        "cluster.sites=['leader', 'follower']",
        "fault=[{ at = '2s', crash = 'leader' }, { at = '2s', for = '1s', partition = { isolate = 'follower' } }]",
    ];
    let (_, plan) = load("quickstart", "sim", &sets.map(str::to_owned)).unwrap();
    assert_eq!(plan.role_faults().count(), 0);
}

/// If this fails, a fault hits another node than the leader of its time, or the figure for failovers does not match the history.
#[test]
fn each_crash_of_the_leader_is_followed_by_an_election() {
    let bench = Workbench::with_plan(&format!(
        "{RAFT}\nfault = [{{ at = '2s', every = '2s', crash = 'leader', restart_after = '1500ms' }}]"
    ));
    bench.says("run plan.toml", 0);
    let with = |table, column: &str, value: &str| {
        Vec::from_iter(
            bench
                .table(table)
                .into_iter()
                .filter(|row| row[column] == value),
        )
    };
    let crashes = with("events.csv", "word", "crashed");
    let elections = with("upkeep.csv", "chore", "elected");
    assert_eq!((crashes.len(), elections.len()), (3, 4));
    let mut total_ms = 0.0;
    for (index, crash) in crashes.iter().enumerate() {
        assert_eq!(crash["node"], elections[index]["node"]);
        total_ms += (number(&elections[index + 1], "at_ns") - number(crash, "at_ns")) / 1e6;
    }
    assert!((bench.figure("whole", "failover_mean_ms") - total_ms / 3.0).abs() < 1.0);
}

/// If this fails, a leader that is cut off and has been replaced still counts as the leader, or a network fault finds no leader.
#[test]
fn a_network_fault_finds_the_leader_of_the_highest_term() {
    let bench = Workbench::with_plan(&format!(
        "{RAFT}\nfault = [{{ at = '2s', for = '5s', partition.isolate = 'leader' }}, {{ at = '4s', for = '2s', pause = 'leader' }}]"
    ));
    bench.says("run plan.toml", 0);
    let mut leaders = bench.table("upkeep.csv");
    leaders.retain(|row| row["chore"] == "elected");
    let paused = bench
        .table("events.csv")
        .into_iter()
        .find(|row| row["word"] == "paused")
        .unwrap();
    assert_ne!(leaders[0]["node"], leaders[1]["node"]);
    assert_eq!(paused["node"], leaders[1]["node"]);
    assert_eq!(number(&paused, "at_ns"), 4e9);
}

/// If this fails, a report lets its reader believe that a repeating fault struck every time.
#[test]
fn skipped_occurrences_are_reported() {
    let bench = Workbench::with_plan(&format!(
        "{RAFT}\nfault = [{{ at = '3500ms', crash = ['n1', 'n2', 'n3'] }}, {{ at = '2s', every = '2s', pause = 'leader', for = '10ms' }}]"
    ));
    let said = spaced(&bench.says("run plan.toml", 0));
    assert!(said.contains("struck only 1 of 3 times"), "{said}");
}

/// If this fails, a run in which no node had the role passes for a test of the fault.
#[test]
fn a_role_that_nobody_has_is_reported() {
    let bench = Workbench::with_plan(&format!(
        "{RAFT}\nfault = [{{ at = '2s', crash = ['n1', 'n2', 'n3'] }}, {{ at = '3s', pause = 'leader' }}]"
    ));
    let said = bench.says("run plan.toml", 0);
    assert!(
        said.contains("was not tested: no node said that it leads"),
        "{said}"
    );
    let said = bench.says(
        "run plan.toml --set replication={kind='strict',n=3,r=1,w=1}",
        3,
    );
    assert!(said.contains("has no leader"), "{said}");
}

/// If this fails, a fault misses the leader without a word, because it begins just when a fault on that role ends.
#[test]
fn a_fault_strikes_the_leader_that_restarts_at_the_same_moment() {
    let bench = Workbench::with_plan(&format!(
        "{RAFT}
        fault = [{{ at = '2s', crash = 'leader', restart_after = '1s' }}, {{ at = '3s', wipe = 'all', restart_after = '1s' }}]"
    ));
    bench.says("run plan.toml", 0);
    let events = bench.table("events.csv");
    let count = |word| events.iter().filter(|row| row["word"] == word).count();
    assert_eq!([count("crashed"), count("wiped")], [1, 5]);
}

#[test]
fn every_reproduction_is_a_valid_plan_with_a_goal() {
    let files = fs::read_dir("reproductions")
        .unwrap()
        .map(|it| it.unwrap().path().display().to_string());
    let plans = Vec::from_iter(files.filter(|it| it.ends_with(".toml")));
    assert!(plans.len() >= 7, "{plans:?}");
    for path in plans {
        let draft = UnresolvedPlan::read(&path, &[]).unwrap();
        let sweep = draft.sweep(draft.backends().unwrap()[0].name).unwrap();
        assert!(!sweep.varies() && sweep.oracles.len() == 1, "{path}");
    }
}

const RAFT: &str = "duration = '8s'
    repair = []
    replication = { kind = 'raft', n = 5 }
    storage.kind = 'lsm'
    client = { rate = 20, update = 'blind' }";
