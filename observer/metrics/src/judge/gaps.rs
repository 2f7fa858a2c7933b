//! What a gap in the history leaves open: the store is not blamed for what may be in it.
//!
//! An unknown operation may be in the gap of the source that would have reported it. If operations are certainly missing, one may
//! be a delete, which excuses everything that began before the gap ended.

use super::StalenessJudge;
use tidemark_core::event::EventGap;
use tidemark_core::id::{Actor, OperationId};
use tidemark_history::FILES;

impl StalenessJudge {
    pub(super) fn doubt(&mut self, gap: &EventGap) {
        let is_missing = gap.count > 0;
        match gap.source.parse::<Actor>() {
            Ok(life) => {
                self.answers.miss(OperationId::by_hand(life, u32::MAX));
                if is_missing && self.is_by_hand {
                    self.excuse();
                }
            }
            Err(_) if is_missing && tells_of_operations(&gap.source) => {
                self.answers.miss_clients();
                self.excuse();
            }
            // The proxy reports the calls that are made by hand.
            Err(_) if is_missing && self.is_by_hand && gap.source.starts_with(PROXY) => {
                self.answers.miss_nodes();
                self.excuse();
            }
            Err(_) => {}
        }
    }

    /// Everything that has begun may have been deleted.
    fn excuse(&mut self) {
        self.has_gap = true;
        for (_, writes) in &mut self.keys {
            writes.excuse();
        }
    }
}

/// Whether a source that is not a node, or a file, reports client operations.
fn tells_of_operations(source: &str) -> bool {
    !source.starts_with(PROXY) && !FILES[2..].contains(&source)
}

const PROXY: &str = "netfuzz";
