//! The pages about results: a list with a filter, two results side by side, and their files.

use super::{HttpError, ServerState, document, run_for_page};
use anyhow::anyhow;
use axum::body::Body;
use axum::extract::{Path as UrlPath, Query, State};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use maud::html;
use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use tidemark_report::style::ColourMode;
use tidemark_report::summary::Verbosity;
use tidemark_runner::compare::JudgedComparison;
use tidemark_runner::record::{RunFolder, SweepFolder, results};
use tidemark_stats::words::{counted, percent};
use tokio_stream::wrappers::ReceiverStream;

type QueryParameters = Query<Vec<(String, String)>>;

/// A run or a sweep in the list of results.
struct ResultRow {
    /// The folder, relative to the results folder.
    name: String,
    plan: String,
    started: String,
    /// A short description for the list: the back-end, and either the seed of a run or the size of a sweep.
    about: String,
    question: String,
    /// The command that produced the result. It tells runs of the same plan apart.
    replay: String,
    figures: String,
    state: ResultState,
}

/// How far a result has got.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ResultState {
    Running,
    /// The run's process ended before it wrote the report.
    Unreported,
    Reported,
}

/// Serves the list of results that contain every word of the parameter `filter`.
pub(super) async fn list(
    State(site): State<Arc<ServerState>>,
    Query(parameters): QueryParameters,
) -> Response {
    run_for_page(move || {
        let filter = values(&parameters, "filter").next().unwrap_or_default();
        let words: Vec<_> = filter.split_whitespace().map(str::to_lowercase).collect();
        let paths = site.out.exists().then(|| results(&site.out)).transpose()?.unwrap_or_default();
        let rows = paths.iter().filter_map(|path| Some((path, ResultRow::of(&site, path)?)));
        let rows = rows.filter(|(_, row)| words.iter().all(|word| row.text().contains(word)));
        let rows: Vec<_> = rows.take(MAX_ROWS).map(|(path, row)| row.with_figures(path)).collect();
        let body = html! {
            h1 { "Results" }
            form.controls role="search" {
                input #filter type="search" name="filter" value=(filter) aria-label="Filter" placeholder="plan, back-end, date or setting";
                button { "Filter" }
            }
            p #nothing hidden[!rows.is_empty()] {
                @if rows.is_empty() && words.is_empty() {
                    "There are no results yet. To watch a run, start " code { "tidemark run classroom --live" } "."
                } @else { "No result matches the filter." }
            }
            @if !rows.is_empty() {
                form action="/compare" {
                    ul.results { @for row in &rows { li data-text=(row.text()) {
                        input type="checkbox" name="result" value=(row.name) disabled[row.state != ResultState::Reported] aria-label={ "Compare " (row.plan) " of " (row.started) };
                        div {
                            @let name = site.name(Path::new(&row.name));
                            a href=(if row.state == ResultState::Reported { format!("/files/{name}/report.html") } else { format!("/live?run={name}") }) { b { (row.plan) } }
                            " " span.muted { (row.about) " · " (row.started) }
                            p { (row.question) }
                            p.muted { code { (row.replay) } }
                        }
                        span.leader[row.state == ResultState::Running] { (row.figures) }
                    } } }
                    div.controls.sticky { button #compare { "Compare the two checked results" } }
                }
                @if rows.len() == MAX_ROWS { p.note { "These are the newest " (MAX_ROWS) ". Use the filter to find older ones." } }
            }
        };
        Ok(document("Results", &body))
    })
    .await
}

impl ResultRow {
    /// Builds the entry in the list of results for the folder `path`; `None` if there is nothing to show of it yet.
    fn of(site: &ServerState, path: &Path) -> Option<Self> {
        let name = path.strip_prefix(&site.out).ok()?;
        let reported = path
            .join("report.html")
            .exists()
            .then_some(ResultState::Reported);
        let (about, question, manifest, state) =
            match (SweepFolder::open(path), RunFolder::open(path)) {
                (Some((_, record)), _) => {
                    let sweep = record.sweep;
                    let [cells, seeds] =
                        [(sweep.cells.len(), "cells"), (sweep.seeds.len(), "seeds")]
                            .map(|(count, nouns)| counted(count as u64, nouns));
                    (
                        format!("{} · {cells} · {seeds}", sweep.backend),
                        sweep.question,
                        Some(record.manifest),
                        reported?,
                    )
                }
                (None, Ok((folder, run))) => (
                    format!("{} · seed {}", run.backend, run.plan.seed),
                    run.plan.question,
                    Some(run.manifest),
                    if folder.is_running() {
                        ResultState::Running
                    } else {
                        reported.or(folder.has_history().then_some(ResultState::Unreported))?
                    },
                ),
                (None, Err(_)) => ("several sweeps".to_owned(), String::new(), None, reported?),
            };
        let folder = name.file_name()?.to_str()?;
        // A result's folder is named after its start: ten characters for the day, a separator, and eight for the time.
        let day = folder.get(..10)?;
        let time = folder.get(11..19)?.replace('-', ":");
        let figures = match state {
            ResultState::Running => "running",
            ResultState::Unreported => "ended without a report",
            ResultState::Reported => "",
        };
        Some(Self {
            name: name.to_string_lossy().into_owned(),
            plan: name.parent().unwrap_or(name).to_string_lossy().into_owned(),
            started: format!("{day} {time} UTC"),
            about,
            question,
            replay: manifest.map(|manifest| manifest.replay).unwrap_or_default(),
            figures: figures.to_owned(),
            state,
        })
    }

    /// Adds the shares of stale reads and successful operations, if the result is a run that has figures.
    fn with_figures(mut self, path: &Path) -> Self {
        if let Ok(figures) = RunFolder::open(path).and_then(|(folder, _)| folder.figures()) {
            let shares = [
                (&figures.share("stale"), "reads", "stale"),
                (&figures.share("availability"), "operations", "succeeded"),
            ];
            let shares = shares.into_iter().filter_map(|(rate, nouns, word)| {
                Some(format!(
                    "{} of {} {word}",
                    percent(rate.share?),
                    counted(rate.of, nouns)
                ))
            });
            self.figures = shares.collect::<Vec<_>>().join("\n");
        }
        self
    }

    /// The text that the filter searches, in lower case.
    fn text(&self) -> String {
        [
            &self.plan,
            &self.started,
            &self.about,
            &self.question,
            &self.replay,
        ]
        .map(|text| text.to_lowercase())
        .join(" ")
    }
}

/// Serves a comparison of the two results that the `result` parameters name.
pub(super) async fn compare(
    State(site): State<Arc<ServerState>>,
    Query(parameters): QueryParameters,
) -> Response {
    run_for_page(move || {
        let mut paths = values(&parameters, "result").map(|name| site.path(name)).collect::<Result<Vec<_>, _>>()?;
        if paths.len() != 2 {
            return Err(anyhow!("check exactly two results to compare them; you checked {}", paths.len()).into());
        }
        // The list has the newest first, but the older one is the baseline.
        paths.reverse();
        let text = JudgedComparison::of(&paths, &[], &[]).map(|judged| judged.text(Verbosity::Brief, ColourMode::Plain));
        let body = html! {
            h1 { "Side by side" }
            pre.table tabindex="0" { (text.unwrap_or_else(|error| format!("Their figures cannot be compared: {error:#}"))) }
            div.pair { @for path in &paths {
                iframe src={ "/files/" (site.name(path)) "/report.html" } title={ "The report of " (site.name(path)) } {}
            } }
        };
        Ok(document("Side by side", &body))
    })
    .await
}

/// Serves a file from the results folder.
pub(super) async fn file(
    State(site): State<Arc<ServerState>>,
    UrlPath(name): UrlPath<String>,
) -> Response {
    run_for_page(move || {
        let path = site.path(&name)?;
        let file = std::fs::File::open(&path).ok();
        let Some(mut file) = file else {
            return Err(not_a_file(&name));
        };
        if !path.is_file() {
            return Err(not_a_file(&name));
        }
        let kind = match path.extension().and_then(|extension| extension.to_str()) {
            Some("html") => "text/html; charset=utf-8",
            Some("svg") => "image/svg+xml",
            Some("png") => "image/png",
            _ => "text/plain; charset=utf-8",
        };
        // Stream the file, because a history may have gigabytes.
        let (send, pieces) = tokio::sync::mpsc::channel(2);
        tokio::task::spawn_blocking(move || {
            loop {
                let mut piece = Vec::new();
                let read = (&mut file).take(CHUNK_BYTES).read_to_end(&mut piece);
                if matches!(read, Ok(0))
                    || send
                        .blocking_send(read.map(|_| Bytes::from(piece)))
                        .is_err()
                {
                    return;
                }
            }
        });
        // Results may come from anybody, so their scripts get an origin of their own, which cannot press the buttons.
        let headers = [
            ("content-type", kind),
            (
                "content-security-policy",
                "sandbox allow-scripts allow-modals",
            ),
        ];
        Ok((headers, Body::from_stream(ReceiverStream::new(pieces))).into_response())
    })
    .await
}

fn not_a_file(name: &str) -> HttpError {
    HttpError::from(anyhow!("{name:?} is not a file"))
}

/// The values of all query parameters with this name.
fn values<'a>(parameters: &'a [(String, String)], name: &'a str) -> impl Iterator<Item = &'a str> {
    let named = parameters.iter().filter(move |(key, _)| key == name);
    named.map(|(_, value)| value.as_str())
}

const MAX_ROWS: usize = 200;
const CHUNK_BYTES: u64 = 1 << 16;
