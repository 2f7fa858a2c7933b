//! One node of a local cluster. It has its own thread and runtime, so that stopping it ends all of its tasks and connections.

use super::error::ClusterError;
use std::future::pending;
use std::net::TcpListener;
use std::thread::{self, JoinHandle};
use tidemark_server::{ServeError, Settings, serve};
use tokio::runtime;
use tokio::sync::oneshot;

/// A node that runs until it is stopped or dropped.
#[derive(Debug)]
pub(super) struct LocalNode {
    /// Dropping this sender ends the thread.
    keep_running: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<Result<(), ClusterError>>>,
}

impl LocalNode {
    pub(super) fn start(listener: TcpListener, settings: Settings) -> Result<Self, ClusterError> {
        listener.set_nonblocking(true)?;
        let (keep_running, stopped) = oneshot::channel();
        let thread = thread::Builder::new()
            .name(format!("node {}", settings.id))
            .spawn(move || run(listener, settings, stopped))?;
        Ok(Self {
            keep_running: Some(keep_running),
            thread: Some(thread),
        })
    }

    /// Returns the node's error if it has ended by itself.
    pub(super) fn check_running(&mut self) -> Result<(), ClusterError> {
        let Some(ended) = self.thread.take_if(|thread| thread.is_finished()) else {
            return Ok(());
        };
        let panicked = |_| ClusterError::NotReady("a node panicked".to_owned());
        ended.join().map_err(panicked)?
    }

    /// Ends the node, and waits until its sockets are closed.
    pub(super) fn stop(&mut self) {
        self.keep_running = None;
        if let Some(thread) = self.thread.take() {
            // A node that has failed is stopped too.
            let _ = thread.join();
        }
    }
}

impl Drop for LocalNode {
    fn drop(&mut self) {
        self.stop();
    }
}

fn run(
    listener: TcpListener,
    settings: Settings,
    stopped: oneshot::Receiver<()>,
) -> Result<(), ClusterError> {
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let listener = tokio::net::TcpListener::from_std(listener)?;
        // The node gets no orderly shutdown: it has no disk to sync, and tests want to see a crash.
        let result = tokio::select! {
            result = serve(listener, settings, None, pending()) => result,
            _ = stopped => Ok(()),
        };
        result.map_err(|error| match error {
            ServeError::Config(error) => ClusterError::Settings(error.to_string()),
            other => ClusterError::NotReady(other.to_string()),
        })
    })
}
