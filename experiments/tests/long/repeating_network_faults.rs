//! Network faults with a duration in `every` come and go, as crashes do.

use crate::workbench::{Workbench, number};
use tidemark_test_support::output::spaced;

/// If this fails, a partition repeats at other times than a crash with the same keys, or forgets to when its plan is scaled or stored.
#[test]
fn a_partition_repeats_at_the_times_of_a_crash() {
    let bench = Workbench::with_plan(&format!(
        "{SHORT}
        fault = [
            {{ name = 'cut', at = '2s', every = '3s', for = '1500ms', partition.isolate = 'n3' }},
            {{ name = 'down', at = '2s', every = '3s', restart_after = '1500ms', crash = 'n1' }},
        ]"
    ));
    for (words, last_end_s) in [
        ("run plan.toml", 9.0),
        ("run results/latest --set duration=12s", 12.0),
        ("run plan.toml --set time_scale=0.5", 4.5),
        (
            "run plan.toml --set fault[0].until=8s --set fault[1].until=8s",
            6.5,
        ),
    ] {
        bench.says(words, 0);
        let times = |name: &str| {
            let rows = bench
                .table("faults.csv")
                .into_iter()
                .filter(|row| row["name"] == name);
            let columns = ["from_ns", "until_ns", "series_from_ns", "series_until_ns"];
            Vec::from_iter(rows.map(|row| columns.map(|column| number(&row, column) / 1e9)))
        };
        assert_eq!(times("cut"), times("down"), "{words}");
        assert_eq!(times("cut")[1][3], last_end_s, "{words}");
    }
}

/// If this fails, a later occurrence is not blamed for its stale reads, or the calm between two occurrences counts as part of the fault.
#[test]
fn each_occurrence_is_blamed_and_the_calm_is_not() {
    let bench = Workbench::with_plan(&format!("{SHORT}\n{CUT}"));
    let said = spaced(&bench.says("run plan.toml", 0));
    assert!(said.contains("every 3 s from 2 s to 9 s"), "{said}");
    assert!(bench.figure("cut", "availability") < 0.95);
    assert!(bench.figure("between", "availability") > 0.99);

    bench.says(
        "run plan.toml --set replication.r=1 --set replication.w=1",
        0,
    );
    let stale_reads = bench.table("stale.csv");
    let of_second = stale_reads
        .iter()
        .filter(|row| (5e9..6e9).contains(&number(row, "invoked_ns")));
    assert!(of_second.filter(|row| row["fault"] == "cut").count() > 3);
}

/// If this fails, a repeating partition stays with the first leader, or runs into the limit on the number of rules.
#[test]
fn each_occurrence_cuts_off_the_leader_of_its_time() {
    let bench = Workbench::with_plan(
        "duration = '150s'
        repair = []
        cluster.nodes = 3
        replication = { kind = 'raft', n = 3 }
        client = { rate = 5, update = 'blind' }
        fault = [{ at = '2s', every = '2s', for = '1500ms', partition.isolate = 'leader' }]",
    );
    bench.says("run plan.toml", 0);
    let cuts = bench.table("faults.csv");
    assert_eq!(cuts.len(), 74);
    assert!(cuts.iter().all(|cut| cut["series_from_ns"] == "2000000000"));
    assert!(
        cuts.windows(2)
            .all(|pair| pair[0]["about"] != pair[1]["about"])
    );
}

/// If this fails, a user takes `every = 3` for a repetition, or gets no remedy for a repetition that cannot work.
#[test]
fn a_wrong_repetition_names_its_remedy() {
    let bench = Workbench::with_plan(&format!("{SHORT}\n{CUT}"));
    let said = spaced(&bench.says("run plan.toml --set fault[0].every=3", 0));
    assert!(
        said.contains("`every = 3` counts messages, and does not repeat the fault"),
        "{said}"
    );
    let said = bench.says("plan check plan.toml --set fault[0].every=3", 0);
    assert!(said.contains("once, for 1 message in 3"), "{said}");
    for (change, remedy) in [
        ("fault[0].every=1s", "choose a longer `every`"),
        ("fault[0].every=0s", "choose a longer `every`"),
        ("fault[0].every='3'", "write a number and a unit"),
        ("fault[0].until=10s", "the run's duration is 9s"),
        (
            "fault=[{at='2s',every='3s',until='8s',loss=1}]",
            "set `for` to how long",
        ),
        (
            "fault=[{at='2s',every='2us',for='1us',loss=1}]",
            "more than 9999 times",
        ),
        ("network=[{every='3s',loss=1}]", "make it a [[fault]]"),
    ] {
        let said = spaced(&bench.says(&format!("run plan.toml --set {change}"), 3));
        assert!(said.contains(remedy), "{change}: {said}");
    }
}

const SHORT: &str = "duration = '9s'
    replication = { r = 2, w = 2 }
    client = { rate = 150, update = 'blind', route = 'random' }";
const CUT: &str =
    "fault = [{ name = 'cut', at = '2s', every = '3s', for = '1s', partition.isolate = 'n3' }]";
