//! The summary of a sweep for the terminal: what was run, the answer, and as much of the rest as fits on a screen.

use super::{choices, claims, ended, heading, incidents, theory, wrapped};
use crate::pages::overlay_text;
use crate::preface::PlanSummary;
use crate::style::{COLUMNS, ColourMode, DIM};
use crate::table::{Table, table};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::figure::FigureDefinition;
use tidemark_metrics::oracle::Verdict;
use tidemark_stats::words::count;
use tidemark_sweep::choice::ChoiceTable;
use tidemark_sweep::words::{cell, spread, value};
use tidemark_sweep::{SweepFigures, headline};
use tidemark_verdict::{ClaimEntry, Outcome};

/// How long the summary of a sweep may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verbosity {
    /// At most 40 lines.
    Screen,
    /// The whole summary, however long.
    Whole,
}

/// Returns the whole summary without goals and oracles, with a line break after each line.
#[must_use]
pub fn matrix(figures: &SweepFigures, manifest: &Manifest, style: ColourMode) -> String {
    let mut parts = SummarySections::new(
        figures,
        manifest,
        &PlanSummary::default(),
        Verbosity::Whole,
        style,
    );
    parts.checks.clear();
    ended(&parts.lines())
}

/// Returns the summary with goals and oracles. To fit on a screen, it leaves out the least important parts first.
#[must_use]
pub fn sweep(
    figures: &SweepFigures,
    manifest: &Manifest,
    preface: &PlanSummary,
    length: Verbosity,
    style: ColourMode,
) -> String {
    let mut parts = SummarySections::new(figures, manifest, preface, length, style);
    let excess = |parts: &SummarySections| parts.lines().len().saturating_sub(SCREEN);
    if length == Verbosity::Whole || excess(&parts) == 0 {
        return ended(&parts.lines());
    }
    parts
        .paths
        .push("more    add --verbose, also to `tidemark observe`, for all tables".to_owned());
    let cuts: [&dyn Fn(&mut SummarySections); 8] = [
        &|parts| {
            parts
                .legend
                .drain(..parts.legend.len().saturating_sub(1))
                .for_each(drop)
        },
        &|parts| parts.checks = checks(figures, preface, ShownClaims::Open, style),
        &|parts| parts.tables.truncate(1),
        &|parts| parts.prediction.clear(),
        &|parts| {
            (parts.tables, parts.legend) = (Vec::new(), Vec::new());
            parts.answer = sentences(&headline(figures));
        },
        &|parts| shorten(excess(parts), &mut parts.checks),
        &|parts| {
            shorten(
                excess(parts).min(parts.answer.len().saturating_sub(SCREEN / 4)),
                &mut parts.answer,
            )
        },
        &|parts| shorten(excess(parts), &mut parts.notes),
    ];
    for cut in cuts {
        if excess(&parts) > 0 {
            cut(&mut parts);
        }
    }
    ended(&parts.lines())
}

/// The lines of each part of a summary.
#[derive(Default)]
struct SummarySections {
    head: Vec<String>,
    incidents: Vec<String>,
    answer: Vec<String>,
    notes: Vec<String>,
    tables: Vec<Vec<String>>,
    legend: Vec<String>,
    prediction: Vec<String>,
    checks: Vec<String>,
    paths: Vec<String>,
}

impl SummarySections {
    fn new(
        figures: &SweepFigures,
        manifest: &Manifest,
        preface: &PlanSummary,
        length: Verbosity,
        style: ColourMode,
    ) -> Self {
        let title = format!(
            "{} · {}",
            figures.facts.plan,
            preface.facts(figures, manifest)
        );
        let question = Some(&figures.facts.question).filter(|question| !question.is_empty());
        let question = question.into_iter().flat_map(|text| wrapped(text, 2));
        let baseline = preface.setups.iter().take(1);
        let texts = question.chain(baseline.flat_map(|setup| setup.lines(style)));
        let parts = Self {
            head: [heading(&title, style)].into_iter().chain(texts).collect(),
            incidents: incidents(&preface.verdict, style),
            notes: sentences(&preface.notes),
            paths: vec![
                format!("report  {}/report.html", manifest.folder),
                format!("replay  {}", manifest.replay),
            ],
            ..Self::default()
        };
        if let Some(choices) = ChoiceTable::of(figures) {
            // Its own tables have the goals, and count the oracles that hold.
            let checks = checks(figures, preface, ShownClaims::Open, style);
            let parts = Self { checks, ..parts };
            let room = match length {
                Verbosity::Screen => SCREEN
                    .saturating_sub(parts.lines().len() + 1)
                    .max(SCREEN / 2),
                Verbosity::Whole => usize::MAX,
            };
            let answer = choices::within(&choices, style, room);
            return Self { answer, ..parts };
        }
        let shown = shown(figures);
        let prediction = overlay_text(figures);
        Self {
            answer: sentences(&headline(figures)),
            tables: tables(&cells(figures, &shown), style),
            legend: legend(figures, &shown, style),
            prediction: prediction.trim_start().lines().map(str::to_owned).collect(),
            checks: checks(figures, preface, ShownClaims::All, style),
            ..parts
        }
    }

    fn lines(&self) -> Vec<String> {
        let table = [self.tables.concat(), self.legend.clone()].concat();
        let parts = [
            &self.head,
            &self.incidents,
            &self.answer,
            &self.notes,
            &table,
            &self.prediction,
            &self.checks,
            &self.paths,
        ];
        let parts: Vec<_> = parts
            .into_iter()
            .filter(|part| !part.is_empty())
            .cloned()
            .collect();
        parts.join(&String::new())
    }
}

/// Which claims and oracles a summary shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShownClaims {
    All,
    /// Only the claims and oracles that did not hold.
    Open,
}

fn checks(
    figures: &SweepFigures,
    preface: &PlanSummary,
    shown: ShownClaims,
    style: ColourMode,
) -> Vec<String> {
    let mut oracles = figures.oracles.clone();
    oracles.retain(|result| shown == ShownClaims::All || result.verdict != Verdict::Holds);
    let is_shown = |claim: &ClaimEntry| {
        claim.decides && (shown == ShownClaims::All || claim.outcome() != Outcome::Held)
    };
    let text = claims(&preface.verdict, is_shown, style) + &theory(&oracles, style);
    text.trim_start().lines().map(str::to_owned).collect()
}

/// Removes `excess` lines from the end, and says in their place that lines were left out.
fn shorten(excess: usize, lines: &mut Vec<String>) {
    if excess > 0 && lines.len() > 1 {
        lines.truncate(lines.len().saturating_sub(excess + 1).max(1));
        lines.push("… the report has the rest".to_owned());
    }
}

pub(super) fn sentences(all: &[String]) -> Vec<String> {
    all.iter()
        .flat_map(|sentence| wrapped(sentence, SENTENCE_LINES))
        .collect()
}

/// The figures to show: those that the plan asks about, or else the first three of the default selection.
pub(super) fn shown(figures: &SweepFigures) -> Vec<FigureDefinition<'_>> {
    match figures.facts.asked() {
        asked if asked.is_empty() => figures.leading().into_iter().take(3).collect(),
        asked => asked,
    }
}

/// The lines of a table, in parts that fit the terminal's width.
pub(super) fn tables(table: &Table, style: ColourMode) -> Vec<Vec<String>> {
    let parts = table.parts(COLUMNS).into_iter();
    parts.map(|part| part.lines(COLUMNS, style)).collect()
}

/// The lines that explain what the `shown` figures mean. The last line is about the intervals.
pub(super) fn legend(
    figures: &SweepFigures,
    shown: &[FigureDefinition<'_>],
    style: ColourMode,
) -> Vec<String> {
    let explained = shown.iter().filter(|metric| !metric.meaning.is_empty());
    let explained: Vec<_> = explained.collect();
    let meanings = explained.chunk_by(|one, other| one.meaning == other.meaning);
    let meanings = meanings.map(|alike| {
        let names: Vec<_> = alike.iter().map(|metric| metric.about()).collect();
        format!("{}: {}", names.join(", "), alike[0].meaning)
    });
    let meanings: Vec<_> = meanings
        .chain([interval(figures, shown).to_owned()])
        .collect();
    let lines = sentences(&meanings).into_iter();
    lines.map(|line| style.paint(DIM, &line)).collect()
}

pub(super) fn cells(figures: &SweepFigures, metrics: &[FigureDefinition<'_>]) -> Table {
    let rows = (0..figures.facts.cells.len()).map(|index| {
        let cells = metrics.iter();
        let cells = cells.filter_map(move |metric| {
            let found = figures.figure(index, metric.name)?;
            // A share of lost writes means little without the number of writes.
            let of = match metric.name {
                "lost_writes" => format!(" of {}", count(found.count)),
                _ => String::new(),
            };
            Some(value(found) + &of + &spread(found))
        });
        std::iter::once(cell(figures, index)).chain(cells)
    });
    let heads = metrics.iter().map(FigureDefinition::about);
    table(std::iter::once(String::new()).chain(heads), rows)
}

fn interval(figures: &SweepFigures, shown: &[FigureDefinition<'_>]) -> &'static str {
    let cells = 0..figures.runs.len();
    let mut all = cells.flat_map(|cell| {
        shown
            .iter()
            .filter_map(move |figure| figures.figure(cell, figure.name))
    });
    match figures.runs.iter().max() {
        Some(0 | 1) | None if figures.facts.independent => {
            "[ , ]: 95% interval within one run, which was divided into blocks of time"
        }
        Some(0 | 1) | None => "one seed gives no intervals; add --seeds 10 or --precision 10%",
        _ if all.any(|estimate| estimate.high == Some(f64::INFINITY)) => {
            "[ , ]: 95% interval over seeds; [ , ∞] of 50: these 50 values cannot bound the figure"
        }
        Some(_) => "[ , ]: 95% interval over seeds",
    }
}

const SCREEN: usize = 40;
const SENTENCE_LINES: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use tidemark_testing::figures as sample;
    use tidemark_testing::sweeps;

    /// If this fails, a sweep about lost writes does not show them.
    #[test]
    fn it_shows_what_was_lost_where_anything_was() {
        let shown = |share: f64| {
            let mut figures = sweeps::figures();
            for figure in figures.figures.iter_mut().flatten() {
                if figure.metric == "lost_writes" {
                    (figure.value, figure.count) = (Some(share), 12_345);
                }
            }
            matrix(&figures, &sample::manifest(), ColourMode::Plain)
        };
        assert!(
            !shown(0.0).contains("lost acknowledged writes"),
            "{}",
            shown(0.0)
        );
        for part in ["lost acknowledged writes", "12.5", " 12,345 "] {
            assert!(
                shown(0.125).contains(part),
                "{part:?} is not in\n{}",
                shown(0.125)
            );
        }
    }

    #[test]
    fn it_shows_every_cell_and_what_differs_within_its_columns() {
        let text = matrix(&sweeps::figures(), &sample::manifest(), ColourMode::Plain);
        for part in [
            "matrix · simulated · 4 cells · 3 seeds from 1 to 3 · 12 runs",
            "\nWhat differs?\n",
            "\nclustered · no fault ",
            " 10.0% [",
            "\n\nCompared with “spread · no fault”:\n“clustered” ",
            "\nreport ",
        ] {
            assert!(text.contains(part), "{part:?} is not in\n{text}");
        }
        let longest = text
            .lines()
            .filter(|line| !line.starts_with("re"))
            .map(|line| line.chars().count())
            .max();
        assert!(longest <= Some(COLUMNS), "{text}");
    }

    /// If this fails, a plan that asks about siblings is told about latency.
    #[test]
    fn it_shows_the_figures_that_the_plan_asks_about() {
        let mut facts = sweeps::facts();
        let report = ["lost_writes", "fresh_at_50ms", "availability", "stale"];
        facts.report = report.map(str::to_owned).to_vec();
        let figures = SweepFigures::new(facts, &sweeps::samples());
        let text = matrix(&figures, &sample::manifest(), ColourMode::Plain);
        let heads: Vec<_> = text
            .lines()
            .filter(|line| line.starts_with("   "))
            .collect();
        let words = |line: &str| line.split("  ").map(str::trim).collect::<String>();
        let heads: Vec<_> = heads.into_iter().take(2).map(words).collect();
        let expected = [
            "lost acknowledged writesfresh at 50msavailability",
            "stale reads",
        ];
        assert_eq!(heads, expected, "{text}");
        assert!(!text.contains("latency"), "{text}");
        assert!(
            text.contains("No cell has a value for fresh at 50ms."),
            "{text}"
        );
    }

    /// If this fails, the answer or the report's path scrolls off the screen.
    #[test]
    fn a_large_sweep_fits_on_a_screen_unless_all_is_asked_for() {
        for cases in [2, 12, 25, 60] {
            let mut facts = sweeps::facts();
            facts.axes.truncate(1);
            facts.axes[0].cases = (0..cases).map(|case| format!("case {case}")).collect();
            let cells = facts.axes[0].cases.iter().enumerate();
            let cells = cells.map(|(index, label)| tidemark_sweep::Cell {
                label: label.clone(),
                slug: label.clone(),
                cases: vec![index],
            });
            facts.cells = cells.collect();
            let figures = SweepFigures::new(facts, &vec![sweeps::samples()[0].clone(); cases]);
            let said = |length| {
                sweep(
                    &figures,
                    &sample::manifest(),
                    &PlanSummary::default(),
                    length,
                    ColourMode::Plain,
                )
            };
            let (screen, whole) = (said(Verbosity::Screen), said(Verbosity::Whole));
            assert!(screen.lines().count() <= SCREEN, "{screen}");
            assert!(
                screen.contains("\n“case 1” ") && screen.contains("\nreport "),
                "{screen}"
            );
            assert_eq!(screen == whole, !screen.contains("--verbose"), "{screen}");
            assert!(whole.contains(&format!("\ncase {} ", cases - 1)), "{whole}");
        }
    }
}
