//! What kind of store a run had. That tells a thing that did not happen from one that could not be seen.

use super::Figures;
use serde::{Deserialize, Serialize};
use tidemark_core::event::DetailLevel;

/// What the plan says about the store, and its events do not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreTraits {
    /// Whether the nodes are Tidemark's own. Other stores report no repairs, hints, beliefs or membership changes.
    pub has_own_nodes: bool,
    /// Whether the replication is a whole protocol from another crate, or in Python. It does not report its elections.
    pub is_protocol: bool,
    /// Whether the ring can remove a member by itself. Only the nodes report such a change.
    pub heals_itself: bool,
}

impl Figures {
    /// The traits of the store. If they were not recorded, they are chosen so that no figure gets a false 0.
    pub(crate) fn store_traits(&self) -> StoreTraits {
        self.store.unwrap_or_else(|| StoreTraits {
            has_own_nodes: self.last_reads().is_none(),
            is_protocol: true,
            heals_itself: self.member_changes.is_empty(),
        })
    }

    /// Whether the nodes would have reported background work that needs this much detail.
    pub(crate) fn would_show(&self, needed: DetailLevel) -> bool {
        self.store_traits().has_own_nodes && self.run.detail >= needed
    }
}
