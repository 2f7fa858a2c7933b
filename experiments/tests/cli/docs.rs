//! The manual agrees with the program: its commands work, its links resolve, and its reference and quotations are current.
//!
//! Text between `<!-- name -->` and `<!-- /name -->` is generated. `UPDATE=1` rewrites it.

#![expect(
    clippy::unwrap_used,
    reason = "a test: what cannot be unwrapped fails it"
)]

mod chapter;
mod examples;
mod help;
mod keys;
mod links;
mod lists;
mod quotes;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::{Mutex, PoisonError};

/// A Markdown file of the repository.
struct Page {
    /// Relative to the top of the repository.
    path: String,
    text: String,
}

impl Page {
    /// The text outside fenced blocks.
    fn prose(&self) -> String {
        self.text.split("```").step_by(2).collect()
    }

    /// The fenced blocks, each with its language.
    fn blocks(&self) -> impl Iterator<Item = (&str, &str)> {
        let blocks = self.text.split("```").skip(1).step_by(2);
        blocks.filter_map(|block| block.split_once('\n'))
    }
}

/// All Markdown files, except those that builds and runs have written.
fn pages() -> Vec<Page> {
    let mut pages = Vec::new();
    let mut folders = vec![top()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
            let (file, name) = (entry.path(), entry.file_name());
            let path = file.strip_prefix(top()).unwrap().to_str().unwrap();
            let is_hidden = name.to_string_lossy().starts_with('.');
            let is_built = name == "target" || name == "node_modules";
            let is_run = is_folder_of_a_run(Path::new(path));
            if entry.file_type().unwrap().is_dir() {
                folders.extend((!is_hidden && !is_built && !is_run).then_some(file));
            } else if path.ends_with(".md") {
                let (path, text) = (path.to_owned(), read(path));
                pages.push(Page { path, text });
            }
        }
    }
    assert!(pages.len() > 40, "only {} pages found", pages.len());
    pages.sort_by(|one, other| one.path.cmp(&other.path));
    pages
}

/// Whether a path has the form `results/<plan>/<run>`.
fn is_folder_of_a_run(path: &Path) -> bool {
    path.ancestors()
        .nth(2)
        .is_some_and(|above| above.ends_with("results"))
}

fn read(page: &str) -> String {
    let _files = FILES.lock().unwrap_or_else(PoisonError::into_inner);
    fs::read_to_string(top().join(page)).unwrap()
}

/// Checks that a page has exactly this text between the marks of this name. With `UPDATE` set, writes it there.
fn quote(page: &str, name: &str, text: &str) {
    let _files = FILES.lock().unwrap_or_else(PoisonError::into_inner);
    let path = top().join(page);
    let written = fs::read_to_string(&path).unwrap();
    let (open, close) = (format!("<!-- {name} -->\n"), format!("<!-- /{name} -->"));
    let parts = written.split_once(&open);
    let parts = parts.and_then(|(before, rest)| Some((before, rest.split_once(&close)?.1)));
    let (before, after) = parts.unwrap_or_else(|| panic!("{page} lacks the marks of {name}"));
    let current = format!("{before}{open}\n{}\n\n{close}{after}", text.trim());
    if std::env::var_os("UPDATE").is_some() {
        fs::write(path, current).unwrap();
    } else {
        let mut lines = written.lines().zip(current.lines());
        let (old, new) = lines.find(|(old, new)| old != new).unwrap_or_default();
        assert!(
            written == current,
            "{page} is outdated; UPDATE=1 rewrites it\nit has:      {old}\nit must have: {new}"
        );
    }
}

/// A Markdown table, followed by an empty line.
fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut text = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells = row.map(|cell| cell.replace(['\n', '\t'], " ").replace('|', "\\|"));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text + "\n"
}

/// Keeps Markdown from reading `<` and `*` as markup, outside code spans.
fn escaped(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| {
        if index % 2 == 0 {
            part.replace('<', "&lt;").replace('*', "\\*")
        } else {
            part.to_owned()
        }
    });
    parts.collect::<Vec<_>>().join("`")
}

/// Runs the program in a folder, with arguments that are separated by spaces.
fn tidemark(folder: &Path, arguments: &str) -> Output {
    let mut command = tidemark_testing::tidemark();
    command.args(arguments.split_whitespace());
    command.current_dir(folder).output().unwrap()
}

/// What a command prints. It must succeed.
fn printed(folder: &Path, arguments: &str) -> String {
    let output = tidemark(folder, arguments);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "tidemark {arguments}: {error}");
    String::from_utf8(output.stdout).unwrap()
}

fn top() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().unwrap().to_owned()
}

/// Keeps a test from reading a page that another is rewriting.
static FILES: Mutex<()> = Mutex::new(());
