//! Checks the promises of a run whose plan asks for that, and keeps the result in `promises.json`.

use super::RunFolder;
use super::analysis::Analysis;
use serde::{Deserialize, Serialize};
use tidemark_fuzz as fuzz;
use tidemark_harness::run_dir::RunManifest;
use tidemark_history::EventReader;
use tidemark_metrics::oracle::{PromiseCheck, Verdict};
use tidemark_report::claims;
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
            let stored = claims.into_iter().map(StoredPromise::new);
            self.write_json(FILE, &Vec::from_iter(stored))?;
        }
        let mut is_broken = false;
        for StoredPromise { check, claim } in self.read_json::<Vec<_>>(FILE)? {
            let mut claim = claim.unwrap_or_else(|| claims::promise(&check));
            // Earlier releases stored no chances by fault.
            if let Status::Held { evidence, .. } = &claim.status
                && record.manifest.format < 2
            {
                claim.status = Status::held(evidence, analysis.verdict.coverage.of(Chance::Event));
            }
            is_broken |= matches!(
                analysis.verdict.judge(ClaimSource::Promise, claim),
                Status::Broken { .. }
            );
        }
        for event in events()?.take_while(|_| is_broken) {
            analysis.start.observe(&event?);
            if analysis.start.is_full() {
                break;
            }
        }
        self.write_verdict(&analysis.verdict)
    }
}

const FILE: &str = "promises.json";
