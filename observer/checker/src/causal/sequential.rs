//! Looks for one order of all operations that keeps each process's order, and in which every read returns the latest write. A recording
//! with such an order is *sequentially consistent*. No bad pattern can occur in it, because that order contains CO, CF and every HB.
//!
//! Finding such an order is NP-complete, so only one order of each key's writes is tried: the one that their times suggest. It succeeds for
//! a linearizable recording in which each process's operations follow one another in time. The times are only a hint, so ties, overlaps
//! and wrong clocks can make the attempt fail, but never make it succeed wrongly.
//!
//! Reference: Gibbons and Korach, Testing shared memories, 1997, §4 (reads-from and the order of writes are given; zones).

use super::order::{Sorter, WriteOrder};
use super::sessions::{ReadsFrom, Sessions};
use crate::budget::{Budget, UnknownReason};
use crate::recording::Recording;
use crate::zones::Zone;

/// True if the recording is certainly sequentially consistent. False says nothing.
pub(super) fn is_shown(
    recording: &Recording,
    sessions: &Sessions,
    budget: &mut Budget<'_>,
) -> Result<bool, UnknownReason> {
    if sessions.thin_air_read.is_some() {
        return Ok(false);
    }
    let mut first_of_key = vec![None; sessions.keys()];
    let mut next_of_write = vec![None; sessions.len()];
    for write in writes_by_time(recording, sessions, budget)?
        .into_iter()
        .rev()
    {
        let first = &mut first_of_key[sessions.node(write).key as usize];
        next_of_write[write as usize] = first.replace(write);
    }

    // Whatever writes or reads a value comes before the write that replaces the value.
    let pairs = sessions.numbers().filter_map(|number| {
        let node = sessions.node(number);
        let next_write = match node.source {
            ReadsFrom::Itself => next_of_write[number as usize],
            ReadsFrom::Write(write) => next_of_write[write as usize],
            ReadsFrom::Initial => first_of_key[node.key as usize],
        };
        Some((number, next_write?))
    });
    let pairs = WriteOrder::of_pairs(pairs);
    let order = Sorter::new(sessions).sort(sessions, &pairs, sessions.numbers(), budget)?;
    Ok(order.is_ok())
}

/// The numbers of all writes, by the beginnings of their zones. For a linearizable key, that is their order in a linearization.
fn writes_by_time(
    recording: &Recording,
    sessions: &Sessions,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, UnknownReason> {
    let numbers = sessions.numbers();
    let operation = |number| &recording.operations[sessions.node(number).index];
    let zones = numbers.clone().map(operation);
    let mut zones = Vec::from_iter(zones.map(|own| Zone::new(own.start, own.end)));
    let mut writes = Vec::new();
    for number in numbers {
        budget.spend(1)?;
        match sessions.node(number).source {
            ReadsFrom::Itself => writes.push(number),
            ReadsFrom::Write(write) => {
                let (zone, read) = (&mut zones[write as usize], operation(number));
                zone.least_finish = zone.least_finish.min(read.end);
                zone.greatest_start = zone.greatest_start.max(read.start);
            }
            ReadsFrom::Initial => {}
        }
    }
    budget.sort(&mut writes, |write| {
        let zone = &zones[*write as usize];
        (
            zone.least_finish.min(zone.greatest_start),
            zone.is_forward(),
        )
    })?;
    Ok(writes)
}
