//! Results side by side, for the terminal.

use super::matrix::{cells, legend, sentences, shown, tables};
use super::{ended, heading};
use crate::style::{COLUMNS, ColourMode, clipped};
use std::collections::BTreeMap;
use tidemark_sweep::words::phrase;
use tidemark_sweep::{SweepFigures, verdict};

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

/// Formats a table with a row for each result. Every result but the first also gets a sentence and the size of each change.
#[must_use]
pub fn comparison(figures: &SweepFigures, style: ColourMode) -> String {
    let mut lines = vec![String::new(), heading(&figures.facts.plan, style)];
    let shown = shown(figures);
    lines.extend(tables(&cells(figures, &shown), style).concat());
    lines.push(String::new());
    let cases = figures
        .facts
        .axes
        .iter()
        .flat_map(|axis| axis.cases.iter().skip(1));
    let sizes = cases.filter_map(|case| {
        let changes = shown.iter().filter_map(|figure| {
            let mut all = figures.differences.iter();
            let found =
                all.find(|effect| effect.case == *case && effect.difference.metric == figure.name);
            found
                .filter(|effect| effect.difference.value.is_some())
                .map(phrase)
        });
        let changes: Vec<_> = changes.collect();
        (!changes.is_empty()).then(|| format!("“{case}”: {}.", changes.join("; ")))
    });
    lines.extend(sentences(&verdict(figures)));
    lines.extend(sentences(&sizes.collect::<Vec<_>>()));
    lines.push(String::new());
    lines.extend(legend(figures, &shown, style));
    ended(&lines)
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
