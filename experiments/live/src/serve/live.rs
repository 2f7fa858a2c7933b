//! The live view: its page, its stream of updates, and its buttons.

use super::{HttpError, ServerState, aside, document, view};
use crate::control;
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
use tidemark_results::record::{ClusterRecord, RunFolder, results};
use tidemark_support::name::{read, shortened};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::WatchStream;

/// The parameters of all requests about a run.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct RunQuery {
    run: String,
    read: String,
    rule: String,
    name: String,
}

/// Leads to the newest run that is going on.
pub(super) async fn first(State(site): State<Arc<ServerState>>) -> Response {
    aside(move || {
        let mut all = results(&site.out).unwrap_or_default().into_iter();
        let running =
            all.find(|path| RunFolder::open(path).is_ok_and(|(folder, _)| folder.is_running()));
        let to = running.map_or("/results".to_owned(), |run| {
            format!("/live?run={}", site.name(&run))
        });
        Ok(Redirect::to(&to).into_response())
    })
    .await
}

pub(super) async fn page(
    State(site): State<Arc<ServerState>>,
    Query(asked): Query<RunQuery>,
) -> Response {
    aside(move || {
        let (folder, record) = RunFolder::open(&site.path(&asked.run)?)?;
        let run = site.name(folder.path());
        let report = format!("/files/{run}/report.html");
        if !folder.is_running() {
            return Ok(Redirect::to(&report).into_response());
        }
        let plan = &record.plan;
        let body = html! {
            header #live data-run=(run) {
                h1 { (record.name) }
                p.muted { (plan.question) " " span #clock {} }
                p #notice role="status" data-report=(report) { noscript { "The live view needs JavaScript." } }
            }
            div.columns {
                section {
                    h2 { "Cluster" }
                    (view::ring(plan))
                    p.legend { "Links: " @for (_, word) in view::STATES { span class=(word) { (word) } " " } @if view::has_shares(plan) { br; "Arcs: each node's share of the keys" } }
                }
                section {
                    h2 { "Break it" }
                    (controls(&plan.members(), &run, is_controlled(&site, folder.path())))
                }
                section {
                    h2 { "What nodes believe" }
                    div #beliefs {}
                    h2 { "Active faults" }
                    ul #faults {}
                }
            }
            h2 { "What clients see" }
            div.timeline role="group" aria-label="Plots over time; use the arrow keys to move through them" {}
            div #calls {}
            h2 { "Why reads are stale" }
            div.stories {
                div {
                    ul #reads {}
                    p.note { "The list shows at most one stale read per second. Click a read to pin its story; click it again to follow the newest." }
                }
                pre #story tabindex="0" { "No read has been stale yet." }
            }
        };
        Ok(document(&record.name, &body))
    })
    .await
}

fn controls(members: &[NodeId], run: &str, is_controlled: bool) -> Markup {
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
        @if !is_controlled { p.note { "This run is view-only. To inject faults, start it with " code { "--live" } "." } }
        fieldset disabled[!is_controlled] {
            @for id in members {
                div.controls {
                    b { (id) }
                    @for (label, state, rule) in faults(id) {
                        form method="post" action=(action) {
                            input type="hidden" name="name" value={ (id) " " (state) };
                            input type="hidden" name="rule" value=(rule);
                            button aria-label={ (label) " " (id) } { (label) }
                        }
                    }
                }
            }
            form.controls method="post" action=(action) {
                input name="rule" required aria-label="Any other fault, as in a plan" placeholder=r#"loss = 0.3, links = "peers""#;
                button { "Add fault" }
            }
            form.controls method="post" action={ "/live/heal?run=" (run) } { button.heal { "Heal" } }
        }
        p.note #answer role="status" {}
    }
}

pub(super) async fn events(
    State(site): State<Arc<ServerState>>,
    Query(asked): Query<RunQuery>,
) -> Response {
    aside(move || {
        let over = tokio_stream::once(Event::default().event("over").data("over"));
        let path = site.path(&asked.run)?;
        if !RunFolder::open(&path)?.0.is_running() {
            return Ok(Sse::new(over.map(Ok::<_, Infallible>)).into_response());
        }
        // A browser that is slow skips updates.
        let updates = WatchStream::new(site.watchers.of(&path)?.updates.clone());
        let updates = updates.map(|update| Event::default().data(&*update));
        Ok(Sse::new(updates.chain(over).map(Ok::<_, Infallible>)).into_response())
    })
    .await
}

pub(super) async fn story(
    State(site): State<Arc<ServerState>>,
    Query(asked): Query<RunQuery>,
) -> Response {
    aside(move || {
        let operation = read(&asked.read).map_err(|error| anyhow!("{error}"))?;
        let story = site
            .watchers
            .of(&site.path(&asked.run)?)?
            .seen()
            .narrator
            .story(operation);
        let story = story.with_context(|| {
            format!("{} is no longer in memory; use `tidemark why`", asked.read)
        })?;
        Ok(shortened(&story).into_response())
    })
    .await
}

pub(super) async fn fault(
    State(site): State<Arc<ServerState>>,
    Query(asked): Query<RunQuery>,
    Form(form): Form<RunQuery>,
) -> Response {
    aside(move || {
        control(&site, &asked)?;
        let active = control::status(&site.out)?.faults;
        if active.iter().any(|fault| fault.name == form.name) {
            return Err(anyhow!("“{}” is already active.", form.name).into());
        }
        let request = ClusterFaultRequest {
            rule: form.rule,
            name: form.name,
            length: String::new(),
        };
        let fault = control::fault(&site.out, request)?
            .fault
            .unwrap_or_default();
        Ok(format!("Started: {}.", fault.name).into_response())
    })
    .await
}

pub(super) async fn heal(
    State(site): State<Arc<ServerState>>,
    Query(asked): Query<RunQuery>,
) -> Response {
    aside(move || {
        control(&site, &asked)?;
        let said = match &control::heal(&site.out)?.faults[..] {
            [] => "There are no manual faults to heal.".to_owned(),
            faults => format!("Ended: {}.", faults.join(", ")),
        };
        Ok(said.into_response())
    })
    .await
}

/// Fails unless orders to the results folder's cluster reach the run that the page shows.
fn control(site: &ServerState, asked: &RunQuery) -> Result<(), HttpError> {
    match is_controlled(site, &site.path(&asked.run)?) {
        true => Ok(()),
        false => Err(anyhow!("the run is over, or is view-only").into()),
    }
}

fn is_controlled(site: &ServerState, run: &Path) -> bool {
    // The record's path is relative to where the run was started.
    let is_its = |up: ClusterRecord| {
        up.folder.file_name().is_some_and(|name| {
            site.out.join(&up.plan).join(name).canonicalize().ok() == run.canonicalize().ok()
        })
    };
    ClusterRecord::read(&site.out).is_ok_and(is_its)
}
