//! Sorts operations by program order, reads-from and further pairs of writes, or finds a cycle in these orders.

use super::sessions::{ReadsFrom, Sessions};
use crate::budget::{Budget, UnknownReason};
use foldhash::fast::FixedState;
use smallvec::SmallVec;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

/// Sorts operations topologically by a depth-first search.
pub(super) struct Sorter {
    /// The state of each operation. Those that are not being sorted count as finished.
    states: Vec<VisitState>,
}

/// A cycle of operations: each comes before the next, and the last before the first.
pub(super) type Cycle = Vec<u32>;

/// The numbers of some operations, which are mostly few.
type Numbers = SmallVec<[u32; 4]>;

impl Sorter {
    pub(super) fn new(sessions: &Sessions) -> Self {
        Self {
            states: vec![VisitState::Done; sessions.len()],
        }
    }

    /// Sorts the operations with these `numbers`. The inner error is a cycle, if there is one. After any error, the sorter is of no use.
    pub(super) fn sort(
        &mut self,
        sessions: &Sessions,
        before: &WriteOrder,
        numbers: impl Iterator<Item = u32> + Clone,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Vec<u32>, Cycle>, UnknownReason> {
        let states = &mut self.states;
        for number in numbers.clone() {
            states[number as usize] = VisitState::New;
        }
        let mut order = Vec::new();
        // The operations being visited, each with its predecessors still to visit.
        let mut open: Vec<(u32, Numbers)> = Vec::new();
        for root in numbers {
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
    /// The pairs that [`Self::add`] has added.
    added: HashSet<(u32, u32), FixedState>,
}

impl WriteOrder {
    /// The order in which the first of each pair comes before the second, which is a write. The first may also be a read. No pair may
    /// occur twice.
    pub(super) fn of_pairs(pairs: impl Iterator<Item = (u32, u32)>) -> Self {
        let mut order = Self::default();
        for (earlier, write) in pairs {
            order.earlier.entry(write).or_default().push(earlier);
        }
        order
    }

    /// Records that each of the `writes` must come before the write `later`, unless that pair is known.
    pub(super) fn add(
        &mut self,
        writes: &[u32],
        later: u32,
        budget: &Budget<'_>,
    ) -> Result<(), UnknownReason> {
        for write in writes {
            if self.added.insert((*write, later)) {
                self.earlier.entry(later).or_default().push(*write);
            }
        }
        budget.hold(self.count() * PAIR_BYTES)
    }

    /// The number of pairs added so far.
    pub(super) fn count(&self) -> usize {
        self.added.len()
    }

    /// The writes that are the second of some pair, in no particular order.
    pub(super) fn later_writes(&self) -> impl Iterator<Item = u32> {
        self.earlier.keys().copied()
    }

    /// The operations that must come before the write `later`.
    fn of(&self, later: u32) -> &[u32] {
        self.earlier.get(&later).map_or(&[], Numbers::as_slice)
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
pub(super) fn predecessors<'a>(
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

/// About how much memory a pair of a [`WriteOrder`] takes.
const PAIR_BYTES: usize = 16;
