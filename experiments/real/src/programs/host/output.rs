//! Takes the lines that nodes print: messages for each other, for clients, for services and for the simulator.

use super::{DueEvent, HOP, HostEvent, LATEST, OutgoingMessage, ProgramHost};
use crate::program::ProgramOutput;
use crate::programs::message::{Message, SERVICES, SIMULATOR, is_client, misaddressed, text};
use std::time::Duration;

impl<A> ProgramHost<'_, A> {
    pub(super) fn on_output(
        &mut self,
        program_output: ProgramOutput,
    ) -> anyhow::Result<Option<HostEvent<A>>> {
        let index = usize::from(program_output.node.number()) - 1;
        let (from, node) = (self.options.names[index].clone(), &self.nodes[index]);
        let program = node
            .program
            .as_ref()
            .filter(|_| node.life == program_output.life);
        let Some(line) = program_output.line else {
            self.has_died_at_init |= program.is_some() && !node.is_ready;
            return program.map_or(Ok(None), |program| Err(program.ended(&from)));
        };
        let message = match Message::read(&from, &line) {
            Ok(Some(message)) => message,
            Err(error) if program.is_some() => return Err(error),
            // It is empty, or a crash has cut it short.
            Ok(None) | Err(_) => return Ok(None),
        };
        let (dest, is_alive) = (message.dest.as_str(), program.is_some());
        if dest == SIMULATOR {
            self.has_lockstep = true;
            if is_alive {
                self.end_turn(index, message.fields()["wake"].as_f64());
            }
            return Ok(None);
        }
        if !is_client(dest) && !self.places.contains_key(dest) && !SERVICES.contains(&dest) {
            return Err(misaddressed(&from, &line, dest, &self.options.names));
        }
        if is_alive
            && !node.is_ready
            && is_client(dest)
            && let body = message.fields()
            && text(&body, "type") == "init_ok"
        {
            self.has_lockstep |= body["lockstep"] == true;
            self.nodes[index].is_ready = true;
            self.turn
                .iter_mut()
                .for_each(|turn| turn.since = self.patience.elapsed());
            self.release(index);
        }
        Ok(Some(HostEvent::of(OutgoingMessage {
            from,
            message,
            line,
            latest: None,
        })))
    }

    /// A node is idle. An alarm that is not in the future would keep virtual time from moving on.
    fn end_turn(&mut self, index: usize, wake_s: Option<f64>) {
        self.turn.take_if(|turn| turn.node == index);
        if let Some(wake_s) = wake_s {
            let wake = Duration::try_from_secs_f64(wake_s).unwrap_or_default();
            let soonest = self.now + if wake > self.now { HOP } else { POLL };
            let wake = wake.max(soonest).min(LATEST);
            self.nodes[index].alarm = Some(wake);
            self.queue.push(wake, DueEvent::Wake(index));
        }
    }
}

/// How often a node is woken that always asks for the present.
const POLL: Duration = Duration::from_millis(1);
