//! The results of tests in words: for the terminal, and as a page.

use crate::figures::{FIGURES, Figures};
use crate::goal::Judged;
use crate::settings::Settings;
use crate::verdict::{Grade, Verdict};
use maud::html;
use serde::Serialize;
use std::path::PathBuf;
use tidemark_proto::span::Span;
use tidemark_report::plot::render_seen;
use tidemark_report::report::{document_with, figure};
use tidemark_report::table::table;
use tidemark_stats::words::{counted, none, number};

/// The content of `results.json`.
#[derive(Serialize)]
pub(crate) struct Tested {
    pub(crate) format: u32,
    pub(crate) program: String,
    pub(crate) workload: &'static str,
    #[serde(skip)]
    pub(crate) about: &'static str,
    pub(crate) seed: u64,
    pub(crate) backend: &'static str,
    #[serde(flatten)]
    pub(crate) verdict: Verdict,
    pub(crate) replay: String,
    pub(crate) folder: PathBuf,
}

/// What a test does.
pub(crate) fn facts(workload: &str, settings: &Settings) -> String {
    let load = format!(
        "{} at {} per second",
        Span(settings.time_limit),
        number(settings.rate)
    );
    let latency =
        (!settings.latency.is_zero()).then(|| format!("latency {}", Span(settings.latency)));
    let partitions = settings.partitions.map(|_| "partitions".to_owned());
    let always = [
        workload.to_owned(),
        counted(settings.nodes.len() as u64, "nodes"),
        load,
    ];
    Vec::from_iter(always.into_iter().chain(latency).chain(partitions)).join(" · ")
}

/// A row for each test, and a column for each of the main figures that any of them has.
pub(crate) fn comparison(all: &[Tested]) -> String {
    let value =
        |tested: &Tested, place: usize| FIGURES[place].of(tested.verdict.figures.as_ref()?);
    let is_shown = |place: &usize| {
        COMPARED.contains(&FIGURES[*place].name) && all.iter().any(|it| value(it, *place).is_some())
    };
    let shown: Vec<_> = (0..FIGURES.len()).filter(is_shown).collect();
    let rows = all.iter().map(|it| {
        let figures = shown.iter().map(|place| {
            value(it, *place).map_or_else(none, |value| FIGURES[*place].unit.shown(value))
        });
        let first = [
            it.program.clone(),
            it.seed.to_string(),
            it.verdict.grade.word().to_owned(),
        ];
        Vec::from_iter(first.into_iter().chain(figures))
    });
    let heads = shown.iter().map(|place| FIGURES[*place].name);
    let mut text = table(["", "seed", "verdict"].into_iter().chain(heads), rows).text();
    // A test that did not pass has printed its notes.
    for it in all.iter().filter(|it| it.verdict.grade == Grade::Pass) {
        for line in it
            .verdict
            .notes
            .iter()
            .map(|note| format!("{}: {note}\n", it.program))
        {
            if !text.contains(&line) {
                text += &line;
            }
        }
    }
    text
}

impl Tested {
    /// One line.
    pub(crate) fn outcome(&self) -> String {
        format!(
            "{} · seed {} · {}: {}\n",
            self.program,
            self.seed,
            self.place(),
            self.verdict.grade.word()
        )
    }

    pub(crate) fn text(&self) -> String {
        let Verdict {
            failure,
            figures,
            goals,
            notes,
            ..
        } = &self.verdict;
        let mut text = self.outcome();
        text += &failure
            .as_ref()
            .map(ToString::to_string)
            .or_else(|| {
                self.verdict
                    .doubt
                    .as_ref()
                    .map(|doubt| format!("{doubt}\n"))
            })
            .unwrap_or_else(|| format!("The answers are right: {}.\n", self.about));
        if let Some(figures) = figures {
            text += "\n";
            for [name, value, about] in rows(figures) {
                text += &format!("{name:12} {value:>9}  {about}\n");
            }
        }
        for lines in [goals.iter().map(goal).collect(), notes.clone()] {
            if !lines.is_empty() {
                text += &format!("\n{}\n", lines.join("\n"));
            }
        }
        text += &format!("\nreport  {}\n", self.folder.join(PAGE).display());
        if self.verdict.grade != Grade::Pass {
            text += &format!("again   {}\n", self.replay);
        }
        text
    }

    pub(crate) fn page(&self, settings: &Settings) -> String {
        let Verdict {
            grade,
            failure,
            figures,
            goals,
            notes,
            ..
        } = &self.verdict;
        let plots = Vec::from_iter(figures.as_ref().and_then(|it| render_seen(it.curve())));
        let body = html! {
            header {
                h1 { (self.program) }
                p.muted { (facts(self.workload, settings)) " · seed " (self.seed) " · " (self.place()) }
            }
            section.verdict {
                p.question { "To pass: " (self.about) "." }
                p.first { (grade.word()) }
                @if let Some(doubt) = &self.verdict.doubt { p { (doubt) } }
                @if figures.is_none() { p { "The test stopped at the first wrong answer." } }
                @for judged in goals { p { (goal(judged)) } }
            }
            @if let Some(failure) = failure { h2 { "What went wrong" } (failure.markup()) }
            @if let Some(figures) = figures {
                h2 { "Figures" }
                div.words { (table(["", "value", "meaning"], rows(figures))) }
                (figure(&plots, "freshness", "The share of reads that had a write, by the age of that write"))
            }
            @for note in notes { p.note { (note) } }
            h2 { "Run it again" }
            pre { code { (self.replay) } }
            p.note {
                @if self.backend == "sim" { "The same seed gives the same run." } @else { "The same seed gives the same partitions, but real processes differ in their timing." }
                " What a node printed to standard error is beside this page, in " (settings.nodes[0]) ".log and so on."
            }
        };
        document_with(
            &format!("{} · {}", self.program, self.workload),
            &html! { style { ".words :is(th, td):last-child { text-align: left }" } },
            &body,
        )
    }

    fn place(&self) -> &'static str {
        if self.backend == "sim" {
            "simulated"
        } else {
            "real processes"
        }
    }
}

/// The name, value and meaning of each figure that was measured.
fn rows(figures: &Figures) -> Vec<[String; 3]> {
    let row = |it: &crate::figures::Figure| {
        Some([
            it.name.to_owned(),
            it.unit.shown(it.of(figures)?),
            it.about.to_owned(),
        ])
    };
    FIGURES.iter().filter_map(row).collect()
}

fn goal(judged: &Judged) -> String {
    let word = judged
        .met
        .map_or("not judged", |met| if met { "met" } else { "MISSED" });
    format!("Goal {word}: {} ({})", judged.goal, judged.measured)
}

pub(crate) const PAGE: &str = "report.html";
const COMPARED: [&str; 7] = [
    "available",
    "msgs-per-op",
    "latency-p99",
    "stable-p50",
    "stable-max",
    "stale",
    "converged",
];
