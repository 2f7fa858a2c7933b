//! The combined promises of a cluster's strategies: a promise holds only if the promises that it depends on hold too.

use crate::config::{Choice, Config};
use crate::{deletion, membership, partitioner, repair, replication, storage, versioning};
use std::collections::BTreeSet;
use tidemark_proto::registry::{Entry, Promise};

/// The promises of a cluster. `deletes` is whether its clients ever delete keys.
#[must_use]
pub fn promises(config: &Config, deletes: bool) -> BTreeSet<Promise> {
    let mut promises = BTreeSet::new();
    promises.extend(of(membership::ENTRIES, &config.membership));
    promises.extend(of(replication::ENTRIES, &config.replication));
    promises.extend(of(storage::ENTRIES, &config.storage));
    // A log places, orders and repairs its keys itself.
    if let Some(log) = config.replication.log() {
        let of_reads = [Promise::Linearizable, Promise::NoDeposedReads];
        promises.retain(|promise| log.is_linearizable() || !of_reads.contains(promise));
        return promises;
    }
    promises.extend(of(partitioner::ENTRIES, &config.partitioner));
    promises.extend(of(versioning::ENTRIES, &config.versioning));
    promises.extend(of(deletion::ENTRIES, &config.deletion));
    for choice in &config.repair {
        promises.extend(of(repair::ENTRIES, choice));
    }
    loop {
        let rests = |promise: &Promise| {
            let conditions = promise.conditions();
            let with_deletes = conditions.with_deletes.iter().filter(|_| deletes);
            let mut needs = conditions.needs.iter().chain(with_deletes);
            needs.all(|need| promises.contains(need))
        };
        let kept: BTreeSet<_> = promises.iter().copied().filter(rests).collect();
        if kept.len() == promises.len() {
            return kept;
        }
        promises = kept;
    }
}

/// A strategy's promises, except those that its options break.
fn of<'a, B>(entries: &'a [Entry<B>], choice: &'a Choice) -> impl Iterator<Item = Promise> + 'a {
    let entry = entries.iter().find(|entry| entry.name == choice.kind);
    let promises = entry.map_or(&[][..], |entry| entry.promises);
    promises.iter().copied().filter(|promise| {
        let mut broken_by = promise.conditions().broken_by.iter();
        !broken_by.any(|(option, value)| choice.options.get(*option).is_some_and(|is| is == value))
    })
}
