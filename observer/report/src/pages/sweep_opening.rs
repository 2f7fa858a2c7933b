//! The first screen of a sweep's report, as HTML and as Markdown: the question, the set-up, the problems and the table of effects.

use super::choices;
use crate::preface::PlanSummary;
use crate::sweep_opening::table::DrawnTable;
use crate::sweep_opening::{conclusions, legend, prediction_errors, setup, warnings};
use crate::terms::linked;
use maud::{Markup, html};
use tidemark_metrics::oracle;
use tidemark_stats::literal::markdown as literal;
use tidemark_stats::words::counted;
use tidemark_sweep::SweepFigures;
use tidemark_sweep::choice::ChoiceTable;
use tidemark_sweep::effects::{EffectTable, main_figures};
use tidemark_verdict::Outcome;

/// The opening as one `section` with no other inside it, because notebooks show a report up to the end of its first section.
pub(super) fn markup(figures: &SweepFigures, preface: &PlanSummary) -> Markup {
    let cases = setup::cases(figures, preface);
    let answer = match ChoiceTable::of(figures) {
        Some(choices) => choices::opening(&choices),
        None => {
            let effects = EffectTable::new(figures, &main_figures(figures));
            html! { (DrawnTable::new(&effects)) p.note { (linked(&explanation(figures, &effects))) } }
        }
    };
    html! {
        section.verdict.answer.sweep {
            dl.setup { @for row in setup::rows(figures, preface) { (row) } }
            (preface.verdict.opening())
            @for problem in problems(figures, preface) { p.incident { (problem) } }
            (answer)
            @if let Some(errors) = prediction_errors(figures) { (errors) }
            @if !cases.is_empty() {
                dl.cases aria-label="What each case changes" {
                    @for case in &cases { dt { (case.name) } dd { (case.text()) } }
                }
            }
            @for sentence in conclusions(figures, preface) { p { (sentence) } }
            @for note in &preface.notes { p.note { (note) } }
        }
    }
}

/// The opening as Markdown. The tables of a sweep of choices are not part of it.
pub(super) fn markdown(figures: &SweepFigures, preface: &PlanSummary) -> String {
    let paragraph = |sentence: &String| format!("\n{}\n", literal(sentence));
    let item = |name: &str, text: &str| format!("- **{}**: {}\n", literal(name), literal(text));
    let mut text = String::new();
    let question = figures.facts.question.trim();
    if !question.is_empty() {
        text += &format!("\n**{}**\n", literal(question));
    }
    text.push('\n');
    for row in setup::rows(figures, preface) {
        // The second line of the store explains the first, in parentheses.
        let separator = if row.label == "store" { " " } else { "; " };
        text += &item(row.label, &row.lines.join(separator));
    }
    let incidents = preface.verdict.incidents_with_remedies();
    text.extend(incidents.iter().map(paragraph));
    text.extend(problems(figures, preface).iter().map(paragraph));

    if let Some(choices) = ChoiceTable::of(figures) {
        text.extend(choices.headline().iter().map(paragraph));
    } else {
        let effects = EffectTable::new(figures, &main_figures(figures));
        text += &format!("\n{}", DrawnTable::new(&effects).markdown());
        text += &paragraph(&explanation(figures, &effects));
    }
    if let Some(errors) = prediction_errors(figures) {
        text += &format!("\n{}", errors.literal_markdown());
    }
    let cases = setup::cases(figures, preface);
    if !cases.is_empty() {
        text += "\nWhat each case changes:\n\n";
    }
    for case in cases {
        text += &item(&case.name, &case.text());
    }
    text.extend(conclusions(figures, preface).iter().map(paragraph));
    for note in &preface.notes {
        text += &format!("\n> {}\n", literal(note));
    }
    text
}

/// The legend of the table, as one paragraph.
fn explanation(figures: &SweepFigures, effects: &EffectTable<'_>) -> String {
    let mut sentences = legend::of_marks(figures, effects);
    sentences.extend(legend::of_figures(&effects.figures));
    sentences.join(" ")
}

/// What the figures lack, the first claims that were broken or not judged, and how many oracles did not hold.
fn problems(figures: &SweepFigures, preface: &PlanSummary) -> Vec<String> {
    let claims = preface.verdict.claims().iter();
    let mut open: Vec<_> = claims
        .filter(|claim| claim.decides && claim.outcome() != Outcome::Held)
        .collect();
    open.sort_by_key(|claim| claim.outcome() != Outcome::Broken);

    let mut problems = preface.warnings.clone();
    problems.extend(warnings(figures));
    for claim in open.iter().take(MAX_CLAIMS) {
        let line = format!("{}. {}", claim.heading(), claim.detail().replace('\n', " "));
        problems.push(line.trim_end().to_owned());
    }
    if open.len() > MAX_CLAIMS {
        let rest = open.len() - MAX_CLAIMS;
        problems.push(format!(
            "The chapter “Claims” has {rest} more such problems."
        ));
    }
    let oracles = figures.oracles.iter();
    let unconfirmed = oracles
        .filter(|checked| !checked.oracle.goal && checked.verdict != oracle::Verdict::Holds)
        .count();
    if unconfirmed > 0 {
        let expectations = counted(unconfirmed as u64, "expectations");
        problems.push(format!(
            "The runs did not confirm {expectations} of theory."
        ));
    }
    problems
}

/// How many claims the first screen spells out.
const MAX_CLAIMS: usize = 3;
