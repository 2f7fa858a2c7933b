//! A verdict in words: each incident and claim, for a page, and as the message that goes with an exit code.

mod page;

use crate::claim::Status;
use crate::incident::Incident;
use crate::reason::NotJudgedReason;
use crate::verdict::{ClaimEntry, ClaimSource, Outcome, Verdict};
use std::collections::BTreeSet;

impl Verdict {
    /// Describes each incident in a sentence. An incident that happened in several cells gets one sentence that names them.
    #[must_use]
    pub fn incident_sentences(&self) -> Vec<String> {
        let incidents = self.distinct_incidents();
        incidents.iter().map(DistinctIncident::sentence).collect()
    }

    /// Like [`Self::incident_sentences`], but a second sentence says what to do about each incident.
    #[must_use]
    pub fn incidents_with_remedies(&self) -> Vec<String> {
        let with_remedy = |incident: &DistinctIncident<'_>| {
            let remedy = &incident.reason.remedy;
            if remedy.is_empty() {
                incident.sentence()
            } else {
                format!("{} {}", incident.sentence(), sentence(remedy))
            }
        };
        self.distinct_incidents().iter().map(with_remedy).collect()
    }

    /// Groups the incidents that read the same, in order of their first appearance.
    fn distinct_incidents(&self) -> Vec<DistinctIncident<'_>> {
        let mut distinct: Vec<DistinctIncident<'_>> = Vec::new();
        for scoped in &self.incidents {
            let reason = scoped.incident.obstacle();
            match distinct
                .iter_mut()
                .find(|known| known.reason.cause == reason.cause)
            {
                Some(known) => known.scopes.push(&scoped.scope),
                None => distinct.push(DistinctIncident {
                    reason,
                    scopes: vec![&scoped.scope],
                }),
            }
        }
        distinct
    }

    /// The message that explains a nonzero exit code; `None` if the exit code is 0.
    #[must_use]
    pub fn complaint(&self) -> Option<String> {
        let outcome = self.outcome();
        let deciding = || self.claims.iter().filter(|entry| entry.decides);
        let topics = self.topics().into_iter();
        let counts = topics.filter_map(|topic| self.summarize_topic(topic, outcome));
        let counts = counts.collect::<Vec<_>>().join("; ");
        match outcome {
            Outcome::NoClaims | Outcome::Held => None,
            Outcome::Broken => Some(counts + &self.cells_meeting_all_goals()),
            Outcome::NotJudged => deciding().find_map(|entry| match &entry.claim.status {
                Status::NotJudged(obstacle) => Some(format!("{counts}: {}", obstacle.cause)),
                Status::Held { .. } | Status::Broken { .. } => None,
            }),
            Outcome::ProcessDied => self
                .deaths()
                .find(|(incident, _)| matches!(incident, Incident::ProcessDied { .. }))
                .map(|(incident, lines)| {
                    let quote = lines.iter().map(|line| format!("\n  {line}"));
                    let last = if lines.is_empty() {
                        ""
                    } else {
                        "; it last printed:"
                    };
                    incident.obstacle().cause + last + &quote.collect::<String>()
                }),
        }
    }

    /// Says how many claims from the source `topic` have this outcome, such as "1 of 3 goals missed"; `None` if none has. Only claims that
    /// count for the overall outcome are included.
    fn summarize_topic(&self, topic: ClaimSource, outcome: Outcome) -> Option<String> {
        let deciding = self
            .claims
            .iter()
            .filter(|entry| entry.decides && entry.topic == topic);
        let matching: Vec<_> = deciding
            .clone()
            .filter(|entry| entry.outcome() == outcome)
            .collect();
        if matching.is_empty() {
            return None;
        }

        // Users know their goals, but "1 of 1 checks failed" would tell them nothing.
        if let (ClaimSource::Check, [only]) = (topic, &matching[..])
            && let Status::Broken { evidence } = &only.claim.status
        {
            return Some(evidence.clone());
        }
        let TopicWords { plural, broken, .. } = topic.words();
        let result = if outcome == Outcome::Broken {
            broken
        } else {
            "could not be judged"
        };
        Some(format!(
            "{} of {} {plural} {result}",
            matching.len(),
            deciding.count()
        ))
    }

    /// A clause that names the cells of a sweep that meet all their goals, to be appended to the complaint. Empty if there are none.
    fn cells_meeting_all_goals(&self) -> String {
        let goals = || {
            self.claims
                .iter()
                .filter(|entry| entry.topic == ClaimSource::Goal && entry.decides)
        };
        let has_only_held_claims = |scope: &&str| {
            self.claims
                .iter()
                .all(|entry| entry.scope != *scope || entry.outcome() == Outcome::Held)
        };
        let mut scopes: Vec<_> = goals()
            .map(|entry| entry.scope.as_str())
            .filter(has_only_held_claims)
            .collect();
        scopes.dedup();
        match scopes[..] {
            [] | [""] => String::new(),
            _ => format!("; all goals are met by “{}”", scopes.join("”, “")),
        }
    }

    pub(crate) fn topics(&self) -> BTreeSet<ClaimSource> {
        self.claims.iter().map(|entry| entry.topic).collect()
    }

    /// The incidents in which a process ended, each with the last lines that it printed.
    fn deaths(&self) -> impl Iterator<Item = (&Incident, &Vec<String>)> {
        self.incidents().filter_map(|incident| match incident {
            Incident::ProcessDied { last_lines, .. }
            | Incident::ExitAfterFault { last_lines, .. } => Some((incident, last_lines)),
            _ => None,
        })
    }
}

/// An incident, and the cells or runs in which it happened.
struct DistinctIncident<'a> {
    reason: NotJudgedReason,
    scopes: Vec<&'a str>,
}

impl DistinctIncident<'_> {
    fn sentence(&self) -> String {
        let cause = &self.reason.cause;
        match self.scopes[..] {
            [] | ["", ..] => sentence(cause),
            [first] => format!("In “{first}”, {cause}."),
            [first, second] => format!("In “{first}” and “{second}”, {cause}."),
            [first, ..] => format!(
                "In “{first}” and {} others, {cause}.",
                self.scopes.len() - 1
            ),
        }
    }
}

impl ClaimEntry {
    /// The claim's first line: a mark (✓, ✗ or ?), its scope, its statement and its result.
    #[must_use]
    pub fn heading(&self) -> String {
        let (mark, result) = self.mark_and_result();
        let colon = if self.scope.is_empty() { "" } else { ": " };
        format!(
            "{mark} {}{colon}{}: {result}",
            self.scope,
            self.claim.words()
        )
    }

    /// The claim's mark, and the word for its result, such as "missed".
    pub(crate) const fn mark_and_result(&self) -> (char, &'static str) {
        let TopicWords { held, broken, .. } = self.topic.words();
        match self.claim.status {
            Status::Held { .. } => ('✓', held),
            Status::Broken { .. } => ('✗', broken),
            Status::NotJudged(_) => ('?', "not judged"),
        }
    }

    /// The text below the heading: the evidence or, if the claim was not judged, the cause and the remedy.
    #[must_use]
    pub fn detail(&self) -> String {
        match &self.claim.status {
            Status::Held { evidence, chances } if *evidence == chances.words() => {
                format!("Based on {evidence}.")
            }
            Status::Held { evidence, chances } => {
                format!("{}\nBased on {}.", sentence(evidence), chances.words())
            }
            // The first line of the evidence about a figure is a clause. Any further lines, and all counterexamples, are finished text.
            Status::Broken { evidence }
                if matches!(self.topic, ClaimSource::Goal | ClaimSource::Limit) =>
            {
                match evidence.split_once('\n') {
                    Some((clause, rest)) => format!("{}\n{rest}", sentence(clause)),
                    None => sentence(evidence),
                }
            }
            Status::Broken { evidence } => evidence.clone(),
            Status::NotJudged(obstacle) if obstacle.remedy.is_empty() => sentence(&obstacle.cause),
            Status::NotJudged(obstacle) => {
                format!(
                    "{}\nTo decide it, {}.",
                    sentence(&obstacle.cause),
                    obstacle.remedy
                )
            }
        }
    }

    /// Returns the evidence for a claim's result in a few words, to be put in parentheses after the claim's heading. `None` if the evidence
    /// is too long for that, or the claim was not judged.
    pub(crate) fn brief(&self) -> Option<String> {
        let is_brief = |evidence: &str| {
            (1..=MAX_BRIEF_CHARS).contains(&evidence.chars().count())
                && !evidence.contains('\n')
                && !evidence.ends_with('.')
        };
        match &self.claim.status {
            Status::Held { evidence, chances } if *evidence == chances.words() => {
                Some(format!("based on {evidence}"))
            }
            Status::Held { evidence, chances } => {
                is_brief(evidence).then(|| format!("{evidence}; based on {}", chances.words()))
            }
            Status::Broken { evidence } => is_brief(evidence).then(|| evidence.clone()),
            Status::NotJudged(_) => None,
        }
    }
}

impl ClaimSource {
    /// The words for claims from this source and for their results.
    const fn words(self) -> TopicWords {
        let (plural, held, broken) = match self {
            Self::Promise => ("promises", "kept", "broken"),
            Self::Goal => ("goals", "met", "missed"),
            Self::Limit => ("limits", "kept", "broken"),
            Self::Check => ("checks", "passed", "failed"),
        };
        TopicWords {
            plural,
            held,
            broken,
        }
    }
}

/// The words with which reports describe one kind of claim, such as goals, and its results.
struct TopicWords {
    /// What the claims are called, such as "goals".
    plural: &'static str,
    /// The word for a claim that held, such as "met".
    held: &'static str,
    /// The word for a claim that was broken, such as "missed".
    broken: &'static str,
}

/// Turns a clause into a sentence with a capital letter and a full stop. A name at its start, such as `n1`, is not capitalized.
fn sentence(clause: &str) -> String {
    let first_word = clause.split(' ').next().unwrap_or_default();
    let is_word = first_word
        .chars()
        .all(|letter| letter.is_ascii_lowercase() || letter == ',');
    let (head, rest) = clause.split_at(usize::from(is_word && !first_word.is_empty()));
    let stop = if clause.ends_with(['.', '?']) {
        ""
    } else {
        "."
    };
    format!("{}{rest}{stop}", head.to_uppercase())
}

const MAX_BRIEF_CHARS: usize = 40;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claim::{Claim, ClaimKind};

    /// If this fails, the message of exit code 9 does not say which check failed.
    #[test]
    fn a_broken_check_is_named_by_its_evidence() {
        let broken = |evidence| Claim::new("it", ClaimKind::Bound, Status::broken(evidence));
        let mut verdict = Verdict::default();
        verdict.add(ClaimSource::Check, broken("sim and real differ"));
        assert_eq!(verdict.complaint().unwrap(), "sim and real differ");
        verdict.add(ClaimSource::Goal, broken("3%"));
        let complaint = verdict.complaint().unwrap();
        assert!(
            complaint.contains("sim and real differ") && complaint.contains("1 of 1 goals"),
            "{complaint}"
        );
    }

    /// If this fails, a reader does not learn why a claim was not judged, or what would decide it.
    #[test]
    fn every_form_has_the_incident_and_the_remedy() {
        let idle = Incident::IdleFault {
            fault: "<loss>".to_owned(),
        };
        let mut chances = crate::Chances::new(9, "reads");
        chances.withdraw(Some("<loss>"), idle.obstacle());
        let mut verdict = Verdict::new([idle]);
        verdict.judge(
            ClaimSource::Goal,
            Claim::new("stale ≤ 1%", ClaimKind::Bound, Status::held("0%", chances)),
        );
        assert_eq!(
            verdict.text(),
            "\nGoals not judged (the data cannot tell whether they are met or missed)\n? stale ≤ 1%: not judged\n  \
             0%. That would count as a pass, but the fault “<loss>” hit no messages and no machines.\n  \
             To decide it, change the fault so that it hits something, or remove it.\n"
        );
        let complaint = verdict.complaint().unwrap();
        assert!(
            complaint.starts_with("1 of 1 goals could not be judged: 0%. That would"),
            "{complaint}"
        );
        for markup in [verdict.opening(), verdict.markup()] {
            assert!(markup.0.contains("“&lt;loss&gt;” hit no"), "{}", markup.0);
        }
    }
}
