//! Lets people add faults to a run that has its own load and faults: `tidemark run --live`.

use super::faults::{ActiveFault, FaultTable};
use super::service::{ControlCommand, ControlServer, internal, reply};
use std::collections::BTreeMap;
use std::path::Path;
use tidemark_core::clock::Clock;
use tidemark_core::id::NodeId;
use tidemark_core::wire::{ClusterHealReply, ClusterStatusReply, StandingNode};
use tidemark_harness::backend::{FaultTarget, LiveFaultInjector, RunContext};
use tidemark_harness::run_dir::RunManifest;
use tidemark_real::runtime;
use tidemark_results::record::{ClusterLock, ClusterRecord, RunFolder};
use tokio::runtime::Runtime;
use tonic::Status;

/// The control service of a run. `tidemark cluster fault`, `heal`, `status` and `down` find it as they find a cluster's.
pub(crate) struct ControlService {
    desk: ControlServer,
    faults: FaultTable,
    claim: ClusterLock,
    up: ClusterRecord,
    folder: RunFolder,
    runtime: Runtime,
}

impl ControlService {
    pub(crate) fn open(
        claim: ClusterLock,
        folder: &RunFolder,
        record: &RunManifest,
    ) -> anyhow::Result<Self> {
        let runtime = runtime()?;
        let desk = ControlServer::open(0, runtime.handle())?;
        Ok(Self {
            up: ClusterRecord {
                pid: std::process::id(),
                control: desk.address(),
                folder: folder.path().to_owned(),
                plan: record.name.clone(),
                nodes: BTreeMap::new(),
                fronts: BTreeMap::new(),
                epoch_ns: 0,
            },
            desk,
            faults: FaultTable::new(record.plan.clone(), folder),
            claim,
            folder: folder.clone(),
            runtime,
        })
    }

    /// Tells the callers that wait for the end where the report is.
    pub(crate) fn close(self) {
        drop(self.claim);
        let is_reported = Path::exists(&self.folder.path().join("report.html"));
        let reported = is_reported
            .then_some(&self.folder)
            .ok_or_else(|| "the run failed".to_owned());
        self.desk.close(reported, self.runtime.handle());
        self.runtime.shutdown_background();
    }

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
        let rolls = target.rolls();
        let node = |(id, life, pid): (NodeId, u32, Option<u32>)| StandingNode {
            name: id.to_string(),
            address: self.up.nodes.get(&id).cloned().unwrap_or_default(),
            life,
            pid,
            moved_percent: None,
            roll: rolls.get(&id).cloned(),
        };
        let (messages, lost, held) = target.messages()?;
        Ok(ClusterStatusReply {
            plan: self.up.plan.clone(),
            folder: self.up.folder.display().to_string(),
            up_s: target.now().as_secs_f64(),
            nodes: target.processes().into_iter().map(node).collect(),
            faults: self.faults.standing().map(ActiveFault::to_wire).collect(),
            operations: run.progress.read().1,
            messages,
            lost,
            held,
            roll: None,
        })
    }
}

impl LiveFaultInjector for ControlService {
    fn begin(&mut self, clock: Clock, nodes: BTreeMap<NodeId, String>) -> anyhow::Result<()> {
        (self.up.epoch_ns, self.up.nodes) = (clock.epoch_ns(), nodes);
        self.claim.say(&self.up)
    }

    fn steer(&mut self, run: &RunContext, target: &mut dyn FaultTarget) -> anyhow::Result<()> {
        let is_over = target.now() >= run.plan.duration.0;
        match self.desk.waiting() {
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
            Some(ControlCommand::Change(_, answer)) => reply(answer, Err(only_by_hand())),
            Some(ControlCommand::Note(_, answer)) => reply(answer, Err(only_by_hand())),
            Some(ControlCommand::Down(answer)) => {
                self.desk.promise(answer);
                run.progress.stop();
            }
            None => {}
        }
        self.faults.expire(target)
    }

    fn end(&mut self, target: &mut dyn FaultTarget) -> anyhow::Result<()> {
        self.faults.end(target).map(drop)
    }
}

fn only_by_hand() -> Status {
    Status::failed_precondition("this works with `cluster up`, but not with `run --live`")
}
