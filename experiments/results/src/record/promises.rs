//! Checks the promises of a run whose plan asks for that, and keeps the result in `promises.json`.

use super::Folder;
use tidemark_fuzz::fuzz;
use tidemark_harness::run_dir::RunRecord;
use tidemark_history::history::Events;
use tidemark_metrics::oracle::{Check, Verdict, with_verdict};
use tidemark_report::report::promises::{Promises, Timeline};

impl Folder {
    /// The promises of the run, as last checked; empty unless the plan asks for the check.
    pub(crate) fn promises(&self, record: &RunRecord) -> anyhow::Result<Vec<Check>> {
        match record.plan.check_promises {
            true => self.read_json(FILE),
            false => Ok(Vec::new()),
        }
    }

    /// Checks the promises of the run, if its plan asks for that. A simulated run is repeated for it.
    #[doc(hidden)]
    pub fn verify(&self, record: &RunRecord) -> anyhow::Result<Promises> {
        if !record.plan.check_promises {
            return Ok(Promises::default());
        }
        let events = || anyhow::Ok(Events::new(self.history(record)?)?);
        // A simulated run is checked by repeating it, and a later version of the store would behave differently.
        if record.backend != "sim" || !self.path().join(FILE).exists() {
            let checks = fuzz::check(&record.plan, &record.backend, events()?)?;
            self.write_json(FILE, &checks)?;
        }
        let checks = self.promises(record)?;
        let mut timeline = Timeline::default();
        if with_verdict(&checks, Verdict::Fails) > 0 {
            for event in events()? {
                timeline.observe(&event?);
                if timeline.is_full() {
                    break;
                }
            }
        }
        Ok(Promises { checks, timeline })
    }
}

const FILE: &str = "promises.json";
