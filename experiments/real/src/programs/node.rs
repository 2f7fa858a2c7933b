//! Starts the program of a node, and hands it its messages.

use super::message::text;
use super::mistakes::silent_at_init;
use super::{Delivery, Happening, INIT, LOOK_EVERY, RUNNER, World, log_of};
use crate::real::program::Program;
use anyhow::{Context as _, anyhow};
use serde_json::json;
use std::time::Duration;
use tidemark_proto::clock::Clock;
use tidemark_proto::id::{NodeId, Role};
use tidemark_support::exit::{Class, Classed as _};

#[derive(Default)]
pub(super) struct Node {
    pub(super) life: u32,
    /// `None` while it is down.
    pub(super) program: Option<Program>,
    /// Whether it has ever answered `init`.
    pub(super) is_ready: bool,
    /// Whether it has worked off all messages.
    pub(super) is_idle: bool,
    /// When it wants to be woken.
    pub(super) alarm: Option<Duration>,
    /// What it has missed, if it is paused.
    pub(super) missed: Option<Vec<Delivery>>,
    /// The requests of clients that wait for its answer to `init`, if that is outstanding.
    pub(super) early: Option<Vec<Delivery>>,
}

impl World<'_> {
    /// Starts a node's program, and introduces the others to it.
    pub(super) fn boot(&mut self, id: NodeId) -> anyhow::Result<()> {
        let folder = self.data.of(id);
        std::fs::create_dir_all(&folder)?;
        let names: Vec<_> = self.nodes.keys().map(NodeId::to_string).collect();
        let node = self.nodes.get_mut(&id).context("it is a node")?;
        node.life += 1;
        let (log, hear) = (self.data.path().join(log_of(id)), self.hear.clone());
        node.program = Some(Program::start(&self.command, (id, node.life), log, hear)?);
        node.early = self.clock.map(|_| Vec::new());
        let mut init = json!({ "type": "init", "msg_id": INIT, "node_id": id, "node_ids": names, "folder": folder });
        if self.clock.is_none() {
            init["lockstep"] = true.into();
            init["seed"] = self.plan.seed.into();
        }
        self.hand(Delivery {
            from: RUNNER.to_owned(),
            to: id,
            body: init,
        })
    }

    pub(super) fn wait_until_ready(&mut self, within: Duration) -> anyhow::Result<()> {
        let begun = Clock::start();
        while let Some((id, node)) = self.nodes.iter_mut().find(|(_, node)| !node.is_ready) {
            if self.progress.is_stopped() {
                return Err(anyhow!("interrupted")).class(Class::Interrupted);
            }
            if let Some(program) = node.program.as_mut().filter(|_| begun.elapsed() > within) {
                return Err(silent_at_init(
                    &id.to_string(),
                    within,
                    (*id, program),
                    &self.heard,
                ));
            }
            // A node may need a service or its peers before it answers.
            if let Ok(heard) = self.heard.recv_timeout(LOOK_EVERY) {
                self.take(heard)?;
            } else if let Some((at, happening)) = self.queue.pop() {
                match happening {
                    Happening::Deliver(delivery) => self.hand(delivery)?,
                    other => self.queue.push(at, other),
                }
            }
        }
        Ok(())
    }

    /// Passes a message to a node. In virtual time, nothing else happens until the node is idle again.
    pub(super) fn hand(&mut self, delivery: Delivery) -> anyhow::Result<()> {
        let (id, kind) = (delivery.to, text(&delivery.body, "type").to_owned());
        let node = self.nodes.get_mut(&id).context("it is a node")?;
        if let Some(missed) = &mut node.missed {
            missed.push(delivery);
            return Ok(());
        }
        let Some(program) = &node.program else {
            self.bounce(&delivery);
            return Ok(());
        };
        let is_client = |from: &str| {
            from == RUNNER
                || from
                    .parse::<NodeId>()
                    .is_ok_and(|from| from.role() == Role::Client)
        };
        if let Some(early) = node
            .early
            .as_mut()
            .filter(|_| kind != "init" && is_client(&delivery.from))
        {
            early.push(delivery);
            return Ok(());
        }
        let Delivery { from, to, body } = delivery;
        let now = self.now.as_secs_f64();
        let message = json!({ "src": from, "dest": to, "now": now, "body": body });
        program.tell(message.to_string());
        node.is_idle = self.clock.is_some();
        let within = if kind == "init" && self.has_lockstep {
            self.init_timeout
        } else {
            IDLE_WITHIN
        };
        let begun = Clock::start();
        while !self.nodes[&id].is_idle {
            let left = within.checked_sub(begun.elapsed());
            let Some(heard) = left.and_then(|left| self.heard.recv_timeout(left).ok()) else {
                let program = self.nodes[&id].program.as_ref().context("it runs")?;
                let has_lockstep = self.has_lockstep;
                return Err(not_idle(
                    &id.to_string(),
                    has_lockstep.then_some(&kind),
                    program,
                ));
            };
            self.take(heard)?;
        }
        Ok(())
    }
}

/// The error for a node in the simulator that does not say that it is idle after a message of the type `after`; that is `None` if it
/// has never said so.
#[must_use]
pub fn not_idle(node: &str, after: Option<&str>, program: &Program) -> anyhow::Error {
    match after {
        Some(kind) => anyhow!(
            "after {kind:?}, {node} has not said that it is idle, which the simulator requires; look for an endless loop; {}",
            program.last_words()
        ),
        None => anyhow!(NO_LOCKSTEP),
    }
}

/// The error for a program that cannot run in the simulator.
pub const NO_LOCKSTEP: &str = "this program does not speak lockstep, so it cannot run in the simulator; choose the back-end \"real\", or read \"Lockstep\" in docs/guide/own-node.md";
/// How long a node in the simulator may take for a message.
pub const IDLE_WITHIN: Duration = Duration::from_secs(5);
