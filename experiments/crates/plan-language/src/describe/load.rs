//! Describes a plan's load by what its clients do with it.

use super::time;
use crate::Fault;
use crate::Plan;
use crate::client::RoutingPolicy;
use crate::client::groups::ClientGroup;
use crate::estimate::load_sample::{ExtraRequest, LoadSample};
use crate::request::LengthDistribution;
use crate::workload;
use serde_json::Value;
use std::time::Duration;
use tidemark_core::registry::Options;
use tidemark_stats::words::{counted, level, number};

/// How much the clients ask for, and when, in phrases such as "400 operations a second", "from 15 clients" and "from 1 s to 9 s".
#[must_use]
pub fn load(plan: &Plan) -> Vec<String> {
    load_until(plan, Duration::MAX)
}

/// Like [`load`], for a run that was stopped at the time `stop`.
#[must_use]
pub fn load_until(plan: &Plan, stop: Duration) -> Vec<String> {
    if stop <= plan.warmup.0 {
        return vec!["none".to_owned()];
    }
    if let Some(trace) = workload::trace_of(&plan.workload) {
        return trace.load_phrases(plan);
    }
    let clients = counted(plan.client.count.into(), "clients");
    let end = plan.end_of_arrivals().0.min(stop);
    let span = format!("from {} to {}", time(plan.warmup.0), time(end));
    if !plan.client.group.is_empty() {
        let groups = plan
            .client_groups()
            .into_iter()
            .map(|group| describe_group(plan, &group));
        return groups.chain([span]).collect();
    }
    if plan.client.is_closed_loop() {
        let think_time = match &plan.client.think {
            Some(think) => format!("think time {think}"),
            None => "no think time".to_owned(),
        };
        let mut parts = vec![format!("{clients} in a closed loop"), think_time, span];
        parts.extend((plan.client.rate > 0.0).then(|| "client.rate is not used".to_owned()));
        return parts;
    }
    if plan.workload.kind == "script" {
        return vec![
            format!("a script for {clients}"),
            format!("until {}", time(end)),
        ];
    }
    let rates = plan.client.rates();
    if rates.peak() == 0.0 {
        return vec!["none".to_owned()];
    }

    // The plan's rate counts arrivals, and some workloads make several operations of each.
    let per_arrival = LoadSample::of(plan).operations;
    let rate_of = |arrivals: f64| number(arrivals * per_arrival);
    let targets = plan.client.stages.iter().map(|stage| stage.target);
    let lowest = targets.fold(plan.client.rate, f64::min);
    let mut rate = rate_of(rates.peak());
    if lowest < rates.peak() {
        // The mean tells a short spike from a long plateau.
        let length_s = end.saturating_sub(plan.warmup.0).as_secs_f64();
        let mean = rate_of(rates.arrivals(length_s) / length_s);
        rate = format!("{} to {rate} (mean: {mean})", rate_of(lowest));
    }
    let operations = if rate == "1" {
        "operation"
    } else {
        "operations"
    };
    vec![
        format!("{rate} {operations} a second"),
        format!("from {clients}"),
        span,
    ]
}

/// Describes a group in a phrase such as "readers (20 clients in eu-west-1; 400 a second; 100% reads; route random)".
fn describe_group(plan: &Plan, group: &ClientGroup) -> String {
    let options = &group.options;
    let site = (group.site.as_ref()).map_or_else(String::new, |site| format!(" in {site}"));
    let mut parts = vec![format!(
        "{}{site}",
        counted(options.count.into(), "clients")
    )];
    parts.push(match &options.think {
        _ if !options.is_closed_loop() => format!("{} a second", number(options.rate)),
        Some(think) => format!("a closed loop with think time {think}"),
        None => "a closed loop".to_owned(),
    });
    let reads = plan
        .workload_with(group.reads)
        .options
        .get("reads")
        .and_then(Value::as_f64);
    parts.extend(reads.map(|reads| format!("{} reads", level(reads))));
    parts.push(format!(
        "route {}",
        serde_json::json!(options.route)
            .as_str()
            .unwrap_or_default()
    ));
    format!("{} ({})", group.name, parts.join("; "))
}

/// Describes the operations of the load in phrases such as "200 keys" and "50% reads". Empty if there is nothing to add to the phrases of
/// [`load`], as for a trace.
#[must_use]
pub fn workload(plan: &Plan) -> Vec<String> {
    let kind = plan.workload.kind.as_str();
    let options = &plan.workload.options;
    if kind == "script" {
        let mut steps = options
            .get("step")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let overrides = steps.any(|step| !step["quorum"].is_null() || !step["level"].is_null());
        return Vec::from_iter(
            overrides.then(|| "some steps have a quorum of their own".to_owned()),
        );
    }
    if plan.client.rates().peak() == 0.0 || kind == "trace" {
        return Vec::new();
    }
    let whole = |name| options.get(name).and_then(Value::as_u64).unwrap_or(0);
    let real = |name| options.get(name).and_then(Value::as_f64);

    // A workload may have more keys than its option of that name says.
    let records = workload::of(&plan.workload).map_or(0, |workload| workload.records());
    let keys = records.max(whole("keys"));
    let mut phrases = Vec::from_iter((keys > 0).then(|| counted(keys, "keys")));
    phrases.push(match kind {
        "uniform" => "chosen uniformly".to_owned(),
        "zipf" => {
            let exponent = number(real("exponent").unwrap_or(0.0));
            format!("chosen by Zipf's law with exponent {exponent}")
        }
        "clustered" => {
            let hot_keys = counted(whole("hot_keys"), "hot keys");
            format!(
                "{} of the operations on {hot_keys}",
                level(real("hot_share").unwrap_or(0.0))
            )
        }
        _ => format!("the workload “{kind}”"),
    });
    if kind == "ycsb" {
        phrases.extend(ycsb_shares(options));
    } else if let Some(reads) = real("reads").filter(|_| plan.client.group.is_empty()) {
        phrases.push(format!("{} reads", level(reads)));
    }
    // YCSB's inserts are writes too, but have one key.
    let write = if kind == "ycsb" { "update" } else { "write" };
    for (option, operation) in [("keys_per_read", "read"), ("keys_per_write", write)] {
        if let Some(keys) = options.get(option).and_then(key_count) {
            phrases.push(format!("{keys} in each {operation}"));
        }
    }

    let sample = LoadSample::of(plan);
    if sample.operations > 1.0 {
        phrases.push(format!(
            "{} operations in each arrival, if the first succeeds",
            number(sample.operations)
        ));
    }
    if sample.extras.contains(&ExtraRequest::ReadBeforeWrite) {
        let has_several = options.contains_key("keys_per_write");
        let keys = if has_several { "keys" } else { "key" };
        phrases.push(format!("a write first reads its {keys}"));
    }
    if workload::of(&plan.workload).is_ok_and(|workload| !workload.closing().1.is_empty()) {
        phrases.push("after the load, every key is read".to_owned());
    }
    phrases
}

/// How clients choose their nodes and react to failures, as far as that differs from the defaults. By default, a client stays with one
/// node, and sends each operation once.
#[must_use]
pub fn clients(plan: &Plan) -> Vec<String> {
    let client = &plan.client;
    let has_sites = plan.topology().sites().names().len() > 1;
    let route = match client.route {
        RoutingPolicy::Sticky => client.move_after.map(|_| "clients move between nodes"),
        RoutingPolicy::Random => Some("clients ask random nodes"),
        RoutingPolicy::RoundRobin => Some("clients ask the nodes in turn"),
        RoutingPolicy::TokenAware if has_sites => {
            Some("clients ask a key's first replica in their site")
        }
        RoutingPolicy::TokenAware => Some("clients ask a key's first replica"),
        RoutingPolicy::RandomReplica if has_sites => {
            Some("clients ask random replicas in their site")
        }
        RoutingPolicy::RandomReplica => Some("clients ask random replicas"),
        RoutingPolicy::Primary => Some("clients write to the first node, and read from the others"),
    };
    // The description of each group has its route.
    let route = route.filter(|_| client.group.is_empty());
    let failover = client.failover.then_some("clients leave a node that fails");
    let phrases = [route, failover, unused_members(plan)]
        .into_iter()
        .flatten();
    let mut phrases = Vec::from_iter(phrases.map(str::to_owned));
    match client.retries {
        0 => {}
        1 => phrases.push("one retry after a failure".to_owned()),
        retries => phrases.push(format!("up to {retries} retries after a failure")),
    }
    if client.retries > 0 {
        let backoff = |max| format!("a random backoff that grows up to {max}");
        phrases.extend(client.max_backoff.map(backoff));
        let budget = |ratio| format!("a retry budget of {ratio} failures for each success");
        phrases.extend(client.retry_budget.map(budget));
    }
    phrases
}

/// Says so if clients will not use the nodes that become members. Otherwise a larger cluster would seem to be no better.
fn unused_members(plan: &Plan) -> Option<&'static str> {
    if plan.cluster.gateways > 0 || !plan.changes_members() {
        return None;
    }
    if !plan.client.discovery {
        return Some("clients know only the first members");
    }
    let has_join = |fault: &Fault| matches!(fault, Fault::Members(change) if change.join.is_some());
    let never_move = plan
        .client
        .routes()
        .all(|route| route == RoutingPolicy::Sticky)
        && plan.client.move_after.is_none();
    (never_move && plan.fault.iter().any(has_join))
        .then_some("clients keep their node when others join")
}

/// Clauses that explain why a run's figures count more operations than the workload asks for, such as "each key of a scan counts".
#[must_use]
pub fn extra_operations(plan: &Plan) -> Vec<&'static str> {
    let extras = LoadSample::of(plan).extras.into_iter();
    let mut clauses = Vec::from_iter(extras.map(|extra| match extra {
        ExtraRequest::ReadBeforeWrite | ExtraRequest::ReadOfChange => {
            "the read before a write counts too"
        }
        ExtraRequest::KeyOfScan => "each key of a scan counts",
    }));
    clauses.dedup();
    clauses
}

/// The operations of a YCSB workload with their shares, such as "5% inserts, 95% scans".
fn ycsb_shares(options: &Options) -> Option<String> {
    let share = |name| options.get(name).and_then(Value::as_f64).unwrap_or(0.0);

    // The deletes take their share first, and YCSB's own five shares divide the rest.
    let rest = 1.0 - share("deletes");
    let shares = [
        ("reads", rest * share("read")),
        ("updates", rest * share("update")),
        ("inserts", rest * share("insert")),
        ("scans", rest * share("scan")),
        ("read-modify-writes", rest * share("read_modify_write")),
        ("deletes", share("deletes")),
    ];
    let texts: Vec<String> = shares
        .into_iter()
        .filter(|(_, share)| *share > 0.0)
        .map(|(operations, share)| format!("{} {operations}", level(share)))
        .collect();
    (!texts.is_empty()).then(|| texts.join(", "))
}

/// The value of `keys_per_read` or `keys_per_write` in words, such as "4 keys" or "1 to 8 keys".
fn key_count(option: &Value) -> Option<String> {
    let keys: LengthDistribution = serde_json::from_value(option.clone()).ok()?;
    let most = counted(keys.greatest(), "keys");
    if keys.least() == keys.greatest() {
        return Some(most);
    }
    Some(format!("{} to {most}", keys.least()))
}

#[cfg(test)]
mod tests {
    use super::super::tests::quickstart;
    use super::*;

    /// If this fails, a short spike and a long plateau are described as the same load.
    #[test]
    fn a_changing_load_has_its_range_and_its_mean() {
        let stages = "client.stages=[{ duration = '19s', target = 300 }]";
        let text = load(&quickstart(&["client.rate=100", stages])).concat();
        assert!(
            text.starts_with("100 to 300 (mean: 200) operations"),
            "{text}"
        );
    }

    /// If this fails, a load of scans looks as if it only wrote, or its shares do not sum to 100%.
    #[test]
    fn a_ycsb_load_lists_its_operations() {
        let plan = quickstart(&["workload={ kind = 'ycsb', preset = 'e', deletes = 0.2 }"]);
        let text = workload(&plan).join("; ");
        assert!(
            text.contains("; 4% inserts, 76% scans, 20% deletes"),
            "{text}"
        );
    }
}
