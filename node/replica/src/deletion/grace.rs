//! Each replica collects a tombstone independently, a grace period after it first found it.
//!
//! If a replica is away for longer and no hint delivers the delete, repair brings the key back. So the grace period must exceed
//! every outage, or every replica must be repaired within it.
//!
//! Replicas collect at different times, so repair offers a tombstone to those that have collected it. They refuse it, and tell the
//! other replicas to remove it too. The grace period thus counts from the first replica that found the tombstone.
//!
//! Reference: Apache Cassandra, `gc_grace_seconds`. Departs from it: versions have no timestamp, so the period starts when a scan
//! first finds the tombstone in the node's current life.

use super::{Build, Deletion, ScanRate, Tombstone, TombstoneScanner};
use crate::context::Context;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::registry::{Entry, Options, parse, resolve, schema};
use tidemark_core::span::Span;

pub(super) const ENTRY: Entry<Build> = Entry {
    name: "grace",
    about: "each replica collects a tombstone a fixed time after it arrived, even if others missed the delete",
    promises: &[],
    resolve: resolve::<GraceOptions>,
    schema: schema::<GraceOptions>,
    build: |options: &Options, _| {
        let options: GraceOptions = parse(options)?;
        Ok(Box::new(GracePeriod {
            rounds: TombstoneScanner::new(options.pace)?,
            options,
            found: BTreeMap::new(),
        }))
    },
};

/// How long tombstones are kept.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct GraceOptions {
    /// How long a tombstone is kept. Too short: deleted keys come back if a replica is down for longer than this; too long: tombstones pile
    /// up in answers.
    after: Span,
    /// How often a node scans for old tombstones, and how many keys at a time.
    pace: ScanRate,
    /// Maximum number of tombstones in the queue for collection; others join it when there is room. Too few: tombstones stay longer; too
    /// many: more memory is used.
    waiting: u32,
    /// How many collected tombstones a node remembers, so that it does not take them back. Absent: 1,000,000. Too few: repair passes
    /// tombstones around; too many: more memory is used.
    #[serde(skip_serializing_if = "Option::is_none")]
    remember: Option<u32>,
}

impl Default for GraceOptions {
    fn default() -> Self {
        Self {
            after: Span(Duration::from_secs(10 * 24 * 60 * 60)),
            pace: ScanRate::default(),
            waiting: 1_000_000,
            remember: None,
        }
    }
}

struct GracePeriod {
    options: GraceOptions,
    rounds: TombstoneScanner,
    /// For each tombstone: when it was found, and in which round it was last seen.
    found: BTreeMap<Tombstone, (Duration, u64)>,
}

impl Deletion for GracePeriod {
    fn remembered_tombstones(&self) -> usize {
        self.options.remember.unwrap_or(1_000_000) as usize
    }

    fn timeout(&mut self, context: &mut Context<'_>) {
        let (now, round) = (context.now.elapsed, self.rounds.over);
        for tombstone in self.rounds.look(context) {
            let since = self.found.get(&tombstone).map_or(now, |(since, _)| *since);
            if now - since >= self.options.after.0 {
                tombstone.collect(context);
                self.found.remove(&tombstone);
            } else if self.found.len() < self.options.waiting as usize
                || self.found.contains_key(&tombstone)
            {
                self.found.insert(tombstone, (since, round));
            }
        }
        if self.rounds.over > round {
            self.found.retain(|_, (_, seen)| *seen == round);
        }
    }

    fn next_timeout(&self) -> Option<Duration> {
        Some(self.rounds.next)
    }
}
