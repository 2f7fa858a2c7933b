//! The commands on all pages parse. `long/manual.rs` runs the quick ones.

use clap::error::ErrorKind;
use tidemark::command::check_usage;
use tidemark_test_support::manual::{command_lines, pages};

/// If this fails, a page tells its reader to type a command that the program refuses.
#[test]
fn every_command_in_a_block_parses() {
    let mut parsed = 0;
    for page in pages() {
        for line in page.blocks().flat_map(command_lines) {
            for call in calls(&line) {
                parsed += 1;
                let usage = check_usage(&call);
                assert!(usage.is_ok(), "{}: {line}\n{usage:?}", page.path);
            }
        }
    }
    assert!(parsed >= 100, "only {parsed} commands found");
}

/// If this fails, a sentence names a command or an option that does not exist. It may leave out arguments.
#[test]
fn every_command_in_a_sentence_parses() {
    let mut parsed = 0;
    for page in pages() {
        let prose = page.prose().replace('\n', " ");
        let spans = prose.split('`').skip(1).step_by(2);
        for call in spans
            .filter(|span| span.contains("tidemark "))
            .flat_map(calls)
        {
            parsed += 1;
            if let Err(error) = check_usage(&call) {
                let is_incomplete = INCOMPLETE.contains(&error.kind());
                assert!(is_incomplete, "{}: {call:?}\n{error}", page.path);
            }
        }
    }
    assert!(parsed >= 50, "only {parsed} commands found");
}

/// The calls of the program in a command line, each as its words.
fn calls(line: &str) -> Vec<Vec<String>> {
    let line = line.replace("cargo run --release -- ", "tidemark ");
    let line = line.replace("cargo run -- run ", "tidemark run ");
    let line = line.replace("watch -n1 ", "");
    let line = line.strip_prefix("target/release/").unwrap_or(&line);
    let sourced = line.strip_prefix("source <(");
    let line = sourced.map_or(line, |inner| inner.trim_end_matches(')'));
    let words = shlex::split(line).unwrap_or_else(|| panic!("a quote is not closed: {line}"));
    // The shell puts several paths in the place of a pattern.
    let expanded = |word: &String| vec![word.clone(); 1 + usize::from(word.ends_with('*'))];
    words
        .split(|word| ["|", ">", "&&"].contains(&word.as_str()))
        .filter(|call| call.first().is_some_and(|word| word == "tidemark"))
        .map(|call| call.iter().flat_map(expanded).collect())
        .collect()
}

const INCOMPLETE: [ErrorKind; 5] = [
    ErrorKind::MissingRequiredArgument,
    ErrorKind::MissingSubcommand,
    ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
    ErrorKind::DisplayHelp,
    ErrorKind::DisplayVersion,
];
