//! `tidemark plan`: checks a plan, shows all of it, prints the schema, or starts a new plan.

use super::plan_name::PlanName;
use super::run_code::RunCode;
use tidemark_runner::ring::unequal_zones;

use anyhow::Context as _;
use clap::Subcommand;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use tidemark_console::consent;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::program::{program, quoted};
use tidemark_console::terminal::{escaped, print};
use tidemark_harness::backend::{fitting_jobs, free_memory, jobs};
use tidemark_metrics::sweep::Axis;
use tidemark_metrics::sweep::words::seeds;
use tidemark_plan_language::advice;
use tidemark_plan_language::backends::PLANNED_FOR;
use tidemark_plan_language::describe::text::{explained, outline};
use tidemark_plan_language::estimate::run_time::describe;
use tidemark_plan_language::starter::starter;
use tidemark_plan_language::workload::unhonoured;
use tidemark_plan_language::{Sweep, UnresolvedPlan, departure, schema};
use tidemark_runner::fit::describe_file;
use tidemark_runner::run::DEFAULT_BACKEND;
use tidemark_stats::words::counted;

#[derive(clap::Args)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check a plan, and summarize what it would run.
    Check(PlanArguments),
    /// Print the whole plan: what it extends, its defaults, what each key means, and as comments the keys that it leaves out.
    Show(PlanArguments),
    /// Print the JSON Schema of plan files, so that editors can complete and check them.
    #[command(after_help = SCHEMA_HELP)]
    Schema,
    /// Start a new plan from a template with comments; print it, or write it to a new file.
    New {
        /// File for the new plan; by default, the plan is printed.
        name: Option<PathBuf>,
    },
}

#[derive(clap::Args)]
pub(super) struct PlanOverrides {
    /// Use this seed in place of the plan's.
    #[arg(long)]
    pub(super) seed: Option<u64>,
    /// Change the plan, like `--set replication.r=2`; may be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(super) sets: Vec<String>,
}

#[derive(clap::Args)]
pub(super) struct PlanArguments {
    /// A plan file, or the name of a built-in plan (see `tidemark list`). A Python protocol that a plan file names is run.
    #[arg(value_parser = PlanName, hide_possible_values = true)]
    pub(super) plan: String,
    /// The back-end that would run the plan; by default the first that the plan names, or else `real`.
    #[arg(long, value_parser = backends())]
    backend: Option<String>,
    /// Change the plan, like `--set replication.r=2` or `--set 'fault[0].at=3s'`; may be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(super) sets: Vec<String>,
    #[command(flatten)]
    code: RunCode,
}

impl PlanArguments {
    /// Reads the plan with its `--set` changes, without resolving it. Also returns the back-end that would run it.
    pub(super) fn draft(&self) -> anyhow::Result<(UnresolvedPlan, String)> {
        let draft = UnresolvedPlan::read(&self.plan, &self.sets)?;
        self.code.apply();
        if !draft.is_from_results() {
            consent::give();
        }
        if let Some(backend) = &self.backend {
            return Ok((draft, backend.clone()));
        }
        let choices = draft.backends()?;
        let mut runnable = choices.iter().filter(|choice| !choice.predicts());
        let default = if choices.is_empty() {
            DEFAULT_BACKEND
        } else {
            PLANNED_FOR
        };
        let backend = runnable.next().map_or(default, |choice| choice.name);
        Ok((draft, backend.to_owned()))
    }
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    match &arguments.command {
        Command::Check(plan) => check(plan)?,
        Command::Show(plan) => show(plan)?,
        Command::Schema => print(&(serde_json::to_string_pretty(&schema::file())? + "\n"))?,
        Command::New { name: None } => print(&starter("mine")?)?,
        Command::New { name: Some(path) } => write_starter(path)?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Checks a plan for each of its back-ends, and prints what it would run and what that would cost.
fn check(arguments: &PlanArguments) -> anyhow::Result<()> {
    let (draft, backend) = arguments.draft()?;
    let sweep = draft.sweep(&backend)?;
    draft.refuse_unusable(&sweep)?;
    let plans: Vec<_> = sweep.cells.iter().map(|cell| &cell.plan).collect();
    let mut text = format!("ok: {}", outline(&sweep.name, &plans));
    for note in unhonoured(&sweep.plan.workload) {
        text += &format!("ignored settings in the workload file: {note}\n");
    }
    for (file, column) in draft.latencies() {
        text += &describe_file(&file, &column);
    }
    if sweep.varies() {
        text += &variations(&sweep);
    }
    let notes = plans.iter().copied().flat_map(advice::notes);
    for note in std::collections::BTreeSet::from_iter(notes) {
        text += &escaped(&note);
        text.push('\n');
    }
    let zone_warning =
        |plan| unequal_zones(plan).or_else(|| advice::warning_of_other_seeds(plan, &sweep.seeds));
    if let Some(warning) = plans.iter().copied().find_map(zone_warning) {
        text += &format!("warning: {}\n", escaped(&warning));
    }
    // The plan must be valid for its other back-ends too, of which one may run a model.
    let mut other_cells = Vec::new();
    for choice in draft.backends()? {
        if !choice.predicts() && arguments.backend.is_none() {
            other_cells.extend(
                draft
                    .cells(choice.name, |cell| choice.is_for(Some(cell)))?
                    .cells,
            );
        }
    }
    let all_cells = sweep.cells.iter().chain(&other_cells);
    if let Some(warning) = departure::warning(all_cells.map(|cell| &cell.plan)) {
        text += &format!("warning: {warning}\n");
    }

    text += &cost(&sweep);
    // Also give the cost in the simulator, but ignore an error: not every plan can be simulated.
    if arguments.backend.is_none()
        && backend != PLANNED_FOR
        && let Ok(simulated) = draft.sweep(PLANNED_FOR)
    {
        text += &cost(&simulated);
    }
    print(&text)
}

/// A line for each axis of a sweep, and one for its numbers of cells and seeds.
fn variations(sweep: &Sweep) -> String {
    let axis_line = |axis: &Axis| format!("{}: {}\n", axis.name, axis.cases.join(" | "));
    let axes: String = sweep.axes.iter().map(axis_line).collect();
    let mut seeds = seeds(&sweep.seeds);
    if let Some(precision) = &sweep.precision {
        seeds += &format!(
            ", and up to {} for the precision; the estimate is for the first round",
            precision.max_seeds
        );
    }
    axes + &format!(
        "{}, each with {seeds}\n",
        counted(sweep.cells.len() as u64, "cells")
    )
}

/// Prints a plan with all its defaults, and the meaning of each key.
fn show(arguments: &PlanArguments) -> anyhow::Result<()> {
    let (draft, backend) = arguments.draft()?;
    let plan = draft.plan(&backend)?;
    let mut aside = draft.aside();
    // The plan is shown as this back-end gets it; for others it may differ.
    if let Some(named_backends) = aside.get_mut("backend") {
        *named_backends = backend.into();
    }
    print(&draft.for_output(&explained(&plan.with_names(), &aside)?))
}

/// A line that estimates what a sweep takes to run on this machine.
fn cost(sweep: &Sweep) -> String {
    let plans: Vec<_> = sweep.cells.iter().map(|cell| &cell.plan).collect();
    let jobs = fitting_jobs(
        jobs(&sweep.backend, None),
        plans.iter().copied(),
        free_memory(),
    );
    describe(&plans, &sweep.backend, sweep.seeds.len(), jobs) + "\n"
}

/// Writes the template of a new plan to a file, which must not exist yet.
fn write_starter(path: &Path) -> anyhow::Result<()> {
    let path = match path.extension() {
        Some(_) => path.to_owned(),
        None => path.with_extension("toml"),
    };
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let text = starter(&name)?;
    std::fs::File::create_new(&path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| path.display().to_string())
        .class(ErrorClass::File)?;
    print(&format!(
        "wrote {0}; now: {1} run {0}\n",
        quoted(&path.to_string_lossy()),
        program()
    ))
}

const SCHEMA_HELP: &str =
    "Editors with taplo (Even Better TOML) use this schema if a plan begins with a line like

  #:schema ./tidemark.schema.json

Create that file with: tidemark plan schema > tidemark.schema.json";

/// Accepts the names of the back-ends.
pub(crate) fn backends() -> clap::builder::PossibleValuesParser {
    let names = tidemark_runner::backends::ENTRIES
        .iter()
        .map(|entry| entry.name);
    names.collect::<Vec<_>>().into()
}
