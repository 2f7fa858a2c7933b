//! The built-in plans, grouped by what they need to run.

use std::cell::Cell;
use std::collections::BTreeMap;
use tidemark_harness::backend::jobs;
use tidemark_plan_language::backends::is_real;
use tidemark_plan_language::builtin;
use tidemark_plan_language::estimate::cost;
use tidemark_plan_language::estimate::run_time::{duration, why_unknown};
use tidemark_plan_language::{BackendChoice, UnresolvedPlan};
use tidemark_report::style::COLUMNS;
use tidemark_report::wrapping::prefixed;
use tidemark_runner::run::DEFAULT_BACKEND;
use tidemark_store_interface::system::OWN;

/// The groups into which the list divides the built-in plans, in the order in which they are shown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    RealProcesses,
    Simulated,
    OtherStores,
    Anomalies,
    Presets,
}

impl Group {
    const fn title(self) -> &'static str {
        match self {
            Self::RealProcesses => {
                "On real processes of this machine; add --backend sim to simulate them"
            }
            Self::Simulated => "In the simulator",
            Self::OtherStores => {
                "On other stores or programs, which must be installed; most need Linux namespaces"
            }
            Self::Anomalies => {
                "Classic anomalies, in the simulator; `tidemark anomalies` runs them all"
            }
            Self::Presets => {
                "Presets that imitate known systems while one node is cut off, on real processes or simulated"
            }
        }
    }
}

/// What a built-in plan needs in order to run: the kind of back-end, and the time.
struct Needs {
    /// The group of the plan's most demanding back-end.
    group: Group,
    /// The estimated time to run the plan; `None` if it cannot be estimated.
    seconds: Option<f64>,
}

/// Lists the built-in plans in groups, each with its run time and the question that it answers. The plans of anomalies and of imitated
/// systems (presets) are listed by name only, because their names say enough.
pub(super) fn text() -> anyhow::Result<String> {
    let mut names = BTreeMap::<Group, Vec<&str>>::new();
    let mut rows = BTreeMap::<Group, String>::new();
    for (name, question) in builtin() {
        if let Some((folder, _)) = name.split_once('/') {
            let group = if folder == "anomalies" {
                Group::Anomalies
            } else {
                Group::Presets
            };
            names.entry(group).or_default().push(name);
            continue;
        }
        let needs = Needs::of(name)?;
        let time = needs.seconds.map_or_else(|| "?".to_owned(), cost::time);
        let start = format!("  {name:20}{time:>6}  ");
        *rows.entry(needs.group).or_default() += &prefixed(&start, &question, COLUMNS);
    }
    for (group, names) in names {
        rows.insert(group, prefixed("  ", &names.join(" "), COLUMNS));
    }
    let groups = rows
        .iter()
        .map(|(group, rows)| format!("\n{}\n{rows}", group.title()));
    Ok(HEADING.to_owned() + &String::from_iter(groups))
}

impl Needs {
    /// Finds out what the built-in plan `name` needs on the back-ends that it names.
    fn of(name: &str) -> anyhow::Result<Self> {
        let draft = UnresolvedPlan::read(name, &[])?;
        let mut backends = draft.backends()?;
        if backends.is_empty() {
            backends.extend(BackendChoice::whole(DEFAULT_BACKEND));
        }
        let mut needs = Self {
            group: Group::Simulated,
            seconds: Some(0.0),
        };
        for backend in backends.iter().filter(|backend| !backend.predicts()) {
            // Resolving every cell would take seconds, so a few stand for all.
            let cells = Cell::new(0_usize);
            let sample = draft.cells(backend.name, |slug| {
                backend.is_for(Some(slug))
                    && cells.replace(cells.get() + 1).is_multiple_of(SAMPLE_STEP)
            })?;
            let plans = Vec::from_iter(sample.cells.iter().map(|cell| &cell.plan));
            if plans.iter().any(|plan| plan.system.kind != OWN) {
                needs.group = Group::OtherStores;
            } else if is_real(backend.name) && needs.group == Group::Simulated {
                needs.group = Group::RealProcesses;
            }
            let runs_of_each = (cells.get() * sample.seeds.len()).div_ceil(plans.len());
            let seconds = duration(&plans, backend.name, runs_of_each, jobs(backend.name, None));
            let is_known = plans
                .iter()
                .all(|plan| why_unknown(plan, backend.name).is_none());
            needs.seconds = needs.seconds.filter(|_| is_known).map(|sum| sum + seconds);
        }
        Ok(needs)
    }
}

/// To estimate a sweep's run time, only one in this many of its cells is examined. The number is prime, so that the sample has different
/// values of the sweep's last axis.
const SAMPLE_STEP: usize = 7;
const HEADING: &str = "Built-in plans, with a rough estimate of their time or else “?”. Start with: tidemark run dynamo\n";
