//! Builds and stores the verdicts of runs and sweeps.
//!
//! A *claim* is a goal or a promise to judge. An *incident* is an event that the plan did not ask for, such as a process that died.

use super::RunFolder;
use crate::migrate;
use crate::prediction::omissions;
use std::collections::BTreeSet;
use std::mem::discriminant;
use std::time::Duration;
use tidemark_core::event::{DiskEffect, Milestone};
use tidemark_core::span::Span;
use tidemark_harness::run_dir::{INCIDENTS, RunManifest};
use tidemark_harness::strikes::Strikes;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::oracle::Oracle;
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_network::schedule::Transport;
use tidemark_network::{Network, RuleSpec};
use tidemark_plan_language::describe::text;
use tidemark_plan_language::{Fault, Plan};
use tidemark_report::{claims, coverage};
use tidemark_store_interface::system::OWN;
use tidemark_verdict::{
    ClaimSource, Coverage, Incident, MissingObservations, ObservationKind, Overload, Verdict,
};

impl RunFolder {
    /// Judges whether a run met its goals, and stores the results in `figures` too. For a run of `tidemark measure`, it also judges whether
    /// the measurement is complete. `histograms` is the text of the run's `histograms.hlog`.
    pub(super) fn judge(
        &self,
        record: &RunManifest,
        figures: &mut Figures,
        histograms: &str,
    ) -> anyhow::Result<Verdict> {
        let mut incidents = self.deaths(record)?;
        incidents.extend(
            self.read_if_there::<Vec<Incident>>(INCIDENTS)?
                .unwrap_or_default(),
        );
        incidents.extend(self.read_if_there(OVERLOAD)?.map(Incident::Overload));
        let mut incidents = with_derived_incidents(incidents, figures, &record.plan);
        if figures.run.ended == Some(Milestone::Interrupted) && self.is_open_ended(record) {
            incidents.retain(|incident| *incident != Incident::CutShort);
        }
        let blank = begin(figures, incidents, &record.plan);
        let mut verdict = claims::of_run(blank, figures, histograms, record.plan.time_scale);
        if let Some(servers) = self.servers()? {
            claims::of_measurement(&mut verdict, Some(figures), &servers);
        }
        Ok(verdict)
    }

    /// True if the user decides when the run is complete: it is steered by hand, and its plan has no faults, goals or promises that need
    /// the whole duration.
    fn is_open_ended(&self, record: &RunManifest) -> bool {
        self.takes_manual_faults()
            && record.plan.fault.is_empty()
            && record.oracles.is_empty()
            && !record.plan.checks_promises()
    }

    /// Notes that the machine did not keep up during the run.
    pub fn write_overload(&self, overload: Overload) -> anyhow::Result<()> {
        self.write_json(OVERLOAD, &overload)
    }

    pub(super) fn write_verdict(&self, verdict: &Verdict) -> anyhow::Result<()> {
        self.write_json(VERDICT, verdict)
    }

    /// Before a run or a sweep starts, stores a verdict that lists its goals and promises as not judged. They are then on record even if it
    /// is cut short.
    pub(super) fn list_claims(
        &self,
        oracles: &[Oracle],
        plan: Option<&Plan>,
    ) -> anyhow::Result<()> {
        let mut verdict = Verdict::new([Incident::CutShort]);
        for goal in oracles.iter().filter(|oracle| oracle.goal) {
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

    /// Builds a verdict for this run in which no goal is judged yet. The verdict has the run's unplanned events (incidents), and the latest
    /// counts of the events that could have broken a goal. Its times are converted to the plan's time scale, which sweeps use for their
    /// figures.
    pub fn blank_verdict(&self, record: &RunManifest) -> anyhow::Result<Verdict> {
        let mut verdict = if record.backend == PREDICT {
            let mut verdict = coverage::begin(None, Vec::new(), &text::faults(&record.plan));
            for (kind, part) in omissions(&record.plan) {
                let cause = format!("the prediction leaves out a part of the plan: {part}");
                let missing = MissingObservations::uncounted(kind, cause, "use --backend sim");
                verdict.coverage.missing.push(missing);
            }
            verdict
        } else if migrate::may_lack_figures(record) {
            coverage::begin(self.figures().ok().as_ref(), self.incidents()?, &[])
        } else {
            begin(&self.figures()?, self.incidents()?, &record.plan)
        };
        verdict.coverage.undo_time_scale(record.plan.time_scale);
        Ok(verdict)
    }

    /// The incidents of a run, from its stored verdict. If no verdict is stored, they are derived from the run's figures.
    pub fn incidents(&self) -> anyhow::Result<Vec<Incident>> {
        Ok(match self.read_if_there::<Verdict>(VERDICT)? {
            Some(verdict) => verdict.incidents().cloned().collect(),
            // Some results, such as predictions, have no figures that can be read.
            None => self
                .figures()
                .map(|figures| coverage::incidents(&figures))
                .unwrap_or_default(),
        })
    }

    /// Reads a JSON file of this folder; `None` if the file does not exist.
    pub(super) fn read_if_there<T: serde::de::DeserializeOwned>(
        &self,
        name: &str,
    ) -> anyhow::Result<Option<T>> {
        let is_there = self.path().join(name).exists();
        is_there.then(|| self.read_json(name)).transpose()
    }
}

/// Starts the verdict on a run that has just ended. `incidents` are those that its back-end has reported; this adds those that the figures
/// and the plan show.
#[must_use]
pub fn begin_verdict(figures: &Figures, incidents: Vec<Incident>, plan: &Plan) -> Verdict {
    begin(
        figures,
        with_derived_incidents(incidents, figures, plan),
        plan,
    )
}

/// Adds the incidents that the figures and the plan show to those that a run's back-end has reported.
fn with_derived_incidents(
    mut incidents: Vec<Incident>,
    figures: &Figures,
    plan: &Plan,
) -> Vec<Incident> {
    let mut in_figures = coverage::incidents(figures);
    // An overload that was noted during the run replaces the one that the figures show.
    let is_overload = |incident: &Incident| matches!(incident, Incident::Overload(_));
    if incidents.iter().any(is_overload) {
        in_figures.retain(|incident| !is_overload(incident));
    }
    incidents.extend(in_figures);
    if plan
        .fault
        .iter()
        .any(|fault| matches!(fault, Fault::Machine(_)))
    {
        let end = Duration::from_secs_f64(figures.run.ended_s);
        incidents.extend(Strikes::of_schedule(&plan.clone().scaled(), end).incidents());
    }
    incidents
}

/// Starts a run's verdict, in which no goal or promise is judged yet. The verdict records what the run tested. The plan corrects that
/// record in two ways: it tells which faults are meant to have no effect, and whether a disk fault met any write.
fn begin(figures: &Figures, mut incidents: Vec<Incident>, plan: &Plan) -> Verdict {
    // The control cell of a sweep has a fault like `loss = 0`. It asks for nothing to happen, so it needs no evidence that something did.
    let controls = faults_without_effect(plan);
    incidents.retain(
        |incident| !matches!(incident, Incident::IdleFault { fault } if controls.contains(fault)),
    );
    let mut verdict = coverage::begin(Some(figures), incidents, &text::faults(plan));
    (verdict.coverage).change(|chances| chances.faults.retain(|name, _| !controls.contains(name)));
    verdict
        .coverage
        .missing
        .extend(idle_disk_fault(figures, plan));
    verdict
}

/// The names of the plan's network faults that cannot affect any message.
fn faults_without_effect(plan: &Plan) -> BTreeSet<String> {
    let spec = plan.spec();
    if !spec.fault.iter().any(has_no_effect) {
        return BTreeSet::new();
    }
    // Only the network knows the names of rules that the plan leaves unnamed.
    let Ok(network) = Network::new(plan.seed, &spec) else {
        return BTreeSet::new();
    };
    let faults = network
        .summaries(Transport::default())
        .skip(spec.network.len())
        .zip(&spec.fault);
    let idle = faults.filter(|(_, rule)| has_no_effect(rule));
    idle.map(|(fault, _)| fault.name.to_owned()).collect()
}

/// True for a rule with a probability of 0, or a constant delay of 0.
fn has_no_effect(rule: &RuleSpec) -> bool {
    let option = |name| rule.options.get(name);
    let probability = option("probability").and_then(|value| value.as_f64());
    let delay = option("constant").and_then(|value| value.as_str()?.parse::<Span>().ok());
    [probability, rule.selector.probability].contains(&Some(0.0))
        || delay.is_some_and(|delay| delay.0.is_zero())
}

/// Detects that a slow or full disk tested nothing, because nothing was written to a disk. The result then says that all figures lack
/// observations; otherwise it is `None`. This applies only to Tidemark's own nodes, because the disk syncs of other stores are counted
/// directly.
fn idle_disk_fault(figures: &Figures, plan: &Plan) -> Option<MissingObservations> {
    if plan.system.kind != OWN {
        return None;
    }
    let has_writes = figures.share("writes_available").of > 0;
    let fault = figures
        .faults
        .iter()
        .find(|fault| match fault.fault_type().disk() {
            DiskEffect::DelaysSyncs => !has_writes || plan.properties().sync.is_none(),
            DiskEffect::RefusesWrites => !has_writes,
            DiskEffect::None | DiskEffect::CorruptsData => false,
        })?;
    Some(MissingObservations::uncounted(
        ObservationKind::Any,
        format!("the fault “{}” met no write to a disk", fault.name),
        "let clients write, and set storage.kind = \"lsm\"",
    ))
}

/// If the store's promises are to be checked, lists each promise in `verdict` as not judged yet.
pub(super) fn with_pending_promises(mut verdict: Verdict, plan: Option<&Plan>) -> Verdict {
    let plan = plan.filter(|plan| plan.checks_promises());
    for checked in plan.into_iter().flat_map(tidemark_fuzz::pending_claims) {
        verdict.add(ClaimSource::Promise, checked.claim);
    }
    verdict
}

/// Merges the verdicts of a cell's runs, before any goal is judged. Each verdict lists its run's unplanned events (incidents). An incident
/// which says that something was not tested is kept only if every run has it. Of any other kind of incident, the first one for each fault
/// is kept.
pub(super) fn of_cell(runs: &[Verdict]) -> Verdict {
    let mut coverage = Coverage::default();
    for run in runs {
        coverage.add(&run.coverage);
    }
    let mut kept: Vec<Incident> = Vec::new();
    for incident in runs.iter().flat_map(Verdict::incidents) {
        let keeps = match incident {
            Incident::IdleFault { .. }
            | Incident::SilentNode { .. }
            | Incident::NoAnswers
            | Incident::UnusedRule { .. }
            | Incident::UnusedServiceTime { .. } => {
                let is_in_run = |run: &Verdict| run.incidents().any(|other| other == incident);
                !kept.contains(incident) && runs.iter().all(is_in_run)
            }
            Incident::UntouchedCollections { .. } => false,
            _ => kept.iter().all(|earlier| {
                discriminant(earlier) != discriminant(incident)
                    || earlier.fault() != incident.fault()
            }),
        };
        if keeps {
            kept.push(incident.clone());
        }
    }
    kept.extend(collections_untouched_by_all(runs));
    Verdict::new(kept).covering(coverage)
}

/// Returns a finding (an incident) that names the plan's collections of keys that none of these runs used; `None` if there are no such
/// collections.
fn collections_untouched_by_all(runs: &[Verdict]) -> Option<Incident> {
    let untouched = |run: &Verdict| {
        let prefixes = run.incidents().find_map(|incident| match incident {
            Incident::UntouchedCollections { prefixes } => Some(prefixes.clone()),
            _ => None,
        });
        prefixes.unwrap_or_default()
    };
    let mut prefixes = untouched(runs.first()?);
    prefixes.retain(|prefix| runs.iter().all(|run| untouched(run).contains(prefix)));
    (!prefixes.is_empty()).then_some(Incident::UntouchedCollections { prefixes })
}

const VERDICT: &str = "verdict.json";
const OVERLOAD: &str = "overload.json";
