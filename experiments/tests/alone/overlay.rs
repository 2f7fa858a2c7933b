//! A plan that chooses a back-end for each of its cells.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::alone;
use serde_json::Value;
use std::fs;
use tidemark_test_support::released::TestFolder;

/// If this fails, a cell runs on a back-end that the plan did not choose for it, or real processes are far from the prediction.
#[test]
fn a_plan_says_who_carries_out_which_cell() {
    let _alone = alone();
    let folder = TestFolder::empty();
    fs::write(folder.path("mine.toml"), OF_A_CELL).unwrap();
    let run = |more: &str| -> Value {
        serde_json::from_str(&folder.said(&format!("run mine.toml --json {more}"))).unwrap()
    };
    let figures = run("");
    let cells = figures["overlays"].as_array().unwrap();
    let told = cells
        .iter()
        .map(|cell| (cell["case"].as_str().unwrap(), names(cell)));
    assert_eq!(
        told.collect::<Vec<_>>(),
        [
            ("r = 1", vec!["predict", "sim"]),
            ("r = 2", vec!["predict", "sim", "real"])
        ]
    );
    let real = &cells[1]["sources"][2];
    assert!(real["pairs"].as_u64().unwrap() > 100, "{real}");
    assert!(
        real["distance"]["visible"]["error"].as_f64().unwrap() < 0.2,
        "{real}"
    );
    let broken = cells[1]["sources"][0]["broken"].to_string();
    assert!(broken.contains("one machine's cores"), "{broken}");
    let markdown = fs::read_to_string(folder.path("results/latest/report.md")).unwrap();
    let (_, replay) = markdown.split_once("## Reproduce this sweep").unwrap();
    assert!(!replay.contains("--backend"), "{replay}");
    assert_eq!(names(&run("--cell r-1")["overlays"][0]), ["predict", "sim"]);
    assert_eq!(run("--backend sim --cell r-2")["run"]["backend"], "sim");
    // The plan is shown as `sim` gets it; for other back-ends it may differ.
    let shown = folder.said("plan show mine.toml");
    assert!(shown.contains("backend = \"sim\""), "{shown}");
    let checked = folder.said("plan check mine.toml");
    assert!(checked.starts_with("ok"), "{checked}");
}

fn names(overlay: &Value) -> Vec<&str> {
    let sources = overlay["sources"].as_array().unwrap().iter();
    sources.map(|it| it["name"].as_str().unwrap()).collect()
}

const OF_A_CELL: &str = r#"
extends  = "visibility"
backend  = ["predict", "sim", { kind = "real", cells = ["r = 2"] }]
duration = "3s"
warmup   = "1s"
workload = { lead = "500ms" }

[on.sim]
"client.rate" = 1000
events        = "arrivals"

[on.real]
time_scale    = 2
duration      = "3s"
"client.rate" = 200
events        = "arrivals"

[vary]
"replication.r" = [1, 2]
"#;
