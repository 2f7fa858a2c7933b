//! The network namespace of one participant: how to start a program in it, dial from it, and signal all that runs in it.

#![expect(clippy::disallowed_methods, reason = "a shell: it waits for processes")]

use super::owner::{NamespaceOwner, OldSockets, tool};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};
use tokio::net::{TcpSocket, TcpStream};

pub(crate) struct Namespace {
    keeper: Arc<NamespaceOwner>,
    /// By which the keeper knows it.
    place: usize,
    network: File,
    /// The device and the inode of `network`.
    identity: (u64, u64),
}

impl Namespace {
    pub(super) fn new(
        keeper: Arc<NamespaceOwner>,
        index: usize,
        network: OwnedFd,
    ) -> io::Result<Self> {
        let network = File::from(network);
        let about = network.metadata()?;
        Ok(Self {
            keeper,
            place: index,
            network,
            identity: (about.dev(), about.ino()),
        })
    }

    /// The command that runs a program in here, in the current folder.
    pub(crate) fn enter(&self, program: &Path) -> anyhow::Result<Command> {
        let option = |name: &str, file: &dyn AsRawFd| {
            format!(
                "--{name}=/proc/{}/fd/{}",
                std::process::id(),
                file.as_raw_fd()
            )
        };
        let mut command = Command::new(tool("nsenter")?);
        if let Some(user) = &self.keeper.user {
            command
                .arg(option("user", user))
                .arg("--preserve-credentials");
        }
        command.args([
            option("net", &self.network),
            option("pid", &self.keeper.pid),
            option("mount", &self.keeper.mount),
        ]);
        // Entering a mount namespace changes the current folder.
        command.args(["--", "sh", "-c", "cd \"$0\"; exec \"$@\""]);
        command.arg(std::env::current_dir()?).arg(program);
        Ok(command)
    }

    /// Connects from here.
    pub(crate) async fn dial(self: Arc<Self>, to: SocketAddr) -> io::Result<TcpStream> {
        let socket =
            tokio::task::spawn_blocking(move || self.keeper.socket(self.place, OldSockets::Keep))
                .await??;
        TcpSocket::from_std_stream(socket.into()).connect(to).await
    }

    /// Removes the TCP sockets that killed processes have left in here.
    pub(crate) fn destroy_sockets(&self) -> io::Result<()> {
        self.keeper
            .socket(self.place, OldSockets::Destroy)
            .map(drop)
    }

    /// The IPv4 addresses at which anything in here listens for TCP.
    pub(crate) fn listening(&self) -> Vec<SocketAddr> {
        let table = self
            .processes()
            .find_map(|id| fs::read_to_string(format!("/proc/{id}/net/tcp")).ok());
        let address = |line: &str| {
            let mut words = line.split_whitespace().skip(1);
            let (ip, port) = words.next()?.split_once(':')?;
            let ip = u32::from_str_radix(ip, 16).ok()?.to_ne_bytes();
            (words.nth(1)? == LISTEN).then_some((ip, u16::from_str_radix(port, 16).ok()?).into())
        };
        table
            .unwrap_or_default()
            .lines()
            .filter_map(address)
            .collect()
    }

    /// Signals every process in here, except the one with the id `spared`.
    pub(crate) fn signal(&self, signal: Signal, spared: Option<u32>) {
        for id in self.processes().filter(|id| Some(*id) != spared) {
            // An error means that it has just ended.
            let _ = i32::try_from(id)
                .ok()
                .and_then(Pid::from_raw)
                .map(|pid| kill_process(pid, signal));
        }
    }

    /// Kills every process in here, also those that are started meanwhile.
    pub(crate) fn empty(&self, within: Duration) {
        let deadline = Instant::now() + within;
        while self.processes().next().is_some() && Instant::now() < deadline {
            self.signal(Signal::KILL, None);
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    fn processes(&self) -> impl Iterator<Item = u32> {
        let all = fs::read_dir("/proc").into_iter().flatten().flatten();
        let ids = all.filter_map(|process| process.file_name().to_str()?.parse().ok());
        // The keeper, the first process of its PID namespace, only visits.
        let is_keeper = |id| {
            let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
            status
                .lines()
                .any(|line| line.starts_with("NSpid:") && line.ends_with("\t1"))
        };
        ids.filter(move |id| {
            let network = fs::metadata(format!("/proc/{id}/ns/net"));
            network.is_ok_and(|it| (it.dev(), it.ino()) == self.identity) && !is_keeper(*id)
        })
    }
}

/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";
