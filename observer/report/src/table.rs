//! Tables of figures for the terminal, HTML and Markdown, with names on the left and numbers on the right.

use crate::style::{ColourMode, DIM, YELLOW, clipped};
use maud::{Markup, Render, html};

/// A table whose first column names the rows. The last cell of a short row may extend over the remaining columns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    heads: Vec<String>,
    rows: Vec<Row>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Row {
    cells: Vec<String>,
    /// Whether the row is highlighted.
    is_marked: bool,
}

/// Makes a table from column headers and rows.
pub fn table<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item: IntoIterator<Item = String>>,
) -> Table {
    marked(heads, rows.into_iter().map(|cells| (false, cells)))
}

/// Makes a table from column headers and rows, each with a flag that highlights it.
pub fn marked<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item = (bool, impl IntoIterator<Item = String>)>,
) -> Table {
    let rows = rows.into_iter().map(|(is_marked, cells)| Row {
        cells: cells.into_iter().collect(),
        is_marked,
    });
    Table {
        heads: heads.into_iter().map(Into::into).collect(),
        rows: rows.collect(),
    }
}

/// Makes an HTML table whose cells may wrap.
pub(crate) fn wordy<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item: IntoIterator<Item = String>>,
) -> Markup {
    html! { div.words { (table(heads, rows)) } }
}

impl Table {
    /// Formats the table as plain text, one line per row.
    #[must_use]
    pub fn text(&self) -> String {
        let lines = self.lines(usize::MAX, ColourMode::Plain).into_iter();
        lines.map(|line| line + "\n").collect()
    }

    /// Formats the table as lines for a terminal that is `columns` wide. Row names are clipped if the table does not fit.
    #[must_use]
    pub fn lines(&self, columns: usize, style: ColourMode) -> Vec<String> {
        let mut widths = self.widths();

        // If the table is too wide, first narrow the gaps between columns, and then the column of names.
        let wide: usize = widths.iter().map(|width| width + 2).sum();
        let gap = if wide > columns.saturating_add(2) {
            1
        } else {
            2
        };
        let others: usize = widths.iter().skip(1).map(|width| width + gap).sum();
        if let Some(names) = widths.first_mut() {
            let room = columns.saturating_sub(others).max(1);
            *names = room.min(*names);
        }
        let line = |cells: &Vec<String>| {
            let cells = cells.iter().zip(&widths).enumerate();
            let cells = cells.map(|(column, (cell, width))| match column {
                0 => format!("{:<width$}", clipped(cell, *width)),
                _ => format!("{cell:>width$}"),
            });
            let line = cells.collect::<Vec<_>>().join(&" ".repeat(gap));
            line.trim_end().to_owned()
        };
        let rows = self.rows.iter().map(|row| {
            if row.is_marked {
                style.paint(YELLOW, &line(&row.cells))
            } else {
                line(&row.cells)
            }
        });
        let heads = style.paint(DIM, &line(&self.heads));
        std::iter::once(heads).chain(rows).collect()
    }

    /// Splits the table by columns into tables that are each at most `columns` characters wide. Each repeats the row names.
    #[must_use]
    pub fn parts(&self, columns: usize) -> Vec<Self> {
        let widths = self.widths();
        let names = widths.first().copied().unwrap_or_default();

        // Each part is a list of column indices, and starts with column 0, the names.
        let mut parts = vec![vec![0]];
        let mut used = names;
        for (column, width) in widths.iter().enumerate().skip(1) {
            let is_full = used + 2 + width > columns && used > names;
            if is_full {
                parts.push(vec![0]);
                used = names;
            }
            if let Some(part) = parts.last_mut() {
                part.push(column);
            }
            used += 2 + width;
        }
        let only = |cells: &[String], part: &[usize]| {
            let cells = part.iter().filter_map(|column| cells.get(*column));
            cells.cloned().collect::<Vec<_>>()
        };
        let parts = parts.iter().map(|part| {
            let rows = self.rows.iter();
            let rows = rows.map(|row| (row.is_marked, only(&row.cells, part)));
            marked(only(&self.heads, part), rows)
        });
        parts.collect()
    }

    /// The width of each column, in characters.
    fn widths(&self) -> Vec<usize> {
        // The last cell of a short row extends over the remaining columns, so it does not affect the width of its own.
        let is_alone =
            |cells: &[String], column| column + 1 == cells.len() && column + 1 < self.heads.len();
        let widest = |column: usize| {
            let rows = self.rows.iter().map(|row| &row.cells);
            let cells = std::iter::once(&self.heads).chain(rows);
            let cells = cells.filter(|cells| !is_alone(cells, column));
            let cells = cells.filter_map(|cells| cells.get(column));
            cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
        };
        (0..self.heads.len()).map(widest).collect()
    }

    /// Formats the table as GitHub Markdown. Its cells may have markup, such as links.
    #[must_use]
    pub fn markdown(&self) -> String {
        self.markdown_with(|cell| cell.replace('|', "\\|"))
    }

    /// Formats the table as GitHub Markdown, escaping the cells so that they show as plain text.
    pub(crate) fn literal_markdown(&self) -> String {
        self.markdown_with(tidemark_stats::literal::markdown)
    }

    /// Formats the table as GitHub Markdown, from cells that are escaped already.
    pub(crate) fn escaped_markdown(&self) -> String {
        self.markdown_with(str::to_owned)
    }

    /// Formats the table as GitHub Markdown with right-aligned numbers, passing each cell through `escaped`.
    fn markdown_with(&self, escaped: fn(&str) -> String) -> String {
        let line = |cells: &Vec<String>| {
            let cells: Vec<_> = cells.iter().map(|cell| escaped(cell)).collect();
            format!("| {} |\n", cells.join(" | "))
        };
        let numbers = "---:|".repeat(self.heads.len().saturating_sub(1));
        let rows = self.rows.iter().map(|row| line(&row.cells));
        format!(
            "{}|---|{numbers}\n{}",
            line(&self.heads),
            rows.collect::<String>()
        )
    }
}

impl Render for Table {
    fn render(&self) -> Markup {
        self.render_with(|head| html! { (head) })
    }
}

impl Table {
    /// Renders the table as HTML, with each column head as `render_head` renders it.
    pub(crate) fn render_with(&self, render_head: fn(&str) -> Markup) -> Markup {
        html! {
            div.scroll {
                table {
                    thead { tr { @for head in &self.heads { th scope="col" { (render_head(head)) } } } }
                    tbody {
                        @for row in &self.rows {
                            tr.mark[row.is_marked] {
                                @for (place, cell) in row.cells.iter().enumerate() {
                                    @if place == 0 { th scope="row" { (cell) } } @else { td { (cell) } }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_one_table_everywhere() {
        let cells = |cells: [&str; 3]| cells.map(str::to_owned);
        let rows = [
            (false, cells(["n1", "20%", "1|2"])),
            (true, cells(["n10", "5%", ""])),
        ];
        let table = marked(["", "share", "of"], rows);
        assert_eq!(
            table.text(),
            "     share   of\nn1     20%  1|2\nn10     5%\n"
        );
        let expected =
            "|  | share | of |\n|---|---:|---:|\n| n1 | 20% | 1\\|2 |\n| n10 | 5% |  |\n";
        assert_eq!(table.markdown(), expected);
        let page = table.render().into_string();
        assert_eq!(page.matches("<tr").count(), 3);
        assert_eq!(page.matches("class=\"mark\"").count(), 1);
    }

    /// If this fails, a long name pushes the figures out of the terminal, or a sentence in place of figures widens a column.
    #[test]
    fn it_fits_into_a_terminal() {
        let row = |cells: &[&str]| cells.iter().map(|cell| (*cell).to_owned()).collect();
        let rows: [Vec<String>; 2] = [
            row(&["a name that is long", "20%", "7"]),
            row(&["b", "no value, and why"]),
        ];
        let table = table(["", "share", "of"], rows);
        let expected = [
            "        share of",
            "a name…   20%  7",
            "b       no value, and why",
        ];
        assert_eq!(table.lines(16, ColourMode::Plain), expected);
    }

    #[test]
    fn what_does_not_fit_stands_below_with_its_names() {
        let row = ["spread", "20%", "7 ms"].map(str::to_owned);
        let table = table(["", "stale", "latency"], [row]);
        let parts: Vec<_> = table.parts(20).iter().map(Table::text).collect();
        let expected = [
            "        stale\nspread    20%\n",
            "        latency\nspread     7 ms\n",
        ];
        assert_eq!(parts, expected);
        assert_eq!(table.parts(100), [table]);
    }
}
