//! The verdict on a sweep: one sentence for each case, which compares it with the first case of its axis.
//!
//! A figure is *different* if the 95% interval of the difference over seed pairs excludes 0. A share is *equivalent* if both
//! one-sided tests say so. Otherwise *no difference was detected*, or there were too few runs for an interval.

use super::words::{difference, few, phrase};
use super::{Axis, Difference, MARGIN, SweepFigures};
use crate::figure::Figure;
use crate::oracle::Verdict;
use crate::overlay::PREDICT;
use crate::report::prediction_errors;
use crate::report::words::{count, counted, number};
use tidemark_proto::arrange::Arrange as _;

/// Says how each case differs from the first of its axis. If the back-end varies, only back-ends are compared.
#[must_use]
pub fn verdict(figures: &SweepFigures) -> Vec<String> {
    let axes = figures.facts.axes.as_slice();
    let others = axes.len().saturating_sub(1);
    let axes = if figures.facts.by_backend {
        &axes[others..]
    } else {
        axes
    };
    let errors = prediction_errors(&figures.overlays);
    // Ratios of times near 0 say nothing, so a prediction is judged by its errors instead.
    let is_told = |axis: &&Axis| !errors.is_empty() && axis.cases[0] == PREDICT;
    let axes = axes.iter().filter(|axis| !is_told(axis));
    let cases = axes.flat_map(|axis| axis.cases.iter().skip(1).map(move |case| (axis, case)));
    let cases = cases.filter_map(|(axis, case)| {
        let is_of = |found: &&Difference| {
            found.axis == axis.name && found.case == *case && found.among.is_none()
        };
        let found: Vec<_> = figures.differences.iter().filter(is_of).collect();
        // No two cells differ in this case alone, so there is nothing to compare.
        if found.is_empty() {
            return None;
        }
        let answer = answer(figures, &found);
        Some(format!("“{case}” instead of “{}”{answer}.", axis.cases[0]))
    });
    let parity = parity(figures).map(|(_, sentence)| format!("{sentence}."));
    let errors = errors.iter().cloned();
    parity.into_iter().chain(errors).chain(cases).collect()
}

/// Says whether the back-ends are equivalent in every cell. `None` if there is nothing to compare, or only one seed.
#[must_use]
pub fn parity(figures: &SweepFigures) -> Option<(Verdict, String)> {
    let all: Vec<_> = figures.between_backends().collect();
    if all.is_empty() || figures.facts.seeds.len() < 2 {
        return None;
    }
    let (number_of, points) = (count(all.len() as u64), number(100.0 * MARGIN));
    let backends = &figures.facts.backend;
    let place = |found: &&Difference| {
        let cell = found.among.as_deref().unwrap_or(&figures.facts.plan);
        format!("{cell}: {}", about(found))
    };
    let has_value = |found: &&Difference| found.difference.value.is_some();
    let (compared, missing): (Vec<_>, Vec<_>) = all.into_iter().partition(has_value);
    let missing: Vec<_> = missing.iter().map(place).collect();
    let agree = count(compared.len() as u64);
    let is_shown = |found: &Difference| found.equivalence.is_some_and(|it| it.is_equivalent);
    let open: Vec<_> = compared
        .into_iter()
        .filter(|found| !is_shown(found))
        .collect();
    let (verdict, said) = match (open.as_slice(), missing.as_slice()) {
        ([], []) => (
            Verdict::Holds,
            format!(
                "{backends} are equivalent: all {number_of} percentages agree within {points} points"
            ),
        ),
        ([], missing) => (
            Verdict::Unknown,
            format!(
                "{agree} of {number_of} percentages agree within {points} points between {backends}; \
                 not compared, because a back-end has no value: {}",
                missing.join("; ")
            ),
        ),
        (open, missing) => {
            let is_refuted = |found: &&Difference| {
                let found = found.equivalence;
                found.is_some_and(|it| it.low > it.margin || it.high < -it.margin)
            };
            let verdict = match open.iter().any(is_refuted) {
                true => Verdict::Fails,
                false => Verdict::Unknown,
            };
            let named = open
                .iter()
                .map(|found| format!("{} {}", place(found), difference(&found.difference)));
            let missing = missing.iter().map(|one| format!("{one} (not compared)"));
            let named: Vec<_> = named.chain(missing).collect();
            let said = format!(
                "{} of {number_of} percentages could not be shown equivalent between {backends}: {}",
                count(named.len() as u64),
                named.join("; ")
            );
            (verdict, said)
        }
    };
    Some((verdict, said))
}

/// What the runs show about a difference between two cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// The difference is larger than chance explains.
    Different,
    /// The figure is the same with every seed.
    Same,
    /// The difference is smaller than [`MARGIN`].
    Equivalent,
    /// No difference was detected; more seeds could tell.
    Undecided,
    /// There are too few runs for an interval.
    Alone,
    /// One of the cases has no value: nothing was measured, or a quantile was never reached.
    Unmeasured,
}

impl Finding {
    fn of(found: &Difference) -> Self {
        let Difference {
            difference,
            equivalence,
            ..
        } = found;
        match (difference.low, difference.high) {
            _ if difference.value.is_none() => Self::Unmeasured,
            (Some(low), Some(high)) if low > 0.0 || high < 0.0 => Self::Different,
            (Some(low), Some(high)) if low == 0.0 && high == 0.0 => Self::Same,
            (None, _) | (_, None) => Self::Alone,
            _ if equivalence.is_some_and(|found| found.is_equivalent) => Self::Equivalent,
            _ => Self::Undecided,
        }
    }
}

/// The sentence after the names of the two cases. `found` has one difference for each figure.
fn answer(figures: &SweepFigures, found: &[&Difference]) -> String {
    let seeds = found.iter().map(|found| found.difference.seeds).max();
    let seeds = seeds.unwrap_or_default();
    if seeds == 0 {
        return ": not compared, since their completed runs have no seed in common".to_owned();
    }
    let found = chosen(figures, found);
    let listed = |finding: Finding, say: &dyn Fn(&&Difference) -> String| {
        let found = found.iter().filter(|found| Finding::of(found) == finding);
        found.map(say).collect::<Vec<_>>().join(", ")
    };
    let name = |found: &&Difference| about(found) + &few(&found.difference);
    let phrase = |found: &&Difference| phrase(found);
    let runs = match seeds {
        1 => "1 run each".to_owned(),
        seeds => format!("{} runs each", count(seeds)),
    };
    let parts = [
        (String::new(), listed(Finding::Different, &phrase)),
        (
            format!("equivalent within {} points: ", number(100.0 * MARGIN)),
            listed(Finding::Equivalent, &name),
        ),
        (
            "the same with every seed: ".to_owned(),
            listed(Finding::Same, &name),
        ),
        (
            format!("no difference detected with {runs}: "),
            listed(Finding::Undecided, &name),
        ),
        (
            "too few runs to rule out chance: ".to_owned(),
            listed(Finding::Alone, &phrase),
        ),
        (
            "without a value: ".to_owned(),
            listed(Finding::Unmeasured, &name),
        ),
    ];
    let parts = parts.into_iter().filter(|(_, list)| !list.is_empty());
    let parts: Vec<_> = parts.map(|(begin, list)| begin + &list).collect();
    // The table has every run of a cell, so its rows may differ although these seeds do not.
    let most = figures.runs.iter().max().copied().unwrap_or_default();
    let over = match seeds < most && !figures.facts.compares_results() {
        true => format!(", over the {} that both have", counted(seeds, "seeds")),
        false => String::new(),
    };
    format!("{over}: {}", parts.join("; "))
}

fn about(found: &Difference) -> String {
    Figure::named(&found.difference.metric).map_or_else(String::new, |metric| metric.about())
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
    found.arrange_by(|one, other| weight(other).total_cmp(&weight(one)));
    found
}

/// The figures to report if the plan does not ask about any.
const HEADLINES: [&str; 7] = [
    "stale",
    "t_staleness_p99_ms",
    "latency_get_ok_p99_ms",
    "availability",
    "time_to_detect_p50_ms",
    "false_positives_per_minute",
    "false_positive_p50_ms",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::words::SPACE;
    use crate::sweep::{Axis, Cell, Sample, SweepFacts, made};
    use std::collections::BTreeMap;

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

    #[test]
    fn back_ends_are_equivalent_only_if_every_cell_is() {
        for (metrics, expected, begins) in [
            (
                vec!["lost_writes"],
                Verdict::Holds,
                "sim and real are equivalent: all 2 percentages agree within 3 points",
            ),
            (
                vec!["lost_writes", "siblings"],
                Verdict::Unknown,
                "2 of 4 percentages agree within 3 points between sim and real; \
                 not compared, because a back-end has no value: spread: reads with siblings; clustered: ",
            ),
            (
                vec!["availability"],
                Verdict::Fails,
                "2 of 2 percentages could not be shown equivalent between sim and real: spread: \
                 availability −10 points",
            ),
        ] {
            let facts = SweepFacts {
                backend: "sim and real".to_owned(),
                by_backend: true,
                report: metrics.into_iter().map(str::to_owned).collect(),
                ..made::facts()
            };
            let figures = SweepFigures::new(facts, &made::samples());
            let (verdict, said) = parity(&figures).expect("it has three seeds");
            assert_eq!(verdict, expected);
            assert!(said.replace(SPACE, " ").starts_with(begins), "{said}");
        }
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
                "no difference detected with 3 runs each: stale reads.",
            ),
            // 0.001 ± 2.92 · 0.001 / √3 lies within 0.03.
            (
                [&[0.1, 0.1, 0.1], &[0.1, 0.101, 0.102]],
                "equivalent within 3 points: stale reads.",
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
