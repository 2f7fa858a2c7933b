//! Replaces `{plan_folder}` in the commands of a plan's file, so that the plan runs from any folder.

use std::path::{Path, absolute};
use toml::{Table, Value};

/// Replaces `{plan_folder}` with the absolute folder of the file `plan`, in every table that can hold a command.
pub(super) fn fill_in(plan: &Path, table: &mut Table) {
    let Some(folder) = absolute(plan)
        .ok()
        .and_then(|file| Some(file.parent()?.display().to_string()))
    else {
        return;
    };
    for key in ["system", "fault", "vary", "on"] {
        if let Some(value) = table.get_mut(key) {
            replace(value, &folder);
        }
    }
}

fn replace(value: &mut Value, folder: &str) {
    match value {
        Value::String(text) => *text = text.replace("{plan_folder}", folder),
        Value::Array(items) => {
            for item in items {
                replace(item, folder);
            }
        }
        Value::Table(table) => {
            for (_, field) in table {
                replace(field, folder);
            }
        }
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {}
    }
}
