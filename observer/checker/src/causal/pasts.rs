//! The past of each operation, as the number of operations from each process (a vector clock).
//!
//! Reference: Fidge, Timestamps in message-passing systems that preserve the partial ordering, 1988; Mattern, Virtual time and
//! global states of distributed systems, 1989 (vector clocks).

use super::clocks::{Clock, Clocks};
use super::order::{Cycle, Sorter, WriteOrder, predecessors};
use super::sessions::{OperationNode, ReadsFrom, Sessions};
use crate::budget::{Budget, UnknownReason};

/// A vector clock for every operation, which tells which operations come before it.
pub(super) struct CausalPasts<'a> {
    sessions: &'a Sessions,
    clocks: Clocks,
    /// For each operation, how many operations of each session are in its past, including itself.
    pasts: Vec<Clock>,
    sorter: Sorter,
    /// All operations in an order that contains the causal order.
    order: Vec<u32>,
    /// The index of each operation in `order`.
    ranks: Vec<u32>,
    /// The operations whose pasts [`Self::extend`] has replaced, each with its causal past.
    replaced: Vec<(u32, Clock)>,
    /// The memory that the clocks of the causal pasts take.
    causal_bytes: usize,
}

impl<'a> CausalPasts<'a> {
    /// Computes the causal past of each operation from program order and reads-from. If these form a cycle, the inner `Result` is that
    /// cycle.
    pub(super) fn new(
        sessions: &'a Sessions,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Self, Cycle>, UnknownReason> {
        let mut sorter = Sorter::new(sessions);
        let no_pairs = WriteOrder::default();
        let order = match sorter.sort(sessions, &no_pairs, sessions.numbers(), budget)? {
            Ok(order) => order,
            Err(cycle) => return Ok(Err(cycle)),
        };
        let mut pasts = Self {
            sessions,
            clocks: Clocks::new(sessions.width()),
            pasts: vec![Clock::default(); sessions.len()],
            sorter,
            order: Vec::new(),
            ranks: vec![0; sessions.len()],
            replaced: Vec::new(),
            causal_bytes: 0,
        };
        pasts.compute(&order, &no_pairs, budget)?;
        for (rank, number) in (0..).zip(&order) {
            pasts.ranks[*number as usize] = rank;
        }
        Ok(Ok(Self {
            order,
            causal_bytes: pasts.clocks.bytes(),
            ..pasts
        }))
    }

    /// Extends the pasts of operation `last` and of those before it by the pairs of writes in `before`, in place of any earlier
    /// extension. Returns a cycle if that makes one.
    pub(super) fn extend(
        &mut self,
        before: &WriteOrder,
        last: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Cycle>, UnknownReason> {
        self.retract();
        // A pair changes only the pasts of its second write and of later operations. For a short session, these are few.
        let rank = |number: u32| self.ranks[number as usize] as usize;
        let first = before.later_writes().map(rank).fold(rank(last), usize::min);
        let mut affected = self.order[first..=rank(last)].to_vec();
        budget.spend(affected.len())?;
        affected.retain(|number| self.precedes(*number, last));
        // Which cycle is found depends on where the search begins.
        budget.sort(&mut affected, |number| *number)?;
        match (self.sorter).sort(self.sessions, before, affected.iter().copied(), budget)? {
            Ok(order) => {
                let replaced = order
                    .iter()
                    .map(|number| (*number, self.pasts[*number as usize]));
                self.replaced = replaced.collect();
                self.compute(&order, before, budget).map(|()| None)
            }
            Err(cycle) => Ok(Some(cycle)),
        }
    }

    /// Undoes [`Self::extend`].
    pub(super) fn retract(&mut self) {
        for (number, past) in self.replaced.drain(..) {
            self.pasts[number as usize] = past;
        }
        self.clocks.truncate(self.causal_bytes);
    }

    /// Whether `earlier` comes before `later` or is the same operation.
    pub(super) fn precedes(&self, earlier: u32, later: u32) -> bool {
        let node = self.sessions.node(earlier);
        node.place < self.clocks.count(self.pasts[later as usize], node.session)
    }

    /// The writes of a read's key that are in its past, but not in the past of the write that it returned. Only each session's last such
    /// write is given, because program order puts the others before it. The sessions come in the order in which they first wrote the key.
    pub(super) fn rivals(
        &self,
        read: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<u32>, UnknownReason> {
        let OperationNode { key, source, .. } = *self.sessions.node(read);
        let past = self.pasts[read as usize];
        let past_of_source = match source {
            ReadsFrom::Write(write) => self.pasts[write as usize],
            ReadsFrom::Initial | ReadsFrom::Itself => Clock::default(),
        };
        let mut rivals = Vec::new();
        let mut steps = 1;
        self.clocks.compare(past, past_of_source, &mut |sessions| {
            steps += 1;
            let has_write = self.sessions.has_write(key, &sessions);
            if has_write && sessions.len() == 1 {
                let [from, until] =
                    [past_of_source, past].map(|clock| self.clocks.count(clock, sessions.start));
                rivals.extend(
                    self.sessions
                        .writes(key, sessions.start, from..until)
                        .next_back(),
                );
            }
            has_write
        });
        rivals.sort_by_cached_key(|rival| {
            let session = self.sessions.node(*rival).session;
            self.sessions.writes(key, session, 0..u32::MAX).next()
        });
        budget.spend(steps).map(|()| rivals)
    }

    /// Computes the clocks of the operations in `order`, which is topological.
    fn compute(
        &mut self,
        order: &[u32],
        before: &WriteOrder,
        budget: &mut Budget<'_>,
    ) -> Result<(), UnknownReason> {
        for number in order {
            let bytes = self.clocks.bytes();
            let earlier = predecessors(self.sessions, before, *number);
            let earlier = earlier.map(|earlier| self.pasts[earlier as usize]);
            let node = self.sessions.node(*number);
            self.pasts[*number as usize] = self.clocks.join(earlier, node.session, node.place + 1);
            budget.spend((self.clocks.bytes() - bytes) / BYTES_PER_STEP)?;
            budget.hold(self.clocks.bytes())?;
        }
        Ok(())
    }
}

/// Making this much of a clock counts as one step of the budget.
const BYTES_PER_STEP: usize = 64;
