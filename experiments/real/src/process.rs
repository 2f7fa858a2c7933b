//! A process of a run, as its parent sees it: it takes orders on standard input, and ends when that closes or its parent
//! dies.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: processes need threads and waiting"
)]

use super::child::{ChildRole, ChildStatus};
use super::deploy::{Host, NodeCommand, RemoteNode};
use super::janitor::Janitor;
use super::namespaces::Namespace;
use crate::patience::receive_patiently;
use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, PipeReader, Read as _, Write as _};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel, sync_channel};
use std::time::{Duration, Instant};
use tidemark_replica::conditions::MachineConditions;
use tidemark_server::Protocol;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};

/// A child process of a run.
pub struct Process {
    name: String,
    place: ProcessLocation,
    said: Receiver<String>,
    fronts: Vec<(Protocol, SocketAddr)>,
    /// If it has a network namespace, all processes in there count as a part of it.
    namespace: Option<Arc<Namespace>>,
    /// `None` on another host or in a namespace, where it needs no janitor.
    mark: Option<String>,
    /// It has one once it has become another program.
    pub(super) janitor: Option<Janitor>,
}

/// Where a process runs, and what is added to its environment.
#[derive(Default)]
pub(super) struct ProcessEnvironment {
    pub(super) namespace: Option<Arc<Namespace>>,
    pub(super) variables: Vec<(&'static str, OsString)>,
}

enum ProcessLocation {
    /// A child of this process. Closing its standard input asks it to end.
    Here(Child),
    Remote(RemoteNode),
}

impl Process {
    /// Starts a node on another host.
    pub(super) fn start_on(host: &Arc<Host>, name: &str) -> anyhow::Result<Self> {
        let started = host
            .start()
            .with_context(|| format!("{name} cannot be started"));
        let (remote, said) = started.class(ErrorClass::Process)?;
        Ok(Self {
            name: name.to_owned(),
            place: ProcessLocation::Remote(remote),
            said,
            fronts: Vec::new(),
            namespace: None,
            mark: None,
            janitor: None,
        })
    }

    /// Starts this program as `tidemark <role>`, listening at `listen` if that is given.
    pub(crate) fn start(
        role: &str,
        name: &str,
        listen: Option<SocketAddr>,
    ) -> anyhow::Result<Self> {
        Self::spawn(Command::new(THIS), role, name, listen)
    }

    /// Starts this program in order to have it become another one.
    pub(super) fn start_in(surroundings: &ProcessEnvironment, name: &str) -> anyhow::Result<Self> {
        let mut command = match &surroundings.namespace {
            Some(namespace) => namespace.enter(&std::env::current_exe()?)?,
            None => Command::new(THIS),
        };
        command.envs(surroundings.variables.iter().cloned());
        let mut process = Self::spawn(command, "node", name, None)?;
        process.namespace.clone_from(&surroundings.namespace);
        process.mark.take_if(|_| surroundings.namespace.is_some());
        Ok(process)
    }

    /// Does the same on this host, and returns a pipe from its standard error.
    pub(super) fn start_piped(name: &str) -> anyhow::Result<(Self, PipeReader)> {
        let (mut command, (errors, pipe)) = (Command::new(THIS), std::io::pipe()?);
        command.stderr(pipe);
        Ok((Self::spawn(command, "node", name, None)?, errors))
    }

    /// Starts a program as `tidemark <role>` in its own process group; it binds a port and says which.
    ///
    /// A node gets one thread for its sockets, beside the one that decides. A machine runs many nodes, and several threads
    /// that wake each other for every message would cost more than they carry.
    pub fn start_program(program: &Path, role: &str, name: &str) -> anyhow::Result<Self> {
        Self::spawn(Command::new(program), role, name, None)
    }

    fn spawn(
        mut command: Command,
        role: &str,
        name: &str,
        listen: Option<SocketAddr>,
    ) -> anyhow::Result<Self> {
        let program = command.get_program().to_owned();
        let mark = Janitor::mark(&mut command);
        let mut child = command
            .arg(role)
            .arg("--supervised")
            .args(listen.map(|address| address.to_string()))
            .envs((role == "node").then_some(("TOKIO_WORKER_THREADS", "1")))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .with_context(|| format!("{name} cannot be started from {}", program.display()))
            .class(ErrorClass::Process)?;
        let stdout = child
            .stdout
            .take()
            .context("a child has no standard output")?;
        let (say, said) = sync_channel(MOST_UNREAD);
        std::thread::spawn(move || {
            let (mut stdout, mut line) = (BufReader::new(stdout), Vec::new());
            while let Ok(1..) = (&mut stdout)
                .take(LONGEST_LINE)
                .read_until(b'\n', &mut line)
            {
                let line = std::mem::take(&mut line);
                let line = String::from_utf8_lossy(&line);
                if say
                    .send(line.trim_end_matches(['\r', '\n']).to_owned())
                    .is_err()
                {
                    return;
                }
            }
        });
        Ok(Self {
            name: name.to_owned(),
            place: ProcessLocation::Here(child),
            said,
            fronts: Vec::new(),
            namespace: None,
            mark: Some(mark),
            janitor: None,
        })
    }

    /// The address at which it listens, which is the first thing it says.
    pub fn address(&mut self) -> anyhow::Result<SocketAddr> {
        match self
            .receive_status(HEARD_WITHIN)
            .class(ErrorClass::Process)?
        {
            ChildStatus::Listening(address) => Ok(address),
            ChildStatus::Ready | ChildStatus::Front(..) => {
                bail!("{} reported ready before it was listening", self.name)
            }
            ChildStatus::Failed(reason) => bail!(reason),
        }
    }

    /// Sends it its orders, and waits until it is ready.
    pub fn order(&mut self, start: &ChildRole) -> anyhow::Result<()> {
        self.send_orders(start)?;
        self.await_ready(HEARD_WITHIN)
    }

    pub(super) fn send_orders(&mut self, start: &ChildRole) -> anyhow::Result<()> {
        if let (ChildRole::Program { .. }, Some(mark)) = (start, &self.mark) {
            self.janitor = Some(Janitor::start(self.id(), mark)?);
        }
        self.send_line(start, || match start {
            ChildRole::Node(start) => NodeCommand::Start(start.clone()),
            _ => unreachable!("other hosts run only nodes"),
        })
    }

    /// Tells a node on this host the epoch that its orders left open.
    pub(super) fn send_epoch(&mut self, epoch_ns: u64) -> anyhow::Result<()> {
        self.send_line(&epoch_ns, || {
            unreachable!("other hosts get it with their orders")
        })
    }

    pub(super) fn await_ready(&mut self, within: Duration) -> anyhow::Result<()> {
        loop {
            match self.receive_status(within).class(ErrorClass::Process)? {
                ChildStatus::Ready => return Ok(()),
                ChildStatus::Front(protocol, address) => self.fronts.push((protocol, address)),
                ChildStatus::Listening(_) => bail!("{} listened twice", self.name),
                ChildStatus::Failed(reason) => bail!(reason),
            }
        }
    }

    /// Where its front ends listen, once it has been configured.
    pub(super) fn fronts(&self) -> &[(Protocol, SocketAddr)] {
        &self.fronts
    }

    /// Tells a node the new conditions of its machine.
    pub(super) fn change(&mut self, conditions: MachineConditions) -> anyhow::Result<()> {
        self.send_line(&conditions, || NodeCommand::Conditions(conditions))
    }

    /// Sends it an order without waiting for an answer. On another host, the order has the form `remote`.
    fn send_line(
        &mut self,
        order: &impl Serialize,
        remote: impl FnOnce() -> NodeCommand,
    ) -> anyhow::Result<()> {
        let told = match &mut self.place {
            ProcessLocation::Here(child) => {
                let orders = child
                    .stdin
                    .as_mut()
                    .context("the process has been stopped already")?;
                let line = serde_json::to_string(order)? + "\n";
                orders
                    .write_all(line.as_bytes())
                    .map_err(anyhow::Error::from)
            }
            ProcessLocation::Remote(node) => node.order(remote()),
        };
        told.with_context(|| format!("{} is gone", self.name))
            .class(ErrorClass::Process)
    }

    /// Takes its standard input, and the lines that it prints from now on.
    pub(crate) fn take_pipes(&mut self) -> Option<(ChildStdin, Receiver<String>)> {
        let ProcessLocation::Here(child) = &mut self.place else {
            return None;
        };
        Some((
            child.stdin.take()?,
            std::mem::replace(&mut self.said, channel().1),
        ))
    }

    /// Its process id.
    #[must_use]
    pub fn id(&self) -> u32 {
        match &self.place {
            ProcessLocation::Here(child) => child.id(),
            ProcessLocation::Remote(node) => node.id,
        }
    }

    /// From now on, signals and its end leave the other processes of its namespace alone.
    pub(super) fn leave_namespace(&mut self) {
        self.namespace = None;
    }

    pub(super) const fn has_namespace(&self) -> bool {
        self.namespace.is_some()
    }

    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        match &mut self.place {
            ProcessLocation::Here(child) => child.try_wait().ok().flatten(),
            ProcessLocation::Remote(node) => node.ended(),
        }
    }

    /// Waits for the end of a process that is ending. Returns `None` if its host does not answer.
    fn end(&mut self) -> Option<ExitStatus> {
        if let ProcessLocation::Here(child) = &mut self.place {
            return child.wait().ok();
        }
        self.ended_within(HEARD_WITHIN)
    }

    /// Waits for its end, without asking for it. Returns `None` if it still runs after `within`.
    pub(super) fn ended_within(&mut self, within: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + within;
        while self.ended().is_none() && Instant::now() < deadline {
            wait(Duration::from_millis(1));
        }
        self.ended()
    }

    /// Why it could not go on, if it said so before it ended.
    pub(super) fn last_words(&self) -> Option<String> {
        let said = std::iter::from_fn(|| self.said.recv_timeout(HEARD_WITHIN).ok());
        match serde_json::from_str(&said.last()?) {
            Ok(ChildStatus::Failed(reason)) => Some(reason),
            Ok(ChildStatus::Listening(_) | ChildStatus::Front(..) | ChildStatus::Ready)
            | Err(_) => None,
        }
    }

    pub(crate) fn signal(&self, signal: Signal) {
        if let Some(namespace) = &self.namespace {
            // The child is `nsenter`, which stops when the program does.
            let spared = (signal == Signal::STOP || signal == Signal::TERM).then(|| self.id());
            return namespace.signal(signal, spared);
        }
        // Its process id is not reused before it was waited for. An error means that it is dead already.
        match &self.place {
            ProcessLocation::Here(child) => _ = kill_process(Pid::from_child(child), signal),
            ProcessLocation::Remote(node) => _ = node.order(NodeCommand::Signal(signal.as_raw())),
        }
    }

    pub(super) fn kill(&mut self) {
        if let Some(namespace) = self.namespace.take() {
            namespace.empty(HEARD_WITHIN);
        }
        if self.ended().is_none() {
            self.signal(Signal::KILL);
            self.end();
        }
    }

    pub(super) fn ask_to_end(&mut self) {
        match &mut self.place {
            ProcessLocation::Here(child) => child.stdin = None,
            ProcessLocation::Remote(node) => _ = node.order(NodeCommand::End),
        }
    }

    /// Waits until it has ended, and kills it after `within`. Returns whether it ended successfully by itself.
    pub fn wait_for_end(&mut self, within: Duration) -> bool {
        self.wait_for_end_and_meanwhile(within, || {})
    }

    /// Does the same, and calls `meanwhile` repeatedly while it waits.
    pub(super) fn wait_for_end_and_meanwhile(
        &mut self,
        within: Duration,
        mut meanwhile: impl FnMut(),
    ) -> bool {
        self.ask_to_end();
        let deadline = Instant::now() + within;
        while Instant::now() < deadline {
            if let Some(status) = self.ended() {
                return status.success();
            }
            meanwhile();
            wait(Duration::from_millis(5));
        }
        self.kill();
        false
    }

    fn receive_status(&mut self, within: Duration) -> anyhow::Result<ChildStatus> {
        match receive_patiently(within, &self.said) {
            Ok(line) => {
                serde_json::from_str(&line).with_context(|| format!("{} said {line:?}", self.name))
            }
            Err(RecvTimeoutError::Timeout) => {
                bail!("{} has not responded for {} s", self.name, within.as_secs())
            }
            Err(RecvTimeoutError::Disconnected) => {
                let status = self
                    .end()
                    .with_context(|| format!("the host of {} is lost", self.name))?;
                bail!("{} exited on startup: {status}", self.name)
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

pub(super) fn wait(time: Duration) {
    std::thread::sleep(time);
}

const HEARD_WITHIN: Duration = Duration::from_secs(20);
const THIS: &str = "/proc/self/exe";
/// How many lines of a process may wait before it has to.
pub const MOST_UNREAD: usize = 1_024;
/// A longer line, in bytes, comes in pieces.
const LONGEST_LINE: u64 = 64 << 20;
