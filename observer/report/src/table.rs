//! The one kind of table that summaries and reports have: names on the left, and values on the right.
//!
//! Rows may be indented, or stand in groups below a title. Columns may stand in blocks below a common head.

mod markup;
mod terminal;

/// A table whose first column names the rows. The last cell of a short row may extend over the remaining columns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    pub(crate) heads: Vec<Head>,
    pub(crate) rows: Vec<Row>,
}

/// The heading of a table's column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    /// A heading that spans this column and its neighbours, above their own names. Empty if the column has no such heading.
    pub(crate) block: String,
    pub(crate) name: String,
    /// True if the column holds words, which are aligned on the left, and not numbers.
    pub(crate) is_text: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    /// The row's name, and then its values.
    pub(crate) cells: Vec<Cell>,
    pub(crate) kind: RowKind,
    /// How far the name is indented. The row belongs to the nearest row above it that is indented less.
    pub(crate) depth: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RowKind {
    #[default]
    Plain,
    Highlighted,
    /// The title of the indented rows below it.
    Title,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(crate) text: String,
    /// One character after the value, such as ▲, or none. Values stay aligned whether or not they have one.
    pub(crate) mark: &'static str,
    /// A short caveat that keeps the value from misleading the reader. It is printed after the value and its `mark`.
    pub(crate) remark: String,
    /// Where the text leads in HTML and Markdown.
    pub(crate) link: Option<String>,
    /// Where the text leads on a page, without looking like a link. Markdown leaves this out.
    pub(crate) quiet_link: Option<String>,
}

/// Makes a table from column headers and rows.
pub fn table<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item: IntoIterator<Item = String>>,
) -> Table {
    Table::new(heads, rows.into_iter().map(Row::new))
}

/// Makes a table from column headers and rows, each with a flag that highlights it.
pub fn marked<S: Into<String>>(
    heads: impl IntoIterator<Item = S>,
    rows: impl IntoIterator<Item = (bool, impl IntoIterator<Item = String>)>,
) -> Table {
    let rows = rows.into_iter();
    let rows = rows.map(|(is_marked, cells)| Row::new(cells).highlighted_if(is_marked));
    Table::new(heads, rows)
}

impl Table {
    pub(crate) fn new<S: Into<String>>(
        heads: impl IntoIterator<Item = S>,
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        let head = |name: S| Head {
            name: name.into(),
            ..Head::default()
        };
        Self {
            heads: heads.into_iter().map(head).collect(),
            rows: rows.into_iter().collect(),
        }
    }

    /// Adds a last column of words, which has one of the `texts` in each row that is no title. Adds nothing if all of them are empty.
    pub(crate) fn add_column(&mut self, head: &str, texts: Vec<String>) {
        if texts.iter().all(String::is_empty) {
            return;
        }
        self.heads.push(Head {
            name: head.to_owned(),
            is_text: true,
            ..Head::default()
        });
        let rows = self
            .rows
            .iter_mut()
            .filter(|row| row.kind != RowKind::Title);
        for (row, text) in rows.zip(texts) {
            row.cells.push(text.into());
        }
    }

    /// Adds rows below a title, and indents them. If the title is empty, the rows are added as they are.
    pub(crate) fn add_group(&mut self, title: &str, rows: impl IntoIterator<Item = Row>) {
        let depth = usize::from(!title.is_empty());
        if depth > 0 {
            self.rows.push(Row {
                kind: RowKind::Title,
                ..Row::new([title.to_owned()])
            });
        }
        let rows = rows.into_iter();
        self.rows.extend(rows.map(|row| Row { depth, ..row }));
    }

    /// Splits the table by columns into tables that each satisfy `fits`. Each of them repeats the column of row names. Columns under a
    /// shared heading stay together if they can.
    fn split(&self, fits: impl Fn(&Self) -> bool) -> Vec<Self> {
        let mut parts: Vec<Vec<usize>> = Vec::new();
        for block in self.blocks() {
            let size = if fits(&self.with_columns(&block)) {
                block.len()
            } else {
                1
            };
            for columns in block.chunks(size) {
                match parts.last_mut() {
                    Some(part) if fits(&self.with_columns(&[part, columns].concat())) => {
                        part.extend(columns);
                    }
                    Some(_) | None => parts.push(columns.to_vec()),
                }
            }
        }
        if parts.len() <= 1 {
            return vec![self.clone()];
        }
        parts.iter().map(|part| self.with_columns(part)).collect()
    }

    /// Groups the indices of the value columns by their shared heading. A column without a shared heading forms its own group.
    fn blocks(&self) -> Vec<Vec<usize>> {
        let columns = Vec::from_iter(1..self.heads.len());
        let share_a_block = |left: &usize, right: &usize| {
            let block = &self.heads[*left].block;
            !block.is_empty() && *block == self.heads[*right].block
        };
        let blocks = columns.chunk_by(share_a_block);
        blocks.map(<[usize]>::to_vec).collect()
    }

    /// A copy of the table with only these columns, and the first column, which names the rows.
    fn with_columns(&self, columns: &[usize]) -> Self {
        let kept = || std::iter::once(&0).chain(columns);
        let rows = self.rows.iter().map(|row| {
            let cells = kept().filter_map(|column| row.cells.get(*column));
            Row {
                cells: cells.cloned().collect(),
                ..*row
            }
        });
        Self {
            heads: kept().map(|column| self.heads[*column].clone()).collect(),
            rows: rows.collect(),
        }
    }

    /// The cells of a column, without those that extend over the remaining columns.
    fn column(&self, column: usize) -> impl Iterator<Item = &Cell> {
        let rows = self.rows.iter();
        let own = rows.filter(move |row| !self.extends(row, column));
        own.filter_map(move |row| row.cells.get(column))
    }

    /// True if `row` has fewer cells than the table has columns, and `column` is its last cell, which may then span the remaining columns.
    fn extends(&self, row: &Row, column: usize) -> bool {
        column + 1 == row.cells.len() && row.cells.len() < self.heads.len()
    }

    fn has_marks(&self, column: usize) -> bool {
        self.column(column).any(|cell| !cell.mark.is_empty())
    }
}

impl Row {
    pub(crate) fn new(cells: impl IntoIterator<Item: Into<Cell>>) -> Self {
        Self {
            cells: cells.into_iter().map(Into::into).collect(),
            ..Self::default()
        }
    }

    pub(crate) fn named(name: &str, values: impl IntoIterator<Item: Into<Cell>>) -> Self {
        let values = values.into_iter().map(Into::into);
        Self::new(std::iter::once(Cell::from(name.to_owned())).chain(values))
    }

    pub(crate) fn highlighted_if(mut self, is_highlighted: bool) -> Self {
        if is_highlighted {
            self.kind = RowKind::Highlighted;
        }
        self
    }
}

impl Cell {
    /// True if the mark says that the value has changed. The value is then bold.
    fn is_significant(&self) -> bool {
        !self.mark.is_empty()
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self {
            text,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::style::ColourMode;
    use maud::Render as _;

    /// If this fails, many columns or long names push values out of the terminal, or names that differ at their ends look alike.
    #[test]
    fn a_fitted_table_keeps_every_value_and_every_name() {
        let name = format!("{}end", "long ".repeat(18));
        let heads = (0..=20).map(|number| format!("choice number {number}"));
        let table = Table::new(heads, [Row::named(&name, vec!["1,234".to_owned(); 20])]);
        let text = table.fitted(100, ColourMode::Plain).join("\n");
        assert!(text.lines().all(|line| line.chars().count() <= 100));
        assert_eq!(text.matches("1,234").count(), 20, "{text}");
        assert!(text.contains(&name), "{text}");
    }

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
