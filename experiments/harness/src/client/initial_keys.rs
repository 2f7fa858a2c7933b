//! The keys that exist before the load: clients write them, or the simulator stores them in bulk.

use super::pending_operation::{OperationStart, PendingOperation};
use super::value::value_of;
use super::{ClientAction, Clients, ScheduledTask};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tidemark_core::event::{Event, Operation, OperationKind, Outcome, Purpose};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_plan::workload::{ConditionalWrite, ObjectKind, PlannedOperation};
use tidemark_plan::{Plan, workload};
use tidemark_replica::request::WriteQuorumOptions;

pub struct InitialKey {
    pub key: Bytes,
    pub value: Bytes,
    pub replicas: Vec<NodeId>,
    /// Its write for the history; `None` if the load never touches the key.
    pub write: Option<Box<Operation>>,
}

impl Clients {
    /// Hands every initial key to `store`, before the clients first act. Returns the keys that the load touches.
    pub fn bulk_load(
        &mut self,
        plan: &Plan,
        store: &mut dyn FnMut(InitialKey),
    ) -> anyhow::Result<BTreeSet<Bytes>> {
        let (touched, mut fillers) = (self.touched_keys(plan)?, BTreeMap::new());
        for key in self.initial_keys() {
            let (replicas, length) = (
                self.router.replicas(&key),
                self.recorded_size(&key)
                    .unwrap_or_else(|| self.value_bytes()) as usize,
            );
            if !touched.contains(&key) {
                let value = fillers
                    .entry(length)
                    .or_insert_with(|| value_of(OperationId::NONE, length))
                    .clone();
                store(InitialKey {
                    key,
                    value,
                    replicas,
                    write: None,
                });
                continue;
            }
            let client = self.next_loader();
            let start = self.beginning(Duration::ZERO, Duration::ZERO, client, key.clone());
            let value = value_of(start.id, length);
            let write = Operation {
                purpose: Purpose::Preload,
                returned: Duration::from_nanos(1),
                outcome: Outcome::Ok,
                asked: replicas[0],
                coordinator: Some(replicas[0]),
                answered: replicas.clone(),
                attempts: 1,
                ..PendingOperation::put_value(
                    start,
                    None,
                    value.clone(),
                    WriteQuorumOptions::default(),
                )
                .operation
            };
            store(InitialKey {
                key,
                value,
                replicas,
                write: Some(Box::new(write)),
            });
        }
        Ok(touched)
    }

    /// Draws the whole load in advance. In an open loop, its keys do not depend on replies.
    fn touched_keys(&self, plan: &Plan) -> anyhow::Result<BTreeSet<Bytes>> {
        let (mut workload, mut arrivals, mut intents) = (
            workload::of(&plan.workload)?,
            self.arrivals.clone(),
            self.intents.clone(),
        );
        let mut keys = BTreeSet::from_iter(
            self.trace
                .iter()
                .flat_map(|it| it.scan.keys.keys().cloned()),
        );
        for _ in std::iter::successors(self.arrival, |last| arrivals.after(*last)) {
            for key in workload.next(&mut intents).into_iter().flat_map(keys_of) {
                let next = [
                    OperationKind::Get,
                    OperationKind::Put,
                    OperationKind::Delete,
                ]
                .map(|kind| workload.follow_up(kind, &key));
                keys.extend(next.into_iter().flatten().flat_map(keys_of).chain([key]));
            }
        }
        Ok(keys)
    }

    fn initial_keys(&self) -> Vec<Bytes> {
        match &self.trace {
            Some(trace) => trace
                .scan
                .keys
                .iter()
                .filter(|it| it.1.is_initial)
                .map(|it| it.0.clone())
                .collect(),
            None => self.workload.preload(),
        }
    }

    fn recorded_size(&self, key: &Bytes) -> Option<u64> {
        self.trace.as_ref()?.scan.keys.get(key)?.value_bytes
    }

    pub(super) fn next_loader(&mut self) -> NodeId {
        self.preloads += 1;
        NodeId::client(1 + (self.preloads % u64::from(self.options.count)) as u16)
    }

    /// Spreads the writes over the first half of the warm-up, so that the store can settle in the second half.
    pub(super) fn plan_preload(&mut self, warmup: Duration) {
        let keys = self.initial_keys();
        let pace = warmup.div_f64(2.0 * keys.len().max(1) as f64);
        for (key, index) in keys.into_iter().zip(0u32..) {
            self.plan(pace.saturating_mul(index), ScheduledTask::Preload(key));
        }
    }

    pub(super) fn preload(
        &mut self,
        now: Duration,
        intended: Duration,
        client: NodeId,
        key: Bytes,
        actions: &mut Vec<ClientAction>,
    ) {
        actions.push(self.placed(&key));
        let write = self.beginning(now, intended, client, key);
        let purpose = Purpose::Preload;
        let needs = WriteQuorumOptions {
            quorum: Some(self.all_replicas),
            ..WriteQuorumOptions::default()
        };
        let write = OperationStart {
            purpose,
            value_bytes: self.recorded_size(&write.key),
            ..write
        };
        // A blind write that arrives late would replace what it had not read.
        if self.object == ObjectKind::CasRegister {
            let flight = self.changing(write, ConditionalWrite::CompareAndSet, None, needs);
            return self.begin(flight, actions);
        }
        self.put(write, None, needs, actions);
    }

    /// Reports which nodes replicate a key, when it is first written.
    pub(super) fn placed(&self, key: &Bytes) -> ClientAction {
        ClientAction::Note(Event::Placed {
            key: key.clone(),
            nodes: self.router.replicas(key),
        })
    }
}

fn keys_of(operation: PlannedOperation) -> Vec<Bytes> {
    match operation {
        PlannedOperation::Scan(keys) | PlannedOperation::Range(keys) => keys,
        PlannedOperation::Read(key)
        | PlannedOperation::Update(key)
        | PlannedOperation::Delete(key)
        | PlannedOperation::ReadModifyWrite(key)
        | PlannedOperation::Change(key, _)
        | PlannedOperation::Insert(key)
        | PlannedOperation::Probe { key, .. } => vec![key],
    }
}
