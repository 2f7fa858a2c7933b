//! The past of each operation, as the number of operations from each process (a vector clock), and the order of writes that the reads
//! imply. Each is computed from the other.
//!
//! Reference: Fidge, Timestamps in message-passing systems that preserve the partial ordering, 1988; Mattern, Virtual time and
//! global states of distributed systems, 1989 (vector clocks).

use super::sessions::{ReadsFrom, Sessions};
use crate::budget::{Budget, UnknownReason};
use foldhash::fast::FixedState;
use smallvec::SmallVec;
use std::collections::{BTreeMap, HashMap, VecDeque};

/// A vector clock for every operation, which tells which operations come before it.
pub(super) struct CausalPasts {
    /// The number of sessions, which is the length of each vector clock.
    width: usize,
    /// The vector clocks of all operations, one after the other.
    counts: Vec<u32>,
}

/// A cycle of operations: each comes before the next, and the last before the first.
pub(super) type Cycle = Vec<u32>;

/// The numbers of some operations, which are mostly few.
type Numbers = SmallVec<[u32; 4]>;

impl CausalPasts {
    /// Computes the causal past of each operation from program order, reads-from and the pairs of writes in `before`. If the vector
    /// clock `within` is given, only the operations that it includes get a past. If these orders form a cycle, the inner `Result` is
    /// that cycle.
    pub(super) fn new(
        sessions: &Sessions,
        before: &WriteOrder,
        within: Option<&[u32]>,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Self, Cycle>, UnknownReason> {
        let width = sessions.width();
        budget.hold(sessions.len() * width * size_of::<u32>())?;
        let order = match Self::order(sessions, before, within, budget)? {
            Ok(order) => order,
            Err(cycle) => return Ok(Err(cycle)),
        };
        let mut counts = vec![0; sessions.len() * width];

        // In topological order, the clocks of an operation's predecessors are complete before its own is merged from them.
        for number in order {
            budget.spend(1 + width / 8)?;
            let own_offset = number as usize * width;
            for earlier in predecessors(sessions, before, number) {
                let earlier = earlier as usize * width;
                for session in 0..width {
                    counts[own_offset + session] =
                        counts[own_offset + session].max(counts[earlier + session]);
                }
            }
            let node = sessions.node(number);
            counts[own_offset + node.session as usize] = node.place + 1;
        }
        Ok(Ok(Self { width, counts }))
    }

    /// The vector clock of operation `number`: how many operations of each session are in its past, including itself.
    pub(super) fn of(&self, number: u32) -> &[u32] {
        &self.counts[number as usize * self.width..][..self.width]
    }

    /// Whether `earlier` comes before `later` or is the same operation.
    pub(super) fn precedes(&self, sessions: &Sessions, earlier: u32, later: u32) -> bool {
        let node = sessions.node(earlier);
        node.place < self.of(later)[node.session as usize]
    }

    /// Sorts the operations topologically by a depth-first search. If `within` is given, only operations in that past are sorted. The
    /// inner error is a cycle, if there is one.
    pub(super) fn order(
        sessions: &Sessions,
        before: &WriteOrder,
        within: Option<&[u32]>,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Vec<u32>, Cycle>, UnknownReason> {
        let is_within = |number: &u32| {
            let node = sessions.node(*number);
            within.is_none_or(|past| node.place < past[node.session as usize])
        };
        let mut order = Vec::new();
        let mut states = vec![VisitState::New; sessions.len()];
        // The operations being visited, each with its predecessors still to visit.
        let mut open: Vec<(u32, Numbers)> = Vec::new();
        for root in (0..sessions.len() as u32).filter(is_within) {
            if states[root as usize] == VisitState::New {
                states[root as usize] = VisitState::Open;
                open.push((root, predecessors(sessions, before, root).collect()));
            }
            while let Some((number, unvisited)) = open.last_mut() {
                budget.spend(1)?;
                match unvisited.pop() {
                    Some(earlier) if states[earlier as usize] == VisitState::New => {
                        states[earlier as usize] = VisitState::Open;
                        open.push((earlier, predecessors(sessions, before, earlier).collect()));
                    }
                    // The search has come back to an operation on its own stack.
                    Some(earlier) if states[earlier as usize] == VisitState::Open => {
                        return Ok(Err(cycle(sessions, before, earlier)));
                    }
                    Some(_) => {}
                    None => {
                        states[*number as usize] = VisitState::Done;
                        order.push(*number);
                        open.pop();
                    }
                }
            }
        }
        Ok(Ok(order))
    }
}

/// Pairs of writes to one key that must be in a certain order to explain the reads. A pair is left out if the causal order already has it.
#[derive(Default)]
pub(super) struct WriteOrder {
    /// For each write, the operations that must come before it.
    earlier: HashMap<u32, Numbers, FixedState>,
    /// The number of pairs in `earlier`.
    count: usize,
}

impl WriteOrder {
    /// The order in which the first of each pair comes before the second, which is a write. The first may also be a read. No pair may
    /// occur twice.
    pub(super) fn of_pairs(pairs: impl Iterator<Item = (u32, u32)>) -> Self {
        let mut order = Self::default();
        for (earlier, write) in pairs {
            order.earlier.entry(write).or_default().push(earlier);
            order.count += 1;
        }
        order
    }

    /// Adds the pairs that a read implies: every other write of its key in the read's past comes before the write that it returned.
    ///
    /// Only each process's last such write is added, because program order already puts its earlier writes before that one.
    pub(super) fn add_implied_by(&mut self, sessions: &Sessions, read: u32, pasts: &CausalPasts) {
        let ReadsFrom::Write(returned_write) = sessions.node(read).source else {
            return;
        };
        let key = sessions.node(read).key;
        for write in sessions.last_writes(key, pasts.of(read)) {
            if write != returned_write && !pasts.precedes(sessions, write, returned_write) {
                self.add(write, returned_write);
            }
        }
    }

    /// Records that `write` must come before `later`, unless that pair is known.
    fn add(&mut self, write: u32, later: u32) {
        let earlier = self.earlier.entry(later).or_default();
        if !earlier.contains(&write) {
            earlier.push(write);
            self.count += 1;
        }
    }

    /// The operations that must come before the write `later`.
    pub(super) fn of(&self, later: u32) -> &[u32] {
        self.earlier.get(&later).map_or(&[], Numbers::as_slice)
    }

    /// The number of pairs recorded so far.
    pub(super) fn count(&self) -> usize {
        self.count
    }
}

/// How far a depth-first search has come with an operation: not reached yet, on the stack, or finished.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VisitState {
    New,
    Open,
    Done,
}

/// The operations directly before operation `number`: the previous one of its process, the write that it read, and the writes that
/// `before` puts before it.
fn predecessors<'a>(
    sessions: &'a Sessions,
    before: &'a WriteOrder,
    number: u32,
) -> impl Iterator<Item = u32> + 'a {
    let source = match sessions.node(number).source {
        ReadsFrom::Write(write) => Some(write),
        ReadsFrom::Itself | ReadsFrom::Initial => None,
    };
    let previous = sessions.previous(number);
    previous
        .into_iter()
        .chain(source)
        .chain(before.of(number).iter().copied())
}

/// Finds a shortest cycle through operation `start`, which must lie on a cycle. Leaves out operations that only connect two others of the
/// same process.
fn cycle(sessions: &Sessions, before: &WriteOrder, start: u32) -> Cycle {
    // Search breadth-first along predecessors until `start` is reached again, and remember from where each operation was reached.
    let mut successors: BTreeMap<u32, u32> = BTreeMap::new();
    let mut queue = VecDeque::from([start]);
    while let Some(number) = queue.pop_front() {
        for earlier in predecessors(sessions, before, number) {
            if successors.contains_key(&earlier) {
                continue;
            }
            successors.insert(earlier, number);
            queue.push_back(earlier);
        }
        if successors.contains_key(&start) {
            break;
        }
    }
    let mut cycle = vec![start];
    let mut at = successors[&start];
    while at != start {
        cycle.push(at);
        at = successors[&at];
    }

    // In a stretch of operations of one process, only the first and the last are needed to show the cycle.
    let follows_in_program_order = |index: usize| {
        let earlier = cycle[(index + cycle.len() - 1) % cycle.len()];
        sessions.previous(cycle[index]) == Some(earlier)
    };
    let is_needed = |index: &usize| {
        !(follows_in_program_order(*index) && follows_in_program_order((index + 1) % cycle.len()))
    };
    (0..cycle.len())
        .filter(is_needed)
        .map(|index| cycle[index])
        .collect()
}
