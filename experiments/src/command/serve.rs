//! `tidemark serve`.

use crate::live::serve::{AccessControl, PORT, Server};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use tidemark_console::terminal::print;
use tidemark_proxy::tool::socket_address;
use tidemark_real::token::AuthToken;
use tidemark_store_interface::acceptor;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// IP address and port to listen on. Beyond loopback, it needs --cert and --key.
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, default_value_t = SocketAddr::from((Ipv4Addr::LOCALHOST, PORT)))]
    listen: SocketAddr,
    /// Serve over TLS with this certificate (PEM), and only to browsers that have the token. The token changes on every start unless
    /// TIDEMARK_TOKEN is set.
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// The private key of --cert (PEM).
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Folder with the results.
    #[arg(long, default_value = "results")]
    out: PathBuf,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let protection = match (&arguments.cert, &arguments.key) {
        (Some(cert), Some(key)) => Some(AccessControl {
            tls: acceptor(cert, key)?,
            token: AuthToken::given_or_new()?.derived("tidemark serve"),
        }),
        _ => None,
    };
    let server = Server::bind(&arguments.out, arguments.listen, protection)?;
    print(&format!(
        "serving {} at {}\n",
        arguments.out.display(),
        server.url()?
    ))?;
    server.serve().map(|()| ExitCode::SUCCESS)
}
