//! The answers of the last operations, to look up contexts and versions.

use super::WriteIndices;
use std::collections::VecDeque;
use tidemark_core::id::{NodeId, OperationId, Role};
use tidemark_stats::by_operation::ByOperation;
use tidemark_stats::lookup::FastMap;
use tidemark_stats::packed::PackedDuration;

/// The versions in an operation's answer.
pub(super) struct ReturnedVersions {
    pub(super) place: u32,
    pub(super) is_write: bool,
    /// Whether some versions in it were already forgotten.
    pub(super) has_forgotten: bool,
    /// Whether it had a version whose write is not in the history.
    pub(super) has_unmatched: bool,
    /// When the latest read behind it returned: this operation, or the one that its context comes from.
    pub(super) read_at: Option<PackedDuration>,
    /// A write's own version comes first.
    pub(super) versions: WriteIndices,
}

/// The answers of the last `horizon` operations, and a record of which others were forgotten.
pub(super) struct RecentAnswers {
    horizon: usize,
    answers: ByOperation<ReturnedVersions>,
    order: VecDeque<OperationId>,
    /// Each issuer's last forgotten operation.
    forgotten: FastMap<NodeId, u64>,
    /// Each issuer's last operation that may be in a gap.
    missing: FastMap<NodeId, u64>,
    /// Whether any client's operation may be in a gap.
    clients_missing: bool,
    /// Whether any operation by hand may be in a gap.
    nodes_missing: bool,
}

impl RecentAnswers {
    pub(super) fn new(horizon: usize) -> Self {
        Self {
            horizon,
            answers: ByOperation::default(),
            order: VecDeque::new(),
            forgotten: FastMap::default(),
            missing: FastMap::default(),
            clients_missing: false,
            nodes_missing: false,
        }
    }

    /// The issuer's operations up to `last` may be in a gap.
    pub(super) fn miss(&mut self, last: OperationId) {
        let missing = self.missing.entry(last.issuer()).or_default();
        *missing = last.sequence().max(*missing);
    }

    pub(super) fn miss_clients(&mut self) {
        self.clients_missing = true;
    }

    pub(super) fn miss_nodes(&mut self) {
        self.nodes_missing = true;
    }

    /// Whether this operation may have existed, but is in a gap.
    pub(super) fn may_be_missing(&self, id: OperationId) -> bool {
        let missing = self.missing.get(&id.issuer());
        let is_missing = match id.issuer().role() {
            Role::Client => self.clients_missing,
            Role::Node | Role::Gateway => {
                self.nodes_missing || missing.is_some_and(|last| id.sequence() <= *last)
            }
        };
        is_missing && self.get(id).is_none()
    }

    pub(super) fn get(&self, id: OperationId) -> Option<&ReturnedVersions> {
        self.answers.get(id)
    }

    pub(super) fn get_mut(&mut self, id: OperationId) -> Option<&mut ReturnedVersions> {
        self.answers.get_mut(id)
    }

    /// Adds an answer, unless the operation has one. Returns the oldest operation if there are too many.
    pub(super) fn insert(
        &mut self,
        id: OperationId,
        answer: ReturnedVersions,
    ) -> Option<OperationId> {
        let before = self.answers.count();
        self.answers.get_or_insert_with(id, || answer);
        if self.answers.count() == before {
            return None;
        }
        self.order.push_back(id);
        let is_full = self.order.len() > self.horizon;
        is_full.then(|| self.order.pop_front()).flatten()
    }

    pub(super) fn forget(&mut self, id: OperationId) {
        self.answers.remove(id);
        let last = self.forgotten.entry(id.issuer()).or_default();
        *last = id.sequence().max(*last);
    }

    /// Whether this operation may have existed, but its answer is forgotten.
    pub(super) fn is_forgotten(&self, id: OperationId) -> bool {
        let last = self.forgotten.get(&id.issuer());
        last.is_some_and(|last| id.sequence() <= *last) && self.get(id).is_none()
    }
}
