//! The replicated log: the claims of the Raft paper, and what Tidemark's log strategies add to it.

mod beyond;
#[path = "../harness/mod.rs"]
mod harness;
mod net;
mod nonsense;
mod raft;
