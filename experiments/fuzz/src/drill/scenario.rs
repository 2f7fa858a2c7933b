//! What happens in a drill: which change begins, and which nodes die when.

use crate::random::RandomChoices;
use std::collections::BTreeSet;
use std::fmt;
use tidemark_core::id::NodeId;
use tidemark_plan::Plan;
use tidemark_replica::config::partitioner_of;
use tidemark_replica::membership_config::ChangePhase;
use tidemark_replica::partitioner::{MemberList, MembershipChange};

pub(super) struct Scenario {
    pub(super) change: MembershipChange,
    /// The nodes that die for good.
    pub(super) victims: BTreeSet<NodeId>,
    pub(super) death: Death,
}

/// When the victims die.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Death {
    Before,
    During(ChangePhase),
}

impl Scenario {
    /// Returns `None` if no change is possible, or no member would be left.
    pub(super) fn draw(plan: &Plan, roster: &MemberList, dice: &mut RandomChoices) -> Option<Self> {
        let mut changes = possible_changes(plan, roster);
        // Most possible changes are replacements, which move the fewest keys.
        let is_replacement =
            |change: &MembershipChange| matches!(change, MembershipChange::Replace { .. });
        if !changes.iter().all(is_replacement) && dice.happens(0.7) {
            changes.retain(|change| !is_replacement(change));
        }
        if changes.is_empty() {
            return None;
        }
        let change = dice.one_of(&changes);
        let (members, coming) = (roster.nodes(), roster.after(change));

        // The registrar and the node that comes or goes have the most ways to block a change, so they are listed twice.
        let mut candidates = [members, &members[..1]].concat();
        let mut victims = BTreeSet::new();
        match change {
            MembershipChange::Join(new) => candidates.extend([new, new]),
            MembershipChange::Leave(old) => candidates.push(old),
            MembershipChange::Replace { old, new } => {
                victims.insert(old);
                candidates.push(new);
            }
        }
        // Two deaths can leave a log without a majority in ways that no change mends.
        let most = if plan.log().is_none() && dice.happens(0.25) {
            2
        } else {
            1
        };
        for _ in victims.len()..most {
            victims.insert(dice.one_of(&candidates));
        }
        let stays = |node: &NodeId| !victims.contains(node) && coming.nodes().contains(node);
        if !members.iter().any(stays) {
            return None;
        }

        let death = dice.one_of(&[
            Death::Before,
            Death::Before,
            Death::During(ChangePhase::Announced),
            Death::During(ChangePhase::Moving),
            Death::During(ChangePhase::Settling),
            Death::During(ChangePhase::Closing),
        ]);
        Some(Self {
            change,
            victims,
            death,
        })
    }

    /// Whether the change must complete without an operator once the failure detector has noticed the death.
    pub(super) fn may_complete_alone(&self, plan: &Plan, roster: &MemberList) -> bool {
        let is_one_member = self.victims.len() == 1
            && self
                .victims
                .iter()
                .all(|node| roster.nodes().contains(node));
        if !is_one_member || plan.membership.kind == "fixed" {
            return false;
        }
        let n = plan.replicas();
        if plan.log().is_some() {
            // A partition needs a majority, and enough members that are up to choose its hosts from.
            let coming = roster.after(self.change);
            let alive = coming
                .nodes()
                .iter()
                .filter(|node| !self.victims.contains(node));
            return n >= 3 && alive.count() >= n;
        }
        plan.replication.quorums().is_some_and(|options| {
            let (r, w) = (options.quorums.r, options.quorums.w);
            // No quorum may consist of the dead node alone, and none may need it.
            let smallest = if r + w > n { r.min(w) } else { w };
            let counts_nodes = options.w.is_none() && !options.quorums.share_fallbacks;
            counts_nodes && 1 < smallest && smallest < n
        })
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let victims: Vec<_> = self.victims.iter().map(NodeId::to_string).collect();
        let (victims, change) = (victims.join(" and "), self.change);
        match self.death {
            Death::Before => write!(f, "{victims} died for good before the change {change}"),
            Death::During(step) => {
                write!(
                    f,
                    "{victims} died for good while the change {change} was {}",
                    step.name()
                )
            }
        }
    }
}

/// Every change that leaves enough members, and that the partitioner can make.
pub(super) fn possible_changes(plan: &Plan, roster: &MemberList) -> Vec<MembershipChange> {
    let members = roster.nodes();
    let mut spares = [plan.nodes(), plan.spares()].concat();
    spares.retain(|node| !members.contains(node));
    let mut changes: Vec<_> = spares.iter().copied().map(MembershipChange::Join).collect();
    for &old in members {
        changes.push(MembershipChange::Leave(old));
        changes.extend(
            spares
                .iter()
                .map(|&new| MembershipChange::Replace { old, new }),
        );
    }
    let config = plan.config();
    changes.retain(|change| {
        let coming = roster.after(*change);
        coming.nodes().len() >= plan.replicas() && partitioner_of(&config, &coming).is_ok()
    });
    changes
}
