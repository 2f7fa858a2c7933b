//! What clients can do with any store: read and write its keys.
//!
//! The observer needs nothing else, because every value names the operation that wrote it.

mod address;
mod attached;
mod dial;
mod idle;
mod login;
mod register;
#[doc(hidden)]
pub mod scheme;
mod tls;

pub use address::Address;
#[doc(hidden)]
pub use address::{CONNECTIONS, may_hold_password};
#[doc(hidden)]
pub use attached::attach;
#[doc(hidden)]
pub use dial::{Socket, is_silent};
#[doc(hidden)]
pub use idle::Idle;
#[doc(hidden)]
pub use login::NoLogin;
#[doc(hidden)]
pub use register::{Registers, Server, found, written};
pub use tls::{Encryption, Tls};
#[doc(hidden)]
pub use tls::{acceptor, provider};

use std::pin::Pin;
use std::time::Duration;
use tidemark_node::request::{Reply, Request};
use tidemark_proto::clock::Clock;
use tidemark_proto::id::NodeId;

/// The clients of a store.
pub trait Store: Send + Sync {
    /// Sends a request from a client to a node, and returns the reply; `None` if there is no such link. `k` counts the client's
    /// messages with this method to this node.
    ///
    /// A write that may have happened must be refused with a code that [leaves that
    /// open](tidemark_node::request::Code::leaves_unknown).
    fn call(
        &self,
        client: NodeId,
        node: NodeId,
        request: Request,
        k: u64,
        timeout: Duration,
    ) -> Option<Soon<Reply>>;
}

/// A store that was running before, and must be left as it was.
pub trait Attached: Store {
    /// Removes every key that was written.
    fn clean(&self) -> Soon<anyhow::Result<()>>;
}

/// A future in a box.
pub type Soon<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A prefix for keys that no other process uses.
pub(crate) fn prefix() -> String {
    let (process, now) = (std::process::id(), Clock::start().epoch_ns());
    format!("tidemark-{process}-{now:x}:")
}

/// The name of a table that no other process uses.
#[doc(hidden)]
pub fn own_table() -> String {
    prefix().replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
}
