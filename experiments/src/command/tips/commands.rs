//! Tips for commands that do not exist.

use super::{CommandLine, Guess};
use clap::Command;
use std::path::Path;
use tidemark_console::diagnostic::error::meant_closely;
use tidemark_console::program::{program, quoted};
use tidemark_plan_language::is_built_in;

/// Says which command to type instead of `word`.
pub(super) fn for_unknown_command(line: &CommandLine<'_>, word: &str) -> String {
    let program = program();
    let guesses = match line.names {
        [] => OF_PROGRAM,
        [name] if name == "cluster" => OF_CLUSTER,
        [name] if name == "plan" => OF_PLAN,
        _ => &[],
    };
    if line.names.is_empty() && word == "report" {
        return format!(
            "open results/latest/report.html in a browser, or print its summary with `{program} observe`"
        );
    }
    if let Some(right) = Guess::rights(guesses, word).next() {
        return format!("try `{program} {right}`");
    }
    let is_file = Path::new(word).extension().is_some_and(|end| end == "toml");
    // The command that is missing may be one that takes a plan.
    let takes_plan = |command: &&Command| {
        let mut positionals = command.get_positionals();
        positionals.any(|argument| argument.get_id() == "plan")
    };
    let mut for_plans = line.command.get_subcommands().filter(takes_plan);
    if let Some(command) = for_plans.next().filter(|_| is_file || is_built_in(word)) {
        return format!(
            "try `{} {} {}`",
            line.beginning(),
            command.get_name(),
            quoted(word)
        );
    }

    // The command may exist at another level, as `status` does within `cluster`.
    let parents = line.root.get_subcommands();
    let parents = parents.filter(|parent| parent.get_name() != "help");
    let nested = parents
        .filter(|parent| parent.find_subcommand(word).is_some())
        .map(|parent| format!("{} {word}", parent.get_name()));
    let top = line.root.find_subcommand(word).map(|_| word.to_owned());
    let places = top.into_iter().chain(nested);
    let places = Vec::from_iter(places.map(|place| format!("`{program} {place}`")));
    if !places.is_empty() {
        return format!("try {}", places.join(" or "));
    }

    let names = Vec::from_iter(line.command.get_subcommands().map(Command::get_name));
    match meant_closely(word, names.iter().copied()) {
        Some(name) => format!("did you mean `{} {name}`?", line.beginning()),
        None => format!("choose one of: {}", names.join(", ")),
    }
}

const OF_PROGRAM: &[Guess] = &[
    Guess::new("sim simulate", "run quickstart --backend sim"),
    Guess::new("sweep vary", "run quickstart --vary replication.r=1,2"),
    Guess::new("bench benchmark experiment exec", "run quickstart"),
    Guess::new("start", "cluster up quickstart"),
    Guess::new("stop", "cluster down"),
    Guess::new("crash kill", CRASH),
    Guess::new("partition isolate inject", PARTITION),
    Guess::new("summary analyze analyse stats", "observe"),
    Guess::new("view open ui dashboard web live", "serve"),
    Guess::new("init create", "plan new mine.toml"),
    Guess::new("validate lint", "plan check mine.toml"),
    Guess::new("explain trace", "why"),
    Guess::new("ls plans presets examples", "list"),
    Guess::new("metrics figures", "list figures"),
    Guess::new("graph chart draw", "plot results/latest --out plot.svg"),
    Guess::new("diff", "compare"),
    Guess::new("set write", "put KEY VALUE"),
    Guess::new("read", "get KEY"),
    Guess::new("del rm remove", "delete KEY"),
    Guess::new("repl", "shell"),
    Guess::new("version", "--version"),
];

const OF_CLUSTER: &[Guess] = &[
    Guess::new("start create run new", "cluster up quickstart"),
    Guess::new("stop destroy shutdown", "cluster down"),
    Guess::new("crash kill", CRASH),
    Guess::new("partition isolate split cut inject", PARTITION),
    Guess::new("pause", "cluster fault 'pause = \"n2\"'"),
    Guess::new("restart recover restore repair", "cluster heal"),
    Guess::new("info list ls ps nodes show", "cluster status"),
    Guess::new("add", "cluster join NODE"),
    Guess::new("remove", "cluster leave NODE"),
];

const OF_PLAN: &[Guess] = &[
    Guess::new("validate lint verify", "plan check PLAN"),
    Guess::new("init create", "plan new mine.toml"),
    Guess::new("print view cat describe dump", "plan show PLAN"),
    Guess::new("ls", "list"),
];

const CRASH: &str = "cluster fault 'crash = \"n2\"'";
const PARTITION: &str = "cluster fault 'partition = { isolate = \"n2\" }'";
