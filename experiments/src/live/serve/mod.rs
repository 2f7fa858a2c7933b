//! `tidemark serve`: a web page that shows the results, and the runs in progress.
//!
//! The server reads a run only through its files, and changes it only through its control service. So it works for every system, and a slow
//! browser cannot delay a run.

mod divergence;
mod embedded;
mod guard;
mod hints;
mod layout;
mod links;
mod live;
mod membership;
mod picture;
mod repair_view;
mod repairs;
mod results;
mod shares;
mod state;
mod view;
mod watcher;

pub(crate) use embedded::LiveView;
pub use guard::AccessControl;

use anyhow::Context as _;
use axum::Router;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use maud::{Markup, PreEscaped, html};
use std::net::{SocketAddr, TcpListener};
use std::path::{Component, Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_real::child::runtime;
use tidemark_report::pages::document_with;
use tidemark_report::timeline::SCRIPT;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;
use watcher::RunWatchers;

/// The web server, bound to its port but not yet serving.
pub struct Server {
    listener: TcpListener,
    site: Arc<ServerState>,
}

/// The state that all requests share.
struct ServerState {
    /// The folder with the results.
    out: PathBuf,
    protection: Option<AccessControl>,
    watchers: RunWatchers,
    /// Held while a fault is checked and added, so that two quick clicks on its button cannot both find that it is not active yet.
    adding_fault: Mutex<()>,
    /// True if the server is part of a run's process, so that it cannot serve that run's report.
    ends_with_run: bool,
    /// Becomes true when the server is to finish its responses and end.
    is_closing: watch::Sender<bool>,
}

impl Server {
    /// Listens at an address. Without `protection`, it must be on loopback.
    pub fn bind(
        out: &Path,
        address: SocketAddr,
        protection: Option<AccessControl>,
    ) -> anyhow::Result<Self> {
        if protection.is_none() && !address.ip().is_loopback() {
            let error = anyhow::anyhow!(
                "{address} is not on loopback, so it needs TLS and a token; add --cert and --key"
            );
            return Err(error).class(ErrorClass::Usage);
        }
        let listener = TcpListener::bind(address)
            .with_context(|| format!("cannot listen on {address}; choose another with --listen"))?;
        let site = Arc::new(ServerState::new(out, protection));
        Ok(Self { listener, site })
    }

    /// The URL of the start page, with the token if the server needs one.
    pub fn url(&self) -> anyhow::Result<String> {
        let address = self.listener.local_addr()?;
        let host = if address.ip().is_unspecified() {
            format!("{}:{}", tidemark_core::clock::host_name(), address.port())
        } else {
            address.to_string()
        };
        Ok(match &self.site.protection {
            Some(protection) => format!("https://{host}/?token={}", protection.token.secret()),
            None => format!("http://{host}/"),
        })
    }

    /// Serves until the process ends, or until the run that started the server closes it.
    pub fn serve(self) -> anyhow::Result<()> {
        let router = Router::new()
            .route("/", get(live::first))
            .route("/live", get(live::page))
            .route("/live/events", get(live::events))
            .route("/live/story", get(live::story))
            .route("/live/fault", post(live::fault))
            .route("/live/heal", post(live::heal))
            .route("/results", get(results::list))
            .route("/compare", get(results::compare))
            .route("/files/{*path}", get(results::file))
            .route(
                "/serve.js",
                get((
                    [("content-type", "text/javascript; charset=utf-8")],
                    [SCRIPT, include_str!("serve.js")].concat(),
                )),
            )
            .layer(axum::middleware::from_fn_with_state(
                Arc::clone(&self.site),
                guard::check,
            ))
            .with_state(Arc::clone(&self.site));
        self.listener.set_nonblocking(true)?;
        let runtime = runtime()?;
        let served = runtime.block_on(async {
            let listener = tokio::net::TcpListener::from_std(self.listener)?;
            let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS.into()));
            tokio::select! {
                accepted = accept(listener, &router, &self.site, &slots) => accepted?,
                () = self.site.closing() => {}
            }
            // Every connection gives its slot back when it ends.
            let _ = timeout(CLOSING_TIMEOUT, slots.acquire_many(MAX_CONNECTIONS.into())).await;
            Ok(())
        });
        runtime.shutdown_background();
        served
    }
}

/// Accepts connections for ever, and serves each in a task that holds one of the `slots`.
async fn accept(
    listener: tokio::net::TcpListener,
    router: &Router,
    site: &Arc<ServerState>,
    slots: &Arc<Semaphore>,
) -> anyhow::Result<()> {
    loop {
        let slot = Arc::clone(slots).acquire_owned().await?;
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_RETRY_PAUSE).await;
            continue;
        };
        let router = router.clone();
        let site = Arc::clone(site);
        tokio::spawn(async move {
            match &site.protection {
                None => serve_http(Box::new(stream), router, &site).await,
                Some(protection) => {
                    if let Ok(Ok(stream)) =
                        timeout(REQUEST_TIMEOUT, protection.tls.accept(stream)).await
                    {
                        serve_http(Box::new(stream), router, &site).await;
                    }
                }
            }
            drop(slot);
        });
    }
}

/// A connection with or without TLS.
trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// Serves the HTTP requests of one connection until it closes.
async fn serve_http(stream: Box<dyn ByteStream>, router: Router, site: &ServerState) {
    let service = hyper::service::service_fn(move |request| router.clone().oneshot(request));
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIMEOUT);
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    // An error means that the browser has gone.
    tokio::select! {
        _ = connection.as_mut() => return,
        () = site.closing() => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

impl ServerState {
    fn new(out: &Path, protection: Option<AccessControl>) -> Self {
        Self {
            out: out.to_owned(),
            protection,
            watchers: RunWatchers::default(),
            adding_fault: Mutex::default(),
            ends_with_run: false,
            is_closing: watch::Sender::new(false),
        }
    }

    /// Waits until the server is told to end.
    async fn closing(&self) {
        // This cannot fail, because `self` holds the sender.
        let _ = self
            .is_closing
            .subscribe()
            .wait_for(|is_closing| *is_closing)
            .await;
    }

    /// Resolves a name to a path in the results folder. Fails if `..` or a symbolic link would lead out of that folder.
    fn path(&self, name: &str) -> Result<PathBuf, HttpError> {
        let path = self.out.join(name);
        let is_plain = Path::new(name)
            .components()
            .all(|part| matches!(part, Component::Normal(_)));
        let is_inside = || {
            let (Ok(path), Ok(out)) = (path.canonicalize(), self.out.canonicalize()) else {
                return false;
            };
            path.starts_with(out)
        };
        if is_plain && is_inside() {
            Ok(path)
        } else {
            Err(HttpError(
                StatusCode::NOT_FOUND,
                format!("{name:?} is not in the results folder"),
            ))
        }
    }

    /// A path relative to the results folder, percent-encoded for use in a URL.
    fn name(&self, path: &Path) -> String {
        let name = path
            .strip_prefix(&self.out)
            .unwrap_or(path)
            .to_string_lossy();
        let encoded = name.bytes().map(|byte| {
            if byte.is_ascii_alphanumeric() || b"-_./".contains(&byte) {
                char::from(byte).to_string()
            } else {
                format!("%{byte:02X}")
            }
        });
        encoded.collect()
    }
}

/// The status code and the message of a request that failed.
struct HttpError(StatusCode, String);

impl From<anyhow::Error> for HttpError {
    fn from(error: anyhow::Error) -> Self {
        Self(StatusCode::BAD_REQUEST, format!("{error:#}"))
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let Self(status, message) = self;
        (status, message + "\n").into_response()
    }
}

/// Runs a handler on a separate thread, so that it can read files or wait without delaying other requests.
async fn run_blocking(
    work: impl FnOnce() -> Result<Response, HttpError> + Send + 'static,
) -> Response {
    let work: Box<dyn FnOnce() -> _ + Send> = Box::new(work);
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|panic| {
        Err(HttpError(
            StatusCode::INTERNAL_SERVER_ERROR,
            panic.to_string(),
        ))
    })
    .into_response()
}

/// Like [`run_blocking`], for a request that a browser shows as a page. An error becomes a page too, with a way back.
async fn run_for_page(
    work: impl FnOnce() -> Result<Response, HttpError> + Send + 'static,
) -> Response {
    let as_page = |HttpError(status, message)| {
        let body = html! {
            h1 { "This page cannot be shown" }
            p { (message) }
            p { a href="/results" { "Back to the results" } }
        };
        (status, document("Error", &body)).into_response()
    };
    run_blocking(move || Ok(work().unwrap_or_else(as_page))).await
}

/// Wraps a body in the page that all views share, with its navigation, style and script.
fn document(title: &str, body: &Markup) -> Response {
    let head = html! {
        link rel="icon" href="data:,";
        style { (PreEscaped(include_str!("serve.css"))) }
        script defer src="/serve.js" {}
    };
    let body = html! {
        div.bar role="navigation" { b { "Tidemark" } a href="/" { "Live" } a href="/results" { "Results" } }
        (body)
    };
    let page = document_with(&format!("{title} · Tidemark"), &head, &body);
    let policy =
        "default-src 'self'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'";
    ([("content-security-policy", policy)], Html(page)).into_response()
}

/// The default port of the web server.
pub const PORT: u16 = 7300;
const MAX_CONNECTIONS: u16 = 512;
/// How long a server that is closing waits for browsers to take their last responses.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a browser may take for a handshake, or for the head of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(50);
