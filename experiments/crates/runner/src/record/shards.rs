//! The folder that the shards of a sweep or a search share: `shards-<fingerprint>/`, beside the plan's other results.
//!
//! Each shard records its progress in `done/<i>-of-<n>/`, and writes no file that another shard writes. The folder may therefore be
//! on a shared file system, or exist on several machines.

use super::stored::entries;
use super::sweep::{remove, run_of};
use super::{RunFolder, SweepFolder};
use crate::fuzzing::stored_corpus;
use anyhow::{Context as _, bail, ensure};
use serde::{Deserialize, Serialize};
use std::fs::{self, File, TryLockError};
use std::io::{ErrorKind, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tidemark_console::bundle;
use tidemark_fuzz::Corpus;
use tidemark_fuzz::search::folder::SearchDir;
use tidemark_harness::run_dir::RunDir;
use tidemark_plan_language::latency_files::stored::set_aside;
use tidemark_plan_language::shard::{CompletedSet, Shard};
use tidemark_plan_language::source::files::FileRecord;
use tidemark_plan_language::source::sources::ProtocolSources;

/// The folder that all shards of one sweep or fuzzing job share. A shard is the part of the work that one process does.
#[derive(Clone, Debug)]
pub struct ShardsFolder {
    folder: RunFolder,
    /// The manifest, which says what the shards work on.
    pub record: ShardsManifest,
}

/// The content of `manifest.json` in a folder of shards. Like any result folder, a folder of shards can be given to a command in
/// place of a plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShardsManifest {
    /// The format of the results, which decides the defaults of the plan.
    pub format: u32,
    /// The plan's short name.
    pub name: String,
    /// The plan, with every default filled in. It is empty for a fuzzing job that generates whole plans at random.
    pub plan_toml: String,
    /// Equal for shards of the same work that use the same version of the program.
    pub fingerprint: String,
    /// The number of runs or seeds.
    pub total: u64,
    /// The kind of work.
    pub work: ShardedWork,
    /// For a fuzzing job, the source code of the plan's Python protocol. A sweep keeps that code in `work` instead.
    #[serde(default, skip_serializing_if = "ProtocolSources::is_empty")]
    pub sources: ProtocolSources,
    /// Where the plan's files are, and which contents they had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<FileRecord>,
}

/// The kind of work that is split into shards.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ShardedWork {
    /// A sweep, with the manifest that its merged folder gets.
    Sweep(Box<super::SweepManifest>),
    /// A search by `tidemark fuzz`.
    Search {
        /// The first seed that the fuzzer tries.
        from: u64,
    },
}

/// A lock on one shard, so that only one process works on it. It is released when the process ends.
pub struct ShardLock {
    pub folder: RunFolder,
    /// The file that lists the numbers of the complete runs, one a line.
    runs: File,
}

impl ShardsFolder {
    /// The variable that tells a submitted shard which fingerprint its work must have.
    pub const FINGERPRINT: &str = "TIDEMARK_FINGERPRINT";

    /// Opens the folder for this work below `out`, and creates it if this is the first shard.
    pub fn join(out: &Path, mut record: ShardsManifest) -> anyhow::Result<Self> {
        if let Ok(submitted) = std::env::var(Self::FINGERPRINT) {
            ensure!(
                submitted == record.fingerprint,
                "this shard was submitted by another version of tidemark; this one was built from commit {:?}",
                bundle::commit()
            );
        }
        let path = out.join(record.place());
        if !path.join(MANIFEST).exists() {
            fs::create_dir_all(&path).with_context(|| path.display().to_string())?;
            record.files = record.files.map(|files| files.saved_in(&path));
            // Other shards may start at the same moment, and must not read half a manifest.
            let mut temporary = tempfile::Builder::new();
            temporary.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));
            let mut temporary = temporary
                .tempfile_in(&path)
                .with_context(|| path.display().to_string())?;
            let text = serde_json::to_string_pretty(&record)? + "\n";
            temporary.write_all(set_aside(&text, &path)?.as_bytes())?;
            temporary.as_file().sync_all()?;
            if let Err(failed) = temporary.persist_noclobber(path.join(MANIFEST))
                && failed.error.kind() != ErrorKind::AlreadyExists
            {
                return Err(failed.error).with_context(|| path.display().to_string());
            }
        }
        Self::open(&path)
    }

    /// Opens an existing folder.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        let folder = RunFolder::at(path.to_owned());
        let mut record: ShardsManifest = folder.read_json(MANIFEST).with_context(|| {
            let path = path.display();
            format!("{path} is not a folder of shards; the name of one begins with shards-")
        })?;
        record.files = record
            .files
            .map(|files| files.read_from(path, &record.plan_toml));
        Ok(Self { folder, record })
    }

    /// Chooses which of `folders` supplies the input files for the merged result, which will be below `out`. The folder's input files
    /// should exist on this machine. Among such folders, the one whose plan is nearest to `out` wins, because its files are likely to move
    /// with the result.
    ///
    /// # Panics
    /// If `folders` is empty.
    #[must_use]
    pub fn nearest<'a>(folders: &'a [Self], out: &Path) -> &'a Self {
        let out = std::path::absolute(out).unwrap_or_default();
        let shared_depth = |shards: &&Self| {
            let files = shards.record.files.as_ref()?;
            let parts = files.plan_folder.iter().zip(&out);
            let depth = parts
                .take_while(|(of_plan, of_out)| of_plan == of_out)
                .count();
            files
                .has_files_of(&shards.record.plan_toml)
                .then_some(depth)
        };
        // The list is reversed, so that the first of several equally near folders wins.
        let nearest = folders.iter().rev().max_by_key(shared_depth);
        nearest.expect("a merge has at least one folder")
    }

    /// The folder's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Views this folder as the folder of a sweep. Both keep their runs in the same places.
    #[must_use]
    pub fn as_sweep(&self) -> SweepFolder {
        SweepFolder::at(self.path().to_owned())
    }

    /// Locks a shard for this process. Fails if another running process holds the lock.
    pub fn claim(&self, shard: Shard) -> anyhow::Result<ShardLock> {
        self.allows(shard.count)?;
        let path = self.path().join(DONE).join(shard.slug());
        let name = || path.display().to_string();
        fs::create_dir_all(&path).with_context(name)?;
        let runs = File::options()
            .append(true)
            .create(true)
            .open(path.join(RUNS));
        let mut runs = runs.with_context(name)?;
        // Some shared file systems have no locks.
        if let Err(TryLockError::WouldBlock) = runs.try_lock() {
            bail!(
                "another process is running shard {shard} in {}",
                self.path().display()
            );
        }
        // Invalidates a partial last line, so that it is not read as a run's number.
        runs.write_all(b"resumed\n").with_context(name)?;
        let folder = RunFolder::at(path);
        Ok(ShardLock { folder, runs })
    }

    /// Records that the work is split into `count` shards, before any of them has begun. It does so by creating the first shard's folder,
    /// whose name contains that number.
    pub fn split(&self, count: u32) -> anyhow::Result<()> {
        let path = self
            .path()
            .join(DONE)
            .join(Shard { index: 1, count }.slug());
        fs::create_dir_all(&path).with_context(|| path.display().to_string())
    }

    /// The scheduler's id for the job that runs the shards, if one is recorded.
    pub fn job(&self) -> Option<String> {
        let id = self.folder.read(JOB).ok()?;
        Some(id.trim().to_owned()).filter(|id| !id.is_empty())
    }

    /// Records the scheduler's id for the job that runs the shards. `None` clears it.
    pub fn set_job(&self, id: Option<&str>) -> anyhow::Result<()> {
        self.folder.write(JOB, id.unwrap_or_default())
    }

    /// The path of the folder's own copy of this executable, which is made on first use. Shards run that copy, so rebuilding the
    /// program does not affect shards that are still queued.
    pub fn program(&self) -> anyhow::Result<PathBuf> {
        let path = std::path::absolute(self.path().join("tidemark"))?;
        if !path.exists() {
            let new = tempfile::tempdir_in(self.path())?;
            let new = new.path().join("tidemark");
            let executable = std::env::current_exe()?;
            fs::hard_link(&executable, &new)
                .or_else(|_| fs::copy(&executable, &new).map(drop))
                .and_then(|()| fs::rename(&new, &path))
                .with_context(|| path.display().to_string())?;
        }
        Ok(path)
    }

    /// Checks that the work can now be split into `count` shards. An earlier split into a different number forbids that, unless the work is
    /// a sweep and those earlier shards have ended.
    pub fn allows(&self, count: u32) -> anyhow::Result<()> {
        for other in self
            .splits()?
            .into_iter()
            .filter(|shard| shard.count != count)
        {
            let runs = File::open(self.path().join(DONE).join(other.slug()).join(RUNS));
            let is_running = runs
                .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)));
            let path = self.path().display();
            let earlier = other.count;
            ensure!(
                !is_running && matches!(self.record.work, ShardedWork::Sweep(_)),
                "{path} already uses {earlier} shards, not {count}; choose {earlier}"
            );
        }
        Ok(())
    }

    /// The shards that are incomplete or have a damaged run, if the work is split into `count` shards.
    pub fn missing(&self, count: u32) -> anyhow::Result<Vec<Shard>> {
        let complete = self.complete()?;
        let folder = self.as_sweep();
        let has_files = |mut numbers: Range<u64>| match &self.record.work {
            ShardedWork::Sweep(record) => numbers.all(|number| {
                let (cell, seed) = run_of(&record.sweep, number);
                folder.sample(&record.sweep.cells[cell].slug, seed).is_ok()
            }),
            ShardedWork::Search { .. } => true,
        };
        let is_complete = |part| complete.covers(&part) && has_files(part);
        Ok(Shard::all(count)
            .filter(|shard| !is_complete(shard.part(self.record.total)))
            .collect())
    }

    /// The runs or seeds that any shard has completed, numbered from 0.
    pub fn complete(&self) -> anyhow::Result<CompletedSet> {
        let mut ranges = Vec::new();
        for shard in self.begun()? {
            if let ShardedWork::Search { from } = self.record.work {
                let seeds = stored_corpus(&SearchDir(RunDir::clone(&shard)))?.seeds();
                ranges.push(seeds.start.saturating_sub(from)..seeds.end.saturating_sub(from));
                continue;
            }
            let text = shard.read(RUNS).unwrap_or_default();
            let lines = text.split_inclusive('\n');
            let numbers = lines.filter_map(|line| line.strip_suffix('\n')?.parse::<u64>().ok());
            let numbers = numbers.filter(|number| *number < self.record.total);
            ranges.extend(numbers.map(|number| number..number + 1));
        }
        Ok(ranges.into_iter().collect())
    }

    /// For each shard of a fuzzing job, returns a record of what it has tried, and the files of the plans that it found.
    pub fn searches(&self) -> anyhow::Result<Vec<(Corpus, Vec<PathBuf>)>> {
        let search = |shard: RunFolder| {
            let files = entries(shard.path())?.into_iter().map(|entry| entry.path());
            let found = files.filter(|path| {
                path.extension()
                    .is_some_and(|extension| extension == "toml")
            });
            Ok((
                stored_corpus(&SearchDir(RunDir::clone(&shard)))?,
                found.collect(),
            ))
        };
        self.begun()?.into_iter().map(search).collect()
    }

    /// The shards that have been started, as the names of their folders give them.
    pub fn splits(&self) -> anyhow::Result<Vec<Shard>> {
        let shard = |folder: RunFolder| {
            folder
                .path()
                .file_name()?
                .to_str()?
                .replace("-of-", "/")
                .parse()
                .ok()
        };
        Ok(self.begun()?.into_iter().filter_map(shard).collect())
    }

    /// Adds the files of a tar archive that a command prints, unless the archive is incomplete.
    pub fn unpack(&self, archive: &mut Command) -> anyhow::Result<()> {
        let incoming = tempfile::tempdir_in(self.path())?;
        let mut packing = archive.stdout(Stdio::piped()).spawn()?;
        let unpacked = Command::new("tar")
            .args(["-x", "--no-same-owner", "-C"])
            .arg(incoming.path())
            .stdin(packing.stdout.take().context("it is piped")?)
            .status();
        let packed = packing.wait()?;
        let unpacked = unpacked.context("cannot run tar")?;
        ensure!(
            packed.success() && unpacked.success(),
            "the archive is incomplete"
        );
        // A run counts as complete once it is listed in `done`, so that folder is moved last.
        for part in [RUNS, DONE] {
            let from = incoming.path().join(part);
            let to = self.path().join(part);
            if !from.exists() {
                continue;
            }
            for entry in entries(&from)? {
                let path = to.join(entry.file_name());
                remove(&path)?;
                fs::create_dir_all(&to)
                    .and_then(|()| fs::rename(entry.path(), &path))
                    .with_context(|| path.display().to_string())?;
            }
        }
        Ok(())
    }

    /// The progress folder of each shard that has been started.
    fn begun(&self) -> anyhow::Result<Vec<RunFolder>> {
        let done = self.path().join(DONE);
        if !done.exists() {
            return Ok(Vec::new());
        }
        Ok(entries(&done)?
            .into_iter()
            .map(|entry| RunFolder::at(entry.path()))
            .collect())
    }
}

impl ShardsManifest {
    /// The format that this program writes.
    pub const FORMAT: u32 = super::FORMAT;

    /// The path of the shards' folder, relative to the folder of all results.
    #[must_use]
    pub fn place(&self) -> PathBuf {
        let above = match self.work {
            ShardedWork::Sweep(_) => PathBuf::new(),
            ShardedWork::Search { .. } => PathBuf::from("fuzz"),
        };
        above
            .join(&self.name)
            .join(format!("shards-{}", self.fingerprint))
    }

    /// What `total` counts: `runs` for a sweep, and `seeds` for a fuzzing job.
    #[must_use]
    pub fn unit(&self) -> &'static str {
        match self.work {
            ShardedWork::Sweep(_) => "runs",
            ShardedWork::Search { .. } => "seeds",
        }
    }
}

impl ShardLock {
    /// Records that a run is complete.
    pub fn complete(&self, number: u64) -> anyhow::Result<()> {
        let written = (&self.runs).write_all(format!("{number}\n").as_bytes());
        written.with_context(|| self.folder.path().display().to_string())
    }
}

const MANIFEST: &str = "manifest.json";
const JOB: &str = "job-id";
const DONE: &str = "done";
const RUNS: &str = "runs";
