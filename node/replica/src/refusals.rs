//! The reasons in `Event::Refused` that checks depend on. Nodes write them and checks recognize them only through this file.

use tidemark_core::id::NodeId;

/// The warning that a session token was full, and dropped a key.
pub const SESSION_FORGOT_KEY: &str =
    "warning: the request succeeded, but its session forgot a key; raise replication.session_keys";

/// The reason that `node` records when its stored copy of `key` is damaged.
#[must_use]
pub fn damaged_copy(node: NodeId, key: &[u8]) -> String {
    let key = String::from_utf8_lossy(key);
    format!("{node}'s copy of {key:?}{DAMAGED_SUFFIX}")
}

/// True if `reason` was made by [`damaged_copy`].
#[must_use]
pub fn is_damaged_copy(reason: &str) -> bool {
    reason.ends_with(DAMAGED_SUFFIX)
}

/// The reason for a request that timed out because writes of `writer`, which its session has seen, had not reached this site.
#[must_use]
pub fn site_behind_session(writer: NodeId) -> String {
    format!("{SESSION_AHEAD_PREFIX} {writer} that have not reached every node of this site")
}

/// True if `reason` was made by [`site_behind_session`].
#[must_use]
pub fn is_site_behind_session(reason: &str) -> bool {
    reason.starts_with(SESSION_AHEAD_PREFIX)
}

const DAMAGED_SUFFIX: &str = " is damaged";
const SESSION_AHEAD_PREFIX: &str = "the session has seen writes of";
