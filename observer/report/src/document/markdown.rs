//! A document as GitHub Markdown, which refers to its plots as files.

use super::{Block, Chapter, Document, Tone};
use tidemark_stats::literal::markdown as literal;
use tidemark_verdict::{Outcome, Verdict};

impl Document<'_> {
    /// Formats the content as Markdown, with an empty line before each block.
    pub(crate) fn markdown(&self) -> String {
        let blocks = self.blocks.iter().map(Block::markdown);
        let blocks = blocks.filter(|text| !text.is_empty());
        blocks.map(|text| format!("\n{}\n", text.trim())).collect()
    }
}

impl Chapter<'_> {
    /// Formats the chapter as Markdown: an empty line, its title and its body. Returns an empty string if the body is empty.
    pub(crate) fn markdown(&self) -> String {
        match self.body.markdown().as_str() {
            "" => String::new(),
            body => format!("\n## {}\n{body}", self.title),
        }
    }
}

impl Block<'_> {
    fn markdown(&self) -> String {
        match self {
            Self::Heading(text) => format!("### {}", literal(text)),
            Self::Paragraph(Tone::Answer, text) => format!("**{}**", literal(text.trim())),
            Self::Paragraph(Tone::Problem, text) => format!("> {}", literal(text)),
            Self::Paragraph(Tone::Plain | Tone::Note, text) => literal(text),
            Self::List(items) | Self::TableRemarks(items) => list(items),
            Self::Setup(rows) => {
                let items = rows.iter().map(|row| {
                    let lines = Vec::from_iter(row.lines.iter().map(|line| literal(line)));
                    // A backslash at the end of a line keeps the line break.
                    format!("- **{}**: {}\n", row.label, lines.join("\\\n  "))
                });
                items.collect()
            }
            Self::Table(table) => table.literal_markdown(),
            Self::MainFigures(rows) => {
                let items = rows.iter().map(|row| {
                    format!(
                        "{}: {} {}",
                        row.topic.label(),
                        row.value,
                        row.details.join("; ")
                    )
                });
                list(&Vec::from_iter(items))
            }
            Self::Group { body, .. } => body.markdown(),
            Self::Link { text, path } => format!("[{}]({path})", literal(text)),
            Self::Command(command) => format!("```sh\n{command}\n```"),
            Self::Plot(plot) => format!("![{}](plots/{}.svg)", literal(plot.caption()), plot.name),
            Self::Problems(verdict) => {
                let mut problems = verdict.incidents_with_remedies();
                problems.extend(claims(verdict, |outcome| outcome != Outcome::Held));
                list(&problems)
            }
            Self::Claims(verdict) => list(&claims(verdict, |_| true)),
            Self::Html { substitute, .. } => substitute.markdown(),
        }
    }
}

fn list(items: &[String]) -> String {
    let lines = items.iter().map(|item| format!("- {}\n", literal(item)));
    lines.collect()
}

/// Returns a line of text for each goal or guarantee that affects the exit code. `is_shown` selects them by their outcome.
fn claims(verdict: &Verdict, is_shown: fn(Outcome) -> bool) -> Vec<String> {
    let claims = verdict.claims().iter();
    let shown = claims.filter(|claim| claim.decides && is_shown(claim.outcome()));
    let lines = shown.map(|claim| format!("{}. {}", claim.heading(), claim.detail()));
    lines.map(|line| line.trim_end().to_owned()).collect()
}
