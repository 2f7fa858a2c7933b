//! The verdict on a sweep: one sentence for each case, which compares it with the first case of its axis.
//!
//! A sentence gives one number for all cells of the other axes only if these cells agree. Otherwise it gives their range.

use super::finding::{Across, Finding};
use super::words::{WITHIN, few, label, phrase};
use super::{Axis, Difference, SweepFigures, parity};
use crate::overlay::PREDICT;
use crate::overlay::errors::errors as prediction_errors;
use tidemark_metrics::figure::Figure;
use tidemark_stats::words::{count, counted};

/// How a case differs from the first of its axis.
pub struct Statement<'a> {
    #[doc(hidden)]
    pub axis: &'a str,
    /// Names the two cases.
    pub subject: String,
    #[doc(hidden)]
    pub clauses: Vec<String>,
}

/// Says how each case differs from the first of its axis. If the back-end varies, only back-ends are compared.
#[must_use]
pub fn verdict(figures: &SweepFigures) -> Vec<String> {
    let cases = statements(figures).into_iter();
    let cases = cases.map(|it| format!("{}: {}.", it.subject, it.clauses.join("; ")));
    summaries(figures).into_iter().chain(cases).collect()
}

/// The sentences about all cells together: whether back-ends are equivalent, and how far the prediction is from them.
pub fn summaries(figures: &SweepFigures) -> Vec<String> {
    let parity = parity(figures).map(|(_, sentence)| format!("{sentence}."));
    let errors = prediction_errors(&figures.overlays);
    parity.into_iter().chain(errors).collect()
}

#[doc(hidden)]
pub fn statements(figures: &SweepFigures) -> Vec<Statement<'_>> {
    let axes = figures.facts.axes.as_slice();
    let others = axes.len().saturating_sub(1);
    let axes = if figures.facts.by_backend {
        &axes[others..]
    } else {
        axes
    };
    let has_errors = !prediction_errors(&figures.overlays).is_empty();
    // Ratios of times near 0 say nothing, so a prediction is judged by its errors instead.
    let is_told = |axis: &&Axis| has_errors && axis.cases[0] == PREDICT;
    let axes = axes.iter().filter(|axis| !is_told(axis));
    let cases = axes.flat_map(|axis| axis.cases.iter().skip(1).map(move |case| (axis, case)));
    let statements = cases.filter_map(|(axis, case)| statement(figures, axis, case));
    statements.collect()
}

/// `None` if no two cells differ in this case alone.
fn statement<'a>(figures: &SweepFigures, axis: &'a Axis, case: &str) -> Option<Statement<'a>> {
    let is_of = |found: &&Difference| {
        found.axis == axis.name && found.case == case && found.among.is_none()
    };
    let found: Vec<_> = figures.differences.iter().filter(is_of).collect();
    let seeds = found.iter().map(|found| found.difference.seeds).max()?;
    // The table has every run of a cell, so its rows may differ although these seeds do not.
    let most = figures.runs.iter().max().copied().unwrap_or_default();
    let over = match (1..most).contains(&seeds) && !figures.facts.compares_results() {
        true => format!(", over the {} that both have", counted(seeds, "seeds")),
        false => String::new(),
    };
    let clauses = match seeds {
        0 => vec!["not compared, since their completed runs have no seed in common".to_owned()],
        seeds => clauses(figures, &chosen(figures, &found), seeds),
    };
    Some(Statement {
        axis: &axis.name,
        subject: format!("“{case}” instead of “{}”{over}", axis.cases[0]),
        clauses,
    })
}

/// `found` has the pooled difference of each figure.
fn clauses(figures: &SweepFigures, found: &[&Difference], seeds: u64) -> Vec<String> {
    let all = found.iter().map(|pooled| Across::new(figures, pooled));
    let (split, agreed): (Vec<_>, Vec<_>) = all.partition(Across::disagrees);
    let name = |it: &Across<'_>| about(it.pooled) + &few(&it.pooled.difference);
    let size = |it: &Across<'_>| phrase(it.pooled) + &it.spread();
    let listed = |finding: Finding, begin: &str, say: &dyn Fn(&Across<'_>) -> String| {
        let found = agreed.iter().filter(|it| it.finding() == finding);
        let found: Vec<_> = found.map(say).collect();
        (!found.is_empty()).then(|| begin.to_owned() + &found.join(", "))
    };
    let different = listed(
        Finding::Different,
        "",
        &|it| match it.pooled.is_equivalent() {
            true => size(it) + " (small enough to be equivalent)",
            false => size(it),
        },
    );
    let split = split.iter();
    let split = split.map(|it| format!("cells disagree on {}: {}", about(it.pooled), it.range()));
    let undecided = format!("no difference detected with {}: ", each(seeds));
    let others = [
        listed(
            Finding::Equivalent,
            &format!("equivalent {WITHIN}: "),
            &name,
        ),
        listed(Finding::Same, "the same with every seed: ", &name),
        listed(Finding::Undecided, &undecided, &|it| name(it) + &it.doubt()),
        listed(Finding::Alone, "too few runs to rule out chance: ", &size),
        listed(Finding::Unmeasured, "without a value: ", &name),
    ];
    let others = others.into_iter().flatten();
    different.into_iter().chain(split).chain(others).collect()
}

/// The number of runs of each cell: "3 runs each".
pub(super) fn each(runs: u64) -> String {
    match runs {
        1 => "1 run each".to_owned(),
        runs => format!("{} runs each", count(runs)),
    }
}

pub(super) fn about(found: &Difference) -> String {
    Figure::named(&found.difference.metric).map_or_else(String::new, |metric| label(&metric))
}

/// The figures that the plan asks about. If there are none, the measured [`HEADLINES`], largest difference first.
fn chosen<'a>(figures: &SweepFigures, found: &[&'a Difference]) -> Vec<&'a Difference> {
    let of = |name: &str| {
        let mut found = found.iter().copied();
        found.find(|found| found.difference.metric == name)
    };
    let asked = figures.facts.asked();
    if !asked.is_empty() {
        return asked.iter().filter_map(|metric| of(metric.name)).collect();
    }
    let names = figures.facts.topics().chain(HEADLINES);
    let measured = names.filter(|name| figures.has(name));
    let mut found: Vec<_> = measured.filter_map(of).collect();
    let weight = |found: &Difference| {
        let ratio = found.ratio.as_ref().and_then(|ratio| ratio.value);
        ratio.map_or(0.0, |ratio| ratio.ln().abs())
    };
    found.sort_by(|one, other| weight(other).total_cmp(&weight(one)));
    found
}

/// The figures to report if the plan does not ask about any.
pub(super) const HEADLINES: [&str; 7] = [
    "stale",
    "latency_get_ok_p99_ms",
    "t_staleness_p99_ms",
    "availability",
    "time_to_detect_p50_ms",
    "false_positives_per_minute",
    "false_positive_p50_ms",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::{Axis, Cell, Sample, SweepFacts, made};
    use std::collections::BTreeMap;
    use tidemark_stats::words::SPACE;

    /// The verdict on two cases whose runs have these values, seed by seed.
    fn said_of(report: &[&str], name: &str, cases: [&[f64]; 2]) -> String {
        let labels = ["vector", "dotted"];
        let cell = |(place, label): (usize, &str)| Cell {
            label: label.to_owned(),
            slug: label.to_owned(),
            cases: vec![place],
        };
        let facts = SweepFacts {
            plan: "siblings".to_owned(),
            question: String::new(),
            backend: "sim".to_owned(),
            axes: vec![Axis {
                name: "clocks".to_owned(),
                cases: labels.map(str::to_owned).to_vec(),
            }],
            seeds: vec![1, 2, 3],
            cells: labels.into_iter().enumerate().map(cell).collect(),
            oracles: Vec::new(),
            report: report.iter().map(|name| (*name).to_owned()).collect(),
            independent: false,
            by_backend: false,
        };
        let runs = cases.map(|values| {
            let runs = (1..).zip(values);
            let runs = runs.map(|(seed, value)| (seed, Sample::made(&[(name, *value)], &[])));
            runs.collect::<BTreeMap<u64, Sample>>()
        });
        let figures = SweepFigures::new(facts, &runs.to_vec());
        let sentences = verdict(&figures);
        assert_eq!(sentences.len(), 1);
        let sentence = sentences[0].replace(SPACE, " ");
        let about = sentence.strip_prefix("“dotted” instead of “vector”: ");
        about.expect("it names the cases").to_owned()
    }

    #[test]
    fn it_is_about_the_figures_that_the_plan_asks_about() {
        let siblings = "siblings_at_end_mean";
        let said = said_of(&[siblings], siblings, [&[100.0, 99.0, 101.0], &[2.0; 3]]);
        // By hand: −98 ± 4.3027 / √3.
        assert_eq!(said, "siblings at the end −98 [−100, −95.5].");
        let said = said_of(&["stale", "siblings"], siblings, [&[100.0; 2], &[2.0; 2]]);
        assert_eq!(said, "without a value: stale reads, reads with siblings.");
    }

    /// If this fails, a pooled figure hides cells in which the case has another effect, or none.
    #[test]
    fn cells_that_disagree_are_named() {
        for (stale, expected) in [
            (
                [0.01, 0.1, 0.12, 0.2],
                "from 2 × with every seed (<crashes>) to 12 × with every seed (no fault).",
            ),
            // Pooled, the two effects cancel out.
            (
                [0.2, 0.4, 0.4, 0.2],
                "from 0.5 × with every seed (<crashes>) to 2 × with every seed (no fault).",
            ),
        ] {
            let figures = made::stale(stale);
            let said = verdict(&figures)[0].replace(SPACE, " ");
            let begin = "“clustered” instead of “spread”: cells disagree on stale reads: ";
            assert_eq!(said, format!("{begin}{expected}"));
            assert!(!figures.differences.iter().any(Difference::is_equivalent));
        }
    }

    /// If this fails, "cells disagree" stands above cells whose ratios read the same.
    #[test]
    fn cells_whose_ratios_read_the_same_agree() {
        for stale in [[0.1, 0.2, 0.2, 0.4004], [0.1, 0.2, 0.1001, 0.1999]] {
            let said = &verdict(&made::stale(stale))[0];
            assert!(!said.contains("disagree"), "{said}");
        }
    }

    /// If this fails, a range names other cells than the lowest and the highest, or sets a ratio against points.
    #[test]
    fn a_range_has_one_unit() {
        let said = verdict(&made::stale([0.1, 0.0, 0.2, 0.3]))[0].replace(SPACE, " ");
        let range = "from +10.0 points with every seed (no fault) to +30.0 points with every seed (<crashes>).";
        assert!(said.ends_with(range), "{said}");
    }

    /// If this fails, a pooled figure stands alone above a cell that went the other way.
    #[test]
    fn a_cell_that_went_the_other_way_is_named() {
        let run = |(seed, stale)| (seed, Sample::made(&[("stale", stale)], &[]));
        let runs = |stale: [f64; 3]| (1..).zip(stale).map(run).collect();
        let samples = [
            [0.01; 3],
            [0.5; 3],
            [0.007, 0.011, 0.015],
            [0.44, 0.45, 0.46],
        ]
        .map(runs);
        let said = &verdict(&SweepFigures::new(made::facts(), &samples.to_vec()))[0];
        assert!(
            said.contains("fewer") && said.contains("by cell from 0.9"),
            "{said}"
        );
    }

    /// If this fails, a run of one cell is compared with cells that did not run.
    #[test]
    fn cells_that_are_not_there_are_not_compared() {
        let (mut facts, mut samples) = (made::facts(), made::samples());
        facts.cells.truncate(1);
        samples.truncate(1);
        let said = verdict(&SweepFigures::new(facts, &samples));
        assert_eq!(said, Vec::<String>::new());
    }

    #[test]
    fn a_prediction_is_judged_by_its_errors() {
        let mut figures = SweepFigures {
            overlays: crate::overlay::made::overlays(),
            ..made::figures()
        };
        let backends = ["predict", "run"].map(str::to_owned).to_vec();
        figures.facts.by_backend = true;
        figures.facts.axes[1].cases = backends;
        let said = verdict(&figures);
        assert_eq!(said.len(), 1, "{said:?}");
        let begin = "On average, the prediction differs from ";
        assert!(said[0].starts_with(begin), "{said:?}");
    }

    #[test]
    fn it_says_no_more_than_the_seeds_can_tell() {
        for (cases, expected) in [
            (
                [&[][..], &[0.1]],
                "not compared, since their completed runs have no seed in common.",
            ),
            (
                [&[0.1], &[0.2]],
                "too few runs to rule out chance: 2 times as many stale reads.",
            ),
            // By hand: the difference is 0.1 ± 4.3027 · 0.1 / √3, so [−0.15, 0.35].
            (
                [&[0.1, 0.1, 0.1], &[0.1, 0.2, 0.3]],
                "no difference detected with 3 runs each: stale reads (2 × [0.56, 7.14]).",
            ),
            // By hand: −0.2 ± 4.3027 · 0.1 / √3. A fall to 0 has no ratio.
            (
                [&[0.1, 0.2, 0.3], &[0.0; 3]],
                "no difference detected with 3 runs each: stale reads (−20.0 points [−44.8, +4.84]).",
            ),
            // The shares are 0.9 points apart, which is far more than a fifth of them.
            (
                [&[0.001; 3], &[0.01; 3]],
                "10 times as many stale reads with every seed.",
            ),
            // 0.001 ± 2.92 · 0.001 / √3 lies within 0.03, but not within a fifth of 0.01.
            (
                [&[0.01; 3], &[0.01, 0.011, 0.012]],
                "no difference detected with 3 runs each: stale reads.",
            ),
            // 0.001 ± 2.92 · 0.001 / √3 lies within a fifth of 0.1.
            (
                [&[0.1, 0.1, 0.1], &[0.1, 0.101, 0.102]],
                "equivalent within 3 points (less near 0% or 100%): stale reads.",
            ),
            (
                [&[0.1, 0.2], &[0.1, 0.2]],
                "the same with every seed: stale reads.",
            ),
        ] {
            assert_eq!(said_of(&[], "stale", cases), expected);
        }
    }
}
