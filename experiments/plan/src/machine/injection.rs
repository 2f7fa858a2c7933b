//! When machine faults strike, and which machines: this follows from the plan alone, so that both back-ends do the same.

use super::{FaultKind, MachineFault};
use crate::Fault;
use crate::Plan;
use rand::Rng as _;
use rand_xoshiro::Xoshiro256PlusPlus;
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::event::{FaultSpan, FaultTargets, MachineChange};
use tidemark_core::id::NodeId;
use tidemark_core::skew::{Offset, Skew};
use tidemark_core::span::Span;
use tidemark_replica::conditions::MachineConditions;
use tidemark_replica::random;

/// One injection of a machine fault, on the run's clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Injection {
    /// The machines struck, at least one.
    pub nodes: Vec<NodeId>,
    /// What the injection does to them.
    pub effect: FaultEffect,
    /// How results describe it.
    pub span: FaultSpan,
}

/// What an injection does to a machine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FaultEffect {
    /// Kills its process.
    Crash,
    /// Cuts its power.
    PowerLoss,
    /// Kills its process and empties its disk.
    Wipe,
    /// Freezes it.
    Pause,
    /// Flips bits on its disk. The seed decides which.
    Rot(u64),
    /// Sets one of its clocks wrong.
    Skew(Skew),
    /// Makes each sync take this much longer.
    SlowSync(Duration),
    /// Fills its disk.
    FillDisk,
    /// Runs the command of the fault that has this place among the plan's faults.
    Command(usize),
}

/// The part of a machine that a fault strikes: each part can be struck only once at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MachinePart {
    Process,
    Clock,
    Sync,
    Disk,
    Data,
    /// Any number of commands can run on a machine; this is one fault's.
    Command(usize),
}

/// Every injection of the plan's machine faults, in order of time. All are over when everything heals.
#[must_use]
pub fn injections(plan: &Plan) -> Vec<Injection> {
    let faults = plan.fault.iter().enumerate();
    let faults = faults.filter_map(|(place, fault)| match fault {
        Fault::Machine(fault) => Some((place, &**fault)),
        Fault::Members(_) | Fault::Rule(_) | Fault::ByRole(_) => None,
    });
    injections_of(plan, faults)
}

/// The injections of only these faults, each of which comes with its place in the plan.
pub fn injections_of<'a>(
    plan: &Plan,
    faults: impl Iterator<Item = (usize, &'a MachineFault)>,
) -> Vec<Injection> {
    let healed = plan.duration.0;
    let mut names: BTreeMap<String, u32> = BTreeMap::new();
    let mut faults: Vec<_> = faults
        .map(|(place, fault)| {
            let name = fault.called();
            let number = names.entry(name.clone()).or_default();
            *number += 1;
            let purpose = format!("fault {name} {number}");
            let chance = random::stream(plan.seed, &purpose, NodeId::client(1));
            ((place, fault), name, chance, fault.series(healed))
        })
        .collect();
    let mut moments = Vec::new();
    for (index, ((_, fault), _, chance, _)) in faults.iter_mut().enumerate() {
        let drawn = fault.moments(healed).map(|at| at + fault.delay(chance));
        let before_all_heals = drawn.filter(|at| *at < healed);
        moments.extend(before_all_heals.map(|at| (at, index)));
    }
    moments.sort_by(Ord::cmp);
    let mut struck: BTreeMap<(MachinePart, NodeId), Duration> = BTreeMap::new();
    let mut injections = Vec::new();
    for (at, index) in moments {
        let ((place, fault), name, chance, series) = &mut faults[index];
        let part = fault.kind.part(*place);
        let is_free = |id| struck.get(&(part, id)).is_none_or(|until| *until <= at);
        let nodes = fault.kind.targets().draw(plan, is_free, chance);
        if nodes.is_empty() {
            continue;
        }
        let about = (name.clone(), *series);
        let effect = fault.kind.effect(*place, at, chance);
        let injection = fault.inject(at, healed, about, nodes, effect);
        let until = injection.span.until;
        struck.extend(injection.nodes.iter().map(|id| ((part, *id), until)));
        injections.push(injection);
    }
    injections
}

impl MachineFault {
    /// When it strikes, without random delays, in a run that heals at `healed`.
    pub(super) fn moments(&self, healed: Duration) -> impl Iterator<Item = Duration> {
        let end = self.until.map_or(healed, |until| until.0.min(healed));
        let next = move |at: &Duration| {
            let every = self.every.map(|every| every.0);
            at.checked_add(every.filter(|every| !every.is_zero())?)
        };
        std::iter::successors(Some(self.at.0), next)
            .take_while(move |at| *at < end)
            .take(MOST_INJECTIONS)
    }

    fn delay(&self, chance: &mut Xoshiro256PlusPlus) -> Duration {
        let most = self.jitter.map_or(Duration::ZERO, |jitter| jitter.0);
        if most.is_zero() {
            return most;
        }
        most.mul_f64((chance.next_u64() >> 11) as f64 / 2f64.powi(53))
    }

    fn end(&self, at: Duration, healed: Duration) -> Duration {
        let length = self.length.map_or(Duration::MAX, |length| length.0);
        at.saturating_add(length).min(healed)
    }

    /// From when to when a repeated fault strikes; `None` if it strikes once.
    fn series(&self, healed: Duration) -> Option<(Duration, Duration)> {
        self.every?;
        let jitter = self.jitter.map_or(Duration::ZERO, |jitter| jitter.0);
        let last = self.moments(healed).last()?.saturating_add(jitter);
        Some((self.at.0, self.end(last, healed)))
    }

    fn inject(
        &self,
        at: Duration,
        healed: Duration,
        (name, series): (String, Option<(Duration, Duration)>),
        nodes: Vec<NodeId>,
        effect: FaultEffect,
    ) -> Injection {
        let names: Vec<_> = nodes.iter().map(NodeId::to_string).collect();
        Injection {
            span: FaultSpan {
                name,
                kind: self.kind.name().to_owned(),
                from: at,
                until: self.end(at, healed),
                about: names.join(", ") + &effect.about(),
                series,
                targets: FaultTargets::of(&nodes),
            },
            nodes,
            effect,
        }
    }
}

impl FaultKind {
    fn effect(&self, place: usize, at: Duration, chance: &mut Xoshiro256PlusPlus) -> FaultEffect {
        match self {
            Self::Crash(_) => FaultEffect::Crash,
            Self::PowerLoss(_) => FaultEffect::PowerLoss,
            Self::Wipe(_) => FaultEffect::Wipe,
            Self::Pause(_) => FaultEffect::Pause,
            Self::Clock(clock) => FaultEffect::Skew(clock.skew(at)),
            Self::SlowSync(slow) => FaultEffect::SlowSync(slow.by.0),
            Self::DiskFull(_) => FaultEffect::FillDisk,
            Self::BitRot(_) => FaultEffect::Rot(chance.next_u64()),
            Self::Command(_) => FaultEffect::Command(place),
        }
    }

    pub(super) fn part(&self, place: usize) -> MachinePart {
        match self {
            Self::Crash(_) | Self::PowerLoss(_) | Self::Wipe(_) | Self::Pause(_) => {
                MachinePart::Process
            }
            Self::Clock(_) => MachinePart::Clock,
            Self::SlowSync(_) => MachinePart::Sync,
            Self::DiskFull(_) => MachinePart::Disk,
            Self::BitRot(_) => MachinePart::Data,
            Self::Command(_) => MachinePart::Command(place),
        }
    }
}

impl FaultEffect {
    /// The change of the machine, as events report it; `None` for a command, whose effect is not known.
    #[must_use]
    pub fn change(self) -> Option<MachineChange> {
        Some(match self {
            Self::Crash => MachineChange::Crashed,
            Self::PowerLoss => MachineChange::LostPower,
            Self::Wipe => MachineChange::Wiped,
            Self::Pause => MachineChange::Paused,
            Self::Rot(_) => MachineChange::BitsFlipped,
            Self::Skew(_) => MachineChange::ClockSkewed,
            Self::SlowSync(_) => MachineChange::SyncSlowed,
            Self::FillDisk => MachineChange::DiskFilled,
            Self::Command(_) => return None,
        })
    }

    /// Whether the two strike the same part of a machine, so that the end of one would end the other.
    #[must_use]
    pub fn collides_with(self, other: Self) -> bool {
        match self {
            Self::Command(_) => self == other,
            Self::Rot(_) => false,
            _ if self.stops_process() => other.stops_process(),
            _ => self.change() == other.change(),
        }
    }

    /// Whether it kills or freezes the process.
    #[must_use]
    pub fn stops_process(self) -> bool {
        matches!(
            self,
            Self::Crash | Self::PowerLoss | Self::Wipe | Self::Pause
        )
    }

    /// Worsens the machine's conditions, and returns the change; `None` if the fault kills or freezes the process instead.
    pub fn worsen(self, conditions: &mut MachineConditions) -> Option<MachineChange> {
        match self {
            Self::Crash | Self::PowerLoss | Self::Wipe | Self::Pause | Self::Command(_) => {
                return None;
            }
            Self::Rot(seed) => conditions.rot = Some(seed),
            Self::Skew(skew) => conditions.skew = skew,
            Self::SlowSync(by) => conditions.slow_sync = by,
            Self::FillDisk => conditions.disk_full = true,
        }
        self.change()
    }

    /// Undoes [`FaultEffect::worsen`], and returns the change. Flipped bits stay as they are.
    pub fn recover(self, conditions: &mut MachineConditions) -> Option<MachineChange> {
        let right = MachineConditions::default();
        Some(match self {
            Self::Crash
            | Self::PowerLoss
            | Self::Wipe
            | Self::Pause
            | Self::Rot(_)
            | Self::Command(_) => return None,
            Self::Skew(_) => {
                conditions.skew = right.skew;
                MachineChange::ClockMended
            }
            Self::SlowSync(_) => {
                conditions.slow_sync = right.slow_sync;
                MachineChange::SyncMended
            }
            Self::FillDisk => {
                conditions.disk_full = right.disk_full;
                MachineChange::DiskFreed
            }
        })
    }

    /// The size of the fault in words, to follow the names of the nodes.
    #[must_use]
    pub fn about(self) -> String {
        match self {
            Self::Skew(Skew::Offset(Offset(ns))) if ns < 0 => {
                format!(", behind by {}", Offset(-ns))
            }
            Self::Skew(Skew::Offset(offset)) => format!(", ahead by {offset}"),
            Self::Skew(Skew::Drift { rate, .. }) => format!(", gaining {rate} s a second"),
            Self::Skew(Skew::SteadyDrift(rate)) => {
                format!(", timers gaining {rate} s a second")
            }
            Self::Skew(Skew::Strobe { by, every, .. }) => {
                format!(", jumping {by} ahead and back every {}", Span(every))
            }
            Self::SlowSync(by) => format!(", by {}", Span(by)),
            Self::Skew(Skew::None)
            | Self::Crash
            | Self::PowerLoss
            | Self::Wipe
            | Self::Pause
            | Self::Rot(_)
            | Self::FillDisk
            | Self::Command(_) => String::new(),
        }
    }
}

/// All machine faults of a plan together must strike fewer times than this.
pub(super) const MOST_INJECTIONS: usize = 10_000;
