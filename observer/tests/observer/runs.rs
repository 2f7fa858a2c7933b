//! Whole runs, small enough to compute every figure by hand.

use crate::script::Script;
use std::cell::Cell;
use tidemark_core::event::{DetailLevel, Event, Milestone, OperationKind, Outcome};
use tidemark_core::id::NodeId;
use tidemark_history::TableWriter;
use tidemark_metrics::judge::ConflictModel;
use tidemark_metrics::measured::{Figures, MaybeMeasured, Value};
use tidemark_metrics::observe::{RunFacts, RunResults, Side, observe, observe_files};
use tidemark_metrics::oracle::{Oracle, Verdict};
use tidemark_metrics::rows::rows;
use tidemark_report::explain::story;
use tidemark_stats::rate::{DistributionSummary, Rate};

fn facts(detail: DetailLevel) -> RunFacts {
    RunFacts {
        plan: "scripted".to_owned(),
        backend: "sim".to_owned(),
        seed: 7,
        time_scale: 1.0,
        detail,
        ..RunFacts::default()
    }
}

fn observed(text: &str) -> RunResults {
    observe(&facts(DetailLevel::All), Script::parse(text).events)
}

fn figures(text: &str) -> Figures {
    observed(text).figures
}

fn share(rate: &Rate) -> (u64, u64) {
    (rate.count, rate.of)
}

fn mean(figures: &Figures, name: &str) -> (Option<f64>, u64) {
    (figures.number(name), figures.observations(name))
}

fn spread(figures: &Figures, name: &str) -> DistributionSummary {
    match figures.value(name) {
        Some(Value::Spread(Some(spread))) => *spread,
        other => panic!("{name}: {other:?}"),
    }
}

fn counts(measured: &[&MaybeMeasured<u64>]) -> Vec<Option<u64>> {
    measured
        .iter()
        .map(|count| count.known().copied())
        .collect()
}

/// Three replicas. n2 is cut off from 100 to 200 ms and misses the second write.
const CUT: &str = "
    placed x n1 n2 n3
    c1.1 put x 10..20 as preload
    started 50
    fault cut partition 100..200
    c2.1 get x 60..62 -> c1.1
    c1.2 put x 110..115 from c1.1
    sent 111 c1.2 n1 n2 Store 1
    fate 111 n1 n2 Store 1 cut
    sent 111 c1.2 n1 n3 Store 1
    fate 111 n1 n3 Store 1 -
    received 113 c1.2 n1 n3 Store
    sent 113 c1.2 n3 n1 StoreReply 1
    fate 113 n3 n1 StoreReply 1 -
    received 114 c1.2 n3 n1 StoreReply
    c2.2 get x 120..125 -> c1.1
    c2.3 get x 130..131 -> c1.2
    c2.4 get x 140..190? 
    c2.5 get x 210..212 -> c1.1 c1.2
    healed 300
    ended 400";

#[test]
fn operations_count_in_the_phase_in_which_they_began() {
    let figures = figures(CUT);
    let phases: Vec<_> = figures
        .phases
        .iter()
        .map(|phase| {
            (
                phase.name.as_str(),
                phase.from_s,
                phase.until_s,
                phase.fault,
            )
        })
        .collect();
    assert_eq!(
        phases,
        [
            ("quiet", 0.05, 0.1, false),
            ("cut", 0.1, 0.2, true),
            ("after cut", 0.2, 0.3, false)
        ]
    );
    let per_phase = |figure: &dyn Fn(&tidemark_metrics::measured::PhaseFigures) -> (u64, u64)| {
        figures
            .phases
            .iter()
            .chain([&figures.whole])
            .map(figure)
            .collect::<Vec<_>>()
    };
    // The preload does not belong to the load.
    assert_eq!(
        per_phase(&|phase| share(&figures.share(&phase.figure("availability")))),
        [(1, 1), (3, 4), (1, 1), (5, 6)]
    );
    assert_eq!(
        per_phase(&|phase| share(&figures.share(&phase.figure("reads_available")))),
        [(1, 1), (2, 3), (1, 1), (4, 5)]
    );
    assert_eq!(
        per_phase(&|phase| share(&figures.share(&phase.figure("writes_available")))),
        [(0, 0), (1, 1), (0, 0), (1, 1)]
    );
    assert_eq!(
        per_phase(&|phase| share(&figures.share(&phase.figure("stale")))),
        [(0, 1), (1, 2), (0, 1), (1, 4)]
    );
    assert_eq!(
        per_phase(&|phase| share(&figures.share(&phase.figure("siblings")))),
        [(0, 1), (0, 2), (1, 1), (1, 4)]
    );
    assert_eq!(
        per_phase(&|phase| (
            figures.share(&phase.figure("availability")).count,
            figures.count(&phase.figure("unknown_outcomes"))
        )),
        [(1, 0), (3, 1), (1, 0), (5, 1)]
    );
    let t = figures
        .spread("t_staleness_mean_ms")
        .expect("a read was stale");
    assert!((4.99..5.01).contains(&t.max), "{t:?}");
    assert_eq!(
        figures.spread("k_staleness_mean").map(|k| (k.count, k.max)),
        Some((1, 1.0))
    );
    assert_eq!(figures.run.ended, Some(Milestone::Ended));
    assert_eq!(
        (figures.run.from_s, figures.run.until_s, figures.run.ended_s),
        (0.05, 0.3, 0.4)
    );
}

#[test]
fn time_is_cut_into_bins_that_add_up() {
    let figures = figures(CUT);
    let [bin] = &figures.over_time[..] else {
        panic!("half a second is one bin: {:?}", figures.over_time)
    };
    assert_eq!((bin.from_s, bin.until_s, bin.operations), (0.05, 0.3, 6));
    assert_eq!(share(&bin.stale), (1, 4));
}

#[test]
fn latency_counts_from_the_intended_start_and_for_each_outcome() {
    let figures = figures(CUT);
    let row = |kind, outcome, phase: &str| {
        let curve = figures
            .latency
            .iter()
            .find(|curve| (curve.kind, curve.outcome) == (kind, outcome))?;
        let phase = figures.spans().find(|span| span.name == phase)?;
        let ms = figures.spread(&phase.figure(&curve.mean()))?;
        Some((ms.count, ms.max.round()))
    };
    assert_eq!(
        row(OperationKind::Get, Outcome::Ok, "whole"),
        Some((4, 5.0))
    );
    assert_eq!(
        row(OperationKind::Get, Outcome::Ok, "quiet"),
        Some((1, 2.0))
    );
    assert_eq!(
        row(OperationKind::Get, Outcome::Unknown, "cut"),
        Some((1, 50.0))
    );
    assert_eq!(
        row(OperationKind::Put, Outcome::Ok, "whole"),
        Some((1, 5.0))
    );
    assert_eq!(row(OperationKind::Put, Outcome::Ok, "quiet"), None);
    let files = observed(CUT).files;
    let names: Vec<&str> = files.iter().map(|file| file.0.as_str()).collect();
    assert_eq!(
        names,
        [
            "latency-get-ok.hgrm",
            "latency-get-unknown.hgrm",
            "latency-put-ok.hgrm",
            "traffic.csv",
            "timeline.json",
            "histograms.hlog",
            "stale.csv"
        ]
    );
    // c2.2 began 5 ms after c1.2 was complete, and did not return it.
    let stale: Vec<_> = files[6].1.lines().skip(1).collect();
    assert_eq!(stale, ["c2.2,x,120000000,cut,5000000,1,c1.2,unmatched,"]);
}

/// A history may have the events of one instant in any order. If this fails, `why` tells effects before their causes.
#[test]
fn a_story_tells_causes_before_effects() {
    let script = "
        started 0
        stored 10 n1 x c1.1 Put 1 c1.1
        received 10 c1.1 c1 n1 Put
        sent 10 c1.1 n1 n2 Store 1
        sent 10 c1.1 c1 n1 Put 1
        sent 10 c1.1 n1 n3 Store 1
        received 10 c1.1 n3 n1 StoreReply
        c1.1 put x 10..10
        healed 3000";
    let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
    let write = "c1.1".parse().unwrap();
    let story = story(write, ConflictModel::Siblings, 1.0, events)
        .unwrap()
        .unwrap();
    let lines = story.lines().skip(2).filter(|line| !line.is_empty());
    let said = lines.filter_map(|line| line.trim_start().split_once("  "));
    assert_eq!(
        said.map(|(_, said)| said).collect::<Vec<_>>(),
        [
            "c1.1  put of x begins, without a context",
            "c1.1  c1 → n1  Put",
            "c1.1  n1 handles Put from c1",
            "n1 holds c1.1, by Put",
            "c1.1  n1 → n2  Store",
            "c1.1  n1 → n3  Store",
            "c1.1  n1 handles StoreReply from n3",
            "c1.1  put is acknowledged",
            "no answer from n2",
        ]
    );
}

/// If this fails, `why` mixes up the hops of a request that takes no time, or the read with the write that it missed.
#[test]
fn a_story_follows_a_forwarded_write_and_a_read_through_one_instant() {
    let script = "
        started 0
        c1.1 put x 10..10
        c1.2 get x 10..10 at n2 on n2
        sent 10 c1.1 c1 n2 Put 1
        received 10 c1.1 c1 n2 Put
        sent 10 c1.1 n2 n1 Forward 1
        received 10 c1.1 n2 n1 Forward
        stored 10 n1 x c1.1 Forward 1 c1.1
        sent 10 c1.1 n1 n3 Store 1
        received 10 c1.1 n1 n3 Store
        sent 10 c1.1 n3 n1 StoreReply 1
        received 10 c1.1 n3 n1 StoreReply
        sent 10 c1.1 n1 n2 ForwardReply 1
        received 10 c1.1 n1 n2 ForwardReply
        sent 10 c1.2 c1 n2 Get 1
        received 10 c1.2 c1 n2 Get
        did 10 n3 hint-kept n2 1 c1.1
        healed 3000";
    let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
    let read = "c1.2".parse().unwrap();
    let story = story(read, ConflictModel::Siblings, 1.0, events)
        .unwrap()
        .unwrap();
    let steps = story
        .lines()
        .filter_map(|line| line.split_once("0.010000 s  "));
    assert_eq!(
        steps.map(|(_, step)| step).collect::<Vec<_>>(),
        [
            "c1.1  put of x begins, without a context",
            "c1.1  c1 → n2  Put",
            "c1.1  n2 handles Put from c1",
            "c1.1  n2 → n1  Forward",
            "c1.1  n1 handles Forward from n2",
            "n1 holds c1.1, by Forward from n2",
            "c1.1  n1 → n3  Store",
            "c1.1  n3 handles Store from n1",
            "c1.1  n3 keeps a hint for n2",
            "c1.1  n3 → n1  StoreReply",
            "c1.1  n1 handles StoreReply from n3",
            "c1.1  n1 → n2  ForwardReply",
            "c1.1  n2 handles ForwardReply from n1",
            "c1.1  put is acknowledged",
            "c1.2  get of x begins, at n2",
            "c1.2  c1 → n2  Get",
            "c1.2  n2 handles Get from c1",
            "c1.2  get is answered: returned nothing, from n2",
        ]
    );
}

/// If this fails, `why` leaves out how a deleted value came back, or names the second arrival of a missed write as the first.
#[test]
fn a_story_tells_when_a_replica_got_a_value_again_and_first() {
    let told = |operation: &str, script: &str| {
        let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
        let story = story(
            operation.parse().unwrap(),
            ConflictModel::Siblings,
            1.0,
            events,
        );
        story.unwrap().unwrap()
    };
    let again = told(
        "c1.3",
        "started 0
         c1.1 put x 0..2
         stored 1 n2 x c1.1 Store 1 c1.1
         c1.2 put x 10..12 from c1.1
         stored 11 n2 x c1.2 Store 2 c1.2
         stored 20 n2 x c1.1 Repair 1 c1.1
         c1.3 get x 30..31 on n2 -> c1.1
         healed 3000",
    );
    let part = "n2 holds c1.1 in place of c1.2, by Repair";
    assert!(again.contains(part), "{again}");
    let first = told(
        "c2.1",
        "started 0
         c1.1 put x 0..2
         c1.2 put x 10..12 from c1.1
         c2.1 get x 30..40 on n2 -> c1.1
         stored 35 n2 x c1.2 Store 2 c1.2
         stored 60 n2 x c1.2 Store 2 c1.2
         healed 3000",
    );
    assert!(first.contains("at 0.035000 s it got c1.2"), "{first}");
}

/// If this fails, `why` misses a write that arrives inside a later one, reports a loss that the disk prevented, or overlooks a replica.
#[test]
fn a_story_follows_a_write_through_later_writes_and_restarts() {
    let script = "started 0
         placed x n1 n2 n3 n4
         c1.1 put x 0..2
         stored 1 n1 x c1.1 Put 1 c1.1
         stored 1 n2 x c1.1 Store 1 c1.1
         restarted 5 n1
         stored 5 n1 x - FetchReply 1 c1.1
         restarted-empty 6 n2
         c1.2 put x 10..12 from c1.1
         stored 11 n1 x c1.2 Put 2 c1.2
         received 20 c1.2 n5 n3 Handoff
         stored 20 n3 x c1.2 Handoff 2 c1.2
         restarted-empty 30 n1
         c2.1 put x 40..42
         stored 41 n4 x c2.1 Put 3 c2.1
         received 50 - n3 n2 Sweep
         stored 50 n2 x - Repair 2 c1.2
         healed 3000";
    let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
    let write = "c1.1".parse().unwrap();
    let told = story(write, ConflictModel::Siblings, 1.0, events);
    let told = told.unwrap().unwrap();
    let (_, spread) = told.split_once("Where the write went:\n").unwrap();
    assert_eq!(
        Vec::from_iter(spread.lines().map(str::trim)),
        [
            "n1 got it at 0.001000 s (the write itself)",
            "n2 got it at 0.001000 s (the write itself)",
            "n2 restarted without it at 0.006000 s",
            "n3 got c1.2, which replaces it, from n5 at 0.020000 s (hint)",
            "n2 got c1.2, which replaces it, from n3 at 0.050000 s (anti-entropy)",
            "n4 is a replica, but has not reported storing it",
        ]
    );
}

/// If this fails, `why` judges a whole run to explain one of its first operations, or misses what happened long after that operation.
#[test]
fn a_story_reads_the_events_after_its_operation_once() {
    let others = (1..=100).map(|n| format!("c2.{n} put y {0}..{0}\n", 100 + n));
    let script = "started 0
         c1.1 put x 0..2
         stored 1 n1 x c1.1 Put 1 c1.1
         c1.2 get x 10..11 on n2
         c1.3 put x 300..302 from c1.1
         received 400 - n1 n2 Sweep
         stored 400 n2 x - Repair 2 c1.3
         crashed 500 n2
         "
    .to_owned();
    let all = Script::parse(&(script + &String::from_iter(others))).events;
    let taken = Cell::new(0);
    let count = |_: &Event| taken.set(taken.get() + 1);
    let events = || Ok::<_, ()>(all.iter().cloned().inspect(count).map(Ok));
    let read = "c1.2".parse().unwrap();
    let told = story(read, ConflictModel::Siblings, 1.0, events);
    let told = told.unwrap().unwrap();
    for part in ["at 0.400000 s it got c1.3 (anti-entropy)", "0.500000 s  n2"] {
        assert!(told.contains(part), "{told}");
    }
    assert!(taken.get() < all.len() + 10, "{taken:?} of {}", all.len());
}

/// If this fails, `why` says that a replica still lacks a delete, although it has the write that took the tombstone's place.
#[test]
fn a_story_follows_a_tombstone_into_the_writes_that_replace_it() {
    let script = "started 0
         placed x n1 n2
         c1.1 delete x 0..2
         stored 1 n1 x c1.1 Delete 1 c1.1
         c2.1 put x 10..12
         stored 11 n1 x c2.1 Put 2 c2.1
         stored 20 n2 x - Repair 2 c2.1
         healed 3000";
    let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
    let delete = "c1.1".parse().unwrap();
    let told = story(delete, ConflictModel::Siblings, 1.0, events);
    let told = told.unwrap().unwrap();
    assert!(told.contains("n2 got c2.1, which replaces it,"), "{told}");
}

/// If this fails, `why` does not tell which replica brought a deleted value back.
#[test]
fn a_story_names_the_replica_that_missed_a_delete() {
    let script = "started 0
         c1.1 put x 0..2
         stored 1 n2 x c1.1 Store 1 c1.1
         stored 1 n3 x c1.1 Store 1 c1.1
         c1.2 delete x 10..12 from c1.1
         received 11 c1.2 n1 n2 Store
         stored 11 n2 x c1.2 Store 2 c1.2
         stored 30 n2 x c1.2 Collect 3
         did 30 n2 collected n1 1 c1.2
         received 60 - n3 n2 Repair
         stored 60 n2 x - Repair 1 c1.1
         received 70 c2.1 n1 n2 Fetch
         c2.1 get x 69..71 on n2 -> c1.1
         healed 3000";
    let mut events = Script::parse(script).events;
    for event in &mut events {
        if let Event::Upkeep(collected) = event {
            collected.key = "x".into();
        }
    }
    let events = || Ok::<_, ()>(events.iter().cloned().map(Ok));
    let told = story(
        "c2.1".parse().unwrap(),
        ConflictModel::Siblings,
        1.0,
        events,
    );
    let told = told.unwrap().unwrap();
    for part in [
        "n2 holds nothing, by Collect\n",
        "n2 holds c1.1, by Repair from n3\n",
        "tombstone collected; c1.1 came back from n3, which had never received c1.2\n",
    ] {
        assert!(told.contains(part), "{part}: {told}");
    }
}

/// If this fails, `why` does not blame a restart for what a program forgot, or does not tell what its nodes returned at the end.
#[test]
fn a_restart_is_the_likely_cause_if_nodes_report_nothing() {
    let script = "started 0
         fault all crash 20..30 n1
         c1.1 put x 0..2
         crashed 20 n1
         restarted-empty 30 n1
         c2.1 get x 40..41 on n1
         stored 50 n1 x - Get 1
         healed 3000";
    let told = |operation: &str| {
        let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
        let story = story(
            operation.parse().unwrap(),
            ConflictModel::OneValue,
            1.0,
            events,
        );
        story.unwrap().unwrap()
    };
    let read = told("c2.1");
    let cause = "n1 answered without c1.1; likely cause: lost in a restart (all)\n";
    assert!(read.contains(cause), "{read}");
    let write = told("c1.1");
    assert!(write.contains("n1 returns nothing\n"), "{write}");
}

/// If this fails, readers of a story have to know the plan's rules for its normal network.
#[test]
fn a_story_names_a_rule_only_if_it_is_a_fault_or_lost_the_message() {
    let script = "started 0
         fault slow latency 5..50
         c1.1 put x 10..20
         sent 11 c1.1 n1 n2 Store 1
         fate 11 n1 n2 Store 1 peers+slow 3 3
         sent 11 c1.1 n1 n3 Store 1
         fate 11 n1 n3 Store 1 peers+drops
         healed 3000";
    let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
    let told = story(
        "c1.1".parse().unwrap(),
        ConflictModel::Siblings,
        1.0,
        events,
    );
    let told = told.unwrap().unwrap();
    for part in [
        "n1 → n2  Store arrives after 3\u{a0}ms (slow)\n",
        "n1 → n3  Store is lost (drops)\n",
    ] {
        assert!(told.contains(part), "{part}: {told}");
    }
}

/// If this fails, a stale read is blamed on a partition that had nothing to do with its write.
#[test]
fn a_stale_read_is_blamed_only_on_a_fault_that_touched_the_write() {
    let blamed = |events: &str| {
        let script = format!(
            "placed x n1 n2 n3
             started 0
             fault cut partition 1..50
             c1.1 put x 5..10
             sent 5 c1.1 c1 n1 Put 1
             {events}
             healed 3000"
        );
        figures(&script).causes.known().unwrap().rows[0]
            .fault
            .clone()
    };
    for stale_read in [
        "did 7 n4 hint-kept n2 1 c1.1 \n c2.1 get x 19..25 on n2",
        "c2.1 get x 19..25 on n5",
        "fate 6 n3 n2 Append 1 - \n c2.1 get x 2000..2005 on n2",
    ] {
        let with_cut = |link: &str| blamed(&format!("fate 2 {link} Gossip 1 cut \n {stale_read}"));
        assert_eq!(with_cut("n1 n2").as_deref(), Some("cut"), "{stale_read}");
        assert_eq!(with_cut("n1 n6"), None, "{stale_read}");
    }
}

/// If this fails, users are not told why a key has siblings.
#[test]
fn a_story_explains_siblings_by_the_contexts_of_their_writes() {
    let script = "started 0
         c1.1 put x 0..2
         c1.2 put x 10..12
         c2.1 put x 20..22 from c1.1
         c3.1 get x 30..31 -> c1.2 c2.1
         healed 3000";
    let events = || Ok::<_, ()>(Script::parse(script).events.into_iter().map(Ok));
    let told = story(
        "c3.1".parse().unwrap(),
        ConflictModel::Siblings,
        1.0,
        events,
    );
    let told = told.unwrap().unwrap();
    for part in [
        "c1.2 was written without a context",
        "c2.1 replaces only what c1.1 had returned",
    ] {
        assert!(told.contains(part), "{told}");
    }
}

/// If this fails, ordinary staleness after a fault passes for its aftermath, or the aftermath ends too early.
#[test]
fn replicas_have_caught_up_once_no_read_misses_a_write_of_the_fault() {
    let figures = figures(
        "placed x n1 n2
         started 0
         fault cut partition 100..200
         c1.1 put x 10..20
         c1.2 put x 110..120 from c1.1
         c2.1 get x 250..251 -> c1.1
         c2.2 get x 260..261 -> c1.2
         c1.3 put x 300..310 from c1.2
         c2.3 get x 320..321 -> c1.2
         healed 400",
    );
    let after = figures.phases.last().unwrap();
    assert_eq!(share(&figures.share(&after.figure("stale"))), (2, 3));
    assert_eq!(after.caught_up_s, Some(0.05));
}

#[test]
fn a_fault_is_charged_with_what_it_touched() {
    let figures = figures(&format!(
        "{CUT}\n fault idle latency 210..220\n fault down crash 230..240 n2\n crashed 230 n2"
    ));
    let faults: Vec<_> = figures
        .faults
        .iter()
        .map(|fault| {
            let touched = counts(&[&fault.messages, &fault.operations]);
            (
                fault.name.as_str(),
                touched,
                fault.machines,
                fault.vacuous.known().copied(),
            )
        })
        .collect();
    assert_eq!(
        faults,
        [
            ("cut", vec![Some(1), Some(1)], 0, Some(false)),
            ("idle", vec![Some(0), Some(0)], 0, Some(true)),
            ("down", vec![Some(0), Some(0)], 1, Some(false)),
        ]
    );
    let cut = &figures.phases[1];
    let touched = ["messages", "messages_touched", "operations_touched"]
        .map(|name| figures.number(&cut.figure(name)));
    assert_eq!(touched, [Some(3.0), Some(1.0), Some(1.0)]);
}

#[test]
fn legs_are_measured_where_messages_arrive() {
    let figures = figures(CUT);
    let legs = figures.legs.known().expect("every message was kept");
    let found: Vec<_> = legs
        .iter()
        .map(|leg| (leg.name.as_str(), leg.ms.count, leg.ms.max.round()))
        .collect();
    assert_eq!(found, [("W", 1, 2.0), ("A", 1, 1.0)]);
    assert_eq!(legs[0].quantiles_ms.len(), 1001);
}

#[test]
fn what_was_not_kept_is_missing_and_not_zero() {
    let figures = observe(&facts(DetailLevel::None), Script::parse(CUT).events).figures;
    let reason = "it needs events = \"all\", which only Tidemark's own nodes report";
    assert_eq!(figures.legs, MaybeMeasured::Missing(reason.to_owned()));
    assert_eq!(
        figures.missing("lost_writes"),
        Some("it needs events = \"arrivals\", which some stores cannot report")
    );
    assert!(figures.missing("keys_diverged_at_heal").is_some());
    assert!(figures.freshness.arrivals.missing().is_some());
    assert_eq!(
        ["messages", "messages_touched"].map(|name| figures.number(name)),
        [None, None]
    );
    assert!(figures.faults[0].vacuous.missing().is_some());
    let missing = rows(&figures)
        .into_iter()
        .find(|row| row.metric == "lost_writes");
    assert_eq!(missing.map(|row| (row.value, row.count)), Some((None, 0)));
}

#[test]
fn the_files_give_the_same_figures() {
    let events = Script::parse(CUT).events;
    let mut files: [Vec<u8>; 5] = Default::default();
    let mut tables = TableWriter::new(files.each_mut()).unwrap();
    events.iter().for_each(|event| tables.write(event).unwrap());
    tables.flush().unwrap();
    drop(tables);
    let again = observe_files(
        &facts(DetailLevel::All),
        files.each_ref().map(Vec::as_slice),
    )
    .unwrap();
    assert_eq!(again, observed(CUT));
    let json = serde_json::to_string(&again.figures).unwrap();
    assert_eq!(
        serde_json::from_str::<Figures>(&json).unwrap(),
        again.figures
    );
}

/// If this fails, the plot of clock distance shows a lag at the wrong time, or of the wrong size.
#[test]
fn clock_distance_is_added_up_by_the_time_at_which_reads_started() {
    let files = observed(
        "started 0
         c1.1 put x 0..10 by n1 clock n1:1
         c2.1 get x 20..21 -> c1.1 clock n1:1
         c1.2 put x 200..210 by n1 clock n1:2
         c2.2 get x 240..260 -> c1.1 clock n1:1
         c3.1 put x 400..410 by n2 clock n1:2 n2:3
         c2.3 get x 510..511 -> c1.1 clock n1:1
         c2.4 get x 520..521 -> c1.2 clock n1:2
         healed 1000",
    )
    .files;
    let table = files.iter().find(|(name, _)| name == "clock-distance.csv");
    // The reads lack 0 and 1 events, and then 1 + 3 and 3.
    assert_eq!(
        table.expect("the reads have clocks").1,
        "from_ns,reads,sum,max\n0,2,1,1\n500000000,2,7,4\n"
    );
}

#[test]
fn t_star_is_what_the_answering_replicas_allow() {
    // The write reaches n1 at once, n2 30 ms and n3 50 ms after its completion. The read reaches n2 after 4 ms and n3 after 9 ms.
    let run = |answered: &str| {
        figures(&format!(
            "started 0
             c1.1 put x 0..1
             received 1 c1.1 n1 n1 Store
             c1.2 put x 10..20 from c1.1
             received 20 c1.2 g1 n1 Store
             received 50 c1.2 g1 n2 Store
             received 70 c1.2 g1 n3 Store
             received 34 c1.3 g1 n2 Fetch
             received 39 c1.3 g1 n3 Fetch
             received 31 c1.3 g1 n1 Fetch
             c1.3 get x 30..45 on {answered} -> c1.1
             received 91 c1.4 g1 n2 Fetch
             c1.4 get x 90..95 on n2 -> c1.2     # not the first read after the write
             ended 100"
        ))
        .freshness
    };
    let t_star = |answered: &str| {
        let freshness = run(answered);
        let arrivals = freshness
            .arrivals
            .known()
            .expect("arrivals are known")
            .clone();
        (arrivals.pairs, arrivals.never, arrivals.t_star_ms.max)
    };
    assert_eq!(t_star("n2"), (1, 0, 26.0));
    assert_eq!(t_star("n3"), (1, 0, 41.0));
    assert_eq!(t_star("n2 n3"), (1, 0, 26.0));
    assert_eq!(t_star("n3 n1"), (1, 0, 0.0));
    assert_eq!(
        run("n1")
            .arrivals
            .known()
            .map(|arrivals| share(&arrivals.at_zero)),
        Some((1, 1))
    );
    assert!(run("n4").arrivals.missing().is_some(), "n4 was never asked");
}

#[test]
fn a_write_that_never_arrives_is_never_fresh() {
    let figures = figures(
        "started 0
         c1.1 put x 0..1
         received 1 c1.1 g1 n1 Store
         received 3 c1.2 g1 n2 Fetch
         c1.2 get x 2..4 on n2
         c1.3 put y 10..11
         received 12 c1.3 g1 n1 Store
         received 15 c1.4 g1 n1 Fetch
         c1.4 get y 14..16 on n1 -> c1.3
         ended 100",
    );
    let arrivals = figures
        .freshness
        .arrivals
        .known()
        .expect("arrivals are known");
    assert_eq!(
        (arrivals.pairs, arrivals.never, share(&arrivals.at_zero)),
        (2, 1, (1, 2))
    );
    let estimate = &figures.freshness.t_visibility;
    assert_eq!(estimate[0].from_arrivals_ms, MaybeMeasured::Known(0.0));
    assert!(estimate[1].from_arrivals_ms.missing().is_some());
}

/// If this fails, a write whose arrival a killed node never reported counts as one that never arrived, although reads returned it.
#[test]
fn a_gap_in_the_history_leaves_out_the_writes_whose_arrivals_it_may_hide() {
    let calm_pair = |number: u32| {
        let [start, arrival, end] = [0, 1, 2].map(|offset| 40 + 10 * number + offset);
        let [read_start, read_arrival, read_end] = [start, arrival, end].map(|time| time + 5);
        format!(
            "c2.{number} put k{number} {start}..{end}
             received {arrival} c2.{number} g1 n2 Store
             received {read_arrival} c3.{number} g1 n2 Fetch
             c3.{number} get k{number} {read_start}..{read_end} on n2 -> c2.{number}\n"
        )
    };
    let counts = |gap: &str, calm_pairs: u32| {
        let calm: String = (1..=calm_pairs).map(calm_pair).collect();
        let figures = figures(&format!(
            "started 0
             c1.1 put a 0..2                   # never arrives at n2, and is read before the gap
             received 1 c1.1 g1 n1 Store
             received 4 c1.2 g1 n2 Fetch
             c1.2 get a 3..5 on n2
             c1.3 put b 11..13                 # is read during the gap
             c1.4 get b 14..16 on n2 by n2 -> c1.3
             c1.5 put c 17..21                 # completes after the gap
             {gap}
             received 31 c1.6 g1 n2 Fetch
             c1.6 get c 30..32 on n2 -> c1.5
             {calm}
             ended 1000"
        ));
        let arrivals = figures.freshness.arrivals.known();
        arrivals.map(|arrivals| (arrivals.pairs, arrivals.never, arrivals.unmatched))
    };
    assert_eq!(counts("", 50), Some((53, 3, 0)));
    assert_eq!(counts("gap observer 10..20 0", 50), Some((53, 3, 0)));
    assert_eq!(counts("gap n2~1 10..20 0", 50), Some((51, 1, 2)));
    assert_eq!(counts("gap n2~1 10..20 7", 50), Some((51, 1, 2)));
    assert_eq!(counts("gap n3~1 10..20 0", 50), Some((53, 3, 0)));
    // Two of 13 pairs are too many to leave out.
    assert_eq!(counts("gap n2~1 10..20 0", 10), None);
    assert_eq!(counts("", 10), Some((13, 3, 0)));
}

#[test]
fn the_freshness_curve_counts_by_age() {
    let figures = figures(
        "started 0
         c1.1 put x 0..10
         c1.2 put x 20..30 from c1.1
         c1.3 get x 30..31 -> c1.1          # at age 0, after the client's own write
         c2.1 get x 32..33 -> c1.1
         c2.2 get x 32..33 -> c1.2
         c2.3 get x 50..51 -> c1.2
         ended 100",
    );
    let curve = &figures.freshness.curve;
    let bins: Vec<_> = curve
        .iter()
        .map(|bin| (bin.from_ms, bin.until_ms, share(&bin.fresh), bin.isotonic))
        .collect();
    assert_eq!(
        bins,
        [
            (0.0, 0.1, (0, 1), 0.0),
            (1.5, 2.2, (1, 2), 0.5),
            (15.0, 22.0, (1, 1), 1.0)
        ]
    );
    assert_eq!(share(&figures.freshness.at_zero), (0, 1));
}

#[test]
fn clock_distance_is_to_the_join_of_what_was_complete() {
    let figures = figures(
        "started 0
         c1.1 put x 0..10 by n1 clock n1:1
         c1.2 put x 20..30 by n1 clock n1:2
         c2.1 put x 20..30 by n2 clock n1:1 n2:3   # n2 counts other keys too
         c2.2 put x 35..50 by n2 clock n1:2 n2:4
         c3.1 get x 40..41 -> c1.1 clock n1:1
         ended 100",
    );
    // The join is n1:2 n2:3. The read is one behind on n1 and three on n2, but misses only two writes.
    let names = [
        "clock_distance_l1_mean",
        "clock_distance_l_infinity_mean",
        "version_lag_mean",
    ];
    assert_eq!(
        names.map(|name| spread(&figures, name).max),
        [4.0, 3.0, 2.0]
    );
}

#[test]
fn a_write_is_lost_when_nobody_holds_it_or_what_superseded_it() {
    let lost = |last: &str| {
        let figures = figures(&format!(
            "started 0
             c1.1 put x 0..10
             stored 5 n1 x c1.1 Put 1 c1.1
             stored 6 n2 x c1.1 Store 1 c1.1
             c1.2 put x 20..30 from c1.1
             stored 25 n1 x c1.2 Put 2 c1.2
             c2.1 put x 20..29?
             {last}
             ended 100"
        ));
        let lost = figures.rate("lost_writes").expect("arrivals were kept");
        (share(lost), figures.examples("lost_writes").to_vec())
    };
    // n2 is behind, but n1 has the write that supersedes what n2 holds.
    assert_eq!(lost(""), ((0, 2), vec![]));
    // Once n1 is wiped, only the superseded write is left. The unknown write never counts as lost.
    assert_eq!(
        lost("restarted-empty 40 n1"),
        ((1, 2), vec!["c1.2 of x".to_owned()])
    );
    let both = "restarted-empty 40 n1\nrestarted-empty 41 n2";
    assert_eq!(lost(both).0, (2, 2));
    assert_eq!(
        lost(&format!("{both}\nstored 50 n2 x c1.2 Repair 2 c1.2")).0,
        (0, 2)
    );
    // A restarted node holds only what it then reports, which may be nothing.
    let said = "restarted 40 n1\nstored 40 n1 x - FetchReply 2 c1.2";
    assert_eq!(lost(said).0, (0, 2));
    assert_eq!(lost("restarted 40 n1").0, (1, 2));
    assert_eq!(lost("stored 40 n1 x - Repair 0").0, (1, 2));
}

#[test]
fn replicas_have_converged_when_the_last_difference_is_gone() {
    let convergence = |last: &str| {
        let figures = figures(&format!(
            "placed x n1 n2
             placed y n2 n3
             started 0
             stored 5 n1 x c1.1 Put 1 c1.1
             stored 6 n2 x c1.1 Store 1 c1.1
             stored 7 n2 y c1.2 Store 5 c1.2
             stored 8 n1 y c1.2 Put 6 c1.2           # n1 is no replica of y
             healed 1000
             {last}
             ended 5000"
        ));
        (
            figures.observations("keys_diverged_at_heal"),
            figures.count("keys_diverged_at_heal"),
            figures.count("keys_diverged_at_end"),
            figures.number("converged_after_heal_s"),
        )
    };
    assert_eq!(convergence(""), (2, 1, 1, None));
    assert_eq!(
        convergence("stored 1500 n3 y c1.2 Repair 5 c1.2"),
        (2, 1, 0, Some(0.5))
    );
    assert_eq!(
        convergence("stored 900 n3 y c1.2 Repair 5 c1.2"),
        (2, 0, 0, Some(0.0))
    );
    let again = "stored 1500 n3 y c1.2 Repair 5 c1.2\nstored 1600 n1 x c1.3 Put 7 c1.3\nstored 1750 n2 x c1.3 Store 7 c1.3";
    assert_eq!(convergence(again), (2, 1, 0, Some(0.75)));
    let wiped = "stored 1500 n3 y c1.2 Repair 5 c1.2\nrestarted-empty 1600 n1";
    assert_eq!(convergence(wiped), (2, 1, 1, None));
    assert_eq!(
        convergence(&format!(
            "{wiped}\nrestarted-empty 1700 n2\nrestarted-empty 1800 n3"
        )),
        (2, 1, 0, Some(0.8))
    );
    // A replica that has nothing left equals one that never had anything.
    let nothing = "stored 1500 n2 y - Bulk 9";
    assert_eq!(convergence(nothing), (2, 1, 0, Some(0.5)));
    let said = "stored 1500 n3 y c1.2 Repair 5 c1.2\nrestarted 1600 n1\nstored 1600 n1 x - FetchReply 1 c1.1";
    assert_eq!(convergence(said), (2, 1, 0, Some(0.6)));
    let unhealed = figures("placed x n1 n2\nstored 5 n1 x c1.1 Put 1 c1.1\nended 10");
    assert_eq!(
        unhealed.missing("keys_diverged_at_heal"),
        Some("the run was stopped before the replicas had time to settle")
    );
}

#[test]
fn repairs_are_told_apart_and_hints_counted() {
    let figures = figures(
        "placed x n1 n2 n3
         started 0
         stored 5 n1 x c1.1 Put 1 c1.1
         stored 6 n2 x c1.2 Repair 1 c1.1        # a read found it behind
         stored 7 n3 x - Repair 1 c1.1           # no read did: a sweep
         stored 8 n3 x c1.1 Handoff 2 c1.1
         stored 9 n3 x - BulkReply 3 c1.1
         sent 6 c1.2 n1 n2 Repair 1
         fate 6 n1 n2 Repair 1 -
         sent 7 - n1 n3 Repair 1
         fate 7 n1 n3 Repair 1 -
         fate 7 n1 n3 Sweep 1 -
         fate 7 n3 n1 Sweep 1 -
         fate 8 n1 n3 Handoff 1 -
         did 10 n1 swept n3 40
         did 11 n1 hint-kept n3 1
         did 12 n1 hint-kept n3 2
         did 13 n2 hint-kept n3 1
         did 14 n2 hint-dropped n3 1
         did 15 n1 hint-delivered n3 1
         did 16 n2 hint-expired n3 0
         restarted-empty 17 n4
         ended 5000",
    );
    let paths = ["read", "hint", "sweep", "pull"].into_iter().map(|name| {
        let count = |what| {
            figures
                .number(&format!("{name}_repair_{what}"))
                .expect("all was kept") as u64
        };
        (name, count("mended"), count("messages"), count("bytes"))
    });
    let expected = [
        ("read", 1, 1, 100),
        ("hint", 1, 1, 100),
        ("sweep", 1, 3, 300),
        ("pull", 1, 0, 0),
    ];
    assert_eq!(paths.collect::<Vec<_>>(), expected);
    let hints = ["kept", "delivered", "expired", "dropped", "outstanding"];
    assert_eq!(
        hints.map(|fate| figures.count(&format!("hints_{fate}"))),
        [3, 1, 1, 1, 1]
    );
    assert_eq!(figures.count("sweep_keys_compared"), 40);
}

#[test]
fn repairs_at_idle_are_those_sent_a_second_after_all_was_equal_and_nobody_asked() {
    let at_idle = |last: &str| {
        let figures = figures(&format!(
            "placed x n1 n2
             started 0
             c1.1 put x 1..5 on n1
             stored 3 n1 x c1.1 Put 1 c1.1
             healed 1000
             stored 2000 n2 x c1.1 Repair 1 c1.1
             sent 1990 c1.2 n1 n2 Repair 1
             {last}
             ended 9000"
        ));
        figures.number("repairs_at_idle").map(|count| count as u64)
    };
    assert_eq!(at_idle(""), Some(0));
    assert_eq!(
        at_idle("sent 2999 - n1 n2 Repair 2"),
        Some(0),
        "still settling"
    );
    assert_eq!(
        at_idle("sent 3000 - n1 n2 Repair 2\nsent 4000 c1.1 n1 n2 Handoff 1"),
        Some(2)
    );
    assert_eq!(
        at_idle("sent 3000 - n1 n2 Sweep 2"),
        Some(0),
        "it only compares"
    );
    assert_eq!(
        at_idle("c1.2 get x 3000..3500\nsent 4400 c1.2 n1 n2 Repair 2"),
        Some(0)
    );
    assert_eq!(
        at_idle("stored 3000 n2 x c1.3 Repair 2 c1.3"),
        Some(0),
        "they differ, so they were never idle"
    );
}

#[test]
fn the_lag_of_a_replica_runs_from_the_writes_completion() {
    let figures = figures(
        "placed x n1 n2 n3
         started 0
         c1.1 put x 1..10 on n1
         stored 3 n1 x c1.1 Put 1 c1.1
         stored 25 n2 x c1.1 Store 1 c1.1
         stored 40 n2 x c1.1 Repair 1 c1.1       # the same again
         stored 50 n4 x c1.1 Store 1 c1.1        # no replica
         c1.2 put x 100..110 on n1 n2
         stored 103 n1 x c1.2 Put 2 c1.2
         stored 105 n2 x c1.2 Store 2 c1.2
         stored 210 n3 x c1.2 Store 2 c1.2
         ended 5000",
    );
    let writes = figures.count("replicated_writes");
    let lags = (figures.replication_lags().zip(1..))
        .map(|(lag, replica)| (replica, writes, lag.count, lag.max.round()));
    assert_eq!(
        lags.collect::<Vec<_>>(),
        [(1, 2, 2, 0.0), (2, 2, 2, 15.0), (3, 2, 1, 100.0)]
    );
}

#[test]
fn what_is_left_out_is_counted() {
    let figures = figures(
        "c1.1 get x 5..6
         started 10
         c1.2 get x 15..16
         c1.3 put x 20..
         c1.4 get x 30..31 -> c9.9
         c1.5 put x 40..50
         c1.6 get x 60..61 -> c9.9
         ended 100",
    );
    let excluded: Vec<_> = figures
        .excluded
        .iter()
        .map(|it| (it.count, it.what.as_str()))
        .collect();
    assert_eq!(
        excluded,
        [
            (2, "reads of keys that had no complete write yet"),
            (1, "reads of values whose writes are unknown"),
            (1, "operations during the warm-up"),
            (1, "writes whose outcome is missing"),
            (
                2,
                "reads not checked for effects before their cause, because earlier operations are unknown or no longer in memory"
            ),
        ]
    );
}

#[test]
fn an_empty_run_has_figures() {
    let figures = observe(&facts(DetailLevel::All), Vec::<Event>::new()).figures;
    assert_eq!(figures.share("availability").share, None);
    assert!(figures.share("stale").is_thin());
    assert_eq!(
        (
            figures.phases.len(),
            figures.over_time.len(),
            figures.run.ended
        ),
        (1, 0, None)
    );
}

#[test]
fn crashes_are_detected_by_those_who_watched_and_had_not_believed_it_before() {
    let figures = figures(
        "
        started 0
        did 1 n1 believes-up n2 0
        did 1 n1 believes-up n3 0
        did 1 n2 believes-up n3 0
        did 1 n4 believes-up n3 0
        did 900 n1 probe-failed n2 0
        did 900 n1 suspects n2 0
        did 1000 n1 believes-down n2 0
        did 1400 n1 believes-up n2 0
        did 4900 n2 believes-down n3 0     # an error until the crash, and no detection
        crashed 5000 n3
        did 6200 n1 probe-failed n3 0
        did 8000 n1 believes-down n3 0     # n4 never does
        did 8500 n1 probe-failed n3 0
        healed 60000
        did 61000 n1 believes-down n2 0    # after the measured time
        ended 62000",
    );
    assert_eq!(
        (
            figures.count("watched_crashes"),
            share(&figures.share("crashes_detected"))
        ),
        (1, (1, 2))
    );
    // Histograms keep three digits.
    let about = |ms: f64| (ms / 10.0).round() * 10.0;
    let at = |name: &str| {
        figures
            .spread(name)
            .map(|spread| (spread.count, about(spread.max)))
    };
    assert_eq!(at("time_to_detect_first_mean_ms"), Some((1, 3_000.0)));
    assert_eq!(at("time_to_detect_mean_ms"), Some((1, 3_000.0)));
    assert_eq!(at("time_to_detect_all_mean_ms"), None);
    assert_eq!(at("time_to_failed_probe_mean_ms"), Some((1, 1_200.0)));
    assert_eq!(figures.number("time_to_failed_probe_whole_s"), Some(1.0));
    assert_eq!(figures.observations("false_positives_per_minute"), 2);
    assert_eq!(figures.number("false_positives_per_minute"), Some(2.0));
    assert_eq!(at("false_positive_mean_ms"), Some((2, 400.0)));
    assert_eq!(figures.number("false_suspicions_per_minute"), Some(1.0));
    assert_eq!(figures.number("false_probes_per_minute"), Some(1.0));
    let rows = rows(&figures);
    let row = rows
        .iter()
        .find(|row| row.metric == "false_positives_per_minute");
    assert_eq!(row.and_then(|row| row.value), Some(2.0));
    let nobody = self::figures(CUT);
    let reason = nobody.missing("crashes_detected");
    assert_eq!(reason, Some("there is no failure detector"));
}

#[test]
fn a_lost_write_is_overwritten_unseen_where_something_else_is_held_that_it_does_not_supersede() {
    let lost = |held: &str| {
        let figures = figures(&format!(
            "started 0
             c1.1 put x 0..10
             c1.2 put x 20..30 from c1.1
             c2.1 put x 40..50 from c1.1
             {held}
             ended 100"
        ));
        let of = |name| share(figures.rate(name).expect("arrivals are known"));
        (of("lost_writes"), of("overwritten_unseen"))
    };
    assert_eq!(
        lost("stored 51 n1 x c2.1 Store 1 c1.2 c2.1"),
        ((0, 3), (0, 3))
    );
    assert_eq!(lost("stored 51 n1 x c2.1 Store 1 c2.1"), ((1, 3), (1, 3)));
    // The replica holds what both clients had read: two writes are lost, but neither was overwritten.
    assert_eq!(lost("stored 51 n1 x c1.1 Store 1 c1.1"), ((2, 3), (0, 3)));
    // Nobody holds anything, so all three are lost.
    assert_eq!(lost(""), ((3, 3), (0, 3)));
}

#[test]
fn siblings_at_the_end_are_those_of_the_last_read_of_each_key() {
    let figures = figures(
        "started 0
         c1.1 put x 0..10
         c1.2 put x 11..12
         c2.1 put y 13..14
         c1.3 get x 20..21 -> c1.1 c1.2
         c1.4 get x 30..31 -> c1.1
         c1.5 get y 32..33 -> c2.1
         c1.6 get x 40..41 -> c1.1 c1.2
         c1.7 get x 42..43!
         ended 100",
    );
    let at_end = spread(&figures, "siblings_at_end_mean");
    assert_eq!((at_end.count, at_end.mean, at_end.max), (2, 1.5, 2.0));
}

/// n1 repairs n3 at every read.
#[test]
fn repairs_count_only_for_reads_after_which_none_should_be_left() {
    let idle = |from: &str| {
        let figures = figures(&format!(
            "started 0
             c1.1 put x 0..10
             {from}
             c2.1 get x 1500..1510 -> c1.1          # the first may find something to mend
             sent 1509 c2.1 n1 n3 Repair 1
             c2.2 get x 2000..2010 -> c1.1          # too soon after it
             sent 2009 c2.2 n1 n3 Repair 2
             c2.3 get x 3000..3010 -> c1.1
             sent 3008 c2.3 n1 n3 Repair 3          # before its reply
             c2.4 get x 4100..4110 -> c1.1
             sent 4120 c2.4 n1 n2 Repair 1          # after it, and twice
             sent 4120 c2.4 n1 n3 Repair 4
             c2.5 get x 5200..5210 -> c1.1
             c1.2 put x 5500..5510 from c1.1
             c2.6 get x 6000..6010 -> c1.1
             sent 6009 c2.6 n1 n3 Repair 5
             ended 7000"
        ));
        mean(&figures, "repairs_per_idle_read")
    };
    assert_eq!(idle(""), (Some(1.0), 3));
    // An earlier read only counts if it began at least a second after n3 came back.
    assert_eq!(idle("fault down crash 100..2500 n3"), (Some(0.0), 1));
    assert_eq!(idle("crashed 100 n3\n restarted 1200 n3"), (Some(1.0), 2));
    let without = observe(&facts(DetailLevel::Arrivals), Vec::new()).figures;
    let mut values = without.values.iter();
    let idle = values.find(|named| named.name == "repairs_per_idle_read");
    assert_eq!(
        idle.and_then(|idle| idle.value.missing()),
        Some("it needs events = \"all\", which only Tidemark's own nodes report")
    );
}

#[test]
fn requests_a_read_are_those_of_reads_that_were_answered() {
    let requests = figures(
        "started 0
         sent 1 c1.1 n1 n2 Fetch 1              # a write that looks first
         c1.1 put x 0..10
         sent 21 c2.1 n1 n2 Fetch 2
         sent 21 c2.1 n1 n3 Fetch 1
         c2.1 get x 20..30 -> c1.1
         sent 41 c2.2 n1 n2 Fetch 3
         c2.2 get x 40..50 -> c1.1
         sent 51 c2.2 n1 n3 Fetch 2             # late
         sent 61 c2.3 n1 n3 Fetch 3             # never answered
         ended 7000",
    );
    assert_eq!(mean(&requests, "requests_per_read"), (Some(2.0), 2));
}

#[test]
fn a_write_never_won_if_replicas_answered_for_it_and_an_older_one_stayed() {
    let never_won = |more: &str| {
        let figures = figures(&format!(
            "started 0
             c1.1 put x 0..10 on n1 n2
             stored 5 n1 x c1.1 Put 1 c1.1
             stored 6 n2 x c1.1 Store 1 c1.1
             {more}
             ended 900"
        ));
        share(figures.rate("never_won").expect("arrivals were kept"))
    };
    assert_eq!(never_won(""), (0, 1));
    assert_eq!(never_won("c2.1 put x 20..30 on n1 n2"), (1, 2));
    // A write wins if any replica holds it, in time or later.
    let won = "c2.1 put x 20..30 on n1 n2\nstored 25 n2 x c2.1 Store 2 c2.1";
    assert_eq!(never_won(won), (0, 2));
    let late = "c2.1 put x 20..30 on n1 n2\nstored 400 n2 x c2.1 Repair 2 c2.1";
    assert_eq!(never_won(late), (0, 2));
    // It overlaps the write that stayed, so either may come first.
    assert_eq!(never_won("c2.1 put x 9..30 on n1 n2"), (0, 2));
    // No replica answered for it; it was not acknowledged; the replica that answered held nothing; it was a preload.
    assert_eq!(never_won("c2.1 put x 20..30"), (0, 2));
    assert_eq!(never_won("c2.1 put x 20..30? on n1"), (0, 1));
    assert_eq!(never_won("c2.1 put x 20..30 on n3"), (0, 2));
    assert_eq!(never_won("c2.1 put x 20..30 on n1 as preload"), (0, 1));
}

/// A partition from 100 to 300 ms, with n1 on one side, and n2 and n3 on the other.
const SPLIT: &str = "
    placed x n1 n2 n3
    placed y n1 n2 n3
    started 0
    fault split partition 100..300
    c1.1 get x 90..120 at n1
    c1.2 get x 110..120! at n1
    c1.3 get x 200..220 at n1
    did 130 n1 believes-down n2 0
    c1.4 get x 140..150! at n1
    did 150 n1 believes-down n3 0
    c1.5 get x 155..160 at n1
    did 190 n1 believes-up n3 0
    c1.6 get x 195..199! at n1
    did 197 n1 believes-down n3 0
    c2.1 get x 110..120 at n2
    c2.2 get x 120..130 at n3
    c2.3 get x 290..400! at n3
    c2.4 get x 300..310 at n3
    stored 120 n1 x c3.1 Put 1 c3.1
    stored 121 n1 y c3.2 Put 2 c3.2
    stored 350 n2 x c3.1 Store 1 c3.1
    stored 351 n3 x c3.1 Store 1 c3.1";

fn split(more: &str) -> Figures {
    let side = |nodes: &[u16], expected| Side {
        fault: "split".to_owned(),
        nodes: nodes.iter().map(|node| NodeId::node(*node)).collect(),
        expected,
    };
    let facts = RunFacts {
        sides: vec![side(&[1], Some(0.25)), side(&[2, 3], None)],
        ..facts(DetailLevel::All)
    };
    let script = format!("{SPLIT}\n{more}\nhealed 1000\nended 2000");
    observe(&facts, Script::parse(&script).events).figures
}

#[test]
fn operations_count_on_the_side_that_they_asked_and_by_what_it_believed_then() {
    let figures = split("");
    let [few, many] = &figures.sides[..] else {
        panic!("two sides: {:?}", figures.sides);
    };
    assert_eq!((few.nodes.as_str(), many.nodes.as_str()), ("n1", "n2, n3"));
    // When c1.4 began, n1 believed only one of the two to be down. When c1.6 began, it believed n3 to be up again.
    assert_eq!(share(&few.undetected), (0, 3));
    assert_eq!(share(&few.detected), (2, 2));
    assert_eq!(share(&few.available), (2, 5));
    assert_eq!(share(&many.undetected), (2, 3));
    assert_eq!(share(&many.detected), (0, 0));
    let rows = rows(&figures);
    let value = |name: &str| {
        rows.iter()
            .find(|row| row.metric == name)
            .map(|row| row.value)
    };
    let excess = value("side_1_excess").flatten().expect("it is known");
    assert!((excess - 0.15).abs() < 1e-9, "{excess}");
    assert_eq!(value("side_2_excess"), Some(None));
    assert_eq!(value("side_2_available"), Some(Some(2.0 / 3.0)));
}

#[test]
fn a_partition_is_mended_when_each_key_that_differed_at_its_end_was_equal_once() {
    let after = |more: &str| {
        split(more)
            .value("converged_after_partition_s")
            .map(Value::number)
    };
    assert_eq!(after(""), Some(None));
    let mended = "stored 360 n2 y c3.2 Repair 2 c3.2\nstored 420 n3 y c3.2 Repair 2 c3.2";
    let check = |more: &str| {
        let found = after(more).flatten().expect("it was mended");
        assert!((found - 0.12).abs() < 1e-9, "{found}");
    };
    check(mended);
    check(&format!("{mended}\nstored 500 n1 y c3.3 Put 3 c3.3"));
}

#[test]
fn a_stretched_run_remembers_as_much_of_the_plan() {
    let script = "
        started 0
        c1.1 put x 0..10
        received 5 c1.1 g1 n1 Store
        received 40021 c2.1 g1 n1 Fetch
        c2.1 get x 40020..40025 on n1 -> c1.1
        healed 50000";
    let pairs = |time_scale| {
        let facts = RunFacts {
            time_scale,
            ..facts(DetailLevel::All)
        };
        let figures = observe(&facts, Script::parse(script).events).figures;
        let arrivals = figures.freshness.arrivals.known().cloned();
        arrivals.map(|arrivals| arrivals.pairs)
    };
    assert_eq!([1.0, 2.0, 1e300].map(pairs), [None, Some(1), Some(1)]);
}

#[test]
fn oracles_of_a_run_meet_the_figures_of_all_of_it() {
    let oracle = |metric: &str, value| Oracle {
        cell: None,
        metric: metric.to_owned(),
        value: Some(value),
        at_least: None,
        at_most: None,
        formula: None,
        ..Oracle::default()
    };
    let facts = RunFacts {
        oracles: vec![
            oracle("stale", 0.3),
            oracle("stale", 1.0),
            oracle("keys_diverged_at_end", 0.0),
            oracle("nothing", 0.0),
        ],
        ..facts(DetailLevel::All)
    };
    let figures = observe(&facts, Script::parse(CUT).events).figures;
    let verdicts: Vec<_> = figures.oracles.iter().map(|one| one.verdict).collect();
    // One of four reads was stale. A single run gives no interval for a count.
    use Verdict::{Fails, Holds, Unknown};
    assert_eq!(verdicts, [Holds, Fails, Holds, Unknown]);
    assert_eq!(figures.oracles[0].measured.value, Some(0.25));
}

#[test]
fn a_key_is_wrongly_not_found_where_nothing_deleted_what_was_complete() {
    let figures = figures(
        "started 0
         c1.1 get x 0..1                       # nothing was written: no opportunity
         c1.2 put x 10..20
         c2.1 get x 15..30                     # beside the write: no opportunity either
         c2.2 get x 40..41
         c2.3 get x 50..51 -> c1.2
         c1.3 put x 60..70 from c1.2
         c2.4 get x 80..81 -> c1.2             # stale, but found
         c1.4 delete x 90..95 from c1.3
         c2.5 get x 100..101
         ended 200",
    );
    assert_eq!(figures.rate("false_not_found").map(share), Some((1, 4)));
    assert_eq!(share(&figures.share("stale")), (2, 4));
}

#[test]
fn a_change_of_members_is_charged_with_the_copies_that_lie_where_none_was() {
    // Two replicas per key. n4 gets both keys, y through a client's write. n1 gets y back, and z is new, so neither counts as moved.
    // Then n2 leaves, and only x has to move. n5 never finishes joining.
    let figures = figures(
        "stored 1 n1 x c1.1 Put 1 c1.1
         stored 1 n2 x c1.1 Store 1 c1.1
         stored 2 n1 y c1.2 Put 2 c1.2
         stored 2 n3 y c1.2 Store 2 c1.2
         started 5
         fault n4-joins join 10..20 n4
         stored 12 n4 x - Move 1 c1.1
         stored 13 n4 y c1.3 Store 3 c1.3
         stored 13 n1 y c1.3 Store 3 c1.3
         stored 14 n1 z c1.4 Put 4 c1.4
         stored 14 n4 z c1.4 Store 4 c1.4
         did 15 n1 handed-over n4 1
         did 20 n1 members-changed n1 5
         fault n2-leaves leave 30..40 n2
         stored 33 n3 x - Move 1 c1.1
         did 35 n2 handed-over n3 2
         fault n5-joins join 50..60 n5,given,up
         ended 70",
    );
    let changes = &figures.member_changes;
    let told: Vec<_> = changes
        .iter()
        .map(|change| {
            let moved = change.moved.known().map(share).unwrap_or_default();
            (change.members, moved, change.ideal, change.sent_keys)
        })
        .collect();
    assert_eq!(
        told,
        [
            (3, (2, 4), 1.0 / 4.0, 1),
            (4, (1, 6), 1.0 / 4.0, 2),
            (3, (0, 6), 1.0 / 4.0, 0)
        ]
    );
    assert_eq!(changes[0].over_ideal(), Some(2.0));
    let complete: Vec<_> = changes.iter().map(|change| change.is_complete).collect();
    assert_eq!(complete, [true, true, false]);
    let vacuous: Vec<_> = figures.faults.iter().map(|one| &one.vacuous).collect();
    assert_eq!(
        vacuous,
        [
            &MaybeMeasured::Known(false),
            &MaybeMeasured::Known(true),
            &MaybeMeasured::Known(true)
        ]
    );
}

/// If this fails, a node that answers nothing cannot be told from one that was never asked.
#[test]
fn each_node_has_its_requests_and_answers() {
    let mut events = Script::parse(
        "started 0\n restarted 1 n3\n c1.1 get x 10..20 on n1 n2\n c1.2 get x 30..40 on n2\n c1.3 get x 50..60\n healed 100",
    )
    .events;
    for event in &mut events {
        if let Event::Returned(operation) = event {
            (operation.asked, operation.coordinator) = (NodeId::node(1), None);
            if operation.id.sequence() == 3 {
                operation.outcome = Outcome::Unknown;
            }
        }
    }
    let nodes = observe(&facts(DetailLevel::None), events).figures.nodes();
    let rows = nodes.iter().map(|it| {
        (
            it.node.number(),
            [it.sent, it.succeeded, it.failed(), it.answered],
        )
    });
    assert_eq!(
        Vec::from_iter(rows),
        [(1, [3, 2, 1, 1]), (2, [0, 0, 0, 2]), (3, [0; 4])]
    );
}
