//! The law that the table of a sweep agrees with its runs: in its values, its losses and its doubts.

use super::Findings;
use super::plans::DrawnPlan;
use super::run::{SimulatedRun, at_least, at_most};
use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::definition::{Aggregation, FigureDefinition};
use tidemark_metrics::sweep::doubt::{Bias, Doubts};
use tidemark_metrics::sweep::{SweepFacts, SweepFigures};
use tidemark_report::doubts;
use tidemark_report::style::ColourMode;
use tidemark_report::summary::Verbosity;
use tidemark_report::sweep::{PlanSummary, SweepOverview};
use tidemark_stats::words::SPACE;
use tidemark_test_support::{figures, sweeps};
use tidemark_verdict::Outcome;

/// For one plan in three, compares a sweep of two seeds with its runs.
pub(super) fn check(drawn: &DrawnPlan, first: &SimulatedRun) -> Findings {
    let mut findings = Findings::default();
    let seed = drawn.plan.seed;
    if !seed.is_multiple_of(3) {
        return findings;
    }
    // With another seed, faults choose other nodes, and the plan may be refused.
    let Some(second) = drawn.changed(|table| table["seed"] = (seed + 1).into()) else {
        return findings;
    };
    let runs = [first, &SimulatedRun::of(&second)];
    let samples = vec![(1..).zip(runs.map(|run| run.summary.clone())).collect()];
    let figures = SweepFigures::new(facts(), &samples);
    let preface = PlanSummary {
        doubts: doubts::of_sweep(&figures.figures, &samples),
        ..PlanSummary::default()
    };
    let overview = SweepOverview {
        figures: &figures,
        samples: &samples,
        preface: &preface,
        manifest: &figures::manifest(),
    };
    let text = overview.outline(Verbosity::Brief).text(ColourMode::Plain);

    check_values(&figures, runs, &mut findings);
    for run in runs {
        let own = run.doubts();
        check_losses(&text, run, &mut findings);
        for (name, doubt) in own.iter().filter(|(name, _)| figures.has(name)) {
            let of_cell = preface.doubts[0].get(name).map(|doubt| doubt.bias);
            let agrees = |bias| bias == doubt.bias || [bias, doubt.bias].contains(&Bias::EitherWay);
            findings.require(of_cell.is_some_and(agrees), "a hidden doubt", || {
                name.clone()
            });
        }
        check_signs(&text, run, &own, &preface.doubts[0], &mut findings);
    }
    findings
}

/// Checks that a mean is that of the runs, and that a percentile lies between theirs.
fn check_values(sweep: &SweepFigures, runs: [&SimulatedRun; 2], findings: &mut Findings) {
    for figure in FigureDefinition::all() {
        let [Some(one), Some(other)] = runs.map(|run| run.value(figure.name)) else {
            continue;
        };
        let (lowest, highest) = match figure.over_seeds {
            Aggregation::Mean | Aggregation::FreshAfter(_) => [one.midpoint(other); 2].into(),
            Aggregation::Quantile(..) => (one.min(other), one.max(other)),
            // A sweep takes this share from a histogram, whose buckets may end just beyond the age.
            Aggregation::FreshAt(_) => continue,
        };
        // Histograms keep three digits.
        let slack = 2e-3 * highest.abs() + 1e-6;
        let value = sweep.figure(0, figure.name).and_then(|found| found.value);
        let agrees = value.is_some_and(|value| (lowest - slack..=highest + slack).contains(&value));
        let subject = format!("the value of {}", figure.stem());
        findings.require(agrees, &subject, || {
            format!("{}: {value:?}, from {one} and {other}", figure.name)
        });
    }
}

/// Checks that the summary, whose table has no lost writes, names those that a run proves.
fn check_losses(text: &str, run: &SimulatedRun, findings: &mut Findings) {
    if run.judge(&[at_most(LOST_WRITES, 0.0)]) == [Outcome::Broken] {
        let is_named = text.contains(" were lost.") || text.contains(" was lost.");
        findings.require(is_named, "a hidden loss", || text.to_owned());
    }
}

/// Checks that the table has the cell's sign, or the latency with the timeouts, for each of a run's doubts, and that no goal is met by a value that is in doubt.
fn check_signs(
    text: &str,
    run: &SimulatedRun,
    own: &Doubts,
    of_cell: &Doubts,
    findings: &mut Findings,
) {
    for name in REPORT {
        let Some((doubt, value)) = own.get(name).zip(run.value(name)) else {
            continue;
        };
        let label = format!("  {} ", FigureDefinition::named(name).unwrap().about());
        let shown = of_cell.get(name).unwrap_or(doubt);
        let sign = match shown.with_timeouts {
            Some(latency) => &latency.to_string().replace(SPACE, " "),
            None => shown.bias.sign(),
        };
        let is_signed = |row: &str| row.starts_with(&label) && row.contains(sign);
        findings.require(text.lines().any(is_signed), "a missing sign", || {
            text.to_owned()
        });

        let goals = match doubt.bias {
            Bias::TooLow => vec![at_most(name, value)],
            Bias::TooHigh => vec![at_least(name, value)],
            Bias::EitherWay => vec![at_most(name, value), at_least(name, value)],
        };
        let is_met = run
            .judge(&goals)
            .iter()
            .all(|outcome| *outcome == Outcome::Held);
        findings.require(!is_met, "a doubt that goals lack", || {
            format!("{name}: {doubt:?}")
        });
    }
}

/// A sweep of one cell, whose table has the figures of [`REPORT`].
fn facts() -> SweepFacts {
    let mut facts = sweeps::facts();
    facts.cells.truncate(1);
    facts.seeds.truncate(2);
    facts.report = Vec::from(REPORT.map(str::to_owned));
    facts
}

const REPORT: [&str; 5] = [
    "stale",
    "availability",
    "latency_get_ok_p50_ms",
    "latency_put_ok_p99_ms",
    "outage_max_ms",
];
