//! Runs the workloads of Maelstrom on a node's program, and judges them: `tidemark test -w`.
//!
//! Nodes see the names, fields and order of messages that Maelstrom gives them. Nothing here is part of the public API.
//!
//! Begin with [`test`](mod@test), and with [`workload`] to add a workload.
//!
//! Reference: <https://github.com/jepsen-io/maelstrom/blob/main/doc/workloads.md>.

#![allow(missing_docs, reason = "it is public only between our crates")]

mod availability;
mod clients;
pub mod evidence;
pub mod figures;
pub mod goal;
mod history;
mod network;
mod report;
pub mod settings;
mod staleness;
pub mod starter;
mod storm;
mod tail;
pub mod test;
mod verdict;
pub mod workload;
mod world;
