// What release 86f5875d adds to the public API of c332a785, listed from its source. Never edit this file.

use tidemark::strategy::{Bytes, Candidate, Data, NewWrite, Node, NodeId, OperationId, Period, Placement, Promise, Protocol, ProtocolNode, Registry, Repair, RepairNode, Request, Selection, Span, StrategyOptions, Version, Versioning, Versions};
use {serde::Serialize, serde::de::DeserializeOwned, std::fmt::Debug, std::process::ExitCode, std::time::Duration};

fn _1<S: StrategyOptions>(it: &S) -> Result<(), String> { S::check(it) }
fn _2<'a, M: Data>(it: &Node<'a, M>) -> NodeId { Node::id(it) }
fn _3<'a, M: Data>(it: &Node<'a, M>) -> u32 { Node::incarnation(it) }
fn _4<'a, M: Data>(it: &Node<'a, M>) -> Vec<NodeId> { Node::nodes(it) }
fn _5<'a, M: Data>(it: &Node<'a, M>, key: &[u8]) -> Vec<NodeId> { Node::replicas(it, key) }
fn _6<'a, M: Data>(it: &'a Node<'a, M>, node: NodeId) -> &'a str { Node::site(it, node) }
fn _7<'a, M: Data>(it: &Node<'a, M>, node: NodeId) -> bool { Node::is_up(it, node) }
fn _8<'a, M: Data>(it: &Node<'a, M>) -> Duration { Node::now(it) }
fn _9<'a, M: Data>(it: &Node<'a, M>) -> u64 { Node::wall_clock(it) }
fn _10<'a, M: Data>(it: &mut Node<'a, M>) -> f64 { Node::random(it) }
fn _11<'a, M: Data, T>(it: &mut Node<'a, M>, items: &mut [T]) { Node::shuffle::<T>(it, items) }
fn _12<'a, M: Data>(it: &mut Node<'a, M>, to: NodeId, message: &M) { Node::send(it, to, message) }
fn _13<'a, M: Data>(it: &mut Node<'a, M>, after: Duration, timer: u64) { Node::set_timer(it, after, timer) }
fn _14<S: Protocol>(_options: &S::Options) -> Vec<Promise> { S::promises(_options) }
fn _15<S: Protocol>(_options: &S::Options) -> Placement { S::placement(_options) }
fn _16<S: Protocol>(options: S::Options, node: &mut ProtocolNode<'_, S>) -> S { S::start(options, node) }
fn _17<S: Protocol>(it: &mut S, node: &mut ProtocolNode<'_, S>, request: Request<S>) { S::on_request(it, node, request) }
fn _18<S: Protocol>(it: &mut S, node: &mut ProtocolNode<'_, S>, from: NodeId, message: S::Message) { S::on_message(it, node, from, message) }
fn _19<S: Protocol>(it: &mut S, _node: &mut ProtocolNode<'_, S>, _timer: u64) { S::on_timer(it, _node, _timer) }
fn _20<P: Protocol>(it: &Request<P>) -> bool { Request::is_read(it) }
fn _21<P: Protocol, C>(it: &Request<P>, clock: C) -> Version<C> { Request::version::<C>(it, clock) }
fn _22<P: Protocol>(it: &mut ProtocolNode<'_, P>, key: &[u8]) -> Vec<Version<P::Clock>> { ProtocolNode::load(it, key) }
fn _23<P: Protocol>(it: &mut ProtocolNode<'_, P>, key: &Bytes, versions: &[Version<P::Clock>]) { ProtocolNode::store(it, key, versions) }
fn _24<P: Protocol>(it: &ProtocolNode<'_, P>) -> Vec<Bytes> { ProtocolNode::keys(it) }
fn _25<P: Protocol>(it: &mut ProtocolNode<'_, P>, name: &str, value: &impl Serialize) { ProtocolNode::save(it, name, value) }
fn _26<P: Protocol>(it: &mut ProtocolNode<'_, P>, name: &str) { ProtocolNode::forget(it, name) }
fn _27<P: Protocol, T: DeserializeOwned>(it: &ProtocolNode<'_, P>, prefix: &str) -> Vec<(String, T)> { ProtocolNode::saved::<T>(it, prefix) }
fn _28<P: Protocol>(it: &mut ProtocolNode<'_, P>, request: &Request<P>, versions: &[Version<P::Clock>]) { ProtocolNode::reply(it, request, versions) }
fn _29<P: Protocol>(it: &mut ProtocolNode<'_, P>, request: &Request<P>, versions: &[Version<P::Clock>], token: &P::Token) { ProtocolNode::reply_with_token(it, request, versions, token) }
fn _30<P: Protocol>(it: &mut ProtocolNode<'_, P>, request: &Request<P>, reason: &str) { ProtocolNode::refuse(it, request, reason) }
fn _31<P: Protocol>(it: &mut ProtocolNode<'_, P>, request: Request<P>, to: NodeId) { ProtocolNode::forward(it, request, to) }
fn _32<S: Repair>(_options: &S::Options) -> Vec<Promise> { S::promises(_options) }
fn _33<S: Repair>(options: S::Options, node: &mut RepairNode<'_, S>) -> S { S::start(options, node) }
fn _34<S: Repair>(it: &mut S, _node: &mut RepairNode<'_, S>, _key: &Bytes) { S::on_change(it, _node, _key) }
fn _35<S: Repair>(it: &mut S, _node: &mut RepairNode<'_, S>, _key: &Bytes, _answers: &[(NodeId, Versions)]) { S::on_read(it, _node, _key, _answers) }
fn _36<S: Repair>(it: &mut S, node: &mut RepairNode<'_, S>, from: NodeId, message: S::Message) { S::on_message(it, node, from, message) }
fn _37<S: Repair>(it: &mut S, _node: &mut RepairNode<'_, S>, _timer: u64) { S::on_timer(it, _node, _timer) }
fn _38(it: &Versions) -> bool { Versions::is_empty(it) }
fn _39(it: &Versions) -> u64 { Versions::digest(it) }
fn _40<R: Repair>(it: &RepairNode<'_, R>) -> Vec<Bytes> { RepairNode::keys(it) }
fn _41<R: Repair>(it: &mut RepairNode<'_, R>, key: &[u8]) -> Versions { RepairNode::load(it, key) }
fn _42<R: Repair>(it: &mut RepairNode<'_, R>, one: &Versions, other: &Versions) -> Versions { RepairNode::join(it, one, other) }
fn _43<R: Repair>(it: &mut RepairNode<'_, R>, key: &Bytes, versions: &Versions) -> bool { RepairNode::merge(it, key, versions) }
fn _44<S: Selection>(options: S::Options, node: &mut Node<'_, S::Message>) -> S { S::start(options, node) }
fn _45<S: Selection>(it: &mut S, node: &mut Node<'_, S::Message>, key: &Bytes, candidates: &mut [Candidate]) { S::rank(it, node, key, candidates) }
fn _46<S: Selection>(it: &mut S, _node: &mut Node<'_, S::Message>, _replica: NodeId, _latency: Duration) { S::on_response(it, _node, _replica, _latency) }
fn _47<S: Selection>(it: &mut S, _node: &mut Node<'_, S::Message>, _coordinator: NodeId, _queue_delay: Duration) { S::on_serve(it, _node, _coordinator, _queue_delay) }
fn _48<S: Selection>(it: &mut S, _node: &mut Node<'_, S::Message>, _from: NodeId, _message: S::Message) { S::on_message(it, _node, _from, _message) }
fn _49<S: Selection>(it: &mut S, _node: &mut Node<'_, S::Message>, _timer: u64) { S::on_timer(it, _node, _timer) }
fn _50<C>(value: Option<Bytes>, write: OperationId, clock: C) -> Version<C> { Version::new(value, write, clock) }
fn _51<S: Versioning>(_options: &S::Options) -> Vec<Promise> { S::promises(_options) }
fn _52<S: Versioning>(options: S::Options) -> S { S::start(options) }
fn _53<S: Versioning>(it: &mut S, write: NewWrite<S::Clock>) -> S::Clock { S::stamp(it, write) }
fn _54<S: Versioning>(it: &S, newer: &S::Clock, older: &S::Clock) -> bool { S::supersedes(it, newer, older) }
fn _55() -> Registry { Registry::new() }
fn _56<P: Protocol>(it: Registry, name: &'static str) -> Registry { Registry::protocol::<P>(it, name) }
fn _57<R: Repair>(it: Registry, name: &'static str) -> Registry { Registry::repair::<R>(it, name) }
fn _58<V: Versioning>(it: Registry, name: &'static str) -> Registry { Registry::versioning::<V>(it, name) }
fn _59<S: Selection>(it: Registry, name: &'static str) -> Registry { Registry::selection::<S>(it, name) }
fn _60(it: Registry) -> ExitCode { Registry::main(it) }
fn _61<P: Protocol>(it: Request<P>) -> (OperationId, Bytes, Vec<P::Clock>, Vec<P::Token>) { (it.id, it.key, it.context, it.tokens) }
fn _62<C>(it: Version<C>) -> (Option<Bytes>, OperationId, C) { (it.value, it.write, it.clock) }
fn _63<C>(it: NewWrite<C>) -> (OperationId, Vec<C>, Vec<C>, NodeId, u32, u64) { (it.id, it.context, it.stored, it.node, it.incarnation, it.wall_clock) }
fn _64(it: Candidate) -> (NodeId, usize) { (it.id, it.outstanding) }
fn _65<'a, 'b, P: Protocol>(it: &'b mut ProtocolNode<'a, P>) -> &'b mut Node<'a, P::Message> { it }
fn _66<'a, 'b, R: Repair>(it: &'b mut RepairNode<'a, R>) -> &'b mut Node<'a, R::Message> { it }
fn _67<T: Serialize + DeserializeOwned + Send + 'static>(it: T) -> impl Data { it }
fn _68(it: (Version<u64>, Versions, NodeId, OperationId, Bytes, Span, Period)) -> impl Data + Clone + Debug + Eq + Sync { it }
fn _69(it: (Promise, Placement, Span, Period)) -> impl Data + Copy + Debug + Eq + schemars::JsonSchema { it }
fn _70(it: (Versions, Registry)) -> impl Default { it }
fn _71(it: (Candidate, NewWrite<u64>)) -> impl Debug + Send + Sync { it }
fn _72() -> [Promise; 8] { [Promise::Converges, Promise::Durable, Promise::Fresh, Promise::Session, Promise::Causal, Promise::Linearizable, Promise::KeepsConcurrent, Promise::SupersedesWhatWasRead] }
fn _73(n: usize) -> [Placement; 3] { [Placement::AllNodes, Placement::OnePerSite, Placement::Nodes(n)] }
fn _74(it: tidemark_proto::wire::Store) -> (Vec<u32>, Option<u32>) { (it.relay_to, it.reply_to) }
fn _75(it: &tidemark_proto::wire::Store) -> u32 { it.reply_to() }
