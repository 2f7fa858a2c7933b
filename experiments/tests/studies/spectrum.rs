//! The plan `spectrum`, and what a sweep of choices says about goals.

use std::fs;
use tidemark_plan_language::UnresolvedPlan;
use tidemark_test_support::output::{printed, spaced, tidemark};

/// If this fails, a level behaves against theory, goals name the wrong level, or stored results give another report.
#[test]
fn the_levels_do_what_theory_expects_and_goals_choose_among_them() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (code, said) = printed(folder, &["run", "spectrum", "--seeds", "1"]);
    assert_eq!(code, Some(0), "{said}");
    let lines = said
        .lines()
        .skip_while(|it| !it.starts_with("What does each"));
    // The summary is long, because it has all eleven figures of the plan's `report` for nine choices.
    assert!((1..=70).contains(&lines.count()), "{said}");
    assert!(said.contains("\n  raft, lease reads "), "{said}");
    let said = spaced(&said);
    let oracles = UnresolvedPlan::read("spectrum", &[])
        .unwrap()
        .sweep("sim")
        .unwrap()
        .oracles
        .len();
    assert!(
        said.contains(&format!("{oracles} of {oracles} expectations held")),
        "{said}"
    );

    let latest = folder.join("results/latest").canonicalize().unwrap();
    let files =
        || ["report.html", "plots/choices.svg"].map(|it| fs::read(latest.join(it)).unwrap());
    let before = files();
    let causal = "effect_before_cause <= 0";
    for (goals, expected, answer) in [
        (
            [causal, "side_1_available >= 100% when clients stay"],
            0,
            "a choice meets all goals: met (“causal”)",
        ),
        (
            [causal, "side_1_available >= 100%"],
            9,
            "missed (none does)",
        ),
        (
            ["stale <= 0", "t-staleness p99 <= 1s"],
            0,
            "“R = 1, W = all” has the lowest read latency p50",
        ),
        (
            ["stale <= 0", causal],
            0,
            "“quorum” has the lowest write latency p50",
        ),
        (
            [causal, "stale <= 0 when clients fly"],
            3,
            "no cell has that name",
        ),
    ] {
        let (code, said) = tidemark(folder, &["observe", "--goal", goals[0], "--goal", goals[1]]);
        assert_eq!(code, Some(expected), "{said}");
        assert!(said.contains(answer), "{answer:?} is not in {said}");
    }
    let other = ["observe", "--goal", causal, "--report", "k-staleness p90"];
    let (_, shown) = tidemark(folder, &other);
    assert!(shown.contains("k-staleness"), "{shown}");
    assert!(files() == before, "other goals changed the stored report");

    // The report names its folder as it was given.
    let stored = format!("results/spectrum/{}", latest.file_name().unwrap().display());
    let (_, again) = tidemark(folder, &["observe", &stored]);
    let table = |said: &str| said.split(" report results").next().unwrap().to_owned();
    assert_eq!(table(&again), table(&said));
    assert!(files() == before, "the stored results give another report");
}

/// If this fails, the manual is wrong about what rests on late messages, on clocks, or on the token of a session.
#[test]
fn late_messages_clocks_and_tokens_matter_as_the_manual_says() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let plan = r#"
        extends = "spectrum"
        duration = "8s"
        oracle = [
            { cell = "eventual · calm", metric = "t_staleness_p99_ms", at_least = 150.0 },
            { cell = "eventual · punctual", metric = "t_staleness_p99_ms", at_most = 100.0 },
            { cell = "eventual · punctual", metric = "effect_before_cause", value = 0.0 },
            { cell = "quorum · skewed", metric = "stale", at_least = 0.005 },
            { cell = "session · calm", metric = "bytes_per_operation", at_least = 1500.0 },
            { cell = "session · one key", metric = "bytes_per_operation", at_most = 800.0 },
        ]
        [vary]
        seed = { count = 1 }
        clients = { "clients move" = false }
        [vary.choice]
        causal = false
        bounded = false
        "local quorum (N = 9)" = false
        "R = 1, W = all" = false
        linearizable = false
        "raft, lease reads" = false
        [vary.network]
        "eu-west-1 (side 1) is cut off" = false
        punctual = { "network[2].probability" = 0.0 }
        skewed = { fault = [{ at = "2s", for = "6s", clock = { node = "eu-west-1", offset = "-200ms" } }] }
        "one key" = { "workload.keys" = 1 }
    "#;
    fs::write(folder.join("mine.toml"), plan).unwrap();
    let (_, said) = tidemark(folder, &["run", "mine.toml"]);
    assert!(said.contains("6 of 6 expectations held"), "{said}");
}

/// If this fails, a goal or an oracle that names a case is checked in cells without that case.
#[test]
fn a_case_stands_for_all_cells_that_have_it() {
    let goal = r#"goal=[{ cell = "calm · quorum", metric = "stale", at_most = 0 }]"#;
    let draft = UnresolvedPlan::read("spectrum", &[goal.to_owned()]).unwrap();
    let goals = draft.sweep("sim").unwrap().oracles.into_iter();
    let cells: Vec<_> = goals
        .filter(|it| it.goal)
        .filter_map(|it| it.cell)
        .collect();
    assert_eq!(
        cells,
        [
            "quorum · calm · clients stay",
            "quorum · calm · clients move"
        ]
    );
}
