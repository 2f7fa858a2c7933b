//! The end of a summary: one conclusion for each goal, promise or limit, however many cells it was judged in.

use crate::claim::Status;
use crate::verdict::{ClaimEntry, ClaimSource, Outcome, Verdict};

/// How one claim ended in all the cells that it applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conclusion {
    /// The worst outcome in any cell.
    pub outcome: Outcome,
    /// The mark, the claim, its result and the value that was judged.
    pub heading: String,
    /// Why the claim is broken, or what would decide it. Empty if it held.
    pub details: Vec<String>,
}

impl Verdict {
    /// The conclusions that decide the exit code. The worst comes last, where a reader of the terminal looks first.
    #[must_use]
    pub fn conclusions(&self) -> Vec<Conclusion> {
        let mut groups: Vec<Vec<&ClaimEntry>> = Vec::new();
        for entry in self.claims.iter().filter(|entry| entry.decides) {
            let is_same_claim = |group: &&mut Vec<&ClaimEntry>| {
                group[0].topic == entry.topic && group[0].claim.statement == entry.claim.statement
            };
            match groups.iter_mut().find(is_same_claim) {
                Some(group) => group.push(entry),
                None => groups.push(vec![entry]),
            }
        }

        // A user has named each goal, but the promises come with the store. So those that were kept are only counted.
        let is_kept_promise = |entry: &&ClaimEntry| {
            entry.topic == ClaimSource::Promise && entry.outcome() == Outcome::Held
        };
        let (kept, others): (Vec<_>, Vec<_>) =
            (groups.into_iter()).partition(|group| group.iter().all(is_kept_promise));
        let mut conclusions = match &kept[..] {
            [] => Vec::new(),
            [only] => vec![Conclusion::of(only)],
            several => vec![Conclusion {
                outcome: Outcome::Held,
                heading: format!(
                    "✓ {} promises were kept (guarantees that the store's design gives)",
                    several.len()
                ),
                details: Vec::new(),
            }],
        };
        conclusions.extend(others.iter().map(|group| Conclusion::of(group)));
        conclusions.sort_by_key(|conclusion| conclusion.outcome);
        conclusions
    }
}

impl Conclusion {
    /// Sums up the `entries` of one claim by the worst of them. There must be at least one.
    fn of(entries: &[&ClaimEntry]) -> Self {
        let by_badness = |one: &&&ClaimEntry, other: &&&ClaimEntry| {
            let by_excess = (one.claim.judged.excess).total_cmp(&other.claim.judged.excess);
            one.outcome().cmp(&other.outcome()).then(by_excess)
        };
        // Of equal entries, `max_by` takes the last, so go backwards to get the first.
        let worst = entries.iter().rev().max_by(by_badness);
        let worst = worst.expect("a claim has an entry");
        let outcome = worst.outcome();
        let value = value_of(worst).map_or_else(String::new, |value| format!(" ({value})"));
        let mut details = details_of(worst);
        if entries.len() == 1 {
            let heading = worst.heading() + &value;
            return Self {
                outcome,
                heading,
                details,
            };
        }

        let count = |outcome| {
            let alike = entries.iter().filter(|entry| entry.outcome() == outcome);
            alike.count()
        };
        let nouns = match worst.topic {
            ClaimSource::Limit => "comparisons",
            ClaimSource::Goal | ClaimSource::Promise | ClaimSource::Check => "cells",
        };
        let is_as_bad =
            |entry: &&ClaimEntry| entry.claim.judged.excess == worst.claim.judged.excess;
        let example = match outcome {
            Outcome::Held if worst.claim.judged.text.is_none() => String::new(),
            Outcome::Held if entries.iter().all(is_as_bad) => value,
            Outcome::NotJudged => format!(", such as “{}”", worst.scope),
            _ => format!("; the worst is “{}”{value}", worst.scope),
        };
        let undecided = count(Outcome::NotJudged);
        if outcome == Outcome::Broken && undecided > 0 {
            details.push(format!(
                "It was not judged in {undecided} of the other {nouns}."
            ));
        }
        let (mark, result) = worst.mark_and_result();
        let heading = format!(
            "{mark} {}: {result} in {} of {} {nouns}{example}",
            worst.claim.words(),
            count(outcome),
            entries.len()
        );
        Self {
            outcome,
            heading,
            details,
        }
    }
}

/// The few words that follow a claim's result. `None` if the details say more.
fn value_of(entry: &ClaimEntry) -> Option<String> {
    let judged = entry.claim.judged.text.clone();
    match entry.claim.status {
        Status::Held { .. } => judged.or_else(|| entry.brief()),
        Status::Broken { .. } => judged,
        Status::NotJudged(_) => None,
    }
}

fn details_of(entry: &ClaimEntry) -> Vec<String> {
    let judged = &entry.claim.judged;
    let mut lines = Vec::from_iter(entry.detail().lines().map(str::to_owned));
    match entry.claim.status {
        Status::Held { .. } => lines.clear(),
        Status::Broken { .. } => {
            if judged.text.is_some() {
                lines.clear();
            }
            let is_new = |cause: &&String| !lines.contains(cause);
            let causes = Vec::from_iter(judged.causes.iter().filter(is_new).cloned());
            lines.extend(causes);
        }
        Status::NotJudged(_) => {}
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Chances, Claim, ClaimKind, JudgedValue, ReasonKind};

    /// If this fails, a failed sweep ends with a tick, or blames a cell that is not the worst.
    #[test]
    fn each_goal_has_one_conclusion_and_the_worst_comes_last() {
        let held = || Status::held("", Chances::new(9, "reads"));
        let undecided = || Status::not_judged(ReasonKind::TooUncertain, "too few", "add seeds");
        let mut verdict = Verdict::default();
        for (cell, goal, status, excess) in [
            ("a", "stale", Status::broken("long"), 1.0),
            ("b", "stale", Status::broken("long"), 2.0),
            ("c", "stale", undecided(), 3.0),
            ("d", "stale", held(), -1.0),
            ("a", "latency", undecided(), 0.0),
            ("a", "availability", held(), -2.0),
            ("b", "availability", held(), -1.0),
        ] {
            let mut claim = Claim::new(goal, ClaimKind::Bound, status);
            claim.judged = JudgedValue {
                text: Some(excess.to_string()),
                excess,
                causes: vec![format!("Cause in {cell}.")],
            };
            let mut part = Verdict::default();
            part.add(ClaimSource::Goal, claim);
            verdict.include(cell, part);
        }
        let conclusions = verdict.conclusions();
        let lines = conclusions.iter().flat_map(|ended| ended.lines(100));
        assert_eq!(
            Vec::from_iter(lines.map(|line| line.text)),
            [
                "✓ availability: met in 2 of 2 cells; the worst is “b” (-1)",
                "? a: latency: not judged",
                "  Too few.",
                "  To decide it, add seeds.",
                "✗ stale: missed in 2 of 4 cells; the worst is “b” (2)",
                "  Cause in b.",
                "  It was not judged in 1 of the other cells."
            ]
        );
    }
}
