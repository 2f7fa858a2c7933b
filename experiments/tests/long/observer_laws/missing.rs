//! The law that missing observations never turn a miss into a pass, if the observer can know that they are missing.

use super::Findings;
use super::plans::{DrawnPlan, close_loop, slow_down_writes};
use super::run::{GoalInTwoRuns, SimulatedRun, at_least, at_most};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{Event, EventGap, Operation, OperationKind, OperationStatus};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_core::span::Span;
use tidemark_metrics::definition::{FigureDefinition, Law, STATISTICS, Statistic, Subject};
use tidemark_verdict::Outcome::{Broken, Held};

/// Compares the full history with the one that real processes would have left.
pub(super) fn check_killed_node(_: &DrawnPlan, full: &SimulatedRun) -> Findings {
    let Some(events) = without_last_events(&full.events) else {
        return Findings::default();
    };
    let goals = full.goals_that_could_tell_from(&full.with_events(events));
    require_no_pass(&goals, Law::KillKeepsMiss)
}

/// Compares a closed loop with an open one that has the same throughput between the stalls.
pub(super) fn check_closed_loop(drawn: &DrawnPlan, _: &SimulatedRun) -> Findings {
    let Some(closed) = with_stalls(drawn) else {
        return Findings::default();
    };
    let closed_run = SimulatedRun::of(&closed);
    let is_healthy = closed_run.value("availability during quiet") == Some(1.0);
    let pace = closed_run.value("offered_load during quiet");
    let open = pace.filter(|_| is_healthy).and_then(|rate| {
        closed.changed(|table| {
            let client = table["client"].as_object_mut().unwrap();
            client.retain(|key, _| key != "think" && key != "arrivals");
            client.insert("rate".to_owned(), rate.into());
        })
    });
    let Some(open_run) = open.as_ref().map(SimulatedRun::of) else {
        return Findings::default();
    };

    // The law holds only below saturation. Otherwise the open loop is still working off one stall when the next begins.
    let is_saturated = ["get", "put"].into_iter().any(|kind| {
        let [quiet, between] = ["quiet", "between faults"]
            .map(|phase| open_run.value(&format!("latency_{kind}_ok_p50_ms during {phase}")));
        between > quiet.map(|ms| 2.0 * ms + 1.0)
    });
    if is_saturated {
        return Findings::default();
    }

    // Chance decides an election, and with it whether the next stall of one node strikes a leader.
    if leaders(&open_run) != leaders(&closed_run) {
        return Findings::default();
    }

    // The open loop misses each goal by a factor of two. The goal must be about the stalls: between them, the figure is far better.
    // A latency above every wait of the closed loop comes from no stall, but from a queue that only the open loop builds up.
    let waits = closed_run
        .operations()
        .filter(|operation| operation.purpose.is_measured())
        .map(wait_ms);
    let longest_wait_ms = waits.fold(0.0, f64::max);
    let mut goals = Vec::new();
    for name in open_run.rows.keys() {
        let Some(figure) = FigureDefinition::named(name).filter(|figure| figure.phase().is_none())
        else {
            continue;
        };
        let calm = open_run.value(&format!("{name} during quiet"));
        let Some((value, calm)) = open_run.value(name).zip(calm) else {
            continue;
        };
        // A single request decides a maximum, and a site has few clients in a closed loop. So these differ by chance.
        if figure.percentile() == Some(1.0) || figure.site().is_some() {
            continue;
        }
        // A median can jump by chance if many requests are slow anyway.
        let tail = figure
            .with_statistic(P90)
            .and_then(|tail| open_run.value(&format!("{tail} during quiet")));
        match figure.subject() {
            Subject::Latency
                if value > 4.0 * calm.max(tail.unwrap_or(0.0))
                    && longest_wait_ms >= value
                    && is_clear_miss(&open_run, &figure, value / 2.0, longest_wait_ms) =>
            {
                goals.push(at_most(name, value / 2.0))
            }
            Subject::Availability if calm == 1.0 && fails_by_stalls(&open_run) => {
                goals.push(at_least(name, (1.0 + value) / 2.0))
            }
            _ => {}
        }
    }
    let goals = open_run.judge_beside(&closed_run, goals);
    require_no_pass(&goals, Law::ClosedLoopKeepsMiss)
}

/// The winners of all elections, in order.
fn leaders(run: &SimulatedRun) -> Vec<NodeId> {
    let winners = run.events.iter().filter_map(|event| match event {
        Event::Upkeep(upkeep) if upkeep.kind == MaintenanceKind::Elected => Some(upkeep.node),
        _ => None,
    });
    winners.collect()
}

/// False if most failures come from a queue that only the open loop builds up: they are refusals for overload, or follow a stall.
fn fails_by_stalls(run: &SimulatedRun) -> bool {
    let failed = || run.operations().filter(|operation| !operation.is_served());
    let stalls = Vec::from_iter(run.fault_spans());
    let is_stalled = |operation: &&Operation| {
        operation.status_code() != OperationStatus::ResourceExhausted
            && (stalls.iter()).any(|stall| (stall.from..stall.until).contains(&operation.returned))
    };
    2 * failed().filter(is_stalled).count() > failed().count()
}

/// True if the requests that met a stall are clearly enough to put the figure beyond `limit_ms`, which is half its value. False if a
/// percentile lies at the edge of the stalls, or if a mean comes from the backlog after them. No stall is longer than `stall_ms`.
fn is_clear_miss(
    run: &SimulatedRun,
    figure: &FigureDefinition<'_>,
    limit_ms: f64,
    stall_ms: f64,
) -> bool {
    let kinds = [
        ("get", OperationKind::Get),
        ("delete", OperationKind::Delete),
    ];
    let kind = kinds
        .into_iter()
        .find(|(name, _)| figure.stem().contains(name));
    let kind = kind.map_or(OperationKind::Put, |(_, kind)| kind);
    let own = Vec::from_iter(
        run.operations()
            .filter(|operation| operation.purpose.is_measured() && operation.kind == kind),
    );
    // Requests that are slow without a stall say nothing about this law.
    let stalls = Vec::from_iter(run.fault_spans());
    let meets_stall = |operation: &Operation| {
        stalls
            .iter()
            .any(|stall| stall.from <= operation.returned && operation.intended <= stall.until)
    };
    let stalled = own.iter().filter(|operation| meets_stall(operation));
    let mut stalled_ms = Vec::from_iter(stalled.map(|operation| wait_ms(operation)));
    // Chance alone can spare a few requests of the other run.
    stalled_ms.sort_by(|one, other| other.total_cmp(one));
    let stalled_ms = stalled_ms.into_iter().skip(FEW_REQUESTS);
    let Some(percentile) = figure.percentile() else {
        let total_ms: f64 = own.iter().map(|operation| wait_ms(operation)).sum();
        return stalled_ms.map(|ms| ms.min(stall_ms)).sum::<f64>() > MARGIN * total_ms / 2.0;
    };
    let slow = stalled_ms.filter(|ms| *ms > limit_ms).count();
    slow as f64 > MARGIN * (1.0 - percentile) * own.len() as f64
}

fn wait_ms(operation: &Operation) -> f64 {
    (operation.returned - operation.intended).as_secs_f64() * 1e3
}

/// Requires that no goal is missed in the first run, and met in the second.
fn require_no_pass(goals: &[GoalInTwoRuns], law: Law) -> Findings {
    let mut findings = Findings::default();
    for goal in goals.iter().filter(|goal| goal.is_subject_to(law)) {
        let holds = goal.outcomes != [Broken, Held];
        findings.require(holds, goal.figure().stem(), || goal.text());
    }
    findings
}

/// For one plan in four: a closed loop whose only fault freezes nodes again and again. `None` for the other plans.
fn with_stalls(drawn: &DrawnPlan) -> Option<DrawnPlan> {
    let seed = drawn.plan.seed;
    // A script, a trace or a probe decides itself when it sends its requests.
    let has_plain_load = ["uniform", "zipf", "clustered"].contains(&&*drawn.plan.workload.kind);
    if !seed.is_multiple_of(4) || !has_plain_load {
        return None;
    }
    let variant = (seed / 4) as usize;
    let nodes = ["all", "n1"][variant / 3 % 2];
    let has_slow_writes = !(variant / 6).is_multiple_of(2);
    // A stall of one node can fall within a slow write of its only client. Then nothing was held up, and only chance spared the reads.
    let shortest = if has_slow_writes && nodes == "n1" {
        120
    } else {
        60
    };
    let length = Span(Duration::from_millis([shortest, 150, 400][variant % 3]));
    drawn.changed(|table| {
        if has_slow_writes {
            // These clients spend nearly all their time in writes, so a stall seldom meets a read.
            close_loop(table, 3, Duration::from_micros(200));
            slow_down_writes(table);
            table["workload"]["reads"] = 0.8.into();
        } else {
            close_loop(table, 6, Duration::from_millis(20));
        }
        // The law does not cover a queue that only the open loop overflows.
        if let Some(limits) = table.get_mut("limits").and_then(Value::as_object_mut) {
            limits.remove("queue");
        }
        table["warmup"] = "500ms".into();
        table["duration"] = "4s".into();
        table["settle"] = "2s".into();
        table["phase"] = json!([]);
        table["fault"] =
            json!([{ "at": "1700ms", "every": "600ms", "for": length, "pause": nodes }]);
    })
}

/// The history without what each killed node did in its last moments, and with a gap in its place. `None` if no node was killed.
fn without_last_events(events: &[Event]) -> Option<Vec<Event>> {
    let mut kept: Vec<Event> = Vec::new();
    let mut lives = BTreeMap::<NodeId, u32>::new();
    for event in events {
        let killed = match event {
            Event::Machine { at, node, change } if change.is_death() => Some((*at, *node)),
            _ => None,
        };
        let Some((at, node)) = killed else {
            kept.push(event.clone());
            continue;
        };
        let is_own = |earlier: &Event| reporter(earlier) == Some(node);
        kept.retain(|earlier| !is_own(earlier) || earlier.at() + UNREPORTED < at);
        let reported = kept.iter().rfind(|earlier| is_own(earlier));
        let life = lives.entry(node).or_default();
        *life += 1;
        let gap = EventGap {
            source: format!("{node}~{life}"),
            from: reported.map_or(Duration::ZERO, Event::at),
            until: at,
            count: 0,
        };
        kept.extend([event.clone(), Event::Gap(Box::new(gap))]);
    }
    (!lives.is_empty()).then_some(kept)
}

/// The node whose process reports this event; `None` for the events of clients, of the proxy and of the runner.
fn reporter(event: &Event) -> Option<NodeId> {
    match event {
        Event::Stored(stored) => Some(stored.node),
        Event::Upkeep(upkeep) => Some(upkeep.node),
        Event::Sent { from: node, .. }
        | Event::Received { to: node, .. }
        | Event::Refused { node, .. } => Some(*node),
        _ => None,
    }
}

/// A node's process reports its events this often, so a kill loses at most so much of them.
const UNREPORTED: Duration = Duration::from_millis(100);
/// A miss is clear if the stalls cause this many times what it takes.
const MARGIN: f64 = 1.25;
const FEW_REQUESTS: usize = 3;
const P90: Statistic = STATISTICS[2];
