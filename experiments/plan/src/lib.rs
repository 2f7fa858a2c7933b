//! Reads, checks and varies plans, and builds their workloads.
//!
//! It runs nothing, and knows only the names of the back-ends.
//!
//! Begin with [`plan::Plan`] and [`plan::Draft`].

pub mod plan;
pub mod request;
pub mod workload;
