//! Connections to servers, encrypted if the user asks for it.

use super::{Address, Tls};
use hyper_util::rt::TokioIo;
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::either::Either;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

/// A connection that may be encrypted.
pub type Socket = Either<TcpStream, Box<TlsStream<TcpStream>>>;

impl Address {
    /// Connects, and encrypts the connection if asked to.
    #[doc(hidden)]
    pub async fn dial(&self) -> io::Result<Socket> {
        self.encrypt(self.dial_plainly().await?).await
    }

    /// Connects. In some protocols, client and server first agree to encrypt the connection.
    #[doc(hidden)]
    pub async fn dial_plainly(&self) -> io::Result<TcpStream> {
        let socket = TcpStream::connect(self.place()).await?;
        socket.set_nodelay(true)?;
        Ok(socket)
    }

    /// Encrypts a connection if asked to.
    #[doc(hidden)]
    pub async fn encrypt(&self, socket: TcpStream) -> io::Result<Socket> {
        let Some(Tls(config)) = self.tls() else {
            return Ok(Either::Left(socket));
        };
        let name = ServerName::try_from(self.host().to_owned()).map_err(io::Error::other)?;
        let encrypted = TlsConnector::from(Arc::clone(config)).connect(name, socket);
        let encrypted = encrypted.await.map_err(|error| {
            let advice = match error.to_string().contains("UnknownIssuer") {
                true => "; use --ca to name the authority that signed its certificate",
                false => "",
            };
            io::Error::new(error.kind(), format!("TLS: {error}{advice}"))
        })?;
        Ok(Either::Right(Box::new(encrypted)))
    }

    /// A gRPC channel, which connects when it is first needed.
    #[doc(hidden)]
    pub fn channel(&self, endpoint: Endpoint) -> Channel {
        let address = self.clone();
        endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
            let address = address.clone();
            async move { address.dial().await.map(TokioIo::new) }
        }))
    }
}

/// Whether a connection is open and the server has sent nothing, as it should be before the next request.
pub fn is_silent(socket: &Socket) -> bool {
    let transport = match socket {
        Either::Left(plain) => plain,
        Either::Right(encrypted) => encrypted.get_ref().0,
    };
    let read = transport.try_read(&mut [0]);
    read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}
