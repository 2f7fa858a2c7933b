//! Checks the promises of a run whose plan asks for that, and keeps the result in `promises.json`.

use super::RunFolder;
use super::analysis::Analysis;
use serde::{Deserialize, Serialize};
use tidemark_fuzz as fuzz;
use tidemark_harness::run_dir::RunManifest;
use tidemark_history::EventReader;
use tidemark_metrics::oracle::{PromiseCheck, Verdict};
use tidemark_report::claims;
use tidemark_report::pages::counterexample::Counterexample;
use tidemark_report::pages::promises::Timeline;
use tidemark_verdict::{Chance, Claim, ClaimSource, Status};

/// An element of the file.
#[derive(Serialize, Deserialize)]
struct StoredPromise {
    #[serde(flatten)]
    check: PromiseCheck,
    /// Before any incident is taken into account. Results of earlier releases lack it.
    claim: Option<Claim>,
}

impl StoredPromise {
    fn new((claim, checks): (Claim, u64)) -> Self {
        let (verdict, chances, reason) = match &claim.status {
            Status::Held { .. } => (Verdict::Holds, checks, String::new()),
            Status::Broken { evidence } => (Verdict::Fails, checks, evidence.clone()),
            Status::NotJudged(it) => (Verdict::Unknown, 0, format!("{}; {}", it.cause, it.remedy)),
        };
        let promise = claim.statement.clone();
        Self {
            check: PromiseCheck {
                promise,
                chances,
                verdict,
                reason,
            },
            claim: Some(claim),
        }
    }
}

impl RunFolder {
    /// Adds the promises of the run to its verdict, if its plan asks for that. A simulated run is repeated for it.
    pub(super) fn verify(
        &self,
        record: &RunManifest,
        analysis: &mut Analysis,
    ) -> anyhow::Result<()> {
        if !record.plan.check_promises {
            return Ok(());
        }
        let events = || anyhow::Ok(EventReader::new(self.history(record)?)?);
        // A simulated run is checked by repeating it, and a later version of the store would behave differently.
        if record.backend != "sim" || !self.path().join(FILE).exists() {
            let claims = fuzz::claims(
                &record.plan,
                &record.backend,
                &analysis.verdict.coverage,
                events()?,
            )?;
            let broken = claims
                .iter()
                .filter(|it| matches!(it.0.status, Status::Broken { .. }));
            if let Some(promise) = fuzz::clearest(broken.map(|it| it.0.statement.as_str())) {
                let found = match record.backend.as_str() {
                    "sim" => fuzz::explain(&record.plan, &|_| {}, promise),
                    _ => fuzz::explain_history(
                        &record.plan,
                        events()?.collect::<Result<_, _>>()?,
                        promise,
                    ),
                };
                self.write_json(COUNTEREXAMPLE, &found)?;
            }
            let stored = claims.into_iter().map(StoredPromise::new);
            self.write_json(FILE, &Vec::from_iter(stored))?;
        }
        analysis.counterexample = self.counterexample()?.unwrap_or_default();
        let mut is_unexplained = false;
        for StoredPromise { check, claim } in self.read_json::<Vec<_>>(FILE)? {
            let mut claim = claim.unwrap_or_else(|| claims::promise(&check));
            // Earlier releases stored no chances by fault.
            if let Status::Held { evidence, .. } = &claim.status
                && record.manifest.format < 2
            {
                claim.status = Status::held(evidence, analysis.verdict.coverage.of(Chance::Event));
            }
            if let Status::Broken { evidence } = &mut claim.status {
                is_unexplained |= analysis.counterexample.promise.is_empty();
                if analysis.counterexample.promise == claim.statement {
                    *evidence += &format!(
                        "\n{}`why` lists the messages, and the report draws them.",
                        analysis.counterexample.summary()
                    );
                }
            }
            analysis.verdict.judge(ClaimSource::Promise, claim);
        }
        // Results of earlier releases have no counterexample.
        if is_unexplained {
            let (mut start, mut events) = (Timeline::default(), events()?);
            while let Some(event) = events.next().filter(|_| !start.is_full()) {
                start.observe(&event?);
            }
            analysis.counterexample = start.counterexample();
        }
        self.write_verdict(&analysis.verdict)
    }

    /// How the run broke a promise, if it did.
    pub fn counterexample(&self) -> anyhow::Result<Option<Counterexample>> {
        self.path()
            .join(COUNTEREXAMPLE)
            .exists()
            .then(|| self.read_json(COUNTEREXAMPLE))
            .transpose()
    }
}

const COUNTEREXAMPLE: &str = "counterexample.json";
const FILE: &str = "promises.json";
