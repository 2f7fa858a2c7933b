//! Unary gRPC calls directly over HTTP/2: on a shared machine, a client that uses less leaves more to the store.

use anyhow::{Context as _, bail, ensure};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use h2::RecvStream;
use h2::client::{Builder, SendRequest};
use http::header::{CONTENT_TYPE, HeaderMap, HeaderValue, TE};
use http::{Method, Request, Uri};
use prost::Message;
use std::net::SocketAddr;
use tokio::net::TcpStream;
use tokio::sync::OnceCell;

/// A connection that is opened when it is first needed.
pub(crate) struct Client {
    address: SocketAddr,
    connection: OnceCell<SendRequest<Bytes>>,
}

/// The URI of a gRPC method.
#[derive(Clone)]
pub(crate) struct Call(Uri);

impl Call {
    pub(crate) fn new(path: &'static str) -> anyhow::Result<Self> {
        Ok(Self(format!("http://store{path}").parse()?))
    }
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            connection: OnceCell::new(),
        }
    }

    /// Sends `message` to the method `call`, and returns the response.
    pub(crate) async fn call<A: Message + Default>(
        &self,
        call: &Call,
        message: &impl Message,
    ) -> anyhow::Result<A> {
        let connection = self.connection.get_or_try_init(|| self.dial()).await?;
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = call.0.clone();
        let headers = request.headers_mut();
        headers.insert(TE, HeaderValue::from_static("trailers"));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        let mut connection = connection.clone().ready().await?;
        let (response, mut body) = connection.send_request(request, false)?;
        body.send_data(encode_frame(message)?, true)?;
        let (head, body) = response.await?.into_parts();
        read_response(&head.headers, body).await
    }

    async fn dial(&self) -> anyhow::Result<SendRequest<Bytes>> {
        let socket = TcpStream::connect(self.address).await?;
        socket.set_nodelay(true)?;
        let (sender, connection) = Builder::new()
            .initial_window_size(WINDOW)
            .initial_connection_window_size(WINDOW)
            .handshake(socket)
            .await?;
        // If the connection breaks, the calls on it fail.
        tokio::spawn(connection);
        Ok(sender)
    }
}

/// Frames a message for gRPC: a byte that says it is not compressed, then its length.
fn encode_frame(message: &impl Message) -> anyhow::Result<Bytes> {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(FRAME_HEADER_BYTES + length);
    frame.put_u8(0);
    frame.put_u32(u32::try_from(length)?);
    message.encode(&mut frame)?;
    Ok(frame.freeze())
}

/// Decodes the message of an answer; fails unless its status is OK.
async fn read_response<A: Message + Default>(
    head: &HeaderMap,
    mut body: RecvStream,
) -> anyhow::Result<A> {
    let mut frame = BytesMut::new();
    while let Some(part) = body.data().await {
        let part = part?;
        body.flow_control().release_capacity(part.len())?;
        frame.extend_from_slice(&part);
    }
    let trailers = body.trailers().await?;
    // A response without a body has its status in the headers, and no trailers.
    let status = |name| {
        trailers
            .as_ref()
            .and_then(|trailers| trailers.get(name))
            .or(head.get(name))
    };
    let code = status("grpc-status").context("an answer has no status")?;
    if code != "0" {
        let message = status("grpc-message").map(HeaderValue::as_bytes);
        let message = String::from_utf8_lossy(message.unwrap_or_default());
        bail!("status {code:?}: {message}");
    }
    ensure!(
        frame.len() >= FRAME_HEADER_BYTES,
        "an answer has no message"
    );
    frame.advance(FRAME_HEADER_BYTES);
    Ok(A::decode(frame.freeze())?)
}

/// The length of the frame header before a message.
const FRAME_HEADER_BYTES: usize = 5;
/// The flow-control window, which is larger than anything that is ever in flight.
const WINDOW: u32 = 1 << 24;
