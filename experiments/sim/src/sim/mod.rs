//! The simulator: the same nodes, clients and fault model on one queue, in virtual time, from one seed.

mod calls;
mod fault;
mod happening;
mod lanes;
mod machine;
mod post;
mod world;

use anyhow::ensure;
use tidemark_harness::backend::Run;
use tidemark_plan::plan::Plan;
use tidemark_plan::plan::cost::{preloaded, size};
use tidemark_plan::workload;
use tidemark_proto::event::{Event, Milestone};
use tidemark_proto::span::Span;
use world::World;

/// Carries out a run in virtual time. `sink` gets every event that the plan keeps, in order.
pub fn simulate(
    run: &Run,
    pace: &mut Pace,
    sink: &mut dyn FnMut(Event),
) -> anyhow::Result<Milestone> {
    let mut world = World::new(&run.plan, &run.progress, sink)?;
    world.prepare()?;
    let ended = world.go(pace);
    let most = run.plan.sim.happenings;
    ensure!(
        pace.happenings < most,
        "the run reached {} of {} before hitting the limit of {most} simulator events; to go further, raise \
         sim.happenings",
        Span(world.now),
        Span(run.plan.duration.0 + run.plan.settle.0)
    );
    Ok(ended)
}

/// How much a simulation has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// Messages that arrived, alarms, and steps of the plan.
    pub happenings: u64,
}

/// Refuses values that do not fit into memory, before the system kills other programs to make room.
#[doc(hidden)]
pub fn check_memory(plan: &Plan) -> anyhow::Result<()> {
    // A machine that does not say how much memory is free may have enough.
    let about = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let free = about.lines().find_map(|line| {
        let free = line.strip_prefix("MemAvailable:")?;
        free.trim().strip_suffix(" kB")?.parse::<u64>().ok()
    });
    let free = free.map_or(u64::MAX, |kilobytes| kilobytes.saturating_mul(1024));
    let needed = preloaded(&*workload::of(&plan.workload)?);
    ensure!(
        needed < free,
        "the workload's values take {} of memory, but {} are free; choose fewer keys, or shorter \
         values",
        size(needed),
        size(free)
    );
    Ok(())
}
