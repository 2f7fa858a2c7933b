//! The table of a sweep that compares *choices*, the alternatives under the plan's `[vary.choice]`. A *condition* is a combination of the
//! other settings that the sweep varies. Each choice has a row with its worst value of each figure under any condition.

use super::answer::{Answer, mark};
use super::reasons;
use crate::outline::Outline;
use crate::outline::findings::ShownValues;
use crate::table::{Cell, Row, Table};
use tidemark_metrics::catalog::LOST_WRITES;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::oracle::Verdict;
use tidemark_metrics::sweep::choice::{ChoiceTable, Condition};
use tidemark_metrics::sweep::words::expected;
use tidemark_stats::inequality::severity;
use tidemark_stats::words::none;

/// Adds the table of choices to an `outline`, with its legend and the best choices.
pub(super) fn add_table(outline: &mut Outline<'_>, answer: Answer<'_>, choices: &ChoiceTable<'_>) {
    let mut values = ShownValues::default();
    let heads = answer.shown.iter().map(|figure| head(answer, figure));
    let mut table = Table::new([String::new()].into_iter().chain(heads), []);
    let mut worst_cells = Vec::new();
    for (choice, name) in choices.names.iter().enumerate() {
        let mut entries = Vec::new();
        let mut cells = Vec::new();
        for figure in answer.shown {
            let (mark, worst) = worst_of(choices, choice, figure);
            let Some(condition) = worst else {
                entries.push(Cell::from(mark.to_owned() + &none()));
                continue;
            };
            let text = answer.text(condition.cell(choice), *figure, &mut values);
            let is_alike = |other: &Condition<'_>| {
                answer.text(other.cell(choice), *figure, &mut ShownValues::default()) == text
            };
            // The figures of the goals decide, or else the first one. More names would not fit.
            let decides =
                !mark.is_empty() || choices.standings().is_empty() && *figure == answer.shown[0];
            let is_named = decides && !choices.conditions.iter().all(is_alike);
            entries.push(Cell {
                remark: if is_named {
                    format!("({})", condition.label())
                } else {
                    String::new()
                },
                quiet_link: Some(reasons::link(condition.cell(choice))),
                ..Cell::from(mark.to_owned() + &text)
            });
            cells.push(condition.cell(choice));
        }
        table.rows.push(Row::named(name, entries));
        worst_cells.push(cells);
    }
    answer.add_causes(&mut table, &worst_cells);
    outline.tables.push(table);
    if choices.conditions.len() > 1 {
        let conditions = choices.conditions.len();
        outline.legend.push(format!(
            "Each value is the worst under {conditions} conditions. Brackets name that condition."
        ));
    }
    outline.legend.extend(values.legend());
    outline
        .findings
        .extend(choices.ranking(answer.sweep.samples));
    outline.findings.extend(doubtful_losses(answer, choices));
}

/// Names the choices that may have lost writes, so that none is picked as safe. `None` if the table has that figure.
fn doubtful_losses(answer: Answer<'_>, choices: &ChoiceTable<'_>) -> Option<String> {
    let is_in_doubt = |choice: &usize| {
        let mut cells = choices.conditions.iter().map(|under| under.cell(*choice));
        cells.any(|cell| answer.figures.doubt(cell, LOST_WRITES).is_some())
    };
    let doubtful = Vec::from_iter((0..choices.names.len()).filter(is_in_doubt));
    let is_shown = answer.shown.iter().any(|figure| figure.name == LOST_WRITES);
    (!is_shown && !doubtful.is_empty()).then(|| {
        let names = choices.quoted(&doubtful);
        format!("{names} may have lost acknowledged writes; `--report lost_writes` says why.")
    })
}

/// The head of a figure's column: its goals, or else its label.
fn head(answer: Answer<'_>, figure: &FigureDefinition<'_>) -> String {
    let goals = answer.figures.facts.oracles.iter();
    let goals = goals.filter(|oracle| oracle.goal && oracle.metric == figure.name);
    let mut texts = Vec::from_iter(goals.map(expected));
    texts.dedup();
    if texts.is_empty() {
        figure.about()
    } else {
        texts.join(", ")
    }
}

/// The mark of a choice's goals on a figure, and the condition with the worst value. A goal counts only the conditions that it applies to.
fn worst_of<'a>(
    choices: &'a ChoiceTable<'a>,
    choice: usize,
    figure: &FigureDefinition<'_>,
) -> (&'static str, Option<&'a Condition<'a>>) {
    let goals = choices
        .goals_of(choice)
        .filter(|(_, goal)| goal.oracle.metric == figure.name);
    let goals = Vec::from_iter(goals);
    let verdicts = || goals.iter().map(|(_, goal)| goal.verdict);
    let are_all_met = verdicts().max_by_key(severity) == Some(Verdict::Holds);
    let is_candidate = |condition: usize| {
        let mut own = goals.iter().filter(|(under, _)| *under == condition);
        goals.is_empty() || own.any(|(_, goal)| are_all_met || goal.verdict != Verdict::Holds)
    };
    (
        mark(verdicts()),
        choices.worst_condition(choice, figure, is_candidate),
    )
}
