//! Counts what happens in each bin of time, and in each phase: load, traffic, levels, and a strategy's own counters and timings.

use super::availability::is_valid;
use super::{ObservedEvent, RunContext};
use crate::figure::{DURING, FigureDefinition, own};
use crate::figures::{MaybeMeasured, NamedValue, RateFigure, Value, WHOLE};
use crate::hlog;
use crate::judge::Verdict;
use crate::phases::Window;
use crate::timeline::{self, FORMAT, MOST_BINS, OF_CLUSTER, OF_LOAD, TIMES, Timeline, quotient};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, Operation, OperationKind, Outcome, Purpose};
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_core::time::nanoseconds;
use tidemark_stats::lookup::{FastMap, grown};
use tidemark_stats::spread::{Distribution, MS};

pub(crate) struct OverTime {
    step_ns: u64,
    /// If the load needs more bins, the step doubles.
    most_bins: usize,
    bins: Vec<Counts>,
    phases: Vec<Counts>,
    settling: Counts,
    windows: Vec<(Window, Counts)>,
    /// The series of each counter and timing of a strategy, and all its times.
    own: BTreeMap<(MaintenanceKind, Bytes), (usize, Distribution)>,
    /// The diverged keys and the waiting hints, and since when they are not summed.
    levels: ([u64; 2], Duration),
    has_all_fates: bool,
}

/// By series: [`OF_LOAD`], [`OF_CLUSTER`], [`TIMES`], and then a strategy's own.
#[derive(Clone, Default)]
struct Counts {
    sums: Vec<[u64; 2]>,
    /// By series and bucket. Only bins have them.
    times: FastMap<(usize, u16), u32>,
    /// A strategy's timings, by series. Only phases and windows have them.
    timings: BTreeMap<usize, Distribution>,
}

impl Counts {
    /// Adds one observation to each series from `first` on that has a value.
    fn add(&mut self, first: usize, values: &[Option<u64>]) {
        grown(&mut self.sums, first + values.len() - 1);
        for ([sum, of], value) in self.sums[first..].iter_mut().zip(values) {
            (*sum, *of) = (
                sum.saturating_add(value.unwrap_or(0)),
                *of + u64::from(value.is_some()),
            );
        }
    }

    fn of(&self, series: usize) -> [u64; 2] {
        self.sums.get(series).copied().unwrap_or_default()
    }

    fn merged(parts: &[Self]) -> Self {
        let mut all = Self::default();
        for part in parts {
            for (series, [sum, of]) in part.sums.iter().enumerate() {
                let own = grown(&mut all.sums, series);
                *own = [own[0].saturating_add(*sum), own[1] + of];
            }
            for (place, count) in &part.times {
                *all.times.entry(*place).or_default() += count;
            }
        }
        all
    }
}

impl OverTime {
    pub(crate) fn new(step: Option<Duration>, time_scale: f64, windows: &[Window]) -> Self {
        let usual = LEAST_STEP.mul_f64(if time_scale > 0.0 {
            time_scale.min(1e6)
        } else {
            1.0
        });
        Self {
            step_ns: nanoseconds(step.unwrap_or(usual)).max(1),
            most_bins: if step.is_some() {
                2 * MOST_BINS
            } else {
                USUAL_BINS
            },
            bins: Vec::new(),
            phases: Vec::new(),
            settling: Counts::default(),
            windows: windows
                .iter()
                .map(|it| (it.clone(), Counts::default()))
                .collect(),
            own: BTreeMap::new(),
            levels: Default::default(),
            has_all_fates: false,
        }
    }

    pub(crate) fn observe(&mut self, seen: &ObservedEvent<'_>) {
        match seen.event {
            Event::Fate(message) => {
                self.has_all_fates |= !message.faulty;
                self.add(
                    seen,
                    message.at,
                    TRAFFIC,
                    &[Some(1), Some(message.size.into())],
                );
            }
            Event::Upkeep(upkeep)
                if matches!(
                    upkeep.kind,
                    MaintenanceKind::Counted | MaintenanceKind::Timed
                ) =>
            {
                self.add_own(seen, upkeep)
            }
            _ if let Some((operation, _)) = seen.load().filter(|it| is_valid(it.0)) => {
                self.add_operation(seen, operation)
            }
            _ => {}
        }
    }

    /// Takes the numbers of diverged keys and of waiting hints after an event.
    pub(crate) fn set_levels(&mut self, seen: &ObservedEvent<'_>, now: Duration, levels: [u64; 2]) {
        if levels == self.levels.0 && !matches!(seen.event, Event::Milestone { .. }) {
            return;
        }
        let (before, since) = std::mem::replace(&mut self.levels, (levels, now));
        let mut from = since.max(seen.phases.started());
        while from < now && seen.phases.place(from).is_some() && self.bin(seen, from).is_some() {
            let until = Duration::from_nanos((nanoseconds(from) / self.step_ns + 1) * self.step_ns)
                .min(now);
            let edges = self
                .windows
                .iter()
                .flat_map(|it| [it.0.span.start, it.0.span.end])
                .chain(seen.phases.next_cut(from));
            let until = edges.filter(|it| *it > from).fold(until, Duration::min);
            let length = (until.as_micros() - from.as_micros()) as u64;
            self.add(
                seen,
                from,
                LEVELS,
                &before.map(|level| Some(level.saturating_mul(length))),
            );
            from = until;
        }
    }

    fn add_operation(&mut self, seen: &ObservedEvent<'_>, operation: &Operation) {
        let (at, served) = (operation.invoked, u64::from(operation.is_served()));
        let (is_read, is_offered) = (
            operation.kind == OperationKind::Get,
            operation.purpose == Purpose::Load,
        );
        let staleness = match seen.verdict {
            Some(Verdict::Judged(judgement)) => Some(judgement.staleness),
            _ => None,
        };
        let of_attempt = [
            staleness.map(|it| it.is_some().into()),
            Some(served),
            is_read.then_some(served),
            (!is_read).then_some(served),
            operation
                .is_replica_read()
                .then_some((operation.versions.len() > 1).into()),
            Some(served),
        ];
        self.add(seen, at, 0, &of_attempt);
        // The workload offered a write when the read before it was to begin.
        self.add(
            seen,
            operation.intended,
            RATES,
            &[
                is_offered.then_some(1),
                is_offered.then_some(served),
                Some(operation.attempts.into()),
            ],
        );
        if operation.outcome == Outcome::Ok {
            let kind = [OperationKind::Get, OperationKind::Put]
                .iter()
                .position(|it| *it == operation.kind)
                .unwrap_or(2);
            self.add_time(
                seen,
                at,
                LATENCIES + kind,
                nanoseconds(operation.returned.saturating_sub(operation.intended)),
            );
        }
        if let Some(staleness) = staleness.flatten() {
            self.add_time(seen, at, LATENCIES + 3, nanoseconds(staleness.t));
        }
    }

    fn add_own(&mut self, seen: &ObservedEvent<'_>, event: &MaintenanceEvent) {
        let next = LATENCIES + TIMES.len() + self.own.len();
        let (series, times) = self
            .own
            .entry((event.kind, event.key.clone()))
            .or_insert_with(|| (next, Distribution::default()));
        let series = *series;
        if event.kind == MaintenanceKind::Counted {
            self.add(seen, event.at, series, &[Some(event.count)]);
        } else if seen.phases.place(event.at).is_some() {
            times.add(event.count);
            for counts in self.spans_at(seen, event.at) {
                counts.timings.entry(series).or_default().add(event.count);
            }
            self.add_time(seen, event.at, series, event.count);
        }
    }

    fn add(
        &mut self,
        seen: &ObservedEvent<'_>,
        at: Duration,
        first: usize,
        values: &[Option<u64>],
    ) {
        if seen.phases.place(at).is_none() {
            return;
        }
        self.spans_at(seen, at)
            .for_each(|counts| counts.add(first, values));
        if let Some(bin) = self.bin(seen, at) {
            bin.add(first, values);
        }
    }

    /// The counts of the phase and of the windows that a time lies in.
    fn spans_at(
        &mut self,
        seen: &ObservedEvent<'_>,
        at: Duration,
    ) -> impl Iterator<Item = &mut Counts> {
        let is_settling = seen.phases.healed().is_some_and(|healed| at >= healed);
        let phase = match seen.phases.place(at).filter(|_| !is_settling) {
            Some(place) => grown(&mut self.phases, place.phase),
            None => &mut self.settling,
        };
        let windows = self
            .windows
            .iter_mut()
            .filter(move |it| it.0.span.contains(&at));
        windows.map(|it| &mut it.1).chain([phase])
    }

    fn add_time(&mut self, seen: &ObservedEvent<'_>, at: Duration, series: usize, ns: u64) {
        if let Some(bin) = self.bin(seen, at) {
            bin.add(series, &[Some(ns)]);
            *bin.times.entry((series, timeline::bucket(ns))).or_default() += 1;
        }
    }

    /// `None` for a time long after the load, which must not make the bins of the load coarse.
    fn bin(&mut self, seen: &ObservedEvent<'_>, at: Duration) -> Option<&mut Counts> {
        let of_load = nanoseconds(seen.phases.healed().map_or(at, |healed| healed.min(at)));
        while of_load >= self.step_ns.saturating_mul(self.most_bins as u64)
            && self.step_ns < 1 << 56
        {
            self.step_ns *= 2;
            self.bins = self.bins.chunks(2).map(Counts::merged).collect();
        }
        let index = (nanoseconds(at) / self.step_ns) as usize;
        (index < 8 * self.most_bins).then(|| grown(&mut self.bins, index))
    }

    /// The series for which the run has the events: the number, the name, and whether it has times.
    fn series(&self, run: &RunContext<'_>) -> Vec<(usize, String, bool)> {
        let is_known = |series: usize| match series {
            TRAFFIC..LEVELS => self.has_all_fates || run.detail == DetailLevel::All,
            LEVELS..LATENCIES => run.detail >= DetailLevel::Arrivals,
            _ => true,
        };
        let names = OF_LOAD
            .iter()
            .chain(&OF_CLUSTER)
            .chain(&TIMES)
            .enumerate()
            .filter(|it| is_known(it.0));
        let own = self.own.iter().map(|((kind, name), (series, _))| {
            (
                *series,
                own_name(*kind, name),
                *kind == MaintenanceKind::Timed,
            )
        });
        names
            .map(|(series, name)| (series, (*name).to_owned(), series >= LATENCIES))
            .chain(own)
            .collect()
    }

    pub(crate) fn timeline(&self, run: &RunContext<'_>) -> Timeline {
        let mut timeline = Timeline {
            format: FORMAT,
            step_s: self.step_ns as f64 / 1e9,
            from_s: run.course.started().as_secs_f64(),
            until_s: run.healed.unwrap_or(run.end).as_secs_f64(),
            ended_s: run.end.as_secs_f64(),
            ..Timeline::default()
        };
        for (series, mut name, has_times) in self.series(run) {
            if has_times {
                let buckets = |bin: &Counts| {
                    let mut buckets = Vec::from_iter(
                        bin.times
                            .iter()
                            .filter(|it| it.0.0 == series)
                            .map(|it| (it.0.1, *it.1)),
                    );
                    buckets.sort_unstable();
                    buckets
                };
                timeline
                    .histograms
                    .insert(name.clone(), self.bins.iter().map(buckets).collect());
                name += "_mean_ms";
            }
            timeline
                .sums
                .insert(name, self.bins.iter().map(|bin| bin.of(series)).collect());
        }
        timeline
    }

    /// The figures that no other metric has, for the whole load and its phases. The total of a counter includes the time after the load.
    pub(crate) fn rates(&self, run: &RunContext<'_>) -> Vec<RateFigure> {
        let (whole, none) = (Counts::merged(&self.phases), Counts::default());
        let mut spans = vec![(
            WHOLE,
            run.phases.iter().map(|it| it.until - it.from).sum(),
            &whole,
        )];
        let counts = self.phases.iter().chain(std::iter::repeat(&none));
        spans.extend(
            run.phases
                .iter()
                .zip(counts)
                .map(|(phase, counts)| (&*phase.name, phase.until - phase.from, counts)),
        );
        spans.extend(self.windows.iter().map(|(window, counts)| {
            (
                &*window.name,
                window.phase(run.end).until - window.span.start,
                counts,
            )
        }));
        let mut all = Vec::new();
        for (series, name, _) in self
            .series(run)
            .into_iter()
            .filter(|it| it.0 >= RATES && !it.2)
        {
            let names = [format!("{name}{}", own::PER_SECOND), name];
            for figure in names.iter().filter_map(|it| FigureDefinition::named(it)) {
                for (phase, length, counts) in spans
                    .iter()
                    .filter(|it| it.0 == WHOLE || figure.has_phases())
                {
                    let mut sums = counts.of(series);
                    if *phase == WHOLE && own::is_own(figure.name) && figure.is_total() {
                        sums[0] = sums[0].saturating_add(self.settling.of(series)[0]);
                    }
                    let (metric, phase) = (figure.name.to_owned(), (*phase).to_owned());
                    all.push(RateFigure {
                        metric,
                        phase,
                        value: quotient(&figure, sums, length.as_secs_f64()),
                        count: counts.of(RATES)[1],
                    });
                }
            }
        }
        all
    }

    /// A strategy's timings in the whole run, its phases and its windows: the name of the mean, the tag, and the times.
    fn timings(&self, run: &RunContext<'_>) -> Vec<(String, String, &Distribution)> {
        let mut all = Vec::new();
        for ((kind, name), (series, whole)) in self
            .own
            .iter()
            .filter(|it| it.0.0 == MaintenanceKind::Timed)
        {
            let tag = own_name(*kind, name);
            let phases = run.phases.iter().zip(&self.phases).enumerate();
            let phases = phases.map(|(index, (phase, counts))| {
                (&phase.name, hlog::phase_tag(&tag, index), counts)
            });
            let windows = self.windows.iter().enumerate();
            let windows = windows.map(|(index, (window, counts))| {
                (&window.name, hlog::window_tag(&tag, index), counts)
            });
            all.push((format!("{tag}_mean_ms"), tag.clone(), whole));
            all.extend(phases.chain(windows).filter_map(|(span, own, counts)| {
                Some((
                    format!("{tag}_mean_ms{DURING}{span}"),
                    own,
                    counts.timings.get(series)?,
                ))
            }));
        }
        all
    }

    pub(crate) fn distributions(
        &self,
        run: &RunContext<'_>,
    ) -> impl Iterator<Item = (String, Distribution)> {
        self.timings(run)
            .into_iter()
            .map(|(_, tag, times)| (tag, times.clone()))
    }

    pub(crate) fn timing_values(&self, run: &RunContext<'_>) -> impl Iterator<Item = NamedValue> {
        self.timings(run)
            .into_iter()
            .map(|(name, _, times)| NamedValue {
                name,
                value: MaybeMeasured::Known(Value::Spread(times.spread(MS))),
            })
    }
}

fn own_name(kind: MaintenanceKind, name: &[u8]) -> String {
    let prefix = if kind == MaintenanceKind::Timed {
        own::TIMING
    } else {
        own::COUNTER
    };
    // A history may have been edited, and the tag of a histogram takes no blank.
    prefix
        .chars()
        .chain(name.iter().map(|it| {
            if it.is_ascii_alphanumeric() {
                char::from(*it)
            } else {
                '_'
            }
        }))
        .collect()
}

/// The first series of each group.
const RATES: usize = 6;
const TRAFFIC: usize = OF_LOAD.len();
const LEVELS: usize = TRAFFIC + 2;
const LATENCIES: usize = TRAFFIC + OF_CLUSTER.len();
const LEAST_STEP: Duration = Duration::from_millis(250);
/// No round duration ends near this many steps, so real runs of one plan get the same step.
const USUAL_BINS: usize = 67;
