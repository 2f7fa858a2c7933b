//! The figures of sites go all the way from a plan to its report, its goals and its sweeps.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;
use tidemark_metrics::measured::{Figures, Value};
use tidemark_test_support::output::text_of;

/// Each region has one replica and serves its own clients. Ireland is cut off for two seconds.
const PLAN: &str = r#"
extends = "quickstart"
question = "What does a region see while it is cut off?"
backend = "sim"
duration = "6s"
cluster = { nodes = 3, sites = ["us-east-1", "eu-west-1", "us-west-2"] }
replication = { n = 3, r = 1, w = 1 }
client = { count = 6, rate = 300, route = "sticky" }
network = [{ regions = "aws-21" }]
fault = [{ name = "cut", at = "2s", for = "2s", partition = { isolate = "eu-west-1" } }]
"#;

/// Runs the program in a folder that has the plan with these further lines. Returns whether it succeeded, and what it printed.
fn tidemark(folder: &Path, lines: &str, arguments: &[&str]) -> (bool, String) {
    fs::write(folder.join("regions.toml"), format!("{PLAN}{lines}")).unwrap();
    let mut command = tidemark_test_support::tidemark();
    let output = command
        .current_dir(folder)
        .args(arguments)
        .output()
        .unwrap();
    let text = text_of(&output);
    (output.status.success(), text)
}

fn figures(folder: &Path) -> Figures {
    let text = fs::read_to_string(folder.join(RUN).join("metrics.json")).unwrap();
    serde_json::from_str(&text).unwrap()
}

#[test]
fn a_site_that_is_cut_off_serves_its_clients_with_stale_values() {
    let folder = tempfile::tempdir().unwrap();
    let (is_ok, said) = tidemark(folder.path(), "", &["run", "regions.toml", "--verbose"]);
    assert!(
        is_ok && said.contains("clients in") && said.contains("visible in another site"),
        "{said}"
    );
    let found = figures(folder.path());
    let share = |name: &str| found.rate(name).unwrap().share.unwrap();
    assert_eq!(share("availability in eu-west-1 during cut"), 1.0);
    assert!(share("stale in eu-west-1 during cut") > share("stale in us-east-1 during cut"));
    let sides: Vec<_> = found
        .sides
        .iter()
        .map(|side| (&*side.nodes, side.available.share))
        .collect();
    assert_eq!(
        sides,
        [
            ("n2, 2 clients", Some(1.0)),
            ("n1, n3, 4 clients", Some(1.0))
        ]
    );
    let Some(Value::Spread(Some(remote))) = found.value("remote_visible_mean_ms") else {
        panic!("no remote visibility");
    };
    assert!(
        (25.0..80.0).contains(&remote.p50),
        "not one way between regions: {remote:?}"
    );
    assert!(tidemark(folder.path(), "", &["observe", RUN]).0);
    assert!(
        figures(folder.path()) == found,
        "the stored history gives other figures"
    );
}

/// A client that asks a random node reaches one of three on the small side, and two of three on the large one.
#[test]
fn a_client_that_asks_across_the_cut_counts_against_its_own_side() {
    let folder = tempfile::tempdir().unwrap();
    let sets = [
        "--set",
        "client.route=random",
        "--set",
        "client.update=blind",
    ];
    let (is_ok, said) = tidemark(
        folder.path(),
        "",
        &[&["run", "regions.toml"], &sets[..]].concat(),
    );
    assert!(is_ok, "{said}");
    let found = figures(folder.path());
    let own = found.rate("availability in eu-west-1 during cut").unwrap();
    assert_eq!(
        (found.sides[0].available.count, found.sides[0].available.of),
        (own.count, own.of)
    );
    for (side, expected) in found.sides.iter().zip([1.0 / 3.0, 2.0 / 3.0]) {
        assert!(
            (side.available.share.unwrap() - expected).abs() < 0.1,
            "{side:?}"
        );
    }
}

#[test]
fn goals_and_sweeps_take_the_figures_of_sites() {
    let folder = tempfile::tempdir().unwrap();
    let lines = r#"
report = ["read latency p50 in eu-west-1", "remote_visible_p50_ms", "effect_before_cause"]
goal = [{ metric = "availability in eu-west-1 during cut", at_least = 0.9 }]
vary = { "replication.r" = [1, 2], seed = [1, 2] }
"#;
    let (_, said) = tidemark(folder.path(), lines, &["run", "regions.toml"]);
    let report = fs::read_to_string(folder.path().join(RUN).join("report.md"));
    let report = report.unwrap_or_else(|error| panic!("{error}: {said}"));
    for label in [
        "read latency p50 in eu-west-1",
        "remote visibility p50",
        "effects seen before their cause",
        "availability in eu-west-1 during “cut”",
    ] {
        assert!(report.contains(label), "{label}: {report}");
    }
    for (figure, error) in [
        ("stale in mars", "nor client.group has \"mars\""),
        (
            "lost_keys in eu-west-1",
            "not computed for a site or a group",
        ),
    ] {
        let lines = format!("report = [{figure:?}]");
        let (is_ok, said) = tidemark(folder.path(), &lines, &["run", "regions.toml"]);
        assert!(!is_ok && said.contains(error), "{said}");
    }
}

/// If this fails, the figure blames a causal store for its skewed clocks, or overlooks what an eventual store does.
#[test]
fn only_the_eventual_store_shows_effects_before_their_causes() {
    let faults = "fault=[{ at = '2s', for = '2s', partition = { isolate = 'eu-west-1' } }, \
        { at = '1s', clock = { node = 'SKEWED', offset = '200ms' } }]";
    let broken = |replication: &str, skewed: &str| {
        let faults = faults.replace("SKEWED", skewed);
        let folder = tempfile::tempdir().unwrap();
        let sets = [
            replication,
            &faults,
            "workload={ kind = 'references', keys = 20, reads = 0.5, value_bytes = 8 }",
            "versioning={ kind = 'last-write' }",
            "repair=[]",
            "client.move_after=20",
        ];
        let sets = sets.into_iter().flat_map(|set| ["--set", set]);
        let arguments: Vec<_> = ["run", "regions.toml"].into_iter().chain(sets).collect();
        let (is_ok, said) = tidemark(folder.path(), "", &arguments);
        assert!(is_ok, "{said}");
        let rate = *figures(folder.path()).rate("effect_before_cause").unwrap();
        assert!(rate.of > 500, "{said}");
        rate.count
    };
    assert_eq!(broken("replication={ kind = 'causal' }", "c1"), 0);
    assert!(broken("replication.r=1", "n1") > 0);
}

const RUN: &str = "results/latest";
