//! How stale a read is if it misses some writes.

use super::Staleness;
use super::writes::Write;
use std::time::Duration;

/// The staleness of a read that began at `begun` and missed these complete writes. `None` if it missed none.
pub(super) fn staleness<'a>(
    begun: Duration,
    missed: impl Iterator<Item = &'a Write>,
) -> Option<Staleness> {
    missed.fold(None, |total, write| {
        let t = begun - write.finish().at;
        combined(total, Some(Staleness { t, k: 1 }))
    })
}

/// Combines the staleness from two separate sets of missed writes: the longer time counts, and the numbers of writes add up.
pub(super) fn combined(first: Option<Staleness>, second: Option<Staleness>) -> Option<Staleness> {
    match (first, second) {
        (Some(first), Some(second)) => Some(Staleness {
            t: first.t.max(second.t),
            k: first.k + second.k,
        }),
        (first, second) => first.or(second),
    }
}
