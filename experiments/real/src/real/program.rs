//! The program of a node or a client: a process that reads and prints messages.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: threads read and write, so that a slow program blocks nobody else"
)]

use super::child::Start;
use super::process::{Process, Surroundings};
use anyhow::{Context as _, anyhow};
use rustix::process::Signal;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Sender, channel};
use std::{fs, thread};
use tidemark_proto::id::NodeId;
use tidemark_store::system::{EXAMPLES, installed};
use tidemark_support::exit::{Class, Classed as _};

/// How to start a program.
pub(crate) struct Command {
    program: PathBuf,
    arguments: Vec<String>,
}

/// What a program has printed.
pub(crate) struct Heard {
    pub(crate) node: NodeId,
    /// The life of the node in which it printed this.
    pub(crate) life: u32,
    /// `None` once it has ended.
    pub(crate) line: Option<String>,
}

pub(crate) struct Program {
    process: Process,
    messages: Sender<String>,
    log: PathBuf,
}

impl Command {
    /// Finds the program on the PATH or as a file. A script in a known language needs no permission to be executed.
    pub(crate) fn find(words: &[String]) -> anyhow::Result<Self> {
        let (name, arguments) = words.split_first().context("the command is empty")?;
        let file = Path::new(name);
        let is_file = file.is_file();
        let extension = file.extension();
        let mut examples = EXAMPLES.iter();
        let known = examples.find(|it| is_file && extension == Path::new(it.file).extension());
        let interpreter = known.map(|known| known.interpreter);
        let program = match interpreter {
            None if is_file => Some(file.canonicalize()?),
            _ => installed(&[interpreter.unwrap_or(name)], Vec::new()),
        };
        let hint = if name.contains(' ') && arguments.is_empty() {
            "; give each argument as a word of its own"
        } else {
            ""
        };
        let missing = || {
            anyhow!(
                "there is no program {:?}{hint}",
                interpreter.unwrap_or(name)
            )
        };
        let script = interpreter.map(|_| name.clone());
        Ok(Self {
            program: program.ok_or_else(missing).class(Class::Process)?,
            arguments: script
                .into_iter()
                .chain(arguments.iter().cloned())
                .collect(),
        })
    }
}

impl Program {
    pub(crate) fn id(&self) -> u32 {
        self.process.id()
    }

    /// Starts the program of a node. `heard` gets all that it prints.
    pub(crate) fn start(
        command: &Command,
        whose: (NodeId, u32),
        log: PathBuf,
        heard: Sender<Heard>,
    ) -> anyhow::Result<Self> {
        Self::start_in(&Surroundings::default(), command, whose, log, heard)
    }

    pub(super) fn start_in(
        surroundings: &Surroundings,
        command: &Command,
        (node, life): (NodeId, u32),
        log: PathBuf,
        heard: Sender<Heard>,
    ) -> anyhow::Result<Self> {
        let mut process = Process::start_in(surroundings, &node.to_string())?;
        process.address()?;
        process.order(&Start::Program {
            program: command.program.clone(),
            arguments: command.arguments.clone(),
            log: log.clone(),
            speaks: true,
        })?;
        let (mut input, lines) = process.take_pipes().context("the program has no pipes")?;
        let (messages, waiting) = channel::<String>();
        thread::spawn(move || {
            for message in waiting {
                // An error means that the program has ended.
                if input.write_all(message.as_bytes()).is_err() {
                    return;
                }
            }
        });
        thread::spawn(move || {
            for line in lines.into_iter().map(Some).chain([None]) {
                if heard.send(Heard { node, life, line }).is_err() {
                    return;
                }
            }
        });
        Ok(Self {
            process,
            messages,
            log,
        })
    }

    pub(crate) fn tell(&self, message: String) {
        // An error means that the program has ended, which `Heard` says too.
        let _ = self.messages.send(message + "\n");
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// The last lines that it printed to standard error.
    pub(crate) fn last_words(&self) -> String {
        last_words(&self.log)
    }
}

/// The last lines of a program's log.
pub(super) fn last_words(log: &Path) -> String {
    let log = fs::read(log).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let lines: Vec<_> = log.lines().filter(|line| !line.trim().is_empty()).collect();
    match &lines[lines.len().saturating_sub(LINES_TOLD)..] {
        [] => "it printed no error".to_owned(),
        last => format!("it last printed:\n  {}", last.join("\n  ")),
    }
}

const LINES_TOLD: usize = 12;
