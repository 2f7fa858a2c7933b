//! The summary of a run for the terminal: at most 32 lines of 100 columns, with the report's main figures and what they mean. A run
//! with several sites has a table of them in addition, and a run on another store has a table of its nodes.

mod choices;
mod comparison;
mod matrix;
mod measured;
mod oracles;
mod showdown;

pub use comparison::{comparison, plans};
pub use matrix::matrix;
pub use matrix::{Verbosity, sweep};
pub use measured::lag_alone;
pub use measured::measured;
pub use oracles::oracles;
pub use oracles::{claims, theory};
pub use showdown::showdown;

use crate::pages as report;
use crate::pages::verdict::facts;
use crate::pages::{nodes, sites};
use crate::style::{BOLD, COLUMNS, ColourMode, DIM, YELLOW, clipped};
use crate::table::{Table, marked, table};
use tidemark_core::event::Outcome;
use tidemark_history::manifest::Manifest;
use tidemark_metrics::figures::{
    Figures, LatencyRow, MaybeMeasured, PhaseFigures, TVisibility, WHOLE,
};
use tidemark_stats::rate::Rate;
use tidemark_stats::words::{
    SPACE, count, counted, kind, level, milliseconds, none, rate, share, spread, spread_ms,
};
use tidemark_verdict::{ClaimSource, Outcome as VerdictOutcome, Verdict};

/// Returns the summary, with a line break after each line.
#[must_use]
pub fn text(
    figures: &Figures,
    verdict: &Verdict,
    question: &str,
    manifest: &Manifest,
    style: ColourMode,
) -> String {
    let title = format!("{} · {}", figures.run.plan, facts(figures, manifest));
    let mut lines = head(&title, question, style);
    lines.extend(incidents(verdict, style));
    lines.extend(broken_promises(verdict, style));
    lines.extend(findings(&report::verdict::findings(figures)));
    lines.push(String::new());

    let mut foot = vec![String::new()];
    foot.extend(side_by_side(&visibility(figures), &latency(figures)));
    foot.push(String::new());
    foot.extend(MEANINGS.map(|line| style.paint(DIM, line)));
    foot.extend([
        String::new(),
        format!("report  {}/report.html", manifest.folder),
    ]);
    foot.push(format!("replay  {}", manifest.replay));
    foot.extend(example(figures, manifest));

    lines.extend(phases(
        figures,
        LINES
            .saturating_sub(lines.len() + foot.len())
            .max(LEAST_PHASE_LINES),
        style,
    ));
    lines.extend(of_sites(figures, style));
    lines.extend(of_nodes(figures, style));
    lines.extend(foot);
    ended(&lines)
}

/// The first incidents of a verdict, and how many more its report has.
#[must_use]
pub fn incidents(verdict: &Verdict, style: ColourMode) -> Vec<String> {
    let mut sentences = verdict.incident_sentences();
    if sentences.len() > INCIDENTS {
        let rest = sentences.split_off(INCIDENTS - 1).len();
        sentences.push(format!("The report has {rest} more incidents."));
    }
    let lines = sentences.iter().flat_map(|sentence| wrapped(sentence, 2));
    lines.map(|line| style.paint(YELLOW, &line)).collect()
}

/// Lines about the promises that the run broke. A few operations can break one while all figures look fine.
fn broken_promises(verdict: &Verdict, style: ColourMode) -> Vec<String> {
    let broken = verdict.claims().iter().filter(|claim| {
        claim.topic == ClaimSource::Promise && claim.outcome() == VerdictOutcome::Broken
    });
    let text = match broken.count() as u64 {
        0 => return Vec::new(),
        broken => format!(
            "The run broke {}; the list is below.",
            counted(broken, "promises")
        ),
    };
    vec![style.paint(YELLOW, &text)]
}

/// Formats notes on how a run was carried out, after an empty line. Empty without notes.
#[must_use]
pub fn notes(notes: &[String]) -> String {
    let lines = notes.iter().flat_map(|note| wrapped(note, usize::MAX));
    let gap = notes.first().map(|_| String::new());
    ended(&gap.into_iter().chain(lines).collect::<Vec<_>>())
}

/// The table of sites after an empty line. Empty unless the run has several sites.
fn of_sites(figures: &Figures, style: ColourMode) -> Vec<String> {
    let all = sites::names(figures);
    if all.is_empty() {
        return Vec::new();
    }
    let (shown, rest) = all.split_at(all.len().min(SITES));
    let mut lines = vec![String::new()];
    lines.extend(sites::of_phase(figures, shown, None).lines(COLUMNS, style));
    if !rest.is_empty() {
        lines.push(style.paint(DIM, &format!("… and {} more in the report", rest.len())));
    }
    lines.extend(
        sites::remote(figures)
            .iter()
            .flat_map(|text| wrapped(text, 2)),
    );
    lines
}

/// The table of an external store's nodes, after an empty line. If there are many, it shows those with the most failed requests.
fn of_nodes(figures: &Figures, style: ColourMode) -> Vec<String> {
    let mut all = figures.nodes_of_other_store();
    if all.is_empty() {
        return Vec::new();
    }
    if all.len() > NODES {
        all.sort_by_key(|node| std::cmp::Reverse(node.failed()));
    }
    let (shown, rest) = all.split_at(all.len().min(NODES));
    let mut lines = vec![String::new()];
    lines.extend(nodes::requests(shown).lines(COLUMNS, style));
    if !rest.is_empty() {
        lines.push(style.paint(DIM, &format!("… and {} more in the report", rest.len())));
    }
    lines
}

/// The command that explains a stale read of the most frequent cause.
fn example(figures: &Figures, manifest: &Manifest) -> Option<String> {
    let rows = figures.causes.known()?.rows.iter();
    let read = rows.max_by_key(|row| row.reads)?.witnesses.first()?;
    Some(format!("explain {}", manifest.why(*read)))
}

/// Ends each line with a line break, and replaces no-break spaces.
fn ended(lines: &[String]) -> String {
    let text: String = lines
        .iter()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect();
    text.replace(SPACE, " ")
}

/// The table of phases in at most `lines` lines. If not all phases fit, the second-to-last line says how many more there are.
fn phases(figures: &Figures, lines: usize, style: ColourMode) -> Vec<String> {
    let heads = [
        "",
        "available",
        "reads",
        "stale",
        "t-stale p50 / p99",
        "k p50 / max",
        "siblings",
    ];
    let (room, count) = (lines - 2, figures.spans().count() - 1);
    let shown = if count > room { room - 1 } else { count };
    let rows = figures.spans().take(shown).chain([&figures.whole]);
    let rows = rows.map(|phase| (phase.fault, cells(phase)));
    let mut table = marked(heads, rows).lines(COLUMNS, style);
    if shown < count {
        let rest = format!("… and {} more phases in the report", count - shown);
        table.insert(shown + 1, style.paint(DIM, &rest));
    }
    table
}

fn cells(phase: &PhaseFigures) -> [String; 7] {
    [
        phase.name.clone(),
        share(&phase.availability),
        count(phase.reads),
        rate(&phase.stale),
        spread_ms(phase.t_staleness_ms.as_ref()),
        spread(phase.k_staleness.as_ref()),
        share(&phase.siblings),
    ]
}

/// The table of t-visibility: the age from which reads are fresh, estimated from reads and from arrivals.
fn visibility(figures: &Figures) -> Table {
    let freshness = &figures.freshness;
    let arrivals = freshness.arrivals.known();
    let at_once = |fresh: &Rate| match fresh.is_thin() {
        true => none(),
        false => share(fresh),
    };
    let zero = arrivals.map_or_else(none, |arrivals| at_once(&arrivals.at_zero));
    let time = |ms: &MaybeMeasured<f64>| ms.known().map_or_else(none, |ms| milliseconds(*ms));
    let levels = freshness.t_visibility.iter();
    let levels = levels.filter(|visibility| visibility.p > 0.5).take(3);
    let levels: Vec<_> = levels.collect();
    let row = |name: &str, zero: String, say: &dyn Fn(&TVisibility) -> String| {
        let cells = levels.iter().map(|visibility| say(visibility));
        let names = [name.to_owned(), zero].into_iter();
        names.chain(cells).collect::<Vec<_>>()
    };
    let heads = row("fresh", "at 0".to_owned(), &|point| level(point.p));
    let rows = [
        row("by reads", at_once(&freshness.at_zero), &|point| {
            time(&point.from_reads_ms)
        }),
        row("by arrivals", zero, &|point| time(&point.from_arrivals_ms)),
    ];
    table(heads, rows)
}

fn latency(figures: &Figures) -> Table {
    let whole = |row: &&LatencyRow| row.phase == WHOLE && row.outcome == Outcome::Ok;
    let rows = figures.latency.iter().filter(whole).take(KINDS).map(|row| {
        let [p50, p99, p999, max] =
            [row.ms.p50, row.ms.p99, row.ms.p999, row.ms.max].map(milliseconds);
        [kind(row.kind).to_owned(), p50, p99, p999, max]
    });
    table(["latency", "p50", "p99", "p99.9", "max"], rows)
}

fn side_by_side(left: &Table, right: &Table) -> Vec<String> {
    let [left, right] = [left, right].map(|table| table.lines(COLUMNS, ColourMode::Plain));
    let width = left.iter().map(|line| line.chars().count()).max();
    let width = width.unwrap_or_default();
    let line = |lines: &[String], row| lines.get(row).cloned().unwrap_or_default();
    let rows = 0..left.len().max(right.len());
    let rows = rows.map(|row| format!("{:<width$}     {}", line(&left, row), line(&right, row)));
    rows.collect()
}

/// The title, the question that the plan asks, and an empty line.
fn head(title: &str, question: &str, style: ColourMode) -> Vec<String> {
    let question = (!question.is_empty()).then(|| clipped(question, COLUMNS));
    let title = std::iter::once(heading(title, style));
    title.chain(question).chain([String::new()]).collect()
}

/// Formats a title as one bold line. If it is too long, parts are dropped from its end; parts are separated by " · ".
fn heading(title: &str, style: ColourMode) -> String {
    let mut title = title;
    while title.chars().count() > COLUMNS
        && let Some((start, _)) = title.rsplit_once(" · ")
    {
        title = start;
    }
    style.paint(BOLD, &clipped(title, COLUMNS))
}

/// The lines of as many findings as fit, and a line that says how many more the report has.
fn findings(all: &[String]) -> Vec<String> {
    let told = |told: usize| {
        let rest = match all.len() - told {
            0 => String::new(),
            rest => format!(
                " (The report has {} more.)",
                counted(rest as u64, "findings")
            ),
        };
        all[..told].join(" ") + &rest
    };
    let texts = (1..=all.len()).rev().map(told);
    let mut lines = texts.map(|text| wrapped(&text, usize::MAX));
    let some = lines.find(|lines| lines.len() <= VERDICT_LINES);
    some.unwrap_or_else(|| wrapped(&told(1), VERDICT_LINES))
}

fn wrapped(text: &str, most: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= COLUMNS => {
                line.push(' ');
                line.push_str(word);
            }
            Some(_) | None => lines.push(clipped(word, COLUMNS)),
        }
    }
    if lines.len() > most {
        lines.truncate(most);
        let last = clipped(&lines[most - 1], COLUMNS - 1);
        lines[most - 1] = format!("{}…", last.trim_end_matches('…'));
    }
    lines
}

const LINES: usize = 32;
const MEANINGS: [&str; 6] = [
    "stale     share of reads that lack a write which had completed before they started [95% interval]",
    "t-stale   how long ago the oldest missed write had completed; k: how many writes were missed",
    "siblings  share of reads that returned several concurrent versions",
    "fresh     share of reads that see a just-completed write, and the time until 90, 99, 99.9% see it",
    "          by reads: from what clients read; by arrivals: from when writes reached the replicas",
    "latency   from when the workload wanted the operation to start, so it includes waiting",
];
const VERDICT_LINES: usize = 7;
const INCIDENTS: usize = 3;
const LEAST_PHASE_LINES: usize = 4;
const KINDS: usize = 3;
const SITES: usize = 8;
const NODES: usize = 12;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::text;
    use tidemark_testing::figures as sample;

    fn check(figures: &Figures) -> String {
        let text = text(
            figures,
            "How stale?",
            &sample::manifest(),
            ColourMode::Plain,
        );
        assert!(text.lines().count() <= LINES, "{text}");
        for line in text.lines() {
            assert!(line.chars().count() <= COLUMNS, "{line:?}");
        }
        text
    }

    #[test]
    fn it_shows_the_verdict_every_phase_and_where_the_rest_is() {
        let text = check(&sample::figures());
        for part in [
            "During “n3 is cut off”, 11.9%",
            "\nquiet ",
            "\nn3 is cut off ",
            "\nafter n3 is cut off ",
            "\nwhole ",
            "by arrivals  70.2%  10.2 ms",
            "p99.9",
            "results/quickstart/20260301T120000Z-7/report.html",
        ] {
            assert!(text.contains(part), "{part:?} is not in\n{text}");
        }
    }

    /// If this fails, a reader trusts latencies that the machine caused.
    #[test]
    fn it_always_says_that_the_machine_was_busy() {
        let mut figures = sample::figures();
        let fault = figures.faults[0].clone();
        figures.faults.extend(std::iter::repeat_n(fault, 30));
        for fault in &mut figures.faults {
            fault.vacuous = MaybeMeasured::Known(true);
        }
        figures.values.push(sample::late(1.05, 322.0));
        let text = check(&figures).replace('\n', " ");
        let busy = "This machine did not keep up: 10% of the messages were at least 1.1 ms late";
        assert!(text.contains(busy), "{text}");
    }

    #[test]
    fn it_keeps_its_size_whatever_the_run() {
        let mut figures = sample::figures();
        let mut long = figures.phases[1].clone();
        long.name = "a fault with a name that goes on and on and on".to_owned();
        figures.phases.extend(std::iter::repeat_n(long, 30));
        let fault = figures.faults[0].clone();
        figures.faults.extend(std::iter::repeat_n(fault, 30));
        for fault in &mut figures.faults {
            fault.vacuous = MaybeMeasured::Known(true);
        }
        assert!(check(&figures).contains("more phases in the report"));
        figures.phases.clear();
        figures.latency.clear();
        figures.freshness.t_visibility.clear();
        check(&figures);
    }

    #[test]
    fn colour_comes_only_when_asked_for() {
        let (figures, manifest) = (sample::figures(), sample::manifest());
        let coloured = text(&figures, "", &manifest, ColourMode::Colour);
        assert!(coloured.contains("\u{1b}[33mn3 is cut off"));
        assert!(!text(&figures, "", &manifest, ColourMode::Plain).contains('\u{1b}'));
    }
}
