//! Tips for flags that do not exist, and for words that lack their flag.

use super::{CommandLine, Guess};
use clap::Arg;
use tidemark_console::program::{program, quoted};
use tidemark_store_interface::may_hold_password;

/// Says what to type instead of `flag`, such as `--duration`; `None` if that is no common guess.
pub(super) fn for_guessed_flag(line: &CommandLine<'_>, flag: &str) -> Option<String> {
    let name = flag.trim_start_matches('-');
    let mut positionals = line.command.get_positionals();
    if positionals.any(|argument| accepts(argument, name)) {
        return Some(format!(
            "leave out the hyphens: `{} {name}`",
            line.beginning()
        ));
    }
    let backend = Guess::rights(BACKENDS, name).next().unwrap_or(name);
    if line
        .flag("backend")
        .is_some_and(|argument| accepts(argument, backend))
    {
        return Some(format!("use `--backend {backend}`"));
    }
    if line.names.is_empty() {
        return Some(format!(
            "flags go after the command, like `{} run quickstart --backend sim`",
            program()
        ));
    }
    if let Some(advice) = for_own_way(line.command.get_name(), name) {
        return Some(advice.to_owned());
    }
    // `--seeds` and `--for` are simpler than the keys of the plan that they stand for, so flags come first.
    let synonyms = Guess::rights(FLAGS, name).filter_map(|right| line.flag(right));
    let usages = Vec::from_iter(synonyms.filter_map(with_usage));
    if !usages.is_empty() {
        return Some(format!("use {}", usages.join(", or ")));
    }
    if line.takes_plan() {
        return for_plan(line, name, line.value_of(flag));
    }
    if line.command.get_name() == "fault" && Guess::rights(LISTS, name).next().is_some() {
        return Some(format!(
            "write the fault as in a plan, like `{} 'crash = \"n2\"'` or `'loss = 0.1'`",
            line.beginning()
        ));
    }
    for_positional(line, name)
}

/// The tip for a flag about which nothing is known.
pub(super) fn for_any_flag(line: &CommandLine<'_>) -> String {
    let shown = line.command.get_arguments();
    let shown = shown.filter(|argument| !argument.is_hide_set());
    let names = shown.filter_map(spelling);
    let flags = format!("choose among: {}", Vec::from_iter(names).join(", "));
    if line.takes_plan() {
        let program = program();
        return format!(
            "change a plan's setting with `--set KEY=VALUE`; `{program} plan show PLAN` prints the keys. Or {flags}"
        );
    }
    let mut positionals = line.command.get_positionals();
    if positionals.any(|argument| argument.get_id() == "value") {
        return format!("{flags}; write `--` before a value that begins with a hyphen");
    }
    flags
}

/// Says which flag is missing before `word`, or how to join the word to the value before it.
pub(super) fn for_stray_word(line: &CommandLine<'_>, word: &str) -> Option<String> {
    let position = line.arguments.iter().rposition(|other| other == word)?;
    let before = &line.arguments[..position];
    if before.iter().any(|word| may_hold_password(word)) {
        return None;
    }
    let last_flag = before.iter().rfind(|word| word.starts_with("--"));
    let is_backend = line.flag("backend").is_some_and(|flag| accepts(flag, word));
    Some(match (last_flag.map(String::as_str), before) {
        (_, [.., flag, key]) if flag == "--set" && !key.contains('=') => {
            let value = if word == "=" { "VALUE" } else { word };
            format!(
                "write it as one word: `--set {}`",
                quoted(&format!("{key}={value}"))
            )
        }
        (Some("--goal"), _) => "put the goal in quotes, like `--goal 'stale <= 1%'`".to_owned(),
        (Some("--vary"), _) if !word.contains('=') || word == "=" => {
            "write the key and its values as one word, like `--vary replication.r=1,2`".to_owned()
        }
        (Some("--vary"), _) => format!("repeat the flag: `--vary {}`", quoted(word)),
        _ if line.takes_plan() && word.contains('=') => {
            format!("give each change its own flag: `--set {}`", quoted(word))
        }
        (Some(flag @ ("--report" | "--y" | "--metric")), _) => format!(
            "separate figures with commas, and put spaces in quotes, like `{flag} 'stale,read latency p99'`"
        ),
        (Some("--backend"), _) if is_backend => {
            "separate back-ends with commas, like `--backend sim,real`".to_owned()
        }
        _ if is_backend => format!("use `--backend {word}`"),
        _ if line.takes_plan() => {
            "name one plan; change it with `--set KEY=VALUE`, and put a value with spaces in quotes"
                .to_owned()
        }
        _ => format!(
            "put a value with spaces in quotes. Or {}",
            for_any_flag(line)
        ),
    })
}

/// Says how `command` does without the flag `name`, if no other flag simply takes its place.
fn for_own_way(command: &str, name: &str) -> Option<&'static str> {
    Some(match (command, name) {
        ("plot", "type" | "kind" | "style" | "chart" | "bar" | "line" | "scatter") => {
            "`--x` decides the kind of plot: curves for an axis of numbers, points for an axis of categories, and a trade-off for a \
            figure. There are no bar charts; `--data FILE` writes the numbers for another tool"
        }
        ("run" | "observe", "format" | "csv") => {
            "for CSV, read summary.csv in the result's folder; for JSON, use `--json`"
        }
        ("run" | "observe", "open" | "html" | "browser") => {
            "every run writes a report; open results/latest/report.html in a browser"
        }
        ("why", "key" | "client" | "op" | "id") => {
            "name one operation after the run's folder, like `c3.17`. In that folder, stale.csv lists the stale reads with their keys, \
            and ops.csv lists all operations"
        }
        _ => return None,
    })
}

/// Says how to get from `--set` what the flag `name` was meant to do to a plan.
fn for_plan(line: &CommandLine<'_>, name: &str, value: Option<&str>) -> Option<String> {
    if ["dry-run", "check", "validate"].contains(&name) {
        return Some(format!("use `{} plan check PLAN`", program()));
    }
    if line.command.get_name() == "up" && ["backend", "sim", "real"].contains(&name) {
        return Some("leave it out: a cluster by hand always runs on real processes".to_owned());
    }
    if ["plot", "graph"].contains(&name) {
        return Some(format!(
            "a run draws its plots itself; for others, use `{} plot` on its results",
            program()
        ));
    }
    if let Some(setting) = Guess::rights(LISTS, name).next() {
        let program = program();
        return Some(format!(
            "set the plan's whole list, like `--set {}`. That replaces the list, so repeat the entries that are to stay; `{program} plan \
            show PLAN` prints them",
            quoted(setting)
        ));
    }
    let setting = match Guess::rights(SETTINGS, name).next() {
        Some(setting) => setting.to_owned(),
        None if name.contains('.') => format!("{name}=VALUE"),
        None => return for_positional(line, name),
    };
    let (key, example) = setting.split_once('=')?;
    // The typed value is repeated only if it is of the example's sort, because the word after a flag may be the plan.
    let is_number = |text: &str| text.starts_with(|letter: char| letter.is_ascii_digit());
    let value = value.filter(|value| is_number(value) == is_number(example));
    let value = value.unwrap_or(example);
    let lacks_unit = is_number(example) && example.ends_with('s') && value.parse::<f64>().is_ok();
    let unit = if lacks_unit { "s" } else { "" };
    let setting = quoted(&format!("{key}={value}{unit}"));
    Some(format!(
        "that is a setting of the plan: use `--set {setting}`"
    ))
}

/// The tip for a flag such as `-f`, whose value the command takes without a flag.
fn for_positional(line: &CommandLine<'_>, name: &str) -> Option<String> {
    let is_input = ["f", "file", "c", "config", "i", "input", "p", "preset"].contains(&name);
    let mut positionals = line.command.get_positionals();
    let argument = positionals.find(|argument| is_input || argument.get_id() == name)?;
    let usage = line.command.get_positionals().map(ToString::to_string);
    Some(format!(
        "give {argument} without a flag: `{} {}`",
        line.beginning(),
        Vec::from_iter(usage).join(" ")
    ))
}

/// A flag with its value and the beginning of its help.
fn with_usage(argument: &Arg) -> Option<String> {
    let help = argument.get_help()?.to_string();
    let meaning = help.split("; ").next()?.split(". ").next()?;
    Some(format!("`{argument}` ({meaning})"))
}

/// How a flag is typed, like `--out` or `-n`; `None` for an argument without a flag.
fn spelling(argument: &Arg) -> Option<String> {
    let long = argument.get_long().map(|name| format!("--{name}"));
    long.or_else(|| Some(format!("-{}", argument.get_short()?)))
}

/// True if `value` is one of the choices that `argument` lists in its help.
fn accepts(argument: &Arg, value: &str) -> bool {
    let choices = argument.get_possible_values();
    !argument.is_hide_possible_values_set()
        && choices.iter().any(|choice| choice.get_name() == value)
}

const BACKENDS: &[Guess] = &[Guess::new("simulate simulated simulator simulation", "sim")];

/// Other names for flags. Each holds only for the commands that have the right flag.
const FLAGS: &[Guess] = &[
    Guess::new("o output out-dir output-dir outdir dir results save", "out"),
    Guess::new("b mode engine", "backend"),
    Guess::new("v", "verbose"),
    Guess::new("j threads parallel workers", "jobs"),
    Guess::new("runs repeat repeats repetitions trials iterations", "seeds"),
    Guess::new("sweep", "vary"),
    Guess::new("param option override", "set"),
    Guess::new("metric metrics figure figures", "report"),
    Guess::new("y metrics figure figures report", "metric"),
    Guess::new("port", "listen"),
    Guess::new("assert expect require", "goal"),
    Guess::new("format", "json"),
    Guess::new("csv", "data"),
    Guess::new("format png svg pdf", "out"),
    Guess::new("duration time time-limit length seconds d t", "for"),
    Guess::new("duration time-limit for seconds d t", "time"),
    Guess::new("consistency quorum consistency-level", "level"),
    Guess::new("r read-quorum quorum", "r"),
    Guess::new("w write-quorum quorum", "w"),
    Guess::new("ui web gui watch", "live"),
];

/// Flags that stand for a key of the plan, each with an example of its setting.
const SETTINGS: &[Guess] = &[
    Guess::new("duration time time-limit length for d t", "duration=30s"),
    Guess::new("warmup warm-up", "warmup=2s"),
    Guess::new("settle", "settle=3s"),
    Guess::new("nodes node-count num-nodes servers size", "cluster.nodes=5"),
    Guess::new("n replicas replication-factor rf", "replication.n=3"),
    Guess::new("r read-quorum quorum consistency", "replication.r=2"),
    Guess::new("w write-quorum", "replication.w=2"),
    Guess::new("replication protocol strategy", "replication.kind=sloppy"),
    Guess::new("versioning", "versioning.kind=dotted"),
    Guess::new("clients concurrency", "client.count=10"),
    Guess::new("rate qps throughput load", "client.rate=1000"),
    Guess::new("timeout", "client.timeout=1s"),
    Guess::new("workload distribution", "workload.kind=zipf"),
    Guess::new("keys key-count", "workload.keys=1000"),
    Guess::new("reads read-ratio", "workload.reads=0.9"),
];

/// Flags that stand for a table in a list of the plan, each with an example of that list.
const LISTS: &[Guess] = &[
    Guess::new(
        "latency delay",
        r#"network=[{ links = "peers", latency = { constant = "50ms" } }]"#,
    ),
    Guess::new(
        "loss drop packet-loss",
        r#"network=[{ links = "peers", loss = 0.1 }]"#,
    ),
    Guess::new(
        "partition fault faults nemesis",
        r#"fault=[{ at = "2s", for = "3s", partition = { isolate = "n1" } }]"#,
    ),
    Guess::new("crash kill", r#"fault=[{ at = "2s", crash = "n1" }]"#),
    Guess::new("no-fault no-faults", "fault=[]"),
    Guess::new("repair", r#"repair=[{ kind = "anti-entropy" }]"#),
    Guess::new("no-repair", "repair=[]"),
];
