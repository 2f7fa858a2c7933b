//! Whether the results in a history could have contradicted its writes.

use std::collections::BTreeMap;
use tidemark_checker::recording::format::{Format, ParsedHistory};
use tidemark_checker::recording::{Call, RecordedOperation, Value};
use tidemark_core::event::Outcome;

/// Explains why a linearizable history proves nothing about its store; `None` if its reads could have shown a violation. `empty` is what
/// a read of a missing key returns.
pub(super) fn missing_evidence(
    history: &ParsedHistory,
    format: &Format,
    empty: &Value,
) -> Option<&'static str> {
    let operations = &history.recording.operations;
    let results = || operations.iter().filter(|operation| has_result(operation));
    let Some(first) = results().next() else {
        return Some("no read has a known result, so nothing can contradict the writes");
    };
    let finds_nothing = |operation: &RecordedOperation| matches!(&operation.call, Call::Read(Some(found)) if found == empty);
    if results().all(finds_nothing) && !could_be_stale(history) {
        return Some("no read found a value, or began after a write of its key had succeeded");
    }
    let has_one_time = operations
        .iter()
        .all(|operation| operation.start == first.start);
    (has_one_time && tied_reads(history, format) > 0)
        .then_some("all operations begin at the same time, so their order is not known")
}

/// Whether some read began after a write of its key had succeeded.
pub(super) fn could_be_stale(history: &ParsedHistory) -> bool {
    let operations = &history
        .ordered
        .as_ref()
        .unwrap_or(&history.recording)
        .operations;
    let mut first_write_end = BTreeMap::new();
    for write in operations.iter().filter(|operation| has_written(operation)) {
        let first = first_write_end.entry(&*write.key).or_insert(write.end);
        *first = write.end.min(*first);
    }
    operations.iter().any(|read| {
        has_result(read)
            && first_write_end
                .get(&*read.key)
                .is_some_and(|end| *end < read.start)
    })
}

/// Counts the reads that began at exactly the time at which another process's write of the same key ended. Such a read counts as
/// concurrent with that write. The count is 0 for every format but `jsonl`.
pub(super) fn tied_reads(history: &ParsedHistory, format: &Format) -> u64 {
    // In Jepsen's formats, the order of the lines breaks every tie. The times of a run are exact.
    if format.name != "jsonl" {
        return 0;
    }
    let operations = &history.recording.operations;
    let writes = operations.iter().filter(|operation| has_written(operation));
    let mut ends = Vec::from_iter(writes.map(|write| (write.end, &write.key, write.process)));
    ends.sort_unstable();
    // The reads come by their starts, so the writes that ended earlier are not needed again.
    let mut later = ends.as_slice();
    let reads = operations.iter().filter(|read| has_result(read));
    let tied = reads.filter(|read| {
        while let [(end, ..), rest @ ..] = later
            && *end < read.start
        {
            later = rest;
        }
        if later.first().is_none_or(|(end, ..)| *end > read.start) {
            return false;
        }
        let start = (read.start, &read.key);
        let first = later.partition_point(|(end, key, _)| (*end, *key) < start);
        let mut tied = later[first..]
            .iter()
            .take_while(|(end, key, _)| (*end, *key) == start);
        tied.any(|(.., process)| *process != read.process)
    });
    tied.count() as u64
}

/// True if the operation succeeded and revealed the state of its key: a read with a known value, or a compare-and-set.
fn has_result(operation: &RecordedOperation) -> bool {
    operation.outcome == Outcome::Ok
        && matches!(operation.call, Call::Read(Some(_)) | Call::Cas(..))
}

fn has_written(operation: &RecordedOperation) -> bool {
    operation.outcome == Outcome::Ok && !matches!(operation.call, Call::Read(_))
}
