//! Tests of a node's core that take too long for the first tier.

mod conversation;
#[expect(dead_code, reason = "the tests in `core/` use the rest")]
#[path = "../core/harness/mod.rs"]
mod harness;
mod nonsense;
