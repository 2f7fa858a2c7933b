//! Tests of a node's core that take too long for the first tier.

mod conversation;
#[path = "../core/harness/mod.rs"]
mod harness;
mod nonsense;
