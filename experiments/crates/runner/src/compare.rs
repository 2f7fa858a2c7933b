//! Compares stored results: each against the first, cell by cell.
//!
//! Seeds that two results share make their difference more precise, because the effect of the seed cancels out. A single run contributes
//! its own confidence intervals.

mod labels;
mod limit;
mod text;
mod verdict;

pub use limit::RegressionLimit;

use crate::migrate::FORMAT;
use crate::record::lean::FullFiguresAdvice;
use crate::record::{RunFolder, SweepFolder, SweepManifest};
use anyhow::{Context as _, bail, ensure};
use labels::labels;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use tidemark_core::registry::current_name;
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_metrics::sweep::{Axis, Cell, RunSummary, RunsByCell, SweepFacts, SweepFigures};
use tidemark_plan_language::MetricName;
use tidemark_plan_language::latency_files::stored::shortened;
use tidemark_plan_language::source::migrate::with_packed_samples;
use tidemark_plan_language::vary::setting::is_setting;
use tidemark_report::doubts::of_sweep;
use tidemark_verdict::Verdict;
use toml::{Table, Value};

/// Several results side by side.
#[derive(Debug, Serialize)]
pub struct Comparison {
    /// A short name for each result.
    pub labels: Vec<String>,
    /// The folder of each result.
    pub folders: Vec<PathBuf>,
    /// The plan keys that differ, with each result's value; `None` if its plan does not have the key.
    pub plans: BTreeMap<String, Vec<Option<String>>>,
    /// Whether all runs have exactly the same figures.
    pub is_identical: bool,
    /// One entry for each cell (configuration) that all results have. The entry holds that cell's figures in the form of a sweep that
    /// varies only the result.
    pub cells: Vec<SweepFigures>,
}

/// A comparison of results, with a verdict on whether the figures changed by more than the user allows.
pub struct JudgedComparison {
    /// The results side by side.
    pub comparison: Comparison,
    /// The unplanned events (incidents) in the results' runs, and whether each limit held, was broken or could not be judged.
    pub verdict: Verdict,
    /// For each cell of the comparison, the doubts of each result.
    pub doubts: Vec<Vec<Doubts>>,
    results: Vec<StoredResult>,
    /// The name of each cell of the comparison; empty if every result has a single cell.
    cell_names: Vec<String>,
    /// For each cell of the comparison, its runs in each result.
    samples: Vec<RunsByCell>,
}

/// A run or a sweep, reduced to what is compared.
struct StoredResult {
    folder: PathBuf,
    name: String,
    backend: String,
    /// The commit of the program that produced the result.
    commit: String,
    advice: FullFiguresAdvice,
    /// The plan's keys with their values, without the seeds.
    plan: BTreeMap<String, String>,
    /// The names of the figures that the result is about: those that its plan reports, or for which the plan states an expected value.
    about: Vec<String>,
    /// The label of each cell, with its runs by seed. A single run counts as one cell with an empty label.
    cells: Vec<(String, BTreeMap<u64, RunSummary>)>,
    /// For each cell, a verdict that so far only lists the unplanned events (incidents) in the cell's runs.
    verdicts: Vec<Verdict>,
}

impl JudgedComparison {
    /// Compares two or more results, by the figures that `report` and `limits` name, and checks whether each changed by more than `limits`
    /// allows. An empty `report` defaults to the figures that a result's own plan names, taken from the first result that has any.
    pub fn of(
        folders: &[PathBuf],
        report: &[MetricName],
        limits: &[RegressionLimit],
    ) -> anyhow::Result<Self> {
        let results = folders
            .iter()
            .map(|folder| StoredResult::read(folder, limits));
        let mut results = without_sweeps(results.collect::<anyhow::Result<Vec<_>>>()?);
        let cells = results.iter_mut().flat_map(|stored| &mut stored.cells);
        RunSummary::align_goodputs(cells.flat_map(|(_, runs)| runs.values_mut()).collect());
        let mut canonical_folders = BTreeSet::new();
        for folder in folders {
            let is_new = canonical_folders.insert(folder.canonicalize()?);
            ensure!(is_new, "{} is given twice", folder.display());
        }
        let plans = differing_keys(&results);
        let labels = labels(&results, &plans);
        let about = figures_to_compare(&results, report, limits);
        check_lean_results(&results, report, limits)?;
        let common = common_cells(&results)?;
        let mut pairs = common.iter().flat_map(|(_, samples)| samples.windows(2));
        let is_identical = pairs.all(|pair| pair[0] == pair[1]);
        let names: Vec<_> = common.iter().map(|(name, _)| name.clone()).collect();
        let mut doubts = Vec::new();
        let cells = common.iter().map(|(cell, samples)| {
            let mut title = title(&results);
            if !cell.is_empty() {
                title = format!("{title} · {cell}");
            }
            let facts = facts(title, &results, &labels, &about, samples)?;
            let mut figures = SweepFigures::new(facts, samples);
            // `prices` says what a setting costs in return for fresher reads. That has no meaning unless the plans differ only in settings.
            if plans.is_empty() || !plans.keys().all(|path| is_setting(path)) {
                figures.prices.clear();
            }
            doubts.push(of_sweep(&figures.figures, samples));
            Ok(figures)
        });
        let comparison = Comparison {
            cells: cells.collect::<anyhow::Result<_>>()?,
            folders: results.iter().map(|stored| stored.folder.clone()).collect(),
            labels,
            plans,
            is_identical,
        };
        let verdict = verdict::of(&comparison, &results, &names, limits);
        Ok(Self {
            comparison,
            verdict,
            doubts,
            results,
            cell_names: names,
            samples: common.into_iter().map(|(_, samples)| samples).collect(),
        })
    }
}

impl StoredResult {
    /// Reads the sweep or the single run at `path`, with what it takes to judge these `limits`.
    fn read(path: &Path, limits: &[RegressionLimit]) -> anyhow::Result<Self> {
        let folder = path.to_owned();
        if let Some((sweep, record)) = SweepFolder::open(path) {
            let samples = sweep.stored(&record)?;
            // Without limits, only the runs' incidents matter. Their verdicts have those, unless an earlier release wrote them.
            let reads_figures = !limits.is_empty() || record.manifest.format < FORMAT;
            let cells = record.sweep.cells.iter().map(|cell| cell.label.clone());
            return Ok(Self {
                advice: FullFiguresAdvice::new(&record.manifest, record.history),
                about: asked_figures(&record),
                verdicts: sweep.blank_verdicts(&record, reads_figures)?,
                cells: cells.zip(samples).collect(),
                name: record.sweep.plan,
                backend: record.sweep.backend,
                plan: keys(&record.manifest.plan_toml)?,
                commit: record.manifest.commit,
                folder,
            });
        }
        let (run, record) = RunFolder::open(path)?;
        let sample = run.sample(&record)?;
        let verdicts = vec![run.blank_verdict(&record)?];
        // The runs of a sweep are in `runs/` in its folder.
        let place = folder.canonicalize()?;
        let sweep = place.ancestors().nth(2).and_then(SweepFolder::open);
        let oracles = record.oracles.into_iter();
        Ok(Self {
            advice: FullFiguresAdvice::new(&record.manifest, record.history),
            about: match sweep {
                Some((_, sweep)) => asked_figures(&sweep),
                None if record.report.is_empty() => oracles.map(|oracle| oracle.metric).collect(),
                None => record.report,
            },
            verdicts,
            cells: vec![(String::new(), BTreeMap::from([(record.plan.seed, sample)]))],
            name: record.name,
            backend: record.backend,
            plan: keys(&record.manifest.plan_toml)?,
            commit: record.manifest.commit,
            folder,
        })
    }

    fn seeds(&self) -> Vec<u64> {
        let seeds = self.cells.iter().flat_map(|(_, runs)| runs.keys().copied());
        seeds.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// Checks that the results have the needed figures, because a plan with `figures = "reported"` computes only some. A missing figure is an
/// error if `report` or `limits` names it.
fn check_lean_results(
    results: &[StoredResult],
    report: &[MetricName],
    limits: &[RegressionLimit],
) -> anyhow::Result<()> {
    let reported = report.iter().map(|figure| figure.name().to_owned());
    let limited = limits.iter().map(|limit| limit.figure().clone());
    let named: Vec<_> = reported.chain(limited).collect();
    for stored in results {
        let runs = stored.cells.iter().flat_map(|(_, runs)| runs.values());
        stored.advice.ensure_computed(&named, runs)?;
    }
    Ok(())
}

/// The names of the results' plans, each once.
fn title(results: &[StoredResult]) -> String {
    let names: BTreeSet<_> = results.iter().map(|stored| stored.name.as_str()).collect();
    Vec::from_iter(names).join(" and ")
}

/// Returns the names of the figures to compare: those that `report` and `limits` name. An empty `report` defaults to the figures that a
/// result's own plan names, taken from the first result that has any.
fn figures_to_compare(
    results: &[StoredResult],
    report: &[MetricName],
    limits: &[RegressionLimit],
) -> Vec<String> {
    let mut names: Vec<String> = report
        .iter()
        .map(|figure| figure.name().to_owned())
        .collect();
    if names.is_empty()
        && let Some(first) = results.iter().find(|stored| !stored.about.is_empty())
    {
        names.clone_from(&first.about);
    }
    let limited = limits.iter().map(RegressionLimit::figure);
    let limited: Vec<_> = limited.filter(|name| !names.contains(name)).collect();
    names.extend(limited.into_iter().cloned());
    names
}

/// The names of the figures that a sweep's plan reports. If it reports none, those for which it has a theoretical prediction or a goal.
fn asked_figures(record: &SweepManifest) -> Vec<String> {
    let figures = record.sweep.asked().into_iter();
    figures.map(|figure| figure.name.to_owned()).collect()
}

/// Leaves out the sweeps with several cells if at least two other results remain. A pattern like `results/quickstart/*` can match both
/// sweeps and single runs.
fn without_sweeps(results: Vec<StoredResult>) -> Vec<StoredResult> {
    let (single, sweeps): (Vec<_>, Vec<_>) = results
        .into_iter()
        .partition(|stored| stored.cells.len() == 1);
    if single.len() < 2 {
        return single.into_iter().chain(sweeps).collect();
    }
    for sweep in sweeps {
        let folder = sweep.folder.display();
        tidemark_core::say!(
            "tidemark: leaving out {folder}: it is a sweep with several cells, and the others are single runs or cells"
        );
    }
    single
}

/// Every key of a plan with its value, except for the question, the back-end, the seeds and the plots.
fn keys(plan: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let mut table: Table = shortened(&with_packed_samples(plan))
        .parse()
        .context("the plan in manifest.json")?;
    for aside in ["backend", "question", "seed", "plot", "departure"] {
        table.remove(aside);
    }
    // A stored plan omits the default `figures = "all"`. Fill it in, or the result that has all figures would be labelled "without
    // figures".
    table.entry("figures").or_insert("all".into());
    if let Some(Value::Table(vary)) = table.get_mut("vary") {
        vary.remove("seed");
    }
    let mut keys = BTreeMap::new();
    flatten("", &Value::Table(table), &mut keys);
    Ok(keys)
}

/// Adds every leaf of `value` to `keys`, under its dotted path, such as `fault[0].at`.
fn flatten(path: &str, value: &Value, keys: &mut BTreeMap<String, String>) {
    match value {
        // The counts of a trace follow from its hash, the options, and whether a column of repeat counts was used.
        Value::Table(found) if path == "workload.found" => {
            let repeat_column = found
                .get("profile")
                .and_then(|profile| profile.get("repeat_column"));
            for (key, value) in [
                ("sha256", found.get("sha256")),
                ("repeat_column", repeat_column),
            ] {
                if let Some(value) = value {
                    flatten(&format!("{path}.{key}"), value, keys);
                }
            }
        }
        Value::Table(table) => {
            for (key, value) in table {
                let dot = if path.is_empty() { "" } else { "." };
                flatten(&format!("{path}{dot}{key}"), value, keys);
            }
        }
        Value::Array(items) if items.iter().any(Value::is_table) => {
            for (place, item) in items.iter().enumerate() {
                flatten(&format!("{path}[{place}]"), item, keys);
            }
        }
        Value::String(kind) if path.ends_with(".kind") => {
            keys.insert(path.to_owned(), current_name(kind).to_owned());
        }
        Value::String(text) => {
            keys.insert(path.to_owned(), text.clone());
        }
        other => {
            keys.insert(path.to_owned(), other.to_string());
        }
    }
}

/// The keys in which the plans differ. The back-end counts as a key.
fn differing_keys(results: &[StoredResult]) -> BTreeMap<String, Vec<Option<String>>> {
    let names: BTreeSet<_> = results
        .iter()
        .flat_map(|stored| stored.plan.keys())
        .collect();
    let plans = names.into_iter().map(|name| {
        let values = results.iter().map(|stored| stored.plan.get(name).cloned());
        (name.clone(), values.collect::<Vec<_>>())
    });
    let backends = results.iter().map(|stored| Some(stored.backend.clone()));
    let backends = ("backend".to_owned(), backends.collect());
    let differs = |(_, values): &(String, Vec<_>)| values.windows(2).any(|pair| pair[0] != pair[1]);
    let mut differing: BTreeMap<_, _> = plans.chain([backends]).filter(differs).collect();

    // Files with the same contents are the same, wherever they are.
    for (file, hash) in [
        ("workload.file", "workload.found.sha256"),
        ("replication.file", "replication.declared.source_hash"),
    ] {
        if results.iter().all(|stored| stored.plan.contains_key(hash))
            && !differing.contains_key(hash)
        {
            differing.remove(file);
        }
    }
    differing
}

/// The cells that all results have, each with its runs in every result. If every result has one cell, their names may differ.
fn common_cells(results: &[StoredResult]) -> anyhow::Result<Vec<(String, RunsByCell)>> {
    if results.iter().all(|stored| stored.cells.len() == 1) {
        let samples = results.iter().map(|stored| {
            let (_label, runs) = &stored.cells[0];
            runs.clone()
        });
        return Ok(vec![(String::new(), samples.collect())]);
    }
    let names = results[0].cells.iter().map(|(name, _)| name);
    let cells = names.filter_map(|name| {
        let runs_in = |stored: &StoredResult| {
            let mut cells = stored.cells.iter();
            cells
                .find(|(other, _)| other == name)
                .map(|(_, runs)| runs.clone())
        };
        let samples: Option<Vec<_>> = results.iter().map(runs_in).collect();
        Some((name.clone(), samples?))
    });
    let cells: Vec<_> = cells.collect();
    if cells.is_empty() {
        let listed = results.iter().map(|stored| {
            let names: Vec<_> = stored
                .cells
                .iter()
                .map(|(name, _)| format!("“{name}”"))
                .collect();
            format!("{} has {}", stored.folder.display(), names.join(", "))
        });
        let listed: Vec<_> = listed.collect();
        bail!("the results have no cell in common: {}", listed.join("; "));
    }
    Ok(cells)
}

/// Describes the comparison as if it were a sweep, with one cell for each of the compared results.
fn facts(
    plan: String,
    results: &[StoredResult],
    labels: &[String],
    about: &[String],
    samples: &[BTreeMap<u64, RunSummary>],
) -> anyhow::Result<SweepFacts> {
    for (stored, runs) in results.iter().zip(samples) {
        ensure!(
            !runs.is_empty(),
            "{} has no complete run of {plan}",
            stored.folder.display()
        );
    }
    let backends: BTreeSet<_> = results
        .iter()
        .map(|stored| stored.backend.as_str())
        .collect();
    let seeds: BTreeSet<u64> = samples
        .iter()
        .flat_map(|runs| runs.keys().copied())
        .collect();
    let cells = labels.iter().enumerate().map(|(index, label)| Cell {
        label: label.clone(),
        slug: index.to_string(),
        cases: vec![index],
    });
    Ok(SweepFacts {
        plan,
        question: String::new(),
        backend: backends.into_iter().collect::<Vec<_>>().join(" and "),
        axes: vec![Axis {
            name: "result".to_owned(),
            cases: labels.to_vec(),
        }],
        independent: true,
        by_backend: false,
        seeds: seeds.into_iter().collect(),
        cells: cells.collect(),
        oracles: Vec::new(),
        report: about.to_vec(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(plan: &str, seeds: &[u64]) -> StoredResult {
        let runs = seeds.iter().map(|seed| (*seed, RunSummary::default()));
        StoredResult {
            folder: PathBuf::from(format!("results/{}", seeds[0])),
            name: "mine".to_owned(),
            backend: "sim".to_owned(),
            commit: "abc".to_owned(),
            advice: FullFiguresAdvice::default(),
            plan: keys(plan).unwrap(),
            about: Vec::new(),
            verdicts: vec![Verdict::default()],
            cells: vec![(String::new(), runs.collect())],
        }
    }

    #[test]
    fn results_are_called_by_what_tells_them_apart() {
        let called = |all: &[StoredResult]| labels(all, &differing_keys(all));
        let one = "seed = 1\n[replication]\nr = 1\nw = 1\n";
        let two = "seed = 2\n[replication]\nr = 2\nw = 1\n";
        let by_setting = [stored(one, &[1]), stored(two, &[2])];
        assert_eq!(called(&by_setting), ["r = 1", "r = 2"]);
        let by_seed = [stored(one, &[1, 2, 3]), stored(one, &[4])];
        assert_eq!(called(&by_seed), ["3 seeds from 1 to 3", "seed 4"]);
        let mut same = [stored(one, &[1]), stored(one, &[1])];
        same[1].folder = PathBuf::from("results/other/9");
        assert_eq!(called(&same), ["1", "other/9"]);
        let many = "[[fault]]\nat = '1s'\n[[fault]]\nat = '2s'\n[client]\nrate = \
            3\n[handover]\nrate = 4\n";
        let other = [stored(many, &[1]), stored("", &[2])];
        assert_eq!(called(&other), ["with client", "without client"]);
        let keys: Vec<_> = differing_keys(&other).into_keys().collect();
        assert_eq!(
            keys,
            ["client.rate", "fault[0].at", "fault[1].at", "handover.rate"]
        );
        let mut by_program = other;
        by_program[1].commit = "def".to_owned();
        assert_eq!(called(&by_program), ["seed 1", "seed 2"]);
    }

    /// If this fails, results are called by a default that the user has never seen.
    #[test]
    fn a_strategy_names_a_result_and_its_options_do_not() {
        let called = |plans: [&str; 2]| {
            let all = plans.map(|plan| stored(plan, &[1]));
            labels(&all, &differing_keys(&all))
        };
        let clocks = [
            "versioning = { kind = 'vector', big_vclock = 50, prune = 'off' }",
            "versioning = { kind = 'last-write', clock = 'wall' }",
        ];
        assert_eq!(
            called(clocks),
            ["versioning = vector", "versioning = last-write"]
        );
        let repairs = [
            "repair = [{ kind = 'read' }]",
            "repair = [{ kind = 'read' }, { kind = 'hint', batch = 100 }]",
        ];
        assert_eq!(called(repairs), ["repair[1] = none", "repair[1] = hint"]);
        let faults = ["fault = [{ at = '1s', for = '2s', crash = 'n1' }]", ""];
        assert_eq!(called(faults), ["with fault[0]", "without fault[0]"]);
    }
}
