//! The processes that ended by themselves or hang, and the faults that can have made a server of another store do so.

use super::RunFolder;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, FaultSpan, MachineChange};
use tidemark_core::id::NodeId;
use tidemark_harness::run_dir::logs::last_lines;
use tidemark_harness::run_dir::{HANGS, RunManifest};
use tidemark_history::EventReader;
use tidemark_metrics::oracle::RUNNING;
use tidemark_store::system::OWN;
use tidemark_verdict::Incident;

impl RunFolder {
    /// The first unplanned death of each node after each kind of fault, and the hangs. Only real servers have them:
    /// a node's program that ends stops its run.
    pub(super) fn deaths(&self, record: &RunManifest) -> anyhow::Result<Vec<Incident>> {
        let (mut past, mut told, mut deaths) =
            (FaultHistory::default(), BTreeSet::new(), Vec::new());
        if ["sim", RUNNING].contains(&record.backend.as_str()) {
            return Ok(deaths);
        }
        for event in EventReader::new(self.history(record)?)? {
            let Some((node, at)) = past.observe(event?) else {
                continue;
            };
            let cause = past
                .cause(node, at)
                .filter(|_| record.plan.system.kind != OWN);
            let is_first = told.iter().all(|(other, _)| *other != node);
            if !told.insert((node, cause.map(|it| it.kind.clone()))) {
                continue;
            }
            let has_lost_power = past.power_loss(node, at).is_some();
            let (node, at_s) = (node.to_string(), at.as_secs_f64());
            // Only those of the first death are kept apart from the log.
            let last_lines = if is_first {
                last_lines(self.path(), &node)
            } else {
                Vec::new()
            };
            deaths.push(match cause {
                Some(FaultSpan { name, kind, .. }) => Incident::ExitAfterFault {
                    node,
                    at_s,
                    fault: name.clone(),
                    kind: kind.clone(),
                    has_lost_power,
                    last_lines,
                },
                None => Incident::ProcessDied {
                    node,
                    at_s,
                    last_lines,
                },
            });
        }
        if self.path().join(HANGS).exists() {
            for (node, at_s) in self.read_json::<BTreeMap<NodeId, f64>>(HANGS)? {
                let cause = past.cause_of_hang(node, Duration::try_from_secs_f64(at_s)?);
                deaths.extend(cause.map(|it| Incident::HangAfterFault {
                    node: node.to_string(),
                    at_s,
                    fault: it.name.clone(),
                    kind: it.kind.clone(),
                }));
            }
        }
        Ok(deaths)
    }
}

#[derive(Default)]
struct FaultHistory {
    faults: Vec<FaultSpan>,
    /// When a fault last killed each node, and how.
    killed: BTreeMap<NodeId, (Duration, MachineChange)>,
    wiped: BTreeMap<NodeId, Duration>,
    /// The nodes that have died in their first life after a wipe.
    died_empty: BTreeSet<NodeId>,
    deaths: Vec<(NodeId, Duration)>,
}

impl FaultHistory {
    /// Returns who has died when, if the event is a death.
    fn observe(&mut self, event: Event) -> Option<(NodeId, Duration)> {
        match event {
            Event::Fault(span) => self.faults.push(*span),
            Event::Machine {
                at,
                node,
                change: MachineChange::Died,
            } => {
                self.deaths.push((node, at));
                if self
                    .last_of(node, &KILLING)
                    .is_some_and(|it| it.kind == "wipe")
                {
                    self.died_empty.insert(node);
                }
                return Some((node, at));
            }
            Event::Machine { at, node, change } if change.is_death() => {
                self.killed.insert(node, (at, change));
                self.wiped
                    .extend((change == MachineChange::Wiped).then_some((node, at)));
            }
            _ => {}
        }
        None
    }

    /// The fault that best explains a death. A power loss is to blame only if nothing else can be.
    fn cause(&self, node: NodeId, at: Duration) -> Option<&FaultSpan> {
        let since = self.wiped.get(&node).copied().unwrap_or_default();
        let last = |kinds: &[&str], is_relevant: &dyn Fn(&FaultSpan) -> bool| {
            let mut before = self.faults.iter().filter(|it| it.from <= at);
            before.rfind(|it| kinds.contains(&it.kind.as_str()) && is_relevant(it))
        };
        // What has ended a server once may keep it from starting again.
        let has_ended_it = |span: &FaultSpan| {
            let mut deaths = self
                .deaths
                .iter()
                .filter(|(who, when)| *who == node && *when >= since);
            span.concerns(node)
                && deaths.any(|(_, when)| {
                    (span.from..=span.until.saturating_add(NOTICED_WITHIN)).contains(when)
                })
        };
        last(&["bit_rot"], &|span| {
            span.concerns(node) && span.from >= since
        })
        .or_else(|| last(&["disk_full", "clock", "slow_sync"], &has_ended_it))
        // A command can do anything to any node.
        .or_else(|| last(&[FaultSpan::COMMAND], &|_| true))
        .or_else(|| {
            self.last_of(node, &["wipe"])
                .filter(|_| self.died_empty.contains(&node))
        })
        .or_else(|| self.power_loss(node, at))
    }

    /// The same for a server that has hung since its restart at this time. A wiped one may wait until it is added again.
    fn cause_of_hang(&self, node: NodeId, at: Duration) -> Option<&FaultSpan> {
        // Damage or a command may also have come after the restart.
        let excuse = self
            .cause(node, Duration::MAX)
            .filter(|it| it.kind != "power_loss");
        excuse
            .or_else(|| self.last_of(node, &["wipe"]))
            .or_else(|| self.power_loss(node, at))
            .or_else(|| self.last_of(node, &KILLING))
    }

    fn last_of(&self, node: NodeId, kinds: &[&str]) -> Option<&FaultSpan> {
        let mut own = self.faults.iter().filter(|it| it.concerns(node));
        own.rfind(|it| kinds.contains(&it.kind.as_str()))
    }

    /// The power loss from which a node has had to recover, unless another fault has killed it since.
    fn power_loss(&self, node: NodeId, at: Duration) -> Option<&FaultSpan> {
        let (killed, change) = self.killed.get(&node)?;
        let mut own = self
            .faults
            .iter()
            .filter(|it| it.from <= at && it.concerns(node));
        own.rfind(|it| {
            it.kind == "power_loss" && (*change == MachineChange::LostPower || it.from >= *killed)
        })
    }
}

const KILLING: [&str; 3] = ["crash", "power_loss", "wipe"];
/// How long after the end of a fault a server may still end because of it.
const NOTICED_WITHIN: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a store that rightly refuses damaged files has “not recovered from a power loss”, or an old fault excuses any crash.
    #[test]
    fn a_death_is_blamed_on_a_fault_that_can_have_caused_it() {
        for (faults, deaths, expected) in [
            ("power_loss", &[11][..], Some("power_loss")),
            ("power_loss crash", &[21], None),
            ("bit_rot power_loss", &[21], Some("bit_rot")),
            ("bit_rot wipe power_loss", &[31], Some("power_loss")),
            ("power_loss command", &[21], Some("command")),
            ("wipe", &[11], Some("wipe")),
            ("wipe crash", &[21], None),
            ("clock", &[12], Some("clock")),
            ("clock", &[19], None),
            ("disk_full", &[10, 19], Some("disk_full")),
            ("disk_full power_loss", &[21], Some("power_loss")),
        ] {
            let (mut past, node, second) = (
                FaultHistory::default(),
                NodeId::node(1),
                Duration::from_secs,
            );
            for (kind, at) in faults.split(' ').zip([10, 20, 30].map(second)) {
                past.observe(Event::Fault(Box::new(FaultSpan {
                    name: kind.to_owned(),
                    kind: kind.to_owned(),
                    from: at,
                    until: at + second(1),
                    about: "n1".to_owned(),
                    series: None,
                    targets: tidemark_core::event::FaultTargets::of(&[NodeId::node(1)]),
                })));
                let change = MachineChange::ALL
                    .into_iter()
                    .find(|it| it.fault() == Some(kind));
                change.map(|change| past.observe(Event::Machine { at, node, change }));
            }
            let mut found = None;
            for at in deaths.iter().copied().map(second) {
                past.observe(Event::Machine {
                    at,
                    node,
                    change: MachineChange::Died,
                });
                found = past.cause(node, at).map(|it| it.kind.clone());
            }
            assert_eq!(found.as_deref(), expected, "{faults}, {deaths:?}");
        }
    }
}
