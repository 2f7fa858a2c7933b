//! The outline of a sweep. It is the summary in the terminal, and its answer opens the report.

use super::answer::{Answer, mark};
use super::{SweepOverview, chapters, choices, matrix, prediction, setup};
use crate::causes::Harm;
use crate::document::{Block, Document, Tone};
use crate::outline::findings::of_damage;
use crate::outline::{NextStep, Outline, Verbosity};
use crate::setup::Setup;
use crate::theory;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::metric::multi_key;
use tidemark_metrics::oracle::Verdict;
use tidemark_metrics::sweep::parity;
use tidemark_metrics::sweep::shown::ShownFigures;

impl<'a> SweepOverview<'a> {
    /// The summary of the sweep.
    #[must_use]
    pub fn outline(self, verbosity: Verbosity) -> Outline<'a> {
        let figures = ShownFigures::new(self.figures, &self.preface.doubts);
        let mut outline = self.brief_outline(&figures, verbosity);
        if verbosity == Verbosity::Whole {
            outline
                .appendix
                .add(Block::Setup(setup::rows(&figures, self.preface)));
            outline
                .appendix
                .append(chapters::all_cells(&figures, &self.shown_figures()));
            outline.appendix.append(prediction::tables(&figures));
            outline.appendix.say(Tone::Note, self.notes());
            outline.appendix.add(Block::Claims(&self.preface.verdict));
            outline
                .next_steps
                .push(NextStep::new("replay", &self.manifest.replay));
        }
        outline
    }

    /// The first screen of the report: the whole set-up, whatever is wrong or was not judged, and the answer of the summary.
    pub(crate) fn opening(self, figures: &ShownFigures<'_>) -> Document<'a> {
        let mut outline = self.brief_outline(figures, Verbosity::Brief);
        // The report has its own list of claims, and its own chapter with every row.
        outline.verdict.clear();
        for remark in &mut outline.legend {
            *remark = remark.replace("--verbose shows", "the chapter Results has");
        }
        let mut document = Document::from_iter([
            Block::Setup(setup::rows(figures, self.preface)),
            Block::Problems(&self.preface.verdict),
        ]);
        document.append(outline.answer());
        document.append(outline.appendix);
        document.say(Tone::Note, self.notes());
        document
    }

    fn brief_outline(self, figures: &ShownFigures<'_>, verbosity: Verbosity) -> Outline<'a> {
        let facts = &figures.facts;
        let preface = self.preface;
        let shown = self.shown_figures();
        let mut outline = Outline::of_verdict(&preface.verdict);
        outline.question.clone_from(if facts.question.is_empty() {
            &facts.plan
        } else {
            &facts.question
        });
        outline.runs = setup::runs(figures, preface);
        outline.setup = Setup::shared(&Vec::from_iter(
            preface.setups.iter().filter(|setup| setup.is_known()),
        ))
        .brief(&self.manifest.changes);

        let answer = Answer {
            sweep: self,
            figures,
            shown: &shown,
            verbosity,
        };
        match figures.choices() {
            Some(choices) => choices::add_table(&mut outline, answer, &choices),
            None => matrix::add_table(&mut outline, answer),
        }
        outline.tables.extend(prediction::errors(figures));
        outline.legend.extend(answer.gaps());
        let undecided = mark(std::iter::once(Verdict::Unknown));
        let rows = outline.tables.iter().flat_map(|table| &table.rows);
        let mut values = rows.flat_map(|row| row.cells.iter().skip(1));
        if values.any(|value| value.text.starts_with(undecided)) && facts.cells.len() > 1 {
            outline.legend.push(UNDECIDED.to_owned());
        }

        let cells = Vec::from_iter((0..facts.cells.len()).map(|cell| self.cell(cell)));
        outline.findings.extend(of_damage(&cells));
        // If the back-ends are not shown to be equivalent, the claim about them already has this sentence.
        if let Some((result, sentence)) = parity(figures)
            && (result == Verdict::Holds || preface.verdict.claims().is_empty())
        {
            outline.findings.push(format!("Back-ends: {sentence}."));
        }
        outline
            .findings
            .extend(preface.precision.iter().flatten().cloned());
        outline.cautions.extend_from_slice(&preface.warnings);
        outline
            .cautions
            .extend(prediction::broken_assumptions(figures));
        // Cells that were run separately have the intervals of their own runs.
        if figures.runs.iter().max() == Some(&1) && facts.cells.len() > 1 && !facts.independent {
            outline.cautions.push(ONE_SEED.to_owned());
        }

        outline.appendix = theory::section(
            &figures.oracles,
            verbosity.most_rows(MAX_ORACLES),
            &|oracle| self.doubt_of(oracle),
        );
        outline
            .next_steps
            .push(NextStep::report(&self.manifest.folder));
        let example = answer
            .worst_for(Harm::StaleReads)
            .and_then(|cell| preface.examples.get(cell)?.as_ref()?.next_step());
        outline.next_steps.extend(example);
        outline
    }

    /// The figures of `report` and of the goals, or else the main ones that the sweep has.
    fn shown_figures(self) -> Vec<FigureDefinition<'a>> {
        let mut figures = self.figures.facts.asked_with_goals();
        if figures.is_empty() {
            figures = self.figures.leading();
            figures.truncate(MAX_MAIN_FIGURES);
        }
        figures
    }

    fn notes(self) -> Vec<String> {
        let mut notes = self.preface.notes.clone();
        if self.figures.has(multi_key::AVAILABILITY) {
            notes.push(multi_key::HOW_KEYS_COUNT.to_owned());
        }
        notes
    }
}

const MAX_MAIN_FIGURES: usize = 3;
const UNDECIDED: &str =
    "?: these runs cannot tell whether the goal is met there; --verbose and the report say why";
const MAX_ORACLES: usize = 8;
const ONE_SEED: &str =
    "One seed cannot tell a difference from chance. Add --seeds 10 or --precision 10%.";

#[cfg(test)]
mod tests;
