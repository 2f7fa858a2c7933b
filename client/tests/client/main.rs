//! The client against local clusters, and against mock nodes that fail in chosen ways.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod cluster;
mod failover;
mod mock;
mod operations;

/// If this fails, the README shows another program than the one that is compiled as a part of the manual.
#[test]
fn the_readme_has_the_first_program_of_the_manual() {
    let manual = include_str!("../../../docs/guide/rust-client.md");
    let (_, rest) = manual.split_once("```rust,no_run\n").unwrap();
    let (program, _) = rest.split_once("```").unwrap();
    assert!(include_str!("../../../README.md").contains(program));
}
