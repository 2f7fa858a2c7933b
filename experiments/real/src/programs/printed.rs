//! Takes the lines that nodes print: messages for each other, for clients, and for the runner.

use super::dialect::text;
use super::{Happening, RUNNER, SELF, World};
use crate::real::program::Heard;
use anyhow::{Context as _, bail, ensure};
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;
use tidemark_proto::id::{NodeId, Role};
use tidemark_proto::registry::Options;

/// A message as a node prints it.
#[derive(Deserialize)]
pub(super) struct Message {
    /// Who the receiver is to answer: a client, if the node forwards a request. By default, the node itself.
    src: Option<String>,
    pub(super) dest: String,
    pub(super) body: Options,
}

impl World<'_> {
    /// Takes a message that a node has printed.
    pub(super) fn take(&mut self, heard: Heard) -> anyhow::Result<()> {
        let id = heard.node;
        let node = self.nodes.get_mut(&id).context("it is a node")?;
        let program = node.program.as_ref().filter(|_| node.life == heard.life);
        let Some(line) = heard.line else {
            return program.map_or(Ok(()), |program| {
                bail!("the program of {id} has ended; {}", program.last_words())
            });
        };
        let message = serde_json::from_str::<Message>(&line);
        if message.is_err() && program.is_none() {
            return Ok(()); // A crash has cut the line short.
        }
        let message = message
            .with_context(|| format!("{id} printed a line that is not a message: {line}"))?;
        let Message { src, dest, body } = message;
        match dest.as_str() {
            SELF => {
                node.is_idle = true;
                if let Some(wake) = body.get("wake").and_then(Value::as_f64) {
                    let wake = Duration::try_from_secs_f64(wake).unwrap_or_default();
                    let wake = wake.max(self.now);
                    node.alarm = Some(wake);
                    self.queue.push(wake, Happening::Wake(id));
                }
            }
            RUNNER if text(&body, "type") == "init_ok" => node.is_ready = true,
            RUNNER => {
                ensure!(node.is_ready, "{id} answered \"init\" with {line}");
                self.found(id, &body);
            }
            dest => match dest.parse::<NodeId>() {
                Ok(to) if to.role() == Role::Client => self.reply(id, &body, line.len()),
                Ok(to) if self.nodes.contains_key(&to) => {
                    let src = src.unwrap_or_else(|| id.to_string());
                    self.send((id, &src), to, &body, line.len());
                }
                _ => bail!(
                    "{id} sent a message to {dest:?}, which is neither a node nor a client; the services of Maelstrom, such as seq-kv, are not available"
                ),
            },
        }
        Ok(())
    }
}
