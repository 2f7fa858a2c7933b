//! The freshness curve P(fresh | age), and the t-visibility that follows from it.
//!
//! Age is the read's start minus the finish of the newest complete write of its key. Fresh means not stale in the view that
//! fits the store. t-visibility at p is the smallest t with P(fresh | age = t') ≥ p for all t' ≥ t, by isotonic regression.
//! It takes n reads of that age or older with n (1 − p) ≥ 3: if all n are fresh, the 95% bound of the stale share is 3/n
//! (the rule of three).
//!
//! Reference: P. Bailis et al., “Probabilistically bounded staleness”, VLDB 2012; H. Wada et al., CIDR 2011.

use super::{Metric, MetricDefinition, ObservedEvent, Recorder, RunContext};
use crate::definition::{
    Aggregation, Basis, Direction, Events, FRESH_AFTER, FRESH_AT, FigureDefinition as Figure,
    JUDGED_READS, OptionalMetric, Quantity, Subject,
};
use crate::judge::Verdict;
use crate::scope::Place;
use crate::scoped::Share;
use crate::tally::{BlockCounts, deflated, shares};
use crate::value::{MaybeMeasured, Value};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;
use tidemark_core::event::DetailLevel;
use tidemark_core::span::Span;
use tidemark_core::time::nanoseconds;
use tidemark_stats::isotonic::{IsotonicStep, isotonic};
use tidemark_stats::rate::{AgeBin, DistributionSummary, Rate};
use tidemark_stats::spread::MS;
use tidemark_stats::systematic_sample::SystematicSample;
use tidemark_stats::words::{count, level};
use tidemark_verdict::{Chance, MissingObservations, ObservationKind};

#[rustfmt::skip]
pub(super) const DEFINITION: MetricDefinition = MetricDefinition::typed(&[
    Figure::new("fresh_by_reads_at_0ms", "fresh at 0, by reads", Subject::Freshness, Quantity::Share, Direction::HigherIsBetter, AGES_OF_READS)
        .of_operations(),
]);

/// Defines a figure such as `fresh_at_50ms` or `fresh_after_50ms` from its name: the share of reads that are fresh that long after a write.
/// `None` if `name` does not have this form.
pub(crate) fn with_age(name: &str) -> Option<Figure<'_>> {
    let figure = |stem, label, basis, over_seeds| Figure {
        name,
        over_seeds,
        ..Figure::new(
            stem,
            label,
            Subject::Freshness,
            Quantity::Share,
            Direction::HigherIsBetter,
            basis,
        )
        .of_operations()
    };
    if let Some(age) = name.strip_prefix(FRESH_AFTER) {
        let meaning = "share of fresh reads, among reads of keys unwritten for this long, so seldom of hot keys";
        let over_seeds = Aggregation::FreshAfter(age.parse().ok()?);
        return Some(figure(FRESH_AFTER, "fresh after", AGES_OF_READS, over_seeds).means(meaning));
    }
    let meaning = "the share of reads that see a write this long after it completes, without the help of repairs";
    let over_seeds = Aggregation::FreshAt(name.strip_prefix(FRESH_AT)?.parse().ok()?);
    Some(figure(FRESH_AT, "fresh at", ARRIVAL_TIMES, over_seeds).means(meaning))
}

/// The probability that a read is fresh, as a function of its *age*. The age is the time from the end of the key's newest complete write to
/// the start of the read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Freshness {
    /// The curve by age, youngest first; bins without reads are left out.
    pub curve: Vec<AgeBin>,
    /// The share of fresh reads among those that began less than `ZERO_AGE_MS` after the newest write had completed.
    pub at_zero: Rate,
    /// How long after a write a read must start to be fresh with a probability of at least `p`, for p = 0.5, 0.9, 0.99 and 0.999.
    pub t_visibility: Vec<TVisibility>,
    /// A second estimate of freshness, computed from when writes and reads arrived at replicas.
    pub arrivals: MaybeMeasured<Arrivals>,
}

impl Freshness {
    /// The result of a run that skips this metric, because its plan does not ask for it.
    pub(crate) fn left_out() -> Self {
        Self::with_t_visibility(|_| MaybeMeasured::left_out())
    }

    /// A result that has nothing but the t-visibility that `from_reads` gives for each of [`PROBABILITIES`].
    fn with_t_visibility(from_reads: impl Fn(f64) -> MaybeMeasured<f64>) -> Self {
        Self {
            curve: Vec::new(),
            at_zero: deflated((0, 0), 1.0),
            t_visibility: Vec::from(PROBABILITIES.map(|(p, _)| TVisibility {
                p,
                from_reads_ms: from_reads(p),
                from_arrivals_ms: MaybeMeasured::left_out(),
                from_arrivals_interval_ms: None,
            })),
            arrivals: MaybeMeasured::left_out(),
        }
    }
}

/// How long after a write has completed a read must start to be fresh with probability `p`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TVisibility {
    /// The probability that a read is fresh.
    pub p: f64,
    /// The time after a write from which reads are fresh with probability `p`, estimated from what reads returned.
    pub from_reads_ms: MaybeMeasured<f64>,
    /// The time after a write from which reads are fresh with probability `p`, estimated from when writes and reads arrived at replicas.
    pub from_arrivals_ms: MaybeMeasured<f64>,
    /// The 95% confidence interval of `from_arrivals_ms`, by order statistics; `None` if it has no upper end.
    pub from_arrivals_interval_ms: Option<(f64, f64)>,
}

/// t*: how long after a write completes a read must start to be fresh, according to when both arrived at replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Arrivals {
    /// The number of pairs of a write and the first read of its key after it.
    pub pairs: u64,
    /// The number of write–read pairs in which the write never reached any replica that answered the read.
    pub never: u64,
    /// The number of pairs of a write and the first read after it that are left out. For these, it is unknown when the write or the
    /// read reached the replicas that answered. For example, a replica was killed before it could report the arrival.
    pub unmatched: u64,
    /// The share of writes whose next read would have been fresh even if it had started right after the write completed.
    pub at_zero: Rate,
    /// The distribution of t* in milliseconds: how long after a write its next read would have had to start to be fresh. Writes that never
    /// reached a replica that answered the read are left out.
    pub t_star_ms: DistributionSummary,
    /// The quantiles 0, 1/1000, …, 1 of t* in milliseconds: how long after a write a read must start to be fresh. The list ends early if
    /// some writes never arrived.
    pub quantiles_ms: Vec<f64>,
    /// Points (t in ms, probability that a read is fresh if it starts t after a write), at the edges of the freshness curve's bins.
    pub curve: Vec<(f64, f64)>,
}

/// A read that begins less than this many milliseconds after a write counts as beginning right after it.
pub const ZERO_AGE_MS: f64 = 0.1;

/// The probabilities at which t-visibility is reported, each with its word in the name of a figure.
pub const PROBABILITIES: [(f64, &str); 4] =
    [(0.5, "p50"), (0.9, "p90"), (0.99, "p99"), (0.999, "p999")];

#[derive(Default)]
pub(crate) struct FreshnessCurve {
    /// The times after a write, besides 0, for which the share of fresh reads is reported. The map's keys are their names.
    ages: BTreeMap<String, Span>,
    reads: SystematicSample<Read>,
    /// For each of `ages`: the reads that missed a write of that age, and that `fresh_after` leaves out because of a newer write.
    left_out: BTreeMap<Duration, u64>,
}

/// One sample of the freshness curve: how old the key's newest complete write was when a read began, and whether the read was fresh.
#[derive(Clone, Copy)]
struct Read {
    age_ns: u64,
    place: Place,
    is_fresh: bool,
}

impl Metric for FreshnessCurve {
    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let (Some((_, place)), Some(Verdict::Judged(judgement))) =
            (seen.answered_read(), seen.verdict)
        {
            self.reads.add(Read {
                age_ns: nanoseconds(judgement.age),
                place,
                is_fresh: judgement.staleness.is_none(),
            });
            if let Some(staleness) = judgement.staleness {
                let ages = self.ages.values();
                for age in ages.filter(|age| judgement.age < age.0 && age.0 <= staleness.t) {
                    *self.left_out.entry(age.0).or_default() += 1;
                }
            }
        }
    }

    fn missing(&self, _: &RunContext<'_>) -> Vec<MissingObservations> {
        let cause = "the figure leaves out the reads of keys that had a newer write, and some of them missed a write of this age";
        let remedy = "set the goal on `t-staleness max` or on `stale`";
        Vec::from_iter(self.left_out.iter().map(|(age, reads)| {
            let kind = ObservationKind::ReadSoonAfterNewerWrite(*age);
            MissingObservations::new(kind, *reads, cause, remedy)
        }))
    }
}

impl FreshnessCurve {
    pub(crate) fn new(ages: BTreeMap<String, Span>) -> Self {
        Self {
            ages,
            ..Self::default()
        }
    }

    /// Records the figures that follow from what reads returned, and returns the curve. Unless the run `has_arrivals`, which give a better
    /// estimate, this includes `fresh_at_…` and `visible_…`.
    pub(crate) fn record(&self, recorder: &mut Recorder<'_>, has_arrivals: bool) -> Freshness {
        let fresh_among = |ages_ns: RangeInclusive<u64>| {
            let mut fresh = Share::default();
            for read in self.reads.kept() {
                if ages_ns.contains(&read.age_ns) {
                    fresh.add(read.place, read.is_fresh);
                }
            }
            fresh
        };
        let at_once = fresh_among(0..=EDGES[0] - 1);
        let at_zero = recorder.share("fresh_by_reads_at_0ms", &at_once);
        if !has_arrivals {
            recorder.share("fresh_at_0ms", &at_once);
        }
        for (name, age) in &self.ages {
            let age_ns = nanoseconds(age.0);
            if !has_arrivals {
                let [from, until] = NEAR.map(|factor| (age_ns as f64 * factor) as u64);
                recorder.share(&format!("{FRESH_AT}{name}"), &fresh_among(from..=until));
            }
            recorder.share(
                &format!("{FRESH_AFTER}{name}"),
                &fresh_among(age_ns..=u64::MAX),
            );
        }

        let mut reads = self.reads.kept().to_vec();
        reads.sort_unstable_by_key(|read| (read.age_ns, read.is_fresh));
        let mut of_whole_run = Vec::new();
        for scope in recorder.scopes_of("visible_by_reads_p50_ms") {
            let own = reads.iter().filter(|read| scope.contains(read.place));
            let steps = isotonic(&Vec::from_iter(
                own.map(|read| (read.age_ns, read.is_fresh)),
            ));
            let judged = recorder
                .recorded(&scope.name_of("stale"))
                .map_or(0, Value::count);
            for (p, word) in PROBABILITIES {
                let ms = t_visibility(&steps, p).known().copied();
                recorder.number(
                    &scope.name_of(&format!("visible_by_reads_{word}_ms")),
                    ms,
                    judged,
                );
                if !has_arrivals {
                    recorder.number(&scope.name_of(&format!("visible_{word}_ms")), ms, judged);
                }
            }
            if scope.is_whole() {
                of_whole_run = steps;
            }
        }
        Freshness {
            curve: age_bins(&reads, &of_whole_run),
            at_zero,
            ..Freshness::with_t_visibility(|p| t_visibility(&of_whole_run, p))
        }
    }
}

/// The edges of the age bins in nanoseconds: the E6 series, six per decade, from 0.1 ms to 680 s.
pub(crate) const EDGES: [u64; 42] = {
    let mut edges = [0; 42];
    let mut index = 0;
    while index < edges.len() {
        edges[index] = E6[index % 6] * 10_u64.pow((index / 6) as u32);
        index += 1;
    }
    edges
};

/// Groups reads, which must be sorted by age, into bins. Each bin has its share of fresh reads, both as measured and as fitted by the
/// isotonic `steps`.
fn age_bins(reads: &[Read], steps: &[IsotonicStep]) -> Vec<AgeBin> {
    let groups: Vec<&[Read]> = reads
        .chunk_by(|read, next| bin(read.age_ns) == bin(next.age_ns))
        .collect();
    let tallies: Vec<BlockCounts> = groups.iter().map(|group| tally(group)).collect();
    let shares_of_fresh = shares(&tallies).parts;

    let mut bins = Vec::new();
    for (reads, fresh) in groups.into_iter().zip(shares_of_fresh) {
        let (from, until) = bin(reads[0].age_ns);
        let mean = |value: &dyn Fn(&Read) -> f64| {
            reads.iter().map(value).sum::<f64>() / reads.len() as f64
        };
        bins.push(AgeBin {
            from_ms: from as f64 / MS,
            until_ms: until as f64 / MS,
            mean_ms: mean(&|read| read.age_ns as f64 / MS),
            fresh,
            isotonic: mean(&|read| fitted(steps, read.age_ns)),
        });
    }
    bins
}

/// The lower and upper edge of the bin that contains this age, in nanoseconds.
fn bin(age_ns: u64) -> (u64, u64) {
    let after = EDGES.partition_point(|edge| *edge <= age_ns);
    let from = after.checked_sub(1).map_or(0, |before| EDGES[before]);
    (from, EDGES.get(after).copied().unwrap_or(u64::MAX))
}

/// Counts the fresh reads among these reads, by time block.
fn tally(reads: &[Read]) -> BlockCounts {
    let mut tally = BlockCounts::default();
    for read in reads {
        tally.add(read.place.block, read.is_fresh);
    }
    tally
}

/// The share of fresh reads at this age, according to the isotonic regression.
fn fitted(steps: &[IsotonicStep], age_ns: u64) -> f64 {
    let after = steps.partition_point(|step| step.from <= age_ns);
    steps[after - 1].share()
}

/// Returns how many milliseconds after a write at least the share `p` of reads is fresh. The result is missing if that share is never
/// reached, or if there are too few reads to be confident.
fn t_visibility(steps: &[IsotonicStep], p: f64) -> MaybeMeasured<f64> {
    let Some(first) = steps.iter().position(|step| step.share() >= p) else {
        return MaybeMeasured::Missing(format!("never {} fresh", level(p)));
    };
    let reads: u64 = steps[first..].iter().map(|step| step.of).sum();
    let needed = RULE_OF_THREE / (1.0 - p);
    if (reads as f64) < needed.round() {
        let reads = count(reads);
        let needed = count(needed.round() as u64);
        return MaybeMeasured::Missing(format!("not enough data: {reads} of {needed} reads"));
    }
    let from = if first == 0 { 0 } else { steps[first].from };
    MaybeMeasured::Known(from as f64 / MS)
}

/// The window for measuring freshness at a given time t after a write. A read counts if it began between these multiples of t after it.
const NEAR: [f64; 2] = [0.8, 1.25];
/// The E6 series of preferred numbers for the first decade of ages, in nanoseconds.
const E6: [u64; 6] = [100_000, 150_000, 220_000, 330_000, 470_000, 680_000];
/// If none of n observations shows an event, the 95% upper bound of its probability is about 3/n.
const RULE_OF_THREE: f64 = 3.0;

/// Declares that a figure is computed from whether each read was fresh, and from the age of its key's newest write.
pub(super) const AGES_OF_READS: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events::operations_for(OptionalMetric::Freshness),
    missing: JUDGED_READS.missing,
};
/// Declares that a figure is computed from the times at which writes and reads arrived at the replicas. If a run did not record those
/// times, the figure is estimated from `AGES_OF_READS`.
pub(super) const ARRIVAL_TIMES: &Basis = &Basis {
    evidence: Chance::ReadAfterWrite,
    events: Events {
        least: DetailLevel::None,
        exact: DetailLevel::All,
        metric: Some(OptionalMetric::Freshness),
        // The metric counts the arrivals that a gap may hide.
        is_from_nodes: false,
    },
    missing: &[
        ObservationKind::ReadFreshness,
        ObservationKind::Arrival,
        ObservationKind::OpenArrival,
    ],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bins_meet() {
        assert_eq!(bin(0), (0, 100_000));
        assert_eq!(bin(99_999), (0, 100_000));
        assert_eq!(bin(100_000), (100_000, 150_000));
        assert_eq!(bin(7_000_000), (6_800_000, 10_000_000));
    }

    #[test]
    fn t_visibility_is_where_the_fit_rises() {
        // Ten reads at 1 ms, half of them fresh; 40 at 2 ms, all fresh.
        let mut reads = vec![(1_000_000, false); 5];
        reads.extend(vec![(1_000_000, true); 5]);
        reads.extend(vec![(2_000_000, true); 40]);
        let steps = isotonic(&reads);
        assert_eq!(t_visibility(&steps, 0.5), MaybeMeasured::Known(0.0));
        assert_eq!(t_visibility(&steps, 0.9), MaybeMeasured::Known(2.0));
        let thin = "not enough data: 40 of 300 reads".to_owned();
        assert_eq!(t_visibility(&steps, 0.99), MaybeMeasured::Missing(thin));
    }
}
