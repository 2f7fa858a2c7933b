//! The requests of clients as messages of Maelstrom's workload `lin-kv`. Keys and values are integers there, because nodes in typed
//! languages expect that.
//!
//! Reference: <https://github.com/jepsen-io/maelstrom/blob/main/doc/workloads.md>.

use bytes::Bytes;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tidemark_node::request::{Call, Code, Refusal, Reply, Request};
use tidemark_proto::id::NodeId;
use tidemark_proto::registry::Options;
use tidemark_store::store::{found, written};

/// The keys and values that were sent so far, with their numbers.
#[derive(Default)]
pub(super) struct Dialect {
    keys: Numbers,
    values: Numbers,
}

#[derive(Default)]
struct Numbers {
    numbers: BTreeMap<Bytes, u64>,
    texts: Vec<Bytes>,
}

impl Dialect {
    /// The body of a request; `None` if there are no such messages.
    pub(super) fn ask(&mut self, id: u64, request: &Request) -> Option<Options> {
        Some(match &request.call {
            Call::Get { .. } | Call::Probe => self.read(id, &request.key),
            Call::Put { value, .. } => {
                let (key, value) = (self.keys.number(&request.key), self.values.number(value));
                body(json!({ "type": "write", "msg_id": id, "key": key, "value": value }))
            }
            Call::Delete { .. }
            | Call::Update { .. }
            | Call::Changes { .. }
            | Call::Scan(_)
            | Call::Watch(_) => return None,
        })
    }

    pub(super) fn read(&mut self, id: u64, key: &Bytes) -> Options {
        let key = self.keys.number(key);
        body(json!({ "type": "read", "msg_id": id, "key": key }))
    }

    /// Every key so far.
    pub(super) fn keys(&self) -> &[Bytes] {
        &self.keys.texts
    }

    pub(super) fn reply(&self, node: NodeId, body: &Options) -> Reply {
        let value = body.get("value").filter(|value| !value.is_null());
        let refuse = |code, text: &str| Reply::Refused(Refusal::new(code, text.to_owned()));
        match text(body, "type") {
            "read_ok" => found(node, value.map(|value| self.value(value))),
            "write_ok" => written(node),
            "error" => {
                let reason = text(body, "text");
                match body.get("code").and_then(Value::as_u64) {
                    Some(NO_SUCH_KEY) => found(node, None),
                    Some(TRY_LATER) => refuse(Code::ResourceExhausted, reason),
                    Some(code) if DEFINITE.contains(&code) => {
                        refuse(Code::FailedPrecondition, reason)
                    }
                    _ => refuse(Code::Unavailable, reason),
                }
            }
            other => refuse(Code::Unavailable, &format!("the node answered {other:?}")),
        }
    }

    fn value(&self, value: &Value) -> Bytes {
        let place = value.as_u64().and_then(|it| usize::try_from(it).ok());
        let known = place.and_then(|place| self.values.texts.get(place.checked_sub(1)?));
        // Nobody wrote it.
        known.cloned().unwrap_or_else(|| value.to_string().into())
    }
}

impl Numbers {
    /// The number of a text, from 1.
    fn number(&mut self, text: &Bytes) -> u64 {
        let next = self.texts.len() as u64 + 1;
        let number = *self.numbers.entry(text.clone()).or_insert(next);
        if number == next {
            self.texts.push(text.clone());
        }
        number
    }
}

/// A field of a message; empty if it is missing or not a text.
pub(super) fn text<'a>(body: &'a Options, field: &str) -> &'a str {
    body.get(field).and_then(Value::as_str).unwrap_or_default()
}

pub(super) fn body(value: Value) -> Options {
    match value {
        Value::Object(body) => body,
        _ => Options::new(),
    }
}

/// After these errors, an operation certainly did not happen.
const DEFINITE: [u64; 7] = [1, 10, 12, 14, 21, 22, 30];
const NO_SUCH_KEY: u64 = 20;
/// The node cannot serve now, for example because it knows no leader. Clients may retry.
const TRY_LATER: u64 = 11;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_node::request::ReadNeeds;
    use tidemark_proto::id::OperationId;

    #[test]
    fn errors_say_whether_an_operation_may_have_happened() {
        let (dialect, node) = (Dialect::default(), NodeId::node(1));
        let reply = |code: u64| {
            let error = json!({ "type": "error", "code": code, "text": "no" });
            dialect.reply(node, &body(error))
        };
        for (code, expected) in [(11, false), (22, false), (0, true), (13, true), (99, true)] {
            let Reply::Refused(refusal) = reply(code) else {
                panic!("{code} is an error");
            };
            assert_eq!(refusal.code.leaves_unknown(), expected, "{code}");
        }
        assert_eq!(reply(20), found(node, None));
    }

    #[test]
    fn each_key_and_value_keeps_its_number() {
        let mut dialect = Dialect::default();
        let mut ask = |key: &'static str, call| {
            let request = Request {
                operation: OperationId::NONE,
                key: key.into(),
                timeout: None,
                may_repeat: false,
                call,
            };
            dialect.ask(7, &request).unwrap()["key"].clone()
        };
        let get = || Call::Get {
            needs: ReadNeeds::default(),
        };
        assert_eq!(
            [ask("a", get()), ask("b", get()), ask("a", get())],
            [1, 2, 1]
        );
        assert_eq!(dialect.keys(), ["a", "b"]);
    }
}
