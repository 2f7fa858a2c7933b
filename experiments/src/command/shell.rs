//! `tidemark shell`: a session that remembers the context of each key's last answer, and sends it with the next write.

use super::cluster::{ClusterFolder, FaultArguments, StatusArguments};
use super::{cluster, feed, ring, update, why};
use bytes::Bytes;
use clap::{Parser, Subcommand};
use rustyline::DefaultEditor;
use rustyline::error::ReadlineError;
use std::collections::BTreeMap;
use std::process::ExitCode;
use tidemark_core::event::OperationKind;
use tidemark_core::id::OperationId;
use tidemark_live::interactive::answer::{ValueTruncation, encode};
use tidemark_live::interactive::connection::NodeConnection;
use tidemark_live::interactive::node_selector::{NodeSelector, newest};
use tidemark_replica::request::{
    ReadQuorumOptions, RequestKind, RequestOptions, ReturnSiblings, WriteQuorumOptions,
};
use tidemark_support::name;
use tidemark_support::program::program;
use tidemark_support::terminal::print;
use tokio::runtime::Runtime;

#[derive(clap::Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    place: NodeSelector,
}

pub(super) fn execute(arguments: Arguments) -> anyhow::Result<ExitCode> {
    Shell::open(arguments.place)?.run()?;
    Ok(ExitCode::SUCCESS)
}

#[derive(Parser)]
#[command(multicall = true, help_template = "{subcommands}\n")]
struct CommandLine {
    #[command(subcommand)]
    word: ShellCommand,
}

#[derive(Subcommand)]
enum ShellCommand {
    /// Read a key, and remember the context of the answer.
    Get {
        /// The key.
        key: String,
        /// How many replicas must answer.
        #[arg(long)]
        r: Option<u32>,
    },
    /// Write a key; this supersedes what the session has last seen of it.
    Put {
        /// The key.
        key: String,
        /// The value.
        value: String,
        /// Add `blind` to supersede nothing.
        #[arg(value_parser = [BLIND])]
        blind: Option<String>,
        /// How many replicas must acknowledge.
        #[arg(long)]
        w: Option<u32>,
    },
    /// Delete what the session has last seen of a key or, if it has seen nothing, what the store holds.
    Delete {
        /// The key.
        key: String,
        /// How many replicas must acknowledge.
        #[arg(long)]
        w: Option<u32>,
    },
    #[command(flatten)]
    Update(update::Command),
    /// List keys in order, with their values.
    Scan(feed::ScanArguments),
    /// Print the writes of a key or prefix as they happen, until Ctrl-C.
    Watch(feed::WatchArguments),
    /// Print every change of a replicated log in order, until Ctrl-C.
    Subscribe(feed::SubscribeArguments),
    /// Send requests to another node from now on.
    Use {
        /// Its name, like n2, or its address, like 127.0.0.1:7002.
        node: String,
    },
    /// Explain an operation, message by message: what it missed, and why.
    Why {
        /// Its name, like n2.7; by default the last operation.
        #[arg(value_parser = name::read)]
        operation: Option<OperationId>,
    },
    /// Show which nodes hold a key.
    Ring {
        /// The key.
        key: String,
    },
    /// Show the context that the next write of a key would send.
    Context {
        /// The key.
        key: String,
    },
    /// Forget what was seen of a key, so that the next write supersedes nothing.
    Forget {
        /// The key.
        key: String,
    },
    /// Add a fault to the running cluster, like `fault partition = { isolate = "n3" }`; add `, for = "10s"` to limit its time.
    Fault {
        /// The fault, written on one line like a plan's [[fault]].
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        rule: Vec<String>,
    },
    /// End every fault, and restart nodes that are down.
    Heal,
    /// Show which nodes are up, and which faults are in force.
    Status,
    /// End the session.
    #[command(alias = "exit")]
    Quit,
}

struct Shell {
    runtime: Runtime,
    place: NodeSelector,
    line: NodeConnection,
    seen: BTreeMap<String, Bytes>,
    /// The last operation of the session, if its name is known.
    last: Option<OperationId>,
}

enum NextAction {
    GoOn,
    Leave,
}

impl Shell {
    fn open(place: NodeSelector) -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let line = runtime.block_on(place.dial())?;
        Ok(Self {
            runtime,
            place,
            line,
            seen: BTreeMap::new(),
            last: None,
        })
    }

    /// Executes lines until the input ends or a line says `quit`. A line that fails does not end the session.
    fn run(mut self) -> anyhow::Result<()> {
        let mut editor = DefaultEditor::new()?;
        loop {
            let line = match editor.readline(&format!("{}> ", self.line.name())) {
                Ok(line) => line,
                Err(ReadlineError::Eof) => return Ok(()),
                Err(ReadlineError::Interrupted) => continue,
                Err(error) => return Err(error.into()),
            };
            // A line that the history does not take is no reason to stop.
            let _ = editor.add_history_entry(&line);
            // What is pasted can have several lines.
            for line in line.lines() {
                match self.execute(line) {
                    Ok(NextAction::GoOn) => {}
                    Ok(NextAction::Leave) => return Ok(()),
                    Err(error) => print(&format!("{error:#}\n"))?,
                }
            }
        }
    }

    fn execute(&mut self, line: &str) -> anyhow::Result<NextAction> {
        // Answers name commands as the command line takes them.
        let line = line.trim_start();
        let line = line.strip_prefix(&*(program() + " ")).unwrap_or(line);
        let words = shlex::split(line).ok_or_else(|| anyhow::anyhow!("a quote is not closed"))?;
        if words.is_empty() {
            return Ok(NextAction::GoOn);
        }
        let word = match CommandLine::try_parse_from(words) {
            Ok(words) => words.word,
            Err(error) => {
                print(&error.render().to_string())?;
                return Ok(NextAction::GoOn);
            }
        };
        match word {
            ShellCommand::Get { key, r: quorum } => {
                let needs = ReadQuorumOptions {
                    quorum,
                    ..ReadQuorumOptions::default()
                };
                self.ask(OperationKind::Get, key, |_| RequestKind::Get { needs })?;
            }
            ShellCommand::Put {
                key,
                value,
                blind,
                w,
            } => self.ask(OperationKind::Put, key, |seen| RequestKind::Put {
                value: Bytes::from(value),
                context: seen.filter(|_| blind.is_none()).unwrap_or_default(),
                needs: writes(w),
                checksum: None,
                siblings: ReturnSiblings::Omitted,
            })?,
            ShellCommand::Delete { key, w } => {
                self.ask(OperationKind::Delete, key, |context| RequestKind::Delete {
                    context,
                    read_quorum: None,
                    needs: writes(w),
                })?
            }
            ShellCommand::Update(command) => {
                let (key, update) = command.into_update();
                let ((kind, _), needs) = (update.recorded_as(OperationId::NONE), writes(None));
                self.ask(kind, key, |_| RequestKind::Update { update, needs })?;
            }
            ShellCommand::Scan(scan) => self.runtime.block_on(scan.run(&self.line))?,
            ShellCommand::Watch(watch) => self.runtime.block_on(watch.run(&self.line))?,
            ShellCommand::Subscribe(subscribe) => {
                self.runtime.block_on(subscribe.run(&self.line))?
            }
            ShellCommand::Use { node } => self.turn_to(&node)?,
            ShellCommand::Why { operation } => {
                why::explain(&newest(&self.place.out), operation.or(self.last))?;
            }
            ShellCommand::Ring { key } => ring::holders_of(&key, &self.place.out)?,
            ShellCommand::Context { key } => match self.seen.get(&key) {
                Some(context) => print(&format!("{}\n", encode(context)))?,
                None => print(&format!(
                    "{key} was not read in this session, so a put would be blind\n"
                ))?,
            },
            ShellCommand::Forget { key } => drop(self.seen.remove(&key)),
            ShellCommand::Fault { .. } => self.fault(line)?,
            ShellCommand::Heal => self.command(cluster::Command::Heal)?,
            ShellCommand::Status => {
                self.command(|of| cluster::Command::Status(StatusArguments::of(of)))?
            }
            ShellCommand::Quit => return Ok(NextAction::Leave),
        }
        Ok(NextAction::GoOn)
    }

    fn ask(
        &mut self,
        kind: OperationKind,
        key: String,
        call: impl FnOnce(Option<Bytes>) -> RequestKind,
    ) -> anyhow::Result<()> {
        let seen = self.seen.get(&key).cloned();
        let asked = self
            .line
            .ask(kind, key, call(seen), None, RequestOptions::default());
        let asked = self.runtime.block_on(asked);
        self.last = asked.operation();
        print(&asked.text(ValueTruncation::Cut))?;
        if asked.versions() > 1 {
            print(&format!("put {} <value> supersedes them all\n", asked.key))?;
        }
        if let Some(context) = asked.context().cloned() {
            self.seen.insert(asked.key, context);
        }
        Ok(())
    }

    /// Takes the rule with its quotes. Only quotes around the whole rule, which the command line needs, are removed.
    fn fault(&self, line: &str) -> anyhow::Result<()> {
        let rule = line.trim().strip_prefix("fault").unwrap_or(line).trim();
        let bare = rule
            .strip_prefix('\'')
            .and_then(|rule| rule.strip_suffix('\''));
        let rule = bare.unwrap_or(rule).to_owned();
        let (length, name) = (None, None);
        self.command(|of| {
            cluster::Command::Fault(FaultArguments {
                rule: vec![rule],
                length,
                name,
                of,
            })
        })
    }

    fn command(
        &self,
        command: impl FnOnce(ClusterFolder) -> cluster::Command,
    ) -> anyhow::Result<()> {
        let out = self.place.out.clone();
        cluster::execute(command(ClusterFolder { out })).map(drop)
    }

    fn turn_to(&mut self, node: &str) -> anyhow::Result<()> {
        let mut place = self.place.clone();
        if node.contains(':') {
            (place.node, place.address) = (None, Some(node.to_owned()));
        } else {
            (place.node, place.address) = (Some(node.parse()?), None);
        }
        self.line = self.runtime.block_on(place.dial())?;
        self.place = place;
        Ok(())
    }
}

fn writes(quorum: Option<u32>) -> WriteQuorumOptions {
    WriteQuorumOptions {
        quorum,
        ..WriteQuorumOptions::default()
    }
}

const BLIND: &str = "blind";
