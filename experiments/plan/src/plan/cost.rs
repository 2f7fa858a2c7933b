//! Estimates what a plan takes to run, so that a run that no machine can finish is refused beforehand.

use super::Plan;
use super::check::at;
use crate::workload::Workload;
use tidemark_proto::event::Detail;
use tidemark_proto::span::{Period, Span};
use tidemark_support::diagnostic::error::PlanError;

/// Why no machine can run the plan with this back-end, or not in reasonable time.
pub(super) fn in_backend(plan: &Plan, backend: &str) -> Option<PlanError> {
    match backend {
        "real" => links(plan).or_else(|| rate(plan)),
        _ => happenings(plan),
    }
}

/// Says how long these plans run with `seeds` seeds each, `jobs` runs at a time, and how much disk space they take.
#[must_use]
pub fn told(plans: &[&Plan], backend: &str, seeds: usize, jobs: usize) -> String {
    let runs = plans.len() * seeds;
    let bytes_of = |plan: &&Plan| {
        let happenings = match plan.events {
            Detail::All => estimated(plan),
            Detail::Arrivals => estimated(plan) * ARRIVING,
            Detail::Faults | Detail::None => 0.0,
        };
        operations(plan) * OPERATION_BYTES + happenings * HAPPENING_BYTES
    };
    let all = duration(plans, backend, seeds, jobs);
    let bytes = plans.iter().map(bytes_of).fold(1e6, f64::max);
    let (time, bytes) = (time(all.max(1.0)), size(bytes as u64));
    match runs {
        0 | 1 => format!("a run in {backend} takes about {time} and {bytes} of disk"),
        runs => format!(
            "{runs} runs in {backend} take about {time}, {jobs} at a time; each uses {bytes} of disk until it is analysed"
        ),
    }
}

/// How many seconds it takes to run these plans with `seeds` seeds each, `jobs` runs at a time.
#[doc(hidden)]
pub fn duration(plans: &[&Plan], backend: &str, seeds: usize, jobs: usize) -> f64 {
    let time_of = |plan: &&Plan| match backend {
        "real" => (seconds(plan.duration) + seconds(plan.settle)) * plan.time_scale,
        _ => A_RUN + estimated(plan) / ANALYSED,
    };
    let all: f64 = plans.iter().map(time_of).sum::<f64>() * seeds as f64;
    all / jobs.clamp(1, (plans.len() * seeds).max(1)) as f64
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
    let rate = plan.client.rate / plan.time_scale;
    let reason = format!(
        "client.rate is {}, which is {rate:.0} per wall-clock second, but real processes handle \
         at most {MOST_ARRIVALS}; choose a lower rate, a larger time_scale, or the back-end sim",
        plan.client.rate
    );
    let error = || PlanError::new(at("client.rate"), reason).label("most requests would queue up");
    (rate > MOST_ARRIVALS).then(error)
}

fn operations(plan: &Plan) -> f64 {
    plan.client.rate * (seconds(plan.duration) - seconds(plan.warmup))
}

/// Estimates the happenings of a simulated run: those of the load, and those of the nodes' periodic work.
#[doc(hidden)]
pub fn estimated(plan: &Plan) -> f64 {
    let operations = operations(plan) * AN_OPERATION * (1 + plan.replicas()) as f64;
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
    operations + A_ROUND * whole * (rounds * plan.members().len() as f64 + heartbeats)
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
#[doc(hidden)]
pub fn time(seconds: f64) -> String {
    let units = [("days", 86_400.0), ("h", 3_600.0), ("min", 60.0)];
    let unit = units
        .into_iter()
        .find(|(_, length)| seconds >= 2.0 * length);
    let (name, length) = unit.unwrap_or(("s", 1.0));
    format!("{:.0} {name}", seconds / length)
}

/// Happenings simulated per second.
const A_SECOND: f64 = 1e6;
/// Happenings per operation, for its coordinator and for each replica.
const AN_OPERATION: f64 = 3.0;
/// Happenings per node and period of periodic work: messages to other nodes, and their replies.
const A_ROUND: f64 = 4.0;
/// Happenings simulated, written and analysed per second.
const ANALYSED: f64 = 5e4;
/// The fixed cost of a run in seconds.
const A_RUN: f64 = 0.05;
const OPERATION_BYTES: f64 = 600.0;
const HAPPENING_BYTES: f64 = 140.0;
/// The share of happenings that is written if only arrivals are kept.
const ARRIVING: f64 = 0.6;
/// More than any machine's memory.
const MOST_BYTES: u64 = 1_000_000_000_000;
/// Ports that nothing else on a machine needs.
const MOST_PORTS: usize = 60_000;
/// Per second. Each waiting arrival takes some kilobytes of the runner's memory.
const MOST_ARRIVALS: f64 = 1_000_000.0;
