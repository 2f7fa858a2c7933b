//! Checks a finished run, simulated or real, against the promises of its plan.

use super::findings::{ENDS, Record, find, records, takes_time};
use super::trial::{Trial, is_checked};
use tidemark_metrics::oracle::{Check, Verdict};
use tidemark_plan::plan::Plan;
use tidemark_proto::event::{Detail, Event, Milestone};
use tidemark_proto::registry::Promise;

/// Returns a verdict for each promise that the run could have broken.
#[doc(hidden)]
pub fn check<E>(
    plan: &Plan,
    backend: &str,
    history: impl Iterator<Item = Result<Event, E>>,
) -> Result<Vec<Check>, E> {
    let is_simulated = backend == "sim";
    let (mut events, mut has_ended) = (Vec::new(), false);
    for event in history {
        let event = event?;
        if let Event::Milestone { milestone, .. } = event {
            has_ended |= milestone == Milestone::Ended;
        }
        if !is_simulated && is_checked(&event) {
            events.push(event);
        }
    }
    if !has_ended {
        return Ok(vec![unknown(
            ENDS,
            "the run was cut short, so no promise was checked".to_owned(),
        )]);
    }
    let mut plan = plan.clone();
    if is_simulated {
        // Files do not keep the order of simultaneous events, which the checks need. The simulator repeats it.
        plan.events = Detail::All;
        let records = find(&plan, |_| {}).promises.into_iter();
        return Ok(records
            .filter_map(|(promise, record)| judged(promise, record))
            .collect());
    }
    Ok(of_real_run(&Trial {
        plan: &plan.scaled(),
        events,
    }))
}

fn of_real_run(trial: &Trial<'_>) -> Vec<Check> {
    let missing = match trial.plan.events {
        Detail::All => trial.events.iter().find_map(|event| match event {
            Event::Gap(_) => Some("some events are missing from the history"),
            Event::Machine { change, .. } if change.is_death() => {
                Some("a node was killed, so its last events may be missing")
            }
            _ => None,
        }),
        _ => Some("this check needs events = \"all\""),
    };
    let check = |(promise, record): (&str, Record)| {
        let needs_all = NEED_EVERY_EVENT.iter().any(|one| one.text() == promise);
        match (missing, &record.broken) {
            (Some(why), _) if needs_all => Some(unknown(promise, why.to_owned())),
            (_, Some(example)) if takes_time(promise) => Some(unknown(
                promise,
                format!("{example}; raise `settle` in case the store needs more time"),
            )),
            _ => judged(promise, record),
        }
    };
    records(trial).into_iter().filter_map(check).collect()
}

/// `None` if the run could not have broken the promise.
fn judged(promise: &str, record: Record) -> Option<Check> {
    let Record {
        chances,
        broken,
        skipped,
    } = record;
    if let Some(reason) = skipped {
        return Some(unknown(promise, reason.to_owned()));
    }
    let verdict = match broken {
        Some(_) => Verdict::Fails,
        None if chances > 0 => Verdict::Holds,
        None => return None,
    };
    Some(Check {
        promise: promise.to_owned(),
        chances,
        verdict,
        reason: broken.unwrap_or_default(),
    })
}

fn unknown(promise: &str, reason: String) -> Check {
    Check {
        promise: promise.to_owned(),
        chances: 0,
        verdict: Verdict::Unknown,
        reason,
    }
}

/// Promises that seem broken if some of a node's events are missing.
const NEED_EVERY_EVENT: [Promise; 7] = [
    Promise::NoDeposedReads,
    Promise::SurvivesCrash,
    Promise::KeepsAcknowledged,
    Promise::RepairsWhatIsRead,
    Promise::DeliversHints,
    Promise::Converges,
    Promise::DetectsCrashes,
];
