//! `tidemark test`: runs a node's program without trouble, with lost messages, in partitions and through crashes, and judges its
//! promises.

mod conditions;
mod promise;
mod ran;

pub use promise::{Judgement, PROMISES, Promise};

use crate::backends::ENTRIES;
use anyhow::anyhow;
use promise::{AVAILABLE, Finding, Shown};
use ran::Ran;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tidemark_harness::backend::Progress;
use tidemark_plan::plan::{Cell, Draft};
use tidemark_proto::registry::find;
use tidemark_real::programs::{INIT_TIMEOUT, NO_LOCKSTEP, Time, introduce};
use tidemark_results::record::point_latest;
use tidemark_stats::words::{counted, none, percent};
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::program::{program, quoted};
use tidemark_support::terminal::{escaped, print};

/// What to test, and how.
#[derive(Debug)]
pub struct Trial {
    /// The command that starts a node.
    pub command: Vec<String>,
    /// The promises to test; if empty, those that the program claims.
    pub promises: Vec<String>,
    /// The seed of the load and of the network.
    pub seed: u64,
    /// The back-end; `None` for the simulator, if the program can run there.
    pub backend: Option<String>,
    /// The folder for results.
    pub out: PathBuf,
}

/// How far a trial goes.
#[doc(hidden)]
pub struct Reach {
    /// How many seeds it tries, until one breaks a promise.
    pub seeds: u64,
    pub has_crashes: bool,
    /// How many runs it carries out at a time.
    pub jobs: Option<NonZeroUsize>,
    pub init_timeout: Duration,
}

impl Trial {
    /// Runs the tests and prints their results. Returns how many promises were broken and how many could not be judged.
    pub fn run(&self, progress: &Arc<Progress>) -> anyhow::Result<(usize, usize)> {
        let reach = Reach {
            seeds: 1,
            has_crashes: true,
            jobs: None,
            init_timeout: INIT_TIMEOUT,
        };
        self.run_with(&reach, progress)
    }

    #[doc(hidden)]
    pub fn run_with(
        &self,
        reach: &Reach,
        progress: &Arc<Progress>,
    ) -> anyhow::Result<(usize, usize)> {
        let asked = self.backend.as_deref().map(time_of).transpose()?;
        let command = serde_json::to_string(&self.command)?;
        let system = format!("system={{ kind = \"maelstrom\", command = {command} }}");
        let draft = Draft::inner("test", PLAN, &[system])?;
        let nodes = draft.sweep("sim")?.plan.nodes();
        let introduction =
            introduce(&self.command, &nodes, reach.init_timeout, progress).class(Class::Process)?;
        let promises = self.promises(introduction.promises)?;
        let (time, place) = match (asked, introduction.has_lockstep) {
            (Some(Time::Virtual), false) => return Err(anyhow!(NO_LOCKSTEP)).class(Class::Process),
            (Some(Time::Virtual) | None, true) => (Time::Virtual, "simulated"),
            (Some(Time::Real), _) => (Time::Real, "real processes"),
            (None, false) => (
                Time::Real,
                "real processes, because the simulator needs programs that say when they are idle",
            ),
        };
        let mut sweep = draft.sweep(backend_of(time))?;
        sweep
            .cells
            .retain(|cell| reach.has_crashes || !has_crash(cell));
        let (runs, whole) = (
            counted(sweep.cells.len() as u64, "runs"),
            sweep.plan.duration.0 + sweep.plan.settle.0,
        );
        let (mut broken, mut unknown) = (0, 0);
        for seed in self.seed..=self.seed.saturating_add(reach.seeds - 1) {
            let (gap, shown) = (
                if seed == self.seed { "" } else { "\n" },
                self.command.join(" "),
            );
            print(&format!(
                "{gap}{shown} · {place} · seed {seed} · {runs} of {:.0} s each\n\n",
                whole.as_secs_f64()
            ))?;
            let runs = self.run_all(&sweep.cells, (time, seed), reach, progress)?;
            let counts = self.judge(&promises, &sweep.cells, &runs)?;
            (broken, unknown) = (counts.0, unknown + counts.1);
            if broken > 0 {
                break;
            }
        }
        let untested = PROMISES.iter().map(|promise| promise.name);
        let untested = untested.filter(|name| promises.iter().all(|tested| tested.name != *name));
        let untested: Vec<_> = untested.collect();
        if self.promises.is_empty() && !untested.is_empty() {
            print(&format!(
                "\nThe program does not claim {}. Test a promise anyway with --promise.\n",
                untested.join(", ")
            ))?;
        }
        Ok((broken, unknown))
    }

    /// The promises to test, if the program claims these.
    fn promises(&self, mut claimed: Vec<String>) -> anyhow::Result<Vec<&'static Promise>> {
        claimed.extend(claimed.is_empty().then(|| PROMISES[0].name.to_owned()));
        claimed.extend(
            claimed
                .iter()
                .all(|it| it != AVAILABLE)
                .then(|| AVAILABLE.to_owned()),
        );
        let names = if self.promises.is_empty() {
            &claimed
        } else {
            &self.promises
        };
        names
            .iter()
            .map(|name| Promise::named(name).map_err(anyhow::Error::msg))
            .collect()
    }

    /// Prints the table of one seed, and for each promise the evidence of its first failure, and of its first doubt.
    fn judge(
        &self,
        promises: &[&Promise],
        cells: &[Cell],
        runs: &[Ran],
    ) -> anyhow::Result<(usize, usize)> {
        let names: Vec<_> = promises.iter().map(|it| it.name).collect();
        let mut lines: Vec<_> = cells
            .iter()
            .zip(runs)
            .map(|(cell, ran)| {
                point_latest(&self.out, ran.folder.path());
                format!(
                    "{:10}  {:>9}",
                    cell.label,
                    ran.figures
                        .whole
                        .availability
                        .share
                        .map_or_else(none, percent)
                )
            })
            .collect();
        let (mut broken, mut unknown, mut told) = (0, 0, String::new());
        for promise in promises {
            let (mut failures, mut doubts) = (Vec::new(), Vec::new());
            for ((cell, ran), line) in cells.iter().zip(runs).zip(&mut lines) {
                let (word, found) = match promise.judge(ran)? {
                    Finding::Kept => ("pass", None),
                    Finding::Broken(shown) => ("FAIL", Some((&mut failures, shown))),
                    Finding::Unknown(shown) => ("?", Some((&mut doubts, shown))),
                };
                found
                    .into_iter()
                    .for_each(|(list, shown)| list.push((cell, ran, shown)));
                *line += &format!("  {word:>width$}", width = promise.name.len());
            }
            (broken, unknown) = (broken + failures.len(), unknown + doubts.len());
            let needs_crash =
                !failures.is_empty() && failures.iter().all(|(cell, ..)| has_crash(cell));
            let advice = [needs_crash.then_some(ONLY_WITH_CRASHES), None];
            for (found, advice) in [failures, doubts].into_iter().zip(advice) {
                if let Some((cell, ran, shown)) = found.into_iter().next() {
                    told += &explained(promise, cell, ran, shown, advice)?;
                }
            }
        }
        print(&escaped(&format!(
            "{:10}  succeeded  {}\n{}\n{told}",
            "",
            names.join("  "),
            lines.join("\n")
        )))?;
        Ok((broken, unknown))
    }

    /// The command that repeats the test with this seed.
    fn replay(&self, seed: u64, reach: &Reach) -> String {
        let mut words = vec![
            program(),
            "test".to_owned(),
            quoted(&self.command[0]),
            format!("--seed {seed}"),
        ];
        words.extend(
            self.promises
                .iter()
                .map(|promise| format!("--promise {promise}")),
        );
        words.extend(
            self.backend
                .iter()
                .map(|backend| format!("--backend {backend}")),
        );
        words.extend((!reach.has_crashes).then(|| "--no-crashes".to_owned()));
        words.extend(
            (reach.init_timeout != INIT_TIMEOUT)
                .then(|| format!("--init-timeout {}", reach.init_timeout.as_secs_f64())),
        );
        words.extend((self.command.len() > 1).then(|| "--".to_owned()));
        words.extend(self.command[1..].iter().map(|word| quoted(word)));
        words.join(" ")
    }
}

/// The evidence in words. If it has operations, their diagram goes into the run's folder.
fn explained(
    promise: &Promise,
    cell: &Cell,
    ran: &Ran,
    shown: Shown,
    advice: Option<&str>,
) -> anyhow::Result<String> {
    let title = format!("{} ({}): {}", promise.name, cell.label, promise.about);
    let report = ran.folder.path().join("report.html");
    if shown.operations.is_empty() {
        return Ok(format!(
            "\n{title}\n{}\nreport   {}\n",
            shown.sentence,
            report.display()
        ));
    }
    let mut evidence = ran.evidence(shown)?;
    evidence.faults.extend(advice.map(str::to_owned));
    let page = ran.folder.path().join(format!("{}.html", promise.name));
    std::fs::write(&page, evidence.page(&title)).class(Class::File)?;
    Ok(format!(
        "\n{title}\n{evidence}diagram  {}\nreport   {}\n",
        page.display(),
        report.display()
    ))
}

/// The time that programs live in on a back-end.
#[doc(hidden)]
pub fn time_of(backend: &str) -> anyhow::Result<Time> {
    let name = find("back-end", ENTRIES, backend)?.name;
    let time = [Time::Real, Time::Virtual]
        .into_iter()
        .find(|time| backend_of(*time) == name);
    time.ok_or_else(|| anyhow!("programs do not run on the back-end {name:?}; choose real or sim"))
        .class(Class::Usage)
}

const fn backend_of(time: Time) -> &'static str {
    match time {
        Time::Real => "real",
        Time::Virtual => "sim",
    }
}

fn has_crash(cell: &Cell) -> bool {
    cell.label.ends_with("crash")
}

const ONLY_WITH_CRASHES: &str = "It fails only with crashes. A node keeps nothing but the files in the \"folder\" of \"init\". To leave crashes out, add --no-crashes.";
const PLAN: &str = include_str!("plan.toml");
