//! `tidemark test`: runs a node's program without trouble, with lost messages, in partitions and through crashes, and judges its
//! promises.

mod promise;

pub use promise::{Judgement, PROMISES, Promise};

use crate::backends::ENTRIES;
use anyhow::{anyhow, bail};
use promise::Ran;
use std::path::PathBuf;
use std::sync::Arc;
use tidemark_harness::backend::{Progress, Run};
use tidemark_plan::plan::Draft;
use tidemark_proto::event::Milestone;
use tidemark_proto::registry::{Options, find};
use tidemark_real::programs::introduce;
use tidemark_results::record::{Folder, point_latest};
use tidemark_stats::words::{counted, none, percent};
use tidemark_support::exit::{Class, Classed as _};
use tidemark_support::program::{program, quoted};
use tidemark_support::terminal::print;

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

impl Trial {
    /// Runs the tests and prints their results. Returns how many promises were broken and how many could not be judged.
    pub fn run(&self, progress: &Arc<Progress>) -> anyhow::Result<(usize, usize)> {
        let introduction = introduce(&self.command).class(Class::Process)?;
        let promises = match (&self.promises[..], &introduction.promises[..]) {
            ([], []) => &[PROMISES[0].name.to_owned()],
            ([], claimed) => claimed,
            (asked, _) => asked,
        };
        let promises = promises.iter().map(|name| Promise::named(name));
        let promises = promises
            .collect::<Result<Vec<_>, _>>()
            .map_err(anyhow::Error::msg)?;
        let chosen = match introduction.has_lockstep {
            true => "sim",
            false => "real",
        };
        let backend = find(
            "back-end",
            ENTRIES,
            self.backend.as_deref().unwrap_or(chosen),
        )?;
        let command = serde_json::to_string(&self.command)?;
        let system = format!("system={{ kind = \"maelstrom\", command = {command} }}");
        let sweep = Draft::inner("test", PLAN, &[system])?.sweep(backend.name)?;
        let shown = self.command.join(" ");
        let names = promises
            .iter()
            .map(|it| format!("{:>width$}", it.name, width = width(it)));
        let names = names.collect::<Vec<_>>().join("  ");
        let whole = sweep.plan.duration.0 + sweep.plan.settle.0;
        print(&format!(
            "{shown} · {} · seed {} · {} of {:.0} s each\n\n{:10}  succeeded  {names}\n",
            match (backend.name, &self.backend) {
                ("sim", _) => "simulated",
                (_, Some(_)) => "real processes",
                (_, None) =>
                    "real processes, because the simulator needs programs that say when they are idle",
            },
            self.seed,
            counted(sweep.cells.len() as u64, "runs"),
            whole.as_secs_f64(),
            ""
        ))?;
        let mut evidence: Vec<(&Promise, String)> = Vec::new();
        let (mut broken, mut unknown) = (0, 0);
        for cell in &sweep.cells {
            let (plan, name) = (cell.seeded(self.seed), format!("test-{}", cell.slug));
            let begun = Folder::create(
                &self.out,
                &name,
                backend.name,
                &plan,
                Vec::new(),
                self.replay(),
            );
            let (folder, record) = begun?;
            let run = Run {
                plan: plan.scaled(),
                progress: Arc::clone(progress),
            };
            let ended = (backend.build)(&Options::new()).run(&run, &folder)?;
            match ended {
                Milestone::Ended => {}
                Milestone::Interrupted => {
                    return Err(anyhow!("interrupted")).class(Class::Interrupted);
                }
                _ => bail!("the run did not complete"),
            }
            let (figures, _) = folder.analyse(&record)?;
            point_latest(&self.out, folder.path());
            let ran = Ran::new(&folder, &record, &figures)?;
            let succeeded = figures.whole.availability.share.map_or_else(none, percent);
            let mut line = format!("{:10}  {succeeded:>9}", cell.label);
            for promise in &promises {
                let (word, reason) = match promise.judge(&ran)? {
                    Judgement::Kept => ("pass", None),
                    Judgement::Broken(reason) => {
                        broken += 1;
                        ("FAIL", Some(reason))
                    }
                    Judgement::Unknown(reason) => {
                        unknown += 1;
                        ("?", Some(reason + "\n"))
                    }
                };
                line += &format!("  {word:>width$}", width = width(promise));
                let told = evidence.iter().any(|(known, _)| known.name == promise.name);
                if let Some(reason) = reason.filter(|_| !told) {
                    let report = folder.path().join("report.html");
                    let text = format!(
                        "({}): {}\n{reason}report  {}\n",
                        cell.label,
                        promise.about,
                        report.display()
                    );
                    evidence.push((promise, text));
                }
            }
            print(&(line + "\n"))?;
        }
        for (promise, text) in evidence {
            print(&format!("\n{} {text}", promise.name))?;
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

    /// The command that repeats the test.
    fn replay(&self) -> String {
        let mut words = vec![program().to_owned(), "test".to_owned()];
        words.extend(self.command.iter().map(|word| quoted(word)));
        let promises = self.promises.iter();
        let options = promises.map(|promise| format!(" --promise {promise}"));
        format!(
            "{} --seed {}{}",
            words.join(" "),
            self.seed,
            options.collect::<String>()
        )
    }
}

fn width(promise: &Promise) -> usize {
    promise.name.len()
}

const PLAN: &str = include_str!("plan.toml");
