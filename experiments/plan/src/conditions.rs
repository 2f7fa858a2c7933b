//! The network and the faults of plans in words: how much latency and loss, and how many crashes.

use super::Plan;
use super::machine::injections;
use super::members::steps;
use std::collections::BTreeMap;
use tidemark_core::span::Span;
use tidemark_network::Network;
use tidemark_stats::words::counted;

/// A sentence about the network, and one about the faults, if any plan has some. What differs between the plans has all its values.
#[must_use]
pub fn sentences(plans: &[Plan]) -> Vec<String> {
    let (networks, faults): (Vec<_>, Vec<_>) = plans.iter().map(parts).unzip();
    [("Network", networks), ("Faults", faults)]
        .into_iter()
        .filter_map(|(title, lists)| {
            let is_shared = |part: &&String| lists.iter().all(|list| list.contains(part));
            let mut cases: Vec<String> = Vec::new();
            for list in &lists {
                let own: Vec<_> = list.iter().filter(|it| !is_shared(it)).cloned().collect();
                let case = if own.is_empty() {
                    "none".to_owned()
                } else {
                    shortened(own, " and ")
                };
                cases.extend((!cases.contains(&case)).then_some(case));
            }
            let mut parts = Vec::from_iter((cases.len() > 1).then(|| shortened(cases, " | ")));
            parts.extend(lists.first()?.iter().filter(is_shared).cloned());
            (!parts.is_empty()).then(|| format!("{title}: {}.", shortened(parts, "; ")))
        })
        .collect()
}

/// The rules of a plan's network, and its faults, with times as they are written.
fn parts(plan: &Plan) -> (Vec<String>, Vec<String>) {
    let is_by_role = plan
        .fault
        .iter()
        .any(|fault| matches!(fault, super::Fault::ByRole(_)));
    let plan = &Plan {
        time_scale: 1.0,
        ..plan.with_stand_ins().into_owned()
    };
    let Ok(network) = Network::new(plan.seed, &plan.spec()) else {
        return Default::default();
    };
    let (mut rules, mut faults) = (Vec::new(), Vec::new());
    for (kind, about, period) in network.summaries() {
        // Which node has a role is known only during a run.
        let about = if is_by_role && period.is_some() {
            kind.to_owned()
        } else {
            about
        };
        match period.map(|it| it.until.min(plan.duration.0).saturating_sub(it.from)) {
            Some(length) => faults.push(format!("{about} for {}", Span(length))),
            None => rules.push(about),
        }
    }
    let mut machines = BTreeMap::<_, Vec<_>>::new();
    for injection in injections(plan) {
        let span = &injection.span;
        let length = span.until.min(plan.duration.0).saturating_sub(span.from);
        // The seed may decide how often a fault repeats.
        let lengths = machines
            .entry((span.kind.replace('_', " "), span.series.is_some()))
            .or_default();
        lengths.extend(injection.nodes.iter().map(|_| length));
    }
    faults.extend(machines.into_iter().map(|((kind, repeats), mut lengths)| {
        let count = lengths.len();
        lengths.dedup();
        let what = match &*kind {
            "crash" | "power loss" if count > 1 => format!("{count} {kind}es"),
            "crash" | "power loss" | "pause" | "wipe" => counted(count as u64, &format!("{kind}s")),
            _ => counted(count as u64, &format!("{kind} faults")),
        };
        let times = if repeats {
            format!(" with seed {}", plan.seed)
        } else {
            String::new()
        };
        match lengths[..] {
            [length] if !length.is_zero() => {
                format!("{what} of {}{times}", Span(length))
            }
            _ => format!("{what}{times}"),
        }
    }));
    faults.extend(
        steps(plan)
            .into_iter()
            .map(|step| format!("“{}”", step.name)),
    );
    (rules, faults)
}

fn shortened(mut parts: Vec<String>, separator: &str) -> String {
    if parts.len() > MOST_PARTS {
        let rest = parts.split_off(MOST_PARTS - 1).len();
        parts.push(format!("{rest} more"));
    }
    parts.join(separator)
}

const MOST_PARTS: usize = 5;
