//! Tests that run plans in the simulator.

mod answers;
mod causes;
mod connections;
mod determinism;
mod elastic;
mod endings;
mod failures;
mod fuzz;
mod levels;
mod logs;
mod machines;
mod negative;
mod overload;
mod plots;
mod predictions;
mod questions;
mod replays;
mod role_faults;
mod scripts;
mod site_faults;
mod site_figures;
mod stored_plans;
mod sweep_figures;
mod sweeps;
mod updates;
mod ycsb;
