//! Sentences about the limits of a run's history: missing events, corrected clocks, and reads that could not be judged.

use tidemark_core::event::EventGap;
use tidemark_history::ClockFigures;
use tidemark_metrics::measured::{Figures, UnjudgedReads};
use tidemark_metrics::metric::multi_key::UNJUDGED;
use tidemark_stats::words::{count, counted, milliseconds, seconds};

/// Says how many reads could not be judged, and names the first.
pub(crate) fn unjudged_reads(reads: &UnjudgedReads) -> String {
    let verb = if reads.count == 1 { "was" } else { "were" };
    format!(
        "{} {verb} not judged, because the history does not show what a write replaced; `tidemark why` explains {}.",
        counted(reads.count, "reads"),
        reads.first
    )
}

/// Says how many multi-key reads could not be judged, and how many multi-key operations lack parts.
pub(crate) fn unjudged_multi_key_operations(figures: &Figures) -> Vec<String> {
    let mut sentences = Vec::new();
    if let Some(reads) = figures.rate(UNJUDGED).filter(|reads| reads.count > 0) {
        sentences.push(format!(
            "{} of {} could not be fully judged, because some writes are unknown or no longer in memory.",
            count(reads.count),
            counted(reads.of, "multi-key reads")
        ));
    }
    if let Some(multi_key) = figures
        .multi_key
        .as_ref()
        .filter(|multi_key| multi_key.incomplete > 0)
    {
        sentences.push(format!(
            "The history lacks some keys of {}. Only the figures about single keys count the rest.",
            counted(multi_key.incomplete, "multi-key operations")
        ));
    }
    sentences
}

/// Says when the observer was down, and which events are missing.
pub(crate) fn gaps(figures: &Figures) -> impl Iterator<Item = String> {
    let missing: u64 = figures.gaps.iter().map(|gap| gap.missing).sum();
    let consequence = match missing {
        0 => "every event from that time was sent again".to_owned(),
        missing => format!("events missing: {}", count(missing)),
    };

    // A gap at a node with no events known to be missing means that the node was killed. The figures and the goals allow for that.
    let gaps = figures.gaps.iter();
    let gaps = gaps.filter(|gap| gap.missing > 0 || gap.source == EventGap::OBSERVER);
    gaps.map(move |gap| {
        let span = format!("from {} to {}", seconds(gap.from_s), seconds(gap.until_s));
        match (gap.source.as_str(), gap.times) {
            (EventGap::OBSERVER, 1) => format!("The observer was down {span}; {consequence}."),
            (EventGap::OBSERVER, times) => {
                format!(
                    "The observer was down {} times, {span}; {consequence}.",
                    count(times)
                )
            }
            (source, _) => {
                format!("Missing {span}: {} events of {source}.", count(gap.missing))
            }
        }
    })
}

/// Returns a caveat that timestamps were corrected, because the given `clocks` differ from the observer's. `None` if the list is empty.
pub(crate) fn clocks(clocks: &[ClockFigures]) -> Option<String> {
    if let [only] = clocks {
        return Some(clock(only));
    }
    let bound = clocks.iter().map(|clock| clock.bound_ms).reduce(f64::max)?;
    Some(format!(
        "{} clocks differ from the observer's. Their timestamps were corrected, with an error of at most {}.",
        clocks.len(),
        milliseconds(bound)
    ))
}

/// Returns a caveat about a clock other than the observer's: which processes took their timestamps from it, and by how much those were
/// shifted.
fn clock(other: &ClockFigures) -> String {
    let sources = other.sources.join(", ");
    let reads = if other.sources.len() == 1 {
        "reads"
    } else {
        "read"
    };
    let sign = if other.offset_ms < 0.0 { '−' } else { '+' };
    let offset = milliseconds(other.offset_ms.abs());
    let bound = milliseconds(other.bound_ms);
    format!(
        "{sources} {reads} a different clock than the observer. Those timestamps were shifted by {sign}{offset} (± {bound})."
    )
}

/// A warning that the time and outcome of some operations were recorded by a node, not by the client. The client may have waited longer, or
/// got no answer. `None` if there were no such operations.
pub(crate) fn timed_by_nodes(figures: &Figures) -> Option<String> {
    let operations = counted(figures.timed_by_nodes?.get(), "operations");
    Some(format!(
        "For {operations}, the time and the outcome are the node's: the client may have waited longer, or got no answer."
    ))
}
