//! One node of a protocol in Python.
//!
//! An input goes to the interpreter as `[kind, node, time, wall clock, …]`. The answer is a list of commands, each `[name, …]`. If the last
//! one is a query, its result is the next line, and more commands follow.

use super::PythonOptions;
use super::interpreter::Interpreter;
use super::value::{self, PythonValue, latin1};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_core::span::Span;
use tidemark_replica::plugin::{Protocol, ProtocolNode, Request, received_type, send_as};

/// The Rust side of one node whose protocol is written in Python.
pub(super) struct PythonProtocol {
    interpreter: Arc<Interpreter>,
    /// The number that identifies this node in the interpreter, which runs many nodes.
    number: u64,
    /// The requests that Python has not answered, by serial number. The operation's id would not do, because a retry has the same one.
    requests: BTreeMap<u64, Request<Self>>,
    /// The number of requests received so far, which is also the serial number of the latest.
    received: u64,
}

type Node<'a> = ProtocolNode<'a, PythonProtocol>;

impl Protocol for PythonProtocol {
    type Options = PythonOptions;
    type Message = Vec<PythonValue>;
    type Clock = PythonValue;
    type Token = PythonValue;

    fn start(options: PythonOptions, node: &mut Node<'_>) -> Self {
        static NODES: AtomicU64 = AtomicU64::new(0);
        let file = &options.file;
        let sources = options
            .sources()
            .unwrap_or_else(|reason| fail(node, &format!("{file}: {reason}")));
        let mut protocol = Self {
            interpreter: Interpreter::of_this_thread().unwrap_or_else(|reason| fail(node, &reason)),
            number: NODES.fetch_add(1, Ordering::Relaxed),
            requests: BTreeMap::new(),
            received: 0,
        };
        let sites: Vec<_> = node
            .nodes()
            .into_iter()
            .map(|id| json!([id, node.site(id)]))
            .collect();
        let seed = node.random().to_bits();
        let arguments = [
            json!([sources, options.with_seconds()]),
            json!(node.id()),
            sites.into(),
            node.incarnation().into(),
            seed.into(),
        ];
        protocol.input(node, "start", arguments);
        protocol
    }

    fn on_request(&mut self, node: &mut Node<'_>, request: Request<Self>) {
        self.received += 1;
        let value = if request.is_read() {
            None
        } else {
            request.version(()).value
        };
        let arguments = [
            self.received.into(),
            request.id.bits().into(),
            latin1(&request.key).into(),
            request.is_read().into(),
            value.as_deref().map(latin1).into(),
            value::list(&request.context),
            value::list(&request.tokens),
        ];
        self.requests.insert(self.received, request);
        self.input(node, "request", arguments);
    }

    fn on_message(&mut self, node: &mut Node<'_>, from: NodeId, message: Self::Message) {
        self.input(
            node,
            "message",
            [
                json!(from),
                received_type(node).into(),
                value::list(&message),
            ],
        );
    }

    fn on_timer(&mut self, node: &mut Node<'_>, timer: u64) {
        self.input(node, "timer", [timer.into()]);
    }
}

impl PythonProtocol {
    /// Sends an input to Python, and carries out the commands that come back, until Python has no more queries.
    fn input<const N: usize>(&mut self, node: &mut Node<'_>, kind: &str, arguments: [Value; N]) {
        let head = [
            kind.into(),
            self.number.into(),
            node.now().as_secs_f64().into(),
            node.wall_clock().into(),
        ];
        let mut line = Some(head.into_iter().chain(arguments).collect());
        self.interpreter.set_busy(true);
        while let Some(question) = line.take() {
            let commands = self.interpreter.ask(&question);
            for command in commands.unwrap_or_else(|reason| fail(node, &reason)) {
                let result = self.carry_out(node, command);
                line = result
                    .unwrap_or_else(|| fail(node, "Python gave a command that cannot be read"));
            }
        }
        self.interpreter.set_busy(false);
    }

    /// Carries out one command from Python. Returns `None` if the command is malformed, `Some(Some(result))` if it is a query whose
    /// result Python waits for, and `Some(None)` for any other command.
    fn carry_out(&mut self, node: &mut Node<'_>, command: Value) -> Option<Option<Value>> {
        let mut parts = value::items(command)?.into_iter();
        let name = parts.next()?;
        let mut next = || parts.next().unwrap_or_default();
        let id = |name: Value| name.as_str()?.parse::<NodeId>().ok();
        match name.as_str()? {
            "send" => send_as(
                node,
                id(next())?,
                next().as_str()?,
                &PythonValue::all(next())?,
            ),
            "timer" => node.set_timer(
                Duration::try_from_secs_f64(next().as_f64()?).ok()?,
                next().as_u64()?,
            ),
            "store" => node.store(&value::bytes(&next())?, &PythonValue::versions(next())?),
            "save" => node.save(next().as_str()?, &PythonValue::from_json(next())?),
            "note" => node.note(next().as_str()?),
            "count" => node.add_count(next().as_str()?, next().as_u64()?),
            "timing" => node.add_timing(
                next().as_str()?,
                Duration::try_from_secs_f64(next().as_f64()?).ok()?,
            ),
            "forget" => node.forget(next().as_str()?),
            "error" => {
                self.interpreter.set_busy(false);
                fail(node, next().as_str()?)
            }
            "reply" | "refuse" | "forward" => {
                match (self.requests.remove(&next().as_u64()?), name.as_str()?) {
                    (None, _) => {}
                    (Some(request), "refuse") => node.refuse(&request, next().as_str()?),
                    (Some(request), "forward") => node.forward(request, id(next())?),
                    (Some(request), _) => match (
                        PythonValue::versions(next())?,
                        PythonValue::from_json(next())?,
                    ) {
                        (versions, PythonValue::None) => node.reply(&request, &versions),
                        (versions, token) => node.reply_with_token(&request, &versions, &token),
                    },
                }
            }
            query => {
                return Some(Some(match query {
                    "load" => node
                        .load(&value::bytes(&next())?)
                        .iter()
                        .map(value::version)
                        .collect(),
                    "keys" => node.keys().iter().map(|key| latin1(key)).collect(),
                    "replicas" => json!(node.replicas(&value::bytes(&next())?)),
                    "is_up" => node.is_up(id(next())?).into(),
                    "saved" => {
                        let records = node.saved::<PythonValue>(next().as_str()?);
                        records
                            .iter()
                            .map(|(name, record)| json!([name, record.to_json()]))
                            .collect()
                    }
                    _ => return None,
                }));
            }
        }
        Some(None)
    }
}

impl Drop for PythonProtocol {
    fn drop(&mut self) {
        self.interpreter.stop(self.number);
    }
}

/// Stops the node by unwinding, as a panic does. It skips Rust's panic message, which would name this line and not the Python code.
fn fail(node: &Node<'_>, reason: &str) -> ! {
    resume_unwind(Box::new(format!(
        "{} at {}: {reason}",
        node.id(),
        Span(node.now())
    )))
}
