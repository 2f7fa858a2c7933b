//! Laws of whole clusters: whatever clients and the network do, no concurrent write is lost, overlapping quorums give fresh reads, and keys
//! that are read get repaired. Every versioning and replication strategy is checked against its promises.

mod act;
mod layout;
mod talk;

use crate::harness::{Shape, tries};
use act::{Act, Network, acts};
use layout::layout;
use proptest::prelude::*;
use talk::{Talk, Writes};
use tidemark_replica::config::Config;

proptest! {
    #![proptest_config(tries())]

    /// If this fails, reordered or duplicated messages can lose a write that reached every replica and was never superseded.
    #[test]
    fn when_all_is_delivered_nothing_concurrent_is_lost(
        layout in layout(), acts in acts(Network::Disorderly),
    ) {
        for config in layout.configs() {
            check(config, layout.shape, &acts, |talk| talk.written.clone())?;
        }
    }

    /// If this fails, messages that never arrive or coordinators that give up make the store forget a write that it
    /// acknowledged, or a read is stale though R + W > N.
    #[test]
    fn loss_and_timeouts_lose_nothing_that_was_acknowledged(
        layout in layout(), acts in acts(Network::Lossy),
    ) {
        for config in layout.configs() {
            check(config, layout.shape, &acts, Talk::acknowledged)?;
        }
    }

    /// If this fails, a node that restarts without its data makes other nodes lose writes, or reuses a counter value.
    #[test]
    fn a_node_that_forgot_everything_takes_nothing_from_the_others(
        layout in layout(), acts in acts(Network::LossyWithCrashes),
    ) {
        for config in layout.configs() {
            check(config, layout.shape, &acts, |_| Writes::new())?;
        }
    }
}

/// Runs the conversation to its end, then checks the strategies' promises. `owed` selects the writes that must not be lost.
fn check(
    config: Config,
    shape: Shape,
    acts: &[Act],
    owed: impl FnOnce(&Talk) -> Writes,
) -> Result<(), TestCaseError> {
    let kinds = [
        &config.versioning,
        &config.replication,
        &config.deletion,
        &config.storage,
    ]
    .map(|choice| format!("{} {:?}", choice.kind, choice.options));
    let hold = || {
        let mut talk = Talk::held(config, shape, acts)?;
        talk.finish()?;
        let owed = owed(&talk);
        talk.check_last_reads(&owed)
    };
    hold().map_err(|error| match error {
        TestCaseError::Fail(reason) => {
            TestCaseError::fail(format!("{}: {reason}", kinds.join(", ")))
        }
        TestCaseError::Reject(_) => error,
    })
}
