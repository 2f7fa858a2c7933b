// What release 81925dc1 adds to the public API of d5fcf137, listed from its source. Never edit this file.

use tidemark_client::{Bytes, Client, ClientOptions, ClusterError, CompareAndSet, Context, Error, LocalCluster, NodeError, Read, Record, TopicPage, Value, ValueError, Version, WriteError, Written};
use tidemark_proto::wire::{self, membership_client::MembershipClient, membership_server::Membership};
use tidemark_proto::wire::{multi_kv_client::MultiKvClient, multi_kv_server::{MultiKv, MultiKvServer}, topics_client::TopicsClient, topics_server::{Topics, TopicsServer}};
use {std::collections::BTreeMap, std::collections::BTreeSet, std::fmt::Debug, std::hash::Hash, std::net::SocketAddr, std::ops::Range, std::time::Duration, std::time::SystemTime};
use tonic::{Request, Response, Status, transport::Channel};

async fn _1(addresses: impl IntoIterator<Item = impl ToString>) -> Result<Client, Error> { Client::connect(addresses).await }
async fn _2(addresses: impl IntoIterator<Item = impl ToString>, options: ClientOptions) -> Result<Client, Error> { Client::connect_with(addresses, options).await }
fn _3(addresses: Vec<String>) -> impl Future<Output = Result<Client, Error>> + Send { Client::connect(addresses) }
fn _4(client: &mut Client, key: &str) -> impl Future<Output = Result<Read, Error>> + Send { client.get(key) }
async fn _5(client: &mut Client, key: &str, value: impl AsRef<[u8]>, context: &Context) -> Result<Written, WriteError> { client.put(key, value, context).await }
fn _6(client: &mut Client, key: &str, value: Bytes, context: &Context) -> impl Future + Send { client.put(key, value, context) }
async fn _7(client: &mut Client, key: &str, value: impl AsRef<[u8]>) -> Result<Written, WriteError> { client.put_blind(key, value).await }
fn _8(client: &mut Client, key: &str, value: Bytes) -> impl Future + Send { client.put_blind(key, value) }
fn _9(client: &mut Client, key: &str, context: &Context) -> impl Future<Output = Result<Written, WriteError>> + Send { client.delete(key, context) }
fn _10(client: &mut Client, key: &str) -> impl Future<Output = Result<Written, WriteError>> + Send { client.delete_blind(key) }
async fn _11(client: &mut Client, key: &str, expected: Option<&[u8]>, value: impl AsRef<[u8]>) -> Result<CompareAndSet, WriteError> { client.compare_and_set(key, expected, value).await }
fn _12(client: &mut Client, key: &str, value: Bytes) -> impl Future + Send { client.compare_and_set(key, None, value) }
fn _13(client: &Client, key: &str, offset: Option<u64>) -> impl Future<Output = Result<TopicPage, Error>> + Send { client.read_topic(key, offset) }
fn _14(client: &mut Client) { client.reset_session() }
fn _15(options: ClientOptions) -> [Duration; 3] { [options.attempt_timeout, options.retry_for, options.check_after_idle] }
fn _16() -> ClientOptions { ClientOptions::default() }
fn _17(read: Read) -> (Vec<Version>, Context) { (read.versions, read.context) }
fn _18(read: &Read) -> Result<Option<Bytes>, ValueError> { read.value() }
fn _19(read: &Read) -> Result<Vec<Bytes>, ValueError> { read.siblings() }
fn _20(version: Version) -> (Value, Option<SystemTime>) { (version.value, version.expires) }
fn _21(text: Bytes, number: i64, set: BTreeSet<Bytes>, map: BTreeMap<Bytes, Bytes>, list: Vec<Bytes>) -> [Value; 6] { [Value::Plain(text.clone()), Value::Register(text), Value::Counter(number), Value::Set(set), Value::Map(map), Value::List(list)] }
fn _22(value: Value) -> Option<(String, Bytes, Vec<Bytes>, BTreeMap<Bytes, Bytes>)> { let Value::Other { type_name, string, elements, fields, .. } = value else { return None }; Some((type_name, string, elements, fields)) }
fn _23(siblings: Vec<Bytes>, type_name: String) -> [ValueError; 2] { [ValueError::Siblings(siblings), ValueError::Typed(type_name)] }
fn _24(written: Written) -> (Context, Option<u64>) { (written.context, written.offset) }
fn _25(outcome: CompareAndSet) -> (bool, Vec<Bytes>) { (outcome.applied, outcome.previous) }
fn _26(page: TopicPage) -> (Vec<Record>, Range<u64>) { (page.records, page.available) }
fn _27(record: Record) -> (u64, Bytes) { (record.offset, record.value) }
fn _28(reason: String, error: NodeError, errors: Vec<NodeError>) -> [Error; 3] { [Error::Invalid(reason), Error::Refused(error), Error::Unavailable(errors)] }
fn _29(error: Error, unknown: NodeError) -> [WriteError; 3] { [WriteError::from(error.clone()), WriteError::NotWritten(error), WriteError::Unknown(unknown)] }
fn _30(error: NodeError) -> (String, &'static str, String) { (error.address, error.status, error.message) }
fn _31(values: (Client, ClientOptions, Read, Context, Written, CompareAndSet, TopicPage)) -> impl Clone + Debug + Send + Sync { values }
fn _32(values: (Version, Value, ValueError, Record)) -> impl Clone + Debug + Eq + Send + Sync { values }
fn _33(error: Error) -> impl std::error::Error + Clone + Send + Sync { error }
fn _34(error: WriteError) -> impl std::error::Error + Clone + Send + Sync { error }
fn _35(error: NodeError) -> impl std::error::Error + Clone + Send + Sync { error }
fn _36(error: ValueError) -> impl std::error::Error { error }
fn _37(bytes: Bytes) -> bytes::Bytes { bytes }
async fn _38(node_count: usize) -> Result<LocalCluster, ClusterError> { LocalCluster::with_quorums(node_count).await }
async fn _39(node_count: usize) -> Result<LocalCluster, ClusterError> { LocalCluster::with_log(node_count).await }
async fn _40(node_count: usize, settings: &str) -> Result<LocalCluster, ClusterError> { LocalCluster::with_settings(node_count, settings).await }
fn _41(cluster: &LocalCluster) -> &[SocketAddr] { cluster.addresses() }
fn _42(cluster: &mut LocalCluster, index: usize) { cluster.stop_node(index) }
fn _43(cluster: LocalCluster) -> impl Debug + Send + Sync { cluster }
fn _44(reason: String, cause: fn() -> std::io::Error) -> [ClusterError; 4] { [ClusterError::Settings(reason.clone()), ClusterError::Io(cause()), ClusterError::from(cause()), ClusterError::NotReady(reason)] }
fn _45(error: ClusterError) -> impl std::error::Error + Send + Sync { error }
fn _46(message: wire::PutReply) -> (Vec<u64>, Option<u64>) { (message.covered, message.offset) }
fn _47(message: wire::UpdateRequest) -> bool { message.may_repeat }
fn _48(message: wire::Change) -> Option<u64> { message.offset }
fn _49(message: wire::FeedChange) -> Option<u64> { message.offset }
fn _50(message: wire::ReadTopicRequest) -> (String, Option<u64>, u32, bool, Option<u32>, u64) { (message.key, message.offset, message.limit, message.wait, message.timeout_ms, message.operation) }
fn _51(message: wire::ReadTopicRequest) -> impl Clone + PartialEq + Eq + Hash + Debug + Default { message }
fn _52(message: wire::ReadTopicReply) -> (Vec<wire::TopicRecord>, u64, u64) { (message.records, message.first_offset, message.end_offset) }
fn _53(message: wire::ReadTopicReply) -> impl Clone + PartialEq + Debug + Default { message }
fn _54(message: wire::TopicRecord) -> (u64, Bytes, u64, u64, u64) { (message.offset, message.value, message.operation, message.appended_unix_ms, message.log_index) }
fn _55(message: wire::TopicRecord) -> impl Clone + PartialEq + Eq + Hash + Debug + Default { message }
fn _56(message: wire::Forward) -> (Vec<wire::Forward>, Option<wire::ReadTopicRequest>) { (message.parts, message.read_topic) }
fn _57(message: wire::ForwardReply) -> (Option<wire::PartReplies>, Option<wire::ReadTopicReply>) { (message.multi_key, message.records) }
fn _58(message: wire::PartReplies) -> (Vec<wire::ForwardReply>, Bytes, bool) { (message.parts, message.session, message.atomic) }
fn _59(message: wire::PartReplies) -> impl Clone + PartialEq + Debug + Default { message }
fn _60(message: wire::MembersReply) -> Option<u32> { message.blocked_by }
fn _61(message: wire::SeenInvocation) -> String { message.part_of }
fn _62(message: wire::JoinRequest) -> Vec<String> { message.without }
fn _63(message: wire::LeaveRequest) -> Vec<String> { message.without }
fn _64(message: wire::ReplaceRequest) -> Vec<String> { message.without }
fn _65(message: wire::CancelRequest) -> Vec<String> { message.without }
fn _66(message: wire::CancelRequest) -> impl Clone + PartialEq + Eq + Hash + Debug + Default { message }
fn _67(message: wire::ProceedRequest) -> Vec<String> { message.without }
fn _68(message: wire::ProceedRequest) -> impl Clone + PartialEq + Eq + Hash + Debug + Default { message }
fn _69(message: wire::RollReply) -> (Vec<String>, Vec<String>, Vec<String>) { (message.blocked_by, message.without, message.cancelled) }
fn _70(message: wire::ClusterChangeRequest) -> (Vec<String>, bool) { (message.without, message.cancel) }
fn _71(message: wire::LogEntry) -> Vec<wire::LogWrite> { message.more_writes }
fn _72(message: wire::LogWrite) -> Option<wire::TopicBounds> { message.topic }
fn _73(message: wire::TopicBounds) -> (u64, u64, u64) { (message.first, message.end, message.appended_unix_ms) }
fn _74(message: wire::TopicBounds) -> impl Clone + Copy + PartialEq + Eq + Hash + Debug + Default { message }
fn _75(message: wire::TopicState) -> (Option<wire::TopicBounds>, u64) { (message.bounds, message.erased_until) }
fn _76(message: wire::TopicState) -> impl Clone + Copy + PartialEq + Eq + Hash + Debug + Default { message }
fn _77(message: wire::AppendReply) -> u64 { message.topic_end }
fn _78(message: wire::Snapshot) -> (Option<wire::TopicPosition>, Vec<wire::SnapshotTopic>) { (message.topics_from, message.topics) }
fn _79(message: wire::TopicPosition) -> (Bytes, u64) { (message.key, message.offset) }
fn _80(message: wire::TopicPosition) -> impl Clone + PartialEq + Eq + Hash + Debug + Default { message }
fn _81(message: wire::SnapshotTopic) -> (Bytes, u64, Vec<wire::TopicRecord>) { (message.key, message.first, message.records) }
fn _82(message: wire::SnapshotTopic) -> impl Clone + PartialEq + Debug + Default { message }
fn _83(message: wire::MultiGetRequest) -> (Vec<String>, Option<u32>, Option<u32>, u64, String, Bytes) { (message.keys, message.read_quorum, message.timeout_ms, message.operation, message.level, message.session) }
fn _84(message: wire::MultiGetRequest) -> impl Clone + PartialEq + Eq + Hash + Debug + Default { message }
fn _85(message: wire::MultiPutRequest) -> (Vec<wire::KeyWrite>, Option<u32>, Option<u32>, u64, String, Bytes, bool, Option<u64>) { (message.writes, message.write_quorum, message.timeout_ms, message.operation, message.level, message.session, message.may_repeat, message.timestamp_unix_ns) }
fn _86(message: wire::MultiPutRequest) -> impl Clone + PartialEq + Debug + Default { message }
fn _87(message: wire::KeyWrite) -> (String, Bytes, Bytes, Option<u64>) { (message.key, message.value, message.context, message.checksum) }
fn _88(message: wire::KeyWrite) -> impl Clone + PartialEq + Eq + Hash + Debug + Default { message }
fn _89(message: wire::MultiReply) -> (Vec<wire::KeyResult>, Bytes, bool) { (message.results, message.session, message.atomic) }
fn _90(message: wire::MultiReply) -> impl Clone + PartialEq + Debug + Default { message }
fn _91(message: wire::KeyResult) -> (String, String, String, Option<wire::GetReply>, Option<wire::PutReply>) { (message.key, message.status, message.message, message.get, message.put) }
fn _92(message: wire::KeyResult) -> impl Clone + PartialEq + Debug + Default { message }
fn _93(channel: Channel) -> MultiKvClient<Channel> { MultiKvClient::new(channel) }
fn _94<T: MultiKv>(service: T) -> MultiKvServer<T> { MultiKvServer::new(service) }
async fn _95(client: &mut MultiKvClient<Channel>, request: wire::MultiGetRequest) -> Result<Response<wire::MultiReply>, Status> { client.get(request).await }
async fn _96<T: MultiKv>(service: &T, request: Request<wire::MultiGetRequest>) -> Result<Response<wire::MultiReply>, Status> { T::get(service, request).await }
async fn _97(client: &mut MultiKvClient<Channel>, request: wire::MultiPutRequest) -> Result<Response<wire::MultiReply>, Status> { client.put(request).await }
async fn _98<T: MultiKv>(service: &T, request: Request<wire::MultiPutRequest>) -> Result<Response<wire::MultiReply>, Status> { T::put(service, request).await }
fn _99(channel: Channel) -> TopicsClient<Channel> { TopicsClient::new(channel) }
fn _100<T: Topics>(service: T) -> TopicsServer<T> { TopicsServer::new(service) }
async fn _101(client: &mut TopicsClient<Channel>, request: wire::ReadTopicRequest) -> Result<Response<wire::ReadTopicReply>, Status> { client.read(request).await }
async fn _102<T: Topics>(service: &T, request: Request<wire::ReadTopicRequest>) -> Result<Response<wire::ReadTopicReply>, Status> { T::read(service, request).await }
async fn _103(client: &mut MembershipClient<Channel>, request: wire::CancelRequest) -> Result<Response<wire::RollReply>, Status> { client.cancel(request).await }
async fn _104<T: Membership>(service: &T, request: Request<wire::CancelRequest>) -> Result<Response<wire::RollReply>, Status> { T::cancel(service, request).await }
async fn _105(client: &mut MembershipClient<Channel>, request: wire::ProceedRequest) -> Result<Response<wire::RollReply>, Status> { client.proceed(request).await }
async fn _106<T: Membership>(service: &T, request: Request<wire::ProceedRequest>) -> Result<Response<wire::RollReply>, Status> { T::proceed(service, request).await }
