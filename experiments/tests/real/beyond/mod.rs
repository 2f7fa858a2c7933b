//! Beyond the terminal and beyond one machine: the live view, shards and schedulers, and clusters on several hosts.

#![expect(
    clippy::disallowed_methods,
    reason = "processes are watched by the wall clock"
)]
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod hosts;
mod lecture;
mod serve;
mod shards;

use std::io::{BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tidemark_test_support::missing::{is_installed, missing};
use tidemark_test_support::output::text_of;

/// The program, with these words as in a shell, to be run in a folder.
fn tidemark(folder: &Path, words: &str) -> Command {
    let mut command = tidemark_test_support::tidemark();
    command
        .args(shlex::split(words).unwrap())
        .current_dir(folder);
    command
}

/// Runs a command that must end with this code, and returns all that it printed.
#[track_caller]
fn ends(command: &mut Command, code: i32) -> String {
    let output = command.output().unwrap();
    let said = text_of(&output);
    assert_eq!(output.status.code(), Some(code), "{command:?}\n{said}");
    said
}

/// A process that is killed when the test ends.
struct Running(Child);

impl Running {
    /// Starts a server, and returns the last word of its first line, which is its address.
    fn server(command: &mut Command) -> (Self, String) {
        let mut server = Self(command.stdout(Stdio::piped()).spawn().unwrap());
        let line = first_line(server.0.stdout.take().unwrap());
        (server, line.split_whitespace().last().unwrap().to_owned())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn first_line(output: impl Read) -> String {
    BufReader::new(output).lines().next().unwrap().unwrap()
}

#[track_caller]
fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !holds() {
        assert!(Instant::now() < deadline, "this never happened: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The Python that `.ci/clients` installs; `None`, with a note, if the test must be skipped.
fn python() -> Option<PathBuf> {
    let python = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../clients/bin/python");
    let has_libraries = Command::new(&python)
        .args(["-c", "import playwright, kubernetes_validate"])
        .status();
    let is_there = has_libraries.is_ok_and(|status| status.success());
    if !is_there {
        missing("Playwright or kubernetes-validate", ".ci/clients");
    }
    is_there.then_some(python)
}

fn installed(program: &str) -> Option<()> {
    is_installed(program).then_some(())
}

fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}
