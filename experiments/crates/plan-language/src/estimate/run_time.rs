//! Estimates how long a plan takes to run, or says why that cannot be known.
//!
//! The constants are fitted to the built-in plans, in a release build on a 2 GHz Xeon. `docs/benchmarks.md` says how well they fit.

use crate::backends::is_real;
use crate::estimate::cost::{self, size, time};
use crate::estimate::faults::FaultCounts;
use crate::estimate::load_sample::{LoadSample, writes_replace_nothing};
use crate::source::sources;
use crate::{Plan, workload};
use tidemark_console::bundle::is_dev_build;
use tidemark_core::event::DetailLevel;
use tidemark_stats::words::count;
use tidemark_store_interface::system::OWN;

/// Says how long these plans run with `seeds` seeds each, `jobs` runs at a time, and how much disk space and memory they take.
#[must_use]
pub fn describe(plans: &[&Plan], backend: &str, seeds: usize, jobs: usize) -> String {
    let runs = plans.len() * seeds;
    let obstacle = plans.iter().find_map(|plan| why_unknown(plan, backend));
    let time = time(duration(plans, backend, seeds, jobs));
    let run_count = count(runs as u64);
    let mut parts = vec![match (runs, obstacle) {
        (0 | 1, None) => format!("a run in {backend} takes about {time}"),
        (0 | 1, Some(reason)) => {
            format!("there is no estimate of the time for a run in {backend}, because {reason}")
        }
        (_, None) => format!("{run_count} runs in {backend} take about {time}, {jobs} at a time"),
        (_, Some(reason)) => format!(
            "there is no estimate of the time for {run_count} runs in {backend}, because {reason}"
        ),
    }];
    if is_real(backend) && plans.iter().any(|plan| plan.system.kind != OWN) {
        parts.push("the store needs extra time to start".to_owned());
    }
    // Disk space and memory grow with the operations, whose number is not known in a closed loop.
    if !plans.iter().any(|plan| plan.client.is_closed_loop()) {
        parts.push(cost::describe_disk(plans, backend, runs));
        let memory = plans.iter().map(|plan| cost::memory(plan)).max();
        if let Some(bytes) = memory.filter(|_| !is_real(backend)) {
            // Each message about a key carries all its versions, which the estimate leaves out.
            parts.push(if plans.iter().any(|plan| piles_up_versions(plan)) {
                format!(
                    "a run's memory starts at about {}, and grows with the versions",
                    size(bytes)
                )
            } else {
                format!("a run needs about {} of memory", size(bytes))
            });
        }
    }
    parts.join("; ")
}

/// Estimates how many seconds it takes to run these plans with `seeds` seeds each, `jobs` runs at a time. Where [`describe`] gives no
/// estimate, this is only a guess.
#[must_use]
pub fn duration(plans: &[&Plan], backend: &str, seeds: usize, jobs: usize) -> f64 {
    let runs = plans.len() * seeds;
    let time_of = |plan: &&Plan| {
        if is_real(backend) {
            SECONDS_TO_START_PROCESSES
                + (plan.duration.0 + plan.settle.0).as_secs_f64() * plan.time_scale
        } else {
            simulation_seconds(plan) * build_slowdown()
        }
    };
    let total_seconds = plans.iter().map(time_of).sum::<f64>() * seeds as f64;
    SECONDS_PER_REPORT + total_seconds / jobs.clamp(1, runs.max(1)) as f64
}

/// The factor by which this build of the program simulates more slowly than a release build; 1 for a release build.
#[must_use]
pub fn build_slowdown() -> f64 {
    if is_dev_build() {
        DEV_BUILD_SLOWDOWN
    } else {
        1.0
    }
}

/// Why the time of a run cannot be estimated within a factor of three; `None` if it can.
#[must_use]
pub fn why_unknown(plan: &Plan, backend: &str) -> Option<&'static str> {
    // A run on real processes takes its planned time, whatever its load is.
    if is_real(backend) {
        return None;
    }
    let mut strategies = [&plan.replication, &plan.versioning]
        .into_iter()
        .chain(&plan.repair)
        .chain(&plan.selection);
    let has_plugin = strategies.any(|strategy| strategy.declaration().is_some());
    if plan.system.kind != OWN {
        Some("that depends on the speed of the nodes' program")
    } else if plan.replication.kind == sources::KIND {
        Some("that depends on the protocol's Python code")
    } else if has_plugin || workload::data_type(&plan.workload).is_some() {
        Some("that depends on code that is not built in")
    } else if plan.client.is_closed_loop() {
        Some("the store's speed decides how many operations a closed loop has")
    } else if piles_up_versions(plan) {
        Some("writes that replace nothing make each operation slower than the last")
    } else if plan.spec().fault.len() > MAX_NETWORK_FAULTS {
        Some("so many network faults cause an unknown amount of extra work")
    } else {
        None
    }
}

/// True if keys may collect so many siblings or elements that handling them takes most of the time.
fn piles_up_versions(plan: &Plan) -> bool {
    // How often a trace writes its busiest keys is not known.
    if let Some(trace) = workload::trace_of(&plan.workload) {
        let lasting_writes = if writes_replace_nothing(plan) {
            trace.summary().puts
        } else {
            0
        };
        return lasting_writes.max(trace.siblings_at_once(plan)) as f64 > MANY_VERSIONS;
    }
    let sample = LoadSample::of(plan);
    cost::operations(plan) * sample.lasting_writes * sample.same_key > MANY_VERSIONS
}

/// Estimates how many seconds it takes to simulate one run and compute its figures.
fn simulation_seconds(plan: &Plan) -> f64 {
    let keys = cost::initial_keys(plan);
    let requests = cost::requests(plan) + keys;
    let background_events = cost::background_events(plan) * gossip_weight(plan);
    let faults = FaultCounts::of(plan);
    // A node that restarts loads each of its copies, and reports it.
    let copies_per_node = cost::initial_copies(plan) / f64::from(plan.cluster.nodes);
    let events = requests * cost::events_per_operation(plan)
        + background_events
        + faults.restarts * copies_per_node;
    SECONDS_PER_RUN
        + faults.occurrences * SECONDS_PER_OCCURRENCE
        + faults.phases * SECONDS_PER_PHASE
        + events * seconds_per_event(plan)
        + requests * cost::mean_value_bytes(plan) * SECONDS_PER_VALUE_BYTE
        + keys * SECONDS_PER_KEY
        + cost::initial_copies(plan) * SECONDS_PER_COPY
}

/// The cost of simulating one event of periodic work, in ordinary events. A heartbeat message lists every node, so it grows with the
/// cluster.
fn gossip_weight(plan: &Plan) -> f64 {
    if plan.membership.kind == "heartbeat" {
        1.0 + f64::from(plan.cluster.nodes) / HEARTBEATS_PER_EVENT
    } else {
        1.0
    }
}

/// The seconds to simulate an event, to compute figures from it, and to check promises if the plan asks for that.
fn seconds_per_event(plan: &Plan) -> f64 {
    let for_figures = match plan.events {
        _ if !plan.figures.is_all() => 0.0,
        DetailLevel::None => 0.4e-6,
        DetailLevel::Faults => 0.9e-6,
        DetailLevel::Arrivals => 1.6e-6,
        DetailLevel::All => 2.6e-6,
    };
    let for_promises = if plan.checks_promises() { 3e-6 } else { 0.0 };
    SECONDS_TO_SIMULATE_EVENT + for_figures + for_promises
}

/// The factor by which a development build, as `cargo run` makes it, simulates more slowly than a release build.
const DEV_BUILD_SLOWDOWN: f64 = 1.8;
/// Seconds to simulate an event, with only the basic figures.
const SECONDS_TO_SIMULATE_EVENT: f64 = 1.3e-6;
/// Seconds that each byte of a value adds to a request.
const SECONDS_PER_VALUE_BYTE: f64 = 0.4e-9;
/// Seconds that each initial key adds to a simulation.
const SECONDS_PER_KEY: f64 = 20e-6;
/// Seconds that each stored copy of an initial key adds to a simulation.
const SECONDS_PER_COPY: f64 = 1e-6;
/// Seconds that each time that a fault strikes adds to a simulation.
const SECONDS_PER_OCCURRENCE: f64 = 30e-6;
/// Seconds to compute and write the figures of one phase.
const SECONDS_PER_PHASE: f64 = 3e-3;
const SECONDS_PER_RUN: f64 = 0.02;
const SECONDS_PER_REPORT: f64 = 0.15;
const SECONDS_TO_START_PROCESSES: f64 = 0.3;
/// Merging the heartbeats of this many nodes takes as long as one ordinary event.
const HEARTBEATS_PER_EVENT: f64 = 20.0;
/// A plan with more network faults than this gets no estimate of its run time, because faults cause retries, repairs and events that the
/// estimate leaves out. For example, the 17 network faults and the crashes of `hard-weather` make that plan take six times as long.
const MAX_NETWORK_FAULTS: usize = 4;
/// If a typical key ends with more versions than this, the run time is not estimated. With this many versions for each key, a run takes
/// about twice as long as with one.
const MANY_VERSIONS: f64 = 50.0;
