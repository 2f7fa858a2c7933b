//! What a measurement asks etcd about itself, and how it removes its keys: by ending their lease.

use super::client::{Etcd, RANGE};
use super::messages::{Done, Found, Range, Revoke, Status};
use bytes::Bytes;
use tidemark_node::request::Refusal;
use tidemark_store::store::{
    BEAT, Duty, Facts, Inspected, Leftover, Looked, Mark, Over, OwnFigure, Server as _,
};

impl Inspected for Etcd {
    const OWN_FIGURE: Option<OwnFigure> = Some(OwnFigure {
        name: "how far the member's revision is behind the first server's",
        unit: "revisions",
    });

    const IS_SYMMETRIC: bool = true;

    async fn facts(&self, over: Over) -> Result<Facts, Refusal> {
        let channel = match over {
            Over::New => self.dial(),
            Over::Any => self.channel(),
        };
        if over == Over::New {
            self.channels().push_front(channel.clone());
        }
        let found = self.find(channel.clone(), FIRST, true).await?;
        let header = found.header.unwrap_or_default();
        // A user without the right to ask may still measure.
        let status = self
            .ask(channel, "/etcdserverpb.Maintenance/Status", Done {})
            .await;
        let status: Option<Status> = status.ok();
        let member = format!("{:x}", header.member);
        Ok(Facts {
            identity: member.as_str().into(),
            name: Some(format!("member {member}")),
            version: status
                .as_ref()
                .map(|it| format!("etcd {}", it.version))
                .unwrap_or_default(),
            lineage: Some(header.cluster.to_string()),
            stopped: status
                .filter(|it| it.leader == 0)
                .map(|_| "it has no leader".to_owned()),
            position: Some(header.revision.to_string()),
            ..Facts::default()
        })
    }

    fn narrow(&self) {
        self.channels().truncate(1);
    }

    async fn vet(&self, duty: Duty, key: &[u8]) -> Result<Vec<String>, Refusal> {
        self.read(key).await?;
        if duty != Duty::Reads {
            // The key does not exist, so this makes no revision.
            self.remove(key).await?;
        }
        Ok(Vec::new())
    }

    fn intent(&self) -> String {
        "keys that begin with tidemark-, under a lease that is revoked at the end, and expires otherwise".to_owned()
    }

    async fn look(&self, key: &[u8]) -> Result<Looked, Refusal> {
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
    async fn leftovers(&self) -> Result<Vec<Leftover>, Refusal> {
        let (mut left, mut key) = (Vec::new(), FIRST.to_vec());
        for _ in 0..MOST_LEFTOVERS {
            let range = Range {
                key,
                end: END.to_vec(),
                limit: 1,
                serializable: false,
            };
            let found: Found = self.ask(self.channel(), RANGE, range).await?;
            let Some(pair) = found.pairs.into_iter().next() else {
                break;
            };
            let name = String::from_utf8_lossy(&pair.key);
            let beat = name.ends_with(BEAT).then_some(pair.value);
            left.extend(Mark::of(&name).map(|mark| Leftover { mark, beat }));
            // A semicolon comes after the colon that ends the prefix.
            key = format!("{};", name.split(':').next().unwrap_or_default()).into_bytes();
        }
        Ok(left)
    }

    async fn sweep(&self, mark: Mark) -> Result<(), Refusal> {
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

impl Etcd {
    async fn revoke(&self, id: i64) -> Result<(), Refusal> {
        let revoked = self.ask(
            self.channel(),
            "/etcdserverpb.Lease/LeaseRevoke",
            Revoke { id },
        );
        revoked.await.map(|Done {}| ())
    }
}

/// The keys of all measurements lie between these two.
const FIRST: &[u8] = b"tidemark-";
const END: &[u8] = b"tidemark.";
const MOST_LEFTOVERS: usize = 100;
