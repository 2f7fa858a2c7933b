//! A queue by time. Events at the same time come out in the order in which they were pushed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;
use tidemark_core::time::nanoseconds;

/// A priority queue of events by time. Events at the same time come out in the order in which they were pushed.
pub struct EventQueue<T> {
    heap: BinaryHeap<Reverse<HeapEntry>>,
    /// The events. They stay in place, so that the heap only has to move small entries.
    slots: Vec<Option<T>>,
    free_slots: Vec<usize>,
    /// The number of events pushed so far. It orders events of the same time.
    pushed: u64,
}

impl<T> Default for EventQueue<T> {
    fn default() -> Self {
        Self {
            heap: BinaryHeap::new(),
            slots: Vec::new(),
            free_slots: Vec::new(),
            pushed: 0,
        }
    }
}

impl<T> EventQueue<T> {
    /// Adds an event that is due at `at`.
    pub fn push(&mut self, at: Duration, event: T) {
        let slot = match self.free_slots.pop() {
            Some(slot) => {
                self.slots[slot] = Some(event);
                slot
            }
            None => {
                self.slots.push(Some(event));
                self.slots.len() - 1
            }
        };
        self.pushed += 1;
        let entry = HeapEntry::new(at, self.pushed, slot);
        self.heap.push(Reverse(entry));
    }

    /// The time of the earliest event; `None` if the queue is empty.
    pub fn next_due(&self) -> Option<Duration> {
        self.heap.peek().map(|Reverse(first)| first.at())
    }

    /// Removes the earliest event, and returns it with its time.
    pub fn pop(&mut self) -> Option<(Duration, T)> {
        let Reverse(first) = self.heap.pop()?;
        self.free_slots.push(first.slot());
        Some((first.at(), self.slots[first.slot()].take()?))
    }
}

/// An event's place in the queue, as one number, so that comparing two entries needs no branch. From the highest bits down, it has the
/// event's time in nanoseconds (64 bits), its number of arrival, and its slot.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HeapEntry(u128);

impl HeapEntry {
    #[inline]
    fn new(at: Duration, arrival: u64, slot: usize) -> Self {
        assert!(
            slot < 1 << SLOT_BITS && arrival < 1 << (64 - SLOT_BITS),
            "a queue takes fewer than 2^37 events, and holds fewer than 2^27 at once"
        );
        Self(u128::from(nanoseconds(at)) << 64 | u128::from(arrival << SLOT_BITS | slot as u64))
    }

    #[inline]
    fn at(&self) -> Duration {
        Duration::from_nanos((self.0 >> 64) as u64)
    }

    #[inline]
    fn slot(&self) -> usize {
        self.0 as usize % (1 << SLOT_BITS)
    }
}

const SLOT_BITS: u32 = 27;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_earliest_comes_first_and_equals_in_the_order_of_their_coming() {
        let mut queue = EventQueue::default();
        for (at, name) in [(5, 'c'), (1, 'a'), (5, 'd'), (1, 'b')] {
            queue.push(Duration::from_nanos(at), name);
        }
        assert_eq!(queue.pop(), Some((Duration::from_nanos(1), 'a')));
        queue.push(Duration::from_nanos(5), 'e');
        let rest: Vec<char> = std::iter::from_fn(|| queue.pop().map(|(_, name)| name)).collect();
        assert_eq!(rest, ['b', 'c', 'd', 'e']);
    }
}
