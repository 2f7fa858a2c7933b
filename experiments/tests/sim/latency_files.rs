//! Files of measured latencies, which all cells of a sweep share.

use serde_json::json;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use tidemark_plan_language::latency_files::columns;
use tidemark_test_support::projects::Projects;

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

/// If this fails, every run stores the latencies again, or a result needs the user's file, or repeats with other latencies.
#[test]
fn a_sweep_stores_its_latencies_once_and_needs_no_other_file() {
    let projects = Projects::default();
    let latencies = (0..20_000).map(|step| format!("{}\n", 1_000 + 7 * step));
    projects.write(
        "rtt.csv",
        "rtt_us\n".to_owned() + &String::from_iter(latencies),
    );
    projects.write("plan.toml", PLAN);
    projects.run("", "run plan.toml --shard 1/1", 0);
    std::fs::remove_file(projects.path("rtt.csv")).unwrap();
    let shards = projects.shards_in("results/plan");
    projects.run("", &format!("merge {shards}"), 0);
    projects.rename("results/latest", "sweep");
    std::fs::remove_dir_all(projects.path("results")).unwrap();

    let manifest = projects.read("sweep/manifest.json");
    let (_, name) = manifest.split_once("stored:").unwrap();
    let (name, _) = name.split_once('\\').unwrap();
    let run = std::fs::read_dir(projects.path("sweep/runs"))
        .unwrap()
        .next();
    std::fs::rename(run.unwrap().unwrap().path(), projects.path("run")).unwrap();
    let links = projects
        .path(&format!("run/{name}"))
        .metadata()
        .unwrap()
        .nlink();
    assert_eq!(links, 2, "both runs have the same file");
    for file in [
        "sweep/manifest.json",
        "sweep/report.html",
        "run/manifest.json",
    ] {
        assert!(!projects.read(file).contains("+7000+7000"), "{file}");
    }

    // `why` simulates the run again, and fails if it has other events.
    projects.run("", "why run", 0);
    projects.run("", "run sweep", 0);
    let figures = |sweep: &str| projects.read(&format!("{sweep}/cells.csv"));
    assert_eq!(figures("results/latest"), figures("sweep"));
    projects.write(&format!("run/{name}"), "steps-ns:1");
    let said = projects.run("", "run run", 4);
    assert!(
        said.contains(&format!("{name}, which has changed")),
        "{said}"
    );
}

const PLAN: &str = "
extends = 'quickstart'
backend = 'sim'
duration = '1200ms'
fault = []
network = [{ links = 'peers', latency = { samples = { file = 'rtt.csv' } } }]
vary.seed = { count = 2 }
";
