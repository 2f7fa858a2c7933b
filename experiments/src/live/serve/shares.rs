//! Estimates each member's share of the keys, by asking the run's partitioner where sample keys belong.
//!
//! The estimate uses 10,000 keys. All keys of a member are drawn as one arc, even if it has many positions on the ring.

use std::collections::BTreeMap;
use tidemark_core::id::NodeId;
use tidemark_plan_language::Plan;
use tidemark_replica::config::partitioner_of;
use tidemark_replica::partitioner::{MemberList, Partitioner};
use tidemark_store_interface::system::OWN;

/// The members' shares of the keys.
#[derive(Default)]
pub(super) struct KeyShares {
    /// `None` if the plan does not say where keys belong.
    pub(super) ring: Option<Ring>,
    /// The members for which the shares were computed.
    members: MemberList,
}

/// The members as the picture shows them. Their order does not depend on any key, so they keep their places.
pub(super) struct Ring {
    /// The members in clockwise order, beginning with the lowest name.
    pub(super) shares: Vec<KeyShare>,
    /// True if a clockwise walk from any key meets its replicas. It does not if members have many positions.
    pub(super) is_walkable: bool,
    pub(super) partitioner: Box<dyn Partitioner>,
}

/// The share of all keys whose first replica is on one member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct KeyShare {
    pub(super) node: NodeId,
    pub(super) share: f64,
}

impl KeyShares {
    /// Recomputes the shares, unless the members are still the same.
    pub(super) fn update(&mut self, plan: &Plan, members: &MemberList) {
        if *members == self.members || !has_first_replicas(plan) {
            return;
        }
        self.members = members.clone();
        let partitioner = partitioner_of(&plan.config(), members).ok();
        self.ring = partitioner.map(|partitioner| Ring::new(partitioner, members));
    }
}

impl Ring {
    fn new(partitioner: Box<dyn Partitioner>, members: &MemberList) -> Self {
        let mut shares = estimate(&*partitioner, members);
        shares.sort_by_key(|member| member.node);

        // With one position for each member, the walks from all keys meet the members in the same cyclic order.
        let walk_from_lowest = |key: String| {
            let mut walk = partitioner
                .preference(key.as_bytes(), shares.len())
                .to_vec();
            let lowest = (0..walk.len()).min_by_key(|index| walk[*index]);
            walk.rotate_left(lowest.unwrap_or(0));
            walk
        };
        let mut walks = sample_keys().take(WALK_SAMPLES).map(walk_from_lowest);
        let order = walks.next().unwrap_or_default();
        let is_walkable = walks.all(|walk| walk == order);
        if is_walkable {
            // A member that holds no keys comes last.
            shares.sort_by_key(|member| {
                order
                    .iter()
                    .take_while(|node| **node != member.node)
                    .count()
            });
        }
        Self {
            shares,
            is_walkable,
            partitioner,
        }
    }
}

/// True if the plan says which node is the first replica of a key. That needs Tidemark's own nodes with quorums, and no replica counts
/// per site.
fn has_first_replicas(plan: &Plan) -> bool {
    plan.system.kind == OWN
        && plan.quorums().is_some()
        && !plan.replication.options["n"].is_object()
}

fn estimate(partitioner: &dyn Partitioner, members: &MemberList) -> Vec<KeyShare> {
    let mut key_counts: BTreeMap<NodeId, u32> = BTreeMap::new();
    for key in sample_keys() {
        for first_replica in partitioner.preference(key.as_bytes(), 1) {
            *key_counts.entry(first_replica).or_default() += 1;
        }
    }
    let share_of = |node| {
        let key_count = key_counts.get(&node).copied().unwrap_or(0);
        let share = f64::from(key_count) / f64::from(SHARE_SAMPLES);
        KeyShare { node, share }
    };
    members.nodes().iter().copied().map(share_of).collect()
}

fn sample_keys() -> impl Iterator<Item = String> {
    (0..SHARE_SAMPLES).map(|number| format!("key{number}"))
}

/// The number of keys whose walks are compared.
const WALK_SAMPLES: usize = 200;
/// The number of keys that are placed to estimate the shares. A share is then within about one percentage point of the true one.
const SHARE_SAMPLES: u32 = 10_000;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_core::registry::Options;
    use tidemark_replica::partitioner::{ENTRIES, MembershipChange};

    /// If this fails, a node that has left keeps an arc, or a member has none.
    #[test]
    fn the_members_share_all_keys_under_every_partitioner() {
        let first_members = MemberList::of((1..=5).map(NodeId::node));
        let members = first_members.after(MembershipChange::Leave(NodeId::node(2)));
        for entry in ENTRIES {
            let partitioner = (entry.build)(&Options::new(), 1, &members).unwrap();
            let shares = estimate(&*partitioner, &members);
            let mut owners: Vec<_> = shares.iter().map(|owner| owner.node).collect();
            owners.sort();
            assert_eq!(owners, members.nodes());
            let total: f64 = shares.iter().map(|owner| owner.share).sum();
            assert!((total - 1.0).abs() < 1e-9, "{shares:?}");
        }
    }

    /// If this fails, a walk around the picture finds other replicas than the store has, or no ring is ever drawn with a walk.
    #[test]
    fn a_walk_is_shown_only_if_it_meets_the_replicas() {
        let members = MemberList::of((1..=5).map(NodeId::node));
        let rings = ENTRIES
            .iter()
            .map(|entry| (entry.build)(&Options::new(), 1, &members).unwrap());
        let rings = rings.map(|partitioner| Ring::new(partitioner, &members));
        let (walkable, others): (Vec<_>, Vec<_>) = rings.partition(|ring| ring.is_walkable);
        assert!(!walkable.is_empty() && !others.is_empty());
        for ring in walkable {
            for key in ["cart", "basket", "café"] {
                let replicas = ring.partitioner.preference(key.as_bytes(), 3).to_vec();
                let clockwise = ring
                    .shares
                    .iter()
                    .map(|member| member.node)
                    .cycle()
                    .take(10);
                let walk = clockwise.skip_while(|node| *node != replicas[0]).take(3);
                assert_eq!(Vec::from_iter(walk), replicas, "{key}");
            }
        }
    }
}
