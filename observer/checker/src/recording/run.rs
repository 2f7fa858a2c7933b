//! The recording of a run of Tidemark. Each key is a register, whose values are the names of the operations that wrote them.
//!
//! A delete writes nil, a read that found nothing returns nil, and a read of siblings returns a list. A client with several operations
//! in flight becomes several processes. As in Jepsen, a client continues as a new process after an operation of unknown outcome.

use super::format::{RecordingError, RowLimitReader};
use super::{Call, RecordedOperation, Recording, TimeBase, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{Event, Invocation, Operation, OperationKind, Outcome};
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::time::nanoseconds;
use tidemark_history::{InvocationReader, Key, OperationReader};
use tidemark_stats::lookup::FastMap;

/// A run's operations, collected from its tables.
#[derive(Default)]
pub struct RunOperations {
    operations: Vec<(OperationId, RecordedOperation)>,
    lines: FastMap<OperationId, u64>,
    /// Whether these are certainly all writes of the run.
    has_all_writes: bool,
    writes: WriteMeaning,
    /// The lines of the updates that were answered but not applied.
    refusals: BTreeSet<u64>,
}

#[derive(Default)]
enum WriteMeaning {
    #[default]
    Write,
    /// With the read whose result each write expects. Any other expects no value.
    CompareAndSet(FastMap<OperationId, OperationId>),
    Add,
}

impl RunOperations {
    /// For a run in which every write is a compare-and-set on what its context's read has found.
    #[doc(hidden)]
    #[must_use]
    pub fn of_cas_registers() -> Self {
        Self {
            writes: WriteMeaning::CompareAndSet(FastMap::default()),
            ..Self::default()
        }
    }

    /// For a run in which every write adds to a set.
    #[doc(hidden)]
    #[must_use]
    pub fn of_sets() -> Self {
        Self {
            writes: WriteMeaning::Add,
            ..Self::default()
        }
    }

    /// Collects the operations of a complete history.
    #[must_use]
    pub fn of(events: &[Event]) -> Self {
        let mut run = Self {
            has_all_writes: true,
            ..Self::default()
        };
        for (line, event) in (1..).zip(events) {
            if let Event::Returned(operation) = event {
                // An operation that returns twice keeps its first result.
                let _ = run.add(line, operation);
            }
        }
        for (line, event) in (1..).zip(events) {
            if let Event::Invoked(invocation) = event {
                run.begin(line, invocation);
            }
        }
        run
    }

    /// Adds the operations that returned, from a run's `ops.csv`. Drops an incomplete last line, which a killed run may leave.
    /// Fails if an operation occurs twice or returns before it is invoked.
    pub fn returned(&mut self, table: impl Read) -> Result<(), RecordingError> {
        self.add_all(&mut OperationReader::new(RowLimitReader::new(table))?)
    }

    pub(super) fn add_all(&mut self, rows: &mut OperationReader<'_>) -> Result<(), RecordingError> {
        while let Some(operation) = rows.next()? {
            let (line, operation) = operation?;
            self.add(line, &operation)?;
        }
        Ok(())
    }

    /// Adds the writes that were in flight at the end, from a run's `events.csv`. To be called after [`RunOperations::returned`].
    pub fn begun(&mut self, table: impl Read) -> Result<(), RecordingError> {
        let mut rows = InvocationReader::new(RowLimitReader::new(table))?;
        while let Some((line, invocation)) = rows.next()? {
            self.begin(line, &invocation);
        }
        self.has_all_writes = !rows.lacks_events();
        Ok(())
    }

    fn begin(&mut self, line: u64, invocation: &Invocation) {
        let Invocation { id, kind, key, .. } = invocation;
        if self.lines.contains_key(id) {
            return;
        }
        self.lines.insert(*id, line);
        self.writes.note(*id, invocation.context_from);
        let recorded = unfinished(line, *id, *kind, key, invocation.invoked);
        self.operations.push((*id, recorded));
    }

    fn add(&mut self, line: u64, operation: &Operation) -> Result<(), RecordingError> {
        let Operation {
            id,
            invoked,
            returned,
            ..
        } = operation;
        if returned < invoked {
            let what = format!(
                "operation {id} returns at {returned:?}, before it is invoked at {invoked:?}"
            );
            return Err(RecordingError::new(line, what));
        }
        if let Some(before) = self.lines.insert(*id, line) {
            let what = format!("operation {id} is already on line {before}");
            return Err(RecordingError::new(line, what));
        }
        self.writes.note(*id, operation.context_from);
        self.refusals
            .extend((operation.status == Operation::NOT_APPLIED).then_some(line));
        self.operations.push((*id, finished(line, operation)));
        Ok(())
    }

    /// Builds the recording, with a process for each operation.
    #[must_use]
    pub fn recording(mut self) -> Recording {
        if !self.has_all_writes {
            self.add_missing_writes();
        }
        let mut operations = self.operations;
        self.writes.apply(&mut operations);
        operations.sort_by_key(|(id, operation)| (operation.start, *id));
        let mut processes = ProcessAssigner::default();
        let operations = operations.into_iter().map(|(id, mut operation)| {
            operation.process = processes.process(id.issuer(), &operation);
            operation
        });
        Recording {
            operations: operations.collect(),
            times: TimeBase::Nanoseconds,
        }
    }

    /// Builds a recording in which a refused compare-and-set has a result. No file format can hold that.
    #[doc(hidden)]
    #[must_use]
    pub fn recording_with_refusals(mut self) -> Recording {
        let refusals = std::mem::take(&mut self.refusals);
        let mut recording = self.recording();
        for it in &mut recording.operations {
            if let (Call::Cas(expected, _), Outcome::Failed) = (&it.call, it.outcome)
                && refusals.contains(&it.line)
            {
                (it.call, it.outcome) = (Call::refused_cas(expected.clone()), Outcome::Ok);
            }
        }
        recording
    }

    /// Adds writes that are known only because they were read, so that the store is not blamed for what the tables lack.
    fn add_missing_writes(&mut self) {
        let mut missing = Vec::new();
        for (_, read) in &self.operations {
            let versions = match read.returned() {
                Some(Value::List(versions)) => versions,
                Some(version) => std::slice::from_ref(version),
                None => continue,
            };
            for version in versions {
                if let Value::Text(name) = version
                    && let Ok(id) = name.parse::<OperationId>()
                    && !self.lines.contains_key(&id)
                {
                    self.lines.insert(id, read.line);
                    let write = RecordedOperation {
                        name: Some(name.clone()),
                        call: Call::Write(version.clone()),
                        start: 0,
                        end: u64::MAX,
                        outcome: Outcome::Unknown,
                        ..read.clone()
                    };
                    missing.push((id, write));
                }
            }
        }
        self.operations.append(&mut missing);
    }
}

impl WriteMeaning {
    fn note(&mut self, write: OperationId, read: Option<OperationId>) {
        if let (Self::CompareAndSet(reads), Some(read)) = (self, read) {
            reads.insert(write, read);
        }
    }

    /// Turns the reads and writes of registers into the calls that they stand for.
    fn apply(&self, operations: &mut [(OperationId, RecordedOperation)]) {
        match self {
            Self::Write => {}
            Self::CompareAndSet(reads) => {
                let found = operations
                    .iter()
                    .filter_map(|(id, it)| Some((*id, it.returned()?.clone())));
                let found: BTreeMap<_, _> = found.collect();
                for (id, operation) in operations {
                    let expected = reads
                        .get(id)
                        .map_or(Some(&Value::Nil), |read| found.get(read));
                    if let (Call::Write(value), Some(expected)) = (&operation.call, expected) {
                        operation.call = Call::Cas(expected.clone(), value.clone());
                    }
                }
            }
            Self::Add => {
                for (_, operation) in operations {
                    operation.call = match &operation.call {
                        Call::Write(element) => Call::Add(element.clone()),
                        Call::Read(Some(Value::Nil)) => Call::Read(Some(Value::List(Vec::new()))),
                        Call::Read(Some(only @ Value::Text(_))) => {
                            Call::Read(Some(Value::List(vec![only.clone()])))
                        }
                        _ => continue,
                    };
                }
            }
        }
    }
}

/// Assigns operations to processes, in order of their starts.
#[derive(Default)]
pub(super) struct ProcessAssigner {
    count: u64,
    /// Each client's processes that can still issue operations, with the end of their last one.
    living: BTreeMap<NodeId, Vec<(u64, u64)>>,
}

impl ProcessAssigner {
    pub(super) fn process(&mut self, client: NodeId, operation: &RecordedOperation) -> u64 {
        let RecordedOperation { start, end, .. } = *operation;
        let living = self.living.entry(client).or_default();
        living.retain(|(_, free)| *free != u64::MAX);
        if let Some((process, free)) = living.iter_mut().find(|(_, free)| *free <= start) {
            *free = end;
            return *process;
        }
        let process = self.count;
        self.count += 1;
        living.push((process, end));
        process
    }
}

pub(super) fn finished(line: u64, operation: &Operation) -> RecordedOperation {
    let Operation { id, kind, .. } = *operation;
    // Checkers ignore a failed read, and this one says as little about the key.
    let outcome = match operation.status == Operation::NOT_A_REPLICA {
        true => Outcome::Failed,
        false => operation.outcome,
    };
    let name = id.to_string().into();
    RecordedOperation {
        line,
        process: 0,
        key: self::name(&operation.key),
        call: call(outcome, kind, &name, &operation.versions),
        name: Some(name),
        start: nanoseconds(operation.invoked),
        end: match outcome {
            Outcome::Ok | Outcome::Failed => nanoseconds(operation.returned),
            Outcome::Unknown => u64::MAX,
        },
        outcome,
    }
}

fn unfinished(
    line: u64,
    id: OperationId,
    kind: OperationKind,
    key: &[u8],
    invoked: Duration,
) -> RecordedOperation {
    let name = id.to_string().into();
    RecordedOperation {
        line,
        process: 0,
        key: self::name(key),
        call: call(Outcome::Unknown, kind, &name, &[]),
        name: Some(name),
        start: nanoseconds(invoked),
        end: u64::MAX,
        outcome: Outcome::Unknown,
    }
}

fn call(outcome: Outcome, kind: OperationKind, name: &Arc<str>, versions: &[OperationId]) -> Call {
    let value = |id: &OperationId| Value::Text(id.to_string().into());
    match (kind, versions) {
        (OperationKind::Put, _) => Call::Write(Value::Text(name.clone())),
        (OperationKind::Delete, _) => Call::Write(Value::Nil),
        (OperationKind::Get, _) if outcome != Outcome::Ok => Call::Read(None),
        (OperationKind::Get, []) => Call::Read(Some(Value::Nil)),
        (OperationKind::Get, [version]) => Call::Read(Some(value(version))),
        (OperationKind::Get, versions) => {
            Call::Read(Some(Value::List(versions.iter().map(value).collect())))
        }
    }
}

fn name(key: &[u8]) -> Arc<str> {
    Key(key).to_string().into()
}
