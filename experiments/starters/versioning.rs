//! A first versioning: a clock lists every write in the past of its version. That is exact, but grows without a bound.
//!
//! Reference: Schwarz and Mattern, Detecting causal relationships in distributed computations, 1994, §2 (causal histories).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use tidemark::strategy::{NewWrite, OperationId, Promise, StrategyOptions, Versioning};

/// a clock lists every write in the past of its version
#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Options {}

impl StrategyOptions for Options {}

/// A version's clock: its own write, and every write that it supersedes.
#[derive(Serialize, Deserialize)]
pub(crate) struct CausalHistory {
    write: OperationId,
    past: BTreeSet<OperationId>,
}

/// What a node keeps in memory.
pub(crate) struct Idea;

impl Versioning for Idea {
    type Options = Options;
    type Clock = CausalHistory;

    fn promises(_: &Options) -> Vec<Promise> {
        vec![Promise::KeepsConcurrent, Promise::SupersedesWhatWasRead]
    }

    fn start(_: Options) -> Self {
        Self
    }

    fn stamp(&mut self, write: NewWrite<CausalHistory>) -> CausalHistory {
        let read = write.context.into_iter();
        let mut past =
            BTreeSet::from_iter(read.flat_map(|clock| clock.past.into_iter().chain([clock.write])));
        // A retry may have read a version that descends from its own first attempt.
        if past.contains(&write.id) {
            past.clear();
        }
        CausalHistory {
            write: write.id,
            past,
        }
    }

    fn supersedes(&self, newer: &CausalHistory, older: &CausalHistory) -> bool {
        newer.past.contains(&older.write) && newer.past.is_superset(&older.past)
    }
}
