//! What the tests of several crates share: sample figures, the program and its earlier releases, and what to do if a
//! machine lacks something. No release contains it.

#![allow(missing_docs, clippy::unwrap_used, reason = "only tests use it")]

// The fixtures name this crate as others do, because two of those compile them again.
extern crate self as tidemark_testing;

pub mod figures;
pub mod missing;
pub mod output;
pub mod overlays;
pub mod released;
pub mod sweeps;
pub mod terminal;

use std::process::Command;
use std::time::{Duration, Instant};

/// The program, for a test of the crate `tidemark`.
pub fn tidemark() -> Command {
    Command::new(std::env::var_os("CARGO_BIN_EXE_tidemark").expect("cargo runs the test"))
}

/// Polls until there is a value, and fails after a minute.
#[expect(clippy::disallowed_methods, reason = "it waits for another process")]
pub fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(Instant::now() < deadline, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}
