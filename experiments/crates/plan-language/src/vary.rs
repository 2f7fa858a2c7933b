//! What a plan varies: `[vary]` has axes with cases. Each combination of cases is a cell, which runs with each seed.

mod as_written;
mod axis;
pub(crate) mod backend_axis;
pub(crate) mod backend_choice;
mod blame;
mod check;
mod mistakes;
mod name;
mod seeds;
pub mod setting;
mod unusable;

use super::draft::UnresolvedPlan;
use super::{Plan, to_toml};
use crate::describe::{UserChanges, text};
use crate::errors::at;
use crate::figures::{oracle, plot, precision};
use crate::folder_name::shortened;
use crate::keys::{FAULT, GOAL, ORACLE, PLOT, REPORT, SEED, VARY};
use crate::source::files::{FileRecord, named_in};
use crate::source::sources::{ProtocolSources, drop_defaults};
use anyhow::Context as _;
use as_written::WrittenValues;
use axis::{Axis, case_indices};
use check::{find_contradiction, find_duplicate_or_misnamed_cell};
use name::{CellName, make_slugs_unique};
use seeds::{SweepSeeds, read_seeds};
use std::collections::BTreeSet;
use std::path::PathBuf;
use tidemark_console::diagnostic::error::{PlanError, PlanErrors};
use tidemark_console::diagnostic::path::{Path, PathSegment};
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep as observed;
use tidemark_metrics::sweep::CLOSED_LOOP_REPORT;
use tidemark_metrics::sweep::SweepFacts;
use tidemark_metrics::sweep::choice::AXIS as CHOICE;
use tidemark_metrics::sweep::precision::Precision;
use toml::{Table, Value as Toml};

/// A parameter study: all cells of a plan, resolved and checked, with the seeds that they run with.
#[derive(Clone, Debug)]
pub struct Sweep {
    /// The plan's short name.
    pub name: String,
    /// The back-ends that carry out the cells, in words.
    pub backend: String,
    /// The plan without its `[vary]`.
    pub plan: Plan,
    /// The axes and their cases, in the order of the plan.
    pub axes: Vec<observed::Axis>,
    /// The seeds that every cell runs with.
    pub seeds: Vec<u64>,
    /// Every combination of cases; the last axis changes fastest.
    pub cells: Vec<Cell>,
    /// The plan's oracles (what theory predicts for a figure) and its goals.
    pub oracles: Vec<Oracle>,
    /// The figures that the sweep is about, if the plan names them.
    pub report: Vec<String>,
    /// True if the sweep also varies the back-end, which is then its last axis.
    pub by_backend: bool,
    /// The target width of the confidence intervals, if the plan sets one. The sweep may then add seeds to reach that width, and `seeds`
    /// has only those that it starts with.
    pub precision: Option<Precision>,
    /// What the user's files and command line have changed.
    changes: UserChanges,
    /// The plan's keys `vary`, `goal`, `oracle` and `plot`, as written.
    aside: Table,
    /// The settings of `plan` that its cells may resolve differently.
    written: WrittenValues,
    /// The plan's folder. File names in the plan's `vary`, `goal`, `oracle` and `plot` keys are relative to it.
    plan_folder: PathBuf,
    /// The value of `backend`, as written in a plan.
    pub(super) backend_toml: Toml,
}

/// One configuration in a sweep: a combination of one value (*case*) for each varied setting (*axis*).
#[derive(Clone, Debug)]
pub struct Cell {
    /// The index of the cell's case on each axis.
    pub cases: Vec<usize>,
    /// The names of the cell's cases, joined by ` · `.
    pub label: String,
    /// The cell's name in file paths.
    pub slug: String,
    /// The name that selects the cell with `--cell`. It does not include the back-end. `None` if the plan varies nothing.
    pub own: Option<String>,
    /// The back-end that runs the cell, or `predict`.
    pub backend: String,
    /// The plan with the changes of the cell's cases applied.
    pub plan: Plan,
}

impl Sweep {
    /// Whether the plan has a `[vary]`.
    #[must_use]
    pub fn varies(&self) -> bool {
        self.aside.contains_key(VARY)
    }

    /// What the user's files and command line have changed, as lines for a summary. With a `cell`, they describe only that one.
    #[must_use]
    pub fn changes(&self, cell: Option<&Cell>) -> Vec<String> {
        self.changes.lines(cell.map(|cell| cell.label.as_str()))
    }

    /// The plan's `[[plot]]` tables as TOML, ready to be appended to the text of a plan; empty if there are none.
    pub fn plots_toml(&self) -> anyhow::Result<String> {
        let mut plots = self.aside.clone();
        plots.retain(|key, _| key == PLOT);
        let (_, tables) = text::values_and_tables(&plots)?;
        Ok(tables)
    }

    /// The description of the sweep that the observer needs.
    #[must_use]
    pub fn facts(&self) -> SweepFacts {
        let cells = self.cells.iter().map(|cell| observed::Cell {
            label: cell.label.clone(),
            slug: cell.slug.clone(),
            cases: cell.cases.clone(),
        });
        SweepFacts {
            plan: self.name.clone(),
            question: self.plan.question.clone(),
            backend: self.backend.clone(),
            axes: self.axes.clone(),
            seeds: self.seeds.clone(),
            cells: cells.collect(),
            oracles: self.oracles.clone(),
            report: self.report.clone(),
            independent: self.by_backend,
            by_backend: self.by_backend,
        }
    }

    /// The sweep as TOML: the plan with every default filled in, what it varies, and what is expected.
    pub fn to_toml(&self) -> anyhow::Result<String> {
        let plan = self.base_toml()?;
        let (values, tables) = text::values_and_tables(&self.aside)?;
        let report = match self.report.as_slice() {
            [] => String::new(),
            names => format!("{REPORT} = {}\n", Toml::from(names.to_vec())),
        };
        let backend = &self.backend_toml;
        Ok(format!(
            "backend = {backend}\n{report}{values}{plan}\n{tables}"
        ))
    }

    /// The sources of the Python protocols that the sweep's cells use.
    #[must_use]
    pub fn sources(&self) -> ProtocolSources {
        ProtocolSources::of_plans(self.plans())
    }

    /// Lists the files that the sweep's plans read, with their hashes, for the sweep's manifest. `None` if the plans name no file.
    #[must_use]
    pub fn files(&self) -> Option<FileRecord> {
        let varied = named_in(&self.aside);
        let mut record = FileRecord::new(self.plan_folder.clone());
        for plan in self.plans() {
            plan.files.add_to(&mut record, &varied);
        }
        let names_files =
            !varied.is_empty() || self.plans().any(|plan| plan.files.record().is_some());
        names_files.then_some(record)
    }

    /// Returns the plan without its `[vary]` as TOML. Applying a cell's overrides to this text gives that cell's plan again.
    fn base_toml(&self) -> anyhow::Result<String> {
        let mut base = self.plan.clone();
        let replications = self.plans().map(|plan| &plan.replication.options);
        drop_defaults(&mut base.replication.options, replications);
        let resolved = to_toml(&base.with_names())?;

        let cells = self.cells.iter();
        let as_written: Table = cells
            .flat_map(|cell| base.files.sections_replaced_by(&cell.plan.files))
            .collect();
        if as_written.is_empty() && self.written.is_empty() {
            return Ok(resolved);
        }
        let mut table: Table = resolved.parse()?;
        self.written.restore(&mut table);
        table.extend(as_written);
        Ok(toml::to_string(&table)?)
    }

    /// The plan of every cell, and then the base plan.
    fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.cells.iter().map(|cell| &cell.plan).chain([&self.plan])
    }

    /// Reads the target width of the confidence intervals (`vary.seed.precision`). Also adds the figures that must reach this width to
    /// `report`. That fixes the choice of figures, so goals that are added later cannot change it.
    fn read_precision(&mut self) -> Result<(), PlanError> {
        let mut facts = self.facts();
        self.precision = precision::read(&self.aside, &facts)?;
        if let Some(precision) = &self.precision {
            facts.ask_about(
                precision
                    .targets
                    .iter()
                    .map(|target| target.metric.clone())
                    .collect(),
            );
            self.report = facts
                .asked()
                .iter()
                .map(|figure| figure.name.to_owned())
                .collect();
        }
        Ok(())
    }

    /// Finds a cell by its label or its slug.
    pub fn cell(&self, name: &str) -> anyhow::Result<&Cell> {
        let named =
            |cell: &&Cell| cell.label == name || cell.slug == name || cell.slug == shortened(name);
        let cell = self.cells.iter().find(named).with_context(|| {
            let cells: Vec<_> = self.cells.iter().map(|cell| cell.slug.as_str()).collect();
            format!(
                "{} has no cell {name:?}; choose one of: {}",
                self.name,
                cells.join(", ")
            )
        });
        cell.class(ErrorClass::Usage)
    }
}

impl Cell {
    /// The cell's plan with this seed.
    #[must_use]
    pub fn seeded(&self, seed: u64) -> Plan {
        Plan {
            seed,
            ..self.plan.clone()
        }
    }
}

impl UnresolvedPlan {
    /// The cells of the plan for a back-end. A plan that varies nothing has one cell without a name.
    pub fn sweep(&self, backend: &str) -> anyhow::Result<Sweep> {
        self.cells(backend, |_| true)
    }

    /// Like [`Self::sweep`], but with only the cells whose slug `is_asked_for` accepts. The back-end need not be able to run the other
    /// cells.
    pub fn cells(
        &self,
        backend: &str,
        is_asked_for: impl Fn(&str) -> bool,
    ) -> anyhow::Result<Sweep> {
        let resolved = self.resolve_cells(backend, is_asked_for);
        resolved.map_err(|error| match error.downcast() {
            Ok(errors) => self.with_mistakes_aside(errors).into(),
            Err(error) => error,
        })
    }

    /// Like [`Self::cells`], but stops at the first step that finds mistakes.
    fn resolve_cells(
        &self,
        backend: &str,
        is_asked_for: impl Fn(&str) -> bool,
    ) -> anyhow::Result<Sweep> {
        let whole = &self.whole;
        let vary = whole.table.get(VARY);
        // The plan must also be valid without the changes of a cell: it is what the cells have in common.
        let mut base = self.plan(backend).or_else(|errors| {
            // Its faults are no part of that if every cell replaces them.
            let no_faults = whole.override_at(&at(VARY), FAULT, Toml::Array(Vec::new()));
            let common = vary.filter(|vary| axis::replaces_in_all_cells(vary, FAULT));
            common
                .and_then(|_| self.plan_with_overrides(backend, &[], &[no_faults]).ok())
                .ok_or_else(|| self.with_hidden_mistakes(backend, errors))
        })?;
        let report = oracle::report(whole).map_err(|errors| whole.locate(errors))?;
        if self.sets(VARY) {
            // The plan's question is about what the plan itself varies.
            base.question.clear();
        }
        let (axes, seeds) = match vary {
            Some(vary) => read_vary(vary, base.seed, self.seed_override())
                .map_err(|error| whole.locate(vec![error]))?,
            None => (Vec::new(), vec![base.seed]),
        };
        let names = if vary.is_some() {
            cell_names(&axes)
        } else {
            vec![CellName::default()]
        };

        let mut cells = Vec::new();
        for name in names.iter().filter(|name| is_asked_for(&name.slug)) {
            let cell = if axes.is_empty() {
                name.cell(backend, base.clone())
            } else {
                self.resolve_cell(backend, &axes, name)?
            };
            cells.push(cell);
        }
        if let Some(error) = find_duplicate_or_misnamed_cell(&cells)? {
            return Err(whole.locate(vec![error]).into());
        }

        // Goals and plots may name the faults of any cell, so these names can be checked only if every cell was resolved.
        let phases = (cells.len() == names.len())
            .then(|| fault_and_phase_names(cells.iter().map(|cell| &cell.plan)));
        // The goals stored with one cell's results may be about the faults of other cells.
        let checks_goal_phases = !self.is_stored || self.sets(GOAL);
        let goal_phases = if checks_goal_phases {
            phases.as_ref()
        } else {
            None
        };
        let named = || names.iter().filter(|name| !name.label.is_empty());
        let labels: Vec<_> = named().map(|name| name.label.as_str()).collect();
        let oracles =
            oracle::read(whole, &labels, goal_phases).map_err(|errors| whole.locate(errors))?;
        let slugs: Vec<_> = named().map(|name| name.slug.as_str()).collect();
        backend_choice::check(whole, &slugs).map_err(|error| whole.locate(vec![error]))?;
        let all_axes = vary.map(|_| axes.iter().map(Axis::observed).collect());
        let plotted = plot::figures(whole, all_axes, phases.as_ref())
            .map_err(|errors| whole.locate(errors))?;

        let mut aside = self.aside();
        aside.retain(|key, _| [VARY, GOAL, ORACLE, PLOT].contains(&key));
        let varying_axes = drop_constant_axes(&axes, &mut cells);
        let written = if axes.is_empty() {
            WrittenValues::default()
        } else {
            WrittenValues::of(&self.layers(backend, &[], &[])?.table, &base)?
        };
        let mut sweep = Sweep {
            name: self.name.clone(),
            backend: backend.to_owned(),
            changes: UserChanges::of(whole, &base),
            plan: base,
            axes: varying_axes,
            seeds,
            cells,
            oracles,
            report,
            by_backend: false,
            precision: None,
            aside,
            written,
            plan_folder: whole.finder.plan_folder().to_owned(),
            backend_toml: backend.into(),
        };
        let mut facts = sweep.facts();
        let has_closed_loop = sweep
            .cells
            .iter()
            .any(|cell| cell.plan.client.is_closed_loop());
        if has_closed_loop && facts.asked().is_empty() {
            facts.report = CLOSED_LOOP_REPORT.map(str::to_owned).into();
        }
        facts.ask_about(plotted);
        sweep.report = facts.report;
        sweep
            .read_precision()
            .map_err(|error| whole.locate(vec![error]))?;
        Ok(sweep)
    }

    /// The text of a `--set seed=…` on the command line, if there is one.
    fn seed_override(&self) -> Option<&str> {
        let change = self.changes.iter().find(|change| change.path == SEED)?;
        Some(&change.source.text)
    }

    /// True if the change that `axis` makes to `path` must be applied after the command line's `--set` changes. That is the case if
    /// `--set` defines the axis itself, or if the axis varies a part of a value that `--set` gave. In every other case, `--set` overrides
    /// the axis.
    fn applies_after_command_line(&self, axis: &str, path: &str) -> bool {
        let Ok(varied) = path.parse::<Path>() else {
            return false;
        };
        self.changes.iter().any(|set| {
            let defines_axis = set.path == VARY && set.value.get(axis).is_some();
            // The rest of the varied path, if it leads into the value that `--set` gave.
            let rest = set.path.parse().ok().and_then(|root| varied.behind(&root));
            let varies_part_of_value = match rest.as_ref().and_then(|rest| rest.steps().first()) {
                Some(PathSegment::Index(index)) => set.value.get(*index).is_some() || axis == path,
                Some(PathSegment::Key(_)) => axis == path,
                None => false,
            };
            defines_axis || varies_part_of_value
        })
    }

    /// Builds the complete plan of one cell of the sweep. The cell has one value (*case*) for each varied setting (*axis*), and these
    /// values override the base plan.
    fn resolve_cell(
        &self,
        backend: &str,
        axes: &[Axis],
        name: &CellName,
    ) -> Result<Cell, PlanErrors> {
        let mut early = Vec::new();
        let mut late = Vec::new();
        for (axis, case) in axes.iter().zip(&name.cases) {
            for change in &axis.cases[*case].changes {
                let plan_override =
                    self.whole
                        .override_at(&change.written_at, &change.path, change.value.clone());
                if self.applies_after_command_line(&change.axis, &change.path) {
                    late.push(plan_override);
                } else {
                    early.push(plan_override);
                }
            }
        }
        let changes: Vec<_> = early.iter().chain(&late).collect();
        let errors_without = |index: usize| {
            let mut early = early.clone();
            let mut late = late.clone();
            match index.checked_sub(early.len()) {
                Some(late_index) => late.remove(late_index),
                None => early.remove(index),
            };
            let plan = self.plan_with_overrides(backend, &early, &late);
            plan.err().map(|errors| errors.0).unwrap_or_default()
        };
        let note = format!("this is the cell “{}”", name.label);
        let plan = self
            .plan_with_overrides(backend, &early, &late)
            .map_err(|errors| {
                blame::point_at_cases(errors, &changes, errors_without).within(&note)
            })?;
        Ok(name.cell(backend, plan))
    }
}

/// The names of all combinations of cases; the last axis changes fastest.
fn cell_names(axes: &[Axis]) -> Vec<CellName> {
    let count = axes.iter().map(|axis| axis.cases.len()).product();
    let mut names: Vec<_> = (0..count)
        .map(|number| CellName::new(axes, case_indices(axes, number)))
        .collect();
    make_slugs_unique(&mut names);
    names
}

/// The names of the faults and the named phases of all `plans`.
fn fault_and_phase_names<'a>(plans: impl IntoIterator<Item = &'a Plan>) -> BTreeSet<String> {
    let names = |plan: &'a Plan| {
        let phases = plan.phase.iter().map(|phase| phase.name.clone());
        text::faults(plan).into_iter().chain(phases)
    };
    plans.into_iter().flat_map(names).collect()
}

/// Drops each axis (varied setting) that has the same value in all cells, because it offers nothing to compare. Updates the cells to match,
/// and returns the remaining axes.
fn drop_constant_axes(axes: &[Axis], cells: &mut [Cell]) -> Vec<observed::Axis> {
    let varies = |index: &usize| {
        let mut others = cells.iter().skip(1);
        others.any(|cell| cell.cases[*index] != cells[0].cases[*index])
    };
    let varying: Vec<_> = (0..axes.len()).filter(varies).collect();
    for cell in cells {
        cell.cases = varying.iter().map(|index| cell.cases[*index]).collect();
    }
    varying
        .iter()
        .map(|index| axes[*index].observed())
        .collect()
}

/// Parses `[vary]` into its axes and its seeds. `seed_override` is the text of a `--set seed=…`, if there is one.
fn read_vary(
    vary: &Toml,
    plan_seed: u64,
    seed_override: Option<&str>,
) -> Result<(Vec<Axis>, Vec<u64>), PlanError> {
    let root = Path::default().key(VARY);
    let Toml::Table(table) = vary else {
        let reason = format!("vary is {vary}, but must be a table of axes");
        return Err(PlanError::new(root, reason));
    };
    let mut axes = Vec::new();
    let mut seeds = SweepSeeds {
        initial: vec![plan_seed],
        max_count: 1,
    };
    for (name, value) in table {
        let path = root.key(name);
        if name == SEED {
            seeds = read_seeds(&path, value, plan_seed, seed_override)?;
        } else if name != CHOICE || !value.is_array() {
            axes.extend(Axis::read(&path, name, value)?);
        }
    }
    let combined = axes.iter().map(|axis| axis.cases.len());
    let count = combined.fold(1, usize::saturating_mul);
    let max_seeds = seeds.max_count;
    let runs = count.saturating_mul(max_seeds);
    if count > MAX_CELLS {
        let reason = format!("vary has {count} cells; at most {MAX_CELLS}");
        return Err(PlanError::new(root, reason));
    }
    if runs > MAX_RUNS {
        let reason = format!(
            "vary has {runs} runs, {count} cells with {max_seeds} seeds each; at most {MAX_RUNS}"
        );
        return Err(PlanError::new(root, reason));
    }
    if let Some(error) = find_contradiction(&axes) {
        return Err(error);
    }
    if let Some(Toml::Array(names)) = table.get(CHOICE) {
        axes = axis::with_choices(axes, &root.key(CHOICE), names)?;
    }
    Ok((axes, seeds.initial))
}

const MAX_CELLS: usize = 256;
/// The limit on the runs of a sweep, because the samples of all runs are in memory together.
const MAX_RUNS: usize = 200_000;
