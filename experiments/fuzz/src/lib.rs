//! Draws random plans, runs them in the simulator, and checks that the store keeps its promises.
//!
//! It starts no process, and writes no report.
//!
//! Begin with [`fuzz::hunt`], then `fuzz/findings.rs`.

pub mod fuzz;
