//! A node's view of the cluster: the members, the gateways, which nodes it believes to be up, and where keys belong.
//!
//! Membership strategies change beliefs through [`Context::believe`](crate::context::Context::believe), and [`crate::handover`]
//! changes the members. All other code only reads the view. Two nodes may have different views, and experiments study the effects.

use crate::membership_config::{MembershipConfig, PendingChange};
use crate::partitioner::cache::PreferenceCache;
use crate::partitioner::{MemberList, Partitioner, PreferenceList};
use crate::sites::Sites;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tidemark_core::id::NodeId;

/// One node's view of the cluster.
pub struct ClusterView {
    members_config: MembershipConfig,
    /// Every node in the plan or introduced since, member or not.
    known: Vec<NodeId>,
    /// The members before and after the change that is under way.
    nodes: Vec<NodeId>,
    /// The members after it.
    coming: Vec<NodeId>,
    gateways: Vec<NodeId>,
    build: PartitionerFactory,
    /// The partitioner for the members before the change in progress.
    before: Arc<dyn Partitioner>,
    /// Its answers for recent keys.
    recalled: PreferenceCache,
    /// The partitioner for the members after it.
    after: Option<Arc<dyn Partitioner>>,
    /// The nodes that are suspected or believed to be down.
    doubted: BTreeMap<NodeId, PeerStatus>,
    /// Whether dead members are removed, and join again if they return.
    pub(crate) heals: bool,
    /// Whether a key is dropped only once its holders have it. A node that takes itself for the whole cluster may have the only copy.
    pub(crate) offers_strays: bool,
    /// The nodes that have long not answered this one as their registrar. They count as down, although others may reach them.
    pub(crate) unreachable: BTreeSet<NodeId>,
    /// The members that have been believed down for long enough to be removed.
    pub(crate) dead: BTreeSet<NodeId>,
    pub(crate) sites: Sites,
    /// Whether every site has its own number of replicas.
    pub(crate) is_by_site: bool,
}

/// Builds a partitioner for the members of a roster.
pub type PartitionerFactory =
    Box<dyn Fn(&MemberList) -> Result<Arc<dyn Partitioner>, String> + Send>;

/// One node's belief about another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerStatus {
    /// It answers, as far as is known.
    #[default]
    Up,
    /// It may be down. It has some time to refute the suspicion, and is treated as up meanwhile.
    Suspected,
    /// It is considered down, and is not waited for.
    Down,
}

impl ClusterView {
    /// Creates a view from a configuration, with all nodes believed to be up.
    ///
    /// # Errors
    /// The configuration is invalid, or the partitioner rejects its members.
    pub fn new(
        members_config: MembershipConfig,
        known: Vec<NodeId>,
        gateways: Vec<NodeId>,
        build: PartitionerFactory,
    ) -> Result<Self, String> {
        let mut view = Self {
            before: build(&members_config.roster)?,
            recalled: PreferenceCache::default(),
            after: None,
            nodes: Vec::new(),
            coming: Vec::new(),
            members_config: MembershipConfig::of(members_config.roster.clone()),
            known,
            gateways,
            build,
            doubted: BTreeMap::new(),
            heals: false,
            offers_strays: false,
            unreachable: BTreeSet::new(),
            dead: BTreeSet::new(),
            sites: Sites::default(),
            is_by_site: false,
        };
        view.request_members(members_config)?;
        Ok(view)
    }

    /// The configuration as this node knows it.
    #[must_use]
    #[doc(hidden)]
    pub fn members_config(&self) -> &MembershipConfig {
        &self.members_config
    }

    /// Every node in the plan or introduced since, member or not.
    #[must_use]
    pub fn known(&self) -> &[NodeId] {
        &self.known
    }

    /// The members, in the order in which they joined. During a change, this includes both old and new members.
    #[must_use]
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The members once the change that is under way, if any, is complete.
    #[must_use]
    pub fn coming(&self) -> &[NodeId] {
        &self.coming
    }

    /// The gateways, in configuration order.
    #[must_use]
    pub fn gateways(&self) -> &[NodeId] {
        &self.gateways
    }

    /// The nodes that a read asks: the first `n` distinct nodes for a key, up or not, or all nodes if there are fewer.
    #[must_use]
    pub fn preference(&self, key: &[u8], n: usize) -> PreferenceList {
        match (&self.members_config.under_way, &self.after) {
            (Some(PendingChange { step, .. }), Some(after)) if step.reads_after() => {
                after.preference(key, n)
            }
            _ => self
                .recalled
                .list(key, n, || self.before.preference(key, n)),
        }
    }

    /// The nodes that a write goes to: the first `n` for a key before the change in progress and, if they differ, after it.
    #[must_use]
    pub fn holders(&self, key: &[u8], n: usize) -> (PreferenceList, Option<PreferenceList>) {
        let before = self.before.preference(key, n);
        let after = self.after.as_ref().map(|after| after.preference(key, n));
        let after = after.filter(|after| {
            after.iter().any(|node| !before.contains(node)) || after.len() < before.len()
        });
        (before, after)
    }

    /// During a change: the old or the new holders of a key, whichever reads do not use. A write needs a quorum of them too. `None`
    /// if the key's holders do not change.
    #[must_use]
    pub fn other_side(&self, key: &[u8], n: usize) -> Option<PreferenceList> {
        let step = self.members_config.under_way?.step;
        let (before, after) = self.holders(key, n);
        let after = after?;
        Some(if step.reads_after() { before } else { after })
    }

    /// Builds a partitioner for the members of a roster.
    ///
    /// # Errors
    /// The partitioner rejects the roster.
    pub fn lists(&self, roster: &MemberList) -> Result<Arc<dyn Partitioner>, String> {
        (self.build)(roster)
    }

    /// The belief about a node. Unknown nodes count as up.
    #[must_use]
    pub fn belief(&self, node: NodeId) -> PeerStatus {
        self.doubted.get(&node).copied().unwrap_or_default()
    }

    /// Whether a node is worth asking: up, or merely suspected.
    #[must_use]
    pub fn is_up(&self, node: NodeId) -> bool {
        self.belief(node) != PeerStatus::Down && !self.unreachable.contains(&node)
    }

    /// Whether the change under way cannot count on a node: it is believed to be down, or an operator has said to go on without it.
    pub(crate) fn is_absent(&self, node: NodeId) -> bool {
        !self.is_up(node) || self.members_config.without().contains(&node)
    }

    /// Whether the change under way may give keys to others in place of an absent node. Only an operator can allow that for the node
    /// that joins, because the change would add an empty member.
    pub(crate) fn is_dispensable(&self, node: NodeId) -> bool {
        let config = &self.members_config;
        let is_down = !self.is_up(node) && config.newcomer() != Some(node);
        let is_down = is_down && !planted!("change-waits-for-the-dead");
        config.under_way.is_some() && (is_down || config.without().contains(&node))
    }

    /// Whether a member is no member any more once the change under way is complete.
    pub(crate) fn is_leaving(&self, node: NodeId) -> bool {
        self.nodes.contains(&node) && !self.coming.contains(&node)
    }

    /// Whether more than half of the members are believed to be up. At most one side of a partition can find so.
    pub(crate) fn has_majority(&self) -> bool {
        let members = self.members_config.roster.nodes();
        2 * members.iter().filter(|node| self.is_up(**node)).count() > members.len()
    }

    /// Adds a node that the plan does not list. Returns `true` if it is new.
    pub(crate) fn introduce(&mut self, node: NodeId) -> bool {
        let is_new = !self.known.contains(&node) && !self.gateways.contains(&node);
        self.known.extend(is_new.then_some(node));
        self.offers_strays |= is_new;
        is_new
    }

    /// The nodes that can take a hint for `replica` from a node that leaves, best first: the replica itself, the fallbacks that reads
    /// ask, then the other replicas. All are believed to be up.
    pub(crate) fn hint_takers(&self, replica: NodeId, key: &[u8], n: usize) -> PreferenceList {
        let mut takers = self.preference(key, self.coming.len());
        let replicas = n.min(takers.len());
        takers.rotate_left(replicas);
        takers.sort_by_key(|node| *node != replica);
        takers.retain(|node| !self.is_absent(*node));
        takers
    }

    /// Sets a belief. Returns `true` if it changed.
    pub(crate) fn believe(&mut self, node: NodeId, belief: PeerStatus) -> bool {
        if belief != PeerStatus::Down {
            self.dead.remove(&node);
        }
        let before = match belief {
            PeerStatus::Up => self.doubted.remove(&node),
            PeerStatus::Suspected | PeerStatus::Down => self.doubted.insert(node, belief),
        };
        before.unwrap_or_default() != belief
    }

    /// Adopts a configuration.
    pub(crate) fn request_members(
        &mut self,
        members_config: MembershipConfig,
    ) -> Result<(), String> {
        let coming = members_config.coming();
        self.check(&members_config, &coming)?;
        // Only the first and the last step of a change need a new partitioner.
        let before = match members_config.roster == self.members_config.roster {
            true => None,
            false => Some(self.lists(&members_config.roster)?),
        };
        let is_laid_out = self.after.is_some() && coming == self.members_config.coming();
        match members_config.under_way {
            Some(_) if is_laid_out => {}
            Some(_) => self.after = Some(self.lists(&coming)?),
            None => self.after = None,
        }
        if let Some(before) = before {
            (self.before, self.recalled) = (before, PreferenceCache::default());
        }
        self.offers_strays |= members_config.roster.overrides.offers_strays;
        self.nodes = members_config.roster.nodes().to_vec();
        let members: BTreeSet<_> = members_config.roster.nodes().iter().collect();
        let newcomers = coming.nodes().iter().filter(|node| !members.contains(node));
        self.nodes.extend(newcomers);
        (self.coming, self.members_config) = (coming.nodes().to_vec(), members_config);
        Ok(())
    }

    /// Refuses a configuration that no registrar of this cluster could have made.
    fn check(&self, members_config: &MembershipConfig, coming: &MemberList) -> Result<(), String> {
        let mut members = members_config.roster.nodes().iter().chain(coming.nodes());
        let known: BTreeSet<_> = self.known.iter().collect();
        if let Some(stranger) = members.find(|node| !known.contains(node)) {
            let known: Vec<_> = self.known.iter().map(NodeId::to_string).collect();
            let known = known.join(", ");
            return Err(format!(
                "there is no node {stranger}; the nodes are {known}"
            ));
        }
        if members_config.roster.nodes().is_empty() || coming.nodes().is_empty() {
            return Err("it has no members".to_owned());
        }
        if members_config.number == u64::MAX {
            return Err(
                "its number is the highest possible, so membership could never change again"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partitioner::{ENTRIES, MembershipChange};
    use tidemark_core::registry::Options;

    /// If this fails, a node that followed a change and a node that starts with the same configuration disagree on where keys belong.
    #[test]
    fn where_keys_belong_depends_on_the_roll_alone() {
        let first = MembershipConfig::of(MemberList::of((1..=3).map(NodeId::node)));
        let (mut roll, mut rolls) = (first.clone(), Vec::new());
        for change in [
            MembershipChange::Join(NodeId::node(4)),
            MembershipChange::Leave(NodeId::node(1)),
        ] {
            roll = roll.begin(change);
            while roll.under_way.is_some() {
                rolls.push(roll.clone());
                roll = roll.next();
            }
            rolls.push(roll.clone());
        }
        // A node that was away misses some rolls.
        for step in 1..rolls.len() {
            let mut followed = view(&first);
            for roll in rolls.iter().step_by(step) {
                followed.request_members(roll.clone()).unwrap();
                let started = view(roll);
                for key in 0..50_u8 {
                    let places =
                        |view: &ClusterView| (view.preference(&[key], 2), view.holders(&[key], 2));
                    assert_eq!(places(&followed), places(&started), "step {step}, {roll:?}");
                }
            }
        }
    }

    fn view(members_config: &MembershipConfig) -> ClusterView {
        let build = |roster: &MemberList| {
            let lists = (ENTRIES[0].build)(&Options::new(), 1, roster);
            lists.map(Arc::from).map_err(|error| error.to_string())
        };
        let known = (1..=4).map(NodeId::node).collect();
        ClusterView::new(members_config.clone(), known, Vec::new(), Box::new(build)).unwrap()
    }
}
