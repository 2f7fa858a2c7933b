//! The acknowledged writes that a drill must not lose: those that a surviving replica holds when it begins.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tidemark_core::event::{Operation, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_plan::Plan;
use tidemark_replica::config::partitioner_of;
use tidemark_replica::partitioner::{MemberList, Partitioner};
use tidemark_replica::versioning::{Versions, operations};
use tidemark_sim::Simulation;

pub(super) struct TrackedWrites(Vec<TrackedWrite>);

struct TrackedWrite {
    key: Bytes,
    operation: OperationId,
    /// The key's versions on all nodes together, before the drill.
    versions: Versions,
    /// How many replicas had it then.
    replicas: usize,
    /// The dead nodes that had it when they died.
    died_with: BTreeSet<NodeId>,
}

impl TrackedWrites {
    pub(super) fn of(
        plan: &Plan,
        simulation: &Simulation,
        roster: &MemberList,
        victims: &BTreeSet<NodeId>,
        history: &[Operation],
    ) -> Self {
        let mut acknowledged: BTreeMap<&Bytes, BTreeSet<OperationId>> = BTreeMap::new();
        for put in history
            .iter()
            .filter(|put| put.kind == OperationKind::Put && put.outcome == Outcome::Ok)
        {
            acknowledged.entry(&put.key).or_default().insert(put.id);
        }
        // Without clocks, the copy that arrives last wins, even if a stale replica hands it over.
        acknowledged.retain(|_, _| plan.versioning.kind != "vote");
        let placement = Placement::new(plan, roster);
        let mut writes = Vec::new();
        for (key, acknowledged) in acknowledged {
            // A version that another copy supersedes may disappear at any time.
            let copies = simulation.copies(key);
            let versions = merge(simulation, copies.values());
            let holders = placement.holders(key);
            for operation in operations(&versions) {
                let holds = |node: &&NodeId| {
                    copies
                        .get(node)
                        .is_some_and(|copy| operations(copy).contains(&operation))
                };
                let replicas: Vec<_> = holders.iter().filter(holds).collect();
                let survives = replicas.iter().any(|node| !victims.contains(node));
                if survives && acknowledged.contains(&operation) {
                    writes.push(TrackedWrite {
                        key: key.clone(),
                        operation,
                        versions: versions.clone(),
                        replicas: replicas.len(),
                        died_with: BTreeSet::new(),
                    });
                }
            }
        }
        Self(writes)
    }

    /// Notes which writes a node holds that is about to die.
    pub(super) fn note_death(&mut self, simulation: &Simulation, node: NodeId) {
        for write in &mut self.0 {
            if write.is_on(simulation, node) {
                write.died_with.insert(node);
            }
        }
    }

    /// Stops following the writes that had moved to the dead nodes altogether. A change that was never blocked rightly drops the old copies.
    pub(super) fn forget_those_that_died(&mut self) {
        self.0
            .retain(|write| write.died_with.len() < write.replicas);
    }

    /// Checks that each write is on a replica of its key or, without a `roster`, on any node.
    pub(super) fn check_kept(
        &self,
        plan: &Plan,
        simulation: &Simulation,
        roster: Option<&MemberList>,
    ) -> Result<(), String> {
        let placement = roster.map(|roster| Placement::new(plan, roster));
        for write in &self.0 {
            let nodes = match &placement {
                Some(placement) => placement.holders(&write.key),
                None => plan.members(),
            };
            if !nodes.into_iter().any(|node| write.is_on(simulation, node)) {
                return Err(format!(
                    "no replica holds {}, although one that survived held it",
                    write.name()
                ));
            }
        }
        Ok(())
    }

    /// Checks that every read quorum would find each write that a write quorum had, even if the dead nodes returned with their data.
    pub(super) fn check_quorums(
        &self,
        plan: &Plan,
        simulation: &Simulation,
        roster: &MemberList,
    ) -> Result<(), String> {
        let Some(quorums) = plan
            .quorums()
            .filter(|quorums| quorums.r + quorums.w > quorums.n)
        else {
            return Ok(());
        };
        let placement = Placement::new(plan, roster);
        for write in self.0.iter().filter(|write| write.replicas >= quorums.w) {
            let mut lacking = placement.holders(&write.key);
            lacking
                .retain(|node| !write.died_with.contains(node) && !write.is_on(simulation, *node));
            if lacking.len() >= quorums.r {
                return Err(format!(
                    "{} replicas lack {}, so a read can miss it",
                    lacking.len(),
                    write.name()
                ));
            }
        }
        Ok(())
    }
}

impl TrackedWrite {
    /// Whether a node has this write, or one that supersedes it.
    fn is_on(&self, simulation: &Simulation, node: NodeId) -> bool {
        simulation.copies(&self.key).get(&node).is_some_and(|copy| {
            let has = |versions: &Versions| operations(versions).contains(&self.operation);
            has(copy) || !has(&merge(simulation, [copy, &self.versions].into_iter()))
        })
    }

    fn name(&self) -> String {
        let key = String::from_utf8_lossy(&self.key);
        format!("the acknowledged write {} of {key}", self.operation)
    }
}

/// Which nodes should hold a key.
struct Placement {
    /// `None` for a log, which chooses its hosts itself. Any member may then hold a key.
    partitioner: Option<Box<dyn Partitioner>>,
    members: Vec<NodeId>,
    n: usize,
}

impl Placement {
    fn new(plan: &Plan, roster: &MemberList) -> Self {
        let partitioner = partitioner_of(&plan.config(), roster).ok();
        Self {
            partitioner: partitioner.filter(|_| plan.log().is_none()),
            members: roster.nodes().to_vec(),
            n: plan.replicas(),
        }
    }

    fn holders(&self, key: &[u8]) -> Vec<NodeId> {
        match &self.partitioner {
            Some(partitioner) => partitioner.preference(key, self.n).to_vec(),
            None => self.members.clone(),
        }
    }
}

fn merge<'a>(simulation: &Simulation, copies: impl Iterator<Item = &'a Versions>) -> Versions {
    copies.fold(Versions::new(), |all, copy| {
        simulation.merged(&all, copy).unwrap_or(all)
    })
}
