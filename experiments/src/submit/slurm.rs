//! Runs shards as a Slurm job array. Every node must see the results folder under the same path.

use super::{Engine, Job, State, ask};
use std::fmt::Write as _;
use std::path::{PathBuf, absolute};
use std::process::Command;
use tidemark_observer::report::words::{count, counted};

pub(crate) struct Slurm {
    /// Further options of `sbatch`.
    pub(crate) options: Vec<String>,
    /// The folder for results.
    pub(crate) out: PathBuf,
}

impl Engine for Slurm {
    fn text(&self, job: &Job) -> anyhow::Result<String> {
        let (folder, out) = (absolute(job.shards.path())?, absolute(&self.out)?);
        let missing = job.missing()?;
        let stretches = missing.chunk_by(|one, next| one + 1 == *next);
        let stretches = stretches.map(|stretch| match stretch {
            [first, .., last] => format!("{first}-{last}"),
            single => single[0].to_string(),
        });
        let own = [
            format!("--job-name={}", job.name()),
            format!("--array={}", stretches.collect::<Vec<_>>().join(",")),
            format!("--cpus-per-task={}", job.cpus),
            format!("--chdir=\"{}\"", folder.display()),
            "--output=shard-%a.log".to_owned(),
            "--open-mode=append".to_owned(),
            "--requeue".to_owned(),
        ];
        let mut text = "#!/bin/sh\n".to_owned();
        for option in own.iter().chain(&self.options) {
            writeln!(text, "#SBATCH {option}")?;
        }
        let command = job.command(
            &job.shards.program()?,
            (&folder, &out),
            "$SLURM_ARRAY_TASK_ID",
        );
        Ok(text + &command + "\n")
    }

    fn submit(&self, _: &Job, text: &str) -> anyhow::Result<()> {
        ask(&mut Command::new("sbatch"), text).map(drop)
    }

    fn state(&self, job: &Job) -> anyhow::Result<State> {
        let options = [
            "--me",
            "--noheader",
            "--array",
            "--format=%t",
            "--name",
            &job.name(),
        ];
        let states = ask(Command::new("squeue").args(options), "")?;
        let (all, record) = (states.lines().count(), &job.shards.record);
        let waiting = states.lines().filter(|state| *state == "PD").count();
        let done = count(job.shards.complete()?.count());
        let total = counted(record.total, record.unit());
        let running = counted((all - waiting) as u64, "shards");
        Ok(match all {
            0 => State::Absent,
            _ => State::Running(format!(
                "{done} of {total}; {running} running, {waiting} waiting"
            )),
        })
    }

    fn collect(&self, _: &Job) -> anyhow::Result<()> {
        Ok(())
    }

    fn cancel(&self, job: &Job) -> String {
        format!("scancel --me --name {}", job.name())
    }

    fn logs(&self, job: &Job) -> String {
        job.shards.path().join("shard-*.log").display().to_string()
    }
}
