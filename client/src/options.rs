//! How long a client waits, and how long it keeps trying.

use std::time::Duration;

/// The options of [`Client::connect_with`](crate::Client::connect_with). Start from the default, and change its fields.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientOptions {
    /// How long to wait for a connection to one node, and how long for its answer. Keep it above the cluster's `replication.timeout`, or
    /// slow writes end as unknown. The default is 3 s.
    pub attempt_timeout: Duration,
    /// If no node could serve a request, the client tries all nodes again, unless the request is older than this. With zero, it tries each
    /// node once. The default is 5 s.
    pub retry_for: Duration,
    /// If a node has not answered for this long, the client checks its health before sending it a write. The check costs a round trip,
    /// but a write to a node that has silently died would end as unknown. With zero, every write is preceded by a check. The default is
    /// 100 ms.
    pub check_after_idle: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            attempt_timeout: Duration::from_secs(3),
            retry_for: Duration::from_secs(5),
            check_after_idle: Duration::from_millis(100),
        }
    }
}
