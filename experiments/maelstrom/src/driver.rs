//! The driver of `tidemark test`: runs a suite on each program with each seed, prints the results, and gathers their verdicts.

use crate::history::{CheckResult, Violation};
use anyhow::anyhow;
use serde_json::Value;
use std::ops::RangeInclusive;
use std::path::Path;
use tidemark_real::programs::{TimeMode, stack_trace};
use tidemark_report::table::table;
use tidemark_results::exit;
use tidemark_stats::words::none;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::terminal::{escaped, print};
use tidemark_verdict::{Chances, Claim, ClaimKind, Outcome, Status, Verdict};

/// What is tested: promises under several conditions, or a workload of Maelstrom.
pub trait TestSuite {
    /// Prepares for a program. Returns a heading for its results, if they need one.
    fn begin(&mut self, command: &[String]) -> anyhow::Result<Option<String>>;

    /// Tests the program with one seed.
    fn round(&mut self, command: &[String], seed: u64) -> anyhow::Result<SeedResult>;
}

/// What one seed has shown about one program.
pub struct SeedResult {
    pub time: TimeMode,
    pub verdict: Verdict,
    /// All that the terminal says of it.
    pub text: String,
    /// Its fields in JSON, without those of the verdict.
    pub json: Value,
    /// The figures by which rounds are compared, with their names.
    pub figures: Vec<(&'static str, Option<String>)>,
    /// What a pass does not say.
    pub notes: Vec<String>,
}

/// Tries the seeds on each program until one breaks a claim. A program that does not run is an error, after the others were tested.
pub fn drive(
    suite: &mut dyn TestSuite,
    commands: &[Vec<String>],
    seeds: &RangeInclusive<u64>,
    is_json: bool,
) -> anyhow::Result<Verdict> {
    let say = |text: &str| {
        if is_json {
            Ok(())
        } else {
            print(&escaped(text))
        }
    };
    let is_single = commands.len() == 1 && seeds.start() == seeds.end();
    let (mut rounds, mut errors) = (Vec::new(), Vec::new());
    for command in commands {
        let program = command.join(" ");
        if let Some(heading) = suite.begin(command)? {
            say(&format!("{heading}\n\n"))?;
        }
        for seed in seeds.clone() {
            let round = match suite.round(command, seed) {
                Err(error) if ErrorClass::of(&error) == ErrorClass::Process && !is_single => {
                    errors.push(format!("{program} · seed {seed}: {error:#}"));
                    break;
                }
                round => round?,
            };
            let outcome = round.verdict.outcome();
            say(&format!(
                "{program} · seed {seed} · {}: {}\n",
                place(round.time),
                grade(outcome)
            ))?;
            if is_single || outcome != Outcome::Held {
                let incidents = round
                    .verdict
                    .incident_sentences()
                    .into_iter()
                    .map(|it| it + "\n");
                say(&(incidents.collect::<String>()
                    + &round.text
                    + if is_single { "" } else { "\n" }))?;
            }
            rounds.push((program.clone(), seed, round));
            if outcome >= Outcome::Broken {
                break;
            }
        }
    }
    if is_json {
        let all: Vec<_> = rounds
            .iter()
            .map(|(.., it)| exit::beside(&it.json, &it.verdict))
            .collect();
        print(&(serde_json::to_string_pretty(&all)? + "\n"))?;
    } else if rounds.len() + errors.len() > 1 && !rounds.is_empty() {
        say(&format!("\n{}", comparison(&rounds)))?;
    }
    if !errors.is_empty() {
        return Err(anyhow!(errors.join("\n\n"))).class(ErrorClass::Process);
    }
    let mut verdict = Verdict::default();
    for (program, seed, round) in rounds {
        verdict.include(&format!("{program} · seed {seed}"), round.verdict);
    }
    Ok(verdict)
}

/// A finding as a claim. `explain` tells a failure, or the operations behind a doubt, in the terms of the nodes.
pub fn claim<O>(
    statement: &str,
    (finding, chances): (CheckResult<O>, Chances),
    explain: impl FnOnce(Violation<O>) -> anyhow::Result<String>,
) -> anyhow::Result<Claim> {
    let (property, status) = match finding {
        CheckResult::Right => (ClaimKind::Safety, Status::held("", chances)),
        CheckResult::Wrong(failure) => (failure.property, Status::broken(explain(failure)?)),
        CheckResult::Unknown(obstacle) => (ClaimKind::Safety, Status::NotJudged(obstacle)),
    };
    Ok(Claim::new(statement, property, status))
}

/// The first stack trace in the logs of these nodes, in a paragraph of its own; empty if there is none.
#[must_use]
pub fn traces(folder: &Path, nodes: &[String]) -> String {
    let found = nodes.iter().find_map(|node| {
        let log = folder.join(format!("{node}.log"));
        Some(format!(
            "\n{} has an error that nothing caught:{}\n",
            log.display(),
            stack_trace(&log)?
        ))
    });
    found.unwrap_or_default()
}

/// Adds to an error where the messages and the logs of the nodes are.
#[must_use]
pub fn with_logs(error: anyhow::Error, folder: &Path, hint: &str) -> anyhow::Error {
    match ErrorClass::of(&error) {
        ErrorClass::Process => {
            let error = anyhow!(
                "{error:#}\n{hint}The messages and the logs of the nodes are in {}",
                folder.display()
            );
            Err::<(), _>(error)
                .class(ErrorClass::Process)
                .expect_err("it is an error")
        }
        _ => error,
    }
}

/// An outcome in a table.
#[must_use]
pub const fn grade(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Held => "pass",
        Outcome::NoClaims | Outcome::NotJudged => "not judged",
        Outcome::Broken | Outcome::ProcessDied => "FAIL",
    }
}

pub(crate) const fn place(time: TimeMode) -> &'static str {
    match time {
        TimeMode::Real => "real processes",
        TimeMode::Virtual => "simulated",
    }
}

/// The back-end on which programs live in this time.
#[must_use]
pub const fn backend(time: TimeMode) -> &'static str {
    match time {
        TimeMode::Real => "real",
        TimeMode::Virtual => "sim",
    }
}

/// A row for each round, and a column for each figure that any of them has.
fn comparison(rounds: &[(String, u64, SeedResult)]) -> String {
    let value = |round: &SeedResult, index: usize| round.figures.get(index)?.1.clone();
    let names = rounds
        .iter()
        .map(|it| &it.2.figures)
        .max_by_key(|it| it.len());
    let columns = names
        .into_iter()
        .flatten()
        .map(|(name, _)| *name)
        .enumerate();
    let columns: Vec<_> = columns
        .filter(|(index, _)| rounds.iter().any(|it| value(&it.2, *index).is_some()))
        .collect();
    let rows = rounds.iter().map(|(program, seed, round)| {
        let first = [
            program.clone(),
            seed.to_string(),
            grade(round.verdict.outcome()).to_owned(),
        ];
        let figures = columns
            .iter()
            .map(|(index, _)| value(round, *index).unwrap_or_else(none));
        Vec::from_iter(first.into_iter().chain(figures))
    });
    let heads = ["", "seed", "verdict"]
        .into_iter()
        .chain(columns.iter().map(|it| it.1));
    let mut text = table(heads, rows).text();
    // A round that did not pass has printed its notes.
    for (program, _, round) in rounds
        .iter()
        .filter(|it| it.2.verdict.outcome() == Outcome::Held)
    {
        for line in round
            .notes
            .iter()
            .map(|note| format!("{program}: {note}\n"))
        {
            if !text.contains(&line) {
                text += &line;
            }
        }
    }
    text
}
