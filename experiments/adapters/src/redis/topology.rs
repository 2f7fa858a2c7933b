//! Finds the servers to measure, if an address is that of a sentinel or of a node in a cluster.
//!
//! Reference: <https://redis.io/docs/latest/develop/reference/sentinel-clients/>; <https://redis.io/docs/latest/commands/cluster-nodes/>.

use super::RedisClient;
use super::connection::{RespReply, ServerInfo};
use anyhow::{Context as _, anyhow, bail};
use std::sync::Arc;
use std::time::Duration;
use tidemark_store as store;
use tidemark_store::{Address, MonitoredCluster, PasswordSource, WritePermissions};
use tokio::time::timeout;

pub(super) async fn inspect(
    addresses: Vec<Address>,
    mut setup: WritePermissions,
) -> anyhow::Result<Vec<Arc<dyn MonitoredCluster>>> {
    let first = addresses.first().context("there is no server")?;
    let is_sentinel = !first.login.options.is_empty();
    // What goes wrong here is told by the check of the servers.
    let mut info = ServerInfo::new();
    for address in [&for_sentinel(first), first]
        .into_iter()
        .filter(|_| !is_sentinel)
    {
        if info.is_empty() {
            info = ask(address, &[b"INFO"])
                .await
                .map(RespReply::info)
                .unwrap_or_default();
        }
    }
    let mode = info.get("redis_mode").or(info.get("server_mode"));
    let shards = match mode.map(String::as_str) {
        Some("cluster") => shards(&addresses, &mut setup.down).await?,
        Some("sentinel") => vec![watched(&addresses, &mut setup.down).await?],
        _ if is_sentinel => vec![watched(&addresses, &mut setup.down).await?],
        _ => vec![addresses],
    };
    let (mut all, expiry) = (Vec::new(), setup.expiry);
    for shard in shards {
        let latest_clock = Arc::default();
        let dial = |mut address: Address| {
            // All databases share one offset, and a user for monitoring may have no right to `SELECT`.
            address
                .login
                .database
                .take_if(|_| setup.poll_every.is_some());
            Ok(RedisClient::measured(
                address,
                expiry,
                Arc::clone(&latest_clock),
            ))
        };
        all.push(store::inspect(shard, &setup, dial).await?);
        setup.down.clear();
    }
    Ok(all)
}

/// The login in an address is that of the servers. A sentinel may need none, or its own.
fn for_sentinel(address: &Address) -> Address {
    let mut own = address.clone();
    (own.login.user, own.login.is_user_doubtful) = (None, false);
    own.login.password =
        PasswordSource::given(address.option("sentinelpassword").map(str::to_owned));
    own
}

/// Asks a server that only tells where the others are.
async fn ask(address: &Address, words: &[&[u8]]) -> anyhow::Result<RespReply> {
    let mut address = address.clone();
    address.login.database = None;
    let (place, server) = (
        address.place(),
        RedisClient::measured(address, Duration::ZERO, Arc::default()),
    );
    let answer = timeout(ANSWERED_WITHIN, server.ask(words)).await;
    let answer = answer.map_err(|_| anyhow!("{place}: no answer in time"))?;
    answer.map_err(|refusal| anyhow!("{place}: {}", refusal.message))
}

/// The primary and the replicas that the first sentinel knows that answers.
async fn watched(sentinels: &[Address], down: &mut Vec<String>) -> anyhow::Result<Vec<Address>> {
    let mut last = anyhow!("there is no sentinel");
    for address in sentinels {
        for sentinel in [&for_sentinel(address), address] {
            match ask(sentinel, &[b"SENTINEL", b"MASTERS"]).await {
                Ok(primaries) => {
                    return of_sentinel(sentinel, address, records(primaries), down).await;
                }
                Err(error) => last = error,
            }
            if !last.to_string().contains("NOAUTH") {
                break;
            }
        }
    }
    Err(last.context("no sentinel can be asked"))
}

async fn of_sentinel(
    sentinel: &Address,
    address: &Address,
    primaries: Vec<ServerInfo>,
    down: &mut Vec<String>,
) -> anyhow::Result<Vec<Address>> {
    let get = |server: &ServerInfo, name: &str| server.get(name).cloned().unwrap_or_default();
    let wanted = address.option("master");
    let fits = |it: &&ServerInfo| wanted.is_none_or(|wanted| get(it, "name") == wanted);
    let [primary] = primaries.iter().filter(fits).collect::<Vec<_>>()[..] else {
        let names: Vec<_> = primaries.iter().map(|it| get(it, "name")).collect();
        bail!(
            "{} is a sentinel that watches {names:?}; name one of them, as in {}?master={}",
            address.place(),
            address,
            names.first().map_or("mymaster", String::as_str)
        );
    };
    let name = get(primary, "name");
    let replicas = records(ask(sentinel, &[b"SENTINEL", b"SLAVES", name.as_bytes()]).await?);
    let at = |server: &ServerInfo| {
        address.beside(
            &get(server, "ip"),
            get(server, "port").parse().unwrap_or_default(),
        )
    };
    let (gone, up): (Vec<_>, Vec<_>) = replicas
        .iter()
        .partition(|it| get(it, "flags").contains("down"));
    down.extend(gone.into_iter().map(|it| at(it).place()));
    let mut up: Vec<_> = up.into_iter().map(at).collect();
    up.sort_by_key(Address::place);
    Ok([vec![at(primary)], up].concat())
}

/// Lists in which names and values take turns.
fn records(answer: RespReply) -> Vec<ServerInfo> {
    let record = |record: RespReply| {
        let mut words = record.list().into_iter().map(RespReply::text);
        std::iter::from_fn(|| words.next().zip(words.next())).collect()
    };
    answer.list().into_iter().map(record).collect()
}

/// Each primary of a cluster with its replicas: those that are listed, or all if no replica is.
async fn shards(listed: &[Address], down: &mut Vec<String>) -> anyhow::Result<Vec<Vec<Address>>> {
    let mut known = Vec::new();
    for address in listed {
        let Ok(nodes) = ask(address, &[b"CLUSTER", b"NODES"]).await else {
            return Ok(vec![listed.to_vec()]);
        };
        known.push((address, nodes.text()));
    }
    let own: Vec<_> = (known.iter())
        .filter_map(|(address, nodes)| {
            Some((
                ClusterNode::all(nodes).find(|it| it.is("myself"))?,
                (*address).clone(),
            ))
        })
        .collect();
    let mut nodes = own.clone();
    if listed.len() == 1 || own.iter().all(|(node, _)| node.is("master")) {
        let others =
            ClusterNode::all(&known[0].1).filter(|it| own.iter().all(|(node, _)| node.id != it.id));
        for node in others.filter(|it| !it.is("noaddr") && !it.is("handshake")) {
            let place = node
                .place
                .split('@')
                .next()
                .and_then(|it| it.rsplit_once(':'));
            let (host, port) = place.context("the cluster names a node without an address")?;
            let address = listed[0].beside(host, port.parse()?);
            match node.is("fail") {
                true => down.push(address.place()),
                false => nodes.push((node, address)),
            }
        }
    }
    let primaries = nodes
        .iter()
        .filter(|(node, _)| node.is("master") && !node.slots.is_empty());
    let mut shards: Vec<_> = primaries
        .map(|(node, address)| (node.id, vec![address.clone()]))
        .collect();
    for (node, address) in nodes.iter().filter(|(node, _)| node.is("slave")) {
        let shard = shards.iter_mut().find(|(id, _)| *id == node.primary);
        let foreign = || {
            format!(
                "{} is no replica of a primary that is listed and up; name a single node to measure the whole cluster",
                address.place()
            )
        };
        shard.with_context(foreign)?.1.push(address.clone());
    }
    anyhow::ensure!(!shards.is_empty(), "no primary of the cluster has slots");
    Ok(shards.into_iter().map(|(_, shard)| shard).collect())
}

/// A hash tag that puts keys into a slot of the server that has listed these nodes; empty if it has none.
pub(super) fn tag(nodes: &str) -> String {
    let own = ClusterNode::all(nodes).find(|node| node.is("myself"));
    let slots = own.map(|own| own.slots).unwrap_or_default();
    let tags = (0..MOST_TAGS).take_while(|_| !slots.is_empty());
    let mut tags = tags.map(|number| number.to_string());
    let found = tags.find(|tag| {
        slots
            .iter()
            .any(|(from, to)| (*from..=*to).contains(&slot(tag)))
    });
    found.map(|tag| format!("{{{tag}}}")).unwrap_or_default()
}

/// A line of `CLUSTER NODES`.
#[derive(Clone)]
struct ClusterNode<'a> {
    id: &'a str,
    place: &'a str,
    flags: &'a str,
    primary: &'a str,
    /// The first and the last slot of each range.
    slots: Vec<(u16, u16)>,
}

impl<'a> ClusterNode<'a> {
    fn all(nodes: &'a str) -> impl Iterator<Item = Self> {
        nodes.lines().filter_map(|line| {
            let mut words = line.split(' ');
            let range = |range: &str| {
                let (from, to) = range.split_once('-').unwrap_or((range, range));
                from.parse().ok().zip(to.parse().ok())
            };
            Some(Self {
                id: words.next()?,
                place: words.next()?,
                flags: words.next()?,
                primary: words.next()?,
                slots: words.skip(4).filter_map(range).collect(),
            })
        })
    }

    fn is(&self, flag: &str) -> bool {
        self.flags.split(',').any(|other| other == flag)
    }
}

/// CRC16 (XMODEM), modulo the number of slots.
fn slot(tag: &str) -> u16 {
    let shift = |crc: u16, _| (crc << 1) ^ if crc >> 15 == 1 { 0x1021 } else { 0 };
    let add = |crc: u16, byte: u8| (0..8).fold(crc ^ (u16::from(byte) << 8), shift);
    tag.bytes().fold(0, add) % 16_384
}

const ANSWERED_WITHIN: Duration = Duration::from_secs(5);
/// Every slot has a number below this one.
const MOST_TAGS: u32 = 200_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_leads_to_a_slot_of_the_server() {
        assert_eq!(slot("123456789"), 0x31c3);
        let nodes = "a :1@2 master - 0 0 1 connected 0-98\nb :3@4 myself,master - 0 0 2 connected 99 [7-<-a]";
        assert_eq!(slot(tag(nodes).trim_matches(['{', '}'])), 99);
        let reached: std::collections::BTreeSet<_> =
            (0..MOST_TAGS).map(|it| slot(&it.to_string())).collect();
        assert_eq!(reached.len(), 16_384);
    }
}
