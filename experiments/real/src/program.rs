//! The program of a node or a client: a process that reads and prints messages.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: threads read and write, so that a slow program blocks nobody else"
)]

use super::child::ChildRole;
use super::log;
pub(super) use super::log::last_words;
use super::process::{Process, ProcessEnvironment, wait};
use anyhow::{Context as _, anyhow};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel};
use std::time::Duration;
use std::{fs, thread};
use tidemark_core::id::NodeId;
use tidemark_store::system::{EXAMPLES, installed};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::program::quoted;

/// How to start a program.
pub struct Command {
    program: PathBuf,
    arguments: Vec<String>,
}

/// What a program has printed.
pub struct ProgramOutput {
    /// Whose program it is.
    pub node: NodeId,
    /// The life of the node in which it printed this.
    pub life: u32,
    /// `None` once it has ended.
    pub line: Option<String>,
}

/// A program that runs. Dropping it ends it.
pub struct Program {
    process: Process,
    messages: Sender<String>,
    /// The bytes of the messages that wait for room in its input.
    unread: Arc<AtomicUsize>,
    log: PathBuf,
    /// It closes when all of a pipe from standard error is in the log.
    copied: Option<Receiver<()>>,
}

impl Command {
    /// Finds the program on the PATH or as a file. A script in a known language runs even if the system could not execute it.
    pub fn find(words: &[String]) -> anyhow::Result<Self> {
        let (name, arguments) = words.split_first().context("the command is empty")?;
        let file = Path::new(name);
        let is_file = file.is_file();
        let extension = file.extension();
        let mut examples = EXAMPLES.iter();
        let known = examples.find(|it| is_file && extension == Path::new(it.file).extension());
        let interpreter = match known.filter(|_| !runs_by_itself(file)) {
            Some(known) if known.interpreter.is_none() => {
                let (file, language) = (quoted(name), known.language);
                let error = anyhow!(
                    "{name} is source code; compile it first, as in `{language} build -o node {file}`"
                );
                return Err(error).class(ErrorClass::Process);
            }
            known => known.and_then(|known| known.interpreter),
        };
        let program = match interpreter {
            // Python finds its virtual environment only through the link.
            None if is_file && file.with_file_name("../pyvenv.cfg").exists() => {
                Some(std::path::absolute(file)?)
            }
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
            program: program.ok_or_else(missing).class(ErrorClass::Process)?,
            arguments: script
                .into_iter()
                .chain(arguments.iter().cloned())
                .collect(),
        })
    }
}

/// Whether a file may be executed, and its first line names an interpreter that exists.
fn runs_by_itself(file: &Path) -> bool {
    let mut line = String::new();
    let may_run = fs::File::open(file).and_then(|file| {
        let mode = file.metadata()?.permissions().mode();
        BufReader::new(file.take(LONGEST_FIRST_LINE)).read_line(&mut line)?;
        Ok(mode & 0o111 != 0)
    });
    let words = line
        .strip_prefix("#!")
        .unwrap_or_default()
        .split([' ', '\t', '\n']);
    let mut words =
        words.filter(|word| !word.is_empty() && !word.starts_with('-') && !word.contains('='));
    let interpreter = words.find(|word| !word.ends_with("/env"));
    may_run.unwrap_or(false) && interpreter.is_some_and(|it| installed(&[it], Vec::new()).is_some())
}

impl Program {
    pub(crate) fn id(&self) -> u32 {
        self.process.id()
    }

    /// Starts the program of a node. `outputs` gets all that it prints. Its standard error is a pipe, which some libraries insist on.
    /// It goes to the log, and with a name, to this process's standard error too.
    pub fn start(
        command: &Command,
        whose: (NodeId, u32),
        (log, shown): (PathBuf, Option<String>),
        outputs: SyncSender<ProgramOutput>,
    ) -> anyhow::Result<Self> {
        let file = fs::File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(&log);
        let file = file.with_context(|| log.display().to_string())?;
        let (process, errors) = Process::start_piped(&whose.0.to_string())?;
        let (copying, copied) = channel();
        thread::spawn(move || {
            log::copy(errors, file, shown.as_deref());
            drop(copying);
        });
        let mut program = Self::order(process, command, whose, "/dev/stderr".into(), outputs)?;
        (program.log, program.copied) = (log, Some(copied));
        Ok(program)
    }

    pub(super) fn start_in(
        surroundings: &ProcessEnvironment,
        command: &Command,
        whose: (NodeId, u32),
        log: PathBuf,
        outputs: SyncSender<ProgramOutput>,
    ) -> anyhow::Result<Self> {
        let process = Process::start_in(surroundings, &whose.0.to_string())?;
        Self::order(process, command, whose, log, outputs)
    }

    fn order(
        mut process: Process,
        command: &Command,
        (node, life): (NodeId, u32),
        log: PathBuf,
        outputs: SyncSender<ProgramOutput>,
    ) -> anyhow::Result<Self> {
        process.address()?;
        process.order(&ChildRole::Program {
            program: command.program.clone(),
            arguments: command.arguments.clone(),
            log: log.clone(),
            speaks: true,
        })?;
        let (mut input, lines) = process.take_pipes().context("the program has no pipes")?;
        let (messages, waiting) = channel::<String>();
        let unread = Arc::new(AtomicUsize::new(0));
        let left = Arc::clone(&unread);
        thread::spawn(move || {
            for message in waiting {
                left.fetch_sub(message.len(), Ordering::Relaxed);
                // An error means that the program has ended.
                if input.write_all(message.as_bytes()).is_err() {
                    return;
                }
            }
        });
        thread::spawn(move || {
            for line in lines.into_iter().map(Some).chain([None]) {
                if outputs.send(ProgramOutput { node, life, line }).is_err() {
                    return;
                }
            }
        });
        Ok(Self {
            process,
            messages,
            unread,
            log,
            copied: None,
        })
    }

    /// Sends it a line.
    pub fn send(&self, message: String) {
        self.unread.fetch_add(message.len() + 1, Ordering::Relaxed);
        // An error means that the program has ended, which `ProgramOutput` says too.
        let _ = self.messages.send(message + "\n");
    }

    /// How many bytes of messages it has not taken yet, beyond those in its pipe.
    #[must_use]
    pub fn unread(&self) -> usize {
        self.unread.load(Ordering::Relaxed)
    }

    pub(crate) fn close_input(&mut self) {
        self.messages = channel().0;
    }

    /// The error for a program that has closed its output.
    #[must_use]
    pub fn ended(&self, name: &str) -> anyhow::Error {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = (0..20).find_map(|_| {
            wait(Duration::from_millis(10));
            waitid(WaitId::Pid(self.pid()?), options).ok().flatten()
        });
        let how = match status.map(|it| (it.exit_status(), it.terminating_signal())) {
            Some((Some(0), _)) => {
                " with exit code 0, but a node must read messages until its input ends".to_owned()
            }
            Some((Some(code), _)) => format!(" with exit code {code}"),
            Some((_, Some(signal))) => format!(" by signal {signal}"),
            _ => String::new(),
        };
        self.await_log();
        let last = self.last_words();
        let hint = match last.contains("env: ") && last.contains("\\r") {
            true => "\nIts first line ends with CRLF; save it with the line endings of Unix.",
            false => "",
        };
        anyhow!("the program of {name} has ended{how}; {last}{hint}")
    }

    fn await_log(&self) {
        if let Some(copied) = &self.copied {
            let _ = copied.recv_timeout(Duration::from_millis(500));
        }
    }

    fn pid(&self) -> Option<Pid> {
        Pid::from_raw(self.id().try_into().ok()?)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// The last lines that it printed to standard error.
    #[must_use]
    pub fn last_words(&self) -> String {
        last_words(&self.log)
    }
}

impl Drop for Program {
    /// Ends what the program has started too, such as the node behind a script. Its group's id is not reused before it is waited for.
    fn drop(&mut self) {
        if let Some(group) = self.pid().filter(|_| !self.process.has_namespace()) {
            // An error means that all of them have ended.
            let _ = kill_process_group(group, Signal::KILL);
            // A sweep ends thousands of programs, too many to search `/proc` for each.
            if let Some(janitor) = self.process.janitor.take() {
                janitor.dismiss();
            }
            self.await_log();
        }
    }
}

const LONGEST_FIRST_LINE: u64 = 1_024;
