//! The network and the faults of plans in words: how much latency and loss, and how many crashes.

use super::Plan;
use super::machine::injections;
use super::members::steps;
use std::collections::BTreeMap;
use tidemark_core::event::FaultType;
use tidemark_core::span::Span;
use tidemark_network::Network;
use tidemark_stats::words::counted;

/// Describes the plans' network in one sentence and their faults in another. A sentence with nothing to say is left out.
#[must_use]
pub fn sentences(plans: &[Plan]) -> Vec<String> {
    let (networks, faults): (Vec<_>, Vec<_>) = plans.iter().map(network_and_fault_phrases).unzip();
    [sentence("Network", &networks), sentence("Faults", &faults)]
        .into_iter()
        .flatten()
        .collect()
}

/// Joins the phrases of several plans: first those that differ, as alternatives like `a | b`, then those that all plans share.
fn sentence(title: &str, phrases_by_plan: &[Vec<String>]) -> Option<String> {
    let is_shared = |phrase: &&String| {
        phrases_by_plan
            .iter()
            .all(|phrases| phrases.contains(phrase))
    };
    let mut alternatives: Vec<String> = Vec::new();
    for phrases in phrases_by_plan {
        let differing: Vec<_> = phrases
            .iter()
            .filter(|phrase| !is_shared(phrase))
            .cloned()
            .collect();
        let alternative = if differing.is_empty() {
            "none".to_owned()
        } else {
            join_shortened(differing, " and ")
        };
        if !alternatives.contains(&alternative) {
            alternatives.push(alternative);
        }
    }
    let mut parts = Vec::new();
    if alternatives.len() > 1 {
        parts.push(join_shortened(alternatives, " | "));
    }
    parts.extend(phrases_by_plan.first()?.iter().filter(is_shared).cloned());
    (!parts.is_empty()).then(|| format!("{title}: {}.", join_shortened(parts, "; ")))
}

/// One phrase for each rule of the plan's network, and one for each of its faults. Times are as written, without `time_scale`.
fn network_and_fault_phrases(plan: &Plan) -> (Vec<String>, Vec<String>) {
    let is_by_role = plan.role_faults().next().is_some();
    let plan = &Plan {
        time_scale: 1.0,
        ..plan.with_stand_ins().into_owned()
    };
    let Ok(network) = Network::new(plan.seed, &plan.spec()) else {
        return Default::default();
    };
    let mut rules = Vec::new();
    let mut faults = Vec::new();
    for (kind, about, period) in network.summaries() {
        // Which node has a role is known only during a run.
        let about = if is_by_role && period.is_some() {
            kind.to_owned()
        } else {
            about
        };
        match period.map(|period| {
            period
                .until
                .min(plan.duration.0)
                .saturating_sub(period.from)
        }) {
            Some(length) => faults.push(format!("{about} for {}", Span(length))),
            None => rules.push(about),
        }
    }
    faults.extend(machine_fault_phrases(plan));
    faults.extend(
        steps(plan)
            .into_iter()
            .map(|step| format!("“{}”", step.name)),
    );
    (rules, faults)
}

/// One phrase for each kind of machine fault, like `2 crashes of 4s`.
fn machine_fault_phrases(plan: &Plan) -> Vec<String> {
    let mut lengths_by_kind = BTreeMap::<_, Vec<_>>::new();
    for injection in injections(plan) {
        let span = &injection.span;
        let length = span.until.min(plan.duration.0).saturating_sub(span.from);
        // The seed may decide how often a fault repeats.
        let lengths = lengths_by_kind
            .entry((span.kind.clone(), span.series.is_some()))
            .or_default();
        lengths.extend(injection.nodes.iter().map(|_| length));
    }
    let phrases = lengths_by_kind
        .into_iter()
        .map(|((kind, repeats), mut lengths)| {
            let count = lengths.len();
            lengths.dedup();
            let fault_type = FaultType::from_name(&kind);
            let kind = kind.replace('_', " ");
            let what = match fault_type {
                FaultType::Crash | FaultType::PowerLoss if count > 1 => format!("{count} {kind}es"),
                FaultType::Crash | FaultType::PowerLoss | FaultType::Pause | FaultType::Wipe => {
                    counted(count as u64, &format!("{kind}s"))
                }
                _ => counted(count as u64, &format!("{kind} faults")),
            };
            let seed_note = if repeats {
                format!(" with seed {}", plan.seed)
            } else {
                String::new()
            };
            match lengths[..] {
                [length] if !length.is_zero() => {
                    format!("{what} of {}{seed_note}", Span(length))
                }
                _ => format!("{what}{seed_note}"),
            }
        });
    phrases.collect()
}

/// Joins the parts. If there are too many, the last ones are replaced with their count, like `3 more`.
fn join_shortened(mut parts: Vec<String>, separator: &str) -> String {
    if parts.len() > MAX_PARTS {
        let rest = parts.split_off(MAX_PARTS - 1).len();
        parts.push(format!("{rest} more"));
    }
    parts.join(separator)
}

const MAX_PARTS: usize = 5;
