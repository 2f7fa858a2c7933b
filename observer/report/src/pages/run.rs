//! The report of a single run or of a measurement: a first screen that stands alone, then what went wrong and why, and the rest folded.

mod chapters;
mod first_screen;

use super::counterexample::Counterexample;
use super::document_with;
use crate::explain::StaleReadTrace;
use crate::overview::RunOverview;
use crate::plot::Plot;
use crate::replicas::MeasuredServers;
use crate::timeline::Timeline;
use maud::{Markup, PreEscaped, html};
use tidemark_verdict::Verdict;

/// What the report of a run shows besides its overview.
#[derive(Clone, Copy)]
pub struct RunDetails<'a> {
    /// The traces of some stale reads, which are drawn as message diagrams.
    pub traces: &'a [StaleReadTrace],
    /// The operations over time, for the interactive chart. If it is empty, the page has no script.
    pub timeline: &'a Timeline,
    /// The content of the run's `timeline.json`, from which the first plot takes the load. May be empty.
    pub counts: &'a tidemark_metrics::timeline::Timeline,
    pub plots: &'a [Plot],
    /// The evidence of a broken promise, if there is one.
    pub counterexample: &'a Counterexample,
    /// What a measurement found out about its servers; `None` for any other run.
    pub servers: Option<&'a MeasuredServers>,
}

/// Renders the report of a run, including its plots.
#[must_use]
pub fn page(overview: RunOverview<'_>, details: RunDetails<'_>) -> String {
    let run = &overview.figures.run;
    let title = format!("{} · {} · seed {}", run.plan, run.backend, run.seed);
    let body = html! {
        (first_screen::of_run(overview, details))
        (chapters::of_run(overview, details))
    };
    document(&title, &body)
}

/// Renders the report of a read-only measurement of replication lag. `replay` is the command that repeats the measurement.
#[must_use]
pub fn read_only_page(
    question: &str,
    (verdict, servers): (&Verdict, &MeasuredServers),
    plots: &[Plot],
    replay: &str,
) -> String {
    let body = html! {
        (first_screen::of_lag(question, verdict, servers, plots))
        (chapters::of_lag(verdict, replay))
    };
    document("measure · read-only", &body)
}

fn document(title: &str, body: &Markup) -> String {
    document_with(title, &html! { style { (PreEscaped(STYLE)) } }, body)
}

const STYLE: &str = concat!(
    include_str!("first_screen.css"),
    include_str!("run/run.css")
);

#[cfg(test)]
mod tests {
    use super::*;

    use crate::testing::page;
    use tidemark_metrics::measured::{Figures, MaybeMeasured, PROBABILITIES};
    use tidemark_metrics::sweep::RunSummary;
    use tidemark_metrics::sweep::doubt::{Bias, Doubt};
    use tidemark_test_support::figures as sample;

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
            "after the end of “n3 is cut off”",
            "tidemark run quickstart --backend real --seed 7",
            "question = \"How stale do reads get",
            QUESTION,
            "reads of a key before its first complete write (31)",
            "not enough data: 60 of 3,000 reads",
            "n3 from all other nodes",
            "FetchReply",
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
        sample::set_missing(&mut figures, "keys_diverged_at_heal", reason);
        sample::set_missing(&mut figures, "keys_diverged_at_end", reason);
        sample::set_missing(&mut figures, "operations_touched", reason);
        figures.freshness.curve.clear();
        let text = text(&page(&figures, "", &[], &sample::manifest()));
        for statement in [
            "Not known: ",
            "Convergence is not known: ",
            "Cannot tell which messages the faults affected: ",
        ] {
            let expected = format!("{statement}{reason}.");
            assert!(text.contains(&expected), "{expected}");
        }
        let (first_screen, _) = text.split_once("Why reads were stale").unwrap();
        assert!(first_screen.contains(reason), "{first_screen}");
    }

    /// If this fails, a reader must scroll to learn what was run, what is wrong or what came out.
    #[test]
    fn the_first_screen_stands_alone_and_the_causes_follow_it() {
        let mut figures = sample::figures();
        figures.values.push(sample::late(1.05, 322.0));
        let page = page(&figures, QUESTION, &[], &sample::manifest());
        let title = format!("<h1>{QUESTION}</h1>");
        let parts = [
            title.as_str(),
            "<dt>faults</dt>",
            "Run again on an idle machine",
            "<table class=\"figures\"",
            "<svg",
            "</section>",
            "id=\"causes-of-stale-reads\"",
            "<details class=\"chapter\">",
            "id=\"stale-reads\"",
        ];
        let places = parts.map(|part| page.find(part).expect(part));
        assert!(places.is_sorted(), "{places:?}");
    }

    /// If this fails, a click on a term or on a pointer to a chapter leads nowhere.
    #[test]
    fn every_link_leads_to_one_place_in_the_page() {
        let traces = [crate::explain::made::trace()];
        let run = page(&sample::figures(), QUESTION, &traces, &sample::manifest());
        let lag = read_only_page(
            QUESTION,
            (&Verdict::default(), &Default::default()),
            &[],
            "",
        );
        for page in [run, lag] {
            assert!(page.contains("href=\"#term-percentile\""));
            for link in page.split("href=\"#").skip(1) {
                let (anchor, _) = link.split_once('"').unwrap();
                let targets = page.matches(&format!(" id=\"{anchor}\"")).count();
                assert_eq!(targets, 1, "{anchor}");
            }
        }
    }

    /// If this fails, the name of a main figure has no definition.
    #[test]
    fn the_name_of_each_main_figure_is_a_term() {
        for row in crate::main_figures::main_figures(&sample::figures(), &Default::default()) {
            let label = crate::terms::linked(row.topic.label()).0;
            assert!(label.contains("class=\"term\""), "{label}");
        }
    }

    /// If this fails, some table shows a value that is in doubt as if it were certain.
    #[test]
    fn a_value_in_doubt_has_its_sign_in_every_table() {
        let figures = sample::figures();
        let doubt = Doubt {
            bias: Bias::TooLow,
            at_least: None,
            reach: 1.0,
            cause: "the run ended too early".to_owned(),
            with_timeouts: None,
        };
        let run = RunSummary::of_run(&figures, "", 1.0).unwrap();
        let names = run.measured_names();
        // The sample has the times of visibility only beside its curves.
        let levels = PROBABILITIES.iter().map(|(_, word)| word);
        let waits = levels.flat_map(|word| {
            [
                format!("visible_{word}_ms"),
                format!("visible_by_reads_{word}_ms"),
            ]
        });
        let names = names.map(str::to_owned).chain(waits);
        let doubts = names.map(|name| (name, doubt.clone())).collect();
        let page =
            crate::testing::page_with_doubts(&figures, "", &[], &sample::manifest(), &doubts);
        let (_, chapters) = page.split_once("id=\"stale-reads\"").unwrap();
        let mut signed = 0;
        for cell in chapters.split("<td>").skip(1) {
            let (value, _) = cell.split_once("</td>").unwrap();
            // Times and shares are figures. The exception is the span of a phase or a fault.
            let is_figure = |part: &&str| part.ends_with("\u{a0}ms") || part.contains('%');
            for part in value.split(" / ").filter(is_figure) {
                let is_number = part.starts_with(|letter: char| letter.is_ascii_digit());
                assert!(!is_number || part.contains(" to "), "{value:?} has no sign");
                signed += usize::from(part.starts_with('≥'));
            }
        }
        assert!(signed > 60, "{signed}");
        assert!(text(&page).contains("; t-staleness; "));
        assert!(text(&page).contains("The run ended too early."));
    }

    #[test]
    fn names_cannot_break_out_of_the_page() {
        let mut figures = sample::figures();
        figures.phases[1].name = "<b>&".to_owned();
        figures.faults[0].name = "<b>&".to_owned();
        let traces = [crate::explain::made::trace()];
        assert!(!page(&figures, "<b>", &traces, &sample::manifest()).contains("<b>"));
    }
}
