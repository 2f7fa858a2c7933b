//! Puts the load of a measurement on servers that were running before, waits for their replicas, and cleans up.

#![expect(clippy::disallowed_methods, reason = "a shell: it waits")]

use super::follow::Following;
use super::trail::Patience;
use std::io::Write as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tidemark_harness::backend::{Progress, Run};
use tidemark_harness::run_dir::recorder::Recorder;
use tidemark_proto::clock::Clock;
use tidemark_proto::event::{Event, Milestone};
use tidemark_real::real::{Load, Note};
use tidemark_report::replicas::Servers;
use tidemark_results::record::Folder;
use tidemark_store::store::{Followed, Store};
use tokio::runtime::Runtime;

/// Servers that have been checked. Dropping it removes what was written to them.
pub(super) struct Running {
    pub(super) runtime: Runtime,
    /// Probes go to the first shard, and heartbeats to all.
    pub(super) shards: Vec<Arc<dyn Followed>>,
    /// Is stopped by Ctrl-C from before the first write.
    pub(super) progress: Arc<Progress>,
}

impl Running {
    /// Makes the first writes.
    pub(super) fn prepare(&self) -> anyhow::Result<()> {
        let mut shards = self.shards.iter();
        shards.try_for_each(|shard| self.runtime.block_on(shard.prepare()))
    }

    /// Measures, and adds what it finds out about the servers to `servers`. Returns how it ended, and whether it has cleaned up.
    pub(super) fn run(
        &self,
        run: &Run,
        folder: &Folder,
        patience: Patience,
        servers: &mut Servers,
    ) -> anyhow::Result<(Milestone, anyhow::Result<()>)> {
        let mut recorder = Recorder::create(folder)?;
        recorder.flush_often();
        let recorder = Arc::new(Mutex::new(Some(recorder)));
        let (history, detail) = (Arc::clone(&recorder), run.plan.events);
        let note: Note = Arc::new(move |event: Event| {
            let mut history = history.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(recorder) = history.as_mut().filter(|_| event.detail() <= detail) {
                recorder.write(&event);
            }
        });
        let (clock, handle) = (Clock::start(), self.runtime.handle());
        let store: Arc<dyn Store> = Arc::clone(&self.shards[0]) as _;
        let load = Load::start(run, store, clock, Arc::clone(&note), handle)?;
        let beats = (run.plan.warmup.0..run.plan.duration.0, run.plan.client.rate);
        let follow =
            |shard: &Arc<_>| Following::start(Arc::clone(shard), clock, beats.clone(), handle);
        let mut following: Vec<_> = self.shards.iter().map(follow).collect();
        let reach = |milestone| {
            let at = clock.elapsed();
            note(Event::Milestone { at, milestone });
        };
        let mut ended = self.wait_for_load(run, clock, reach);
        servers.left_out = load.end();
        let loaded = clock.elapsed().min(run.plan.duration.0);
        following
            .iter_mut()
            .for_each(|shard| shard.note_load(loaded));
        reach(ended);
        if ended == Milestone::Ended {
            ended = self.wait_for_replicas(&following, patience);
        }
        for following in following {
            let (primary, replicas) = following.end(patience);
            servers.primaries.push(primary);
            servers.replicas.extend(replicas);
        }
        let cleaned = self.clean();
        for shard in &self.shards {
            servers.notes.extend(self.runtime.block_on(shard.sweep()));
        }
        let recorder = recorder
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        recorder.map_or(Ok(()), Recorder::close)?;
        folder.write_servers(servers)?;
        Ok((ended, cleaned))
    }

    /// Waits for the end of the load, or until the run is to stop.
    fn wait_for_load(&self, run: &Run, clock: Clock, reach: impl Fn(Milestone)) -> Milestone {
        let plan = &run.plan;
        for (at, milestone) in [
            (plan.warmup.0, Milestone::Started),
            (plan.duration.0, Milestone::Healed),
            (plan.duration.0 + plan.settle.0, Milestone::Ended),
        ] {
            while let Some(left) = at
                .checked_sub(clock.elapsed())
                .filter(|left| !left.is_zero())
            {
                run.progress.reach(clock.elapsed());
                if self.progress.is_stopped() {
                    return Milestone::Interrupted;
                }
                std::thread::sleep(left.min(LOOK_EVERY));
            }
            if milestone != Milestone::Ended {
                reach(milestone);
            }
        }
        Milestone::Ended
    }

    fn wait_for_replicas(&self, following: &[Following], patience: Patience) -> Milestone {
        let mut told = None;
        while let Some(place) = following.iter().find_map(|shard| shard.awaited(patience)) {
            if self.progress.is_stopped() {
                return Milestone::Interrupted;
            }
            if told.replace(place.clone()).as_ref() != Some(&place) {
                // The terminal may be gone.
                let _ = writeln!(
                    std::io::stderr(),
                    "waiting for {place} to show the last writes; Ctrl-C ends the wait"
                );
            }
            std::thread::sleep(LOOK_EVERY);
        }
        Milestone::Ended
    }

    /// Cleans every shard, and returns the first error.
    fn clean(&self) -> anyhow::Result<()> {
        let cleaned = self
            .shards
            .iter()
            .map(|shard| self.runtime.block_on(shard.clean()));
        cleaned.collect::<Vec<_>>().into_iter().collect()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // After an error or a panic, which says more. Otherwise, nothing is left to do.
        let _ = self.clean();
    }
}

pub(super) const LOOK_EVERY: Duration = Duration::from_millis(50);
