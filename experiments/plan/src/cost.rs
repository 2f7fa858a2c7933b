//! Estimates what a plan takes to run, so that a run that no machine can finish is refused beforehand.

use super::Plan;
use super::backends::is_real;
use super::members::steps;
use crate::client::ContextPolicy;
use crate::errors::at;
use crate::workload::PlannedOperation;
use crate::workload::{self, Workload};
use tidemark_core::event::DetailLevel;
use tidemark_core::id::NodeId;
use tidemark_core::span::{Period, Span};
use tidemark_metrics::judge::{ConflictModel, HORIZON};
use tidemark_replica::random;
use tidemark_support::diagnostic::error::PlanError;

/// Why no machine can run the plan with this back-end, or not in reasonable time.
pub(super) fn in_backend(plan: &Plan, backend: &str) -> Option<PlanError> {
    match backend {
        _ if is_real(backend) => links(plan).or_else(|| rate(plan)),
        _ => happenings(plan),
    }
}

/// Says how long these plans run with `seeds` seeds each, `jobs` runs at a time, and how much disk space they take.
#[must_use]
pub fn describe(plans: &[&Plan], backend: &str, seeds: usize, jobs: usize) -> String {
    let runs = plans.len() * seeds;
    let history = plans
        .iter()
        .map(|plan| history_bytes(plan))
        .fold(0.0, f64::max);
    let time = time(duration(plans, backend, seeds, jobs));
    let disk = |bytes: f64| size((REPORT_BYTES + bytes) as u64);
    let text = match (runs, backend) {
        (0 | 1, _) => format!(
            "a run in {backend} takes about {time} and {} of disk",
            disk(history)
        ),
        (_, "sim") => format!(
            "{runs} runs in sim take about {time}, {jobs} at a time, and {} of disk",
            disk(runs as f64 * FIGURES_BYTES)
        ),
        _ => format!(
            "{runs} runs in {backend} take about {time}, {jobs} at a time; each uses {} of disk until it is analysed",
            disk(history)
        ),
    };
    match plans
        .iter()
        .map(|it| memory(it))
        .max()
        .filter(|_| !is_real(backend))
    {
        Some(bytes) => format!("{text}; a run needs about {} of memory", size(bytes)),
        None => text,
    }
}

/// About how many bytes a simulated run needs at its peak.
#[must_use]
pub fn memory(plan: &Plan) -> u64 {
    let value = workload::of(&plan.workload).map_or(0, |it| {
        it.value_bytes()
            .least()
            .midpoint(it.value_bytes().greatest())
    }) as f64;
    let (nodes, operations) = (
        plan.members().len() as f64,
        operations(plan).min(HORIZON as f64),
    );
    let of_keys = match workload::trace_of(&plan.workload) {
        Some(trace) => {
            let (keys, bytes) = (trace.summary().keys as f64, trace.summary().bytes);
            keys * (plan.replicas() as f64 * COPY_MEMORY + KEY_MEMORY)
                + 1.5 * bytes.map_or(keys * value, |it| it as f64)
        }
        None => {
            let [inserts, siblings] = growth(plan);
            (copies(plan) + inserts * plan.replicas() as f64) * COPY_MEMORY
                + (keys(plan) + inserts) * (KEY_MEMORY + 1.5 * value)
                + siblings * value
        }
    };
    let of_operation = OPERATION_MEMORY * if plan.check_promises { 10.0 } else { 1.0 };
    (LEAST_MEMORY + nodes * nodes * LINK_MEMORY + of_keys + operations * of_operation) as u64
}

/// How many keys the load inserts, and how many of its writes stay as siblings. A sample of the workload gives their shares.
fn growth(plan: &Plan) -> [f64; 2] {
    let Ok(mut workload) = workload::of(&plan.workload) else {
        return [0.0; 2];
    };
    let keeps_all =
        plan.client.update == ContextPolicy::Blind && plan.view() == ConflictModel::Siblings;
    let (mut chance, mut counts) = (random::stream(1, "cost", NodeId::client(1)), [0.0; 2]);
    for operation in std::iter::from_fn(|| workload.next(&mut chance)).take(SAMPLE) {
        counts[0] += f64::from(matches!(operation, PlannedOperation::Insert(_)));
        counts[1] += f64::from(matches!(operation, PlannedOperation::Update(_)) && keeps_all);
    }
    counts.map(|it| it / SAMPLE as f64 * operations(plan))
}

/// The copies of initial keys on all nodes.
fn copies(plan: &Plan) -> f64 {
    workload::of(&plan.workload).map_or(0, |it| it.records()) as f64 * plan.replicas() as f64
}

/// How many seconds it takes to run these plans with `seeds` seeds each, `jobs` runs at a time.
pub fn duration(plans: &[&Plan], backend: &str, seeds: usize, jobs: usize) -> f64 {
    let runs = plans.len() * seeds;
    let time_of = |plan: &&Plan| match backend {
        _ if is_real(backend) => (seconds(plan.duration) + seconds(plan.settle)) * plan.time_scale,
        _ => simulated(plan, runs == 1),
    };
    let all: f64 = plans.iter().map(time_of).sum::<f64>() * seeds as f64;
    let report = if runs == 1 {
        A_RUNS_REPORT
    } else {
        A_SWEEPS_REPORT
    };
    report + all / jobs.clamp(1, runs.max(1)) as f64
}

/// How many seconds a simulated run takes, with its figures.
fn simulated(plan: &Plan, keeps_history: bool) -> f64 {
    let mut each = SECONDS_PER_EVENT;
    if !steps(plan).is_empty() {
        each += READ_BACK;
    } else if keeps_history && plan.events == DetailLevel::All {
        each += WRITTEN;
    }
    if plan.check_promises {
        each += CHECKED;
    }
    let keys = keys(plan);
    A_RUN
        + (estimated(plan) + keys * per_operation(plan)) * each
        + keys * A_KEY
        + copies(plan) * A_COPY
}

fn history_bytes(plan: &Plan) -> f64 {
    let keys = keys(plan);
    let share = match plan.events {
        DetailLevel::All => 1.0,
        DetailLevel::Arrivals => ARRIVING,
        DetailLevel::Faults | DetailLevel::None => 0.0,
    };
    let happenings = estimated(plan) + keys * per_operation(plan);
    (operations(plan) + keys) * OPERATION_BYTES + happenings * share * EVENT_BYTES
}

/// How many keys get a first value beside the load: before it begins, or before each probe.
fn keys(plan: &Plan) -> f64 {
    workload::of(&plan.workload).map_or(0.0, |workload| match workload.lead().is_zero() {
        true if plan.sim.bulk_load => operations(plan).min(workload.records() as f64),
        true => workload.records() as f64,
        false => operations(plan),
    })
}

fn per_operation(plan: &Plan) -> f64 {
    AN_OPERATION * (1 + plan.replicas()) as f64
}

/// The least size in bytes of the values written before the load begins.
#[must_use]
pub fn preloaded(workload: &dyn Workload) -> u64 {
    let bytes = workload.value_bytes().least();
    workload.records().saturating_mul(bytes)
}

pub(super) fn values(workload: &dyn Workload) -> Option<PlanError> {
    let bytes = preloaded(workload);
    let reason = format!(
        "workload has {} of values, but at most {} are allowed; choose fewer keys, or shorter \
         values",
        size(bytes),
        size(MOST_BYTES)
    );
    (bytes > MOST_BYTES)
        .then(|| PlanError::new(at("workload"), reason).label("they stay in memory"))
}

/// A size in a readable unit, like `1.5 GB`.
#[must_use]
pub fn size(bytes: u64) -> String {
    let bytes = bytes as f64;
    let units = [("TB", 1e12), ("GB", 1e9), ("MB", 1e6)];
    let unit = units.into_iter().find(|(_, size)| bytes >= *size);
    let (name, size) = unit.unwrap_or(("kB", 1e3));
    let digits = usize::from(bytes < 10.0 * size);
    let number = format!("{:.digits$}", bytes / size);
    format!("{} {name}", number.trim_end_matches(".0"))
}

fn happenings(plan: &Plan) -> Option<PlanError> {
    let (needed, most) = (estimated(plan), plan.sim.happenings);
    let reason = format!(
        "duration is {}: the simulator would need {} events in {}, but sim.happenings is {}; \
         choose a shorter duration, a lower client.rate or longer periods for repair and membership, or raise sim.happenings",
        plan.duration,
        count(needed),
        time(needed / A_SECOND),
        count(most as f64),
    );
    let error = || PlanError::new(at("duration"), reason).also(at("sim.happenings"));
    (needed > most as f64).then(|| error().label("too much happens in that time"))
}

fn links(plan: &Plan) -> Option<PlanError> {
    let (members, clients) = (plan.members().len(), usize::from(plan.client.count));
    let links = members * (members - 1 + clients);
    let reason = format!(
        "cluster has {members} nodes and {clients} clients: each of {links} links needs a port, \
         but a machine has {MOST_PORTS} to spare; choose fewer, or the back-end sim"
    );
    (links > MOST_PORTS).then(|| PlanError::new(at("cluster"), reason).label("too many links"))
}

/// Refuses more arrivals than processes on one machine can answer: those that wait would fill its memory.
fn rate(plan: &Plan) -> Option<PlanError> {
    let rate = plan.client.rates().peak() / plan.time_scale;
    let reason = format!(
        "client.rate is {}, which is {rate:.0} per wall-clock second, but real processes handle \
         at most {MOST_ARRIVALS}; choose a lower rate, a larger time_scale, or the back-end sim",
        plan.client.rates().peak()
    );
    let error = || PlanError::new(at("client.rate"), reason).label("most requests would queue up");
    (rate > MOST_ARRIVALS).then(error)
}

fn operations(plan: &Plan) -> f64 {
    match workload::trace_of(&plan.workload) {
        Some(trace) => trace.summary().operations() as f64,
        None => plan
            .client
            .rates()
            .arrivals(seconds(plan.duration) - seconds(plan.warmup)),
    }
}

/// Estimates the events of a simulated run: those of the load, and those of the nodes' periodic work.
pub fn estimated(plan: &Plan) -> f64 {
    let operations = operations(plan) * per_operation(plan);
    let options = [&plan.membership, &plan.deletion]
        .into_iter()
        .chain(&plan.repair);
    let periods = options.flat_map(|choice| {
        let pace = choice
            .options
            .get("pace")
            .and_then(|pace| pace.get("every"));
        [choice.options.get("period"), pace]
    });
    let periods = periods.filter_map(|period| period?.as_str()?.parse::<Period>().ok());
    let rounds: f64 = periods.map(|period| 1.0 / seconds(Span(period.0))).sum();
    let whole = seconds(plan.duration) + seconds(plan.settle);
    let heartbeats = plan.log().map_or(0.0, |log| {
        f64::from(log.partitions) * log.n as f64 / seconds(Span(log.heartbeat.0))
    });
    let streams = plan.replication.stream().map_or(0.0, |stream| {
        let nodes = f64::from(plan.cluster.nodes);
        let busy = (nodes / seconds(Span(stream.period.0))).min(plan.client.rates().peak() * nodes);
        nodes * (busy + nodes / seconds(Span(stream.heartbeat())))
    });
    operations + A_ROUND * whole * (rounds * plan.members().len() as f64 + heartbeats + streams)
}

fn count(many: f64) -> String {
    let units = [("billion", 1e9), ("million", 1e6)];
    match units.into_iter().find(|(_, size)| many >= *size) {
        Some((name, size)) => format!("{:.0} {name}", many / size),
        None => format!("{many:.0}"),
    }
}

fn seconds(span: Span) -> f64 {
    span.0.as_secs_f64()
}

/// A time in a readable unit, like `3 min`.
pub fn time(seconds: f64) -> String {
    let units = [("days", 86_400.0), ("h", 3_600.0), ("min", 60.0)];
    let unit = units
        .into_iter()
        .find(|(_, length)| seconds >= 2.0 * length);
    let (name, length) = unit.unwrap_or(("s", 1.0));
    let digits = usize::from(seconds < 2.0);
    format!("{:.digits$} {name}", seconds.max(0.1) / length)
}

/// Events simulated per second.
const A_SECOND: f64 = 1e6;
/// Events per operation, for its coordinator and for each replica.
const AN_OPERATION: f64 = 3.0;
/// Events per node and period of periodic work: messages to other nodes, and their replies.
const A_ROUND: f64 = 4.0;
/// Seconds to simulate an event and compute figures from it.
const SECONDS_PER_EVENT: f64 = 1.6e-6;
/// What is added if its events are written, if they are also read back, and if promises are checked.
const WRITTEN: f64 = 0.7e-6;
const READ_BACK: f64 = 4e-6;
const CHECKED: f64 = 10e-6;
/// The seconds that each key, each run, and the plots of a report take.
const A_KEY: f64 = 20e-6;
const A_COPY: f64 = 1e-6;
const SAMPLE: usize = 200;
const A_RUN: f64 = 0.01;
const A_RUNS_REPORT: f64 = 0.15;
const A_SWEEPS_REPORT: f64 = 0.05;
const REPORT_BYTES: f64 = 0.7e6;
/// What is left of a run without its history.
const FIGURES_BYTES: f64 = 0.25e6;
const OPERATION_BYTES: f64 = 600.0;
const EVENT_BYTES: f64 = 140.0;
/// The share of events that is written if only arrivals are kept.
const ARRIVING: f64 = 0.3;
/// Bytes of memory for the program, a pair of nodes, a stored copy, and a key and an operation that the observer follows.
const LEAST_MEMORY: f64 = 100e6;
const LINK_MEMORY: f64 = 2_000.0;
const COPY_MEMORY: f64 = 320.0;
const KEY_MEMORY: f64 = 2_500.0;
const OPERATION_MEMORY: f64 = 1_000.0;
/// More than any machine's memory.
const MOST_BYTES: u64 = 1_000_000_000_000;
/// Ports that nothing else on a machine needs.
const MOST_PORTS: usize = 60_000;
/// Per second. Each waiting arrival takes some kilobytes of the runner's memory.
const MOST_ARRIVALS: f64 = 1_000_000.0;
