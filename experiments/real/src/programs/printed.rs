//! Takes the lines that nodes print: messages for each other, for clients, for services and for the runner.

use super::message::{Message, SIMULATOR, misaddressed, text};
use super::mistakes::refused_init;
use super::services::SERVICES;
use super::{Delivery, Happening, RUNNER, World};
use crate::real::program::Heard;
use anyhow::Context as _;
use serde_json::Value;
use std::time::Duration;
use tidemark_proto::id::{NodeId, Role};

impl World<'_> {
    /// Takes a message that a node has printed.
    pub(super) fn take(&mut self, heard: Heard) -> anyhow::Result<()> {
        let (id, name) = (heard.node, heard.node.to_string());
        let node = self.nodes.get_mut(&id).context("it is a node")?;
        let program = node.program.as_ref().filter(|_| node.life == heard.life);
        let Some(line) = heard.line else {
            return program.map_or(Ok(()), |program| Err(program.ended(&name)));
        };
        let message = match Message::read(&name, &line) {
            Ok(Some(message)) => message,
            Err(error) if program.is_some() => return Err(error),
            // It is empty, or a crash has cut it short.
            Ok(None) | Err(_) => return Ok(()),
        };
        let body = message.fields();
        match message.dest.as_str() {
            SIMULATOR => {
                (node.is_idle, self.has_lockstep) = (true, true);
                if let Some(wake) = body.get("wake").and_then(Value::as_f64) {
                    let wake = Duration::try_from_secs_f64(wake).unwrap_or_default();
                    let wake = wake.max(self.now);
                    node.alarm = Some(wake);
                    self.queue.push(wake, Happening::Wake(id));
                }
            }
            RUNNER if text(&body, "type") == "init_ok" => {
                node.is_ready = true;
                for delivery in node.early.take().unwrap_or_default() {
                    self.hand(delivery)?;
                }
            }
            RUNNER if !node.is_ready => return Err(refused_init(&name, &line)),
            RUNNER => self.found(id, &body),
            service if SERVICES.contains(&service) => {
                let src = message.src.unwrap_or(name);
                let Some(body) = self.services.answer(service, &src, &body) else {
                    return Ok(());
                };
                let client = src
                    .parse::<NodeId>()
                    .ok()
                    .filter(|src| src.role() == Role::Client);
                // The node has forwarded a request.
                match client {
                    _ if src == RUNNER => {
                        self.found(id, &body);
                        return Ok(());
                    }
                    Some(client) => return self.reply((id, client), &body, &body.to_string()),
                    None => {}
                }
                let delivery = Delivery {
                    from: service.to_owned(),
                    to: id,
                    body,
                };
                match self.clock {
                    Some(_) => self.hand(delivery)?,
                    None => self.queue.push(self.now, Happening::Deliver(delivery)),
                }
            }
            dest => match dest.parse::<NodeId>() {
                Ok(to) if to.role() == Role::Client => self.reply((id, to), &body, &line)?,
                Ok(to) if self.nodes.contains_key(&to) => {
                    if to == id {
                        self.suspect((id, to), &body, &line);
                    }
                    let src = message.src.unwrap_or(name);
                    self.send((id, &src), to, &body, line.len())?;
                }
                _ => {
                    let names: Vec<_> = self.nodes.keys().map(NodeId::to_string).collect();
                    return Err(misaddressed(&name, &line, dest, &names));
                }
            },
        }
        Ok(())
    }
}
