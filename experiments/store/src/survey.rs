//! Checks all servers of a measurement before its first write: logins, roles, rights, and who answers behind each address.

use super::attached::AttachedServers;
use super::balancer::{BalancerProbe, look_behind};
use super::limiter::ConcurrencyLimiter;
use super::measurement_name::BEAT;
use super::monitoring::{
    ClusterSurvey, ConnectionChoice, MeasurementRole, MonitoredCluster, MonitoredServer,
    SurveyWarning, SurveyedServer, WritePermissions,
};
use super::read_only::ReadOnlyCluster;
use super::register::late;
use super::server_status::{Role, ServerStatus};
use super::{Address, AttachedStore, BoxFuture};
use anyhow::{Context as _, anyhow, bail, ensure};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_replica::request::Refusal;
use tokio::time::{sleep, timeout};

/// Checks a primary and its replicas, and writes nothing. `dial` makes the client of a server.
pub async fn inspect<S: MonitoredServer>(
    addresses: Vec<Address>,
    setup: &WritePermissions,
    dial: impl Fn(Address) -> anyhow::Result<S> + Sync,
) -> anyhow::Result<Arc<dyn MonitoredCluster>> {
    boxed_survey(addresses, setup, &|address| Ok(Box::new(dial(address)?))).await
}

type Dialer<'a> = &'a (dyn Fn(Address) -> anyhow::Result<Box<dyn MonitoredServer>> + Sync);
type SurveyResult = anyhow::Result<Arc<dyn MonitoredCluster>>;

/// Without the box, every crate that awaits the survey would compile it again.
fn boxed_survey<'a>(
    addresses: Vec<Address>,
    setup: &'a WritePermissions,
    dial: Dialer<'a>,
) -> Pin<Box<dyn Future<Output = SurveyResult> + Send + 'a>> {
    Box::pin(survey(addresses, setup, dial))
}

async fn survey(
    addresses: Vec<Address>,
    setup: &WritePermissions,
    dial: Dialer<'_>,
) -> SurveyResult {
    let system = addresses.first().context("there is no server")?.system();
    ensure!(
        system.has_databases || setup.schema.is_none() && setup.table.is_none(),
        "{} has no tables; leave out --schema and --table",
        system.scheme
    );
    let mut survey = ClusterSurvey {
        servers: Vec::new(),
        own_figure: None,
        is_read_only: setup.poll_every.is_some(),
        intent: String::new(),
        leftovers: Vec::new(),
        down: setup.down.clone(),
        notes: Vec::new(),
    };
    let mut all = Vec::new();
    for (number, mut address) in (0..).zip(reachable(addresses, &mut survey.down).await) {
        address.is_spread = number > 0 && !address.is_listed;
        address.is_measured = true;
        let server = dial(address.clone())?;
        survey.own_figure = server.own_figure();
        let surveyed = greet(&*server, &address, number).await;
        all.push((
            server,
            surveyed.with_context(|| cannot(survey.duty(number), &address))?,
        ));
    }
    if let Some(primary) = listed_primary(&Vec::from_iter(all.iter().map(|it| &it.1))) {
        all[..=primary].rotate_right(1);
    }
    // A follower learns of a write late, so the others would seem to have no lag.
    if survey.is_read_only && all[0].0.is_symmetric() {
        match all.iter().position(|(_, it)| it.behind[0].is_leader) {
            Some(leader) => all[..=leader].rotate_right(1),
            None if setup.is_forced => survey.notes.push(NO_LEADER.to_owned()),
            None => bail!(
                "no listed server says that it is the leader, so lags would be too short; list the leader too, or add --force to count from the first server"
            ),
        }
    }
    let mut servers = Vec::new();
    for (server, mut surveyed) in all {
        let reach = look_behind(&*server, &mut surveyed).await;
        if reach.has_dead_server {
            survey.down.push(surveyed.unknown_name());
        }
        servers.push((server, reach));
        survey.servers.push(surveyed);
    }
    let listed: Vec<_> = survey.facts().cloned().collect();
    for facts in survey.servers[1..].iter_mut().flat_map(|it| &mut it.behind) {
        facts.focus(listed.iter());
    }
    judge(&survey)?;
    let prefix = setup.mark.prefix() + &survey.primary().key_tag;
    // The primary comes last, because it relies on what subscribers have said.
    for (number, (server, reach)) in servers.iter().enumerate().rev() {
        let notes = vet(
            (&**server, *reach),
            (&survey, number),
            setup,
            &(prefix.clone() + BEAT),
        )
        .await;
        let notes =
            notes.with_context(|| cannot(survey.duty(number), &survey.servers[number].address))?;
        survey.notes.extend(notes);
    }
    if !survey.is_read_only {
        let (primary, address) = (&servers[0].0, &survey.servers[0].address);
        // A user without the right to list them may still measure.
        survey.leftovers = tried(address, primary.leftovers())
            .await
            .unwrap_or_default();
        survey.leftovers.retain(|it| it.mark != setup.table_mark);
        survey.intent = primary.intent();
    }
    let all = servers.into_iter().zip(&survey.servers);
    let all = all.map(|((server, reach), it)| {
        (
            server,
            ConcurrencyLimiter::new(it.connections, reach.opened),
        )
    });
    let all = all.collect();
    Ok(match setup.poll_every {
        Some(pause) => Arc::new(ReadOnlyCluster::new(all, survey, pause)),
        None => Arc::new(AttachedServers::new(all, survey, setup, prefix)),
    })
}

/// Checks the servers, and prepares the primary. Its keys expire after the given time.
pub fn attach(
    addresses: Vec<Address>,
    expiry: Duration,
) -> BoxFuture<anyhow::Result<Arc<dyn AttachedStore>>> {
    Box::pin(async move {
        let dialect = addresses.first().context("there is no server")?.dialect();
        let setup = WritePermissions {
            expiry,
            ..WritePermissions::default()
        };
        let store = (dialect.inspect)(addresses, setup).await?.swap_remove(0);
        let store = store.writable().expect("the setup is not read-only");
        if let Err(error) = store.prepare().await {
            // The first error says more, and the next measurement removes what is left.
            let _ = store.clean().await;
            return Err(error);
        }
        Ok(store as Arc<dyn AttachedStore>)
    })
}

impl ClusterSurvey {
    fn duty(&self, server: usize) -> MeasurementRole {
        let is_subscriber = |it: &&SurveyedServer| it.behind[0].role == Role::Subscriber;
        let subscribers = self.servers.iter().skip(1).filter(is_subscriber).count();
        match server {
            _ if self.is_read_only => MeasurementRole::Position {
                is_primary: server == 0,
            },
            0 => MeasurementRole::Writes { subscribers },
            _ => MeasurementRole::Reads,
        }
    }
}

/// Passes over the hosts in a list that are down, as the store's own client does.
async fn reachable(addresses: Vec<Address>, down: &mut Vec<String>) -> Vec<Address> {
    let mut up = Vec::new();
    for address in &addresses {
        match address.is_listed && address.dial_plainly().await.is_err() {
            true => down.push(address.place()),
            false => up.push(address.clone()),
        }
    }
    let has_first = up
        .first()
        .is_some_and(|first| first.is_listed == addresses[0].is_listed);
    if has_first { up } else { addresses }
}

/// Logs in, and asks the server about itself.
async fn greet(
    server: &dyn MonitoredServer,
    address: &Address,
    number: usize,
) -> anyhow::Result<SurveyedServer> {
    let begun = Clock::start();
    let mut facts = tried(address, server.facts(ConnectionChoice::New)).await?;
    let another_within = ANOTHER_WITHIN.max(3 * begun.elapsed());
    let is_named_primary = number == 0 && !(address.is_listed && facts.role == Role::Replica);
    // A replica that has just started needs a moment to connect.
    for _ in 0..CONNECTED_WITHIN.div_duration_f64(LOOK_EVERY) as u32 {
        if is_named_primary || facts.stopped.is_none() {
            break;
        }
        sleep(LOOK_EVERY).await;
        server.narrow(0);
        facts = tried(address, server.facts(ConnectionChoice::New)).await?;
    }
    // At least half of a server's free connections are left to others.
    let most = u64::from(address.connections().get());
    let spare = facts.free_connections.map_or(most, |free| 1 + free / 2);
    Ok(SurveyedServer {
        connections: most.min(spare) as usize,
        another_within,
        address: address.clone(),
        behind: vec![facts],
    })
}

/// The place of the primary in a list of hosts. One with a subscription counts too, and first of all one that others follow.
fn listed_primary(all: &[&SurveyedServer]) -> Option<usize> {
    let candidates = all.iter().enumerate().filter(|(_, it)| {
        all[0].address.is_listed
            && it.address.is_listed
            && (matches!(it.behind[0].role, Role::Primary | Role::Subscriber)
                || it.behind[0].role == Role::Peer && it.behind[0].read_only.is_none())
    });
    let best = candidates.min_by_key(|(_, it)| {
        let follows =
            |one: &SurveyedServer, other: &SurveyedServer| one.behind[0].follows(&other.behind[0]);
        (
            all.iter().any(|other| follows(it, other)),
            !all.iter().any(|other| follows(other, it)),
            it.behind[0].role != Role::Primary,
        )
    });
    best.map(|(index, _)| index)
}

/// Refuses servers whose roles do not fit their places in the list.
fn judge(survey: &ClusterSurvey) -> anyhow::Result<()> {
    let (first, primary) = (&survey.servers[0], survey.primary());
    let others: Vec<_> = survey.facts().skip(first.behind.len()).collect();
    let unfit = |facts: &ServerStatus| {
        // A primary may be read-only for this user alone. Any other read-only server gets its writes from elsewhere.
        let is_excused =
            survey.is_read_only && matches!(facts.role, Role::Primary | Role::Subscriber);
        facts
            .unfit_to_lead(&others)
            .or(facts.read_only.clone().filter(|_| !is_excused))
    };
    let several = (survey.is_read_only && first.behind.len() > 1)
        .then(|| "several servers answer there; name the primary itself".to_owned());
    if let Some(why) = first.behind.iter().find_map(unfit).or(several) {
        bail!("{}: {why}", cannot(survey.duty(0), &first.address));
    }
    for (
        number,
        SurveyedServer {
            address, behind, ..
        },
    ) in survey.servers.iter().enumerate().skip(1)
    {
        // An address for readers may lead to the primary too.
        let is_primary =
            |it: &&ServerStatus| !it.identity.is_empty() && it.identity == primary.identity;
        let why = match first.behind.len() == 1 && behind.iter().all(|facts| is_primary(&facts)) {
            true => Some("it leads to the primary itself, not to a replica".to_owned()),
            false => (behind.iter().filter(|facts| !is_primary(facts))).find_map(|facts| {
                facts.unfit_to_read(primary).or_else(|| {
                    facts
                        .other_database(primary)
                        .filter(|_| !survey.is_read_only)
                })
            }),
        };
        if let Some(why) = why {
            bail!("{}: {why}", cannot(survey.duty(number), address));
        }
    }
    // One that stands still is only a row among the others.
    match others.first().and_then(|facts| facts.stopped.as_ref()) {
        Some(why) if others.iter().all(|facts| facts.stopped.is_some()) => {
            bail!("{} stands still: {why}", survey.servers[1].address.place())
        }
        _ => Ok(()),
    }
}

/// Refuses if a server cannot do its duty, or if there is a doubt and the measurement is not forced. Returns notes for people.
async fn vet(
    (server, reach): (&dyn MonitoredServer, BalancerProbe),
    (survey, number): (&ClusterSurvey, usize),
    setup: &WritePermissions,
    key: &str,
) -> anyhow::Result<Vec<String>> {
    let (
        SurveyedServer {
            address, behind, ..
        },
        duty,
    ) = (&survey.servers[number], survey.duty(number));
    let mut doubts = Vec::from_iter(
        reach
            .is_last
            .then(|| "the measurement would hold its only free connection".to_owned()),
    );
    if let MeasurementRole::Writes { .. } = duty {
        doubts.extend(
            behind
                .iter()
                .find_map(ServerStatus::doubt_of_role)
                .map(str::to_owned),
        );
    }
    let remarks = tried(address, server.vet(duty, key.as_bytes())).await?;
    match duty {
        MeasurementRole::Position { .. } => {
            drop(tried(address, server.position(survey.primary())).await?)
        }
        MeasurementRole::Writes { .. } | MeasurementRole::Reads => {
            doubts.extend(behind.iter().find_map(|it| it.space?.lack(setup.writes)))
        }
    }
    let mut notes = Vec::new();
    for remark in remarks {
        match remark {
            SurveyWarning::Note(note) => notes.push(note),
            SurveyWarning::Doubt(doubt) => doubts.push(doubt),
        }
    }
    let safer = if survey.is_read_only || reach.is_last {
        ""
    } else {
        "use --read-only, or "
    };
    ensure!(
        setup.is_forced || doubts.is_empty(),
        "{}; {safer}add --force if you are sure that this does no harm",
        doubts.join(", and ")
    );
    notes.extend(doubts.iter().map(|doubt| {
        format!(
            "--force overrode a doubt about {}: {doubt}.",
            address.place()
        )
    }));
    Ok(notes)
}

pub(super) fn cannot(duty: MeasurementRole, address: &Address) -> String {
    let verb = match duty {
        MeasurementRole::Writes { .. } => "written to",
        MeasurementRole::Reads | MeasurementRole::Position { is_primary: false } => "read from",
        MeasurementRole::Position { is_primary: true } => "measured as the primary",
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

const NO_LEADER: &str = "No listed server says that it is the leader. Lags count from the first server, and are too short by its own lag.";
const ANOTHER_WITHIN: Duration = Duration::from_secs(1);
const CONNECTED_WITHIN: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(500);
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);
