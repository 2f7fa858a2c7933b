//! The process of a node: how it starts, stops and gets its messages.

use super::{DueEvent, Envelope, ProgramHost};
use crate::program::Program;
use crate::programs::message::text;
use crate::programs::mistakes::{silent, silent_at_init};
use anyhow::{anyhow, bail};
use rustix::process::Signal;
use serde_json::json;
use std::time::Duration;
use tidemark_core::id::NodeId;

#[derive(Default)]
pub(super) struct Node {
    pub(super) life: u32,
    /// `None` while it is down.
    pub(super) program: Option<Program>,
    /// When it wants to be woken.
    pub(super) alarm: Option<Duration>,
    /// Whether it has answered `init` since it was started.
    pub(super) is_ready: bool,
    /// Whether it has got a message since then. The first is `init`.
    has_init: bool,
    is_paused: bool,
    /// What it has missed in a pause, and the requests that wait for its answer to `init`.
    backlog: Vec<Envelope>,
}

/// A node works on a message in virtual time.
pub(super) struct LockstepTurn {
    pub(super) node: usize,
    letter: Envelope,
    pub(super) since: Duration,
}

impl Node {
    pub(super) fn unread(&self) -> usize {
        self.program.as_ref().map_or(0, Program::unread)
    }
}

impl<A> ProgramHost<'_, A> {
    /// Starts the program of a node. Its first message must be `init`.
    pub fn boot(&mut self, index: usize) -> anyhow::Result<()> {
        let (name, life) = (&self.options.names[index], self.nodes[index].life + 1);
        let log = self.options.folder.join(format!("{name}.log"));
        let shown = self.options.shows_logs.then(|| name.clone());
        let program = Program::start(
            self.options.command,
            (id_of(index), life),
            (log, shown),
            self.output_sender.clone(),
        )?;
        self.nodes[index] = Node {
            life,
            program: Some(program),
            ..Node::default()
        };
        Ok(())
    }

    /// Ends the program of a node. Dropping it does that.
    pub fn kill(&mut self, index: usize) {
        let life = self.nodes[index].life;
        self.nodes[index] = Node {
            life,
            ..Node::default()
        };
    }

    /// Stops a node, or lets it go on with what it has missed.
    pub fn set_paused(&mut self, index: usize, is_paused: bool) {
        self.nodes[index].is_paused = is_paused;
        if let Some(program) = self.nodes[index]
            .program
            .as_ref()
            .filter(|_| !self.is_virtual())
        {
            program.signal(if is_paused {
                Signal::STOP
            } else {
                Signal::CONT
            });
        }
        self.release(index);
    }

    /// Whether a node has answered `init` since it was started.
    #[must_use]
    pub fn is_ready(&self, index: usize) -> bool {
        self.nodes[index].is_ready
    }

    /// How often a node was started, and the id of its process while it is up.
    #[must_use]
    pub fn process(&self, index: usize) -> (u32, Option<u32>) {
        let node = &self.nodes[index];
        (node.life, node.program.as_ref().map(Program::id))
    }

    /// The error for a node that has not answered requests of the type `kind`. `what` says which, and `advice` what to do.
    pub fn silence(
        &mut self,
        index: usize,
        (kind, what): (&str, &str),
        advice: &str,
    ) -> anyhow::Error {
        let name = &self.options.names[index];
        let Some(program) = &mut self.nodes[index].program else {
            return anyhow!("{name} is down");
        };
        match kind {
            "init" => silent_at_init(
                name,
                self.options.init_timeout,
                (id_of(index), program),
                &self.program_output,
            ),
            _ => silent(
                name,
                (kind, what),
                advice,
                (id_of(index), program),
                &self.program_output,
            ),
        }
    }

    /// Passes a message to a node, or keeps it for later. Returns it if the node is down.
    pub(super) fn deliver_to_node(&mut self, place: usize, letter: Envelope) -> Option<Envelope> {
        let (is_virtual, node) = (self.is_virtual(), &mut self.nodes[place]);
        let Some(program) = &node.program else {
            return Some(letter);
        };
        if node.is_paused || letter.is_request && node.has_init && !node.is_ready {
            node.backlog.push(letter);
            return None;
        }
        node.has_init = true;
        let Envelope {
            id,
            src,
            dest,
            body,
            ..
        } = &letter;
        let now = match is_virtual || self.options.tells_time {
            true => format!(r#""now":{},"#, json!(self.now.as_secs_f64())),
            false => String::new(),
        };
        program.send(format!(
            r#"{{"id":{id},"src":{},"dest":"{dest}",{now}"body":{body}}}"#,
            json!(src)
        ));
        self.turn = is_virtual.then(|| LockstepTurn {
            node: place,
            letter,
            since: self.patience.elapsed(),
        });
        None
    }

    /// Delivers the backlog of a node again.
    pub(super) fn release(&mut self, index: usize) {
        for letter in std::mem::take(&mut self.nodes[index].backlog) {
            self.bytes += letter.bytes();
            self.queue.push(self.now, DueEvent::Letter(letter));
        }
    }

    /// Fails if the node whose turn it is takes too long.
    pub(super) fn check_turn(&mut self) -> anyhow::Result<()> {
        let Some(LockstepTurn {
            node,
            letter,
            since,
        }) = &self.turn
        else {
            return Ok(());
        };
        let Node {
            is_ready, program, ..
        } = &self.nodes[*node];
        let waited = self.patience.elapsed().saturating_sub(*since);
        match is_ready {
            false if waited > self.options.init_timeout => {
                Err(self.silence(*node, ("init", ""), ""))
            }
            true if waited > IDLE_WITHIN && !self.has_lockstep => bail!(NO_LOCKSTEP),
            true if waited > IDLE_WITHIN => bail!(
                "after {:?}, {} has not said that it is idle, which the simulator requires; look for an endless loop; {}",
                text(
                    &serde_json::from_str(letter.body.get()).unwrap_or_default(),
                    "type"
                ),
                letter.dest,
                program
                    .as_ref()
                    .map(Program::last_words)
                    .unwrap_or_default()
            ),
            _ => Ok(()),
        }
    }

    /// Fails if a node takes too long for `init` before time has begun.
    pub(super) fn check_start(&mut self) -> anyhow::Result<()> {
        match self.nodes.iter().position(|node| !node.is_ready) {
            Some(node) if self.patience.elapsed() > self.options.init_timeout => {
                Err(self.silence(node, ("init", ""), ""))
            }
            _ => Ok(()),
        }
    }
}

/// What the node at a place is called where nodes have numbers, which begin at 1.
const fn id_of(index: usize) -> NodeId {
    NodeId::node(index as u16 + 1)
}

/// The error for a program that cannot run in the simulator.
pub const NO_LOCKSTEP: &str = "this program does not speak lockstep, so it cannot run in the simulator; choose the back-end \"real\", or read \"Lockstep\" in docs/guide/own-node.md";
/// How long a node in the simulator may take for a message.
const IDLE_WITHIN: Duration = Duration::from_secs(5);
