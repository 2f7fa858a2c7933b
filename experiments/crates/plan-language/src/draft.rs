//! A plan as written: its files, with the changes from the command line. Each back-end makes its own [`Plan`] of it.

use super::backends::SIM;
use super::{Plan, check, foreign};
use crate::backends::backends;
use crate::errors::at;
use crate::estimate::cost;
use crate::faults::{machine, roles, sites};
use crate::figures::oracle;
use crate::keys::{DEFAULT_KINDS, FAULT, MAX, ORACLE, PRECISION, QUESTION, SEED, SWEEP_KEYS, VARY};
use crate::latency_files::{LatencyColumn, columns, read_files};
use crate::schema::schema_check;
use crate::source::builtin::{BASE_PLAN, LayerFiles, is_built_in, is_in_results, read};
use crate::source::files::{PlanFiles, Rebase, folder_of_output, rebased, working_folder};
use crate::source::layers::{
    BasePlan, Layers, PlanOverride, error_in_source, has_password, parse, parse_set,
};
use crate::source::{inherited, sources};
use crate::store_model::{misplaced_setting, modelled};
use std::path::Path as FilePath;
use std::sync::Arc;
use tidemark_console::diagnostic::error::{PlanError, PlanErrors};
use tidemark_console::diagnostic::path::{Path, PathSegment};
use tidemark_console::diagnostic::source::{KeyOrValue, Source, SourceKind};
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_core::registry::Options;
use tidemark_replica::declaration::Declaration;
use toml::{Table, Value as Toml};

/// A plan as written, before a back-end is chosen.
#[derive(Clone, Debug)]
pub struct UnresolvedPlan {
    /// The plan's short name, which names its results.
    pub name: String,
    /// The plan's file on top of the files that it extends, without the command line's changes.
    files: Layers,
    /// The changes from `--set` on the command line.
    pub(super) changes: Vec<PlanOverride>,
    /// The merged files of the plan, with the changes from `--set` applied.
    pub(super) whole: Layers,
    /// True if the plan was read from a folder of results. Its goals may then name faults that only other cells of the sweep had.
    pub(super) is_stored: bool,
}

impl UnresolvedPlan {
    /// Reads a plan file or a built-in plan, and applies `key=value` changes.
    pub fn read(plan: &str, sets: &[String]) -> anyhow::Result<Self> {
        sets.iter().try_for_each(|set| refuse_password(set))?;
        let (name, text) = read(plan)?;
        Self::from_source(name, text, plan, LayerFiles::of(plan), sets)
    }

    /// True if the plan, or one that it extends, was found among results. Its code may then be somebody else's.
    #[must_use]
    pub fn is_from_results(&self) -> bool {
        self.files.is_from_results
    }

    /// The latency files that the plan names, each with the column that was read from it.
    #[must_use]
    pub fn latencies(&self) -> Vec<(String, Arc<LatencyColumn>)> {
        let mut table = self.whole.table.clone();
        // A file that cannot be found is reported when the plan is resolved.
        let _ = self.files.finder.place(&mut table);
        columns(serde_json::to_value(table).unwrap_or_default())
    }

    /// Rewrites the file names in `text`, the TOML of this plan, for printing. If standard output is redirected to a file, they become
    /// relative to that file's folder. A plan that is saved with `plan show > full.toml` then still finds its files.
    #[must_use]
    pub fn for_output(&self, text: &str) -> String {
        rebased(text, self.files.finder.plan_folder(), &folder_of_output())
    }

    /// Warns if the workload's trace file has different contents now than when the plan was saved.
    #[must_use]
    pub fn trace_warning(&self) -> Option<String> {
        self.files.finder.other_trace_warning(&self.whole.table)
    }

    /// Warns if the plan comes from stored results, and the Python protocol that will run may not be the one the user expects: the results
    /// hold no sources, or the file on disk has changed since.
    #[must_use]
    pub fn source_warning(&self) -> Option<String> {
        if self.sets("replication.file") {
            return None;
        }
        let stored = self.whole.sources.as_ref()?;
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

    /// Parses a plan from text that is embedded in the program, and applies `key=value` changes. Users cannot run such a plan by name.
    pub fn inner(name: &str, text: &str, sets: &[String]) -> anyhow::Result<Self> {
        let text = Source::new(name.to_owned(), text.to_owned(), SourceKind::File);
        Self::from_source(
            name.to_owned(),
            text,
            name,
            LayerFiles::of_embedded_plan(),
            sets,
        )
    }

    /// Parses `text` with the plans that it extends, and applies the changes in `sets`. `plan` is the name or path that `text` came from.
    fn from_source(
        name: String,
        text: Source,
        plan: &str,
        layer_files: LayerFiles,
        sets: &[String],
    ) -> anyhow::Result<Self> {
        let mut files = Layers::new(layer_files.record.plan_folder.clone());
        add_plan_layers(&mut files, text, plan, layer_files, None, MAX_EXTENDS_DEPTH)?;
        if sets
            .iter()
            .any(|set| set.trim_start().starts_with("storage"))
        {
            keep_default_syncs(&mut files, plan);
        }
        let mut whole = files.clone();
        let mut changes = Vec::new();
        for text in sets {
            let mut change = parse_set(text)?;
            // Names on the command line are relative to the working folder.
            let rebase = Rebase {
                from: &working_folder(),
                to: files.finder.plan_folder(),
            };
            rebase.setting(&change.path, &mut change.value);
            let before = whole.table.clone();
            whole.change(&change)?;
            // A change within a fault, such as `fault[0].at`, leaves it the same fault.
            let is_adjustment = change.path.starts_with(FAULT) && change.path.contains('.');
            if !is_adjustment && inherited::outdates_question(&before, &whole.table) {
                files.table.insert(QUESTION.to_owned(), "".into());
            }
            // What a protocol has declared holds only for its file and its options.
            if change.path.starts_with("replication")
                && let Some(Toml::Table(replication)) = files.table.get_mut("replication")
            {
                replication.remove(Declaration::KEY);
            }
            files.use_current_files(&Table::from_iter([(
                change.path.clone(),
                change.value.clone(),
            )]));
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
                .and_then(|vary| vary.get_mut(SEED));
            if let Some(Toml::Table(seed)) = seed {
                seed.retain(|key, _| ![PRECISION, MAX].contains(&key));
            }
        }
        // The oracles describe the plan's own cells, so they do not apply if the command line changes what varies.
        if draft.sets(VARY) && !draft.sets(ORACLE) {
            oracle::leave_out(&mut draft.whole.table);
        }
        Ok(draft)
    }

    /// This plan with its changes from the command line merged in, and then edited by `edit`.
    pub(super) fn edited(&self, edit: impl FnOnce(&mut Table)) -> Self {
        let mut whole = self.whole.clone();
        edit(&mut whole.table);
        Self {
            files: whole.clone(),
            changes: Vec::new(),
            whole,
            ..self.clone()
        }
    }

    /// True if a file of the user's, or the command line, says anything about the storage.
    #[must_use]
    pub fn has_own_storage(&self) -> bool {
        self.whole.is_set_by_user(&at("storage"))
    }

    /// Whether the command line sets this key.
    pub(super) fn sets(&self, key: &str) -> bool {
        self.changes.iter().any(|change| change.path == key)
    }

    /// Resolves the plan for a back-end: applies all changes, fills in every default, and checks the result.
    pub fn plan(&self, backend: &str) -> Result<Plan, PlanErrors> {
        self.plan_with_overrides(backend, &[], &[])
    }

    /// Like [`UnresolvedPlan::plan`], but also overrides settings for one cell of a sweep. The overrides are applied in this order:
    /// `early`, those from the command line, and `late`.
    pub(super) fn plan_with_overrides(
        &self,
        backend: &str,
        early: &[PlanOverride],
        late: &[PlanOverride],
    ) -> Result<Plan, PlanErrors> {
        let mut layers = self.layers(backend, early, late)?;
        inherited::drop_conflicts(&mut layers, self.is_stored);
        let mut plan = resolve(&layers).map_err(|errors| layers.locate(errors))?;
        if !self.is_stored
            && let Some(error) = misplaced_setting(&plan, &layers)
        {
            return Err(layers.locate(vec![error]));
        }
        // The simulator cannot run another store's servers, so it runs Tidemark's model of that store.
        if backend == SIM.0
            && let Some(modelled) = modelled(&plan, &layers, |preset, changes| {
                Ok(load(preset, SIM.0, changes)?.1)
            })
        {
            let reason = |error| {
                format!(
                    "the model of {} cannot run this plan: {error:#}",
                    plan.system.kind
                )
            };
            plan = modelled.map_err(|error| {
                layers.locate(vec![PlanError::new(at("system"), reason(error))])
            })?;
        }
        let mut errors = machine::check::in_backend(&plan, backend);
        errors.extend(cost::in_backend(&plan, backend));
        errors.extend(foreign::in_backend(&plan, backend));
        if errors.is_empty() {
            Ok(plan)
        } else {
            Err(layers.locate(errors))
        }
    }

    /// Merges the plan's files with the changes for a back-end, and with the overrides of [`Self::plan_with_overrides`].
    pub(super) fn layers(
        &self,
        backend: &str,
        early: &[PlanOverride],
        late: &[PlanOverride],
    ) -> Result<Layers, PlanErrors> {
        let mut layers = self.files.clone();
        for (seam, kind) in DEFAULT_KINDS {
            let choice = layers.table.entry(seam);
            if let Toml::Table(choice) = choice.or_insert_with(|| Toml::Table(Table::new())) {
                let kind = Toml::String(kind.to_owned());
                choice.entry("kind").or_insert(kind);
            }
        }
        apply_backend_overrides(&mut layers, backend)?;
        for change in early.iter().chain(&self.changes).chain(late) {
            layers.change(change)?;
        }
        layers.table.retain(|key, _| !SWEEP_KEYS.contains(&key));
        Ok(layers)
    }

    /// The plan's keys that describe the whole experiment and not a single run, such as `vary` and `goal`.
    #[must_use]
    pub fn aside(&self) -> Table {
        let mut table = self.whole.table.clone();
        table.retain(|key, _| SWEEP_KEYS.contains(&key));
        table
    }
}

/// Reads a plan, and returns its short name with the [`Plan`] for a back-end.
pub fn load(plan: &str, backend: &str, sets: &[String]) -> anyhow::Result<(String, Plan)> {
    let draft = UnresolvedPlan::read(plan, sets)?;
    let plan = draft.plan(backend)?;
    Ok((draft.name, plan))
}

/// Refuses a change that gives a password to another store or to a command. Results must keep each change, so that they can be repeated.
fn refuse_password(set: &str) -> anyhow::Result<()> {
    if has_password(set) {
        let error = anyhow::anyhow!(
            "a change to the plan has a password, which its results would keep; let the program read it from an environment variable, or write it in the plan file if it is no secret"
        );
        return Err(error).class(ErrorClass::Usage);
    }
    Ok(())
}

/// Adds the plan in `source` to the layers, after the plans that it extends.
///
/// `plan` is its name or path, and `origin` says which file extends it. `depth` is how many more levels of `extends` are allowed.
fn add_plan_layers(
    layers: &mut Layers,
    source: Source,
    plan: &str,
    files: LayerFiles,
    origin: Option<String>,
    depth: usize,
) -> Result<(), PlanErrors> {
    let source = Arc::new(source);
    let mut table = parse(&source)?;
    let is_built_in = is_built_in(plan);
    layers.is_from_results |= is_in_results(plan);
    // Each layer names files relative to its own folder, so all names get the same base before the layers are merged.
    let rebase = Rebase {
        from: &files.record.plan_folder,
        to: layers.finder.plan_folder(),
    };
    let stored = files.sources.map(|sources| sources.rebased(rebase));
    if stored.is_some() {
        rebase.stored_plan(&mut table);
    } else {
        rebase.plan_file(&mut table);
    }
    if let Some(base) = table.remove("extends") {
        let path = Path::default().key("extends");
        let refuse = |reason: String, label: &str| {
            error_in_source(&source, PlanError::new(path.clone(), reason).label(label))
        };
        let Some(base) = base.as_str() else {
            return Err(refuse(
                format!("extends is {base}, but must be the name of a plan"),
                "not a name",
            ));
        };
        if depth == 0 {
            let reason = format!(
                "extends forms a cycle, or is nested more than {MAX_EXTENDS_DEPTH} plans \
                deep"
            );
            return Err(refuse(reason, "the same plan again"));
        }
        let sibling_file = FilePath::new(plan).with_file_name(base);
        let base = if !is_built_in && sibling_file.exists() {
            sibling_file.to_string_lossy().into_owned()
        } else {
            base.to_owned()
        };
        let (_, base_source) = read(&base)
            .map_err(|error| refuse(format!("extends is {base:?}, but {error}"), "not there"))?;
        let (line, column) = source
            .find(&path, KeyOrValue::Value)
            .map_or((1, 1), |span| source.line_and_column(span.start));
        let extended = format!("{}:{line}:{column} extends it", source.name);
        add_plan_layers(
            layers,
            base_source,
            &base,
            LayerFiles::of(&base),
            Some(extended),
            depth - 1,
        )?;
        keep_default_syncs(layers, &base);
    }
    if let Some(error) = find_overruled_value(&layers.table, &table) {
        return Err(error_in_source(&source, error));
    }
    let below = (!table.contains_key(QUESTION)).then(|| layers.table.clone());
    layers.push_file(source, table, origin);
    if below.is_some_and(|below| inherited::outdates_question(&below, &layers.table)) {
        layers.table.insert(QUESTION.to_owned(), "".into());
    }
    if is_built_in || stored.is_some() {
        let name = plan.to_owned();
        let table = layers.table.clone();
        layers.base = Some(Arc::new(BasePlan { name, table }));
    }
    if stored.is_some() {
        layers.sources = stored;
        layers
            .finder
            .expect_files_of(FilePath::new(plan), &files.record);
    }
    Ok(())
}

/// Drops the table `[on.real]` of the quickstart, if that is the `plan` which `layers` has just read. With that table, real nodes sync only at
/// intervals. That suits a first run, but must not become the default of the many plans that build on it.
fn keep_default_syncs(layers: &mut Layers, plan: &str) {
    if plan == BASE_PLAN {
        layers.table.remove("on");
    }
}

/// Finds a value in the plan `above` that has no effect, because the plan that it extends (`below`) varies that setting.
fn find_overruled_value(below: &Table, above: &Table) -> Option<PlanError> {
    let axes = |table| Table::get(table, VARY).and_then(Toml::as_table);
    let is_redefined =
        |name: &str| axes(above).is_some_and(|axes_above| axes_above.contains_key(name));
    let mut lists = axes(below)?
        .iter()
        .filter(|(name, cases)| cases.is_array() && !is_redefined(name) && *name != SEED);
    lists.find_map(|(name, cases)| {
        let path: Path = name.parse().ok()?;
        let (PathSegment::Key(first), rest) = path.steps().split_first()? else {
            return None;
        };
        let first = above.get(first)?;
        let value = rest.iter().try_fold(first, |parent, step| match step {
            PathSegment::Key(key) => parent.get(key),
            PathSegment::Index(index) => parent.get(*index),
        })?;
        let reason =
            format!("{path} is {value}, but the plan it extends already varies it: {cases}");
        let help = format!("to choose its values, write {name:?} = [{value}] under [vary]");
        Some(PlanError::new(path, reason).help(help))
    })
}

/// Applies the changes in the plan's table `[on.<backend>]`, and removes `on`. The tables for other back-ends are only checked.
fn apply_backend_overrides(layers: &mut Layers, backend: &str) -> Result<(), PlanErrors> {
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
            let change = layers.override_at(&here.key(&path), &path, value);
            layers.change(&change)?;
        }
    }
    layers.table.remove("on");
    Ok(())
}

/// Turns the merged table into a checked [`Plan`] with every default filled in.
fn resolve(layers: &Layers) -> Result<Plan, Vec<PlanError>> {
    let unreadable = |path: Path, reason: String| vec![PlanError::new(path, reason)];
    let mut table = layers.table.clone();
    let placed = layers.finder.place(&mut table)?;
    let mut value = serde_json::to_value(table)
        .map_err(|error| unreadable(Path::default(), error.to_string()))?;
    let mut errors = Vec::new();
    read_files(&mut value, &Path::default(), &mut errors);
    roles::spell_out(&mut value);
    let site_errors = sites::replace_all(&mut value);
    if !site_errors.is_empty() {
        errors.extend(site_errors);
        return Err(errors);
    }
    errors.extend(schema_check::check(&roles::with_stand_ins(&value)));
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut plan = Plan::of_json(value)?;
    // Stored sources are listed under the protocol's name, which `plan` no longer has.
    let written = layers.table.get("replication").cloned();
    let written: Options = written
        .and_then(|options| options.try_into().ok())
        .unwrap_or_default();
    if let Some(stored) = &layers.sources {
        stored.restore(&mut plan.replication.options, &written);
    }
    let errors = check::resolve(&mut plan);
    sources::keep_written(&mut plan.replication.options, &written);
    if errors.is_empty() {
        plan.files = PlanFiles::of(&plan, &layers.table, &placed, layers.finder.plan_folder());
        Ok(plan)
    } else {
        Err(errors)
    }
}

const MAX_EXTENDS_DEPTH: usize = 8;
