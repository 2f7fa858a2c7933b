//! The lists of commands and of exit codes are generated from the program's help.

use super::{escaped, quote, table};

/// If this fails, the manual describes other commands than the program has.
#[test]
fn every_command_is_listed() {
    let commands = Help::of("").commands;
    assert!(commands.len() > 30, "only {} commands", commands.len());
    let mut text = String::new();
    for group in commands.chunk_by(|one, other| one.group == other.group) {
        let rows = group
            .iter()
            .map(|it| [format!("`{}`", it.name), escaped(&it.about)]);
        text += &format!("**{}**\n\n", group[0].group.trim_end_matches(':'));
        text += &table(["command", "what it does"], rows);
    }
    quote("docs/reference/commands.md", "commands", &text);
}

/// If this fails, the manual gives other meanings to exit codes than the program does.
#[test]
fn every_exit_code_is_listed() {
    let program = Help::of("");
    let rows = program.notes.lines().filter_map(|line| {
        let (code, meaning) = line.trim().split_once("  ")?;
        Some([code.to_owned(), escaped(meaning)])
    });
    let rows: Vec<_> = rows.collect();
    assert!(rows.len() > 10, "{}", program.notes);
    let mut text = table(["code", "meaning"], rows);
    let rows = program.commands.iter().filter_map(|command| {
        let mut notes = command.notes.lines();
        let codes = notes.find_map(|line| line.strip_prefix("Exit codes: "))?;
        let codes = escaped(codes.trim_end_matches('.'));
        Some([format!("`{}`", command.name), codes])
    });
    text += "Some commands give the codes their own meaning. `check` uses Jepsen's codes.\n\n";
    text += &table(["command", "codes"], rows);
    quote("docs/guide/goals.md", "codes", &text);
}

/// The parts of what `--help` prints for a command.
#[derive(Default)]
struct Help {
    /// The words after `tidemark`, like `cluster up`.
    name: String,
    /// The heading under which its parent lists it.
    group: String,
    about: String,
    commands: Vec<Help>,
    /// The text after the options.
    notes: String,
}

impl Help {
    fn of(name: &str) -> Self {
        // The help wraps at this width.
        let mut program = tidemark_test_support::tidemark();
        let output = program
            .env("COLUMNS", "10000")
            .args(name.split_whitespace())
            .arg("--help")
            .output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        let (about, rest) = text.split_once("\n\nUsage: ").unwrap();
        let (_usage, rest) = rest.split_once("\n\n").unwrap();
        let mut help = Self {
            name: name.trim().to_owned(),
            about: about.to_owned(),
            ..Self::default()
        };
        let mut heading = "";
        for line in rest.lines() {
            let entry = line.trim_start();
            let indent = line.len() - entry.len();
            let (first, _) = entry.split_once("  ").unwrap_or((entry, ""));
            if help.notes.is_empty() && entry.is_empty() {
                continue;
            }
            if HEADINGS.contains(&line)
                || line.starts_with("Commands for ")
                || line.starts_with("Options for ")
            {
                heading = line;
            } else if indent == 0 || !help.notes.is_empty() {
                help.notes += &format!("{line}\n");
            } else if heading.starts_with("Commands") {
                let command =
                    (indent == 2 && first != "help").then(|| Self::of(&format!("{name} {first}")));
                let group = heading.to_owned();
                help.commands
                    .extend(command.map(|command| Self { group, ..command }));
            }
        }
        help
    }
}

const HEADINGS: [&str; 3] = ["Commands:", "Arguments:", "Options:"];
