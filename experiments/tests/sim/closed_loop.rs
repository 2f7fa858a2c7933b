//! Clients that wait for each answer, and stages as k6 writes them.

use crate::simulation::{load_operations, plan};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::Outcome;
use tidemark_core::id::NodeId;
use tidemark_test_support::output::{spaced, tidemark};
use tidemark_test_support::released::TestFolder;

/// If this fails, the reported throughput and latency do not fit the number of clients, or the oracles would not notice that.
#[test]
fn the_oracles_of_littles_law_hold_only_for_the_right_think_time() {
    let folder = TestFolder::empty();
    let run = "run littles-law --seeds 1 --set duration=6s --set figures=reported";
    let right = folder.said(run);
    assert!(right.contains("8 of 8 expectations held"), "{right}");
    let wrong = folder.said(&format!("{run} --set client.think=8ms"));
    assert!(wrong.contains("4 of 8 expectations held"), "{wrong}");
}

/// If this fails, random think times have the wrong distribution, or depend on each other.
#[test]
fn random_think_times_give_the_throughput_of_the_machine_repairman_model() {
    let operations = load_operations(
        "littles-law",
        &[
            "client.count=10",
            "client.think={ exponential = '9ms' }",
            "sim.service_by_method.Get={ exponential = '1ms' }",
            "duration=31s",
        ],
    );
    // Mean value analysis: a request finds the queue that the system would have without its client.
    let mut queue_length = 0.0;
    let mut expected_per_ms = 0.0;
    for clients in 1..=10 {
        let latency_ms = 1.0 + queue_length;
        expected_per_ms = f64::from(clients) / (latency_ms + 9.0);
        queue_length = expected_per_ms * latency_ms;
    }
    let per_ms = operations.len() as f64 / 30_000.0;
    assert!(
        (per_ms / expected_per_ms - 1.0).abs() < 0.02,
        "{per_ms}, not {expected_per_ms}"
    );
}

/// If this fails, some kind of operation or failure makes a client go on too early, too late, or never.
#[test]
fn a_client_thinks_exactly_once_between_its_iterations() {
    let faults = "fault=[{ at = '1200ms', for = '300ms', links = 'all', loss = 0.3 }, { at = '1500ms', crash = 'n1', restart_after = '200ms' }]";
    let closed = [
        "client={ count = 5, arrivals = 'closed', think = '7ms', timeout = '50ms' }",
        "duration=2s",
        faults,
    ];
    for variant in [
        "client.update=read-first",
        "client.retries=2",
        "client.failover=true",
        "sim.bulk_load=true",
        "workload={ kind = 'ycsb', preset = 'e', records = 20 }",
        "workload={ kind = 'ycsb', preset = 'f', records = 20 }",
    ] {
        let operations = load_operations("quickstart", &[&closed[..], &[variant]].concat());
        assert!(
            operations
                .iter()
                .any(|operation| operation.outcome != Outcome::Ok),
            "{variant}"
        );

        // All operations of an iteration share their intended start.
        let mut iteration_ends = BTreeMap::<NodeId, BTreeMap<Duration, Duration>>::new();
        for operation in operations {
            let iterations = iteration_ends.entry(operation.id.issuer()).or_default();
            let end = iterations.entry(operation.intended).or_default();
            *end = operation.returned.max(*end);
        }
        assert_eq!(iteration_ends.len(), 5, "{variant}");
        let think_time = Duration::from_millis(7);
        for iterations in iteration_ends.values() {
            for (end, next_start) in iterations.values().zip(iterations.keys().skip(1)) {
                assert_eq!(*end + think_time, *next_start, "{variant}");
            }
            let (last_start, last_end) = iterations.last_key_value().unwrap();
            let load_end = Duration::from_secs(2);
            assert!(
                *last_start < load_end && *last_end + think_time >= load_end,
                "{variant}"
            );
        }
    }
}

/// If this fails, the simulator hangs, or its own pauses pass for the speed of the store.
#[test]
fn operations_that_take_no_time_end_the_run_with_a_warning() {
    let folder = TestFolder::empty();
    let run = "run quickstart --backend sim --no-history --set duration=2s --set fault=[] --set network=[] --verbose \
        --set sim.service=0s --set client.arrivals=closed --set client.count=2 --set goal=[{metric='served_load',at_least=10}]";
    let (code, text) = tidemark(&folder.path(""), &Vec::from_iter(run.split_whitespace()));
    let text = spaced(&text);
    assert_eq!(code, Some(10), "{text}");
    for expected in [
        "took no time",
        "2 clients in a closed loop",
        "client.rate is not used",
        " throughput ",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

/// If this fails, a sweep hides the throughput, or counts the idle time before the final reads towards it.
#[test]
fn a_sweep_reports_the_throughput_while_the_loop_ran() {
    let text = spaced(&TestFolder::empty().said(
        "run quickstart --backend sim --seeds 1 --set duration=4s --set fault=[] --set network=[] \
         --set workload={kind='increments',keys=2,by='register'} \
         --set client={count=2,think='20ms',rate=10} --vary client.arrivals=closed,fixed --verbose",
    ));
    for expected in ["served load", " 100/s", "from 1 s to 2 s"] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

/// If this fails, a setting that nothing can use is silently ignored, or one that a plan inherits, or that a cell or a back-end uses,
/// stops the plan.
#[test]
fn only_an_unusable_setting_of_ones_own_is_refused() {
    let folder = TestFolder::empty();
    let said = |line: &str| {
        let (_, text) = tidemark(&folder.path(""), &Vec::from_iter(line.split_whitespace()));
        spaced(&text)
    };
    let base = "extends = 'quickstart'\nduration = '2s'\nfault = []";
    let think = format!("{base}\nclient.think = '5ms'");
    std::fs::write(folder.path("think.toml"), &think).unwrap();
    let by_method = "sim.service_by_method.Get = '1ms'";
    let phase = "report = ['stale during cut']";
    for (plan, flags, refusal) in [
        (think.clone(), "", "only a closed loop uses it"),
        (
            format!("{base}\nvary.'client.think' = ['1ms', '2ms']"),
            "",
            "only a closed loop uses it",
        ),
        (
            format!("extends = 'redis'\n{by_method}"),
            "",
            "only Tidemark's own nodes",
        ),
        (format!("{base}\n{phase}"), "", "the phase \"cut\""),
        (think.clone(), "--set client.arrivals=fixed", "ok:"),
        ("extends = 'think.toml'".to_owned(), "", "ok:"),
        (
            format!("{think}\non.real.'client.arrivals' = 'closed'"),
            "--backend sim",
            "ok:",
        ),
        (format!("{base}\n{phase}"), "--set fault=[]", "ok:"),
    ] {
        std::fs::write(folder.path("plan.toml"), &plan).unwrap();
        let said = said(&format!("plan check plan.toml {flags}"));
        assert!(said.contains(refusal), "{plan} {flags}: {said}");
    }
    let run = said("run think.toml --backend sim");
    assert!(run.contains("only a closed loop uses it"), "{run}");
    folder.said("run think.toml --backend sim --set client.arrivals=fixed");
    folder.said("plan check results/latest");
}

/// If this fails, an option is silently ignored.
#[test]
fn options_that_contradict_the_loop_are_refused() {
    for (setting, expected) in [
        (
            "client.stages=[{ duration = '1s', target = 5 }]",
            "a closed loop has no rate",
        ),
        (
            "workload={ kind = 'visibility-probe', immediate = 0.5, range = '1ms', value_bytes = 1 }",
            "has its own times",
        ),
    ] {
        let error = plan("littles-law", &[setting]).unwrap_err();
        assert!(format!("{error:#}").contains(expected), "{error:#}");
    }
}

/// If this fails, stages that were copied from a k6 script are refused, or give another load.
#[test]
fn stages_may_start_at_zero_and_last_minutes_and_seconds() {
    let stages =
        "client={ rate = 0, arrivals = 'fixed', stages = [{ duration = '1m30s', target = 2 }] }";
    let operations = load_operations(
        "quickstart",
        &[stages, "duration=1m31s100ms", "workload.reads=1"],
    );
    assert_eq!(operations.len(), 90);
}
