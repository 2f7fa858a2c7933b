//! The server that `--live` starts in the process of a run, and that ends with that run.

use super::{PORT, Server, ServerState};
use anyhow::Context as _;
use std::io::IsTerminal as _;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread::JoinHandle;
use tidemark_runner::record::RunFolder;

/// Serves the live view from a thread of this process, until it is dropped.
pub(crate) struct LiveView {
    site: Arc<ServerState>,
    url: String,
    /// `None` once the thread has ended.
    thread: Option<JoinHandle<anyhow::Result<()>>>,
}

impl LiveView {
    /// Starts to serve the results in `out` on loopback. Without a `port`, it takes the usual one, or any free one if that is taken.
    pub(crate) fn open(out: &Path, port: Option<u16>) -> anyhow::Result<Self> {
        let bind = |port| TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let listener = match port {
            Some(port) => bind(port).with_context(|| {
                format!("the live view cannot listen on port {port}; choose another --live-port")
            })?,
            None => bind(PORT).or_else(|_| bind(0))?,
        };
        let site = Arc::new(ServerState {
            ends_with_run: true,
            ..ServerState::new(out, None)
        });
        let server = Server {
            listener,
            site: Arc::clone(&site),
        };
        let url = server.url()?;
        let thread = std::thread::Builder::new().name("serve".to_owned());
        let thread = Some(thread.spawn(|| server.serve())?);
        Ok(Self { site, url, thread })
    }

    /// Prints the address of a run's live view, and opens it if there is a desktop.
    pub(crate) fn announce(&self, run: &RunFolder) {
        let url = format!("{}live?run={}", self.url, self.site.name(run.path()));
        tidemark_core::say!("live view: {url}");
        let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"]
            .iter()
            .any(|name| std::env::var_os(name).is_some());
        let is_mac = cfg!(target_os = "macos");
        if (has_desktop || is_mac) && std::io::stderr().is_terminal() {
            // If no browser opens, the user can still click on the printed address.
            let _ = Command::new(if is_mac { "open" } else { "xdg-open" })
                .arg(url)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn();
        }
    }
}

impl Drop for LiveView {
    /// Waits for the responses that are under way. Otherwise browsers would see a lost connection instead of the end of the run.
    fn drop(&mut self) {
        self.site.is_closing.send_replace(true);
        if let Some(thread) = self.thread.take() {
            // The run's results do not depend on its view.
            let _ = thread.join();
        }
    }
}
