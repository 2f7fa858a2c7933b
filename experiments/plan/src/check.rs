//! Checks that the parts of a plan fit together, and reports every mistake at once, each at its place.

use super::client::{MoveAfter, RoutingPolicy};
use super::{
    Plan, cost, durability, foreign, foreign_faults, load_check, machine, members, phase, plugins,
    repairs, schema, sessions, sites, text, validation,
};
use crate::Fault;
use crate::errors::{at, of_option};
use crate::workload::{self, ContextSource, Script};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::registry::{Entry, find};
use tidemark_core::span::Span;
use tidemark_network::selector::check_name;
use tidemark_network::{Network, PlanSection};
use tidemark_replica::config::{
    ConfigError, StrategyChoice, partitioner as partitioner_of, simulated_storage,
};
use tidemark_replica::replica::Replica;
use tidemark_replica::replication::quorum::CoordinatorPolicy;
use tidemark_replica::{
    deletion, membership, partitioner, repair, replication, selection, storage as storages,
    versioning,
};
use tidemark_store::system;
use tidemark_support::diagnostic::error::PlanError;
use tidemark_support::diagnostic::path::Path;

/// Fills in every default of the strategies and rules, and returns what does not fit.
pub(super) fn resolve(plan: &mut Plan) -> Vec<PlanError> {
    let by_role = plan.role_faults().map(|(place, it)| (place, it.clone()));
    let by_role: Vec<_> = by_role.collect();
    for (place, fault) in &by_role {
        plan.fault[*place] = fault.stand_in().clone();
    }
    let errors = resolve_without_roles(plan);
    for (place, fault) in by_role {
        plan.fault[place] = Fault::ByRole(Box::new(fault));
    }
    // Errors of a stand-in may name nodes that the plan does not.
    let of_roles = foreign_faults::roles(plan);
    if of_roles.is_empty() {
        errors
    } else {
        of_roles
    }
}

fn resolve_without_roles(plan: &mut Plan) -> Vec<PlanError> {
    let mut errors: Vec<PlanError> = [
        sites::spell_out(plan),
        complete("system", system::entries(), &mut plan.system),
        complete(
            "replication",
            replication::SEAM.entries(),
            &mut plan.replication,
        ),
        (plan.selection.as_mut())
            .and_then(|it| complete("selection", selection::SEAM.entries(), it)),
        complete("partitioner", partitioner::ENTRIES, &mut plan.partitioner),
        complete(
            "versioning",
            versioning::SEAM.entries(),
            &mut plan.versioning,
        ),
        complete("membership", membership::ENTRIES, &mut plan.membership),
        complete("deletion", deletion::ENTRIES, &mut plan.deletion),
        complete("storage", storages::ENTRIES, &mut plan.storage),
        complete("workload", workload::ENTRIES, &mut plan.workload),
    ]
    .into_iter()
    .flatten()
    .collect();
    for (place, choice) in plan.repair.iter_mut().enumerate() {
        errors.extend(complete(
            &format!("repair[{place}]"),
            repair::SEAM.entries(),
            choice,
        ));
    }
    if !errors.is_empty() {
        return errors;
    }
    errors.extend(times(plan));
    let misplaced = sites::check(plan).or_else(|| plugins::placement(plan));
    let is_placed = misplaced.is_none();
    errors.extend(misplaced);
    errors.extend(roles(plan).into_iter().filter(|_| is_placed));
    errors.extend(strategies(plan));
    errors.extend(plugins::check(plan));
    errors.extend(durability::check(plan));
    errors.extend(sessions::check(plan));
    errors.extend(names(plan));
    errors.extend(machine::check::faults(plan));
    errors.extend(foreign::check(plan));
    errors.extend(foreign_faults::check(plan));
    if plan.check_promises && plan.system.kind != system::OWN {
        let reason = format!(
            "check_promises is true, but no promises are defined for {}",
            plan.system.kind
        );
        errors.push(
            PlanError::new(at("check_promises"), reason)
                .help("state what you expect as a [[goal]]"),
        );
    }
    if errors.is_empty() {
        errors.extend(members::check(plan));
    }
    errors.extend(network(plan));
    if errors.is_empty() {
        errors = stretched(plan);
        errors.extend(phase::check(plan, text::faults));
    }
    errors
}

/// Values that are out of range once `time_scale` has stretched them.
fn stretched(plan: &Plan) -> Vec<PlanError> {
    let scale = plan.time_scale;
    if scale == 1.0 {
        return Vec::new();
    }
    let path = at("time_scale");
    let longest = Span(Duration::from_nanos(u64::MAX)).as_f64();
    if (plan.duration.as_f64() + plan.settle.as_f64()) * scale >= longest {
        let reason = format!("time_scale is {scale:?}, so a run would last 584 years or more");
        return vec![PlanError::new(path, reason).help("choose a smaller one")];
    }
    let value = match text::value(&plan.clone().scaled()) {
        Ok(value) => value,
        Err(error) => return vec![PlanError::new(path, error.to_string())],
    };
    let advice = |help| match help {
        Some(help) => format!("{help}, or a larger time_scale"),
        None => "choose a larger time_scale".to_owned(),
    };
    let tell = |error: PlanError| PlanError {
        reason: format!("time_scale is {scale:?}, so {}", error.reason),
        help: Some(advice(error.help)),
        also: Some(Box::new(error.path)),
        path: path.clone(),
        ..error
    };
    let errors = validation::check(schema::whole(), &value).into_iter();
    errors.map(tell).collect()
}

fn strategies(plan: &Plan) -> Vec<PlanError> {
    let mut errors = Vec::new();
    let config = plan.config();
    let id = NodeId::node(1);
    let built =
        simulated_storage(&config, id).and_then(|storage| Replica::new(&config, id, 1, storage));
    match built {
        Err(ConfigError::Options { seam, kind, error }) => {
            let repair = plan.repair.iter().position(|choice| choice.kind == kind);
            let table = match repair {
                Some(index) if seam == "repair" => at("repair").index(index),
                Some(_) | None => at(seam),
            };
            errors.push(of_option(&table, &error));
        }
        Err(ConfigError::Kind(error)) => {
            errors.push(PlanError::new(at(error.seam), error.to_string()));
        }
        Ok(_) => {}
    }
    for (index, choice) in plan.repair.iter().enumerate() {
        if plan.repair[..index]
            .iter()
            .any(|other| other.kind == choice.kind)
        {
            let path = at("repair").index(index).key("kind");
            let reason = format!("{path} repeats {:?}; name it once", choice.kind);
            errors.push(PlanError::new(path, reason).label("the second"));
        }
    }
    errors.extend(repairs::check(plan));
    match workload::of(&plan.workload) {
        Err(error) => errors.push(of_option(&at("workload"), &error)),
        Ok(workload) => {
            let (bytes, most) = (workload.value_bytes().greatest(), plan.limits.value_bytes);
            if bytes > u64::from(most) {
                let reason =
                    format!("workload.value_bytes is {bytes}, but limits.value_bytes is {most}");
                let error = PlanError::new(at("workload.value_bytes"), reason);
                errors.push(
                    error
                        .also(at("limits.value_bytes"))
                        .label("every write would be refused"),
                );
            }
            errors.extend(cost::values(&*workload));
            let times = workload.times().into_iter();
            errors.extend(
                times.filter_map(|(option, time)| {
                    too_long(plan, &format!("workload.{option}"), time)
                }),
            );
            errors.extend(load_check::check(plan, &*workload));
            errors.extend(
                workload
                    .script()
                    .into_iter()
                    .flat_map(|it| script(plan, it)),
            );
        }
    }
    errors
}

/// Checks that the script names only participants, and that its steps end before the load does.
fn script(plan: &Plan, script: &Script) -> Vec<PlanError> {
    let mut errors = Vec::new();
    let (clients, members) = (plan.clients(), plan.members());
    let list = at("workload.step");
    for (index, step) in script.steps().iter().enumerate() {
        let path = list.index(index);
        let other = match step.context {
            ContextSource::Other(client) => Some(client),
            ContextSource::Own | ContextSource::Nobody => None,
        };
        let named = [
            ("client", Some(step.client), &clients, "client.count"),
            ("context", other, &clients, "client.count"),
            ("node", step.node, &members, "cluster.nodes"),
        ];
        let retries = step
            .retry_at
            .iter()
            .map(|it| ("retry_at", Some(*it), &members, "cluster.nodes"));
        for (key, id, those, count) in named.into_iter().chain(retries) {
            if let Some(id) = id.filter(|id| !those.contains(id)) {
                let path = path.key(key);
                let some = |id: Option<&NodeId>| id.map_or_else(String::new, NodeId::to_string);
                let (first, last) = (some(those.first()), some(those.last()));
                let reason = format!(
                    "{path} is {id}, which the plan does not have; choose one of {first} to {last}"
                );
                errors.push(PlanError::new(path, reason).also(at(count)));
            }
        }
        if script.level(index).is_some() && plan.quorums().is_none() {
            let path = path.key("level");
            let reason = format!(
                "{path} is set, but {} has no quorums",
                plan.replication.kind
            );
            errors.push(PlanError::new(path, reason).also(at("replication")));
        }
        let end = script.end_of(step);
        if end >= plan.duration.0 {
            let path = path.key("at");
            let reason = format!(
                "{path} is {}, so the step would go on until {}, but the run's duration is {}",
                step.at,
                Span(end),
                plan.duration
            );
            let error = PlanError::new(path, reason).also(at("duration"));
            errors.push(error.label("after the end of the run"));
        }
    }
    if let Ok(partitioner) = partitioner_of(&plan.config())
        && let Err(error) = script.keys(&*partitioner)
    {
        errors.push(of_option(&at("workload"), &error));
    }
    errors
}

/// Checks the names of faults. The network checks those of its own rules.
fn names(plan: &Plan) -> Vec<PlanError> {
    let name = |(index, fault): (usize, &Fault)| {
        let name = match fault {
            Fault::Machine(fault) => fault.name.as_ref(),
            Fault::Members(change) => change.name.as_ref(),
            Fault::Rule(_) | Fault::ByRole(_) => None,
        };
        let error = check_name(name?).err()?;
        Some(of_option(&at("fault").index(index), &error))
    };
    plan.fault.iter().enumerate().filter_map(name).collect()
}

/// Checks that there are enough nodes and gateways for what the plan asks of them.
fn roles(plan: &Plan) -> Vec<PlanError> {
    let mut errors = Vec::new();
    let (n, nodes) = (plan.replicas(), plan.cluster.nodes);
    if n > usize::from(nodes) {
        let reason = format!(
            "replication.n is {n}, but cluster.nodes is {nodes}; choose 1 to {nodes} replicas, or \
             more nodes"
        );
        let error = PlanError::new(at("replication.n"), reason).also(at("cluster.nodes"));
        errors.push(error.label("more replicas than nodes"));
    }
    let coordinator = plan.quorums().map(|quorums| quorums.coordinator);
    if coordinator == Some(CoordinatorPolicy::Gateway) && plan.cluster.gateways == 0 {
        let reason = "replication.coordinator is \"gateway\", but cluster.gateways is 0; write \
            gateways = 1 into [cluster], or choose another coordinator: any, first";
        let error =
            PlanError::new(at("replication.coordinator"), reason).also(at("cluster.gateways"));
        errors.push(error.label("there is none"));
    }
    if let Some(after) = plan.client.move_after {
        let path = at("client.move_after");
        let is_nothing = match after {
            MoveAfter::Requests(count) => count == 0,
            MoveAfter::Time(time) => time.0.is_zero(),
        };
        let coordinators = plan.coordinators();
        let error = if plan.client.route != RoutingPolicy::Sticky {
            let reason = "client.move_after is for clients that stay with a node, but \
                client.route is not \"sticky\"";
            Some(PlanError::new(path, reason).also(at("client.route")))
        } else if is_nothing {
            let reason = "client.move_after is 0, but a client stays for a request or for a time";
            Some(PlanError::new(path, reason))
        } else if let [only] = coordinators[..] {
            let reason = format!(
                "client.move_after has no effect: {only} is the only node that clients contact"
            );
            Some(PlanError::new(path, reason).also(at("cluster")))
        } else {
            None
        };
        errors.extend(error);
    }
    if plan.client.route == RoutingPolicy::TokenAware && plan.cluster.gateways > 0 {
        let reason = "client.route is \"token-aware\", but clients ask gateways, which hold no \
            keys; choose another route, or write gateways = 0 into [cluster]";
        let error = PlanError::new(at("client.route"), reason).also(at("cluster.gateways"));
        errors
            .push(error.label("gateways hold no keys, so none can be the first replica of a key"));
    }
    errors
}

/// Refuses a time that leaves none for the load.
fn too_long(plan: &Plan, path: &str, span: Span) -> Option<PlanError> {
    let duration = plan.duration;
    let reason = format!("{path} is {span}, but the run's duration is {duration}");
    let error = || PlanError::new(at(path), reason).also(at("duration"));
    (span >= duration).then(|| {
        let error = error().label("no time would be left for the load");
        error.help("make it shorter, or the run longer")
    })
}

fn times(plan: &Plan) -> Vec<PlanError> {
    let duration = plan.duration;
    let mut errors = Vec::new();
    if duration.0.is_zero() {
        let reason = "duration is 0s: nothing would happen";
        return vec![PlanError::new(at("duration"), reason).label("must be longer")];
    }
    if plan.client.timeout.0.is_zero() {
        let reason = "client.timeout is 0s: nothing would ever be answered";
        errors.push(PlanError::new(at("client.timeout"), reason).label("must be longer"));
    }
    if plan.admission.interval.0.is_zero() {
        let reason = "admission.interval is 0s: every wait would be the least of its interval";
        errors.push(PlanError::new(at("admission.interval"), reason).label("must be longer"));
    }
    errors.extend(too_long(plan, "warmup", plan.warmup));
    for (index, fault) in plan.fault.iter().enumerate() {
        let path = at("fault").index(index);
        let (from, until, end) = match fault {
            Fault::Machine(fault) => fault.extent(),
            Fault::Members(change) => (change.at.0, None, "at"),
            Fault::Rule(rule) => match rule.period {
                Some(period) => (period.from, Some(period.until), "for"),
                None => continue,
            },
            Fault::ByRole(_) => continue,
        };
        let advice = format!(
            "the load ends and everything heals at {duration}; choose an earlier time, or a \
             longer run"
        );
        if from >= duration.0 {
            let at_key = path.key("at");
            let reason = format!(
                "{at_key} is {}, but the run's duration is {duration}",
                Span(from)
            );
            let error = PlanError::new(at_key, reason).also(at("duration"));
            errors.push(error.label("after the end of the run").help(advice));
        } else if let Some(until) = until.filter(|until| *until > duration.0) {
            let reason = format!(
                "{path} ends at {}, but the run's duration is {duration}",
                Span(until)
            );
            let error = PlanError::new(path.key(end), reason).also(at("duration"));
            errors.push(
                error
                    .label(format!("from {} until {}", Span(from), Span(until)))
                    .help(advice),
            );
        }
    }
    errors
}

fn network(plan: &mut Plan) -> Vec<PlanError> {
    let Err(error) = Network::new(plan.seed, &plan.spec()) else {
        let faults = plan.fault.iter_mut().filter_map(|fault| match fault {
            Fault::Rule(rule) => Some(&mut **rule),
            Fault::Machine(_) | Fault::Members(_) | Fault::ByRole(_) => None,
        });
        for rule in plan.network.iter_mut().chain(faults) {
            if let Ok(resolved) = rule.resolved() {
                *rule = resolved;
            }
        }
        return Vec::new();
    };
    let Some((part, index)) = error.part else {
        return vec![PlanError::new(Path::default(), error.to_string())];
    };
    let table = match part {
        PlanSection::Network => at("network").index(index),
        PlanSection::Fault => {
            let is_rule = |(_, fault): &(usize, &Fault)| matches!(fault, Fault::Rule(_));
            let rules = plan.fault.iter().enumerate().filter(is_rule);
            at("fault").index(rules.map(|(index, _)| index).nth(index).unwrap_or(index))
        }
    };
    vec![of_option(&table, &error.error)]
}

fn complete<B>(
    table: &str,
    entries: &[Entry<B>],
    choice: &mut StrategyChoice,
) -> Option<PlanError> {
    let table: Path = table.parse().unwrap_or_default();
    let entry = match find("plan", entries, &choice.kind) {
        Ok(entry) => entry,
        Err(error) => return Some(PlanError::new(table.key("kind"), error.to_string())),
    };
    match (entry.resolve)(&choice.options) {
        Ok(options) => {
            (choice.kind, choice.options) = (entry.name.to_owned(), options);
            None
        }
        Err(error) => Some(of_option(&table, &error)),
    }
}
