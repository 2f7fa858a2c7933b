//! Reports show what happened: each value in doubt has its sign, and a sweep's cells lead to their reasons and their files.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::workbench::{Workbench, number};
use std::fs;
use tidemark_stats::words::milliseconds;

/// If this fails, a cell's value leads nowhere, its diagram shows another read than its command explains, or a plot's link is dead.
#[test]
fn a_sweep_leads_from_each_cell_to_its_reason() {
    let bench = Workbench::with_plan(CALM_AND_CUT);
    bench.says("run plan.toml", 0);
    let page = report(&bench);
    let folder = bench.0.path().join("results/latest");
    let links = Vec::from_iter(all_between(&page, " href=\"", "\""));
    for link in &links {
        match link.strip_prefix('#') {
            Some(anchor) => assert!(page.contains(&format!(" id=\"{anchor}\"")), "{link}"),
            None => assert!(folder.join(link).is_file(), "{link}"),
        }
    }
    for link in ["#cell-1", "#cell-2", "plots/cells.svg", "plots/cells.csv"] {
        assert!(links.contains(&link), "{link}");
    }

    let (_, cut) = page.split_once("id=\"cell-2\"").unwrap();
    assert!(cut.contains("Stale because a partition kept the write"));
    let read = all_between(cut, "The read ", " ").next().unwrap();
    let missed = all_between(cut, "It missed the write ", ",")
        .next()
        .unwrap();
    let commands = all_between(cut, "<pre><code>", "</code>").next().unwrap();
    let [why, replay] = Vec::from_iter(commands.lines())[..] else {
        panic!("{commands}");
    };
    assert!(why.ends_with(read), "{why}");
    // Below Cargo, commands begin with `cargo run --`.
    let arguments = |command: &str| command.split_once(" -- ").unwrap().1.to_owned();
    let story = bench.says(&arguments(why), 0);
    assert!(
        story.contains(missed) && story.contains("partition"),
        "{story}"
    );
    let summary = bench.says(&arguments(replay), 0);
    assert!(summary.contains("because a partition"), "{summary}");
}

/// If this fails, a report draws messages that its run never had, because the run is simulated differently now.
#[test]
fn a_run_that_would_go_differently_gets_no_diagram() {
    let bench = Workbench::with_plan(CALM_AND_CUT);
    bench.says("run plan.toml", 0);
    let diagrams = || report(&bench).matches("Stale because a partition").count();
    bench.says("observe results/latest", 0);
    assert_eq!(diagrams(), 1);

    for run in fs::read_dir(bench.0.path().join("results/latest/runs")).unwrap() {
        let path = run.unwrap().path().join("manifest.json");
        let manifest = fs::read_to_string(&path).unwrap();
        assert!(manifest.contains("3170us") || manifest.contains("3.17ms"));
        fs::write(
            path,
            manifest
                .replace("3170us", "3180us")
                .replace("3.17ms", "3.18ms"),
        )
        .unwrap();
    }
    bench.says("observe results/latest", 0);
    assert_eq!(diagrams(), 0);
}

/// If this fails, a value has its sign on the first screen, but looks certain in its chapter.
#[test]
fn a_cut_until_the_end_puts_signs_into_the_chapters() {
    let bench = Workbench::with_plan(
        "duration = '10s'
        fault = [{ at = '3s', for = '7s', partition = { isolate = 'n3' } }]",
    );
    bench.says("run plan.toml", 0);
    let page = report(&bench);
    for (chapter, figure) in [
        ("stale-reads", "t_staleness_p99_ms"),
        ("availability", "outage_max_ms"),
        ("write-stability", "stable_latency_p99_ms"),
        ("linearizability", "gamma_max_ms"),
        ("repair", "replication_lag_3_p99_ms"),
    ] {
        let row = bench.row("whole", figure);
        assert_eq!(row["doubt"], "too-low", "{figure}");
        let value = milliseconds(number(&row, "value"));
        let start = format!("<section id=\"{chapter}\"");
        let body = all_between(&page, &start, "</section>").next().unwrap();
        assert!(
            body.contains(&format!("≥\u{a0}{value}")),
            "{figure}: {body}"
        );
        assert!(body.contains("≥ marks a lower bound"), "{chapter}");
    }
}

fn report(bench: &Workbench) -> String {
    fs::read_to_string(bench.0.path().join("results/latest/report.html")).unwrap()
}

/// Each part of `text` that follows `start`, up to the next `end`.
fn all_between<'a>(text: &'a str, start: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    let parts = text.split(start).skip(1);
    parts.filter_map(move |part| part.split(end).next())
}

const CALM_AND_CUT: &str = "duration = '3s'
    client.rate = 200
    workload.keys = 20
    network = [{ links = 'peers', latency = { exponential = '3.17ms' } }]
    [vary]
    seed.count = 2
    [vary.weather]
    calm = { fault = [] }
    cut = { fault = [{ at = '1s', for = '2s', partition = { isolate = 'n3' } }] }";
