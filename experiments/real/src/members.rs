//! Membership changes on real sockets: the administrator runs on its own thread and asks the nodes.

use super::cluster::{Cluster, EventSink};
use super::node_addresses::{NodeAddresses, ask};
use anyhow::Context as _;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::Event;
use tidemark_core::id::NodeId;
use tidemark_core::wire::RollReply;
use tidemark_harness::administrator::{MembershipAdmin, MembershipRequest};
use tidemark_plan::members::ScheduledChange;
use tidemark_replica::membership_order::MembershipOrder;
use tokio::runtime::Handle;

/// A running administrator.
pub struct MembershipTask {
    /// Dropping it ends the thread.
    wanted: Sender<ScheduledChange>,
    thread: JoinHandle<()>,
    addresses: NodeAddresses,
    runtime: Handle,
}

impl MembershipTask {
    pub fn start(
        administrator: MembershipAdmin,
        cluster: &Cluster,
        runtime: &Handle,
    ) -> anyhow::Result<Self> {
        let (wanted, told) = channel();
        let desk = MembershipDriver {
            administrator,
            clock: cluster.clock(),
            addresses: cluster.node_addresses(),
            runtime: runtime.clone(),
            note: cluster.noted(),
        };
        let thread = std::thread::Builder::new().name("administrator".to_owned());
        let thread = thread
            .spawn(move || desk.work(&told))
            .context("the administrator's thread")?;
        Ok(Self {
            wanted,
            thread,
            addresses: cluster.node_addresses(),
            runtime: runtime.clone(),
        })
    }

    /// Gives a node an order or, without one, asks it which nodes are members.
    pub fn ask(&self, node: NodeId, order: Option<MembershipOrder>) -> Result<RollReply, String> {
        self.runtime.block_on(ask(&self.addresses, node, order))
    }

    pub fn want(&self, step: ScheduledChange) {
        // The thread lives as long as this sender.
        let _ = self.wanted.send(step);
    }

    /// Ends the administrator; changes that are not over are noted as such.
    pub fn end(self) {
        drop(self.wanted);
        // A thread that panicked has printed why.
        let _ = self.thread.join();
    }
}

struct MembershipDriver {
    administrator: MembershipAdmin,
    clock: Clock,
    addresses: NodeAddresses,
    runtime: Handle,
    note: EventSink,
}

impl MembershipDriver {
    fn work(mut self, told: &Receiver<ScheduledChange>) {
        loop {
            let due = self.administrator.next_due().unwrap_or(Duration::MAX);
            let left = due.saturating_sub(self.clock.elapsed()).min(LONGEST_WAIT);
            match told.recv_timeout(left) {
                Ok(step) => self.administrator.want(step),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            let mut next = self.administrator.act(self.clock.elapsed());
            self.report_changes();
            while let Some(MembershipRequest {
                number,
                node,
                change,
            }) = next
            {
                let order = change.map(MembershipOrder::begin);
                let answer = (self.runtime).block_on(ask(&self.addresses, node, order));
                let now = self.clock.elapsed();
                next = self.administrator.answered(now, number, answer);
                self.report_changes();
            }
        }
        self.administrator.abandon(self.clock.elapsed());
        self.report_changes();
    }

    fn report_changes(&mut self) {
        for span in self.administrator.news() {
            (self.note)(Event::Fault(Box::new(span)));
        }
    }
}

/// The longest wait: the clock may stand still, because the run's epoch is still to come.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
