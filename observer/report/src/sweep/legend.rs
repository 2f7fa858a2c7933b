//! Explains the intervals and the column heads of the tables in a sweep's report.

use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::sweep::SweepFigures;

/// Sentences that explain the intervals of the `shown` figures. Empty if they have none.
pub(crate) fn of_intervals(figures: &SweepFigures, shown: &[FigureDefinition<'_>]) -> Vec<String> {
    let upper_ends: Vec<f64> = (0..figures.runs.len())
        .flat_map(|cell| {
            let shown = shown.iter();
            shown.filter_map(move |figure| figures.figure(cell, figure.name)?.high)
        })
        .collect();
    if upper_ends.is_empty() {
        return Vec::new();
    }
    let basis = if figures.runs.iter().all(|runs| *runs <= 1) {
        "within one run, which was divided into blocks of time"
    } else {
        "over seeds"
    };
    let mut sentences = vec![format!("Brackets hold 95% confidence intervals {basis}.")];
    if upper_ends.contains(&f64::INFINITY) {
        sentences.push(
            "An interval ends at ∞ if its values, counted after “of”, are too few to bound it."
                .to_owned(),
        );
    }
    sentences
}

/// The full definitions of these figures, as one paragraph. Neighbours with the same definition share a sentence.
pub(crate) fn of_meanings(figures: &[FigureDefinition<'_>]) -> String {
    let mut explained = figures.to_vec();
    explained.retain(|figure| !figure.meaning.is_empty());
    let alike = explained.chunk_by(|left, right| left.meaning == right.meaning);
    let sentences = alike.map(|alike| {
        let names = Vec::from_iter(alike.iter().map(FigureDefinition::about));
        format!("“{}”: {}.", names.join("”, “"), alike[0].meaning)
    });
    Vec::from_iter(sentences).join(" ")
}
