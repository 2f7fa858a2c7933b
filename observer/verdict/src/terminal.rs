//! The claims of a verdict for the terminal, in blocks: first what is broken, then what was not judged, and last what held.

use crate::conclusion::Conclusion;
use crate::verdict::{ClaimEntry, ClaimSource, Outcome, Verdict};

/// One line of the claims in a terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimLine {
    /// What the line is, which decides its colour.
    pub role: LineRole,
    /// The text, without colours.
    pub text: String,
}

/// What a [`ClaimLine`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineRole {
    /// The empty line before a block.
    Gap,
    /// The heading of a block.
    Heading,
    /// The statement and the result of a claim with this outcome.
    Result(Outcome),
    /// The evidence of a claim, or why it was not judged.
    Detail,
}

impl Verdict {
    /// Lays out the claims that `is_shown` accepts, in lines of at most `columns` characters where possible. Claims with the same source
    /// and the same outcome form a block. If any claim is broken, or in a sweep of several cells, a long list of kept promises is replaced
    /// by their number.
    pub fn layout(&self, is_shown: impl Fn(&ClaimEntry) -> bool, columns: usize) -> Vec<ClaimLine> {
        let has_broken_claim =
            (self.claims.iter()).any(|entry| entry.decides && entry.outcome() == Outcome::Broken);
        let has_cells = self.claims.iter().any(|entry| !entry.scope.is_empty());
        let max_kept_promises = if has_broken_claim || has_cells {
            MAX_KEPT_PROMISES
        } else {
            usize::MAX
        };
        let mut lines = Vec::new();
        for outcome in [Outcome::Broken, Outcome::NotJudged, Outcome::Held] {
            for topic in self.topics() {
                let belongs = |entry: &&ClaimEntry| {
                    entry.topic == topic && entry.outcome() == outcome && is_shown(entry)
                };
                let entries: Vec<_> = self.claims.iter().filter(belongs).collect();
                if entries.is_empty() {
                    continue;
                }
                lines.extend(wrapped(LineRole::Gap, "", columns));
                let are_kept_promises = topic == ClaimSource::Promise && outcome == Outcome::Held;
                if are_kept_promises && entries.len() > max_kept_promises {
                    let kept = entries.len();
                    let text = format!(
                        "✓ {kept} promises were kept (guarantees that the store's design gives)"
                    );
                    lines.extend(wrapped(LineRole::Result(outcome), &text, columns));
                    continue;
                }
                lines.extend(wrapped(LineRole::Heading, heading(topic, outcome), columns));
                lines.extend(entries.iter().flat_map(|entry| entry.lines(columns)));
            }
        }
        lines
    }

    /// The texts of [`Self::layout`] for a terminal of the usual width.
    pub fn lines(&self, is_shown: impl Fn(&ClaimEntry) -> bool) -> Vec<String> {
        let lines = self.layout(is_shown, MAX_COLUMNS).into_iter();
        lines.map(|line| line.text).collect()
    }

    /// Formats the claims for the terminal, as one text that ends with a line break.
    #[must_use]
    pub fn text(&self) -> String {
        joined(self.layout(|_| true, MAX_COLUMNS))
    }
}

impl ClaimEntry {
    /// Lays out one claim for the terminal. Brief evidence goes on the same line as the result if it fits. Otherwise the details follow on
    /// indented lines.
    fn lines(&self, columns: usize) -> Vec<ClaimLine> {
        let role = LineRole::Result(self.outcome());
        let heading = self.heading();
        let one_line = self.brief().map(|brief| format!("{heading} ({brief})"));
        if let Some(text) = one_line.filter(|text| text.chars().count() <= columns) {
            return vec![ClaimLine { role, text }];
        }
        let mut lines = wrapped(role, &heading, columns);
        for line in self.detail().lines() {
            lines.extend(wrapped(LineRole::Detail, &format!("  {line}"), columns));
        }
        lines
    }
}

/// The heading of the claims from `topic` that have this outcome. It explains the words that a newcomer cannot know.
const fn heading(topic: ClaimSource, outcome: Outcome) -> &'static str {
    match (topic, outcome) {
        (ClaimSource::Promise, Outcome::Broken) => {
            "Broken promises (guarantees that the store's design gives)"
        }
        (ClaimSource::Promise, Outcome::NotJudged) => {
            "Promises not judged (guarantees of the store that were neither confirmed nor refuted)"
        }
        (ClaimSource::Promise, _) => "Promises kept (guarantees that the store's design gives)",
        (ClaimSource::Goal, Outcome::Broken) => "Missed goals",
        (ClaimSource::Goal, Outcome::NotJudged) => {
            "Goals not judged (the data cannot tell whether they are met or missed)"
        }
        (ClaimSource::Goal, _) => "Goals met",
        (ClaimSource::Limit, Outcome::Broken) => "Broken limits (set with --fail-on)",
        (ClaimSource::Limit, Outcome::NotJudged) => {
            "Limits not judged (the data cannot tell whether they are kept or broken)"
        }
        (ClaimSource::Limit, _) => "Limits kept (set with --fail-on)",
        (ClaimSource::Check, Outcome::Broken) => "Failed checks",
        (ClaimSource::Check, Outcome::NotJudged) => {
            "Checks not judged (the data cannot tell whether they pass or fail)"
        }
        (ClaimSource::Check, _) => "Checks passed",
    }
}

impl Conclusion {
    /// Lays out the heading, and the details on indented lines, in at most `columns` characters where possible.
    #[must_use]
    pub fn lines(&self, columns: usize) -> Vec<ClaimLine> {
        let mut lines = wrapped(LineRole::Result(self.outcome), &self.heading, columns);
        for line in &self.details {
            lines.extend(wrapped(LineRole::Detail, &format!("  {line}"), columns));
        }
        lines
    }
}

fn joined(lines: Vec<ClaimLine>) -> String {
    lines.into_iter().map(|line| line.text + "\n").collect()
}

/// Breaks a line at spaces into lines of at most `columns` characters, where possible. A line indented by four spaces is a row of
/// evidence, and stays whole.
fn wrapped(role: LineRole, line: &str, columns: usize) -> Vec<ClaimLine> {
    let mut lines = vec![line.to_owned()];
    while !line.starts_with("    ")
        && let Some(last) = lines.last_mut()
        && let Some((end, _)) = last.char_indices().nth(columns)
        && let Some(space) = last_break(&last[..end])
    {
        let rest = last.split_off(space);
        lines.push(format!(" {rest}"));
    }
    let lines = lines.into_iter();
    lines.map(|text| ClaimLine { role, text }).collect()
}

/// The last space at which `text` may be broken. An option such as `--seeds` stays with its value, so that the two can be copied.
fn last_break(text: &str) -> Option<usize> {
    let follows_option = |space: usize| {
        let word = text[..space].rsplit(' ').next();
        word.is_some_and(|word| word.starts_with("--"))
    };
    let mut spaces = text.rmatch_indices(' ').map(|(space, _)| space);
    spaces.find(|space| *space > 2 && !follows_option(*space))
}

const MAX_COLUMNS: usize = 100;
/// How many kept promises are listed beside a broken claim. More would bury that claim.
const MAX_KEPT_PROMISES: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Chances, Claim, ClaimKind, Status};

    fn with_kept_promises(kept: usize) -> Verdict {
        let mut verdict = Verdict::default();
        for number in 0..kept {
            let status = Status::held("", Chances::new(9, "reads"));
            let claim = Claim::new(format!("law {number}"), ClaimKind::Safety, status);
            verdict.add(ClaimSource::Promise, claim);
        }
        verdict
    }

    /// If this fails, a missed goal is buried under what held, or a run without a problem hides its promises.
    #[test]
    fn what_is_broken_comes_first_and_many_kept_promises_are_counted() {
        let missed = Claim::new("stale ≤ 1%", ClaimKind::Bound, Status::broken("3%"));
        let mut many = with_kept_promises(4);
        assert!(many.text().contains("✓ law 3: kept (based on 9 reads)"));
        many.add(ClaimSource::Goal, missed.clone());
        assert_eq!(
            many.text(),
            "\nMissed goals\n✗ stale ≤ 1%: missed (3%)\n\n✓ 4 promises were kept (guarantees that the store's design gives)\n"
        );

        let mut few = with_kept_promises(3);
        few.add(ClaimSource::Goal, missed);
        assert!(few.text().contains("✓ law 2"));
    }

    #[test]
    fn an_option_stays_on_the_line_of_its_value() {
        let lines = wrapped(LineRole::Detail, "  run it again: --seeds 400.", 25);
        let texts: Vec<_> = lines.into_iter().map(|line| line.text).collect();
        assert_eq!(texts, ["  run it again:", "  --seeds 400."]);
    }
}
