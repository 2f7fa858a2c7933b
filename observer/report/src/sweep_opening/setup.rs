//! The set-up of a sweep: what its first cell has, which of that the sweep varies, and what each named case changes.

use crate::preface::PlanSummary;
use crate::setup::{Setup, SetupRow};
use crate::style::clipped;
use tidemark_stats::words::{count, counted};
use tidemark_sweep::SweepFigures;
use tidemark_sweep::words::{backend, case_name};

/// A case, and how its set-up differs from that of the first cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CaseChanges {
    pub(crate) name: String,
    pub(crate) changes: Vec<String>,
}

/// The set-up of the first cell whose plan is known, with a mark on whatever other cells change, and then a row for the runs.
pub(crate) fn rows(figures: &SweepFigures, preface: &PlanSummary) -> Vec<SetupRow> {
    let cells = figures.facts.cells.iter();
    let known: Vec<_> = cells
        .zip(&preface.setups)
        .filter(|(_, setup)| is_known(setup))
        .collect();
    let mut rows = Vec::new();
    let mut runs = runs(figures, preface);
    if let Some((cell, first)) = known.first() {
        let all: Vec<&Setup> = known.iter().map(|(_, setup)| *setup).collect();
        rows = with_marks(first, &all).rows();
        if all.iter().any(|other| other != first) {
            runs += &format!("; shown: “{}”", cell.label);
        }
    }
    rows.push(SetupRow {
        label: "runs",
        lines: vec![runs],
    });
    rows
}

/// What each case changes. Left out are cases whose names say so themselves, and those that change nothing that a set-up describes.
pub(crate) fn cases(figures: &SweepFigures, preface: &PlanSummary) -> Vec<CaseChanges> {
    let facts = &figures.facts;
    let Some(baseline) = preface.setups.first().filter(|setup| is_known(setup)) else {
        return Vec::new();
    };
    let mut cases = Vec::new();
    for (index, axis) in facts.axes.iter().enumerate() {
        for case in 1..axis.cases.len() {
            let name = case_name(axis, case);
            let mut alone = facts.cells[0].cases.clone();
            alone[index] = case;
            let cell = facts.cells.iter().position(|cell| cell.cases == alone);
            let setup = cell.and_then(|cell| preface.setups.get(cell));
            if let Some(setup) = setup.filter(|setup| is_known(setup) && !name.contains(" = ")) {
                cases.push(CaseChanges {
                    name,
                    changes: changes(baseline, setup),
                });
            }
        }
    }
    cases.retain(|case| !case.changes.is_empty());
    cases
}

fn is_known(setup: &Setup) -> bool {
    *setup != Setup::default()
}

/// How many runs there were, such as "24 configurations × 5 seeds, simulated".
fn runs(figures: &SweepFigures, preface: &PlanSummary) -> String {
    let cells = figures.facts.cells.len() as u64;
    let fewest = figures.runs.iter().copied().min().unwrap_or(0);
    let most = figures.runs.iter().copied().max().unwrap_or(0);
    let planned = figures.facts.seeds.len() as u64;
    let mut text = match (preface.is_adaptive, fewest == most) {
        (true, false) => format!("{} to {} seeds", count(fewest), count(most)),
        (true, true) => counted(most, "seeds"),
        (false, _) => counted(planned, "seeds"),
    };
    if cells > 1 {
        text = format!("{} configurations × {text}", count(cells));
    }
    text += &format!(", {}", backend(&figures.facts));
    let complete: u64 = figures.runs.iter().sum();
    if !preface.is_adaptive && complete < cells * planned {
        let all = count(cells * planned);
        text += &format!("; only {} of {all} runs are complete", count(complete));
    }
    text
}

/// `first`, with a mark after each phrase that some set-up in `all` does not have.
fn with_marks(first: &Setup, all: &[&Setup]) -> Setup {
    let marked = |phrases: fn(&Setup) -> Vec<&str>| {
        let own = phrases(first);
        let is_fixed = |phrase: &&str| all.iter().all(|other| phrases(other).contains(phrase));
        let mut texts: Vec<String> = own
            .iter()
            .map(|phrase| {
                let mark = if is_fixed(phrase) { "" } else { VARIED };
                clipped(phrase, MAX_PHRASE) + mark
            })
            .collect();

        // If other cells only add to these phrases, none of them has a mark yet.
        if own.iter().all(is_fixed) && all.iter().any(|other| phrases(other).len() > own.len()) {
            match texts.last_mut() {
                Some(last) => last.push_str(" (some cases add more)"),
                None => texts.push(format!("none{VARIED}")),
            }
        }
        texts
    };
    Setup {
        store: marked(store).join(", "),
        quorum_legend: first.quorum_legend.clone(),
        repair: marked(repair).concat(),
        load: marked(load).concat(),
        workload: marked(workload).join("; "),
        network: marked(network),
        faults: marked(faults),
    }
}

/// The phrases in which `case` differs from `baseline`.
fn changes(baseline: &Setup, case: &Setup) -> Vec<String> {
    let mut changes = Vec::new();
    let mut compare = |phrases: fn(&Setup) -> Vec<&str>, prefix: &str| {
        let [before, after] = [baseline, case].map(phrases);
        let added = after.iter().filter(|phrase| !before.contains(phrase));
        let added: Vec<_> = added
            .map(|phrase| prefix.to_owned() + &clipped(phrase, MAX_PHRASE))
            .collect();

        // A phrase that is gone was usually replaced by one that was added.
        let removed = before.iter().filter(|phrase| !after.contains(phrase));
        let removed: Vec<_> = removed.map(|phrase| format!("without: {phrase}")).collect();
        let is_replaced = added.len() >= removed.len();
        if is_replaced || added.is_empty() {
            changes.extend(if is_replaced { added } else { removed });
        } else {
            changes.push(format!("only {}", after.join(", ")));
        }
    };
    compare(store, "");
    compare(repair, "repair: ");
    compare(load, "");
    compare(workload, "");
    compare(network, "");
    compare(faults, "");
    changes
}

// Each of the following returns one part of a set-up as the phrases that are compared one by one.

fn store(setup: &Setup) -> Vec<&str> {
    setup.store.split_terminator(", ").collect()
}

fn repair(setup: &Setup) -> Vec<&str> {
    setup.repair.lines().collect()
}

fn load(setup: &Setup) -> Vec<&str> {
    setup.load.lines().collect()
}

fn workload(setup: &Setup) -> Vec<&str> {
    setup.workload.split_terminator("; ").collect()
}

fn network(setup: &Setup) -> Vec<&str> {
    setup.network.iter().map(String::as_str).collect()
}

fn faults(setup: &Setup) -> Vec<&str> {
    setup.faults.iter().map(String::as_str).collect()
}

/// A longer phrase is cut off. A rule of the network may list hundreds of links.
const MAX_PHRASE: usize = 160;
const VARIED: &str = " (varied)";

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_testing::sweeps;

    /// In the sample sweep, "clustered" now raises W, and "<crashes>" adds a fault.
    fn preface() -> PlanSummary {
        let setup = |w: u8, faults: &[&str]| Setup {
            store: format!("5 nodes, W = {w}, vector clocks"),
            faults: faults.iter().map(|fault| (*fault).to_owned()).collect(),
            ..Setup::default()
        };
        let crash = ["n1 crashes"];
        PlanSummary {
            setups: vec![
                setup(1, &[]),
                setup(1, &crash),
                setup(2, &[]),
                setup(2, &crash),
            ],
            ..PlanSummary::default()
        }
    }

    fn lines(figures: &SweepFigures, preface: &PlanSummary) -> Vec<String> {
        let rows = rows(figures, preface).into_iter();
        rows.flat_map(|row| row.lines).collect()
    }

    /// If this fails, a setting that the sweep varies looks fixed.
    #[test]
    fn varied_settings_are_marked() {
        assert_eq!(
            lines(&sweeps::figures(), &preface()),
            [
                "5 nodes, W = 1 (varied), vector clocks",
                "none (varied)",
                "4 configurations × 3 seeds, simulated; shown: “spread · no fault”"
            ]
        );
    }

    #[test]
    fn a_case_is_described_by_what_it_changes() {
        let cases = cases(&sweeps::figures(), &preface());
        let changes: Vec<_> = cases.iter().map(|case| case.changes.concat()).collect();
        assert_eq!(changes, ["W = 2", "n1 crashes"]);
    }

    /// If this fails, a sweep that was cut short looks complete, or the set-up of one cell is shown as that of another.
    #[test]
    fn cells_without_runs_are_not_described() {
        let mut figures = sweeps::figures();
        let mut preface = preface();
        figures.runs[0] = 0;
        preface.setups[0] = Setup::default();
        let lines = lines(&figures, &preface);
        let expected = "only 9 of 12 runs are complete; shown: “spread · <crashes>”";
        assert!(lines[2].ends_with(expected), "{lines:?}");
        assert_eq!(cases(&figures, &preface), []);
    }
}
