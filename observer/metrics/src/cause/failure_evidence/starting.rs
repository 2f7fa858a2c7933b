//! Recognises the failures at a restarted server of another store that accepts connections, but does not serve yet.

use super::FailureEvidence;
use crate::cause::failure::{FailureCause, FailureReason};
use crate::cause::inference::likely;
use tidemark_core::event::{Operation, OperationStatus};

impl FailureEvidence {
    /// Remembers that the operation's node serves its client.
    pub(super) fn on_served(&mut self, operation: &Operation) {
        if self.cluster.layout.server_starts.is_empty() {
            return;
        }
        let link = (operation.id.issuer(), operation.asked);
        let latest = self.last_served.entry(link).or_default();
        *latest = operation.invoked.max(*latest);
    }

    /// Blames the crash of the asked server, if it has served this client nothing since. Some servers accept connections while they still
    /// load their data, and a driver takes a moment to reconnect. But the server may also refuse for a reason of its own, so this cause is
    /// only likely.
    pub(super) fn not_serving(&self, operation: &Operation) -> Option<FailureReason> {
        let start = (self.cluster).latest_start(operation.asked, operation.returned)?;
        let link = (operation.id.issuer(), operation.asked);
        let has_served = self.last_served.get(&link) >= Some(&start.from);
        let is_turned_away = matches!(
            operation.status_code(),
            OperationStatus::FailedPrecondition | OperationStatus::Unavailable
        );
        let crash = self.cluster.crash_before(start)?;
        (is_turned_away && !has_served).then(|| likely(FailureCause::NodeDown, crash.fault))
    }
}
