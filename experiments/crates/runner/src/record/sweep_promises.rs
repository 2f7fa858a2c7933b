//! Sums up the promises of a sweep's runs, for each of its cells.

use super::{RunFolder, SweepFolder};
use tidemark_core::registry::Promise;
use tidemark_fuzz::CheckedPromise;
use tidemark_metrics::sweep::SweepFacts;
use tidemark_stats::words::{count, counted};
use tidemark_verdict::{Chances, Claim, ClaimSource, ReasonKind, Status, Verdict};

impl SweepFolder {
    /// Adds to `verdict` the promises that the runs of each cell have checked.
    pub(super) fn add_promises(
        &self,
        sweep: &SweepFacts,
        verdict: &mut Verdict,
    ) -> anyhow::Result<()> {
        for cell in &sweep.cells {
            let mut promises: Vec<Vec<PromiseOfRun>> = Vec::new();
            let mut is_asked_for = false;
            for (_, path) in self.complete_runs(sweep, &cell.slug) {
                let (folder, run) = RunFolder::open(&path)?;
                let of_run = folder.judged_promises(&run)?;
                if of_run.is_empty() {
                    break;
                }
                is_asked_for = run.plan.check_promises.is_some();
                for CheckedPromise {
                    name,
                    claim,
                    is_contradicted,
                    ..
                } in of_run
                {
                    let known = (promises.iter_mut()).find(|runs| runs[0].name == name);
                    let checked = PromiseOfRun {
                        name,
                        claim,
                        is_contradicted,
                        seed: run.plan.seed,
                        replay: run.manifest.replay.clone(),
                    };
                    match known {
                        Some(runs) => runs.push(checked),
                        None => promises.push(vec![checked]),
                    }
                }
            }
            let mut part = Verdict::default();
            for runs in promises {
                let mut claim = runs[0].claim.clone();
                claim.status = status_of_all(&runs);
                part.add(ClaimSource::Promise, claim);
                if !is_asked_for && !runs.iter().any(|run| run.is_contradicted) {
                    part.waive_last_if_untested();
                }
            }
            let scope = if sweep.cells.len() > 1 {
                &cell.label
            } else {
                ""
            };
            verdict.include(scope, part);
        }
        Ok(())
    }
}

/// A promise, as one run has judged it.
struct PromiseOfRun {
    name: Promise,
    claim: Claim,
    is_contradicted: bool,
    seed: u64,
    /// The command that repeats the run.
    replay: String,
}

/// The status of one promise in all runs of a cell. One run can break it. It has held if some run could judge it, unless the check of
/// another run was cut short, or that run speaks against it.
fn status_of_all(runs: &[PromiseOfRun]) -> Status {
    let all = counted(runs.len() as u64, "runs");
    let broken = Vec::from_iter(runs.iter().filter_map(|run| match &run.claim.status {
        Status::Broken { evidence } => Some((run, evidence)),
        Status::Held { .. } | Status::NotJudged(_) => None,
    }));
    if let Some((PromiseOfRun { seed, replay, .. }, evidence)) = broken.first() {
        let some = count(broken.len() as u64);
        // The command is indented like a row of evidence, so that it is never wrapped and can be copied.
        return Status::broken(format!(
            "in {some} of {all}, first with seed {seed}: {evidence}\nto see how, repeat that run:\n  {replay}"
        ));
    }
    let mut total = Chances::default();
    let mut held = 0;
    for run in runs {
        match &run.claim.status {
            Status::Held { chances, .. } => {
                total.add(chances);
                held += 1;
            }
            Status::NotJudged(obstacle)
                if obstacle.reason == ReasonKind::CutShort || run.is_contradicted =>
            {
                return run.claim.status.clone();
            }
            Status::NotJudged(_) | Status::Broken { .. } => {}
        }
    }
    match held {
        0 => runs[0].claim.status.clone(),
        _ => Status::held(format!("judged in {} of {all}", count(held)), total),
    }
}
