//! Sentences on what each choice costs and what it gains. They quote single cells, so that they cannot contradict the table.

use super::ChoiceTable;
use crate::words::{label, value};
use tidemark_metrics::figure::{FigureDefinition, Unit};

impl ChoiceTable<'_> {
    /// The range of read and of write latency, what fresh reads cost, and the cheapest choice, all under the first condition.
    pub(super) fn overview(&self) -> Vec<String> {
        let columns = self.columns();
        let first = |is_share: bool| {
            let figures = columns.iter();
            let mut figures = figures.filter(|figure| (figure.unit == Unit::Share) == is_share);
            figures.find_map(|figure| self.range(figure))
        };
        let latencies = self
            .latencies()
            .into_iter()
            .filter(|figure| columns.contains(figure));
        let mut ranges: Vec<_> = latencies.filter_map(|figure| self.range(&figure)).collect();
        if ranges.is_empty() {
            ranges.extend(first(false));
        }
        let fresh = self.price_of_freshness();
        if fresh.is_none() {
            ranges.extend(first(true));
        }
        let all: Vec<_> = (0..self.names.len()).collect();
        let label = self.conditions[0].label();
        let mut sentences: Vec<_> = ranges.iter().map(|range| format!("{range}.")).collect();
        sentences.extend(fresh.into_iter().chain(self.cheapest(&all)));
        if let Some(first) = sentences.first_mut().filter(|_| !label.is_empty()) {
            *first = format!("Under “{label}”, {first}");
        }
        sentences.iter().map(|sentence| capital(sentence)).collect()
    }

    /// A sentence that says which of the choices without stale reads has the fastest reads, and which has the fastest writes. It also
    /// gives the write latency of the former and the read latency of the latter. `None` unless several choices had no stale read, and
    /// another had some.
    fn price_of_freshness(&self) -> Option<String> {
        let fresh = self.perfect("stale", 0.0);
        let is_asked = self.columns().iter().any(|figure| figure.name == "stale");
        let [reads, writes] = self.latencies()[..] else {
            return None;
        };
        if !is_asked || fresh.len() < 2 || fresh.len() == self.names.len() {
            return None;
        }
        let clause = |(kind, figure): (&str, FigureDefinition<'_>),
                      (other_kind, other): (&str, FigureDefinition<'_>)| {
            let best = self.best(&fresh, figure.name)?;
            let other = self.estimate(best.choice, &self.conditions[0], other.name)?;
            Some(format!(
                "{} {kind} fastest ({}, with {other_kind} at {}{})",
                self.quoted(&[best.choice]),
                value(best.found),
                value(other),
                self.doubt(&best)
            ))
        };
        let [reader, writer] = [reads, writes].map(|figure| self.best(&fresh, figure.name));
        let (reader, writer) = (reader?, writer?);
        if reader.choice == writer.choice {
            return Some(format!(
                "among the choices without stale reads, {} both reads fastest ({}{}) and writes fastest ({}{}).",
                self.quoted(&[reader.choice]),
                value(reader.found),
                self.doubt(&reader),
                value(writer.found),
                self.doubt(&writer)
            ));
        }
        let (reads, writes) = (("reads", reads), ("writes", writes));
        let (reads, writes) = (clause(reads, writes)?, clause(writes, reads)?);
        Some(format!(
            "among the choices without stale reads, {reads}, and {writes}."
        ))
    }

    /// For each share that has an ideal value, a sentence that names the choices that reached it under every condition, if any did.
    #[must_use]
    pub fn findings(&self) -> Vec<String> {
        let columns = self.columns().into_iter();
        let findings = columns.filter_map(|figure| {
            let (ideal, said) = ideal(&figure)?;
            let perfect = self.perfect(figure.name, ideal);
            let names = match perfect.len() {
                0 => return None,
                all if all == self.names.len() => "all choices".to_owned(),
                _ => self.quoted(&perfect),
            };
            Some(format!("{said} in any run: {names}."))
        });
        findings.collect()
    }

    /// The choices whose figure is `ideal` under every condition in which any choice has a value.
    fn perfect(&self, metric: &str, ideal: f64) -> Vec<usize> {
        let all = 0..self.names.len();
        let value = |choice, condition| self.estimate(choice, condition, metric)?.value;
        let conditions = self.conditions.iter();
        let conditions =
            conditions.filter(|condition| all.clone().any(|of| value(of, condition).is_some()));
        let is_perfect = |of: &usize| {
            conditions
                .clone()
                .all(|condition| value(*of, condition) == Some(ideal))
        };
        all.clone().filter(is_perfect).collect()
    }

    fn range(&self, figure: &FigureDefinition<'_>) -> Option<String> {
        let known = (0..self.names.len()).filter_map(|choice| {
            let found = self.estimate(choice, &self.conditions[0], figure.name)?;
            Some((found.value?, value(found), choice))
        });
        let mut known: Vec<_> = known.collect();
        known.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (low, high) = (&known.first()?.1, &known.last()?.1);
        let named = |shown: &String| {
            let tied = known.iter().filter(|(_, text, _)| *text == *shown);
            let tied: Vec<_> = tied.map(|(_, _, choice)| *choice).collect();
            format!("{shown} ({})", self.quoted(&tied))
        };
        let name = label(figure);
        (low != high).then(|| format!("{name} ranged from {} to {}", named(low), named(high)))
    }
}

/// The ideal value of a share, such as 0 for stale reads, and the words for reaching it. `None` if the figure has no known ideal.
fn ideal(figure: &FigureDefinition<'_>) -> Option<(f64, String)> {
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
