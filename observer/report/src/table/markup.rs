//! A table as HTML and as Markdown.

use super::{Cell, Row, RowKind, Table};
use maud::{Markup, Render, html};
use tidemark_stats::literal;

impl Table {
    /// Formats the table as GitHub Markdown. Its cells may have markup, such as links.
    #[must_use]
    pub fn markdown(&self) -> String {
        self.markdown_with(|text| text.replace('|', "\\|"))
    }

    /// Formats the table as GitHub Markdown, escaping the cells so that they show as plain text.
    pub(crate) fn literal_markdown(&self) -> String {
        self.markdown_with(literal::markdown)
    }

    /// Formats the table as GitHub Markdown with right-aligned numbers, passing each text through `escaped`.
    fn markdown_with(&self, escaped: fn(&str) -> String) -> String {
        let line = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
        let heads = self.heads.iter().map(|head| match head.block.as_str() {
            "" => escaped(&head.name),
            block => escaped(&format!("{block}, {}", head.name)),
        });
        let numbers = "---:|".repeat(self.heads.len().saturating_sub(1));
        let rows = self.rows.iter().map(|row| {
            let mut cells = Vec::from_iter(row.cells.iter().map(|cell| cell.markdown(escaped)));
            if let Some(name) = cells.first_mut() {
                let stress = if row.kind == RowKind::Title { "**" } else { "" };
                *name = format!("{}{stress}{name}{stress}", row.indentation());
            }
            line(cells)
        });
        let rows = String::from_iter(rows);
        format!("{}|---|{numbers}\n{rows}", line(heads.collect()))
    }

    /// Renders the table as HTML, with each column head as `render_head` renders it.
    pub(crate) fn render_with(&self, render_head: fn(&str) -> Markup) -> Markup {
        let has_blocks = self.heads.iter().any(|head| !head.block.is_empty());
        let has_marks = Vec::from_iter((0..self.heads.len()).map(|column| self.has_marks(column)));
        html! {
            div.scroll {
                table {
                    thead {
                        @if has_blocks {
                            tr {
                                th {}
                                @for block in self.blocks() {
                                    th.block scope="colgroup" colspan=(block.len()) { (render_head(&self.heads[block[0]].block)) }
                                }
                            }
                        }
                        tr { @for head in &self.heads { th scope="col" { (render_head(&head.name)) } } }
                    }
                    tbody { @for row in &self.rows { (row.render(&has_marks, render_head)) } }
                }
            }
        }
    }
}

impl Render for Table {
    fn render(&self) -> Markup {
        self.render_with(|head| html! { (head) })
    }
}

impl Row {
    /// Renders the row as HTML. `has_marks` tells for each column of the table whether it needs room for a mark, such as ▲, after its
    /// values. A name with a remark is a term with its meaning, and is rendered like a column head.
    fn render(&self, has_marks: &[bool], render_head: fn(&str) -> Markup) -> Markup {
        let class = match self.kind {
            RowKind::Highlighted => Some("mark"),
            RowKind::Title => Some("title"),
            RowKind::Plain => (self.depth > 0).then_some("indented"),
        };
        let name_span = (self.cells.len() == 1).then_some(has_marks.len());
        html! {
            tr class=[class] {
                @for (column, cell) in self.cells.iter().enumerate() {
                    @if column == 0 && !cell.remark.is_empty() {
                        th scope="row" { (render_head(&cell.text)) div.note { (cell.remark) } }
                    } @else if column == 0 {
                        th scope="row" colspan=[name_span] { (self.indentation()) (cell.linked_text()) }
                    } @else {
                        td class=[cell.is_significant().then_some("significant")] {
                            (cell.linked_text())
                            @if has_marks.get(column) == Some(&true) { span.sign { (cell.mark) } }
                            @if !cell.remark.is_empty() { small.remark { (cell.remark) } }
                        }
                    }
                }
            }
        }
    }

    /// The indentation of the row's name. It uses em spaces, because Markdown and notebooks drop ordinary ones.
    fn indentation(&self) -> String {
        "\u{2003}".repeat(self.depth)
    }
}

impl Cell {
    fn linked_text(&self) -> Markup {
        html! {
            @match (&self.link, &self.quiet_link) {
                (Some(link), _) => a href=(link) { (self.text) },
                (None, Some(link)) => a.cell href=(link) { (self.text) },
                (None, None) => (self.text),
            }
        }
    }

    fn markdown(&self, escaped: fn(&str) -> String) -> String {
        let text = match &self.link {
            Some(link) => format!("[{}]({link})", escaped(&self.text)),
            None => escaped(&self.text),
        };
        let mut parts = vec![text, self.mark.to_owned(), escaped(&self.remark)];
        parts.retain(|part| !part.is_empty());
        parts.join(" ")
    }
}
