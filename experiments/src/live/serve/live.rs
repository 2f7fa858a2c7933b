//! The live view: its page, its stream of updates, and its buttons.

use super::{HttpError, ServerState, document, run_blocking, run_for_page};
use crate::live::control;
use anyhow::{Context as _, anyhow};
use axum::extract::{Form, Query, State};
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse as _, Redirect, Response};
use maud::{Markup, html};
use serde::Deserialize;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use tidemark_core::id::NodeId;
use tidemark_core::wire::ClusterFaultRequest;
use tidemark_harness::run_dir::RunManifest;
use tidemark_plan_language::describe;
use tidemark_runner::name::{read, shortened};
use tidemark_runner::record::{ClusterRecord, RunFolder, results};
use tidemark_store_interface::lock;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::WatchStream;

/// The parameters of the live view's requests. Each request uses only some of them.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct RunQuery {
    /// The run's folder, relative to the results folder.
    run: String,
    /// The name of the read to explain.
    read: String,
    /// The fault to add, written as in a plan.
    rule: String,
    /// The name of the fault to add.
    name: String,
}

/// Redirects to the live view of the newest run in progress, or to the list of results if there is none.
pub(super) async fn first(State(state): State<Arc<ServerState>>) -> Response {
    run_blocking(move || {
        let mut paths = results(&state.out).unwrap_or_default().into_iter();
        let running =
            paths.find(|path| RunFolder::open(path).is_ok_and(|(folder, _)| folder.is_running()));
        let target = running.map_or("/results".to_owned(), |run| {
            format!("/live?run={}", state.name(&run))
        });
        Ok(Redirect::to(&target).into_response())
    })
    .await
}

/// Serves the frame of the live view, which the script then fills from [`events`]. If the run is over, it redirects to the report, or says
/// how to get one.
///
/// The buttons come first in their column, and nothing above them changes. So they never move under the pointer.
pub(super) async fn page(
    State(state): State<Arc<ServerState>>,
    Query(query): Query<RunQuery>,
) -> Response {
    run_for_page(move || {
        let (folder, record) = RunFolder::open(&state.path(&query.run)?)?;
        let run = state.name(folder.path());
        if !folder.is_running() {
            return Ok(match report_url(&state, &folder) {
                Some(report) => Redirect::to(&report).into_response(),
                None => document(&record.name, &html! { h1 { (record.name) } p { (without_report(&record)) } }),
            });
        }
        let plan = &record.plan;
        let body = html! {
            header #live data-run=(run) data-ends-with-run[state.ends_with_run] {
                h1 { (record.name) }
                @if !plan.question.is_empty() { p { (plan.question) } }
                p.muted {
                    "Started with: " (describe::store(plan).join(", "))
                    @if let Some(legend) = describe::quorum_legend(plan) { " (" (legend) ")" }
                }
            }
            div.stage {
                section {
                    h2 { "Break it" }
                    (controls(&plan.members(), &run, is_controlled(&state, folder.path())))
                    h2 { "What clients see" }
                    div.timeline role="group" aria-label="Plots over time; use the arrow keys to move through them" {}
                }
                section {
                    div #cluster {}
                    h2 { "Active faults" }
                    ul #faults {}
                }
                section {
                    p #notice role="status" { noscript { "The live view needs JavaScript." } }
                    p #clock {}
                    div #calls {}
                    div #repair {}
                    h2 { "Which nodes are up" }
                    div #beliefs {}
                }
            }
            p.note.key {
                b { "Cut off" } " separates a node from the other nodes. "
                b { "Slow down" } " adds 200 ms to its links with them. "
                b { "Heal" } " ends the faults that you started."
            }
            p.note.key {
                "A read is " b { "stale" } " if it misses a write that was complete when the read started. "
                b { "Availability" } " is the share of operations that succeed. "
                b { "Siblings" } " are conflicting versions of a key that a read returns together. "
                "A plot is shaded while a fault or a change of members lasts."
            }
            h2 { "Why reads are stale" }
            div.stories {
                div {
                    ul #reads {}
                    p.note { "A name like c3.17 means operation 17 of client c3. The list shows at most one stale read per second. Click a read to keep its explanation on the page; click it again to see the newest read." }
                }
                pre #story tabindex="0" { "No read has been stale yet." }
            }
        };
        Ok(document(&record.name, &body))
    })
    .await
}

/// The URL of a run's report; `None` if it has none.
fn report_url(state: &ServerState, run: &RunFolder) -> Option<String> {
    let report = run.path().join("report.html");
    report
        .exists()
        .then(|| format!("/files/{}", state.name(&report)))
}

/// Says that a run is over, and where its report is.
fn ending(state: &ServerState, run: &RunFolder, record: &RunManifest) -> Markup {
    html! {
        @match report_url(state, run) {
            None => (without_report(record)),
            Some(_) if state.ends_with_run => { "The run is over. Its report is " code { (run.path().join("report.html").display()) } },
            Some(report) => { "The run is over. " a href=(report) { "Read its report." } },
        }
    }
}

/// Says how to get the report of a run whose process ended before it wrote one.
fn without_report(record: &RunManifest) -> Markup {
    html! { "The run ended without a report. To write one, run " code { (record.manifest.command_on_folder("observe")) } }
}

/// The buttons that add and heal faults. They are disabled unless `is_controlled`.
fn controls(nodes: &[NodeId], run: &str, is_controlled: bool) -> Markup {
    let action = format!("/live/fault?run={run}");
    let faults = |id: &NodeId| {
        [
            (
                "Cut off",
                "is cut off",
                format!(r#"partition = {{ isolate = "{id}" }}"#),
            ),
            (
                "Slow down",
                "is slow",
                format!(
                    r#"latency = {{ constant = "200ms" }}, links = ["{id} -> n*", "n* -> {id}"]"#
                ),
            ),
            ("Crash", "is down", format!(r#"crash = "{id}""#)),
        ]
    };
    html! {
        @if !is_controlled { p.note { "This run is view-only. To add faults from this page, start it with " code { "--live" } "." } }
        fieldset disabled[!is_controlled] {
            div.nodes { @for id in nodes {
                div.controls {
                    b { (id) }
                    @for (label, effect, rule) in faults(id) {
                        form method="post" action=(action) {
                            input type="hidden" name="name" value={ (id) " " (effect) };
                            input type="hidden" name="rule" value=(rule);
                            button aria-label={ (label) " " (id) } { (label) }
                        }
                    }
                }
            } }
            form.controls method="post" action=(action) {
                input name="rule" required aria-label="Any other fault, as in a plan" placeholder="e.g. loss = 0.3";
                button { "Add fault" }
            }
            form.controls method="post" action={ "/live/heal?run=" (run) } { button.heal { "Heal" } }
        }
        p.note #answer role="status" {}
    }
}

/// Streams the updates of a run as server-sent events, and ends with the event `over`, whose data is the notice for the page.
pub(super) async fn events(
    State(state): State<Arc<ServerState>>,
    Query(query): Query<RunQuery>,
) -> Response {
    run_blocking(move || {
        let path = state.path(&query.run)?;
        let (folder, record) = RunFolder::open(&path)?;
        let is_running = folder.is_running();
        let site = Arc::clone(&state);
        // The stream is lazy, so this looks for the report only when the run is over.
        let over = tokio_stream::once(()).map(move |()| {
            let notice = ending(&site, &folder, &record).into_string();
            Event::default().event("over").data(notice)
        });
        if !is_running {
            return Ok(Sse::new(over.map(Ok::<_, Infallible>)).into_response());
        }
        // A watch channel keeps only the latest update, so a slow browser skips updates instead of delaying the run.
        let updates = WatchStream::new(state.watchers.of(&path)?.updates.clone());
        let updates = updates.map(|update| Event::default().data(&*update));
        Ok(Sse::new(updates.chain(over).map(Ok::<_, Infallible>)).into_response())
    })
    .await
}

/// Explains why one read was stale.
pub(super) async fn story(
    State(state): State<Arc<ServerState>>,
    Query(query): Query<RunQuery>,
) -> Response {
    run_blocking(move || {
        let operation = read(&query.read).map_err(|error| anyhow!("{error}"))?;
        let story = state
            .watchers
            .of(&state.path(&query.run)?)?
            .state()
            .narrator
            .story(operation);
        let story = story.with_context(|| {
            format!("{} is no longer in memory; use `tidemark why`", query.read)
        })?;
        Ok(shortened(&story).into_response())
    })
    .await
}

/// Adds the fault of a submitted form to the run.
pub(super) async fn fault(
    State(state): State<Arc<ServerState>>,
    Query(query): Query<RunQuery>,
    Form(form): Form<RunQuery>,
) -> Response {
    run_blocking(move || {
        ensure_controlled(&state, &query)?;
        let _only_adder = lock(&state.adding_fault);
        let active = control::status(&state.out)?.faults;
        if active.iter().any(|fault| fault.name == form.name) {
            return Err(anyhow!("“{}” is already active.", form.name).into());
        }
        let request = ClusterFaultRequest {
            rule: form.rule,
            name: form.name,
            length: String::new(),
        };
        let fault = control::fault(&state.out, request)?
            .fault
            .unwrap_or_default();
        Ok(format!("Started: {}.", fault.name).into_response())
    })
    .await
}

/// Ends all faults that were added by hand.
pub(super) async fn heal(
    State(state): State<Arc<ServerState>>,
    Query(query): Query<RunQuery>,
) -> Response {
    run_blocking(move || {
        ensure_controlled(&state, &query)?;
        let message = match &control::heal(&state.out)?.faults[..] {
            [] => "No fault that you started is active.".to_owned(),
            faults => format!("Ended: {}.", faults.join(", ")),
        };
        Ok(message.into_response())
    })
    .await
}

/// Fails unless the run that the page shows accepts commands.
fn ensure_controlled(state: &ServerState, query: &RunQuery) -> Result<(), HttpError> {
    if is_controlled(state, &state.path(&query.run)?) {
        Ok(())
    } else {
        Err(anyhow!("the run is over, or is view-only").into())
    }
}

/// True if `run` is the run whose control service is recorded in the results folder, so that commands reach it.
fn is_controlled(state: &ServerState, run: &Path) -> bool {
    // The record's path is relative to where the run was started.
    let is_this_run = |record: ClusterRecord| {
        record.folder.file_name().is_some_and(|name| {
            state.out.join(&record.plan).join(name).canonicalize().ok() == run.canonicalize().ok()
        })
    };
    ClusterRecord::read(&state.out).is_ok_and(is_this_run)
}
