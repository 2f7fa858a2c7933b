//! Lists what a user's own plan files and command line have changed, for the set-up of a summary.

use crate::Plan;
use crate::keys::{FAULT, KIND, QUESTION, SEED, SWEEP_KEYS, VARY};
use crate::source::layers::{Layers, has_password};
use toml::{Table, Value as Toml};

/// The settings in which a plan differs from the built-in plan or the result that it builds on.
#[derive(Clone, Debug, Default)]
pub(crate) struct UserChanges {
    /// Lines about what all cells have in common.
    common: Vec<String>,
    /// The named cases under `[vary]` that the user has written.
    cases: Vec<ChangedCase>,
}

#[derive(Clone, Debug)]
struct ChangedCase {
    label: String,
    settings: Vec<String>,
}

impl UserChanges {
    /// Finds the changes in the `written` plan, which resolves to `plan`.
    pub(crate) fn of(written: &Layers, plan: &Plan) -> Self {
        let nothing = Table::new();
        let base = written.base.as_ref().map_or(&nothing, |base| &base.table);
        let mut own = written.table.clone();
        own.retain(|key, value| base.get(key) != Some(value));
        let axes = own.remove(VARY);
        own.retain(|key, _| !SWEEP_KEYS.contains(&key) && !SAID_ELSEWHERE.contains(&key));

        let network = super::network(plan);
        let has_own_network = !network.is_empty() && own.remove(NETWORK).is_some();
        let mut settings = changed_settings("", &own, base);
        settings.retain(|(key, value)| !is_in_store_line(key, value));
        let settings = Vec::from_iter(settings.iter().map(text)).join(", ");
        let mut common = Vec::new();
        match &written.base {
            _ if settings.is_empty() => {}
            Some(base) => common.push(format!("{}, but {settings}", base.name)),
            None => common.push(settings),
        }
        common.extend(has_own_network.then(|| network.join("; ")));
        Self {
            common,
            cases: named_cases(axes.as_ref(), base.get(VARY)),
        }
    }

    /// The changes as lines of text. If a `cell` is given by its label, only its own cases are listed.
    pub(crate) fn lines(&self, cell: Option<&str>) -> Vec<String> {
        let mut lines = Vec::from_iter(cell.map(|label| format!("only the cell “{label}”")));
        lines.extend_from_slice(&self.common);
        let is_in_cell = |case: &&ChangedCase| cell.is_none_or(|cell| cell.contains(&case.label));
        let cases = self.cases.iter().filter(is_in_cell);
        let cases = cases.map(|case| format!("“{}”: {}", case.label, case.settings.join(", ")));
        let cases = Vec::from_iter(cases);
        lines.extend((!cases.is_empty()).then(|| cases.join("; ")));
        lines
    }
}

/// The named cases of these `axes` that change something, and that the `inherited` axes lack.
fn named_cases(axes: Option<&Toml>, inherited: Option<&Toml>) -> Vec<ChangedCase> {
    let mut cases = Vec::new();
    let axes = axes.and_then(Toml::as_table).into_iter().flatten();
    for (axis, axis_cases) in axes.filter(|(axis, _)| *axis != SEED) {
        for (label, case) in axis_cases.as_table().into_iter().flatten() {
            let is_inherited = inherited.and_then(|axes| axes.get(axis)?.get(label)) == Some(case);
            if let Some(changes) = case
                .as_table()
                .filter(|changes| !changes.is_empty() && !is_inherited)
            {
                let settings = changed_settings("", changes, &Table::new());
                cases.push(ChangedCase {
                    label: label.clone(),
                    settings: settings.iter().map(text).collect(),
                });
            }
        }
    }
    cases
}

/// The path and the value of each setting in `table` that `base` lacks, or has with another value. Each path begins with `prefix`.
fn changed_settings(prefix: &str, table: &Table, base: &Table) -> Vec<(String, Toml)> {
    let nothing = Table::new();
    let mut settings = Vec::new();
    for (key, value) in table
        .iter()
        .filter(|(key, value)| base.get(*key) != Some(value))
    {
        match value {
            Toml::Table(inner) if !inner.is_empty() => {
                let inherited = base.get(key).and_then(Toml::as_table).unwrap_or(&nothing);
                settings.extend(changed_settings(
                    &format!("{prefix}{key}."),
                    inner,
                    inherited,
                ));
            }
            _ => settings.push((format!("{prefix}{key}"), value.clone())),
        }
    }
    settings
}

/// True if the line about the store says all there is to this setting.
fn is_in_store_line(key: &str, value: &Toml) -> bool {
    let has_only_kind = |repair: &Toml| {
        repair
            .as_table()
            .is_some_and(|options| options.keys().eq([KIND]))
    };
    match value.as_array() {
        Some(repairs) if key == "repair" => repairs.iter().all(has_only_kind),
        Some(_) | None => STORE_LINE.contains(&key),
    }
}

/// A setting as `key = value`. A long value is cut off, and one with a password is left out, because summaries end up in logs.
fn text((key, value): &(String, Toml)) -> String {
    let value = match value {
        Toml::String(word) if !word.is_empty() => word.clone(),
        _ => value.to_string(),
    };
    let text = format!("{key} = {value}");
    if has_password(&text) {
        return format!("{key} = ***");
    }
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

const NETWORK: &str = "network";
/// Top-level keys that the title or another line of the set-up has, or that change no run.
const SAID_ELSEWHERE: [&str; 4] = [QUESTION, SEED, FAULT, "departure"];
const STORE_LINE: [&str; 7] = [
    "cluster.nodes",
    "replication.kind",
    "replication.n",
    "replication.r",
    "replication.w",
    "system.kind",
    "versioning.kind",
];
/// The most characters of one setting.
const MAX_CHARS: usize = 160;
