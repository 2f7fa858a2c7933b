//! `tidemark run`.

use super::figure_list::FigureList;
use super::plan::PlanOverrides;
use super::plan_name::PlanName;
use anyhow::anyhow;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_core::event::Milestone;
use tidemark_harness::run_dir::HistoryRetention;
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_plan_language::figures::precision;
use tidemark_plan_language::shard::Shard;
use tidemark_plan_language::{Goal, MetricName, SweepAxis};
use tidemark_report::summary::Verbosity;
use tidemark_runner::backends;
use tidemark_runner::run::{DEFAULT_BACKEND, OutputFormat, RunOptions, resume, run};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// A plan file, a built-in plan (see `tidemark list`), or an earlier result folder to rerun.
    #[arg(value_parser = PlanName, hide_possible_values = true)]
    plan: String,
    /// Where to run the plan: on `real` processes, on servers in network `namespaces`, in the simulator (`sim`), or only in the
    /// WARS model (`predict`); by default what the plan says, or else `real`. To compare several, list them, like `predict,sim,real`. With several
    /// seeds, `sim,real` tests whether the two are equivalent.
    #[arg(long, value_delimiter = ',', value_parser = sources())]
    backend: Vec<String>,
    #[command(flatten)]
    changes: PlanOverrides,
    /// Run the plan with each of these values and compare them, like `--vary versioning.kind=vector,dotted`; may be repeated.
    /// Skips the plan's `oracle` checks, which are valid only for its original sweep.
    #[arg(long = "vary", value_name = "KEY=VALUE,...", help_heading = SWEEPS)]
    axes: Vec<SweepAxis>,
    /// Seeds per cell of a sweep, starting at the plan's seed.
    #[arg(long, help_heading = SWEEPS)]
    seeds: Option<NonZeroUsize>,
    /// Add seeds to each cell until the intervals of the reported figures are this narrow: `10%` of the value, `0.5pt` or `2ms`.
    /// For single figures, write `--precision stale=0.5pt`; may be repeated.
    #[arg(long, value_name = "WIDTH", value_delimiter = ',', help_heading = SWEEPS)]
    precision: Vec<String>,
    /// The most seeds that a precision may take in one cell; by default 100.
    #[arg(long, value_name = "SEEDS", help_heading = SWEEPS)]
    max_seeds: Option<NonZeroUsize>,
    /// Show these figures instead of the plan's, like `--report stale,siblings_at_end_mean`. `tidemark list figures`
    /// has all of them.
    #[arg(long, value_name = "FIGURE", help_heading = FIGURES)]
    report: Vec<FigureList>,
    /// What you require of a figure, in place of the plan's goals, like `--goal 'stale <= 1%'`; may be repeated.
    #[arg(long = "goal", value_name = "GOAL", help_heading = FIGURES)]
    goals: Vec<Goal>,
    /// Folder for results.
    #[arg(long, default_value = "results", help_heading = OUTPUT)]
    out: PathBuf,
    /// Run only this cell of a sweep (one case of each varied setting), as an ordinary run.
    #[arg(long, help_heading = SWEEPS)]
    cell: Option<String>,
    /// Keep the history of every run of a sweep; by default, a sweep keeps none.
    #[arg(long, help_heading = OUTPUT)]
    keep: bool,
    /// Keep only the figures and the report, not the history. This saves disk space and CPU time, and `tidemark why` still works for a
    /// simulated run.
    #[arg(long, conflicts_with_all = ["keep", "live", "shard"], help_heading = OUTPUT)]
    no_history: bool,
    /// Number of runs at a time in a sweep: by default one per core in `sim`, and one in `namespaces`. In `real`, it is always one.
    #[arg(long, help_heading = SWEEPS)]
    jobs: Option<NonZeroUsize>,
    /// Run only this part of a sweep, like 2/8; repeat the command to resume it. `tidemark merge` joins the parts.
    #[arg(long, value_name = "I/N", conflicts_with = "json", help_heading = SWEEPS)]
    shard: Option<Shard>,
    /// Go on with the newest unfinished sweep that the same command began, and keep its complete runs.
    #[arg(long, conflicts_with_all = ["shard", "live"], help_heading = SWEEPS)]
    resume: bool,
    /// Show the run in a browser, with buttons to break the cluster. It runs on real processes.
    #[arg(long, conflicts_with_all = ["backend", "shard"], help_heading = OUTPUT)]
    live: bool,
    /// The port of the live view; by default 7300, or any free port if that is taken.
    #[arg(long, value_name = "PORT", requires = "live", help_heading = OUTPUT)]
    live_port: Option<u16>,
    /// Also print the whole set-up, every row, further figures, and the evidence for each goal.
    #[arg(long, help_heading = OUTPUT)]
    verbose: bool,
    /// Print the figures as JSON.
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
}

impl Arguments {
    /// Checks the arguments, and converts them to the options of a run.
    pub(super) fn request(mut self) -> anyhow::Result<RunOptions> {
        self.spell_out()
            .map_err(anyhow::Error::msg)
            .class(ErrorClass::Usage)?;
        let mut named = self.backend.iter().enumerate();
        if let Some((_, twice)) = named.find(|(index, name)| self.backend[..*index].contains(name))
        {
            return Err(anyhow!("--backend names {twice} twice")).class(ErrorClass::Usage);
        }
        Ok(RunOptions {
            plan: self.plan,
            backends: if self.live {
                vec![DEFAULT_BACKEND.to_owned()]
            } else {
                self.backend
            },
            live: self.live,
            live_port: self.live_port,
            hosts: None,
            seed: self.changes.seed,
            sets: self.changes.sets,
            out: self.out,
            cell: self.cell,
            history: match (self.keep, self.no_history) {
                (true, _) => Some(HistoryRetention::Kept),
                (_, true) => Some(HistoryRetention::Removed),
                (false, false) => None,
            },
            jobs: self.jobs,
            shard: self.shard,
            format: OutputFormat::json_or(self.json, Verbosity::of_flag(self.verbose)),
        })
    }

    /// Rewrites options such as `--vary` and `--goal` as the `--set` changes that they stand for.
    fn spell_out(&mut self) -> Result<(), String> {
        let Self {
            axes,
            seeds,
            precision: widths,
            max_seeds,
            report,
            goals,
            ..
        } = self;
        let sets = [
            (!axes.is_empty()).then(|| SweepAxis::set(axes)),
            seeds.map(|count| format!("vary.seed.count={count}")),
            (!widths.is_empty())
                .then(|| precision::set(widths))
                .transpose()?,
            max_seeds.map(|count| format!("vary.seed.max={count}")),
            (!report.is_empty()).then(|| MetricName::set(&FigureList::joined(report))),
            (!goals.is_empty()).then(|| Goal::set(goals)),
        ];
        self.changes.sets.extend(sets.into_iter().flatten());
        Ok(())
    }
}

pub(super) fn execute(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let ended = if arguments.resume {
        resume(&arguments.request()?)
    } else {
        run(&arguments.request()?, crate::live::steered::run)
    };
    ended.map(code)
}

/// The exit code for the way a run ended. An interrupted run gives 130, as in shells.
pub(super) fn code(ended: Milestone) -> ExitCode {
    match ended {
        Milestone::Interrupted => ErrorClass::Interrupted.into(),
        Milestone::Aborted => ExitCode::FAILURE,
        Milestone::Started | Milestone::Healed | Milestone::Ended => ExitCode::SUCCESS,
    }
}

/// Accepts the names of the back-ends, and `predict`.
fn sources() -> clap::builder::PossibleValuesParser {
    let names = backends::ENTRIES.iter().map(|entry| entry.name);
    std::iter::once(PREDICT)
        .chain(names)
        .collect::<Vec<_>>()
        .into()
}

/// The headings under which the help lists the options.
const SWEEPS: &str = "Options for sweeps";
const FIGURES: &str = "Options for figures and goals";
const OUTPUT: &str = "Options for output";
