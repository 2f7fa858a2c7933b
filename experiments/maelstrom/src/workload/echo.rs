//! Nodes send back what they get.

use super::{Answer, Entry, Step, Workload};
use crate::history::{Failure, Operation};
use crate::settings::Random;
use rand::RngExt as _;
use serde_json::{Value, json};

pub(super) const ENTRY: Entry = Entry {
    name: "echo",
    about: "every request is answered with its own payload",
    build: |_| Box::new(Echo),
};

struct Echo;

impl Workload for Echo {
    fn step(&mut self, _: usize, random: &mut Random) -> Step {
        let echo = format!("Please echo {}", random.random_range(0..128));
        Step::Send(json!({ "echo": echo, "type": "echo" }))
    }

    fn hear(
        &mut self,
        history: &[Operation],
        answer: &Answer<'_>,
    ) -> Result<Option<Value>, Failure> {
        let sent = &history[answer.id].request["echo"];
        answer.field("echo", &sent.to_string(), |echo| {
            (echo == sent).then_some(None)
        })
    }

    fn keeps_client(&self, _: &Operation) -> bool {
        false
    }

    fn availability(&self) -> Option<f64> {
        Some(1.0)
    }
}
