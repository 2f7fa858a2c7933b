//! Serves several gRPC services on one listener.
//!
//! tonic's own router needs a web framework, and its server is compiled again for every caller. Both slow down the first build.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::net::TcpListener;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::server::NamedService;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Error, Server};

/// Services by name.
#[derive(Clone, Default)]
pub struct Routes(Arc<Vec<(&'static str, Handler)>>);

type Handler = Arc<dyn Fn(Request<Body>) -> Answer + Send + Sync>;
type Answer = BoxFuture<Response<Body>, Infallible>;

impl Routes {
    /// Adds a generated service. Those are always ready for a call.
    #[must_use]
    pub fn with<S>(mut self, service: S) -> Self
    where
        S: Service<Request<Body>, Future = Answer> + NamedService + Clone + Send + Sync + 'static,
    {
        let handler = Arc::new(move |request| service.clone().call(request));
        Arc::make_mut(&mut self.0).push((S::NAME, handler));
        self
    }

    /// Serves until `shutdown` completes and all connections are closed.
    pub async fn serve(
        self,
        listener: TcpListener,
        shutdown: Pin<Box<dyn Future<Output = ()> + Send + '_>>,
    ) -> Result<(), Error> {
        // An observer's receipt that waits to be sent with others widens the error bound of a clock's correction.
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        Server::builder()
            .serve_with_incoming_shutdown(self, incoming, shutdown)
            .await
    }
}

impl Service<Request<Body>> for Routes {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answer;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Answer {
        let asked = request.uri().path().split('/').nth(1);
        match self.0.iter().find(|(name, _)| Some(*name) == asked) {
            Some((_, handler)) => handler(request),
            None => Box::pin(async { Ok(Status::unimplemented("no such service").into_http()) }),
        }
    }
}
