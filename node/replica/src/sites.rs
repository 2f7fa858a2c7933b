//! The placement of a key's replicas by site and zone.
//!
//! Reference: Apache Cassandra, `NetworkTopologyStrategy`, which calls sites data centres, and zones racks.

use crate::partitioner::{Partitioner, PreferenceList};
use serde::Deserialize as _;
use serde_json::Value;
use smallvec::SmallVec;
use std::collections::BTreeSet;
use tidemark_core::id::NodeId;
use tidemark_core::registry::Options;
use tidemark_core::topology::Locations;

/// The name of the replication option that lists the sites. A plan sets them in `cluster.sites`.
pub const SITES_OPTION: &str = "sites";

/// The sites in a replication strategy's options.
pub(crate) fn sites_in(options: &Options) -> Locations {
    let sites = options.get(SITES_OPTION).map(Locations::deserialize);
    sites.and_then(Result::ok).unwrap_or_default()
}

/// How many replicas of every key each site has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplicasPerSite {
    sites: Locations,
    /// Each site's name, and its number of replicas.
    replicas: Vec<(String, usize)>,
}

impl ReplicasPerSite {
    /// The quotas in a replication strategy's options; `None` unless `n` is a table and the cluster has sites.
    pub(crate) fn of(options: &Options) -> Option<Self> {
        Some(Self {
            replicas: per_site(options.get("n")?)?,
            sites: Some(sites_in(options)).filter(|sites| !sites.is_empty())?,
        })
    }

    /// One quota of `n` replicas for the whole cluster, as if it were a single site.
    pub(crate) fn in_total(n: usize) -> Self {
        Self {
            sites: Locations::default(),
            replicas: vec![(String::new(), n)],
        }
    }
}

/// Each site's name and number of replicas, if the option `n` is a table like `{ us-east-1 = 3 }`. Otherwise `None`.
pub fn per_site(n: &Value) -> Option<Vec<(String, usize)>> {
    let of_site = |(site, n): (&String, &Value)| Some((site.clone(), n.as_u64()?.try_into().ok()?));
    n.as_object()?.iter().map(of_site).collect()
}

/// Gives each site its quota of a key's replicas, and puts them into different zones while the site has enough.
///
/// It walks another partitioner's preference list, and skips the nodes whose site or zone has no room left. The skipped nodes come last, so
/// they fill the gap if a site has lost too many members.
pub(crate) struct SiteAwarePartitioner {
    /// The partitioner that ignores sites and zones.
    ring: Box<dyn Partitioner>,
    quotas: ReplicasPerSite,
    /// The zone of each node. Without zones, a whole site counts as one zone.
    zones: Locations,
    /// How many replicas of a key each site takes, before any are chosen. The order is that of the sites in `quotas`.
    rooms: SmallVec<[Room; 4]>,
    member_count: usize,
}

/// How many more replicas of a key a site takes.
#[derive(Clone, Copy)]
struct Room {
    replicas: usize,
    /// How many of the site's remaining replicas of the key may go to a zone that already has a replica.
    zone_repeats: usize,
}

impl SiteAwarePartitioner {
    pub(crate) fn new(
        ring: Box<dyn Partitioner>,
        quotas: ReplicasPerSite,
        zones: Locations,
        members: &[NodeId],
    ) -> Self {
        // Only zones with members count. So a zone takes further replicas once another has lost its last member.
        let room = |(site, replicas): &(String, usize)| {
            let in_site = members
                .iter()
                .filter(|node| quotas.sites.name(**node) == site);
            let zone_count = BTreeSet::from_iter(in_site.map(|node| zones.name(*node))).len();
            Room {
                replicas: *replicas,
                zone_repeats: replicas.saturating_sub(zone_count),
            }
        };
        Self {
            rooms: quotas.replicas.iter().map(room).collect(),
            ring,
            quotas,
            zones,
            member_count: members.len(),
        }
    }

    fn share_a_zone(&self, first: NodeId, second: NodeId) -> bool {
        self.quotas.sites.are_together(first, second) && self.zones.are_together(first, second)
    }
}

impl Partitioner for SiteAwarePartitioner {
    fn preference(&self, key: &[u8], n: usize) -> PreferenceList {
        let ReplicasPerSite { sites, replicas } = &self.quotas;
        let mut rooms = self.rooms.clone();
        let mut chosen = PreferenceList::new();
        let mut skipped = PreferenceList::new();
        for node in self.ring.preference(key, self.member_count) {
            let site = replicas
                .iter()
                .position(|(site, _)| site == sites.name(node));
            let Some(room) = site
                .map(|site| &mut rooms[site])
                .filter(|room| room.replicas > 0)
            else {
                skipped.push(node);
                continue;
            };
            if chosen
                .iter()
                .any(|replica| self.share_a_zone(*replica, node))
            {
                if room.zone_repeats == 0 {
                    skipped.push(node);
                    continue;
                }
                room.zone_repeats -= 1;
            }
            room.replicas -= 1;
            chosen.push(node);
        }
        chosen.extend(skipped);
        chosen.truncate(n);
        chosen
    }
}

/// These tests take their examples from `NetworkTopologyReplicationStrategyTest` in Apache Cassandra's Java driver, which must compute the
/// same replicas as the server. Odd nodes are in the first site, and even ones in the second.
#[cfg(test)]
mod tests {
    use super::*;

    /// A ring with the given owner for each token. A key is the index of the token at which its walk starts.
    struct GivenRing(&'static [u16]);

    impl Partitioner for GivenRing {
        fn preference(&self, key: &[u8], _: usize) -> PreferenceList {
            let (before, after) = self.0.split_at(key[0].into());
            let mut seen = BTreeSet::new();
            let owners = after
                .iter()
                .chain(before)
                .filter(|owner| seen.insert(**owner));
            owners.copied().map(NodeId::node).collect()
        }
    }

    /// Checks the replicas of each token. `zones` has a letter for each node, and `expected` a word for each token, with a digit for
    /// each replica.
    fn check(ring: &'static [u16], zones: &str, per_site: usize, expected: &str) {
        let quotas = ReplicasPerSite {
            sites: vec!["one".to_owned(), "two".to_owned()].into(),
            replicas: vec![("one".to_owned(), per_site), ("two".to_owned(), per_site)],
        };
        let members = Vec::from_iter(BTreeSet::from_iter(ring.iter().copied().map(NodeId::node)));
        let zones = Vec::from_iter(zones.chars().map(String::from)).into();
        let placement =
            SiteAwarePartitioner::new(Box::new(GivenRing(ring)), quotas, zones, &members);
        assert_eq!(expected.split(' ').count(), ring.len());
        for (token, replicas) in (0..).zip(expected.split(' ')) {
            let actual = placement.preference(&[token], 2 * per_site);
            let actual = BTreeSet::from_iter(actual.iter().map(|node| u32::from(node.number())));
            let replicas =
                BTreeSet::from_iter(replicas.chars().filter_map(|digit| digit.to_digit(10)));
            assert_eq!(actual, replicas, "token {token}");
        }
    }

    /// If this fails, two replicas share a zone although another zone has none, or a zone with few nodes is passed over.
    #[test]
    fn replicas_go_to_different_zones_as_in_cassandra() {
        check(
            &[1, 1, 5, 3, 1, 5, 2, 6, 3, 4, 5, 4, 4, 2, 6, 3, 2, 6],
            "aaaabb",
            2,
            "1526 1526 5326 3526 1526 5263 2635 6345 3456 4563 5463 4635 4635 2635 6325 3265 2615 6152",
        );
    }

    /// If this fails, a site with fewer zones than replicas loses replicas, or takes the wrong nodes for the repeats.
    #[test]
    fn too_few_zones_are_used_again_as_in_cassandra() {
        check(
            &[1, 2, 3, 4, 5, 6, 7, 8],
            "aaaabbbb",
            3,
            "125364 235647 345678 456817 561728 671283 781234 812453",
        );
    }
}
