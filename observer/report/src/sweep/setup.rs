//! Describes the set-up of a sweep: the settings of its first configuration, which of them the sweep varies, and what each named case
//! changes. A *case* is one value of a varied setting, and a *cell* is one combination of cases.

use super::PlanSummary;
use crate::setup::{Setup, SetupRow, VARIED};
use tidemark_metrics::sweep::SweepFigures;
use tidemark_metrics::sweep::words::{backend, case_name};
use tidemark_stats::words::{count, counted};

/// A named variant of the plan in a sweep (a *case*), and how its set-up differs from that of the sweep's first cell.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CaseChanges {
    name: String,
    changes: Vec<String>,
}

/// Returns the rows that describe a sweep's set-up. They show the first cell whose plan is known, and mark each setting that other cells
/// vary. Further rows say how many runs there were, and what each named case changes.
pub(crate) fn rows(figures: &SweepFigures, preface: &PlanSummary) -> Vec<SetupRow> {
    let cells = figures.facts.cells.iter();
    let known: Vec<_> = cells
        .zip(&preface.setups)
        .filter(|(_, setup)| setup.is_known())
        .collect();
    let mut rows = Vec::new();
    let mut runs = runs(figures, preface);
    if figures.facts.cells.len() > 1 {
        runs += &format!(
            " in each of {} cells",
            count(figures.facts.cells.len() as u64)
        );
    }
    if let Some((cell, first)) = known.first() {
        let all: Vec<&Setup> = known.iter().map(|(_, setup)| *setup).collect();
        rows = with_marks(first, &all).rows();
        if all.iter().any(|other| other != first) {
            if preface.setups.first().is_some_and(Setup::is_known) {
                runs += "; the lines above describe the first (baseline)";
            } else {
                runs += &format!("; the lines above describe “{}”", cell.label);
            }
        }
    }
    rows.push(SetupRow {
        label: "runs",
        lines: vec![runs],
    });
    let cases = cases(figures, preface).into_iter();
    let lines = cases.map(|case| format!("“{}”: {}", case.name, case.changes.join("; ")));
    rows.push(SetupRow::without_empty_lines("cases", lines.collect()));
    rows.retain(|row| !row.lines.is_empty());
    rows
}

/// For each case of the sweep, how its set-up differs from the baseline's. A case is left out if its name already says that, as
/// `loss = 0.1` does, or if the set-up shows no difference.
fn cases(figures: &SweepFigures, preface: &PlanSummary) -> Vec<CaseChanges> {
    let facts = &figures.facts;
    // A predicted cell has no plan, so the baseline is the first cell that has one.
    let mut described = facts.cells.iter().zip(&preface.setups);
    let Some((first_cell, baseline)) = described.find(|(_, setup)| setup.is_known()) else {
        return Vec::new();
    };
    let mut cases = Vec::new();
    for (index, axis) in facts.axes.iter().enumerate() {
        for case in 1..axis.cases.len() {
            let name = case_name(axis, case);
            let mut alone = first_cell.cases.clone();
            alone[index] = case;
            let cell = facts.cells.iter().position(|cell| cell.cases == alone);
            let setup = cell.and_then(|cell| preface.setups.get(cell));
            if let Some(setup) = setup.filter(|setup| setup.is_known() && !is_one_setting(&name)) {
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

/// True for a name like `loss = 0.1`, which says all that its case changes.
fn is_one_setting(name: &str) -> bool {
    matches!(name.split(' ').collect::<Vec<_>>()[..], [_, "=", _])
}

/// The back-end and the number of seeds, such as "simulated, 5 seeds".
pub(super) fn runs(figures: &SweepFigures, preface: &PlanSummary) -> String {
    let fewest = figures.runs.iter().copied().min().unwrap_or(0);
    let most = figures.runs.iter().copied().max().unwrap_or(0);
    let planned = figures.facts.seeds.len() as u64;
    let complete: u64 = figures.runs.iter().sum();
    let all = planned * figures.facts.cells.len() as u64;
    let seeds = match preface.precision {
        Some(_) if fewest < most => format!("{} to {} seeds", count(fewest), count(most)),
        Some(_) => counted(most, "seeds"),
        None if complete < all => {
            format!(
                "only {} of {} runs are complete, with {}",
                count(complete),
                count(all),
                counted(planned, "seeds")
            )
        }
        None => counted(planned, "seeds"),
    };
    format!("{}, {seeds}", backend(&figures.facts))
}

/// Returns a copy of the set-up `first`, in which each phrase that is missing from some set-up in `all` is marked as varying.
fn with_marks(first: &Setup, all: &[&Setup]) -> Setup {
    let marked = |phrases: Part| {
        let own = phrases(first);
        let is_fixed = |phrase: &String| all.iter().all(|other| phrases(other).contains(phrase));
        let mut texts = own.to_vec();
        for text in texts.iter_mut().filter(|text| !is_fixed(text)) {
            text.push_str(VARIED);
        }

        // If other cells only add to these phrases, none of them has a mark yet.
        if own.iter().all(is_fixed) && all.iter().any(|other| phrases(other).len() > own.len()) {
            match texts.last_mut() {
                Some(last) => last.push_str(", and more in some cases"),
                None => texts.push(format!("none{VARIED}")),
            }
        }
        texts
    };
    Setup {
        store: marked(STORE),
        repair: first.repair.as_ref().map(|_| marked(REPAIR)),
        load: marked(LOAD),
        workload: if first.workload.is_empty() {
            Vec::new()
        } else {
            marked(WORKLOAD)
        },
        network: marked(NETWORK),
        faults: marked(FAULTS),
        ..first.clone()
    }
}

/// The phrases in which `case` differs from `baseline`.
fn changes(baseline: &Setup, case: &Setup) -> Vec<String> {
    let mut changes = Vec::new();

    // In these parts, a new phrase takes the place of an old one, as "W = 2" does of "W = 1". So it says all by itself.
    for phrases in [STORE, LOAD, WORKLOAD] {
        changes.extend(only_in(phrases(case), phrases(baseline)));
    }

    // These parts are lists. A case can add to them or replace entries, and the reader must be able to tell which. A store that repairs
    // in its own way has not lost the baseline's repairs.
    let repair = case.repair.as_ref().map(|_| REPAIR);
    for phrases in repair.into_iter().chain([NETWORK, FAULTS]) {
        let added = only_in(phrases(case), phrases(baseline));
        let removed = only_in(phrases(baseline), phrases(case));
        match (added.is_empty(), removed.is_empty()) {
            (_, true) => changes.extend(added),
            (true, false) => changes.push(format!("without {}", removed.join("; "))),
            (false, false) => changes.push(format!("{} instead", added.join("; "))),
        }
    }
    changes
}

/// The `phrases` that are not among the `others`.
fn only_in(phrases: &[String], others: &[String]) -> Vec<String> {
    let missing = phrases.iter().filter(|phrase| !others.contains(phrase));
    missing.cloned().collect()
}

/// A function that returns the phrases of one section of a set-up's description, such as the store or the repair.
type Part = fn(&Setup) -> &[String];

const STORE: Part = |setup| &setup.store;
const REPAIR: Part = |setup| setup.repair.as_deref().unwrap_or_default();
const LOAD: Part = |setup| &setup.load;
const WORKLOAD: Part = |setup| &setup.workload;
const NETWORK: Part = |setup| &setup.network;
const FAULTS: Part = |setup| &setup.faults;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_test_support::sweeps;

    /// In the sample sweep, "clustered" now raises W, and "<crashes>" adds a fault.
    fn preface() -> PlanSummary {
        let setup = |w: u8, faults: &[&str]| Setup {
            store: ["5 nodes", &format!("W = {w}"), "vector clocks"]
                .map(str::to_owned)
                .into(),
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
                "simulated, 3 seeds in each of 4 cells; the lines above describe the first (baseline)",
                "“clustered”: W = 2",
                "“<crashes>”: n1 crashes"
            ]
        );
    }

    /// If this fails, a sweep that was cut short looks complete, or the set-up of one cell is shown as that of another.
    #[test]
    fn cells_without_runs_are_not_described() {
        let mut figures = sweeps::figures();
        let mut preface = preface();
        figures.runs[0] = 0;
        preface.setups[0] = Setup::default();
        let lines = lines(&figures, &preface);
        let expected = "only 9 of 12 runs are complete, with 3 seeds in each of 4 cells; the lines above describe “spread · <crashes>”";
        assert!(lines[2].ends_with(expected), "{lines:?}");
    }

    /// If this fails, a case that replaces a fault reads like one that adds a fault.
    #[test]
    fn a_case_says_whether_it_adds_removes_or_replaces() {
        let with = |faults: &[&str]| Setup {
            faults: faults.iter().map(|fault| (*fault).to_owned()).collect(),
            ..Setup::default()
        };
        let described = |faults: &[&str]| changes(&with(&["cut"]), &with(faults)).concat();
        assert_eq!(described(&["cut", "crash"]), "crash");
        assert_eq!(described(&["crash"]), "crash instead");
        assert_eq!(described(&[]), "without cut");
    }

    /// If this fails, read repair looks varied because hints are, or a store with its own repair is said to be "without none".
    #[test]
    fn repairs_are_compared_one_by_one() {
        let with = |repair: Option<&[&str]>| Setup {
            repair: repair.map(|names| names.iter().map(|name| (*name).to_owned()).collect()),
            ..Setup::default()
        };
        let both = with(Some(&["hints", "read repair"]));
        let marked = with_marks(&both, &[&both, &with(Some(&["read repair"]))]);
        assert_eq!(marked.repair.unwrap(), ["hints (varied)", "read repair"]);
        assert_eq!(changes(&with(Some(&[])), &with(None)), [""; 0]);
        assert_eq!(changes(&both, &with(None)), [""; 0]);
    }
}
