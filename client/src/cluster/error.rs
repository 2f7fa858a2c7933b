//! The ways in which a local cluster fails to start.

/// Why a [`LocalCluster`](crate::LocalCluster) did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The number of nodes or a setting is wrong.
    #[error("{0}")]
    Settings(String),
    /// The operating system refused a port or a thread.
    #[error("cannot start a node: {0}")]
    Io(#[from] std::io::Error),
    /// A node failed while it started, or did not serve requests in time.
    #[error("the cluster did not become ready: {0}")]
    NotReady(String),
}
