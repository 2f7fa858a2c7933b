//! Runs, sweeps, shards and searches of earlier releases.

use crate::{RELEASES, TestFolder, releases_since};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use tidemark_fuzz::search::folder::SearchDir;
use tidemark_runner::fuzzing::stored_corpus;
use tidemark_runner::record::RunFolder;
use tidemark_test_support::figures_json::FiguresJson as _;
use tidemark_test_support::output::spaced;
use tidemark_test_support::released::WITH_STRATEGIES;

/// If this fails, sweeps and comparisons read the figures of an old run without their upgrade, and so find none.
#[test]
fn stored_figures_are_upgraded_whatever_format_their_manifest_names() {
    for fixture in ["b82ddc4b/counterexample", "format-6/promises"] {
        let place = TestFolder::with(fixture);
        let (folder, run) = RunFolder::open(&place.path("stored/latest")).unwrap();
        let sample = folder.sample(&run).unwrap();
        assert!(
            sample.measured_names().any(|name| name == "stale"),
            "{fixture}"
        );
    }
}

/// If this fails, a stored sweep or one of its runs no longer finds the file of its latencies.
#[test]
fn stored_latencies_are_found_beside_their_manifest() {
    let place = TestFolder::with("format-6/latencies");
    let sweep = place.only("stored/measured");
    for result in [place.only(&format!("{sweep}/runs")), sweep] {
        let plan = place.said(&format!("plan show {result}"));
        assert!(plan.contains("steps-ns:424000+102000+500"), "{plan}");
    }
}

/// If this fails, the history of an old run cannot be read, or gives other figures than it did.
#[test]
fn a_run_is_observed_again_with_the_same_figures() {
    for (fixture, plan, operations, stale) in [
        ("b82ddc4b/sim", "sim/small", 96, (2, 57)),
        ("b82ddc4b/real", "real/small", 96, (3, 56)),
        ("b82ddc4b/zones", "results/zones", 151, (3, 95)),
        ("20e958d2/sim", "sim/small", 96, (2, 57)),
        ("20e958d2/real", "real/small", 96, (2, 57)),
        ("20e958d2/zones", "results/zones", 151, (3, 95)),
        ("4a77daf1/sim", "sim/small", 96, (2, 57)),
        ("4a77daf1/real", "real/small", 96, (2, 57)),
        ("4a77daf1/zones", "results/zones", 151, (3, 95)),
        ("81925dc1/sim", "sim/small", 96, (2, 57)),
        ("81925dc1/real", "real/small", 96, (2, 58)),
        ("d5fcf137/sim", "sim/small", 96, (2, 57)),
        ("d5fcf137/real", "real/small", 96, (2, 57)),
        ("86f5875d/sim", "sim/small", 96, (2, 57)),
        ("86f5875d/real", "real/small", 96, (4, 37)),
        ("c332a785/sim", "sim/small", 218, (3, 134)),
        ("c332a785/real", "real/small", 218, (2, 134)),
        ("56c0e26/sim", "sim/small", 96, (2, 57)),
        ("56c0e26/real", "real/small", 96, (0, 24)),
        ("4c88252/run", "run/quickstart", 539, (6, 288)),
    ] {
        let place = TestFolder::with(fixture);
        let run = place.only(plan);
        let summary = || values(&place, &format!("{run}/summary.csv"), &["phase"]);
        let before = summary();
        if !fixture.starts_with("4c88252") {
            place.said(&format!("plot {run} --out stored.svg"));
        }
        let figures: Value =
            serde_json::from_str(&place.said(&format!("observe {run} --json"))).unwrap();
        assert_eq!(figures["run"]["operations"], operations, "{fixture}");
        let found = figures.share("stale");
        assert_eq!(
            (&found["count"], &found["of"]),
            (&stale.0.into(), &stale.1.into()),
            "{fixture}"
        );
        let after = summary();
        for (name, value) in &before {
            let metric = name.last().unwrap();
            // These releases filed a write under the phase in which its read had ended, so only the whole run keeps its values.
            if name[0] == "whole" && COUNTED.iter().any(|start| metric.starts_with(start)) {
                assert_eq!(after.get(name), Some(value), "{fixture}: {name:?}");
            }
        }
        place.said(&format!("plot {run} --out plot.svg"));
        let operation = &place.rows(&format!("{run}/ops.csv"))[0]["operation"];
        assert!(
            place
                .said(&format!("why {run} {operation}"))
                .contains(operation)
        );
        place.said(&format!("run {run} --backend sim --out again"));
        // Keys that the program has gained since must not name the two sides.
        let compared = place.said(&format!("compare {run} again/latest"));
        assert!(!compared.contains(" = none"), "{compared}");
    }
}

/// If this fails, `compare` reports a fall of the goodput, only because an old run counted the read before each write too.
#[test]
fn the_goodput_of_an_old_run_is_compared_as_it_is_counted_today() {
    let place = TestFolder::with("81925dc1/sim");
    let run = place.only("sim/small");
    place.said(&format!("run {run} --out again"));
    let goodput = |run: &str| {
        let summary = values(&place, &format!("{run}/summary.csv"), &["phase"]);
        summary[&["whole", "goodput"].map(String::from)[..]]
    };
    assert_ne!(goodput(&run), goodput("again/latest"));

    let compared = place.said(&format!("compare {run} again/latest --json"));
    let compared: Value = serde_json::from_str(&compared).unwrap();
    let [old, new] = [0, 1].map(|side| {
        let mut figures = compared["cells"][0]["figures"][side]
            .as_array()
            .unwrap()
            .iter();
        figures
            .find(|figure| figure["metric"] == "goodput")
            .unwrap()
    });
    assert_eq!(old["value"], new["value"]);
}

/// In the fixture, a write waits for all four replicas of its key, so the history names them.
///
/// If this fails, a stored plan has lost its zones or weights, or they place keys on other nodes, where a data folder does not have them.
#[test]
fn zones_and_weights_place_keys_where_they_did() {
    for release in releases_since("4a77daf1") {
        let place = TestFolder::with(&format!("{release}/zones"));
        let replicas = |out: &str| -> BTreeMap<String, BTreeSet<String>> {
            let operations = place.rows(&format!("{out}/latest/ops.csv")).into_iter();
            let writes = operations.filter(|row| row["kind"] == "put" && row["outcome"] == "ok");
            let nodes = |names: &str| names.split(' ').map(str::to_owned).collect();
            writes
                .map(|write| (write["key"].clone(), nodes(&write["answered"])))
                .collect()
        };
        let stored = replicas("results");
        assert_eq!(stored.len(), 12);

        let summary = place.said("run results/latest --out again");
        assert_eq!(replicas("again"), stored);
        // The plan's fault names the zone `east/b`.
        assert!(spaced(&summary).contains("n3 and n7 crash"), "{summary}");
        place.said("run results/latest --set partitioner.weights.n1=1 --out lighter");
        assert_ne!(replicas("lighter"), stored);
    }
}

/// In each fixture, n4 joins and n1 leaves, and clients ask random nodes.
///
/// If this fails, a stored run is repeated or explained with other clients than it had.
#[test]
fn clients_follow_the_members_only_in_results_from_format_5_on() {
    for (fixture, follows) in [
        ("format-4/changed-members", false),
        ("format-5/changed-members", true),
        ("20e958d2/changed-members", true),
        ("b82ddc4b/changed-members", true),
    ] {
        let place = TestFolder::with(fixture);
        let asks_newcomer = |out: &str| {
            let operations = place.rows(&format!("{out}/latest/ops.csv"));
            operations.iter().any(|row| row["asked"] == "n4")
        };
        assert_eq!(asks_newcomer("results"), follows);
        place.said("run results/latest --out again");
        assert_eq!(asks_newcomer("again"), follows);

        let (_, record) = RunFolder::open(&place.path("results/latest")).unwrap();
        assert_eq!(record.plan.client.discovery, follows);
    }
}

/// If this fails, the repeat of an older result runs with today's defaults.
#[test]
fn a_repeat_runs_the_plan_that_was_stored() {
    let place = TestFolder::with("b82ddc4b/changed-members");
    let (_, old) = RunFolder::open(&place.path("results/latest")).unwrap();
    assert!(old.manifest.replay.ends_with("results/latest"));
    place.said("run results/latest --out again");
    let (_, new) = RunFolder::open(&place.path("again/latest")).unwrap();
    assert!(!old.plan.sim.has_service_times() && !new.plan.sim.has_service_times());
    assert_eq!(new.plan.storage.kind, old.plan.storage.kind);
    assert_eq!(new.plan.network.len(), old.plan.network.len());
}

/// If this fails, the keys of an old history are read with an escape that their release did not write.
#[test]
fn a_cluster_by_hand_keeps_its_keys_and_its_stale_read() {
    for release in releases_since("86f5875d") {
        let place = TestFolder::with(&format!("{release}/by-hand"));
        let figures: Value = serde_json::from_str(&place.said("observe --json")).unwrap();
        assert_eq!(figures["run"]["operations"], 13, "{release}");
        let stale = figures.share("stale");
        assert_eq!([&stale["count"], &stale["of"]], [1, 7], "{release}");
        for (read, key, verdict) in [
            ("n2.1", "=1+1", "fresh"),
            ("n2.2", "'quoted", "fresh"),
            ("n2.3", "'=1+1", "fresh"),
            ("n3.1", "=1+1", "stale"),
        ] {
            let story = place.said(&format!("why results/latest {read}"));
            assert!(story.contains(&format!("get of {key} at")), "{story}");
            assert!(story.contains(&format!("It is {verdict}")), "{story}");
        }
    }
}

/// If this fails, the results of a strategy from outside open only in the program that has it.
#[test]
fn a_run_of_an_outside_protocol_is_observed_without_it() {
    for release in WITH_STRATEGIES {
        let place = TestFolder::with(&format!("{release}/strategies"));
        let figures: Value =
            serde_json::from_str(&place.said("observe stored/latest --json")).unwrap();
        assert_eq!(figures["run"]["operations"], 57, "{release}");
        assert_eq!(figures.share("stale")["of"], 37, "{release}");
    }
}

/// If this fails, a script that reads `verdict.json` misses a field, or finds another word in it.
#[test]
fn a_verdict_keeps_its_fields_and_values() {
    for (fixture, out) in [
        ("b82ddc4b/verdict", "results"),
        ("b82ddc4b/sim", "sim"),
        ("20e958d2/verdict", "results"),
        ("20e958d2/sim", "sim"),
        ("4a77daf1/verdict", "results"),
        ("4a77daf1/sim", "sim"),
        ("81925dc1/verdict", "results"),
        ("81925dc1/sim", "sim"),
        ("d5fcf137/verdict", "results"),
        ("d5fcf137/sim", "sim"),
        ("86f5875d/verdict", "results"),
        ("86f5875d/sim", "sim"),
    ] {
        let place = TestFolder::with(fixture);
        let read = |out: &str, name: &str| {
            let file = fs::read(place.path(out).join("latest").join(name)).unwrap();
            serde_json::from_slice::<Value>(&file).unwrap()
        };
        let replay = shlex::split(read(out, "manifest.json")["replay"].as_str().unwrap()).unwrap();
        let again = place
            .command("")
            .args(&replay[1..])
            .arg("--out=again")
            .output();
        let [old, new] = [out, "again"].map(|out| read(out, "verdict.json"));
        assert_eq!(old["exit_code"], again.unwrap().status.code().unwrap());
        assert!(is_kept(&old, &new), "{old:#}\n{new:#}");
    }
}

/// If this fails, a sweep without histories has lost figures that cannot be computed again.
#[test]
fn a_sweep_is_observed_plotted_and_compared_with_the_figures_that_it_has() {
    for (fixture, plan) in [
        ("b82ddc4b/sweep", "sweep/varied"),
        ("20e958d2/sweep", "sweep/varied"),
        ("4a77daf1/sweep", "sweep/varied"),
        ("81925dc1/sweep", "sweep/varied"),
        ("d5fcf137/sweep", "sweep/varied"),
        ("86f5875d/sweep", "sweep/varied"),
        ("c332a785/sweep", "sweep/varied"),
        ("56c0e26/sweep", "sweep/small"),
        ("4c88252/sweep", "sweep/strict"),
    ] {
        let (place, copy) = (TestFolder::with(fixture), TestFolder::with(fixture));
        let sweep = place.only(plan);
        let cells = || values(&place, &format!("{sweep}/cells.csv"), &["cell", "seed"]);
        let before = cells();
        place.said(&format!("plot {sweep} --metric stale --out plot.svg"));
        let plot = fs::read_to_string(place.path("plot.svg")).unwrap();
        assert!(plot.contains("stale reads"), "{fixture}");
        let other = copy.path(&sweep);
        let compared = place.said(&format!("compare {sweep} {}", other.display()));
        assert!(compared.contains("stale reads"), "{compared}");
        place.said(&format!("compare {sweep}/runs/r-1-7 {sweep}/runs/r-2-7"));

        place.said(&format!("observe {sweep}"));
        let after = cells();
        assert!(before.len() > 100, "{fixture}");
        for (mut name, value) in before {
            if name[2] == "fresh_at_zero_from_arrivals" {
                name[2] = "fresh_at_0ms".to_owned();
            }
            assert_eq!(after.get(&name), Some(&value), "{fixture}: {name:?}");
        }
    }
}

/// If this fails, a sweep has lost its goals or the figures of a phase, or sums up its seeds to other values and counts.
#[test]
fn a_sweep_keeps_its_goals_phases_and_counts() {
    let place = TestFolder::with("c332a785/sweep");
    let goals = || {
        let rows = place.rows("sweep/latest/oracles.csv").into_iter();
        let columns = ["cell", "metric", "at_least", "at_most", "goal"];
        Vec::from_iter(rows.map(|row| columns.map(|column| row[column].clone())))
    };
    let before = goals();
    place.said("observe sweep/latest");
    assert_eq!((before.len(), goals()), (4, before));

    let summary = place.rows("sweep/latest/summary.csv");
    let row = |cell: &str, metric: &str| {
        let found = summary
            .iter()
            .find(|row| row["cell"] == cell && row["metric"] == metric);
        found.unwrap_or_else(|| panic!("“{cell}” has no figure {metric}"))
    };
    let in_phase = "latency_get_ok_p50_ms during n3 is cut off";
    for (cell, metric, count) in [
        ("r = 1", "stale", "427"),
        ("r = 2", "stale", "419"),
        ("r = 1", "availability", "691"),
        ("r = 1", in_phase, "99"),
        ("r = 2", in_phase, "91"),
    ] {
        let row = row(cell, metric);
        assert_eq!([&row["seeds"], &row["count"]], ["3", count], "{row:?}");
    }
    for (cell, stale) in [("r = 1", 0.0258), ("r = 2", 0.0)] {
        let value: f64 = row(cell, "stale")["value"].parse().unwrap();
        assert!((value - stale).abs() < 0.0005, "{cell}: {value}");
    }
}

/// If this fails, a figure that an old sweep never measured is shown with a value.
#[test]
fn a_newer_figure_has_no_value_in_an_older_sweep() {
    let place = TestFolder::with("4c88252/sweep");
    let sweep = place.only("sweep/strict");
    place.said(&format!("observe {sweep}"));
    let cells = values(&place, &format!("{sweep}/cells.csv"), &["cell", "seed"]);
    let value = |metric: &str| {
        cells
            .get(&["r = 1", "7", metric].map(str::to_owned)[..])
            .copied()
    };
    assert_eq!(value("latency_get_ok_p99_ms"), Some(5.169_151));
    assert_eq!(value("lost_writes"), Some(0.0));
    assert_eq!(value("lost_with_storage"), None);
}

/// If this fails, shards that were complete before an upgrade have to run again.
#[test]
fn shards_merge_into_the_figures_of_the_whole_sweep() {
    for release in RELEASES {
        let [place, whole] =
            ["shards", "sweep"].map(|it| TestFolder::with(&format!("{release}/{it}")));
        let shards = place.only(&place.only("shards"));
        // Whether so few seeds decide a goal depends on the method of the intervals.
        let ended = place
            .command(&format!("merge {shards} --out merged"))
            .output()
            .unwrap();
        assert!(matches!(ended.status.code(), Some(0 | 10)), "{ended:?}");
        let merged = values(&place, "merged/latest/cells.csv", &["seed", "cell"]);
        let expected = values(&whole, "sweep/latest/cells.csv", &["seed", "cell"]);
        for (name, value) in expected.iter().filter(|(name, _)| name[0] == "7") {
            assert_eq!(merged.get(name), Some(value), "{release}: {name:?}");
        }
    }
}

/// If this fails, the values, keys or failed calls of results format 2 are read differently.
#[test]
fn calls_of_format_2_keep_their_values() {
    let place = TestFolder::with("format-2/by-hand");
    for (operation, part) in [
        ("n2~2.1", "Values: “äpfel <b>”, “x”"),
        ("n1.3", "n1 → c1  the reply is lost"),
        ("n2.3", "client's node down"),
        ("n5.1", "not a replica of the key"),
    ] {
        let story = place.said(&format!("why results/latest {operation}"));
        assert!(story.contains(part), "{story}");
    }
}

/// If this fails, a search forgets what it had tried before an upgrade.
#[test]
fn a_corpus_and_the_shards_of_a_search_are_read_whole() {
    for (fixture, plans) in [
        ("56c0e26/fuzz", 6),
        ("c332a785/fuzz", 4),
        ("86f5875d/fuzz", 4),
        ("d5fcf137/fuzz", 4),
        ("81925dc1/fuzz", 4),
        ("4a77daf1/fuzz", 4),
        ("20e958d2/fuzz", 4),
        ("b82ddc4b/fuzz", 4),
    ] {
        let place = TestFolder::with(fixture);
        let folder = SearchDir::open(&place.path("fuzz"), "random").unwrap();
        let corpus = stored_corpus(&folder).unwrap();
        assert_eq!((corpus.seeds(), corpus.plans), (1..plans + 1, plans));
        place.said("fuzz --seeds 5 --jobs 1 --out fuzz");
    }

    let place = TestFolder::with("56c0e26/fuzz");
    let merged = place.said(&format!(
        "merge {} --out merged",
        place.only("fuzz-shards/fuzz/random")
    ));
    assert!(merged.contains("tried 4 plans"), "{merged}");
}

/// Whether `new` has all that `old` has. Sentences may be reworded, and counts may differ, because a seed need not give the same run.
fn is_kept(old: &Value, new: &Value) -> bool {
    match old {
        Value::Object(fields) => fields.iter().all(|(name, it)| is_kept(it, &new[name])),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .all(|(index, it)| is_kept(it, &new[index])),
        Value::String(text) if text.contains(char::is_whitespace) => new.is_string(),
        Value::Number(_) => new.is_number(),
        _ => old == new,
    }
}

/// The values in a table of figures, by these columns and the metric. Figures without a value are left out.
fn values(place: &TestFolder, file: &str, columns: &[&str]) -> BTreeMap<Vec<String>, f64> {
    let rows = place.rows(file).into_iter();
    let known = rows.filter_map(|row| {
        let name = columns.iter().chain(&["metric"]);
        Some((
            name.map(|column| row[*column].clone()).collect(),
            row["value"].parse().ok()?,
        ))
    });
    known.collect()
}

/// How the names of the figures begin that are counted straight from the history. A better analysis may change others.
const COUNTED: [&str; 6] = [
    "availability",
    "latency_",
    "leg_",
    "messages",
    "bytes_",
    "lost_writes",
];
