//! The latencies in one column of a file, and how they were understood.

use super::TableError;
use super::counts::{CountColumn, CountKind, samples_of_cdf};
use super::format::RawColumn;
use super::unit::{Unit, is_statistic, words};
use serde_json::{Map, Value, json};
use std::time::Duration;
use tidemark_core::span::Span;
use tidemark_network::Distribution;
use tidemark_stats::words::{counted, milliseconds};

/// The latencies of a column.
pub struct LatencyColumn {
    /// Empty if the file has no names.
    name: String,
    values: LatencyValues,
    /// The unit of the file's numbers; `None` if each has its own.
    unit: Option<Unit>,
    is_assumed: bool,
    /// The column that says how often each latency occurred, and its sum if it has whole numbers.
    counts: Option<(String, Option<u64>)>,
    /// Why the cells or their counts may have been misread.
    doubts: Vec<String>,
}

enum LatencyValues {
    /// In milliseconds, in the order of the file, or sorted if it has counts.
    Samples(Vec<f64>),
    /// Percentiles, and how many values they are of.
    Percentiles(Distribution, Option<u64>),
}

impl LatencyColumn {
    /// `given` is the unit that the user has named.
    pub(super) fn of(
        name: &str,
        found: RawColumn,
        given: Option<Unit>,
    ) -> Result<Self, TableError> {
        let refuse = |reason: String| TableError::new(1, reason);
        let own = match found
            .unit
            .map_or_else(|| Unit::of(name), |unit| Ok(Some(unit)))
        {
            Err(reason) if given.is_none() => {
                return Err(refuse(format!("{reason}; {}", name_it("us"))));
            }
            own => own.unwrap_or_default(),
        };
        let shown = if name.is_empty() { "the latency" } else { name };
        if let Some((own, given)) = own.zip(given).filter(|(own, given)| own != given) {
            return Err(refuse(format!("{shown} is in {own}, not in {given}")));
        }
        let unit = own.or(given);
        let (mut times, is_assumed) = found.cells.times(shown, unit)?;
        if times.is_empty() {
            return Err(refuse(format!("{shown} is missing: no row has one")));
        }
        if is_assumed && found.needs_unit {
            return Err(refuse(format!("{shown} has no unit; {}", name_it("s"))));
        }
        let (mut counts, mut doubts) = (None, found.doubts);
        if let Some(column) = found.counts {
            let name = &column.name;
            match column.apply(&times)? {
                CountColumn::Used(samples, total, kind) => {
                    doubts.extend((kind == CountKind::Unclear).then(|| format!(
                        "the column {name} is read as plain counts, but looks cumulative; if it is, name it \"cumulative count\" or cdf"
                    )));
                    let steps = if kind == CountKind::Cumulative { "the steps of " } else { "" };
                    (times, counts) = (samples, Some((format!("{steps}{name}"), total)));
                }
                CountColumn::Doubtful => doubts.push(format!(
                    "the column {name} is ignored, so each row is one latency; a column of frequencies must be named count, and must not \
                     number the rows; a rising one may be named \"cumulative count\" or cdf"
                )),
                CountColumn::Unrelated => {}
            }
        }
        let mut percents = found.percents;
        if found.is_whole_cdf
            && let Some(samples) = percents.as_ref().and_then(|it| samples_of_cdf(&times, it))
        {
            (times, percents) = (samples, None);
            counts = Some(("their cumulative shares".to_owned(), None));
        }
        let values = match percents {
            None => LatencyValues::Samples(times),
            Some(percents) => {
                let law = percentiles(percents.into_iter().zip(times), found.count);
                LatencyValues::Percentiles(
                    law.map_err(|reason| refuse(format!("{shown}: {reason}")))?,
                    found.count,
                )
            }
        };
        Ok(Self {
            name: name.to_owned(),
            values,
            unit: unit.or(is_assumed.then_some(Unit::MILLISECONDS)),
            is_assumed,
            counts,
            doubts,
        })
    }

    /// The measurements in milliseconds, or else the distribution of the file's percentiles.
    pub fn samples(&self) -> Result<&[f64], &Distribution> {
        match &self.values {
            LatencyValues::Samples(samples) => Ok(samples),
            LatencyValues::Percentiles(distribution, _) => Err(distribution),
        }
    }

    /// Says what was read: how many values, their p50 and p99, and the unit.
    #[must_use]
    pub fn describe(&self) -> String {
        let what = match &self.values {
            LatencyValues::Samples(samples) => match &self.counts {
                None => counted(samples.len() as u64, "values"),
                Some((_, total)) => {
                    total.map_or_else(|| "values".to_owned(), |total| counted(total, "values"))
                }
            },
            LatencyValues::Percentiles(_, None) => "percentiles".to_owned(),
            LatencyValues::Percentiles(_, Some(count)) => {
                format!("percentiles of {}", counted(*count, "values"))
            }
        };
        let of = if self.name.is_empty() { "" } else { " of " };
        let [p50, p99] = [50, 99].map(|percent| milliseconds(self.percentile(percent)));
        let unit = match self.unit {
            None => "units as in each row".to_owned(),
            Some(unit) if self.is_assumed => format!("taken to be in {unit}"),
            Some(unit) => format!("read in {unit}"),
        };
        let counts = self.counts.as_ref();
        let weighted = counts.map_or_else(String::new, |(name, _)| format!(" weighted by {name}"));
        format!(
            "{what}{of}{}{weighted}, p50 {p50}, p99 {p99} ({unit})",
            self.name
        )
    }

    /// Why the column may not mean what it was taken to mean.
    #[must_use]
    pub fn doubts(&self) -> Vec<String> {
        let p50 = self.percentile(50);
        let other = match p50 {
            0.0 => None,
            ..SHORTEST_LIKELY_MS => Some(("seconds", "s")),
            LONGEST_LIKELY_MS.. => Some(("microseconds or nanoseconds", "us")),
            _ => None,
        };
        let is_summary =
            self.samples().is_ok() && words(&self.name).iter().any(|word| is_statistic(word));
        let summary = is_summary.then(|| {
            format!(
                "each row of {} is taken as one latency, but seems to sum up many",
                self.name
            )
        });
        let p50 = milliseconds(p50);
        let unit = self.is_assumed.then(|| match other {
            Some((other, unit)) => format!(
                "a median of {p50} is unusual: the numbers are probably in {other}; {}",
                name_it(unit)
            ),
            None => {
                let name = if self.name.is_empty() {
                    "the latency"
                } else {
                    &self.name
                };
                format!(
                    "{name} has no unit, and is taken to be in milliseconds; {}",
                    name_it("ms")
                )
            }
        });
        unit.into_iter()
            .chain(summary)
            .chain(self.doubts.clone())
            .collect()
    }

    fn percentile(&self, percent: usize) -> f64 {
        match self.samples() {
            Ok(samples) => {
                let rank = (samples.len() * percent).div_ceil(100);
                *samples
                    .to_vec()
                    .select_nth_unstable_by(rank - 1, f64::total_cmp)
                    .1
            }
            Err(distribution) => distribution.quantile(percent as f64 / 100.0).as_secs_f64() * 1e3,
        }
    }
}

pub(super) fn span(ms: f64) -> Span {
    Span(Duration::from_nanos((ms * 1e6).round() as u64))
}

/// The distribution with these percents and times. The least and the greatest value count only if `count` says which percentiles they
/// are.
fn percentiles(
    points: impl Iterator<Item = (f64, f64)>,
    count: Option<u64>,
) -> Result<Distribution, String> {
    let mut points: Vec<_> = points.collect();
    points.sort_by(|one, other| one.0.total_cmp(&other.0).then(one.1.total_cmp(&other.1)));
    if let Some(pair) = points.windows(2).find(|pair| pair[1].1 < pair[0].1) {
        let [low, high] =
            [pair[0], pair[1]].map(|(percent, ms)| format!("p{percent} is {}", milliseconds(ms)));
        return Err(format!(
            "{high}, but {low}; a higher percentile cannot be shorter"
        ));
    }
    if let Some((highest, _)) = points.last().filter(|(percent, _)| *percent < 50.0) {
        return Err(format!(
            "the highest percentile is p{highest}; give p50 or a higher one"
        ));
    }
    let half = count
        .filter(|count| *count > 1)
        .map_or(0.0, |count| 50.0 / count as f64);
    let (mut written, mut last) = (Map::new(), (0.0, Duration::ZERO));
    for (percent, ms) in points {
        let percent = percent.clamp(half, 100.0 - half);
        if last.0 < percent && percent < 100.0 {
            // Each percentile of a distribution is longer than the one before.
            last = (percent, span(ms).0.max(last.1 + Duration::from_nanos(1)));
            written.insert(format!("p{percent}"), json!(Span(last.1)));
        }
    }
    serde_json::from_value(json!({ "percentiles": Value::Object(written) }))
        .map_err(|error| error.to_string())
}

fn name_it(unit: &str) -> String {
    format!("name the unit, like file:trips.csv:{unit}, or unit = {unit:?} in a plan")
}

/// No network answers within 10 µs, and few take more than half a second.
const SHORTEST_LIKELY_MS: f64 = 0.01;
const LONGEST_LIKELY_MS: f64 = 500.0;
