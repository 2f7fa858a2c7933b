//! What `plan check` and reports say about settings that matter in a large run.

use crate::client::RoutingPolicy;
use crate::cluster::zone_balance::planned_imbalance;
use crate::{Plan, workload};
use tidemark_stats::words::SPACE;
use tidemark_store_interface::system::OWN;

/// Returns the notes that `plan check` prints about a plan's settings. If the workload replays a recorded trace, the first note has several
/// lines: a description of the trace, and then the warnings about it.
#[must_use]
pub fn notes(plan: &Plan) -> Vec<String> {
    let trace = workload::trace_of(&plan.workload).map(|trace| {
        let mut lines = vec![trace.description(plan)];
        lines.extend(
            trace
                .warnings(plan)
                .iter()
                .map(|warning| format!("warning: {warning}")),
        );
        lines.join("\n").replace(SPACE, " ")
    });
    let warnings = setting_warnings(plan).map(|warning| format!("warning: {warning}"));
    trace
        .into_iter()
        .chain(warnings)
        .chain(bulk_load_note(plan))
        .collect()
}

/// The notes that the reader of a report must know of to interpret the plan's figures.
#[must_use]
pub fn report_notes(plan: &Plan) -> Vec<String> {
    let trace = workload::trace_of(&plan.workload).map(|trace| trace.notes().join(" "));
    trace.into_iter().chain(bulk_load_note(plan)).collect()
}

/// Signs that the plan does not do what its user intends, each with its remedy.
#[must_use]
pub fn warnings(plan: &Plan) -> Vec<String> {
    let of_trace = workload::trace_of(&plan.workload).map(|trace| trace.warnings(plan));
    of_trace
        .into_iter()
        .flatten()
        .chain(setting_warnings(plan))
        .collect()
}

/// A warning if a membership change makes zones or sites unequal with one of the first `seeds`, although it does not with the plan's own seed. A
/// change that takes `"any"` node depends on the seed.
#[must_use]
pub fn warning_of_other_seeds(plan: &Plan, seeds: &[u64]) -> Option<String> {
    if !plan.changes_members() || planned_imbalance(plan).is_some() {
        return None;
    }
    seeds.iter().take(MAX_SEEDS).find_map(|&seed| {
        let warning = planned_imbalance(&Plan {
            seed,
            ..plan.clone()
        })?;
        Some(format!("Seed {seed}: {warning}"))
    })
}

fn setting_warnings(plan: &Plan) -> impl Iterator<Item = String> {
    planned_imbalance(plan)
        .into_iter()
        .chain(unknown_hosts_warning(plan))
        .chain(unknown_replicas_warning(plan))
        .chain(unhonoured_warning(plan))
}

/// Warns if clients choose nodes by key, although the store is not Tidemark's own and so places its keys in its own way.
fn unknown_replicas_warning(plan: &Plan) -> Option<String> {
    (plan.system.kind != OWN && plan.client.routes().any(RoutingPolicy::is_by_key)).then(|| {
        format!(
            "Tidemark cannot tell where {} keeps a key, so this client.route follows Tidemark's own ring, and may ask nodes that are no \
             replicas of the key. The routes \"sticky\", \"random\" and \"round-robin\" do not depend on that.",
            plan.system.kind
        )
    })
}

/// Names the settings in the plan of a real store that its model ignores.
fn unhonoured_warning(plan: &Plan) -> Option<String> {
    let settings = plan.sim.unhonoured.join(", ");
    (!settings.is_empty())
        .then(|| format!("The model ignores {settings}. It takes its store from [system], and follows only the common options there."))
}

/// Warns if clients choose nodes by key, although a log gives keys other hosts without a change of the members.
fn unknown_hosts_warning(plan: &Plan) -> Option<String> {
    let log = plan.log().filter(|_| plan.system.kind == OWN)?;
    let moves_keys =
        log.split_keys.is_some() || log.split_rate.is_some() || log.reassign_after.is_some();
    let warning = "Clients do not learn when a partition splits or gets another host, so this client.route may then ask nodes that are \
        no replicas of the key.";
    (moves_keys && plan.client.routes().any(RoutingPolicy::is_by_key)).then(|| warning.to_owned())
}

/// Says which figures leave out the keys that the load does not touch, if any do.
fn bulk_load_note(plan: &Plan) -> Option<String> {
    let note = "In the simulator, sim.bulk_load limits figures of keys and lost writes to the keys that the load touches, and key_balance has no value.";
    plan.hides_untouched_keys().then(|| note.to_owned())
}

/// How many seeds of a sweep are checked for a warning.
const MAX_SEEDS: usize = 20;
