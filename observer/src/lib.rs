//! Turns the events of one run into figures: it judges every read, and finds why it was stale.
//!
//! It does not know how nodes decide or networks fail, never judges a read by the clocks under test, and draws nothing.
//!
//! Begin with [`observe::observe`], then [`judge`]. These modules are about figures:
//!
//! - [`metric`] computes them. Each metric is a file there, which also defines its figures.
//! - [`definition`] says which properties a figure has. It changes only for a new kind of property.
//! - [`catalog`] is the index of all figures, in which [`lookup`] finds any figure by its name.
//! - [`measured`] lists the types of one run's results, as `metrics.json` stores them. [`rows`] turns them into `summary.csv`.
//! - [`lean`] works out from the definitions what a lean run must compute.

mod appends;
pub mod catalog;
pub mod cause;
pub mod chains;
pub mod collections;
pub mod coverage;
pub mod definition;
pub mod estimate;
mod facts;
mod fault_log;
mod figures_of_run;
pub mod hlog;
pub mod json;
pub mod judge;
pub mod lean;
pub mod lookup;
pub mod measured;
pub mod messages;
pub mod metric;
pub mod multi_key;
mod named_values;
pub mod observe;
pub mod oracle;
mod phases;
pub mod replica_contents;
pub mod ring;
pub mod rows;
mod run_figures;
mod scope;
mod scoped;
mod summary_row;
pub mod sweep;
pub mod tally;
pub mod timeline;
mod value;

// The test fixtures refer to this crate by its name. Its unit tests compile them again, because they need its own types.
#[cfg(test)]
extern crate self as tidemark_metrics;
#[cfg(test)]
#[allow(dead_code, unreachable_pub, reason = "other crates use the rest")]
#[path = "../../experiments/crates/test-support/src/figures.rs"]
mod figures;
#[cfg(test)]
#[allow(dead_code, unreachable_pub, reason = "other crates use the rest")]
#[path = "../../experiments/crates/test-support/src/overlays.rs"]
mod overlays;
#[cfg(test)]
#[allow(dead_code, unreachable_pub, reason = "other crates use the rest")]
#[path = "../../experiments/crates/test-support/src/sweeps.rs"]
mod sweeps;
