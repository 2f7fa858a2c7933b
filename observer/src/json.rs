//! Writes and parses the large JSON files of a run, of which a sweep has thousands.
//!
//! Generic code is compiled in the crate that names its types, and this crate is optimized for speed in every build.

use crate::measured::Figures;
use crate::sweep::doubt::{Doubts, WithDoubts};
use crate::timeline::Timeline;
use serde_json::Result;

/// The text of a run's `metrics.json`. It is not indented, because that would double its size.
pub fn of_figures(figures: &Figures, doubts: &Doubts) -> Result<String> {
    Ok(serde_json::to_string(&WithDoubts::new(figures, doubts))? + "\n")
}

/// Parses a run's `metrics.json` of today's format.
pub fn figures(text: &str) -> Result<Figures> {
    serde_json::from_str(text)
}

/// Parses a run's `timeline.json`.
pub fn timeline(text: &str) -> Result<Timeline> {
    serde_json::from_str(text)
}
