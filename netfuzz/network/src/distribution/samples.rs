//! How the latencies of the distribution `samples` are written: as a list of durations, or, if they are many, *packed* into one text.
//!
//! A plan is copied, checked and written many times, and a list of a million texts would make each of those steps take seconds. The packed
//! text has the shortest latency and then the step to each next one, in nanoseconds: `steps-ns:2000+0+500` is 2us, 2us and 2.5us.

use schemars::JsonSchema;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize as _, Deserializer, Serializer};
use std::fmt;
use std::time::Duration;
use tidemark_core::span::Span;
use tidemark_core::time::nanoseconds;

/// Measured latencies, each equally likely: a list, or a column of a CSV file.
// Loading a plan replaces the file with its latencies.
#[derive(JsonSchema)]
#[serde(untagged, deny_unknown_fields)]
#[expect(dead_code, reason = "it is there for its schema")]
pub(super) enum Samples {
    /// The latencies.
    List(Vec<Span>),
    /// A file of latencies: a table, or the output of a tool such as ping.
    File {
        /// The path of the file, relative to the plan.
        file: String,
        /// The name of the column; needed if several could hold latencies.
        column: Option<String>,
        /// The unit of its numbers, like `us`; by default what the file says, or else `ms`.
        unit: Option<String>,
    },
    /// A long list, as Tidemark writes it.
    #[schemars(extend("x-fuzz" = false))]
    Packed(String),
}

pub(super) fn serialize<S: Serializer>(samples: &[Span], serializer: S) -> Result<S::Ok, S::Error> {
    if samples.len() <= MAX_LISTED || !samples.is_sorted() {
        return serializer.collect_seq(samples);
    }
    let mut packed = PACKED.to_owned();
    let mut previous_ns = 0;
    for sample in samples {
        let sample_ns = nanoseconds(sample.0);
        packed += itoa::Buffer::new().format(sample_ns - previous_ns);
        packed.push('+');
        previous_ns = sample_ns;
    }
    serializer.serialize_str(packed.trim_end_matches('+'))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Span>, D::Error> {
    deserializer.deserialize_any(SamplesVisitor)
}

struct SamplesVisitor;

impl<'de> Visitor<'de> for SamplesVisitor {
    type Value = Vec<Span>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of durations")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Vec<Span>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(list))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Vec<Span>, E> {
        unpack(text).ok_or_else(|| {
            E::custom(format_args!(
                "\"{text:.60}\" is not a list of durations; name a file like this: {{ file = \"rtt.csv\" }}"
            ))
        })
    }
}

/// The latencies in a packed text; `None` for any other text.
fn unpack(text: &str) -> Option<Vec<Span>> {
    let mut sample_ns = 0_u64;
    let steps = text.strip_prefix(PACKED)?.split(['+']);
    let samples = steps.map(|step| {
        sample_ns = sample_ns.checked_add(step.parse().ok()?)?;
        Some(Span(Duration::from_nanos(sample_ns)))
    });
    samples.collect()
}

/// The beginning of a packed text. Only digits and `+` follow.
pub const PACKED: &str = "steps-ns:";
/// More latencies than this are packed.
pub const MAX_LISTED: usize = 100;

#[cfg(test)]
mod tests {
    use crate::Distribution;
    use serde_json::{from_value, json};

    /// If this fails, a stored plan runs with other latencies than it had, or a wrong text is taken for latencies.
    #[test]
    fn many_latencies_are_packed_and_stay_the_same() {
        let mut listed = vec!["2us"; 100];
        listed.insert(0, "1h");
        let distribution: Distribution = from_value(json!({ "samples": listed })).unwrap();
        let packed = format!("steps-ns:2000{}+3599999998000", "+0".repeat(99));
        assert_eq!(json!(distribution), json!({ "samples": packed }));
        assert_eq!(from_value(json!(distribution)).ok(), Some(distribution));

        for wrong in [
            "rtt.csv",
            "steps-ns:",
            "steps-ns:1++2",
            "steps-ns:18446744073709551615+1",
        ] {
            let error = from_value::<Distribution>(json!({ "samples": wrong })).unwrap_err();
            assert!(error.to_string().contains("is not a list"), "{error}");
        }
    }
}
