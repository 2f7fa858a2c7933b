//! What a plan varies: `[vary]` has axes with cases. Each combination of cases is a cell, which runs with each seed.

mod check;
mod name;
mod seeds;

use super::draft::UnresolvedPlan;
use super::{Plan, backend_choice, oracle, plot, precision, text, to_toml};
use crate::keys::{ASIDE, GOAL, ORACLE, PLOT, REPORT, SEED, VARY};
use crate::sources::{ProtocolSources, drop_defaults};
use anyhow::Context as _;
use check::{alike, contradiction};
use name::{CellName, number_alike};
use seeds::listed;
use tidemark_core::registry::Options;
use tidemark_metrics::oracle::Oracle;
use tidemark_support::diagnostic::error::{PlanError, PlanErrors};
use tidemark_support::diagnostic::path::{Path, PathSegment};
use tidemark_sweep as observed;
use tidemark_sweep::SweepFacts;
use tidemark_sweep::precision::Precision;
use toml::{Table, Value as Toml};

/// All cells of a plan, each of them checked.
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
    /// The oracles and goals of the plan.
    pub oracles: Vec<Oracle>,
    /// The figures that the sweep is about, if the plan names them.
    pub report: Vec<String>,
    /// Whether the last axis is the back-end.
    pub by_backend: bool,
    /// How narrow the intervals shall be. `seeds` are then those of the first round.
    pub precision: Option<Precision>,
    /// The keys `vary`, `goal`, `oracle` and `plot`, as written in the plan.
    aside: Table,
    /// The value of `backend`, as written in a plan.
    pub(super) carriers: Toml,
}

/// One combination of cases.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The index of its case on each axis.
    pub cases: Vec<usize>,
    /// The names of its cases, joined by ` · `.
    pub label: String,
    /// Its name in paths.
    pub slug: String,
    /// Its name for `--cell`; `None` if the plan varies nothing.
    pub own: Option<String>,
    /// The back-end that carries it out, or `predict`.
    pub backend: String,
    /// The plan with the changes of its cases.
    pub plan: Plan,
}

impl Sweep {
    /// Whether the plan has a `[vary]`.
    #[must_use]
    pub fn varies(&self) -> bool {
        self.aside.contains_key(VARY)
    }

    /// Its `[[plot]]` tables, to follow the text of a plan; empty if it has none.
    pub fn plots_toml(&self) -> anyhow::Result<String> {
        let mut plots = self.aside.clone();
        plots.retain(|key, _| key == PLOT);
        Ok(text::values_and_tables(&plots)?.1)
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
        let mut plan = self.plan.clone();
        drop_defaults(&mut plan.replication.options, self.replications());
        let plan = to_toml(&plan)?;
        let (values, tables) = text::values_and_tables(&self.aside)?;
        let report = match self.report.as_slice() {
            [] => String::new(),
            names => format!("{REPORT} = {}\n", Toml::from(names.to_vec())),
        };
        let backend = &self.carriers;
        Ok(format!(
            "backend = {backend}\n{report}{values}{plan}\n{tables}"
        ))
    }

    /// The sources of its protocols in Python.
    #[must_use]
    pub fn sources(&self) -> ProtocolSources {
        ProtocolSources::of(self.replications())
    }

    fn replications(&self) -> impl Iterator<Item = &Options> {
        let plans = self.cells.iter().map(|it| &it.plan).chain([&self.plan]);
        plans.map(|it| &it.replication.options)
    }

    /// The figures that have a precision become part of the report, so that other goals cannot change what it is about.
    fn read_precision(&mut self) -> Result<(), PlanError> {
        let mut facts = self.facts();
        self.precision = precision::read(&self.aside, &facts)?;
        if let Some(precision) = &self.precision {
            facts.ask_about(
                precision
                    .targets
                    .iter()
                    .map(|it| it.metric.clone())
                    .collect(),
            );
            self.report = facts.asked().iter().map(|it| it.name.to_owned()).collect();
        }
        Ok(())
    }

    /// Finds a cell by its label or by its name in paths.
    pub fn cell(&self, name: &str) -> anyhow::Result<&Cell> {
        let named = |cell: &&Cell| cell.label == name || cell.slug == name;
        self.cells.iter().find(named).with_context(|| {
            let cells: Vec<_> = self.cells.iter().map(|cell| cell.slug.as_str()).collect();
            format!(
                "{} has no cell {name:?}; choose one of: {}",
                self.name,
                cells.join(", ")
            )
        })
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

    /// Only the cells that `is_asked_for` accepts by their names in paths. The back-end need not be able to run the others.
    pub fn cells(
        &self,
        backend: &str,
        is_asked_for: impl Fn(&str) -> bool,
    ) -> anyhow::Result<Sweep> {
        let whole = &self.whole;
        let report = oracle::report(whole).map_err(|errors| whole.locate(errors))?;
        let vary = whole.table.get(VARY);
        // The plan must also be valid without the changes of a cell: it is what the cells have in common.
        let mut base = self.plan(backend)?;
        if self.sets(VARY) {
            // The plan's question is about what the plan itself varies.
            base.question.clear();
        }
        let read = vary.map(|vary| read(vary, base.seed, self.changed_seed()));
        let read = read
            .transpose()
            .map_err(|error| whole.locate(vec![error]))?;
        let (axes, seeds) = read.unwrap_or_else(|| (Vec::new(), vec![base.seed]));
        let count = axes.iter().map(|axis| axis.cases.len()).product();
        let mut names: Vec<_> = (0..count)
            .map(|number| CellName::new(&axes, places(&axes, number)))
            .collect();
        number_alike(&mut names);
        if vary.is_none() {
            names = vec![CellName::default()];
        }
        let asked = names.iter().filter(|name| is_asked_for(&name.slug));
        let cells = asked.map(|name| match axes.as_slice() {
            [] => Ok(name.cell(backend, base.clone())),
            axes => self.cell(backend, axes, name),
        });
        let mut cells = cells.collect::<Result<Vec<_>, _>>()?;
        if let Some(error) = alike(&cells)? {
            return Err(whole.locate(vec![error]).into());
        }
        let named = || names.iter().filter(|name| !name.label.is_empty());
        let labels: Vec<_> = named().map(|name| name.label.as_str()).collect();
        let faults = cells.iter().flat_map(|cell| text::faults(&cell.plan));
        let phases = cells
            .iter()
            .flat_map(|cell| &cell.plan.phase)
            .map(|it| it.name.clone());
        let faults = Some(faults.chain(phases).collect()).filter(|_| cells.len() == names.len());
        let oracles = oracle::read(
            whole,
            &labels,
            faults
                .as_ref()
                .filter(|_| !self.is_stored || self.sets(GOAL)),
        );
        let oracles = oracles.map_err(|errors| whole.locate(errors))?;
        let slugs: Vec<_> = named().map(|name| name.slug.as_str()).collect();
        backend_choice::check(whole, &slugs).map_err(|error| whole.locate(vec![error]))?;
        let all = vary.map(|_| axes.iter().map(Axis::observed).collect());
        let plotted = plot::figures(whole, all, faults.as_ref());
        let plotted = plotted.map_err(|errors| whole.locate(errors))?;
        let mut aside = self.aside();
        aside.retain(|key, _| [VARY, GOAL, ORACLE, PLOT].contains(&key));
        // All other axes are the same in every cell, so there is nothing to compare.
        let varies = |index: &usize| {
            let mut others = cells.iter().skip(1);
            others.any(|cell| cell.cases[*index] != cells[0].cases[*index])
        };
        let varying: Vec<_> = (0..axes.len()).filter(varies).collect();
        for cell in &mut cells {
            cell.cases = varying.iter().map(|index| cell.cases[*index]).collect();
        }
        let axes = varying.iter().map(|index| axes[*index].observed());
        let mut sweep = Sweep {
            name: self.name.clone(),
            backend: backend.to_owned(),
            plan: base,
            axes: axes.collect(),
            seeds,
            cells,
            oracles,
            report,
            by_backend: false,
            precision: None,
            aside,
            carriers: backend.into(),
        };
        let mut facts = sweep.facts();
        facts.ask_about(plotted);
        sweep.report = facts.report;
        sweep
            .read_precision()
            .map_err(|error| whole.locate(vec![error]))?;
        Ok(sweep)
    }

    fn changed_seed(&self) -> Option<&str> {
        let change = self.changes.iter().find(|change| change.path == SEED)?;
        Some(&change.source.text)
    }

    /// Whether an axis varies what `--set` gave. Otherwise, `--set` overrides the axis's change to this path.
    fn varies_a_set(&self, axis: &str, path: &str) -> bool {
        let Ok(varied) = path.parse::<Path>() else {
            return false;
        };
        self.changes.iter().any(|set| {
            let is_own_axis = set.path == VARY && set.value.get(axis).is_some();
            let inside = set.path.parse().ok().and_then(|root| varied.behind(&root));
            let inside = inside.as_ref().map_or(&[][..], Path::steps);
            is_own_axis
                || match inside.first() {
                    Some(PathSegment::Index(index)) => {
                        set.value.get(*index).is_some() || axis == path
                    }
                    Some(PathSegment::Key(_)) => axis == path,
                    None => false,
                }
        })
    }

    fn cell(&self, backend: &str, axes: &[Axis], name: &CellName) -> Result<Cell, PlanErrors> {
        let cases = axes.iter().zip(&name.cases);
        let changes = cases.flat_map(|(axis, case)| {
            let changes = axis.cases[*case].changes.iter();
            changes.map(|(place, path, value)| {
                let change = self.whole.written(place, path, value.clone());
                (change, self.varies_a_set(&axis.name, path))
            })
        });
        let (late, early): (Vec<_>, Vec<_>) = changes.partition(|(_, is_late)| *is_late);
        let changes = [early, late].map(|all| all.into_iter().map(|it| it.0).collect::<Vec<_>>());
        let part = format!("this is the cell “{}”", name.label);
        let plan = self.changed(backend, [&changes[0], &changes[1]]);
        let plan = plan.map_err(|errors| errors.within(&part))?;
        Ok(name.cell(backend, plan))
    }
}

struct Axis {
    name: String,
    cases: Vec<Case>,
}

struct Case {
    label: String,
    /// Where the plan writes the change, the path that it changes, and the new value.
    changes: Vec<(Path, String, Toml)>,
}

fn read(vary: &Toml, own: u64, change: Option<&str>) -> Result<(Vec<Axis>, Vec<u64>), PlanError> {
    let root = Path::default().key(VARY);
    let Toml::Table(table) = vary else {
        let reason = format!("vary is {vary}, but must be a table of axes");
        return Err(PlanError::new(root, reason));
    };
    let (mut axes, mut seeds, mut most) = (Vec::new(), vec![own], 1);
    for (name, value) in table {
        let path = root.key(name);
        if name == SEED {
            (seeds, most) = listed(&path, value, own, change)?;
        } else {
            axes.extend(Axis::read(&path, name, value)?);
        }
    }
    let combined = axes.iter().map(|axis| axis.cases.len());
    let count = combined.fold(1, usize::saturating_mul);
    let runs = count.saturating_mul(most);
    if count > MOST_CELLS {
        let reason = format!("vary has {count} combinations of cases; at most {MOST_CELLS}");
        return Err(PlanError::new(root, reason));
    }
    if runs > MOST_RUNS {
        let reason = format!(
            "vary has {runs} runs, {count} combinations with {most} seeds each; at most {MOST_RUNS}"
        );
        return Err(PlanError::new(root, reason));
    }
    match contradiction(&axes) {
        Some(error) => Err(error),
        None => Ok((axes, seeds)),
    }
}

impl Axis {
    fn observed(&self) -> observed::Axis {
        observed::Axis {
            name: self.name.clone(),
            cases: self.cases.iter().map(|case| case.label.clone()).collect(),
        }
    }

    /// Parses `"a.path" = [values]`, or a name with a table of cases, each of which changes paths. `None` if all cases are dropped.
    fn read(path: &Path, name: &str, value: &Toml) -> Result<Option<Self>, PlanError> {
        let cases: Vec<Case> = match value {
            Toml::Array(values) => {
                let last = name.rsplit('.').next().unwrap_or(name);
                let case = |(index, value): (usize, &Toml)| Case {
                    label: match value {
                        Toml::String(text) => format!("{last} = {text}"),
                        other => format!("{last} = {other}"),
                    },
                    changes: vec![(path.index(index), name.to_owned(), value.clone())],
                };
                values.iter().enumerate().map(case).collect()
            }
            Toml::Table(cases) => {
                // `false` drops a case of the plan that this one extends.
                let kept = cases
                    .iter()
                    .filter(|(_, changes)| changes.as_bool() != Some(false));
                let case =
                    |(label, changes): (&String, &Toml)| Case::read(path, name, label, changes);
                kept.map(case).collect::<Result<_, _>>()?
            }
            other => {
                let advice = match name {
                    "seeds" => format!("write seed = {{ count = {other} }}"),
                    _ => format!(
                        "if {name:?} is a setting, list its values; otherwise give a table of named cases"
                    ),
                };
                let reason = format!("{path} is {other}; {advice}");
                return Err(PlanError::new(path.clone(), reason));
            }
        };
        if cases.is_empty() {
            let is_dropped = value.as_table().is_some_and(|cases| !cases.is_empty());
            let reason = format!("{path} has no cases");
            return is_dropped
                .then_some(None)
                .ok_or_else(|| PlanError::new(path.clone(), reason));
        }
        for (place, changed, _) in cases.iter().flat_map(|case| &case.changes) {
            let first = changed.split('.').next().unwrap_or(changed);
            if first == SEED || ASIDE.contains(&first) {
                let reason = format!(
                    "{path} changes {changed}, which must be the same in every cell; seeds are listed \
                     in vary.seed"
                );
                return Err(PlanError::new(place.clone(), reason));
            }
        }
        Ok(Some(Self {
            name: name.to_owned(),
            cases,
        }))
    }
}

impl Case {
    fn read(axis: &Path, name: &str, label: &str, changes: &Toml) -> Result<Self, PlanError> {
        let inside = axis.key(label);
        let reason = match changes {
            Toml::Table(changes) => {
                let change = |(path, value): (&String, &Toml)| {
                    (inside.key(path), path.clone(), value.clone())
                };
                // These words say nothing without the name of the axis.
                let is_bare = ["on", "off", "yes", "no", "true", "false"].contains(&label);
                return Ok(Self {
                    label: match is_bare {
                        true => format!("{name} = {label}"),
                        false => label.to_owned(),
                    },
                    changes: changes.iter().map(change).collect(),
                });
            }
            Toml::Array(_) => format!(
                "{inside} is a list, but a case is a table of changes; to vary a setting, put its name in quotes: \
                 \"{name}.{label}\" = {changes}"
            ),
            other => format!(
                "{inside} is {other}, but a case is a table of changes; write it like {label} = \
                 {{ \"replication.r\" = 2 }}"
            ),
        };
        Err(PlanError::new(inside, reason))
    }
}

/// The case on each axis for the combination with this number.
fn places(axes: &[Axis], mut number: usize) -> Vec<usize> {
    let mut places: Vec<usize> = axes
        .iter()
        .rev()
        .map(|axis| {
            let index = number % axis.cases.len();
            number /= axis.cases.len();
            index
        })
        .collect();
    places.reverse();
    places
}

const MOST_CELLS: usize = 256;
/// The samples of all runs are in memory together.
const MOST_RUNS: usize = 200_000;
