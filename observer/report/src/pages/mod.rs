//! The report of a run or a sweep: one self-contained HTML page.

mod causes;
pub(crate) mod choices;
pub mod counterexample;
mod diagram;
pub mod exchange;
mod explore;
mod members;
pub(crate) mod nodes;
mod oracles;
mod overlay;
mod plain;
pub mod promises;
mod reads;
mod section;
mod showdown;
pub(crate) mod sites;
mod stale_diagram;
mod sweep;

pub use showdown::{LinkTargets, showdown_markdown, showdown_page};
pub use sweep::{sweep_markdown, sweep_page};

pub(crate) use overlay::text as overlay_text;

use crate::explain::StaleReadTrace;
use crate::main_figures::main_figures;
use crate::overview::RunOverview;
use crate::plot::Plot;
use crate::replicas::MeasuredServers;
use crate::table::wordy;
use crate::timeline::Timeline;
use crate::{failures, findings};
use maud::{DOCTYPE, Markup, PreEscaped, html};
use tidemark_metrics::metric::ReportSection;
use tidemark_stats::words;
use tidemark_verdict::Verdict;

/// What the report of a run shows besides its overview.
#[derive(Clone, Copy)]
pub struct RunDetails<'a> {
    /// The traces of some stale reads, which are drawn as message diagrams.
    pub scenes: &'a [StaleReadTrace],
    /// The operations over time, for the interactive chart. If it is empty, the page has no script.
    pub timeline: &'a Timeline,
    pub plots: &'a [Plot],
    /// The evidence of a broken promise, if there is one.
    pub counterexample: &'a counterexample::Counterexample,
    /// What a measurement found out about its servers; `None` for any other run.
    pub servers: Option<&'a MeasuredServers>,
}

/// Renders the report of a run, including its plots.
#[must_use]
pub fn page(overview: RunOverview<'_>, details: RunDetails<'_>) -> String {
    let RunOverview {
        question,
        setup,
        figures,
        verdict,
        notes,
        manifest,
    } = overview;
    let RunDetails {
        scenes,
        timeline,
        plots,
        counterexample,
        servers,
    } = details;
    let run = &figures.run;
    // The times of several nodes may come from different clocks, so chapters that compare them start with the clock error.
    let timed = |chapter: Markup| {
        let bounds = figures.clocks.iter().map(|clock| clock.bound_ms);
        let is_empty = chapter.0.is_empty();
        let bound = if is_empty {
            None
        } else {
            bounds.reduce(f64::max)
        };
        html! {
            @if let Some(bound) = bound {
                p.note {
                    "Clock error: times that nodes reported may be off by " (words::milliseconds(bound)) ", and times between two hosts by "
                    (words::milliseconds(2.0 * bound)) "."
                }
            }
            (chapter)
        }
    };
    let chapters = [
        ("Replicas", servers.map(replicas).unwrap_or_default()),
        (
            "Claims",
            html! { (verdict.markup()) (counterexample.markup()) },
        ),
        ("Theory", oracles::oracles(&figures.oracles)),
        (
            "Plots",
            html! { @for plot in plots.iter().filter(|plot| plot.csv().is_some()) { (figure(plots, &plot.name, plot.caption())) } },
        ),
        ("Explore", explore::section(figures, timeline)),
        ("Stale reads", section::staleness(figures, plots)),
        (
            "Causes of stale reads",
            causes::section(figures, scenes, manifest),
        ),
        ("Availability", section::service(figures, plots)),
        ("Causes of failures", failures::section(figures, manifest)),
        ("Nodes", nodes::section(figures)),
        ("Latency", section::latency(figures, plots)),
        ("Sites", sites::section(figures)),
        (FIRST_FOLDED, timed(section::freshness(figures, plots))),
        ("Siblings and clocks", section::versions(figures, plots)),
        ("Anomalies", plain::anomalies(figures, manifest)),
        ("Session guarantees", reads::guarantees(figures)),
        ("Write stability", reads::lifecycle(figures)),
        ("Linearizability", reads::atomicity(figures)),
        (
            "Convergence and lost writes",
            timed(section::aftermath(figures)),
        ),
        ("Replica divergence", timed(reads::divergence(figures))),
        ("Sides of the partition", section::sides(figures)),
        ("Membership changes", members::section(figures)),
        ("Failure detection", timed(section::detection(figures))),
        ("Repair", timed(section::repairs(figures))),
        (
            "Cost",
            html! { (plain::table(figures, ReportSection::Cost)) (plain::rates(figures)) },
        ),
        ("Faults", section::faults(figures)),
        ("Message delays", timed(section::legs(figures))),
        ("Limitations", section::limits(figures)),
        ("Reproduce this run", section::again(manifest)),
        ("Plan", section::plan(manifest)),
    ];
    let sentences: Vec<_> = servers
        .into_iter()
        .flat_map(MeasuredServers::verdict)
        .chain(findings::warnings(figures))
        .chain(findings::notes(figures))
        .chain(notes.iter().cloned())
        .collect();
    let body = html! {
        header {
            h1 { (run.plan) }
            p.muted { (findings::facts(figures, manifest)) }
        }
        (section::verdict(question, &verdict.opening(), &sentences))
        (setup)
        (wordy(["", "", ""], main_figures(figures).into_iter().map(|row| [row.topic.label().to_owned(), row.value, row.details.join("; ")])))
        (contents(chapters, Some(FIRST_FOLDED)))
    };
    document(
        &format!("{} · {} · seed {}", run.plan, run.backend, run.seed),
        &body,
    )
}

/// Renders the report of a read-only measurement of replication lag. `replay` is the command that repeats the measurement.
#[must_use]
pub fn read_only_page(
    question: &str,
    (verdict, servers): (&Verdict, &MeasuredServers),
    replay: &str,
) -> String {
    let chapters = [
        ("Replicas", replicas(servers)),
        ("Claims", verdict.markup()),
        ("Measure again", html! { pre { code { (replay) } } }),
    ];
    let body = html! {
        header { h1 { "measure" } p.muted { "read-only" } }
        (section::verdict(question, &verdict.opening(), &servers.verdict()))
        (contents(chapters, None))
    };
    document("measure · read-only", &body)
}

/// The "Replicas" chapter: the lag of each replica of an external store.
fn replicas(servers: &MeasuredServers) -> Markup {
    html! {
        (servers.table())
        @for line in servers.failures().into_iter().chain(servers.remarks()) { p { (line) } }
        p.note {
            "Lag is the " (servers.meaning()) ". "
            @if let Some(name) = &servers.own_figure { "The store's own figure is " (name) ". " }
            @if !servers.versions().is_empty() { "Store: " (servers.versions()) ". " }
            "Load: " (servers.load()) "."
            @if servers.poll_ms.is_none() {
                " All other figures are of probes, which read their writes at ages of up to " (words::milliseconds(servers.ages_ms)) "."
            }
        }
    }
}

/// Renders a list of links and then the chapters, skipping empty ones. The chapter titled `first_folded` and all later ones start folded.
fn contents<'a>(
    chapters: impl IntoIterator<Item = (&'a str, Markup)>,
    first_folded: Option<&str>,
) -> Markup {
    let mut is_folded = false;
    let chapters = chapters.into_iter().map(|(title, body)| {
        is_folded |= Some(title) == first_folded;
        (title, body, is_folded)
    });
    let chapters: Vec<_> = chapters.filter(|(_, body, _)| !body.0.is_empty()).collect();
    let anchor = |title: &str| {
        let words = title.split(|c: char| !c.is_alphanumeric());
        let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
        words.join("-").to_lowercase()
    };
    html! {
        nav aria-label="Contents" {
            @for (title, ..) in &chapters { a href={ "#" (anchor(title)) } { (title) } }
        }
        @for (title, body, is_folded) in &chapters {
            @if *is_folded {
                // Browsers unfold the element that a link leads into.
                details.chapter {
                    summary { h2 { (title) } }
                    section id=(anchor(title)) { (body) }
                }
            } @else {
                section id=(anchor(title)) {
                    h2 { (title) }
                    (body)
                }
            }
        }
    }
}

fn document(title: &str, body: &Markup) -> String {
    document_with(title, &html! {}, body)
}

/// Renders an HTML page in the style of the report. `head` is added to the page's `head` element.
#[must_use]
pub fn document_with(title: &str, head: &Markup, body: &Markup) -> String {
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) }
                style { (PreEscaped(STYLE)) }
                (head)
            }
            body { main { (body) } }
        }
    };
    markup.into_string()
}

/// Embeds the plot called `name`, with `words` as its text alternative. Empty if `plots` has no such plot.
#[must_use]
pub fn figure(plots: &[Plot], name: &str, words: &str) -> Markup {
    let drawn = plots.iter().find(|plot| plot.name == name);
    html! {
        @if let Some(plot) = drawn {
            figure role="img" aria-label=(words) {
                @if let Some(narrow) = plot.narrow_svg() { div.narrow { (svg(&narrow)) } }
                div.scroll.wide { (svg(&plot.svg())) }
            }
        }
    }
}

/// Prepares an SVG file for embedding in HTML, which does not need the namespace.
fn svg(text: &str) -> PreEscaped<String> {
    PreEscaped(text.replacen(" xmlns=\"http://www.w3.org/2000/svg\"", "", 1))
}

/// The title of the first chapter of a run's report that starts folded.
const FIRST_FOLDED: &str = "Visibility of writes";

/// The style sheet of all pages.
const STYLE: &str = include_str!("style.css");

#[cfg(test)]
mod tests {
    use super::*;

    use crate::testing::page;
    use tidemark_metrics::figures::{Figures, MaybeMeasured};
    use tidemark_testing::figures as sample;

    /// The text of a page's body, without tags.
    fn text(page: &str) -> String {
        let body = &page[page.find("<body>").unwrap()..];
        let mut text = String::new();
        for part in body.split('<') {
            text.push_str(part.split_once('>').map_or(part, |(_, text)| text));
            text.push(' ');
        }
        text.replace("&lt;", "<")
            .replace("&quot;", "\"")
            .replace('\u{a0}', " ")
    }

    const QUESTION: &str = "How stale do reads get while one replica is cut off?";

    fn sample() -> String {
        page(&sample::figures(), QUESTION, &[], &sample::manifest())
    }

    #[test]
    fn the_command_that_explains_a_read_is_called_like_the_run() {
        let mut manifest = sample::manifest();
        manifest.folder = "results/latest".to_owned();
        let read = "c3.17".parse().unwrap();
        for (replay, expected) in [
            (
                "tidemark run quickstart",
                "tidemark why results/latest c3.17",
            ),
            (
                "cargo run --release -- run quickstart",
                "cargo run --release -- why results/latest c3.17",
            ),
        ] {
            manifest.replay = replay.to_owned();
            assert_eq!(manifest.why(read), expected);
        }
    }

    #[test]
    fn it_needs_no_network() {
        let page = sample();
        for word in ["http", "<script", "<link", "url(", "src="] {
            assert!(!page.contains(word), "{word}");
        }
    }

    #[test]
    fn it_says_all_that_a_reader_needs() {
        let text = text(&sample());
        for words in [
            "11.9% [10.8, 13.0]",
            "after n3 is cut off",
            "tidemark run quickstart --backend real --seed 7",
            "question = \"How stale do reads get",
            QUESTION,
            "reads of a key before its first complete write (31)",
            "not enough data: 60 of 3,000 reads",
            "n3 from all other nodes",
            "StoreReply",
        ] {
            assert!(text.contains(words), "{words:?} is not in the page");
        }
    }

    #[test]
    fn every_figure_of_the_terminal_stands_in_the_page() {
        let figures = sample::figures();
        let manifest = sample::manifest();
        let page = text(&page(&figures, QUESTION, &[], &manifest));
        let summary =
            crate::testing::text(&figures, "", &manifest, crate::style::ColourMode::Plain);
        let figures = summary
            .split(|c: char| !c.is_ascii_digit() && c != '.')
            .filter(|word| word.contains(|c: char| c.is_ascii_digit()));
        for figure in figures {
            assert!(
                page.contains(figure.trim_matches('.')),
                "{figure} is not in the page"
            );
        }
    }

    /// If this fails, someone who wrote on one node and read an old value on another takes read-your-writes for kept.
    #[test]
    fn it_says_whose_sessions_operations_by_hand_belong_to() {
        let mut figures = sample::figures();
        let sentence = "all those sent to the same node count as one session";
        let page = |figures: &Figures| text(&page(figures, QUESTION, &[], &sample::manifest()));
        assert!(!page(&figures).contains(sentence));
        figures.run.by_hand = true;
        assert!(page(&figures).contains(sentence));
    }

    #[test]
    fn what_is_missing_is_told_with_its_reason() {
        let mut figures = sample::figures();
        let reason = "the plan kept no message events";
        figures.legs = MaybeMeasured::Missing(reason.to_owned());
        figures.convergence = MaybeMeasured::Missing(reason.to_owned());
        figures.whole.operations_touched = MaybeMeasured::Missing(reason.to_owned());
        figures.freshness.curve.clear();
        let text = text(&page(&figures, "", &[], &sample::manifest()));
        assert_eq!(text.matches(reason).count(), 3);
    }

    #[test]
    fn names_cannot_break_out_of_the_page() {
        let mut figures = sample::figures();
        figures.phases[1].name = "<b>&".to_owned();
        figures.faults[0].name = "<b>&".to_owned();
        let scenes = [crate::explain::made::scene()];
        assert!(!page(&figures, "<b>", &scenes, &sample::manifest()).contains("<b>"));
    }
}
