//! Released types and functions whose counterparts in the working code are free to change. Only `lib.rs` imports them.

pub(crate) mod config;
pub(crate) mod context;
pub(crate) mod deletion;
pub(crate) mod log;
pub(crate) mod membership;
pub(crate) mod planted;
pub(crate) mod repair;
pub(crate) mod replica;
pub(crate) mod replication;
pub(crate) mod request;
#[cfg(feature = "server")]
pub(crate) mod server;
pub(crate) mod update;
pub(crate) mod versioning;
