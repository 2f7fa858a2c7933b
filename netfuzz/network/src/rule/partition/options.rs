//! The options of a network partition as plans write them, and the checks that they must pass.

use crate::rule::spec::NetworkSpec;
use crate::selector::check_participant;
use crate::site::{NodeOrSite, SiteLink, check_site};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidemark_core::id::{NodeId, Role};
use tidemark_core::registry::OptionError;

/// Cuts links. Takes exactly one of `isolate`, `groups`, `split` and `one_way`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Partition {
    /// Participants or sites to cut off from all others, and from each other: `"n3"`, `"eu-west-1"` or a list. Links within a site stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) isolate: Option<OneOrMore>,
    /// Groups of participants or sites to cut off from each other. A participant in no group keeps all its links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) groups: Option<Vec<Vec<NodeOrSite>>>,
    /// How to split the nodes. Gateways and clients keep all their links. Spare nodes are split evenly between the first group and the
    /// last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) split: Option<SplitShape>,
    /// Links to cut in one direction only: `["n1 -> n2", "n3 -> *", "us-east-1 -> eu-west-1"]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) one_way: Option<Vec<SiteLink>>,
    /// Whether to cut links with clients too. By default true if the partition names a site, so that clients reach only the nodes on
    /// their site's side; otherwise false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients: Option<bool>,
    /// What happens to messages that are in flight when the cut begins, and would arrive before it ends.
    #[serde(default)]
    pub(super) in_flight: InFlightPolicy,
    /// What happens to TCP connections across the cut.
    #[serde(default, skip_serializing_if = "ConnectionPolicy::stall")]
    pub(super) connections: ConnectionPolicy,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "write one participant like \"n3\", one site, or a list of them"
)]
pub(super) enum OneOrMore {
    One(NodeOrSite),
    More(Vec<NodeOrSite>),
}

/// Ways to split all nodes, as Jepsen names them.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum SplitShape {
    /// Two halves, in node order; with an odd number of nodes, the second half is larger.
    Halves,
    /// Two halves, with the nodes chosen at random by the plan's seed.
    RandomHalves,
    /// Each node reaches a majority, but no two reach the same one. Needs 4 nodes or more.
    MajoritiesRing,
    /// Two halves, connected only through the middle node. Needs 3 nodes or more.
    Bridge,
}

impl SplitShape {
    /// Returns the smallest number of nodes for which this split cuts any link.
    pub(super) fn min_nodes(self) -> usize {
        match self {
            Self::Halves | Self::RandomHalves => 2,
            Self::Bridge => 3,
            Self::MajoritiesRing => 4,
        }
    }

    /// Returns `true` if the split cuts the link between the nodes at two positions, in a list of `node_count` nodes.
    pub(super) fn cuts(self, first: usize, second: usize, node_count: usize) -> bool {
        let half = node_count / 2;
        let in_different_halves = (first < half) != (second < half);
        match self {
            Self::Halves | Self::RandomHalves => in_different_halves,
            // The node in the middle is the bridge, and keeps all its links.
            Self::Bridge => first != half && second != half && in_different_halves,
            Self::MajoritiesRing => {
                // The nodes form a ring. Each reaches just enough neighbours on both sides to have a majority.
                let apart = first.abs_diff(second);
                let ring_distance = apart.min(node_count - apart);
                ring_distance > half.div_ceil(2)
            }
        }
    }
}

#[derive(Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum InFlightPolicy {
    #[default]
    Delivered,
    Lost,
}

#[derive(Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ConnectionPolicy {
    /// Packets are dropped. Neither end is notified, and TCP sends them again after the cut.
    #[default]
    Stall,
    /// Both ends see a reset when the cut begins, and new connections are refused.
    Close,
}

impl ConnectionPolicy {
    /// Returns `true` if connections across the cut stall, instead of being closed.
    pub(super) fn stall(&self) -> bool {
        *self == Self::Stall
    }
}

impl Partition {
    /// Returns the participants and sites in `isolate`; empty if that option is not set.
    pub(super) fn isolated(&self) -> &[NodeOrSite] {
        match &self.isolate {
            None => &[],
            Some(OneOrMore::One(id)) => std::slice::from_ref(id),
            Some(OneOrMore::More(ids)) => ids,
        }
    }

    /// Returns `true` if any option names a site.
    pub(super) fn names_any_site(&self) -> bool {
        self.named_targets()
            .iter()
            .any(|named| matches!(named.target, NodeOrSite::Site(_)))
    }

    /// Returns `true` if links with clients are cut too. By default they are, if the partition names a site.
    pub(super) fn cuts_clients(&self) -> bool {
        self.clients.unwrap_or_else(|| self.names_any_site())
    }

    /// Returns every participant and site that the options name.
    fn named_targets(&self) -> Vec<NamedTarget> {
        let mut named = Vec::new();
        let mut add = |path: String, target: NodeOrSite| named.push(NamedTarget { path, target });
        for (i, target) in self.isolated().iter().enumerate() {
            let path = match self.isolate {
                Some(OneOrMore::More(_)) => format!("isolate[{i}]"),
                Some(OneOrMore::One(_)) | None => "isolate".to_owned(),
            };
            add(path, target.clone());
        }
        for (i, group) in self.groups.iter().flatten().enumerate() {
            for (j, target) in group.iter().enumerate() {
                add(format!("groups[{i}][{j}]"), target.clone());
            }
        }
        for (i, link) in self.one_way.iter().flatten().enumerate() {
            for target in link.targets() {
                add(format!("one_way[{i}]"), target);
            }
        }
        named
    }

    /// Checks that the options fit together, and fit the participants of the network.
    pub(super) fn check(&self, spec: &NetworkSpec) -> Result<(), OptionError> {
        let shapes_given = [
            self.isolate.is_some(),
            self.groups.is_some(),
            self.split.is_some(),
            self.one_way.is_some(),
        ];
        if shapes_given.into_iter().filter(|given| *given).count() != 1 {
            return Err(OptionError::new(
                "give exactly one of: isolate, groups, split, one_way",
            ));
        }
        if self.one_way.is_some() && !self.connections.stall() {
            let reason = "connections is \"close\", but a connection cannot be closed in one direction; leave it out, or use groups";
            return Err(OptionError::of("connections", reason));
        }

        let targets = self.named_targets();
        self.check_targets_exist(&targets, spec)?;
        if let Some(split) = self.split {
            self.check_split(split, spec)?;
        }
        if let Some(groups) = &self.groups
            && groups.len() < 2
        {
            let reason = format!("groups has {} group, but needs 2 or more", groups.len());
            return Err(OptionError::of("groups", reason));
        }
        // One participant may be an end of several one-way links.
        if self.one_way.is_none() {
            self.check_no_repeats(&targets, spec)?;
        }
        Ok(())
    }

    /// Checks that every named participant and site exists, and that a client is named only if links with clients are cut.
    fn check_targets_exist(
        &self,
        targets: &[NamedTarget],
        spec: &NetworkSpec,
    ) -> Result<(), OptionError> {
        let cuts_clients = self.cuts_clients();
        for NamedTarget { path, target } in targets {
            let option_error = |reason| OptionError::of(path, reason);
            match target {
                NodeOrSite::Site(site) => check_site(site, spec).map_err(option_error)?,
                NodeOrSite::One(id) => {
                    check_participant(*id, &spec.participants).map_err(option_error)?;
                    if id.role() == Role::Client && !cuts_clients {
                        let reason =
                            format!("{id} is a client, but clients is false; write clients = true");
                        return Err(option_error(reason));
                    }
                }
            }
        }
        Ok(())
    }

    /// Checks that there are enough nodes for the split, and that it is not asked to cut links with clients.
    fn check_split(&self, split: SplitShape, spec: &NetworkSpec) -> Result<(), OptionError> {
        let nodes = initial_members(spec).count();
        if nodes < split.min_nodes() {
            let reason = format!(
                "there are {nodes} nodes, but this split needs {} or more",
                split.min_nodes()
            );
            return Err(OptionError::of("split", reason));
        }
        if self.cuts_clients() {
            let reason = "clients is true, but split leaves clients all their links; leave it out, or use groups";
            return Err(OptionError::of("clients", reason));
        }
        Ok(())
    }

    /// Checks that no participant or zone is named both by itself and through its site, and that `groups` names nothing twice.
    fn check_no_repeats(
        &self,
        targets: &[NamedTarget],
        spec: &NetworkSpec,
    ) -> Result<(), OptionError> {
        let topology = spec.topology();
        let is_zone_of = |zone: &str, site: &str| {
            let mut places = spec.participants.iter().map(|id| topology.place(*id));
            places.any(|place| place.zone == Some(zone) && place.site == Some(site))
        };
        for (index, NamedTarget { path, target }) in targets.iter().enumerate() {
            for earlier in &targets[..index] {
                let reason = match (target, &earlier.target) {
                    (NodeOrSite::One(id), site @ NodeOrSite::Site(_))
                    | (site @ NodeOrSite::Site(_), NodeOrSite::One(id))
                        if site.contains(*id, &topology) =>
                    {
                        format!("{id} is listed twice: it is in {site}")
                    }
                    (NodeOrSite::Site(zone), NodeOrSite::Site(site))
                    | (NodeOrSite::Site(site), NodeOrSite::Site(zone))
                        if is_zone_of(zone, site) =>
                    {
                        format!("{zone} is listed twice: it is in {site}")
                    }
                    _ if *target == earlier.target && self.groups.is_some() => {
                        format!("{target} is listed twice")
                    }
                    _ => continue,
                };
                return Err(OptionError::of(path, reason));
            }
        }
        Ok(())
    }
}

/// A participant or site that an option names.
struct NamedTarget {
    /// The path of the option, like `groups[0][1]`, for error messages.
    path: String,
    target: NodeOrSite,
}

/// Returns the nodes that hold keys from the start of the run.
pub(super) fn initial_members(spec: &NetworkSpec) -> impl Iterator<Item = NodeId> {
    let is_member = move |id: &NodeId| id.role() == Role::Node && !spec.spares.contains(id);
    spec.participants.iter().copied().filter(is_member)
}
