//! Compares cells that were run separately, by combining the intervals of both sides.
//!
//! A side with several runs has an interval [`jackknife`](tidemark_stats::jackknife)d over them. A single run has its own interval, from
//! blocks of time, which only counts if the other side ran with the same seed: a seed also decides where keys are placed, and a
//! single run cannot tell how much that matters.
//!
//! For a = x − y with intervals [l, u] of x and [m, v] of y, the lower end is a − √((x − l)² + (v − y)²), and the upper end
//! likewise. A ratio is a difference of logarithms.
//!
//! Reference: G. Y. Zou, A. Donner, “Construction of confidence limits about effect measures: a general approach”, Statistics
//! in Medicine 27 (2008), for this method of variance estimates recovery (MOVER).

use super::over_seeds::{Group, groups};
use super::pool::Pool;
use super::relabel::Sides;
use super::{Sample, margin, shared};
use std::collections::{BTreeMap, BTreeSet};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::{Figure, Unit};
use tidemark_stats::equivalence::{Equivalence, is_within};
use tidemark_stats::jackknife::Replicates;

/// Compares two sets of cells as independent samples: their difference, whether it matters, and their ratio.
pub(super) fn compared(
    figure: &Figure<'_>,
    cells: &[&BTreeMap<u64, Sample>],
    firsts: &[&BTreeMap<u64, Sample>],
) -> (Estimate, Option<Equivalence>, Option<Estimate>) {
    let seeds = |cells: &[&BTreeMap<u64, Sample>]| {
        let seeds = cells.iter().flat_map(|cell| cell.keys().copied());
        seeds.collect::<BTreeSet<_>>()
    };
    let is_alike = seeds(cells) == seeds(firsts);
    let sides = [cells, firsts].map(|cells| {
        let [group] = groups([figure], [cells]);
        group
    });
    let runs = [cells, firsts].map(|cells| shared(cells, &[]) as u64);
    let pool = Pool::new(figure, sides.iter().flatten());
    let labels = Sides::new([sides[0].len(), sides[1].len()], false);
    let estimate = |scale: fn(f64) -> f64| {
        let found = [0, 1].map(|at| {
            let found = pool.replicates(&labels.seeds[at]);
            side(figure, &sides[at], found, is_alike, scale)
        });
        let [one, other] = found;
        let pair = one.as_ref().zip(other.as_ref());
        let ends = pair.and_then(|(one, other)| one.less(other)).unzip();
        let seeds = [&one, &other].map(|side| side.as_ref().map_or(0, |side| side.seeds));
        // The side with fewer seeds limits what can be said.
        let (seeds, runs) = (seeds[0], runs[0]).min((seeds[1], runs[1]));
        let estimate = Estimate {
            metric: figure.name.to_owned(),
            value: pair.map(|(one, other)| one.value - other.value),
            low: ends.0,
            high: ends.1,
            seeds,
            runs,
            count: one.as_ref().map_or(0, |side| side.count),
        };
        super::relabel::guarded(estimate, &labels, &pool, scale)
    };
    let difference = estimate(|value| value);
    let ratio = estimate(f64::ln);
    let ratio = Some(ratio).filter(|ratio| ratio.value.is_some_and(f64::is_finite));
    let ratio = ratio.map(Estimate::exp);
    let margin = || margin(pool.value(&labels.seeds[0]), pool.value(&labels.seeds[1]));
    let is_share = figure.unit == Unit::Share;
    let equivalence = is_share
        .then(|| equivalence(&difference, margin()))
        .flatten();
    (difference, equivalence, ratio)
}

/// Requires the 95% interval to lie within the margin, which is stricter than the 90% interval used for seed pairs.
fn equivalence(difference: &Estimate, margin: f64) -> Option<Equivalence> {
    let (low, high) = difference.low.zip(difference.high)?;
    Some(Equivalence {
        margin,
        difference: difference.value?,
        low,
        high,
        is_equivalent: is_within((low, high), margin),
        is_different: low > 0.0 || high < 0.0,
    })
}

struct Side {
    value: f64,
    ends: Option<(f64, f64)>,
    seeds: u64,
    count: u64,
}

impl Side {
    /// The 95% interval of the difference between this side and another.
    fn less(&self, other: &Self) -> Option<(f64, f64)> {
        let ((low, high), (least, most)) = self.ends.zip(other.ends)?;
        let difference = self.value - other.value;
        let below = (self.value - low).hypot(most - other.value);
        let above = (high - self.value).hypot(other.value - least);
        Some((difference - below, difference + above))
    }
}

/// `None` if no run has the figure. `is_alike` says that both sides have the same seeds, so that a single run's interval counts.
fn side(
    figure: &Figure<'_>,
    group: &Group<'_>,
    found: Option<Replicates>,
    is_alike: bool,
    scale: fn(f64) -> f64,
) -> Option<Side> {
    let found = found?;
    let found = found.with(&found, |value, _| scale(value));
    let own = match &group[..] {
        [runs] if runs.len() == 1 && is_alike => runs[0].interval(figure),
        _ => None,
    };
    let own = own.map(|(low, high)| (scale(low), scale(high)));
    Some(Side {
        value: found.all,
        ends: found.interval().or(own),
        seeds: group.len() as u64,
        count: group.iter().flatten().map(|run| run.value(figure).1).sum(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_xoshiro::Xoshiro256PlusPlus;
    use rand_xoshiro::rand_core::{Rng, SeedableRng};

    fn runs(values: &[(u64, f64)]) -> BTreeMap<u64, Sample> {
        let run = |(seed, stale): &(u64, f64)| (*seed, Sample::made(&[("stale", *stale)], &[]));
        values.iter().map(run).collect()
    }

    fn check(estimate: &Estimate, expected: [f64; 3]) {
        let found = [estimate.value, estimate.low, estimate.high].map(|end| end.expect("known"));
        for (found, expected) in found.into_iter().zip(expected) {
            assert!((found - expected).abs() < 1e-4, "{estimate:?}");
        }
    }

    #[test]
    fn the_interval_is_made_of_those_of_both_sides() {
        let stale = Figure::named("stale").expect("it is a figure");
        let one = runs(&[(1, 0.06), (2, 0.10), (3, 0.14)]);
        let other = runs(&[(7, 0.02), (8, 0.04), (9, 0.06)]);
        // By hand: 0.06 ± 4.3027 · √(0.04² + 0.02²) / √3.
        let (difference, equivalence, ratio) = compared(&stale, &[&one], &[&other]);
        check(&difference, [0.06, -0.05109, 0.17109]);
        assert_eq!(difference.seeds, 3);
        assert!(equivalence.is_some_and(|found| !found.is_equivalent && !found.is_different));
        assert!((ratio.unwrap().value.unwrap() - 2.5).abs() < 1e-9);
    }

    #[test]
    fn single_runs_bring_their_own_intervals() {
        let stale = Figure::named("stale").expect("it is a figure");
        let run = |value, interval| {
            let sample = Sample::made(&[("stale", value)], &[]);
            BTreeMap::from([(1, sample.within(&[("stale", interval)]))])
        };
        let (one, other) = (run(0.10, (0.07, 0.14)), run(0.02, (0.0, 0.05)));
        // By hand: 0.08 − √(0.03² + 0.03²) and 0.08 + √(0.04² + 0.02²).
        let (difference, _, ratio) = compared(&stale, &[&one], &[&other]);
        check(&difference, [0.08, 0.03757, 0.12472]);
        // The other share may be 0, so the ratio has no upper end.
        let ratio = ratio.unwrap();
        assert_eq!((ratio.high, difference.seeds), (Some(f64::INFINITY), 1));
        // ln 5 − √(ln(0.1 / 0.07)² + ln(0.05 / 0.02)²) = 0.6268.
        assert!((ratio.low.unwrap().ln() - 0.6268).abs() < 1e-3, "{ratio:?}");
        // Another seed would place keys differently.
        let later = BTreeMap::from([(2, other[&1].clone())]);
        let (difference, ..) = compared(&stale, &[&one], &[&later]);
        assert_eq!((difference.low, difference.high), (None, None));
        // Runs without intervals give the difference none.
        let (difference, ..) = compared(&stale, &[&runs(&[(1, 0.1)])], &[&runs(&[(1, 0.2)])]);
        assert_eq!((difference.low, difference.high), (None, None));
    }

    /// One run in 20 has stale reads that are seconds old, so that many sides of 40 runs have none of them.
    #[test]
    fn rare_events_on_one_side_are_chance() {
        let figure = Figure::named("t_staleness_p99_ms").expect("it is a figure");
        let mut chance = Xoshiro256PlusPlus::seed_from_u64(3);
        let mut side = |first: u64| {
            let runs = (first..first + 40).map(|seed| {
                let is_rare = chance.next_u64() % 20 == 0;
                let times = if is_rare { [4_000; 20] } else { [2; 20] };
                (seed, Sample::made(&[], &[("t_staleness", &times)]))
            });
            runs.collect::<BTreeMap<_, _>>()
        };
        let differs = |_: &u32| {
            let (difference, ..) = compared(&figure, &[&side(1)], &[&side(41)]);
            let ends = difference.low.zip(difference.high);
            ends.is_some_and(|(low, high)| low > 0.0 || high < 0.0)
        };
        let found = (0..PAIRS).filter(differs).count();
        // 5%, and three standard errors.
        assert!(found <= 21, "{found} of {PAIRS}");
    }

    const PAIRS: u32 = 200;
}
