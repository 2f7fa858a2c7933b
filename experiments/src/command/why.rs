//! `tidemark why`.

#![expect(clippy::disallowed_methods, reason = "a shell: it waits")]

use super::cluster::ClusterFolder;
use anyhow::{Context as _, anyhow};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::{DetailLevel, Event};
use tidemark_core::id::OperationId;
use tidemark_live::interactive::node_selector::newest;
use tidemark_metrics::cause::Cause;
use tidemark_metrics::judge::{Lookahead, StalenessJudge};
use tidemark_plan::Plan;
use tidemark_report::explain::story_with_causes;
use tidemark_results::layout::layout;
use tidemark_results::record::replay::Replay;
use tidemark_results::record::{ClusterRecord, RunFolder, SweepFolder};
use tidemark_store::system::OWN;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::name::{read, short, shortened};
use tidemark_support::terminal::{escaped, print};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folder of a simulated run, or of a real one that kept all events (`--set events=all`); by default the running cluster's, or else the newest
    /// run's.
    run: Option<PathBuf>,
    /// The operation's name, like c3.17 or n2.7. Default: what broke a promise, your last manual operation, or else the last stale read.
    #[arg(value_parser = read)]
    operation: Option<OperationId>,
    #[command(flatten)]
    of: ClusterFolder,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { run, operation, of } = arguments;
    // A single word names an operation or a run.
    let word = run.as_ref().filter(|_| operation.is_none());
    let named = word.and_then(|word| read(word.to_str()?).ok());
    let run = run.clone().filter(|_| named.is_none());
    if let Some(run) = run.as_ref().filter(|run| !run.exists()) {
        let run = run.display();
        let neither =
            anyhow!("{run} is neither an operation, such as c3.17, nor the folder of a run");
        return Err(neither).class(ErrorClass::File);
    }
    let run = run.unwrap_or_else(|| newest(&of.out));
    explain(&run, operation.or(named))?;
    Ok(ExitCode::SUCCESS)
}

/// Explains an operation of a run, by default the [most interesting](chosen) one.
pub(super) fn explain(run: &Path, operation: Option<OperationId>) -> anyhow::Result<()> {
    let first = SweepFolder::open(run).and_then(|(sweep, record)| sweep.first_removed(&record));
    let (folder, record) =
        RunFolder::open(first.as_deref().unwrap_or(run)).class(ErrorClass::File)?;
    if operation.is_none()
        && let Some(found) = folder.counterexample().class(ErrorClass::File)?
    {
        return print(&escaped(&found.text()));
    }
    let plan = &record.plan;
    let replay = match (folder.has_history(), plan.events) {
        (true, DetailLevel::All) => None,
        // If the replay differs, the history still tells what it can.
        (true, _) => Replay::of(&folder, &record).unwrap_or_default(),
        (false, _) => Replay::of(&folder, &record).class(ErrorClass::File)?,
    };
    let kept = replay.as_ref().map_or(plan.events, |_| DetailLevel::All);
    let events = || {
        replay
            .as_ref()
            .map_or_else(|| folder.events(&record), Replay::events)
    };
    let so_far = events().class(ErrorClass::File)?;
    if let Some(first) = &first {
        let (run, first) = (run.display(), first.display());
        eprintln!("{run} is a sweep; this is about its first run, {first}");
    }
    if plan.system.kind != OWN {
        let name = escaped(&program_of(plan));
        eprintln!("{name} reports no messages, so only a likely cause can be given");
    } else if kept != DetailLevel::All {
        let kept = serde_json::to_string(&kept)?;
        eprintln!("this run has events = {kept}, but only \"all\" records every message");
    }
    if let Some(wait) = unreported(&folder, operation, so_far)? {
        std::thread::sleep(wait);
    }
    let operation = match operation {
        Some(operation) => operation,
        None => chosen(events().class(ErrorClass::File)?, plan)
            .class(ErrorClass::File)?
            .with_context(|| format!("no operation of {} has returned", run.display()))
            .class(ErrorClass::NotFound)?,
    };
    let told = story_with_causes(
        operation,
        plan.view(),
        plan.time_scale,
        &layout(plan),
        events,
    )
    .class(ErrorClass::File)?;
    let none = || {
        let (operation, run) = (short(operation), run.display());
        format!("{run} has no completed operation {operation}")
    };
    let (mut told, causes) = told.with_context(none).class(ErrorClass::NotFound)?;
    if plan.replication.is_protocol() && causes.contains(&Cause::Unmatched) {
        told += "\nNo message that carried the write there was lost or late: the protocol had not sent it yet, or held it back.\n";
    }
    print(&shortened(&told))
}

/// The command that started each node of another store, or the store's name if the plan does not give one.
fn program_of(plan: &Plan) -> String {
    let words = plan.system.options.get("command");
    let words = words.and_then(Value::as_array).into_iter().flatten();
    let words: Vec<_> = words.filter_map(Value::as_str).collect();
    match &words[..] {
        [] => plan.system.kind.clone(),
        [server, ..] if plan.system.kind == "command" => (*server).to_owned(),
        words => words.join(" "),
    }
}

/// How long to wait until a running cluster has reported all about an operation, or about the last one.
fn unreported(
    folder: &RunFolder,
    operation: Option<OperationId>,
    mut events: impl Iterator<Item = anyhow::Result<Event>>,
) -> anyhow::Result<Option<Duration>> {
    // The cluster's record is in the results folder. A plan's name, like `systems/riak`, may add several folders below that.
    let out = folder.path().canonicalize()?;
    let mut records = out
        .ancestors()
        .filter_map(|out| ClusterRecord::read(out).ok());
    let Some(up) = records.find(|up| up.folder.canonicalize().is_ok_and(|up| up == out)) else {
        return Ok(None);
    };
    let returned = events.find_map(|event| match event {
        Ok(Event::Returned(it)) if Some(it.id) == operation => Some(it.returned),
        _ => None,
    });
    let ago = returned.map_or(Duration::ZERO, |returned| {
        Clock::since(up.epoch_ns).elapsed().saturating_sub(returned)
    });
    Ok(REPORTED_WITHIN.checked_sub(ago))
}

/// The last operation if it was made by hand, or else the last stale read if there is one.
fn chosen(
    mut events: impl Iterator<Item = anyhow::Result<Event>>,
    plan: &Plan,
) -> anyhow::Result<Option<OperationId>> {
    let mut judge = StalenessJudge::new(plan.view());
    let (mut last, mut stale) = (None, None);
    let mut ahead = Lookahead::default();
    while let Some(event) = ahead.try_next(&mut judge, &mut events)? {
        judge.observe(&event);
        if let Event::Returned(operation) = event {
            last = Some(operation.id);
            stale = last.filter(|_| !judge.missed().is_empty()).or(stale);
        }
    }
    // Only a cluster that is kept up has no warm-up.
    let by_hand = last.filter(|_| plan.warmup.0.is_zero());
    Ok(by_hand.or(stale).or(last))
}

const REPORTED_WITHIN: Duration = Duration::from_secs(2);
