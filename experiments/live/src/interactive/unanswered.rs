//! Finds the name of a call that got no answer, which only the history has.

use super::answer::ManualOperation;
use std::fs::File;
use std::path::Path;
use std::time::Duration;
use tidemark_core::id::{NodeId, OperationId};
use tidemark_history::{FILES, OperationReader};
use tidemark_results::record::RunFolder;

/// Whether the proxy of a cluster records calls. That of a release with results format 1 does not.
pub(super) fn is_tapped(folder: &Path) -> bool {
    !RunFolder::open(folder).is_ok_and(|(_, record)| record.manifest.format <= 1)
}

/// The operation that the proxy has recorded for a failed call, which began at `begun`. `None` if it is not in the history in time.
pub(super) async fn recorded(
    folder: &Path,
    node: NodeId,
    call: &ManualOperation,
    begun: Duration,
) -> Option<OperationId> {
    let find = || {
        let mut table = OperationReader::new(File::open(folder.join(FILES[0])).ok()?).ok()?;
        let mut rows = std::iter::from_fn(|| table.next().ok()?).flatten();
        rows.find(|(_, it)| {
            it.invoked >= begun
                && !it.is_served()
                && (it.asked, it.kind) == (node, call.kind)
                && it.key == call.key
        })
    };
    let found = async {
        loop {
            match find() {
                Some((_, operation)) => return operation.id,
                None => tokio::time::sleep(PAUSE).await,
            }
        }
    };
    tokio::time::timeout(RECORDED_WITHIN, found).await.ok()
}

const RECORDED_WITHIN: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(20);
