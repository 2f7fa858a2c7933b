//! A plan as written: its files, with the changes from the command line. Each back-end makes its own [`Plan`] of it.

use super::backends::SIM;
use super::builtin::{is_built_in, read, stored_sources};
use super::layers::{Layers, PlanOverride, in_source, parse, set};
use super::samples::{LatencyColumn, columns, place_files, read_files};
use super::{
    Plan, check, cost, foreign, machine, oracle, plan_folder, plugins, roles, schema, validation,
};
use crate::backends::backends;
use crate::keys::{ASIDE, DEFAULT_KINDS, MAX, ORACLE, PRECISION, SEED, VARY};
use crate::sources::{self, ProtocolSources};
use crate::workload::place_file;
use std::path::Path as FilePath;
use std::sync::Arc;
use tidemark_core::registry::OptionError;
use tidemark_store::system::ModelPreset;
use tidemark_support::diagnostic::error::{PlanError, PlanErrors};
use tidemark_support::diagnostic::path::{Path, PathSegment};
use tidemark_support::diagnostic::source::{KeyOrValue, Source, SourceKind};
use toml::{Table, Value as Toml};

/// A plan as written, before a back-end is chosen.
#[derive(Clone, Debug)]
pub struct UnresolvedPlan {
    /// The plan's short name, which names its results.
    pub name: String,
    files: Layers,
    pub(super) changes: Vec<PlanOverride>,
    /// The files with the changes applied.
    pub(super) whole: Layers,
    /// Whether it was read from a result. The goals of a cell may be about the faults of other cells.
    pub(super) is_stored: bool,
}

impl UnresolvedPlan {
    /// Reads a plan file or a built-in plan, and applies `key=value` changes.
    pub fn read(plan: &str, sets: &[String]) -> anyhow::Result<Self> {
        let (name, text) = read(plan)?;
        Self::of(name, text, plan, sets)
    }

    /// The files of latencies that the plan names, each with what was read from it.
    #[must_use]
    pub fn latencies(&self) -> Vec<(String, LatencyColumn)> {
        columns(serde_json::to_value(&self.whole.table).unwrap_or_default())
    }

    /// A warning if the plan is a result, and its protocol may differ from the files on disk.
    #[must_use]
    pub fn source_warning(&self) -> Option<String> {
        let stored = self
            .whole
            .sources
            .as_ref()
            .filter(|_| !self.sets("replication.file"))?;
        let kind = self.whole.table.get("replication")?.get("kind")?.as_str()?;
        if stored.is_empty() && kind == sources::KIND {
            return Some(
                "this result holds no sources, so the protocol runs as it is on disk now"
                    .to_owned(),
            );
        }
        let file = stored.edited()?;
        Some(format!(
            "{file} has changed, but the result's own copy runs; for the new code, run the plan's file"
        ))
    }

    /// A plan that is part of the program, but cannot be run by its name.
    pub fn inner(name: &str, text: &str, sets: &[String]) -> anyhow::Result<Self> {
        let text = Source::new(name.to_owned(), text.to_owned(), SourceKind::File);
        Self::of(name.to_owned(), text, name, sets)
    }

    fn of(name: String, text: Source, plan: &str, sets: &[String]) -> anyhow::Result<Self> {
        let mut files = Layers::default();
        lay(&mut files, text, plan, None, DEPTH)?;
        let mut whole = files.clone();
        let mut changes = Vec::new();
        for text in sets {
            let change = set(text)?;
            whole.change(&change)?;
            if let Some(sources) = &mut files.sources {
                sources.forget(&change.value);
            }
            changes.push(change);
        }
        let mut draft = Self {
            name,
            files,
            changes,
            whole,
            is_stored: !is_built_in(plan) && FilePath::new(plan).is_dir(),
        };
        // A count on the command line takes the place of the plan's precision.
        let sets_seed = |key: &str| draft.sets(&format!("{VARY}.{SEED}.{key}"));
        if sets_seed("count") && !sets_seed(PRECISION) && !sets_seed(MAX) {
            let seed = draft
                .whole
                .table
                .get_mut(VARY)
                .and_then(|it| it.get_mut(SEED));
            if let Some(Toml::Table(seed)) = seed {
                seed.retain(|key, _| ![PRECISION, MAX].contains(&key));
            }
        }
        // Theory speaks of the plan's own cells.
        if draft.sets(VARY) && !draft.sets(ORACLE) {
            oracle::leave_out(&mut draft.whole.table);
        }
        Ok(draft)
    }

    /// Whether the command line sets this key.
    pub(super) fn sets(&self, key: &str) -> bool {
        self.changes.iter().any(|change| change.path == key)
    }

    /// The plan for a back-end, with every default filled in.
    pub fn plan(&self, backend: &str) -> Result<Plan, PlanErrors> {
        self.changed(backend, [&[], &[]])
    }

    /// Like [`UnresolvedPlan::plan`], but with the changes of a cell of `[vary]`: those before the command line's, and those after them.
    pub(super) fn changed(
        &self,
        backend: &str,
        [early, late]: [&[PlanOverride]; 2],
    ) -> Result<Plan, PlanErrors> {
        let mut layers = self.files.clone();
        for (seam, kind) in DEFAULT_KINDS {
            let choice = layers.table.entry(seam);
            if let Toml::Table(choice) = choice.or_insert_with(|| Toml::Table(Table::new())) {
                let kind = Toml::String(kind.to_owned());
                choice.entry("kind").or_insert(kind);
            }
        }
        change_for(&mut layers, backend)?;
        for change in early.iter().chain(&self.changes).chain(late) {
            layers.change(change)?;
        }
        layers.table.retain(|key, _| !ASIDE.contains(&key));
        let mut plan = resolve(&layers.table, layers.sources.as_ref())
            .map_err(|errors| layers.locate(errors))?;
        if backend == SIM.0
            && let Some(modelled) = modelled(&plan)
        {
            let unfit = |error| {
                format!(
                    "the model of {} cannot run this plan: {error:#}",
                    plan.system.kind
                )
            };
            plan = modelled.map_err(|error| {
                layers.locate(vec![PlanError::new(
                    crate::errors::at("system"),
                    unfit(error),
                )])
            })?;
        }
        let mut impossible = machine::check::in_backend(&plan, backend);
        impossible.extend(cost::in_backend(&plan, backend));
        impossible.extend(foreign::in_backend(&plan, backend));
        if impossible.is_empty() {
            Ok(plan)
        } else {
            Err(layers.locate(impossible))
        }
    }

    /// The keys that are not part of what a run carries out, such as `vary` and `goal`.
    #[must_use]
    pub fn aside(&self) -> Table {
        let mut table = self.whole.table.clone();
        table.retain(|key, _| ASIDE.contains(&key));
        table
    }
}

/// Reads a plan, and returns its short name with the [`Plan`] for a back-end.
pub fn load(plan: &str, backend: &str, sets: &[String]) -> anyhow::Result<(String, Plan)> {
    let draft = UnresolvedPlan::read(plan, sets)?;
    let plan = draft.plan(backend)?;
    Ok((draft.name, plan))
}

/// Adds a plan to the layers, on top of the plan that it extends.
fn lay(
    layers: &mut Layers,
    source: Source,
    plan: &str,
    origin: Option<String>,
    depth: usize,
) -> Result<(), PlanErrors> {
    let source = Arc::new(source);
    let mut table = parse(&source)?;
    let is_built_in = is_built_in(plan);
    let stored = stored_sources(plan).filter(|_| !is_built_in);
    if !is_built_in {
        place_file(FilePath::new(plan), &mut table);
        place_files(FilePath::new(plan), &mut table);
        if stored.is_none() {
            plugins::place_python_files(FilePath::new(plan), &mut table);
        }
        plan_folder::fill_in(FilePath::new(plan), &mut table);
    }
    if let Some(base) = table.remove("extends") {
        let path = Path::default().key("extends");
        let refuse = |reason: String, label: &str| {
            in_source(&source, PlanError::new(path.clone(), reason).label(label))
        };
        let Some(base) = base.as_str() else {
            return Err(refuse(
                format!("extends is {base}, but must be the name of a plan"),
                "not a name",
            ));
        };
        if depth == 0 {
            let reason = format!(
                "extends forms a cycle, or is nested more than {DEPTH} plans \
                deep"
            );
            return Err(refuse(reason, "the same plan again"));
        }
        let beside = FilePath::new(plan).with_file_name(base);
        let base = if !is_built_in && beside.exists() {
            beside.to_string_lossy().into_owned()
        } else {
            base.to_owned()
        };
        let (_, below) = read(&base)
            .map_err(|error| refuse(format!("extends is {base:?}, but {error}"), "not there"))?;
        let (line, column) = source
            .find(&path, KeyOrValue::Value)
            .map_or((1, 1), |span| source.line_and_column(span.start));
        let extended = format!("{}:{line}:{column} extends it", source.name);
        lay(layers, below, &base, Some(extended), depth - 1)?;
    }
    if let Some(error) = overruled(&layers.table, &table) {
        return Err(in_source(&source, error));
    }
    layers.lay(source, table, origin);
    layers.sources = stored.or(layers.sources.take());
    Ok(())
}

/// Finds a value of a plan that has no effect, because the plan that it extends varies it.
fn overruled(below: &Table, above: &Table) -> Option<PlanError> {
    let axes = |table| Table::get(table, VARY).and_then(Toml::as_table);
    let is_own = |name: &str| axes(above).is_some_and(|own| own.contains_key(name));
    let mut lists = axes(below)?
        .iter()
        .filter(|(name, cases)| cases.is_array() && !is_own(name) && *name != SEED);
    lists.find_map(|(name, cases)| {
        let path: Path = name.parse().ok()?;
        let (PathSegment::Key(first), rest) = path.steps().split_first()? else {
            return None;
        };
        let first = above.get(first)?;
        let value = rest.iter().try_fold(first, |place, step| match step {
            PathSegment::Key(key) => place.get(key),
            PathSegment::Index(index) => place.get(*index),
        })?;
        let reason =
            format!("{path} is {value}, but the plan it extends already varies it: {cases}");
        let help = format!("to choose its values, write {name:?} = [{value}] under [vary]");
        Some(PlanError::new(path, reason).help(help))
    })
}

fn change_for(layers: &mut Layers, backend: &str) -> Result<(), PlanErrors> {
    let Some(on) = layers.table.get("on").cloned() else {
        return Ok(());
    };
    let root = Path::default().key("on");
    let Toml::Table(on) = on else {
        let reason = format!("`on` is {on}, but must be tables like [on.sim]");
        return Err(layers.locate(vec![PlanError::new(root, reason)]));
    };
    for (name, changes) in on {
        let here = root.key(&name);
        if !backends().any(|known| known == name) {
            let choices: Vec<_> = backends().collect();
            let reason = format!(
                "{here} is not a back-end; choose one of: {}",
                choices.join(", ")
            );
            return Err(layers.locate(vec![PlanError::new(here, reason).of_key()]));
        }
        let Toml::Table(changes) = changes else {
            let reason = format!("{here} is {changes}, but must be a table of paths and values");
            return Err(layers.locate(vec![PlanError::new(here, reason)]));
        };
        if name != backend {
            continue;
        }
        for (path, value) in changes {
            let change = layers.written(&here.key(&path), &path, value);
            layers.change(&change)?;
        }
    }
    layers.table.remove("on");
    Ok(())
}

fn resolve(table: &Table, stored: Option<&ProtocolSources>) -> Result<Plan, Vec<PlanError>> {
    let unreadable = |path: Path, reason: String| vec![PlanError::new(path, reason)];
    let mut value = serde_json::to_value(table)
        .map_err(|error| unreadable(Path::default(), error.to_string()))?;
    let mut errors = Vec::new();
    read_files(&mut value, &Path::default(), &mut errors);
    roles::spell_out(&mut value);
    let of_sites = machine::sites::replace_all(&mut value);
    if !of_sites.is_empty() {
        errors.extend(of_sites);
        return Err(errors);
    }
    errors.extend(validation::check(
        schema::whole(),
        &roles::with_stand_ins(&value),
    ));
    if !errors.is_empty() {
        return Err(errors);
    }
    let plan: Result<Plan, _> = serde_path_to_error::deserialize(value);
    let mut plan = plan.map_err(|error| {
        let (path, reason) = (error.path().to_string(), error.inner().to_string());
        vec![crate::errors::of_option(
            &Path::default(),
            &OptionError::of_text(&path, reason),
        )]
    })?;
    let written = plan.replication.options.clone();
    if let Some(stored) = stored {
        stored.restore(&mut plan.replication.options);
    }
    let errors = check::resolve(&mut plan);
    sources::keep_written(&mut plan.replication.options, &written);
    if errors.is_empty() {
        Ok(plan)
    } else {
        Err(errors)
    }
}

const DEPTH: usize = 8;

/// The same plan with the model of its store in place of the store; `None` if it has none.
pub(crate) fn modelled(plan: &Plan) -> Option<anyhow::Result<Plan>> {
    let nodes = plan.cluster.nodes;
    let ModelPreset {
        preset,
        mut changes,
    } = foreign::servers(plan)?.model(nodes, plan.client.timeout)?;
    changes.extend([format!("cluster.nodes={nodes}"), "fault=[]".to_owned()]);
    Some(load(preset, SIM.0, &changes).and_then(|(_, model)| {
        let mut network = plan.network.clone();
        network.extend(
            model
                .network
                .into_iter()
                .filter(|rule| rule.kind == foreign::TCP && !plan.has_tcp_links()),
        );
        let modelled = Plan {
            system: model.system,
            events: model.events,
            replication: model.replication,
            selection: model.selection,
            partitioner: model.partitioner,
            versioning: model.versioning,
            membership: model.membership,
            deletion: model.deletion,
            storage: model.storage,
            repair: model.repair,
            network,
            ..plan.clone()
        };
        modelled.resolve()
    }))
}
