//! Reads, checks and varies plans, and builds their workloads.
//!
//! It runs nothing, and knows only the names of the back-ends.
//!
//! Begin with [`Plan`] and [`UnresolvedPlan`].
//!
//! A plan describes an experiment: the question, the strategies, the network, the faults and the load. Its text takes these steps:
//!
//! 1. `source/` finds its files, and applies the plans that it extends and the changes from the command line.
//! 2. `schema/` checks each key and value, and `draft.rs` makes a [`Plan`] for a back-end.
//! 3. `check/` checks that the parts fit together, and `estimate/` says what a run will cost.
//! 4. `vary/` turns a plan that varies settings into the cells of a sweep, and `describe/` writes a plan as text again.
//!
//! The other modules have the tables of a plan, such as `workload/`, `faults/` and `figures/`.

pub mod advice;
pub mod backends;
mod check;
pub mod client;
pub mod cluster;
pub mod delay;
pub mod departure;
pub mod describe;
mod draft;
mod errors;
pub mod estimate;
pub mod faults;
pub mod figures;
mod file_version;
mod folder_name;
mod foreign;
mod keys;
pub mod latency_files;
pub mod request;
pub mod schema;
mod sha256;
pub mod shard;
mod sim_options;
pub mod source;
pub mod starter;
pub mod store_model;
mod texts;
mod time_scale;
pub mod vary;
pub mod workload;

pub use describe::text::to_toml;
pub use draft::{UnresolvedPlan, load};
pub use figures::figure_scope::FigureScope;
pub use folder_name::folder_name;
pub use schema::validation::setting_called;
pub use source::builtin::builtin;
pub use source::builtin::is_built_in;
pub use source::layers::with_settings;
pub use source::short_forms::{Goal, MetricName, SweepAxis};
pub use source::short_forms::{change, split_figures, value};
pub use vary::backend_choice::BackendChoice;
pub use vary::{Cell, Sweep};

use client::ClientOptions;
use faults::machine::MachineFault;
use faults::members::MemberChange;
use faults::roles::RoleFault;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
pub use sim_options::SimOptions;
use std::time::Duration;
use tidemark_console::diagnostic::error::PlanError;
use tidemark_console::diagnostic::path::Path;
use tidemark_core::event::DetailLevel;
use tidemark_core::id::NodeId;
use tidemark_core::registry::{OptionError, Options};
use tidemark_core::span::Span;
use tidemark_metrics::judge::ConflictModel;
use tidemark_network::{NetworkSpec, RuleSpec};
use tidemark_replica::admission::AdmissionOptions;
use tidemark_replica::chosen_properties::{has_siblings, properties};
use tidemark_replica::config::{Config, StrategyChoice};
use tidemark_replica::handover::HandoverOptions;
use tidemark_replica::limits::Limits;
use tidemark_replica::properties::Properties;
use tidemark_replica::replication::log::LogOptions;
use tidemark_replica::replication::quorum::{FailedWrite, Quorums};
use tidemark_server::FrontOptions;
use tidemark_store_interface::system::OWN;

/// A plan with every default filled in. Times are as written, before `time_scale` is applied.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The question that the run answers.
    pub question: String,
    /// The seed of every random choice.
    pub seed: u64,
    /// Time from the start of the run until the load and all faults end.
    pub duration: Span,
    /// How long the run continues after the load.
    #[serde(default = "default_settle")]
    pub settle: Span,
    /// Time to write the initial keys before the load starts. It counts towards `duration`.
    #[serde(default = "default_warmup")]
    pub warmup: Span,
    /// Multiplies all times in the plan. At 10, the run takes ten times as long.
    #[serde(default = "unscaled")]
    #[schemars(extend("exclusiveMinimum" = 0))]
    pub time_scale: f64,
    /// The time that one point of a plot over time covers. By default 250ms, doubled until the load has at most 67 points.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_step: Option<Span>,
    /// How much detail of the run is recorded.
    #[serde(default)]
    pub events: DetailLevel,
    /// Which figures a simulated run computes. With "reported", it runs faster, and the figures that the plan does not ask for have no value.
    #[serde(default, skip_serializing_if = "FigureScope::is_all")]
    pub figures: FigureScope,
    /// Whether to check the run against the promises of its strategies, as `tidemark fuzz` does. By default, it is checked if a strategy or
    /// a CRDT of your own makes promises. Only `true` also checks determinism, and demands that every promise is put to the test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_promises: Option<bool>,
    /// The store under test.
    #[serde(default = "default_system")]
    #[schemars(schema_with = "schema::system")]
    pub system: StrategyChoice,
    /// The nodes, gateways and spare nodes.
    pub cluster: Cluster,
    /// How reads and writes reach the replicas of a key.
    #[schemars(schema_with = "schema::replication")]
    pub replication: StrategyChoice,
    /// Which replicas a read asks first, if it does not ask all. By default, the first ones of the key's preference list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::selection")]
    pub selection: Option<StrategyChoice>,
    /// Which nodes hold a key.
    #[schemars(schema_with = "schema::partitioner")]
    pub partitioner: StrategyChoice,
    /// How the store tells which version is newer.
    #[schemars(schema_with = "schema::versioning")]
    pub versioning: StrategyChoice,
    /// How nodes learn which others are down.
    #[schemars(schema_with = "schema::membership")]
    pub membership: StrategyChoice,
    /// What a delete leaves behind, and for how long.
    #[schemars(schema_with = "schema::deletion")]
    pub deletion: StrategyChoice,
    /// Where nodes keep versions.
    #[schemars(schema_with = "schema::storage")]
    pub storage: StrategyChoice,
    /// How divergent replicas are brought back in sync.
    #[serde(default)]
    #[schemars(schema_with = "schema::repair")]
    pub repair: Vec<StrategyChoice>,
    /// How keys move when members join or leave.
    #[serde(default)]
    pub handover: HandoverOptions,
    /// Limits on requests, keys, values, siblings and queues.
    #[serde(default)]
    pub limits: Limits,
    /// When an overloaded node refuses requests or delays background work.
    #[serde(default)]
    pub admission: AdmissionOptions,
    /// Protocols that real nodes speak besides gRPC: Redis and REST.
    #[serde(default, skip_serializing_if = "FrontOptions::is_default")]
    pub front: FrontOptions,
    /// The number of clients, their rate, and the nodes they ask.
    pub client: ClientOptions,
    /// The operations that clients issue.
    #[schemars(schema_with = "schema::workload")]
    pub workload: StrategyChoice,
    /// Baseline network conditions, in effect for the whole run.
    #[serde(default)]
    #[schemars(schema_with = "schema::network")]
    pub network: Vec<RuleSpec>,
    /// Faults and membership changes.
    #[serde(default)]
    #[schemars(schema_with = "schema::fault")]
    pub fault: Vec<Fault>,
    /// Spans of time that have figures of their own, like `stale during spike`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub phase: Vec<figures::phase::NamedPhase>,
    /// Options for the simulator only.
    #[serde(default)]
    pub sim: SimOptions,
    /// Where a preset or a model differs from the system that it imitates. It changes nothing in a run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub departure: Vec<departure::Departure>,
    /// How the plan's files were named. It is not a key of the plan.
    #[serde(skip)]
    pub files: source::files::PlanFiles,
}

/// The nodes, gateways and spare nodes.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Nodes that hold keys, named n1, n2 …
    #[schemars(range(min = 1, max = 1_000))]
    pub nodes: u16,
    /// Nodes that coordinate requests but hold no keys, named g1, g2 …
    #[serde(default)]
    #[schemars(range(max = 1_000))]
    pub gateways: u16,
    /// Nodes that run from the start, but hold no keys until they join. They are numbered after the other nodes.
    #[serde(default)]
    #[schemars(range(max = 1_000))]
    pub spares: u16,
    /// Sites, assigned round-robin: n1, g1 and c1 get the first; n2, g2 and c2 get the second; and so on. For the network rule
    /// `regions`, each is the name of a region, like us-east-1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<String>,
    /// The zones of every site, assigned round-robin within the site. A key's replicas go to different zones while there are enough. Faults
    /// name a zone like "us-east-1/a", or like "a" if there are no sites.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), extend("x-fuzz" = false))]
    pub zones: Vec<String>,
}

/// A fault or a membership change.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "Options", untagged)]
pub enum Fault {
    /// A machine fault.
    Machine(Box<MachineFault>),
    /// A membership change. Unlike a fault, it is not undone at the end of the load.
    Members(Box<MemberChange>),
    /// A fault of the network.
    Rule(Box<RuleSpec>),
    /// A fault of machines or of the network that names nodes by their role.
    ByRole(Box<RoleFault>),
}

impl Plan {
    /// Fills in every default, and checks that the parts of the plan fit together. The errors have no file names or line numbers.
    pub fn resolve(mut self) -> anyhow::Result<Self> {
        let errors = check::resolve(&mut self);
        let reasons: Vec<_> = errors.iter().map(ToString::to_string).collect();
        anyhow::ensure!(reasons.is_empty(), reasons.join("\n"));
        Ok(self)
    }

    /// Reads a plan from its table, without checking that the parts fit together.
    fn of_json(table: Value) -> Result<Self, Vec<PlanError>> {
        serde_path_to_error::deserialize(table).map_err(|error| {
            let error = OptionError::of_text(&error.path().to_string(), error.inner().to_string());
            vec![errors::option_error(&Path::default(), &error)]
        })
    }

    /// Reads a plan for the simulator from its table, fills in every default, and checks that the parts fit together.
    ///
    /// Unlike for a plan file, the bounds in the schema are not checked.
    pub fn simulated(mut table: Value) -> Result<Self, Vec<PlanError>> {
        if let Some(table) = table.as_object_mut() {
            for (seam, kind) in keys::DEFAULT_KINDS {
                let choice = table.entry(seam);
                if let Value::Object(choice) = choice.or_insert_with(|| Options::new().into()) {
                    choice.entry("kind").or_insert_with(|| kind.into());
                }
            }
        }
        let site_errors = faults::sites::replace_all(&mut table);
        if !site_errors.is_empty() {
            return Err(site_errors);
        }
        let mut plan = Self::of_json(table)?;
        let mut errors = check::resolve(&mut plan);
        if errors.is_empty() {
            errors.extend(faults::machine::check::in_backend(&plan, "sim"));
            errors.extend(estimate::cost::in_backend(&plan, "sim"));
            errors.extend(foreign::in_backend(&plan, "sim"));
        }
        if errors.is_empty() {
            Ok(plan)
        } else {
            Err(errors)
        }
    }

    /// How the store treats concurrent writes: it keeps them as siblings, or each key has a single value.
    #[must_use]
    pub fn view(&self) -> ConflictModel {
        let has_siblings = if self.system.kind == OWN {
            has_siblings(&self.config())
        } else {
            foreign::has_siblings(self) || self.object() != workload::ObjectKind::Register
        };
        if has_siblings {
            ConflictModel::Siblings
        } else {
            ConflictModel::OneValue
        }
    }

    /// Checks that a back-end can carry out the plan.
    pub fn check_backend(&self, backend: &str) -> anyhow::Result<()> {
        let mut errors = faults::machine::check::in_backend(self, backend);
        errors.extend(estimate::cost::in_backend(self, backend));
        errors.extend(foreign::in_backend(self, backend));
        let reasons: Vec<_> = errors.iter().map(ToString::to_string).collect();
        anyhow::ensure!(reasons.is_empty(), reasons.join("\n"));
        Ok(())
    }

    /// The number of replicas of each key.
    #[must_use]
    pub fn replicas(&self) -> usize {
        let nodes = usize::from(self.cluster.nodes);
        self.replication_in_sites().replicas().unwrap_or(nodes)
    }

    /// N, R, W and the other quorum options; `None` if the replication has no quorums.
    ///
    /// If R or W is given as a consistency level, the number here is the fewest answers that this level can need.
    #[must_use]
    pub fn quorums(&self) -> Option<Quorums> {
        self.replication.quorums().map(|options| options.quorums)
    }

    /// The options of the replicated log; `None` if the replication keeps none.
    #[must_use]
    pub fn log(&self) -> Option<LogOptions> {
        self.replication.log()
    }

    /// The nodes that hold keys from the start.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        (1..=self.cluster.nodes).map(NodeId::node).collect()
    }

    /// The gateways, which hold no keys.
    #[must_use]
    pub fn gateways(&self) -> Vec<NodeId> {
        (1..=self.cluster.gateways).map(NodeId::gateway).collect()
    }

    /// The spare nodes, which may join during the run.
    #[must_use]
    pub fn spares(&self) -> Vec<NodeId> {
        let Cluster { nodes, spares, .. } = self.cluster;
        (nodes + 1..=nodes + spares).map(NodeId::node).collect()
    }

    /// Every node that takes part: first the nodes that hold keys, then the spare nodes, then the gateways.
    #[must_use]
    pub fn members(&self) -> Vec<NodeId> {
        [self.nodes(), self.spares(), self.gateways()].concat()
    }

    /// The nodes that clients ask: the gateways if there are any, otherwise the nodes that hold keys.
    #[must_use]
    pub fn coordinators(&self) -> Vec<NodeId> {
        if self.cluster.gateways > 0 {
            self.gateways()
        } else {
            self.nodes()
        }
    }

    /// The largest number of nodes that clients may know at once.
    #[must_use]
    pub fn most_coordinators(&self) -> usize {
        let mut count = self.coordinators().len();
        if self.clients_discover_members() && self.changes_members() {
            count += usize::from(self.cluster.spares);
        }
        count
    }

    /// True if clients change their list of nodes when the members change. Clients that ask gateways have no need to.
    #[must_use]
    pub fn clients_discover_members(&self) -> bool {
        self.client.discovery && self.cluster.gateways == 0
    }

    /// True if the plan has a membership change, or a ring that removes its dead members.
    #[must_use]
    pub fn changes_members(&self) -> bool {
        let is_change = |fault: &Fault| matches!(fault, Fault::Members(_));
        self.fault.iter().any(is_change) || self.membership.remove_after().is_some()
    }

    /// The clients.
    #[must_use]
    pub fn clients(&self) -> Vec<NodeId> {
        (1..=self.last_client()).map(NodeId::client).collect()
    }

    /// The configuration that every node gets.
    #[must_use]
    pub fn config(&self) -> Config {
        Config {
            seed: self.seed,
            nodes: self.nodes(),
            spares: self.spares(),
            handover: self.handover.clone(),
            gateways: self.gateways(),
            zones: self.topology().zones().clone(),
            partitioner: self.partitioner.clone(),
            versioning: self.versioning_with_retry_window(),
            membership: self.membership.clone(),
            replication: self.replication_in_sites().into_owned(),
            selection: self.selection.clone(),
            repair: self.repair.clone(),
            deletion: self.deletion.clone(),
            storage: self.storage.clone(),
            limits: self.limits.clone(),
            admission: self.admission.clone(),
            detail: self.events,
        }
    }

    /// What the plan's strategies declare about their behaviour.
    #[must_use]
    pub fn properties(&self) -> Properties {
        properties(&self.config())
    }

    /// True if a write that fails is rolled back.
    #[must_use]
    pub fn rolls_back(&self) -> bool {
        (self.quorums()).is_some_and(|quorums| quorums.failed_write == FailedWrite::RollBack)
    }

    /// The versioning options, with `retries.within` raised so that nodes remember an operation for as long as clients may retry it.
    fn versioning_with_retry_window(&self) -> StrategyChoice {
        let mut versioning = self.versioning.clone();
        let retries = versioning.options.get_mut("retries");
        if let Some(within) = retries.and_then(|retries| retries.get_mut("within"))
            && let Ok(Span(remembered)) = serde_json::from_value(within.clone())
        {
            let longest = remembered.max(2 * self.client.sends_for(self.most_coordinators()));
            *within = serde_json::to_value(Span(longest)).unwrap_or_default();
        }
        versioning
    }

    /// The participants and rules of the network. Times are as written; the network applies `time_scale` itself.
    #[must_use]
    pub fn spec(&self) -> NetworkSpec {
        let mut participants = self.members();
        participants.extend(self.clients());
        let rules = self.fault.iter().filter_map(|fault| match fault {
            Fault::Rule(rule) => Some(rule.ending_by(self.duration)),
            Fault::Machine(_) | Fault::Members(_) | Fault::ByRole(_) => None,
        });
        NetworkSpec {
            participants,
            spares: self.spares(),
            sites: self.topology().to_list(),
            time_scale: self.time_scale,
            network: (self.network.iter().cloned())
                .chain(self.rule_of_sim_tcp())
                .collect(),
            fault: rules.collect(),
        }
    }
}

impl TryFrom<Options> for Fault {
    type Error = serde_json::Error;

    fn try_from(table: Options) -> Result<Self, Self::Error> {
        if let Some(change) = MemberChange::read(&table) {
            return change.map(|change| Self::Members(Box::new(change)));
        }
        if let Some(fault) = RoleFault::read(&table) {
            return fault.map(|fault| Self::ByRole(Box::new(fault)));
        }
        match MachineFault::read(&table) {
            Some(fault) => fault.map(|fault| Self::Machine(Box::new(fault))),
            None => {
                let rule = RuleSpec::deserialize(Value::Object(table))?;
                Ok(Self::Rule(Box::new(rule)))
            }
        }
    }
}

fn default_settle() -> Span {
    Span(Duration::from_secs(2))
}

fn default_warmup() -> Span {
    Span(Duration::from_secs(1))
}

fn default_system() -> StrategyChoice {
    StrategyChoice {
        kind: OWN.to_owned(),
        options: Options::new(),
    }
}

fn unscaled() -> f64 {
    1.0
}
