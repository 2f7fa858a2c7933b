//! The sides of the comparison: a direct connection, the fault proxy and other proxies.

use crate::child::{Child, Journalling};
use crate::load::Load;
use serde_json::json;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::wire::netfuzz_client::NetfuzzClient;
use tidemark_core::wire::{Link, LoadRequest, OpenRequest};

/// Another proxy, such as nginx, that is already running.
#[derive(Clone)]
pub(crate) struct Rival {
    name: String,
    address: SocketAddr,
    pid: u32,
}

impl FromStr for Rival {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts: Vec<_> = text.split('=').collect();
        let [name, address, pid] = parts[..] else {
            return Err(format!("{text:?} is not name=address=pid"));
        };
        let refuse = |error: &dyn std::fmt::Display| format!("{text:?}: {error}");
        Ok(Self {
            name: name.to_owned(),
            address: address.parse().map_err(|error| refuse(&error))?,
            pid: pid.parse().map_err(|error| refuse(&error))?,
        })
    }
}

/// One way to reach the echo server: directly, or through one of the proxies.
pub(crate) struct Side {
    pub(crate) name: String,
    /// The address for unary calls.
    pub(crate) calls: SocketAddr,
    /// The address for streams; `None` if the side is measured with calls only.
    pub(crate) streams: Option<SocketAddr>,
    /// The id of the proxy's process; `None` for the direct connection. The CPU time of its children counts too.
    pid: Option<u32>,
    _child: Option<Child>,
}

impl Side {
    /// Starts the echo server and the variants of the fault proxy. Returns the server's process and all sides, with the direct connection
    /// first.
    pub(crate) async fn all(server: SocketAddr, rivals: Vec<Rival>) -> (Child, Vec<Self>) {
        let (child, server) = Child::start(&["server", &server.to_string()]);
        let mut sides = vec![Self {
            name: "direct".to_owned(),
            calls: server,
            streams: Some(server),
            pid: None,
            _child: None,
        }];
        for (journalling, tcp) in [
            (Journalling::Counted, false),
            (Journalling::Off, false),
            (Journalling::Off, true),
        ] {
            sides.push(Self::netfuzz(journalling, tcp, server).await);
        }
        sides.extend(rivals.into_iter().map(|rival| Self {
            streams: rival.name.contains("TCP").then_some(rival.address),
            name: rival.name,
            calls: rival.address,
            pid: Some(rival.pid),
            _child: None,
        }));
        (child, sides)
    }

    /// Starts the fault proxy as in a run: a network is loaded, but its only rule is not in force yet.
    async fn netfuzz(journalling: Journalling, tcp: bool, server: SocketAddr) -> Self {
        let (child, control) = Child::start(&["proxy", journalling.name()]);
        let mut control = NetfuzzClient::connect(format!("http://{control}"))
            .await
            .unwrap();
        let link = |from: &str, datagram| Link {
            tcp,
            service: String::new(),
            from: from.to_owned(),
            to: "n1".to_owned(),
            upstream: server.to_string(),
            datagram,
            port: 0,
        };
        let links = vec![link("c1", false), link("n2", true)];
        let opened = control
            .open(OpenRequest {
                links,
                callers: Vec::new(),
            })
            .await
            .unwrap();
        let listeners = opened.into_inner().listeners;
        let future_rule =
            json!({ "at": "1h", "for": "1s", "links": "all", "latency": { "constant": "1ms" } });
        let rules = json!({ "participants": ["c1", "n1", "n2"], "fault": [future_rule] });
        let request = LoadRequest {
            rules_json: rules.to_string(),
            seed: 7,
            epoch_ns: Clock::start().epoch_ns(),
        };
        control.load(request).await.unwrap();
        let address = |index: usize| listeners[index].parse().unwrap();
        Self {
            name: match (journalling, tcp) {
                (_, true) => "netfuzz, TCP".to_owned(),
                (Journalling::Counted, _) => "netfuzz".to_owned(),
                (Journalling::Off, _) => "netfuzz, no journal".to_owned(),
            },
            calls: address(0),
            streams: Some(address(1)),
            pid: Some(child.id()),
            _child: Some(child),
        }
    }

    /// True if this side is another proxy than Tidemark's.
    pub(crate) fn is_rival(&self) -> bool {
        self.pid.is_some() && self._child.is_none()
    }

    pub(crate) fn takes(&self, load: Load) -> bool {
        match load {
            Load::Calls(_) => true,
            Load::Stream => self.streams.is_some(),
        }
    }

    /// Returns the CPU time that the proxy and its children have used, over all threads.
    pub(crate) fn processor(&self) -> Option<Duration> {
        self.pid
            .map(|pid| process_tree(pid).into_iter().map(cpu_time).sum())
    }
}

/// The ids of a process and of all its descendants.
fn process_tree(pid: u32) -> Vec<u32> {
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    let children = children
        .split_whitespace()
        .flat_map(|child| process_tree(child.parse().unwrap()));
    [pid].into_iter().chain(children).collect()
}

/// Returns a process's user and system time: fields 14 and 15, in the kernel's ticks of 10 ms.
fn cpu_time(pid: u32) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let (_, after_name) = stat.rsplit_once(')').unwrap();
    let ticks = after_name.split_whitespace().skip(11).take(2);
    let ticks: u64 = ticks.map(|field| field.parse::<u64>().unwrap()).sum();
    Duration::from_millis(10 * ticks)
}
