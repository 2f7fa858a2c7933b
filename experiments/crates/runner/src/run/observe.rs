//! Prints the figures of a sweep or of stored results, and judges a stored sweep by other goals.

use super::OutputFormat;
use super::output::{print_sweep, summarise_run, summarise_sweep};
use crate::exit;
use crate::record::lean::FullFiguresAdvice;
use crate::record::simulated::OnlineResults;
use crate::record::{RunFolder, SweepFolder, SweepManifest};
use anyhow::anyhow;
use std::path::Path;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep::SweepFigures;
use tidemark_plan_language::{Goal, MetricName, UnresolvedPlan};
use tidemark_report::sweep::SweepOverview;

/// Recomputes the figures of a run or a sweep from its files, and prints them.
pub fn observe(path: &Path, format: OutputFormat) -> anyhow::Result<()> {
    if let Some((folder, record)) = SweepFolder::open(path) {
        let samples = folder.samples(&record).class(ErrorClass::File)?;
        return summarise_sweep(&folder, &record, &samples, format);
    }
    let (folder, record) = RunFolder::open(path).class(ErrorClass::File)?;
    exit::of(&summarise_run(
        &folder,
        &record,
        OnlineResults::default(),
        format,
    )?)
}

/// Judges a stored sweep by `goals` in place of its own, or shows the figures in `report` in place of its own, and prints the
/// result. No file is changed.
pub fn judge(
    path: &Path,
    goals: &[Goal],
    report: &[MetricName],
    format: OutputFormat,
) -> anyhow::Result<()> {
    let opened =
        SweepFolder::open(path).filter(|(_, record)| !record.sweep.independent || goals.is_empty());
    let Some((folder, mut record)) = opened else {
        let path = path.display();
        let error = match goals {
            [] => anyhow!(
                "--report works only for a sweep, and {path} is not one; its summary.csv has every figure"
            ),
            _ => anyhow!(
                "--goal works only for a sweep on one back-end, and {path} is not one; give the goal to `run`"
            ),
        };
        return Err(error).class(ErrorClass::Usage);
    };
    if !goals.is_empty() {
        record.sweep.oracles = oracles(&record, goals, path)?;
    }
    let mut facts = record.sweep.clone();
    if !report.is_empty() {
        facts.report = report
            .iter()
            .map(|metric| metric.name().to_owned())
            .collect();
    }
    let samples = folder.stored(&record).class(ErrorClass::File)?;
    let of_goals = facts.oracles.iter().map(|oracle| oracle.metric.clone());
    let names: Vec<_> = facts.report.iter().cloned().chain(of_goals).collect();
    let runs = samples.iter().flat_map(|cell| cell.values());
    FullFiguresAdvice::new(&record.manifest, record.history).ensure_computed(&names, runs)?;
    let mut figures = SweepFigures::new(facts, &samples);
    let preface = folder
        .preface(&record, &mut figures, &samples)
        .class(ErrorClass::File)?;
    let overview = SweepOverview {
        figures: &figures,
        samples: &samples,
        preface: &preface,
        manifest: &record.manifest,
    };
    print_sweep(overview, format)
}

/// The expected values and bounds against which a stored sweep's figures are checked, with `goals` in place of the plan's own goals.
fn oracles(record: &SweepManifest, goals: &[Goal], path: &Path) -> anyhow::Result<Vec<Oracle>> {
    // With `.` in front, a folder cannot be taken for the built-in plan of the same name.
    let result = Path::new(".").join(path);
    let draft = UnresolvedPlan::read(&result.to_string_lossy(), &[Goal::set(goals)])?;
    let mut oracles = draft.sweep(&record.sweep.backend)?.oracles;
    // The folder may hold only one cell of its plan.
    let is_stored = |label: &String| record.sweep.cells.iter().any(|cell| cell.label == *label);
    oracles.retain(|oracle| oracle.cell.as_ref().is_none_or(is_stored));
    if !oracles.iter().any(|oracle| oracle.goal) {
        let path = path.display();
        return Err(anyhow!(
            "{path} has none of the cells that the goals are about"
        ))
        .class(ErrorClass::Usage);
    }
    Ok(oracles)
}
