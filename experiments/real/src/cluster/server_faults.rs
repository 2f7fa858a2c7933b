//! The faults of disks and clocks on the servers of another store, and the evidence that they took effect.

use super::Cluster;
use super::commands::CommandStep;
use crate::machine::{Disk, FakeClock, flip_bits, ignores_faketime};
use crate::process::Process;
use crate::process_tree::{descendants, file_written_outside};
use anyhow::{Context as _, anyhow};
use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;
use tidemark_core::event::MachineChange;
use tidemark_core::id::NodeId;
use tidemark_plan::machine::{FaultEffect, Injection};
use tidemark_replica::random;
use tidemark_stats::words::counted;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};

/// Damaged files that a server may not have read yet.
pub(super) struct FileDamage {
    fault: String,
    node: NodeId,
    /// How often the node had been started.
    life: u32,
}

impl Cluster {
    /// Begins a machine fault of the plan.
    pub(crate) fn strike(&mut self, injection: &Injection) -> anyhow::Result<()> {
        let (Injection { nodes, effect, .. }, name) = (injection, &injection.span.name);
        if let FaultEffect::PowerLoss | FaultEffect::Rot(_) | FaultEffect::Command(_) = effect {
            for id in nodes {
                if let Ok(disk) = self.disk(*id)
                    && let Some(process) = &self.members[id].process
                {
                    fetch_mapped_pages(disk, process);
                }
            }
        }
        if *effect == FaultEffect::PowerLoss && self.foreign.is_some() {
            self.note_unseen_storage(nodes, name)?;
        }
        if self.foreign.is_none() || effect.stops_process() {
            self.inject(nodes, *effect)?;
        }
        for id in nodes
            .iter()
            .copied()
            .filter(|id| self.machines.contains_key(id))
            .collect::<Vec<_>>()
        {
            match *effect {
                FaultEffect::Crash | FaultEffect::Pause => {}
                FaultEffect::Wipe => self.judge_damage(|node| node == id),
                FaultEffect::PowerLoss => self.finish_power_loss(id, name)?,
                FaultEffect::FillDisk => _ = self.disk(id)?.set_full(true),
                FaultEffect::SlowSync(by) => _ = self.disk(id)?.set_sync_delay(by),
                FaultEffect::Skew(skew) => {
                    let run = self.clock;
                    self.fake_clock(id)?.skew(skew, run)?;
                }
                FaultEffect::Rot(seed) => self.damage(id, name, seed)?,
                FaultEffect::Command(place) => {
                    self.run_command(id, place, name, CommandStep::Run)?
                }
            }
            if let Some(change) = effect.change().filter(|_| !effect.stops_process()) {
                self.note_machine(id, change);
            }
        }
        Ok(())
    }

    /// Notes the signs that servers store data in a way that a power loss gets wrong.
    fn note_unseen_storage(&mut self, nodes: &[NodeId], fault: &str) -> anyhow::Result<()> {
        let since = fs::metadata(self.data.path().join(LOAD_BEGINS))?.modified()?;
        for id in nodes {
            let data = self.data(*id).canonicalize().unwrap_or_default();
            let processes = self.members[id].process.iter().flat_map(server_processes);
            let mut outside = processes.filter_map(|it| file_written_outside(it, &data, since));
            if let Some(file) = outside.next() {
                let detail = format!(
                    "did not affect {}, which {id} writes outside {{data}}",
                    file.display()
                );
                self.faults.tell(fault, detail);
            }
        }
        if self.disks(nodes).any(Disk::was_written) && !self.disks(nodes).any(Disk::was_synced) {
            let detail = "came before any fsync in {data} (Tidemark cannot see sync or syncfs)";
            self.faults.tell(fault, detail.to_owned());
            if self.plan.nodes().iter().all(|id| nodes.contains(id)) {
                self.total_losses
                    .push((fault.to_owned(), self.clock.elapsed()));
            }
        }
        Ok(())
    }

    /// Discards what a killed server has left in its machine's memory.
    fn finish_power_loss(&mut self, id: NodeId, fault: &str) -> anyhow::Result<()> {
        let files = self.disk(id)?.discard_unsynced();
        let files = files.with_context(|| format!("the disk of {id}"))?;
        self.faults
            .add(fault, ("discarded unsynced writes to", files, "files"));
        let cause = format!("{id} had written nothing to its data folder");
        let was_written = self.disk(id)?.was_written();
        self.faults
            .judge(fault, was_written, cause, KEEP_DATA_WITHIN);
        if let Some(namespace) = self.namespace(id) {
            namespace.destroy_sockets()?;
        }
        Ok(())
    }

    /// Ends a machine fault of the plan.
    pub(crate) fn mend(&mut self, injection: &Injection) -> anyhow::Result<()> {
        let (Injection { nodes, effect, .. }, name) = (injection, &injection.span.name);
        if self.foreign.is_none() || effect.stops_process() {
            return self.recover(nodes, *effect);
        }
        for id in nodes.iter().copied() {
            match *effect {
                FaultEffect::Crash
                | FaultEffect::PowerLoss
                | FaultEffect::Wipe
                | FaultEffect::Pause
                | FaultEffect::Rot(_) => {}
                FaultEffect::FillDisk => {
                    let refusals = self.disk(id)?.set_full(false);
                    self.faults.add(name, ("refused", refusals, "disk writes"));
                    let cause = format!("{id} needed no new space while its disk was full");
                    self.faults.judge(
                        name,
                        refusals > 0,
                        cause,
                        "write more, or for longer: stores set space aside for their logs",
                    );
                    self.note_machine(id, MachineChange::DiskFreed);
                }
                FaultEffect::SlowSync(_) => {
                    let syncs = self.disk(id)?.set_sync_delay(Duration::ZERO);
                    self.faults.add(name, ("delayed", syncs, "syncs"));
                    let cause = format!("{id} synced nothing in that time");
                    self.faults.judge(
                        name,
                        syncs > 0,
                        cause,
                        "have the store sync its writes, and keep its files in {data}",
                    );
                    self.note_machine(id, MachineChange::SyncMended);
                }
                FaultEffect::Skew(_) => {
                    let was_read = self.fake_clock(id)?.mend()?;
                    let cause =
                        format!("{id} did not read its wall clock through libc in that time");
                    self.faults.judge(
                        name,
                        was_read,
                        cause,
                        "choose a time at which the server runs and uses its clock",
                    );
                    self.note_machine(id, MachineChange::ClockMended);
                }
                FaultEffect::Command(place) => {
                    self.run_command(id, place, name, CommandStep::Undo)?
                }
            }
        }
        // As a supervisor would, once the cause is gone.
        if *effect == FaultEffect::FillDisk {
            self.note_deaths();
            let dead = nodes.iter().filter(|id| self.members[id].has_died);
            self.recover(&Vec::from_iter(dead.copied()), FaultEffect::Crash)?;
        }
        Ok(())
    }

    /// Readies the machines for the load, once all servers are up. Fails if one of them would not notice a wrong clock.
    pub(super) fn ready_machines(
        &mut self,
        processes: &BTreeMap<NodeId, Process>,
    ) -> anyhow::Result<()> {
        for (id, machine) in &self.machines {
            if let Some(disk) = &machine.disk {
                fetch_mapped_pages(disk, &processes[id]);
                disk.sync_all();
            }
            if let Some(why) = server_processes(&processes[id])
                .filter(|_| machine.clock.is_some())
                .find_map(ignores_faketime)
            {
                let error = anyhow!(
                    "the plan has a wrong clock, which the server of {id} would not notice: it {why}; remove that fault"
                );
                return Err(error).class(ErrorClass::Plan);
            }
        }
        // Files have times from a coarser clock than a process has.
        fs::write(self.data.path().join(LOAD_BEGINS), "")?;
        Ok(())
    }

    /// Judges the faults whose effect shows only at the end of the run. `oldest_kept` is when the oldest write that a node still
    /// holds was acknowledged.
    pub(crate) fn conclude_faults(&mut self, oldest_kept: Option<Duration>) {
        for (fault, at) in &self.total_losses {
            if oldest_kept.is_some_and(|kept| kept < *at) {
                let cause = "it discarded all that the nodes had written to {data}, yet older writes survived";
                self.faults.refute(fault, cause, KEEP_DATA_WITHIN);
            }
        }
        // A run that was cut short may leave faults in force.
        for disk in self.machines.values().filter_map(|it| it.disk.as_ref()) {
            disk.set_sync_delay(Duration::ZERO);
        }
        self.end_commands();
        self.judge_damage(|_| true);
    }

    /// Judges the damage on the nodes that can no longer read it.
    fn judge_damage(&mut self, is_over: impl Fn(NodeId) -> bool) {
        for FileDamage { fault, node, life } in self.damage.extract_if(.., |it| is_over(it.node)) {
            let member = &self.members[&node];
            let cause = format!(
                "{node} was not restarted with the damaged files, and so may never have read them"
            );
            self.faults.judge(
                &fault,
                member.life > life || member.has_died,
                cause,
                "crash that node too",
            );
        }
    }

    fn damage(&mut self, node: NodeId, fault: &str, seed: u64) -> anyhow::Result<()> {
        let since = fs::metadata(self.data.path().join(LOAD_BEGINS))?.modified()?;
        let flipped = flip_bits(
            &self.data(node),
            since,
            &mut random::stream(seed, "bit rot", node),
        );
        let Some((file, offset)) = flipped.first() else {
            let cause = format!("{node} had written no file since the load began");
            self.faults.judge(
                fault,
                false,
                cause,
                "have the store keep its data in files within {data}",
            );
            return Ok(());
        };
        let files = counted(flipped.len() as u64, "files");
        let detail = format!(
            "flipped a bit in {files} of {node}, such as byte {offset} of {}",
            file.display()
        );
        self.faults.tell(fault, detail);
        self.damage.push(FileDamage {
            fault: fault.to_owned(),
            node,
            life: self.members[&node].life,
        });
        Ok(())
    }

    fn disk(&self, id: NodeId) -> anyhow::Result<&Disk> {
        let disk = self.machines.get(&id).and_then(|it| it.disk.as_ref());
        disk.with_context(|| format!("{id} was started without a disk that can fail"))
    }

    fn fake_clock(&mut self, id: NodeId) -> anyhow::Result<&mut FakeClock> {
        let clock = self.machines.get_mut(&id).and_then(|it| it.clock.as_mut());
        clock.with_context(|| format!("{id} was started without a clock that can be wrong"))
    }
}

fn server_processes(server: &Process) -> impl Iterator<Item = u32> {
    // In a namespace, the first is `nsenter`.
    let all = descendants(server.id()).into_iter();
    all.skip(usize::from(server.has_namespace()))
}

fn fetch_mapped_pages(disk: &Disk, server: &Process) {
    if let Some(process) = server_processes(server).next() {
        disk.fetch_mapped_pages(process);
    }
}

const KEEP_DATA_WITHIN: &str = "have the store keep its data within {data}, or choose crash";
const LOAD_BEGINS: &str = "load-begins";
