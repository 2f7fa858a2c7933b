//! Takes the lines that nodes print: messages for each other, for clients, for services and for the simulator.

use super::{HOP, Happening, LATEST, World};
use anyhow::ensure;
use std::time::Duration;
use tidemark_real::programs::Heard;
use tidemark_real::programs::message::{Message, SIMULATOR, clipped, misaddressed, text};
use tidemark_real::programs::services::SERVICES;

impl World<'_> {
    pub(super) fn take(&mut self, heard: Heard) -> anyhow::Result<()> {
        let place = usize::from(heard.node.number()) - 1;
        let (name, node) = (&self.settings.nodes[place], &mut self.nodes[place]);
        let line = heard.line.ok_or_else(|| node.program.ended(name))?;
        let Some(message) = Message::read(name, &line)? else {
            return Ok(());
        };
        let dest = message.dest.as_str();
        if dest == SIMULATOR {
            (node.is_idle, self.has_lockstep) = (true, true);
            if let Some(wake) = message.fields()["wake"].as_f64() {
                let wake = Duration::try_from_secs_f64(wake).unwrap_or_default();
                let wake = wake.max(self.now + HOP).min(LATEST);
                node.alarm = Some(wake);
                self.queue.push(wake, Happening::Wake(place));
            }
            return Ok(());
        }
        if let Some(client) = self.clients.find(dest) {
            self.has_lockstep |= client < self.nodes.len() && message.fields()["lockstep"] == true;
            let answered = self
                .clients
                .hear(self.now, (name, client), (&message, &line))?;
            let operation = answered.map(|it| self.clients.history[it].name.clone());
            self.traffic.all += 1;
            self.keep(name, &message, Some(Duration::ZERO), operation)?;
            return self.satisfy();
        }
        if !self.places.contains_key(dest) && !SERVICES.contains(&dest) {
            return Err(misaddressed(name, &line, dest, &self.settings.nodes));
        }
        let src = message.src.as_deref().unwrap_or(name);
        ensure!(
            self.places.contains_key(src) || self.clients.find(src).is_some(),
            "{name} sent a message as {src:?}: {}\nExpected \"src\": \"{name}\", the \"node_id\" of \"init\".",
            clipped(&line)
        );
        if dest == name {
            let (body, node) = (message.fields(), &mut self.nodes[place]);
            node.asks_itself |=
                body.get("in_reply_to").is_none() && !text(&body, "type").ends_with("_ok");
            if !node.asks_itself {
                self.clients.suspect(self.now, name, (dest, &body), &line);
            }
        }
        if src != name && self.places.contains_key(src) {
            let note = || {
                format!(
                    "{name} sent a message as {src}, which gets the answer: {}",
                    clipped(&line)
                )
            };
            self.traffic.notes.entry("src").or_insert_with(note);
        }
        let counts = (
            self.traffic.between_servers,
            self.clients.history.len() as u64,
        );
        if self.places.contains_key(dest)
            && !self.traffic.notes.contains_key("storm")
            && let Some(storm) = self.storm.watch(self.now, (name, &message), counts)
        {
            // In real time, the test still ends, and Maelstrom may let it pass.
            ensure!(self.clock.is_some(), storm);
            self.traffic.notes.insert("storm", storm);
        }
        // A read from a weak service moves its reader on, and could hide that the final read is stale.
        self.clients.may_probe &= !SERVICES[1..].contains(&dest);
        self.post(name, message, None)
    }
}
