//! Checks recorded histories for linearizability and causal consistency, including those of Jepsen and Porcupine.
//!
//! It knows nothing of plans, metrics or reports.
//!
//! Begin with [`checker::check`].

pub mod checker;
pub mod recording;
