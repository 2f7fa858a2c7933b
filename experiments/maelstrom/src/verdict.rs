//! Judges a workload that has ended: its incidents, its claims, and the evidence for a failure.

use crate::availability;
use crate::driver::claim;
use crate::evidence::Evidence;
use crate::figures::TestMetrics;
use crate::history::{CheckResult, Operation, STOPPED, Violation};
use crate::network::{MOST_TOLD, Partition};
use crate::staleness::Staleness;
use crate::suite::WorkloadSuite;
use crate::world::World;
use std::path::Path;
use std::time::Duration;
use tidemark_real::programs::journal::Journal;
use tidemark_stats::words::number;
use tidemark_verdict::{
    Chances, ClaimSource, Incident, NotJudgedReason, Overload, ReasonKind, Status, Verdict,
};

pub(crate) struct Analysis {
    pub(crate) verdict: Verdict,
    /// Of the first promise that is broken.
    pub(crate) failure: Option<Evidence>,
    /// `None` if the test stopped at a wrong answer.
    pub(crate) figures: Option<TestMetrics>,
    pub(crate) notes: Vec<String>,
}

impl Analysis {
    pub(crate) fn of(
        world: &World<'_>,
        suite: &WorkloadSuite<'_>,
        (figures, overload): (Option<TestMetrics>, Option<Overload>),
        folder: &Path,
    ) -> anyhow::Result<Self> {
        let (history, workload) = (&world.clients.history, &world.clients.workload);
        let (settings, partitions) = (&suite.settings, &world.network.partitions);
        let is_whole = world.clients.failure.is_none();
        let silent = availability::silent_nodes(history, partitions).into_iter();
        let silent = silent.map(|node| Incident::SilentNode {
            node: settings.nodes[node].clone(),
        });
        let idle = (settings.partitions.is_some() && world.network.is_idle()).then(|| {
            Incident::IdleFault {
                fault: PARTITION.to_owned(),
            }
        });
        let incidents = silent.chain(idle).filter(|_| is_whole);
        let mut verdict = Verdict::new(
            overload
                .map(Incident::Overload)
                .into_iter()
                .chain(incidents),
        );
        let (answers, served) = match world.clients.failure.clone() {
            Some(failure) => (
                CheckResult::Wrong(failure),
                CheckResult::unknown(ReasonKind::CutShort, STOPPED, "mend that answer"),
            ),
            None => {
                let served = availability::judge(
                    history,
                    partitions,
                    settings.availability.or(workload.availability()),
                );
                (workload.judge(history).given(&served), served)
            }
        };
        let chances = chances(world, suite);
        let mut failure = None;
        for (statement, finding) in [(suite.workload.about, answers), (SERVED, served)] {
            let mut found = None;
            let mut chances = chances.clone();
            if let Some(cause) = workload.gap(history).filter(|_| statement != SERVED) {
                chances.withdraw(
                    None,
                    NotJudgedReason::new(
                        ReasonKind::NoOpportunity,
                        cause,
                        "serve those requests, or raise --rate",
                    ),
                );
            }
            let explain = |failure| {
                Ok(found
                    .insert(evidence(failure, history, &world.network.cuts(), folder)?)
                    .to_string())
            };
            if let Status::Broken { .. } = verdict.judge(
                ClaimSource::Promise,
                claim(statement, (finding, chances), explain)?,
            ) {
                failure = failure.or(found);
            }
        }
        for goal in &suite.goals {
            verdict.judge(
                ClaimSource::Goal,
                goal.claim(figures.as_ref(), chances.clone()),
            );
        }
        let mut notes = figures
            .as_ref()
            .map(|it| notes(world, suite, it))
            .unwrap_or_default();
        if Journal::is_cut_short(folder) {
            notes.push("The later messages between nodes are missing in messages.jsonl, because it is full.".to_owned());
        }
        Ok(Self {
            verdict,
            failure,
            figures,
            notes,
        })
    }
}

/// `None` if the test stopped at a wrong answer.
pub(crate) fn figures(world: &World<'_>) -> Option<TestMetrics> {
    let clients = Some(&world.clients).filter(|it| it.failure.is_none())?;
    let sightings = clients.workload.sightings(&clients.history);
    let staleness = sightings.map(|it| Staleness::of(&it, &clients.history, &world.network.cuts()));
    let load = (
        clients.load.0,
        clients.has_probed().then_some(clients.load.1),
    );
    Some(TestMetrics::new(
        &clients.history,
        load,
        world.between_servers,
        staleness,
    ))
}

/// The requests that were served: by each node that is meant to, and since the first partition that lost a message.
fn chances(world: &World<'_>, suite: &WorkloadSuite<'_>) -> Chances {
    let (history, network) = (&world.clients.history, &world.network);
    let name = |node: usize| suite.settings.nodes[node].clone();
    let served = availability::counted(history)
        .map(|it| it.1)
        .filter(|it| it.is_served());
    let mut chances = Chances::new(served.clone().count() as u64, "answers");
    for operation in served.clone() {
        *chances.nodes.entry(name(operation.node)).or_default() += 1;
    }
    let silent = availability::silent_nodes(history, &network.partitions);
    chances
        .nodes
        .extend(silent.into_iter().map(|node| (name(node), 0)));
    if let Some(first) = network.cuts().first() {
        let later = served.filter(|it| it.start.at >= first.from);
        chances
            .faults
            .insert(PARTITION.to_owned(), later.count() as u64);
    } else if suite.settings.partitions.is_some() && !network.is_unused() {
        let fault = PARTITION.to_owned();
        chances.withdraw(Some(PARTITION), Incident::IdleFault { fault }.obstacle());
    }
    chances
}

/// `partitions` are those that lost a message.
fn evidence(
    failure: Violation,
    history: &[Operation],
    partitions: &[Partition],
    folder: &Path,
) -> anyhow::Result<Evidence> {
    let names: Vec<_> = failure
        .operations
        .iter()
        .map(|id| history[*id].name.clone())
        .collect();
    let mut evidence = Evidence::gather(
        folder,
        failure.sentence,
        &names,
        failure.traced.map(Into::into).as_ref(),
    )?;
    let (from, until) = evidence.span;
    let meanwhile = || partitions.iter().filter(|it| it.overlaps(from, until));
    let mut behind: Vec<_> = meanwhile()
        .filter(|it| evidence.losses().any(|at| it.overlaps(at, at)))
        .collect();
    if behind.is_empty() {
        behind = meanwhile().collect();
    }
    // A partition that has ended may have left the nodes with different states.
    behind.extend(
        partitions
            .iter()
            .rfind(|it| it.from <= from)
            .filter(|_| behind.is_empty()),
    );
    let end = history.last().map_or(Duration::ZERO, |last| last.end.at);
    evidence.faults.extend(
        behind
            .is_empty()
            .then(|| "The network had lost no message.".to_owned()),
    );
    evidence
        .faults
        .extend(behind.iter().take(MOST_TOLD).map(|it| it.sentence(end)));
    Ok(evidence)
}

fn notes(world: &World<'_>, suite: &WorkloadSuite<'_>, figures: &TestMetrics) -> Vec<String> {
    let (settings, clients) = (&suite.settings, &world.clients);
    let mut notes = clients.workload.notes();
    notes.extend(world.notes.values().chain(clients.notes.values()).cloned());
    if settings.partitions.is_some() && world.network.is_unused() {
        notes.push(
            "The nodes sent each other no message, so no partition could affect them.".to_owned(),
        );
    }
    if let Some(Staleness {
        stride: stride @ 2..,
        ..
    }) = figures.staleness
    {
        notes.push(format!(
            "The figures of staleness rest on one read in {stride}."
        ));
    }
    if figures.has_converged()
        && figures.converged.is_none()
        && suite.probes.is_none()
        && !world.host.is_virtual()
    {
        notes.push("To measure the time to converge in a second run, add --probes.".to_owned());
    }
    let expected = settings.rate * settings.time_limit.as_secs_f64();
    if let Some(rate) = figures
        .rate
        .filter(|rate| *rate < BEHIND * settings.rate && expected >= MANY)
    {
        notes.push(format!("The clients reached {} of {} operations per second, because each waits for its answer. Raise --concurrency for more.", number(rate), number(settings.rate)));
    }
    notes
}

const PARTITION: &str = "partition";
const SERVED: &str = "requests are served";
/// Below this share of the rate, and with this many operations, chance does not explain it.
const BEHIND: f64 = 0.8;
const MANY: f64 = 100.0;
