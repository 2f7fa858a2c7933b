//! What `plan check` and reports say about settings that matter in a large run.

use crate::{Plan, workload};
use tidemark_core::span::Span;
use tidemark_stats::words::count;
use tidemark_store::system::OWN;

/// What a reader of the figures must know.
#[must_use]
pub fn notes(plan: &Plan) -> Vec<String> {
    let trace = workload::trace_of(&plan.workload)
        .map(|it| format!("{} Its times replace client.rate.", it.summary()));
    let bulk = plan.sim.bulk_load.then(|| "In the simulator, sim.bulk_load limits figures of keys and lost writes to the keys that the load touches, and key_balance has no value.".to_owned());
    [trace, bulk, hasty_detector(plan)]
        .into_iter()
        .flatten()
        .collect()
}

/// Suggests `sim.bulk_load` where it saves seconds.
#[must_use]
pub fn bulk_load(plan: &Plan) -> Option<String> {
    let keys = workload::of(&plan.workload).ok()?.records();
    (keys >= 50_000 && !plan.sim.bulk_load && plan.can_bulk_load())
        .then(|| format!("Clients write the {} initial keys one by one; the simulator is faster with sim.bulk_load = true.", count(keys)))
}

/// A heartbeat needs about log n / log (1 + fanout) + ln n / fanout rounds of gossip to reach all of n nodes.
fn hasty_detector(plan: &Plan) -> Option<String> {
    let options = Some(&plan.membership.options).filter(|_| plan.system.kind == OWN)?;
    let time = |it: &serde_json::Value| it.as_str()?.parse::<Span>().ok();
    let (period, patience) = (
        time(options.get("period")?)?,
        time(&options.get("detector")?["dead_after"])?,
    );
    let (nodes, fanout) = (
        f64::from(plan.cluster.nodes),
        options.get("fanout")?.as_f64()?,
    );
    let rounds = (nodes.log(1.0 + fanout) + nodes.ln() / fanout).ceil();
    (nodes > 4.0 * fanout && patience < period.scaled(rounds + 2.0)).then(|| {
        format!(
            "A heartbeat needs about {} to reach all {nodes} nodes, so dead_after = {patience} takes healthy nodes for dead; choose {} or more.",
            period.scaled(rounds),
            period.scaled(rounds + 3.0)
        )
    })
}
