//! Servers that others use too, while they are measured. All keys get the measurement's prefix, and are removed at the end.

use super::facts::{Facts, Role};
use super::followed::{Followed, Inspected, Over, Sight, Survey};
use super::gate::{Errand, Gate, Usage};
use super::mark::{BEAT, Mark, beat, read_beat};
use super::register::late;
use super::scheme::THROUGH_PROGRAM;
use super::survey::{cannot, tried};
use super::{Attached, Soon, Store};
use anyhow::{Context as _, anyhow, ensure};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tidemark_node::request::{Call, Code, Refusal, Reply, Request};
use tidemark_proto::clock::Clock;
use tidemark_proto::id::NodeId;
use tokio::time::timeout;

pub(super) struct Servers<S>(Arc<Shared<S>>);

struct Shared<S> {
    all: Vec<(S, Arc<Gate>)>,
    survey: Survey,
    mark: Mark,
    /// What its keys begin with.
    prefix: String,
    written: Mutex<BTreeSet<Bytes>>,
    /// Whether the primary has become a replica. Some replicas take writes all the same, which breaks their replication.
    is_demoted: AtomicBool,
}

impl<S: Inspected> Servers<S> {
    /// Each server comes with the number of connections that its check has opened.
    pub(super) fn new(
        servers: Vec<(S, usize)>,
        survey: Survey,
        (mark, prefix): (Mark, String),
    ) -> Self {
        let all = servers.into_iter().zip(&survey.servers);
        let all = all.map(|((server, opened), it)| (server, Gate::new(it.connections, opened)));
        Self(Arc::new(Shared {
            all: all.collect(),
            survey,
            mark,
            prefix,
            written: Mutex::default(),
            is_demoted: AtomicBool::new(false),
        }))
    }

    /// Makes a call to a server, through its gate.
    fn pass<T: Send + 'static, F: Future<Output = Result<T, Refusal>> + Send + 'static>(
        &self,
        (server, errand, within): (usize, Errand, Duration),
        call: impl FnOnce(Arc<Shared<S>>) -> F,
    ) -> Soon<Result<T, Refusal>> {
        let (shared, call) = (Arc::clone(&self.0), call(Arc::clone(&self.0)));
        let call = async move {
            if matches!(errand, Errand::Write | Errand::Beat)
                && shared.is_demoted.load(Ordering::Relaxed)
            {
                return Err(Refusal::new(Code::FailedPrecondition, DEMOTED));
            }
            call.await
        };
        Box::pin(Arc::clone(&self.0.all[server].1).pass(errand, within, call))
    }
}

impl<S: Inspected> Shared<S> {
    /// Returns the key with the prefix, and remembers to remove it.
    fn own(&self, key: &[u8]) -> Bytes {
        let key = Bytes::from([self.prefix.as_bytes(), key].concat());
        self.written().insert(key.clone());
        key
    }

    fn written(&self) -> MutexGuard<'_, BTreeSet<Bytes>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a server has lost the role of the primary that it had at the check.
    fn is_no_longer_primary(&self, now: &Facts) -> bool {
        let before = &self.survey.servers[0].behind[0];
        now.read_only.is_some() || now.role == Role::Replica && before.role != Role::Replica
    }

    /// Fails if somebody holds what a measurement wrote, at any server.
    async fn is_free(&self, mark: Mark) -> anyhow::Result<()> {
        for (number, (server, _)) in self.all.iter().enumerate() {
            let is_in_use = timeout(ASKED_WITHIN, server.is_in_use(mark)).await == Ok(true);
            ensure!(
                !is_in_use,
                "somebody at {} has a lock on its table, perhaps a backup",
                self.survey.name(number)
            );
        }
        Ok(())
    }

    /// Cleans the primary, and each replica that has become one.
    async fn clean(&self) -> anyhow::Result<()> {
        for (_, gate) in &self.all {
            gate.close(CALLS_END_WITHIN).await;
        }
        let keys: Vec<_> = std::mem::take(&mut *self.written()).into_iter().collect();
        if keys.is_empty() {
            return Ok(());
        }
        self.is_free(self.mark).await?;
        let servers = self.all.iter().zip(&self.survey.servers);
        let mut servers = servers.map(|((server, _), surveyed)| (server, surveyed));
        let (first, surveyed) = servers.next().expect("there is a server");
        let primary = match tried(&surveyed.address, first.facts(Over::Any)).await {
            Ok(now) if self.is_no_longer_primary(&now) => {
                self.is_demoted.store(true, Ordering::Relaxed);
                Err(anyhow!(DEMOTED))
            }
            Ok(_) => Ok(first),
            Err(error) => Err(error),
        };
        let clean = async |server: &S| {
            let cleaned = timeout(CLEANED_WITHIN, server.clean(keys.clone())).await;
            let cleaned = cleaned.unwrap_or_else(|_| Err(late()));
            cleaned.map_err(|refusal| anyhow!("{}", refusal.message))
        };
        let is_there = primary.is_ok();
        let mut cleaned = match primary {
            Ok(primary) => clean(primary).await,
            Err(error) => Err(error),
        };
        for (server, surveyed) in servers.filter(|_| !is_there || S::PROMOTION_IS_FINAL) {
            if S::IS_SYMMETRIC && cleaned.is_err() {
                cleaned = tried(&surveyed.address, server.sweep(self.mark)).await;
            }
            let now = timeout(ASKED_WITHIN, server.facts(Over::Any)).await;
            let is_promoted = matches!(now, Ok(Ok(now)) if now.role == Role::Primary)
                && (surveyed.behind.iter())
                    .all(|before| matches!(before.role, Role::Replica | Role::Detached));
            if is_promoted {
                let before = cleaned.or_else(|error| if is_there { Err(error) } else { Ok(()) });
                cleaned = before.and(clean(server).await);
            }
        }
        cleaned
    }
}

impl<S: Inspected> Store for Servers<S> {
    fn call(
        &self,
        _: NodeId,
        node: NodeId,
        mut request: Request,
        _: u64,
        within: Duration,
    ) -> Option<Soon<Reply>> {
        let server = usize::from(node.number()).checked_sub(1)?;
        self.0.all.get(server)?;
        let errand = match request.call {
            Call::Get { .. } | Call::Probe => Errand::Read,
            _ => Errand::Write,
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

impl<S: Inspected> Attached for Servers<S> {
    fn clean(&self) -> Soon<anyhow::Result<()>> {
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

impl<S: Inspected> Followed for Servers<S> {
    fn survey(&self) -> &Survey {
        &self.0.survey
    }

    fn prepare(&self) -> Soon<anyhow::Result<()>> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let (primary, key) = (&shared.all[0].0, shared.own(BEAT.as_bytes()));
            let address = &shared.survey.servers[0].address;
            let write = async {
                primary.prepare().await?;
                primary.write(&key, beat(0)).await
            };
            let written = tried(address, write).await;
            if written.is_err() {
                // The first error says more, and the next measurement removes what is left.
                let _ = shared.clean().await;
            }
            written.with_context(|| cannot(0, address))
        })
    }

    fn beat(&self, number: u64) -> Soon<Result<(), Refusal>> {
        let key = self.0.own(BEAT.as_bytes());
        self.pass((0, Errand::Beat, BEATEN_WITHIN), |shared| async move {
            shared.all[0].0.write(&key, beat(number)).await
        })
    }

    fn look(&self, server: usize, clock: Clock) -> Soon<Result<Sight, Refusal>> {
        self.pass((server, Errand::Look, ASKED_WITHIN), |shared| async move {
            let (key, began) = (shared.prefix.clone() + BEAT, clock.elapsed());
            let (identity, value) = shared.all[server].0.look(key.as_bytes()).await?;
            let number = value.as_deref().and_then(read_beat);
            Ok(Sight {
                identity,
                number: number.map(|(number, _)| number),
                began,
            })
        })
    }

    fn facts(&self, server: usize) -> Soon<Option<Facts>> {
        let facts = self.pass((server, Errand::Ask, ASKED_WITHIN), |shared| async move {
            let facts = shared.all[server].0.facts(Over::Any).await?;
            if server == 0 {
                let is_demoted = shared.is_no_longer_primary(&facts);
                shared.is_demoted.store(is_demoted, Ordering::Relaxed);
            }
            Ok(facts)
        });
        Box::pin(async { facts.await.ok() })
    }

    fn usage(&self, server: usize) -> Usage {
        self.0.all[server].1.usage()
    }

    fn sweep(&self) -> Soon<Vec<String>> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let (primary, before) = (&shared.all[0].0, &shared.survey.leftovers);
            if before.is_empty() || shared.is_demoted.load(Ordering::Relaxed) {
                return Vec::new();
            }
            let address = &shared.survey.servers[0].address;
            let now = tried(address, primary.leftovers()).await;
            let mut notes = Vec::new();
            for left in now.unwrap_or_default() {
                if before.contains(&left) && left.has_ended() {
                    let what = format!("an earlier measurement has left ({})", left.mark);
                    let swept = match shared.is_free(left.mark).await {
                        Ok(()) => tried(address, primary.sweep(left.mark)).await,
                        held => held,
                    };
                    notes.push(match swept {
                        Ok(()) => format!("Removed what {what}."),
                        Err(error) => format!("Could not remove what {what}: {error}."),
                    });
                }
            }
            notes
        })
    }
}

const DEMOTED: &str = "it is no longer the primary";
const ASKED_WITHIN: Duration = Duration::from_secs(2);
/// Long, because a heartbeat that is given up may arrive after the next one.
const BEATEN_WITHIN: Duration = Duration::from_secs(10);
const CALLS_END_WITHIN: Duration = Duration::from_secs(5);
const CLEANED_WITHIN: Duration = Duration::from_secs(30);
