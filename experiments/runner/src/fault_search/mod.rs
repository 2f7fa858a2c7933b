//! `tidemark fuzz` on another store: runs one random schedule of faults after another, until one makes the plan miss a goal.
//!
//! Real servers do not repeat a run exactly. A smaller schedule therefore counts only if it has failed too, and the search says how
//! often the one that it saves has failed.

mod schedule;
mod subject;

pub use schedule::FAMILIES;
pub use subject::SearchedPlan;

use crate::backends::ENTRIES;
use anyhow::{Context as _, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tidemark_core::clock::Clock;
use tidemark_core::event::Milestone;
use tidemark_core::registry::{Options, find};
use tidemark_fuzz::FuzzOptions;
use tidemark_fuzz::folder::SearchDir;
use tidemark_harness::backend::{Progress, RunContext};
use tidemark_plan::{Fault, UnresolvedPlan};
use tidemark_results::record::RunFolder;
use tidemark_results::record::simulated::OnlineResults;
use tidemark_stats::words::counted;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};
use tidemark_support::program::{program, quoted};
use tidemark_support::terminal::{escaped, print};
use tidemark_verdict::{
    Chances, Claim, ClaimKind, ClaimSource, Incident, NotJudgedReason, Outcome, ReasonKind, Status,
    Verdict,
};

/// Searches with the families of faults that are named, or the usual ones. Returns whether every schedule has met the goals.
pub fn search(
    mut subject: SearchedPlan,
    names: &[String],
    request: &FuzzOptions,
    progress: &Progress,
) -> anyhow::Result<Verdict> {
    let families = subject.families(names)?;
    ensure!(
        !families.is_empty(),
        "no kind of fault can be applied to this plan"
    );
    let mut chances = Chances::new(0, "schedules");
    let untested =
        |cause: &str, remedy| NotJudgedReason::new(ReasonKind::NoOpportunity, cause, remedy);
    chances.withdraw(
        None,
        untested("no run could be judged", "mend what the lines above name"),
    );
    for name in names {
        let cause = format!("no schedule with the fault {name} could be judged");
        chances.withdraw(
            Some(name),
            untested(&cause, "mend what the lines above name, or try more seeds"),
        );
    }
    let names = Vec::from_iter(families.iter().map(|it| it.name)).join(", ");
    let notes: String = subject
        .notes
        .iter()
        .map(|note| format!("{note}\n"))
        .collect();
    print(&escaped(&format!(
        "{} · {} · faults: {names}\n{notes}\n",
        subject.name, subject.backend
    )))?;
    let mut search = FaultSearch {
        folder: SearchDir::open(&request.out, &subject.name).class(ErrorClass::File)?,
        subject: &subject,
        progress,
        clock: Clock::start(),
        limit: request.time.unwrap_or(Duration::MAX),
        longest: Duration::ZERO,
    };
    let next = search.folder.0.path().join(NEXT_SEED);
    let continued = || fs::read_to_string(&next).ok()?.trim().parse().ok();
    let first = request.from.or_else(continued).unwrap_or(1);
    let (mut open, mut status) = (0, None);
    for seed in first..first.saturating_add(request.seeds) {
        let (faults, drawn) = subject.source().draw(seed, &families);
        let Some(trial) = search.try_schedule(seed, &faults)? else {
            break;
        };
        search
            .folder
            .0
            .write(NEXT_SEED, format!("{}\n", seed + 1))
            .class(ErrorClass::File)?;
        match trial.verdict.outcome() {
            Outcome::Held => {
                chances.count += 1;
                for family in drawn {
                    *chances.faults.entry(family.to_owned()).or_default() += 1;
                }
            }
            Outcome::NotJudged | Outcome::NoClaims => open += 1,
            Outcome::Broken | Outcome::ProcessDied => {
                status = Some(search.shrink(seed, faults, trial)?);
                break;
            }
        }
    }
    let untried = families
        .iter()
        .filter(|it| !chances.faults.contains_key(it.name));
    let mut caveats = Vec::from_iter(untried.map(|it| format!("{} was not tested", it.name)));
    caveats.extend(
        (open > 0).then(|| format!("{} could not be judged", counted(open, "other schedules"))),
    );
    let status = (status.or_else(|| chances.gap().map(Status::NotJudged)))
        .unwrap_or_else(|| Status::held(caveats.join("; "), chances));
    let mut verdict = Verdict::default();
    verdict.add(
        ClaimSource::Goal,
        Claim::new(
            "the goals hold under every schedule that was tried",
            ClaimKind::Safety,
            status,
        ),
    );
    Ok(verdict)
}

struct FaultSearch<'a> {
    subject: &'a SearchedPlan,
    folder: SearchDir,
    progress: &'a Progress,
    clock: Clock,
    limit: Duration,
    /// The time of the longest run so far.
    longest: Duration,
}

struct Trial {
    verdict: Verdict,
    /// It is kept unless the run has met its goals.
    folder: PathBuf,
}

impl FaultSearch<'_> {
    /// Leaves out faults as long as the run fails in the same way and there is time, saves the plan, and describes what was found.
    fn shrink(
        &mut self,
        seed: u64,
        mut faults: Vec<Fault>,
        mut failed: Trial,
    ) -> anyhow::Result<Status> {
        let (drawn, mut path) = (faults.len(), self.save(seed, &faults, &failed)?);
        print("\nleaving out faults that are not needed\n")?;
        let (mut size, mut start, mut is_complete) = (drawn.div_ceil(2), 0, true);
        while size > 0 && !faults.is_empty() {
            let mut fewer = faults.clone();
            fewer.drain(start..(start + size).min(faults.len()));
            match self.try_schedule(seed, &fewer)? {
                Some(trial) if trial.failures() == failed.failures() => {
                    (faults, failed) = (fewer, trial);
                    path = self.save(seed, &faults, &failed)?;
                }
                Some(_) => start += size,
                None => (size, is_complete) = (0, false),
            }
            if start >= faults.len() || size >= faults.len() && size > 1 {
                (size, start) = (size / 2, 0);
            }
        }
        let mut repeats = Vec::new();
        while repeats.len() < REPEATS
            && let Some(trial) = self.try_schedule(seed, &faults)?
        {
            repeats.push(trial.failures() == failed.failures());
        }
        let size = match (faults.len(), is_complete) {
            (0, _) => "fails without any fault".to_owned(),
            (left, true) => format!(
                "fails with {left} of its {}",
                counted(drawn as u64, "faults")
            ),
            (left, false) => format!(
                "fails with {}; there was no time to try fewer",
                counted(left as u64, "faults")
            ),
        };
        let again = match repeats.len() {
            0 => "It was not run again".to_owned(),
            all => format!(
                "It failed again in {} of {}",
                repeats.iter().filter(|it| **it).count(),
                counted(all as u64, "runs")
            ),
        };
        let quote = |path: &Path| quoted(&path.display().to_string());
        print(&failed.verdict.text())?;
        Ok(Status::broken(format!(
            "Seed {seed} {size}. {again}.\n  report  {}\n  replay  {} run {}",
            quote(&failed.folder.join("report.html")),
            program(),
            quote(&path)
        )))
    }

    /// Runs the very text that would be saved, and prints how that ended. `None` if there is no time for it, or the search was stopped.
    fn try_schedule(&mut self, seed: u64, faults: &[Fault]) -> anyhow::Result<Option<Trial>> {
        let begun = self.clock.elapsed();
        if self.progress.is_stopped()
            || !self.longest.is_zero() && begun + self.longest > self.limit
        {
            return Ok(None);
        }
        let (SearchedPlan { name, backend, .. }, text) =
            (self.subject, self.subject.text(seed, faults)?);
        let sweep = UnresolvedPlan::inner(name, &text, &[])?.sweep(backend)?;
        let out = self.folder.0.path();
        let created = RunFolder::create(
            out,
            "runs",
            backend,
            &sweep.plan,
            sweep.oracles,
            String::new(),
        );
        let (folder, mut record) = created.class(ErrorClass::File)?;
        folder.write(PLAN, text).class(ErrorClass::File)?;
        record.name.clone_from(name);
        record.manifest.replay = format!(
            "{} run {}",
            program(),
            quoted(&folder.path().join(PLAN).display().to_string())
        );
        folder
            .write_json("manifest.json", &record)
            .class(ErrorClass::File)?;
        let run = RunContext {
            plan: sweep.plan.scaled(),
            progress: Arc::new(self.progress.another()),
        };
        let ended = (find("back-end", ENTRIES, backend)?.build)(&Options::new()).run(&run, &folder);
        if ended.with_context(|| format!("seed {seed}"))? != Milestone::Ended {
            fs::remove_dir_all(folder.path())?;
            return Ok(None);
        }
        let verdict = folder
            .conclude(&record, OnlineResults::default())
            .class(ErrorClass::File)?
            .verdict;
        if verdict.outcome() == Outcome::Held {
            fs::remove_dir_all(folder.path())?;
        }
        self.longest = self.longest.max(self.clock.elapsed() - begun);
        let trial = Trial {
            verdict,
            folder: folder.path().to_owned(),
        };
        let names =
            Vec::from_iter(faults.iter().filter_map(|it| {
                Some(serde_json::to_value(it).ok()?["name"].as_str()?.to_owned())
            }));
        let names = if names.is_empty() {
            "no fault".to_owned()
        } else {
            names.join(", ")
        };
        print(&escaped(&format!(
            "seed {seed} · {names}\n  {}\n",
            trial.summary()
        )))?;
        Ok(Some(trial))
    }

    fn save(&self, seed: u64, faults: &[Fault], trial: &Trial) -> anyhow::Result<PathBuf> {
        let head = escaped(&trial.summary()).replace('\n', " ");
        let text = format!("# {head}\n\n{}", self.subject.text(seed, faults)?);
        self.folder.write_found(seed, &text).class(ErrorClass::File)
    }
}

impl Trial {
    /// The claims that are broken, and whether a server has died.
    fn failures(&self) -> (Vec<&str>, bool) {
        let broken = self
            .verdict
            .claims()
            .iter()
            .filter(|it| it.outcome() == Outcome::Broken);
        (
            broken.map(|it| &*it.claim.statement).collect(),
            self.verdict.outcome() == Outcome::ProcessDied,
        )
    }

    fn summary(&self) -> String {
        let death = self
            .verdict
            .incidents()
            .find(|it| matches!(it, Incident::ProcessDied { .. }));
        match (self.verdict.outcome(), death) {
            (Outcome::Held | Outcome::NoClaims, _) => "✓ all goals are met".to_owned(),
            (_, Some(death)) => format!("✗ {}", death.obstacle().cause),
            (Outcome::NotJudged, None) => {
                format!("? {}", self.verdict.complaint().unwrap_or_default())
            }
            (Outcome::Broken | Outcome::ProcessDied, None) => {
                format!("✗ broken: {}", self.failures().0.join("; "))
            }
        }
    }
}

const NEXT_SEED: &str = "next-seed";
const PLAN: &str = "schedule.toml";
/// How often the smallest schedule is run again.
const REPEATS: usize = 2;
