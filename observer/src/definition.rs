//! The definition of a figure: its name and label, its unit, which of its values are good, and what it is computed from. A *figure* is one
//! named number in the results, such as the share of stale reads.
//!
//! This module has only the types. Each definition is in the file of the [metric](crate::metric) that computes the figure.

mod basis;
mod family;
mod laws;
mod name;
mod properties;
mod statistic;

pub(crate) use basis::{
    Basis, CONTENTS, CONTENTS_AT_END, CONTENTS_AT_READS, EACH_REPLICA, Events, JUDGED_READS, LOAD,
    MESSAGES, MESSAGES_OF_READS, MESSAGES_OF_REQUESTS, NODE_REPORTS, OUTCOMES, OWN_REPORTS,
    OptionalMetric, READ_OUTCOMES, RETURNED_VALUES, STORED, SURVIVAL, TRAFFIC, UNKNOWN_OUTCOMES,
    WRITE_OUTCOMES,
};
pub(crate) use family::{Family, Member, members_of_families};
pub(crate) use laws::Exemption;
pub use laws::Law;
pub use name::{
    BETWEEN_FAULTS, DURING, FAULTS, FRESH_AFTER, FRESH_AT, FigureName, IN, THE_FAULT, WordedName,
};
pub use properties::{Aggregation, ComparisonStyle, Subject, Unit, Visibility};
pub(crate) use properties::{
    Direction, FAILURE, Flaw, Numbering, Quantity, STALE_READ, TimelineExtent,
};
pub use statistic::{STATISTICS, Statistic};

use tidemark_core::event::DetailLevel;
use tidemark_core::span::Span;
use tidemark_stats::rate::FEW;
use tidemark_stats::spread::RESOLUTION;
use tidemark_stats::words::after_fault;
use tidemark_verdict::{Chance, Coverage, MissingObservations, MissingValue, ObservationKind};

/// The definition of a figure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FigureDefinition<'a> {
    /// The name in `summary.csv` and in plans.
    pub name: &'a str,
    pub(crate) label: &'static str,
    /// The figure's definition in one phrase; empty if the report explains it elsewhere.
    pub meaning: &'static str,
    /// The unit of the figure's values.
    pub unit: Unit,
    /// How the values from several runs of one configuration, each with another seed, are combined into one.
    pub over_seeds: Aggregation,
    /// How reports word a comparison of two values of this figure, such as "40% lower" or "3 points more".
    pub compared: ComparisonStyle,
    /// When the tables that people read show this figure. CSV and JSON files always contain it.
    pub shown: Visibility,
    /// Whether a value above 0 is an error of the store, which the verdict on a run reports.
    pub is_wrong: bool,
    pub(crate) quantity: Quantity,
    pub(crate) direction: Direction,
    pub(crate) basis: &'static Basis,
    pub(crate) subject: Subject,
    pub(crate) exemptions: &'static [Exemption],
    /// The figure's base name, without any suffix: `t_staleness` for `t_staleness_p99_ms`. It names no statistic, age, site or phase.
    pub(crate) stem: &'a str,
    /// Which statistic of a distribution the figure is, if any.
    pub(crate) statistic: Option<Statistic>,
    /// Whether a few runs have a much higher value than all others.
    pub(crate) has_rare_runs: bool,
    /// The members whose names and words replace `{}`, if this definition stands for one figure of each.
    pub(crate) family: Option<Family>,
    pub(crate) has_phases: bool,
    pub(crate) has_sites: bool,
    /// For how long a run's timeline has the figure; `None` if it is not measured over time.
    pub(crate) timeline: Option<TimelineExtent>,
    /// What the placeholder `N` stands for in a name like `side_N_available`. `None` if the name has no placeholder.
    pub(crate) numbering: Option<Numbering>,
    /// The number that replaces the placeholder `N`, such as 3 in `side_3_available`.
    pub(crate) number: Option<u16>,
    pub(crate) site: Option<&'a str>,
    pub(crate) phase: Option<&'a str>,
}

/// A figure that tells whether a run had a certain flaw at all.
#[derive(Clone, Debug, PartialEq)]
pub struct FlawIndicator {
    /// The figure's name, such as `stale`.
    pub figure: String,
    /// The value that `figure` has in a run in which the flaw, such as a stale read, never occurred.
    pub flawless_value: f64,
    /// The words with which a report says that the flaw never occurred, such as `no read was stale`.
    pub absence: &'static str,
}

impl<'a> FigureDefinition<'a> {
    /// Defines a figure. Every property that can affect whether a run meets a plan's bound on the figure is an argument, so that no
    /// definition can forget it. The builder methods below only change how the figure is shown, or give it further names.
    pub(crate) const fn new(
        name: &'a str,
        label: &'static str,
        subject: Subject,
        quantity: Quantity,
        direction: Direction,
        basis: &'static Basis,
    ) -> Self {
        Self {
            name,
            label,
            meaning: "",
            unit: quantity.unit(),
            over_seeds: Aggregation::Mean,
            compared: match (quantity, subject) {
                // A rise from 99% to 99.9% is not usefully described as "1% higher".
                (Quantity::Points, _) | (_, Subject::Availability | Subject::Freshness) => {
                    ComparisonStyle::Difference
                }
                _ => ComparisonStyle::Level,
            },
            shown: Visibility::IfAsked,
            is_wrong: matches!(subject, Subject::Error),
            quantity,
            direction,
            basis,
            subject,
            exemptions: &[],
            stem: name,
            statistic: None,
            has_rare_runs: false,
            family: None,
            has_phases: false,
            has_sites: false,
            timeline: None,
            numbering: None,
            number: None,
            site: None,
            phase: None,
        }
    }

    /// Adds the phrase that defines the figure for readers of the report.
    pub(crate) const fn means(self, meaning: &'static str) -> Self {
        Self { meaning, ..self }
    }

    /// Says which [laws](Law) do not apply to the figure, and why. That changes no verdict; it only tells the tests what to expect.
    pub(crate) const fn exempt(self, exemptions: &'static [Exemption]) -> Self {
        Self { exemptions, ..self }
    }

    /// Says that the figure is nearly the same in most runs, and much higher in a few. Its interval is then open until there are enough
    /// seeds to include such a run.
    pub(crate) const fn ruled_by_rare_runs(mut self) -> Self {
        self.has_rare_runs = true;
        self
    }

    /// True if the figure is a mean or a percentile that a few seeds cannot bound from above.
    pub(crate) fn is_ruled_by_rare_runs(&self) -> bool {
        self.has_rare_runs && self.percentile() != Some(1.0)
    }

    /// Says that runs also compute the figure for each phase.
    pub(crate) const fn per_phase(mut self) -> Self {
        self.has_phases = true;
        self
    }

    /// Says that the figure counts operations. Runs then compute it for each phase, site and group, and over time.
    pub(crate) const fn of_operations(mut self) -> Self {
        self.has_sites = true;
        self.per_phase().over_time(TimelineExtent::Load)
    }

    /// Says that the timeline of a run has the figure.
    pub(crate) const fn over_time(mut self, extent: TimelineExtent) -> Self {
        self.timeline = Some(extent);
        self
    }

    /// Says what the `N` in the name and in the label stands for.
    pub(crate) const fn numbered_by(mut self, numbering: Numbering) -> Self {
        self.numbering = Some(numbering);
        self
    }

    /// True if the figure is also computed for each phase of a run.
    #[must_use]
    pub fn has_phases(&self) -> bool {
        self.has_phases && self.phase.is_none()
    }

    /// The label shown to people. It names the site or the phase that the figure is limited to. For a figure about fresh reads at some time
    /// after a write, it names that time.
    #[must_use]
    pub fn about(&self) -> String {
        let mut label = match (self.over_seeds, self.number) {
            (Aggregation::FreshAt(age), _) if age.0.is_zero() => format!("{} 0", self.label),
            (Aggregation::FreshAt(age) | Aggregation::FreshAfter(age), _) => {
                format!("{} {age}", self.label)
            }
            (_, Some(number)) => self.label.replacen(" N", &format!(" {number}"), 1),
            (_, None) => self.label.to_owned(),
        };
        label += &self.scope_in_words();
        label
    }

    /// The clients and the phase that the figure is limited to, as words that follow its label. Empty if it is not limited.
    #[must_use]
    pub fn scope_in_words(&self) -> String {
        let site = (self.site).map_or_else(String::new, |site| format!("{IN}{site}"));
        match self.phase {
            Some(phase @ (FAULTS | THE_FAULT)) => format!("{site} during {phase}"),
            Some(BETWEEN_FAULTS) => format!("{site} {BETWEEN_FAULTS}"),
            Some(phase) => match after_fault(phase) {
                Some(after) => format!("{site} {after}"),
                None => format!("{site} during “{phase}”"),
            },
            None => site,
        }
    }

    /// True if `count` observations are too few to estimate this figure. A share needs at least [`FEW`]. A quantile needs so many that one
    /// observation lies above it: 100 for p99.
    #[must_use]
    pub fn is_thin(&self, count: u64) -> bool {
        match self.percentile() {
            Some(1.0) => count == 0,
            Some(quantile) => (count as f64) * (1.0 - quantile) < 1.0 - ROUNDING,
            None => self.unit == Unit::Share && count < FEW,
        }
    }
}

/// What kind of number the figure is, and which part of a run it covers.
impl<'a> FigureDefinition<'a> {
    /// The name under which the figure is defined: `t_staleness` for `t_staleness_p99_ms during cut`.
    pub fn stem(&self) -> &'a str {
        self.stem
    }

    pub fn subject(&self) -> Subject {
        self.subject
    }

    /// The phase that the figure is limited to, as in `stale during partition-1`.
    pub fn phase(&self) -> Option<&'a str> {
        self.phase
    }

    /// The site or the group to whose clients the figure is limited, as in `stale in eu-west-1`.
    pub fn site(&self) -> Option<&'a str> {
        self.site
    }

    /// True if the figure is also computed for the clients of each site.
    pub fn has_sites(&self) -> bool {
        self.has_sites && self.site.is_none()
    }

    /// True if the figure covers only the requests to one side of a partition.
    pub fn is_of_side(&self) -> bool {
        self.numbering == Some(Numbering::Side)
    }

    /// True if the figure is a whole number in every run, and not a mean or a ratio.
    pub fn is_total(&self) -> bool {
        let is_whole = matches!(
            self.quantity,
            Quantity::Count | Quantity::Bytes | Quantity::Level
        );
        is_whole && self.statistic != Some(Statistic::MEAN)
    }

    /// True if the figure counts events or adds them up, so that it is 0 for a span of time in which nothing happens.
    pub fn is_sum(&self) -> bool {
        matches!(self.quantity, Quantity::Count | Quantity::Bytes) && self.statistic.is_none()
    }

    pub fn counts_bytes(&self) -> bool {
        matches!(self.quantity, Quantity::Bytes | Quantity::BytesPerOperation)
    }

    /// True if every value of the figure is between 0 and 1.
    pub fn is_fraction(&self) -> bool {
        matches!(self.quantity, Quantity::Share | Quantity::Balance)
    }

    /// By how much a measured value of about this size may be off. The statistics of times come from histograms, which round them.
    pub fn rounding_error(&self, value: f64) -> f64 {
        let is_time = matches!(self.unit, Unit::Milliseconds | Unit::Seconds);
        if is_time && self.statistic.is_some() && value.is_finite() {
            RESOLUTION * value.abs()
        } else {
            0.0
        }
    }

    /// True for the total or the rate of a counter that a strategy reports.
    pub fn is_counter(&self) -> bool {
        self.subject == Subject::Strategy && self.statistic.is_none()
    }

    /// True if the figure counts or measures something that a consistent store never does.
    pub fn is_anomaly(&self) -> bool {
        matches!(
            self.subject,
            Subject::Staleness | Subject::Anomaly | Subject::LostWrites | Subject::Error
        )
    }
}

/// What a goal or a limit on the figure depends on.
impl FigureDefinition<'_> {
    /// The kind of event that could violate a plan's bound on this figure, such as an answered read. If a run has no such events, the bound
    /// neither passes nor fails.
    pub fn chance(&self) -> Chance {
        self.basis.evidence
    }

    /// The reason why `law` does not apply to this figure; `None` if it applies.
    pub fn exemption(&self, law: Law) -> Option<&'static str> {
        let mut exemptions = self.exemptions.iter();
        let exemption = exemptions.find(|exemption| exemption.laws.contains(&law))?;
        Some(exemption.reason)
    }

    /// The lowest level of detail (the setting `events`) at which this figure has a value, in a run with Tidemark's own nodes.
    pub fn detail(&self) -> DetailLevel {
        self.basis.events.least
    }

    /// The observations that `coverage` lists as missing, and that could have changed this figure. Those of other phases or sites than the
    /// figure's are left out.
    pub fn missing_observations(&self, coverage: &Coverage) -> Vec<MissingObservations> {
        let relevant = coverage.missing.iter().filter(|missing| {
            // An outage belongs to the phase in which it begins, but an operation of any later phase may end it.
            let may_end_outage = missing.kind != ObservationKind::Outage
                && self.basis.missing.contains(&ObservationKind::Outage);
            let phase = self.phase.filter(|_| !may_end_outage);
            let is_in_phase = match (phase, &missing.phases) {
                (Some(phase), Some(phases)) => phases.iter().any(|name| name == phase),
                (None, _) | (_, None) => true,
            };
            let owners = [missing.site.as_deref(), missing.group.as_deref()];
            let mut names = self.site.iter().flat_map(|clients| clients.split(IN));
            let is_at_site = owners == [None; 2] || names.all(|name| owners.contains(&Some(name)));
            let is_lacked = match missing.kind {
                // For other subjects, reads after the fault can still show what it did to the data.
                ObservationKind::RequestOfSite => {
                    self.site.is_some()
                        && matches!(self.subject, Subject::Availability | Subject::Latency)
                }
                ObservationKind::ReadSoonAfterNewerWrite(age) => {
                    self.over_seeds == Aggregation::FreshAfter(Span(age))
                }
                kind => self.basis.can_lack(kind, self.number),
            };
            is_lacked && is_in_phase && is_at_site
        });
        let mut all = Vec::from_iter(relevant.cloned());
        // What may belong to another scope leaves this figure in doubt, but proves nothing about it.
        for missing in &mut all {
            let may_be_elsewhere = self.phase.is_some() && missing.phases.is_none()
                || self.site.is_some() && missing.site.is_none() && missing.group.is_none();
            if may_be_elsewhere && missing.value.at_most().is_none() {
                missing.value = MissingValue::Unknown;
            }
        }
        all
    }

    /// For a figure that measures the size of a flaw, such as t-staleness: the figure that tells whether the flaw occurred.
    pub fn flaw_indicator(&self) -> Option<FlawIndicator> {
        let Direction::SizeOf(flaw) = self.direction else {
            return None;
        };
        let name = FigureName {
            figure: flaw.indicator,
            site: self.site,
            phase: self.phase,
        };
        Some(FlawIndicator {
            figure: name.to_string(),
            flawless_value: flaw.flawless_value,
            absence: flaw.absence,
        })
    }

    /// A number that is the higher, the worse `value` is. If the figure is neither good nor bad, a high value counts as bad.
    pub fn badness(&self, value: f64) -> f64 {
        match self.is_better_when_higher() {
            Some(true) => -value,
            Some(false) | None => value,
        }
    }

    /// `Some(true)` if users want the figure high, like availability, and `Some(false)` if they want it low. `None` if that depends.
    pub fn is_better_when_higher(&self) -> Option<bool> {
        match self.direction {
            Direction::HigherIsBetter => Some(true),
            Direction::LowerIsBetter | Direction::SizeOf(_) => Some(false),
            Direction::Neutral => None,
        }
    }
}

/// Tolerance for floating-point errors in quantiles.
const ROUNDING: f64 = 1e-9;
