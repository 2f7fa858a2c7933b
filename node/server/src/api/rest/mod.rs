//! The REST front end: POST, GET and DELETE on `/d/{key}`, as `openapi.json` describes them.

mod tap;

pub(super) use tap::RestCodec;

use super::front::{FrontEndHandle, refusal, request};
use super::manual::encode_records;
use super::{key, named_by_proxy};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use percent_encoding::percent_decode_str;
use serde_json::json;
use std::future::poll_fn;
use std::sync::Arc;
use tidemark_core::connection::{self, Connection};
use tidemark_core::socket::Socket;
use tidemark_replica::datatype::{self, Value};
use tidemark_replica::request::{
    Answer, Condition, ConditionalPut, Expiry, ReadQuorumOptions, Reply, RequestKind,
    ReturnSiblings, StatusCode as GrpcCode, Update, WriteQuorumOptions,
};
use tokio::net::TcpListener;

/// Serves HTTP clients until the future is dropped.
pub(crate) async fn serve(front: Arc<FrontEndHandle>, listener: TcpListener) {
    let converse = |socket, connection| converse(Arc::clone(&front), socket, connection);
    front.accept(listener, converse).await;
}

/// Why a request was not carried out.
struct HttpError(StatusCode, String);

type HttpResult = Result<Response<Bytes>, HttpError>;

async fn converse(front: Arc<FrontEndHandle>, socket: Socket, connection: Arc<Connection>) {
    let (front, connection) = (&*front, &connection);
    let service = service_fn(|request| async move {
        let answered = answer(front, connection, request).await;
        let (head, body) = answered.unwrap_or_else(HttpError::response).into_parts();
        let body = if body.is_empty() {
            body
        } else {
            connection.keep(body)?
        };
        Ok::<_, connection::CapacityError>(Response::from_parts(head, Full::new(body)))
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(front.limits.connections.stalled.0)
        .max_buf_size(HEAD_BYTES)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(socket), service);
    tokio::select! {
        // An error means that the client has gone, or does not speak HTTP.
        _ = served => {}
        () = poll_fn(|context| connection.poll_closed(context)) => {}
    }
}

async fn answer(
    front: &FrontEndHandle,
    connection: &Arc<Connection>,
    asked: Request<Incoming>,
) -> HttpResult {
    let (head, body) = asked.into_parts();
    let (path, query) = (head.uri.path(), head.uri.query().unwrap_or_default());
    if path == "/openapi.json" {
        return Ok(match head.method {
            Method::GET => typed(StatusCode::OK, JSON, document(front.replicas)),
            other => not_allowed(&other, "GET"),
        });
    }
    let Some(key) = path.strip_prefix("/d/").filter(|key| !key.is_empty()) else {
        let message = format!("there is nothing at {path}; choose /d/KEY or /openapi.json");
        return Err(HttpError(StatusCode::NOT_FOUND, message));
    };
    let writes = || {
        let quorum = quorum(query, "w", front.replicas)?;
        let needs = WriteQuorumOptions {
            quorum,
            ..Default::default()
        };
        Ok((
            needs,
            context(head.headers.get(CONTEXT).map(HeaderValue::as_bytes))?,
        ))
    };
    let call = match head.method {
        Method::GET => {
            let quorum = quorum(query, "r", front.replicas)?;
            RequestKind::Get {
                needs: ReadQuorumOptions {
                    quorum,
                    ..Default::default()
                },
            }
        }
        Method::POST => {
            let value = value(body, connection, front.limits.value_bytes).await?;
            let (needs, context) = writes()?;
            write(value, context, needs)
        }
        Method::DELETE => {
            let (needs, context) = writes()?;
            RequestKind::Delete {
                context,
                read_quorum: None,
                needs,
            }
        }
        other => return Ok(not_allowed(&other, "GET, POST, DELETE")),
    };
    let mut request = request(unescaped(key, front.limits.key_bytes)?, call);
    request.operation = named_by_proxy(&head.headers).unwrap_or_default();
    let (reply, record) = front.begin(request).reply().await;
    let mut response = match reply {
        Reply::Got(answer) => with_context(found(front, &answer), &answer),
        Reply::Written(answer) => written(&answer),
        Reply::Updated(updated) => written(&updated.answer),
        other => {
            let refusal = refusal(other);
            HttpError(status(refusal.code), refusal.message.into_owned()).response()
        }
    };
    if let Some(record) = record {
        let record =
            HeaderValue::try_from(encode_records(&[record])).expect("base64 is valid in a header");
        response.headers_mut().insert(tap::RECORD_HEADER, record);
    }
    Ok(response)
}

/// Without a context, the write replaces all versions of the key.
fn write(value: Bytes, context: Option<Bytes>, needs: WriteQuorumOptions) -> RequestKind {
    match context {
        Some(context) => RequestKind::Put {
            value: datatype::plain(value),
            context,
            needs,
            checksum: None,
            siblings: ReturnSiblings::Omitted,
        },
        None => RequestKind::Update {
            update: Update::Put(ConditionalPut {
                value,
                condition: Condition::Always,
                expiry: Expiry::Never,
            }),
            needs,
        },
    }
}

fn found(front: &FrontEndHandle, answer: &Answer) -> Response<Bytes> {
    let values = answer.versions.iter().map(|version| &version.value);
    let mut strings = Vec::new();
    for held in datatype::read(values, front.wall()) {
        let Value::String(string) = held.value else {
            let message = format!("the key holds a {}; read it with a Redis client", held.kind);
            return HttpError(StatusCode::CONFLICT, message).response();
        };
        strings.push(string);
    }
    match &strings[..] {
        [] => HttpError(StatusCode::NOT_FOUND, "the key has no value".to_owned()).response(),
        [value] => typed(StatusCode::OK, "application/octet-stream", value.clone()),
        siblings => {
            let siblings: Vec<_> = siblings
                .iter()
                .map(|value| STANDARD.encode(value))
                .collect();
            let body = format!("{}\n", json!({ "siblings": siblings }));
            typed(StatusCode::MULTIPLE_CHOICES, JSON, body)
        }
    }
}

fn written(answer: &Answer) -> Response<Bytes> {
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NO_CONTENT;
    with_context(response, answer)
}

fn with_context(mut response: Response<Bytes>, answer: &Answer) -> Response<Bytes> {
    let context = match answer.context.is_empty() {
        true => NOTHING.to_owned(),
        false => URL_SAFE_NO_PAD.encode(&answer.context),
    };
    let context = HeaderValue::try_from(context).expect("base64 is valid in a header");
    response.headers_mut().insert(CONTEXT, context);
    response
}

fn context(header: Option<&[u8]>) -> Result<Option<Bytes>, HttpError> {
    match header {
        None => Ok(None),
        Some(context) if context == NOTHING.as_bytes() => Ok(Some(Bytes::new())),
        Some(context) => URL_SAFE_NO_PAD
            .decode(context)
            .map(|context| Some(context.into()))
            .map_err(|_| {
                let message =
                    "the context does not come from this store; use one from a response, or none";
                HttpError(StatusCode::CONFLICT, message.to_owned())
            }),
    }
}

/// Parses a query string, which must be empty or set the quorum called `name`.
fn quorum(query: &str, name: &str, replicas: usize) -> Result<Option<u32>, HttpError> {
    if query.is_empty() {
        return Ok(None);
    }
    let number = query
        .strip_prefix(name)
        .and_then(|rest| rest.strip_prefix('='));
    match number.and_then(|number| number.parse::<u32>().ok()) {
        Some(quorum) if (1..=replicas).contains(&(quorum as usize)) => Ok(Some(quorum)),
        _ => {
            let message =
                format!("the query is {query}; choose {name}=1 to {name}={replicas}, or none");
            Err(HttpError(StatusCode::BAD_REQUEST, message))
        }
    }
}

/// The store's key for a percent-encoded one. A `%` without two hexadecimal digits stands for itself.
fn unescaped(text: &str, most: u32) -> Result<Bytes, HttpError> {
    let key = key::stored(&percent_decode_str(text).collect::<Vec<_>>());
    if key.len() > most as usize {
        let message = format!("the key has {} bytes; the limit is {most}", key.len());
        return Err(HttpError(StatusCode::URI_TOO_LONG, message));
    }
    Ok(key)
}

/// Reads a request's body. While it is being read, it counts towards the connection limits.
async fn value(
    mut body: Incoming,
    connection: &Arc<Connection>,
    most: u32,
) -> Result<Bytes, HttpError> {
    let mut value = Vec::new();
    loop {
        let owed = connection.owe(value.len());
        let _owed =
            owed.map_err(|full| HttpError(StatusCode::TOO_MANY_REQUESTS, full.to_string()))?;
        let Some(frame) = body.frame().await else {
            return Ok(value.into_boxed_slice().into());
        };
        let frame = frame.map_err(|error| HttpError(StatusCode::BAD_REQUEST, error.to_string()))?;
        value.extend_from_slice(&frame.into_data().unwrap_or_default());
        if value.len() > most as usize {
            let message = format!("the value has more than {most} bytes, which is the limit");
            return Err(HttpError(StatusCode::PAYLOAD_TOO_LARGE, message));
        }
    }
}

fn status(code: GrpcCode) -> StatusCode {
    match code {
        // The request was already validated, so these codes mean a conflict with the state of the key or the cluster.
        GrpcCode::InvalidArgument | GrpcCode::FailedPrecondition => StatusCode::CONFLICT,
        GrpcCode::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        GrpcCode::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        GrpcCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        GrpcCode::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
    }
}

/// The OpenAPI document, with this cluster's largest quorum.
fn document(replicas: usize) -> String {
    let quorum = r#""minimum": 1"#;
    include_str!("openapi.json").replace(quorum, &format!(r#"{quorum}, "maximum": {replicas}"#))
}

fn not_allowed(method: &Method, allowed: &'static str) -> Response<Bytes> {
    let message = format!("the method is {method}; choose from: {allowed}");
    let mut response = HttpError(StatusCode::METHOD_NOT_ALLOWED, message).response();
    response
        .headers_mut()
        .insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

fn typed(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

impl HttpError {
    fn response(self) -> Response<Bytes> {
        typed(self.0, JSON, format!("{}\n", json!({ "error": self.1 })))
    }
}

const CONTEXT: &str = "tidemark-context";
/// The context that covers nothing. It is not empty, because curl omits empty headers.
const NOTHING: &str = "-";
const JSON: &str = "application/json";
/// The longest request line and headers in bytes: enough for a context with thousands of actors.
const HEAD_BYTES: usize = 64 << 10;
