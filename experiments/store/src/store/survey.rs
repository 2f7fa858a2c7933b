//! Checks all servers of a measurement before its first write: logins, roles, rights, and who answers behind each address.

use super::attached::Servers;
use super::facts::{Facts, Role};
use super::followed::{Duty, Followed, Inspected, Over, Setup, Survey, Surveyed};
use super::mark::BEAT;
use super::register::late;
use super::{Address, Attached, Soon};
use anyhow::{Context as _, anyhow, bail, ensure};
use std::sync::Arc;
use std::time::Duration;
use tidemark_node::request::Refusal;
use tokio::time::{sleep, timeout};

/// Checks a primary and its replicas, and writes nothing. `dial` makes the client of a server.
pub async fn inspect<S: Inspected>(
    addresses: Vec<Address>,
    setup: &Setup,
    dial: impl Fn(Address) -> anyhow::Result<S>,
) -> anyhow::Result<Arc<dyn Followed>> {
    let system = addresses.first().context("there is no server")?.system();
    ensure!(
        system.has_databases || setup.schema.is_none() && setup.table.is_none(),
        "{} has no tables; leave out --schema and --table",
        system.scheme
    );
    let (mut up, mut down, mut all) = (Vec::new(), setup.down.clone(), Vec::new());
    // The store's own client passes over a host in a list that is down.
    for address in &addresses {
        match address.is_listed && address.dial_plainly().await.is_err() {
            true => down.push(address.place()),
            false => up.push(address.clone()),
        }
    }
    let has_first = up
        .first()
        .is_some_and(|first| first.is_listed == addresses[0].is_listed);
    for (number, mut address) in (if has_first { up } else { addresses })
        .into_iter()
        .enumerate()
    {
        address.is_spread = number > 0 && !address.is_listed;
        address.is_measured = true;
        let server = dial(address.clone())?;
        let facts = tried(&address, server.facts(Over::New)).await;
        let mut facts = facts.with_context(|| cannot(number, &address))?;
        // A replica that has just started needs a moment to connect.
        for _ in 0..CONNECTED_WITHIN.div_duration_f64(LOOK_EVERY) as u32 {
            if number == 0 || facts.stopped.is_none() {
                break;
            }
            sleep(LOOK_EVERY).await;
            let again = tried(&address, server.facts(Over::New)).await;
            facts = again.with_context(|| cannot(number, &address))?;
            server.narrow();
        }
        let surveyed = Surveyed {
            connections: connections(&address, &facts),
            address,
            behind: vec![facts],
        };
        all.push((server, surveyed, 1));
    }
    let is_listed_primary =
        |it: &Surveyed| it.address.is_listed && it.behind[0].role == Role::Primary;
    if let Some(primary) = all.iter().position(|(_, it, _)| is_listed_primary(it))
        && all[0].1.address.is_listed
    {
        all[..=primary].rotate_right(1);
    }
    for (server, surveyed, opened) in &mut all {
        *opened = look_behind(server, surveyed).await;
    }
    let surveyed: Vec<_> = all.iter().map(|(_, surveyed, _)| surveyed).collect();
    judge(&surveyed)?;
    let is_subscriber = |it: &&&Surveyed| it.behind[0].role == Role::Subscriber;
    let subscribers = surveyed[1..].iter().filter(is_subscriber).count();
    let prefix = setup.mark.prefix() + &surveyed[0].behind[0].key_tag;
    let (key, mut notes) = (prefix.clone() + BEAT, Vec::new());
    // The primary comes last, because it relies on what subscribers have said.
    for (number, (server, Surveyed { address, .. }, _)) in all.iter().enumerate().rev() {
        let duty = match number {
            0 => Duty::Writes { subscribers },
            _ => Duty::Reads,
        };
        let vetted = tried(address, server.vet(duty, key.as_bytes())).await;
        notes.extend(vetted.with_context(|| cannot(number, address))?);
    }
    let (primary, Surveyed { address, .. }, _) = &all[0];
    // A user without the right to list them may still measure.
    let leftovers = tried(address, primary.leftovers()).await;
    let intent = primary.intent();
    let (servers, surveyed) = all
        .into_iter()
        .map(|(server, surveyed, opened)| ((server, opened), surveyed))
        .unzip();
    let survey = Survey {
        servers: surveyed,
        own_figure: S::OWN_FIGURE,
        intent,
        leftovers: leftovers.unwrap_or_default(),
        down,
        notes,
    };
    Ok(Arc::new(Servers::new(
        servers,
        survey,
        (setup.mark, prefix),
    )))
}

/// Checks the servers, and prepares the primary. Its keys expire after the given time.
pub fn attach(
    addresses: Vec<Address>,
    expiry: Duration,
) -> Soon<anyhow::Result<Arc<dyn Attached>>> {
    Box::pin(async move {
        let dialect = addresses.first().context("there is no server")?.dialect();
        let setup = Setup {
            expiry,
            ..Setup::default()
        };
        let store = (dialect.inspect)(addresses, setup).await?.swap_remove(0);
        store.prepare().await?;
        Ok(store as Arc<dyn Attached>)
    })
}

/// Leaves at least half of a server's free connections to others.
fn connections(address: &Address, facts: &Facts) -> usize {
    let most = u64::from(address.connections().get());
    let spare = facts.free_connections.map_or(most, |free| 1 + free / 2);
    most.min(spare) as usize
}

/// Opens a few more connections, since a balancer may give each to another server. Returns how many were open at once.
async fn look_behind(server: &impl Inspected, surveyed: &mut Surveyed) -> usize {
    let mut opened = 1;
    while opened < surveyed.connections.min(TRIES + 2 * surveyed.behind.len()) {
        let Ok(Ok(facts)) = timeout(ANOTHER_WITHIN, server.facts(Over::New)).await else {
            // A pooler lets a client wait if it has no connection left. Others need them too.
            surveyed.connections = opened.div_ceil(2);
            server.narrow();
            break;
        };
        opened += 1;
        if (surveyed.behind.iter()).all(|known| known.identity != facts.identity) {
            surveyed.behind.push(facts);
        }
    }
    if surveyed.behind.len() == 1 {
        server.narrow();
    }
    opened
}

/// Refuses servers whose roles do not fit their places in the list.
fn judge(servers: &[&Surveyed]) -> anyhow::Result<()> {
    let primary = &servers[0].behind[0];
    let others: Vec<_> = servers[1..].iter().flat_map(|it| &it.behind).collect();
    let mut written = servers[0].behind.iter();
    if let Some(why) = written.find_map(|facts| facts.unfit_to_write(&others)) {
        bail!("{}: {why}", cannot(0, &servers[0].address));
    }
    for (
        number,
        Surveyed {
            address, behind, ..
        },
    ) in servers.iter().enumerate().skip(1)
    {
        // An address for readers may lead to the primary too.
        let is_primary = |it: &&Facts| !it.identity.is_empty() && it.identity == primary.identity;
        let why =
            match servers[0].behind.len() == 1 && behind.iter().all(|facts| is_primary(&facts)) {
                true => Some("it leads to the primary itself, not to a replica".to_owned()),
                false => (behind.iter().filter(|facts| !is_primary(facts)))
                    .find_map(|facts| facts.unfit_to_read(primary)),
            };
        if let Some(why) = why {
            bail!("{}: {why}", cannot(number, address));
        }
    }
    // One that stands still is only a row among the others.
    match others.first().and_then(|facts| facts.stopped.as_ref()) {
        Some(why) if others.iter().all(|facts| facts.stopped.is_some()) => {
            bail!("{} stands still: {why}", servers[1].address.place())
        }
        _ => Ok(()),
    }
}

pub(super) fn cannot(number: usize, address: &Address) -> String {
    let verb = if number == 0 {
        "written to"
    } else {
        "read from"
    };
    format!("{} cannot be {verb}", address.place())
}

/// Runs a step before or after the measurement, which may have to connect first.
pub(super) async fn tried<T>(
    address: &Address,
    step: impl Future<Output = Result<T, Refusal>>,
) -> anyhow::Result<T> {
    let done = timeout(address.dialled_within() + ANSWERED_WITHIN, step).await;
    let done = done.unwrap_or_else(|_| Err(late()));
    done.map_err(|refusal| anyhow!("{}", refusal.message))
}

/// How many connections are tried at an address, besides two for each server that is found there.
const TRIES: usize = 4;
const ANOTHER_WITHIN: Duration = Duration::from_secs(1);
const CONNECTED_WITHIN: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(500);
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);
