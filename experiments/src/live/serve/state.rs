//! What the live view knows about a run, and how each event of the run's history changes that.

use super::divergence::Divergence;
use super::hints::KeptHints;
use super::links::LinkStates;
use super::membership::Membership;
use super::repairs::RepairLog;
use super::shares::KeyShares;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_core::event::{Event, MachineChange, Milestone, Operation, OperationKind};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::MaintenanceKind;
use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::judge::Verdict;
use tidemark_plan_language::Plan;
use tidemark_report::explain::StaleReadSampler;
use tidemark_report::timeline::Timeline;

/// What the live view knows about a run so far.
pub(super) struct RunState {
    /// The run's plan, with its `time_scale` applied.
    pub(super) plan: Plan,
    /// The run's current time.
    pub(super) now: Duration,
    /// The time up to which events have been processed. It trails `now`, because events take a moment to arrive.
    pub(super) until: Duration,
    /// When the run ended; `None` while it goes on. Its process then still has to write the report.
    pub(super) ended: Option<Duration>,
    /// Decides which reads are stale, and keeps a sample of those with their explanations.
    pub(super) narrator: StaleReadSampler,
    pub(super) timeline: Timeline,
    /// The last calls that were made by hand, newest first, and whether each was a stale read. Until there are any, the reads of the load
    /// that found siblings.
    pub(super) calls: VecDeque<(Operation, bool)>,
    /// The key that the picture shows: that of the last call by hand, or else the first that the load has used.
    pub(super) chosen_key: Option<bytes::Bytes>,
    pub(super) links: LinkStates,
    pub(super) membership: Membership,
    pub(super) shares: KeyShares,
    pub(super) divergence: Divergence,
    pub(super) hints: KeptHints,
    pub(super) repairs: RepairLog,
    /// The nodes that are down or paused.
    stopped: BTreeMap<NodeId, MachineChange>,
    /// For each pair of nodes, whether the first believes the second to be up, suspect or down.
    pub(super) beliefs: BTreeMap<(NodeId, NodeId), MaintenanceKind>,
    /// The latest leader of each partition of a log.
    leaders: BTreeMap<bytes::Bytes, NodeId>,
}

/// What a node's process is doing, whatever the other nodes believe.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Up,
    /// Up, and the leader of a partition of a replicated log.
    Leader,
    Paused,
    Down,
}

impl RunState {
    pub(super) fn new(record: &RunManifest) -> Self {
        Self {
            plan: record.plan.clone().scaled(),
            now: Duration::ZERO,
            until: Duration::ZERO,
            ended: None,
            narrator: StaleReadSampler::new(record.plan.view(), record.plan.time_scale),
            timeline: Timeline::new(TIMELINE_BIN),
            calls: VecDeque::new(),
            chosen_key: None,
            links: LinkStates::default(),
            membership: Membership::of(&record.plan),
            shares: KeyShares::default(),
            divergence: Divergence::default(),
            hints: KeptHints::default(),
            repairs: RepairLog::default(),
            stopped: BTreeMap::new(),
            beliefs: BTreeMap::new(),
            leaders: BTreeMap::new(),
        }
    }

    pub(super) fn condition(&self, id: NodeId) -> Condition {
        match self.stopped.get(&id) {
            Some(MachineChange::Paused) => Condition::Paused,
            Some(_) => Condition::Down,
            None if self.leaders.values().any(|leader| *leader == id) => Condition::Leader,
            None => Condition::Up,
        }
    }

    /// The number of nodes that believe this node to be down.
    pub(super) fn believed_down_by(&self, id: NodeId) -> u64 {
        let believers = self.beliefs.iter().filter(|((_, subject), belief)| {
            *subject == id && **belief == MaintenanceKind::BelievesDown
        });
        believers.count() as u64
    }

    /// Applies one event of the history.
    pub(super) fn observe(&mut self, event: &Event) {
        let verdict = self.narrator.observe(event);
        self.membership.observe(event);
        self.divergence.observe(event);
        self.hints.observe(event);
        self.repairs.observe(event);
        match event {
            Event::Returned(operation) if operation.purpose.is_measured() => {
                let is_stale = matches!(verdict, Some(Verdict::Judged(judgement)) if judgement.staleness.is_some());
                // Count an operation at the time when it returned. If it counted at its start, the newest bins would lack the requests that
                // are about to time out.
                self.timeline.count(operation.returned, operation, is_stale);
                let is_by_hand = operation.manual.is_some();
                if is_by_hand || self.chosen_key.is_none() {
                    self.chosen_key = Some(operation.key.clone());
                }
                let shows_load = (self.calls.front()).is_none_or(|(call, _)| call.manual.is_none());
                let has_siblings =
                    operation.kind == OperationKind::Get && operation.versions.len() > 1;
                if is_by_hand || shows_load && has_siblings {
                    self.calls.push_front(((**operation).clone(), is_stale));
                    self.calls.truncate(MAX_CALLS);
                }
            }
            Event::Machine { node, change, .. } => match change {
                MachineChange::Restarted
                | MachineChange::RestartedEmpty
                | MachineChange::Resumed => {
                    self.stopped.remove(node);
                }
                change if change.is_death() => {
                    self.stopped.insert(*node, *change);
                    self.beliefs.retain(|(believer, _), _| believer != node);
                    self.leaders.retain(|_, leader| leader != node);
                }
                MachineChange::Paused => {
                    self.stopped.insert(*node, *change);
                }
                _ => {}
            },
            Event::Milestone {
                at,
                milestone: Milestone::Ended | Milestone::Interrupted | Milestone::Aborted,
            } => self.ended = Some(*at),
            Event::Upkeep(upkeep) => match (upkeep.kind, upkeep.peer) {
                (
                    MaintenanceKind::BelievesUp
                    | MaintenanceKind::Suspects
                    | MaintenanceKind::BelievesDown,
                    Some(peer),
                ) => {
                    self.beliefs.insert((upkeep.node, peer), upkeep.kind);
                }
                (MaintenanceKind::Elected, _) => {
                    self.leaders.insert(upkeep.key.clone(), upkeep.node);
                }
                _ => {}
            },
            _ => {}
        }
    }
}

impl Condition {
    /// The label of this condition on the page, which is also its CSS class.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Leader => "leader",
            Self::Paused => "paused",
            Self::Down => "down",
        }
    }
}

pub(super) const TIMELINE_BIN: Duration = Duration::from_secs(1);
const MAX_CALLS: usize = 5;
