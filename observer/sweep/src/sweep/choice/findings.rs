//! What choices cost and what they buy, in sentences. They quote single cells, so that they cannot contradict the table.

use super::{Choices, listed};
use crate::sweep::words::{label, value};
use tidemark_metrics::figure::{Figure, Unit};

impl Choices<'_> {
    /// The lowest and the highest choice under the first condition, for the first time and the first share that differ.
    pub(super) fn ranges(&self) -> Vec<String> {
        let columns = self.columns();
        let first = |is_share: bool| {
            let figures = columns.iter();
            let mut figures = figures.filter(|it| (it.unit == Unit::Share) == is_share);
            figures.find_map(|figure| self.range(figure))
        };
        let ranges = [false, true].into_iter().filter_map(first);
        let sentences = ranges.map(|range| match self.conditions[0].label().as_str() {
            "" => capital(&format!("{range}.")),
            label => format!("Under “{label}”, {range}."),
        });
        sentences.collect()
    }

    /// For each share that can be perfect, the choices for which it was under every condition, if there are any.
    #[must_use]
    pub fn findings(&self) -> Vec<String> {
        let columns = self.columns().into_iter();
        let findings = columns.filter_map(|figure| {
            let (ideal, said) = ideal(&figure)?;
            let has_it = |condition| {
                let mut choices = 0..self.names.len();
                choices.any(|choice| self.estimate(choice, condition, figure.name).is_some())
            };
            let is_perfect = |choice: &usize| {
                let mut conditions = self.conditions.iter().filter(|it| has_it(it));
                conditions.all(|condition| {
                    let found = self.estimate(*choice, condition, figure.name);
                    found.is_some_and(|found| found.value == Some(ideal))
                })
            };
            let perfect = (0..self.names.len()).filter(is_perfect);
            let names: Vec<_> = perfect.map(|choice| self.names[choice].clone()).collect();
            let names = match names.len() {
                0 => return None,
                all if all == self.names.len() => "all choices".to_owned(),
                _ => listed(&names),
            };
            Some(format!("{said} in any run: {names}."))
        });
        findings.collect()
    }

    fn range(&self, figure: &Figure<'_>) -> Option<String> {
        let known = self.names.iter().enumerate().filter_map(|(choice, name)| {
            let found = self.estimate(choice, &self.conditions[0], figure.name)?;
            Some((found.value?, value(found), name))
        });
        let mut known: Vec<_> = known.collect();
        known.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (low, high) = (&known.first()?.1, &known.last()?.1);
        let named = |shown: &String| {
            let tied = known.iter().filter(|it| it.1 == *shown);
            let names: Vec<_> = tied.map(|it| it.2.clone()).collect();
            format!("{shown} ({})", listed(&names))
        };
        let name = label(figure);
        (low != high).then(|| format!("{name} ranged from {} to {}", named(low), named(high)))
    }
}

/// The best value of a share, and the words for having it. `None` if the figure is not known to have one.
fn ideal(figure: &Figure<'_>) -> Option<(f64, String)> {
    let name = figure.name;
    let is_anomaly = figure.is_wrong || name.ends_with("_broken") || ANOMALIES.contains(&name);
    match name {
        _ if figure.unit != Unit::Share => None,
        _ if is_anomaly => Some((0.0, format!("No {}", label(figure)))),
        "availability" => Some((1.0, "No failed operations".to_owned())),
        "side_1_available" => Some((1.0, "No failed operations on side 1".to_owned())),
        "side_2_available" => Some((1.0, "No failed operations on side 2".to_owned())),
        _ => None,
    }
}

fn capital(sentence: &str) -> String {
    let mut letters = sentence.chars();
    match letters.next() {
        // The t of t-staleness is a variable.
        Some(first) if !sentence.starts_with("t-") => first.to_uppercase().chain(letters).collect(),
        Some(_) | None => sentence.to_owned(),
    }
}

const ANOMALIES: [&str; 4] = [
    "stale",
    "effect_before_cause",
    "lost_writes",
    "lost_updates",
];
