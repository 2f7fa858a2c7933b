//! The tables of a sweep of choices, for HTML and Markdown: a row for each choice, and a block of rows for each condition.

use crate::sweep_opening::legend;
use crate::table::{Table, marked, table};
use maud::{Markup, html};
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::oracle::{OracleResult, Verdict};
use tidemark_stats::literal::markdown as literal;
use tidemark_stats::words::{counted, none};
use tidemark_sweep::SweepFigures;
use tidemark_sweep::choice::{ChoiceTable, Condition, GoalStatus};
use tidemark_sweep::words::{mark, runs, value};

/// The HTML table of every figure for every choice under these conditions.
fn figures_under(choices: &ChoiceTable<'_>, conditions: &[Condition<'_>]) -> Markup {
    let columns = choices.columns();
    html! {
        div.scroll.choices {
            table {
                thead { tr { th {} @for figure in &columns { th scope="col" { (figure.about().replace("t-st", "t\u{2011}st")) } } } }
                @for condition in conditions {
                    tbody {
                        @if !condition.cases.is_empty() {
                            tr.block { th scope="rowgroup" colspan=(columns.len() + 1) { (condition.label()) } }
                        }
                        @for (choice, name) in choices.names.iter().enumerate() {
                            tr {
                                th scope="row" { (name) }
                                @for figure in &columns { td { (shown(choices, choice, condition, figure)) } }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// The HTML table of every figure for every choice and condition, with its notes.
pub(super) fn results(choices: &ChoiceTable<'_>) -> Markup {
    html! {
        (figures_under(choices, &choices.conditions))
        p.note { (basis(choices)) " “Results” has the intervals." }
        ul { @for finding in choices.findings().into_iter().chain(theory_tally(choices.figures)) { li { (finding) } } }
        details {
            summary { "What the columns mean" }
            @for meaning in meanings(choices) { p.note { (meaning) } }
        }
    }
}

/// The answer, and the table of goals. Without goals, the table has the figures under the first condition.
pub(super) fn opening(choices: &ChoiceTable<'_>) -> Markup {
    html! {
        @for sentence in choices.headline() { p { (sentence) } }
        @if let Some(table) = standings(choices) {
            (table)
            p.note { (goal_legend(choices)) }
        } @else {
            (figures_under(choices, &choices.conditions[..1]))
            p.note { (legend::of_figures(&choices.columns()).join(" ")) }
        }
    }
}

/// The table of goals and the table of all figures, as Markdown.
pub(super) fn markdown(choices: &ChoiceTable<'_>) -> String {
    let columns = choices.columns();
    let mut rows = Vec::new();
    for condition in &choices.conditions {
        if !condition.cases.is_empty() {
            let empty = columns.iter().map(|_| String::new());
            let label = format!("**{}**", literal(&condition.label()));
            rows.push(std::iter::once(label).chain(empty).collect::<Vec<_>>());
        }
        for (choice, name) in choices.names.iter().enumerate() {
            let cells = columns
                .iter()
                .map(|figure| shown(choices, choice, condition, figure));
            rows.push(std::iter::once(literal(name)).chain(cells).collect());
        }
    }
    let heads = columns.iter().map(|figure| literal(&figure.about()));
    let all = table(std::iter::once(String::new()).chain(heads), rows);
    let mut text = standings(choices).map_or_else(String::new, |goals| {
        let legend = literal(&goal_legend(choices));
        format!("\n## Goals\n\n{}\n{legend}\n", goals.literal_markdown())
    });
    text += &format!(
        "\n## Choices\n\n{}\n{}\n\n",
        all.escaped_markdown(),
        basis(choices)
    );
    for finding in choices
        .findings()
        .into_iter()
        .chain(theory_tally(choices.figures))
    {
        text += &format!("- {}\n", literal(&finding));
    }
    text
}

/// Formats one figure of a choice under a condition, or a dash if it was not measured.
pub(crate) fn shown(
    choices: &ChoiceTable<'_>,
    choice: usize,
    condition: &Condition<'_>,
    figure: &FigureDefinition<'_>,
) -> String {
    let estimate = choices.estimate(choice, condition, figure.name);
    estimate.map_or_else(none, value)
}

/// Formats the worst result of a choice for a goal, with ✓, ✗ or ?. Empty if the goal does not apply to the choice.
fn judged(worst: Option<&OracleResult>) -> String {
    worst.map_or_else(String::new, |result| {
        mark(result).to_owned() + &value(&result.measured)
    })
}

/// The note below the table: how many runs its values come from, and what 0% and a dash mean.
fn basis(choices: &ChoiceTable<'_>) -> String {
    let metrics: Vec<_> = choices.columns().iter().map(|figure| figure.name).collect();
    format!(
        "Values rest on {}. 0% means that no case was seen, not that none can occur. A dash means that there was nothing to \
         measure, such as no stale read or no partition.",
        runs(choices.figures, &metrics)
    )
}

/// Defines the columns of the table. Neighbouring columns with the same definition share a sentence.
fn meanings(choices: &ChoiceTable<'_>) -> Vec<String> {
    let mut columns = choices.columns();
    columns.retain(|figure| !figure.meaning.is_empty());
    let alike = columns.chunk_by(|left, right| left.meaning == right.meaning);
    let meanings = alike.map(|alike| {
        let names: Vec<_> = alike.iter().map(FigureDefinition::about).collect();
        format!("{}: {}", names.join(", "), alike[0].meaning)
    });
    meanings.collect()
}

/// Says how many oracles hold. `None` without oracles.
pub(crate) fn theory_tally(figures: &SweepFigures) -> Option<String> {
    let oracles = figures.oracles.iter().filter(|result| !result.oracle.goal);
    let total = oracles.clone().count() as u64;
    let held = oracles
        .filter(|result| result.verdict == Verdict::Holds)
        .count();
    (total > 0).then(|| format!("Theory: {held} of {} held.", counted(total, "expectations")))
}

/// The table of goals, with a row for each choice, the cheapest first. Choices that meet all goals are highlighted.
fn standings(choices: &ChoiceTable<'_>) -> Option<Table> {
    let (heads, rows) = goal_rows(choices);
    let rows = rows.into_iter().map(|(standing, cells)| {
        let name = std::iter::once(choices.names[standing.choice].clone());
        (standing.verdict == Verdict::Holds, name.chain(cells))
    });
    (rows.len() > 0).then(|| marked(std::iter::once(String::new()).chain(heads), rows))
}

/// The column headers and the rows of the table of goals. It has a column for each goal, and then columns for the latencies and
/// bytes under the first condition.
pub(crate) fn goal_rows<'a>(
    choices: &ChoiceTable<'a>,
) -> (Vec<String>, Vec<(GoalStatus<'a>, Vec<String>)>) {
    let goals = choices.requirements();
    let prices = choices.prices();
    let rows = choices.standings().into_iter().map(|standing| {
        let results = goals.iter().map(|goal| judged(goal.worst[standing.choice]));
        let prices = prices
            .iter()
            .map(|figure| shown(choices, standing.choice, &choices.conditions[0], figure));
        (standing, results.chain(prices).collect())
    });
    let heads = goals.iter().map(|goal| goal.words.clone());
    (
        heads
            .chain(prices.iter().map(FigureDefinition::about))
            .collect(),
        rows.collect(),
    )
}

/// Explains the table of goals.
pub(crate) fn goal_legend(choices: &ChoiceTable<'_>) -> String {
    let under = match choices.conditions[0].label().as_str() {
        "" => String::new(),
        label => format!(" The other columns are under “{label}”."),
    };
    format!(
        "A goal shows each choice's worst condition. ✓: the goal is met; for 0% or 100%, that means that no exception was seen. ✗: it is missed. \
         ?: the runs cannot tell.{under} The choice with the fewest bytes comes first."
    )
}
