//! Manual operations: a request without an operation id comes from no client of the run, so the testbed names and records it.
//!
//! The fault proxy does that if the call passes it, because it sees what the client sees. It tells the node the id. Otherwise the node does.

mod connection;
mod context_mark;
mod node;
mod proxy;
mod record;

pub use proxy::{ProxyRecorder, RecorderSettings};

pub(super) use connection::{FrontCodec, FrontTap, OpenCommands, ReplyHead, encode_records};
pub(super) use context_mark::{mark_reply, unmark};
pub(super) use node::NodeRecorder;
pub(super) use record::{CallRecord, ValueForm};
