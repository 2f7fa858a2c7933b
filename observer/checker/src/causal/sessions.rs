//! The operations of a recording by process, and the write that each read returned.

use super::{Pattern, Violation};
use crate::budget::{Budget, UnknownReason};
use crate::recording::{RecordedOperation, Recording, Value};
use foldhash::fast::FixedState;
use std::collections::HashMap;
use std::ops::Range;
use tidemark_core::event::Outcome;

/// The reads and writes of a recording, grouped by process. An operation's *number* is its index in `nodes`.
pub(super) struct Sessions {
    nodes: Vec<OperationNode>,
    /// The operation numbers of each session. A session holds the operations of one process, in the order in which it issued them. A
    /// write that its process did not wait for is a session by itself.
    sessions: Vec<Vec<u32>>,
    /// For each key, its writes in ascending order.
    writes: Vec<Vec<Position>>,
    /// The first read of a value that nobody wrote, as its index in the recording.
    pub(super) thin_air_read: Option<usize>,
}

/// A read or a write, as a node in the graph of the causal order.
#[derive(Clone, Copy, Debug)]
pub(super) struct OperationNode {
    /// The operation's index in the recording.
    pub(super) index: usize,
    pub(super) session: u32,
    /// The operation's position in its session.
    pub(super) place: u32,
    pub(super) key: u32,
    pub(super) source: ReadsFrom,
    /// The number of the previous operation of the same process.
    previous: Option<u32>,
}

/// Where an operation's value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadsFrom {
    /// The operation is a write.
    Itself,
    /// The operation is a read of the initial value.
    Initial,
    /// The operation is a read of the value of the write with this number.
    Write(u32),
}

/// Where an operation is among the sessions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    session: u32,
    place: u32,
}

/// Finds the write that wrote a given value to a given key.
struct WritesByValue<'a> {
    /// The number of each operation's key, in the order of the recording.
    keys: Vec<u32>,
    key_count: usize,
    /// For each key number and value, the write's index in the recording.
    indices: HashMap<(u32, &'a Value), usize, FixedState>,
}

/// Where the values that reads returned came from. Operations are given as indices in the recording.
struct ReadSources {
    /// For each operation, the write whose value it returned, if any.
    returned_writes: Vec<Option<usize>>,
    /// For each operation, whether it is a write whose value some read returned.
    is_observed: Vec<bool>,
    /// The first read of a value that nobody wrote.
    thin_air_read: Option<usize>,
}

impl<'a> WritesByValue<'a> {
    /// Indexes the writes of a recording. Fails if a register gets the same value twice, counting its initial value.
    fn new(
        recording: &'a Recording,
        initial: &Value,
        budget: &mut Budget<'_>,
    ) -> Result<Self, UnknownReason> {
        let mut key_numbers: HashMap<&str, u32, FixedState> = HashMap::default();
        let mut keys = Vec::with_capacity(recording.operations.len());
        let mut indices = HashMap::default();
        for (index, operation) in recording.operations.iter().enumerate() {
            budget.spend(1)?;
            let next = key_numbers.len() as u32;
            let key = *key_numbers.entry(&*operation.key).or_insert(next);
            keys.push(key);
            if let Some(value) = operation.written()
                && (value == initial || indices.insert((key, value), index).is_some())
            {
                return Err(UnknownReason::ValueRepeats(operation.line));
            }
        }
        Ok(Self {
            keys,
            key_count: key_numbers.len(),
            indices,
        })
    }

    /// The index of the write that wrote `value` to the key of the operation with the index `read`.
    fn find(&self, read: usize, value: &Value) -> Option<usize> {
        self.indices.get(&(self.keys[read], value)).copied()
    }

    /// Matches every read with the write whose value it returned. Fails if a read returned siblings.
    fn match_reads(
        &self,
        recording: &Recording,
        initial: &Value,
        budget: &mut Budget<'_>,
    ) -> Result<ReadSources, UnknownReason> {
        let mut returned_writes = vec![None; self.keys.len()];
        let mut is_observed = vec![false; self.keys.len()];
        let mut thin_air_read = None;
        for (index, operation) in recording.operations.iter().enumerate() {
            budget.spend(1)?;
            let Some(value) = operation.returned().filter(|value| *value != initial) else {
                continue;
            };
            let is_known = |value: &Value| value == initial || self.find(index, value).is_some();
            if let Some(write) = self.find(index, value) {
                returned_writes[index] = Some(write);
                is_observed[write] = true;
            } else if value.is_siblings(is_known) {
                return Err(UnknownReason::Siblings(operation.line));
            } else if thin_air_read.is_none() {
                thin_air_read = Some(index);
            }
        }
        Ok(ReadSources {
            returned_writes,
            is_observed,
            thin_air_read,
        })
    }
}

impl Sessions {
    /// Collects the operations of a recording whose registers start as `initial`.
    pub(super) fn new(
        recording: &Recording,
        initial: &Value,
        budget: &mut Budget<'_>,
    ) -> Result<Self, UnknownReason> {
        let writes = WritesByValue::new(recording, initial, budget)?;
        let ReadSources {
            returned_writes,
            is_observed,
            thin_air_read,
        } = writes.match_reads(recording, initial, budget)?;

        let mut sessions = Self {
            nodes: Vec::new(),
            sessions: Vec::new(),
            writes: (0..writes.key_count).map(|_| Vec::new()).collect(),
            thin_air_read,
        };

        // A write of unknown outcome counts only if a read returned its value.
        let is_relevant = |index: usize, operation: &RecordedOperation| {
            let is_write = operation.written().is_some()
                && (operation.outcome == Outcome::Ok || is_observed[index]);
            is_write || operation.returned().is_some()
        };
        let relevant_operations = || {
            let operations = recording.operations.iter().enumerate();
            operations.filter(|(index, operation)| is_relevant(*index, operation))
        };
        let mut last_of_process: HashMap<u64, usize, FixedState> = HashMap::default();
        for (index, operation) in relevant_operations() {
            budget.spend(1)?;
            last_of_process.insert(operation.process, index);
        }
        let mut session_of_process: HashMap<u64, u32, FixedState> = HashMap::default();
        let mut numbers = vec![0; recording.operations.len()];
        for (index, operation) in relevant_operations() {
            budget.spend(1)?;
            let source = if operation.written().is_some() {
                ReadsFrom::Itself
            } else {
                ReadsFrom::Initial
            };
            let own_session = *session_of_process
                .entry(operation.process)
                .or_insert_with(|| sessions.begin_session());
            let previous = sessions.sessions[own_session as usize].last().copied();

            // A write of unknown outcome may take effect at any later time. It follows its process's earlier operations, but the later
            // ones do not follow it, so it branches off. If there are no later ones, it stays: each session makes the pasts wider.
            let branches_off = operation.outcome == Outcome::Unknown
                && last_of_process[&operation.process] != index;
            let session = if branches_off {
                sessions.begin_session()
            } else {
                own_session
            };
            numbers[index] = sessions.push(index, session, writes.keys[index], source, previous);
        }

        // A read may start before the write that it returns, so reads are linked to writes only once all operations have numbers.
        for node in &mut sessions.nodes {
            if let Some(write) = returned_writes[node.index] {
                node.source = ReadsFrom::Write(numbers[write]);
            }
        }
        for writes in &mut sessions.writes {
            budget.sort(writes, |write| write.session)?;
        }
        Ok(sessions)
    }

    /// Adds an empty session and returns its index.
    fn begin_session(&mut self) -> u32 {
        self.sessions.push(Vec::new());
        self.sessions.len() as u32 - 1
    }

    /// Appends an operation to a session and returns the operation's number. `index` is its index in the recording.
    fn push(
        &mut self,
        index: usize,
        session: u32,
        key: u32,
        source: ReadsFrom,
        previous: Option<u32>,
    ) -> u32 {
        let number = self.nodes.len() as u32;
        let session_nodes = &mut self.sessions[session as usize];
        let place = session_nodes.len() as u32;
        session_nodes.push(number);
        self.nodes.push(OperationNode {
            index,
            session,
            place,
            key,
            source,
            previous,
        });
        if source == ReadsFrom::Itself {
            self.writes[key as usize].push(Position { session, place });
        }
        number
    }

    pub(super) fn node(&self, number: u32) -> &OperationNode {
        &self.nodes[number as usize]
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// The numbers of all operations.
    pub(super) fn numbers(&self) -> Range<u32> {
        0..self.nodes.len() as u32
    }

    /// The number of keys.
    pub(super) fn keys(&self) -> usize {
        self.writes.len()
    }

    /// The number of sessions.
    pub(super) fn width(&self) -> usize {
        self.sessions.len()
    }

    /// The numbers of all reads.
    pub(super) fn reads(&self) -> impl Iterator<Item = u32> {
        self.numbers()
            .filter(|number| self.node(*number).source != ReadsFrom::Itself)
    }

    /// The number of the last operation of each session.
    pub(super) fn last_operations(&self) -> impl Iterator<Item = u32> {
        self.sessions
            .iter()
            .filter_map(|session| session.last().copied())
    }

    /// The numbers of all reads in the same session as operation `number`.
    pub(super) fn reads_in_session_of(&self, number: u32) -> impl Iterator<Item = u32> {
        let session = &self.sessions[self.node(number).session as usize];
        session
            .iter()
            .copied()
            .filter(|number| self.node(*number).source != ReadsFrom::Itself)
    }

    /// The operation that the same process issued just before operation `number`.
    pub(super) fn previous(&self, number: u32) -> Option<u32> {
        self.node(number).previous
    }

    /// Whether any of these sessions wrote `key`.
    pub(super) fn has_write(&self, key: u32, sessions: &Range<u32>) -> bool {
        let writes = &self.writes[key as usize];
        let first = writes.partition_point(|write| write.session < sessions.start);
        writes
            .get(first)
            .is_some_and(|write| write.session < sessions.end)
    }

    /// The numbers of the writes of `key` that `session` has at these places.
    pub(super) fn writes(
        &self,
        key: u32,
        session: u32,
        places: Range<u32>,
    ) -> impl DoubleEndedIterator<Item = u32> {
        let writes = &self.writes[key as usize];
        let index = |place| writes.partition_point(|write| *write < Position { session, place });
        let writes = writes[index(places.start)..index(places.end)].iter();
        writes.map(|write| self.sessions[write.session as usize][write.place as usize])
    }

    /// Builds a violation whose witness is the operations with these numbers.
    pub(super) fn violation(&self, pattern: Pattern, nodes: &[u32]) -> Violation {
        Violation {
            pattern,
            witness: nodes.iter().map(|node| self.node(*node).index).collect(),
        }
    }
}
