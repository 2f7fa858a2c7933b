//! The operations of a recording by process, and the write that each read returned.

use super::{Pattern, Violation};
use crate::budget::{Budget, UnknownReason};
use crate::recording::{RecordedOperation, Recording, Value};
use foldhash::fast::FixedState;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use tidemark_core::event::Outcome;

pub(super) struct Sessions {
    nodes: Vec<OperationNode>,
    /// The nodes of each process, in the order in which it issued them. A write that its process did not wait for is a session by itself.
    sessions: Vec<Vec<u32>>,
    /// The processes that wrote each key, and where in their sessions.
    writes: Vec<Vec<Writer>>,
    /// The first read of a value that nobody wrote, as its index in the recording.
    pub(super) thin_air: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct OperationNode {
    pub(super) index: usize,
    pub(super) session: u32,
    /// Its index in the session.
    pub(super) place: u32,
    pub(super) key: u32,
    pub(super) source: ReadsFrom,
    /// The operation just before it in program order.
    previous: Option<u32>,
}

/// Where an operation's value comes from: itself if it is a write, else the initial value or the write with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadsFrom {
    Itself,
    Initial,
    Write(u32),
}

struct Writer {
    session: u32,
    places: Vec<u32>,
}

impl Sessions {
    /// Collects the operations of a recording whose registers start as `initial`.
    pub(super) fn new(
        recording: &Recording,
        initial: &Value,
        budget: &mut Budget<'_>,
    ) -> Result<Self, UnknownReason> {
        let mut keys: HashMap<&str, u32, FixedState> = HashMap::default();
        let mut writers: HashMap<(u32, &Value), usize, FixedState> = HashMap::default();
        for (index, operation) in recording.operations.iter().enumerate() {
            budget.spend(1)?;
            let next = keys.len() as u32;
            let key = *keys.entry(&*operation.key).or_insert(next);
            if let Some(value) = operation.written()
                && (value == initial || writers.insert((key, value), index).is_some())
            {
                return Err(UnknownReason::ValueRepeats(operation.line));
            }
        }
        let key = |operation: &RecordedOperation| keys[&*operation.key];
        let mut thin_air = None;
        let mut read: BTreeSet<usize> = BTreeSet::new();
        for (index, operation) in recording.operations.iter().enumerate() {
            budget.spend(1)?;
            match operation.returned() {
                Some(value) if value != initial => match writers.get(&(key(operation), value)) {
                    Some(write) => drop(read.insert(*write)),
                    None if value.is_siblings(|value| {
                        value == initial || writers.contains_key(&(key(operation), value))
                    }) =>
                    {
                        return Err(UnknownReason::Siblings(operation.line));
                    }
                    None => thin_air = thin_air.or(Some(index)),
                },
                Some(_) | None => {}
            }
        }
        let mut sessions = Self {
            nodes: Vec::new(),
            sessions: Vec::new(),
            writes: (0..keys.len()).map(|_| Vec::new()).collect(),
            thin_air,
        };
        let counts = |index: usize, operation: &RecordedOperation| {
            let is_write = operation.written().is_some()
                && (operation.outcome == Outcome::Ok || read.contains(&index));
            is_write || operation.returned().is_some()
        };
        let counted = || {
            let operations = recording.operations.iter().enumerate();
            operations.filter(|(index, operation)| counts(*index, operation))
        };
        let mut last_of_process = BTreeMap::new();
        for (index, operation) in counted() {
            budget.spend(1)?;
            last_of_process.insert(operation.process, index);
        }
        let mut processes: BTreeMap<u64, u32> = BTreeMap::new();
        let mut numbers: HashMap<usize, u32, FixedState> = HashMap::default();
        for (index, operation) in counted() {
            budget.spend(1)?;
            let source = if operation.written().is_some() {
                ReadsFrom::Itself
            } else {
                ReadsFrom::Initial
            };
            let own_session = *processes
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
            let number = sessions.push(index, session, key(operation), source, previous);
            numbers.insert(index, number);
        }
        for node in &mut sessions.nodes {
            let operation = &recording.operations[node.index];
            let value = operation.returned().filter(|value| *value != initial);
            let write = value.and_then(|value| writers.get(&(key(operation), value)));
            if let Some(write) = write {
                node.source = ReadsFrom::Write(numbers[write]);
            }
        }
        Ok(sessions)
    }

    fn begin_session(&mut self) -> u32 {
        self.sessions.push(Vec::new());
        self.sessions.len() as u32 - 1
    }

    fn push(
        &mut self,
        index: usize,
        session: u32,
        key: u32,
        source: ReadsFrom,
        previous: Option<u32>,
    ) -> u32 {
        let number = self.nodes.len() as u32;
        let own = &mut self.sessions[session as usize];
        let place = own.len() as u32;
        own.push(number);
        self.nodes.push(OperationNode {
            index,
            session,
            place,
            key,
            source,
            previous,
        });
        if source == ReadsFrom::Itself {
            let writers = &mut self.writes[key as usize];
            match writers.iter_mut().find(|writer| writer.session == session) {
                Some(writer) => writer.places.push(place),
                None => writers.push(Writer {
                    session,
                    places: vec![place],
                }),
            }
        }
        number
    }

    pub(super) fn node(&self, number: u32) -> &OperationNode {
        &self.nodes[number as usize]
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// The number of sessions.
    pub(super) fn width(&self) -> usize {
        self.sessions.len()
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = u32> {
        (0..self.nodes.len() as u32).filter(|number| self.node(*number).source != ReadsFrom::Itself)
    }

    pub(super) fn lasts(&self) -> impl Iterator<Item = u32> {
        self.sessions
            .iter()
            .filter_map(|session| session.last().copied())
    }

    pub(super) fn reads_of(&self, number: u32) -> impl Iterator<Item = u32> {
        let session = &self.sessions[self.node(number).session as usize];
        session
            .iter()
            .copied()
            .filter(|number| self.node(*number).source != ReadsFrom::Itself)
    }

    pub(super) fn previous(&self, number: u32) -> Option<u32> {
        self.node(number).previous
    }

    /// The steps that [`Self::last_writes`] takes: one for each process that wrote the key, and one more.
    pub(super) fn writers(&self, key: u32) -> usize {
        1 + self.writes[key as usize].len()
    }

    /// Each process's last write of a key within a past, which is given as the number of operations of each process.
    pub(super) fn last_writes<'a>(
        &'a self,
        key: u32,
        past: &'a [u32],
    ) -> impl Iterator<Item = u32> + 'a {
        self.writes[key as usize].iter().filter_map(|writer| {
            let session = writer.session as usize;
            let count = writer
                .places
                .partition_point(|index| *index < past[session]);
            let index = *writer.places[..count].last()?;
            Some(self.sessions[session][index as usize])
        })
    }

    pub(super) fn violation(&self, pattern: Pattern, nodes: &[u32]) -> Violation {
        Violation {
            pattern,
            witness: nodes.iter().map(|node| self.node(*node).index).collect(),
        }
    }
}
