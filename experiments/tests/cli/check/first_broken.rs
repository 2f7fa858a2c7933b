//! The first broken key is told at once, and `--fail-fast` stops there.

use super::{check, file, tidemark};
use serde_json::Value;

/// For each key, this many concurrent writes, and then reads of 0 and 1, which no order explains. Each write doubles the search.
fn history(keys: &[(&str, usize)]) -> String {
    let mut lines = Vec::new();
    for (key, writes) in keys {
        let writes = [0].into_iter().chain(0..*writes);
        let writes = writes.map(|value| ("write", value, 0));
        for (function, value, start) in writes.chain([("read", 0, 10), ("read", 1, 20)]) {
            let line = serde_json::json!({
                "process": lines.len(), "key": key, "f": function, "value": value,
                "start_ns": start, "end_ns": start + 5, "outcome": "ok",
            });
            lines.push(format!("{line}\n"));
        }
    }
    lines.concat()
}

/// Returns what a check of a broken history printed to standard output and to standard error.
fn printed(keys: &[(&str, usize)], arguments: &[&str]) -> (String, String) {
    let folder = tempfile::tempdir().unwrap();
    let output = tidemark(&file(&folder, "h.jsonl", history(keys)), arguments);
    let [out, error] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert_eq!(output.status.code(), Some(1), "{error}");
    (out, error)
}

#[test]
fn the_easiest_broken_key_is_told_once_and_apart_from_the_json() {
    let (out, error) = printed(
        &[("hard", 40), ("medium", 9), ("easy", 2)],
        &["--json", "--memory", "2"],
    );
    assert_eq!(
        error,
        "key easy is not linearizable (line 60); the check goes on\n"
    );
    let json: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(json["keys"]["medium"]["linearizable"], false);
    assert_eq!(json["keys"]["hard"]["linearizable"], "unknown");
}

#[test]
fn unknown_keys_do_not_push_a_broken_one_out_of_the_report() {
    let keys = [
        ("a", 40),
        ("b", 40),
        ("c", 40),
        ("d", 40),
        ("e", 40),
        ("z", 2),
    ];
    let (out, _) = printed(&keys, &["--memory", "1"]);
    assert!(out.contains("key z: no linearizable order"), "{out}");
}

#[test]
fn fail_fast_says_what_it_left_unchecked_and_does_not_blame_the_time() {
    let keys = [("hard", 40), ("easy", 2), ("easy too", 2)];
    let (out, error) = printed(&keys, &["--fail-fast"]);
    let verdict = "1 of 3 keys not linearizable; 2 of 3 keys not checked, because of --fail-fast";
    assert!(out.contains(verdict), "{out}");
    assert!(out.contains("key easy: no linearizable order"), "{out}");
    assert!(!out.contains("time limit"), "{out}");
    assert_eq!(error, "");
    let (_, json) = check("h.jsonl", &history(&keys), &["--fail-fast"]);
    assert_eq!(
        json["keys"]["hard"]["unknown"],
        "the check stopped at the first broken key"
    );
}
