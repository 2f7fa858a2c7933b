//! How clients carry out a script.

use super::pending_operation::PendingOperation;
use super::{ClientAction, Clients, ScheduledTask};
use std::time::Duration;
use tidemark_core::registry::OptionError;
use tidemark_plan::workload::{
    ConditionalWrite, ContextSource, IncrementMethod, ScheduledStep, Script, StepOperation,
};
use tidemark_replica::request::{ReadQuorumOptions, WriteQuorumOptions};

impl Clients {
    /// Plans every step of the workload's script. Returns whether it has one.
    pub(super) fn plan_script(&mut self) -> Result<bool, OptionError> {
        let Some(script) = self.workload.script() else {
            return Ok(false);
        };
        let keys = self.router.keys(script)?;
        let schedule: Vec<ScheduledStep> = script.schedule(&keys).collect();
        for scheduled in schedule {
            self.plan(scheduled.at, ScheduledTask::Step(Box::new(scheduled)));
        }
        Ok(true)
    }

    pub(super) fn step(
        &mut self,
        now: Duration,
        intended: Duration,
        scheduled: ScheduledStep,
        actions: &mut Vec<ClientAction>,
    ) {
        let steps = self.workload.script().map_or(&[][..], Script::steps);
        let Some(step) = steps.get(scheduled.step).cloned() else {
            return;
        };
        if self.begun.insert(scheduled.key.clone()) {
            actions.push(self.placed(&scheduled.key));
        }
        let seen = match step.context {
            ContextSource::Own => self.seen(step.client, &scheduled.key),
            ContextSource::Nobody => None,
            ContextSource::Other(client) => self.seen(client, &scheduled.key),
        };
        let begun = &mut self.session(step.client).operations;
        *begun = u64::from(step.number.unwrap_or(0))
            .saturating_sub(1)
            .max(*begun);
        let beginning = self.beginning(now, intended, step.client, scheduled.key);
        let writes = WriteQuorumOptions {
            quorum: step.quorum,
            primaries: step.primaries,
            durable: step.durable,
            nodes: None,
        };
        let mut flight = match step.act {
            StepOperation::Get if step.local => PendingOperation::probe(beginning),
            StepOperation::Get => {
                let needs = ReadQuorumOptions {
                    quorum: step.quorum,
                    primaries: step.primaries,
                    not_found_ok: step.not_found_ok,
                    ..ReadQuorumOptions::default()
                };
                PendingOperation::get(beginning, needs)
            }
            StepOperation::Put => {
                PendingOperation::put(beginning, seen, self.value_bytes(), writes)
            }
            StepOperation::Delete => PendingOperation::delete(beginning, seen, writes),
            StepOperation::CompareAndSet => {
                self.changing(beginning, ConditionalWrite::CompareAndSet, seen, writes)
            }
            StepOperation::Take => self.changing(beginning, ConditionalWrite::Take, None, writes),
            StepOperation::Expire => {
                let change = ConditionalWrite::Expire(step.after.unwrap_or_default().0);
                self.changing(beginning, change, None, writes)
            }
            StepOperation::Increment => self.changing(
                beginning,
                ConditionalWrite::Increment(IncrementMethod::Counter),
                None,
                writes,
            ),
        };
        flight.request.options.level = self
            .workload
            .script()
            .and_then(|it| it.level(scheduled.step));
        let (node, retry_at) = (step.node, step.retry_at);
        self.begin(
            PendingOperation {
                node,
                retry_at,
                ..flight
            },
            actions,
        );
    }
}
