//! The recording of a run of Tidemark. Each key is a register, whose values are the names of the operations that wrote them.
//!
//! A delete writes nil, a read that found nothing returns nil, and a read of siblings returns a list. A client with several operations
//! in flight becomes several processes. As in Jepsen, a client continues as a new process after an operation of unknown outcome.

mod transactions;

use super::format::Options;
use super::format::{RecordingError, RowLimitReader};
use super::{Call, RecordedOperation, Recording, TimeBase, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::event::{Event, Invocation, MultiKeyId, Operation, OperationKind, Outcome};
use tidemark_core::id::OperationId;
use tidemark_core::time::nanoseconds;
use tidemark_history::{InvocationReader, Key, OperationReader};
use tidemark_stats::lookup::FastMap;

/// A run's operations, collected from its tables.
#[derive(Default)]
pub struct RunOperations {
    operations: Vec<(OperationId, RecordedOperation)>,
    /// The line of the table on which each known operation was found.
    lines: FastMap<OperationId, u64>,
    /// True if `operations` certainly contains every write of the run.
    has_all_writes: bool,
    writes: WriteMeaning,
    /// The lines of the updates that were answered but not applied.
    refusals: BTreeSet<u64>,
    /// A multi-key operation is recorded as one operation for each key. This maps each of those to the multi-key operation.
    part_of: FastMap<OperationId, MultiKeyId>,
    /// True if some operation read or changed a counter.
    has_counters: bool,
}

/// What the writes of a run mean to the checker: plain writes, compare-and-sets, or additions to a set.
#[derive(Default)]
enum WriteMeaning {
    #[default]
    Write,
    /// Every write is a compare-and-set. The map gives the read whose result the write expects; a write without an entry expects nil.
    CompareAndSet(FastMap<OperationId, OperationId>),
    /// Every write adds an element to a set.
    Add,
}

impl RunOperations {
    /// Creates an empty collection for a run in which every write is a compare-and-set. A write's expected value is the result of the read
    /// that gave the write its causal context.
    #[must_use]
    pub fn of_cas_registers() -> Self {
        Self {
            writes: WriteMeaning::CompareAndSet(FastMap::default()),
            ..Self::default()
        }
    }

    /// An empty collection for a run in which every write adds an element to a set.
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
        self.add_all(
            &mut OperationReader::new(RowLimitReader::new(table))?,
            Options::default(),
        )
    }

    /// Adds every operation in the rows of an `ops.csv`.
    pub(super) fn add_all(
        &mut self,
        rows: &mut OperationReader<'_>,
        options: Options,
    ) -> Result<(), RecordingError> {
        while let Some(operation) = rows.next()? {
            let (line, operation) = operation?;
            self.add(line, &operation)?;
            options
                .check_count(self.operations.len())
                .map_err(|what| RecordingError::new(line, what))?;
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

    /// Adds an invoked write as one of unknown outcome, unless it is already known to have returned.
    fn begin(&mut self, line: u64, invocation: &Invocation) {
        let Invocation { id, kind, key, .. } = invocation;
        if self.lines.contains_key(id) {
            return;
        }
        self.lines.insert(*id, line);
        self.writes.note(*id, invocation.context_from);
        self.part_of
            .extend(invocation.part_of.map(|whole| (*id, whole)));
        let recorded = unfinished(line, *id, *kind, key, invocation.invoked);
        self.operations.push((*id, recorded));
    }

    /// Adds an operation that returned. Fails if it is already known, or returns before it is invoked.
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
        self.part_of
            .extend(operation.part_of.map(|whole| (*id, whole)));
        self.has_counters |= operation.count.is_some();
        if operation.status == Operation::NOT_APPLIED {
            self.refusals.insert(line);
        }
        self.operations.push((*id, finished(line, operation)));
        Ok(())
    }

    /// Builds the recording: sorts the operations by start, and assigns each to a process.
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
            operation.process = processes.process(id.issuer(), operation.start, operation.end);
            operation
        });
        Recording {
            operations: operations.collect(),
            times: TimeBase::Nanoseconds,
        }
    }

    /// Like [`Self::recording`], but a refused compare-and-set becomes a [`Call::refused_cas`] instead of a failed operation. No file
    /// format can hold such a call.
    #[must_use]
    pub fn recording_with_refusals(mut self) -> Recording {
        let refusals = std::mem::take(&mut self.refusals);
        let mut recording = self.recording();
        for operation in &mut recording.operations {
            if let (Call::Cas(expected, _), Outcome::Failed) = (&operation.call, operation.outcome)
                && refusals.contains(&operation.line)
            {
                operation.call = Call::refused_cas(expected.clone());
                operation.outcome = Outcome::Ok;
            }
        }
        recording
    }

    /// Adds each write whose value some read returned, but which the run's files do not list. Otherwise the store would be blamed for a gap
    /// in those files.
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
    /// If every write is a compare-and-set, records that `write` expects the value that `read` returned. Otherwise does nothing.
    fn note(&mut self, write: OperationId, read: Option<OperationId>) {
        if let (Self::CompareAndSet(reads), Some(read)) = (self, read) {
            reads.insert(write, read);
        }
    }

    /// Rewrites plain writes as compare-and-sets or as additions to a set, if that is what they mean in this run. For a set, it also turns
    /// each read's result into a list.
    fn apply(&self, operations: &mut [(OperationId, RecordedOperation)]) {
        match self {
            Self::Write => {}
            Self::CompareAndSet(reads) => {
                let read_results = operations
                    .iter()
                    .filter_map(|(id, operation)| Some((*id, operation.returned()?.clone())));
                let read_results: BTreeMap<_, _> = read_results.collect();
                for (id, operation) in operations {
                    let expected = reads
                        .get(id)
                        .map_or(Some(&Value::Nil), |read| read_results.get(read));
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

/// Assigns operations to processes, in order of their starts. `C` identifies a client.
pub(super) struct ProcessAssigner<C> {
    /// The number of processes so far.
    count: u64,
    /// For each client, the processes that can still issue operations: each one's number, and the end of its last operation.
    living: BTreeMap<C, Vec<(u64, u64)>>,
}

impl<C> Default for ProcessAssigner<C> {
    fn default() -> Self {
        Self {
            count: 0,
            living: BTreeMap::new(),
        }
    }
}

impl<C: Ord> ProcessAssigner<C> {
    /// Returns an idle process of `client` for an operation from `start` to `end`, or a new process if all are busy.
    pub(super) fn process(&mut self, client: C, start: u64, end: u64) -> u64 {
        let living = self.living.entry(client).or_default();

        // A process whose last operation has an unknown outcome never becomes idle again.
        living.retain(|(_, busy_until)| *busy_until != u64::MAX);
        if let Some((process, busy_until)) = living
            .iter_mut()
            .find(|(_, busy_until)| *busy_until <= start)
        {
            *busy_until = end;
            return *process;
        }
        let process = self.count;
        self.count += 1;
        living.push((process, end));
        process
    }
}

/// Converts an operation that returned. Its process is left at 0, to be assigned later.
pub(super) fn finished(line: u64, operation: &Operation) -> RecordedOperation {
    let Operation { id, kind, .. } = *operation;
    // A read at a node that does not hold the key says nothing about the key. Count it as failed, so that checkers ignore it.
    let outcome = if operation.status == Operation::NOT_A_REPLICA {
        Outcome::Failed
    } else {
        operation.outcome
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

/// Converts an operation that was invoked and never returned. Its process is left at 0, to be assigned later.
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

/// The register call that an operation stands for. A put writes its own `name`, and a get returns the names of the `versions` it found.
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

/// A key as text.
fn name(key: &[u8]) -> Arc<str> {
    Key(key).ascii().into()
}
