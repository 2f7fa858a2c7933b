//! The sentences that open the report of a sweep.

use super::choice::ChoiceTable;
use super::verdict::effects;
use super::words::{label, listed, said};
use super::{SweepFigures, parity};
use crate::overlay::PREDICT;
use crate::overlay::errors::errors as prediction_errors;
use crate::words::about;
use tidemark_metrics::figure::Unit;
use tidemark_metrics::oracle::Verdict;
use tidemark_stats::words::number;

/// The opening sentences of a sweep's report: which cells meet the goals, and what effect each case has. A sweep of choices or of
/// back-ends gets different sentences.
pub fn headline(figures: &SweepFigures) -> Vec<String> {
    if let Some(choices) = ChoiceTable::of(figures) {
        return choices
            .headline()
            .into_iter()
            .chain(unjudged_reads(figures))
            .collect();
    }
    let mut sentences = match figures.facts.by_backend {
        true => backends(figures),
        false => goals(figures).into_iter().chain(cells(figures)).collect(),
    };
    let mut missing = figures.facts.asked();
    missing.retain(|figure| !figures.has(figure.name));
    if !missing.is_empty() {
        let names: Vec<_> = missing.iter().map(label).collect();
        sentences.push(format!("No cell has a value for {}.", listed(&names)));
    }
    sentences.extend(unjudged_reads(figures));
    sentences
}

/// Warns that the share of stale reads leaves some reads out, and names the cell with the most.
fn unjudged_reads(figures: &SweepFigures) -> Option<String> {
    let cells = figures.facts.cells.iter().enumerate();
    let means = cells
        .filter_map(|(index, cell)| Some((figures.figure(index, "unjudged_reads")?.value?, cell)));
    let (mean, cell) = means.max_by(|(one, _), (other, _)| one.total_cmp(other))?;
    (mean > 0.0).then(|| {
        format!(
            "Some reads were not judged, because the history does not show what a write replaced: up to {} per run, in “{}”.",
            number(mean),
            cell.label
        )
    })
}

fn goals(figures: &SweepFigures) -> Option<String> {
    let goals = |label: &str| {
        let goals = figures.oracles.iter().filter(|one| one.oracle.goal);
        let own = goals.filter(|one| one.oracle.cell.as_deref().is_none_or(|of| of == label));
        own.map(|one| one.verdict).collect::<Vec<_>>()
    };
    let labels = figures.facts.cells.iter().map(|cell| cell.label.as_str());
    let judged: Vec<_> = labels.filter(|label| !goals(label).is_empty()).collect();
    let is_met = |label: &&&str| {
        goals(label)
            .iter()
            .all(|verdict| *verdict == Verdict::Holds)
    };
    let met: Vec<_> = judged.iter().filter(is_met).collect();
    (judged.len() > 1).then(|| match met[..] {
        [] => "No cell was shown to meet all its goals.".to_owned(),
        [only] => format!("Only “{only}” was shown to meet all its goals."),
        _ => format!(
            "{} of {} cells met all their goals.",
            met.len(),
            judged.len()
        ),
    })
}

fn cells(figures: &SweepFigures) -> Vec<String> {
    let effects = effects(figures);
    let facts = &figures.facts;
    let baseline = match (&facts.axes[..], facts.cells.first()) {
        ([.., backend], _) if facts.by_backend => Some(&backend.cases[0]),
        (_, first) => first.map(|first| &first.label),
    };
    let baseline = baseline.filter(|_| !effects.is_empty());
    let baseline = baseline.map(|baseline| format!("Compared with “{baseline}”:"));
    baseline.into_iter().chain(effects).collect()
}

fn backends(figures: &SweepFigures) -> Vec<String> {
    let errors = prediction_errors(&figures.overlays);
    let Some((_, said)) = parity(figures) else {
        return match errors.is_empty() {
            true => cells(figures),
            false => errors,
        };
    };
    // The findings list the shares.
    let said = format!("{}.", said.split([':', ';']).next().unwrap_or_default());
    let sentences = [said].into_iter().chain(errors);
    sentences.chain(untested(figures)).take(2).collect()
}

/// A sentence on the largest difference between back-ends in the figures that are not shares, which the parity check does not test.
/// `None` if no such difference is significant.
fn untested(figures: &SweepFigures) -> Option<String> {
    let axes = &figures.facts.axes;
    let backend = &axes.last()?.name;
    let others = figures.facts.metrics();
    let others = others.iter();
    let others = others.filter(|figure| figure.unit != Unit::Share && figures.shows(figure));
    let detected = others.flat_map(|figure| figures.detected(figure.name));
    let detected = detected.filter(|found| {
        let is_cell = found.among.is_some() || axes.len() == 1;
        is_cell && found.axis == *backend && found.against != PREDICT
    });
    let found = detected.max_by(|one, other| one.factor().total_cmp(&other.factor()))?;
    let among = found.among.as_ref();
    let among = among.map_or_else(String::new, |among| format!(" ({among})"));
    Some(format!(
        "Of the other figures, {} differed most: {} in {}{among}.",
        about(found),
        said(found),
        found.case
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweeps;

    /// If this fails, readers must guess what “from” refers to, or a figure that they asked for is missing without a word.
    #[test]
    fn it_names_the_baseline_and_what_was_not_measured() {
        let mut facts = sweeps::facts();
        facts.report = ["siblings", "stale"].map(str::to_owned).to_vec();
        let said = headline(&SweepFigures::new(facts, &sweeps::samples()));
        assert_eq!(said.len(), 4, "{said:?}");
        assert_eq!(said[0], "Compared with “spread · no fault”:");
        assert_eq!(said[3], "No cell has a value for reads with siblings.");
    }
}
