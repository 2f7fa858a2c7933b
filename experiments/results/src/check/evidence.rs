//! Whether the results in a history could have contradicted its writes.

use std::collections::BTreeMap;
use tidemark_checker::recording::format::{Format, ParsedHistory};
use tidemark_checker::recording::{Call, RecordedOperation, Value};
use tidemark_core::event::Outcome;

/// Why a linearizable history says nothing of its store, if so. `empty` is what a read of a missing key returns.
pub(super) fn missing_evidence(
    history: &ParsedHistory,
    format: &Format,
    empty: &Value,
) -> Option<&'static str> {
    let all = &history.recording.operations;
    let results = || all.iter().filter(|it| has_result(it));
    let Some(first) = results().next() else {
        return Some("no read has a known result, so nothing can contradict the writes");
    };
    let finds_nothing =
        |it: &RecordedOperation| matches!(&it.call, Call::Read(Some(found)) if found == empty);
    if results().all(finds_nothing) && !could_be_stale(history) {
        return Some("no read found a value, or began after a write of its key had succeeded");
    }
    let has_one_time = all.iter().all(|it| it.start == first.start);
    (has_one_time && tied_reads(history, format) > 0)
        .then_some("all operations begin at the same time, so their order is not known")
}

/// Whether some read began after a write of its key had succeeded.
pub(super) fn could_be_stale(history: &ParsedHistory) -> bool {
    let all = &history
        .ordered
        .as_ref()
        .unwrap_or(&history.recording)
        .operations;
    let mut written = BTreeMap::new();
    for write in all.iter().filter(|it| has_written(it)) {
        let first = written.entry(&*write.key).or_insert(write.end);
        *first = write.end.min(*first);
    }
    all.iter()
        .any(|it| has_result(it) && written.get(&*it.key).is_some_and(|end| *end < it.start))
}

/// The number of reads that count as concurrent with another process's write, which ended just as they began.
pub(super) fn tied_reads(history: &ParsedHistory, format: &Format) -> u64 {
    // In Jepsen's formats, the order of the lines breaks every tie. The times of a run are exact.
    if format.name != "jsonl" {
        return 0;
    }
    let all = &history.recording.operations;
    let mut writers = BTreeMap::<_, Vec<_>>::new();
    for write in all.iter().filter(|it| has_written(it)) {
        writers
            .entry((write.end, &write.key))
            .or_default()
            .push(write.process);
    }
    let tied = all.iter().filter(|read| {
        let mut writers = writers.get(&(read.start, &read.key)).into_iter().flatten();
        has_result(read) && writers.any(|it| *it != read.process)
    });
    tied.count() as u64
}

fn has_result(operation: &RecordedOperation) -> bool {
    operation.outcome == Outcome::Ok
        && matches!(operation.call, Call::Read(Some(_)) | Call::Cas(..))
}

fn has_written(operation: &RecordedOperation) -> bool {
    operation.outcome == Outcome::Ok && !matches!(operation.call, Call::Read(_))
}
