// What release 4a77daf1 adds to the public API of 81925dc1, listed from its source, and all of its enums. Never edit this file.

use tidemark_client::{Bytes, Client, WriteError};
use tidemark_proto::wire;
use {std::fmt::Debug, std::hash::Hash};

fn _1(client: &mut Client, key: &str) -> impl Future<Output = Result<Vec<Bytes>, WriteError>> + Send { client.take(key) }
fn _2(message: wire::ConditionalExpiry) -> (u64, bool, bool, bool, bool) { (message.expire_ms, message.if_unset, message.if_sooner, message.if_same, message.if_later) }
fn _3(message: wire::ConditionalExpiry) -> impl Copy + PartialEq + Eq + Hash + Debug + Default { message }
fn _4(message: wire::ConditionalExpiry) -> wire::update::Kind { wire::update::Kind::ExpireIf(message) }
fn _5(message: wire::LogWrite) -> u64 { message.wall_unix_ns }
fn _6(message: wire::PartReplies) -> Option<u64> { message.wall_unix_ns }
fn _7(message: wire::RollReply) -> (Vec<String>, Option<u64>) { (message.silent, message.leading_term) }
fn _8(join: wire::JoinRequest, leave: wire::LeaveRequest, replace: wire::ReplaceRequest) -> [u64; 3] { [join.after, leave.after, replace.after] }
fn _9(cancel: wire::CancelRequest, proceed: wire::ProceedRequest) -> [u64; 2] { [cancel.after, proceed.after] }
