//! Prints the results of a run or a sweep, as a summary or as JSON.

use crate::exit;
use crate::name::shortened;
use crate::record::analysis::Analysis;
use crate::record::simulated::OnlineResults;
use crate::record::{RunFolder, SweepFolder, SweepManifest, setup_of_run};
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::terminal::print;
use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::oracle::RUNNING;
use tidemark_metrics::sweep::RunsByCell;
use tidemark_metrics::sweep::doubt::WithDoubts;
use tidemark_report::overview::RunOverview;
use tidemark_report::style::ColourMode;
use tidemark_report::summary::{self, MeasurementOverview, RunQuestion, Verbosity};
use tidemark_report::sweep::SweepOverview;
use tidemark_verdict::Verdict;

/// How results are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputFormat {
    /// A summary for people to read.
    Text(Verbosity),
    /// JSON in the format of `metrics.json`.
    Json,
}

impl OutputFormat {
    /// Returns `Json` if `is_asked_for` is true, and otherwise a brief summary.
    #[must_use]
    pub const fn json(is_asked_for: bool) -> Self {
        Self::json_or(is_asked_for, Verbosity::Brief)
    }

    /// Returns `Json` if `is_asked_for` is true, and otherwise a summary of this `verbosity`.
    #[must_use]
    pub const fn json_or(is_asked_for: bool, verbosity: Verbosity) -> Self {
        if is_asked_for {
            Self::Json
        } else {
            Self::Text(verbosity)
        }
    }
}

/// Computes a run's figures, writes its files, prints its summary, and returns its verdict. `computed` has the results that were worked out
/// while the run was going on.
pub fn summarise_run(
    folder: &RunFolder,
    record: &RunManifest,
    computed: OnlineResults,
    format: OutputFormat,
) -> anyhow::Result<Verdict> {
    let analysis = folder.conclude(record, computed).class(ErrorClass::File)?;
    print(&match format {
        OutputFormat::Json => json_of_run(folder, &analysis)?,
        OutputFormat::Text(_) if record.backend == RUNNING => {
            text_of_measurement(folder, record, &analysis)?
        }
        OutputFormat::Text(verbosity) => text_of_run(folder, record, &analysis, verbosity)?,
    })?;
    Ok(analysis.verdict)
}

/// Computes a sweep's figures from its `samples`, writes its files, and prints its summary. Fails unless its goals and checks have held.
pub(super) fn summarise_sweep(
    folder: &SweepFolder,
    record: &SweepManifest,
    samples: &RunsByCell,
    format: OutputFormat,
) -> anyhow::Result<()> {
    let (figures, preface) = folder.conclude(record, samples).class(ErrorClass::File)?;
    let overview = SweepOverview {
        figures: &figures,
        samples,
        preface: &preface,
        manifest: &record.manifest,
    };
    print_sweep(overview, format)
}

/// Prints a sweep's summary. Fails unless its goals and checks have held.
pub(super) fn print_sweep(sweep: SweepOverview<'_>, format: OutputFormat) -> anyhow::Result<()> {
    let verdict = &sweep.preface.verdict;
    print(&match format {
        OutputFormat::Json => exit::json(
            &WithDoubts::new(sweep.figures, &sweep.preface.doubts),
            verdict,
        )?,
        OutputFormat::Text(verbosity) => sweep.outline(verbosity).text(style()),
    })?;
    exit::of(verdict)
}

/// Whether to print in colour: only on a terminal, and only if `NO_COLOR` is not set.
pub fn style() -> ColourMode {
    use std::io::IsTerminal as _;
    let is_plain = !std::io::stdout().is_terminal() || std::env::var_os("NO_COLOR").is_some();
    if is_plain {
        ColourMode::Plain
    } else {
        ColourMode::Colour
    }
}

fn text_of_run(
    folder: &RunFolder,
    record: &RunManifest,
    analysis: &Analysis,
    verbosity: Verbosity,
) -> anyhow::Result<String> {
    let overview = RunOverview {
        question: &record.plan.question,
        setup: &setup_of_run(record, &analysis.figures),
        figures: &analysis.figures,
        doubts: &analysis.doubts,
        verdict: &analysis.verdict,
        notes: &folder.all_notes(record)?,
        manifest: &record.manifest,
    };
    let mut outline = overview.outline(RunQuestion {
        report: &record.report,
        histograms: &folder.histograms()?,
        has_report: true,
        verbosity,
    });
    if let Some(prediction) = analysis
        .prediction
        .as_ref()
        .filter(|_| verbosity == Verbosity::Whole)
    {
        outline.append_text(&prediction.text());
    }
    Ok(shortened(&outline.text(style())))
}

fn text_of_measurement(
    folder: &RunFolder,
    record: &RunManifest,
    analysis: &Analysis,
) -> anyhow::Result<String> {
    let servers = folder.servers()?;
    let overview = MeasurementOverview {
        question: &record.plan.question,
        servers: servers.as_ref(),
        probes: Some(&analysis.figures),
        verdict: &analysis.verdict,
        appendix: &summary::notes(&folder.all_notes(record)?),
        folder: &record.manifest.folder,
        replay: &record.manifest.replay,
    };
    Ok(shortened(&summary::measured(overview, style())))
}

fn json_of_run(folder: &RunFolder, analysis: &Analysis) -> anyhow::Result<String> {
    let result = WithDoubts::new(&analysis.figures, &analysis.doubts);
    let Some(servers) = folder.servers()? else {
        return exit::json(&result, &analysis.verdict);
    };
    let mut json = serde_json::to_value(result)?;
    json["servers"] = serde_json::to_value(servers)?;
    exit::json(&json, &analysis.verdict)
}
