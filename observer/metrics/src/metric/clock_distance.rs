//! Clock distance: staleness as the store's own clocks describe it. No other figure relies on these clocks.
//!
//! The reference for a read is the join of the contexts of all writes of its key that were complete when it started. The
//! *clock distance* is the sum (L1), or the maximum (L∞), of max(0, ref_i − read_i) over the actors i. The *version lag*
//! counts the completed writes that the read's context does not cover, by their dots. A write's dot is its context's latest entry for
//! the node that coordinated it.

use super::{Definition, Metric, Run, Section, Seen, Wants};
use crate::figure::{Figure, Unit};
use crate::figures::Value;
use crate::judge::Verdict;
use crate::phases::Place;
use crate::tally::BLOCK;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tidemark_proto::event::{Detail, Event, Kind, Operation, Outcome};
use tidemark_proto::id::Actor;
use tidemark_stats::spread::{Distribution, ONE};

pub(super) const DEFINITION: Definition = Definition {
    section: Section::Versions,
    figures: &[
        Figure::plain(
            "clock_distance_l1_mean",
            "clock distance, all actors",
            Unit::Count,
        )
        .means("how far a read's vector clock lags behind the completed writes, in events"),
        Figure::plain(
            "clock_distance_l_infinity_mean",
            "clock distance, one actor",
            Unit::Count,
        )
        .means("the largest lag of any one actor in a read's vector clock, in events"),
        Figure::plain(
            "version_lag_mean",
            "writes missing from the clock",
            Unit::Count,
        )
        .means("how many already completed writes are missing from the read's vector clock"),
    ],
    needs: Detail::None,
    wants: Wants::Everything,
    start: || Box::new(ClockDistance::default()),
};

#[derive(Default)]
struct ClockDistance {
    keys: BTreeMap<Bytes, Key>,
    l1: Distribution,
    l_infinity: Distribution,
    version_lag: Distribution,
    /// The L1 distances by the time block in which the read started.
    blocks: BTreeMap<u32, Block>,
}

#[derive(Default)]
struct Block {
    reads: u64,
    sum: u64,
    max: u64,
}

#[derive(Default)]
struct Key {
    /// The join after each complete write, without those that no read can need any more.
    joins: VecDeque<(Duration, Clock)>,
    /// When the write behind each dot was complete.
    dots: BTreeMap<(Actor, u64), Duration>,
}

/// Sorted by actor.
type Clock = Vec<(Actor, u64)>;

impl Metric for ClockDistance {
    type Figures = Vec<Value>;

    fn observe(&mut self, seen: &Seen<'_>) {
        let Event::Returned(operation) = seen.event else {
            return;
        };
        match (operation.kind, seen.verdict) {
            (Kind::Put | Kind::Delete, _)
                if operation.outcome == Outcome::Ok && !operation.clock.is_empty() =>
            {
                self.keys
                    .entry(operation.key.clone())
                    .or_default()
                    .complete(operation, seen.memory);
            }
            (Kind::Get, Some(Verdict::Judged(_))) => self.measure(operation, seen.place),
            _ => {}
        }
    }

    fn report(&self, _: &Run<'_>) -> Vec<Value> {
        let all = [&self.l1, &self.l_infinity, &self.version_lag];
        all.map(|distances| Value::Spread(distances.spread(ONE)))
            .to_vec()
    }

    fn file(&self, run: &Run<'_>) -> Option<(String, String)> {
        let rows = self
            .blocks
            .iter()
            .map(|(block, Block { reads, sum, max })| {
                let from = (run.course.started() + BLOCK * *block).as_nanos();
                format!("{from},{reads},{sum},{max}\n")
            });
        let rows: String = rows.collect();
        (!rows.is_empty()).then(|| (FILE.to_owned(), format!("from_ns,reads,sum,max\n{rows}")))
    }
}

impl ClockDistance {
    fn measure(&mut self, read: &Operation, place: Option<Place>) {
        let Some(key) = self.keys.get(&read.key) else {
            return;
        };
        let until = key
            .joins
            .partition_point(|(finish, _)| *finish <= read.invoked);
        let Some((_, reference)) = until.checked_sub(1).and_then(|last| key.joins.get(last)) else {
            return;
        };
        let known = |actor: Actor| {
            let entry = read.clock.iter().find(|(other, _)| *other == actor);
            entry.map_or(0, |(_, counter)| *counter)
        };
        let (mut sum, mut largest, mut lag) = (0_u64, 0, 0);
        for (actor, counter) in reference {
            let behind = counter.saturating_sub(known(*actor));
            sum = sum.saturating_add(behind);
            largest = largest.max(behind);
            let unknown = (*actor, known(*actor).saturating_add(1))..=(*actor, *counter);
            if behind > 0 {
                let finishes = key.dots.range(unknown).map(|(_, finish)| finish);
                lag += finishes.filter(|finish| **finish <= read.invoked).count() as u64;
            }
        }
        self.l1.add(sum);
        self.l_infinity.add(largest);
        self.version_lag.add(lag);
        if let Some(place) = place {
            let block = self.blocks.entry(place.block).or_default();
            block.reads += 1;
            block.sum = block.sum.saturating_add(sum);
            block.max = block.max.max(sum);
        }
    }
}

impl Key {
    /// Adds a complete write. No read lasts longer than `memory`, so older joins are dropped.
    fn complete(&mut self, write: &Operation, memory: Duration) {
        let mut join = self
            .joins
            .back()
            .map_or_else(Clock::new, |(_, join)| join.clone());
        for (actor, counter) in &write.clock {
            match join.binary_search_by_key(actor, |(other, _)| *other) {
                Ok(place) => join[place].1 = join[place].1.max(*counter),
                Err(place) => join.insert(place, (*actor, *counter)),
            }
        }
        self.joins.push_back((write.returned, join));
        while self
            .joins
            .get(1)
            .is_some_and(|(finish, _)| *finish + memory < write.returned)
        {
            self.joins.pop_front();
        }
        let own = write
            .clock
            .iter()
            .filter(|(actor, _)| Some(actor.node()) == write.coordinator);
        if let Some(dot) = own.max() {
            self.dots.entry(*dot).or_insert(write.returned);
        }
    }
}

/// The name of the table of clock distances over time in a run's folder.
pub const FILE: &str = "clock-distance.csv";
