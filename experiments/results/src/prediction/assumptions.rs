//! The assumptions of the WARS model, and which of them a plan breaks.
//!
//! The prediction is made anyway: it says what quorums and legs alone would do.
//!
//! Reference: Bailis et al., Probabilistically bounded staleness for practical partial quorums, VLDB 2012, §4.2 and §6.

use tidemark_network::RuleSpec;
use tidemark_network::selector::LinkSelector;
use tidemark_plan::client::{ClientOptions, ContextPolicy};
use tidemark_plan::{Fault, Plan};
use tidemark_predict::{Coordinator, Model, Prediction, ReadSet};
use tidemark_replica::replication::quorum::{CoordinatorPolicy, Quorums, ReadSet as Asked};
use tidemark_stats::words::percent;
use tidemark_store::system::OWN;
use tidemark_sweep::overlay::BrokenAssumption;

/// The assumptions that the plan breaks. `real` is the plan for real processes, if they carry it out.
#[must_use]
pub fn broken(
    plan: &Plan,
    (model, prediction): (&Model, &Prediction),
    real: Option<&Plan>,
) -> Vec<BrokenAssumption> {
    let mut all = Vec::new();
    let mut not = |supposed: &str, by: Option<String>| {
        let supposed = supposed.to_owned();
        all.extend(by.map(|by| BrokenAssumption { supposed, by }));
    };
    not(
        "replicas get new versions only from writes, never from repair",
        repair(plan),
    );
    not(
        "there are no faults, and the members stay the same",
        faults(plan),
    );
    not("every message arrives once and intact", lossy(plan));
    not("latencies stay the same during the run", wave(plan));
    not(
        "all links have the same latencies (with several sites: all links between sites)",
        unlike(plan, model),
    );
    not(
        "clients reach their coordinator without delay",
        distance(plan),
    );
    not(
        "only a key's N replicas answer for it, and no node stands in for them",
        replication(plan),
    );
    not(
        "a request waits for R answers or W acknowledgements, and for nothing else",
        waits(plan),
    );
    not(
        "a read asks all N replicas, or R of them at random",
        read_set(plan, model),
    );
    not(
        "coordinators hold no keys, or are chosen at random among the key's replicas",
        coordinators(plan, model),
    );
    not("requests never time out", timeout(plan, prediction));
    not(
        "a write is a single request, without a read before it",
        requests(plan),
    );
    not(
        "a key's writes do not overlap: each starts once all replicas hold the previous one",
        workload(plan),
    );
    not("nodes need no time to process a request", service(plan));
    not(
        "real processes need no time to process a request",
        real.map(machine),
    );
    not("an acknowledgement does not wait for a disk", storage(plan));
    all
}

/// A loss or a delay that the model leaves out.
pub(crate) fn ignored_rule(plan: &Plan) -> Option<String> {
    lossy(plan)
        .or_else(|| wave(plan))
        .or_else(|| distance(plan))
        .or_else(|| service(plan))
}

fn repair(plan: &Plan) -> Option<String> {
    // Another store does not use the plan's strategies.
    let repair = plan.repair.iter().filter(|_| plan.system.kind == OWN);
    let kinds: Vec<_> = repair.map(|repair| repair.kind.as_str()).collect();
    let named = || format!("`repair` is {}", kinds.join(", "));
    (!kinds.is_empty()).then(named)
}

fn faults(plan: &Plan) -> Option<String> {
    let names = plan.fault.iter().map(|fault| match fault {
        Fault::Machine(fault) => fault.name.as_deref().unwrap_or(fault.kind.name()),
        Fault::Members(change) => change.name.as_deref().unwrap_or("a membership change"),
        Fault::ByRole(fault) => fault.name(),
        Fault::Rule(rule) => rule.name.as_deref().unwrap_or(&rule.kind),
    });
    let names: Vec<_> = names.map(|name| format!("“{name}”")).collect();
    (!names.is_empty()).then(|| format!("`fault` has {}", names.join(", ")))
}

fn lossy(plan: &Plan) -> Option<String> {
    let mut rules = plan.network.iter();
    let rule = rules.find(|rule| !DELAYS.contains(&rule.kind.as_str()))?;
    Some(format!("`network` has {}", named(rule)))
}

fn wave(plan: &Plan) -> Option<String> {
    let rule = plan.network.iter().find(|rule| rule.kind == WAVE)?;
    Some(format!("`network` has {}", named(rule)))
}

fn unlike(plan: &Plan, model: &Model) -> Option<String> {
    if model.legs.abroad_ms > 0.0 {
        return None;
    }
    let mut rules = plan.network.iter();
    let rule = rules.find(|rule| {
        matches!(rule.selector.links, LinkSelector::Listed(_)) || rule.kind == REGIONS
    })?;
    Some(format!("`network` has {} for some links only", named(rule)))
}

fn distance(plan: &Plan) -> Option<String> {
    let mut rules = plan.network.iter();
    let rule = rules.find(|rule| {
        matches!(
            rule.selector.links,
            LinkSelector::Clients | LinkSelector::All
        )
    })?;
    Some(format!("`network` applies {} to client links", named(rule)))
}

fn replication(plan: &Plan) -> Option<String> {
    let kind = &plan.replication.kind;
    (kind != "strict").then(|| format!("`replication` is {kind}"))
}

fn waits(plan: &Plan) -> Option<String> {
    let options = plan.replication.quorums()?;
    let quorums = &options.quorums;
    let more = [
        ("session", quorums.session.is_some()),
        ("skip_down", quorums.skip_down),
        ("forward_writes", quorums.forward_writes),
        (
            "relay_writes",
            quorums.relay_writes && plan.cluster.sites.len() > 1,
        ),
        ("speculate", quorums.speculate && options.speculates()),
        ("primary_read", quorums.primary_read > 0),
        ("primary_write", quorums.primary_write > 0),
        ("node_confirms", quorums.node_confirms > 0),
        ("durable_write", quorums.durable_write > 0),
        ("not_found_ok", !quorums.not_found_ok),
        ("preferred_reads", quorums.preferred_reads.is_some()),
        ("preferred_writes", quorums.preferred_writes.is_some()),
    ];
    let more = more.into_iter().filter(|(_, waits)| *waits);
    let more: Vec<_> = more.map(|(option, _)| option).collect();
    (!more.is_empty()).then(|| format!("`replication` has {}", more.join(", ")))
}

fn read_set(plan: &Plan, model: &Model) -> Option<String> {
    match plan.quorums()?.read_set {
        Asked::All => None,
        _ if plan
            .selection
            .as_ref()
            .is_some_and(|it| it.kind != "random") =>
        {
            Some("`selection` chooses the replicas".to_owned())
        }
        Asked::Quorum if model.coordinator == Coordinator::Gateway => None,
        Asked::Quorum => Some("the coordinator reads its own copy first".to_owned()),
        Asked::Digest => Some("`read_set` is digest".to_owned()),
        Asked::Speculative => Some("`read_set` is speculative".to_owned()),
    }
}

fn coordinators(plan: &Plan, model: &Model) -> Option<String> {
    let is_first = |quorums: Quorums| quorums.coordinator == CoordinatorPolicy::First;
    if plan.quorums().is_some_and(is_first) {
        return Some("a key's first replica coordinates all its requests".to_owned());
    }
    let (nodes, n) = (usize::from(plan.cluster.nodes), plan.replicas());
    let is_mixed = model.coordinator == Coordinator::Replica && nodes > n;
    is_mixed.then(|| {
        format!(
            "any of the {nodes} nodes can coordinate, but each key is stored on only {n} of them"
        )
    })
}

fn timeout(plan: &Plan, prediction: &Prediction) -> Option<String> {
    let timeout = plan.client.timeout;
    let least = plan.quorums().map_or(timeout, |it| it.timeout.min(timeout));
    let within = [&prediction.reads, &prediction.writes]
        .map(|times| times.up_to(least.as_f64() / 1e6) as f64 / times.count() as f64);
    let late = 1.0 - within[0].min(within[1]);
    (late > RARE).then(|| format!("{} would take longer than {least}", percent(late)))
}

fn requests(plan: &Plan) -> Option<String> {
    let ClientOptions {
        retries, update, ..
    } = &plan.client;
    let reads_first = *update == ContextPolicy::ReadFirst && plan.workload.kind != PROBE;
    match (reads_first, *retries) {
        (true, _) => Some("`client.update` is read-first".to_owned()),
        (false, 0) => None,
        (false, retries) => Some(format!("`client.retries` is {retries}")),
    }
}

fn workload(plan: &Plan) -> Option<String> {
    let kind = &plan.workload.kind;
    (kind != PROBE).then(|| {
        format!(
            "`workload` is {kind}, which may write a key again before an earlier \
            write is complete"
        )
    })
}

fn service(plan: &Plan) -> Option<String> {
    let service = plan.sim.service.as_ref()?;
    Some(format!("`sim.service` is {service}"))
}

fn machine(plan: &Plan) -> String {
    let scale = plan.time_scale;
    if scale == 1.0 {
        "they share one machine's cores".to_owned()
    } else {
        format!("they share one machine's cores; `time_scale` reduces the effect to 1/{scale}")
    }
}

fn storage(plan: &Plan) -> Option<String> {
    let kind = &plan.storage.kind;
    (kind != "memory").then(|| format!("`storage` is {kind}"))
}

fn named(rule: &RuleSpec) -> String {
    let name = rule.name.as_deref().unwrap_or(&rule.kind);
    format!("“{name}” ({})", rule.kind)
}

#[must_use]
pub(super) fn shape(plan: &Plan) -> (Coordinator, ReadSet) {
    let coordinator = if plan.system.kind != OWN {
        Coordinator::Primary
    } else if plan.cluster.gateways > 0 {
        Coordinator::Gateway
    } else {
        Coordinator::Replica
    };
    let read_set = match plan.quorums().map(|quorums| quorums.read_set) {
        None | Some(Asked::All) => ReadSet::All,
        Some(_) => ReadSet::Quorum,
    };
    (coordinator, read_set)
}

/// Rules that only delay messages.
const DELAYS: [&str; 5] = ["latency", "round-trip", "reorder", REGIONS, WAVE];
const REGIONS: &str = "regions";
const WAVE: &str = "wave";
pub(super) const PROBE: &str = "visibility-probe";
/// Requests rarer than this show in no figure.
const RARE: f64 = 1e-4;
