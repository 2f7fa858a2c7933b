//! The kinds of stores that a URL can name.

use crate::store::{Address, Attached, Soon, Store};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tidemark_proto::id::NodeId;

/// A kind of store that can be measured while it runs.
pub struct System {
    /// The scheme of its URLs.
    pub scheme: &'static str,
    /// The port that its servers listen on unless told otherwise.
    pub port: u16,
    /// What it is.
    pub about: &'static str,
    /// Whether a URL can name a database.
    pub has_databases: bool,
    /// Whether it keeps only one value of a key.
    pub one_value: bool,
    /// The command of its own client, with `{port}` for the server's port.
    pub client: &'static str,
    /// Connects clients to its servers, over the links between them.
    pub connect: Connect,
    /// Connects to its servers, n1 first, and fails if one of them cannot be used. Keys that are left behind must expire after
    /// this time, if the store can do that.
    pub attach: Attach,
}

/// Connects to the servers of a running store. Its keys expire after the given time.
pub type Attach = fn(Vec<Address>, Duration) -> Soon<anyhow::Result<Arc<dyn Attached>>>;

/// Connects clients to servers. The map has the address to dial for each link.
pub type Connect = fn(&BTreeMap<(NodeId, NodeId), String>) -> anyhow::Result<Arc<dyn Store>>;

/// Every kind of store that can be measured. The crate `tidemark` registers them, so that no other crate depends on the adapters.
#[doc(hidden)]
pub struct Schemes(pub &'static [System]);

inventory::collect!(Schemes);

/// Every kind of store that can be measured.
pub fn schemes() -> &'static [System] {
    let registered = inventory::iter::<Schemes>.into_iter().next();
    registered.map_or(&[], |schemes| schemes.0)
}
