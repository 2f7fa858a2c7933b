//! One node of a protocol in Python.
//!
//! An input goes to the interpreter as `(kind, node, time, wall clock, stored versions, arguments)`. The answer is a list of commands, each
//! `(name, …)`. If the last one is a query, Python waits for its result, and then answers with more commands.
//!
//! A round trip costs more than most handlers do, so two kinds are avoided:
//!
//! - The input brings along the stored versions of the key that the handler will probably load. They are valid only for this input, so
//!   Python has no cache that a fault could make stale.
//! - Python handles the messages that a node sends to itself at once, in the order in which the node delivers them. In the answer, the
//!   command `own message` comes before the commands of each. These wait here until the node delivers that message, so that the history
//!   attributes them to it.

use super::PythonOptions;
use super::interpreter::Interpreter;
use super::key_guesser::KeyGuesser;
use super::value::PythonValue;
use bytes::Bytes;
use serde_json::json;
use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tidemark_core::id::NodeId;
use tidemark_core::span::Span;
use tidemark_replica::plugin::{
    Protocol, ProtocolNode, Request, one_by_one, peek, received_type, send_as,
};

/// The Rust side of one node whose protocol is written in Python.
pub(super) struct PythonProtocol {
    interpreter: Arc<Interpreter>,
    /// The number that identifies this node in the interpreter, which runs many nodes.
    number: u64,
    /// The requests that Python has not answered, by serial number. The operation's id would not do, because a retry has the same one.
    requests: BTreeMap<u64, Request<Self>>,
    /// The number of requests received so far, which is also the serial number of the latest.
    received: u64,
    /// The commands from Python that have not been carried out yet.
    commands: std::vec::IntoIter<PythonValue>,
    key_guesser: KeyGuesser,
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
            commands: Vec::new().into_iter(),
            key_guesser: KeyGuesser::default(),
        };
        let sites: Vec<_> = node
            .nodes()
            .into_iter()
            .map(|id| json!([id, node.site(id)]))
            .collect();
        let seed = node.random().to_bits();
        let setup = json!([
            sources,
            options.with_seconds(),
            node.id(),
            sites,
            node.incarnation(),
            seed
        ]);
        let arguments = vec![PythonValue::Text(setup.to_string())];
        protocol.input(node, "start", Vec::new(), arguments);
        protocol
    }

    fn on_request(&mut self, node: &mut Node<'_>, request: Request<Self>) {
        let possible_keys = vec![request.key.clone()];
        let fields = self.keep_request(request);
        self.input(node, "request", possible_keys, fields);
    }

    fn on_multi_read(&mut self, node: &mut Node<'_>, requests: Vec<Request<Self>>) {
        self.on_parts(node, "multi_read", requests);
    }

    fn on_multi_write(&mut self, node: &mut Node<'_>, requests: Vec<Request<Self>>) {
        self.on_parts(node, "multi_write", requests);
    }

    fn on_message(&mut self, node: &mut Node<'_>, from: NodeId, message: Self::Message) {
        // Python has already handled the messages that this node sent to itself, so only the resulting commands remain to be carried out.
        if from == node.id() {
            return self.carry_out_commands(node);
        }
        let mut possible_keys = Vec::new();
        for value in &message {
            if let PythonValue::Bytes(bytes) = value {
                possible_keys.push(bytes.clone());
            }
        }
        let message_type = received_type(node).expect("the input is a message");
        let arguments = vec![
            PythonValue::from(from),
            PythonValue::from(message_type),
            PythonValue::Tuple(message),
        ];
        self.input(node, "message", possible_keys, arguments);
    }

    fn on_timer(&mut self, node: &mut Node<'_>, timer: u64) {
        self.input(node, "timer", Vec::new(), vec![PythonValue::Natural(timer)]);
    }
}

impl PythonProtocol {
    /// Keeps a request until Python answers it. Returns the fields of Python's `Request`, in their order.
    fn keep_request(&mut self, mut request: Request<Self>) -> Vec<PythonValue> {
        self.received += 1;
        let value = if request.is_read() {
            None
        } else {
            request.version(()).value
        };

        // Only Python needs the context and the tokens from here on.
        let fields = vec![
            PythonValue::Natural(request.id.bits()),
            PythonValue::Bytes(request.key.clone()),
            PythonValue::from(request.is_read()),
            PythonValue::List(std::mem::take(&mut request.context)),
            PythonValue::List(std::mem::take(&mut request.tokens)),
            value.map_or(PythonValue::None, PythonValue::Bytes),
            PythonValue::Natural(self.received),
        ];
        self.requests.insert(self.received, request);
        fields
    }

    /// Sends Python a multi-key request, as one input of this `kind` with a request for each key.
    fn on_parts(&mut self, node: &mut Node<'_>, kind: &str, requests: Vec<Request<Self>>) {
        let keep = |request| PythonValue::Tuple(self.keep_request(request));
        let parts = requests.into_iter().map(keep).collect();
        self.input(node, kind, Vec::new(), parts);
    }

    /// Passes an input, such as a request or a message, to the Python protocol, and carries out the commands that come back.
    /// `possible_keys` are keys that Python might load for this input. The stored versions of one of them may be sent along.
    fn input(
        &mut self,
        node: &mut Node<'_>,
        kind: &str,
        possible_keys: Vec<Bytes>,
        arguments: Vec<PythonValue>,
    ) {
        // A damaged copy is not sent along. If the handler does load it, Python asks, and the damage is recorded at that point.
        let mut stored = Vec::new();
        if let Some(key) = self.key_guesser.guess(received_type(node), possible_keys)
            && let Some(versions) = peek(node, &key)
        {
            stored = vec![PythonValue::Bytes(key), PythonValue::list_of(versions)];
        }
        let input = PythonValue::Tuple(vec![
            PythonValue::from(kind),
            PythonValue::Natural(self.number),
            PythonValue::Float(node.now().as_secs_f64()),
            PythonValue::Natural(node.wall_clock()),
            PythonValue::Dict(stored),
            PythonValue::Tuple(arguments),
        ]);
        self.keep_commands(node, self.interpreter.send_input(&input));
        self.carry_out_commands(node);
    }

    /// Keeps the commands with which Python has answered an input or the result of a query.
    fn keep_commands(&mut self, node: &Node<'_>, answer: Result<Vec<PythonValue>, String>) {
        match answer {
            Ok(commands) => self.commands = commands.into_iter(),
            Err(reason) => fail(node, &reason),
        }
    }

    /// Carries out all commands of the current input, and answers its queries.
    fn carry_out_commands(&mut self, node: &mut Node<'_>) {
        while let Some(command) = self.commands.next() {
            match self.carry_out(node, command) {
                Some(NextStep::Continue) => {}
                Some(NextStep::Answer(result)) => {
                    self.keep_commands(node, self.interpreter.exchange(&result))
                }
                // The interpreter stays busy, because the remaining commands may end with a query.
                Some(NextStep::AwaitOwnMessage) => return,
                None => fail(node, "Python gave a command that cannot be read"),
            }
        }
        self.interpreter.set_busy(false);
    }

    /// Carries out one command from Python. Returns `None` if the command is malformed.
    fn carry_out(&mut self, node: &mut Node<'_>, command: PythonValue) -> Option<NextStep> {
        let mut parts = command.into_items()?.into_iter();
        let name = parts.next()?;
        let mut next = || parts.next().unwrap_or(PythonValue::None);
        match name.as_text()? {
            "send" => send(
                node,
                next().as_node()?,
                next().as_text()?,
                next().into_items()?,
            ),
            "own message" => return Some(NextStep::AwaitOwnMessage),
            "timer" => node.set_timer(next().as_duration()?, next().as_natural()?),
            "store" => node.store(&next().into_bytes()?, &next().into_versions()?),
            "save" => node.save(next().as_text()?, &next()),
            "note" => node.note(next().as_text()?),
            "count" => node.add_count(next().as_text()?, next().as_natural()?),
            "timing" => node.add_timing(next().as_text()?, next().as_duration()?),
            "lead" => node.lead(next().as_natural()),
            "forget" => node.forget(next().as_text()?),
            "error" => {
                self.interpreter.set_busy(false);
                fail(node, next().as_text()?)
            }
            "reply" => {
                if let Some(request) = self.requests.remove(&next().as_natural()?) {
                    let versions = next().into_versions()?;
                    match next() {
                        PythonValue::None => node.reply(&request, &versions),
                        token => node.reply_with_token(&request, &versions, &token),
                    }
                }
            }
            "refuse" => {
                if let Some(request) = self.requests.remove(&next().as_natural()?) {
                    node.refuse(&request, next().as_text()?);
                }
            }
            "forward" => {
                if let Some(request) = self.requests.remove(&next().as_natural()?) {
                    node.forward(request, next().as_node()?);
                }
            }
            "one by one" => {
                let request = self.requests.remove(&next().as_natural()?);
                one_by_one(node, Vec::from_iter(request));
            }
            query => return self.result_of(node, query, next()).map(NextStep::Answer),
        }
        Some(NextStep::Continue)
    }

    /// The result of a query. Returns `None` if the query is malformed.
    fn result_of(
        &mut self,
        node: &mut Node<'_>,
        query: &str,
        argument: PythonValue,
    ) -> Option<PythonValue> {
        Some(match query {
            "load" => {
                let key = argument.into_bytes()?;
                self.key_guesser.learn(&key);
                PythonValue::list_of(node.load(&key))
            }
            "keys" => PythonValue::list_of(node.keys()),
            "replicas" => PythonValue::list_of(node.replicas(&argument.into_bytes()?)),
            "is_up" => PythonValue::from(node.is_up(argument.as_node()?)),
            "saved" => {
                let records = node.saved::<PythonValue>(argument.as_text()?).into_iter();
                let entries = records.flat_map(|(name, record)| [PythonValue::Text(name), record]);
                PythonValue::Dict(entries.collect())
            }
            // This query has no result. Python sends it only to wait until its commands so far have been carried out.
            "catch up" => PythonValue::None,
            _ => return None,
        })
    }
}

impl Drop for PythonProtocol {
    fn drop(&mut self) {
        self.interpreter.stop(self.number);
    }
}

/// What the node does after it has carried out one command from Python.
enum NextStep {
    /// Carry out the next command, if there is one.
    Continue,
    /// Send this result to Python, which waits for the answer to its query.
    Answer(PythonValue),
    /// Pause until a message that this node has sent to itself is delivered. That message's handler produced the remaining commands.
    AwaitOwnMessage,
}

/// Sends a message with these values.
fn send(node: &mut Node<'_>, to: NodeId, message_type: &str, values: Vec<PythonValue>) {
    // The node would drop a message that it cannot decode. Python has already handled it, so the two would no longer be in step.
    if to == node.id() && !values.iter().all(PythonValue::is_decodable) {
        let reason = format!(
            "a message {message_type:?} holds a Version that no request has made; use Request.version"
        );
        fail(node, &reason);
    }
    send_as(node, to, message_type, &values);
}

/// Stops the node by unwinding, as a panic does. It skips Rust's panic message, which would name this line and not the Python code.
fn fail(node: &Node<'_>, reason: &str) -> ! {
    resume_unwind(Box::new(format!(
        "{} at {}: {reason}",
        node.id(),
        Span(node.now())
    )))
}
