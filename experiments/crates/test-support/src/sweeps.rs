//! A small sweep with figures that can be worked out by hand, for the tests of this crate and of reports.

use std::collections::BTreeMap;
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep::{Axis, Cell, RunSummary, RunsByCell, SweepFacts, SweepFigures};

/// The description of a sweep with two axes of two cases each, and three seeds.
pub fn facts() -> SweepFacts {
    let axis = |name: &str, cases: [&str; 2]| Axis {
        name: name.to_owned(),
        cases: cases.map(str::to_owned).to_vec(),
    };
    let axes = vec![
        axis("keys", ["spread", "clustered"]),
        axis("trouble", ["no fault", "<crashes>"]),
    ];
    let cell = |(keys, trouble): (usize, usize)| Cell {
        label: format!("{} · {}", axes[0].cases[keys], axes[1].cases[trouble]),
        slug: format!("{keys}-{trouble}"),
        cases: vec![keys, trouble],
    };
    SweepFacts {
        plan: "matrix".to_owned(),
        question: "What differs?".to_owned(),
        backend: "sim".to_owned(),
        cells: [(0, 0), (0, 1), (1, 0), (1, 1)].map(cell).to_vec(),
        axes,
        seeds: vec![1, 2, 3],
        oracles: Vec::new(),
        report: Vec::new(),
        independent: false,
        by_backend: false,
    }
}

/// The runs of the four cells of [`facts`]. Clustered keys have 2.5 times as many stale reads as spread ones; `<crashes>` lower
/// availability by a tenth and change nothing else.
pub fn samples() -> RunsByCell {
    let cell = |stale: [f64; 3], available: f64| {
        let runs = (1..).zip(stale).map(|(seed, stale)| {
            let values = [
                ("stale", stale),
                ("availability", available),
                ("reads_available", available),
                ("lost_writes", 0.0),
            ];
            (
                seed,
                RunSummary::made(&values, &[("latency_get_ok", &[1, 1, 1, 2 + seed])]),
            )
        });
        runs.collect::<BTreeMap<u64, RunSummary>>()
    };
    let spread = [0.02, 0.04, 0.06];
    let clustered = [0.06, 0.10, 0.14];
    vec![
        cell(spread, 1.0),
        cell(spread, 0.9),
        cell(clustered, 1.0),
        cell(clustered, 0.9),
    ]
}

/// The figures of a sweep with four cells. `shares` gives each cell's share of stale reads, which is the same with every seed.
pub fn stale(shares: [f64; 4]) -> SweepFigures {
    SweepFigures::new(facts(), &shares.map(steady).to_vec())
}

/// Three runs that all have this share of stale reads.
pub fn steady(stale: f64) -> BTreeMap<u64, RunSummary> {
    let run = |seed| (seed, RunSummary::made(&[("stale", stale)], &[]));
    (1..=3).map(run).collect()
}

/// A sweep of three choices, each on a calm network and with a partition. The choice `cheap` has stale reads, `fresh` loses availability in
/// the partition, and `<dear>` does neither but sends the most bytes. Each of `goals` applies to every cell.
pub fn choices_with_runs(goals: Vec<Oracle>) -> (SweepFigures, RunsByCell) {
    let axis = |name: &str, cases: &[&str]| Axis {
        name: name.to_owned(),
        cases: cases.iter().map(|case| (*case).to_owned()).collect(),
    };
    let axes = vec![
        axis("choice", &["<dear>", "fresh", "cheap"]),
        axis("network", &["calm", "cut"]),
    ];
    let rows = [(0.0, 900.0, 1.0), (0.0, 500.0, 0.5), (0.1, 100.0, 1.0)];
    let mut cells = Vec::new();
    let mut samples = Vec::new();
    for (choice, (stale, bytes, available)) in rows.into_iter().enumerate() {
        for network in 0..2 {
            cells.push(Cell {
                label: format!("{} · {}", axes[0].cases[choice], axes[1].cases[network]),
                slug: format!("{choice}-{network}"),
                cases: vec![choice, network],
            });
            let values = [
                ("stale", stale),
                ("bytes_per_operation", bytes),
                ("bytes_between_sites_per_operation", 1000.0 - bytes),
                ("availability during cut", available),
            ];
            let times = [
                ("latency_get_ok", &[bytes as u64 / 10; 100][..]),
                ("latency_put_ok", &[100 - bytes as u64 / 10; 100][..]),
            ];
            // Only the cells with a partition have the last figure.
            let run = |seed| (seed, RunSummary::made(&values[..3 + network], &times));
            samples.push((1..=3).map(run).collect());
        }
    }
    let goals_by_cell = goals.iter().flat_map(|goal| {
        cells.iter().map(|cell| Oracle {
            cell: Some(cell.label.clone()),
            goal: true,
            ..goal.clone()
        })
    });
    let facts = SweepFacts {
        oracles: goals_by_cell.collect(),
        axes,
        cells,
        ..facts()
    };
    (SweepFigures::new(facts, &samples), samples)
}

/// The figures of [`choices_with_runs`].
pub fn choices(goals: Vec<Oracle>) -> SweepFigures {
    let (figures, _) = choices_with_runs(goals);
    figures
}

/// The figures of the sweep that [`facts`] and [`samples`] describe.
pub fn figures() -> SweepFigures {
    SweepFigures::new(facts(), &samples())
}
