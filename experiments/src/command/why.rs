//! `tidemark why`.

#![expect(clippy::disallowed_methods, reason = "a shell: it waits")]

use super::cluster::ClusterFolder;
use super::run_code::RunCode;
use crate::live::interactive::node_selector::newest;
use anyhow::{Context as _, anyhow};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_console::terminal::{escaped, print};
use tidemark_core::clock::Clock;
use tidemark_core::event::{DetailLevel, Event, MultiKeyId};
use tidemark_core::id::OperationId;
use tidemark_history::Selection;
use tidemark_metrics::cause::Cause;
use tidemark_metrics::chains::DependencyTracker;
use tidemark_metrics::judge::{Lookahead, StalenessJudge};
use tidemark_metrics::multi_key::{MultiKeyVerdict, PartCollector, ReadAnomaly};
use tidemark_plan_language::{Plan, describe};
use tidemark_report::explain::{StorySubject, story_with_causes};
use tidemark_runner::layout::layout_of_run;
use tidemark_runner::name::{read, short, shortened};
use tidemark_runner::record::replay::{Replay, selected_events};
use tidemark_runner::record::{ClusterRecord, RunFolder, SweepFolder, choose_result};
use tidemark_store_interface::system::OWN;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The folder of a simulated run, or of a real one that kept all events (`--set events=all`); by default the running cluster's, or else the newest
    /// run's.
    run: Option<PathBuf>,
    /// The operation's name, like c3.17 or n2.7, or c3.17-20 for one with several keys.
    /// Default: what broke a promise, your last manual operation, or else the last fractured or stale read.
    #[arg(value_parser = read_subject)]
    operation: Option<StorySubject>,
    #[command(flatten)]
    of: ClusterFolder,
    #[command(flatten)]
    code: RunCode,
}

pub(super) fn execute(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let Arguments {
        run,
        operation,
        of,
        code,
    } = arguments;
    code.apply();
    // A single argument names an operation if it parses as one, and otherwise a run.
    let named_operation = match (run, operation) {
        (Some(word), None) => word.to_str().and_then(|word| read_subject(word).ok()),
        _ => None,
    };
    let run = if named_operation.is_some() {
        None
    } else {
        run.as_deref().map(choose_result)
    };
    if let Some(run) = run.as_ref().filter(|run| !run.exists()) {
        let run = run.display();
        let neither =
            anyhow!("{run} is neither an operation, such as c3.17, nor the folder of a run");
        return Err(neither).class(ErrorClass::File);
    }
    let run = run.unwrap_or_else(|| newest(&of.out));
    explain(&run, operation.or(named_operation))?;
    Ok(ExitCode::SUCCESS)
}

/// Parses the name of an operation, or that of a multi-key operation, which ends with the number of its last part.
fn read_subject(name: &str) -> anyhow::Result<StorySubject> {
    let range = name
        .split_once('-')
        .and_then(|(first, last)| Some((first, first.split_once('.')?.0, last)));
    let Some((first, issuer, last)) = range else {
        return Ok(StorySubject::Operation(read(name)?));
    };
    // Both ends may be short names, which `MultiKeyId` cannot parse.
    let first = read(first)?;
    let last = read(&format!("{issuer}.{last}"))?;
    let whole: MultiKeyId = format!("{first}-{}", last.sequence())
        .parse()
        .map_err(anyhow::Error::msg)?;
    Ok(StorySubject::MultiKey(whole))
}

/// Prints the explanation of an operation of a run. Without an operation, prints the run's counterexample if it has one, and otherwise
/// explains [`default_operation`].
pub(super) fn explain(run: &Path, operation: Option<StorySubject>) -> anyhow::Result<()> {
    let first_run = SweepFolder::open(run).and_then(|(sweep, record)| sweep.first_removed(&record));
    let (folder, record) =
        RunFolder::open(first_run.as_deref().unwrap_or(run)).class(ErrorClass::File)?;
    if operation.is_none()
        && let Some(counterexample) = folder.counterexample().class(ErrorClass::File)?
    {
        return print(&escaped(&counterexample.text()));
    }
    let plan = &record.plan;
    // Unless the history has every message, simulate the run again to get them.
    let replay = match (folder.has_history(), plan.events) {
        (true, DetailLevel::All) => None,
        // If the replay differs from the run, fall back on what the history has.
        (true, _) => Replay::of(&folder, &record).unwrap_or_default(),
        (false, _) => Replay::of(&folder, &record).class(ErrorClass::File)?,
    };
    let detail = replay.as_ref().map_or(plan.events, |_| DetailLevel::All);
    let events: &dyn Fn(&Selection) -> _ = match &replay {
        Some(replay) => &|selection| replay.selected_events(selection),
        None => &{
            let files = folder.history(&record).class(ErrorClass::File)?;
            move |selection| selected_events(&files, selection)
        },
    };
    let events_so_far = events(&Selection::All).class(ErrorClass::File)?;
    if let Some(first_run) = &first_run {
        let run = run.display();
        let first_run = first_run.display();
        tidemark_core::say!("{run} is a sweep; this is about its first run, {first_run}");
    }
    if plan.system.kind != OWN {
        let name = escaped(&program_of(plan));
        tidemark_core::say!("{name} reports no messages, so only a likely cause can be given");
    } else if detail != DetailLevel::All
        && record.backend == "sim"
        && let Err(refusal) = plan.check_consent()
    {
        tidemark_core::say!(
            "the history lacks messages, and they are not simulated again: {refusal}"
        );
    } else if detail != DetailLevel::All {
        let detail = serde_json::to_string(&detail)?;
        tidemark_core::say!(
            "this run has events = {detail}, but only \"all\" records every message"
        );
    }
    if let Some(wait) = time_until_reported(&folder, operation, events_so_far)? {
        std::thread::sleep(wait);
    }
    let operation = match operation {
        Some(operation) => operation,
        None => events(&Selection::WithoutMessages)
            .and_then(|events| default_operation(events, plan))
            .class(ErrorClass::File)?
            .map(StorySubject::Operation)
            .with_context(|| format!("no operation of {} has returned", run.display()))
            .class(ErrorClass::NotFound)?,
    };
    let story = story_with_causes(
        operation,
        plan.view(),
        plan.time_scale,
        &layout_of_run(plan, &folder).class(ErrorClass::File)?,
        events,
    )
    .class(ErrorClass::File)?;
    let not_found = || {
        let run = run.display();
        match operation {
            StorySubject::Operation(id) => {
                format!("{run} has no completed operation {}", short(id))
            }
            StorySubject::MultiKey(whole) => format!(
                "{run} has no completed operation {}; name one of its parts instead, such as {}",
                shortened(&whole.to_string()),
                short(whole.first)
            ),
        }
    };
    let (mut story, causes) = story.with_context(not_found).class(ErrorClass::NotFound)?;
    if plan.replication.is_protocol() && causes.contains(&Cause::Unmatched) {
        story += "\nNo message that carried the write there was lost or late: the protocol had not sent it yet, or held it back.\n";
    }
    let sites = describe::sites(plan);
    if !sites.is_empty() {
        story += &format!(
            "\nthe nodes of each site:\n  {}\n",
            escaped(&sites.join("\n  "))
        );
    }
    print(&shortened(&story))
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

/// How long to wait until a running cluster has reported all events of `operation`, or of its latest operation if that is `None`. Returns
/// `None` if there is no need to wait.
fn time_until_reported(
    folder: &RunFolder,
    operation: Option<StorySubject>,
    mut events: impl Iterator<Item = anyhow::Result<Event>>,
) -> anyhow::Result<Option<Duration>> {
    // The cluster's record is in the results folder. A plan's name, like `systems/riak`, may add several folders below that.
    let out = folder.path().canonicalize()?;
    let mut records = out
        .ancestors()
        .filter_map(|out| ClusterRecord::read(out).ok());
    let is_this_run =
        |record: &ClusterRecord| record.folder.canonicalize().is_ok_and(|path| path == out);
    let Some(record) = records.find(is_this_run) else {
        return Ok(None);
    };
    let returned = events.find_map(|event| match event {
        Ok(Event::Returned(finished))
            if operation.is_some_and(|subject| subject.includes(&finished)) =>
        {
            Some(finished.returned)
        }
        _ => None,
    });
    let ago = returned.map_or(Duration::ZERO, |returned| {
        Clock::since(record.epoch_ns)
            .elapsed()
            .saturating_sub(returned)
    });
    Ok(MAX_REPORT_DELAY.checked_sub(ago))
}

/// The operation to explain if the user names none: the last one in a cluster used by hand, or else the last fractured read, or else the
/// last stale read, or else the last operation.
fn default_operation(
    mut events: impl Iterator<Item = anyhow::Result<Event>>,
    plan: &Plan,
) -> anyhow::Result<Option<OperationId>> {
    let mut judge = StalenessJudge::new(plan.view());
    let mut last = None;
    let mut stale = None;
    let mut fractured = None;
    let mut parts = PartCollector::default();
    // Only causal snapshots need the dependencies between writes.
    let no_dependencies = DependencyTracker::default();
    let mut ahead = Lookahead::default();
    while let Some(event) = ahead.try_next(&mut judge, &mut events)? {
        judge.observe(&event);
        if let Event::Returned(operation) = event {
            last = Some(operation.id);
            if !judge.missed().is_empty() {
                stale = last;
            }
            if let Some(whole) = parts.add(&operation)
                && let Some(verdict) = MultiKeyVerdict::of(&whole, &judge, &no_dependencies)
                && let Some(witness) = verdict.finding(ReadAnomaly::Fractured).witness()
            {
                fractured = Some(witness.missed_by);
            }
        }
    }
    // Only a cluster of `cluster up` has no warm-up.
    let is_by_hand = plan.warmup.0.is_zero();
    Ok(if is_by_hand {
        last
    } else {
        fractured.or(stale).or(last)
    })
}

/// How long the events of an operation may take to reach a running cluster's history.
const MAX_REPORT_DELAY: Duration = Duration::from_secs(2);
