//! The sources of protocols in Python, from which a result repeats.
//!
//! A resolved plan has them in `replication.sources`, so that nodes and manifests get them. Its text leaves them out.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use tidemark_core::registry::Options;
use tidemark_support::limited::{OF_RESULTS, read_at_most};
use toml::Value as Toml;

/// The name, the file and the bytes of each module of a protocol, by every path under which a plan names that protocol.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ProtocolSources(BTreeMap<String, Vec<[String; 3]>>);

impl ProtocolSources {
    /// Whether it has no protocol.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes them from the options of resolved replications.
    pub(super) fn of<'a>(all: impl IntoIterator<Item = &'a Options>) -> Self {
        let named = all.into_iter().filter_map(|options| {
            let sources = options.get(KEY)?;
            let modules = Vec::<[String; 3]>::deserialize(&sources[MODULES]).ok()?;
            let names = [options.get(FILE)?, &sources[WRITTEN][FILE]];
            Some(names.map(|it| Some((it.as_str()?.to_owned(), modules.clone()))))
        });
        Self(named.flatten().flatten().collect())
    }

    /// Takes them from the manifest of a run, a sweep or shards.
    pub(super) fn of_manifest(manifest: &Value) -> serde_json::Result<Self> {
        let sweep = manifest.pointer("/work/sweep").unwrap_or(manifest);
        let of_run = || Ok(Self::of(manifest["plan"]["replication"].as_object()));
        sweep.get(KEY).map_or_else(of_run, Self::deserialize)
    }

    /// Forgets the protocols that a change to the plan names: it means the files on disk.
    pub(super) fn forget(&mut self, change: &Toml) {
        match change {
            Toml::String(file) => _ = self.0.remove(file),
            Toml::Array(items) => items.iter().for_each(|it| self.forget(it)),
            Toml::Table(table) => table.values().for_each(|it| self.forget(it)),
            _ => {}
        }
    }

    /// Puts the stored sources of a replication's file among its options.
    pub(super) fn restore(&self, options: &mut Options) {
        if let Some(modules) = options.get(FILE).and_then(|it| self.0.get(it.as_str()?))
            && let Some([_, file, _]) = modules.first()
        {
            options.insert(FILE.to_owned(), json!(file));
            options.insert(KEY.to_owned(), json!({ MODULES: modules }));
        }
    }

    /// A file that now differs from its stored copy.
    pub(super) fn edited(&self) -> Option<&str> {
        self.0.values().flatten().find_map(|[_, file, stored]| {
            let now = read_at_most(Path::new(file), OF_RESULTS).ok()?;
            now.into_iter()
                .map(char::from)
                .ne(stored.chars())
                .then_some(file.as_str())
        })
    }
}

/// Keeps the file and the options as the plan wrote them beside the sources.
pub(super) fn keep_written(resolved: &mut Options, written: &Options) {
    if let Some(sources) = resolved.get_mut(KEY).filter(|it| it[MODULES].is_array()) {
        let options = written.get(OPTIONS).cloned().unwrap_or_else(|| json!({}));
        sources[WRITTEN] = json!({ FILE: written.get(FILE), OPTIONS: options });
    }
}

/// Removes the defaults of a sweep's class if a cell has another file, whose defaults they would override.
pub(super) fn drop_defaults<'a>(base: &mut Options, mut cells: impl Iterator<Item = &'a Options>) {
    if let Some(written) = base.get(KEY).and_then(|it| it[WRITTEN].get(OPTIONS))
        && cells.any(|it| it.get(FILE) != base.get(FILE))
    {
        base.insert(OPTIONS.to_owned(), written.clone());
    }
}

pub(super) const KEY: &str = "sources";
pub(super) const KIND: &str = "python";
const MODULES: &str = "modules";
const WRITTEN: &str = "written";
const FILE: &str = "file";
const OPTIONS: &str = "options";
