//! Updates the plan that an earlier release stored with its results, so that it still describes the same runs.
//!
//! This is a step of `tidemark_runner::migrate`. It is here because a folder of results can stand wherever a plan can.

use crate::faults::members::MemberChange;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tidemark_network::Distribution;
use toml::{Table, Value as Toml};
use toml_edit::visit_mut::{VisitMut, visit_table_like_kv_mut, visit_table_like_mut};
use toml_edit::{DocumentMut, InlineTable, Item, KeyMut, TableLike, table, value};

/// Returns the text of a plan from results of this `format`, as this release must read it.
#[must_use]
pub fn upgraded(stored: &str, format: u32) -> String {
    let text = with_empty_lists_on_top(stored);
    if is_current(stored, format) {
        return text;
    }
    let Ok(mut document) = text.parse::<DocumentMut>() else {
        return text;
    };
    for (section, key, former) in former_defaults(&text, format) {
        let section = document.entry(section).or_insert_with(table);
        if let Some(section) = section.as_table_like_mut()
            && let Ok(former) = former.to_string().parse()
        {
            section.entry(key).or_insert(Item::Value(former));
        }
    }
    if let Some(sim) = document.get_mut("sim").and_then(Item::as_table_like_mut)
        && sim.remove(BYPASSED_TCP).is_some()
    {
        sim.insert("tcp", value(false));
    }
    if format < FIRST_FORMAT_WITH_CHECKED_PROMISES {
        document.entry("check_promises").or_insert(value(false));
    }
    // A case of a sweep is stored as it was written. It inherits any detector that the plan or another case names.
    if format < FIRST_FORMAT_WITH_FITTED_PHI && !text.contains("detector") {
        FixedSilence.visit_document_mut(&mut document);
    }
    if has_normal_phi(&text, format) {
        NormalPhi.visit_document_mut(&mut document);
    }
    document.to_string()
}

/// The text of a stored plan with its long lists of latencies packed, so that it equals today's plan with the same latencies. Only a
/// comparison needs this, and it would be slow for every run of a sweep.
#[must_use]
pub fn with_packed_samples(stored: &str) -> String {
    let Ok(mut document) = stored.parse::<DocumentMut>() else {
        return stored.to_owned();
    };
    PackedSamples.visit_document_mut(&mut document);
    document.to_string()
}

/// True if a detector `phi` of a stored plan had the model `normal`, unless a case of a sweep names another.
#[must_use]
pub fn has_normal_phi(stored: &str, format: u32) -> bool {
    if is_current(stored, format) {
        return false;
    }
    let plan = stored.parse::<Table>().unwrap_or_default();
    let plan = serde_json::to_value(plan).unwrap_or_default();
    // Every plan of this release spells out its service time.
    let is_earlier = format < FIRST_FORMAT_WITH_FITTED_PHI || plan["sim"]["service"].is_null();
    is_earlier && plan["membership"]["detector"]["phi"]["model"].is_null()
}

/// True if the plan is seen to be of this release without being parsed. Opening a sweep would otherwise parse the plan of each of its runs
/// several times.
fn is_current(stored: &str, format: u32) -> bool {
    let (_, sim) = stored.split_once("\n[sim]\n").unwrap_or_default();
    let mut keys = sim.lines().take_while(|line| !line.starts_with('['));
    format >= FIRST_FORMAT_WITHOUT_UPGRADES
        && keys.any(|line| line.starts_with("service = "))
        && !sim.contains(BYPASSED_TCP)
}

/// Gives the model `normal` to every detector `phi` that names none, also in the cases of a sweep.
struct NormalPhi;

impl VisitMut for NormalPhi {
    fn visit_table_like_kv_mut(&mut self, key: KeyMut<'_>, item: &mut Item) {
        // An axis may be called `detector` too, and its case `phi`, but the keys of a case are paths.
        if key.get().ends_with("detector")
            && let Some(detector) = item.as_table_like_mut()
            && let Some(phi) = detector.get_mut("phi").and_then(Item::as_table_like_mut)
            && phi.iter().all(|(key, _)| !key.starts_with("membership"))
        {
            phi.entry("model").or_insert(value("normal"));
        }
        visit_table_like_kv_mut(self, key, item);
    }
}

/// Packs every long list of latencies.
struct PackedSamples;

impl VisitMut for PackedSamples {
    fn visit_table_like_kv_mut(&mut self, key: KeyMut<'_>, item: &mut Item) {
        if key.get() == "samples"
            && let Some(list) = item.as_array()
            && let list = Vec::from_iter(list.iter().map(toml_edit::Value::as_str))
            && let Ok(samples) = Distribution::deserialize(json!({ "samples": list }))
            && let Some(packed) = json!(samples)["samples"].as_str()
        {
            *item = value(packed);
        } else {
            visit_table_like_kv_mut(self, key, item);
        }
    }
}

/// Gives the detector `dead_after = "5s"` to every case of a sweep that chooses the membership `heartbeat`.
struct FixedSilence;

impl VisitMut for FixedSilence {
    fn visit_table_like_mut(&mut self, table: &mut dyn TableLike) {
        for path in ["", "membership."] {
            let kind = table.get(&format!("{path}kind")).and_then(Item::as_str);
            if kind == Some("heartbeat") {
                table.insert(
                    &format!("{path}detector"),
                    value(InlineTable::from_iter([("dead_after", "5s")])),
                );
            }
        }
        visit_table_like_mut(self, table);
    }
}

/// The keys whose absence meant something else when a plan was stored: each with its table, and the value that it then stood for.
#[must_use]
pub fn former_defaults(stored: &str, format: u32) -> Vec<(&'static str, &'static str, Value)> {
    // Every plan of this release spells out its service time.
    let mut defaults = vec![("sim", "service", json!("0s"))];
    if has_fixed_node_list(stored, format) {
        defaults.push(("client", "discovery", json!(false)));
    }
    defaults
}

/// True if the members could change in the runs of a stored plan, and its results are from before clients followed such changes.
fn has_fixed_node_list(stored: &str, format: u32) -> bool {
    format < FIRST_FORMAT_WITH_DISCOVERY
        && stored
            .parse::<Table>()
            .is_ok_and(|plan| has_membership_key(&plan.into()))
}

/// True if some key in `value` changes the members. It may be the end of a path, like `"fault[0].join"` under `[vary]`.
fn has_membership_key(value: &Toml) -> bool {
    let is_membership_key = |path: &str| {
        let mut keys = path.split(['.', '[']);
        keys.any(|key| MemberChange::KINDS.contains(&key) || key == "remove_after")
    };
    match value {
        Toml::Table(table) => table
            .iter()
            .any(|(key, inner)| is_membership_key(key) || has_membership_key(inner)),
        Toml::Array(items) => items.iter().any(has_membership_key),
        _ => false,
    }
}

/// Repairs the stored text of a sweep's plan. Earlier releases wrote `goal = []` and `oracle = []` into the plan's last table; this moves
/// those lines above the first table.
fn with_empty_lists_on_top(stored: &str) -> String {
    let (values, tables) = stored.split_at(stored.find("\n[").unwrap_or(stored.len()));
    let (strays, tables): (Vec<_>, Vec<_>) = tables
        .split_inclusive('\n')
        .partition(|line| ["goal = []\n", "oracle = []\n"].contains(line));
    [values, &strays.concat(), &tables.concat()].concat()
}

/// A key of `sim` by which earlier releases marked a run on real processes, which ignored `sim.tcp`.
pub const BYPASSED_TCP: &str = "is_bypassed";
/// From this format on, a plan without `check_promises` has the promises of a user's strategy checked.
pub const FIRST_FORMAT_WITH_CHECKED_PROMISES: u32 = 6;
const FIRST_FORMAT_WITH_DISCOVERY: u32 = 5;
/// Before this format, the detector `phi` had the model `normal` by default, whatever the size of the cluster.
const FIRST_FORMAT_WITH_FITTED_PHI: u32 = 6;
/// The highest of the formats above.
const FIRST_FORMAT_WITHOUT_UPGRADES: u32 = 6;

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, an earlier result with the detector `phi` repeats with another detector.
    #[test]
    fn phi_keeps_the_model_of_its_time() {
        for plan in [
            "[membership.detector.phi]\nwindow = 9\n",
            "[vary.detector.phi]\n'membership.detector' = { phi = { window = 9 } }\n",
        ] {
            let models = |plan: &str, format| upgraded(plan, format).matches("\"normal\"").count();
            let timed = format!("{plan}[sim]\nservice = '1ms'\n");
            let found = [models(plan, 6), models(&timed, 5), models(&timed, 6)];
            assert_eq!(found, [1, 1, 0], "{plan}");
        }
    }

    /// If this fails, `compare` says that an earlier result had other latencies than its repeat.
    #[test]
    fn long_lists_of_latencies_are_packed() {
        let stored = format!(
            "[[network]]\nlatency = {{ samples = {:?} }}\n",
            ["1us"; 101]
        );
        let plan: Table = with_packed_samples(&stored).parse().unwrap();
        let packed = format!("steps-ns:1000{}", "+0".repeat(100));
        assert_eq!(
            plan["network"][0]["latency"]["samples"].as_str(),
            Some(&*packed)
        );
    }

    /// If this fails, an earlier run of a preset on real processes cannot be opened, or is repeated with TCP.
    #[test]
    fn a_run_that_ignored_tcp_has_none() {
        let stored = "[sim]\nis_bypassed = true\n\n[sim.tcp]\ngive_up = '30s'\n";
        let plan: Table = upgraded(stored, 5).parse().unwrap();
        assert_eq!(json!(plan["sim"]), json!({ "tcp": false, "service": "0s" }));
    }

    /// If this fails, the repeat of an older sweep notices crashes at other times.
    #[test]
    fn heartbeat_keeps_the_detector_of_its_time() {
        for (case, detectors) in [
            ("membership = [{ kind = 'heartbeat', period = '100ms' }]", 1),
            ("gossip.fast = { 'membership.kind' = 'heartbeat' }", 1),
            (
                "membership = [{ kind = 'heartbeat', detector.dead_after = '1s' }]",
                0,
            ),
        ] {
            let plan = format!(
                "[vary]
{case}
"
            );
            let found = [5, 6].map(|format| upgraded(&plan, format).matches("\"5s\"").count());
            assert_eq!(found, [detectors, 0], "{case}");
        }
    }
}
