//! The report of a showdown, as one HTML page or as Markdown.

use super::{contents, document, section};
use crate::showdown::{
    BACKENDS, Cell, Claim, CountedEstimate, FIGURES, MEANINGS, NOT_POSSIBLE, PresetDifferences,
    QUESTION, Showdown, SystemRow,
};
use crate::table::table;
use maud::{Markup, PreEscaped, html};
use tidemark_history::manifest::Manifest;
use tidemark_metrics::definition::FigureDefinition;
use tidemark_metrics::oracle::Verdict;
use tidemark_stats::words::{SPACE, counted, none, number};
use tidemark_sweep::words::spread;

/// What the links of a Markdown report lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkTargets {
    /// Links lead to the reports of the runs, which must be stored beside the Markdown file.
    Runs,
    /// Links lead to sections of the report itself, so that it works without any other file.
    Sections,
}

/// Renders the report of a showdown as HTML that links to the reports of its runs.
#[must_use]
pub fn showdown_page(
    showdown: &Showdown,
    departures: &PresetDifferences,
    manifest: &Manifest,
) -> String {
    let overview = html! {
        (grid(showdown, "overview", &overview))
        p.note { (CELL) " Each cell links to the report of its first run, and each name to a comparison of that system's cells." }
        p.note { (BACKENDS) }
        dl.terms { @for (word, meaning) in MEANINGS { div { dt { (word) } dd { (meaning) } } } }
    };
    let conditions = html! {
        p { (showdown.conditions) }
        dl.terms { @for fault in &showdown.faults { div { dt { (fault.label) } dd { (fault.about) } } } }
    };
    let departed = html! {
        @for (name, items) in listed_departures(showdown, departures) {
            dl.terms { div { dt { (name) } dd { ul { @for item in items { li { (item) } } } } } }
        }
    };
    let figures = html! {
        p.note { (INTERVALS) }
        @for (place, (metric, short)) in FIGURES.iter().enumerate() {
            details open[place == 0] {
                summary { (FigureDefinition::named(metric).map_or_else(none, |figure| figure.about())) }
                (grid(showdown, "figures", &|cell| detail(cell, &cell.figures[place], short)))
            }
        }
        details {
            summary { "the report of every run, by seed" }
            (grid(showdown, "figures", &|cell| html! {
                td { @for (seed, report) in &cell.reports { a href=(report) { (seed) } " " } }
            }))
        }
    };
    let chapters = [
        ("Matrix", overview),
        (
            "Claims",
            html! { @for tested in &showdown.claims { (claim(tested)) } },
        ),
        ("Conditions", conditions),
        (DEPARTURES, departed),
        ("Counts and intervals", figures),
        ("Reproduce this showdown", section::again(manifest)),
    ];
    let body = html! {
        style { (PreEscaped(STYLE)) }
        header {
            h1 { "showdown" }
            p.muted { (showdown.facts(&manifest.started_utc)) }
        }
        (section::verdict(QUESTION, &Markup::default(), &findings(showdown)))
        (contents(chapters, None))
    };
    document("showdown", &body)
}

/// Renders the report of a showdown as Markdown.
#[must_use]
pub fn showdown_markdown(
    showdown: &Showdown,
    departures: &PresetDifferences,
    manifest: &Manifest,
    links: LinkTargets,
) -> String {
    let Manifest {
        replay,
        version,
        commit,
        started_utc,
        ..
    } = manifest;
    let labels = || showdown.faults.iter().map(|fault| fault.label);
    let rows = showdown.systems.iter().map(|system| {
        let cells = system.cells.iter().map(move |cell| match (cell, links) {
            (None, _) => format!("*{NOT_POSSIBLE}*"),
            (Some(cell), LinkTargets::Runs) => brief(cell, first_report(cell)),
            (Some(cell), LinkTargets::Sections) => brief(cell, &format!("#{}", system.name)),
        });
        let name = format!("**{}**<br>{}", system.name, system.place());
        std::iter::once(name).chain(cells)
    });
    let mut parts = vec![
        "# Showdown".to_owned(),
        format!("{QUESTION} {}", findings(showdown).join(" ")),
        format!("```sh\n{replay}\n```"),
        format!(
            "{} · tidemark {version} ({commit})",
            showdown.facts(started_utc)
        ),
        table(std::iter::once("").chain(labels()), rows).markdown(),
        format!("{CELL} {BACKENDS}"),
        list(MEANINGS.into_iter()),
    ];
    if !showdown.claims.is_empty() {
        parts.push("## Claims".to_owned());
    }
    for claim in &showdown.claims {
        parts.push(format!("### {} *{}*", claim.text, claim.word()));
        parts.extend([claim.reason.clone(), claim.table.markdown()]);
        parts.extend(claim.witness.iter().map(|run| match links {
            LinkTargets::Runs => format!("Shown by [{}]({}).", run.name, run.report),
            LinkTargets::Sections => format!("Shown by {}: `{}`", run.name, run.replay),
        }));
    }
    let faults = showdown.faults.iter();
    parts.extend([
        "## Conditions".to_owned(),
        showdown.conditions.clone(),
        list(faults.map(|fault| (fault.label, fault.about.as_str()))),
    ]);
    let mut departed = listed_departures(showdown, departures).peekable();
    if departed.peek().is_some() {
        parts.push(format!("## {DEPARTURES}"));
    }
    for (name, items) in departed {
        let items = items.iter().map(|item| format!("\n- {item}"));
        parts.push(format!("**{name}**\n{}", items.collect::<String>()));
    }
    parts.extend(["## Counts and intervals".to_owned(), INTERVALS.to_owned()]);
    for system in &showdown.systems {
        parts.push(format!("### {}", system.name));
        parts.push(format!("{}; {}.", system.about, system.place()));
        parts.push(details(showdown, system));
    }
    let parts: Vec<_> = parts.iter().map(|part| part.trim_end()).collect();
    parts.join("\n\n") + "\n"
}

/// The report's summary: the systems without stale reads or lost writes, the verdicts, and the notes.
fn findings(showdown: &Showdown) -> Vec<String> {
    let verdicts = [Verdict::Holds, Verdict::Fails, Verdict::Unknown];
    let verdicts = verdicts.into_iter().filter_map(|verdict| {
        let claims = showdown.claims.iter();
        let claims: Vec<_> = claims.filter(|claim| claim.verdict == verdict).collect();
        Some(format!("{} {}", claims.len(), claims.first()?.word()))
    });
    let claims = (!showdown.claims.is_empty()).then(|| {
        format!(
            "{} tested: {}.",
            counted(showdown.claims.len() as u64, "claims"),
            verdicts.collect::<Vec<_>>().join(", ")
        )
    });
    let is_clean = |cell: &Cell| {
        let [_, stale, lost, ..] = &cell.figures;
        [stale, lost].map(|figure| figure.estimate.value) == [Some(0.0); 2]
    };
    let systems = showdown.systems.iter();
    let clean = systems.filter(|system| system.cells.iter().flatten().all(is_clean));
    let clean: Vec<_> = clean.map(|system| qualified(showdown, system)).collect();
    let clean = match clean.as_slice() {
        [] => "No system was free of both stale reads and lost writes.".to_owned(),
        names => format!(
            "In {}, {} of {} had no stale read and lost no write: {}.",
            counted(showdown.faults.len() as u64, "conditions"),
            names.len(),
            counted(showdown.systems.len() as u64, "systems"),
            names.join(", ")
        ),
    };
    let notes = showdown.notes.iter().cloned();
    std::iter::once(clean).chain(claims).chain(notes).collect()
}

/// A system's name, followed by the conditions under which it was not tested, if any.
fn qualified(showdown: &Showdown, system: &SystemRow) -> String {
    let cells = showdown.faults.iter().zip(&system.cells);
    let spared = cells.filter(|(_, cell)| cell.is_none());
    let spared: Vec<_> = spared.map(|(fault, _)| fault.label).collect();
    match spared.as_slice() {
        [] => system.name.to_owned(),
        labels => format!("{} (not tested: {})", system.name, labels.join(", ")),
    }
}

/// Each system whose preset differs from the real system that it imitates, with those differences, in the order of the rows.
fn listed_departures<'a>(
    showdown: &'a Showdown,
    departures: &'a PresetDifferences,
) -> impl Iterator<Item = (&'static str, &'a Vec<String>)> {
    let systems = showdown.systems.iter();
    let all = systems.filter_map(|system| Some((system.name, departures.get(system.name)?)));
    all.filter(|(_, items)| !items.is_empty())
}

/// A table with a row for each system and a column for each fault. `draw` renders each cell whose system supports that fault.
fn grid(showdown: &Showdown, class: &str, draw: &dyn Fn(&Cell) -> Markup) -> Markup {
    html! {
        div.scroll {
            table.grid.(class) {
                thead { tr {
                    th scope="col" {}
                    @for fault in &showdown.faults { th scope="col" title=(fault.about) { (fault.label) } }
                } }
                tbody {
                    @for system in &showdown.systems {
                        tr {
                            th scope="row" {
                                a href=(system.report) { (system.name) }
                                span.backend { (system.place()) }
                                small { (system.about) }
                            }
                            @for cell in &system.cells {
                                @match cell {
                                    Some(cell) => (draw(cell)),
                                    None => td.impossible { (NOT_POSSIBLE) },
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// A cell of the overview matrix in HTML: availability, latencies and anomalies, with all figures in its tooltip.
fn overview(cell: &Cell) -> Markup {
    let available = &cell.figures[0];
    let tooltip = FIGURES.iter().zip(&cell.figures);
    let tooltip = tooltip.map(|((_, short), figure)| {
        let value = figure.value();
        let counts = figure.counts();
        format!("{short} {value}{}, {counts}", interval(figure))
    });
    html! {
        td.(shade(available, "available")) {
            a href=(first_report(cell)) title=(tooltip.collect::<Vec<_>>().join("\n")) {
                b { (available.value()) }
                small { (latencies(cell)) }
                @for (short, figure) in anomalies(cell) {
                    span.tag.(short) { (short) " " (figure.value()) }
                }
            }
        }
    }
}

/// A cell of the matrix of one figure: its value, interval and counts. `short` is the figure's short name.
fn detail(cell: &Cell, figure: &CountedEstimate, short: &str) -> Markup {
    html! {
        td.(shade(figure, short)) {
            a href=(first_report(cell)) {
                b { (figure.value()) }
                small { (interval(figure)) }
                small { (figure.counts()) }
            }
        }
    }
}

/// One claim in HTML: its verdict, the reason, a link to the run that shows it, and its figures.
fn claim(claim: &Claim) -> Markup {
    html! {
        article.claim {
            h3 { span.tag.(claim.word()) { (claim.word()) } " " (claim.text) }
            p {
                (claim.reason)
                @if let Some(run) = &claim.witness { " Shown by " a href=(run.report) { (run.name) } "." }
            }
            details { summary { "figures" } (claim.table) }
        }
    }
}

/// A cell of the matrix in Markdown.
fn brief(cell: &Cell, link: &str) -> String {
    let head = format!(
        "[{}]({link})<br>{}",
        cell.figures[0].value(),
        latencies(cell)
    );
    anomalies(cell).fold(head, |text, (short, figure)| {
        format!("{text}<br>**{short}{SPACE}{}**", figure.value())
    })
}

/// All figures of a system as a Markdown table, with the command for each cell.
fn details(showdown: &Showdown, system: &SystemRow) -> String {
    let cells = showdown.faults.iter().zip(&system.cells);
    let rows = cells.map(|(fault, cell)| {
        let mut row = vec![fault.label.to_owned()];
        let Some(cell) = cell else {
            row.push(format!("*{NOT_POSSIBLE}*"));
            return row;
        };
        row.extend(cell.figures.iter().map(|figure| {
            let value = figure.value();
            let counts = figure.counts();
            format!("{value}{}<br>{counts}", interval(figure))
        }));
        row.push(format!("`{}`", cell.replay));
        row
    });
    let heads = FIGURES.iter().map(|(_, short)| *short);
    let heads = std::iter::once("").chain(heads).chain(["command"]);
    table(heads, rows).markdown()
}

/// A Markdown list of terms and their meanings.
fn list<'a>(options: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let items = options.map(|(word, meaning)| format!("- **{word}**: {meaning}\n"));
    items.collect()
}

/// The shares of stale reads, lost writes and siblings in a cell, with their short names. Shares of 0 are left out.
fn anomalies(cell: &Cell) -> impl Iterator<Item = (&'static str, &CountedEstimate)> {
    let shares = FIGURES.iter().zip(&cell.figures).skip(1);
    let shares = shares.filter(|(_, figure)| figure.hits.is_some());
    shares
        .filter(|(_, figure)| figure.estimate.value != Some(0.0))
        .map(|((_, short), figure)| (*short, figure))
}

/// Formats the p99 latencies of a cell as "read / write ms".
fn latencies(cell: &Cell) -> String {
    let [.., read, write] = &cell.figures;
    let [read, write] = [read, write].map(|p99| p99.estimate.value.map_or_else(none, number));
    format!("{read}{SPACE}/{SPACE}{write}{SPACE}ms")
}

/// Formats the interval of a figure. Empty if all seeds agree.
fn interval(figure: &CountedEstimate) -> String {
    if figure.estimate.low == figure.estimate.high {
        String::new()
    } else {
        spread(&figure.estimate)
    }
}

/// The CSS class that shades a share by its distance from the best possible value.
fn shade(figure: &CountedEstimate, short: &str) -> String {
    let is_share = figure.hits.is_some();
    let share = if is_share {
        figure.estimate.value
    } else {
        None
    };
    let distance = share.map_or(0.0, |share| match short {
        "available" => 1.0 - share,
        _ => share,
    });
    let steps = SHADES.iter().filter(|step| distance > **step);
    format!("shade{}", steps.count())
}

/// The path of the report of a cell's first run.
fn first_report(cell: &Cell) -> &str {
    cell.reports.values().next().map_or("", String::as_str)
}

const CELL: &str = "A cell shows availability, then the p99 latency of reads / writes. Stale reads, lost writes and siblings appear \
    only where there were any.";
const INTERVALS: &str = "Shares are means over seeds, and percentiles are taken over all seeds together. Brackets hold 95% intervals over \
    seeds; there are none if all seeds agree. Counts are sums over seeds.";
const DEPARTURES: &str = "Where presets depart from their originals";
/// A share's shade gets one step darker for each of these distances from the best value that it exceeds.
const SHADES: [f64; 4] = [0.0, 0.01, 0.05, 0.2];
const STYLE: &str = include_str!("showdown.css");
