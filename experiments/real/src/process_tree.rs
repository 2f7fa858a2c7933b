//! The processes below a process, as `/proc` shows them.

#![expect(clippy::disallowed_methods, reason = "a shell: it waits for processes")]

use rustix::process::{Pid, Signal, kill_process};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};

/// A process, and all below it.
pub(crate) fn descendants(root: u32) -> Vec<u32> {
    let parents: Vec<_> = numbers_in("/proc")
        .filter_map(|it| Some((it, status(it)?.1)))
        .collect();
    let (mut all, mut next) = (vec![root], 0);
    while let Some(&parent) = all.get(next) {
        all.extend(parents.iter().filter(|it| it.1 == parent).map(|it| it.0));
        next += 1;
    }
    all
}

/// Kills children of this process that nobody has waited for, with all below them, and returns their ids.
pub(crate) fn kill_trees(roots: &[u32]) -> Vec<u32> {
    // Stopped, they start no further process while the others are listed.
    signal(roots, Signal::STOP);
    let all: Vec<_> = roots.iter().flat_map(|root| descendants(*root)).collect();
    signal(&all, Signal::KILL);
    all
}

/// Returns when these killed processes have ended.
pub(crate) fn await_end(all: &[u32]) {
    let deadline = Instant::now() + ENDED_WITHIN;
    let is_alive = |id: &u32| status(*id).is_some_and(|(state, _)| state != 'Z');
    while all.iter().any(is_alive) && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
}

/// A file outside `folder` that a process has open for writing, and that has changed since then. Its output does not count.
pub(crate) fn file_written_outside(
    process: u32,
    folder: &Path,
    since: SystemTime,
) -> Option<PathBuf> {
    let link = |number: u32| format!("/proc/{process}/fd/{number}");
    let output = [1, 2].map(|it| fs::read_link(link(it)).unwrap_or_default());
    numbers_in(&format!("/proc/{process}/fd")).find_map(|number| {
        let file = fs::read_link(link(number)).ok();
        let file = file.filter(|it| !it.starts_with(folder) && !output.contains(it))?;
        let may_write = fs::symlink_metadata(link(number)).ok()?.mode() & 0o200 != 0;
        let about = fs::metadata(&file).ok()?;
        (may_write && about.is_file() && about.modified().ok()? > since).then_some(file)
    })
}

pub(crate) fn numbers_in(folder: &str) -> impl Iterator<Item = u32> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The state of a process, and its parent. They follow its name, which may hold any character.
pub(crate) fn status(process: u32) -> Option<(char, u32)> {
    let line = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let mut fields = line.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.chars().next()?, fields.next()?.parse().ok()?))
}

fn signal(processes: &[u32], signal: Signal) {
    for pid in processes
        .iter()
        .filter_map(|id| Pid::from_raw(id.cast_signed()))
    {
        // An error means that it has just ended.
        let _ = kill_process(pid, signal);
    }
}

const ENDED_WITHIN: Duration = Duration::from_secs(10);
