//! Measures how often 95% intervals from 5 seeds hold the value of 1,000 seeds, in the six plans of this folder.
//!
//! It keeps the runs in `target/tmp/coverage/`, or in the folder that it is given, and uses those that are already there.

mod study;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use study::{Coverage, KINDS, Runs, compared, failing, groups, of_figure};
use tidemark_metrics::figure::FigureDefinition;
use tidemark_results::record::sweep::SweepFolder;
use tidemark_sweep::precision::{FEWEST_SEEDS, Precision, Target, Tolerance};
use tidemark_sweep::{SweepFigures, estimate};

/// For each row of a table, its coverage in each cell or plan, and the name of that.
type Rows = BTreeMap<String, Vec<(Coverage, String)>>;

fn main() -> anyhow::Result<()> {
    // Cargo adds `--bench` to the arguments.
    let folder = std::env::args().skip(1).find(|it| !it.starts_with('-'));
    let folder = folder.map_or(
        Path::new(env!("CARGO_TARGET_TMPDIR")).join("coverage"),
        PathBuf::from,
    );
    let (mut rows, mut every) = (Rows::new(), Vec::new());
    println!(
        "plan       fails against itself (worst gate)   stale reads, and how often a gate of +10% notices"
    );
    for plan in PLANS {
        let cells = runs(plan, &folder.join(plan))?;
        let split = [0, 1].map(|cell| groups(&cells[cell], GROUP));
        for (index, (cell, split)) in cells.iter().zip(&split).enumerate() {
            let name = format!("{plan} {}", index + 1);
            let mut add =
                |row: String, found| rows.entry(row).or_default().push((found, name.clone()));
            for (kind, metric) in KINDS {
                add(
                    format!("figure: {kind}"),
                    of_figure(&figure(metric), cell, split),
                );
            }
            for metric in OVER_TIME.map(figure) {
                for bin in (5..40).step_by(3) {
                    let cell: Runs = cell
                        .iter()
                        .filter_map(|(seed, run)| Some((*seed, run.in_bin(&metric, bin)?)))
                        .collect();
                    add(
                        format!("over time: {}", metric.name),
                        of_figure(&metric, &cell, &groups(&cell, GROUP)),
                    );
                }
            }
            for metric in PRECISE {
                add(format!("precision: {metric}"), of_precision(metric, cell));
            }
            let all = FigureDefinition::known().filter(|it| it.percentile() != Some(1.0));
            every.extend(
                all.map(|it| (of_figure(it, cell, split), format!("{} in {name}", it.name))),
            );
        }
        comparisons(plan, [&cells[0], &cells[1]], &split, &mut rows);
    }
    println!("\n{:<40}   mean  lowest   open   width", "");
    for (row, found) in &rows {
        print(row, found);
    }
    let points = rows
        .iter()
        .filter(|it| it.0.starts_with("over time"))
        .flat_map(|it| it.1);
    let points = Vec::from_iter(
        points
            .filter(|it| it.0.intervals >= FEWEST_INTERVALS)
            .map(|it| it.0.share()),
    );
    println!(
        "{} of {} points over time are under 88%",
        points.iter().filter(|it| **it < 0.88).count(),
        points.len()
    );
    print("every figure of every cell", &every);
    every.retain(|(found, _)| found.intervals >= FEWEST_INTERVALS);
    let (all, mut low) = (every.len(), every);
    low.retain(|(found, _)| found.share() < 0.88);
    low.sort_by(|one, other| one.0.share().total_cmp(&other.0.share()));
    println!("\n{} of these {all} are under 88%:", low.len());
    for (found, name) in low {
        println!("{:5.1}%  {name}", 100.0 * found.share());
    }
    Ok(())
}

fn figure(name: &str) -> FigureDefinition<'_> {
    FigureDefinition::named(name).expect("it is a figure")
}

/// The runs of a plan's two cells.
fn runs(plan: &str, out: &Path) -> anyhow::Result<Vec<Runs>> {
    if !out.join("latest/report.html").exists() {
        let file = format!(
            "{}/benches/coverage/{plan}.toml",
            env!("CARGO_MANIFEST_DIR")
        );
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidemark"));
        command
            .args(["run", &file, "--seeds", "1000", "--out"])
            .arg(out);
        anyhow::ensure!(
            command.stdout(Stdio::null()).status()?.success(),
            "{plan} failed"
        );
    }
    let opened = SweepFolder::open(&out.join("latest"));
    let (folder, record) =
        opened.ok_or_else(|| anyhow::anyhow!("{} has no sweep", out.display()))?;
    folder.stored(&record)
}

/// Adds the differences and ratios between the two cells to the table, and prints what gates decide.
fn comparisons(plan: &str, cells: [&Runs; 2], split: &[Vec<Runs>; 2], rows: &mut Rows) {
    let names = KINDS.map(|(_, name)| name);
    let truth = compared(cells, &names);
    let count = split[0].len();
    // A shift of one group gives the second side other seeds.
    let each = |[first, second]: [usize; 2], shift: usize| -> Vec<SweepFigures> {
        let pairs = (0..count).map(|it| [&split[first][it], &split[second][(it + shift) % count]]);
        pairs.map(|sides| compared(sides, &names)).collect()
    };
    for (seeds, shift) in [("same seeds", 0), ("other seeds", 1)] {
        let found = each([0, 1], shift);
        for metric in names {
            let index = truth
                .differences
                .iter()
                .position(|it| it.difference.metric == metric);
            let index = index.expect("it was compared");
            let (truth, mut both) = (
                &truth.differences[index],
                [0, 1].map(|_| Coverage::default()),
            );
            for found in found.iter().map(|it| &it.differences[index]) {
                both[0].add(Some(&found.difference), Some(&truth.difference));
                both[1].add(found.ratio.as_ref(), truth.ratio.as_ref());
            }
            for (what, found) in ["difference", "ratio"].into_iter().zip(both) {
                let row = rows.entry(format!("{what}, {seeds}")).or_default();
                row.push((found, format!("{metric} in {plan}")));
            }
        }
    }
    let itself = each([0, 0], 1);
    let gates = names
        .into_iter()
        .flat_map(|name| ["> +0%", "< -0%"].map(|limit| format!("{name} {limit}")));
    let worst = gates.map(|gate| (failing(&gate, itself.clone()), gate));
    let (share, gate) = worst
        .max_by(|one, other| one.0.total_cmp(&other.0))
        .expect("there are gates");
    let [first, second] = cells.map(|cell| estimate(&figure("stale"), cell).value.unwrap_or(0.0));
    let rising = if second > first { [0, 1] } else { [1, 0] };
    let [paired, apart] = [0, 1].map(|shift| 100.0 * failing("stale > +10%", each(rising, shift)));
    println!(
        "{plan:<10} {:4.1}% ({gate})   {:.3}% and {:.3}%: {paired:.0}% with the same seeds, {apart:.0}% with others",
        100.0 * share,
        100.0 * first,
        100.0 * second
    );
}

/// Stops as a sweep does that asks for 10%, each time with another order of the seeds.
fn of_precision(metric: &str, cell: &Runs) -> Coverage {
    let precision = Precision {
        targets: vec![Target {
            metric: metric.to_owned(),
            tolerance: Tolerance::Relative(0.1),
            text: String::new(),
        }],
        max_seeds: 100,
    };
    let (all, truth): (Vec<_>, _) = (cell.values().collect(), estimate(&figure(metric), cell));
    let mut coverage = Coverage::default();
    for trial in 0..all.len() / GROUP {
        // The steps have no factor in common with 1,000, so no seed comes twice.
        let mut order = (0..).map(|it| {
            (
                it as u64,
                all[(trial * GROUP + it * (10 * trial + 3)) % all.len()].clone(),
            )
        });
        let (mut runs, mut wanted) = (Runs::new(), FEWEST_SEEDS);
        while runs.len() < wanted {
            runs.extend(order.by_ref().take(wanted - runs.len()));
            wanted = precision.seeds_for(&runs);
        }
        coverage.add(Some(&estimate(&figure(metric), &runs)), Some(&truth));
    }
    coverage
}

fn print(row: &str, found: &[(Coverage, String)]) {
    let found: Vec<_> = found
        .iter()
        .filter(|it| it.0.intervals >= FEWEST_INTERVALS)
        .collect();
    let Some((lowest, name)) = found
        .iter()
        .min_by(|one, other| one.0.share().total_cmp(&other.0.share()))
    else {
        return;
    };
    let mut all = Coverage::default();
    found.iter().for_each(|it| all.merge(&it.0));
    println!(
        "{row:<40} {:5.1}%  {:5.1}%  {:4.0}%  {:>6}  lowest: {name}",
        100.0 * all.share(),
        100.0 * lowest.share(),
        100.0 * all.open(),
        all.median_width()
            .map_or(String::new(), |it| format!("{it:.2}"))
    );
}

const PLANS: [&str; 6] = [
    "calm",
    "crashes",
    "election",
    "loss",
    "partition",
    "quorums",
];
const OVER_TIME: [&str; 8] = [
    "stale",
    "availability",
    "goodput",
    "latency_get_ok_p50_ms",
    "latency_put_ok_p90_ms",
    "keys_diverged",
    "hints_waiting",
    "bytes_per_second",
];
const PRECISE: [&str; 3] = ["stale", "t_staleness_p50_ms", "keys_diverged_at_heal"];
const GROUP: usize = 5;
/// A figure that fewer groups have says too little about its coverage.
const FEWEST_INTERVALS: usize = 100;
