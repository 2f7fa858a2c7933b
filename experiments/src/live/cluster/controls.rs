//! Lets people add faults to a run that has its own load and faults: `tidemark run --live`.

use super::faults::FaultTable;
use super::service::{ControlCommand, ControlServer, internal, reply};
use crate::live::serve::LiveView;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tidemark_core::clock::Clock;
use tidemark_core::id::NodeId;
use tidemark_core::wire::{ClusterHealReply, ClusterStatusReply, StandingNode};
use tidemark_harness::backend::{FaultTarget, LiveFaultInjector, RunContext};
use tidemark_harness::run_dir::RunManifest;
use tidemark_real::runtime;
use tidemark_runner::record::{ClusterLock, ClusterRecord, RunFolder};
use tokio::runtime::Runtime;
use tonic::Status;

/// The control service of a run that was started with `run --live`. The commands `tidemark cluster fault`, `heal`, `status` and `down` find
/// it just as they find the service of a cluster that `cluster up` started.
pub(crate) struct ControlService {
    server: ControlServer,
    faults: FaultTable,
    lock: ClusterLock,
    cluster_record: ClusterRecord,
    view: LiveView,
    folder: RunFolder,
    runtime: Runtime,
}

impl ControlService {
    pub(crate) fn open(
        lock: ClusterLock,
        view: LiveView,
        folder: &RunFolder,
        record: &RunManifest,
    ) -> anyhow::Result<Self> {
        let runtime = runtime()?;
        let server = ControlServer::open(0, runtime.handle())?;
        Ok(Self {
            cluster_record: ClusterRecord {
                pid: std::process::id(),
                control: server.address(),
                folder: folder.path().to_owned(),
                data: PathBuf::new(),
                plan: record.name.clone(),
                nodes: BTreeMap::new(),
                fronts: BTreeMap::new(),
                epoch_ns: 0,
            },
            server,
            faults: FaultTable::new(record.plan.clone(), folder),
            lock,
            view,
            folder: folder.clone(),
            runtime,
        })
    }

    /// Closes the service, and tells the callers of `cluster down` where the report is.
    pub(crate) fn close(self) {
        drop(self.view);
        drop(self.lock);
        let is_reported = Path::exists(&self.folder.path().join("report.html"));
        let reported = is_reported
            .then_some(&self.folder)
            .ok_or_else(|| "the run failed".to_owned());
        self.server.close(reported, self.runtime.handle());
        self.runtime.shutdown_background();
    }

    /// Ends the faults that were added by hand. The plan's own faults go on.
    fn heal(&mut self, target: &mut dyn FaultTarget) -> anyhow::Result<ClusterHealReply> {
        let faults = self.faults.end(target)?;
        self.faults.load(target)?;
        Ok(ClusterHealReply {
            faults,
            ..ClusterHealReply::default()
        })
    }

    fn status(
        &self,
        run: &RunContext,
        target: &dyn FaultTarget,
    ) -> anyhow::Result<ClusterStatusReply> {
        let membership_replies = target.membership_replies();
        let node = |(id, life, pid): (NodeId, u32, Option<u32>)| StandingNode {
            name: id.to_string(),
            address: self
                .cluster_record
                .nodes
                .get(&id)
                .cloned()
                .unwrap_or_default(),
            life,
            pid,
            moved_percent: None,
            roll: membership_replies.get(&id).cloned(),
        };
        let (messages, lost, held) = target.messages()?;
        let (_, operations) = run.progress.read();
        Ok(ClusterStatusReply {
            plan: self.cluster_record.plan.clone(),
            folder: self.cluster_record.folder.display().to_string(),
            up_s: target.now().as_secs_f64(),
            nodes: target.processes().into_iter().map(node).collect(),
            faults: self.faults.standing(),
            operations,
            messages,
            lost,
            held,
            roll: None,
        })
    }
}

impl LiveFaultInjector for ControlService {
    fn begin(&mut self, clock: Clock, nodes: BTreeMap<NodeId, String>) -> anyhow::Result<()> {
        self.cluster_record.epoch_ns = clock.epoch_ns();
        self.cluster_record.nodes = nodes;
        self.lock.say(&self.cluster_record)?;
        // A page that is opened before the record exists has its buttons disabled, so its address is printed only now.
        self.view.announce(&self.folder);
        Ok(())
    }

    fn steer(&mut self, run: &RunContext, target: &mut dyn FaultTarget) -> anyhow::Result<()> {
        self.faults.advance(target)?;
        let is_over = target.now() >= run.plan.duration.0;
        match self.server.waiting() {
            Some(ControlCommand::Fault(_, answer)) if is_over => reply(
                answer,
                Err(Status::failed_precondition("the run is about to end")),
            ),
            Some(ControlCommand::Fault(request, answer)) => {
                reply(answer, self.faults.add(target, &request))
            }
            Some(ControlCommand::Heal(answer)) => {
                reply(answer, self.heal(target).map_err(internal))
            }
            Some(ControlCommand::Status(answer)) => {
                reply(answer, self.status(run, target).map_err(internal))
            }
            Some(ControlCommand::Change(_, answer)) => {
                reply(answer, Err(unsupported_in_live_run()))
            }
            Some(ControlCommand::Note(_, answer)) => reply(answer, Err(unsupported_in_live_run())),
            Some(ControlCommand::Down(answer)) => {
                self.server.defer_until_closed(answer);
                run.progress.stop();
            }
            None => {}
        }
        Ok(())
    }

    fn end(&mut self, target: &mut dyn FaultTarget) -> anyhow::Result<()> {
        self.faults.end(target).map(drop)
    }
}

fn unsupported_in_live_run() -> Status {
    Status::failed_precondition("this works with `cluster up`, but not with `run --live`")
}
