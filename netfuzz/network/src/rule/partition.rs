//! Cuts links: isolates nodes or sites, splits them into groups, or silences one direction.

mod options;

use super::{ActivePeriod, Build, BuildResult, LinkState, PartitionSide, Rule, RuleContext};
use crate::draw::MessageRng;
use crate::fate::Fate;
use crate::packet::Packet;
use crate::selector::{has_client, joined};
use crate::site::{NodeOrSite, SiteLink};
use options::{InFlightPolicy, Partition, SplitShape, initial_members};
use tidemark_core::event::FaultSpan;
use tidemark_core::id::{NodeId, Role};
use tidemark_core::registry::{Entry, OptionError, Options, parse, resolve, schema};
use tidemark_core::topology::Topology;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The rule that cuts links: the options of a partition, together with the participants of the run that they refer to.
struct ResolvedPartition {
    partition: Partition,
    /// The nodes that hold keys from the start, in the order in which `split` divides them.
    nodes: Vec<NodeId>,
    /// The nodes that hold no keys at the start.
    spares: Vec<NodeId>,
    participants: Vec<NodeId>,
    topology: Topology,
    /// True if links with clients are cut too.
    cuts_clients: bool,
}

impl ResolvedPartition {
    /// Returns `true` if `targets` names this participant, or a site that it is in.
    fn is_among(&self, id: NodeId, targets: &[NodeOrSite]) -> bool {
        targets
            .iter()
            .any(|target| target.contains(id, &self.topology))
    }

    /// Returns the index of the entry of `groups` that contains this participant.
    fn group_of(&self, id: NodeId) -> Option<usize> {
        let mut groups = self.partition.groups.iter().flatten();
        groups.position(|group| self.is_among(id, group))
    }

    /// Returns the index of the entry of `isolate` that contains this participant; `None` if the participant is not isolated.
    fn isolated_group_of(&self, id: NodeId) -> Option<usize> {
        let mut isolated = self.partition.isolated().iter();
        isolated.position(|target| target.contains(id, &self.topology))
    }

    /// Builds one side of the partition from the participants for which `is_inside` is true. Clients are included only if the partition
    /// cuts their links too.
    fn side(&self, is_inside: impl Fn(NodeId) -> bool) -> PartitionSide {
        let is_cut =
            |id: &NodeId| is_inside(*id) && (self.cuts_clients || id.role() != Role::Client);
        let nodes: Vec<_> = self.participants.iter().copied().filter(is_cut).collect();
        PartitionSide {
            reached: nodes.clone(),
            nodes,
        }
    }

    /// Returns the position of a node in the list that `split` divides; `None` for a gateway or a client.
    fn split_position(&self, id: NodeId) -> Option<usize> {
        if let Some(position) = self.nodes.iter().position(|node| *node == id) {
            return Some(position);
        }
        // Spare nodes alternately share the position of the first and of the last node. So they do not change the sizes of the sides, and
        // do not connect them.
        let spare_index = self.spares.iter().position(|spare| *spare == id)?;
        let last = self.nodes.len().saturating_sub(1);
        Some(if spare_index.is_multiple_of(2) {
            0
        } else {
            last
        })
    }

    /// Returns `true` if the option `split` cuts the link between these participants.
    fn is_split(&self, sender: NodeId, receiver: NodeId) -> bool {
        let Some(split) = self.partition.split else {
            return false;
        };
        match (self.split_position(sender), self.split_position(receiver)) {
            (Some(first), Some(second)) => split.cuts(first, second, self.nodes.len()),
            (None, _) | (_, None) => false,
        }
    }

    /// Describes in words which links are cut, like `n1 | n2, n3`.
    fn describe_cut(&self) -> String {
        let partition = &self.partition;
        if let Some(groups) = &partition.groups {
            let groups: Vec<_> = groups.iter().map(|group| joined(group)).collect();
            return groups.join(" | ");
        }
        if let Some(split) = partition.split {
            let sides: Vec<_> = self
                .sides()
                .iter()
                .map(|side| joined(&side.nodes))
                .collect();
            return match (split, &sides[..]) {
                (SplitShape::MajoritiesRing, _) => {
                    "each node reaches a different majority".to_owned()
                }
                (SplitShape::Bridge, [left, bridge, right]) => {
                    format!("{left} | {right}, connected by {bridge}")
                }
                _ => sides.join(" | "),
            };
        }
        if let Some(links) = &partition.one_way {
            return format!("no message {}", joined(links));
        }

        let isolated = joined(partition.isolated());
        if partition.names_any_site() {
            let clients = if self.cuts_clients {
                "clients included"
            } else {
                "except from clients"
            };
            format!("{isolated} cut off, {clients}")
        } else {
            let everyone = if self.cuts_clients {
                "everybody"
            } else {
                "all peers"
            };
            format!("{isolated} cut off from {everyone}")
        }
    }

    /// Returns one side for each entry of `isolate`, and one for all other participants. Empty sides are left out.
    fn isolated_sides(&self) -> Vec<PartitionSide> {
        let isolated_groups = (0..self.partition.isolated().len()).map(Some);
        isolated_groups
            .chain([None])
            .map(|group| self.side(|id| self.isolated_group_of(id) == group))
            .filter(|side| !side.nodes.is_empty())
            .collect()
    }

    /// Returns the side for one entry of `groups`, with its participants in the order in which the group names them.
    fn group_side(&self, group: &[NodeOrSite]) -> PartitionSide {
        let mut side = self.side(|id| self.is_among(id, group));
        let position_in_group = |id: &NodeId| {
            group
                .iter()
                .position(|target| target.contains(*id, &self.topology))
        };
        side.nodes.sort_by_key(position_in_group);
        side.reached.sort_by_key(position_in_group);
        side
    }

    /// Returns the sides of a split. Nodes are on the same side if they can reach the same nodes.
    fn split_sides(&self, split: SplitShape) -> Vec<PartitionSide> {
        let mut sides: Vec<PartitionSide> = Vec::new();
        let node_count = self.nodes.len();
        for (position, node) in self.nodes.iter().enumerate() {
            let reached: Vec<_> = (0..node_count)
                .filter(|peer| !split.cuts(position, *peer, node_count))
                .map(|peer| self.nodes[peer])
                .collect();
            match sides.iter_mut().find(|side| side.reached == reached) {
                Some(side) => side.nodes.push(*node),
                None => sides.push(PartitionSide {
                    nodes: vec![*node],
                    reached,
                }),
            }
        }
        sides
    }
}

impl Rule for ResolvedPartition {
    fn about(&self) -> String {
        self.describe_cut() + if self.closes() { FaultSpan::CLOSES } else { "" }
    }

    fn closes(&self) -> bool {
        !self.partition.connections.stall()
    }

    fn concerns(&self, sender: NodeId, receiver: NodeId) -> bool {
        let partition = &self.partition;
        if has_client(sender, receiver) && !self.cuts_clients {
            return false;
        }
        let in_different_groups = match (self.group_of(sender), self.group_of(receiver)) {
            (Some(sender_group), Some(receiver_group)) => sender_group != receiver_group,
            // A participant in no group keeps all its links.
            (None, _) | (_, None) => false,
        };
        // An isolated site keeps its internal links, but a participant that is isolated by name keeps none.
        let is_isolated = self.isolated_group_of(sender) != self.isolated_group_of(receiver)
            || partition.isolated().contains(&NodeOrSite::One(sender));
        let matches_link = |link: &SiteLink| link.matches(sender, receiver, &self.topology);
        is_isolated
            || in_different_groups
            || partition.one_way.iter().flatten().any(matches_link)
            || self.is_split(sender, receiver)
    }

    fn apply(
        &self,
        packet: &Packet,
        _rng: &mut MessageRng,
        _link_state: &mut LinkState,
        fate: &mut Fate,
    ) -> bool {
        if fate.copies.is_empty() {
            return false;
        }
        // Only a client's call can be reset. A message between nodes is just lost.
        if self.closes() && has_client(packet.from, packet.to) {
            fate.reset = true;
        }
        fate.copies.clear();
        true
    }

    fn foresee(&self, packet: &Packet, period: ActivePeriod, fate: &mut Fate) -> bool {
        if self.partition.in_flight == InFlightPolicy::Delivered {
            return false;
        }
        let before = fate.copies.len();
        let arrival = |delay| packet.at.saturating_add(delay);
        fate.copies
            .retain(|copy| !period.contains(arrival(copy.delay)));
        fate.copies.len() < before
    }

    fn sides(&self) -> Vec<PartitionSide> {
        let partition = &self.partition;
        if let Some(groups) = &partition.groups {
            groups.iter().map(|group| self.group_side(group)).collect()
        } else if let Some(split) = partition.split {
            self.split_sides(split)
        } else if partition.isolate.is_some() && partition.names_any_site() {
            self.isolated_sides()
        } else {
            Vec::new()
        }
    }
}

fn build(options: &Options, context: RuleContext<'_>) -> BuildResult {
    let partition: Partition = parse(options)?;
    partition.check(context.spec)?;
    let mut nodes: Vec<_> = initial_members(context.spec).collect();
    if partition.split == Some(SplitShape::RandomHalves) {
        // Sorting by a seeded hash shuffles the nodes.
        nodes.sort_by_key(|node| xxh3_64_with_seed(&node.bits().to_le_bytes(), context.seed));
    }
    let spares = context.spec.spares.clone();
    Ok(Box::new(ResolvedPartition {
        cuts_clients: partition.cuts_clients(),
        partition,
        nodes,
        spares,
        participants: context.spec.participants.clone(),
        topology: context.spec.topology(),
    }))
}

/// Fills in the defaults of the options. Serde cannot do that for `clients`, whose default depends on the other options.
fn resolve_options(options: &Options) -> Result<Options, OptionError> {
    let mut options = options.clone();
    let clients = parse::<Partition>(&options)?.cuts_clients();
    options.insert("clients".to_owned(), clients.into());
    resolve::<Partition>(&options)
}

pub(crate) const ENTRY: Entry<Build> = Entry {
    name: "partition",
    about: "cuts links: isolates nodes or sites, splits the cluster into groups, or silences one direction",
    promises: &[],
    resolve: resolve_options,
    schema: schema::<Partition>,
    build: Build {
        shorthand: None,
        not_for_tcp: None,
        rule: build,
    },
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::NetworkSpec;
    use std::collections::BTreeSet;

    fn reached(split: SplitShape, position: usize, nodes: usize) -> BTreeSet<usize> {
        let reaches = |peer: &usize| !split.cuts(position, *peer, nodes);
        (0..nodes).filter(reaches).collect()
    }

    /// If this fails, a split is not the one that its name promises.
    #[test]
    fn splits_are_what_their_names_promise() {
        for nodes in 2..12 {
            let reached_by_each =
                |split: SplitShape| (0..nodes).map(move |node| reached(split, node, nodes));
            for split in [SplitShape::Halves, SplitShape::RandomHalves] {
                let sides: BTreeSet<_> = reached_by_each(split).collect();
                let sizes: Vec<_> = sides.iter().map(BTreeSet::len).collect();
                assert_eq!(sizes, [nodes / 2, nodes.div_ceil(2)]);
            }
            if nodes >= SplitShape::Bridge.min_nodes() {
                let bridges =
                    reached_by_each(SplitShape::Bridge).filter(|reached| reached.len() == nodes);
                assert_eq!(bridges.count(), 1, "{nodes}");
            }
            if nodes >= SplitShape::MajoritiesRing.min_nodes() {
                let majorities: BTreeSet<_> = reached_by_each(SplitShape::MajoritiesRing).collect();
                assert_eq!(majorities.len(), nodes, "two nodes reach the same majority");
                assert!(
                    majorities
                        .iter()
                        .all(|reached| 2 * reached.len() > nodes && reached.len() < nodes)
                );
            }
        }
    }

    /// If this fails, spare nodes make the sides unequal, or connect them.
    #[test]
    fn spare_nodes_are_on_a_side_and_not_counted() {
        for (split, sizes) in [
            ("halves", vec![2, 3]),
            ("bridge", vec![2, 1, 2]),
            ("majorities-ring", vec![1; 5]),
        ] {
            let participants: Vec<_> = (1..=8).map(NodeId::node).collect();
            let spec = NetworkSpec {
                spares: participants[5..].to_vec(),
                ..NetworkSpec::perfect(participants)
            };
            let options = [("split".to_owned(), split.into())];
            let context = RuleContext {
                spec: &spec,
                seed: 1,
            };
            let rule = build(&options.into_iter().collect(), context);
            let rule = rule.unwrap_or_else(|error| panic!("{error}"));
            let sides = rule.sides();
            let seen: Vec<_> = sides.iter().map(|side| side.nodes.len()).collect();
            assert_eq!(seen, sizes, "{split}");
            for spare in &spec.spares {
                let is_cut = |peer: &NodeId| rule.concerns(*spare, *peer);
                let is_cut = spec.participants.iter().any(is_cut);
                assert!(is_cut, "{split}: {spare} reaches every node");
            }
        }
    }
}
