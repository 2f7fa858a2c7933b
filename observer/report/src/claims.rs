//! Turns figures into a verdict: a claim for each goal, each replica of a measurement and each pair of back-ends.

use crate::goals::{self, DataSource, GoalRuns};
use crate::replicas::{FEWEST_WRITES, MeasuredServers, ProblemKind};
use crate::{coverage, losses};
use std::collections::BTreeMap;
use tidemark_core::event::FaultType;
use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::definition::{FigureDefinition, Subject};
use tidemark_metrics::measured::Figures;
use tidemark_metrics::observe::oracles::is_incomplete;
use tidemark_metrics::oracle::{self, Oracle, OracleResult};
use tidemark_metrics::sweep::choice::ChoiceTable;
use tidemark_metrics::sweep::words::expected;
use tidemark_metrics::sweep::{RunSummary, SweepFigures, check_in_plan_time, parity};
use tidemark_verdict::{
    Chances, Claim, ClaimEntry, ClaimKind, ClaimSource, Incident, ReasonKind, Status, Verdict,
};

/// The verdict that follows from the figures of a run alone.
#[must_use]
pub fn of_figures(figures: &Figures) -> Verdict {
    let blank = coverage::begin(Some(figures), coverage::incidents(figures), &[]);
    of_run(blank, &mut figures.clone(), "", 1.0)
}

/// Checks whether a run met its goals, and stores the results in `figures` too. `histograms` is the text of the run's `histograms.hlog`.
/// Without that text, a goal on a percentile is decided more cautiously if some observations are missing.
///
/// The run multiplied all times in its plan by `scale`. Goals and oracles are checked in the plan's own time, as those of a sweep are.
pub fn of_run(
    mut verdict: Verdict,
    figures: &mut Figures,
    histograms: &str,
    scale: f64,
) -> Verdict {
    let mut runs = BTreeMap::new();
    if !figures.oracles.is_empty()
        && let Ok(summary) = RunSummary::of_run(figures, histograms, scale)
    {
        runs.insert(figures.run.seed, summary);
    }
    verdict.coverage.undo_time_scale(scale);
    let data = GoalRuns {
        runs: &runs,
        source: DataSource::of(figures),
    };
    let losses = losses::sentences(&figures.loss_episodes);
    of_goals(verdict, &mut figures.oracles, data, &losses, scale)
}

/// Checks each goal, and adds it to `verdict` as a claim. `oracles` holds both goals and predictions from theory; only the goals are
/// checked, and each is updated with its result. `losses` are sentences that name lost writes. They become the evidence if a goal on
/// `lost_writes` is missed. `scale` is the factor by which the times in `oracles` still differ from the plan's.
pub(crate) fn of_goals<'a>(
    mut verdict: Verdict,
    oracles: impl IntoIterator<Item = &'a mut OracleResult>,
    data: GoalRuns,
    losses: &[String],
    scale: f64,
) -> Verdict {
    // The verdict gets at most one claim about recovery: the first broken one, or else the first of all.
    let recovery_claims = verdict.incidents().filter_map(recovery_claim);
    let worst_claim =
        recovery_claims.min_by_key(|claim| !matches!(claim.status, Status::Broken { .. }));
    if let Some(claim) = worst_claim {
        verdict.judge(ClaimSource::Promise, claim);
    }
    for checked in oracles {
        let in_plan_time = check_in_plan_time(&checked.oracle, data.runs, scale);
        if let Some(again) = &in_plan_time {
            checked.clone_from(again);
        }
        if !checked.oracle.goal {
            continue;
        }
        let mut status = goals::status(checked, &verdict.coverage, data);
        let mut judged = goals::judged_value(checked, &status, &verdict.coverage, data);
        if let Status::Broken { evidence } = &mut status
            && checked.oracle.metric == LOST_WRITES
        {
            evidence.extend(losses.iter().map(|sentence| format!("\n{sentence}")));
            judged.causes.extend_from_slice(losses);
        }
        let mut claim = goal_claim(&checked.oracle, status);
        claim.judged = judged;
        // The other figures of the run are in its own time, so say why this one differs.
        if in_plan_time.is_some() {
            let words = format!("{}, with time_scale = {scale} undone", claim.statement);
            claim = claim.paraphrased(words);
        }
        checked.verdict = match verdict.judge(ClaimSource::Goal, claim) {
            Status::Held { .. } => oracle::Verdict::Holds,
            Status::Broken { .. } => oracle::Verdict::Fails,
            Status::NotJudged(_) => oracle::Verdict::Unknown,
        };
    }
    verdict
}

/// Returns the verdict on a sweep. The last three arguments have one element for each cell, where known. `parts` has the cell's verdict
/// before any claim is added, `samples` its runs by seed, and `losses` the sentences that name its lost writes. If the sweep compares
/// alternatives (*choices*), it is enough that one of them meets all goals.
pub fn of_sweep(
    figures: &mut SweepFigures,
    parts: Vec<Verdict>,
    samples: &[BTreeMap<u64, RunSummary>],
    losses: &[Vec<String>],
) -> Verdict {
    let is_cut_short = parts.iter().any(|part| {
        part.incidents()
            .any(|incident| *incident == Incident::CutShort)
    });
    let mut verdict = Verdict::default();
    let mut parts = parts.into_iter();
    let cells = &figures.facts.cells;
    for (index, cell) in cells.iter().enumerate() {
        // An oracle that names no known cell belongs to the first cell.
        let is_of_cell = |checked: &&mut OracleResult| match &checked.oracle.cell {
            Some(label) if cells.iter().any(|known| known.label == *label) => *label == cell.label,
            _ => index == 0,
        };
        let cell_oracles = figures.oracles.iter_mut().filter(is_of_cell);
        let losses = losses.get(index).map(Vec::as_slice).unwrap_or_default();
        let no_runs = BTreeMap::new();
        let data = GoalRuns {
            runs: samples.get(index).unwrap_or(&no_runs),
            source: DataSource::Seeds,
        };
        let blank = parts.next().unwrap_or_else(coverage::of_estimates);
        let part = of_goals(blank, cell_oracles, data, losses, 1.0);
        verdict.include(if cells.len() > 1 { &cell.label } else { "" }, part);
    }
    let choices = ChoiceTable::of(figures);
    if let Some(claim) = choices.and_then(|choices| any_choice_claim(&choices, &verdict)) {
        verdict.sum_up(ClaimSource::Goal, claim);
    }
    if let Some((result, explanation)) = parity(figures) {
        let status = match result {
            _ if is_cut_short => Status::NotJudged(Incident::CutShort.obstacle()),
            oracle::Verdict::Holds => {
                Status::held("", Chances::new(figures.facts.seeds.len() as u64, "seeds"))
            }
            oracle::Verdict::Fails => Status::broken(explanation),
            oracle::Verdict::Unknown => {
                // Four times the seeds halve every interval.
                let seeds = (4 * figures.facts.seeds.len() as u64).max(MIN_PARITY_SEEDS);
                let remedy = goals::more_seeds("it", Some(seeds));
                Status::not_judged(ReasonKind::TooUncertain, explanation, remedy)
            }
        };
        // Use `add`, which ignores incidents: a fault without effect or a busy machine is part of what the back-ends are compared in.
        verdict.add(
            ClaimSource::Check,
            Claim::new("the back-ends are equivalent", ClaimKind::Bound, status),
        );
    }
    verdict
}

/// Adds the claims of `tidemark measure` to `verdict`: the goals for the lag, that few operations failed, and that every replica's lag is
/// known. `figures` is `None` for a read-only measurement.
pub fn of_measurement(verdict: &mut Verdict, figures: Option<&Figures>, servers: &MeasuredServers) {
    for goal in &servers.goals {
        goal.add_to(verdict, servers);
    }
    if let Some(figures) = figures {
        verdict.judge(ClaimSource::Check, few_failures_claim(figures, servers));
    }
    let status = match servers.troubles().next() {
        Some((ProblemKind::Idle, cause)) => Status::not_judged(
            ReasonKind::NoOpportunity,
            cause,
            servers.longer_measurement(2 * FEWEST_WRITES) + ", while the application writes",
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
        None if servers.known_p99_ms().is_none() => Status::not_judged(
            ReasonKind::TooUncertain,
            "too few writes could be followed to tell the lag of every replica",
            servers.longer_measurement(2 * FEWEST_WRITES),
        ),
        // A server that is alone was read itself, and no claim about replicas applies.
        None if !servers.has_replica() => return,
        None => match &servers.hidden_lag {
            Some(hidden) if hidden.at_most_ms.is_none() => hidden.not_judged(),
            Some(_) | None => Status::held("", servers.chances()),
        },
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

/// Checks that at most 1% of a measurement's operations failed. `figures` has the reads and writes to the first primary; the writes to each
/// further primary are checked separately. Too many failures make the measurement incomplete, so the claim is then left undecided.
fn few_failures_claim(figures: &Figures, servers: &MeasuredServers) -> Claim {
    let incomplete = |what: String| {
        let cause = format!("the measurement is incomplete: more than 1% of its {what} failed");
        Status::not_judged(
            ReasonKind::FailedOperations,
            cause,
            "fix the cause of the failures, or lower --rate",
        )
    };
    let mut shards = servers.primaries.iter().skip(1);
    let status = match shards.find(|primary| 100 * primary.failed > primary.operations) {
        _ if is_incomplete(figures) => incomplete("reads or writes".to_owned()),
        Some(primary) => incomplete(format!("writes to {}", primary.name)),
        None => Status::held("", Chances::new(figures.operations(), "requests")),
    };
    Claim::new(
        "at most 1% of the reads and writes fail",
        ClaimKind::Liveness,
        status,
    )
}

/// The kind of claim that a bound on the figure `metric` makes. `is_never` is true if the bound allows no exception. Forbidding an anomaly
/// is safety, a bound on availability is liveness, and anything else is a plain bound.
#[must_use]
pub fn property(metric: &str, is_never: bool) -> ClaimKind {
    match FigureDefinition::named(metric) {
        Some(figure) if is_never && figure.is_anomaly() => ClaimKind::Safety,
        Some(figure) if figure.subject() == Subject::Availability => ClaimKind::Liveness,
        Some(_) | None => ClaimKind::Bound,
    }
}

/// The claim that servers recover from a fault, if `incident` shows a server that exited or hung after one. A server may refuse to go on
/// with a full disk or with damaged files, but must recover from a crash and from a power loss.
fn recovery_claim(incident: &Incident) -> Option<Claim> {
    let is = |kind: &str, fault_type: FaultType| FaultType::from_name(kind) == fault_type;
    let cause = incident.obstacle().cause;
    let (fault, property, status) = match incident {
        Incident::ExitAfterFault {
            kind,
            has_lost_power: true,
            last_lines,
            ..
        } => {
            let quote = last_lines.iter().map(|line| format!("\n  {line}"));
            let status = if is(kind, FaultType::PowerLoss) {
                Status::broken(cause + &String::from_iter(quote))
            } else {
                Status::not_judged(
                    ReasonKind::ExitAfterFault,
                    cause + " and a power loss",
                    "leave out one of the two",
                )
            };
            ("power loss", ClaimKind::Safety, status)
        }
        Incident::HangAfterFault { kind, .. } if is(kind, FaultType::PowerLoss) => {
            ("power loss", ClaimKind::Liveness, Status::broken(cause))
        }
        Incident::HangAfterFault { kind, .. } if is(kind, FaultType::Crash) => {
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

/// The claim for a goal whose run has not ended yet. The claim is not judged.
#[must_use]
pub fn pending(goal: &Oracle) -> Claim {
    goal_claim(goal, Status::NotJudged(Incident::CutShort.obstacle()))
}

fn goal_claim(goal: &Oracle, status: Status) -> Claim {
    let kind = property(&goal.metric, goal.forbids_exceptions());
    Claim::new(expected(goal), kind, status)
}

/// Returns the claim that at least one choice meets all goals. `verdict` has the goals of each cell. `None` if no choice has a goal.
fn any_choice_claim(choices: &ChoiceTable<'_>, verdict: &Verdict) -> Option<Claim> {
    let met = choices.with_verdict(oracle::Verdict::Holds);
    let undecided = choices.with_verdict(oracle::Verdict::Unknown);
    let cheapest = met.iter().chain(&undecided).next();
    let status = match cheapest {
        Some(_) if !met.is_empty() => Status::held(
            format!("{} does", choices.quoted(&met[..1])),
            Chances::new(choices.conditions.len() as u64, "conditions"),
        ),
        Some(choice) => {
            let cells = &choices.figures.facts.cells;
            let is_of_choice = |entry: &&ClaimEntry| {
                let mut conditions = choices.conditions.iter();
                conditions.any(|condition| cells[condition.cell(*choice)].label == entry.scope)
            };
            let mut entries = verdict.claims().iter().filter(is_of_choice);
            let remedy = entries.find_map(|entry| match &entry.claim.status {
                Status::NotJudged(reason) => Some(reason.remedy.as_str()),
                Status::Held { .. } | Status::Broken { .. } => None,
            });
            let name = choices.quoted(&[*choice]);
            let cause = format!("no choice was shown to meet all goals, but {name} may");
            Status::not_judged(ReasonKind::TooUncertain, cause, remedy.unwrap_or_default())
        }
        None if choices.standings().is_empty() => return None,
        None => Status::broken("no choice meets all goals"),
    };
    let mut claim = Claim::new("a choice meets all goals", ClaimKind::Bound, status);
    claim.judged.text = Some(if met.is_empty() {
        "none does".to_owned()
    } else {
        choices.quoted(&met)
    });
    Some(claim)
}

const MIN_PARITY_SEEDS: u64 = 10;
