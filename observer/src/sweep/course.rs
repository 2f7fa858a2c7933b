//! What a sweep keeps about the course of a run over time: its timeline, faults and named spans.

use crate::measured::{Figures, TimeBin};
use crate::timeline::Timeline;
use tidemark_stats::rate::Rate;

/// A run's figures over time, with its faults and the time windows that its plan names.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RunCourse {
    pub(super) timeline: Timeline,
    /// The factor by which the run multiplied all times in its plan.
    pub(super) scale: f64,
    pub(super) spans: Vec<NamedSpan>,
}

/// One occurrence of a fault, or a time window that the plan has named. Times are in seconds as the plan gives them, before
/// `time_scale` multiplies them.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedSpan {
    pub name: String,
    pub from_s: f64,
    pub until_s: f64,
    pub is_fault: bool,
}

impl RunCourse {
    /// Extracts a run's figures over time, its faults and its named time windows. `scale` is the factor by which the run multiplied all
    /// times in its plan.
    pub(super) fn of(figures: &Figures, scale: f64) -> Self {
        Self {
            timeline: coarse_timeline(figures),
            scale,
            spans: NamedSpan::of_run(figures, scale),
        }
    }
}

impl NamedSpan {
    /// Each occurrence of a run's faults, and then the time windows that its plan names. All times are divided by `scale`.
    #[must_use]
    pub fn of_run(figures: &Figures, scale: f64) -> Vec<Self> {
        let span = move |name: &String, (from_s, until_s), is_fault| Self {
            name: name.clone(),
            from_s: from_s / scale,
            until_s: until_s / scale,
            is_fault,
        };
        let faults = figures.faults.iter().flat_map(|fault| {
            let periods = fault.periods_s();
            periods.map(move |period| span(&fault.name, period, true))
        });
        let windows = figures.windows.iter();
        let windows =
            windows.map(|window| span(&window.name, (window.from_s, window.until_s), false));
        faults.chain(windows).collect()
    }
}

/// Builds a timeline from the bins among a run's figures, for a run that has no `timeline.json`.
fn coarse_timeline(figures: &Figures) -> Timeline {
    let bins = &figures.over_time;
    let pairs = |of: fn(&TimeBin) -> Rate| {
        Vec::from_iter(bins.iter().map(of).map(|rate| [rate.count, rate.of]))
    };
    let sums = [
        ("stale", pairs(|bin| bin.stale)),
        ("availability", pairs(|bin| bin.availability)),
        ("goodput", pairs(|bin| bin.availability)),
    ];
    Timeline {
        step_s: bins.first().map_or(1.0, |bin| bin.until_s - bin.from_s),
        from_s: figures.run.from_s,
        until_s: figures.run.until_s,
        ended_s: figures.run.until_s,
        sums: sums.map(|(name, pairs)| (name.to_owned(), pairs)).into(),
        ..Timeline::default()
    }
}
