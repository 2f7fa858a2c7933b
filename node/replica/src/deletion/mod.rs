//! When tombstones are collected: the seam of deletion strategies.
//!
//! A tombstone marks a key as deleted. Without it, a replica that missed the delete brings the key back.

mod after_repair;
mod grace;
mod hard;
mod immediate;
mod keep;

use crate::context::Context;
use crate::identity::NodeIdentity;
use crate::notification::FinishedRead;
use crate::partitioner::PreferenceList;
use crate::versioning::Tombstone;
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_core::registry::{Entry, OptionError, Options};
use tidemark_core::span::Period;
use tidemark_core::wire;
use tidemark_core::wire::collect::Step;

/// A way of getting rid of tombstones, or of keeping them.
pub trait Deletion: Send {
    /// Whether a replica keeps a key whose versions are all tombstones.
    fn keeps_tombstones(&self) -> bool {
        true
    }

    /// How many collected tombstones a replica remembers, and refuses to take back.
    fn remembered_tombstones(&self) -> usize {
        0
    }

    /// Called when a read that this node coordinated expects no more answers.
    fn read_finished(&mut self, _context: &mut Context<'_>, _read: &FinishedRead) {}

    /// Called when a replica confirms that it holds a tombstone.
    fn held(&mut self, _context: &mut Context<'_>, _from: NodeId, _tombstone: Tombstone) {}

    /// Called when the alarm is due.
    fn timeout(&mut self, _context: &mut Context<'_>) {}

    /// When the alarm is due next. A strategy with background work returns zero at the start of a life.
    fn next_timeout(&self) -> Option<Duration> {
        None
    }
}

impl Tombstone {
    /// Removes the key if this node holds exactly this tombstone.
    fn collect(&self, context: &mut Context<'_>) {
        // A damaged copy cannot be recognized as a tombstone.
        let held = context
            .local_store
            .storage
            .load(&self.key)
            .unwrap_or_default();
        if Self::of(&self.key, &held).as_ref() == Some(self) {
            let deleted = held.last().map_or(0, |version| version.operation);
            context.local_store.collected.insert(self);
            // Removing a key needs no disk space.
            let _ = context.collect(&self.key, OperationId::from_bits(deleted));
        }
    }

    /// Removes it from all replicas of its key.
    fn collect_everywhere(&self, context: &mut Context<'_>, replicas: &PreferenceList) {
        context.send_collect(self, replicas, Step::Remove);
        self.collect(context);
    }
}

/// Handles a peer's message about a tombstone.
pub(crate) fn message(
    deletion: &mut dyn Deletion,
    context: &mut Context<'_>,
    from: NodeId,
    collect: wire::Collect,
) {
    let step = collect.step();
    let wire::Collect { key, digest, .. } = collect;
    let tombstone = Tombstone { key, digest };
    match step {
        Step::Ask => {
            let held = context
                .local_store
                .storage
                .load(&tombstone.key)
                .unwrap_or_default();
            if Tombstone::of(&tombstone.key, &held).as_ref() == Some(&tombstone) {
                context.send_collect(&tombstone, &[from], Step::Held);
            }
        }
        Step::Held => deletion.held(context, from, tombstone),
        Step::Remove => tombstone.collect(context),
    }
}

/// How often a node looks for tombstones, and how far it gets.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct ScanRate {
    /// The time between two scans. Too short: wasted work; too long: tombstones stay longer.
    every: Period,
    /// Keys per scan. Too few: a pass over all keys takes long; too many: requests wait for the scan.
    #[schemars(range(min = 1))]
    keys: u32,
}

impl Default for ScanRate {
    fn default() -> Self {
        Self {
            every: Period(Duration::from_secs(1)),
            keys: 1_000,
        }
    }
}

/// Scans all of a node's keys repeatedly, one page at a time.
struct TombstoneScanner {
    pace: ScanRate,
    next: Duration,
    /// The last key scanned in this round.
    after: Option<Bytes>,
    /// The number of completed rounds.
    over: u64,
}

impl TombstoneScanner {
    fn new(pace: ScanRate) -> Result<Self, OptionError> {
        if pace.keys == 0 {
            let reason = "keys is 0; no round would ever end";
            return Err(OptionError::of("pace.keys", reason));
        }
        Ok(Self {
            pace,
            next: Duration::ZERO,
            after: None,
            over: 0,
        })
    }

    /// Scans the next page of keys and returns its tombstones.
    fn look(&mut self, context: &Context<'_>) -> Vec<Tombstone> {
        self.next = context.now.elapsed + self.pace.every.0;
        let limit = self.pace.keys as usize;
        let keys = context
            .local_store
            .storage
            .keys(0..=u64::MAX, self.after.as_ref(), limit);
        self.after = keys.last().filter(|_| keys.len() == limit).cloned();
        self.over += u64::from(self.after.is_none());
        let tombstone = |key| {
            Tombstone::of(
                key,
                &context.local_store.storage.load(key).unwrap_or_default(),
            )
        };
        keys.iter().filter_map(tombstone).collect()
    }
}

/// The default strategy.
pub const DEFAULT: &str = keep::ENTRY.name;

/// The constructor of an entry.
pub type Build = fn(&Options, NodeIdentity) -> Result<Box<dyn Deletion>, OptionError>;

/// Every deletion strategy.
pub const ENTRIES: &[Entry<Build>] = &[
    keep::ENTRY,
    grace::ENTRY,
    after_repair::ENTRY,
    immediate::ENTRY,
    hard::ENTRY,
];
