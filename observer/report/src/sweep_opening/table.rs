//! Draws the table of a sweep's effects for the terminal, as HTML and as Markdown.

use super::legend::{is_tested, mark};
use crate::style::{BOLD, COLUMNS, ColourMode, DIM, clipped};
use crate::table::table;
use maud::{Markup, Render, html};
use tidemark_stats::literal::markdown;
use tidemark_stats::words::count;
use tidemark_sweep::effects::{EffectTable, Entry, Layout};
use tidemark_sweep::words::{spread, value};

/// A table of effects as text.
pub(crate) struct DrawnTable {
    names: Vec<RowName>,
    blocks: Vec<Block>,
}

struct RowName {
    text: String,
    depth: usize,
}

/// The columns of one figure. Only in a grid are there several.
struct Block {
    title: String,
    columns: Vec<Column>,
}

struct Column {
    /// Empty unless the table is a grid.
    head: String,
    values: Vec<MarkedValue>,
}

struct MarkedValue {
    text: String,
    mark: &'static str,
}

impl DrawnTable {
    pub(crate) fn new(effects: &EffectTable<'_>) -> Self {
        if effects.layout == Layout::OneCell {
            return Self::of_one_cell(effects);
        }
        let has_marks = is_tested(effects);
        let marked = |entry: &Entry<'_>| MarkedValue {
            text: entry.text(),
            mark: if has_marks { mark(entry.change) } else { "" },
        };
        let blocks = effects.figures.iter().enumerate().map(|(index, figure)| {
            let columns = (0..effects.columns.len().max(1)).map(|column| {
                let entries = effects.rows.iter().map(|row| &row.entries[index][column]);
                Column {
                    head: effects.columns.get(column).cloned().unwrap_or_default(),
                    values: entries.map(marked).collect(),
                }
            });
            Block {
                title: figure.about(),
                columns: columns.collect(),
            }
        });
        let names = effects.rows.iter().map(|row| RowName {
            text: row.name.clone(),
            depth: row.depth,
        });
        Self {
            names: names.collect(),
            blocks: blocks.collect(),
        }
    }

    /// A row for each figure, with its value and its interval.
    fn of_one_cell(effects: &EffectTable<'_>) -> Self {
        let block = |title: &str, text: fn(&Entry<'_>) -> Option<String>| {
            let values = effects.entries().map(|entry| MarkedValue {
                text: text(entry).unwrap_or_default().trim().to_owned(),
                mark: "",
            });
            Block {
                title: title.to_owned(),
                columns: vec![Column {
                    head: String::new(),
                    values: values.collect(),
                }],
            }
        };
        let mut blocks = vec![
            block("value", |entry| entry.estimate.map(value)),
            block("95% interval", |entry| entry.estimate.map(spread)),
            block("observations", |entry| {
                let observed = entry.estimate.filter(|found| found.count > 0);
                observed.map(|found| count(found.count))
            }),
        ];
        blocks.retain(|block| {
            let mut values = block.columns.iter().flat_map(|column| &column.values);
            values.any(|value| !value.text.is_empty())
        });
        let names = effects.figures.iter().map(|figure| RowName {
            text: figure.about(),
            depth: 0,
        });
        Self {
            names: names.collect(),
            blocks,
        }
    }

    /// The lines for the terminal. Figures that do not fit beside the others follow in tables of their own.
    pub(crate) fn lines(&self, style: ColourMode) -> Vec<String> {
        let parts = self.parts().into_iter();
        let parts: Vec<_> = parts.map(|part| self.part_lines(&part, style)).collect();
        parts.join(&String::new())
    }

    /// True if all figures fit side by side in the terminal.
    pub(crate) fn is_narrow(&self) -> bool {
        self.parts().len() <= 1
    }

    /// The table as Markdown.
    pub(crate) fn markdown(&self) -> String {
        let heads = self.blocks.iter().flat_map(|block| {
            block
                .columns
                .iter()
                .map(|column| match column.head.as_str() {
                    "" => markdown(&block.title),
                    head => markdown(&format!("{}, {head}", block.title)),
                })
        });
        let rows = self.names.iter().enumerate().map(|(row, name)| {
            let values = self.columns().map(move |column| {
                let MarkedValue { text, mark } = &column.values[row];
                markdown(format!("{text} {mark}").trim_end())
            });
            // Markdown drops ordinary spaces at the start of a cell.
            let name = "\u{2003}".repeat(name.depth) + &markdown(&name.text);
            std::iter::once(name).chain(values)
        });
        table(std::iter::once(String::new()).chain(heads), rows).escaped_markdown()
    }

    fn columns(&self) -> impl Iterator<Item = &Column> {
        self.blocks.iter().flat_map(|block| &block.columns)
    }

    fn is_grid(&self) -> bool {
        self.columns().any(|column| !column.head.is_empty())
    }

    /// The width of the column of names in the terminal, with the margin on its left.
    fn name_width(&self) -> usize {
        let widths = self.names.iter().map(|name| width(&name.indented()));
        widths.max().unwrap_or_default().min(MAX_NAME_WIDTH)
    }

    /// Divides the columns among tables that each fit the terminal. A figure's columns stay together if they can.
    fn parts(&self) -> Vec<Vec<Span<'_>>> {
        let room = COLUMNS - self.name_width();
        let spans = self.blocks.iter().flat_map(|block| {
            let span = |columns| Span {
                title: &block.title,
                columns,
            };
            let mut size = block.columns.len().max(1);
            while size > 1
                && block
                    .columns
                    .chunks(size)
                    .any(|chunk| span(chunk).width() > room)
            {
                size -= 1;
            }
            block.columns.chunks(size).map(span)
        });
        let mut parts: Vec<Vec<Span<'_>>> = Vec::new();
        for span in spans {
            match parts.last_mut() {
                Some(part)
                    if part.iter().map(Span::width).sum::<usize>() + span.width() <= room =>
                {
                    part.push(span);
                }
                Some(_) | None => parts.push(vec![span]),
            }
        }
        parts
    }

    fn part_lines(&self, spans: &[Span<'_>], style: ColourMode) -> Vec<String> {
        let name_width = self.name_width();
        let margin = " ".repeat(name_width);
        let titles: String = spans.iter().map(Span::title_text).collect();
        let titles = clipped(format!("{margin}{titles}").trim_end(), COLUMNS);
        let mut lines = vec![style.paint(DIM, &titles)];
        if self.is_grid() {
            let heads = spans
                .iter()
                .map(|span| span.text(|column| column.aligned(&column.head, "")));
            lines.push(style.paint(DIM, &(margin + &heads.collect::<String>())));
        }
        for (row, name) in self.names.iter().enumerate() {
            let cell = |column: &Column| {
                let value = &column.values[row];
                let text = column.aligned(&value.text, value.mark);
                if value.is_significant() {
                    style.paint(BOLD, &text)
                } else {
                    text
                }
            };
            let values: String = spans.iter().map(|span| span.text(cell)).collect();

            // Long names often differ only at their ends, so they get a line of their own and are not cut to the column.
            let mut name = name.indented();
            if width(&name) > name_width {
                lines.push(clipped(&name, COLUMNS));
                name.clear();
            }
            lines.push(format!("{name:name_width$}{values}"));
        }
        lines
    }
}

impl Render for DrawnTable {
    fn render(&self) -> Markup {
        html! {
            div.scroll.effects {
                table {
                    thead {
                        tr {
                            th {}
                            @for block in &self.blocks {
                                th.group[self.is_grid()] scope="col" colspan=(block.columns.len()) { (block.title) }
                            }
                        }
                        @if self.is_grid() {
                            tr { th {} @for column in self.columns() { th scope="col" { (column.head) } } }
                        }
                    }
                    tbody {
                        @for (row, name) in self.names.iter().enumerate() {
                            tr.indented[name.depth > 0] {
                                // Spaces keep the indentation where the page's styles are missing, as in a notebook.
                                th scope="row" { ("\u{2003}".repeat(name.depth)) (name.text) }
                                @for value in self.columns().map(|column| &column.values[row]) {
                                    td.significant[value.is_significant()] { (value.text) span.sign { (value.mark) } }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

impl RowName {
    fn indented(&self) -> String {
        "  ".repeat(self.depth + 1) + &self.text
    }
}

impl MarkedValue {
    fn is_significant(&self) -> bool {
        !self.mark.is_empty() && self.mark != "?"
    }
}

impl Column {
    /// The width in the terminal, with the gap before the column and the room for a mark after it.
    fn width(&self) -> usize {
        let values = self.values.iter().map(|value| width(&value.text));
        GAP + values.fold(width(&self.head), usize::max) + MARK
    }

    fn aligned(&self, text: &str, mark: &str) -> String {
        format!("{text:>room$} {mark:1}", room = self.width() - MARK)
    }
}

/// The columns of one figure that stand side by side in the terminal.
struct Span<'a> {
    title: &'a str,
    columns: &'a [Column],
}

impl Span<'_> {
    fn columns_width(&self) -> usize {
        self.columns.iter().map(Column::width).sum()
    }

    fn width(&self) -> usize {
        self.columns_width().max(GAP + width(self.title))
    }

    /// The title, centred over a grid's columns, and otherwise ending where the marks end.
    fn title_text(&self) -> String {
        let room = self.width() - GAP;
        if self.columns.len() > 1 {
            format!("{:GAP$}{:^room$}", "", self.title)
        } else {
            format!("{:GAP$}{:>room$}", "", self.title)
        }
    }

    /// One line of the span. `cell` must return a text as wide as its column.
    fn text(&self, cell: impl Fn(&Column) -> String) -> String {
        let cells: String = self.columns.iter().map(cell).collect();
        " ".repeat(self.width() - self.columns_width()) + &cells
    }
}

fn width(text: &str) -> usize {
    text.chars().count()
}

/// The spaces before each column.
const GAP: usize = 3;
/// The room for a space and a mark after each value.
const MARK: usize = 2;
const MAX_NAME_WIDTH: usize = 44;
