//! Machine faults: crashes, wiped disks and pauses.

use super::{Happening, World};
use anyhow::{Context as _, bail};
use rustix::process::Signal;
use std::time::Duration;
use tidemark_harness::backend::Breakable;
use tidemark_plan::plan::machine::Blow;
use tidemark_plan::plan::{Fault, Plan};
use tidemark_proto::event::{Event, MachineChange};
use tidemark_proto::id::NodeId;

impl Breakable for World<'_> {
    fn now(&self) -> Duration {
        self.now
    }

    fn processes(&self) -> Vec<(NodeId, u32, Option<u32>)> {
        let nodes = self.nodes.iter();
        nodes
            .map(|(id, node)| (*id, node.life, node.program.as_ref().map(|it| it.id())))
            .collect()
    }

    fn messages(&self) -> anyhow::Result<(u64, u64, u64)> {
        Ok((self.sent.values().sum(), self.lost, 0))
    }

    fn set_faults(&mut self, fault: Vec<Fault>) -> anyhow::Result<()> {
        let plan = Plan {
            fault,
            ..self.plan.clone()
        };
        Ok(self.network.replace(&plan.spec())?)
    }

    fn note(&mut self, event: Event) {
        (self.note)(event);
    }

    fn strike(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()> {
        for id in nodes {
            let node = self.nodes.get_mut(id).context("it is a node")?;
            match blow {
                Blow::Pause => {
                    node.missed.get_or_insert_default();
                    if let (Some(program), true) = (&node.program, self.clock.is_some()) {
                        program.signal(Signal::STOP);
                    }
                }
                Blow::Crash | Blow::Wipe => {
                    // Dropping the program kills it.
                    (node.program, node.alarm, node.missed) = (None, None, None);
                    if blow == Blow::Wipe {
                        self.data.wipe(*id)?;
                    }
                    let calls = self.calls.iter().filter(|(_, call)| call.node == *id);
                    let calls: Vec<_> = calls.map(|(attempt, _)| *attempt).collect();
                    calls.into_iter().for_each(|attempt| self.give_up(attempt));
                }
                Blow::PowerLoss
                | Blow::Rot(_)
                | Blow::Skew(_)
                | Blow::SlowSync(_)
                | Blow::FillDisk => bail!("this machine fault cannot be applied to {id}"),
            }
            self.change(*id, blow.change());
        }
        Ok(())
    }

    fn mend(&mut self, nodes: &[NodeId], blow: Blow) -> anyhow::Result<()> {
        for id in nodes {
            if blow != Blow::Pause {
                let change = match self.data.has_data(*id) {
                    true => MachineChange::Restarted,
                    false => MachineChange::RestartedEmpty,
                };
                self.change(*id, change);
                self.boot(*id)?;
                continue;
            }
            let node = self.nodes.get_mut(id).context("it is a node")?;
            let missed = node.missed.take().unwrap_or_default();
            if let (Some(program), true) = (&node.program, self.clock.is_some()) {
                program.signal(Signal::CONT);
            }
            self.change(*id, MachineChange::Resumed);
            for delivery in missed {
                self.queue.push(self.now, Happening::Deliver(delivery));
            }
        }
        Ok(())
    }
}
