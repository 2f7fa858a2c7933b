//! A verdict in words: for the terminal, for a page, and as the message that goes with an exit code.

use crate::claim::Status;
use crate::incident::Incident;
use crate::verdict::{ClaimEntry, ClaimSource, Outcome, Verdict};
use maud::{Markup, html};
use std::collections::BTreeSet;

impl Verdict {
    /// A sentence for each incident. One that happened in several cells is told once.
    #[must_use]
    pub fn incident_sentences(&self) -> Vec<String> {
        let mut causes: Vec<(String, Vec<&str>)> = Vec::new();
        for it in &self.incidents {
            let cause = it.incident.obstacle().cause;
            match causes.iter_mut().find(|(known, _)| *known == cause) {
                Some((_, scopes)) => scopes.push(&it.scope),
                None => causes.push((cause, vec![&it.scope])),
            }
        }
        let told = |(cause, scopes): (String, Vec<&str>)| match scopes[..] {
            [] | ["", ..] => sentence(&cause),
            [one] => format!("In “{one}”, {cause}."),
            [one, other] => format!("In “{one}” and “{other}”, {cause}."),
            [one, ..] => format!("In “{one}” and {} others, {cause}.", scopes.len() - 1),
        };
        causes.into_iter().map(told).collect()
    }

    /// The lines of the claims that `is_shown` chooses, under a heading for each topic, which follows an empty line.
    pub fn lines(&self, is_shown: impl Fn(&ClaimEntry) -> bool) -> Vec<String> {
        let mut lines = Vec::new();
        for topic in self.topics() {
            let mut shown = self
                .claims
                .iter()
                .filter(|it| it.topic == topic && is_shown(it))
                .peekable();
            if shown.peek().is_some() {
                lines.extend([String::new(), topic.words()[0].to_owned()]);
            }
            lines.extend(shown.flat_map(ClaimEntry::lines));
        }
        lines
    }

    /// The lines of all claims, each with its line break.
    #[must_use]
    pub fn text(&self) -> String {
        self.lines(|_| true)
            .into_iter()
            .map(|line| line + "\n")
            .collect()
    }

    /// Says why the exit code is not 0, if it is not.
    #[must_use]
    pub fn complaint(&self) -> Option<String> {
        let outcome = self.outcome();
        let deciding = || self.claims.iter().filter(|it| it.decides);
        let counts = self.topics().into_iter().filter_map(|topic| {
            let all = deciding().filter(|it| it.topic == topic);
            let found: Vec<_> = all.clone().filter(|it| it.outcome() == outcome).collect();
            // Users know their goals, but "1 of 1 checks failed" would tell them nothing.
            if let (ClaimSource::Check, [only]) = (topic, &found[..])
                && let Status::Broken { evidence } = &only.claim.status
            {
                return Some(evidence.clone());
            }
            let found = found.len();
            let [nouns, _, broken] = topic.words();
            let how = if outcome == Outcome::Broken {
                broken
            } else {
                "could not be judged"
            };
            (found > 0).then(|| format!("{found} of {} {nouns} {how}", all.count()))
        });
        let counts = counts.collect::<Vec<_>>().join("; ");
        match outcome {
            Outcome::NoClaims | Outcome::Held => None,
            Outcome::Broken => Some(counts + &self.sound_cells()),
            Outcome::NotJudged => deciding().find_map(|it| match &it.claim.status {
                Status::NotJudged(obstacle) => Some(format!("{counts}: {}", obstacle.cause)),
                Status::Held { .. } | Status::Broken { .. } => None,
            }),
            Outcome::ProcessDied => self
                .deaths()
                .find(|it| matches!(it.0, Incident::ProcessDied { .. }))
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

    /// The first paragraphs of a report: the incidents, and how the claims ended.
    #[must_use]
    pub fn opening(&self) -> Markup {
        let count = |outcome| {
            let deciding = self.claims.iter().filter(|it| it.decides);
            deciding.filter(|it| it.outcome() == outcome).count()
        };
        let [held, broken, open] = [Outcome::Held, Outcome::Broken, Outcome::NotJudged].map(count);
        html! {
            @for sentence in self.incident_sentences() { p.incident { (sentence) } }
            @for (_, lines) in self.deaths().filter(|it| !it.1.is_empty()) {
                p { "The process that died had last printed:" }
                pre { (lines.join("\n")) }
            }
            @if held + broken + open > 0 {
                p { a href="#claims" { "Claims" } ": " (held) " held, " (broken) " broken, " (open) " not judged." }
            }
        }
    }

    /// All claims for a report, the worst first. Empty without claims.
    #[must_use]
    pub fn markup(&self) -> Markup {
        let mut claims: Vec<_> = self.claims.iter().collect();
        claims.sort_by_key(|it| std::cmp::Reverse((it.decides, it.outcome())));
        html! {
            @if !claims.is_empty() {
                dl.claims {
                    @for entry in claims {
                        dt.open[entry.outcome() != Outcome::Held] { (entry.heading()) }
                        dd { (entry.detail()) }
                    }
                }
            }
        }
    }

    /// Names the cells that meet all their goals, as the end of a sentence.
    fn sound_cells(&self) -> String {
        let goals = || {
            self.claims
                .iter()
                .filter(|it| it.topic == ClaimSource::Goal && it.decides)
        };
        let is_sound = |scope: &&str| {
            self.claims
                .iter()
                .all(|it| it.scope != *scope || it.outcome() == Outcome::Held)
        };
        let mut scopes: Vec<_> = goals()
            .map(|it| it.scope.as_str())
            .filter(is_sound)
            .collect();
        scopes.dedup();
        match scopes[..] {
            [] | [""] => String::new(),
            _ => format!("; all goals are met by “{}”", scopes.join("”, “")),
        }
    }

    fn topics(&self) -> BTreeSet<ClaimSource> {
        self.claims.iter().map(|it| it.topic).collect()
    }

    fn deaths(&self) -> impl Iterator<Item = (&Incident, &Vec<String>)> {
        self.incidents().filter_map(|incident| match incident {
            Incident::ProcessDied { last_lines, .. }
            | Incident::ExitAfterFault { last_lines, .. } => Some((incident, last_lines)),
            _ => None,
        })
    }
}

impl ClaimEntry {
    /// Its mark, the claim, and how it ended.
    #[must_use]
    pub fn heading(&self) -> String {
        let [_, held, broken] = self.topic.words();
        let (mark, result) = match self.claim.status {
            Status::Held { .. } => ('✓', held),
            Status::Broken { .. } => ('✗', broken),
            Status::NotJudged(_) => ('?', "not judged"),
        };
        let colon = if self.scope.is_empty() { "" } else { ": " };
        format!(
            "{mark} {}{colon}{}: {result}",
            self.scope, self.claim.statement
        )
    }

    /// The evidence, or the obstacle and what would remove it.
    #[must_use]
    pub fn detail(&self) -> String {
        match &self.claim.status {
            Status::Held { evidence, chances } if *evidence != chances.words() => {
                format!("{evidence}; {}", chances.words())
            }
            Status::Held { evidence, .. } | Status::Broken { evidence } => evidence.clone(),
            Status::NotJudged(it) if it.remedy.is_empty() => sentence(&it.cause),
            Status::NotJudged(it) => {
                format!("{}\nTo decide it, {}.", sentence(&it.cause), it.remedy)
            }
        }
    }

    /// One line if the evidence fits beside the claim.
    fn lines(&self) -> Vec<String> {
        let (heading, detail) = (self.heading(), self.detail());
        let is_short = heading.chars().count() + detail.chars().count() + 3 <= COLUMNS
            && !detail.contains('\n')
            && !detail.ends_with('.');
        if is_short && !detail.is_empty() {
            return vec![format!("{heading} ({detail})")];
        }
        let indented = detail.lines().flat_map(|line| folded(&format!("  {line}")));
        folded(&heading).into_iter().chain(indented).collect()
    }
}

impl ClaimSource {
    /// Its claims, and what one of them is if it has held, and if not.
    const fn words(self) -> [&'static str; 3] {
        match self {
            Self::Promise => ["promises", "kept", "broken"],
            Self::Goal => ["goals", "met", "missed"],
            Self::Limit => ["limits", "kept", "broken"],
            Self::Check => ["checks", "passed", "failed"],
        }
    }
}

/// A clause as a sentence. One that begins with a name such as `n1` keeps its small letter.
fn sentence(clause: &str) -> String {
    let first = clause.split(' ').next().unwrap_or_default();
    let is_word = first.chars().all(|it| it.is_ascii_lowercase() || it == ',');
    let (head, rest) = clause.split_at(usize::from(is_word && !first.is_empty()));
    let stop = if clause.ends_with(['.', '?']) {
        ""
    } else {
        "."
    };
    format!("{}{rest}{stop}", head.to_uppercase())
}

/// Breaks a line at spaces. A line that is indented twice is a row of evidence, and stays whole.
fn folded(line: &str) -> Vec<String> {
    let mut lines = vec![line.to_owned()];
    while !line.starts_with("    ")
        && let Some(last) = lines.last_mut()
        && let Some((end, _)) = last.char_indices().nth(COLUMNS)
        && let Some(space) = last[..end].rfind(' ').filter(|space| *space > 2)
    {
        let rest = last.split_off(space);
        lines.push(format!(" {rest}"));
    }
    lines
}

const COLUMNS: usize = 100;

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
            "\ngoals\n? stale ≤ 1%: not judged\n  It held (0%), but the fault “<loss>” hit no messages and no machines.\n  \
             To decide it, change the fault so that it hits something, or remove it.\n"
        );
        let complaint = verdict.complaint().unwrap();
        assert!(
            complaint.starts_with("1 of 1 goals could not be judged: it held"),
            "{complaint}"
        );
        for markup in [verdict.opening(), verdict.markup()] {
            assert!(markup.0.contains("“&lt;loss&gt;” hit no"), "{}", markup.0);
        }
    }
}
