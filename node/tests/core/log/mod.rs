//! The replicated log: the claims of the Raft paper, and what Tidemark's log strategies add to it.

mod beyond;
mod damaged_blocks;
mod multi_key;
mod multi_key_faults;
pub(crate) mod net;
mod nonsense;
mod raft;
mod ranges;
mod repeated_updates;
mod topic_faults;
mod topics;
