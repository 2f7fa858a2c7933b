//! Released functions can still be named with the types that they had. The compiler is the test.

use std::convert::Infallible;
use tidemark::record::{Begun, Folder, Ledger, Recorder};
use tidemark_proto::routes::Routes;
use tidemark_proto::wire::{ClusterChangeReply, RollReply, StandingNode};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;

const _: fn(&Folder) -> anyhow::Result<(Ledger, Begun)> = Ledger::open;
const _: fn(&Folder) -> anyhow::Result<Recorder> = Recorder::create;
const _: fn(&Folder) -> bool = Ledger::is_open;
const _: fn(&std::sync::Arc<Folder>) -> bool = |folder| Ledger::is_open(folder);
const _: &dyn tidemark_node::server::Notes = &|_: tidemark_proto::event::Event| {};

#[expect(dead_code, reason = "it only has to compile")]
fn with<S>(routes: Routes, service: S) -> Routes
where
    S: Service<Request<Body>, Future = BoxFuture<Response<Body>, Infallible>>,
    S: NamedService + Clone + Send + Sync + 'static,
{
    routes.with(service)
}

#[expect(dead_code, reason = "it only has to compile")]
fn hashable(it: (RollReply, ClusterChangeReply, StandingNode)) -> impl Eq + std::hash::Hash {
    it
}
