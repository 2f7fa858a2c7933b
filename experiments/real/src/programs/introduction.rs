//! Asks a node's program what it promises, and whether it can run in the simulator.

use super::message::{Message, SIMULATOR, misaddressed, text};
use super::mistakes::{hints_at_silence, refused_init, silent_at_init};
use super::services::{SERVICES, Services};
use super::{INIT, RUNNER};
use crate::real::program::{Command, Program};
use anyhow::anyhow;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::mpsc::sync_channel;
use std::time::Duration;
use tidemark_harness::backend::Progress;
use tidemark_proto::clock::Clock;
use tidemark_proto::id::NodeId;
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::scratch::Scratch;

/// What a program says of itself.
#[doc(hidden)]
pub struct Introduction {
    /// What it promises, in its own words.
    pub promises: Vec<String>,
    /// Whether it can run in the simulator.
    pub has_lockstep: bool,
}

/// Starts the nodes once, and passes on their messages until the first of them has answered `init`.
pub fn introduce(
    command: &[String],
    nodes: &[NodeId],
    within: Duration,
    progress: &Progress,
) -> anyhow::Result<Introduction> {
    let (data, command) = (Scratch::new()?, Command::find(command)?);
    let (hear, heard) = sync_channel(super::MOST_UNREAD);
    let tell = |program: &Program, src: &str, dest: &str, body: &Value| {
        program.tell(json!({ "src": src, "dest": dest, "now": 0.0, "body": body }).to_string());
    };
    let mut programs = BTreeMap::new();
    for id in nodes {
        let (name, folder) = (id.to_string(), data.of(*id));
        std::fs::create_dir(&folder)?;
        let program = Program::start(
            &command,
            (*id, 1),
            folder.with_extension("log"),
            hear.clone(),
        )?;
        let init = json!({ "type": "init", "msg_id": INIT, "node_id": id, "node_ids": nodes, "folder": folder, "lockstep": true, "seed": 1 });
        tell(&program, RUNNER, &name, &init);
        programs.insert(name, program);
    }
    let (clock, mut services) = (Clock::start(), Services::new(1));
    let (mut promises, mut has_lockstep, mut until) = (None, false, within);
    let mut needs_hint = true;
    while clock.elapsed() < until && !(has_lockstep && promises.is_some()) {
        if progress.is_stopped() {
            return Err(anyhow!("interrupted")).class(Class::Interrupted);
        }
        let Ok(heard) = heard.recv_timeout(super::LOOK_EVERY) else {
            needs_hint = needs_hint && !hints_at_silence(clock.elapsed(), within);
            continue;
        };
        needs_hint = false;
        let name = heard.node.to_string();
        let line = heard.line.ok_or_else(|| programs[&name].ended(&name))?;
        let Some(message) = Message::read(&name, &line)? else {
            continue;
        };
        let (dest, body) = (message.dest.as_str(), message.fields());
        match (dest, programs.get(dest)) {
            (SIMULATOR, _) => has_lockstep = true,
            (RUNNER, _) if promises.is_some() => {}
            (RUNNER, _) if text(&body, "type") == "init_ok" => {
                promises = Some(claimed(&body));
                // A node without lockstep says nothing more.
                until = clock.elapsed() + IDLE_WITHIN;
            }
            (RUNNER, _) => return Err(refused_init(&name, &line)),
            _ if text(&body, "type") == "init_ok" => {
                return Err(anyhow!(super::mistakes::stray(
                    &name,
                    &line,
                    (dest, &body),
                    (RUNNER, INIT)
                )));
            }
            (_, Some(peer)) => tell(peer, message.src.as_ref().unwrap_or(&name), dest, &body),
            _ if SERVICES.contains(&dest) => {
                if let Some(answer) = services.answer(dest, &name, &body) {
                    tell(&programs[&name], dest, &name, &answer);
                }
            }
            _ if dest.parse::<NodeId>().is_ok() => {}
            _ => {
                return Err(misaddressed(
                    &name,
                    &line,
                    dest,
                    &Vec::from_iter(programs.keys().cloned()),
                ));
            }
        }
    }
    let Some(promises) = promises else {
        let name = nodes[0].to_string();
        let program = programs.get_mut(&name).expect("it was started");
        return Err(silent_at_init(&name, within, (nodes[0], program), &heard));
    };
    Ok(Introduction {
        promises,
        has_lockstep,
    })
}

fn claimed(body: &Value) -> Vec<String> {
    let promises = body.get("promises").and_then(Value::as_array);
    let promises = promises.into_iter().flatten().filter_map(Value::as_str);
    promises.map(str::to_owned).collect()
}

const IDLE_WITHIN: Duration = Duration::from_millis(500);
