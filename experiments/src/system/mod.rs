//! The seam of systems under test: Tidemark's own nodes, or the servers of another store.

mod command;
mod etcd;
mod maelstrom;
mod mysql;
mod postgres;
mod redis;
mod tidemark;

pub(crate) use maelstrom::EXAMPLES;
pub(crate) use tidemark::{Links, feed, kv};

use crate::store::{Address, Attached, Soon, Store};
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::config::Choice;
use tidemark_proto::id::NodeId;
use tidemark_proto::registry::{Entry, OptionError, Options, find};

/// A store that is not Tidemark's own: what a plan can ask of it, and how to run it.
pub struct ForeignStore {
    /// Whether only n1 takes writes, unless gateways say otherwise.
    pub has_primary: bool,
    /// Whether a write is acknowledged as soon as the primary has it.
    pub acknowledges_at_once: bool,
    /// Whether stopping a node's process stops the whole node.
    pub can_pause: bool,
    /// What gateways are in this store; `None` if it has none.
    pub gateways: Option<&'static str>,
    /// What runs.
    pub nodes: Nodes,
}

/// The nodes of a store that is not Tidemark's own.
pub enum Nodes {
    /// Servers. The proxy sees only the bytes between them.
    Servers(Box<dyn ForeignSystem>),
    /// Programs that exchange messages on standard input and output, started by this command.
    Programs(Vec<String>),
}

/// How to start the servers of a store that is not Tidemark's own.
pub trait ForeignSystem: Send {
    /// The names of the program, any of which will do, and the Debian package that has it, if there is one.
    fn program(&self) -> (Vec<&str>, &str);
    /// Where its program may be if it is not on the PATH.
    fn folders(&self) -> Vec<PathBuf> {
        Vec::new()
    }
    /// The port of a server that the others dial, if all of them dial the same address; `None` if each dials one of its own.
    fn shared_port(&self, has_gateways: bool) -> Option<SharedPort>;
    /// Prepares the data folder of a node's server, and returns the command that starts the server.
    fn command(&self, program: &Path, seat: &Seat) -> anyhow::Result<Vec<String>>;
    /// Returns once the server takes part in the cluster.
    fn ready(&self, seat: &Seat) -> Soon<anyhow::Result<()>>;
    /// How to hear of the writes that arrive at a server; `None` if servers do not tell.
    fn arrivals(&self) -> Option<Listen> {
        None
    }
    /// Connects the clients. The map has the address to dial for each link.
    fn connect(&self, links: &BTreeMap<(NodeId, NodeId), String>)
    -> anyhow::Result<Arc<dyn Store>>;
}

/// Listens to the server at an address until the connection ends.
pub type Listen = fn(String, Heard) -> Soon<()>;

/// Is given the key and the value of each write.
pub type Heard = Arc<dyn Fn(&[u8], &[u8]) + Send + Sync>;

/// A port that all other servers dial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedPort {
    /// The one that clients use too.
    OfClients,
    /// One for servers only.
    OfServers,
}

/// A node's place in a cluster of foreign servers.
#[derive(Clone, Debug)]
pub struct Seat {
    /// The node.
    pub id: NodeId,
    /// The loopback port that its server must listen on.
    pub port: u16,
    /// The port for the other servers, if it is not the one for clients.
    pub peer_port: Option<u16>,
    /// An existing folder for its data.
    pub data: PathBuf,
    /// The address to dial for each other node. If all dial the same address, this node's own is there too.
    pub links: BTreeMap<NodeId, String>,
}

impl Seat {
    /// The address of n1; `None` if this node is n1.
    fn primary(&self) -> Option<&String> {
        let first = NodeId::node(1);
        self.links.get(&first).filter(|_| self.id != first)
    }
}

/// Builds a system from its options; `None` for Tidemark's own nodes.
pub type Build = fn(&Options) -> Result<Option<ForeignStore>, OptionError>;

/// Every system that a run can start.
pub const ENTRIES: &[Entry<Build>] = &[
    tidemark::ENTRY,
    redis::ENTRY,
    etcd::ENTRY,
    postgres::ENTRY,
    mysql::ENTRY,
    maelstrom::ENTRY,
    command::ENTRY,
];

/// The name of the system that a plan runs by default.
pub const OWN: &str = tidemark::ENTRY.name;

/// Builds the system of a plan.
pub fn build(system: &Choice) -> anyhow::Result<Option<ForeignStore>> {
    let entry = find("system", ENTRIES, &system.kind)?;
    Ok((entry.build)(&system.options)?)
}

/// Finds a program by any of these names, on the PATH or in one of these folders.
pub(crate) fn installed(names: &[&str], folders: Vec<PathBuf>) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders: Vec<_> = std::env::split_paths(&path).chain(folders).collect();
    let programs = names.iter();
    let mut programs = programs.flat_map(|name| folders.iter().map(move |it| it.join(name)));
    programs.find(|program| program.is_file())
}

/// Runs a program that prepares a server.
fn run(command: &[String]) -> anyhow::Result<()> {
    let (program, arguments) = command.split_first().context("the command is empty")?;
    let mut run = Command::new(program);
    let ran = run.args(arguments).stdin(Stdio::null()).output();
    let ran = ran.with_context(|| format!("{program} cannot be run"))?;
    let said = String::from_utf8_lossy(&ran.stderr);
    ensure!(
        ran.status.success(),
        "{} failed: {}",
        command.join(" "),
        said.trim()
    );
    Ok(())
}

/// Settings in a plan, with their values as text.
fn settings_of(config: &BTreeMap<String, Value>) -> impl Iterator<Item = (&str, String)> {
    config.iter().map(|(name, value)| {
        let text = value.as_str().map(str::to_owned);
        (name.as_str(), text.unwrap_or_else(|| value.to_string()))
    })
}

/// A kind of store that can be measured while it runs.
pub struct System {
    /// The scheme of its URLs.
    pub scheme: &'static str,
    /// The port that its servers listen on unless told otherwise.
    pub port: u16,
    /// What it is.
    pub about: &'static str,
    /// Whether a URL can name a database.
    pub has_databases: bool,
    /// Whether it keeps only one value of a key.
    pub one_value: bool,
    /// The command of its own client, with `{port}` for the server's port.
    pub client: &'static str,
    /// Connects clients to its servers, over the links between them.
    pub connect: Connect,
    /// Connects to its servers, n1 first, and fails if one of them cannot be used. Keys that are left behind must expire after
    /// this time, if the store can do that.
    pub attach: Attach,
}

/// Connects to the servers of a running store. Its keys expire after the given time.
pub type Attach = fn(Vec<Address>, Duration) -> Soon<anyhow::Result<Arc<dyn Attached>>>;

/// Connects clients to servers. The map has the address to dial for each link.
pub type Connect = fn(&BTreeMap<(NodeId, NodeId), String>) -> anyhow::Result<Arc<dyn Store>>;

/// Every kind of store that can be measured while it runs.
pub const SYSTEMS: &[System] = &[
    redis::SYSTEM,
    etcd::SYSTEM,
    postgres::SYSTEM,
    mysql::SYSTEM,
    tidemark::SYSTEM,
];
