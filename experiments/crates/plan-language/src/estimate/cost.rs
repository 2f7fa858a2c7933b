//! Estimates the events, memory and disk space that a plan takes, so that a run that no machine can finish is refused beforehand.

use crate::Plan;
use crate::backends::is_real;
use crate::errors::at;
use crate::estimate::faults::FaultCounts;
use crate::estimate::load_sample::LoadSample;
use crate::workload::{self, Workload};
use tidemark_console::diagnostic::error::PlanError;
use tidemark_core::event::DetailLevel;
use tidemark_core::span::{Period, Span};
use tidemark_metrics::judge::HORIZON;

/// Refuses a plan that is too large for this back-end: one that needs too many ports or too high a rate on real processes, or too many
/// events in the simulator.
pub(crate) fn in_backend(plan: &Plan, backend: &str) -> Option<PlanError> {
    if is_real(backend) {
        check_ports(plan).or_else(|| check_rate(plan))
    } else {
        check_event_limit(plan)
    }
}

/// Says how much disk space `runs` runs of these plans take.
pub(crate) fn describe_disk(plans: &[&Plan], backend: &str, runs: usize) -> String {
    let history = plans
        .iter()
        .map(|plan| history_bytes(plan))
        .fold(0.0, f64::max);
    let disk = |bytes: f64| size((REPORT_BYTES + bytes) as u64);
    match runs {
        0 | 1 => format!("its results take {} of disk", disk(history)),
        _ if is_real(backend) => format!(
            "each run uses {} of disk until it is analysed",
            disk(history)
        ),
        _ => format!(
            "their results take {} of disk",
            disk(runs as f64 * FIGURES_BYTES)
        ),
    }
}

/// Estimates how many bytes of disk a run takes with its history.
#[must_use]
pub fn disk_with_history(plan: &Plan) -> f64 {
    REPORT_BYTES + history_bytes(plan)
}

/// Estimates how many bytes of memory a simulated run needs at its peak.
#[must_use]
pub fn memory(plan: &Plan) -> u64 {
    let value_bytes = mean_value_bytes(plan);
    let nodes = plan.members().len() as f64;
    let tracked_operations = operations(plan).min(HORIZON as f64);
    let key_memory = match workload::trace_of(&plan.workload) {
        Some(trace) => {
            let keys = trace.summary().keys as f64;
            let all_value_bytes = trace
                .summary()
                .bytes
                .map_or(keys * value_bytes, |bytes| bytes as f64);
            keys * (plan.replicas() as f64 * COPY_MEMORY + KEY_MEMORY) + 1.5 * all_value_bytes
        }
        None => {
            let sample = LoadSample::of(plan);
            let inserts = sample.inserts * operations(plan);
            let siblings = sample.lasting_writes * operations(plan);
            (initial_copies(plan) + inserts * plan.replicas() as f64) * COPY_MEMORY
                + (initial_keys(plan) + inserts) * (KEY_MEMORY + 1.5 * value_bytes)
                + siblings * value_bytes
        }
    };
    let check_memory = if plan.checks_promises() {
        operations(plan) * CHECK_MEMORY
    } else {
        0.0
    };
    let faults = FaultCounts::of(plan);
    (BASE_MEMORY
        + faults.occurrences * OCCURRENCE_MEMORY
        + faults.phases * PHASE_MEMORY
        + nodes * nodes * LINK_MEMORY
        + key_memory
        + check_memory
        + tracked_operations * OPERATION_MEMORY) as u64
}

/// Roughly the mean length of a written value.
pub(crate) fn mean_value_bytes(plan: &Plan) -> f64 {
    if let Some(trace) = workload::trace_of(&plan.workload)
        && let Some(bytes) = trace.summary().bytes
    {
        return bytes as f64 / trace.summary().keys.max(1) as f64;
    }
    workload::of(&plan.workload).map_or(0.0, |workload| {
        let lengths = workload.value_bytes();
        lengths.least().midpoint(lengths.greatest()) as f64
    })
}

/// The number of stored copies of the initial keys, over all nodes.
pub(crate) fn initial_copies(plan: &Plan) -> f64 {
    workload::of(&plan.workload).map_or(0, |workload| workload.records()) as f64
        * plan.replicas() as f64
}

/// Estimates the size of one run's history on disk.
fn history_bytes(plan: &Plan) -> f64 {
    let keys = initial_keys(plan);
    let share = match plan.events {
        DetailLevel::All => 1.0,
        DetailLevel::Arrivals => ARRIVAL_SHARE,
        DetailLevel::Faults | DetailLevel::None => 0.0,
    };
    let requests = requests(plan) + keys;
    let events = requests * events_per_operation(plan) + background_events(plan);
    requests * OPERATION_BYTES + events * share * EVENT_BYTES
}

/// How many keys get an initial value, either before the load begins or before each visibility probe.
pub(crate) fn initial_keys(plan: &Plan) -> f64 {
    let Ok(workload) = workload::of(&plan.workload) else {
        return 0.0;
    };
    if !workload.lead().is_zero() {
        // Each probe has a key of its own.
        operations(plan)
    } else if plan.hides_untouched_keys() {
        // After a bulk load, only the keys that an operation touches are in the history.
        operations(plan).min(workload.records() as f64)
    } else {
        workload.records() as f64
    }
}

/// Estimates the events of one operation, at its coordinator and at all replicas.
pub(crate) fn events_per_operation(plan: &Plan) -> f64 {
    EVENTS_PER_PARTICIPANT * (1 + plan.replicas()) as f64
}

/// A lower bound on the total bytes of the values that are written before the load begins.
#[must_use]
pub fn preloaded(workload: &dyn Workload) -> u64 {
    let bytes = workload.value_bytes().least();
    workload.records().saturating_mul(bytes)
}

/// Refuses a workload whose initial values would fit into no machine's memory.
pub(crate) fn check_preload_size(workload: &dyn Workload) -> Option<PlanError> {
    let bytes = preloaded(workload);
    let reason = format!(
        "workload has {} of values, but at most {} are allowed; choose fewer keys, or shorter \
         values",
        size(bytes),
        size(MAX_BYTES)
    );
    (bytes > MAX_BYTES).then(|| PlanError::new(at("workload"), reason).label("they stay in memory"))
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

/// Refuses a simulation that would need more events than `sim.happenings` allows.
fn check_event_limit(plan: &Plan) -> Option<PlanError> {
    // The rate of a closed loop is only a guess, which is no reason to refuse a plan. The run itself still stops at the limit.
    let needed = if plan.client.is_closed_loop() {
        background_events(plan)
    } else {
        estimated(plan)
    };
    let limit = plan.sim.happenings;
    let less_load = match workload::trace_of(&plan.workload) {
        Some(_) => "fewer operations of the trace (workload.rows, workload.columns.repeat)",
        None => "a shorter duration, a lower client.rate",
    };
    let reason = format!(
        "duration is {}: the simulator would need {} events in {}, but sim.happenings is {}; \
         choose {less_load} or longer periods for repair and membership, or raise sim.happenings",
        plan.duration,
        rounded_count(needed),
        time(needed / EVENTS_PER_SECOND),
        rounded_count(limit as f64),
    );
    let error = || PlanError::new(at("duration"), reason).also(at("sim.happenings"));
    (needed > limit as f64).then(|| error().label("too much happens in that time"))
}

/// Refuses a real run that needs more ports than one machine has: the fault proxy takes one for each link.
fn check_ports(plan: &Plan) -> Option<PlanError> {
    let members = plan.members().len();
    let clients = usize::from(plan.last_client());
    let links = members * (members - 1 + clients);
    let reason = format!(
        "cluster has {members} nodes and {clients} clients: each of {links} links needs a port, \
         but a machine has {MAX_PORTS} to spare; choose fewer, or the back-end sim"
    );
    (links > MAX_PORTS).then(|| PlanError::new(at("cluster"), reason).label("too many links"))
}

/// Refuses a rate that real processes on one machine cannot handle, because the waiting requests would fill its memory.
fn check_rate(plan: &Plan) -> Option<PlanError> {
    let open_loops = plan
        .client
        .by_group()
        .into_iter()
        .filter(|options| !options.is_closed_loop());
    let rate = open_loops
        .map(|options| options.rates().peak())
        .sum::<f64>()
        / plan.time_scale;
    let reason = format!(
        "client.rate is {}, which is {rate:.0} per wall-clock second, but real processes handle \
         at most {MAX_ARRIVALS_PER_SECOND}; choose a lower rate, a larger time_scale, or the back-end sim",
        plan.client.rates().peak()
    );
    let error = || PlanError::new(at("client.rate"), reason).label("most requests would queue up");
    (rate > MAX_ARRIVALS_PER_SECOND).then(error)
}

/// The expected number of operations in the load.
pub(crate) fn operations(plan: &Plan) -> f64 {
    match workload::trace_of(&plan.workload) {
        Some(trace) => trace.summary().operations() as f64,
        None => plan
            .client
            .rates()
            .arrivals(seconds(plan.duration) - seconds(plan.warmup)),
    }
}

/// The expected number of reads and writes in the load. An operation can take several, such as a write and the read before it.
pub(crate) fn requests(plan: &Plan) -> f64 {
    if let Ok(workload) = workload::of(&plan.workload)
        && let Some(script) = workload.script()
    {
        return script.operations() as f64;
    }
    operations(plan) * LoadSample::of(plan).requests
}

/// Estimates the events of a simulated run: those of the load, and those of the nodes' periodic work.
pub fn estimated(plan: &Plan) -> f64 {
    operations(plan) * events_per_operation(plan) + background_events(plan)
}

/// Estimates the events of the nodes' periodic work, such as gossip and anti-entropy.
pub(crate) fn background_events(plan: &Plan) -> f64 {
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
    let rounds_per_second: f64 = periods.map(|period| 1.0 / seconds(Span(period.0))).sum();
    let run_seconds = seconds(plan.duration) + seconds(plan.settle);
    let log_heartbeats_per_second = plan.log().map_or(0.0, |log| {
        f64::from(log.partitions) * log.n as f64 / seconds(Span(log.heartbeat.0))
    });
    let stream_messages_per_second = plan.replication.stream().map_or(0.0, |stream| {
        let nodes = f64::from(plan.cluster.nodes);
        let busy = (nodes / seconds(Span(stream.period.0))).min(plan.client.rates().peak() * nodes);
        nodes * (busy + nodes / seconds(Span(stream.heartbeat())))
    });
    EVENTS_PER_ROUND
        * run_seconds
        * (rounds_per_second * plan.members().len() as f64
            + log_heartbeats_per_second
            + stream_messages_per_second)
}

/// A count in words, like `3 million`.
fn rounded_count(count: f64) -> String {
    let units = [("billion", 1e9), ("million", 1e6)];
    match units.into_iter().find(|(_, size)| count >= *size) {
        Some((name, size)) => format!("{:.0} {name}", count / size),
        None => format!("{count:.0}"),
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
const EVENTS_PER_SECOND: f64 = 1e6;
/// Events that an operation causes at each participant: its coordinator and each replica.
const EVENTS_PER_PARTICIPANT: f64 = 3.0;
/// The number of events that one round of periodic work, such as gossip, causes for each node: messages to other nodes, and their replies.
const EVENTS_PER_ROUND: f64 = 4.0;
const REPORT_BYTES: f64 = 0.7e6;
/// The disk space that a run takes without its history.
pub const FIGURES_BYTES: f64 = 0.4e6;
const OPERATION_BYTES: f64 = 600.0;
const EVENT_BYTES: f64 = 140.0;
/// The share of events that is written to the history if the plan sets `events = "arrivals"`.
const ARRIVAL_SHARE: f64 = 0.3;
/// Bytes of memory for the program itself.
const BASE_MEMORY: f64 = 100e6;
/// Bytes of memory for each pair of nodes.
const LINK_MEMORY: f64 = 2_000.0;
/// Bytes of memory for each stored copy of a key.
const COPY_MEMORY: f64 = 320.0;
/// Bytes of memory for each key that the observer tracks.
const KEY_MEMORY: f64 = 2_500.0;
/// Bytes of memory for each operation that the observer tracks.
const OPERATION_MEMORY: f64 = 1_000.0;
/// Bytes of memory that the check of promises adds for each operation.
const CHECK_MEMORY: f64 = 1_800.0;
/// Bytes of memory for each time that a fault strikes.
const OCCURRENCE_MEMORY: f64 = 3_000.0;
/// Bytes of memory for the figures of each phase.
const PHASE_MEMORY: f64 = 120e3;
/// The limit on the total size of the initial values. No machine has this much memory.
const MAX_BYTES: u64 = 1_000_000_000_000;
/// The number of ports that a machine has to spare.
const MAX_PORTS: usize = 60_000;
/// The highest arrival rate for real processes. Each waiting request takes some kilobytes of the runner's memory.
const MAX_ARRIVALS_PER_SECOND: f64 = 1_000_000.0;
