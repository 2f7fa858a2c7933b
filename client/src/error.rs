//! The ways in which a request fails. Only a write can have an unknown outcome, so writes have their own error type.

/// Why a request failed. The request had no effect.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An argument is wrong, such as an empty key or a value that is too long. Trying again does not help.
    #[error("{0}")]
    Invalid(String),
    /// A node refused the request, and no other node served it. For example, too few replicas are up, or the key holds another data type.
    #[error("the request was refused by {0}")]
    Refused(NodeError),
    /// No node served the request in time. The list has the last error of each node.
    #[error("no node is available: {}", list(.0))]
    Unavailable(Vec<NodeError>),
}

/// Why a put, a delete or a compare-and-set was not acknowledged.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The write did not take effect, and never will. It is safe to send it again.
    #[error("nothing was written: {0}")]
    NotWritten(Error),
    /// The write may have taken effect, or may do so later. If you send it again, it may be applied twice.
    #[error("the write may or may not take effect: {0}")]
    Unknown(NodeError),
}

impl From<Error> for WriteError {
    fn from(error: Error) -> Self {
        Self::NotWritten(error)
    }
}

/// What went wrong at one node.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{address}: {message} ({status})")]
#[non_exhaustive]
pub struct NodeError {
    /// The node's address, as `host:port`.
    pub address: String,
    /// The name of the gRPC status, such as `FAILED_PRECONDITION`.
    pub status: &'static str,
    /// The reason, for people to read.
    pub message: String,
}

fn list(errors: &[NodeError]) -> String {
    Vec::from_iter(errors.iter().map(NodeError::to_string)).join("; ")
}
