//! The built-in plans, and how a plan is found by its name, its file, or the results that it left.

use crate::folder_name::folder_name;
use crate::latency_files::stored::read_manifest;
use crate::source::files::{FileRecord, folder_of_plan, working_folder};
use crate::source::migrate::upgraded;
use crate::source::sources::ProtocolSources;
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Error;
use std::path::Path;
use tidemark_console::bundle::{plan_names, plans};
use tidemark_console::diagnostic::source::{Source, SourceKind};
use tidemark_console::diagnostic::{MissingPlan, source};
use tidemark_console::suggestion::{meant, meant_closely};

/// The name of each built-in plan, with the question that its experiment answers (the plan's key `question`).
pub fn builtin() -> impl Iterator<Item = (&'static str, String)> {
    plans().iter().map(|(name, text)| {
        let question = text
            .lines()
            .find_map(|line| line.strip_prefix("question"))
            .unwrap_or("");
        (*name, question.trim_matches([' ', '=', '"']).to_owned())
    })
}

/// True if a built-in plan has this name.
pub fn is_built_in(plan: &str) -> bool {
    plans().iter().any(|(name, _)| *name == plan)
}

/// True if `plan` is the folder of a result, or a file in the folder of a result or of a search.
pub(crate) fn is_in_results(plan: &str) -> bool {
    let has_record = |folder: &Path| {
        [MANIFEST, "corpus.json"]
            .iter()
            .any(|file| folder.join(file).exists())
    };
    let path = Path::new(plan);
    !is_built_in(plan) && path.ancestors().take(2).any(has_record)
}

/// True if `source` is the text of a built-in plan, which users cannot edit.
pub(crate) fn is_built_in_text(source: &Source) -> bool {
    source.name.starts_with(BUILT_IN)
}

/// Loads the short name and the text of a plan. `plan` is the name of a built-in plan, a plan file, or a folder of results.
pub(crate) fn read(plan: &str) -> Result<(String, Source), MissingPlan> {
    if let Some((name, text)) = plans().iter().find(|(name, _)| *name == plan) {
        let called = format!("{BUILT_IN}{name}>");
        let source = Source::new(called, (*text).to_owned(), SourceKind::File);
        return Ok(((*name).to_owned(), source));
    }
    let path = Path::new(plan);
    if !path.exists() {
        return Err(MissingPlan::Missing {
            name: plan.to_owned(),
            hint: similar_plan(plan).map_or_else(
                || format!(". The built-in plans are {}", plan_names().join(", ")),
                |name| format!("; did you mean {name}?"),
            ),
        });
    }
    let unreadable = |error| MissingPlan::Unreadable {
        name: plan.to_owned(),
        error,
    };
    let manifest = path.join(MANIFEST);
    if manifest.exists() {
        let (name, text) = read_recorded_plan(&manifest).map_err(unreadable)?;
        let source = Source::new(plan.to_owned(), text, SourceKind::File);
        return Ok((folder_name(&name), source));
    }
    if path.is_dir() {
        let reason =
            format!("this folder has no {MANIFEST}, so it does not say which plan was run");
        return Err(unreadable(Error::other(reason)));
    }
    let text = source::read(path).map_err(unreadable)?;
    let source = Source::new(plan.to_owned(), text, SourceKind::File);
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    Ok((folder_name(&name), source))
}

/// The plan that the user may have meant by a name that does not exist: a file without its `.toml`, a built-in plan without its folder, or
/// a misspelled file or built-in plan.
fn similar_plan(plan: &str) -> Option<String> {
    let file = format!("{plan}.toml");
    if Path::new(&file).exists() {
        return Some(file);
    }
    let name = plan.strip_suffix(".toml").unwrap_or(plan);
    let is_in_folder = |other: &&str| other.split_once('/').is_some_and(|(_, rest)| rest == name);
    let in_folder = plan_names().into_iter().find(is_in_folder);
    in_folder
        .map(str::to_owned)
        .or_else(|| similar_file(Path::new(plan)))
        .or_else(|| meant(name, plan_names()).map(str::to_owned))
}

/// The `.toml` file in the folder of `missing` that has nearly the same name.
fn similar_file(missing: &Path) -> Option<String> {
    let folder = Path::new(".").join(missing.parent()?);
    let entries = folder.read_dir().ok()?.flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    // The names are sorted, so that a tie does not depend on the file system.
    let names = BTreeSet::from_iter(names);
    // With their common ending, all short names would be alike.
    let stems = names.iter().filter_map(|name| name.strip_suffix(".toml"));
    let stem = meant_closely(missing.file_stem()?.to_str()?, stems)?;
    let file = missing.with_file_name(format!("{stem}.toml"));
    Some(file.display().to_string())
}

/// Reads the name and the text of the plan from a result's manifest. The text has every default as it was when the plan ran.
fn read_recorded_plan(manifest: &Path) -> std::io::Result<(String, String)> {
    let manifest: Value = serde_json::from_slice(&read_manifest(manifest)?)?;
    // A sweep keeps its name inside, and its back-ends in the plan.
    let name = manifest
        .get("name")
        .or_else(|| manifest.pointer("/sweep/plan"));
    let text = manifest.get("plan_toml").and_then(Value::as_str);
    let (Some(name), Some(text)) = (name.and_then(Value::as_str), text) else {
        return Err(Error::other("its manifest.json has no plan"));
    };
    let backend = manifest.get("backend").and_then(Value::as_str);
    let backend = backend.map_or_else(String::new, |name| format!("backend = {name:?}\n"));
    let format = u32::deserialize(&manifest["format"]).unwrap_or(0);
    // A single run keeps its goals beside its plan.
    let oracles = manifest["oracles"].as_array().into_iter().flatten();
    let goals = oracles.filter(|oracle| oracle["goal"] == true).map(|goal| {
        let keys = ["metric", "at_least", "at_most", "strict"].into_iter();
        let keys = keys.filter_map(|key| Some(format!("{key} = {}", goal.get(key)?)));
        format!("\n[[goal]]\n{}\n", Vec::from_iter(keys).join("\n"))
    });
    Ok((
        name.to_owned(),
        backend + &upgraded(text, format) + &String::from_iter(goals),
    ))
}

/// Where to find the files that a plan refers to. A plan can extend others, and each plan in that chain (a *layer*) has its own files.
pub(crate) struct LayerFiles {
    /// The folder that this plan's file names are relative to. If the plan comes from a stored result, this also has the hashes of the
    /// files.
    pub(crate) record: FileRecord,
    /// The Python source code that was stored with the plan; `None` unless the plan comes from a folder of results.
    pub(crate) sources: Option<ProtocolSources>,
}

impl LayerFiles {
    /// The file locations for a plan that is embedded in the program: its file names are relative to the working folder.
    pub(crate) fn of_embedded_plan() -> Self {
        Self {
            record: FileRecord::new(working_folder()),
            sources: None,
        }
    }

    /// Finds where the files of `plan` are. `plan` is the name of a built-in plan, a plan file, or a folder of results.
    pub(crate) fn of(plan: &str) -> Self {
        if is_built_in(plan) {
            return Self::of_embedded_plan();
        }
        let path = Path::new(plan);
        Self::of_result(path).unwrap_or_else(|| Self {
            record: FileRecord::new(folder_of_plan(path)),
            sources: None,
        })
    }

    fn of_result(result: &Path) -> Option<Self> {
        let manifest = read_manifest(&result.join(MANIFEST)).ok()?;
        let manifest: Value = serde_json::from_slice(&manifest).ok()?;
        // Without a record of the files, their names are absolute, or relative to the folder in which the command runs.
        let record = FileRecord::deserialize(&manifest["files"])
            .unwrap_or_else(|_| FileRecord::new(working_folder()));
        Some(Self {
            record: record.read_from(result, manifest["plan_toml"].as_str()?),
            sources: Some(ProtocolSources::of_manifest(&manifest).unwrap_or_default()),
        })
    }
}

/// The beginning of the name by which errors refer to the text of a built-in plan.
const BUILT_IN: &str = "<built-in plan ";
/// The built-in plan that new plans extend.
pub(crate) const BASE_PLAN: &str = "quickstart";
const MANIFEST: &str = "manifest.json";
