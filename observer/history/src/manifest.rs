//! Where a run came from, and how to repeat it.

use serde::{Deserialize, Serialize};
use tidemark_core::id::OperationId;

/// Where a run came from, and how to repeat it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The format version of the run's files.
    pub format: u32,
    /// The resolved plan, including every default.
    pub plan_toml: String,
    /// What the user's plan files and command line have changed, in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// The command that repeats the run.
    pub replay: String,
    /// The version of tidemark that executed the run.
    pub version: String,
    /// The commit of tidemark that executed the run; empty if unknown.
    pub commit: String,
    /// The start time, in UTC.
    pub started_utc: String,
    /// The folder with the run's files.
    pub folder: String,
}

impl Manifest {
    /// The `why` command line that explains an operation of this run.
    pub fn why(&self, operation: OperationId) -> String {
        // Only a protocol in Python has this key. To show its messages, `why` simulates the run again.
        let needs_code = self.plan_toml.contains("source_hash = ");
        let flag = if needs_code { " --run-code" } else { "" };
        format!("{} {operation}{flag}", self.command_on_folder("why"))
    }

    /// The command line that applies the program's command `name`, such as `observe`, to this run's folder.
    #[must_use]
    pub fn command_on_folder(&self, name: &str) -> String {
        // Start the program in the same way as the replay command, which can be `cargo run --release -- run quickstart`.
        let program = match self.replay.find(CARGO) {
            Some(end) => &self.replay[..end + CARGO.len()],
            None => self.replay.split_inclusive(' ').next().unwrap_or_default(),
        };
        let folder = shlex::try_quote(&self.folder).expect("a path has no NUL");
        format!("{program}{name} {folder}")
    }
}

/// In a command line like `cargo run -- run quickstart`, this separates cargo's arguments from Tidemark's.
pub(crate) const CARGO: &str = " -- ";
