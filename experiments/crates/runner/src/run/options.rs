//! The options of `tidemark run`, and the command that repeats a run with them.

use super::OutputFormat;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use tidemark_console::program::{program, quoted};
use tidemark_harness::run_dir::HistoryRetention;
use tidemark_plan_language::Cell;
use tidemark_plan_language::shard::Shard;

/// Options of `tidemark run`.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// A plan file, or the name of a built-in plan.
    pub plan: String,
    /// Back-ends named on the command line, or `predict`; if empty, the plan decides.
    pub backends: Vec<String>,
    /// The seed to use instead of the plan's; `None` to keep the plan's seed.
    pub seed: Option<u64>,
    /// Changes to the plan, `key=value`.
    pub sets: Vec<String>,
    /// The folder for results.
    pub out: PathBuf,
    /// The only cell to run, if the plan varies something.
    pub cell: Option<String>,
    /// Whether to keep the histories. With `None`, a single run keeps its history, and a sweep does not.
    pub history: Option<HistoryRetention>,
    /// How many simulated runs of a sweep are carried out at a time; `None` for one per core.
    pub jobs: Option<NonZeroUsize>,
    /// The only part of a sweep to run; `None` for all of it.
    pub shard: Option<Shard>,
    /// Whether to show the run in a browser, and take faults from there.
    pub live: bool,
    /// The port of the live view; `None` for the usual one, or any free one if that is taken.
    pub live_port: Option<u16>,
    /// The file that lists the hosts for the nodes; `None` to run them on this machine.
    pub hosts: Option<PathBuf>,
    /// How to print the results.
    pub format: OutputFormat,
}

impl RunOptions {
    /// True if the run is watched in a browser, or has its nodes on other hosts.
    pub(super) const fn needs_live_runner(&self) -> bool {
        self.live || self.hosts.is_some()
    }

    /// Whether the command line asks for several seeds.
    pub(super) fn has_seeds(&self) -> bool {
        self.sets.iter().any(|set| set.starts_with(SEEDS_KEY))
    }

    /// The `--set` arguments for the plan. `--seed` becomes one of them, unless it picks one run of the cell that `--cell` names.
    pub(super) fn plan_changes(&self) -> Vec<String> {
        let seed_changes_plan = self.cell.is_none() || self.has_seeds();
        let seed = match self.seed {
            Some(seed) if seed_changes_plan => Some(format!("seed={seed}")),
            _ => None,
        };
        self.sets.iter().cloned().chain(seed).collect()
    }

    /// The command that repeats the run of `cell` with `seed`.
    pub(super) fn replay_of_cell(&self, cell: &Cell, seed: u64) -> String {
        let backend = std::slice::from_ref(&cell.backend);
        self.replay(backend, cell.own.as_deref(), Some(seed))
    }

    /// The command that repeats a run, a cell of a sweep, or a whole sweep.
    pub(super) fn replay(
        &self,
        backends: &[String],
        cell: Option<&str>,
        seed: Option<u64>,
    ) -> String {
        let mut words = match &self.hosts {
            Some(hosts) => vec![
                program(),
                "deploy".to_owned(),
                quoted(&hosts.to_string_lossy()),
            ],
            None => vec![program(), "run".to_owned()],
        };
        words.push(quoted(&self.plan));
        if !backends.is_empty() && self.hosts.is_none() {
            words.extend(["--backend".to_owned(), backends.join(",")]);
        }
        if let Some(cell) = cell {
            words.extend(["--cell".to_owned(), quoted(cell)]);
        }
        if let Some(seed) = seed {
            words.extend(["--seed".to_owned(), seed.to_string()]);
        }
        for set in &self.sets {
            words.extend(["--set".to_owned(), quoted(set)]);
        }
        if self.live {
            words.push(" # without the faults that were added by hand".to_owned());
        }
        words.join(" ")
    }
}

/// The back-end that runs a plan if neither the plan nor the command line names one.
pub const DEFAULT_BACKEND: &str = "real";
const SEEDS_KEY: &str = "vary.seed";
