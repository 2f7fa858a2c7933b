//! Hints survive a leave and are all accounted for, deletes remove what they cover, and tombstones go for good.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use super::elastic::{events, figures_of};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, OperationKind};
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::registry::Promise;
use tidemark_fuzz::{PlanMutation, broken, claims_of_simulation};
use tidemark_metrics::measured::Figures;
use tidemark_metrics::observe::{RunFacts, observe};
use tidemark_plan_language::Plan;

/// If this fails, a node that has left takes the only copies of writes with it, or cannot leave while a replica is out of reach.
#[test]
fn a_node_that_has_left_can_be_erased() {
    let owner_is_down = json!({ "at": "1s", "crash": "n1", "restart_after": "15s" });
    let owner_is_cut_off = json!({ "at": "4s", "for": "12s", "loss": 1.0, "methods": ["Handoff"], "links": ["n4 -> n1"] });
    let restart = json!({ "at": "5s", "crash": "n4", "restart_after": "100ms" });
    for (w, fault, passes_on) in [
        (1, None, false),
        (1, Some(restart), false),
        (1, Some(owner_is_cut_off), true),
        (2, Some(owner_is_down), true),
    ] {
        let mut faults = vec![
            json!({ "at": "4500ms", "leave": "n4" }),
            json!({ "at": "14s", "wipe": "n4" }),
        ];
        faults.extend(
            (w == 1).then(|| json!({ "at": "1s", "for": "3s", "partition": { "isolate": "n4" } })),
        );
        faults.extend(fault);
        let plan = plan(
            &json!([put("3s", "n4")]),
            json!({
                "replication": { "kind": "sloppy", "n": 3, "r": 2, "w": w },
                "repair": [{ "kind": "hint", "rate": 10, "batch": 2, "retry": "200ms" }],
                "fault": faults,
            }),
        );
        let figures = balanced_figures(&plan);
        assert_eq!(
            (
                figures.count("hints_delivered"),
                figures.count("hints_lost"),
                figures.count("hints_passed_on") > 0
            ),
            (KEYS, 0, passes_on),
            "{faults:?}"
        );
        assert!(figures.member_changes[0].is_complete, "{faults:?}");
        assert_eq!(figures.rate("lost_writes").unwrap().count, 0, "{faults:?}");
        assert_eq!(broken(&plan, &|_| {}), BTreeMap::new(), "{faults:?}");
    }
}

/// If this fails, a node cannot leave while its clients' writes cause new hints, or it leaves with some of them.
#[test]
fn new_hints_do_not_hold_up_a_leave() {
    let plan = plan(
        &json!([]),
        json!({
            "duration": "6s",
            "replication": { "kind": "strict", "n": 3, "r": 2, "w": 2, "missed_write": "hint", "timeout": "100ms" },
            "repair": [{ "kind": "hint", "rate": 10, "batch": 1 }],
            "workload": { "kind": "uniform", "keys": 8, "reads": 0.1, "value_bytes": 1 },
            "client": { "count": 1, "rate": 100.0 },
            "fault": [{ "at": "1s", "crash": "n3" }, { "at": "3s", "leave": "n1" }],
        }),
    );
    let is_early_end = |it: &Event| matches!(it, Event::Fault(span) if span.kind == "leave" && span.until < plan.duration.0);
    assert!(events(&plan).iter().any(is_early_end));
    assert!(balanced_figures(&plan).count("hints_passed_on") > 0);
    assert_eq!(broken(&plan, &|_| {}), BTreeMap::new());
}

/// If this fails, a node leaves while it is cut off, although it alone has acknowledged writes for all their replicas.
#[test]
fn a_leave_waits_for_a_node_that_can_be_a_quorum_by_itself() {
    let plan = plan(
        &json!([put("3s", "n4")]),
        json!({
            "replication": { "kind": "sloppy", "n": 3, "r": 2, "w": 2, "share_fallbacks": true },
            "fault": [{ "at": "1s", "for": "9s", "partition": { "isolate": "n4" } }, { "at": "4s", "leave": "n4" }],
        }),
    );
    let is_early_end = |it: &Event| matches!(it, Event::Fault(span) if span.kind == "leave" && span.until.as_secs() < 10);
    assert!(!events(&plan).iter().any(is_early_end));
    assert!(balanced_figures(&plan).member_changes[0].is_complete);
}

/// If this fails, hints vanish from the figures, or destroyed hints count as checks of the promise to deliver them.
#[test]
fn every_hint_has_one_end() {
    let (lsm, memory) = (json!({ "kind": "lsm" }), json!({ "kind": "memory" }));
    let unsynced = json!({ "kind": "model", "sync": "off" });
    let strike = |kind: &str| json!({ "at": "6s", kind: "n4", "restart_after": "1s" });
    for (storage, fault, lost, passed_on) in [
        (&lsm, strike("crash"), 0, 0),
        (&lsm, strike("wipe"), KEYS, 0),
        (&memory, strike("crash"), KEYS, 0),
        (&unsynced, strike("power_loss"), KEYS, 0),
        (&lsm, json!({ "at": "6s", "leave": "n3" }), 0, KEYS),
        (
            &lsm,
            json!({ "at": "6s", "replace": { "node": "n3", "by": "n6" } }),
            0,
            KEYS,
        ),
    ] {
        let plan = plan(
            &json!([put("3s", "n1"), put("4s", "n1")]),
            json!({
                "storage": storage,
                "fault": [{ "at": "1s", "crash": "n3", "restart_after": "12s" }, fault],
            }),
        );
        let figures = balanced_figures(&plan);
        assert_eq!(
            (
                figures.count("hints_merged"),
                figures.count("hints_lost"),
                figures.count("hints_passed_on")
            ),
            (KEYS, lost, passed_on),
            "{storage} {fault}"
        );
        let claims = claims_of_simulation(&plan, &Default::default(), None);
        let hints = claims
            .iter()
            .find(|checked| checked.name == Promise::DeliversHints)
            .unwrap();
        assert_eq!(hints.chances == 0, lost > 0, "{storage} {fault}");
    }
}

/// If this fails, replicas that collect a tombstone at different times pass it around for ever.
#[test]
fn tombstones_go_for_good() {
    for fault in [
        None,
        Some(json!({ "at": "10s", "every": "4s", "crash": "n3", "restart_after": "100ms" })),
        Some(json!({ "at": "13s", "every": "7s", "wipe": "n2", "restart_after": "100ms" })),
        Some(json!({ "at": "1s", "clock": { "node": "n3", "steady_drift": -0.4 } })),
        Some(json!({ "at": "1s", "clock": { "node": "n3", "offset": "1h" } })),
        Some(json!({ "at": "8s", "for": "50s", "loss": 1.0, "methods": ["Collect"] })),
    ] {
        let (mut collected, mut last) = (0, Duration::ZERO);
        for event in events(&late_deletes("60s", fault.clone())) {
            if let Event::Upkeep(it) = event
                && matches!(
                    it.kind,
                    MaintenanceKind::Collected | MaintenanceKind::AntiEntropySent
                )
            {
                collected += u64::from(it.kind == MaintenanceKind::Collected);
                last = it.at;
            }
        }
        assert!(
            collected >= 3 * KEYS && last.as_secs() < 30,
            "{collected} until {last:?} with {fault:?}"
        );
    }
}

/// If this fails, repair counts as quiet because the run ends between two rounds of circulating tombstones.
#[test]
fn circulating_tombstones_are_found_whenever_the_run_ends() {
    let forgets: PlanMutation = &|plan| {
        plan.deletion
            .options
            .extend([("remember".to_owned(), 0.into())])
    };
    for duration in ["10s", "13s", "16s", "19s"] {
        let plan = late_deletes(duration, None);
        assert!(
            broken(&plan, forgets).contains_key(&Promise::Converges),
            "{duration}"
        );
        assert_eq!(broken(&plan, &|_| {}), BTreeMap::new(), "{duration}");
    }
}

/// If this fails, a delete leaves a version that its client had read, or removes a sibling that it had not.
#[test]
fn a_delete_with_an_older_context_removes_what_it_covers() {
    for (kind, left) in [("vector", 1), ("dotted", 1), ("last-write", 0), ("vote", 0)] {
        for node in ["n1", "n5"] {
            let step =
                |at, client, verb| json!({ "at": at, "client": client, "do": verb, "node": node });
            let steps = json!([
                step("1s", "c1", "put"),
                step("2s", "c2", "put"),
                step("3s", "c1", "delete"),
                step("4s", "c1", "get")
            ]);
            let plan = plan(
                &steps,
                json!({ "duration": "5s", "versioning": { "kind": kind } }),
            );
            let events = events(&plan);
            let reads = events.iter().filter_map(|event| match event {
                Event::Returned(it) if it.kind == OperationKind::Get => Some(it.versions.len()),
                _ => None,
            });
            assert_eq!(
                reads.collect::<Vec<_>>(),
                [left; KEYS as usize],
                "{kind} at {node}"
            );
            let facts = RunFacts {
                view: plan.view(),
                ..RunFacts::default()
            };
            assert_eq!(
                observe(&facts, events).figures.share("stale").count,
                0,
                "{kind} at {node}"
            );
        }
    }
}

/// The figures of a run, in which the ends of hints must add up.
fn balanced_figures(plan: &Plan) -> Figures {
    let figures = figures_of(1, events(plan));
    let ended = figures.count("hints_delivered")
        + figures.count("hints_expired")
        + figures.count("hints_merged")
        + figures.count("hints_passed_on")
        + figures.count("hints_lost");
    assert_eq!(
        (
            figures.count("hints_kept"),
            figures.count("hints_outstanding")
        ),
        (ended, 0),
        "the hints do not add up"
    );
    figures
}

/// n3 gets its tombstones half a grace period after the others.
fn late_deletes(duration: &str, fault: Option<Value>) -> Plan {
    let cut = json!({ "at": "2s", "for": "5s", "partition": { "isolate": "n3" } });
    let faults: Vec<_> = fault.into_iter().chain([cut]).collect();
    plan(
        &json!([put("1s", "n1"), { "at": "3s", "client": "c1", "do": "delete", "node": "n1" }]),
        json!({
            "duration": duration,
            "settle": "1s",
            "membership": { "kind": "fixed" },
            "deletion": { "kind": "grace", "after": "10s" },
            "repair": [{ "kind": "anti-entropy", "period": "300ms" }, { "kind": "pull" }],
            "fault": faults,
        }),
    )
}

fn put(at: &str, node: &str) -> Value {
    json!({ "at": at, "client": "c1", "do": "put", "node": node })
}

/// A script on keys whose replicas are n1 to n3, with n4 as their first fallback.
fn plan(steps: &Value, mut changes: Value) -> Plan {
    let mut plan = json!({
        "question": "What becomes of hints and tombstones?",
        "seed": 1,
        "warmup": "500ms",
        "duration": "20s",
        "cluster": { "nodes": 5, "spares": 1 },
        "storage": { "kind": "lsm" },
        "client": { "count": 2 },
        "network": [{ "links": "peers", "latency": { "exponential": "1ms" } }],
        "replication": { "kind": "sloppy", "n": 3, "r": 2, "w": 2 },
        "membership": { "kind": "heartbeat", "period": "200ms", "detector": { "dead_after": "1s" } },
        "repair": [{ "kind": "hint" }],
        "workload": { "kind": "script", "keys": KEYS, "preference": ["n1", "n2", "n3", "n4"], "value_bytes": 16, "step": steps },
    });
    plan.as_object_mut()
        .unwrap()
        .append(changes.as_object_mut().unwrap());
    Plan::simulated(plan).unwrap()
}

const KEYS: u64 = 20;
