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
    /// Schedules every step of the workload's script. Returns `false` if the workload has no script.
    pub(super) fn schedule_script(&mut self) -> Result<bool, OptionError> {
        let Some(script) = self.workload.script() else {
            return Ok(false);
        };
        let keys = self.router.keys(script)?;
        let schedule: Vec<ScheduledStep> = script.schedule(&keys).collect();
        for scheduled in schedule {
            self.schedule(scheduled.at, ScheduledTask::Step(Box::new(scheduled)));
        }
        Ok(true)
    }

    /// Begins the operation of one step of the script, with the context, quorum and node that the step names.
    pub(super) fn run_step(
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
        self.report_placement_once(&scheduled.key, actions);
        let last_read = match step.context {
            ContextSource::Own => self.last_read(step.client, &scheduled.key),
            ContextSource::Nobody => None,
            ContextSource::Other(client) => self.last_read(client, &scheduled.key),
        };
        // A step may fix the number of its operation. The client's counter then skips ahead, but never goes back.
        if let Some(number) = step.number {
            let session = self.session(step.client);
            session.operations = session.operations.max(u64::from(number).saturating_sub(1));
        }
        let start = self.new_operation(now, intended, step.client, scheduled.key);
        let write_quorum = WriteQuorumOptions {
            quorum: step.quorum,
            primaries: step.primaries,
            durable: step.durable,
            nodes: None,
        };
        let mut pending = match step.act {
            StepOperation::Get if step.local => PendingOperation::probe(start),
            StepOperation::Get => {
                let needs = ReadQuorumOptions {
                    quorum: step.quorum,
                    primaries: step.primaries,
                    not_found_ok: step.not_found_ok,
                    ..ReadQuorumOptions::default()
                };
                PendingOperation::get(start, needs)
            }
            StepOperation::Put => {
                PendingOperation::put(start, last_read, self.draw_value_bytes(), write_quorum)
            }
            StepOperation::Delete => PendingOperation::delete(start, last_read, write_quorum),
            StepOperation::CompareAndSet => self.build_change(
                start,
                ConditionalWrite::CompareAndSet,
                last_read,
                write_quorum,
            ),
            StepOperation::Take => {
                self.build_change(start, ConditionalWrite::Take, None, write_quorum)
            }
            StepOperation::Expire => {
                let change = ConditionalWrite::Expire(step.after.unwrap_or_default().0);
                self.build_change(start, change, None, write_quorum)
            }
            StepOperation::Increment => self.build_change(
                start,
                ConditionalWrite::Increment(IncrementMethod::Counter),
                None,
                write_quorum,
            ),
        };
        pending.request.options.level = self
            .workload
            .script()
            .and_then(|script| script.level(scheduled.step));
        pending.node = step.node;
        pending.retry_at = step.retry_at;
        self.begin(pending, actions);
    }
}
