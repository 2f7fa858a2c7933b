//! Tests like those in `sim/` and `cli/` that take too long for the first tier. CI runs them in idle time, so none may depend on a real clock.

mod causes;
mod connections;
mod dead_members;
mod elastic;
mod endings;
mod every_moment;
mod fractured_reads;
mod fuzz;
mod goals;
mod goals_and_features;
mod healing;
mod large_input;
mod lean;
mod maintenance;
mod manual;
mod observer_laws;
mod over_time;
mod predictions;
mod questions;
mod replays;
mod setups;
#[path = "../sim/simulation.rs"]
mod simulation;
mod site_figures;
mod stored_plans;
mod sweep_figures;
mod sweeps;
#[path = "../sim/workbench.rs"]
mod workbench;

// Linking the crate `tidemark` registers the built-in plans.
use tidemark as _;
