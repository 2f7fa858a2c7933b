//! Tails and curves of throughput, counted again from `ops.csv`, and which intervals get a band.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::workbench::{Row, Workbench, number};

/// A plan with two seconds of load.
const SHORT: &str = "duration = '3s'
    settle = '100ms'
    events = 'none'
    fault = []
    workload.keys = 20";

/// The successful operations of the load in one `ops.csv` of the latest result.
fn served(bench: &Workbench, file: &str) -> Vec<Row> {
    let mut operations = bench.table(file);
    operations.retain(|row| row["outcome"] == "ok" && row["purpose"] == "load");
    operations
}

fn write_latencies_ms(operations: &[Row]) -> Vec<f64> {
    let writes = operations.iter().filter(|row| row["kind"] == "put");
    writes
        .map(|row| (number(row, "returned_ns") - number(row, "intended_ns")) / 1e6)
        .collect()
}

/// Checks every step of a tail against the latencies that it was drawn from.
fn check_tail(steps: &[Row], latencies_ms: &[f64]) {
    let total = latencies_ms.len() as f64;
    let highest = (total - 10.0) / total;
    for step in steps {
        let time_ms = number(step, "time_ms");
        let count = latencies_ms.iter().filter(|ms| **ms <= time_ms).count() as f64;
        assert_eq!(number(step, "count"), count, "{step:?}");
        assert_eq!(
            number(step, "share"),
            highest.min(count / total),
            "{step:?}"
        );
    }
    assert_eq!(number(steps.last().unwrap(), "share"), highest);
}

/// If this fails, a point of a tail or of a curve of throughput is not what the clients saw.
#[test]
fn tails_and_throughput_of_a_sweep_agree_with_the_operations() {
    let bench = Workbench::with_plan(&format!(
        "{SHORT}
        sim.service = {{ exponential = '1ms' }}
        vary = {{ seed = [1, 2], 'client.rate' = [100, 300] }}
        plot = [
            {{ name = 'tail', distribution = 'write-latency', tail = true }},
            {{ name = 'load', x = 'throughput', y = 'write latency mean', bands = false }},
        ]"
    ));
    bench.says("run plan.toml --keep --jobs 1", 0);
    for rate in [100, 300] {
        let plotted = |file: &str| {
            let mut rows = bench.table(file);
            rows.retain(|row| row["cell"] == format!("rate = {rate}"));
            rows
        };
        let runs = [1, 2].map(|seed| served(&bench, &format!("runs/rate-{rate}-{seed}/ops.csv")));
        let operations = runs.concat();
        check_tail(&plotted("plots/tail.csv"), &write_latencies_ms(&operations));

        let point = &plotted("plots/load.csv")[0];
        let in_time = operations
            .iter()
            .filter(|row| number(row, "returned_ns") < 3e9);
        assert_eq!(number(point, "x"), in_time.count() as f64 / 4.0);
        let [first, second] = runs.map(|run| {
            let latencies = write_latencies_ms(&run);
            latencies.iter().sum::<f64>() / latencies.len() as f64
        });
        let ratio = number(point, "value") / f64::midpoint(first, second);
        assert!((ratio - 1.0).abs() < 1e-3, "{point:?}: {ratio}");
    }
}

/// If this fails, a plan needs a sweep to draw a tail, or the command draws another tail than the plan.
#[test]
fn the_tail_of_a_single_run_agrees_with_its_operations() {
    let bench = Workbench::with_plan(&format!(
        "{SHORT}\nplot = [{{ name = 'tail', distribution = 'write-latency', tail = true }}]"
    ));
    bench.says("run plan.toml", 0);
    let steps = bench.table("plots/tail.csv");
    check_tail(&steps, &write_latencies_ms(&served(&bench, "ops.csv")));

    let plot = "plot results/latest --out a.svg --data results/latest/a.csv --distribution";
    for option in ["--tail", "--y-scale log"] {
        bench.says(&format!("{plot} write-latency {option}"), 0);
        assert_eq!(bench.table("a.csv"), steps);
    }
    let said = bench.says(&format!("{plot} timing.commit"), 2);
    assert!(said.contains("this result has no timings"), "{said}");
}

/// If this fails, a maximum or a high percentile paints a plot up to its edge, or bands cannot be turned off.
#[test]
fn only_bounded_intervals_have_bands() {
    let bench = Workbench::with_plan(&format!(
        "{SHORT}\nvary = {{ seed = [1, 2, 3], 'client.rate' = [50, 100] }}"
    ));
    bench.says("run plan.toml --jobs 1", 0);
    for x in ["time", "rate"] {
        let has_band = |options: &str| {
            bench.says(
                &format!("plot results/latest --x {x} --out a.svg {options}"),
                0,
            );
            let drawn = std::fs::read_to_string(bench.0.path().join("a.svg")).unwrap();
            // Bands are the only polygons that are translucent.
            drawn.contains("<polygon opacity=\"0.")
        };
        assert!(has_band("--y latency_get_ok_mean_ms"), "{x}");
        assert!(!has_band("--y latency_get_ok_mean_ms --no-bands"), "{x}");
        assert!(
            !has_band("--y latency_get_ok_max_ms,latency_put_ok_p999_ms"),
            "{x}"
        );
    }
}

/// If this fails, a sweep's stored figures give another plot than its runs do, or are used although a run has changed or is gone.
#[test]
fn stored_figures_give_the_same_plot_as_the_runs() {
    let bench = Workbench::with_plan(&format!(
        "{SHORT}\nvary = {{ seed = [1, 2, 3], 'client.rate' = [50, 100] }}"
    ));
    bench.says("run plan.toml --jobs 1", 0);
    let sweep = bench.0.path().join("results/latest");
    let plot = || {
        let figures = "--y stale,latency_get_ok_p99_ms";
        bench.says(
            &format!("plot results/latest {figures} --out a.svg --data a.csv"),
            0,
        );
        ["a.svg", "a.csv"].map(|name| std::fs::read_to_string(bench.0.path().join(name)).unwrap())
    };
    std::fs::rename(sweep.join("metrics.json"), sweep.join("aside")).unwrap();
    let of_runs = plot();
    assert!(of_runs[1].contains(",inf,"), "{}", of_runs[1]);
    std::fs::rename(sweep.join("aside"), sweep.join("metrics.json")).unwrap();

    // With damaged figures in a run, only the stored figures can give a plot.
    let damaged = std::fs::File::create(sweep.join("runs/rate-50-3/metrics.json")).unwrap();
    let summed_at = sweep
        .join("metrics.json")
        .metadata()
        .unwrap()
        .modified()
        .unwrap();
    damaged.set_modified(summed_at).unwrap();
    assert_eq!(plot(), of_runs);
    damaged
        .set_modified(summed_at + std::time::Duration::from_secs(1))
        .unwrap();
    bench.says("plot results/latest --y stale --out a.svg", 4);
    std::fs::remove_dir_all(sweep.join("runs/rate-50-3")).unwrap();
    assert_ne!(plot(), of_runs);
}

/// If this fails, a plot shades the calm between the occurrences of a repeating fault, or a run does not store when they were.
#[test]
fn each_occurrence_of_a_repeating_fault_is_shaded() {
    let bench = Workbench::with_plan(
        "duration = '10s'
        events = 'none'
        client.rate = 50
        fault = [{ at = '2s', every = '3s', for = '1s', links = 'peers', loss = 0.5 }]",
    );
    bench.says("run plan.toml", 0);
    bench.says("plot results/latest --x time --y stale --out a.svg", 0);
    for file in ["a.svg", "results/latest/plots/staleness.svg"] {
        let drawn = std::fs::read_to_string(bench.0.path().join(file)).unwrap();
        // Shades are the only shapes that are filled with orange.
        assert_eq!(drawn.matches("fill=\"#E69F00\"").count(), 3, "{file}");
    }
}
