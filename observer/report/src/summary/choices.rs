//! A sweep of choices for the terminal. Choices are columns here, because their names are shorter than those of figures.

use super::wrapped;
use crate::report::choices::{GOALS, basis, judged, meanings, shown, theory};
use crate::style::{BOLD, COLUMNS, DIM, Style, clipped};
use tidemark_stats::words::none;
use tidemark_sweep::sweep::choice::Choices;
use tidemark_sweep::sweep::words::value;

/// The table, the findings and the goals. The answer comes last, because the table fills a screen.
pub(super) fn body(choices: &Choices<'_>, style: Style) -> Vec<String> {
    let sentences = |all: Vec<String>| -> Vec<_> {
        all.iter().flat_map(|it| wrapped(it, usize::MAX)).collect()
    };
    let dim = |all: Vec<String>| -> Vec<_> {
        sentences(all)
            .iter()
            .map(|it| style.paint(DIM, it))
            .collect()
    };
    let standings = choices.standings();
    let mut parts = vec![
        results(choices, style),
        dim([meanings(choices), vec![basis(choices)]].concat()),
        sentences(
            choices
                .findings()
                .into_iter()
                .chain(theory(choices))
                .collect(),
        ),
    ];
    if !standings.is_empty() {
        let goals = choices.requirements().into_iter().map(|goal| {
            let cells = standings.iter().map(|it| judged(goal.worst[it.choice]));
            (goal.words.clone(), cells.collect())
        });
        let costs = standings.iter().map(|it| it.cost.map_or_else(none, value));
        let rows: Vec<_> = goals
            .chain([(choices.cost_in_words(), costs.collect())])
            .collect();
        let names: Vec<_> = standings
            .iter()
            .map(|it| &choices.names[it.choice])
            .collect();
        parts.push([grid(&names, &rows, style), dim(vec![GOALS.to_owned()])].concat());
    }
    let mut answer = sentences(choices.headline());
    answer = answer.iter().map(|line| style.paint(BOLD, line)).collect();
    if standings.is_empty() {
        answer.extend(dim(vec![HINT.to_owned()]));
    }
    parts.push(answer);
    parts.retain(|lines| !lines.is_empty());
    parts.join(&String::new())
}

/// A name and its cells. A row without cells is the heading of a block.
type Row = (String, Vec<String>);

fn results(choices: &Choices<'_>, style: Style) -> Vec<String> {
    let mut rows: Vec<Row> = Vec::new();
    for condition in &choices.conditions {
        if !condition.cases.is_empty() {
            rows.push((condition.label(), Vec::new()));
        }
        for figure in choices.columns() {
            let cells = (0..choices.names.len()).map(|it| shown(choices, it, condition, &figure));
            let cells: Vec<_> = cells.collect();
            if cells.iter().any(|cell| *cell != none()) {
                rows.push((figure.about(), cells));
            }
        }
    }
    grid(&choices.names.iter().collect::<Vec<_>>(), &rows, style)
}

/// Lays a table out within the terminal's width. Names wrap, and columns that still do not fit go into a table below.
fn grid(names: &[&String], rows: &[Row], style: Style) -> Vec<String> {
    let named = rows.iter().filter(|(_, cells)| !cells.is_empty());
    let longest = named.map(|(name, _)| name.chars().count()).max();
    let longest = longest.unwrap_or_default();
    let whole = widths(names, rows, |name| vec![name]);
    let widths = match longest + whole.iter().map(|it| it + 2).sum::<usize>() <= COLUMNS {
        true => whole,
        false => widths(names, rows, |name| name.split(' ').collect()),
    };
    let mut parts: Vec<Vec<(usize, usize)>> = Vec::new();
    let used = |part: &[(usize, usize)]| part.iter().map(|(_, width)| width + 2).sum::<usize>();
    for (column, width) in widths.into_iter().enumerate() {
        match parts.last_mut() {
            Some(part) if LEAST_NAME + used(part) + width + 2 <= COLUMNS => {
                part.push((column, width))
            }
            Some(_) | None => parts.push(vec![(column, width)]),
        }
    }
    let tables = parts.iter().map(|part| {
        let first = longest.min(COLUMNS - used(part));
        let line = |name: &str, cell: &dyn Fn(usize) -> String| {
            let cells = part
                .iter()
                .map(|(column, width)| format!("  {:>width$}", cell(*column)));
            format!("{name:<first$}{}", cells.collect::<String>())
                .trim_end()
                .to_owned()
        };
        let heads: Vec<_> = part
            .iter()
            .map(|(column, width)| folded(names[*column], *width))
            .collect();
        let height = heads.iter().map(Vec::len).max().unwrap_or_default();
        let heads = (0..height).map(|row| {
            let head = |column: usize| {
                heads[column - part[0].0]
                    .get(row)
                    .cloned()
                    .unwrap_or_default()
            };
            style.paint(DIM, &line("", &head))
        });
        let mut lines: Vec<_> = heads.collect();
        for (place, (name, cells)) in rows.iter().enumerate() {
            if cells.is_empty() {
                lines.extend((place > 0).then(String::new));
                lines.push(style.paint(BOLD, &clipped(name, COLUMNS)));
                continue;
            }
            for (row, words) in folded(name, first).into_iter().enumerate() {
                lines.push(match row {
                    0 => line(&words, &|column| cells[column].clone()),
                    _ => format!("  {words}"),
                });
            }
        }
        lines
    });
    tables.collect::<Vec<_>>().join(&String::new())
}

/// The width of each column, if its name is broken into these parts.
fn widths(names: &[&String], rows: &[Row], parts: fn(&str) -> Vec<&str>) -> Vec<usize> {
    let widths = names.iter().enumerate().map(|(column, name)| {
        let cells = rows.iter().filter_map(|(_, cells)| cells.get(column));
        let words = cells.map(String::as_str).chain(parts(name));
        let widest = words.map(|it| it.chars().count()).max();
        widest.unwrap_or_default().clamp(1, LEAST_NAME)
    });
    widths.collect()
}

/// Breaks a text into lines of this width.
fn folded(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                *line = format!("{line} {word}");
            }
            Some(_) | None => lines.push(clipped(word, width)),
        }
    }
    lines
}

/// The least room for the names of rows, and the most for a column.
const LEAST_NAME: usize = 18;
const HINT: &str =
    "For the cheapest choice that meets your goals: tidemark observe --goal 'stale <= 1%' --goal …";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{sweep_markdown, sweep_page};
    use tidemark_metrics::oracle::Oracle;
    use tidemark_metrics::sample;
    use tidemark_sweep::sweep::made;

    /// If this fails, the terminal and the reports disagree about a choice, or a name breaks out of a page.
    #[test]
    fn every_report_has_the_table_and_the_answer() {
        let figures = made::choices(vec![Oracle {
            metric: "availability during cut".to_owned(),
            at_least: Some(0.9),
            ..Oracle::default()
        }]);
        let text = body(&Choices::of(&figures).unwrap(), Style::Plain).join("\n");
        let page = sweep_page(&figures, &sample::manifest());
        let markdown = sweep_markdown(&figures, &sample::manifest());
        for report in [&text, &page, &markdown] {
            for part in [
                "“cheap” is the cheapest",
                "✗ 50.0%",
                "900",
                "No stale reads in any run",
            ] {
                assert!(report.contains(part), "{part:?} is not in\n{report}");
            }
        }
        assert!(
            page.contains("(a) read latency p50"),
            "the figure is missing"
        );
        assert!(!page.contains("<dear>"));
    }

    /// If this fails, many choices or long names push values out of the terminal.
    #[test]
    fn a_wide_table_keeps_every_value_within_the_terminal() {
        let names: Vec<_> = (0..20).map(|it| format!("choice number {it}")).collect();
        let rows = [("a long name ".repeat(9), vec!["1,234".to_owned(); 20])];
        let lines = grid(&names.iter().collect::<Vec<_>>(), &rows, Style::Plain);
        assert!(
            lines.iter().all(|line| line.chars().count() <= COLUMNS),
            "{lines:#?}"
        );
        assert_eq!(lines.concat().matches("1,234").count(), 20);
    }
}
