//! A repeating machine fault (one with `every`) that a user has added to a running cluster. Its occurrences, called *strikes*, are created
//! one at a time, so that a random target is drawn from the nodes that are members at that time.

use super::fault_roles::bind;
use tidemark_core::span::Span;
use tidemark_core::wire::StandingFault;
use tidemark_harness::backend::FaultTarget;
use tidemark_plan_language::Fault;
use tidemark_plan_language::faults::machine::MachineFault;
use tidemark_plan_language::faults::roles::RoleFault;

/// The future occurrences of a repeating fault.
pub(super) struct RepeatingFault {
    /// The next occurrence, as a fault that does not repeat. Its times are not yet multiplied by the plan's `time_scale`. The same holds
    /// for the fields `every` and `until`.
    next: MachineFault,
    /// The fault as it was given, if it names the leader or a follower. Its nodes are then chosen anew for each occurrence.
    by_role: Option<RoleFault>,
    began_at: Span,
    every: Span,
    /// When the fault stops repeating; `None` if only `cluster heal` ends it.
    until: Option<Span>,
    time_scale: f64,
}

impl RepeatingFault {
    /// Reduces `fault` to its first occurrence, and returns the later ones; `None` if it does not repeat.
    pub(super) fn split_off(
        fault: &mut MachineFault,
        by_role: Option<RoleFault>,
        time_scale: f64,
    ) -> Option<Self> {
        let every = fault.every.take()?;
        let until = fault.until.take();
        let mut next = fault.clone();
        next.at = Span(fault.at.0.saturating_add(every.0));
        Some(Self {
            next,
            by_role,
            began_at: fault.at,
            every,
            until,
            time_scale,
        })
    }

    /// Returns the next occurrence if it is due, with the present time as its start. Further overdue occurrences are skipped. An occurrence
    /// that names a role stays due until a node has that role.
    pub(super) fn take_due(&mut self, target: &dyn FaultTarget, seed: u64) -> Option<MachineFault> {
        let now = Span(target.now()).scaled(1.0 / self.time_scale);
        if self.is_over() || self.next.at > now {
            return None;
        }
        if let Some(fault) = &self.by_role {
            let Ok(Fault::Machine(bound)) = bind(fault, target, seed) else {
                // The occurrence moves along with the time, so that `until` ends the wait.
                self.next.at = now;
                return None;
            };
            self.next.kind = bound.kind;
        }
        let strike = MachineFault {
            at: now,
            ..self.next.clone()
        };
        while self.next.at <= now {
            self.next.at = Span(self.next.at.0.saturating_add(self.every.0));
        }
        Some(strike)
    }

    /// True if the fault will not occur again.
    pub(super) fn is_over(&self) -> bool {
        self.until.is_some_and(|until| until <= self.next.at)
    }

    pub(super) fn to_wire(&self) -> StandingFault {
        let seconds = |time: Span| time.scaled(self.time_scale).0.as_secs_f64();
        let of_role = self.by_role.as_ref().and_then(RoleFault::default_name);
        let name = self.next.name.clone().or(of_role);
        let name = name.unwrap_or_else(|| self.next.called());
        StandingFault {
            name: format!("{name}, every {}", self.every),
            kind: self.next.kind.name().to_owned(),
            about: String::new(),
            from_s: seconds(self.began_at),
            until_s: self.until.map(seconds),
        }
    }
}
