//! What the observations that a figure lacks mean for a goal on it: they may break it for certain, they may possibly break it, or they
//! cannot.
//!
//! - Each missing observation may move a share by one part of its observations, and a count by one.
//! - The missing values of a distribution are taken to be its largest. They push a percentile up, and leave a mean and a maximum unbounded,
//!   unless they are known to be at most a certain time.
//! - A gap in the history may move a time by the length of the gap, unless it rests on what nodes receive or store, and any other figure by any
//!   amount.
//! - A miss stands only if it would do so even if everything that was still under way had ended well at once.

use super::direction::{Effect, in_unit, is_of_distribution, may_be_better, shortest};
use super::remedy::DataSource;
use crate::uncertainty::measurement;
use std::collections::BTreeMap;
use tidemark_metrics::definition::{Aggregation, FigureDefinition, FigureName, Subject, Unit};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::oracle::{Oracle, Verdict};
use tidemark_metrics::sweep::RunSummary;
use tidemark_metrics::sweep::doubt::LatencyWithTimeouts;
use tidemark_metrics::sweep::goal::{WorstCase, best_case, pass_without_interval, worst_case};
use tidemark_stats::interval::wilson;
use tidemark_stats::words::counted;
use tidemark_verdict::{
    Coverage, MissingObservations, MissingValue, NotJudgedReason, ObservationKind, ReasonKind,
    SHORTEST_TIMEOUT_MS,
};

/// A figure, and the observations that it lacks.
pub struct MissingEvidence<'a> {
    figure: FigureDefinition<'a>,
    measured: &'a Estimate,
    runs: &'a BTreeMap<u64, RunSummary>,
    missing: Vec<MissingObservations>,
    /// If the figure is a time: the longest gap in the history that affects it. No gap is then among `missing`.
    gap: Option<MissingObservations>,
}

impl<'a> MissingEvidence<'a> {
    /// Finds the observations that `figure` lacks in `runs`. `coverage` records what those runs tested and what they failed to observe.
    /// `measured` is the figure's value in them.
    #[must_use]
    pub fn of(
        figure: FigureDefinition<'a>,
        measured: &'a Estimate,
        coverage: &Coverage,
        runs: &'a BTreeMap<u64, RunSummary>,
    ) -> Self {
        let mut missing = figure.missing_observations(coverage);
        let is_time = matches!(figure.unit, Unit::Milliseconds | Unit::Seconds);
        let gaps = missing.extract_if(.., |missing| {
            is_time && missing.kind == ObservationKind::Gap
        });
        let gap = gaps.max_by_key(|gap| gap.value.at_most());
        let mut evidence = Self {
            missing,
            gap,
            figure,
            measured,
            runs,
        };
        evidence.keep_own_unsent_requests();
        evidence
    }

    /// Leaves out the missing observations that cannot take the figure beyond `limit`, because they are durations that are known to be
    /// within it.
    #[must_use]
    pub(crate) fn beyond(mut self, limit: Option<f64>) -> Self {
        if is_of_distribution(&self.figure) {
            self.missing
                .retain(|missing| longest_ms(missing).is_none_or(|ms| Some(ms) > limit));
        }
        // A value that the figure has although it counts some times as infinite cannot get worse.
        if self.measured.value.is_some() {
            self.missing
                .retain(|missing| !is_counted_as_infinite(missing));
        }
        // Nearly every run ends with some young siblings, and no `settle` ends them. Only old ones are a reason for doubt.
        self.missing.retain(|missing| {
            missing.kind != ObservationKind::SiblingLifetime
                || Some(shortest(missing, Unit::Milliseconds)) > limit
        });
        self
    }

    /// How many observations are missing; `None` if that is unknown.
    #[must_use]
    pub fn count(&self) -> Option<u64> {
        self.missing.iter().map(|missing| missing.count).sum()
    }

    /// By how much the true figure may exceed the measured one, in its own unit. Infinite if nothing bounds that.
    #[must_use]
    pub fn possible_rise(&self) -> f64 {
        self.gap_length()
            + match self.count() {
                Some(0) => 0.0,
                Some(count) if !is_of_distribution(&self.figure) => self.shift_by(count),
                Some(count) => {
                    let worst = self
                        .worst_case(count)
                        .and_then(|worst| worst.estimate.value);
                    let rise = worst
                        .zip(self.measured.value)
                        .map(|(worst, seen)| worst - seen);
                    rise.unwrap_or(f64::INFINITY).min(self.bounded_rise())
                }
                None => f64::INFINITY,
            }
    }

    /// By how much the true figure may fall short of the measured one.
    #[must_use]
    pub fn possible_fall(&self) -> f64 {
        match self.count() {
            Some(_) if is_of_distribution(&self.figure) => self.gap_length(),
            Some(_) => {
                let may_fail = |missing: &&MissingObservations| {
                    Effect::on(&self.figure, missing) != Effect::Better
                };
                self.shift_by(total(&Vec::from_iter(self.missing.iter().filter(may_fail))))
            }
            None => f64::INFINITY,
        }
    }

    /// The percentile of a latency once the operations that timed out count as the slowest. `None` for any other figure, without timeouts,
    /// and if other missing observations leave the value open.
    pub(crate) fn with_timeouts(&self) -> Option<LatencyWithTimeouts> {
        let percentile = self.figure.percentile()?;
        let is_timeout = |missing: &&MissingObservations| {
            let waited_ms = shortest(missing, Unit::Milliseconds);
            !missing.is_unfinished && waited_ms > self.measured.value.unwrap_or(0.0)
        };
        let timeouts = total(&Vec::from_iter(self.missing.iter().filter(is_timeout)));
        let missing = self.count()?;
        if self.figure.subject() != Subject::Latency || self.gap.is_some() || timeouts == 0 {
            return None;
        }
        if timeouts as f64 > (1.0 - percentile) * (self.measured.count + missing) as f64 {
            return Some(LatencyWithTimeouts::Timeout);
        }
        let worst = self.worst_case(timeouts)?;
        let value = worst
            .estimate
            .value
            .filter(|_| worst.is_exact && timeouts == missing);
        value.map(LatencyWithTimeouts::Milliseconds)
    }

    /// True if the true figure may be better than its measured `value`.
    pub(crate) fn may_be_better(&self, value: f64) -> bool {
        self.gap.is_some() && value > 0.0 || may_be_better(&self.figure, value, &self.missing)
    }

    /// The main reason why observations are missing; `None` if none are.
    #[must_use]
    pub fn main_reason(&self) -> Option<NotJudgedReason> {
        let all = Vec::from_iter(
            self.missing
                .iter()
                .chain(self.gap.iter().filter(|_| self.missing.is_empty())),
        );
        let (main, mut reason) = main_of(&all)?;
        if main.count.is_none() {
            return Some(reason);
        }
        reason.cause += ", which could change the result";
        // A longer timeout would remove only some timeouts, and a single one leaves the mean unbounded. So suggest a percentile.
        let is_mean = is_of_distribution(&self.figure) && self.figure.percentile().is_none();
        if is_mean
            && self.figure.subject() == Subject::Latency
            && main.kind != ObservationKind::UnsentRequest
        {
            "use a percentile such as p50 or p90 in place of the mean"
                .clone_into(&mut reason.remedy);
        }
        Some(reason)
    }

    /// Describes how the missing observations break the goal. Returns `None` unless enough of them are known to be beyond the goal's limit.
    #[must_use]
    pub fn breach(&self, goal: &Oracle) -> Option<String> {
        goal.at_most?;
        let is_beyond_limit = |missing: &&MissingObservations| match missing.value {
            MissingValue::AtLeast(_) => exceeds(goal, shortest(missing, self.figure.unit)),
            // The other figures of losses are about one way of losing a write, which is not known.
            MissingValue::Lost => self.figure.subject() == Subject::LostWrites,
            MissingValue::Unknown | MissingValue::AtMost(_) => false,
        };
        let certain: Vec<_> = self.missing.iter().filter(is_beyond_limit).collect();
        let count = total(&certain);
        let (_, reason) = main_of(&certain)?;

        let hopeful = self.hopeful(goal);
        let is_broken = match self.figure.percentile() {
            Some(percentile) => self.breaks_percentile(goal, percentile, count, total(&hopeful)),
            None if is_of_distribution(&self.figure) => {
                exceeds(goal, self.lowest_mean(&[&certain[..], &hopeful].concat()))
            }
            None => goal.judge(&self.shifted(self.shift_by(count))) == Verdict::Fails,
        };
        is_broken.then(|| {
            self.after_measurement(&reason.cause)
                + "; with such cases, the figure is beyond its limit"
        })
    }

    /// Why the goal may be met although the measured figure misses it. `None` if nothing that was still under way could undo the miss.
    pub(super) fn hope(&self, goal: &Oracle) -> Option<NotJudgedReason> {
        let hopeful = self.hopeful(goal);
        let (main, mut reason) = main_of(&hopeful)?;
        let count = total(&hopeful);
        let stands = match (self.figure.percentile(), goal.at_most) {
            _ if !is_of_distribution(&self.figure) => {
                let shift = self.shift_by(count);
                [shift, -shift.min(self.possible_fall())]
                    .into_iter()
                    .all(|shift| goal.judge(&self.shifted(shift)) == Verdict::Fails)
            }
            (_, None) | (Some(1.0), _) => true,
            (Some(_), _) => {
                let added = if is_counted_as_infinite(main) {
                    0
                } else {
                    count
                };
                best_case(&self.figure, self.measured.count, count, added, self.runs)
                    .is_some_and(|best| goal.judge(&best) == Verdict::Fails)
            }
            // An operation that has been open for long may still be refused, and then never counts towards a latency.
            (None, _) if self.figure.subject() == Subject::Latency => {
                exceeds(goal, self.lowest_mean(&hopeful))
            }
            (None, _) => {
                let unfinished = self.missing.iter().filter(|missing| missing.is_unfinished);
                exceeds(goal, self.lowest_mean(&Vec::from_iter(unfinished)))
            }
        };
        reason.cause = self.after_measurement(&reason.cause) + ", which could change the result";
        (!stands).then_some(reason)
    }

    /// Puts the measured value, if there is one, before a clause that qualifies it.
    fn after_measurement(&self, clause: &str) -> String {
        match self.measured.value {
            Some(_) => format!("{}, but {clause}", measurement(self.measured)),
            None => clause.to_owned(),
        }
    }

    /// The observations that were still under way at the end, and that could have ended within the goal's limit.
    fn hopeful(&self, goal: &Oracle) -> Vec<&MissingObservations> {
        // For the share of fresh reads at some age, a write ends well if it arrives by that age.
        let is_too_late = |time| match self.figure.over_seeds {
            Aggregation::FreshAt(age) => time > age.0.as_secs_f64() * 1e3,
            _ => exceeds(goal, time),
        };
        let may_end_well = |missing: &&MissingObservations| {
            // Siblings end only under load, which a longer `settle` does not bring.
            missing.is_unfinished
                && missing.kind != ObservationKind::SiblingLifetime
                && !is_too_late(shortest(missing, self.figure.unit))
        };
        self.missing.iter().filter(may_end_well).collect()
    }

    /// Why the goal may be missed although the measured figure meets it. `None` if the missing observations cannot break the goal.
    pub(super) fn doubt(&self, goal: &Oracle, source: DataSource) -> Option<NotJudgedReason> {
        if let Some(gap) = &self.gap
            && self.is_near_bound(goal, self.gap_length())
        {
            return Some(gap.reason.clone());
        }
        let mut reason = self.main_reason().filter(|_| !self.missing.is_empty())?;
        let Some(count) = self.count() else {
            return Some(reason);
        };
        if !is_of_distribution(&self.figure) {
            let holds = |shift| goal.judge(&self.shifted(shift)) == Verdict::Holds;
            return (!holds(self.possible_rise()) || !holds(-self.possible_fall()))
                .then_some(reason);
        }

        // Large values cannot break a lower bound.
        let limit = goal.at_most?;
        if goal.judge(&self.shifted(self.bounded_rise())) == Verdict::Holds {
            return None;
        }
        let worst = self.worst_case(count);
        if let Some(WorstCase { estimate, .. }) = &worst
            && (goal.judge(estimate) == Verdict::Holds
                || pass_without_interval(goal, estimate, self.runs).is_some())
        {
            return None;
        }

        // More data helps if the missing values are known to exceed the limit, or if the goal seems to hold even so.
        let exceeds_limit =
            |missing: &MissingObservations| shortest(missing, Unit::Milliseconds) > limit;
        let seems_to_hold = worst.is_some_and(|worst| worst.estimate.value <= Some(limit));
        if let Some(percentile) = self.figure.percentile()
            && self.measured.count > 0
            && (seems_to_hold || self.missing.iter().all(exceeds_limit))
        {
            let observed = self.measured.count as f64;
            let raised = percentile * (observed + count as f64) / observed;
            reason.reason = ReasonKind::TooUncertain;
            reason.remedy = source.remedy(goal, self.measured, Some(raised), self.runs);
        }
        Some(reason)
    }

    /// Returns the reason why missing observations could break a goal even if more data narrowed the figure's confidence interval; `None`
    /// if they could not. Call this instead of the method `doubt` when that interval is too wide to decide the goal.
    pub(super) fn lasting_doubt(
        &self,
        goal: &Oracle,
        source: DataSource,
    ) -> Option<NotJudgedReason> {
        // More data narrows the interval, but the share of missing observations stays.
        let count = self.measured.value.and(self.count());
        let is_lasting = is_of_distribution(&self.figure)
            || count.is_none_or(|count| self.is_near_bound(goal, self.shift_by(count)));
        self.doubt(goal, source).filter(|_| is_lasting)
    }

    /// True if a bound of the goal is closer than `distance` to the measured value, which counts as 0 if there is none.
    fn is_near_bound(&self, goal: &Oracle, distance: f64) -> bool {
        let value = self.measured.value.unwrap_or(0.0);
        let mut bounds = goal.at_least.into_iter().chain(goal.at_most);
        bounds.any(|bound| (bound - value).abs() < distance)
    }

    /// The length of [`Self::gap`] in the figure's unit; 0 without a gap.
    fn gap_length(&self) -> f64 {
        let length = self.gap.as_ref().and_then(|gap| gap.value.at_most());
        in_unit(length.unwrap_or_default(), self.figure.unit)
    }

    /// True if the percentile exceeds the goal's limit once `count` missing observations are included, all of which are beyond that limit.
    /// A further number of `hopeful` ones may be within it.
    fn breaks_percentile(&self, goal: &Oracle, percentile: f64, count: u64, hopeful: u64) -> bool {
        let all = self.measured.count + count + hopeful;
        if self.figure.is_thin(all) {
            return false;
        }
        // The missing values alone may be enough to put the percentile beyond the limit. With several seeds, use the lower end of their
        // share's interval, and allow for timeouts that come in bursts.
        let share = count as f64 / all as f64;
        let lowest_share = if self.runs.len() > 1 {
            wilson(share, all as f64 / BURST_SIZE).0
        } else {
            share
        };
        let worst = self
            .worst_case(count)
            .filter(|worst| worst.is_exact && hopeful == 0);
        lowest_share > 1.0 - percentile
            || worst.is_some_and(|worst| goal.judge(&worst.estimate) == Verdict::Fails)
    }

    /// The lowest value that the mean can have once the missing observations in `added` are included.
    fn lowest_mean(&self, added: &[&MissingObservations]) -> f64 {
        let lowest = self.measured.low.or(self.measured.value).unwrap_or(0.0);
        // A figure such as the time to converge has one value for each run.
        let mut count = match self.figure.statistic() {
            _ if self.measured.value.is_none() => 0.0,
            Some(_) => self.measured.count as f64,
            None => self.measured.seeds as f64,
        };
        let mut sum = lowest * count;
        for missing in added {
            let number = missing.count.unwrap_or(0) as f64;
            count += number;
            sum += number * shortest(missing, self.figure.unit);
        }
        sum / count
    }

    /// The most by which missing observations can raise a mean or a percentile. Infinite unless each missing duration has an upper bound.
    fn bounded_rise(&self) -> f64 {
        let value = self.measured.value.unwrap_or(0.0);
        let mut largest_excess = 0.0_f64;
        let mut total_excess = 0.0;
        let mut observations = self.measured.count;
        for missing in &self.missing {
            let Some((count, longest)) = missing.count.zip(longest_ms(missing)) else {
                return f64::INFINITY;
            };
            let excess = (longest - value).max(0.0);
            largest_excess = largest_excess.max(excess);
            total_excess += count as f64 * excess;
            observations += count;
        }
        match self.figure.percentile() {
            Some(_) => largest_excess,
            None => total_excess / observations.max(1) as f64,
        }
    }

    /// Blocked clients leave some requests unsent. This reduces the count of those requests to the share that this figure would have
    /// covered. For a figure about reads, for example, it multiplies the count by the share of reads among the requests that were sent.
    fn keep_own_unsent_requests(&mut self) {
        let is_unsent =
            |missing: &MissingObservations| missing.kind == ObservationKind::UnsentRequest;
        if !self.missing.iter().any(is_unsent) {
            return;
        }
        if !is_of_distribution(&self.figure) {
            // A short stall is assumed to fail no request, unless attempts did fail.
            self.missing.retain(|missing| {
                missing.reason.reason == ReasonKind::FailedOperations
                    || longest_ms(missing).is_none_or(|ms| ms >= SHORTEST_TIMEOUT_MS)
            });
        }

        // They would have been a mix of reads, writes and so on, like the requests that were sent.
        let observations = |name| {
            let figure = FigureDefinition::named(name);
            figure.map_or(0, |figure| {
                self.runs.values().map(|run| run.value(&figure).1).sum()
            })
        };
        let own: u64 = observations(FigureName::parse(self.figure.name).figure);
        let all = observations("availability");
        // The requests to one side of a partition are no sample of all requests: the blocked ones may all be there.
        if own == 0 || all == 0 || self.figure.is_of_side() {
            return;
        }
        for missing in self.missing.iter_mut().filter(|missing| is_unsent(missing)) {
            let share = own as f64 / all as f64;
            missing.count = missing
                .count
                .map(|count| (count as f64 * share).ceil() as u64);
        }
    }

    fn worst_case(&self, count: u64) -> Option<WorstCase> {
        worst_case(&self.figure, self.measured.count, count, self.runs)
    }

    /// The most by which `count` missing observations can change the figure, if it is a share or a count.
    fn shift_by(&self, count: u64) -> f64 {
        let base = if self.figure.unit == Unit::Share {
            self.measured.count
        } else {
            self.measured.seeds
        };
        count as f64 / base.max(1) as f64
    }

    /// The measured value and its interval, moved by `shift` and clamped to the range of the figure's unit.
    fn shifted(&self, shift: f64) -> Estimate {
        let (lowest, highest) = self.figure.unit.bounds();
        let moved = |end: Option<f64>| end.map(|end| (end + shift).clamp(lowest, highest));
        Estimate {
            value: moved(self.measured.value),
            low: moved(self.measured.low),
            high: moved(self.measured.high),
            ..self.measured.clone()
        }
    }
}

/// The entry that matters most: the first whose number is unknown, or else the largest. Its reason says how many observations are missing
/// for that cause.
fn main_of<'a>(
    all: &[&'a MissingObservations],
) -> Option<(&'a MissingObservations, NotJudgedReason)> {
    let main = *(all.iter().rev()).max_by_key(|missing| missing.count.unwrap_or(u64::MAX))?;
    let mut reason = main.reason.clone();
    let alike = all.iter().filter(|missing| missing.reason == reason);
    if let Some(count) = alike.map(|missing| missing.count).sum() {
        reason.cause += &format!(" ({})", counted(count, "cases"));
    }
    Some((main, reason))
}

/// True if `value` does not keep the goal's upper limit.
fn exceeds(goal: &Oracle, value: f64) -> bool {
    (goal.bounds()).any(|bound| bound.sign.is_upper && !bound.holds(value))
}

/// True if these observations are among those of the figure already, each with an infinite time.
fn is_counted_as_infinite(missing: &MissingObservations) -> bool {
    matches!(
        missing.kind,
        ObservationKind::RemoteArrival | ObservationKind::OpenArrival
    )
}

fn total(all: &[&MissingObservations]) -> u64 {
    all.iter().filter_map(|missing| missing.count).sum()
}

/// The upper bound, in milliseconds, on each of the durations that were not observed; `None` if no bound is known.
fn longest_ms(missing: &MissingObservations) -> Option<f64> {
    Some(in_unit(missing.value.at_most()?, Unit::Milliseconds))
}

/// The assumed number of timeouts in one burst. Confidence intervals treat each burst as one independent event.
const BURST_SIZE: f64 = 3.0;
