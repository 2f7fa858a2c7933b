//! Which site a node is in, and the placement of a key's replicas by site.
//!
//! Reference: Apache Cassandra, `NetworkTopologyStrategy`. Departs from it: there are no racks.

use crate::partitioner::{Partitioner, PreferenceList};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidemark_core::id::NodeId;
use tidemark_core::registry::Options;

/// The names of a cluster's sites (data centres). Nodes, gateways and clients are assigned to them round-robin, by their numbers: with two
/// sites, n1 and n3 are in the first. An empty list means that everything is in one site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sites(Vec<String>);

impl Sites {
    /// The name of the replication option that lists the sites. A plan sets them in `cluster.sites`.
    pub const KEY: &str = "sites";

    pub fn new(names: Vec<String>) -> Self {
        Self(names)
    }

    /// The sites in a replication strategy's options.
    pub(crate) fn of(options: &Options) -> Self {
        let sites = options.get(Self::KEY).map(Self::deserialize);
        sites.and_then(Result::ok).unwrap_or_default()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The name of a participant's site; empty if there are no sites.
    pub fn name(&self, id: NodeId) -> &str {
        let index = usize::from(id.number().saturating_sub(1)).checked_rem(self.0.len());
        index.map_or("", |index| &self.0[index])
    }

    /// True if both participants are in the same site.
    pub fn are_together(&self, first: NodeId, second: NodeId) -> bool {
        self.name(first) == self.name(second)
    }
}

/// How many replicas of every key each site has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplicasPerSite {
    sites: Sites,
    /// Each site's name, and its number of replicas.
    replicas: Vec<(String, usize)>,
}

impl ReplicasPerSite {
    /// The quotas in a replication strategy's options; `None` unless `n` is a table and the cluster has sites.
    pub(crate) fn of(options: &Options) -> Option<Self> {
        Some(Self {
            replicas: per_site(options.get("n")?)?,
            sites: Some(Sites::of(options)).filter(|sites| !sites.is_empty())?,
        })
    }
}

/// Each site's name and number of replicas, if the option `n` is a table like `{ us-east-1 = 3 }`. Otherwise `None`.
pub fn per_site(n: &Value) -> Option<Vec<(String, usize)>> {
    let of_site = |(site, n): (&String, &Value)| Some((site.clone(), n.as_u64()?.try_into().ok()?));
    n.as_object()?.iter().map(of_site).collect()
}

/// Gives each site its quota of a key's replicas. It walks another partitioner's preference list, and skips nodes whose site has reached
/// its quota. The skipped nodes come last, so they fill the gap if a site has lost too many members.
pub(crate) struct SiteAwarePartitioner {
    /// The partitioner that ignores sites.
    pub(crate) ring: Box<dyn Partitioner>,
    pub(crate) quotas: ReplicasPerSite,
    /// The number of members.
    pub(crate) nodes: usize,
}

impl Partitioner for SiteAwarePartitioner {
    fn preference(&self, key: &[u8], n: usize) -> PreferenceList {
        let ReplicasPerSite { sites, replicas } = &self.quotas;
        let mut chosen = PreferenceList::new();
        let mut skipped = PreferenceList::new();
        for node in self.ring.preference(key, self.nodes) {
            let site = sites.name(node);
            let quota = replicas.iter().find(|(name, _)| name == site);
            let chosen_in_site = chosen
                .iter()
                .filter(|replica| sites.name(**replica) == site)
                .count();
            if quota.is_some_and(|(_, quota)| chosen_in_site < *quota) {
                chosen.push(node);
            } else {
                skipped.push(node);
            }
        }
        chosen.extend(skipped);
        chosen.truncate(n);
        chosen
    }
}
