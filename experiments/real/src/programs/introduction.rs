//! Asks a node's program what it promises, and whether it can run in the simulator.

use super::dialect::text;
use super::printed::Message;
use super::{INIT, RUNNER, SELF};
use crate::real::program::{Command, Program};
use anyhow::{Context as _, bail};
use serde_json::{Value, json};
use std::sync::mpsc::channel;
use std::time::Duration;
use tidemark_proto::id::NodeId;
use tidemark_proto::registry::Options;
use tidemark_support::scratch::Scratch;

/// What a program says of itself.
#[doc(hidden)]
pub struct Introduction {
    /// What it promises, in its own words.
    pub promises: Vec<String>,
    /// Whether it can run in the simulator.
    pub has_lockstep: bool,
}

/// Starts a program once, as the only node.
pub fn introduce(command: &[String]) -> anyhow::Result<Introduction> {
    let (data, id) = (Scratch::new()?, NodeId::node(1));
    let (hear, heard) = channel();
    let log = data.path().join("log");
    let program = Program::start(&Command::find(command)?, (id, 1), log, hear)?;
    let init = json!({ "type": "init", "msg_id": INIT, "node_id": id, "node_ids": [id], "folder": data.path(), "lockstep": true, "seed": 1 });
    program.tell(json!({ "src": RUNNER, "dest": id, "now": 0.0, "body": init }).to_string());
    let mut promises = None;
    loop {
        let within = promises.as_ref().map_or(ANSWERED_WITHIN, |_| IDLE_WITHIN);
        let line = match (heard.recv_timeout(within), promises) {
            (Ok(heard), known) => {
                promises = known;
                heard.line
            }
            // A node without lockstep says nothing more.
            (Err(_), Some(promises)) => {
                return Ok(Introduction {
                    promises,
                    has_lockstep: false,
                });
            }
            (Err(_), None) => bail!(
                "the program has not answered \"init\" for {} s; {}",
                within.as_secs(),
                program.last_words()
            ),
        };
        let line =
            line.with_context(|| format!("the program has ended; {}", program.last_words()))?;
        let message = serde_json::from_str::<Message>(&line);
        let Message { dest, body, .. } = message
            .with_context(|| format!("the program printed a line that is not a message: {line}"))?;
        match (dest.as_str(), promises.take()) {
            (SELF, Some(promises)) => {
                return Ok(Introduction {
                    promises,
                    has_lockstep: true,
                });
            }
            (RUNNER, None) if text(&body, "type") == "init_ok" => promises = Some(claimed(&body)),
            (_, known) => promises = known,
        }
    }
}

fn claimed(body: &Options) -> Vec<String> {
    let promises = body.get("promises").and_then(Value::as_array);
    let promises = promises.into_iter().flatten().filter_map(Value::as_str);
    promises.map(str::to_owned).collect()
}

const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
const IDLE_WITHIN: Duration = Duration::from_millis(500);
