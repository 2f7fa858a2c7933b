//! A summary or a chapter as headings, tables and notes. It is built once, and then shown in the terminal, as Markdown or as HTML.

mod html;
mod markdown;
mod terminal;

pub(crate) use html::embedded;

use crate::main_figures::MainFigure;
use crate::plot::Plot;
use crate::setup::SetupRow;
use crate::table::Table;
use maud::Markup;
use tidemark_history::manifest::Manifest;
use tidemark_verdict::Verdict;

/// A part of a report: a sequence of headings, paragraphs, tables and plots, shown one below the other.
#[derive(Default)]
pub(crate) struct Document<'a> {
    blocks: Vec<Block<'a>>,
}

/// A part of a report that has a title. An empty chapter is not shown.
pub(crate) struct Chapter<'a> {
    pub(crate) title: &'static str,
    pub(crate) body: Document<'a>,
}

pub(crate) enum Block<'a> {
    Heading(String),
    Paragraph(Tone, String),
    List(Vec<String>),
    /// Labelled lines that say what was run.
    Setup(Vec<SetupRow>),
    Table(Table),
    /// Lines that belong to the table above them.
    TableRemarks(Vec<String>),
    /// The main figures of a single run, each with the lines that say what it counts.
    MainFigures(Vec<MainFigure>),
    /// Blocks that a page sets apart, or side by side, by a CSS `class`.
    Group {
        class: &'static str,
        body: Document<'a>,
    },
    /// A link with this `text` to a file, whose `path` is relative to the report.
    Link {
        text: String,
        path: String,
    },
    /// A shell command that the reader can copy.
    Command(String),
    /// A plot of a sweep, with links to its files. The terminal leaves it out.
    Plot(&'a Plot),
    /// The unplanned incidents of a run, and its checks (*claims*) that failed or could not be decided.
    Problems(&'a Verdict),
    /// All checks (*claims*) of a run, each with its outcome: held, broken or not judged.
    Claims(&'a Verdict),
    /// Something that only a page can show, such as shaded cells. The terminal and Markdown show the `substitute`.
    Html {
        markup: Markup,
        substitute: Document<'a>,
    },
}

/// How much attention a paragraph asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    /// The main result, which answers the plan's question.
    Answer,
    /// A reason to doubt the figures.
    Problem,
    Plain,
    /// A legend or a definition.
    Note,
}

impl Block<'_> {
    /// Something that only a page shows.
    pub(crate) fn only_on_page(markup: Markup) -> Self {
        Self::Html {
            markup,
            substitute: Document::default(),
        }
    }
}

impl<'a> Document<'a> {
    pub(crate) fn add(&mut self, block: Block<'a>) {
        self.blocks.push(block);
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.blocks.extend(other.blocks);
    }

    /// Adds a paragraph for each text that is not empty.
    pub(crate) fn say(&mut self, tone: Tone, texts: impl IntoIterator<Item: Into<String>>) {
        let texts = texts.into_iter().map(Into::into);
        for text in texts.filter(|text: &String| !text.is_empty()) {
            self.add(Block::Paragraph(tone, text));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }
}

impl<'a> FromIterator<Block<'a>> for Document<'a> {
    fn from_iter<I: IntoIterator<Item = Block<'a>>>(blocks: I) -> Self {
        Self {
            blocks: blocks.into_iter().collect(),
        }
    }
}

impl<'a> Chapter<'a> {
    pub(crate) fn new(title: &'static str, body: Document<'a>) -> Self {
        Self { title, body }
    }

    /// The chapter with the command that reproduces a result, and the version that ran it.
    pub(crate) fn of_replay(title: &'static str, manifest: &Manifest) -> Self {
        let commit = match manifest.commit.as_str() {
            "" => String::new(),
            commit => format!(", commit {commit}"),
        };
        let mut body = Document::from_iter([Block::Command(manifest.replay.clone())]);
        let version = format!("Measured by tidemark {}{commit}.", manifest.version);
        body.say(Tone::Note, [version]);
        Self { title, body }
    }
}
