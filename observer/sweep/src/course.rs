//! What a sweep keeps of how a run went over time.

use tidemark_metrics::figures::Figures;
use tidemark_metrics::timeline::Timeline;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RunCourse {
    pub(super) timeline: Timeline,
    /// The factor by which the run stretched the plan's times.
    pub(super) scale: f64,
    pub(super) spans: Vec<NamedSpan>,
}

/// A fault, or a span of time that the plan has named, in the plan's seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedSpan {
    pub name: String,
    pub from_s: f64,
    pub until_s: f64,
    pub is_fault: bool,
}

impl RunCourse {
    pub(super) fn of(figures: &Figures, scale: f64) -> Self {
        let span = |name: &String, from_s, until_s, is_fault| NamedSpan {
            name: name.clone(),
            from_s: from_s / scale,
            until_s: until_s / scale,
            is_fault,
        };
        let faults = figures
            .faults
            .iter()
            .map(|it| span(&it.name, it.from_s, it.until_s, true));
        let windows = figures
            .windows
            .iter()
            .map(|it| span(&it.name, it.from_s, it.until_s, false));
        Self {
            timeline: Timeline::of_figures(figures),
            scale,
            spans: faults.chain(windows).collect(),
        }
    }
}
