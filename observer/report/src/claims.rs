//! Turns figures into a verdict: a claim for each goal, each replica of a measurement and each pair of back-ends.

use crate::replicas::{MeasuredServers, ProblemKind};
use crate::{coverage, losses};
use tidemark_core::event::{DetailLevel, MachineChange};
use tidemark_metrics::figure::{DURING, FigureDefinition};
use tidemark_metrics::figures::Figures;
use tidemark_metrics::observe::oracles::is_incomplete;
use tidemark_metrics::oracle::{self, Oracle, OracleResult, PromiseCheck};
use tidemark_stats::words::count;
use tidemark_sweep::choice::ChoiceTable;
use tidemark_sweep::words::{estimate, expected};
use tidemark_sweep::{SweepFigures, parity};
use tidemark_verdict::{
    Chance, Chances, Claim, ClaimKind, ClaimSource, Coverage, Incident, NotJudgedReason,
    ReasonKind, Status, Verdict,
};

/// The verdict that follows from the figures of a run alone.
#[must_use]
pub fn of_figures(figures: &Figures) -> Verdict {
    of_run(
        coverage::begin(Some(figures), coverage::incidents(figures), &[]),
        &mut figures.oracles.clone(),
        &losses::sentences(&figures.loss_episodes),
    )
}

/// Judges the goals of a run. Those that are not judged become unknown in `oracles` too.
/// `losses` are the sentences that name its lost writes.
pub fn of_run<'a>(
    mut verdict: Verdict,
    oracles: impl IntoIterator<Item = &'a mut OracleResult>,
    losses: &[String],
) -> Verdict {
    let unrecovered = verdict.incidents().filter_map(unrecovered);
    let unrecovered = unrecovered.min_by_key(|it| !matches!(it.status, Status::Broken { .. }));
    if let Some(claim) = unrecovered {
        verdict.judge(ClaimSource::Promise, claim);
    }
    for checked in oracles.into_iter().filter(|it| it.oracle.goal) {
        let mut claim = goal(checked, &verdict.coverage);
        if let ("lost_writes", Status::Broken { evidence }) =
            (&*checked.oracle.metric, &mut claim.status)
        {
            evidence.extend(losses.iter().map(|it| format!("\n{it}")));
        }
        if matches!(
            verdict.judge(ClaimSource::Goal, claim),
            Status::NotJudged(_)
        ) {
            checked.verdict = oracle::Verdict::Unknown;
        }
    }
    verdict
}

/// Judges a sweep whose cells begin with these verdicts, and had these losses. In a sweep of choices, one choice that meets all goals is enough.
pub fn of_sweep(
    figures: &mut SweepFigures,
    parts: Vec<Verdict>,
    losses: &[Vec<String>],
) -> Verdict {
    let is_cut_short = parts
        .iter()
        .any(|it| it.incidents().any(|it| *it == Incident::CutShort));
    let (mut verdict, mut parts) = (Verdict::default(), parts.into_iter());
    let cells = &figures.facts.cells;
    for (index, cell) in cells.iter().enumerate() {
        let is_own = |it: &&mut OracleResult| match &it.oracle.cell {
            Some(label) if cells.iter().any(|known| known.label == *label) => *label == cell.label,
            _ => index == 0,
        };
        let own = figures.oracles.iter_mut().filter(is_own);
        let losses = losses.get(index).map(Vec::as_slice).unwrap_or_default();
        let part = of_run(
            parts.next().unwrap_or_else(coverage::of_estimates),
            own,
            losses,
        );
        verdict.include(if cells.len() > 1 { &cell.label } else { "" }, part);
    }
    if let Some(claim) = ChoiceTable::of(figures).as_ref().and_then(any_choice) {
        verdict.sum_up(ClaimSource::Goal, claim);
    }
    if let Some((result, said)) = parity(figures) {
        let status = match result {
            _ if is_cut_short => Status::NotJudged(Incident::CutShort.obstacle()),
            oracle::Verdict::Holds => {
                Status::held("", Chances::new(figures.facts.seeds.len() as u64, "seeds"))
            }
            oracle::Verdict::Fails => Status::broken(said),
            oracle::Verdict::Unknown => {
                Status::not_judged(ReasonKind::TooUncertain, said, MORE_DATA)
            }
        };
        // An idle fault or a busy machine is part of what the back-ends are compared in.
        verdict.add(
            ClaimSource::Check,
            Claim::new("the back-ends are equivalent", ClaimKind::Bound, status),
        );
    }
    verdict
}

/// Judges the goals for the lag, and whether a measurement of a running store is complete. A read-only one has no figures.
pub fn of_measurement(verdict: &mut Verdict, figures: Option<&Figures>, servers: &MeasuredServers) {
    for goal in &servers.goals {
        verdict.judge(ClaimSource::Goal, goal.claim(servers));
    }
    if let Some(figures) = figures {
        verdict.judge(ClaimSource::Check, few_failures(figures, servers));
    }
    let status = match servers.troubles().next() {
        Some((ProblemKind::Idle, cause)) => Status::not_judged(
            ReasonKind::NoOpportunity,
            cause,
            "measure for longer, or while the application writes",
        ),
        Some((ProblemKind::Ambiguous, cause)) => Status::not_judged(
            ReasonKind::TooUncertain,
            cause,
            "list these servers one by one",
        ),
        Some((ProblemKind::Behind, cause)) => {
            Status::not_judged(ReasonKind::NotSettled, cause, "raise --wait")
        }
        Some((_, cause)) => Status::not_judged(
            ReasonKind::NotSettled,
            cause,
            "measure again when all servers are up and replicate",
        ),
        None if servers.wait_ms().is_none() => Status::not_judged(
            ReasonKind::TooUncertain,
            "too few writes could be followed to tell the lag of every replica",
            "measure for longer",
        ),
        None => Status::held("", servers.chances()),
    };
    verdict.judge(
        ClaimSource::Check,
        Claim::new(
            "the lag of every replica is known",
            ClaimKind::Liveness,
            status,
        ),
    );
}

fn few_failures(figures: &Figures, servers: &MeasuredServers) -> Claim {
    let incomplete = |what: String| {
        let cause = format!("the measurement is incomplete: more than 1% of its {what} failed");
        Status::not_judged(
            ReasonKind::FailedOperations,
            cause,
            "mend what fails, or lower --rate",
        )
    };
    let mut shards = servers.primaries.iter().skip(1);
    let status = match shards.find(|it| 100 * it.failed > it.operations) {
        _ if is_incomplete(figures) => incomplete("reads or writes".to_owned()),
        Some(primary) => incomplete(format!("writes to {}", primary.name)),
        None => Status::held("", Chances::new(figures.whole.operations, "requests")),
    };
    Claim::new(
        "at most 1% of the reads and writes fail",
        ClaimKind::Liveness,
        status,
    )
}

/// A promise in the form that programs and stored results have, which lacks the kind of its obstacle.
#[must_use]
pub fn promise(check: &PromiseCheck) -> Claim {
    let status = match check.verdict {
        oracle::Verdict::Holds => Status::held("", Chances::new(check.chances, "checks")),
        oracle::Verdict::Fails => Status::broken(&check.reason),
        oracle::Verdict::Unknown => Status::not_judged(ReasonKind::Unrecorded, &check.reason, ""),
    };
    Claim::new(&check.promise, ClaimKind::Safety, status)
}

/// What a bound on this figure demands. That an anomaly never occurs is safety.
#[must_use]
pub fn property(metric: &str, is_never: bool) -> ClaimKind {
    let name = metric.split_once(DURING).map_or(metric, |(name, _)| name);
    let is_anomaly = FigureDefinition::named(name).is_some_and(|figure| figure.is_wrong)
        || ANOMALIES.iter().any(|word| name.contains(word));
    match () {
        () if is_never && is_anomaly => ClaimKind::Safety,
        () if name.contains("availab") => ClaimKind::Liveness,
        () => ClaimKind::Bound,
    }
}

/// A server may refuse to go on with a full disk or with damaged files, but must recover from a crash and from a power loss.
fn unrecovered(incident: &Incident) -> Option<Claim> {
    let is = |kind: &str, change: MachineChange| Some(kind) == change.fault();
    let cause = incident.obstacle().cause;
    let (fault, property, status) = match incident {
        Incident::ExitAfterFault {
            kind,
            has_lost_power: true,
            last_lines,
            ..
        } => {
            let quote = last_lines.iter().map(|line| format!("\n  {line}"));
            let status = match is(kind, MachineChange::LostPower) {
                true => Status::broken(cause + &String::from_iter(quote)),
                false => Status::not_judged(
                    ReasonKind::ExitAfterFault,
                    cause + " and a power loss",
                    "leave out one of the two",
                ),
            };
            ("power loss", ClaimKind::Safety, status)
        }
        Incident::HangAfterFault { kind, .. } if is(kind, MachineChange::LostPower) => {
            ("power loss", ClaimKind::Liveness, Status::broken(cause))
        }
        Incident::HangAfterFault { kind, .. } if is(kind, MachineChange::Crashed) => {
            ("crash", ClaimKind::Liveness, Status::broken(cause))
        }
        _ => return None,
    };
    Some(Claim::new(
        format!("every server recovers from a {fault}"),
        property,
        status,
    ))
}

/// The chances of a goal or a limit on a figure that rests on so many observations.
#[must_use]
pub fn chances_of(metric: &str, observations: u64, coverage: &Coverage) -> Chances {
    let kind = FigureDefinition::named(metric)
        .map(|it| it.chance())
        .unwrap_or_default();
    let mut chances = coverage.of(kind);
    let is_of_site = FigureDefinition::named(metric).is_some_and(|it| it.site().is_some());
    let is_general = kind == Chance::Event || is_of_site || !coverage.chances.contains_key(&kind);
    if is_general && chances.count > 0 && observations > 0 {
        (chances.count, chances.unit) = (observations, "observations".to_owned());
        chances
            .faults
            .values_mut()
            .for_each(|it| *it = observations.min(*it));
    }
    if let Some(loss) = coverage
        .hidden_loss
        .clone()
        .filter(|_| kind == Chance::ReadBackWrite && chances.count > 0)
    {
        chances.withdraw(None, loss);
    }
    if let Some(obstacle) = FigureDefinition::named(metric).and_then(|it| omission(it, coverage)) {
        chances.withdraw(None, obstacle);
    }
    chances
}

/// A goal whose run has not ended yet.
#[must_use]
pub fn pending(goal: &Oracle) -> Claim {
    let status = Status::NotJudged(Incident::CutShort.obstacle());
    Claim::new(
        expected(goal),
        property(&goal.metric, is_never(goal)),
        status,
    )
}

/// The level of `events` that a figure needs, as a plan says it.
#[must_use]
pub fn events_setting(level: DetailLevel) -> String {
    format!("events = \"{level:?}\"").to_lowercase()
}

/// What is left out concerns the whole run, not each phase.
fn omission(figure: FigureDefinition<'_>, coverage: &Coverage) -> Option<NotJudgedReason> {
    coverage
        .omission(figure.name, figure.percentile())
        .filter(|_| figure.phase().is_none())
}

fn no_value(figure: Option<FigureDefinition<'_>>, coverage: &Coverage) -> Status {
    let needs_final_reads =
        figure.is_some_and(|it| matches!(it.chance(), Chance::ReadBackWrite | Chance::StoredKey));
    if let Some(obstacle) = coverage
        .hidden_loss
        .clone()
        .filter(|_| needs_final_reads)
        .or_else(|| omission(figure?, coverage))
    {
        return Status::NotJudged(obstacle);
    }
    let detail = figure
        .map(|it| it.detail())
        .filter(|it| *it > DetailLevel::None);
    let events = detail.map_or_else(String::new, |it| {
        format!(", and at least {}", events_setting(it))
    });
    let remedy =
        format!("check that the plan has the operations and the phase that it needs{events}");
    Status::not_judged(ReasonKind::NoOpportunity, "the figure has no value", remedy)
}

fn goal(checked: &OracleResult, coverage: &Coverage) -> Claim {
    let OracleResult {
        oracle, measured, ..
    } = checked;
    let uncertain = |cause| Status::not_judged(ReasonKind::TooUncertain, cause, MORE_DATA);
    let shown = estimate(measured);
    let figure = FigureDefinition::named(&oracle.metric);
    let status = match checked.verdict {
        oracle::Verdict::Holds => {
            let others = figure.and_then(|it| coverage.other_phases.get(it.phase()?));
            let others = others
                .into_iter()
                .flatten()
                .map(|it| format!("; without the phase “{it}”"));
            Status::held(
                shown + &String::from_iter(others.take(3)),
                chances_of(&oracle.metric, measured.count, coverage),
            )
        }
        oracle::Verdict::Fails => Status::broken(shown),
        oracle::Verdict::Unknown if measured.value.is_none() => no_value(figure, coverage),
        oracle::Verdict::Unknown if oracle.is_thin(measured) => uncertain(format!(
            "there are only {} observations",
            count(measured.count)
        )),
        oracle::Verdict::Unknown if oracle.judge(measured) == oracle::Verdict::Holds => {
            let cause = format!("too many operations failed; the others gave {shown}");
            Status::not_judged(ReasonKind::FailedOperations, cause, "mend what fails")
        }
        oracle::Verdict::Unknown => uncertain(format!("the interval includes the goal: {shown}")),
    };
    Claim::new(
        expected(oracle),
        property(&oracle.metric, is_never(oracle)),
        status,
    )
}

fn is_never(oracle: &Oracle) -> bool {
    oracle.at_most == Some(0.0) || oracle.at_least == Some(1.0)
}

fn any_choice(choices: &ChoiceTable<'_>) -> Option<Claim> {
    let standings = choices.standings();
    let first = |verdict| {
        let found = standings.iter().find(|it| it.verdict == verdict);
        found.map(|it| format!("“{}”", choices.names[it.choice]))
    };
    let status = match (
        first(oracle::Verdict::Holds),
        first(oracle::Verdict::Unknown),
    ) {
        (Some(name), _) => Status::held(
            format!("{name} does"),
            Chances::new(choices.conditions.len() as u64, "conditions"),
        ),
        (None, Some(name)) => Status::not_judged(
            ReasonKind::TooUncertain,
            format!("no choice was shown to meet all goals, but {name} may"),
            "see which of its goals were not judged in the report",
        ),
        (None, None) => Status::broken("no choice meets all goals"),
    };
    (!standings.is_empty())
        .then(|| Claim::new("a choice meets all goals", ClaimKind::Bound, status))
}

/// Parts of the names of figures that count what a consistent store never does.
const ANOMALIES: [&str; 10] = [
    "stale",
    "lost",
    "broken",
    "resurrected",
    "linearizable",
    "gamma_positive",
    "seen_then_gone",
    "effect_before_cause",
    "false_not_found",
    "duplicates",
];
const MORE_DATA: &str = "run for longer, or with more seeds";
