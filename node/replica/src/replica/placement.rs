//! Finds out whether a restarted node would look for keys on other nodes than before.
//!
//! Which settings matter depends on the partitioner and on the members: a log ignores the seed, and the weight of a spare moves no key. So
//! the old and the new settings are compared by their effect on a sample of keys.

use super::Replica;
use crate::config::{Config, StrategyChoice, partitioner_of};
use crate::membership_config::CONFIG_RECORD;
use crate::partitioner::MemberList;
use crate::sites::SITES_OPTION;
use serde::{Deserialize, Serialize};
use tidemark_core::id::NodeId;
use tidemark_core::topology::Locations;

/// The settings that can decide where keys belong. They are named as in a plan.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacementSettings {
    seed: u64,
    cluster: InitialCluster,
    partitioner: StrategyChoice,
    /// The replication strategy, with only the [`PLACEMENT_OPTIONS`].
    replication: StrategyChoice,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct InitialCluster {
    nodes: Vec<NodeId>,
    zones: Locations,
}

/// What a change of settings does to the placement of keys. A graver change compares greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlacementChange {
    /// Every key keeps its preference list.
    Nothing,
    /// Every key keeps its replicas, but some prefer them in another order.
    ReordersReplicas,
    /// Some keys belong to other nodes, or to other partitions of a log.
    MovesKeys,
}

impl PlacementSettings {
    /// Extracts the settings from a configuration.
    #[must_use]
    pub fn of(config: &Config) -> Self {
        let mut options = config.replication.placement_options().clone();
        options.retain(|name, _| PLACEMENT_OPTIONS.contains(&name.as_str()));
        Self {
            seed: config.seed,
            cluster: InitialCluster {
                nodes: config.nodes.clone(),
                zones: config.zones.clone(),
            },
            partitioner: config.partitioner.clone(),
            replication: StrategyChoice {
                kind: config.replication.kind.clone(),
                options,
            },
        }
    }

    /// `config` with these settings. It is only good for building a partitioner.
    fn applied_to(&self, config: &Config) -> Config {
        Config {
            seed: self.seed,
            nodes: self.cluster.nodes.clone(),
            zones: self.cluster.zones.clone(),
            partitioner: self.partitioner.clone(),
            replication: self.replication.clone(),
            ..config.clone()
        }
    }
}

impl Replica {
    /// Compares the settings with which this node's data was written to `current`, the configuration with which the node was built.
    #[must_use]
    pub fn placement_change(
        &self,
        earlier: &PlacementSettings,
        current: &Config,
    ) -> PlacementChange {
        let earlier = earlier.applied_to(current);
        let partitions = |config: &Config| config.replication.log().map(|log| log.partitions);
        if partitions(&earlier) != partitions(current) {
            return PlacementChange::MovesKeys;
        }

        // The plan's nodes count until the members first change. A log always derives its initial partitions from them.
        if current.replication.log().is_some() || self.storage().record(CONFIG_RECORD).is_none() {
            return self.compare_on_sample(&earlier, current, None);
        }
        let members = self.view.members_config();
        let coming = members
            .under_way
            .map(|pending| members.roster.after(pending.change));
        let member_lists = coming.iter().chain([&members.roster]);
        member_lists
            .map(|members| self.compare_on_sample(&earlier, current, Some(members)))
            .fold(PlacementChange::Nothing, Ord::max)
    }

    /// Compares the preference lists of a sample of keys. If `members` is `None`, each configuration has its own initial members.
    fn compare_on_sample(
        &self,
        earlier: &Config,
        current: &Config,
        members: Option<&MemberList>,
    ) -> PlacementChange {
        let build = |config: &Config| {
            let initial = MemberList::of(config.nodes.iter().copied());
            let partitioner = partitioner_of(config, members.unwrap_or(&initial)).ok()?;
            let replicas = config.replication.replicas().unwrap_or(self.replicas);
            Some(move |key: &str| partitioner.preference(key.as_bytes(), replicas))
        };
        let (Some(earlier_replicas), Some(current_replicas)) = (build(earlier), build(current))
        else {
            return PlacementChange::MovesKeys;
        };
        let mut change = PlacementChange::Nothing;
        for key in (0..SAMPLE_KEYS).map(|number| number.to_string()) {
            let before = earlier_replicas(&key);
            let after = current_replicas(&key);
            if before.len() != after.len() || before.iter().any(|node| !after.contains(node)) {
                return PlacementChange::MovesKeys;
            }
            if before != after {
                change = PlacementChange::ReordersReplicas;
            }
        }
        change
    }
}

/// The options of a replication strategy that affect where keys belong.
const PLACEMENT_OPTIONS: [&str; 4] = ["n", SITES_OPTION, "partitions", "partition_by"];
/// With this many keys, a change that moves one key in 10,000 is overlooked with a probability of e⁻¹⁰.
const SAMPLE_KEYS: u32 = 100_000;
