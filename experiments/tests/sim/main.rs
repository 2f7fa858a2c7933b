//! Tests that run plans in the simulator.

mod anomalies;
mod answers;
mod causes;
mod comparisons;
mod determinism;
mod durability;
mod effort;
mod elastic;
mod endings;
mod fuzz;
mod levels;
mod logs;
mod machines;
mod negative;
mod overlay;
mod overload;
mod predictions;
mod questions;
mod replays;
mod scripts;
mod site_faults;
mod site_figures;
mod sweeps;
mod updates;
mod wars;
mod ycsb;
