//! A plan's folder stands for its newest result, in every command that opens one.

use crate::workbench::Workbench;
use std::fs;

/// If this fails, a command refuses `results/<plan>`, or takes an old or unfinished result, or does not say which one it took.
#[test]
fn every_command_takes_the_folder_of_a_plan() {
    let bench = Workbench::with_plan(
        "duration = '2s'
        settle = '100ms'
        fault = []
        client.rate = 20
        workload.keys = 5
        replication = { r = 3, w = 3 }",
    );
    // Within one second, the name of the second result sorts before that of the first.
    bench.says("run plan.toml --set seed=9", 0);
    bench.says("run plan.toml --set seed=10", 0);
    let results = bench.0.path().join("results");
    let newest = fs::read_link(results.join("latest")).unwrap();
    let newest = format!("results/{}", newest.display());
    fs::create_dir(results.join("plan/shards-0123")).unwrap();
    bench.write("results/plan/shards-0123/manifest.json", "{}");

    for line in [
        "plot results/plan --x time --y stale --out a.svg",
        "plot results --x time --y stale --out a.svg",
        "observe results/plan",
        "why results/plan",
        "check results/plan",
        "plan check results/plan",
        "run results/plan --out again",
        "compare results/plan again/plan",
    ] {
        let said = bench.says(line, 0);
        let notice = format!("using the newest result, {newest}\n");
        assert_eq!(said.matches(&notice).count(), 1, "{line}: {said}");
    }

    let unfinished = "plan/2999-01-01T00-00-00Z-1";
    fs::create_dir(results.join(unfinished)).unwrap();
    bench.write(&format!("results/{unfinished}/manifest.json"), "{}");
    let said = bench.says("plot results/plan --x time --y stale --out a.svg", 0);
    let notice = format!("using {newest}, because the newer results/{unfinished} has not finished");
    assert!(said.contains(&notice), "{said}");
}
