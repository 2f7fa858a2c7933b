//! Servers that others use too, while they are measured. All keys get the measurement's prefix, and are removed at the end.

use super::budget::WriteBudget;
use super::limiter::{ASKED_WITHIN, CallKind, ConcurrencyLimiter, ServerUsage};
use super::measurement_name::{BEAT, MeasurementName, beat, read_beat};
use super::monitoring::{
    ClusterSurvey, ConnectionChoice, HeartbeatRead, MeasurementRole, MonitoredCluster,
    MonitoredServer, UNCHECKED_SERVER, WritableCluster, WritePermissions,
};
use super::register::late;
use super::scheme::THROUGH_PROGRAM;
use super::server_status::{Role, ServerStatus};
use super::survey::{cannot, tried};
use super::{AttachedStore, BoxFuture, Store};
use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::id::NodeId;
use tidemark_replica::request::{Refusal, Reply, Request, RequestKind, StatusCode};
use tokio::time::timeout;

pub(super) struct AttachedServers(Arc<AttachedState>);

struct AttachedState {
    all: Vec<(Box<dyn MonitoredServer>, Arc<ConcurrencyLimiter>)>,
    survey: ClusterSurvey,
    mark: MeasurementName,
    /// What its keys begin with.
    prefix: String,
    written: Mutex<BTreeSet<Bytes>>,
    /// Whether the primary has become a replica. Some replicas take writes all the same, which breaks their replication.
    is_demoted: AtomicBool,
    budget: Arc<WriteBudget>,
    is_forced: bool,
    halt: OnceLock<String>,
    notes: Mutex<Vec<String>>,
}

impl AttachedServers {
    pub(super) fn new(
        all: Vec<(Box<dyn MonitoredServer>, Arc<ConcurrencyLimiter>)>,
        survey: ClusterSurvey,
        setup: &WritePermissions,
        prefix: String,
    ) -> Self {
        Self(Arc::new(AttachedState {
            all,
            survey,
            mark: setup.mark,
            budget: Arc::clone(&setup.budget),
            is_forced: setup.is_forced,
            halt: OnceLock::new(),
            notes: Mutex::default(),
            prefix,
            written: Mutex::default(),
            is_demoted: AtomicBool::new(false),
        }))
    }

    /// Makes a call to a server, through its gate.
    fn pass<T: Send + 'static, F: Future<Output = Result<T, Refusal>> + Send + 'static>(
        &self,
        (server, errand, within): (usize, CallKind, Duration),
        call: impl FnOnce(Arc<AttachedState>) -> F,
    ) -> BoxFuture<Result<T, Refusal>> {
        let (shared, call) = (Arc::clone(&self.0), call(Arc::clone(&self.0)));
        let call = async move {
            match errand {
                CallKind::Write | CallKind::Beat => shared.write(call).await,
                CallKind::Read | CallKind::Look | CallKind::Ask => call.await,
            }
        };
        Box::pin(Arc::clone(&self.0.all[server].1).pass(errand, within, call))
    }
}

impl AttachedState {
    /// Returns the key with the prefix, and remembers to remove it.
    fn own(&self, key: &[u8]) -> Bytes {
        let key = Bytes::from([self.prefix.as_bytes(), key].concat());
        self.written().insert(key.clone());
        key
    }

    fn written(&self) -> MutexGuard<'_, BTreeSet<Bytes>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes a write, unless there is a reason to stop.
    async fn write<T>(&self, call: impl Future<Output = Result<T, Refusal>>) -> Result<T, Refusal> {
        let refuse = |why: &str| Err(Refusal::new(StatusCode::FailedPrecondition, why.to_owned()));
        if self.is_demoted.load(Ordering::Relaxed) {
            return refuse(DEMOTED);
        }
        if let Err(why) = self.budget.spend() {
            self.halt.get_or_init(|| why);
        }
        if self.halt.get().is_some() {
            return refuse("the measurement has stopped writing");
        }
        call.await.inspect_err(|refusal| {
            if self.all[0].0.is_shortage(refusal) {
                self.halt_at(0, &refusal.message);
            }
        })
    }

    fn halt_at(&self, server: usize, why: &str) {
        self.halt.get_or_init(|| {
            format!(
                "{} is short of space, memory or locks: {why}",
                self.survey.name(server)
            )
        });
    }

    fn note(&self, note: String) {
        self.notes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(note);
    }

    /// Whether dropping the table of a measurement could break something at any server. If so, a note says that the table stays.
    async fn must_stay(&self, mark: MeasurementName) -> bool {
        for (number, (server, _)) in self.all.iter().enumerate() {
            let behind = self.survey.servers[number].behind.len();
            let harm = timeout(DROP_JUDGED_WITHIN, server.harm_of_drop(mark, behind)).await;
            if let Some(harm) = harm.unwrap_or((behind > 1).then_some(UNCHECKED_SERVER)) {
                let (table, place) = (mark.table(), self.survey.name(number));
                self.note(format!("The table {table} stays, because dropping it could break {harm} at {place}. A later measurement will drop it."));
                return true;
            }
        }
        false
    }

    /// Lets no more calls through, and waits for those in progress.
    async fn close(&self) {
        for (_, gate) in &self.all {
            gate.close(CALLS_END_WITHIN).await;
        }
    }

    /// Cleans the primary, and each replica that has become one.
    async fn clean(&self) -> anyhow::Result<()> {
        self.close().await;
        let keys: Vec<_> = std::mem::take(&mut *self.written()).into_iter().collect();
        if keys.is_empty() {
            return Ok(());
        }
        if let Some(table) = self.all[0].0.own_table()
            && self.must_stay(table).await
        {
            return Ok(());
        }
        let servers = self.all.iter().zip(&self.survey.servers);
        let mut servers = servers.map(|((server, _), surveyed)| (server, surveyed));
        let (first, surveyed) = servers.next().expect("there is a server");
        let primary = match tried(&surveyed.address, first.facts(ConnectionChoice::Any)).await {
            Ok(now) if now.is_demoted(self.survey.primary()) => {
                self.is_demoted.store(true, Ordering::Relaxed);
                Err(anyhow!(DEMOTED))
            }
            Ok(_) => Ok(first),
            Err(error) => Err(error),
        };
        let clean = async |server: &dyn MonitoredServer| {
            let cleaned = timeout(CLEANED_WITHIN, server.clean(keys.clone())).await;
            let cleaned = cleaned.unwrap_or_else(|_| Err(late()));
            cleaned.map_err(|refusal| anyhow!("{}", refusal.message))
        };
        let is_there = primary.is_ok();
        let mut cleaned = match primary {
            Ok(primary) => clean(&**primary).await,
            Err(error) => Err(error),
        };
        for (server, surveyed) in servers.filter(|_| !is_there || first.promotion_is_final()) {
            if first.is_symmetric() && cleaned.is_err() {
                cleaned = tried(&surveyed.address, server.sweep(self.mark)).await;
            }
            let now = timeout(ASKED_WITHIN, server.facts(ConnectionChoice::Any)).await;
            let is_promoted = matches!(now, Ok(Ok(now)) if now.role == Role::Primary)
                && (surveyed.behind.iter())
                    .all(|before| matches!(before.role, Role::Replica | Role::Detached));
            if is_promoted {
                let before = cleaned.or_else(|error| if is_there { Err(error) } else { Ok(()) });
                cleaned = before.and(clean(&**server).await);
            }
        }
        cleaned
    }
}

impl Store for AttachedServers {
    fn call(
        &self,
        _: NodeId,
        node: NodeId,
        mut request: Request,
        _: u64,
        within: Duration,
    ) -> Option<BoxFuture<Reply>> {
        let server = usize::from(node.number()).checked_sub(1)?;
        self.0.all.get(server)?;
        let errand = match request.call {
            RequestKind::Get { .. } | RequestKind::Probe => CallKind::Read,
            _ => CallKind::Write,
        };
        request.key = self.0.own(&request.key);
        let reply = self.pass((server, errand, within), |shared| async move {
            match shared.all[server].0.answer(node, request, within).await {
                Reply::Refused(refusal) => Err(refusal),
                reply => Ok(reply),
            }
        });
        Some(Box::pin(async {
            reply.await.unwrap_or_else(Reply::Refused)
        }))
    }

    fn is_slow(&self) -> bool {
        self.0.all.iter().any(|(_, gate)| gate.is_slow())
    }
}

impl AttachedStore for AttachedServers {
    fn clean(&self) -> BoxFuture<anyhow::Result<()>> {
        let shared = Arc::clone(&self.0);
        let left = match shared.survey.servers[0].address.system().scheme
            == THROUGH_PROGRAM.system.scheme
        {
            true => format!(
                "the keys that begin with {} could not be removed",
                shared.prefix
            ),
            false => format!(
                "what {} wrote could not be removed, which the next measurement will do",
                shared.mark
            ),
        };
        Box::pin(async move { shared.clean().await.context(left) })
    }
}

impl WritableCluster for AttachedServers {
    fn prepare(&self) -> BoxFuture<anyhow::Result<()>> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let (primary, key) = (&shared.all[0].0, shared.own(BEAT.as_bytes()));
            let address = &shared.survey.servers[0].address;
            let write = async {
                primary.prepare().await?;
                primary.write(&key, beat(0)).await
            };
            tried(address, shared.write(write))
                .await
                .with_context(|| cannot(MeasurementRole::Writes { subscribers: 0 }, address))
        })
    }

    fn halt(&self) -> Option<String> {
        self.0.halt.get().cloned()
    }

    fn pause(&self) -> BoxFuture<anyhow::Result<()>> {
        let shared = Arc::clone(&self.0);
        if shared.all[0].0.own_table().is_none() {
            return self.clean();
        }
        Box::pin(async move {
            shared.close().await;
            shared.all.iter().for_each(|(server, _)| server.narrow(0));
            Ok(())
        })
    }

    fn sweep(&self) -> BoxFuture<()> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let (primary, before) = (&shared.all[0].0, &shared.survey.leftovers);
            if before.is_empty() || shared.is_demoted.load(Ordering::Relaxed) {
                return;
            }
            let address = &shared.survey.servers[0].address;
            for left in tried(address, primary.leftovers())
                .await
                .unwrap_or_default()
            {
                if before.contains(&left) && left.has_ended() {
                    if shared.must_stay(left.mark).await {
                        break;
                    }
                    let what = format!("an earlier measurement has left ({})", left.mark);
                    shared.note(match tried(address, primary.sweep(left.mark)).await {
                        Ok(()) => format!("Removed what {what}."),
                        Err(error) => format!("Could not remove what {what}: {error}."),
                    });
                }
            }
        })
    }

    fn take_notes(&self) -> Vec<String> {
        std::mem::take(&mut self.0.notes.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl MonitoredCluster for AttachedServers {
    fn survey(&self) -> &ClusterSurvey {
        &self.0.survey
    }

    fn beat(&self, number: u64) -> BoxFuture<Result<(), Refusal>> {
        let key = self.0.own(BEAT.as_bytes());
        self.pass((0, CallKind::Beat, BEATEN_WITHIN), |shared| async move {
            shared.all[0].0.write(&key, beat(number)).await
        })
    }

    fn look(&self, server: usize, clock: Clock) -> BoxFuture<Result<HeartbeatRead, Refusal>> {
        self.pass(
            (server, CallKind::Look, ASKED_WITHIN),
            |shared| async move {
                let (key, began) = (shared.prefix.clone() + BEAT, clock.elapsed());
                let (identity, value) = shared.all[server].0.look(key.as_bytes()).await?;
                let number = value.as_deref().and_then(read_beat);
                Ok(HeartbeatRead {
                    identity,
                    number: number.map(|(number, _)| number),
                    began,
                    answered: None,
                })
            },
        )
    }

    fn facts(&self, server: usize) -> BoxFuture<Option<ServerStatus>> {
        let facts = self.pass((server, CallKind::Ask, ASKED_WITHIN), |shared| async move {
            let facts = shared.all[server].0.facts(ConnectionChoice::Any).await?;
            if server == 0 {
                let is_demoted = facts.is_demoted(shared.survey.primary());
                shared.is_demoted.store(is_demoted, Ordering::Relaxed);
            }
            if let Some(why) = facts
                .space
                .and_then(|it| it.lack(0))
                .filter(|_| !shared.is_forced)
            {
                shared.halt_at(server, &why);
            }
            Ok(facts)
        });
        Box::pin(async { facts.await.ok() })
    }

    fn usage(&self, server: usize) -> ServerUsage {
        self.0.all[server].1.usage()
    }

    fn writable(&self) -> Option<Arc<dyn WritableCluster>> {
        Some(Arc::new(Self(Arc::clone(&self.0))))
    }
}

const DEMOTED: &str = "it is no longer the primary";
const DROP_JUDGED_WITHIN: Duration = Duration::from_secs(5);
/// Long, because a heartbeat that is given up may arrive after the next one.
const BEATEN_WITHIN: Duration = Duration::from_secs(10);
const CALLS_END_WITHIN: Duration = Duration::from_secs(5);
const CLEANED_WITHIN: Duration = Duration::from_secs(30);
