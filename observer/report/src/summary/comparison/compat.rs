//! The parts of a comparison, as `tidemark-observer` offers them to programs.

use super::changes::{self, ComparedCell};
use crate::style::{COLUMNS, ColourMode, clipped};
use crate::summary::{ended, heading, joined, warnings};
use std::collections::BTreeMap;
use tidemark_sweep::SweepFigures;

/// Returns the differences between plans: a line for each key, with its value in every plan.
#[must_use]
pub fn plans(differences: &BTreeMap<String, Vec<Option<String>>>) -> String {
    if differences.is_empty() {
        return "The plans are the same.\n".to_owned();
    }
    let widest = differences.keys().map(|key| key.chars().count()).max();
    let widest = widest.unwrap_or_default();
    let lines = differences.iter().map(|(key, values)| {
        let values = values.iter().map(|value| value.as_deref().unwrap_or("–"));
        let values: Vec<_> = values.collect();
        clipped(&format!("  {key:widest$}  {}", values.join(" → ")), COLUMNS)
    });
    let head = std::iter::once("The plans differ in".to_owned());
    ended(&head.chain(lines).collect::<Vec<_>>())
}

/// Formats a table with the figures of each result, and how they have changed from the first result. It begins with an empty line.
#[must_use]
pub fn comparison(figures: &SweepFigures, style: ColourMode) -> String {
    let cells = [ComparedCell { name: "", figures }];
    let text = joined([
        vec![heading(&figures.facts.plan, style)],
        warnings(changes::doubt(&cells).as_slice(), style),
        changes::table(&cells, style),
        changes::legend(&cells, style),
    ]);
    format!("\n{text}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_says_in_what_plans_differ() {
        let value = |text: &str| Some(text.to_owned());
        let differences = BTreeMap::from([
            ("replication.r".to_owned(), vec![value("1"), value("2")]),
            ("seed".to_owned(), vec![value("7"), None]),
        ]);
        let expected = "The plans differ in\n  replication.r  1 → 2\n  seed           7 → –\n";
        assert_eq!(plans(&differences), expected);
        assert_eq!(plans(&BTreeMap::new()), "The plans are the same.\n");
    }
}
