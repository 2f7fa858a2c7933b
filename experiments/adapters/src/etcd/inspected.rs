//! What a measurement asks etcd about itself, and how it removes its keys: by ending their lease.

use super::client::{EtcdClient, RANGE};
use super::messages::{
    EmptyMessage, LeaseRevokeRequest, RangeRequest, RangeResponse, ResponseHeader, StatusResponse,
};
use crate::sql::refused;
use async_trait::async_trait;
use bytes::Bytes;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tidemark_replica::request::Refusal;
use tidemark_store::{
    BEAT, ConnectionChoice, IdentifiedValue, LeftoverData, MeasurementName, MeasurementRole,
    MonitoredServer, PositionReading, RegisterServer as _, ReplicationPosition, ReportedLag, Role,
    ServerStatus, StorageLimit, SurveyWarning,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::transport::Channel;

#[async_trait]
impl MonitoredServer for EtcdClient {
    fn own_figure(&self) -> Option<ReportedLag> {
        Some(ReportedLag {
            name: "how far the member's revision is behind the first server's",
            unit: "revisions",
        })
    }

    fn is_symmetric(&self) -> bool {
        true
    }

    async fn facts(&self, over: ConnectionChoice) -> Result<ServerStatus, Refusal> {
        let channel = match over {
            ConnectionChoice::New => self.dial(),
            ConnectionChoice::Any => self.channel(),
        };
        if over == ConnectionChoice::New {
            self.channels().push_front(channel.clone());
        }
        let (header, status) = self.status(channel).await?;
        let page = self.metrics.get_or_init(|| self.fetch_metrics()).await;
        let quota = metric(page, "etcd_server_quota_backend_bytes");
        let limit = quota.map_or(DEFAULT_QUOTA, |bytes| bytes as u64);
        let member = format!("{:x}", header.member);
        Ok(ServerStatus {
            identity: member.as_str().into(),
            name: Some(format!("member {member}")),
            version: status
                .as_ref()
                .map(|it| format!("etcd {}", it.version))
                .unwrap_or_default(),
            role: Role::Peer,
            is_leader: status
                .as_ref()
                .map_or_else(|| leads(page, &member), |it| it.leader == header.member),
            space: status.as_ref().map(|it| StorageLimit {
                name: "quota",
                used: it.bytes.unsigned_abs(),
                limit,
            }),
            lineage: Some(header.cluster.to_string()),
            stopped: status
                .filter(|it| it.leader == 0)
                .map(|_| "it has no leader".to_owned()),
            position: Some(header.revision.to_string()),
            ..ServerStatus::default()
        })
    }

    async fn position(&self, _: &ServerStatus) -> Result<PositionReading, Refusal> {
        let (header, _) = self.status(self.channel()).await?;
        Ok(PositionReading {
            identity: format!("{:x}", header.member).into(),
            position: ReplicationPosition::at(
                &header.cluster.to_string(),
                header.revision.unsigned_abs(),
            ),
            commits: Some(header.revision.unsigned_abs()),
            term: header.term.to_string(),
        })
    }

    fn narrow(&self, kept: usize) {
        self.channels().truncate(kept);
    }

    fn is_shortage(&self, refusal: &Refusal) -> bool {
        refusal.message.contains("space exceeded") || refusal.message.contains("too many requests")
    }

    async fn vet(&self, duty: MeasurementRole, key: &[u8]) -> Result<Vec<SurveyWarning>, Refusal> {
        if let MeasurementRole::Position { .. } = duty {
            return Ok(Vec::new());
        }
        self.read(key).await?;
        if duty != MeasurementRole::Reads {
            // The key does not exist, so this makes no revision.
            self.remove(key).await?;
        }
        Ok(Vec::new())
    }

    fn intent(&self) -> String {
        "keys that begin with tidemark-, under a lease that is revoked at the end, and expires otherwise".to_owned()
    }

    async fn look(&self, key: &[u8]) -> Result<IdentifiedValue, Refusal> {
        let found = self.find(self.channel(), key, true).await?;
        let member = found.header.as_ref().map_or(0, |header| header.member);
        Ok((format!("{member:x}").into(), found.value()))
    }

    async fn clean(&self, _: Vec<Bytes>) -> Result<(), Refusal> {
        match self.lease.get() {
            Some(id) => self.revoke(*id).await,
            None => Ok(()),
        }
    }

    /// The heartbeat is the first key of a measurement, so one request finds each.
    async fn leftovers(&self) -> Result<Vec<LeftoverData>, Refusal> {
        let (mut left, mut key) = (Vec::new(), FIRST.to_vec());
        for _ in 0..MOST_LEFTOVERS {
            let range = RangeRequest {
                key,
                end: END.to_vec(),
                limit: 1,
                serializable: false,
            };
            let found: RangeResponse = self.ask(self.channel(), RANGE, range).await?;
            let Some(pair) = found.pairs.into_iter().next() else {
                break;
            };
            let name = String::from_utf8_lossy(&pair.key);
            let beat = name.ends_with(BEAT).then_some(pair.value);
            left.extend(MeasurementName::of(&name).map(|mark| LeftoverData { mark, beat }));
            // A semicolon comes after the colon that ends the prefix.
            key = format!("{};", name.split(':').next().unwrap_or_default()).into_bytes();
        }
        Ok(left)
    }

    async fn sweep(&self, mark: MeasurementName) -> Result<(), Refusal> {
        let key = mark.prefix() + BEAT;
        match self
            .find(self.channel(), key.as_bytes(), false)
            .await?
            .pairs
            .first()
        {
            Some(pair) => self.revoke(pair.lease).await,
            None => Ok(()),
        }
    }
}

impl EtcdClient {
    /// The member and its revision, and its status. Some versions tell that only to root, but every read has the first two.
    async fn status(
        &self,
        channel: Channel,
    ) -> Result<(ResponseHeader, Option<StatusResponse>), Refusal> {
        if !self.is_status_hidden.load(Ordering::Relaxed) {
            match self
                .ask::<StatusResponse>(channel.clone(), super::client::STATUS, EmptyMessage {})
                .await
            {
                Ok(status) => return Ok((status.header.clone().unwrap_or_default(), Some(status))),
                Err(refusal) => self.is_status_hidden.store(
                    refusal.message.contains("permission denied"),
                    Ordering::Relaxed,
                ),
            }
        }
        match self.find(channel, FIRST, true).await {
            Err(refusal) if refusal.message.contains("permission denied") => refused(format!(
                "{}; this version tells its status only to root, so grant the right to read the prefix tidemark-",
                refusal.message
            )),
            found => Ok((found?.header.unwrap_or_default(), None)),
        }
    }

    /// The metrics on the port for clients need no login. Before version 3.6, only they have the quota.
    async fn fetch_metrics(&self) -> String {
        let find = async {
            let (mut socket, mut page) = (self.address.dial().await.ok()?, Vec::new());
            socket
                .write_all(b"GET /metrics HTTP/1.0\r\n\r\n")
                .await
                .ok()?;
            socket.flush().await.ok()?;
            // The line may be there even if the connection ends badly.
            let _ = socket.take(LONGEST_PAGE).read_to_end(&mut page).await;
            Some(String::from_utf8_lossy(&page).into_owned())
        };
        let found = tokio::time::timeout(PAGE_WITHIN, find).await.ok().flatten();
        found.unwrap_or_default()
    }

    async fn revoke(&self, id: i64) -> Result<(), Refusal> {
        let revoked = self.ask(
            self.channel(),
            "/etcdserverpb.Lease/LeaseRevoke",
            LeaseRevokeRequest { id },
        );
        revoked.await.map(|EmptyMessage {}| ())
    }
}

/// The value of a series, if it is positive.
fn metric(page: &str, series: &str) -> Option<f64> {
    let value = page
        .lines()
        .find_map(|it| it.strip_prefix(series)?.strip_prefix(' '));
    value?.parse().ok().filter(|it| *it > 0.0)
}

/// Behind a balancer, the page may be that of another member.
fn leads(page: &str, member: &str) -> bool {
    let id = format!("etcd_server_id{{server_id=\"{member}\"}}");
    metric(page, &id)
        .and(metric(page, "etcd_server_is_leader"))
        .is_some()
}

/// The keys of all measurements lie between these two.
const FIRST: &[u8] = b"tidemark-";
const END: &[u8] = b"tidemark.";
const DEFAULT_QUOTA: u64 = 2 << 30;
const LONGEST_PAGE: u64 = 4 << 20;
const PAGE_WITHIN: Duration = Duration::from_secs(1);
const MOST_LEFTOVERS: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, a user who may not ask for the status finds no leader, or the wrong one.
    #[test]
    fn the_metrics_name_the_leader() {
        let page =
            |is| format!("etcd_server_id{{server_id=\"8e\"}} 1\netcd_server_is_leader {is}\n");
        assert!(leads(&page(1), "8e"));
        assert!(!leads(&page(0), "8e") && !leads(&page(1), "9f") && !leads("", "8e"));
    }
}
