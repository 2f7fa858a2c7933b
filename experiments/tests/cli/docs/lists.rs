//! The reference lists every built-in plan and figure.

use super::{escaped, quote, read, table};
use tidemark_metrics::definition::{FigureDefinition, Unit, Visibility};
use tidemark_metrics::lookup;
use tidemark_plan_language::builtin;

/// If this fails, the manual lists plans that do not exist, or lacks some. Write the row of a new preset or model by hand.
#[test]
fn every_plan_is_listed() {
    let link = |name: &str| format!("[`{name}`](../../experiments/plans/{name}.toml)");
    let plans = builtin().filter(|(name, _)| !name.contains('/'));
    let rows = plans.map(|(name, question)| [link(name), question]);
    quote(PLANS, "plans", &table(["plan", "question"], rows));
    let plans = builtin().filter(|(name, _)| name.starts_with("anomalies/"));
    let rows = plans.map(|(name, question)| [link(name), question]);
    quote(PLANS, "anomalies", &table(["plan", "question"], rows));
    let page = read(PLANS);
    for (name, _) in builtin() {
        assert!(page.contains(&link(name)), "{PLANS} lacks {name}");
    }
}

/// If this fails, the manual lists figures that do not exist, or lacks some.
#[test]
fn every_figure_is_listed() {
    let mut text = String::new();
    for (heading, about) in SECTIONS {
        let figures = FigureDefinition::all().filter(|figure| section(figure) == heading);
        let rows = figures.map(|figure| {
            [
                format!("`{}`: {}", figure.name, figure.about()),
                unit(figure.unit).to_owned(),
                scopes(figure),
                escaped(figure.meaning),
            ]
        });
        text += &format!("## {heading}\n\n{about}\n\n");
        text += &merged(["name and label", "unit", "scopes", "meaning"], rows);
    }
    text += "## Other figures of a run\n\nA sweep has these in `summary.csv`, and elsewhere if the plan asks for them. `N` stands for a number.\n\n";
    let rows = lookup::singles().map(|it| {
        [
            format!("`{}`: {}", it.name, it.about()),
            unit(it.unit).to_owned(),
            scopes(it),
        ]
    });
    text += &merged(["name and label", "unit", "scopes"], rows);
    text += "## Distributions\n\nFor `*`, write `mean`, `p50`, `p90`, `p99`, `p999` or `max`: `t_staleness_p50_ms` is “t-staleness p50”.\n\n";
    let rows = lookup::distributions().iter().map(|it| {
        let mean = it.name("mean");
        let mean = FigureDefinition::named(&mean).unwrap();
        [format!("`{}`: {}", it.name("*"), it.label()), scopes(&mean)]
    });
    text += &merged(["name and label", "scopes"], rows);
    quote("docs/reference/figures.md", "figures", &text);
}

/// A table in which neighbours share a row if they differ only in the first column.
fn merged<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut rows: Vec<[String; N]> = rows.collect();
    rows.dedup_by(|row, above| {
        let is_alike = row[1..] == above[1..];
        if is_alike {
            above[0] = format!("{}<br>{}", above[0], row[0]);
        }
        is_alike
    });
    table(head, rows)
}

/// The parts of a run for which a figure can be had.
fn scopes(figure: &FigureDefinition<'_>) -> String {
    let all = [
        ("phase", figure.has_phases()),
        ("clients", figure.has_sites()),
        ("time", tidemark_metrics::timeline::has(figure)),
    ];
    if all.iter().all(|(_, has)| *has) {
        return "all".to_owned();
    }
    Vec::from_iter(
        all.into_iter()
            .filter_map(|(word, has)| has.then_some(word)),
    )
    .join(", ")
}

fn section(figure: &FigureDefinition<'_>) -> &'static str {
    let [(main, _), (errors, _), (further, _)] = SECTIONS;
    match figure.shown {
        Visibility::Always => main,
        Visibility::IfAsked if figure.is_wrong => errors,
        Visibility::IfAsked => further,
    }
}

fn unit(unit: Unit) -> &'static str {
    match unit {
        Unit::Share => "share",
        Unit::Milliseconds => "ms",
        Unit::Seconds => "s",
        Unit::PerMinute => "per minute",
        Unit::PerSecond => "per second",
        Unit::Count => "number",
        Unit::Points => "difference of shares",
    }
}

const PLANS: &str = "docs/reference/built-in-plans.md";
const SECTIONS: [(&str, &str); 3] = [
    (
        "Main figures",
        "The tables of a sweep show these figures whenever they have a value, and false positives only if a node was declared down.",
    ),
    (
        "Errors of the store",
        "The verdict on a run reports any value above 0.",
    ),
    (
        "Further figures",
        "The tables of a sweep show these figures if the plan asks for them. CSV and JSON files always have them.",
    ),
];
