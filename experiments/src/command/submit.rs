//! `tidemark submit`.

use super::merge::merge;
use anyhow::anyhow;
use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::program::program;
use tidemark_console::terminal::print;
use tidemark_harness::run_dir::HistoryRetention;
use tidemark_plan_language::backends::is_real;
use tidemark_plan_language::estimate::cost;
use tidemark_plan_language::estimate::run_time::{build_slowdown, duration};
use tidemark_plan_language::is_built_in;
use tidemark_runner::record::{ShardedWork, ShardsFolder};
use tidemark_runner::run::{OutputFormat, stopped_by_ctrlc};
use tidemark_runner::submit::{Job, JobScheduler, Kubernetes, PLAN, Slurm, shards_for};
use tidemark_runner::{fuzz_shards, run};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The scheduler.
    #[arg(long)]
    to: Scheduler,
    /// Print the job script or manifest, and submit nothing.
    #[arg(long, global = true)]
    print: bool,
    /// Number of shards; by default enough for each to take about 5 minutes, up to 1,000.
    #[arg(long, global = true, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    shards: Option<u32>,
    /// Cores for each shard.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    cpus: u32,
    /// An option for sbatch or kubectl, like `--option=--partition=short` or `--option=--namespace=lab`; may be repeated.
    #[arg(long = "option", value_name = "OPTION", allow_hyphen_values = true)]
    options: Vec<String>,
    /// For Kubernetes: a container image with this version of tidemark; see experiments/deploy/Containerfile.
    #[arg(long, required_if_eq("to", "kubernetes"))]
    image: Option<String>,
    /// For Kubernetes: an existing volume claim that all pods can write to; by default, one is created with the access mode
    /// ReadWriteMany, of twice the estimated size of the results and at least 20 GiB.
    #[arg(long, requires = "image")]
    claim: Option<String>,
    #[command(subcommand)]
    work: Command,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Scheduler {
    Slurm,
    Kubernetes,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Submit a sweep, with the options of `tidemark run`.
    Run(Box<super::run::Arguments>),
    /// Submit a search, with the options of `tidemark fuzz`.
    Fuzz(Box<super::fuzz::Arguments>),
}

/// A sweep or a fuzzing job that is ready to be split into shards.
struct ShardedJob {
    shards: ShardsFolder,
    /// The arguments with which each shard runs `tidemark`.
    words: Vec<String>,
    /// The estimated time of all the work on one core.
    seconds: f64,
    /// The estimated memory of the largest run; 0 if there is no estimate.
    memory_bytes: u64,
    /// The estimated size of all results; 0 if there is no estimate.
    disk_bytes: u64,
    out: PathBuf,
    format: OutputFormat,
}

/// Submits the shards to the scheduler, waits for them, and merges their results. With `--print`, only prints the job.
pub(super) fn execute(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let work = match arguments.work {
        Command::Run(run) => sweep(run.request()?)?,
        Command::Fuzz(fuzz) => search(&fuzz)?,
    };
    let options = arguments.options;
    if let Some(option) = options.iter().find(|option| !option.starts_with('-')) {
        return Err(anyhow!(
            "--option is {option:?}; write it with its dashes, like --option=--{option}"
        ))
        .class(ErrorClass::Usage);
    }
    if let Some(option) = options.iter().find(|option| option.contains('\n')) {
        return Err(anyhow!(
            "--option is {option:?}, but must not contain a line break"
        ))
        .class(ErrorClass::Usage);
    }
    let scheduler: &dyn JobScheduler = match arguments.to {
        Scheduler::Slurm => &Slurm {
            options,
            out: work.out.clone(),
        },
        Scheduler::Kubernetes => &Kubernetes {
            image: arguments.image.unwrap_or_default(),
            options,
            claim: arguments.claim,
        },
    };
    let total = work.shards.record.total;
    let cpus = arguments.cpus;
    // A second submission keeps the first one's split.
    let earlier = work.shards.splits().class(ErrorClass::File)?;
    let earlier = earlier.iter().map(|shard| shard.count).max();
    let count = arguments.shards.or(earlier);
    let job = Job {
        count: count.unwrap_or_else(|| shards_for(total, work.seconds / f64::from(cpus))),
        shards: work.shards,
        cpus,
        memory_bytes: work.memory_bytes.saturating_mul(cpus.into()),
        disk_bytes: work.disk_bytes,
        words: work.words,
    };
    job.shards.allows(job.count).class(ErrorClass::Usage)?;
    if arguments.print {
        print(&scheduler.text(&job)?)?;
        if let (Scheduler::Slurm, Some(hint)) = (arguments.to, Slurm::hint(&job)) {
            tidemark_core::say!("{hint}");
        }
        return Ok(ExitCode::SUCCESS);
    }
    if job.submit_and_wait(scheduler, &*stopped_by_ctrlc()?)? {
        merge(&[job.shards], &work.out, work.format)
    } else {
        Ok(ErrorClass::Interrupted.into())
    }
}

/// Prepares the folder and the command line for the shards of a sweep.
fn sweep(request: run::RunOptions) -> anyhow::Result<ShardedJob> {
    if request.shard.is_some() {
        return Err(anyhow!(SHARD_OPTION_ERROR)).class(ErrorClass::Usage);
    }
    if request.live {
        return Err(anyhow!("a sweep cannot be watched; remove --live")).class(ErrorClass::Usage);
    }
    let (sweep, whole, record) = run::sharded(&request)?;
    let shards = ShardsFolder::join(&request.out, record).class(ErrorClass::File)?;
    // A built-in plan can be named as it is: use the replay command without the program's name. But shards run in another folder, so
    // they would not find a file that the command line names.
    let names_files = whole.files.is_some() || request.sets.iter().any(|set| set.starts_with('@'));
    let runs_by_name = is_built_in(&request.plan) && !names_files;
    let command = if runs_by_name {
        whole.manifest.replay[program().len() + 1..].to_owned()
    } else {
        check_copy(&request, &shards)?;
        "run".to_owned()
    };
    let plan = (!runs_by_name).then(|| PLAN.to_owned());
    let keep = (whole.history == HistoryRetention::Kept).then(|| "--keep".to_owned());
    let cells = sweep.cells.iter();
    let simulated = cells.clone().filter(|cell| !is_real(&cell.backend));
    let run_bytes = cells.clone().map(|cell| match whole.history {
        HistoryRetention::Kept => cost::disk_with_history(&cell.plan),
        HistoryRetention::Removed => cost::FIGURES_BYTES,
    });
    Ok(ShardedJob {
        shards,
        memory_bytes: simulated
            .map(|cell| cost::memory(&cell.plan))
            .max()
            .unwrap_or(0),
        disk_bytes: (run_bytes.sum::<f64>() * sweep.seeds.len() as f64) as u64,
        words: std::iter::once(command).chain(plan).chain(keep).collect(),
        seconds: cells
            .map(|cell| duration(&[&cell.plan], &cell.backend, sweep.seeds.len(), 1))
            .sum(),
        out: request.out,
        format: request.format,
    })
}

/// Fails unless the copy of the plan in the shards' folder runs the same sweep as `request`. Shards read that copy, so that the user can
/// edit the original while they wait.
fn check_copy(request: &run::RunOptions, shards: &ShardsFolder) -> anyhow::Result<()> {
    let copy = run::RunOptions {
        plan: shards.path().to_string_lossy().into_owned(),
        backends: Vec::new(),
        seed: None,
        sets: Vec::new(),
        cell: None,
        ..request.clone()
    };
    if run::sharded(&copy).is_ok_and(|(.., copy)| copy.fingerprint == shards.record.fingerprint) {
        return Ok(());
    }
    let plan = &request.plan;
    let error = anyhow!(
        "{plan} cannot be submitted with these options; choose a single --backend, and omit --cell"
    );
    Err(error).class(ErrorClass::Usage)
}

/// Prepares the folder and the command line for the shards of a fuzzing job.
fn search(arguments: &super::fuzz::Arguments) -> anyhow::Result<ShardedJob> {
    if arguments.shard.is_some() {
        return Err(anyhow!(SHARD_OPTION_ERROR)).class(ErrorClass::Usage);
    }
    let request = arguments.request();
    if arguments.levels || request.stops_at_first || request.scope != Default::default() {
        return Err(anyhow!(
            "a search with a strategy, --set, --faults, --first, --no-storms or --levels cannot be split; leave it out"
        ))
        .class(ErrorClass::Usage);
    }
    if arguments.time.is_some() {
        return Err(anyhow!(
            "a search that is limited by --time cannot be split; use --seeds"
        ))
        .class(ErrorClass::Usage);
    }
    let shards = ShardsFolder::join(&request.out, fuzz_shards::sharded(&request)?)
        .class(ErrorClass::File)?;
    let mut words = vec!["fuzz".to_owned(), format!("--seeds={}", request.seeds)];
    if let ShardedWork::Search { from } = shards.record.work {
        words.push(format!("--from={from}"));
    }
    if request.logs {
        words.push("--logs".to_owned());
    }
    if request.plan.is_some() {
        words.extend(["--plan", PLAN].map(str::to_owned));
    }
    Ok(ShardedJob {
        shards,
        words,
        memory_bytes: 0,
        disk_bytes: 0,
        seconds: request.seeds as f64 * SECONDS_PER_SEED * build_slowdown(),
        out: request.out,
        format: OutputFormat::json(false),
    })
}

const SHARD_OPTION_ERROR: &str =
    "submit runs all shards; remove --shard, and choose their number with --shards";
/// Roughly how long one core needs to run one random plan, in a release build.
const SECONDS_PER_SEED: f64 = 0.03;
