//! Ends whatever a program has started on this host, even if the runner is killed.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use tidemark_core::clock::Clock;

/// A shell that waits for the end of its input. It then kills the program's process group, and the processes that have left the group
/// but still have the program's mark in their environment.
pub(crate) struct Janitor(Child);

impl Janitor {
    /// Gives the process of this command a mark that no other has, and returns it.
    pub(crate) fn mark(command: &mut Command) -> String {
        let mark = format!("{}-{}", std::process::id(), Clock::start().epoch_ns());
        command.env(MARK, &mark);
        mark
    }

    pub(crate) fn start(group: u32, mark: &str) -> io::Result<Self> {
        Command::new("/bin/sh")
            .args(["-c", SCRIPT, &group.to_string(), &format!("{MARK}={mark}")])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .map(Self)
    }

    /// Ends it without its work.
    pub(crate) fn dismiss(mut self) {
        let _ = self.0.stdin.as_mut().map(|it| it.write_all(b"\n"));
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        // Waiting closes its input.
        let _ = self.0.wait();
    }
}

const MARK: &str = "TIDEMARK_PROCESS";
const SCRIPT: &str = r#"trap '' HUP INT TERM; read -r _ && exit; kill -9 "-$0"
kill -9 $(grep -lzxF "$1" /proc/[0-9]*/environ | cut -d/ -f3)"#;
