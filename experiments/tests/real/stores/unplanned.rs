//! What a run on another store must not keep quiet about: a server that dies, replicas that differ, and a start that fails.

use super::client_programs::ended;
use super::namespaces::TOY;
use super::tidemark;
use std::fs;
use tempfile::TempDir;
use tidemark_metrics::measured::Figures;

/// If this fails, a death goes unrecorded, or its last lines are those of the next process.
#[test]
fn a_death_is_recorded_with_the_lines_before_it() {
    // The second death comes during the last reads: with so many keys, no server is read alone before.
    for (backend, when, keys) in [
        ("real", "get", 20),
        ("namespaces", "get", 20),
        ("real", "peek", 250),
    ] {
        let (said, out) = run(&[
            &format!("backend={backend}"),
            &format!("system.client=['python3', '{SCRIPT}', 'client', 'kills-on-{when}']"),
            &format!("workload.keys={keys}"),
            "client={ route = 'random', rate = 100 }",
            "workload.reads=0.1",
            "fault=[]",
        ]);
        let read = |name| fs::read_to_string(out.path().join("latest").join(name)).unwrap();
        let events = read("events.csv");
        let deaths: Vec<_> = events.lines().filter(|row| row.contains("died")).collect();
        assert!(
            !deaths.is_empty() && deaths.iter().all(|row| row.contains("n2")),
            "{deaths:?}: {said}"
        );
        assert_eq!(read("n2.died.log"), "listening\nout of memory\n");
        let figures: Figures = serde_json::from_str(&read("metrics.json")).unwrap();
        let is_convergence_unknown = figures.missing("diverged_in_last_reads").is_some();
        assert_eq!(is_convergence_unknown, when == "peek", "{said}");
    }
}

/// If this fails, replicas that differ for good go unmentioned, because they could not be read when the faults ended.
#[test]
fn the_last_reads_alone_show_that_replicas_differ() {
    let (said, out) = run(&[
        "backend=real",
        "workload.keys=250",
        "client.rate=100",
        "workload.reads=0.1",
        "fault[0].partition.connections=close",
    ]);
    let page = fs::read_to_string(out.path().join("latest/report.html")).unwrap();
    for part in ["keys still differed at the end", "requests sent"] {
        assert!(said.contains(part) && page.contains(part), "{part}: {said}");
    }
    assert!(page.contains("The time to converge is not known"));
    for node in ["\n  n1 ", "\n  n2 ", "\n  n3 "] {
        assert!(said.contains(node), "{said}");
    }
}

/// If this fails, all but the end of what a server printed is lost with its temporary folder.
#[test]
fn logs_are_kept_if_the_start_fails() {
    let (said, out) = run(&[
        "backend=real",
        "system.command=['sh', '-c', 'seq 100; exit 2']",
    ]);
    let (before, _) = said.split_once(" has the logs").expect(&said);
    let (_, folder) = before.split_once("the run did not start; ").expect(&said);
    assert!(folder.starts_with(out.path().to_str().unwrap()), "{said}");
    let logs = ["n1", "n2", "n3"].map(|node| fs::read_to_string(format!("{folder}/{node}.log")));
    assert!(
        logs.iter().flatten().any(|log| log.lines().count() == 100),
        "{logs:?}"
    );
}

/// Runs the toy store with these changes. Returns all that the run printed, and its results.
fn run(sets: &[&str]) -> (String, TempDir) {
    let sets = sets.iter().flat_map(|set| ["--set", set]);
    let (_, said, out) = ended(
        tidemark()
            .args(["run", TOY, "--set=settle=2s", "--verbose"])
            .args(sets),
    );
    (said, out)
}

const SCRIPT: &str = "tests/real/stores/toy.py";
