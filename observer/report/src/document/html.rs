//! A document as a part of a page.

use super::{Block, Document, Tone};
use crate::main_figures::MainFigure;
use crate::plot::Plot;
use crate::terms::{linked, with_linked_heads};
use maud::{Markup, Render, html};

impl Render for Document<'_> {
    fn render(&self) -> Markup {
        html! { @for block in &self.blocks { (block) } }
    }
}

impl Render for Block<'_> {
    fn render(&self) -> Markup {
        html! {
            @match self {
                Self::Heading(text) => h3 { (text) },
                Self::Paragraph(Tone::Answer, text) => p.answer { (text) },
                Self::Paragraph(Tone::Problem, text) => p.incident { (text) },
                Self::Paragraph(Tone::Plain, text) => p { (text) },
                Self::Paragraph(Tone::Note, text) => p.note { (linked(text)) },
                Self::List(items) => @if !items.is_empty() { ul { @for item in items { li { (item) } } } },
                Self::Setup(rows) => dl.setup { @for row in rows { (row) } },
                Self::Table(table) => @for part in table.fitting_parts(PAGE_COLUMNS) { (with_linked_heads(&part)) },
                Self::TableRemarks(remarks) => @for remark in remarks { p.note { (remark) } },
                Self::MainFigures(rows) => (table_of_figures(rows)),
                Self::Group { class, body } => div class=(class) { (body) },
                Self::Link { text, path } => p { a href=(path) { (text) } },
                Self::Command(command) => pre { code { (command) } },
                Self::Plot(plot) => {
                    (embedded(plot, plot.caption()))
                    p.note.files { @for (label, path) in plot.files() { a href=(path) { (label) } " " } }
                },
                Self::Problems(verdict) => (verdict.opening()),
                Self::Claims(verdict) => (verdict.markup()),
                Self::Html { markup, .. } => (markup),
            }
        }
    }
}

/// The main figures in three columns: the name, the value and what it counts.
fn table_of_figures(rows: &[MainFigure]) -> Markup {
    html! {
        table.figures aria-label="The main figures" {
            @for row in rows {
                tr.alarming[row.is_alarming] {
                    th scope="row" { (linked(row.topic.label())) }
                    td.value { (row.value) }
                    td { @for line in &row.details { div { (linked(line)) } } }
                }
            }
        }
    }
}

/// Embeds a plot, with `words` as its text alternative.
pub(crate) fn embedded(plot: &Plot, words: &str) -> Markup {
    html! {
        figure role="img" aria-label=(words) {
            @if let Some(narrow) = plot.narrow_markup() { div.narrow { (narrow) } }
            div.scroll.wide { (plot.markup()) }
        }
    }
}

/// The width of a page on a wide screen, in characters.
const PAGE_COLUMNS: usize = 150;
