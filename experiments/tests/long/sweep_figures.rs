//! What a sweep can be asked for on the command line: any figure of a run, phases, a precision, and axes over `--set`.

#![expect(
    clippy::unwrap_used,
    reason = "a test: what cannot be unwrapped fails it"
)]

use std::collections::BTreeMap;
use std::fs;
use tempfile::TempDir;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_test_support::output::text_of;
use tidemark_test_support::tidemark;

type Row = BTreeMap<String, String>;

/// A folder with `p.toml`, a short plan with lost messages.
struct Place(TempDir);

impl Place {
    fn new(more: &str) -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        fs::write(place.0.path().join("p.toml"), format!("{PLAN}{more}")).unwrap();
        place
    }

    /// The exit code, and all that was printed as one line.
    fn ended(&self, line: &str) -> (i32, String) {
        let mut command = tidemark();
        let output = command
            .args(shlex::split(line).unwrap())
            .current_dir(self.0.path())
            .output()
            .unwrap();
        let said = text_of(&output);
        (
            output.status.code().unwrap(),
            said.replace(['\n', '\u{a0}'], " "),
        )
    }

    fn said(&self, line: &str) -> String {
        let (code, said) = self.ended(line);
        assert_eq!(code, 0, "{line}: {said}");
        said
    }

    fn rows(&self, file: &str) -> Vec<Row> {
        let table =
            csv::Reader::from_path(self.0.path().join("results/latest").join(file)).unwrap();
        table.into_deserialize().map(Result::unwrap).collect()
    }

    /// A column of a figure in each cell.
    fn summary(&self, metric: &str, column: &str) -> Vec<f64> {
        let rows = self.rows("summary.csv").into_iter();
        rows.filter(|row| row["metric"] == metric)
            .map(|row| row[column].parse().unwrap())
            .collect()
    }
}

/// If this fails, a run has a figure that a sweep refuses, or two figures have one label.
#[test]
fn every_row_of_a_run_is_a_figure() {
    let place = Place::new("");
    let plans = [
        "systems/dynamo-course --set 'fault=[{at=\"2s\",crash=\"n2\",restart_after=\"3s\"},{at=\"6s\",for=\"2s\",partition={isolate=\"n3\"}}]' --set duration=9s --set client.rate=100",
        "elastic --set client.rate=50",
        "quickstart --set 'cluster.sites=[\"a\",\"b\"]' --set client.rate=50",
    ];
    for plan in plans {
        place.ended(&format!("run {plan} --backend sim --no-history"));
        let rows = place.rows("summary.csv");
        assert!(rows.len() > 300, "{plan}: {}", rows.len());
        for row in rows {
            let name = match row["phase"].as_str() {
                "whole" => row["metric"].clone(),
                phase => format!("{} during {phase}", row["metric"]),
            };
            assert!(FigureDefinition::named(&name).is_some(), "{name} of {plan}");
        }
    }
    for figure in FigureDefinition::known() {
        let found = figure
            .about()
            .parse::<tidemark_plan_language::MetricName>()
            .unwrap();
        assert_eq!(found.name(), figure.name, "{}", figure.about());
    }
}

/// If this fails, a percentile of a phase is not that of the stale reads in it.
#[test]
fn percentiles_of_phases_are_those_of_all_runs_together() {
    let place = Place::new("");
    let figures = [
        ("t_staleness_p90_ms", "t_staleness_ns", 1e6),
        ("k_staleness_p90", "k_staleness", 1.0),
    ];
    let phases = [
        ("lossy", &["lossy"][..]),
        ("faults", &["lossy", "cut"]),
        ("the fault", &["lossy", "cut"]),
    ];
    let names = figures
        .iter()
        .flat_map(|it| phases.map(|(phase, _)| format!("{} during {phase}", it.0)));
    place.said(&format!(
        "run p.toml --seeds 3 --report '{}'",
        names.collect::<Vec<_>>().join(",")
    ));
    let stale: Vec<_> = (7..10)
        .flat_map(|seed| place.rows(&format!("runs/all-{seed}/stale.csv")))
        .collect();
    for ((figure, column, unit), (phase, parts)) in figures
        .into_iter()
        .flat_map(|it| phases.map(|phase| (it, phase)))
    {
        let rows = stale
            .iter()
            .filter(|row| parts.contains(&row["phase"].as_str()));
        let mut values: Vec<f64> = rows.map(|row| row[column].parse().unwrap()).collect();
        values.sort_by(f64::total_cmp);
        let expected = values[(0.9 * values.len() as f64).ceil() as usize - 1] / unit;
        let name = format!("{figure} during {phase}");
        assert_eq!(
            place.summary(&name, "count"),
            [values.len() as f64],
            "{name}"
        );
        let found = place.summary(&name, "value")[0];
        assert!(
            (found / expected - 1.0).abs() < 2e-3,
            "{name}: {found}, not {expected}"
        );
    }
}

#[test]
fn a_figure_that_the_plan_did_not_name_is_stored_and_can_be_shown_plotted_compared_and_judged() {
    let place = Place::new("");
    place.said("run p.toml --seeds 3 --out other");
    place.said("run p.toml --seeds 3 --seed 20");
    assert!(place.summary("read_repair_bytes", "value")[0] > 0.0);
    assert!(
        place
            .said("observe --report 'k-staleness mean'")
            .contains("k-staleness mean")
    );
    place.said("plot results/latest --y 't-staleness p50' --out p.pdf");
    for (line, code) in [
        ("observe --goal 'read repair bytes <= 1'", 9),
        ("observe --goal 'availability during faults >= 50%'", 0),
        ("observe --goal 't-staleness max <= 1ms'", 9),
        // A few hundred stale reads cannot bound their p99.
        ("observe --goal 't-staleness p99 <= 1h'", 10),
        (
            "compare other/latest results/latest --fail-on 't-staleness p99 > +10%'",
            10,
        ),
        (
            "compare other/latest results/latest --fail-on 'read_repair_bytes > +1000%'",
            0,
        ),
    ] {
        let (found, said) = place.ended(line);
        assert_eq!(found, code, "{line}: {said}");
    }
    let said = place.said("observe --report 'stale during losy'");
    assert!(
        said.contains("No run has a value") && said.contains("“lossy”"),
        "{said}"
    );
}

/// If this fails, a sweep spends seeds where they are not needed, or stops early without a word.
#[test]
fn a_precision_adds_seeds_to_the_cells_that_lack_it() {
    let vary =
        "[vary]\nseed = { precision = { stale = '0.6pt' }, max = 15 }\n'replication.r' = [1, 3]\n";
    let place = Place::new(vary);
    let said = place.said("run p.toml");
    assert_eq!(place.summary("stale", "seeds"), [15.0, 10.0]);
    for part in ["10 to 15 seeds", "not reached in 1 of 2 cells: “r = 1” has"] {
        assert!(said.contains(part), "{said}");
    }
    let first = place.rows("summary.csv");
    assert!(
        place
            .said("observe --report siblings")
            .contains("not reached in 1 of 2 cells")
    );
    place.said("run results/latest --jobs 1");
    assert_eq!(place.rows("summary.csv"), first);
    place.said("run p.toml --seeds 2");
    assert_eq!(place.summary("stale", "seeds"), [2.0, 2.0]);
    for (options, code, part) in [
        ("--shard 1/2", 2, "cannot be split"),
        ("--max-seeds 5", 3, "at least 10 seeds"),
        ("--precision 5ms", 3, "not a precision of stale reads"),
        ("--precision 0%", 3, "not a precision"),
        ("--precision stal=1pt", 3, "did you mean stale"),
        ("--precision 1pt,5%", 2, "each needs its figure"),
    ] {
        let (found, said) = place.ended(&format!("run p.toml {options}"));
        assert!(
            found == code && said.contains(part),
            "{options}: {found} {said}"
        );
    }
}

/// If this fails, `--set` undoes an axis, so that cells are not what their names say.
#[test]
fn an_axis_varies_what_the_command_line_set() {
    let fault = "--set 'fault=[{at=\"1s\",for=\"2s\",links=\"peers\",loss=0.1}]'";
    for (plan, options) in [
        ("", format!("{fault} --vary 'fault[0].loss=0,0.4'")),
        ("[vary]\n'fault[0].loss' = [0, 0.4]", fault.to_owned()),
        (
            "[vary.x]\na = { 'fault[0].loss' = 0 }\nb = { 'fault[0].loss' = 0.4 }",
            fault.to_owned(),
        ),
        (
            "",
            "--set replication.r=2 --vary replication.r=3,1".to_owned(),
        ),
    ] {
        let place = Place::new(plan);
        place.said(&format!("run p.toml {options}"));
        let stale = place.summary("stale", "value");
        assert!(stale[1] > 5.0 * stale[0], "{plan} {options}: {stale:?}");
    }
    // The user's value would have no effect.
    let place = Place::new("[vary]\n'replication.r' = [1, 3]");
    assert_eq!(place.ended("run p.toml --set replication.r=2").0, 3);
}

const PLAN: &str = r#"
extends  = "quickstart"
backend  = "sim"
duration = "4s"
settle   = "100ms"
fault    = [
    { name = "lossy", at = "1500ms", for = "1s", links = "peers", loss = 0.3 },
    { name = "cut", at = "3s", for = "500ms", partition = { isolate = "n3" } },
]
client.rate = 200
"#;
