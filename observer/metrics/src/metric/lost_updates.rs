//! Lost updates: an acknowledged write that had seen an earlier one is lost, and in its place is another that had not seen it.
//!
//! An *update* is a write that supersedes something. An acknowledged update is lost if the last read of its key missed it, in
//! the sense of [`super::lifecycle`], and returned another update that neither supersedes it nor is superseded by it.
//!
//! Reference: H. Berenson et al., “A critique of ANSI SQL isolation levels”, SIGMOD 1995, §4.1 (P4).

use super::RunContext;
use super::lifecycle::{Lifecycle, example_names};
use crate::tally::whole_share;
use tidemark_stats::rate::Rate;

/// Returns the share of updates that were lost (`None` if there were no updates), and the names of the first few lost ones.
pub(crate) fn lost_updates(
    writes: &Lifecycle,
    run: &RunContext<'_>,
) -> (Option<Rate>, Vec<String>) {
    let mut updates = writes.updates.clone();
    let mut lost = Vec::new();
    for (id, write) in writes.missed() {
        if write.is_lost_update && writes.is_lost(write) {
            updates.mark(run.block(write.finish));
            lost.push(id);
        }
    }
    let rate = whole_share(&[updates], run.seed, "lost updates");
    ((rate.of > 0).then_some(rate), example_names(lost))
}
