//! The verdict of a comparison: a claim for every limit, every cell and every result but the first.

use super::limit::no_value;
use super::{Comparison, RegressionLimit, StoredResult};
use tidemark_report::claims::chances_of;
use tidemark_verdict::{ClaimSource, NotJudgedReason, ReasonKind, Verdict};

/// `names` are the cells that all results have; the only one has no name.
pub(super) fn of(
    comparison: &Comparison,
    all: &[StoredResult],
    names: &[String],
    limits: &[RegressionLimit],
) -> Verdict {
    let mut verdict = Verdict::default();
    for (stored, label) in all.iter().zip(&comparison.labels).skip(1) {
        let mut part = Verdict::default();
        for (name, cell) in names.iter().zip(&comparison.cells) {
            let [own, first] = [stored, &all[0]].map(|it| it.verdict_of(name));
            let others = first
                .incidents()
                .filter(|it| own.incidents().all(|own| own != *it));
            let mut judged = Verdict::new(own.incidents().chain(others).cloned());
            for limit in limits {
                let mut changes = cell.differences.iter();
                let change =
                    changes.find(|it| it.difference.metric == *limit.figure() && it.case == *label);
                // Both results need their chances.
                let [own, first] =
                    [own, first].map(|it| chances_of(limit.figure(), 0, &it.coverage));
                let chances = if first.gap().is_some() { first } else { own };
                judged.judge(
                    ClaimSource::Limit,
                    limit.claim(change.map(|it| (it, chances)).ok_or_else(no_value)),
                );
            }
            part.include(name, judged);
        }
        for name in lone_cells(&all[0], stored, names) {
            let mut judged = Verdict::default();
            let obstacle = NotJudgedReason::new(
                ReasonKind::NoOpportunity,
                "not every result has this cell",
                "run it in all of them",
            );
            for limit in limits {
                judged.judge(ClaimSource::Limit, limit.claim(Err(obstacle.clone())));
            }
            part.include(name, judged);
        }
        verdict.include(label, part);
    }
    verdict
}

/// The cells of two sweeps that are not compared. A result with a single cell was run for that cell alone.
fn lone_cells<'a>(
    first: &'a StoredResult,
    other: &'a StoredResult,
    compared: &[String],
) -> Vec<&'a str> {
    let mut names = Vec::new();
    for (name, _) in first.cells.iter().chain(&other.cells) {
        let is_lone = first.cells.len().min(other.cells.len()) > 1 && !compared.contains(name);
        names.extend((is_lone && !names.contains(&name.as_str())).then_some(name.as_str()));
    }
    names
}

impl StoredResult {
    fn verdict_of(&self, cell: &str) -> &Verdict {
        let index = self.cells.iter().position(|(name, _)| name == cell);
        &self.verdicts[index.unwrap_or_default()]
    }
}
