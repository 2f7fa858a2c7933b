//! What the report of a single run begins with: the set-up, whatever is wrong or was not judged, and the main figures.

use crate::document::{Block, Document, Tone};
use crate::findings;
use crate::main_figures::main_figures_of_run;
use crate::setup::Setup;
use crate::values::RunValues;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::measured::Figures;
use tidemark_metrics::sweep::doubt::Doubts;
use tidemark_verdict::Verdict;

/// A run's question, its set-up and its answer.
#[derive(Clone, Copy)]
pub struct RunOverview<'a> {
    /// What the plan asks; may be empty.
    pub question: &'a str,
    /// What was run.
    pub setup: &'a Setup,
    /// What was measured.
    pub figures: &'a Figures,
    /// Which of the figures may be much worse than measured.
    pub doubts: &'a Doubts,
    /// The run's unplanned events (incidents), and whether each goal and promise held, was broken or could not be judged.
    pub verdict: &'a Verdict,
    /// Sentences about what the figures depend on, from the plan and from the back-end.
    pub notes: &'a [String],
    /// Where the run's files are, and how to repeat it.
    pub manifest: &'a Manifest,
}

/// The parts of the opening that only a page can show.
pub(crate) struct Additions<'a> {
    /// Replaces the set-up, if that is not the plan's.
    pub(crate) setup: Option<Block<'a>>,
    pub(crate) problems: Document<'a>,
    pub(crate) before_figures: Document<'a>,
    pub(crate) beside_figures: Document<'a>,
}

impl<'a> RunOverview<'a> {
    pub(crate) const fn values(self) -> RunValues<'a> {
        RunValues {
            figures: self.figures,
            doubts: self.doubts,
        }
    }

    /// Lays out the opening of the report. The doubts about the figures come before them.
    pub(crate) fn document(self, additions: Additions<'a>) -> Document<'a> {
        let mut problems = Document::from_iter([Block::Problems(self.verdict)]);
        problems.say(Tone::Problem, &self.setup.warnings);
        problems.say(Tone::Problem, findings::warnings(self.figures));
        problems.append(additions.problems);

        let setup = additions
            .setup
            .unwrap_or_else(|| Block::Setup(self.setup.rows()));
        let mut document = Document::from_iter([
            setup,
            Block::Group {
                class: "problems",
                body: problems,
            },
        ]);
        document.append(additions.before_figures);
        let rows = main_figures_of_run(self.figures, self.doubts, self.setup.is_closed_loop);
        if !rows.is_empty() {
            let mut body = Document::from_iter([Block::MainFigures(rows)]);
            body.append(additions.beside_figures);
            document.add(Block::Group {
                class: "results",
                body,
            });
        }
        document.say(Tone::Note, findings::notes(self.figures));
        document.say(Tone::Note, self.notes);
        document
    }
}
