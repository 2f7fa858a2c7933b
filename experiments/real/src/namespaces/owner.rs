//! The process that makes the namespaces of a run and keeps them alive, and how the runner talks to it.
//!
//! Its standard input is a Unix socket. It first sends the files of its own user, PID and mount namespaces, and then for each
//! participant those of its network namespace and its packet socket. After that, it answers each pair of bytes, the place of a
//! participant and an `OldSockets`, with a TCP socket of that participant's namespace.

use crate::descriptors::{receive, send};
use anyhow::{Context as _, anyhow, bail, ensure};
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{self as packet, SockFlag, SockProtocol, SockType};
use rustix::net::sockopt::{set_socket_recv_buffer_size, set_socket_recv_buffer_size_force};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use rustix::process::{WaitOptions, geteuid, wait};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_store::system::installed;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};

/// The runner's side.
pub(super) struct NamespaceOwner {
    line: Mutex<(UnixStream, Child)>,
    /// `None` if the runner is root, and needs no user namespace.
    pub(super) user: Option<OwnedFd>,
    pub(super) pid: OwnedFd,
    pub(super) mount: OwnedFd,
}

/// What becomes of the TCP sockets that a namespace already has.
#[derive(Clone, Copy)]
pub(super) enum OldSockets {
    Keep,
    Destroy,
}

/// The network namespace and the packet socket of each participant.
type NamespaceDescriptors = Vec<(OwnedFd, OwnedFd)>;

impl NamespaceOwner {
    pub(super) fn start(addresses: &[Ipv4Addr]) -> anyhow::Result<(Self, NamespaceDescriptors)> {
        for name in ["unshare", "nsenter", "ip"] {
            tool(name).class(ErrorClass::Process)?;
        }
        // Root in a container may lack the right to make namespaces, and yet be allowed a user namespace.
        let as_root = geteuid()
            .is_root()
            .then(|| Self::start_as(&[], addresses).ok());
        let started = as_root
            .flatten()
            .map_or_else(|| Self::start_as(AS_USER, addresses), Ok);
        started
            .map_err(|error| {
                anyhow!(
                    "network namespaces cannot be made: {error:#}{}; {INSTEAD}",
                    why_not()
                )
            })
            .class(ErrorClass::Process)
    }

    fn start_as(
        user: &[&str],
        addresses: &[Ipv4Addr],
    ) -> anyhow::Result<(Self, NamespaceDescriptors)> {
        let (line, far) = UnixStream::pair()?;
        line.set_read_timeout(Some(ANSWERED_WITHIN))?;
        let addresses: Vec<_> = addresses.iter().map(Ipv4Addr::to_string).collect();
        let mut child = Command::new(tool("unshare")?)
            .args(user)
            .args([
                "--net",
                "--pid",
                "--fork",
                "--kill-child",
                "--mount-proc",
                "--",
            ])
            .arg(std::env::current_exe()?)
            .args([ROLE, "--supervised", &addresses.join(",")])
            .stdin(OwnedFd::from(far))
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let next = || receive(&line);
        let receive_all = || {
            let own = (next()?, next()?, next()?);
            let files = addresses.iter().map(|_| Ok((next()?, next()?)));
            io::Result::Ok((own, files.collect::<io::Result<_>>()?))
        };
        let ((own_user, pid, mount), files) = match receive_all() {
            Ok(all) => all,
            Err(error) => {
                // It has ended already, unless it hangs.
                let _ = child.kill();
                let said = child.wait_with_output()?.stderr;
                let said = String::from_utf8_lossy(&said);
                ensure!(
                    said.trim().is_empty(),
                    "{}",
                    said.trim().trim_start_matches("tidemark: ")
                );
                bail!(error)
            }
        };
        let user = (!user.is_empty()).then_some(own_user);
        Ok((
            Self {
                line: Mutex::new((line, child)),
                user,
                pid,
                mount,
            },
            files,
        ))
    }

    /// A new TCP socket in the namespace of the participant at this place.
    pub(super) fn socket(&self, index: usize, old: OldSockets) -> io::Result<OwnedFd> {
        let line = &mut self.line().0;
        line.write_all(&[u8::try_from(index).map_err(io::Error::other)?, old as u8])?;
        receive(line)
    }

    pub(super) fn check(&self) -> anyhow::Result<()> {
        match self.line().1.try_wait()? {
            Some(status) => bail!("the process that keeps the namespaces died: {status}"),
            None => Ok(()),
        }
    }

    /// Returns when every process in the namespaces has ended.
    pub(super) fn end(&self) {
        let (line, child) = &mut *self.line();
        // Both fail only if it has ended already.
        let _ = line.shutdown(Shutdown::Both);
        let _ = child.wait();
    }

    fn line(&self) -> MutexGuard<'_, (UnixStream, Child)> {
        self.line.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The keeper's side: makes a namespace for each of these addresses, and serves the runner until it is gone.
pub fn keep(addresses: &str) -> anyhow::Result<()> {
    // Anywhere else, it would add devices to the machine's own network.
    ensure!(std::process::id() == 1, "only a run can start this command");
    let mut line = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    for kind in ["user", "pid", "mnt"] {
        send(&line, File::open(format!("/proc/self/ns/{kind}"))?.as_fd())?;
    }
    let home = File::open("/proc/self/ns/net")?;
    let mut networks = Vec::new();
    for (place, address) in addresses.split(',').enumerate() {
        let device = format!("port{place}");
        let network = plug(&device, address.parse()?)?;
        // Without this, a server that is not root cannot use a port like 80.
        within(&network, &home, || {
            fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0").or(Ok(()))
        })?;
        send(&line, network.as_fd())?;
        send(&line, packet_socket(&device)?.as_fd())?;
        networks.push(network);
    }
    let mut request = [0; 2];
    while line.read_exact(&mut request).is_ok() {
        let network = networks
            .get(usize::from(request[0]))
            .context("there is no such namespace")?;
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = within(network, &home, || {
            if request[1] == OldSockets::Destroy as u8 {
                // A kernel without `INET_DIAG_DESTROY` keeps them.
                let _ = tool("ss").map(|ss| Command::new(ss).args(["--kill", "-tan"]).output());
            }
            Ok(socket_with(
                AddressFamily::INET,
                SocketType::STREAM,
                flags,
                None,
            )?)
        })?;
        send(&line, socket.as_fd())?;
        // The first process of a PID namespace inherits those whose parents have ended.
        while wait(WaitOptions::NOHANG).is_ok_and(|ended| ended.is_some()) {}
    }
    Ok(())
}

/// The Ethernet address that goes with an IP address.
pub(super) fn mac(address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    [2, 0, a, b, c, d]
}

/// Finds a program that namespaces need.
pub(super) fn tool(name: &str) -> anyhow::Result<PathBuf> {
    let package = if name == "ip" {
        "iproute2"
    } else {
        "util-linux"
    };
    let found = installed(&[name], vec!["/usr/sbin".into(), "/sbin".into()]);
    found.with_context(|| format!("network namespaces need the program {name}; on Debian and Ubuntu: apt-get install {package}"))
}

/// Makes a network namespace with this address, whose only device leads to `device` in this one.
fn plug(device: &str, address: Ipv4Addr) -> anyhow::Result<File> {
    let ip = tool("ip")?;
    let mut inside = Command::new(tool("unshare")?);
    inside
        .args(["--net", "--", "sh", "-c", "echo && exec \"$0\" -batch -"])
        .arg(&ip);
    let mut inside = inside
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    // Its first line says that it is in the new namespace.
    let mut said = inside.stdout.take().context("it has no output")?;
    said.read_exact(&mut [0]).context("unshare failed")?;
    let (pid, mac) = (
        inside.id(),
        mac(address).map(|byte| format!("{byte:02x}")).join(":"),
    );
    let network = File::open(format!("/proc/{pid}/ns/net"))?;
    // Otherwise TCP leaves it to the device to split its segments, and the switch could not send them on.
    let pair = format!(
        "link add {device} up type veth peer name eth0 address {mac} gso_max_segs 1 netns {pid}"
    );
    ensure!(
        Command::new(&ip)
            .args(pair.split(' '))
            .stdin(Stdio::null())
            .status()?
            .success(),
        "ip {pair} failed"
    );
    let commands = format!("link set lo up\naddress add {address}/16 dev eth0\nlink set eth0 up\n");
    inside
        .stdin
        .take()
        .context("it has no input")?
        .write_all(commands.as_bytes())?;
    ensure!(
        inside.wait()?.success(),
        "ip could not give a namespace the address {address}"
    );
    Ok(network)
}

/// A socket that reads and writes the frames of a device.
fn packet_socket(device: &str) -> anyhow::Result<OwnedFd> {
    let socket = packet::socket(
        packet::AddressFamily::Packet,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::EthAll,
    );
    let socket = socket.context("a packet socket cannot be opened")?;
    let mut addresses = getifaddrs()?.filter(|it| it.interface_name == device);
    let address = addresses.find_map(|it| it.address?.as_link_addr().copied());
    packet::bind(
        socket.as_raw_fd(),
        &address.with_context(|| format!("there is no device {device}"))?,
    )?;
    // Only root may exceed the system's limit.
    set_socket_recv_buffer_size_force(&socket, BUFFER)
        .or_else(|_| set_socket_recv_buffer_size(&socket, BUFFER))?;
    Ok(socket)
}

/// Does something in a network namespace, and returns home: whatever is in there is killed with its node.
fn within<T>(network: &File, home: &File, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
    let done = work();
    move_into_link_name_space(home.as_fd(), Some(LinkNameSpaceType::Network))?;
    done
}

/// The setting of this machine that forbids user namespaces, as the end of a sentence; empty if none is known to.
fn why_not() -> String {
    let is_set = |(name, value): &&(&str, &str)| {
        let now = fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/")));
        now.is_ok_and(|now| now.trim() == *value)
    };
    let setting = FORBIDDING.iter().find(is_set);
    setting.map_or_else(String::new, |(name, value)| {
        format!("; sysctl {name} is {value}, which forbids user namespaces")
    })
}

/// The word in place of a command that starts the keeper.
pub const ROLE: &str = "namespaces";
/// Servers keep the user's own id. Only the keeper has the rights of root in there.
const AS_USER: &[&str] = &["--user", "--map-current-user", "--keep-caps"];
const FORBIDDING: [(&str, &str); 3] = [
    ("user.max_user_namespaces", "0"),
    ("kernel.unprivileged_userns_clone", "0"),
    ("kernel.apparmor_restrict_unprivileged_userns", "1"),
];
const INSTEAD: &str =
    "run as root (in a container, a privileged one), or use the fault proxy: --backend real";
const ANSWERED_WITHIN: Duration = Duration::from_secs(30);
const BUFFER: usize = 4 << 20;
