//! The store keeps the last copy of every acknowledged write. If an option drops it by design, the verdict names that option.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::ops::Range;
use std::time::Duration;
use tidemark_core::event::{Event, Milestone};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::message::Method;
use tidemark_core::registry::Promise;
use tidemark_fuzz::{PlanMutation, broken, claims_of_simulation};
use tidemark_harness::backend::RunContext;
use tidemark_plan_language::{Plan, load};
use tidemark_verdict::{Coverage, Status};

/// If this fails, an old replica drops its keys although the new one has lost them since the hand-over.
#[test]
fn a_key_survives_a_fault_on_its_new_replica() {
    for fault in [
        WIPE_AFTER_JOIN,
        "fault=[{ at = '1s', join = 'n4' }, { at = '1500ms', bit_rot = 'n4' }]",
        "fault=[{ at = '1s', join = 'n4' }, { at = '1200ms', wipe = 'n4', restart_after = '10ms' }, { at = '1300ms', leave = 'n2' }, { at = '1900ms', wipe = 'n2' }]",
    ] {
        let Status::Held { evidence, .. } = status(&[fault]) else {
            panic!("{fault}: {:?}", status(&[fault]));
        };
        assert!(!evidence.contains("destroyed"), "{fault}: {evidence}");
    }
}

/// If this fails, a replacement ends while the old node is still handing over the only copies of its keys.
#[test]
fn a_replaced_node_that_answers_hands_over_its_keys_first() {
    let faults = "fault=[{ at = '600ms', replace = { node = 'n3', by = 'n4' } }]";
    let events = events(&[faults, "handover={ rate = 100, batch = 5 }"]);
    let is_of_end = |event: &Event| matches!(event, Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::LeftCluster);
    let is_of_move =
        |event: &Event| matches!(event, Event::Stored(stored) if stored.node == NodeId::node(4));
    assert!(
        events.iter().rposition(is_of_move).unwrap() < events.iter().position(is_of_end).unwrap()
    );
}

/// If this fails, one dead node keeps the last copies of other nodes' keys from them, or never gets its own.
#[test]
fn old_keys_reach_their_live_replicas_while_another_is_down() {
    let faults = "fault=[{ at = '600ms', leave = 'n3' }, { at = '1s', wipe = 'n1', restart_after = '10ms' }, { at = '1s', wipe = 'n2' }]";
    let events = events(&[faults, "handover.batch=5", "duration=5s"]);
    let keys_moved_to = |node: u16, seconds: Range<u64>| {
        let is_move = |event: &&Event| matches!(event, Event::Stored(stored) if stored.node == NodeId::node(node) && stored.method == Method::Move);
        events
            .iter()
            .filter(is_move)
            .filter(|event| seconds.contains(&event.at().as_secs()))
            .count()
    };
    assert!(keys_moved_to(1, 0..1) > 10 && keys_moved_to(2, 0..1) > 10);
    assert_eq!(keys_moved_to(1, 1..5), keys_moved_to(1, 0..1));
    assert_eq!(keys_moved_to(2, 5..8), keys_moved_to(2, 0..1));
}

/// If this fails, the old keys of a node that has restarted overwrite newer values in a store without clocks.
#[test]
fn a_late_offer_overwrites_no_value() {
    let status = status(&[
        "versioning={ kind = 'vote' }",
        "fault=[{ at = '600ms', leave = 'n3' }, { at = '800ms', crash = 'n3', restart_after = '1ms' }]",
        "workload.step=[{ at = '500ms', client = 'c1', do = 'put', node = 'n1', times = 2, every = '500ms' }]",
    ]);
    assert!(matches!(status, Status::Held { .. }), "{status:?}");
}

/// If this fails, a change drops the writes that a fallback has stored without hints.
#[test]
fn a_fallback_without_hints_keeps_its_writes_through_a_change() {
    let faults =
        "fault=[{ at = '0s', crash = 'n2', restart_after = '1s' }, { at = '1500ms', join = 'n4' }]";
    let status = status(&[SLOPPY, DETECTOR, faults, "deletion={ kind = 'hard' }"]);
    assert!(matches!(status, Status::Held { .. }), "{status:?}");
}

/// If this fails, a wipe excuses what the store loses afterwards.
#[test]
fn a_store_that_loses_a_write_is_caught_after_a_wipe() {
    let waits_for_nobody: PlanMutation = &|plan| {
        plan.replication.kind = "fire-and-forget".to_owned();
        plan.replication.options.insert("w".to_owned(), 0.into());
    };
    let drops_tombstones: PlanMutation = &|plan| plan.deletion.kind = "hard".to_owned();
    let plan = plan(&[
        "fault=[{ at = '100ms', wipe = 'all', restart_after = '10ms' }, { at = '400ms', for = '1s', links = 'peers', loss = 0.5 }]",
        "workload={ kind = 'uniform', keys = 200, reads = 0.1, deletes = 0.2, value_bytes = 1 }",
        "client.rate=100",
        "client.update=blind",
    ]);
    assert!(broken(&plan, &|_| {}).is_empty());
    for (mistake, evidence) in [
        (waits_for_nobody, "no node has stored it"),
        (drops_tombstones, "dropped its last copy"),
    ] {
        let broken = broken(&plan, mistake);
        assert!(
            broken[&Promise::KeepsLastCopy].contains(evidence),
            "{broken:?}"
        );
    }
}

/// If this fails, a power loss excuses the loss of a write that the node has acknowledged before its sync.
#[test]
fn a_store_that_does_not_sync_is_caught() {
    let never_syncs: PlanMutation = &|plan| {
        plan.storage.options.insert("sync".to_owned(), "off".into());
    };
    let plan = plan(&["fault=[{ at = '1s', power_loss = 'all', restart_after = '10ms' }]"]);
    assert!(broken(&plan, &|_| {}).is_empty());
    assert!(broken(&plan, never_syncs).contains_key(&Promise::KeepsLastCopy));
}

/// If this fails, a flipped bit in a call excuses the stale reads of another key.
#[test]
fn a_corrupted_call_excuses_only_its_keys() {
    let never_replicates: PlanMutation =
        &|plan| plan.replication.kind = "never-replicates".to_owned();
    let plan = plan(&[
        "fault=[{ at = '0s', for = '200ms', corrupt = 1 }]",
        "workload.keys=1",
        "replication={ kind = 'strict', n = 3, r = 2, w = 2 }",
        "workload.step=[{ at = '100ms', client = 'c1', do = 'put', node = 'n1', key = 'another key', times = 20, every = '1ms' }, { at = '500ms', client = 'c1', do = 'put', node = 'n1' }, { at = '1s', client = 'c1', do = 'get', node = 'n2' }]",
    ]);
    assert!(broken(&plan, &|_| {}).is_empty());
    assert!(broken(&plan, never_replicates).contains_key(&Promise::FreshWhenQuorumsOverlap));
}

/// If this fails, a fault excuses stale reads although it has destroyed no copy of their keys.
#[test]
fn a_fault_that_destroys_nothing_excuses_nothing() {
    let never_replicates: PlanMutation =
        &|plan| plan.replication.kind = "never-replicates".to_owned();
    for fault in [
        "wipe = 'n3', restart_after = '10ms'",
        "replace = { node = 'n3', by = 'n4' }",
    ] {
        let plan = plan(&[
            &format!("fault=[{{ at = '10ms', {fault} }}]"),
            "replication={ kind = 'strict', n = 3, r = 2, w = 2 }",
            "workload.step=[{ at = '500ms', client = 'c1', do = 'put', node = 'n1' }, { at = '1s', client = 'c1', do = 'get', node = 'n2' }]",
        ]);
        assert!(broken(&plan, &|_| {}).is_empty(), "{fault}");
        let broken = broken(&plan, never_replicates);
        assert!(
            broken.contains_key(&Promise::FreshWhenQuorumsOverlap),
            "{fault}: {broken:?}"
        );
    }
}

/// If this fails, a write that a fault has destroyed is blamed on the store, or passed over in silence.
#[test]
fn writes_that_a_fault_destroys_are_counted() {
    let status = status(&["fault=[{ at = '1s', wipe = 'all' }]"]);
    assert!(
        format!("{status:?}").contains("faults destroyed 200 writes"),
        "{status:?}"
    );
}

/// If this fails, an option that loses a write is not named as the cause.
#[test]
fn an_option_that_drops_a_write_is_named() {
    let outage = "fault=[{ at = '0s', crash = 'n2' }]";
    for (settings, option) in [
        (
            &[
                SLOPPY,
                DETECTOR,
                outage,
                "repair=[{ kind = 'hint', max_age = '100ms' }]",
            ][..],
            "max_age",
        ),
        (
            &[
                SLOPPY,
                DETECTOR,
                outage,
                "repair=[{ kind = 'hint', max_hints = 1, overflow = 'drop' }]",
            ],
            "overflow",
        ),
        (
            &[
                "replication={ kind = 'fire-and-forget', n = 1, r = 1, w = 0 }",
                outage,
            ],
            "w = 0",
        ),
        (&["deletion={ kind = 'hard' }", WIPE_AFTER_JOIN], "deletion"),
        (
            &["versioning={ kind = 'vote' }", WIPE_AFTER_JOIN],
            "versioning",
        ),
        (
            &[
                ROLL_BACK,
                "client.retries=3",
                "fault=[{ at = '0s', for = '600ms', links = 'peers', loss = 1 }]",
            ],
            "failed_write",
        ),
        (
            &[
                ROLL_BACK,
                "fault=[{ at = '1s', for = '600ms', links = 'peers', loss = 1 }]",
                "workload.step=[{ at = '500ms', client = 'c1', do = 'put', node = 'n1', times = 2, every = '600ms' }]",
                "replication.n=2",
                "cluster.nodes=2",
            ],
            "failed_write",
        ),
    ] {
        let status = status(settings);
        assert!(
            matches!(&status, Status::NotJudged(reason) if reason.cause.contains(option)),
            "{option}: {status:?}"
        );
    }
}

/// The verdict on the promise about last copies.
fn status(settings: &[&str]) -> Status {
    let end = Event::Milestone {
        at: Duration::ZERO,
        milestone: Milestone::Ended,
    };
    let coverage: Coverage = tidemark_metrics::coverage::of_events(std::slice::from_ref(&end));
    let claims = claims_of_simulation(&plan(settings), &coverage, None);
    let mut claims = claims.into_iter();
    let checked = claims.find(|checked| checked.name == Promise::KeepsLastCopy);
    checked.unwrap().claim.status
}

fn events(settings: &[&str]) -> Vec<Event> {
    let run = RunContext {
        plan: plan(settings),
        progress: Default::default(),
    };
    let mut events = Vec::new();
    tidemark_sim::simulate(&run, &mut Default::default(), &mut |event| {
        events.push(event)
    })
    .unwrap();
    events
}

fn plan(settings: &[&str]) -> Plan {
    let settings = Vec::from_iter(BASE.iter().chain(settings).map(ToString::to_string));
    load("strict", "sim", &settings)
        .unwrap_or_else(|error| panic!("{error:#}"))
        .1
}

/// Each of 200 keys is written once, to its one replica, half a second into the run.
const BASE: [&str; 12] = [
    "cluster={ nodes = 3, spares = 1 }",
    "replication={ kind = 'strict', n = 1, r = 1, w = 1 }",
    "storage={ kind = 'lsm' }",
    "repair=[]",
    "network=[]",
    "fault=[]",
    "events=all",
    "warmup=0s",
    "duration=2s",
    "settle=3s",
    "client.count=1",
    "workload={ kind = 'script', keys = 200, value_bytes = 1, step = [{ at = '500ms', client = 'c1', do = 'put', node = 'n1' }] }",
];
const WIPE_AFTER_JOIN: &str =
    "fault=[{ at = '1s', join = 'n4' }, { at = '1500ms', wipe = 'n4', restart_after = '10ms' }]";
const SLOPPY: &str = "replication={ kind = 'sloppy', n = 1, r = 1, w = 1 }";
const DETECTOR: &str =
    "membership={ kind = 'heartbeat', period = '100ms', detector = { dead_after = '250ms' } }";
const ROLL_BACK: &str = "replication={ kind = 'strict', n = 3, r = 2, w = 2, timeout = '200ms', failed_write = 'roll-back' }";
