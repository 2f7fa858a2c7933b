//! Checks the promises of a run, and keeps the result in `promises.json`.
//!
//! If the plan does not ask for the check, a promise that could not be judged counts only if something in the run speaks against it.

use super::RunFolder;
use super::analysis::Analysis;
use crate::migrate;
use tidemark_console::program::{program, quoted};
use tidemark_core::event::Milestone;
use tidemark_core::registry::Promise;
use tidemark_fuzz::{self as fuzz, CheckedPromise};
use tidemark_harness::run_dir::RunManifest;
use tidemark_history::EventReader;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::sweep::overlay::PREDICT;
use tidemark_report::pages::counterexample::Counterexample;
use tidemark_verdict::{ClaimSource, ReasonKind, Status, Verdict};

impl RunFolder {
    /// Checks the store's promises and adds the results to the run's verdict, if the plan has them checked.
    pub(super) fn verify(
        &self,
        record: &RunManifest,
        analysis: &mut Analysis,
    ) -> anyhow::Result<()> {
        if !record.plan.checks_promises() && !self.path().join(FILE).exists() {
            return Ok(());
        }
        // A simulated run is checked by repeating it, and a later version of the store would behave differently.
        if record.backend != "sim" || !self.path().join(FILE).exists() {
            self.check_promises(record, analysis)?;
        }
        analysis.counterexample = self.counterexample()?.unwrap_or_default();
        for CheckedPromise {
            name,
            mut claim,
            is_contradicted,
            ..
        } in self.read_json::<Vec<_>>(FILE)?
        {
            migrate::count_chances(&mut claim, record, &analysis.verdict.coverage);
            if let Status::Broken { evidence } = &mut claim.status
                && analysis.counterexample.name == Some(name)
            {
                *evidence += &self.further_evidence(&analysis.counterexample);
            }
            analysis.verdict.judge(ClaimSource::Promise, claim);
            if record.plan.check_promises.is_none() && !is_contradicted {
                analysis.verdict.waive_last_if_untested();
            }
        }
        self.write_verdict(&analysis.verdict)
    }

    /// True if the run's promises are to be checked, and have not been yet.
    pub(super) fn awaits_promises(&self, record: &RunManifest) -> bool {
        record.plan.checks_promises()
            && record.backend != PREDICT
            && !self.path().join(FILE).exists()
    }

    /// The promises of a run of a sweep, judged in view of its incidents. Empty if its plan does not have them checked.
    pub(super) fn judged_promises(
        &self,
        record: &RunManifest,
    ) -> anyhow::Result<Vec<CheckedPromise>> {
        if self.awaits_promises(record) {
            return Ok(fuzz::pending_claims(&record.plan));
        }
        if !self.path().join(FILE).exists() {
            return Ok(Vec::new());
        }
        let mut verdict = Verdict::new(self.incidents()?);
        let mut promises: Vec<_> = self.read_json(FILE)?;
        for CheckedPromise { claim, .. } in &mut promises {
            claim.status = verdict.judge(ClaimSource::Promise, claim.clone()).clone();
        }
        Ok(promises)
    }

    /// The lines that follow the description of a violation: what shows it, and the command that explains it. Each begins with a line
    /// break.
    fn further_evidence(&self, counterexample: &Counterexample) -> String {
        let mut text = counterexample.summary();
        if counterexample.has_steps() {
            // The command is indented like a row of evidence, so that it is never wrapped and can be copied.
            let folder = quoted(&self.path().to_string_lossy());
            text += "to see what each node did, step by step, open the report or run:\n";
            text += &format!("  {} why {folder}", program());
        }
        text.lines().flat_map(|line| ["\n", line]).collect()
    }

    /// Checks the promises, and writes the results. If any promise is broken, also writes a counterexample for the
    /// one that is easiest to explain.
    fn check_promises(&self, record: &RunManifest, analysis: &mut Analysis) -> anyhow::Result<()> {
        let (plan, coverage) = (&record.plan, &analysis.verdict.coverage);
        let events = || anyhow::Ok(EventReader::new(self.history(record)?)?);
        let mut claims = if record.backend == "sim" {
            plan.check_consent()?;
            if analysis.figures.run.ended == Some(Milestone::Ended) {
                fuzz::claims_of_simulation(plan, coverage, analysis.evidence.take())
            } else {
                fuzz::pending_claims(plan)
            }
        } else {
            fuzz::claims_of_history(plan, coverage, events()?)?
        };
        for checked in &mut claims {
            self.weigh_evidence(checked, record, analysis)?;
        }
        let broken = claims
            .iter()
            .filter(|checked| matches!(checked.claim.status, Status::Broken { .. }));
        if let Some(promise) = fuzz::clearest(broken.map(|checked| checked.name)) {
            let counterexample = match record.backend.as_str() {
                "sim" => fuzz::explain(&record.plan, &|_| {}, promise),
                _ => fuzz::explain_history(
                    &record.plan,
                    events()?.collect::<Result<_, _>>()?,
                    promise,
                ),
            };
            self.write_json(COUNTEREXAMPLE, &counterexample)?;
        }
        // Checks that led to no judgement are no evidence.
        for checked in &mut claims {
            if matches!(checked.claim.status, Status::NotJudged(_)) {
                checked.chances = 0;
            }
        }
        self.write_json(FILE, &claims)
    }

    /// Marks a promise that the run seems to break, although the checks lack the evidence to say so.
    fn weigh_evidence(
        &self,
        checked: &mut CheckedPromise,
        record: &RunManifest,
        analysis: &Analysis,
    ) -> anyhow::Result<()> {
        match &mut checked.claim.status {
            Status::Broken { evidence } if self.takes_manual_faults() => {
                let cause = format!(
                    "{evidence}, but the checks do not know of faults that were added by hand"
                );
                let remedy = "run the plan without --live";
                checked.claim.status = Status::not_judged(ReasonKind::MissingEvents, cause, remedy);
                checked.is_contradicted = true;
            }
            Status::NotJudged(obstacle) if obstacle.reason == ReasonKind::MissingEvents => {
                let run = self.sample_of(record, &analysis.figures)?;
                let names = ruled_out_by(checked.name).iter();
                let mut figures = names.filter_map(|name| FigureDefinition::named(name));
                if let Some(figure) = figures.find(|figure| run.value(figure).0 > Some(0.0)) {
                    obstacle.cause =
                        format!("the run has {}, but {}", figure.about(), obstacle.cause);
                    checked.is_contradicted = true;
                }
            }
            Status::Held { .. } | Status::Broken { .. } | Status::NotJudged(_) => {}
        }
        Ok(())
    }

    /// Reads the stored counterexample, which shows how the run broke a promise; `None` if there is none.
    pub fn counterexample(&self) -> anyhow::Result<Option<Counterexample>> {
        self.read_if_there(COUNTEREXAMPLE)
    }
}

/// The figures that are 0 if `promise` is kept, for the promises whose checks need the events of nodes.
fn ruled_out_by(promise: Promise) -> &'static [&'static str] {
    match promise {
        Promise::Durable => &["lost_writes"],
        Promise::ReadYourWrites => &["read_your_writes_broken"],
        Promise::MonotonicReads => &["monotonic_reads_broken"],
        Promise::MonotonicWrites => &["monotonic_writes_broken"],
        Promise::Session | Promise::PluginSession => &[
            "read_your_writes_broken",
            "monotonic_reads_broken",
            "monotonic_writes_broken",
        ],
        Promise::ReadAtomic => &["fractured_reads"],
        _ => &[],
    }
}

const COUNTEREXAMPLE: &str = "counterexample.json";
const FILE: &str = "promises.json";
