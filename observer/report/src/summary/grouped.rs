//! A table for the terminal whose rows stand in groups, each below a title. No name is ever cut off.

use crate::style::{BOLD, COLUMNS, ColourMode, DIM, YELLOW, hanging};

/// A table whose first column names the rows. The other columns are aligned to the right.
pub(super) struct GroupedTable {
    /// The heads of the columns after the first.
    pub(super) heads: Vec<String>,
    pub(super) groups: Vec<Group>,
}

/// Rows that belong together.
pub(super) struct Group {
    /// Empty if the rows need no title.
    pub(super) title: String,
    pub(super) rows: Vec<Row>,
}

pub(super) struct Row {
    pub(super) name: String,
    pub(super) cells: Vec<String>,
    /// True if the row is highlighted.
    pub(super) is_marked: bool,
}

impl GroupedTable {
    /// True if every row fits on one line.
    pub(super) fn fits(&self) -> bool {
        self.widest_name() <= self.room_for_names()
    }

    /// The lines of the table, indented like the rest of a summary.
    pub(super) fn lines(&self, style: ColourMode) -> Vec<String> {
        let widths = self.widths();
        let name_width = self.widest_name().min(self.room_for_names());
        let line = |name: &str, cells: &[String]| {
            let cells = cells.iter().zip(&widths);
            let cells: Vec<_> = cells
                .map(|(cell, width)| format!("{cell:>width$}"))
                .collect();
            format!("  {name:name_width$}  {}", cells.join("  "))
        };
        let own_lines = |text: &str, indent: &str| {
            let lines = hanging(text, 2 + indent.len()).into_iter();
            Vec::from_iter(lines.map(|line| format!("  {indent}{line}")))
        };

        let mut lines = vec![style.paint(DIM, &line("", &self.heads))];
        for group in &self.groups {
            if !group.title.is_empty() {
                let title = own_lines(&group.title, "");
                lines.extend(title.iter().map(|line| style.paint(BOLD, line)));
            }
            for row in &group.rows {
                let mut name = format!("{}{}", group.indent(), row.name);
                // Names may differ only at their ends, so one that is too long gets a line of its own.
                if name.chars().count() > name_width {
                    lines.extend(own_lines(&row.name, group.indent()));
                    name.clear();
                }
                let text = line(&name, &row.cells);
                lines.push(if row.is_marked {
                    style.paint(YELLOW, &text)
                } else {
                    text
                });
            }
        }
        lines
    }

    fn widths(&self) -> Vec<usize> {
        let widest = |column: usize| {
            let rows = self.groups.iter().flat_map(|group| &group.rows);
            let cells = rows.filter_map(|row| row.cells.get(column));
            let widths = cells.chain([&self.heads[column]]);
            widths.map(|cell| cell.chars().count()).max().unwrap_or(0)
        };
        (0..self.heads.len()).map(widest).collect()
    }

    fn widest_name(&self) -> usize {
        let widths = self.groups.iter().flat_map(|group| {
            let rows = group.rows.iter();
            rows.map(|row| group.indent().len() + row.name.chars().count())
        });
        widths.max().unwrap_or(0)
    }

    fn room_for_names(&self) -> usize {
        let others: usize = self.widths().iter().map(|width| width + 2).sum();
        COLUMNS.saturating_sub(2 + others)
    }
}

impl Group {
    fn indent(&self) -> &'static str {
        if self.title.is_empty() { "" } else { "  " }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, two rows whose names differ only at the end cannot be told apart.
    #[test]
    fn a_long_name_stays_whole_and_the_table_keeps_its_width() {
        let name = format!("{}end", "long ".repeat(18));
        let row = Row {
            name: name.clone(),
            cells: vec!["20%".to_owned()],
            is_marked: false,
        };
        let table = GroupedTable {
            heads: vec!["share".to_owned()],
            groups: vec![Group {
                title: "stale reads".to_owned(),
                rows: vec![row],
            }],
        };
        let lines = table.lines(ColourMode::Plain);
        assert!(!table.fits());
        assert_eq!(lines[2].trim(), name);
        assert!(lines[3].ends_with("  20%"));
        assert!(lines.iter().all(|line| line.chars().count() <= COLUMNS));
    }
}
