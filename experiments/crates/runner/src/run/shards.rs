//! `tidemark run --shard`, and the merge of a sweep's shards.

use super::output::summarise_sweep;
use super::work::Work;
use super::{OutputFormat, RunOptions, stopped_by_ctrlc};
use crate::record::sweep::run_of;
use crate::record::{
    ShardedWork, ShardsFolder, ShardsManifest, SweepFolder, SweepManifest, point_latest,
};
use crate::sweep::{Parallelism, SweepRunner, runs};
use anyhow::{Context as _, anyhow};
use std::collections::BTreeMap;
use std::path::Path;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::program::{program, quoted};
use tidemark_console::terminal::print;
use tidemark_core::event::Milestone;
use tidemark_harness::backend::jobs;
use tidemark_plan_language::backends::PLANNED_FOR;
use tidemark_plan_language::shard::Shard;
use tidemark_plan_language::source::files::without_names;
use tidemark_plan_language::source::sources::ProtocolSources;
use tidemark_plan_language::{Plan, Sweep, to_toml};
use tidemark_stats::words::{count, counted};
use xxhash_rust::xxh3::xxh3_64;

/// Prepares a sweep for being split into shards. Returns the sweep that `options` asks for, the sweep's manifest, and the manifest of its
/// shards.
pub fn sharded(
    options: &RunOptions,
) -> anyhow::Result<(Box<Sweep>, SweepManifest, ShardsManifest)> {
    let Work::Sweep(requested) = Work::of(options)? else {
        let error = anyhow!(
            "{} is a single run, which cannot be split; add --seeds or --vary",
            options.plan
        );
        return Err(error).class(ErrorClass::Usage);
    };
    if requested.sweep.precision.is_some() {
        let error = anyhow!(
            "{} adds seeds until it has a precision, so it cannot be split in advance; give --seeds instead",
            options.plan
        );
        return Err(error).class(ErrorClass::Usage);
    }
    let record = requested.manifest(options)?;
    let sweep = Box::new(requested.sweep);
    let version = &record.manifest.version;
    let commit = &record.manifest.commit;
    // The fingerprint covers everything that decides the results, so that only shards of the same work share a folder.
    let mut identity = serde_json::to_string(&(version, commit, record.history, &record.sweep))?;
    for cell in &sweep.cells {
        // `--seeds` and `--vary` remove the question from the sweep's plan, but not from its cells.
        let plan_toml = to_toml(&Plan {
            question: String::new(),
            ..cell.plan.with_names()
        })?;
        identity += &without_names(&plan_toml);
    }
    let shards = ShardsManifest {
        format: ShardsManifest::FORMAT,
        name: sweep.name.clone(),
        plan_toml: record.manifest.plan_toml.clone(),
        fingerprint: format!("{:012x}", xxh3_64(identity.as_bytes()) >> 16),
        total: runs(&record.sweep),
        // The merge decides whose files the sweep will name.
        work: ShardedWork::Sweep(Box::new(SweepManifest {
            files: None,
            ..record.clone()
        })),
        sources: ProtocolSources::default(),
        files: record.files.clone(),
    };
    Ok((sweep, record, shards))
}

/// Carries out the runs of a shard that are not complete yet.
pub(super) fn run(options: &RunOptions, shard: Shard) -> anyhow::Result<Milestone> {
    let (sweep, record, shards) = sharded(options)?;
    let shards = ShardsFolder::join(&options.out, shards).class(ErrorClass::File)?;
    let claim = shards.claim(shard).class(ErrorClass::File)?;
    let folder = shards.as_sweep();
    let total = shards.record.total;
    let complete = shards.complete().class(ErrorClass::File)?;
    // A machine that lost its power may have lost files of a run that it had completed.
    let is_missing = |number: &u64| {
        let (cell, seed) = run_of(&record.sweep, *number);
        !complete.covers(&(*number..number + 1))
            || folder.sample(&sweep.cells[cell].slug, seed).is_err()
    };
    let missing: Vec<u64> = shard.part(total).filter(is_missing).collect();
    if !missing.is_empty() {
        let runner = SweepRunner {
            sweep: &sweep,
            folder: &folder,
            jobs: Parallelism::simulated(jobs(PLANNED_FOR, options.jobs)),
            progress: &stopped_by_ctrlc()?,
            replay: &|cell, seed| options.replay_of_cell(cell, seed),
        };
        let ended = runner.carry_out_some(&record, &missing, &|number, _| claim.complete(number));
        if ended? == Milestone::Interrupted {
            tidemark_core::say!("shard {shard} was interrupted; repeat the command to resume it");
            return Ok(Milestone::Interrupted);
        }
    }
    let shard_runs = shard.part(total).count() as u64;
    print(&format!(
        "shard {shard} is complete: {} of the sweep's {}; {} were done earlier\nonce all shards are complete, run: {} merge {}\n",
        count(shard_runs),
        counted(total, "runs"),
        count(shard_runs - missing.len() as u64),
        program(),
        quoted(&shards.path().to_string_lossy())
    ))?;
    Ok(Milestone::Ended)
}

/// Makes a sweep's folder below `out` from shards that together are complete, and prints its figures.
pub fn merge(
    folders: &[ShardsFolder],
    record: &SweepManifest,
    out: &Path,
    format: OutputFormat,
) -> anyhow::Result<()> {
    let complete = folders.iter().map(ShardsFolder::complete);
    let complete = complete
        .collect::<anyhow::Result<Vec<_>>>()
        .class(ErrorClass::File)?;
    let mut samples = vec![BTreeMap::new(); record.sweep.cells.len()];
    let mut sources = Vec::new();
    for number in 0..runs(&record.sweep) {
        let (cell, seed) = run_of(&record.sweep, number);
        let slug = &record.sweep.cells[cell].slug;
        let copies = folders
            .iter()
            .zip(&complete)
            .filter(|(_, completed)| completed.covers(&(number..number + 1)));
        let read = copies.map(|(shards, _)| {
            let source = shards.as_sweep();
            source.sample(slug, seed).map(|sample| (source, sample))
        });
        // Several folders may have a copy of the run. Take the first that is not damaged.
        let read = read
            .reduce(|first, next| first.or(next))
            .context("a run is missing")?;
        let (source, sample) = read
            .context("a run is damaged; rerun its shard, which skips complete runs")
            .class(ErrorClass::File)?;
        samples[cell].insert(seed, sample);
        sources.push((source, slug, seed));
    }
    let (folder, record) = SweepFolder::anew(out, record.clone()).class(ErrorClass::File)?;
    let replay = |run: &Path| format!("{} run {}", program(), quoted(&run.to_string_lossy()));
    for (source, slug, seed) in sources {
        folder
            .take_run(&source, slug, seed, record.files.as_ref(), &replay)
            .class(ErrorClass::File)?;
    }
    point_latest(out, folder.path());
    summarise_sweep(&folder, &record, &samples, format)
}
