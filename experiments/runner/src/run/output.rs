//! Prints the figures of a single run or a measurement.

use super::{OutputFormat, style};
use tidemark_harness::run_dir::RunManifest;
use tidemark_metrics::oracle::RUNNING;
use tidemark_report::summary;
use tidemark_results::exit;
use tidemark_results::record::RunFolder;
use tidemark_results::record::analysis::Analysis;
use tidemark_support::name::shortened;
use tidemark_support::terminal::print;

/// Prints the summary of a single run or a measurement, as text or as JSON.
pub(super) fn say(
    (folder, record): (&RunFolder, &RunManifest),
    analysis: &Analysis,
    how: OutputFormat,
) -> anyhow::Result<()> {
    let figures = &analysis.figures;
    let prediction = analysis.prediction.as_ref();
    let verdict = &analysis.verdict;
    print(&match (how, folder.servers()?) {
        (OutputFormat::Json, None) => exit::json(figures, verdict)?,
        (OutputFormat::Json, Some(servers)) => {
            let mut json = serde_json::to_value(figures)?;
            json["servers"] = serde_json::to_value(servers)?;
            exit::json(&json, verdict)?
        }
        (OutputFormat::Text, servers) => {
            let prediction = prediction
                .map(|prediction| prediction.text())
                .unwrap_or_default();
            let question = &record.plan.question;
            let manifest = &record.manifest;
            let style = style();
            let oracles = summary::theory(&figures.oracles, style);
            let text = if record.backend == RUNNING {
                summary::measured(
                    figures,
                    (verdict, servers.as_ref()),
                    question,
                    manifest,
                    style,
                )
            } else {
                summary::text(figures, verdict, question, manifest, style)
            };
            let text = text + &summary::notes(&folder.all_notes(record)?);
            shortened(&(text + &oracles + &prediction + &summary::claims(verdict, |_| true, style)))
        }
    })
}
