//! Stores the initial keys without messages, and keeps those that the load never touches out of the events.

use super::event::SimEvent;
use super::machine::EPOCH;
use super::world::World;
use anyhow::Context as _;
use std::collections::BTreeMap;
use tidemark_core::event::{Event, StoreEvent};
use tidemark_core::id::OperationId;
use tidemark_core::message::Method;
use tidemark_core::time::Now;
use tidemark_harness::client::{Clients, InitialKey};
use tidemark_plan::Plan;
use tidemark_replica::versioning::digest;

impl World {
    pub(super) fn clients(plan: &Plan) -> anyhow::Result<Clients> {
        if plan.sim.bulk_load {
            Clients::without_preload(plan)
        } else {
            Clients::new(plan)
        }
    }

    pub(super) fn bulk_load(&mut self, plan: &Plan) -> anyhow::Result<()> {
        if !plan.sim.bulk_load {
            return Ok(());
        }
        // Untouched keys with the same coordinator and size share their clock and their value.
        let (mut objects, mut shared, mut keys) = (Vec::new(), BTreeMap::new(), Vec::new());
        let (mut by_node, at) = (vec![Vec::new(); self.machines.len()], self.now);
        let touched = self.clients.bulk_load(
            plan,
            &mut |InitialKey {
                      key,
                      value,
                      replicas,
                      write,
                  }| {
                let operation = write.as_ref().map_or(OperationId::NONE, |it| it.id);
                let object = *shared
                    .entry((operation, replicas[0], value.len()))
                    .or_insert(objects.len());
                if object == objects.len() {
                    let coordinator = self.machines[self.lanes.member(replicas[0])]
                        .replica
                        .as_mut()
                        .expect(IS_UP);
                    objects.push(coordinator.first_versions(Now::at(EPOCH, at), operation, value));
                }
                for node in &replicas {
                    by_node[self.lanes.member(*node)].push(keys.len() as u32);
                }
                if let Some(write) = write {
                    let (method, digest) = (Method::Store, digest(&objects[object]));
                    let stored = |&node| {
                        Event::Stored(Box::new(StoreEvent {
                            at,
                            node,
                            operation,
                            method,
                            key: key.clone(),
                            digest,
                            versions: vec![operation],
                        }))
                    };
                    let begun = [
                        Event::Placed {
                            key: key.clone(),
                            nodes: replicas.clone(),
                        },
                        Event::Invoked(Box::new(write.invocation())),
                    ];
                    self.events.extend(
                        begun
                            .into_iter()
                            .chain(replicas.iter().map(stored))
                            .filter(|it| it.detail() <= self.detail),
                    );
                    self.queue.push(
                        write.returned,
                        SimEvent::Note(Box::new(Event::Returned(write))),
                    );
                }
                keys.push((key, object));
            },
        )?;
        // One node after another, whose tables then stay in the processor's caches.
        for (machine, own) in self.machines.iter_mut().zip(by_node) {
            let mut own = own
                .into_iter()
                .map(|it| &keys[it as usize])
                .map(|(key, object)| (key, objects[*object].clone()));
            let loaded = machine.replica.as_mut().expect(IS_UP).bulk_load(&mut own);
            loaded.with_context(|| format!("the initial keys do not fit on {}", machine.id))?;
        }
        self.touched = (!keys.is_empty()).then_some(touched);
        Ok(())
    }

    pub(super) fn drop_untouched(&mut self) {
        if let Some(touched) = &self.touched {
            self.events.retain(|event| match event {
                Event::Stored(stored) => touched.contains(&stored.key),
                Event::Placed { key, .. } => touched.contains(key),
                _ => true,
            });
        }
    }
}

const IS_UP: &str = "no fault has begun";
