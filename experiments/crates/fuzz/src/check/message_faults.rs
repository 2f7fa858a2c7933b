//! Finds what retries and the network did to the requests of a run: which writes arrived twice, and when a call was first corrupted.

use crate::run::trial_run::TrialRun;
use std::collections::BTreeSet;
use std::time::Duration;
use tidemark_core::event::{
    DeliveryOutcome, DetailLevel, Direction, Event, MessageRecord, Operation,
};
use tidemark_core::id::{OperationId, Role};
use tidemark_core::message::Method;
use tidemark_core::span::Span;
use tidemark_network::RuleSpec;
use tidemark_network::rule::RuleEffect;
use tidemark_plan_language::Plan;

/// The writes that may have reached the store twice: a client sent them again, or the network duplicated them when a node forwarded them.
pub(crate) fn repeated_writes<'a>(trial: &'a TrialRun<'_>) -> impl Iterator<Item = &'a Operation> {
    let duplicated = duplicated_forwards(trial);
    // If the history lacks messages, any write after the start of a `duplicate` rule may have been duplicated.
    let rules = rules_with(trial.plan, &RuleEffect::Duplicates);
    let first_rule_start = rules.iter().map(|rule| rule_start(trial.plan, rule)).min();
    let unrecorded_from = if first_rule_start.is_some() && !has_all_messages(trial) {
        first_rule_start
    } else {
        None
    };
    trial.writes().filter(move |write| {
        write.attempts > 1
            || duplicated.contains(&write.id)
            || unrecorded_from.is_some_and(|from| from <= write.returned)
    })
}

/// The operations that a node forwarded in a message which the network duplicated.
fn duplicated_forwards(trial: &TrialRun<'_>) -> BTreeSet<OperationId> {
    // The network's record does not name the operation. It is matched with the sender's event by the link and the message's number `k`.
    let duplicated_messages: BTreeSet<_> = message_records(trial)
        .filter(|message| {
            message.verdict == DeliveryOutcome::Duplicated
                && message.method == Method::Forward.name()
        })
        .map(|message| (message.from, message.to, message.k))
        .collect();
    let operations = trial.events.iter().filter_map(|event| match event {
        Event::Sent {
            operation,
            from,
            to,
            method: Method::Forward,
            k,
            ..
        } => duplicated_messages
            .contains(&(*from, *to, *k))
            .then_some(*operation),
        _ => None,
    });
    operations.collect()
}

/// True if a coordinator received copies of a forwarded write both before and after a restart. It may then refuse one copy and carry out
/// the other. To prevent that, it would have to write every refusal to disk.
pub(crate) fn reaches_coordinator_across_restart(events: &[Event], write: OperationId) -> bool {
    let mut receivers = BTreeSet::new();
    let mut died_after_receiving = BTreeSet::new();
    for event in events {
        match event {
            Event::Received {
                operation,
                to,
                method: Method::Forward,
                ..
            } if *operation == write => {
                if died_after_receiving.contains(to) {
                    return true;
                }
                receivers.insert(*to);
            }
            Event::Machine { node, change, .. }
                if change.is_death() && receivers.contains(node) =>
            {
                died_after_receiving.insert(*node);
            }
            _ => {}
        }
    }
    false
}

/// The time of the first message from a client that a `corrupt` rule hit, and that was not lost.
pub(crate) fn first_corrupted_call(trial: &TrialRun<'_>) -> Option<Duration> {
    // A rule without a name is recorded under its kind and its number.
    let numbered = (1..).zip(rules_with(trial.plan, &RuleEffect::Corrupts));
    let names: BTreeSet<_> = numbered
        .map(|(number, rule)| {
            rule.name
                .unwrap_or_else(|| format!("{}-{number}", rule.kind))
        })
        .collect();
    message_records(trial)
        .filter(|message| {
            message.from.role() == Role::Client && message.verdict != DeliveryOutcome::Lost
        })
        .filter(|call| call.rules.split('+').any(|name| names.contains(name)))
        .map(|call| call.at)
        .min()
}

/// The network's records of what it did with each message.
fn message_records<'a>(trial: &'a TrialRun<'_>) -> impl Iterator<Item = &'a MessageRecord> {
    trial.events.iter().filter_map(|event| match event {
        Event::Fate(message) => Some(&**message),
        _ => None,
    })
}

/// True if the history records every message: the plan asks for all events, and none were dropped.
pub(crate) fn has_all_messages(trial: &TrialRun<'_>) -> bool {
    trial.plan.events == DetailLevel::All
        && !trial
            .events
            .iter()
            .any(|event| matches!(event, Event::Gap(_)))
}

/// The start of the first network rule with this effect that applies to calls of clients.
pub(crate) fn first_rule_on_calls(plan: &Plan, effect: &RuleEffect) -> Option<Duration> {
    let clients = plan.clients();
    let members = plan.members();
    let concerns = |rule: &RuleSpec, client, node| {
        CALLS.iter().any(|method| {
            [Direction::Request, Direction::Response]
                .into_iter()
                .any(|direction| {
                    rule.selector
                        .concerns(client, node, method.name(), direction)
                })
        })
    };
    let on_calls = rules_with(plan, effect).into_iter().filter(|rule| {
        (clients.iter()).any(|client| members.iter().any(|node| concerns(rule, *client, *node)))
    });
    on_calls.map(|rule| rule_start(plan, &rule)).min()
}

/// The plan's network rules with this effect: first the permanent ones, then those among the faults.
pub(super) fn rules_with(plan: &Plan, effect: &RuleEffect) -> Vec<RuleSpec> {
    let spec = plan.spec();
    let rules = spec.network.into_iter().chain(spec.fault);
    rules.filter(|rule| rule.effect() == *effect).collect()
}

/// The time in the run at which a network rule begins to apply.
fn rule_start(plan: &Plan, rule: &RuleSpec) -> Duration {
    let from = rule.period.map_or(Duration::ZERO, |period| period.from);
    Span(from).scaled(plan.time_scale).0
}

/// The methods that clients call.
const CALLS: [Method; 5] = [
    Method::Get,
    Method::Put,
    Method::Delete,
    Method::Update,
    Method::Scan,
];
