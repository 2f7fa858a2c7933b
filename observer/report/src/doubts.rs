//! Decides which figures are in doubt, for every table, plot and file.
//!
//! A figure is in doubt if the observations that it lacks could change it much. Goals are judged by the same [`MissingEvidence`]. A
//! cell of a sweep also has every doubt of its runs.

use crate::goals::{Effect, MissingEvidence};
use crate::{coverage, losses};
use serde::Serialize;
use std::collections::BTreeMap;
use tidemark_metrics::definition::{DURING, FigureDefinition, Subject};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::hlog::HlogError;
use tidemark_metrics::measured::{Figures, WHOLE};
use tidemark_metrics::sweep::doubt::{Bias, Doubt, Doubts};
use tidemark_metrics::sweep::{RunSummary, RunsByCell, estimate};
use tidemark_verdict::{Coverage, MissingObservations, MissingValue, ObservationKind};

/// The columns that a doubt adds to a row of a CSV file.
#[derive(Serialize)]
pub struct DoubtColumns {
    doubt: Option<Bias>,
    at_least: Option<f64>,
}

impl DoubtColumns {
    /// The columns are empty without a doubt.
    #[must_use]
    pub fn of(doubt: Option<&Doubt>) -> Self {
        Self {
            doubt: doubt.map(|doubt| doubt.bias),
            at_least: doubt.and_then(|doubt| doubt.at_least),
        }
    }
}

/// Like [`RunSummary::of_run`], with the observations that the run lacks.
///
/// # Errors
/// `hlog` is not a valid histogram log.
pub fn summary(figures: &Figures, hlog: &str, scale: f64) -> Result<RunSummary, HlogError> {
    let mut run = RunSummary::of_run(figures, hlog, scale)?;
    run.missing = missing_in(figures, scale);
    Ok(run)
}

/// The doubts of a single run. Without the text of its `histograms.hlog`, percentiles are doubted more readily.
#[must_use]
pub fn of_figures(figures: &Figures, hlog: &str) -> Doubts {
    if missing_in(figures, 1.0).is_empty() {
        return Doubts::new();
    }
    summary(figures, hlog, 1.0)
        .map_or_else(|_| Doubts::new(), |run| of_run(&run, run.measured_names()))
}

/// The doubts of one run about the figures with these `names`.
pub fn of_run<'a>(run: &RunSummary, names: impl IntoIterator<Item = &'a str>) -> Doubts {
    if run.missing.is_empty() {
        return Doubts::new();
    }
    let alone = BTreeMap::from([(0, run.clone())]);
    let coverage = lacking(run.missing.clone());
    let mut doubts = Doubts::new();
    for figure in names.into_iter().filter_map(FigureDefinition::named) {
        if !figure.missing_observations(&coverage).is_empty()
            && let Some((doubt, true)) = weigh(&estimate(&figure, &alone), &coverage, &alone)
        {
            doubts.insert(figure.name.to_owned(), doubt);
        }
    }
    doubts
}

/// The doubts about the `estimates` of a cell with these `runs`.
#[must_use]
pub fn of_cell(estimates: &[Estimate], runs: &BTreeMap<u64, RunSummary>) -> Doubts {
    let coverage = lacking(runs.values().flat_map(|run| run.missing.clone()).collect());
    let weighed = estimates
        .iter()
        .filter_map(|measured| Some((&measured.metric, weigh(measured, &coverage, runs)?)));
    let weighed = Vec::from_iter(weighed);

    // A doubt that is small for the cell is shown all the same if a run has it.
    let small = weighed.iter().filter(|(_, (_, is_large))| !is_large);
    let small = small.map(|(name, _)| name.as_str());
    let of_runs = Doubts::from_iter(runs.values().flat_map(|run| of_run(run, small.clone())));
    let shown = weighed
        .into_iter()
        .filter(|(name, (_, is_large))| *is_large || of_runs.contains_key(*name));
    shown
        .map(|(name, (doubt, _))| (name.clone(), doubt))
        .collect()
}

/// The doubts about the estimates of each cell of a sweep.
#[must_use]
pub fn of_sweep(by_cell: &[Vec<Estimate>], samples: &RunsByCell) -> Vec<Doubts> {
    let cells = by_cell.iter().zip(samples);
    Vec::from_iter(cells.map(|(estimates, runs)| of_cell(estimates, runs)))
}

/// A run's doubt about the figure `metric` in one of its phases, or in the whole run.
#[must_use]
pub fn in_phase<'a>(doubts: &'a Doubts, metric: &str, phase: &str) -> Option<&'a Doubt> {
    match phase {
        WHOLE => doubts.get(metric),
        _ => doubts.get(&format!("{metric}{DURING}{phase}")),
    }
}

/// A sentence for each sign that the `marked` values have, which are given by their figure and their doubt. It has the cause of the first.
pub(crate) fn legend<'a>(
    marked: impl IntoIterator<Item = (&'a FigureDefinition<'a>, &'a Doubt)>,
) -> Vec<String> {
    let marked = Vec::from_iter(marked);
    let sentence = |bias: Bias| {
        let mut alike = marked.iter().filter(|(_, doubt)| doubt.bias == bias);
        let (figure, doubt) = alike.next()?;
        let link = if alike.all(|(other, _)| other.subject() == figure.subject()) {
            ":".to_owned()
        } else {
            format!("; for {},", figure.about())
        };
        let (sign, words, cause) = (bias.sign(), bias.meaning(), &doubt.cause);
        Some(format!("{sign} marks {words}{link} {cause}."))
    };
    Bias::ALL.into_iter().filter_map(sentence).collect()
}

/// The doubt about a `measured` figure, and whether it is large enough to show. `None` if the figure has no value, or lacks nothing.
fn weigh(
    measured: &Estimate,
    coverage: &Coverage,
    runs: &BTreeMap<u64, RunSummary>,
) -> Option<(Doubt, bool)> {
    let figure = FigureDefinition::named(&measured.metric)?;
    let value = measured.value?;
    let missing = figure.missing_observations(coverage);
    let is_proved = |missing: &MissingObservations| {
        missing.value == MissingValue::Lost && figure.subject() == Subject::LostWrites
    };
    let rank =
        |missing: &&MissingObservations| (is_proved(missing), missing.count.unwrap_or(u64::MAX));
    let cause = missing.iter().rev().max_by_key(rank)?.reason.cause.clone();
    let proved = Vec::from_iter(missing.iter().filter(|missing| is_proved(missing)).cloned());
    let is_unsent = |missing: &MissingObservations| missing.kind == ObservationKind::UnsentRequest;
    // If no request has failed, nothing suggests that those which blocked clients did not send would have.
    if figure.subject() == Subject::Availability && value == 1.0 && missing.iter().all(is_unsent) {
        return None;
    }
    let evidence = |missing| MissingEvidence::of(figure, measured, &lacking(missing), runs);

    // `flaw` is the distance from the best value, so that an availability of 99.9% counts as 0.1%.
    let (lowest, highest) = figure.unit.bounds();
    let with_timeouts = evidence(missing.clone()).with_timeouts();
    let may_be_better = evidence(missing.clone()).may_be_better(value);
    let (worse, loss, gain, flaw) = if figure.is_better_when_higher() == Some(true) {
        let fall = evidence(missing.clone()).possible_fall();
        let mut open = missing;
        open.retain(|missing| Effect::on(&figure, missing) == Effect::Better);
        let rise = evidence(open).possible_rise().min(highest - value);
        let flaw = if figure.is_fraction() {
            1.0 - value
        } else {
            value
        };
        (Bias::TooHigh, fall.min(value - lowest), rise, flaw)
    } else {
        let rise = evidence(missing).beyond(Some(value)).possible_rise();
        (Bias::TooLow, rise.min(highest - value), 0.0, value.abs())
    };
    let bias = match may_be_better {
        false => worse,
        true if loss == 0.0 && gain > 0.0 => Bias::TooLow,
        true => Bias::EitherWay,
    };
    let reach = loss.max(gain);
    let at_least =
        (!proved.is_empty()).then(|| (value + evidence(proved).possible_rise()).min(highest));
    let doubt = Doubt {
        bias,
        at_least,
        reach,
        cause,
        with_timeouts,
    };
    Some((doubt, at_least.is_some() || reach > TOLERANCE * flaw))
}

/// The observations that a run lacks, and that may put its figures in doubt. The run multiplied all times in its plan by `scale`.
fn missing_in(figures: &Figures, scale: f64) -> Vec<MissingObservations> {
    let mut coverage = coverage::begin(Some(figures), Vec::new(), &[]).coverage;
    coverage.undo_time_scale(scale);
    let missing = coverage.missing.into_iter().filter(can_bias);
    missing.chain(losses::unchecked_fault(figures)).collect()
}

/// False if these observations put no value in doubt, although a goal may be undecided for lack of them.
fn can_bias(missing: &MissingObservations) -> bool {
    use ObservationKind as Kind;
    match missing.kind {
        // The figures count open arrivals as infinite times already, and nearly every run ends with some siblings.
        Kind::OpenArrival | Kind::RemoteArrival | Kind::SiblingLifetime => false,
        // Without a count, these say that the run did not put the figure to the test, as if it has no writes.
        Kind::Any
        | Kind::Request
        | Kind::RequestOfSite
        | Kind::ReadFreshness
        | Kind::CausalSnapshot
        | Kind::ConvergenceAfterLoad
        | Kind::ConvergenceAfterPartition => missing.count.is_some(),
        _ => true,
    }
}

fn lacking(missing: Vec<MissingObservations>) -> Coverage {
    Coverage {
        missing,
        ..Coverage::default()
    }
}

/// A doubt is shown if the figure may be wrong by more than this part of its distance from the best value.
const TOLERANCE: f64 = 0.2;
