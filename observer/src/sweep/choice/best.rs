//! Finds the best of several choices under the first condition: by read latency, by write latency, and by bytes.
//!
//! Later conditions have faults, in which a choice saves time and bytes by failing.

use super::{BETWEEN_SITES, COST, ChoiceTable, listed};
use crate::catalog::{READ_LATENCY, WRITE_LATENCY};
use crate::definition::FigureDefinition;
use crate::oracle::Verdict;
use crate::sweep::RunsByCell;
use crate::sweep::contrast::Contrast;
use crate::sweep::doubt::as_judged;
use crate::sweep::words::{label, value};

impl<'a> ChoiceTable<'a> {
    /// Sentences that name the fastest and the cheapest of the choices that meet all goals, or of all choices if there are no goals. Empty
    /// unless there are several to choose from. `samples` are the runs of the sweep's cells.
    #[must_use]
    pub fn ranking(&self, samples: &RunsByCell) -> Vec<String> {
        let (candidates, whom) = match self.standings() {
            standings if standings.is_empty() => {
                (Vec::from_iter(0..self.names.len()), "the choices")
            }
            _ => (
                self.with_verdict(Verdict::Holds),
                "the choices that meet all goals",
            ),
        };
        let sentence = |figure| self.best(&candidates, &figure, samples);
        let mut sentences = Vec::from_iter(self.ranking_figures().into_iter().filter_map(sentence));
        let is_self_evident = candidates.len() == self.names.len() && self.conditions.len() == 1;
        if !sentences.is_empty() && !is_self_evident {
            sentences.insert(0, format!("Of {whom}{}:", self.conditions[0].aside()));
        }
        sentences
    }

    /// The names of choices in quotes, joined as in a sentence.
    #[must_use]
    pub fn quoted(&self, choices: &[usize]) -> String {
        let names = choices
            .iter()
            .map(|choice| format!("“{}”", self.names[*choice]));
        listed(&names.collect::<Vec<_>>())
    }

    /// A read latency, a write latency, and the bytes. A latency is the first column of that kind, or else the median.
    fn ranking_figures(&self) -> Vec<FigureDefinition<'a>> {
        let columns = self.columns();
        let first = |(stem, median): (&str, &'static str)| {
            let column = columns.iter().find(|figure| figure.stem() == stem);
            column.copied().or_else(|| FigureDefinition::named(median))
        };
        let kinds = [
            (READ_LATENCY, "latency_get_ok_p50_ms"),
            (WRITE_LATENCY, "latency_put_ok_p50_ms"),
        ];
        let bytes = [COST, BETWEEN_SITES].map(FigureDefinition::named);
        Vec::from_iter(kinds.map(first).into_iter().chain(bytes).flatten())
    }

    /// A sentence that names the `candidates` with the lowest value of a figure. `None` if all are equal, or if any has no value, since that
    /// one might be the best.
    fn best(
        &self,
        candidates: &[usize],
        figure: &FigureDefinition<'_>,
        samples: &RunsByCell,
    ) -> Option<String> {
        let baseline = &self.conditions[0];
        let estimate = |choice: usize| self.estimate(choice, baseline, figure.name);
        let with_value = |choice: &usize| Some((*choice, estimate(*choice)?.value?));
        let values: Vec<_> = candidates.iter().map(with_value).collect::<Option<_>>()?;
        let (best, _) = values
            .into_iter()
            .min_by(|(_, one), (_, other)| one.total_cmp(other))?;

        // Values that read the same are a tie, and not a lead.
        let text = |choice: usize| {
            let doubt = self.doubt(choice, baseline, figure.name);
            estimate(choice).map(|found| as_judged(doubt, value(found)))
        };
        let (leaders, mut rivals): (Vec<_>, Vec<_>) = candidates
            .iter()
            .partition(|choice| text(**choice) == text(best));
        if rivals.is_empty() {
            return None;
        }

        // This is the comparison that `differences.csv` has, so the seeds that both choices ran with cancel out.
        let may_be_as_good = |rival: &usize| {
            let [rival, best] = [*rival, best].map(|choice| samples.get(baseline.cell(choice)));
            let lead = rival.zip(best).and_then(|(rival, best)| {
                let (difference, ..) = Contrast::new([vec![rival], vec![best]], false).of(figure);
                difference.low
            });
            lead.is_some_and(|lowest| lowest <= 0.0)
        };
        rivals.retain(may_be_as_good);
        let doubt = match rivals.len() {
            0 => String::new(),
            1..=MAX_RIVALS => format!("; the lead over {} may be chance", self.quoted(&rivals)),
            many => format!("; the lead over {many} others may be chance"),
        };
        let verb = if leaders.len() == 1 { "has" } else { "have" };
        let least = if figure.counts_bytes() {
            "fewest"
        } else {
            "lowest"
        };
        Some(format!(
            "{} {verb} the {least} {} ({}){doubt}.",
            self.quoted(&leaders),
            label(figure),
            text(best)?
        ))
    }
}

/// How many close competitors of the best choice a sentence may name. If there are more, it gives only their number.
const MAX_RIVALS: usize = 2;
