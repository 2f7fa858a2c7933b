//! A document as lines for the terminal.

use super::{Block, Document, Tone};
use crate::main_figures::MainFigure;
use crate::style::{BOLD, ColourMode, DIM, YELLOW, hanging};
use crate::terminal::{block, claims, incidents, indented, open_claims, wrapped};

impl Document<'_> {
    /// The lines of all blocks. An empty line separates the blocks that do not belong together.
    pub(crate) fn lines(&self, style: ColourMode) -> Vec<String> {
        let mut lines = Vec::new();
        let mut previous: Option<&Block<'_>> = None;
        for block in &self.blocks {
            let own_lines = block.lines(style);
            if own_lines.is_empty() {
                continue;
            }
            if previous.is_some_and(|previous| !block.continues(previous)) {
                lines.push(String::new());
            }
            lines.extend(own_lines);
            previous = Some(block);
        }
        lines
    }
}

impl Block<'_> {
    fn lines(&self, style: ColourMode) -> Vec<String> {
        let painted = |colour, text: &str| {
            let lines = wrapped(text, usize::MAX).into_iter();
            lines.map(|line| style.paint(colour, &line)).collect()
        };
        match self {
            Self::Heading(text) | Self::Paragraph(Tone::Answer, text) => painted(BOLD, text),
            Self::Paragraph(Tone::Problem, text) => painted(YELLOW, text),
            Self::Paragraph(Tone::Note, text) => painted(DIM, text),
            Self::Paragraph(Tone::Plain, text) => wrapped(text, usize::MAX),
            Self::List(items) => items.iter().flat_map(|item| hanging(item, 0)).collect(),
            Self::Setup(rows) => {
                Vec::from_iter(rows.iter().flat_map(|row| row.terminal_lines(style)))
            }
            Self::Table(table) => indented(table, style),
            Self::TableRemarks(remarks) => {
                let lines = remarks.iter().flat_map(|remark| hanging(remark, 2));
                lines.map(|line| format!("  {line}")).collect()
            }
            Self::MainFigures(rows) => figure_lines(rows, style),
            Self::Group { body, .. } => body.lines(style),
            // These lines are never wrapped, so that they can be copied.
            Self::Link { text, path } => vec![format!("{text}: {path}")],
            Self::Command(command) => vec![command.clone()],
            Self::Plot(_) => Vec::new(),
            Self::Problems(verdict) => {
                let mut parts = vec![
                    incidents(verdict, style),
                    block(&open_claims(verdict, style)),
                ];
                parts.retain(|lines| !lines.is_empty());
                parts.join(&String::new())
            }
            Self::Claims(verdict) => block(&claims(verdict, |_| true, style)),
            Self::Html { substitute, .. } => substitute.lines(style),
        }
    }

    /// True if no empty line stands between `previous` and this block.
    fn continues(&self, previous: &Self) -> bool {
        match (previous, self) {
            (Self::Heading(_), _) | (_, Self::TableRemarks(_)) => true,
            (Self::Paragraph(above, _), Self::Paragraph(below, _)) if above == below => true,
            _ => previous.is_running_text() && self.is_running_text(),
        }
    }

    fn is_running_text(&self) -> bool {
        matches!(
            self,
            Self::Paragraph(Tone::Plain | Tone::Note, _) | Self::List(_) | Self::Link { .. }
        )
    }
}

/// The main figures in three columns: the name, the value and what it counts.
fn figure_lines(rows: &[MainFigure], style: ColourMode) -> Vec<String> {
    let widest = |text: fn(&MainFigure) -> &str| {
        let widths = rows.iter().map(|row| text(row).chars().count());
        widths.max().unwrap_or_default()
    };
    let label_width = widest(|row| row.topic.label());
    let value_width = widest(|row| &row.value);
    let indent = 2 + label_width + 2 + value_width + 2;

    let mut lines = Vec::new();
    for row in rows {
        let colour = if row.is_alarming { YELLOW } else { BOLD };
        let value = style.paint(colour, &format!("{:>value_width$}", row.value));
        let mut details = row.details.iter().flat_map(|line| hanging(line, indent));
        let first = details.next().unwrap_or_default();
        lines.push(format!(
            "  {:label_width$}  {value}  {first}",
            row.topic.label()
        ));
        lines.extend(details.map(|line| format!("{:indent$}{line}", "")));
    }
    lines
}
