//! A sweep of choices for the terminal: the answer, one table and the findings, as far as they fit on a screen.

use super::wrapped;
use crate::pages::choices::{goal_legend, goal_rows, shown, theory_tally};
use crate::style::{BOLD, COLUMNS, ColourMode, DIM, clipped};
use tidemark_metrics::definition::{FigureDefinition, Subject};
use tidemark_sweep::choice::{ChoiceTable, Condition};

/// The answer, the tables of goals and of figures, and the findings. Everything but the answer is cut to fit into `room` lines.
pub(super) fn within(choices: &ChoiceTable<'_>, style: ColourMode, room: usize) -> Vec<String> {
    let lines = |text: &String| wrapped(text, usize::MAX);
    let painted = |code, text: &String| -> Vec<_> {
        lines(text)
            .iter()
            .map(|line| style.paint(code, line))
            .collect()
    };
    let mut all: Vec<_> = choices
        .headline()
        .iter()
        .flat_map(|sentence| painted(BOLD, sentence))
        .collect();
    let (heads, standings) = goal_rows(choices);
    let has_goals = !standings.is_empty();
    let mut foot: Vec<_> = theory_tally(choices.figures)
        .iter()
        .flat_map(lines)
        .collect();
    if has_goals {
        foot.extend(painted(DIM, &goal_legend(choices)));
    } else if room == usize::MAX {
        foot.extend(painted(DIM, &HINT.to_owned()));
    }
    // Two lines are empty, and one says what was left out.
    let room = room.saturating_sub(all.len() + foot.len() + 3);
    let (mut table, mut is_whole) = match standings.is_empty() {
        true => results(choices, style, room),
        false => {
            let rows = standings.into_iter();
            let rows =
                rows.map(|(standing, cells)| (choices.names[standing.choice].clone(), cells));
            let rows: Vec<_> = rows.collect();
            (grid(&heads.iter().collect::<Vec<_>>(), &rows, style), false)
        }
    };
    is_whole &= table.len() <= room;
    if table.len() > room {
        table.truncate(room.saturating_sub(1));
        table.push(style.paint(DIM, "…"));
    }
    let mut findings = Vec::new();
    for finding in choices.findings().iter().map(lines) {
        match table.len() + findings.len() + finding.len() <= room {
            true => findings.extend(finding),
            false => is_whole = false,
        }
    }
    if has_goals {
        let figures = self::table(choices, &choices.conditions, &choices.columns(), style);
        if table.len() + 1 + figures.len() + findings.len() <= room {
            table.push(String::new());
            table.extend(figures);
        }
    }
    findings.extend(foot);
    findings.extend((!is_whole).then(|| style.paint(DIM, MORE)));
    for part in [table, findings]
        .into_iter()
        .filter(|lines| !lines.is_empty())
    {
        all.extend((!all.is_empty()).then(String::new));
        all.extend(part);
    }
    all
}

/// A name and its cells. A row without cells is the heading of a block.
type Row = (String, Vec<String>);

/// The lines of the results table, and true if it shows all conditions. If those do not fit, it shows only the first condition, with as
/// many figures as fit side by side.
fn results(choices: &ChoiceTable<'_>, style: ColourMode, room: usize) -> (Vec<String>, bool) {
    let mut columns = choices.columns();
    let whole = table(choices, &choices.conditions, &columns, style);
    if whole.len() <= room {
        return (whole, true);
    }
    let first = &choices.conditions[..1];
    let differs = |figure: &FigureDefinition<'_>| {
        let cell = |choice| shown(choices, choice, &first[0], figure);
        (1..choices.names.len()).any(|choice| cell(choice) != cell(0))
    };
    columns.retain(differs);
    let prices = choices.prices();
    loop {
        let lines = table(choices, first, &columns, style);
        // Further latencies go first, then the last figure that choices are not ranked by.
        let is_spare = |figure: &FigureDefinition<'_>| !prices.contains(figure);
        let is_spare_latency = |figure: &FigureDefinition<'_>| {
            is_spare(figure) && figure.subject() == Subject::Latency
        };
        let is_split = lines.iter().any(String::is_empty);
        match columns.iter().rposition(is_spare) {
            _ if is_split && columns.iter().any(is_spare_latency) => {
                columns.retain(|figure| !is_spare_latency(figure));
            }
            Some(last) if is_split => {
                columns.remove(last);
            }
            _ => return (lines, false),
        }
    }
}

fn table(
    choices: &ChoiceTable<'_>,
    conditions: &[Condition<'_>],
    columns: &[FigureDefinition<'_>],
    style: ColourMode,
) -> Vec<String> {
    let mut rows: Vec<Row> = Vec::new();
    for condition in conditions {
        if !condition.cases.is_empty() {
            rows.push((condition.label(), Vec::new()));
        }
        for (choice, name) in choices.names.iter().enumerate() {
            let cells = columns
                .iter()
                .map(|figure| shown(choices, choice, condition, figure));
            rows.push((name.clone(), cells.collect()));
        }
    }
    let heads: Vec<_> = columns.iter().map(FigureDefinition::about).collect();
    grid(&heads.iter().collect::<Vec<_>>(), &rows, style)
}

/// Lays a table out within the terminal's width. Names wrap, and columns that still do not fit go into a table below.
fn grid(names: &[&String], rows: &[Row], style: ColourMode) -> Vec<String> {
    let named = rows.iter().filter(|(_, cells)| !cells.is_empty());
    let longest = named.map(|(name, _)| name.chars().count()).max();
    let longest = longest.unwrap_or_default();
    let whole = widths(names, rows, |name| vec![name]);
    let widths = match longest + whole.iter().map(|width| width + 2).sum::<usize>() <= COLUMNS {
        true => whole,
        false => {
            let narrow = widths(names, rows, |name| name.split(' ').collect());
            widened(names, narrow, COLUMNS.saturating_sub(longest))
        }
    };
    let least = longest.min(MOST_NAME);
    let mut parts: Vec<Vec<(usize, usize)>> = Vec::new();
    let used = |part: &[(usize, usize)]| part.iter().map(|(_, width)| width + 2).sum::<usize>();
    for (column, width) in widths.into_iter().enumerate() {
        match parts.last_mut() {
            Some(part) if least + used(part) + width + 2 <= COLUMNS => part.push((column, width)),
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
        for (index, (name, cells)) in rows.iter().enumerate() {
            if cells.is_empty() {
                lines.extend((index > 0).then(String::new));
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

/// The minimum width of each column, if its name may be broken into the pieces that `parts` returns.
fn widths(names: &[&String], rows: &[Row], parts: fn(&str) -> Vec<&str>) -> Vec<usize> {
    let widths = names.iter().enumerate().map(|(column, name)| {
        let cells = rows.iter().filter_map(|(_, cells)| cells.get(column));
        let words = cells.map(String::as_str).chain(parts(name));
        let widest = words.map(|word| word.chars().count()).max();
        widest.unwrap_or_default().clamp(1, MOST_COLUMN)
    });
    widths.collect()
}

/// Widens columns so that their names take as few lines as `room` allows.
fn widened(names: &[&String], narrow: Vec<usize>, room: usize) -> Vec<usize> {
    let with_height = |height: usize| {
        let columns = names.iter().zip(&narrow);
        let widths = columns.map(|(name, least)| {
            (*least..COLUMNS).find(|width| folded(name, *width).len() <= height)
        });
        let widths: Vec<_> = widths.collect::<Option<_>>()?;
        (widths.iter().map(|width| width + 2).sum::<usize>() <= room).then_some(widths)
    };
    (1..=MOST_HEAD_LINES)
        .find_map(with_height)
        .unwrap_or(narrow)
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

/// Row names that are longer than this may wrap.
const MOST_NAME: usize = 32;
const MOST_COLUMN: usize = 18;
const MOST_HEAD_LINES: usize = 4;
const MORE: &str = "The report has every choice and figure under every condition, with intervals.";
const HINT: &str =
    "For the best choices that meet your goals: tidemark observe --goal 'stale <= 1%' --goal …";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{sweep_markdown, sweep_page};
    use tidemark_metrics::oracle::Oracle;
    use tidemark_testing::figures as sample;
    use tidemark_testing::sweeps;

    /// If this fails, the terminal and the reports disagree about a choice, or a name breaks out of a page.
    #[test]
    fn every_report_has_the_table_and_the_answer() {
        let figures = sweeps::choices(vec![Oracle {
            metric: "availability during cut".to_owned(),
            at_least: Some(0.9),
            ..Oracle::default()
        }]);
        let text = within(
            &ChoiceTable::of(&figures).unwrap(),
            ColourMode::Plain,
            usize::MAX,
        )
        .join("\n");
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

    /// If this fails, the table pushes the answer or the path of the report off the screen, or is cut without a word.
    #[test]
    fn what_does_not_fit_is_left_to_the_report() {
        let figures = sweeps::choices(Vec::new());
        let choices = ChoiceTable::of(&figures).unwrap();
        let whole = within(&choices, ColourMode::Plain, usize::MAX);
        assert!(whole.contains(&"cut".to_owned()) && !whole.contains(&MORE.to_owned()));
        for room in whole.len() - 10..whole.len() {
            let lines = within(&choices, ColourMode::Plain, room);
            assert!(lines.len() <= room, "{room}: {lines:#?}");
            assert_eq!(
                (&lines[0], lines.last()),
                (&whole[0], Some(&MORE.to_owned()))
            );
        }
    }

    /// If this fails, many choices or long names push values out of the terminal.
    #[test]
    fn a_wide_table_keeps_every_value_within_the_terminal() {
        let names: Vec<_> = (0..20)
            .map(|number| format!("choice number {number}"))
            .collect();
        let rows = [("a long name ".repeat(9), vec!["1,234".to_owned(); 20])];
        let lines = grid(&names.iter().collect::<Vec<_>>(), &rows, ColourMode::Plain);
        assert!(
            lines.iter().all(|line| line.chars().count() <= COLUMNS),
            "{lines:#?}"
        );
        assert_eq!(lines.concat().matches("1,234").count(), 20);
    }
}
