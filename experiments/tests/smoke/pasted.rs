//! The commands that the program prints work in a shell, also with names that need quotes. `alone/pasted.rs` tries every built-in plan.

use std::fs;
use tidemark_test_support::released::TestFolder;
use tidemark_test_support::terminal::{TestCluster, paste, suggested};

#[test]
fn the_commands_of_a_cluster_work() {
    let cluster =
        TestCluster::up("systems/dynamo-course --set replication.timeout=10s --out 'my results'")
            .unwrap();
    cluster.check_walkthrough();
    for (command, next, expected) in [
        ("get cart", "tidemark why", "cart"),
        (
            "cluster fault 'crash = n2'",
            "tidemark cluster heal",
            "started again: n2",
        ),
    ] {
        let said = cluster.paste(&format!("tidemark {command} --out 'my results'"));
        let said = cluster.paste(suggested(&said, next));
        assert!(said.contains(expected), "{next}: {said}");
    }
    let refusal = cluster.paste("! tidemark cluster up quickstart --out 'my results' 2>&1");
    let said = cluster.paste(suggested(&refusal, "tidemark cluster down"));
    assert!(said.contains("report.html"), "{said}");
}

#[test]
fn the_commands_of_a_run_and_its_report_repeat_and_explain_it() {
    let folder = with_plan();
    let said = paste(
        &folder,
        "tidemark run 'my plan.toml' --set 'workload.keys = 2' --out 'my results' --verbose",
    );
    let read = |file: &str| fs::read_to_string(folder.path(file)).unwrap();
    let report = read("my results/latest/report.html")
        .replace('<', "\n")
        .replace("&quot;", "\"");
    for text in [said, report] {
        paste(&folder, suggested(&text, "tidemark run"));
        assert_eq!(
            read("results/latest/ops.csv"),
            read("my results/latest/ops.csv")
        );
        let story = paste(&folder, suggested(&text, "tidemark why"));
        assert!(story.contains("It is stale"), "{story}");
    }
}

#[test]
fn the_commands_of_shards_and_sweeps_work() {
    let folder = with_plan();
    let merged = |command: &str| {
        let said = paste(
            &folder,
            &format!("tidemark {command} --shard 1/1 --jobs 1 --out 'my results'"),
        );
        paste(&folder, suggested(&said, "tidemark merge"))
    };
    let search = merged("fuzz --seeds 1");
    assert!(search.contains("tried 1 plan"), "{search}");
    merged("run 'my plan.toml' --seeds 2");
    let sweep = paste(&folder, "tidemark observe results/latest --verbose");
    paste(&folder, suggested(&sweep, "tidemark run"));
    assert!(folder.path("results/latest/cells.csv").exists());
}

#[test]
fn the_commands_for_a_first_run_work() {
    let folder = TestFolder::empty();
    for command in [
        "mkdir results; tidemark results list",
        "tidemark plan new 'my plan'",
    ] {
        let said = paste(&folder, command);
        paste(
            &folder,
            &format!(
                "{} --backend sim --set client.rate=20",
                suggested(&said, "tidemark run")
            ),
        );
    }
}

fn with_plan() -> TestFolder {
    let folder = TestFolder::empty();
    let plan =
        "extends = 'quickstart'\nbackend = 'sim'\nduration = '2s'\nfault = []\nclient.rate = 200\n";
    fs::write(folder.path("my plan.toml"), plan).unwrap();
    folder
}
