//! Formats the figures of a sweep for people, in the same way for reports and the terminal.

use super::{Axis, Difference, SweepFacts, SweepFigures};
use crate::definition::{Aggregation, FigureDefinition, Subject, Unit};
use crate::estimate::Estimate;
use crate::oracle::{Oracle, OracleResult, RUNNING, Verdict};
use tidemark_stats::words::{SPACE, bare, count, counted, milliseconds, none, number, seconds};

/// Formats a figure with its interval.
#[must_use]
pub fn estimate(estimate: &Estimate) -> String {
    value(estimate) + &spread(estimate)
}

/// Formats a figure's confidence interval, to be shown after its value. If the interval has no upper end, the number of observations
/// follows.
pub fn spread(estimate: &Estimate) -> String {
    let ends = bounds(estimate);
    match estimate.high {
        Some(f64::INFINITY) => format!("{ends} of {}", count(estimate.count)),
        Some(_) | None => ends,
    }
}

/// Formats a figure's confidence interval, for a place that shows the number of observations anyway.
#[must_use]
pub fn bounds(estimate: &Estimate) -> String {
    interval(estimate, end(estimate))
}

/// Formats a figure without its interval.
#[must_use]
pub fn value(estimate: &Estimate) -> String {
    let said = said_in(unit(&estimate.metric));
    estimate.value.map_or_else(none, said)
}

/// The text that follows a share of lost writes, such as " of 12,345": such a share means little without the number of writes. Empty for
/// other figures.
#[must_use]
pub fn denominator(estimate: &Estimate) -> String {
    let figure = FigureDefinition::named(&estimate.metric);
    let is_loss = figure.is_some_and(|figure| figure.subject() == Subject::LostWrites);
    if is_loss && estimate.value.is_some() {
        format!(" of {}", count(estimate.count))
    } else {
        String::new()
    }
}

/// The function that formats a value with its unit.
#[must_use]
pub fn said_in(unit: Unit) -> fn(f64) -> String {
    match unit {
        Unit::Share => |share| format!("{}%", per_cent(share)),
        Unit::Points => |points| format!("{}{SPACE}points", signed(points, per_cent)),
        Unit::Milliseconds => milliseconds,
        Unit::Seconds => self::seconds,
        Unit::Count => number,
        Unit::PerMinute => |rate| format!("{}/min", number(rate)),
        Unit::PerSecond => |rate| format!("{}/s", number(rate)),
    }
}

/// Formats the value or bounds that are expected of a figure, with the formula behind them.
#[must_use]
pub fn expected(oracle: &Oracle) -> String {
    let said = said_in(unit(&oracle.metric));
    let about =
        FigureDefinition::named(&oracle.metric).map_or_else(String::new, |metric| metric.about());
    let limits = (oracle.bounds()).map(|bound| (bound.sign.symbol(), bound.limit));
    let bounds: Vec<_> = (oracle.value.map(|value| ("=", value)).into_iter())
        .chain(limits)
        .map(|(sign, bound)| format!("{sign} {}", said(bound)))
        .collect();
    let formula = oracle.formula.as_ref();
    let formula = formula.map_or_else(String::new, |formula| format!(" = {formula}"));
    format!("{about}{formula} {}", bounds.join(", "))
}

/// Says in words whether a theory's prediction holds or a user's goal is met, or why that is unknown.
#[must_use]
pub fn verdict_of(checked: &OracleResult) -> String {
    let OracleResult {
        oracle, measured, ..
    } = checked;
    let words = match checked.verdict {
        Verdict::Holds if oracle.goal => "met",
        Verdict::Holds => "holds",
        Verdict::Fails if oracle.goal => "missed",
        Verdict::Fails => "does not hold",
        Verdict::Unknown if !oracle.goal => "undecided",
        Verdict::Unknown if measured.high == Some(f64::INFINITY) => {
            "inconclusive: too few values to bound it; more seeds may tell"
        }
        Verdict::Unknown if measured.value.is_none() => "inconclusive: no value",
        Verdict::Unknown if oracle.is_thin(measured) => {
            return format!(
                "inconclusive with only {} observations",
                count(measured.count)
            );
        }
        Verdict::Unknown if oracle.judge(measured) == Verdict::Holds => {
            "inconclusive: too many operations failed"
        }
        Verdict::Unknown => "inconclusive: the interval includes the goal; more data may tell",
    };
    words.to_owned()
}

/// Formats a difference with its interval; for shares, in percentage points.
#[must_use]
pub fn difference(estimate: &Estimate) -> String {
    let (said, name): (fn(f64) -> String, _) = match unit(&estimate.metric) {
        Unit::Share | Unit::Points => (|points| signed(points, per_cent), "\u{a0}points"),
        Unit::Milliseconds => (|ms| signed(ms, number), "\u{a0}ms"),
        Unit::Seconds => (|s| signed(s, number), "\u{a0}s"),
        Unit::PerMinute => (|rate| signed(rate, number), "\u{a0}a minute"),
        Unit::PerSecond => (|rate| signed(rate, number), "\u{a0}a second"),
        Unit::Count => (|count| signed(count, number), ""),
    };
    match estimate.value {
        Some(value) => format!("{}{name}{}", said(value), interval(estimate, said)),
        None => none(),
    }
}

fn ratio(estimate: &Estimate) -> String {
    let value = estimate.value.map_or_else(none, number);
    format!("{value}{SPACE}×{}", interval(estimate, number))
}

/// Identifies the sweep in one line.
#[must_use]
pub fn facts(figures: &SweepFigures, started_utc: &str) -> String {
    let facts = &figures.facts;
    let (done, all) = (
        figures.runs.iter().sum::<u64>(),
        facts.cells.len() * facts.seeds.len(),
    );
    let runs = if done == all as u64 {
        count(done)
    } else {
        format!("only {} of {}", count(done), count(all as u64))
    };
    identified(
        figures,
        &format!("{} · {runs} runs", seeds(&facts.seeds)),
        started_utc,
    )
}

fn identified(figures: &SweepFigures, runs: &str, started_utc: &str) -> String {
    let facts = &figures.facts;
    let backend = backend(facts);
    let cells = match facts.cells.len() {
        0 | 1 => String::new(),
        cells => format!("{cells} cells · "),
    };
    format!("{backend} · {cells}{runs} · {started_utc}")
}

/// The back-end in words, such as "simulated".
#[must_use]
pub fn backend(facts: &SweepFacts) -> &str {
    backend_in_words(&facts.backend)
}

/// The back-end of this name in words, such as "simulated".
#[must_use]
pub fn backend_in_words(name: &str) -> &str {
    match name {
        "predict" => "predicted",
        "real" => "real processes",
        "namespaces" => "real servers in namespaces",
        "sim" => "simulated",
        RUNNING => "a running store",
        other => other,
    }
}

/// The name of a case. A bare number gets the name of its axis in front, because it says nothing by itself.
#[must_use]
pub fn case_name(axis: &Axis, case: usize) -> String {
    let name = &axis.cases[case];
    if name.starts_with(char::is_numeric) && !name.contains(' ') {
        format!("{} = {name}", axis.name)
    } else {
        name.clone()
    }
}

/// The name of a cell, with the number of its seeds if cells have different numbers.
#[must_use]
pub fn cell(figures: &SweepFigures, index: usize) -> String {
    let facts = &figures.facts;
    let label = facts.cells[index].label.clone();
    let is_even = figures
        .runs
        .iter()
        .all(|runs| *runs == facts.seeds.len() as u64);
    match figures.runs.get(index) {
        Some(runs) if !is_even && !facts.compares_results() => {
            format!("{label} ({})", counted(*runs, "seeds"))
        }
        Some(_) | None => label,
    }
}

/// Says how many runs are behind the cells' values of `metrics`: "3 seeds from 1 to 3", or "6 to 10 of 10 runs" if some runs have
/// no value.
#[must_use]
pub fn runs(figures: &SweepFigures, metrics: &[&str]) -> String {
    let facts = &figures.facts;
    let all = facts.seeds.len() as u64;
    let cells = 0..facts.cells.len();
    let estimates = cells.flat_map(|cell| {
        let metrics = metrics.iter();
        metrics.filter_map(move |metric| figures.figure(cell, metric))
    });
    let known = estimates.filter(|estimate| estimate.value.is_some());
    let (least, most) = known.clone().fold((all, 0), |(least, most), estimate| {
        (least.min(estimate.seeds), most.max(estimate.seeds))
    });
    if least == all {
        return seeds(&facts.seeds);
    }
    let range = if least == most {
        count(least)
    } else {
        format!("{} to {}", count(least), count(most))
    };
    match known
        .into_iter()
        .all(|estimate| estimate.seeds == estimate.runs)
    {
        true => format!("{range} seeds"),
        false => format!("{range} of {} runs", count(all)),
    }
}

/// Formats a list of seeds: "3 seeds from 1 to 3".
#[must_use]
pub fn seeds(seeds: &[u64]) -> String {
    match seeds {
        [] => "no seeds".to_owned(),
        [only] => format!("seed {only}"),
        [first, .., last] if seeds.windows(2).all(|pair| pair[1] == pair[0] + 1) => {
            format!("{} seeds from {first} to {last}", seeds.len())
        }
        [..] => format!("{} seeds", seeds.len()),
    }
}

/// Formats a difference as a ratio or in the figure's unit, whichever suits the figure.
#[must_use]
pub fn said(found: &Difference) -> String {
    found
        .shown_ratio()
        .map_or_else(|| difference(&found.difference), ratio)
}

/// A figure's label for use in a sentence. Commas there separate figures, so a detail goes into brackets: "clock distance (all actors)".
pub fn label(figure: &FigureDefinition<'_>) -> String {
    let about = figure.about();
    match about.split_once(", ") {
        Some((name, detail)) if figure.phase().is_none() => format!("{name} ({detail})"),
        Some(_) | None => about,
    }
}

/// Joins words as in a sentence: "a, b and c".
pub(super) fn listed(words: &[String]) -> String {
    match words.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => words.concat(),
    }
}

fn interval(estimate: &Estimate, end: impl Fn(f64) -> String) -> String {
    let ends = estimate.low.zip(estimate.high);
    let ends = ends.map(|(low, high)| {
        let [below, above] = [low, high].map(|bound| match bound {
            f64::INFINITY => "∞".to_owned(),
            f64::NEG_INFINITY => "−∞".to_owned(),
            bound => end(bound),
        });
        match is_same(estimate, (low, high)) {
            true => " with every seed".to_owned(),
            false => format!(" [{below}, {above}]"),
        }
    });
    ends.unwrap_or_default() + &few(estimate)
}

/// Whether the figure is the same with every seed, so that its interval is a point.
fn is_same(estimate: &Estimate, (low, high): (f64, f64)) -> bool {
    // A quantile of all runs together often stays the same without one of them, although the runs differ.
    let is_quantile = FigureDefinition::named(&estimate.metric)
        .is_some_and(|figure| matches!(figure.over_seeds, Aggregation::Quantile(..)));
    let is_point = high.is_finite() && (high - low).abs() <= ROUNDING * low.abs().min(high.abs());
    is_point && !is_quantile && estimate.seeds > 1 && estimate.seeds >= estimate.runs
}

/// A remark on how many runs a figure rests on, if other runs have no value for it. Otherwise empty.
fn few(estimate: &Estimate) -> String {
    match estimate.value {
        Some(_) if estimate.seeds < estimate.runs => part(estimate.seeds, estimate.runs),
        Some(_) | None => String::new(),
    }
}

fn part(runs: u64, all: u64) -> String {
    format!(" ({} of {} runs)", count(runs), count(all))
}

fn end(estimate: &Estimate) -> fn(f64) -> String {
    match unit(&estimate.metric) {
        // An end that is as good as 0% or 100% is rounded outwards, unless the value is that close too.
        Unit::Share
            if estimate
                .value
                .is_some_and(|share| share.min(1.0 - share) > 1e-4) =>
        {
            |end| match end {
                ..1e-5 => per_cent(0.0),
                0.999_99.. => per_cent(1.0),
                end => per_cent(end),
            }
        }
        Unit::Share => per_cent,
        Unit::Points => |points| signed(points, per_cent),
        // The ends have the unit in which the value is written.
        Unit::Milliseconds if estimate.value >= Some(10_000.0) => |ms| number(ms / 1_000.0),
        Unit::Seconds if estimate.value.is_some_and(|s| s > 0.0 && s < 0.01) => {
            |s| number(s * 1_000.0)
        }
        Unit::Milliseconds | Unit::Seconds | Unit::PerMinute | Unit::PerSecond | Unit::Count => {
            number
        }
    }
}

/// Formats a share in per cent. Small shares get two decimals, because many seeds are that precise.
fn per_cent(share: f64) -> String {
    let is_small = (0.001..0.1).contains(&share);
    if is_small {
        number(share * 100.0)
    } else {
        bare(share)
    }
}

/// Formats a number with its sign, using `said` for the absolute value. A number that would round to 0 is shown with its first
/// significant digit, unless it is only a floating-point error.
fn signed(value: f64, said: impl Fn(f64) -> String) -> String {
    let (sign, size) = (if value < 0.0 { "−" } else { "+" }, value.abs());
    match said(size) {
        text if text != "0" => format!("{sign}{text}"),
        text if size < ROUNDING => text,
        _ => format!("{sign}{size:.*}", -size.log10().floor() as usize),
    }
}

fn unit(name: &str) -> Unit {
    FigureDefinition::named(name).map_or(Unit::Share, |metric| metric.unit)
}

/// The words that say how close the percentages from two back-ends must be to count as equivalent.
pub(crate) const WITHIN: &str = "within 3 points (less near 0% or 100%)";
/// Relative tolerance for floating-point errors in sums.
const ROUNDING: f64 = 1e-9;

pub(crate) fn about(found: &Difference) -> String {
    FigureDefinition::named(&found.difference.metric)
        .map_or_else(String::new, |metric| label(&metric))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::RunSummary;
    use crate::sweeps;
    use std::collections::BTreeMap;

    const CONVERGED: &str = "converged_after_partition_s";

    /// Spread keys converge with every seed. Clustered ones need 3 s more, and have not converged when the third run ends.
    fn figures() -> SweepFigures {
        let cell = |times: &[f64]| {
            let run = |seed: u64| {
                let time = times.get(seed as usize - 1);
                let values = time.map(|time| (CONVERGED, *time));
                let values: Vec<_> = values.into_iter().chain([("phi", 1.0)]).collect();
                (seed, RunSummary::made(&values, &[("latency_get_ok", &[1])]))
            };
            (1..=3).map(run).collect::<BTreeMap<u64, RunSummary>>()
        };
        let (spread, clustered) = (cell(&[2.0, 3.0, 4.0]), cell(&[5.0, 6.0]));
        let samples = vec![spread.clone(), spread, clustered.clone(), clustered];
        let mut facts = sweeps::facts();
        facts.report = vec![CONVERGED.to_owned()];
        SweepFigures::new(facts, &samples)
    }

    fn said(figures: &SweepFigures, metric: &str) -> String {
        let found = figures.figure(2, metric).expect("it is a figure");
        estimate(found).replace(SPACE, " ")
    }

    /// If this fails, the mean of the runs that converged passes for the mean of all runs.
    #[test]
    fn a_figure_that_some_runs_lack_says_how_many_have_it() {
        let figures = figures();
        let time = said(&figures, CONVERGED);
        assert!(
            time.starts_with("5.5 s [") && time.ends_with("] (2 of 3 runs)"),
            "{time}"
        );
        assert_eq!(runs(&figures, &[CONVERGED]), "2 to 3 of 3 runs");
        assert_eq!(runs(&figures, &["phi"]), "3 seeds from 1 to 3");
    }

    /// If this fails, a percentile of three values looks precise, or the ends of 12 s are in milliseconds.
    #[test]
    fn an_open_interval_shows_its_count_and_ends_have_the_unit_of_the_value() {
        let figures = figures();
        assert_eq!(said(&figures, "latency_get_ok_p50_ms"), "1 ms [0, ∞] of 3");
        let long = Estimate {
            value: Some(12_000.0),
            ..figures.figure(2, "latency_get_ok_p50_ms").unwrap().clone()
        };
        let long = estimate(&long.within(Some((9_000.0, 15_000.0))));
        assert_eq!(long.replace(SPACE, " "), "12 s [9, 15]");
    }

    /// If this fails, a cell with fewer runs than the others looks like them.
    #[test]
    fn cells_with_different_numbers_of_seeds_say_so() {
        let mut samples = sweeps::samples();
        assert_eq!(cell(&sweeps::figures(), 0), "spread · no fault");
        samples[2].remove(&3);
        let figures = SweepFigures::new(sweeps::facts(), &samples);
        assert_eq!(cell(&figures, 2), "clustered · no fault (2 seeds)");
        assert!(facts(&figures, "").contains("only 11 of 12 runs"));
    }
}
