// What release d5fcf137 adds to the public API of 86f5875d, listed from its source. Never edit this file.

use tidemark::strategy::{Assumption, Author, Bytes, Crdt, Data, DataType, Node, Protocol, Registry, Span, Value};
use tidemark_proto::wire::{self, discovery_client::DiscoveryClient, discovery_server::{Discovery, DiscoveryServer, SERVICE_NAME}};
use {serde::de::DeserializeOwned, std::fmt::Debug, std::fmt::Display, std::hash::Hash, std::time::Duration};

fn _1<T: DataType>(it: &mut T, command: T::Command, author: Author) -> Result<Vec<Bytes>, String> { T::apply(it, command, author) }
fn _2<T: DataType>(it: &T) -> Value { T::value(it) }
fn _3<T: DataType>(it: T) -> impl Data + Default { it }
fn _4<T: DataType>(it: T::Command) -> impl DeserializeOwned { it }
fn _5<T: Crdt>(it: &mut T, other: T) { T::merge(it, other) }
fn _6<T: Crdt>(it: T) -> impl DataType + PartialEq { it }
fn _7<T: DataType>(it: Registry, name: &'static str) -> Registry { Registry::data_type::<T>(it, name) }
fn _8<T: Crdt>(it: Registry, name: &'static str) -> Registry { Registry::crdt::<T>(it, name) }
fn _9(actor: u64, wall_clock: u64) -> Author { Author::new(actor, wall_clock) }
fn _10(it: Author) -> (u64, u64) { (it.actor, it.wall_clock) }
fn _11(it: Author) -> impl Copy + Debug + Eq + Send + Sync { it }
fn _12(text: Bytes, items: Vec<Bytes>, fields: Vec<(Bytes, Bytes)>) -> [Value; 4] { [Value::String(text), Value::Set(items.clone()), Value::Map(fields), Value::List(items)] }
fn _13((Value::String(_) | Value::Set(_) | Value::Map(_) | Value::List(_)): Value) {}
fn _14(it: Value) -> impl Clone + Debug + Eq + Send + Sync { it }
fn _15(it: Value) -> tidemark_node::datatype::Value { it }
fn _16<S: Protocol>(_options: &S::Options) -> Vec<Assumption> { S::assumptions(_options) }
fn _17(drift: f64, offset: Span, nodes: u16) -> [Assumption; 6] { [Assumption::NoRetries, Assumption::NoDuplicates, Assumption::NoCrashes, Assumption::MaxDrift(drift), Assumption::MaxClockOffset(offset), Assumption::MinNodes(nodes)] }
fn _18(it: Assumption) -> impl Data + Copy + Debug + PartialEq + Sync { it }
fn _19<'a, M: Data>(it: &Node<'a, M>, text: impl Display) { Node::note(it, text) }
fn _20<'a, M: Data>(it: &mut Node<'a, M>, name: &str, amount: u64) { Node::add_count(it, name, amount) }
fn _21<'a, M: Data>(it: &mut Node<'a, M>, name: &str, time: Duration) { Node::add_timing(it, name, time) }
fn _22(it: wire::GetReply) -> bool { it.not_a_replica }
fn _23(it: wire::TypeCommand) -> (String, Vec<Bytes>) { (it.name, it.arguments) }
fn _24(it: wire::TypeCommand) -> wire::update::Kind { wire::update::Kind::Command(it) }
fn _25(it: wire::Handoff) -> (u32, Option<u32>) { (it.hint_for(), it.hint_for) }
fn _26(it: wire::HandoffReply) -> (u32, Option<u32>) { (it.hint_for(), it.hint_for) }
fn _27(it: wire::SeenOperation) -> (String, Vec<wire::SeenValue>) { (it.timed_by, it.values) }
fn _28(it: wire::SeenValue) -> (Bytes, bool) { (it.value, it.cut) }
fn _29(it: wire::SeenFault) -> Option<wire::SeenTargets> { it.targets }
fn _30(it: wire::SeenTargets) -> (Vec<String>, bool) { (it.nodes, it.has_failed) }
fn _31(it: wire::RollReply) -> (Vec<wire::WaitingHints>, Vec<wire::PartitionHosts>) { (it.hints, it.partitions) }
fn _32(it: wire::WaitingHints) -> (String, u64) { (it.target, it.count) }
fn _33(it: wire::PartitionHosts) -> (u64, Vec<String>, u64, u64, Option<String>) { (it.start, it.hosts, it.term, it.index, it.first_key) }
fn _34(it: &wire::PartitionHosts) -> &str { it.first_key() }
fn _35(it: wire::StandingNode) -> Option<wire::RollReply> { it.roll }
fn _36(it: wire::KeyRange) -> (Bytes, Option<Bytes>) { (it.first, it.until) }
fn _37(it: &wire::KeyRange) -> &[u8] { it.until() }
fn _38(shape: wire::LogShape, base: wire::LogBase) -> [Option<wire::KeyRange>; 2] { [shape.keys, base.keys] }
fn _39(it: wire::ExchangeRequest) -> (Vec<wire::NodeAddress>, u64) { (it.addresses, it.cluster) }
fn _40(it: wire::ExchangeReply) -> (Vec<wire::NodeAddress>, String, String) { (it.addresses, it.node, it.settings) }
fn _41(it: wire::NodeAddress) -> (String, String, u32) { (it.node, it.address, it.life) }
fn _42(it: (wire::TypeCommand, wire::SeenValue, wire::SeenTargets, wire::WaitingHints, wire::PartitionHosts, wire::KeyRange, wire::NodeAddress)) -> impl Clone + Debug + Default + Eq + Hash { it }
fn _43(it: (wire::ExchangeRequest, wire::ExchangeReply)) -> impl Clone + Debug + Default + PartialEq { it }
fn _44(channel: tonic::transport::Channel) -> DiscoveryClient<tonic::transport::Channel> { DiscoveryClient::new(channel) }
async fn _45(it: &mut DiscoveryClient<tonic::transport::Channel>, request: wire::ExchangeRequest) -> Result<tonic::Response<wire::ExchangeReply>, tonic::Status> { it.exchange(request).await }
async fn _46<T: Discovery>(it: &T, request: tonic::Request<wire::ExchangeRequest>) -> Result<tonic::Response<wire::ExchangeReply>, tonic::Status> { T::exchange(it, request).await }
fn _47<T: Discovery>(it: T) -> DiscoveryServer<T> { DiscoveryServer::new(it) }
