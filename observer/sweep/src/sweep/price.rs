//! The price of freshness: the extra messages and bytes per operation for each percentage point of stale reads that a case saves,
//! compared with the first case of its axis.
//!
//! The price is Δ(messages per operation) / −Δ(stale reads in points), over the seeds and cells that both cases have. It is
//! negative if the fresher case is also the cheaper one, and undefined if chance explains the difference in stale reads. Its
//! interval is [`jackknife`](tidemark_stats::jackknife)d over seeds.
//!
//! Only a setting has a price. Back-ends have none; which other axes are settings, only the plan can tell.

use super::over_seeds::{groups, replicates, told};
use super::{Samples, SweepFacts};
use serde::{Deserialize, Serialize};
use tidemark_metrics::estimate::Estimate;
use tidemark_metrics::figure::Figure;

/// What a case pays for being fresher than the first case of its axis.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Price {
    /// The axis.
    pub axis: String,
    /// The case.
    pub case: String,
    /// The first case of the axis.
    pub against: String,
    /// Extra messages per operation for each percentage point of stale reads saved.
    pub messages: Estimate,
    /// Extra bytes per operation for each percentage point of stale reads saved.
    pub bytes: Estimate,
}

pub(super) fn prices(facts: &SweepFacts, samples: &Samples) -> Vec<Price> {
    let mut prices = Vec::new();
    let own = facts
        .axes
        .len()
        .saturating_sub(usize::from(facts.by_backend));
    for (place, axis) in facts.axes.iter().enumerate().take(own) {
        for (case, name) in axis.cases.iter().enumerate().skip(1) {
            let of_case = |(number, cell): (usize, &super::Cell)| {
                let mut cases = cell.cases.clone();
                let is_it = std::mem::replace(&mut cases[place], 0) == case;
                let first = facts.cells.iter().position(|cell| cell.cases == cases);
                first.filter(|_| is_it).map(|first| (number, first))
            };
            let pairs = facts.cells.iter().enumerate().filter_map(of_case);
            let (cells, firsts): (Vec<_>, Vec<_>) = pairs
                .map(|(cell, first)| (&samples[cell], &samples[first]))
                .unzip();
            let price = |figure: &str| {
                let figure = &Figure::named(figure)?;
                let stale = &Figure::named("stale")?;
                // Cost and gain must come from the same runs, so only seeds with both figures count.
                let [group, first] = groups([figure, stale], [&cells, &firsts]);
                let difference = |metric: &Figure<'_>| {
                    let (case, first) = (replicates(metric, &group)?, replicates(metric, &first)?);
                    Some(case.with(&first, |case, first| case - first))
                };
                let (gained, paid) = (difference(stale)?, difference(figure)?);
                let price = paid.with(&gained, |paid, gained| paid / (-100.0 * gained));
                let (low, high) = gained.interval().unwrap_or((gained.all, gained.all));
                (low > 0.0 || high < 0.0).then(|| told(figure, Some(&price), &group))
            };
            let both = price("messages_per_operation").zip(price("bytes_per_operation"));
            prices.extend(both.map(|(messages, bytes)| Price {
                axis: axis.name.clone(),
                case: name.clone(),
                against: axis.cases[0].clone(),
                messages,
                bytes,
            }));
        }
    }
    prices
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::{Sample, made};
    use std::collections::BTreeMap;

    fn sweep(cells: [[[f64; 3]; 2]; 2]) -> Vec<Price> {
        let mut facts = made::facts();
        facts.axes.truncate(1);
        facts.cells.truncate(2);
        for (place, cell) in facts.cells.iter_mut().enumerate() {
            cell.cases = vec![place];
        }
        let samples = cells.map(|seeds| {
            let runs = (1..).zip(seeds).map(|(seed, [stale, messages, bytes])| {
                let values = [
                    ("stale", stale),
                    ("messages_per_operation", messages),
                    ("bytes_per_operation", bytes),
                ];
                (seed, Sample::made(&values, &[]))
            });
            runs.collect::<BTreeMap<u64, Sample>>()
        });
        prices(&facts, &samples.to_vec())
    }

    #[test]
    fn it_is_what_more_an_operation_sends_for_each_point_of_stale_reads_fewer() {
        // By hand: stale reads fall by 4 points, from 6% to 2%; 4 more messages make 1 per point, and 800 more bytes make 200.
        let found = sweep([
            [[0.05, 4.0, 400.0], [0.07, 4.0, 400.0]],
            [[0.01, 8.0, 1_200.0], [0.03, 8.0, 1_200.0]],
        ]);
        assert_eq!(found.len(), 1);
        let value = |estimate: &Estimate| estimate.value.expect("there is a price");
        assert!((value(&found[0].messages) - 1.0).abs() < 1e-9, "{found:?}");
        assert!((value(&found[0].bytes) - 200.0).abs() < 1e-6, "{found:?}");
        // Leaving out either seed gives the same value, so the interval is a point.
        assert!((found[0].messages.high.unwrap() - 1.0).abs() < 1e-9);
    }

    #[test]
    fn there_is_none_where_both_are_equally_stale() {
        let same = [[0.05, 4.0, 400.0], [0.07, 4.0, 400.0]];
        assert_eq!(sweep([same, same]), Vec::new());
        let by_chance = [[0.06, 8.0, 400.0], [0.05, 8.0, 400.0]];
        assert_eq!(sweep([same, by_chance]), Vec::new());
    }
}
