//! The metrics, each a fold over the events in chronological order, in a file of its own.
//!
//! A metric that results in plain numbers needs only its file and a line in [`DEFINITIONS`], where everything that shows
//! figures finds it. A metric with a richer result, such as a curve, has its own type in [`crate::measured`].

pub mod arrivals;
pub(crate) mod atomicity;
pub(crate) mod availability;
mod balance;
pub(crate) mod causes;
mod clock_bytes;
pub mod clock_distance;
pub(crate) mod convergence;
pub mod cost;
pub(crate) mod detection;
pub(crate) mod divergence;
pub mod effect_before_cause;
pub(crate) mod exposure;
mod failed_seen;
mod failover;
pub(crate) mod failures;
mod false_concurrency;
mod false_not_found;
pub(crate) mod freshness;
pub(crate) mod gaps;
mod hot_partition;
mod idle_reads;
pub(crate) mod lag;
pub(crate) mod latency;
pub mod lateness;
pub(crate) mod leader_changes;
pub(crate) mod legs;
pub(crate) mod lifecycle;
mod lost_increments;
mod lost_keys;
pub(crate) mod lost_updates;
pub(crate) mod lost_writes;
pub(crate) mod members;
pub(crate) mod multi_key;
pub(crate) mod never_won;
mod observed_event;
mod outage;
pub mod over_capacity;
pub(crate) mod over_time;
pub(crate) mod per_node;
pub mod per_site;
mod phi;
mod read_requests;
mod read_share;
mod regular;
pub mod remote_visible;
pub(crate) mod repair;
mod resurrected;
mod run_context;
mod scan_cost;
mod seen_then_gone;
pub(crate) mod sessions;
mod sibling_lifetime;
pub(crate) mod siblings;
mod siblings_at_end;
pub(crate) mod sides;
pub(crate) mod staleness;
mod thin_air;
mod unacknowledged_seen;
mod width;
pub(crate) mod window;

pub(crate) use observed_event::ObservedEvent;
pub(crate) use run_context::RunContext;

use crate::definition::{FigureDefinition, OptionalMetric};
use crate::measured::{FigureSelection, LEFT_OUT, MaybeMeasured, NamedValue, Value};
use tidemark_core::event::{DetailLevel, Event};
use tidemark_core::message::Method;
use tidemark_stats::lookup::grown;
use tidemark_stats::spread::Distribution;
use tidemark_verdict::MissingObservations;

/// Computes figures from the events of a run, which it sees one by one in order of time. It can report at any point.
pub(crate) trait Metric {
    type Figures;

    /// Processes the next event.
    fn observe(&mut self, seen: &ObservedEvent<'_>);

    /// Computes the figures from the events seen so far.
    fn report(&self, run: &RunContext<'_>) -> Self::Figures;

    /// How many operations the metric had to ignore, because it was already tracking [`MAX_TRACKED`] others.
    fn left_out(&self) -> u64 {
        0
    }

    /// Any other cases that the figures leave out: a description for the report, and their number.
    fn excluded(&self) -> Option<(&'static str, u64)> {
        None
    }

    /// The observations that the figures lack, and that could change the verdict on a goal.
    fn missing(&self, _: &RunContext<'_>) -> Vec<MissingObservations> {
        Vec::new()
    }

    /// If the metric's figure summarizes a distribution of times, returns that distribution, which the run stores for plots. Otherwise
    /// `None`.
    fn times(&self) -> Option<Distribution> {
        None
    }

    /// The name and content of a file with details that the figures leave out.
    fn file(&self, _: &RunContext<'_>) -> Option<(String, String)> {
        None
    }
}

/// An optional metric. It is `None`, and does nothing, if the run computes only the figures in its plan and does not need this one.
impl<M: Metric> Metric for Option<M> {
    type Figures = Option<M::Figures>;

    #[inline]
    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        if let Some(metric) = self {
            metric.observe(seen);
        }
    }

    fn report(&self, run: &RunContext<'_>) -> Self::Figures {
        self.as_ref().map(|metric| metric.report(run))
    }

    fn missing(&self, run: &RunContext<'_>) -> Vec<MissingObservations> {
        self.iter().flat_map(|metric| metric.missing(run)).collect()
    }
}

/// The maximum number of operations that a metric tracks at once. It bounds the memory that a long run needs.
pub const MAX_TRACKED: usize = 1 << 20;

/// Describes a *plain* metric: one whose figures are simple shares, means or distributions.
pub struct MetricDefinition {
    /// The part of the report that shows the figures.
    pub section: ReportSection,
    /// The metric's figures, in the order in which it reports their values.
    pub figures: &'static [FigureDefinition<'static>],
    /// The classes of events that are passed to the metric.
    pub(crate) wants: &'static [EventClass],
    /// Creates the metric for a new run.
    pub(crate) start: fn() -> BoxedMetric,
}

impl MetricDefinition {
    /// Finds the metric in `DEFINITIONS` that computes this figure; `None` if none of them does.
    pub(crate) fn of(figure: &FigureDefinition<'_>) -> Option<&'static Self> {
        let has_figure = |metric: &&Self| metric.figures.iter().any(|own| own.stem == figure.stem);
        DEFINITIONS.iter().find(has_figure)
    }

    /// The name under which a run with `figures = "reported"` records that it computes this metric.
    pub(crate) fn as_optional(&self) -> OptionalMetric {
        OptionalMetric::Plain(self.figures[0].name.to_owned())
    }

    /// The lowest level of detail at which a run records every class of events in `wants`.
    pub(crate) fn wanted_detail(&self) -> DetailLevel {
        let details = self.wants.iter().map(|class| class.detail());
        details.fold(DetailLevel::None, DetailLevel::max)
    }

    /// The lowest level of detail at which a run computes this metric. A run that records fewer events does not start it.
    fn needs(&self) -> DetailLevel {
        // A run of external node programs records what the network did with every message, although its level of detail is the lowest. So a
        // metric that needs those records must check itself whether it got them all.
        if self.wants.contains(&EventClass::Fates) {
            return DetailLevel::None;
        }
        let details = self.figures.iter().map(FigureDefinition::detail);
        details.fold(DetailLevel::None, DetailLevel::max)
    }
}

/// The state of one metric during a run. It reports a share, mean or distribution for each figure of its [`MetricDefinition`].
pub(crate) type BoxedMetric = Box<dyn Metric<Figures = Vec<Value>> + Send>;

/// A class of events that a metric can subscribe to. This saves work: six events in seven are about messages, which few metrics need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventClass {
    /// The successful reads of the measured workload.
    Reads,
    /// The start or return of any operation. This includes [`Self::Reads`].
    Operations,
    Stored,
    /// The sending of a message that may be a read's request to a replica: a fetch, or any message of a custom protocol.
    SentFetches,
    SentScans,
    SentRepairs,
    Received,
    Fates,
    /// All other events: key placements, refusals, background upkeep, faults, machine events, stages of the run, and gaps in the history.
    Others,
}

impl EventClass {
    const ALL: [Self; 9] = [
        Self::Reads,
        Self::Operations,
        Self::Stored,
        Self::SentFetches,
        Self::SentScans,
        Self::SentRepairs,
        Self::Received,
        Self::Fates,
        Self::Others,
    ];

    /// The most specific class to which an event belongs; `None` for a sent message of a kind that no class covers.
    fn of(seen: &ObservedEvent<'_>) -> Option<Self> {
        let class = match seen.event {
            Event::Returned(_) if seen.answered_read().is_some() => Self::Reads,
            Event::Invoked(_) | Event::Returned(_) => Self::Operations,
            Event::Stored(_) => Self::Stored,
            Event::Sent { method, .. } => match method {
                Method::Fetch | Method::Custom(_) => Self::SentFetches,
                Method::Scan => Self::SentScans,
                Method::Repair => Self::SentRepairs,
                _ => return None,
            },
            Event::Received { .. } => Self::Received,
            Event::Fate(_) => Self::Fates,
            Event::Placed { .. }
            | Event::Refused { .. }
            | Event::Upkeep(_)
            | Event::Fault(_)
            | Event::Machine { .. }
            | Event::Milestone { .. }
            | Event::Gap(_) => Self::Others,
        };
        Some(class)
    }

    /// The least detail at which a run records all events of this class.
    fn detail(self) -> DetailLevel {
        match self {
            Self::Reads | Self::Operations => DetailLevel::None,
            Self::Stored | Self::Others => DetailLevel::Arrivals,
            Self::SentFetches
            | Self::SentScans
            | Self::SentRepairs
            | Self::Received
            | Self::Fates => DetailLevel::All,
        }
    }

    /// True if a metric that wants `self` also gets the events of `class`.
    fn includes(self, class: Self) -> bool {
        self == class || (self, class) == (Self::Operations, Self::Reads)
    }
}

/// The part of a run's report in which a figure appears.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportSection {
    Service,
    Freshness,
    Oddities,
    Versions,
    Divergence,
    Cost,
}

/// Every metric whose figures are simple shares, means or distributions, in the order in which those figures are reported.
pub const DEFINITIONS: &[MetricDefinition] = &[
    outage::DEFINITION,
    leader_changes::DEFINITION,
    failover::DEFINITION,
    regular::DEFINITION,
    resurrected::DEFINITION,
    seen_then_gone::DEFINITION,
    effect_before_cause::DEFINITION,
    unacknowledged_seen::DEFINITION,
    false_not_found::DEFINITION,
    thin_air::DEFINITION,
    failed_seen::DEFINITION,
    never_won::DEFINITION,
    lost_increments::DEFINITION,
    lost_keys::DEFINITION,
    false_concurrency::DEFINITION,
    siblings_at_end::DEFINITION,
    sibling_lifetime::DEFINITION,
    clock_bytes::DEFINITION,
    clock_distance::DEFINITION,
    phi::DEFINITION,
    width::DEFINITION,
    cost::DEFINITION,
    read_requests::DEFINITION,
    scan_cost::DEFINITION,
    hot_partition::DEFINITION,
    balance::OF_LOAD,
    balance::OF_KEYS,
    idle_reads::DEFINITION,
    lateness::DEFINITION,
    over_capacity::DEFINITION,
];

/// The state of every metric in [`DEFINITIONS`] during one run.
pub(crate) struct PlainMetrics {
    /// Each metric's definition and state. The state is `None` if the run records too few events for the metric, or does not ask for it.
    metrics: Vec<(&'static MetricDefinition, Option<BoxedMetric>)>,
    /// For each class of events, the indices of the running metrics that want it.
    shown_to: [Vec<usize>; EventClass::ALL.len()],
}

impl PlainMetrics {
    pub(crate) fn new(detail: DetailLevel, selection: Option<&FigureSelection>) -> Self {
        let is_running =
            |metric: &MetricDefinition| detail >= metric.needs() && is_selected(metric, selection);
        let metrics = DEFINITIONS
            .iter()
            .map(|metric| (metric, is_running(metric).then(metric.start)));
        let wanting = |class| {
            let wants = |index: &usize| {
                let metric = &DEFINITIONS[*index];
                is_running(metric) && metric.wants.iter().any(|wanted| wanted.includes(class))
            };
            (0..DEFINITIONS.len()).filter(wants).collect()
        };
        Self {
            metrics: metrics.collect(),
            shown_to: EventClass::ALL.map(wanting),
        }
    }

    pub(crate) fn observe(&mut self, seen: &ObservedEvent<'_>) {
        let Some(class) = EventClass::of(seen) else {
            return;
        };
        for index in &self.shown_to[class as usize] {
            if let (_, Some(state)) = &mut self.metrics[*index] {
                state.observe(seen);
            }
        }
    }

    pub(crate) fn left_out(&self) -> u64 {
        let metrics = self.metrics.iter().filter_map(|(_, state)| state.as_ref());
        metrics.map(|state| state.left_out()).sum()
    }

    pub(crate) fn excluded(&self) -> Vec<(&'static str, u64)> {
        let metrics = self.metrics.iter().filter_map(|(_, state)| state.as_ref());
        metrics.filter_map(|state| state.excluded()).collect()
    }

    pub(crate) fn missing(&self, run: &RunContext<'_>) -> Vec<MissingObservations> {
        let metrics = self.metrics.iter().filter_map(|(_, state)| state.as_ref());
        metrics.flat_map(|state| state.missing(run)).collect()
    }

    /// The distributions of times that are not empty, with their tags in `histograms.hlog`.
    pub(crate) fn distributions(&self) -> impl Iterator<Item = (String, Distribution)> {
        self.metrics.iter().filter_map(|(metric, state)| {
            let times = state.as_ref()?.times().filter(|times| times.count() > 0)?;
            Some((metric.figures[0].stem.to_owned(), times))
        })
    }

    /// The name and content of every file that a plain metric writes.
    pub(crate) fn files(&self, run: &RunContext<'_>) -> Vec<(String, String)> {
        let metrics = self.metrics.iter().filter_map(|(_, state)| state.as_ref());
        metrics.filter_map(|state| state.file(run)).collect()
    }

    pub(crate) fn report(&self, run: &RunContext<'_>) -> Vec<NamedValue> {
        let named = |(metric, state): &(&'static MetricDefinition, Option<BoxedMetric>)| {
            let values = state.as_ref().map(|state| state.report(run));
            let mut values = values.into_iter().flatten();

            // A metric that runs but reports no values has found that it needs every event.
            let needs = if state.is_some() {
                DetailLevel::All
            } else {
                metric.needs()
            };
            let missing = if is_selected(metric, run.selection) {
                run.lacks(needs).unwrap_or_default()
            } else {
                LEFT_OUT.to_owned()
            };
            let figures = metric.figures.iter().map(move |figure| NamedValue {
                name: figure.name.to_owned(),
                value: values.next().map_or_else(
                    || MaybeMeasured::Missing(missing.clone()),
                    MaybeMeasured::Known,
                ),
            });
            figures.collect::<Vec<_>>()
        };
        self.metrics.iter().flat_map(named).collect()
    }
}

/// True if the run computes this metric. False only if the plan has `figures = "reported"`, and asks for none of the metric's figures.
fn is_selected(metric: &MetricDefinition, selection: Option<&FigureSelection>) -> bool {
    selection.is_none_or(|selection| selection.runs(&metric.as_optional()))
}

/// One value for each phase of a run. The list ends with the last phase in which the metric recorded anything.
#[derive(Clone, Debug, Default)]
pub(crate) struct PerPhase<T> {
    values: Vec<T>,
}

impl<T: Clone + Default> PerPhase<T> {
    /// The value of the phase with this index, which is created if necessary.
    pub(crate) fn at(&mut self, phase: usize) -> &mut T {
        grown(&mut self.values, phase)
    }

    pub(crate) fn values(&self) -> &[T] {
        &self.values
    }

    /// A copy of the values, with defaults for the phases in which nothing was seen.
    pub(crate) fn all(&self, run: &RunContext<'_>) -> Vec<T> {
        let mut values = self.values.clone();
        values.resize(run.phases.len().max(values.len()), T::default());
        values
    }
}
