//! Short forms of `--set` on the command line: `--goal 'stale <= 1%'`, `--report siblings` and `--vary replication.r=1,2`.

use super::figure_names;
use std::str::FromStr;
use tidemark_core::span::Span;
use tidemark_metrics::definition;
use tidemark_metrics::definition::{FigureName, IN, Unit, WordedName};
use tidemark_metrics::sweep::plot::THROUGHPUT;
use tidemark_metrics::sweep::precision::Tolerance;
use tidemark_stats::inequality::{Inequality, share};
use toml::{Table, Value};

/// A figure, by its name or as reports call it: `latency_get_ok_p99_ms`, `read latency p99`, `fresh at 50ms`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricName(String);

impl MetricName {
    /// The figure's name in `summary.csv`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0
    }

    /// The `--set` argument that sets the plan's `report` to these figures, so that a sweep shows them.
    #[must_use]
    pub fn set(figures: &[Self]) -> String {
        let names: Vec<_> = figures.iter().map(|Self(name)| name).collect();
        format!("report={names:?}")
    }
}

impl FromStr for MetricName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.eq_ignore_ascii_case("throughput") {
            return Ok(Self(THROUGHPUT.to_owned()));
        }
        if let Some(name) = exact_name(text) {
            return Ok(Self(name));
        }
        if let Some(name) = FigureName::splits(text).find_map(|name| in_scope(&name)) {
            return name.map(Self);
        }
        if let Some(name) = figure_names::with_words_of(text) {
            return Ok(Self(name));
        }
        let text = FigureName::parse(text).without_phase().to_string();
        let text = text.as_str();
        // The figures of a family may have a site, as in `read latency in eu`, or ` in ` may be a part of their labels.
        let family = match text.split_once(IN) {
            Some((family, _)) if figure_names::suggestions(text).is_none() => family,
            Some(_) | None => text,
        };
        Err(figure_names::refusal(family))
    }
}

/// Splits a list of figures at its commas, except for those within a label such as `clock distance, all actors`.
#[must_use]
pub fn split_figures(list: &str) -> Vec<String> {
    let mut figures: Vec<String> = Vec::new();
    for part in list.split(',') {
        // The name of a phase or a site could swallow any text, so a figure that has one is complete.
        let is_open = |last: &str| match last.parse() {
            Ok(MetricName(name)) => FigureName::parse(&name).figure == name,
            Err(_) => true,
        };
        let is_figure = |text: &str| text.parse::<MetricName>().is_ok();
        match figures.last_mut() {
            Some(last)
                if !is_figure(part) && is_open(last) && is_figure(&format!("{last},{part}")) =>
            {
                *last = format!("{last},{part}");
            }
            Some(_) | None => figures.push(part.to_owned()),
        }
    }
    figures
}

/// The name of a figure in a scope, or why it cannot be had there. `None` if the text before the scope is no figure.
fn in_scope(worded: &WordedName<'_>) -> Option<Result<String, String>> {
    let MetricName(base) = worded.figure.parse().ok()?;
    let figure = definition::FigureDefinition::named(&base)?;
    if worded.site.is_some() && !figure.has_sites() {
        return Some(Err(format!(
            "{base} is not computed for a site or a group, because it does not count operations of clients"
        )));
    }
    if worded.phase.is_some() && !figure.has_phases() {
        return Some(Err(format!(
            "{base} is not computed for a phase, because it describes the whole run"
        )));
    }
    Some(Ok(worded.with_figure(&base)))
}

/// The name of the figure that all of `text` names, for the whole run and all sites.
fn exact_name(text: &str) -> Option<String> {
    let mut figures = definition::FigureDefinition::known();
    if let Some(figure) = figures.find(|figure| figure.about() == text) {
        return Some(figure.name.to_owned());
    }
    // A strategy's counter can have any name, so joining the words of `counter.retries in eu` would swallow the site.
    let names = [joined(text), joined(&text.to_lowercase())].into_iter();
    names
        .filter(|_| !text.starts_with("counter.") || FigureName::splits(text).next().is_none())
        .find(|name| definition::FigureDefinition::named(name).is_some())
}

/// Joins the words of `text` into a metric's name: `fresh at 50 ms` becomes `fresh_at_50ms`.
fn joined(text: &str) -> String {
    let mut words: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        let age = words.last().map(|last| format!("{last}{word}"));
        match age.filter(|age| age.parse::<Span>().is_ok()) {
            Some(age) => *words.last_mut().expect("it has an age") = age,
            None => words.push(word.to_owned()),
        }
    }
    words.join("_")
}

/// An axis of a sweep: a path in the plan, and its values.
#[derive(Clone, Debug, PartialEq)]
pub struct SweepAxis(String, Vec<Value>);

impl SweepAxis {
    /// The `--set` argument that adds these axes to what a plan varies.
    #[must_use]
    pub fn set(axes: &[Self]) -> String {
        let axes = axes.iter().map(|Self(path, values)| {
            let values: Vec<_> = values.iter().map(Value::to_string).collect();
            format!("{path:?} = [{}]", values.join(", "))
        });
        format!("vary={{ {} }}", axes.collect::<Vec<_>>().join(", "))
    }
}

impl FromStr for SweepAxis {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let split = text.split_once('=');
        let split = split.map(|(path, values)| (path.trim(), values.trim()));
        let split = split.filter(|(path, values)| !path.is_empty() && !values.is_empty());
        let Some((path, values)) = split else {
            return Err(format!(
                "{text:?} is not a path with values; write one like replication.r=1,2"
            ));
        };
        let read = |value: &str| {
            format!("value = {value}")
                .parse::<Table>()
                .ok()?
                .remove("value")
        };
        // Bare words are not TOML. They stand for text, as in `--set`.
        let values = match read(&format!("[{values}]")) {
            Some(Value::Array(values)) => values,
            _ => {
                let values = values.split(',').map(str::trim);
                let value = |text: &str| read(text).unwrap_or_else(|| text.into());
                values.map(value).collect()
            }
        };
        Ok(Self(path.to_owned(), values))
    }
}

/// A goal from the command line, such as `stale <= 1%`. It keeps both the user's text and its form in a plan's list `goal`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Goal {
    given: String,
    /// The goal as an inline TOML table.
    element: String,
}

impl Goal {
    /// The `--set` argument that replaces a plan's goals by these.
    #[must_use]
    pub fn set(goals: &[Self]) -> String {
        let goals: Vec<_> = goals.iter().map(|goal| goal.element.as_str()).collect();
        format!("goal=[{}]", goals.join(", "))
    }

    /// The goal as an element of a plan's list `goal`.
    pub(crate) fn table(&self) -> Value {
        self.element
            .parse()
            .expect("the element is written as TOML")
    }

    /// The goal as it was given.
    #[must_use]
    pub fn given(&self) -> &str {
        &self.given
    }
}

impl FromStr for Goal {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some(Inequality {
            figure: name,
            sign,
            bound,
        }) = Inequality::parse(text)
        else {
            return Err(format!(
                "{text:?} has neither <= nor >=; write a goal like 'stale <= 1%'"
            ));
        };
        let given = text.to_owned();
        let (bound, cell) = match bound.split_once(WHEN) {
            Some((bound, cell)) => (bound, format!(", cell = {}", Value::from(cell.trim()))),
            None => (bound, String::new()),
        };
        let MetricName(name) = name.parse().map_err(|refusal| {
            figure_names::refusal_of_opposite(name, sign, share(bound.trim())).unwrap_or(refusal)
        })?;
        let bound = self::bound(bound.trim(), &name)?;
        let key = if sign.is_upper { "at_most" } else { "at_least" };
        let strict = if sign.is_strict {
            ", strict = true"
        } else {
            ""
        };
        let element = format!("{{ metric = {name:?}, {key} = {bound:?}{strict}{cell} }}");
        Ok(Self { given, element })
    }
}

/// Parses the bound of a goal on the figure called `name`, such as `1%` or `20ms`.
pub(crate) fn bound(text: &str, name: &str) -> Result<f64, String> {
    let unit = definition::FigureDefinition::named(name).map_or(Unit::Share, |metric| metric.unit);
    let (min, max) = unit.bounds();
    let number = value(text, unit);
    if let Some(share) = number.filter(|number| max <= 1.0 && !(min..=max).contains(number)) {
        return Err(format!(
            "{text:?} is more than 100%; write {share}% or a share up to 1"
        ));
    }
    number.ok_or_else(|| {
        let like = match unit {
            Unit::Share | Unit::Points => "1%",
            Unit::Milliseconds | Unit::Seconds => "20ms",
            Unit::PerMinute | Unit::PerSecond | Unit::Count => "2",
        };
        format!("{text:?} is not a value of {name}; write one like {like}")
    })
}

/// Parses the size of a change: `10%` of the value, `1pt` of a share, or a value in the figure's unit.
pub fn change(text: &str, unit: Unit) -> Option<Tolerance> {
    if let Some(percent) = text.strip_suffix('%') {
        return Some(Tolerance::Relative(
            percent.trim().parse::<f64>().ok()? / 100.0,
        ));
    }
    let is_share = matches!(unit, Unit::Share | Unit::Points);
    let size = match text.strip_suffix("pt").filter(|_| is_share) {
        Some(points) => value(&format!("{}%", points.trim()), unit),
        None => value(text, unit),
    };
    size.map(Tolerance::Absolute)
}

/// Parses a value into the unit of its figure.
pub fn value(text: &str, unit: Unit) -> Option<f64> {
    let time = || Some(text.parse::<Span>().ok()?.as_f64());
    let value = match (unit, text.strip_suffix('%')) {
        (Unit::Share | Unit::Points, _) => share(text)?,
        (Unit::Milliseconds, None) => time()? / 1e6,
        (Unit::Seconds, None) => time()? / 1e9,
        (_, None) => text.parse().ok()?,
        (_, Some(_)) => return None,
    };
    value.is_finite().then_some(value)
}

/// The word that separates a goal from the cases of a sweep that it is limited to.
const WHEN: &str = " when ";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_goal_is_a_figure_a_sign_and_a_value_with_its_unit() {
        for (text, expected) in [
            ("stale <= 1%", r#"{ metric = "stale", at_most = 0.01 }"#),
            (
                "stale < 1%",
                r#"{ metric = "stale", at_most = 0.01, strict = true }"#,
            ),
            (
                "stale reads<=0.01",
                r#"{ metric = "stale", at_most = 0.01 }"#,
            ),
            (
                "fresh at 50ms >= 99.9%",
                r#"{ metric = "fresh_at_50ms", at_least = 0.999 }"#,
            ),
            (
                "fresh at 50 ms >= 1",
                r#"{ metric = "fresh_at_50ms", at_least = 1.0 }"#,
            ),
            (
                "read latency p99 ≤ 0.02s",
                r#"{ metric = "latency_get_ok_p99_ms", at_most = 20.0 }"#,
            ),
            (
                "converged_after_partition_s <= 1500ms",
                r#"{ metric = "converged_after_partition_s", at_most = 1.5 }"#,
            ),
            (
                "fresh after 50ms >= 99%",
                r#"{ metric = "fresh_after_50ms", at_least = 0.99 }"#,
            ),
            (
                "read latency p99 during n3 is down <= 20ms",
                r#"{ metric = "latency_get_ok_p99_ms during n3 is down", at_most = 20.0 }"#,
            ),
            (
                "goodput ≥ 2000",
                r#"{ metric = "goodput", at_least = 2000.0 }"#,
            ),
        ] {
            let goal: Goal = text.parse().unwrap();
            assert_eq!((goal.given(), &*goal.element), (text, expected));
        }
        for (text, part) in [
            ("stale = 1%", "neither <= nor >="),
            ("sibling <= 1%", "did you mean siblings?"),
            ("read p99 <= 20ms", "did you mean latency_get_ok_p99_ms?"),
            ("error rate < 1%", "'availability > 99%'"),
            ("durability >= 99.9%", "'lost_writes <= 0.1%'"),
            (
                "read your writes >= 100%",
                "'read_your_writes_broken <= 0%'",
            ),
            ("uptime >= 99%", "\"availability\""),
            ("availabilty <= 50%", "did you mean availability?"),
            ("stale <= 1ms", "write one like 1%"),
            ("stale <= 5", "write 5% or a share up to 1"),
            ("lost_keys during a fault <= 1", "not computed for a phase"),
            (
                "counter.retries in eu <= 1",
                "not computed for a site or a group",
            ),
            ("visible_p99_ms <= 20", "write one like 20ms"),
            ("goodput >= many", "write one like 2"),
        ] {
            let error = text.parse::<Goal>().unwrap_err();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn an_axis_is_a_path_with_its_values() {
        for (text, expected) in [
            (
                "versioning.kind=vector,dotted",
                r#"vary={ "versioning.kind" = ["vector", "dotted"] }"#,
            ),
            (
                "replication.r = 1, 2",
                r#"vary={ "replication.r" = [1, 2] }"#,
            ),
            (
                r#"fault=[],[{ at = "1s", crash = "n1" }]"#,
                r#"vary={ "fault" = [[], [{ at = "1s", crash = "n1" }]] }"#,
            ),
        ] {
            assert_eq!(
                text.parse().map(|axis| SweepAxis::set(&[axis])),
                Ok(expected.to_owned())
            );
        }
        for wrong in ["replication.r", "replication.r=", "=1,2"] {
            let error = wrong.parse::<SweepAxis>().unwrap_err();
            assert!(error.contains("like replication.r=1,2"), "{error}");
        }
    }
}
