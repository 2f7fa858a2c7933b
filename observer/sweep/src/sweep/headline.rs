//! The one or two sentences that open the report of a sweep. They quote single cells, so that they cannot contradict a table.

use super::choice::Choices;
use super::finding::{Finding, factor, is_large};
use super::verdict::{about, each};
use super::words::{self, few, said, value};
use super::{Axis, Difference, SweepFigures, parity, verdict};
use crate::overlay::PREDICT;
use crate::overlay::errors::errors as prediction_errors;
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::{Figure, Unit};
use tidemark_metrics::oracle::Verdict;

/// At most two sentences: which cells meet the goals, and how far apart the cells are in the first figures that differ. A sweep
/// of choices has its own.
pub fn headline(figures: &SweepFigures) -> Vec<String> {
    if let Some(choices) = Choices::of(figures) {
        return choices.headline();
    }
    let mut sentences = match figures.facts.by_backend {
        true => backends(figures),
        false => goals(figures).into_iter().chain(cells(figures)).collect(),
    };
    sentences.truncate(2);
    sentences
}

fn goals(figures: &SweepFigures) -> Option<String> {
    let goals = |label: &str| {
        let goals = figures.oracles.iter().filter(|one| one.oracle.goal);
        let own = goals.filter(|one| one.oracle.cell.as_deref().is_none_or(|of| of == label));
        own.map(|one| one.verdict).collect::<Vec<_>>()
    };
    let labels = figures.facts.cells.iter().map(|cell| cell.label.as_str());
    let judged: Vec<_> = labels.filter(|label| !goals(label).is_empty()).collect();
    let is_met = |label: &&&str| goals(label).iter().all(|it| *it == Verdict::Holds);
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
    if figures.facts.cells.len() <= 2 {
        return verdict(figures);
    }
    let mut leading = figures.leading();
    let findings = || figures.differences.iter().map(Finding::of);
    if findings().all(|it| matches!(it, Finding::Alone | Finding::Unmeasured)) {
        let first = leading.iter().find_map(|figure| range(figures, figure));
        let first = first.map(|(name, range)| sentence(&format!("{name} ranged {range}")));
        let caveat = "There are too few runs to rule out chance.".to_owned();
        return first.into_iter().chain([caveat]).collect();
    }
    let names: Vec<_> = leading.iter().map(words::label).collect();
    let apart = leading.iter().find_map(|figure| {
        let mut all = figures.differences.iter();
        let is_apart = all.any(|it| it.difference.metric == figure.name && is_large(it));
        range(figures, figure).filter(|_| is_apart)
    });
    leading.retain(|figure| figures.detected(figure.name).next().is_some());
    if leading.is_empty() && !names.is_empty() {
        let runs = each(figures.runs.iter().max().copied().unwrap_or_default());
        let names = names.join(", ");
        let none = format!(
            "With {runs}, no case differed from the first of its axis by more than chance explains, in any of: {names}."
        );
        let apart = apart
            .map(|(name, range)| format!("Yet {name} ranged {range}, so more seeds may tell."));
        return [none].into_iter().chain(apart).collect();
    }
    let ranges = |figures| {
        let ranges = leading.iter().filter_map(|figure| range(figures, figure));
        ranges.take(2).collect::<Vec<_>>()
    };
    let overview = figures.overview();
    let within = overview.as_ref().map(ranges).unwrap_or_default();
    let (Some(third), [(name, range), others @ ..]) = (figures.third_axis(), &within[..]) else {
        let ranges = ranges(figures).into_iter();
        let ranges = ranges.map(|(name, range)| sentence(&format!("{name} ranged {range}")));
        return ranges.collect();
    };
    let others = others.iter();
    let others: Vec<_> = others
        .map(|(name, range)| format!(", and {name} {range}"))
        .collect();
    let (case, others) = (&third.cases[0], others.concat());
    let changed = figures.changed_by(third);
    let figure = changed.first().unwrap_or(&leading[0]);
    vec![
        format!("With “{case}”, {name} ranged {range}{others}."),
        effects(figures, third, figure),
    ]
}

/// A figure's name, and its lowest and highest cell: "from 1% (a) to 9% (b)". `None` if all cells show the same value.
fn range(figures: &SweepFigures, figure: &Figure<'_>) -> Option<(String, String)> {
    let cells = figures.facts.cells.iter().enumerate();
    let cells = cells.filter_map(|(place, cell)| {
        let estimate = figures.figure(place, figure.name)?;
        Some((estimate.value?, estimate, cell.label.as_str()))
    });
    let low = cells
        .clone()
        .min_by(|one, other| one.0.total_cmp(&other.0))?;
    let high = cells
        .clone()
        .max_by(|one, other| one.0.total_cmp(&other.0))?;
    let named = |(_, estimate, label): (f64, &Estimate, &str)| {
        let shown = value(estimate);
        match cells.clone().filter(|cell| value(cell.1) == shown).count() {
            1 => format!("{shown} ({label}){}", few(estimate)),
            tied => format!("{shown} ({tied} cells)"),
        }
    };
    let range = format!("from {} to {}", named(low), named(high));
    (value(low.1) != value(high.1)).then(|| (words::label(figure), range))
}

/// For each case of an axis, the cell in which it changes a figure most, or else its effect on all cells together.
fn effects(figures: &SweepFigures, axis: &Axis, figure: &Figure<'_>) -> String {
    let effects = axis.cases.iter().skip(1).map(|case| {
        let detected = figures.detected(figure.name);
        let own = detected.filter(|found| found.axis == axis.name && found.case == *case);
        let (cells, pooled): (Vec<_>, Vec<_>) = own.partition(|found| found.among.is_some());
        match (largest(cells.into_iter()), pooled.first()) {
            (Some(found), _) => format!("{} for “{case}”{}", said(found), among(found)),
            (None, Some(found)) => format!("{} for “{case}” (all cells together)", said(found)),
            (None, None) => format!("none for “{case}”"),
        }
    });
    let effects = effects.collect::<Vec<_>>().join(", and ");
    let name = words::label(figure);
    format!("The largest effect on {name} that chance does not explain was {effects}.")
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
    sentences.chain(untested(figures)).collect()
}

/// The largest difference between back-ends in the figures that parity does not test.
fn untested(figures: &SweepFigures) -> Option<String> {
    let axes = &figures.facts.axes;
    let backend = &axes.last()?.name;
    let others = figures.facts.metrics();
    let others = others.iter();
    let others = others.filter(|figure| figure.unit != Unit::Share && figures.shows(figure));
    let detected = others.flat_map(|figure| figures.detected(figure.name));
    let found = largest(detected.filter(|found| {
        let is_cell = found.among.is_some() || axes.len() == 1;
        is_cell && found.axis == *backend && found.against != PREDICT
    }))?;
    Some(format!(
        "Of the other figures, {} differed most: {} in {}{}.",
        about(found),
        said(found),
        found.case,
        among(found)
    ))
}

fn largest<'a>(found: impl Iterator<Item = &'a Difference>) -> Option<&'a Difference> {
    found.max_by(|one, other| factor(one).total_cmp(&factor(other)))
}

fn among(found: &Difference) -> String {
    let among = found.among.as_ref();
    among.map_or_else(String::new, |among| format!(" ({among})"))
}

/// Names such as t-staleness keep their small letter.
fn sentence(text: &str) -> String {
    match text.starts_with("t-") {
        true => format!("{text}."),
        false => tidemark_stats::words::sentence(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::{Cell, made};
    use tidemark_stats::words::SPACE;

    fn said(figures: &SweepFigures) -> String {
        headline(figures).join("\n").replace(SPACE, " ")
    }

    #[test]
    fn it_names_the_lowest_and_the_highest_cell_of_figures_that_differ() {
        assert_eq!(
            said(&made::figures()),
            "Stale reads ranged from 4% (2 cells) to 10.0% (2 cells).\n\
             Availability ranged from 90.0% (2 cells) to 100% (2 cells)."
        );
        assert_eq!(
            said(&made::stale([0.01, 0.02, 0.03, 0.04])),
            "Stale reads ranged from 1% (spread · no fault) to 4% (clustered · <crashes>)."
        );
        let same = said(&made::stale([0.01; 4]));
        assert!(
            same.starts_with("With 3 runs each, no case differed"),
            "{same}"
        );
    }

    #[test]
    fn it_warns_of_single_runs() {
        let mut samples = made::samples();
        for cell in &mut samples {
            cell.retain(|seed, _| *seed == 1);
        }
        let said = said(&SweepFigures::new(made::facts(), &samples));
        assert!(said.ends_with("too few runs to rule out chance."), "{said}");
    }

    /// If this fails, cells in which a mechanism is switched off pass for the complete store.
    #[test]
    fn a_third_axis_has_a_sentence_of_its_own() {
        let mut facts = made::facts();
        facts.axes.push(Axis {
            name: "mechanism".to_owned(),
            cases: ["all", "no hints"].map(str::to_owned).to_vec(),
        });
        let cells = facts.cells.iter().flat_map(|cell| {
            [0, 1].map(|case| Cell {
                cases: [&cell.cases[..], &[case]].concat(),
                ..cell.clone()
            })
        });
        facts.cells = cells.collect();
        let stale = [0.01, 0.01, 0.02, 0.06, 0.03, 0.03, 0.04, 0.08];
        assert_eq!(
            said(&SweepFigures::new(facts, &stale.map(made::steady).to_vec())),
            "With “all”, stale reads ranged from 1% (spread · no fault) to 4% (clustered · <crashes>).\n\
             The largest effect on stale reads that chance does not explain was 3 × with every seed for “no hints” (spread · <crashes>)."
        );
    }
}
