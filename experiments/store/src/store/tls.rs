//! TLS: which servers a client trusts, and how it identifies itself.

use anyhow::Context as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tidemark_support::exit::{Class, Classed as _};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};

/// The options for encrypted connections.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Encryption {
    /// Connect with TLS.
    #[arg(long)]
    pub tls: bool,
    /// Trust the certificates of this authority, in place of the system's (PEM). This and the next options imply --tls.
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Present this client certificate to the servers (PEM).
    #[arg(long, value_name = "FILE", requires = "key")]
    pub cert: Option<PathBuf>,
    /// The private key of --cert (PEM).
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub key: Option<PathBuf>,
}

impl Encryption {
    /// Whether connections are encrypted.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.tls || self.ca.is_some() || self.cert.is_some()
    }

    /// The options as on the command line, each after a space.
    #[must_use]
    pub fn words(&self) -> String {
        let files = [("ca", &self.ca), ("cert", &self.cert), ("key", &self.key)];
        let files = files.into_iter().filter_map(|(name, file)| {
            let file = file.as_ref()?.display().to_string();
            Some(format!(
                " --{name} {}",
                tidemark_support::program::quoted(&file)
            ))
        });
        let tls = self.tls.then(|| " --tls".to_owned());
        tls.into_iter().chain(files).collect()
    }

    /// Reads the files.
    pub fn load(&self) -> anyhow::Result<Tls> {
        let mut roots = RootCertStore::empty();
        match &self.ca {
            Some(file) => roots.add_parsable_certificates(certificates(file)?),
            None => roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
        };
        let config = ClientConfig::builder_with_provider(Arc::new(provider()));
        let config = config.with_safe_default_protocol_versions()?;
        let config = config.with_root_certificates(roots);
        let mut config = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => {
                let config = config.with_client_auth_cert(certificates(cert)?, secret(key)?);
                config.with_context(|| {
                    format!("{} does not belong to {}", key.display(), cert.display())
                })?
            }
            _ => config.with_no_client_auth(),
        };
        // Some servers insist on one of these; each picks its own.
        config.alpn_protocols = vec![b"h2".to_vec(), b"postgresql".to_vec()];
        Ok(Tls(Arc::new(config)))
    }
}

#[expect(
    deprecated,
    reason = "its successor, with post-quantum algorithms, is a large library in C"
)]
#[doc(hidden)]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Accepts connections with this certificate and key.
pub fn acceptor(cert: &Path, key: &Path) -> anyhow::Result<TlsAcceptor> {
    let config = ServerConfig::builder_with_provider(Arc::new(provider()));
    let config = config
        .with_safe_default_protocol_versions()?
        .with_no_client_auth();
    let config = config.with_single_cert(certificates(cert)?, secret(key)?);
    let config = config
        .with_context(|| format!("{} does not belong to {}", key.display(), cert.display()))?;
    Ok(Arc::new(config).into())
}

fn secret(file: &Path) -> anyhow::Result<PrivateKeyDer<'static>> {
    let secret = PrivateKeyDer::from_pem_file(file);
    secret
        .with_context(|| format!("{} has no private key", file.display()))
        .class(Class::File)
}

fn certificates(file: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let found =
        CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let found = found.with_context(|| format!("{} cannot be read", file.display()));
    let found = found.class(Class::File)?;
    let none = || {
        format!(
            "{} has no certificate; it must be in PEM format",
            file.display()
        )
    };
    (!found.is_empty())
        .then_some(found)
        .with_context(none)
        .class(Class::File)
}

/// How to encrypt connections, and which servers to trust.
#[derive(Clone, Debug)]
pub struct Tls(pub(super) Arc<ClientConfig>);
