//! The incidents of runs and sweeps, and the file that holds a verdict.

use super::RunFolder;
use crate::prediction::ignored_rule;
use std::mem::discriminant;
use tidemark_harness::run_dir::{INCIDENTS, RunManifest};
use tidemark_metrics::figures::Figures;
use tidemark_metrics::oracle::Oracle;
use tidemark_plan::{Plan, text};
use tidemark_report::{claims, coverage, losses};
use tidemark_store::system::OWN;
use tidemark_sweep::overlay::PREDICT;
use tidemark_verdict::{ClaimSource, Coverage, Incident, Overload, Verdict};

impl RunFolder {
    /// Judges the goals of a run, or the completeness of a measurement. Goals that are not judged become unknown in `figures`.
    pub(super) fn judge(
        &self,
        record: &RunManifest,
        figures: &mut Figures,
    ) -> anyhow::Result<Verdict> {
        let mut incidents = self.deaths(record)?;
        incidents.extend(
            self.read_if_there::<Vec<_>>(INCIDENTS)?
                .into_iter()
                .flatten(),
        );
        let overload = self.read_if_there(OVERLOAD)?.map(Incident::Overload);
        let is_overload = |it: &Incident| matches!(it, Incident::Overload(_));
        let mut shown = coverage::incidents(figures);
        shown.retain(|it| overload.is_none() || !is_overload(it));
        incidents.extend(overload.into_iter().chain(shown));
        let losses = losses::sentences(&figures.loss_episodes);
        let begun = begin(figures, incidents, &record.plan);
        let mut verdict = claims::of_run(begun, &mut figures.oracles, &losses);
        if let Some(servers) = self.servers()? {
            claims::of_measurement(&mut verdict, Some(figures), &servers);
        }
        Ok(verdict)
    }

    /// Notes that the machine did not keep up during the run.
    pub fn write_overload(&self, overload: Overload) -> anyhow::Result<()> {
        self.write_json(OVERLOAD, &overload)
    }

    pub(super) fn write_verdict(&self, verdict: &Verdict) -> anyhow::Result<()> {
        self.write_json(VERDICT, verdict)
    }

    /// Stores the claims of a run or a sweep as not judged, so that none is lost however it ends.
    pub(super) fn list_claims(
        &self,
        oracles: &[Oracle],
        plan: Option<&Plan>,
    ) -> anyhow::Result<()> {
        let mut verdict = Verdict::new([Incident::CutShort]);
        for goal in oracles.iter().filter(|it| it.goal) {
            let mut part = Verdict::default();
            part.add(ClaimSource::Goal, claims::pending(goal));
            verdict.include(goal.cell.as_deref().unwrap_or_default(), part);
        }
        let verdict = with_pending_promises(verdict, plan);
        if verdict.claims().is_empty() {
            return Ok(());
        }
        self.write_verdict(&verdict)
    }

    /// The incidents and the chances of a run, as last computed, in a verdict without claims.
    pub fn blank_verdict(&self, record: &RunManifest) -> anyhow::Result<Verdict> {
        Ok(match record.manifest.format {
            _ if record.backend == PREDICT => {
                let mut verdict = coverage::begin(None, Vec::new(), &text::faults(&record.plan));
                if let Some(rule) = ignored_rule(&record.plan) {
                    verdict.coverage.omit(
                        &[""],
                        (1, 1),
                        format!("the prediction leaves out a part of the plan: {rule}"),
                        "use --backend sim",
                    );
                }
                verdict
            }
            0 => coverage::begin(self.figures().ok().as_ref(), self.incidents()?, &[]),
            _ => begin(&self.figures()?, self.incidents()?, &record.plan),
        })
    }

    /// The incidents of a run, as last computed. Results without a verdict have those that their figures show.
    pub fn incidents(&self) -> anyhow::Result<Vec<Incident>> {
        Ok(match self.read_if_there::<Verdict>(VERDICT)? {
            Some(verdict) => verdict.incidents().cloned().collect(),
            // Predictions and results of format 0 have no such figures.
            None => self
                .figures()
                .map(|it| coverage::incidents(&it))
                .unwrap_or_default(),
        })
    }

    fn read_if_there<T: serde::de::DeserializeOwned>(
        &self,
        name: &str,
    ) -> anyhow::Result<Option<T>> {
        let is_there = self.path().join(name).exists();
        is_there.then(|| self.read_json(name)).transpose()
    }
}

/// Begins the verdict on a run. Other stores have their syncs counted, but for Tidemark's own nodes the plan must tell.
fn begin(figures: &Figures, incidents: Vec<Incident>, plan: &Plan) -> Verdict {
    let mut verdict = coverage::begin(Some(figures), incidents, &text::faults(plan));
    let has_writes = figures.whole.writes_available.of > 0;
    let idle = figures.faults.iter().find(|it| match it.kind.as_str() {
        "slow_sync" => !has_writes || plan.storage.kind == "memory",
        kind => kind == "disk_full" && !has_writes,
    });
    if let Some(fault) = idle.filter(|_| plan.system.kind == OWN) {
        let cause = format!("the fault “{}” met no write to a disk", fault.name);
        verdict.coverage.omit(
            &[""],
            (1, 1),
            cause,
            "let clients write, and set storage.kind = \"lsm\"",
        );
    }
    verdict
}

/// Adds the promises that are still to be checked.
pub(super) fn with_pending_promises(mut verdict: Verdict, plan: Option<&Plan>) -> Verdict {
    let plan = plan.filter(|it| it.check_promises);
    for claim in plan.into_iter().flat_map(tidemark_fuzz::pending_claims) {
        verdict.add(ClaimSource::Promise, claim);
    }
    verdict
}

/// The blank verdict of a cell, from those of its runs. What one seed has tested is not told as untested; any other kind of incident is
/// told at its first occurrence.
pub(super) fn of_cell(runs: &[Verdict]) -> Verdict {
    let mut coverage = Coverage::default();
    runs.iter().for_each(|run| coverage.add(&run.coverage));
    let mut all: Vec<Incident> = Vec::new();
    for incident in runs.iter().flat_map(Verdict::incidents) {
        let counts = match incident {
            Incident::IdleFault { .. } | Incident::SilentNode { .. } | Incident::NoAnswers => {
                !all.contains(incident)
                    && runs
                        .iter()
                        .all(|run| run.incidents().any(|it| it == incident))
            }
            _ => all
                .iter()
                .all(|it| discriminant(it) != discriminant(incident)),
        };
        all.extend(counts.then(|| incident.clone()));
    }
    Verdict::new(all).covering(coverage)
}

const VERDICT: &str = "verdict.json";
const OVERLOAD: &str = "overload.json";
