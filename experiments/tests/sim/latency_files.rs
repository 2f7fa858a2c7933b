//! Files of measured latencies, which all cells of a sweep share.

use serde_json::json;
use std::sync::Arc;
use tidemark_plan_language::latency_files::columns;

/// If this fails, each cell of a sweep reads the file again, or gets the latencies of another column or of the file's earlier contents.
#[test]
fn a_column_is_read_once_until_its_file_changes() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let read = |column: &str| {
        let plan = json!({ "samples": { "file": file.path(), "column": column } });
        let (_, column) = columns(plan).remove(0);
        column
    };
    std::fs::write(&file, "get_ms,put_ms\n1.5,2.5\n3.5,4.5\n").unwrap();
    assert!(Arc::ptr_eq(&read("get_ms"), &read("get_ms")));
    assert_eq!(read("put_ms").samples(), Ok(&[2.5, 4.5][..]));
    std::fs::write(&file, "get_ms,put_ms\n1.5,2.5\n3.5,40.5\n").unwrap();
    assert_eq!(read("put_ms").samples(), Ok(&[2.5, 40.5][..]));
}
