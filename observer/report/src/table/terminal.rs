//! A table as lines of text.
//!
//! A table that is too wide is narrowed in three steps. Its heads are wrapped, then long names get lines of their own, and at last some
//! columns move into another table below. Nothing is cut off.

use super::{Cell, Row, RowKind, Table};
use crate::style::{BOLD, ColourMode, DIM, YELLOW, clipped};
use crate::wrapping::wrapped;

impl Table {
    /// Formats the table as plain text, one line per row.
    #[must_use]
    pub fn text(&self) -> String {
        let lines = Layout::new(self, 1).lines(ColourMode::Plain).into_iter();
        lines.map(|line| line + "\n").collect()
    }

    /// Formats the table as lines for a terminal that is `columns` wide. Row names are clipped if the table does not fit.
    #[must_use]
    pub fn lines(&self, columns: usize, style: ColourMode) -> Vec<String> {
        let mut layout = Layout::new(self, 1);
        if layout.width() > columns {
            layout.gap = 1;
            layout.narrow_names(columns, 1);
        }
        let mut table = self.clone();
        let heads = table.heads.first_mut().map(|head| &mut head.name);
        let names = table.rows.iter_mut();
        let names = names.filter_map(|row| row.cells.first_mut().map(|cell| &mut cell.text));
        for name in names.chain(heads) {
            *name = clipped(name, layout.name_width.max(1));
        }
        layout.table = &table;
        layout.lines(style)
    }

    /// Splits the table by columns into tables that are each at most `columns` characters wide. Each repeats the row names.
    #[must_use]
    pub fn parts(&self, columns: usize) -> Vec<Self> {
        self.split(|part| Layout::new(part, 1).width() <= columns)
    }

    /// Formats the table as lines of at most `columns` characters, without cutting anything off.
    #[must_use]
    pub fn fitted(&self, columns: usize, style: ColourMode) -> Vec<String> {
        let parts = self.fitting_parts(columns);
        let parts = parts.iter();
        let lines = parts.map(|part| Layout::within(part, columns).lines(style));
        Vec::from_iter(lines).join(&String::new())
    }

    /// Like [`Self::parts`], but assumes that column headings and row names may wrap onto several lines.
    pub(crate) fn fitting_parts(&self, columns: usize) -> Vec<Self> {
        self.split(|part| Layout::within(part, columns).width() <= columns)
    }
}

/// The widths of a table's columns, in characters.
struct Layout<'a> {
    table: &'a Table,
    name_width: usize,
    /// The columns of values, which are those after the names.
    columns: Vec<Column>,
    /// The spaces before each column of values.
    gap: usize,
}

struct Column {
    /// The width of the whole column. It can exceed that of the values if the heading needs more room.
    width: usize,
    /// The width for a cell's value. The next two fields are the widths for the mark and the remark after it, each with its leading space.
    value_width: usize,
    mark_width: usize,
    remark_width: usize,
    is_text: bool,
}

impl<'a> Layout<'a> {
    /// The narrowest layout that keeps row names whole, and wraps no column heading into more than `head_lines` lines.
    fn new(table: &'a Table, head_lines: usize) -> Self {
        let mut columns = Vec::new();
        for block in table.blocks() {
            // The head of a block spans its columns, so it may wrap even if theirs may not.
            let room = width_for(&table.heads[block[0]].block, head_lines.max(2));
            let least = room
                .saturating_sub(GAP * (block.len() - 1))
                .div_ceil(block.len());
            let column = |index: &usize| Column::new(table, *index, head_lines, least);
            columns.extend(block.iter().map(column));
        }
        let named = table.rows.iter().filter(|row| !table.extends(row, 0));
        let names = named.map(|row| width(&indented_name(row)));
        let head = table.heads.first().map(|head| width(&head.name));
        Self {
            table,
            name_width: names.chain(head).max().unwrap_or(0),
            columns,
            gap: GAP,
        }
    }

    /// Lays the table out at most `columns` characters wide, wrapping its column headings into as few lines as possible. If that is not
    /// enough, the column of row names is narrowed, and the table may still be too wide.
    fn within(table: &'a Table, columns: usize) -> Self {
        let mut layouts = (1..=MAX_HEAD_LINES).map(|head_lines| Self::new(table, head_lines));
        let fitting = layouts.find(|layout| layout.width() <= columns);
        fitting.unwrap_or_else(|| {
            let mut layout = Self::new(table, MAX_HEAD_LINES);
            layout.narrow_names(columns, MIN_NAME_WIDTH);
            layout
        })
    }

    /// Narrows the names until the table is `columns` wide, but not below `least`.
    fn narrow_names(&mut self, columns: usize, least: usize) {
        let room = columns.saturating_sub(self.width() - self.name_width);
        self.name_width = self.name_width.min(room.max(least));
    }

    fn width(&self) -> usize {
        let columns = self.columns.iter().map(|column| self.gap + column.width);
        self.name_width + columns.sum::<usize>()
    }

    fn lines(&self, style: ColourMode) -> Vec<String> {
        let heads = [self.block_heads(), self.column_heads()].concat();
        let heads = heads.iter().map(|line| style.paint(DIM, line));
        let rows = self.table.rows.iter().flat_map(|row| self.row(row, style));
        heads.chain(rows).collect()
    }

    /// The lines with the headings that span a group of columns, each centred above its group. Empty if the table has no such headings.
    fn block_heads(&self) -> Vec<String> {
        if self.table.heads.iter().all(|head| head.block.is_empty()) {
            return Vec::new();
        }
        let heads = self.table.blocks().into_iter().map(|block| {
            let widths = block.iter().map(|index| self.columns[index - 1].width);
            let room = widths.sum::<usize>() + self.gap * (block.len() - 1);
            let lines = wrapped(&self.table.heads[block[0]].block, room).into_iter();
            lines.map(|line| format!("{line:^room$}")).collect()
        });
        self.side_by_side("", heads.collect())
    }

    fn column_heads(&self) -> Vec<String> {
        let Some((first, others)) = self.table.heads.split_first() else {
            return vec![String::new()];
        };
        let heads = others.iter().zip(&self.columns).map(|(head, column)| {
            let lines = wrapped(&head.name, column.width).into_iter();
            lines.map(|line| column.head(&line)).collect()
        });
        self.side_by_side(&first.name, heads.collect())
    }

    /// Puts column headings of different heights side by side, so that they all end on the last line. That line begins with `name`.
    fn side_by_side(&self, name: &str, mut heads: Vec<Vec<String>>) -> Vec<String> {
        let height = heads.iter().map(Vec::len).max().unwrap_or(1);
        for lines in &mut heads {
            let blank = " ".repeat(width(&lines[0]));
            lines.splice(..0, vec![blank; height - lines.len()]);
        }
        let line = |index: usize| {
            let name = if index + 1 == height { name } else { "" };
            self.line(name, heads.iter().map(|lines| lines[index].clone()))
        };
        (0..height).map(line).collect()
    }

    fn row(&self, row: &Row, style: ColourMode) -> Vec<String> {
        // Colours do not nest, so a row that has one gets none for its values.
        let (colour, value_style) = match row.kind {
            RowKind::Plain => (None, style),
            RowKind::Highlighted => (Some(YELLOW), ColourMode::Plain),
            RowKind::Title => (Some(BOLD), ColourMode::Plain),
        };
        let values = row.cells.iter().skip(1).zip(&self.columns);
        let values = Vec::from_iter(values.map(|(cell, column)| column.value(cell, value_style)));

        // Long names often differ only at their ends, so they get lines of their own.
        let name = indented_name(row);
        let mut lines = Vec::new();
        if width(&name) <= self.name_width {
            lines.push(self.line(&name, values));
        } else {
            lines.extend(wrapped(&name, self.width().max(MAX_OWN_LINE)));
            lines.extend((!values.is_empty()).then(|| self.line("", values)));
        }
        match colour {
            Some(colour) => lines.iter().map(|line| style.paint(colour, line)).collect(),
            None => lines,
        }
    }

    fn line(&self, name: &str, values: impl IntoIterator<Item = String>) -> String {
        let name = format!("{name:0$}", self.name_width);
        let cells = Vec::from_iter(std::iter::once(name).chain(values));
        cells.join(&" ".repeat(self.gap)).trim_end().to_owned()
    }
}

impl Column {
    /// Measures the column with this index. It is at least `least` wide, and its heading takes at most `head_lines` lines.
    fn new(table: &Table, index: usize, head_lines: usize, least: usize) -> Self {
        let widest = |text: fn(&Cell) -> &str| {
            let widths = table.column(index).map(|cell| width(text(cell)));
            widths.max().unwrap_or(0)
        };
        let with_space = |width: usize| width + usize::from(width > 0);
        let value_width = widest(|cell| &cell.text);
        let mark_width = with_space(widest(|cell| cell.mark));
        let remark_width = with_space(widest(|cell| &cell.remark));

        let head = &table.heads[index];
        // A short name of a case, such as "reads = 0.2", is hard to read in pieces.
        let is_short_case = !head.block.is_empty() && width(&head.name) <= MAX_SHORT_CASE;
        let head_width = width_for(&head.name, if is_short_case { 1 } else { head_lines });
        let cells_width = value_width + mark_width + remark_width;
        let width = cells_width.max(least).max(head_width);
        Self {
            width,
            value_width: value_width + (width - cells_width),
            mark_width,
            remark_width,
            is_text: head.is_text,
        }
    }

    /// Pads one line of the column's heading. The line is right-aligned with the values and their marks, unless it is too long for that.
    fn head(&self, line: &str) -> String {
        let right_edge = if self.is_text {
            0
        } else {
            self.value_width + self.mark_width
        };
        let aligned = format!("{line:>right_edge$}");
        format!("{aligned:0$}", self.width)
    }

    fn value(&self, cell: &Cell, style: ColourMode) -> String {
        if self.is_text {
            return format!("{:1$}", cell.text, self.width);
        }
        let after = |text: &str, room: usize| match room {
            0 => String::new(),
            _ => format!(" {text:0$}", room - 1),
        };
        let mut text = format!("{:>1$}", cell.text, self.value_width);
        text += &after(cell.mark, self.mark_width);
        if cell.is_significant() {
            text = style.paint(BOLD, &text);
        }
        text + &after(&cell.remark, self.remark_width)
    }
}

fn indented_name(row: &Row) -> String {
    let name = row.cells.first().map_or("", |cell| &cell.text);
    "  ".repeat(row.depth) + name
}

/// The least width at which `text` takes at most this many lines without a word being broken.
fn width_for(text: &str, lines: usize) -> usize {
    let longest_word = text.split(' ').map(width).max().unwrap_or(0);
    let mut widths = longest_word..width(text);
    widths
        .find(|room| wrapped(text, *room).len() <= lines)
        .unwrap_or(width(text))
}

fn width(text: &str) -> usize {
    text.chars().count()
}

/// The usual number of spaces between columns.
const GAP: usize = 2;
const MAX_HEAD_LINES: usize = 3;
const MAX_SHORT_CASE: usize = 12;
/// When a table is too wide, its column of row names is not narrowed below this many characters.
const MIN_NAME_WIDTH: usize = 32;
/// A row name that is too long for its column gets lines of its own. These may have this many characters, even if the table is narrower.
const MAX_OWN_LINE: usize = 96;
