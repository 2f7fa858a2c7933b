//! Writes and reads the distributions of a run in HdrHistogram's log format, so that several runs can be merged.
//!
//! In memory, a write that never became visible has the time `NEVER`. Other tools would take that for a real time, so the log
//! counts such writes in a comment instead. Logs that hold `NEVER` itself are read in the same way.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::interval_log::{
    IntervalLogIterator, IntervalLogWriterBuilder, LogEntry, Tag,
};
use hdrhistogram::serialization::{Deserializer, V2DeflateSerializer};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_stats::predict::Prediction;
use tidemark_stats::spread::{Distribution, MS, NEVER, bucket_end};

/// A text that is not a valid histogram log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} of {FILE} is not a histogram")]
pub struct HlogError {
    line: usize,
}

/// Formats named distributions, all of which cover the same span of time.
pub(crate) fn write(
    from: Duration,
    length: Duration,
    distributions: &[(String, Distribution)],
) -> String {
    let mut text = Vec::new();
    let mut serializer = V2DeflateSerializer::new();
    let mut builder = IntervalLogWriterBuilder::new();
    builder
        .add_comment("times in nanoseconds, other values as they are; start and length of the interval in seconds")
        .with_max_value_divisor(1e6);

    // Other tools would take `NEVER` for a real time, so writes that never became visible are counted in a comment instead.
    let t_star = distributions.iter().find(|(name, _)| name == T_STAR);
    let mut finite = Distribution::default();
    if let Some((_, times)) = t_star {
        let buckets = times.buckets().into_iter();
        finite = buckets.filter(|(end, _)| *end < NEVER).collect();
        let never = times.count() - finite.count();
        builder.add_comment(&format!("{NEVER_VISIBLE}{never}"));
    }
    let mut log = builder
        .begin_log_with(&mut text, &mut serializer)
        .expect(IN_MEMORY);
    for (name, distribution) in distributions {
        let tag = Tag::new(name).expect("names of metrics have no blanks");
        let times = if name == T_STAR {
            &finite
        } else {
            distribution
        };
        log.write_histogram(&times.histogram(), from, length, Some(tag))
            .expect(IN_MEMORY);
    }
    String::from_utf8(text).expect("it is base64 and figures")
}

/// The tag of a distribution for the clients of the site or the group with this index in `Figures::clients`.
#[must_use]
pub fn clients_tag(tag: &str, clients: usize) -> String {
    format!("{tag}.clients{}", clients + 1)
}

/// The name (tag) under which the histogram log stores one phase of the distribution `tag`. It uses the phase's number, because the names
/// of phases have spaces, which a tag cannot hold.
#[must_use]
pub fn phase_tag(tag: &str, phase: usize) -> String {
    format!("{tag}.phase{}", phase + 1)
}

/// The tag of a distribution in the window with this index. A window is a span of time that the plan has named.
#[must_use]
pub fn window_tag(tag: &str, window: usize) -> String {
    format!("{tag}.window{}", window + 1)
}

/// Formats the predicted distributions of t-visibility and of read and write latency as a histogram log, like the one that a run writes.
#[must_use]
pub fn predicted(prediction: &Prediction) -> String {
    let distributions = [
        (T_STAR, &prediction.visible),
        ("latency_get_ok", &*prediction.reads),
        ("latency_put_ok", &*prediction.writes),
    ];
    let distributions = distributions.map(|(name, times)| {
        let mut distribution = Distribution::default();
        times.each(|ms| distribution.add((ms * MS) as u64));
        (name.to_owned(), distribution)
    });
    write(Duration::ZERO, Duration::ZERO, &distributions)
}

/// Parses a histogram log into the [buckets](Distribution::buckets) of its histograms, by tag. The histogram `t_star` has the times that
/// writes took to become visible. A comment in the log counts the writes that never did, and they are added to that histogram with the
/// time `NEVER`.
pub fn read(text: &str) -> Result<BTreeMap<String, Vec<(u64, u64)>>, HlogError> {
    let mut histograms = BTreeMap::new();
    for (line, entry) in (1..).zip(IntervalLogIterator::new(text.as_bytes())) {
        let Ok(LogEntry::Interval(entry)) = entry else {
            entry.map_err(|_| HlogError { line })?;
            continue;
        };
        let bytes = STANDARD
            .decode(entry.encoded_histogram())
            .map_err(|_| HlogError { line })?;
        let histogram: Histogram<u64> = Deserializer::new()
            .deserialize(&mut bytes.as_slice())
            .map_err(|_| HlogError { line })?;
        let name = entry
            .tag()
            .map_or_else(String::new, |tag| tag.as_str().to_owned());
        histograms.insert(name, filled_buckets(&histogram));
    }
    for (line, text) in (1..).zip(text.lines()) {
        let comment = text.strip_prefix('#');
        let Some(never) = comment.and_then(|text| text.strip_prefix(NEVER_VISIBLE)) else {
            continue;
        };
        let never: u64 = never.parse().map_err(|_| HlogError { line })?;
        let times = histograms.get_mut(T_STAR).ok_or(HlogError { line })?;
        times.push((NEVER, never));
        *times = Distribution::from_iter(times.drain(..)).buckets();
    }
    Ok(histograms)
}

/// The upper end and the count of each bucket that is not empty. The library's iterator is slower, and also visits the thousands of buckets
/// between 0 and the smallest other value.
fn filled_buckets(histogram: &Histogram<u64>) -> Vec<(u64, u64)> {
    let mut buckets = Vec::new();
    let (least_positive, greatest) = (histogram.min_nz(), histogram.max());
    let mut end = 0;
    loop {
        let count = histogram.count_at(end);
        if count > 0 {
            buckets.push((end, count));
        }
        if end >= greatest {
            return buckets;
        }
        end = bucket_end(least_positive.max(end + 1));
    }
}

/// The name of the log in a run's folder.
pub const FILE: &str = "histograms.hlog";
/// The name of the distribution of t*: how long after a write has completed a read must start in order to see it.
pub const T_STAR: &str = "t_star";
/// The start of the log's comment that counts the writes which never became visible. The histogram of times until visibility (`t_star`)
/// leaves those writes out.
const NEVER_VISIBLE: &str = "t_star_never=";
const IN_MEMORY: &str = "writing to memory cannot fail";

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    proptest! {
        /// If this fails, sweeps read other distributions than the library has written.
        #[test]
        fn what_was_written_is_read_to_the_last_count(
            counts in vec((0..50_u32, 0..4_096_u64, prop_oneof![1..3_u64, 1..1_u64 << 40]), 0..60),
        ) {
            let times = counts.into_iter().map(|(shift, digits, count)| (digits << shift, count));
            let times = Distribution::from_iter(times);
            let second = Duration::from_secs(1);
            let text = write(second, 19 * second, &[("a".to_owned(), times.clone())]);
            prop_assert_eq!(&read(&text).unwrap()["a"], &times.buckets());
        }
    }

    /// If this fails, other tools report a t-visibility of hours, or sweeps count writes that never arrived as visible.
    #[test]
    fn writes_that_never_became_visible_are_counted_outside_the_histogram() {
        let mut times = Distribution::default();
        times.add_many(1_000, 7);
        times.add_many(NEVER, 3);
        let log = |name: &str| {
            let distributions = [(name.to_owned(), times.clone())];
            write(Duration::ZERO, Duration::ZERO, &distributions)
        };
        let text = log(T_STAR);
        assert!(text.contains("\n#t_star_never=3\n"), "{text}");
        let seen_by_others = &read(&text.replace(NEVER_VISIBLE, "")).unwrap()[T_STAR];
        assert_eq!(seen_by_others, &[(1_000, 7)]);
        let with_sentinel = log("other").replace("Tag=other", "Tag=t_star");
        for text in [&text, &with_sentinel] {
            let found = &read(text).unwrap()[T_STAR];
            assert_eq!(found, &times.buckets(), "{text}");
        }
        assert!(read(&text.replace("never=3", "never=some")).is_err());
    }

    #[test]
    fn what_is_no_log_is_refused() {
        assert!(read("Tag=a,1.0,2.0,3.0,nonsense\n").is_err());
        assert!(read("nonsense\n").is_err());
    }
}
