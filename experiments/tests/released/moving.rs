//! Stored results find their trace in a project that has moved. Format 2 has absolute paths, and format 3 has relative names.

use crate::TestFolder;

/// If this fails, a stored run or a folder of shards works only where it was written.
#[test]
fn results_find_their_trace_in_another_folder() {
    for fixture in ["format-2/trace", "format-3/trace"] {
        let place = TestFolder::with(fixture);
        let run = place.only("project/single/plan");
        place.said(&format!("run {run}"));
        let operations = place.rows("results/latest/ops.csv");
        let is_from_trace = operations.iter().all(|row| row["key"] == "a");
        assert!(is_from_trace && !operations.is_empty(), "{fixture}");

        // The sweep varies the trace, and only the first of its two shards has run.
        let shards = place.only("project/results/sweep");
        let said = place.said(&format!("run {shards} --shard 2/2"));
        assert!(said.contains("1 of the sweep's 2 runs"), "{said}");
    }
}
