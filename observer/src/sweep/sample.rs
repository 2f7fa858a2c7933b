//! The figures and distributions that a sweep keeps of each run or prediction.

use super::course::RunCourse;
use super::plot::Distribution;
use super::steps::CumulativeBuckets;
use crate::catalog::GOODPUT;
use crate::definition::{
    Aggregation, DURING, FAULTS, FigureDefinition, FigureName, Statistic, THE_FAULT, Unit,
};
use crate::hlog;
use crate::hlog::HlogError;
use crate::measured::{
    Causes, DERIVED_GOODPUT, FailureRow, FigureSelection, Figures, SummaryRow, WHOLE,
};
use crate::rows::{during_faults, rows};
use crate::sweep::plot::THROUGHPUT;
use crate::timeline::Timeline;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tidemark_core::time::nanoseconds;
use tidemark_stats::interval::wilson;
use tidemark_stats::lookup::FastMap;
use tidemark_stats::spread::{MS, NEVER};
use tidemark_verdict::MissingObservations;

/// What a sweep keeps of one run, or of a prediction: its figures and its distributions. Clones share the large parts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunSummary {
    /// The figures by name. Those of a phase are named "figure during phase".
    values: Arc<FastMap<String, FigureValue>>,
    /// The phases that the names in `values` mention.
    measured_phases: BTreeSet<String>,
    /// The names of counts that are 0 because nothing happened, so that the run has no row for them. They are not in `values`, because the
    /// names in `values` are taken as evidence of which phases occurred.
    zeros: BTreeSet<String>,
    histograms: Arc<BTreeMap<String, CumulativeBuckets>>,
    /// The name of each phase, and whether it has a fault.
    phases: Vec<(String, bool)>,
    /// The names of the time windows that the run's plan defines.
    windows: Vec<String>,
    /// The sites and groups whose clients have histograms of their own.
    clients: Vec<String>,
    pub(super) course: Arc<RunCourse>,
    /// The measured time in seconds; 0 if it is not known.
    length_s: f64,
    /// Whether this is a prediction, whose trials are independent.
    is_predicted: bool,
    /// Identifies the run's replication strategy. Runs with the same name here report the same counters.
    replication: String,
    /// Whether each client waited for its answer before it sent the next request.
    pub is_closed_loop: bool,
    /// True if a few large random episodes, such as bursts of loss, shaped the run. Its own intervals then understate how much runs vary.
    pub has_random_episodes: bool,
    /// Why the run's reads were stale. Empty if that is not known.
    pub causes: Causes,
    /// Why the run's operations failed. Empty if that is not known.
    pub failures: Vec<FailureRow>,
    /// True if the run has recorded its goodput. Otherwise that figure is derived from counts that include the read before a write.
    has_goodput_of_workload: bool,
    /// The figures that the run computed, if its plan limits them with `figures = "reported"`. `None` if it computed all figures.
    selection: Option<FigureSelection>,
    /// The observations that the run lacks, and that could make its figures worse.
    pub missing: Vec<MissingObservations>,
}

/// One figure of a run: its value, the run's own 95% interval, and the number of observations behind it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct FigureValue {
    value: Option<f64>,
    interval: Option<(f64, f64)>,
    count: u64,
}

impl RunSummary {
    /// Builds the summary from a run's figures and its `histograms.hlog`. The run multiplied all times in its plan by `scale`, and this
    /// function undoes that in the figures.
    ///
    /// # Errors
    /// `hlog` is not a valid histogram log.
    pub fn of_run(figures: &Figures, hlog: &str, scale: f64) -> Result<Self, HlogError> {
        let mut rows = rows(figures);
        rows.extend(during_faults(&rows, figures));
        let phases = figures.phases.iter();
        Ok(Self {
            phases: phases
                .map(|phase| (phase.name.clone(), phase.fault))
                .collect(),
            windows: figures
                .windows
                .iter()
                .map(|window| window.name.clone())
                .collect(),
            clients: figures.clients.clone(),
            course: Arc::new(RunCourse::of(figures, scale)),
            selection: figures.selection.clone(),
            causes: figures.causes.known().cloned().unwrap_or_default(),
            failures: figures.failures.clone().unwrap_or_default(),
            has_goodput_of_workload: figures.value(DERIVED_GOODPUT).is_none(),
            length_s: (figures.whole.until_s - figures.whole.from_s) / scale,
            ..Self::of_rows(rows, hlog, scale)?
        })
    }

    /// Like [`RunSummary::of_run`], from the rows of a run's `summary.csv`.
    pub fn of_rows(rows: Vec<SummaryRow>, hlog: &str, scale: f64) -> Result<Self, HlogError> {
        let mut values = FastMap::default();
        values.reserve(rows.len());
        let mut measured_phases = BTreeSet::new();
        for row in rows {
            let figure = FigureDefinition::named(&row.metric);
            let factor = figure.map_or(1.0, |figure| factor(figure.unit, scale));
            let name = if row.phase == WHOLE {
                row.metric
            } else if figure.is_some_and(|figure| figure.has_phases()) {
                let name = [row.metric.as_str(), DURING, row.phase.as_str()].concat();
                measured_phases.insert(row.phase);
                name
            } else {
                continue;
            };
            let known = FigureValue {
                value: row.value.map(|value| value * factor),
                interval: row
                    .low
                    .zip(row.high)
                    .map(|(low, high)| (low * factor, high * factor)),
                count: row.count,
            };
            values.insert(name, known);
        }
        Ok(Self {
            values: Arc::new(values),
            measured_phases,
            histograms: steps(hlog, scale)?,
            ..Self::default()
        })
    }

    /// Attaches the content of the run's `timeline.json`.
    #[must_use]
    pub fn with_timeline(mut self, timeline: Timeline) -> Self {
        Arc::make_mut(&mut self.course).timeline = timeline;
        self
    }

    /// Sets the name that identifies the run's replication strategy.
    #[must_use]
    pub fn with_replication(self, replication: String) -> Self {
        Self {
            replication,
            ..self
        }
    }

    /// The measured time in seconds; 0 if it is not known.
    #[must_use]
    pub fn length_s(&self) -> f64 {
        self.length_s
    }

    /// The figures that the run computed, if its plan limits them with `figures = "reported"`. `None` if it computed all figures.
    #[must_use]
    pub fn selection(&self) -> Option<&FigureSelection> {
        self.selection.as_ref()
    }

    /// Lists the kinds of durations that the run's strategies measured and reported themselves. A run may have the figures for such a kind
    /// without its histogram.
    pub fn timings(&self) -> impl Iterator<Item = Distribution> {
        let figures = self.measured_names().filter_map(FigureDefinition::named);
        let means = figures.filter(|figure| {
            figure.statistic() == Some(Statistic::MEAN) && figure.phase().is_none()
        });
        means.filter_map(|mean| Distribution::of_timing(mean.stem()))
    }

    /// True if the run kept the histogram of this distribution.
    #[must_use]
    pub fn has_histogram(&self, distribution: Distribution) -> bool {
        self.distributions(&distribution.median()).next().is_some()
    }

    pub(super) fn replication(&self) -> &str {
        &self.replication
    }

    /// The names of all figures that have a value, in no particular order.
    pub fn measured_names(&self) -> impl Iterator<Item = &str> {
        let measured = self
            .values
            .iter()
            .filter(|(_, figure)| figure.value.is_some());
        measured.map(|(name, _)| name.as_str())
    }

    /// Gives a figure the value 0, also over time.
    pub(super) fn set_to_zero(&mut self, name: &str) {
        self.zeros.insert(name.to_owned());
        if FigureName::parse(name).phase.is_none() {
            let sums = &mut Arc::make_mut(&mut self.course).timeline.sums;
            sums.entry(name.to_owned()).or_default();
        }
    }

    /// A summary with only one figure in one bin of time, as if that bin were a whole run. `None` if the bin is outside the run.
    #[must_use]
    pub fn in_bin(&self, figure: &FigureDefinition<'_>, bin: usize) -> Option<Self> {
        let RunCourse {
            timeline, scale, ..
        } = &*self.course;
        let (from, until) = timeline.span(figure, bin)?;
        let mut run = Self {
            length_s: (until - from) / scale,
            ..Self::default()
        };
        let mut measured = timeline
            .value(figure, bin)
            .map(|(value, count)| (value * factor(figure.unit, *scale), count));
        if let Some(tag) = figure.histogram() {
            let of_clients = FigureName {
                figure: tag,
                site: figure.site(),
                phase: None,
            }
            .to_string();
            let times = timeline
                .times(&of_clients, bin)
                .map(|(value, count)| match value {
                    NEVER.. => (NEVER, count),
                    _ if figure.unit == Unit::Count => (value, count),
                    ns => ((ns as f64 / scale) as u64, count),
                });
            let times = CumulativeBuckets::summed(times);
            if let Aggregation::Quantile(_, quantile) = figure.over_seeds {
                let to_unit = if figure.unit == Unit::Count { MS } else { 1.0 };
                measured = (times.len() > 0).then(|| (times.at(quantile) * to_unit, times.len()));
            }
            run.clients.extend(figure.site().map(str::to_owned));
            let tag = figure
                .site()
                .map_or_else(|| tag.to_owned(), |_| hlog::clients_tag(tag, 0));
            run.histograms = Arc::new([(tag, times)].into());
        }
        if let Some((value, count)) = measured {
            let value = FigureValue {
                value: Some(value),
                interval: None,
                count,
            };
            Arc::make_mut(&mut run.values).insert(figure.name.to_owned(), value);
        }
        Some(run)
    }

    /// Creates the summary of a prediction from its histogram log.
    ///
    /// # Errors
    /// `hlog` is not a valid histogram log.
    pub fn predicted(hlog: &str) -> Result<Self, HlogError> {
        Ok(Self {
            histograms: steps(hlog, 1.0)?,
            is_predicted: true,
            ..Self::default()
        })
    }

    /// The value of a figure (`None` if the run has none), and the number of observations behind it.
    #[must_use]
    pub fn value(&self, figure: &FigureDefinition<'_>) -> (Option<f64>, u64) {
        let times = |name| self.histogram(name).filter(|times| times.len() > 0);
        let known = || self.known(figure.name);
        match figure.over_seeds {
            Aggregation::FreshAt(age) => {
                let sum = |of: &dyn Fn(&CumulativeBuckets) -> u64| {
                    self.distributions(figure).map(of).sum::<u64>()
                };
                let fresh = sum(&|times| times.through(nanoseconds(age.0)));
                match sum(&CumulativeBuckets::len) {
                    0 => known(),
                    pairs => (Some(fresh as f64 / pairs as f64), pairs),
                }
            }
            Aggregation::Quantile(name, quantile) if self.is_predicted => {
                times(name).map_or((None, 0), |times| (Some(times.at(quantile)), times.len()))
            }
            Aggregation::Quantile(..) | Aggregation::Mean | Aggregation::FreshAfter(_) => known(),
        }
    }

    /// The number of observations behind a figure.
    pub(super) fn count(&self, figure: &FigureDefinition<'_>) -> u64 {
        match self.distributions(figure).map(CumulativeBuckets::len).sum() {
            0 => self.value(figure).1,
            count => count,
        }
    }

    /// The denominator of a figure that counts events: the number of reads for a share of reads, or the seconds for a rate. 0 if the figure
    /// counts no events.
    pub(super) fn exposure(&self, figure: &FigureDefinition<'_>) -> f64 {
        match figure.unit {
            Unit::Milliseconds | Unit::Seconds => 0.0,
            Unit::PerSecond => self.length_s,
            Unit::PerMinute => self.length_s / 60.0,
            // Bytes come many to a message, so they are not independent events.
            Unit::Count if figure.counts_bytes() => 0.0,
            Unit::Count if figure.is_total() => 1.0,
            Unit::Share | Unit::Points | Unit::Count => self.value(figure).1 as f64,
        }
    }

    /// The histograms of a figure's clients from which it is taken: that of the whole run, or those of the figure's phases.
    pub(super) fn distributions(
        &self,
        figure: &FigureDefinition<'_>,
    ) -> impl Iterator<Item = &CumulativeBuckets> {
        let mut tags = Vec::new();
        let of_clients = |tag: &str| match figure.site() {
            Some(site) => Some(hlog::clients_tag(
                tag,
                self.clients.iter().position(|name| name == site)?,
            )),
            None => Some(tag.to_owned()),
        };
        if let Some(tag) = &figure.histogram().and_then(of_clients) {
            let window = self
                .windows
                .iter()
                .position(|window| Some(window.as_str()) == figure.phase());
            let phases = figure.phase().map(|phase| self.phases_named(phase));

            // If the figure's phases are all that the run has, the histogram of the whole run is the same.
            match phases.filter(|phases| phases.len() < self.phases.len().max(1)) {
                _ if let Some(window) = window => tags.push(hlog::window_tag(tag, window)),
                Some(phases) => {
                    tags.extend(phases.iter().map(|phase| hlog::phase_tag(tag, *phase)))
                }
                None => tags.push(tag.to_owned()),
            }
        }
        tags.into_iter().filter_map(|tag| self.histogram(&tag))
    }

    /// The value that the run reported under this name, and the number of observations behind it.
    pub(super) fn known(&self, name: &str) -> (Option<f64>, u64) {
        let known = self.row(name).unwrap_or_default();
        (known.value, known.count)
    }

    /// Looks up a figure by name. If the run has no figure "X during the fault", returns X measured over all phases with faults instead.
    fn row(&self, name: &str) -> Option<FigureValue> {
        let alias = || {
            let mut alias = FigureName::parse(name);
            (alias.phase.replace(FAULTS) == Some(THE_FAULT)).then(|| alias.to_string())
        };
        let find = |name: &str| {
            let zero = self.zeros.contains(name).then(|| FigureValue {
                value: Some(0.0),
                ..FigureValue::default()
            });
            zero.or_else(|| self.values.get(name).copied())
        };
        find(name).or_else(|| find(&alias()?))
    }

    /// The names of the run's figures that cover the whole run or all its faults, leaving out those of single phases.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let is_main = |name: &&str| {
            FigureName::parse(name)
                .phase
                .is_none_or(|phase| phase == FAULTS)
        };
        self.values
            .keys()
            .chain(&self.zeros)
            .map(String::as_str)
            .filter(is_main)
    }

    /// The names of the run's phases.
    pub fn phases(&self) -> impl Iterator<Item = &str> {
        self.phases.iter().map(|(name, _)| name.as_str())
    }

    /// True if the run had a phase of this name.
    pub(super) fn has_phase(&self, phase: &str) -> bool {
        self.measured_phases.contains(phase) || !self.phases_named(phase).is_empty()
    }

    /// True if the run had all the faults after which `phase` is named. It may still lack that phase, if another fault covered them.
    pub(super) fn has_faults_of(&self, phase: &str) -> bool {
        let had = |name: &str| self.course.spans.iter().any(|span| span.name == name);
        let faults = phase.strip_prefix("after ").unwrap_or(phase);
        had(phase) || had(faults) || faults.split(" + ").all(had)
    }

    /// The indices of the phases that `name` refers to: the phase of that name, or all phases with a fault.
    fn phases_named(&self, name: &str) -> Vec<usize> {
        match self.phases().position(|known| known == name) {
            Some(phase) => vec![phase],
            None if [FAULTS, THE_FAULT].contains(&name) => {
                let phases = self.phases.iter().enumerate();
                let with_fault = phases.filter(|(_, (_, has_fault))| *has_fault);
                with_fault.map(|(index, _)| index).collect()
            }
            None => Vec::new(),
        }
    }

    /// The run's own 95% interval of a figure. For a prediction, it is computed from the number of trials.
    pub fn interval(&self, figure: &FigureDefinition<'_>) -> Option<(f64, f64)> {
        if !self.is_predicted {
            return self.row(figure.name)?.interval;
        }
        let (value, count) = self.value(figure);
        match figure.over_seeds {
            Aggregation::FreshAt(_) => Some(wilson(value?, count as f64)),
            Aggregation::Quantile(name, quantile) => {
                let times = self.histogram(name)?;
                let (low, high) = wilson(quantile, count as f64);
                value.map(|_| (times.at(low), times.at(high)))
            }
            Aggregation::Mean | Aggregation::FreshAfter(_) => None,
        }
    }

    pub(super) fn histogram(&self, name: &str) -> Option<&CumulativeBuckets> {
        self.histograms.get(name)
    }

    /// Makes recorded and derived goodputs comparable. If both kinds are present, the derived ones, which also count the read before a
    /// write, are replaced by the throughput. A comparison would otherwise show a change that comes only from the definition.
    pub fn align_goodputs(runs: Vec<&mut Self>) {
        let (recorded, derived): (Vec<_>, Vec<_>) = runs
            .into_iter()
            .partition(|run| run.has_goodput_of_workload);
        if recorded.is_empty() {
            return;
        }
        for run in derived {
            let names = run.values.keys().map(|name| FigureName::parse(name));
            let goodputs = names.filter(|name| name.figure == GOODPUT).map(|name| {
                let served_load = FigureName {
                    figure: THROUGHPUT,
                    ..name
                };
                let value = run.values.get(&served_load.to_string());
                (name.to_string(), value.copied().unwrap_or_default())
            });
            let goodputs = Vec::from_iter(goodputs);
            Arc::make_mut(&mut run.values).extend(goodputs);
        }
    }
}

/// Reads the distributions of a histogram log, and converts their times back to the plan's by dividing by `scale`.
fn steps(hlog: &str, scale: f64) -> Result<Arc<BTreeMap<String, CumulativeBuckets>>, HlogError> {
    let histograms = hlog::read(hlog)?.into_iter();

    // Only times are stretched.
    let steps = histograms.map(|(name, times)| {
        let stem = name.split('.').next().unwrap_or_default();
        let is_time = FigureDefinition::named(&format!("{stem}_mean")).is_none();
        let steps = CumulativeBuckets::summed(times.into_iter());
        (
            name,
            if is_time {
                steps.shortened(scale)
            } else {
                steps
            },
        )
    });
    Ok(Arc::new(steps.collect()))
}

/// The factor that undoes a run's time scaling in a figure of this `unit`. The run multiplied all times in its plan by `scale`.
pub(super) fn factor(unit: Unit, scale: f64) -> f64 {
    match unit {
        Unit::Milliseconds | Unit::Seconds => 1.0 / scale,
        Unit::PerSecond | Unit::PerMinute => scale,
        Unit::Share | Unit::Points | Unit::Count => 1.0,
    }
}

impl RunSummary {
    /// Sets the intervals of these figures, for tests.
    #[cfg(test)]
    pub(crate) fn within(mut self, intervals: &[(&str, (f64, f64))]) -> Self {
        for (name, interval) in intervals {
            let known = Arc::make_mut(&mut self.values)
                .entry((*name).to_owned())
                .or_default();
            known.interval = Some(*interval);
        }
        self
    }

    /// A made-up run for tests, with these values (each from 10,000 observations) and these distributions in milliseconds.
    pub fn made(values: &[(&str, f64)], times: &[(&str, &[u64])]) -> Self {
        let phases = values
            .iter()
            .filter_map(|(name, _)| FigureName::parse(name).phase);
        let values = values.iter().map(|(name, value)| {
            let known = FigureValue {
                value: Some(*value),
                interval: None,
                count: 10_000,
            };
            ((*name).to_owned(), known)
        });
        let histograms = times.iter().map(|(name, times)| {
            let times = times.iter().map(|ms| ms * 1_000_000);
            ((*name).to_owned(), CumulativeBuckets::of(times))
        });
        Self {
            values: Arc::new(values.collect()),
            measured_phases: phases.map(str::to_owned).collect(),
            histograms: Arc::new(histograms.collect()),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hlog::T_STAR;

    #[test]
    fn stretched_times_are_shortened_again() {
        let times = [2, 4, 400].into_iter().map(|ms| ms * 1_000_000);
        let times = CumulativeBuckets::of(times).shortened(2.0);
        let found = [0.3, 0.6, 1.0].map(|quantile| times.at(quantile));
        for (found, expected) in found.into_iter().zip([1.0, 2.0, 200.0]) {
            assert!((found / expected - 1.0).abs() < 2e-3, "{found}");
        }
        assert_eq!(factor(Unit::PerSecond, 2.0), 2.0);
    }

    /// By hand, for 1,000 trials: 0.9 ± 1.96 · √(0.09 / 1,000).
    #[test]
    fn a_prediction_has_the_intervals_of_its_trials() {
        let times: Vec<u64> = (1..=1_000).collect();
        let sample = RunSummary {
            is_predicted: true,
            ..RunSummary::made(&[], &[(T_STAR, &times), ("latency_get_ok", &times)])
        };
        let figure = |name| FigureDefinition::named(name).unwrap();
        let fresh = figure("fresh_at_900ms");
        assert!((sample.value(&fresh).0.unwrap() - 0.9).abs() < 2e-3);
        let (low, high) = sample.interval(&fresh).unwrap();
        assert!((high - low - 0.0372).abs() < 2e-3, "{low} {high}");
        let p50 = figure("latency_get_ok_p50_ms");
        assert!((sample.value(&p50).0.unwrap() - 500.0).abs() < 1.0);
        let (low, high) = sample.interval(&p50).unwrap();
        assert!((high - low - 62.0).abs() < 2.0, "{low} {high}");
    }
}
