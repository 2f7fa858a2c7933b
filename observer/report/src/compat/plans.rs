//! The differences between plans, as `tidemark-observer` offers them to programs.

use crate::style::{COLUMNS, clipped};
use std::collections::BTreeMap;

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
    let lines = head.chain(lines);
    lines
        .map(|line| line.trim_end().to_owned() + "\n")
        .collect()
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
