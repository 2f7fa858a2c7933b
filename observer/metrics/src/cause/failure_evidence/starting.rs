//! Recognises the failures at a server of another store that has been restarted, but does not serve yet. Such a server is still down.

use super::FailureEvidence;
use crate::cause::failure::{FailureCause, FailureReason};
use crate::cause::inference::likely;
use crate::cause::layout::ServerStart;
use crate::cause::period::Period;
use std::time::Duration;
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

    /// Blames the crash of the asked server, if the attempt began before that server accepted connections again.
    pub(super) fn not_listening(
        &self,
        operation: &Operation,
        period: Period,
    ) -> Option<FailureReason> {
        let start = self.latest_start(operation)?;
        let is_early = start.until.is_none_or(|until| period.from <= until);
        is_early.then(|| FailureReason::new(FailureCause::NodeDown, self.crash_before(start)))
    }

    /// Blames the crash of the asked server, if it has served this client nothing since. Some servers accept connections while they still
    /// load their data, and a driver takes a moment to reconnect. But the server may also refuse for a reason of its own, so this cause is
    /// only likely.
    pub(super) fn not_serving(&self, operation: &Operation) -> Option<FailureReason> {
        let start = self.latest_start(operation)?;
        let link = (operation.id.issuer(), operation.asked);
        let has_served = self.last_served.get(&link) >= Some(&start.from);
        let is_turned_away = matches!(
            operation.status_code(),
            OperationStatus::FailedPrecondition | OperationStatus::Unavailable
        );
        (is_turned_away && !has_served)
            .then(|| likely(FailureCause::NodeDown, self.crash_before(start)))
    }

    /// The last restart of the asked server before the operation ended.
    fn latest_start(&self, operation: &Operation) -> Option<ServerStart> {
        let mut starts = self.cluster.layout.server_starts.iter().copied();
        starts.rfind(|start| start.node == operation.asked && start.from <= operation.returned)
    }

    /// The name of the fault that killed the server before this start; `None` if it died by itself.
    fn crash_before(&self, start: ServerStart) -> Option<String> {
        // The start's time was stored in seconds, and may have been rounded to just after the restart in the history.
        let before = start.from.saturating_sub(Duration::from_micros(1));
        self.cluster
            .stopped(start.node, Period::new(before, start.from))?
            .fault
    }
}
