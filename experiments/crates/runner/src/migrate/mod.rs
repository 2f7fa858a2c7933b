//! Upgrades the results of earlier releases to today's format, before any type sees them. The files on disk stay as they are.
//!
//! | format | releases | what the next format changed |
//! |---|---|---|
//! | 0 | 4c88252 | the shape of `metrics.json`, and the names of some figures |
//! | 1 | 56c0e26, c332a785, 86f5875d | columns of the history; clients of the plan `dynamo` fail over |
//! | 2 | d5fcf137 | files are named relative to their plan |
//! | 3 | none | `ops.csv` ties the keys of one operation together |
//! | 4 | 81925dc1, 4a77daf1 | clients follow changes of the members |
//! | 5 | 20e958d2, b82ddc4b | files identify a promise by its name; `metrics.json` has every figure in `values` |
//! | 6 | none yet | |
//!
//! Only a manifest says which format it has. Any other file is recognized by its fields, because `observe` may have rewritten it since.
//! Each step therefore leaves a file of today unchanged.
//!
//! Two steps are in the crates that this one builds on, because those read results themselves: [`tidemark_history::migrate`] for the
//! tables of a history, and [`tidemark_plan_language::source::migrate`] for the text of a plan.

mod coverage;
mod manifest;
mod promises;
mod unversioned;
mod values;

pub(crate) use promises::count_chances;
pub(crate) use unversioned::{may_lack_figures, summary_rows};
pub(crate) use values::may_have_earlier_figures;

use serde_json::{Value, json};
use std::path::Path;
use tidemark_verdict::Chances;

/// The version of the file formats. It rises when programs that read the old files would fail on the new ones, or misread them.
pub(crate) const FORMAT: u32 = 6;

/// Upgrades the `content` of the JSON file `name`, which is in the folder of a run, a sweep, shards or a search.
///
/// What is not shaped as expected is left alone, so that the type that reads it reports the damage.
pub(crate) fn upgrade(folder: &Path, name: &str, content: &mut Value) -> anyhow::Result<()> {
    match name {
        "manifest.json" => manifest::upgrade(folder, content),
        "metrics.json" => {
            add_field(content.get_mut("unjudged_reads"), "after_blind_deletes", 0);
            coverage::upgrade(content);
            values::upgrade(folder, content)?;
        }
        "verdict.json" => items(content.get_mut("claims")).for_each(add_chances),
        "promises.json" => promises::upgrade_checks(content),
        "corpus.json" => promises::upgrade_corpus(content),
        "counterexample.json" => {
            promises::add_name(content);
            add_field(Some(content), "appendix", json!([]));
            add_field(Some(content), "folded", json!([]));
            for step in items(content.get_mut("steps")) {
                add_field(Some(step), "is_failing", false);
            }
        }
        "servers.json" => {
            add_field(Some(content), "primary_troubles", json!([]));
            add_field(Some(content), "goals", json!([]));
            add_field(Some(content), "length_s", 0.0);
        }
        _ => {}
    }
    Ok(())
}

/// In format 1, a claim that held does not count the events that could have broken it.
fn add_chances(claim: &mut Value) {
    if claim["status"] == "held" {
        add_field(Some(claim), "chances", json!(Chances::default()));
    }
}

/// Adds a field to an object that lacks it.
fn add_field(object: Option<&mut Value>, name: &str, value: impl Into<Value>) {
    if let Some(Value::Object(fields)) = object {
        fields.entry(name).or_insert(value.into());
    }
}

/// The items of a list; none for any other value.
fn items(list: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    list.and_then(Value::as_array_mut).into_iter().flatten()
}
