//! Failure detection: how soon crashes were detected, and how often and for how long running nodes were believed to be down.
//!
//! The beliefs that a node reports when its life begins show which nodes it monitors. A node is up from its start to its crash,
//! even while it is cut off or paused, and a node that believes it to be down is wrong.

use super::{Metric, ObservedEvent, RunContext};
use crate::figures::{Detection as Figures, MaybeMeasured};
use crate::tally::deflated;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{DetailLevel, Event, MachineChange};
use tidemark_core::id::NodeId;
use tidemark_core::maintenance::{MaintenanceEvent, MaintenanceKind};
use tidemark_stats::spread::{Distribution, MS};

#[derive(Default)]
pub(crate) struct Detection {
    /// For each node, those that monitor it, each with its wrong belief that the node is down, if it has one.
    watchers: BTreeMap<NodeId, BTreeMap<NodeId, Option<WrongBelief>>>,
    crashes: BTreeMap<NodeId, Crash>,
    crashed: u64,
    /// Pairs of a crash and a node that monitored the crashed one.
    watched: u64,
    detected: u64,
    first: Distribution,
    each: Distribution,
    all: Distribution,
    first_probe: Distribution,
    /// Sum of the same times, each rounded down to whole seconds.
    first_probe_whole_s: u64,
    errors: DetectorMistakes,
}

#[derive(Default)]
struct DetectorMistakes {
    failed_probes: u64,
    suspicions: u64,
    false_positives: u64,
    lasted: Distribution,
}

/// Since when a belief has been wrong, and whether it began in the measured time.
#[derive(Clone, Copy)]
struct WrongBelief {
    since: Duration,
    is_measured: bool,
}

struct Crash {
    at: Duration,
    unaware: BTreeSet<NodeId>,
    is_noticed: bool,
    is_probed: bool,
}

impl Metric for Detection {
    type Figures = MaybeMeasured<Figures>;

    fn observe(&mut self, seen: &ObservedEvent<'_>) {
        match seen.event {
            Event::Upkeep(upkeep) => {
                if let Some(peer) = upkeep.peer {
                    let is_measured =
                        seen.phases.place(upkeep.at).is_some() && seen.phases.healed().is_none();
                    self.on_belief(upkeep, peer, is_measured);
                }
            }
            Event::Machine { at, node, change } => match change {
                MachineChange::Crashed
                | MachineChange::LostPower
                | MachineChange::Wiped
                | MachineChange::Died => self.crash(*node, *at),
                MachineChange::Started
                | MachineChange::Restarted
                | MachineChange::RestartedEmpty => {
                    self.crashes.remove(node);
                }
                MachineChange::Paused
                | MachineChange::Resumed
                | MachineChange::ClockSkewed
                | MachineChange::ClockMended
                | MachineChange::SyncSlowed
                | MachineChange::SyncMended
                | MachineChange::DiskFilled
                | MachineChange::DiskFreed
                | MachineChange::BitsFlipped => {}
            },
            _ => {}
        }
    }

    fn report(&self, run: &RunContext<'_>) -> MaybeMeasured<Figures> {
        if let Some(reason) = run.lacks(DetailLevel::Faults) {
            return MaybeMeasured::Missing(reason);
        }
        if self.watchers.values().all(BTreeMap::is_empty) {
            return MaybeMeasured::Missing("there is no failure detector".to_owned());
        }
        let lengths = run.phases.iter().map(|phase| phase.until - phase.from);
        let minutes = lengths.sum::<Duration>().as_secs_f64() / 60.0;
        let per_minute = |count: u64| (minutes > 0.0).then(|| count as f64 / minutes);
        let (errors, probed) = (&self.errors, self.first_probe.count());
        MaybeMeasured::Known(Figures {
            crashes: self.crashed,
            detected: deflated((self.detected, self.watched), 1.0),
            first_ms: self.first.spread(MS),
            each_ms: self.each.spread(MS),
            all_ms: self.all.spread(MS),
            first_failed_probe_ms: self.first_probe.spread(MS),
            first_failed_probe_whole_s: (probed > 0)
                .then(|| self.first_probe_whole_s as f64 / probed as f64),
            false_positives: errors.false_positives,
            false_positives_per_minute: per_minute(errors.false_positives),
            false_positive_ms: errors.lasted.spread(MS),
            false_suspicions_per_minute: per_minute(errors.suspicions),
            false_probes_per_minute: per_minute(errors.failed_probes),
        })
    }
}

impl Detection {
    pub(crate) fn distributions(&self) -> [(String, Distribution); 2] {
        [
            ("time_to_detect", &self.each),
            ("false_positive", &self.errors.lasted),
        ]
        .map(|(name, distribution)| (name.to_owned(), distribution.clone()))
    }

    fn on_belief(&mut self, upkeep: &MaintenanceEvent, peer: NodeId, is_measured: bool) {
        let (observer, at) = (upkeep.node, upkeep.at);
        let crash = self.crashes.get_mut(&peer);
        match (upkeep.kind, crash) {
            (MaintenanceKind::BelievesUp, crash) => {
                let watchers = self.watchers.entry(peer).or_default();
                let wrong = watchers.insert(observer, None).flatten();
                if crash.is_none() {
                    self.errors.end(wrong, at);
                }
            }
            (MaintenanceKind::BelievesDown, Some(crash)) => {
                if crash.unaware.remove(&observer) {
                    let after = at.saturating_sub(crash.at);
                    self.detected += 1;
                    self.each.add_time(after);
                    if !std::mem::replace(&mut crash.is_noticed, true) {
                        self.first.add_time(after);
                    }
                    if crash.unaware.is_empty() {
                        self.all.add_time(after);
                    }
                }
            }
            (MaintenanceKind::BelievesDown, None) => {
                self.errors.false_positives += u64::from(is_measured);
                let wrong = WrongBelief {
                    since: at,
                    is_measured,
                };
                let watchers = self.watchers.entry(peer).or_default();
                watchers.insert(observer, Some(wrong));
            }
            (MaintenanceKind::Suspects, None) => self.errors.suspicions += u64::from(is_measured),
            (MaintenanceKind::ProbeFailed, None) => {
                self.errors.failed_probes += u64::from(is_measured)
            }
            (MaintenanceKind::ProbeFailed, Some(crash)) => {
                if !std::mem::replace(&mut crash.is_probed, true) {
                    self.first_probe.add_time(at.saturating_sub(crash.at));
                    self.first_probe_whole_s += at.saturating_sub(crash.at).as_secs();
                }
            }
            (
                MaintenanceKind::Suspects
                | MaintenanceKind::HintKept
                | MaintenanceKind::HintDelivered
                | MaintenanceKind::HintExpired
                | MaintenanceKind::HintDropped
                | MaintenanceKind::HintPassedOn
                | MaintenanceKind::HintsRestored
                | MaintenanceKind::Counted
                | MaintenanceKind::Timed
                | MaintenanceKind::Swept
                | MaintenanceKind::SweepSent
                | MaintenanceKind::HandedOver
                | MaintenanceKind::GaveUp
                | MaintenanceKind::Pulled
                | MaintenanceKind::Collected
                | MaintenanceKind::MembersChanged
                | MaintenanceKind::RemovalBegan
                | MaintenanceKind::RejoinBegan
                | MaintenanceKind::PeerSkipped
                | MaintenanceKind::LeftCluster
                | MaintenanceKind::Elected
                | MaintenanceKind::Reshaped
                | MaintenanceKind::SnapshotSent
                | MaintenanceKind::CommitUndone,
                _,
            ) => {}
        }
    }

    /// Waits for the monitoring nodes to notice. The crashed node's own beliefs end with it.
    fn crash(&mut self, node: NodeId, at: Duration) {
        let mut unaware = BTreeSet::new();
        for (observer, wrong) in self.watchers.entry(node).or_default() {
            match wrong.take() {
                Some(wrong) => self.errors.end(Some(wrong), at),
                None => drop(unaware.insert(*observer)),
            }
        }
        for watchers in self.watchers.values_mut() {
            watchers.remove(&node);
        }
        for crash in self.crashes.values_mut() {
            self.watched -= u64::from(crash.unaware.remove(&node));
        }
        self.crashed += u64::from(!unaware.is_empty());
        self.watched += unaware.len() as u64;
        let crash = Crash {
            at,
            unaware,
            is_noticed: false,
            is_probed: false,
        };
        self.crashes.insert(node, crash);
    }
}

impl DetectorMistakes {
    /// Ends a wrong belief, because it changed or came true.
    fn end(&mut self, wrong: Option<WrongBelief>, at: Duration) {
        if let Some(wrong) = wrong.filter(|wrong| wrong.is_measured) {
            self.lasted.add_time(at.saturating_sub(wrong.since));
        }
    }
}
