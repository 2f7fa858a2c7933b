//! A doubt travels with its figure: into the tables of a run, a sweep and a comparison, into plots, and into files.

use crate::workbench::{Workbench, number};
use tidemark_test_support::output::spaced;

/// If this fails, a summary shows no lost writes although reads have proved some, or a file has changed its number.
#[test]
fn losses_that_later_writes_hide_are_shown_everywhere() {
    let bench = Workbench::with_plan(POWER_LOSS);
    let said = spaced(&bench.says("run plan.toml --out lossy", 0));
    bench.says("run plan.toml", 0);
    let row = bench.row("whole", "lost_writes");
    assert_eq!([&row["value"], &row["doubt"]], ["0.0", "too-low"]);
    let proved = (number(&row, "at_least") * number(&row, "count")).round();
    assert!(
        proved > 0.0 && said.contains(&format!("{proved} or more of")),
        "{said}"
    );

    bench.says("run plan.toml --set storage.interval=1ms --out safe", 0);
    let compared = spaced(&bench.says("compare safe/latest lossy/latest", 0));
    for part in ["lost acknowledged writes", "≥ ", "a value is in doubt"] {
        assert!(compared.contains(part), "{part}: {compared}");
    }
    let json = bench.says("compare safe/latest lossy/latest --json", 0);
    let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
    assert_eq!(json["doubts"][0][1]["lost_writes"]["doubt"], "too-low");

    // The lean runs keep no histories, so `observe` has only their stored figures.
    let sweep = "run plan.toml --vary storage.interval=1ms,5s --seeds 2 --report lost_writes --set figures=reported";
    for line in [sweep, "observe results/latest"] {
        let said = spaced(&bench.says(line, 0));
        for part in [
            "interval = 1ms 0% of",
            "interval = 5s ≥ ",
            "≥ marks a lower bound",
        ] {
            assert!(said.contains(part), "{part}: {said}");
        }
    }
    let row = bench.row("interval = 5s", "lost_writes");
    assert_eq!([&row["value"], &row["doubt"]], ["0.0", "too-low"]);
    assert_eq!(bench.row("interval = 1ms", "lost_writes")["doubt"], "");
    let plot = std::fs::read_to_string(bench.0.path().join("results/latest/plots/cells.svg"));
    assert!(plot.is_ok_and(|plot| plot.contains("≥ marks a lower bound")));

    let said = spaced(&bench.says("observe results/latest --report stale", 0));
    let (_, loss) = said.split_once("In “interval = 5s”, ").expect(&said);
    assert!(loss.contains(" or more of "), "{said}");
}

/// If this fails, a choice is praised for losing nothing, although its runs cannot tell.
#[test]
fn a_choice_whose_losses_are_in_doubt_is_not_called_safe() {
    let bench = Workbench::with_plan(&format!(
        "{POWER_LOSS}
        workload.reads = 0.0
        [vary.choice]
        eager = {{ storage.interval = '1ms' }}
        lazy = {{ storage.interval = '5s' }}"
    ));
    let said = spaced(&bench.says("run plan.toml --report lost_writes", 0));
    assert!(said.contains("lazy ≥ 0%"), "{said}");

    let said = spaced(&bench.says("observe results/latest --report availability", 0));
    assert!(
        said.contains("“lazy” may have lost") && !said.contains("“eager” and"),
        "{said}"
    );
}

/// If this fails, a store looks significantly faster because its slow reads timed out, or a healthy run has a needless caution.
#[test]
fn a_latency_without_its_timeouts_is_not_called_lower() {
    let bench = Workbench::with_plan(
        "duration = '3s'
        fault = []
        report = ['read latency p99']
        network = [{ links = 'clients', latency = { exponential = '10ms' } }]
        [vary]
        'client.timeout' = ['1s', '30ms']",
    );
    let said = spaced(&bench.says("run plan.toml --seeds 3", 0));
    assert!(said.contains("timeout = 30ms timeout ("), "{said}");
    assert!(
        said.contains("answer too slow") && !said.contains("ms ▼"),
        "{said}"
    );

    let said = bench.says(
        "run plan.toml --seeds 2 --vary client.timeout=1s,2s --verbose",
        0,
    );
    assert!(!said.contains(['≥', '≤']), "{said}");
}

/// Raft acknowledges writes before it syncs them, and all nodes lose power. Later writes replace all the lost ones.
const POWER_LOSS: &str = "duration = '6s'
    cluster.nodes = 3
    replication = { kind = 'raft', n = 3 }
    storage = { kind = 'lsm', sync = 'interval', interval = '5s' }
    repair = []
    workload.keys = 10
    client = { rate = 100, update = 'blind' }
    fault = [{ at = '2s', power_loss = 'all', restart_after = '500ms' }]";
