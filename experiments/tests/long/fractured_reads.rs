//! The figures of reads and writes of several keys, in simulated runs.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod recount;

use crate::simulation::{load_operations, plan};
use crate::workbench::{Workbench, number};
use recount::{Store, recount};
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::Event;
use tidemark_harness::backend::RunContext;
use tidemark_metrics::chains::DependencyTracker;
use tidemark_metrics::judge::{ConflictModel, StalenessJudge};
use tidemark_metrics::multi_key::{MultiKeyVerdict, PartCollector, ReadAnomaly};
use tidemark_sim::{EventCount, simulate};
use tidemark_test_support::output::spaced;

/// If this fails, the figures depart from their definitions.
#[test]
fn a_recount_from_the_history_gives_the_same_numbers() {
    let variants = [
        (Store::Siblings, "replication.w = 1"),
        (Store::Siblings, "replication.w = 3"),
        (
            Store::OneValue,
            "versioning = { kind = 'last-write' }\nreplication.w = 3\nclient.retries = 1",
        ),
        (
            Store::OneValue,
            "versioning = { kind = 'last-write' }\nreplication.coordinator = 'first'\nclient.update = 'blind'",
        ),
    ];
    let mut without_order = 0;
    for (store, variant) in variants {
        let bench = bench_with(variant);
        bench.says("run plan.toml", 0);
        let counts = recount(&bench.table("ops.csv"), store);
        for (figure, expected) in [
            ("fractured_reads", counts.fractured),
            ("non_snapshot_reads", counts.non_snapshot),
        ] {
            let row = bench.row("whole", figure);
            let reads = number(&row, "count");
            let found = (number(&row, "value") * reads).round();
            assert_eq!(
                [found, reads],
                [expected as f64, counts.reads as f64],
                "{figure} with {variant}"
            );
            assert!(expected > 0, "{figure} with {variant}");
        }
        assert!(bench.figure("whole", "multi_key_partial") > 0.0);
        without_order += counts.without_order;
    }
    assert!(without_order > 0, "no read mixed concurrent writes");
}

/// If this fails, a long run blames or clears reads on the strength of writes that it has forgotten.
#[test]
fn a_short_memory_leaves_reads_unjudged_but_never_wrong() {
    for variant in ["replication.w=2", "versioning={ kind = 'last-write' }"] {
        let plan = plan("quickstart", &[&SETTINGS[..], &[variant]].concat()).unwrap();
        let view = plan.view();
        let run = RunContext {
            plan,
            progress: Arc::default(),
        };
        let mut events = Vec::new();
        simulate(&run, &mut EventCount::default(), &mut |event| {
            events.push(event)
        })
        .unwrap();

        let exact = findings(&events, view, usize::MAX);
        let forgetful = findings(&events, view, 100);
        assert!(!exact.contains(&None), "{variant}");
        for kind in [None, Some(false), Some(true)] {
            assert!(forgetful.contains(&kind), "{variant}: {kind:?}");
        }
        for (index, (found, expected)) in forgetful.iter().zip(&exact).enumerate() {
            assert!(
                found.is_none() || found == expected,
                "{variant}: finding {index} is {found:?}"
            );
        }
    }
}

/// If this fails, a user cannot get from the figure to an explained example, or a lean run has other figures.
#[test]
fn the_summary_and_the_report_lead_to_a_fractured_read() {
    let bench = bench_with("");
    let summary = bench.says("run plan.toml --goal fractured_reads<=0", 9);
    let example = summary
        .lines()
        .rfind(|line| line.starts_with("explain"))
        .unwrap()
        .rsplit(' ')
        .next()
        .unwrap();
    let story = bench.says(&format!("why {example}"), 0);
    assert!(story.contains("It is fractured."), "{story}");
    let whole = story.split(' ').next().unwrap();
    assert_eq!(bench.says(&format!("why {whole}"), 0), story);

    let report =
        std::fs::read_to_string(bench.0.path().join("results/latest/report.html")).unwrap();
    for expected in [
        "Why reads were fractured",
        "Why reads were not a causal snapshot",
        "A read that saw the write",
    ] {
        assert!(report.contains(expected), "{expected}");
    }

    let rows = || {
        [
            "fractured_reads",
            "non_snapshot_reads",
            "multi_key_availability",
            "latency_multi_put_ok_p99_ms",
        ]
        .map(|figure| bench.row("cut", figure))
    };
    let of_full_run = rows();
    bench.says(
        "run plan.toml --no-history --set figures=reported --report fractured_reads",
        0,
    );
    assert_eq!(rows(), of_full_run);
}

/// If this fails, a store passes for atomic although it never had to be, or for fast although operations timed out.
#[test]
fn goals_are_not_met_by_what_was_never_measured() {
    let bench = bench_with("figures = 'reported'");
    let untested = bench.says(
        "run plan.toml --set workload.keys_per_write=1 --goal fractured_reads<=0",
        10,
    );
    assert!(
        spaced(&untested).contains("raise `workload.keys_per_write`"),
        "{untested}"
    );
    let timed_out = bench.says("run plan.toml --goal latency_multi_get_ok_max_ms<=45ms", 9);
    assert!(spaced(&timed_out).contains("(timeout)"), "{timed_out}");
}

/// If this fails, a read does not wait for exactly its slowest key, or the oracles would not notice that.
#[test]
fn the_oracles_of_the_tail_at_scale_hold_only_for_independent_keys() {
    let bench = Workbench::with_plan("");
    let right = bench.says("run tail-at-scale --seeds 4 --set duration=21s", 0);
    assert!(right.contains("5 of 5 expectations held"), "{right}");

    // Still 1% of the lookups are slow, but they are evenly spaced, and so not independent.
    let evenly =
        "--set network[0].probability=1 --set network[0].every=100 --set duration=6s --seeds 2";
    let wrong = bench.says(&format!("run tail-at-scale {evenly}"), 0);
    assert!(!wrong.contains("5 of 5 expectations held"), "{wrong}");
    assert!(bench.figure("100", "latency_get_ok_mean_ms") > 99.0);

    // The plan reads the share of slow reads off the mean, which is right only if every read takes either no time or 100 ms.
    for read in load_operations("tail-at-scale", &["duration=4s"]) {
        let latency = read.returned - read.intended;
        let error = latency.min(latency.abs_diff(Duration::from_millis(100)));
        assert!(error < Duration::from_micros(10), "{latency:?}");
    }
}

/// Whether each multi-key read has each anomaly, if only `horizon` operations are remembered.
fn findings(events: &[Event], view: ConflictModel, horizon: usize) -> Vec<Option<bool>> {
    let mut judge = StalenessJudge::with_horizon(view, horizon);
    let mut chains = DependencyTracker::new(horizon / 4);
    let mut parts = PartCollector::default();
    let mut findings = Vec::new();
    for event in events {
        judge.observe(event);
        let key = match event {
            Event::Invoked(write) => &write.key,
            Event::Returned(operation) => &operation.key,
            _ => continue,
        };
        chains.observe(event, judge.number(key), &judge);
        if let Event::Returned(part) = event
            && let Some(whole) = parts.add(part)
            && let Some(verdict) = MultiKeyVerdict::of(&whole, &judge, &chains)
        {
            findings.extend(ReadAnomaly::ALL.map(|anomaly| verdict.finding(anomaly).is_anomaly()));
        }
    }
    findings
}

fn bench_with(more: &str) -> Workbench {
    Workbench::with_plan(&format!("{}\n{more}", SETTINGS.join("\n")))
}

/// Few keys, so that reads and writes meet, and faults that make some keys fail.
const SETTINGS: [&str; 9] = [
    "storage.kind='memory'",
    "duration='3s'",
    "settle='1s'",
    "client.rate=250",
    "replication.timeout='50ms'",
    "workload.keys=8",
    "workload.keys_per_read=4",
    "workload.keys_per_write=3",
    "fault=[{ name = 'cut', at = '1200ms', for = '400ms', partition = { isolate = 'n3' } }, \
     { at = '1700ms', for = '500ms', links = 'peers', loss = 0.2 }, { at = '2300ms', crash = 'n1', restart_after = '300ms' }]",
];
