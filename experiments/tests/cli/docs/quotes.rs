//! The guides quote what the program prints.

use super::{printed, quote, table, tidemark, top};
use std::fs;
use tidemark::list::recordings;

/// If this fails, the manual compares partitioners by outdated figures.
#[test]
fn the_comparison_of_partitioners_is_current() {
    let comparison = printed(&top(), "ring compare quickstart");
    quote("docs/guide/plans.md", "ring", &block(&comparison));
}

/// If this fails, the manual shows an outdated error.
#[test]
fn the_error_in_a_plan_is_current() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("mine.toml"), MISTAKEN).unwrap();
    let output = tidemark(folder.path(), "plan check mine.toml");
    let error = String::from_utf8(output.stderr).unwrap();
    quote("docs/guide/plans.md", "error", &block(&error));
}

/// If this fails, the manual quotes an outdated prediction.
#[test]
fn the_predictions_are_current() {
    let quoted = [
        "predict --latency lnkd-disk",
        "predict --latency p50=1ms,p99=20ms --down 1 --cheapest --fresh-at 10ms=99.9% --read-latency p99=20ms",
    ]
    .map(|arguments| {
        let said = printed(&top(), arguments);
        block(&format!("$ tidemark {arguments}\n{said}"))
    });
    quote("docs/guide/sweeps.md", "predict", &quoted.concat());
}

/// If this fails, the manual quotes an outdated story, or its example is no longer a stale read; `stale.csv` has others.
#[test]
fn the_story_of_a_stale_read_is_current() {
    let folder = tempfile::tempdir().unwrap();
    printed(folder.path(), "run quickstart --backend sim");
    let story = printed(folder.path(), "why results/latest c13.282");
    assert!(story.contains("cut by a partition"), "{story}");
    quote("docs/guide/reports.md", "why", &block(&story));
}

/// If this fails, the manual quotes an outdated verdict, or lists outdated formats and models.
#[test]
fn the_verdict_and_what_can_be_checked_are_current() {
    let folder = top().join("experiments/tests/cli/check");
    let output = tidemark(&folder, "check late-read.edn");
    assert_eq!(output.status.code(), Some(1));
    let said = String::from_utf8(output.stdout).unwrap();
    let mut text = block(&format!("$ tidemark check late-read.edn\n{said}"));
    for (what, rows) in recordings() {
        let rows = rows.iter();
        let rows = rows.map(|(name, about, _)| [format!("`{name}`"), (*about).to_owned()]);
        text += &table([what, "what it is"], rows);
    }
    quote("docs/guide/check-history.md", "check", &text);
}

fn block(output: &str) -> String {
    format!("```text\n{}\n```\n\n", output.trim_end())
}

const MISTAKEN: &str = r#"extends  = "quickstart"
question = "What do stricter quorums buy?"
duration = "30"

[replication]
r = 2
w = 2

[client]
rout = "random"
"#;
