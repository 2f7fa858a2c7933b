//! Whether a write that no node holds has lost to a concurrent one, in the order of a plugin without siblings.
//!
//! The judge orders writes by real time. A plugin may order them by a logical clock, so an earlier write can win. It must not win over a
//! write whose client or node already knew it.
//!
//! Reference: Lamport, Time, clocks, and the ordering of events in a distributed system, CACM 1978 (happened before).

use super::exclusions::{repeated_writes, restamped_writes, wrong_timestamps};
use super::trial_run::TrialRun;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::{Event, Operation, Outcome};
use tidemark_core::id::OperationId;
use tidemark_core::message::Method;
use tidemark_metrics::judge::ConflictModel;
use tidemark_verdict::{NotJudgedReason, ReasonKind};

/// Whether one of the `held` writes has rightly replaced `write`. Fails if the history cannot tell.
pub(super) fn is_replaced(
    trial: &TrialRun<'_>,
    write: OperationId,
    held: &[OperationId],
) -> Result<bool, NotJudgedReason> {
    let has_own_order = trial.plan.view() == ConflictModel::OneValue && trial.plan.log().is_none();
    let write = trial.operations().find(|it| it.id == write);
    let Some(write) = write.filter(|_| has_own_order && !held.is_empty()) else {
        return Ok(false);
    };
    let mut known = known_to_client(trial, write);
    let (mut was_stored, mut was_replaced) = (false, false);
    let mut copies = BTreeMap::<_, Vec<OperationId>>::new();
    for event in &trial.events {
        if let Event::Stored(it) = event
            && it.key == write.key
        {
            let earlier = copies.entry(it.node).or_default();
            if it.versions.contains(&write.id) {
                was_stored = true;
                known.extend(earlier.iter());
            } else if Some(it.node) == write.coordinator && it.at < write.invoked {
                known.extend(&it.versions);
            } else if earlier.last() == Some(&write.id) {
                was_replaced |= !it.versions.is_empty() && it.method != Method::FetchReply;
            }
            earlier.push(it.versions.first().copied().unwrap_or(OperationId::NONE));
        }
    }
    let is_concurrent = held.iter().any(|it| !known.contains(it));
    let excuse = match (is_concurrent, was_stored, was_replaced) {
        (true, _, true) => return Ok(true),
        (_, true, false) => None,
        (true, false, _) => {
            let cause = format!(
                "no node stored {}, which may have lost to a concurrent write",
                write.id
            );
            let remedy =
                "let the coordinator store each write, or set client.update = \"read-first\"";
            return Err(NotJudgedReason::new(
                ReasonKind::MissingEvents,
                cause,
                remedy,
            ));
        }
        _ if repeated_writes(trial).any(|it| held.contains(&it.id)) => restamped_writes(trial),
        _ => wrong_timestamps(trial)
            .filter(|it| it.covers(&Event::Returned(Box::new(write.clone())))),
    };
    excuse.map_or(Ok(false), |it| Err(it.obstacle))
}

/// What the client of a write had written or read before it.
fn known_to_client(trial: &TrialRun<'_>, write: &Operation) -> BTreeSet<OperationId> {
    let own = trial
        .operations()
        .filter(|it| it.id.issuer() == write.id.issuer() && it.outcome == Outcome::Ok);
    let earlier = own.filter(|it| it.key == write.key && it.returned <= write.invoked);
    earlier
        .flat_map(|it| it.versions.iter().chain([&it.id]))
        .copied()
        .collect()
}
