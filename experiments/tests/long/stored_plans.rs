//! A result's folder says which plan made it, and what its figures depend on.

#![expect(
    clippy::unwrap_used,
    reason = "a test: what cannot be unwrapped fails it"
)]

use serde_json::Value;
use std::fs;
use std::path::Path;
use tidemark_plan_language::UnresolvedPlan;
use tidemark_plan_language::describe::text;
use tidemark_test_support::output::tidemark;

/// Replaces a text in a field of a manifest.
fn rewrite(folder: &Path, field: &str, from: &str, to: &str) {
    let path = folder.join("manifest.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let text = manifest[field].as_str().unwrap();
    assert!(text.contains(from), "{from:?} is not in {text}");
    manifest[field] = text.replacen(from, to, 1).into();
    fs::write(path, manifest.to_string()).unwrap();
}

/// If this fails, a sweep stores a plan that cannot be read again, or `plan show` prints one.
#[test]
fn a_written_plan_is_read_again_whatever_is_empty() {
    let lists = ["[]", "[{ metric = 'stale', at_most = 0.5 }]"];
    for vary in ["{}", "{ 'replication.r' = [1, 2] }"] {
        for (goal, oracle) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let oracle = lists[oracle].replace(
                "metric",
                match vary {
                    "{}" => "metric",
                    _ => "cell = 'r = 1', metric",
                },
            );
            let mut keys = [
                format!("vary = {vary}"),
                format!("goal = {}", lists[goal]),
                format!("oracle = {oracle}"),
            ];
            for _ in 0..keys.len() {
                keys.rotate_left(1);
                let plan = format!("extends = 'quickstart'\n{}\n", keys.join("\n"));
                let draft = UnresolvedPlan::inner("mine", &plan, &[]).unwrap();
                let sweep = draft.sweep("sim").unwrap();
                let shown = text::explained(&sweep.plan, &draft.aside()).unwrap();
                for written in [sweep.to_toml().unwrap(), shown] {
                    let again = UnresolvedPlan::inner("mine", &written, &[])
                        .unwrap()
                        .sweep("sim");
                    assert_eq!(again.unwrap().facts(), sweep.facts(), "{plan}");
                }
            }
        }
    }
}

/// If this fails, a sweep that an earlier release stored with `oracle = []` in its last table cannot be judged or repeated.
#[test]
fn a_misplaced_empty_list_is_read_where_it_belongs() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let plan = "extends = 'quickstart'\nbackend = 'sim'\nduration = '2s'\nfault = []\noracle = []\nvary.seed.count = 2\n";
    fs::write(folder.join("mine.toml"), plan).unwrap();
    assert_eq!(tidemark(folder, &["run", "mine.toml"]).0, Some(0));
    let latest = folder.join("results/latest");
    rewrite(&latest, "plan_toml", "oracle = []\n", "");
    rewrite(&latest, "plan_toml", "\n[vary", "\noracle = []\n\n[vary");
    for command in [
        &["observe", "--goal", "availability >= 50%"][..],
        &["run", "results/latest"],
    ] {
        let (code, said) = tidemark(folder, command);
        assert_eq!(code, Some(0), "{said}");
    }
}

/// If this fails, a report is silent about an uneven ring.
#[test]
fn the_reports_of_the_slot_ring_say_that_it_is_uneven() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let latest = folder.join("results/latest");
    let cell = [
        "--cell",
        "spread-no-fault-full-repair",
        "--set",
        "client.rate=20",
    ];
    let uneven = "The partitioner “slot-ring” is uneven: n";
    for (seeds, reports) in [
        ("--seed", &["report.html"][..]),
        ("--seeds", &["report.html", "report.md"]),
    ] {
        let run = |plan| {
            tidemark(
                folder,
                &[&["run", plan, seeds, "2", "--verbose"], &cell[..]].concat(),
            )
            .1
        };
        let said = run("dynamo");
        assert!(
            said.contains("run dynamo --backend") && !said.contains("uneven"),
            "{said}"
        );
        let said = run("dynamo-slot-ring");
        assert!(said.contains(uneven), "{said}");
        for report in reports {
            let text = fs::read_to_string(latest.join(report)).unwrap();
            assert!(text.contains(uneven), "{report} of {seeds}");
        }
    }
}

/// If this fails, a reader of the report cannot tell how much trouble the store was in, or why operations failed.
#[test]
fn the_flagship_opens_with_its_latency_crashes_and_loss() {
    let folder = tidemark_test_support::released::TestFolder::empty();
    let said = folder.said("run dynamo --verbose --seeds 1 --set client.rate=10 --set client.failover=false --set vary.keys.clustered=false");
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    let report = fs::read_to_string(folder.path("results/latest/report.html")).unwrap();
    for part in [
        "between nodes are delayed by 40ms",
        "n1 crashes (down until 4",
        "n3 crashes (down until 7",
        "lost with probability 0.1",
        "the node that the client asked was down",
    ] {
        assert!(
            said.contains(part) && report.contains(part),
            "{part}: {said}"
        );
    }
}

/// If this fails, a plan that gives `dynamo` another partitioner is refused for an option of the token ring.
#[test]
fn the_flagship_takes_another_partitioner() {
    let sets = ["partitioner.kind=fixed-partitions".to_owned()];
    let (_, plan) = tidemark_plan_language::load("dynamo", "sim", &sets).unwrap();
    assert_eq!(plan.partitioner.kind, "fixed-partitions");
}
