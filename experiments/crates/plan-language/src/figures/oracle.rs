//! What a plan asks of its figures: `[[oracle]]` for theory, `[[goal]]` for requirements, and `report` for what a sweep
//! shows.

use crate::errors::suggested;
use crate::keys::{GOAL, ORACLE, REPORT};
use crate::schema::sweep_schema::{goals, oracles as schema};
use crate::schema::validation;
use crate::source::layers::Layers;
use crate::source::{figure_names, short_forms};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tidemark_console::diagnostic::error::PlanError;
use tidemark_console::diagnostic::path::Path;
use tidemark_metrics::definition::{
    BETWEEN_FAULTS, FAULTS, FigureDefinition, FigureName, IN, THE_FAULT, Unit,
};
use tidemark_metrics::measured::WHOLE;
use tidemark_metrics::observe::unnamed_faults;
use tidemark_metrics::oracle::Oracle;
use toml::{Table, Value as Toml};

/// Reads the goals and oracles of a plan. A goal without a cell applies to each cell. `cells` has the labels of the sweep's cells, and is
/// empty if the plan varies nothing. `faults` has the names of all faults, if they are known.
pub(crate) fn read(
    draft: &Layers,
    cells: &[&str],
    faults: Option<&BTreeSet<String>>,
) -> Result<Vec<Oracle>, Vec<PlanError>> {
    let goals = listed(draft, GOAL, cells, faults)?;
    let oracles = listed(draft, ORACLE, cells, faults)?;
    let per_cell = goals.into_iter().chain(oracles).flat_map(|oracle| {
        let cells = match &oracle.cell {
            None if cells.len() > 1 => cells.iter().copied().map(Some).collect(),
            None => vec![None],
            Some(name) => named(name, cells).into_iter().map(Some).collect(),
        };
        cells.into_iter().map(move |cell| Oracle {
            cell: cell.map(str::to_owned),
            ..oracle.clone()
        })
    });
    Ok(per_cell.collect())
}

/// The cells of a sweep that `name` selects: the one with exactly this label, or else every cell whose label contains all the parts of
/// `name`. The parts of a label are separated by ` · `.
fn named<'a>(name: &str, cells: &[&'a str]) -> Vec<&'a str> {
    if let Some(cell) = cells.iter().find(|cell| **cell == name) {
        return vec![cell];
    }
    let has = |cell: &str, case| cell.split(" · ").any(|cell_case| cell_case == case);
    let has_all = |cell: &&str| name.split(" · ").all(|case| has(cell, case));
    cells.iter().copied().filter(has_all).collect()
}

/// Reads and checks one of two lists in the plan: `goal` (requirements) or `oracle` (values that theory predicts). `list` names which.
fn listed(
    draft: &Layers,
    list: &str,
    cells: &[&str],
    faults: Option<&BTreeSet<String>>,
) -> Result<Vec<Oracle>, Vec<PlanError>> {
    // There are too many figures for the schema's error, so they are checked below.
    let any_name = json!({ "type": "string" });
    let schema = if list == GOAL {
        goals(any_name)
    } else {
        schema(any_name)
    };
    let Some(written) = draft.table.get(list) else {
        return Ok(Vec::new());
    };
    let mut oracles: Vec<Oracle> = checked_value(list, &spelt_out(list, written)?, &schema)?;
    for oracle in &mut oracles {
        oracle.goal = list == GOAL;
        oracle.metric = name(&oracle.metric);
    }
    let root = Path::default().key(list);
    let errors: Vec<_> = (oracles.iter().enumerate())
        .flat_map(|(position, oracle)| {
            let path = root.index(position);
            let expectation = match FigureDefinition::named(&oracle.metric) {
                Some(metric) => expectation(&path, oracle, &metric),
                None => Some(
                    mirrored(&path, oracle)
                        .unwrap_or_else(|| no_metric(path.key("metric"), &oracle.metric)),
                ),
            };
            let is_of_every_cell = oracle.goal && oracle.cell.is_none();
            let cell = cell(&path, oracle, cells).filter(|_| !is_of_every_cell);
            let phase = faults.and_then(|faults| phase(path.key("metric"), &oracle.metric, faults));
            let site = site(draft, path.key("metric"), &oracle.metric);
            [expectation, cell, phase, site].into_iter().flatten()
        })
        .collect();
    if errors.is_empty() {
        Ok(oracles)
    } else {
        Err(errors)
    }
}

/// Rewrites the short forms in the list `goal` or `oracle` as tables with numbers: a goal as `--goal` takes it, and a bound with its unit.
fn spelt_out(list: &str, written: &Toml) -> Result<Toml, Vec<PlanError>> {
    let root = Path::default().key(list);
    let mut elements = match written {
        Toml::Array(elements) => elements.clone(),
        Toml::String(_) if list == GOAL => vec![written.clone()],
        _ => return Ok(written.clone()),
    };
    let mut errors = Vec::new();
    for (position, element) in elements.iter_mut().enumerate() {
        let path = root.index(position);
        match element {
            Toml::String(text) if list == GOAL => match text.parse::<short_forms::Goal>() {
                Ok(goal) => *element = goal.table(),
                Err(reason) => errors.push(PlanError::new(path, reason)),
            },
            Toml::Table(table) => {
                let metric = table.get("metric").and_then(Toml::as_str).map(name);
                for key in ["at_least", "at_most", "value"] {
                    if let (Some(metric), Some(Toml::String(text))) = (&metric, table.get(key)) {
                        match short_forms::bound(text, metric) {
                            Ok(number) => table[key] = number.into(),
                            Err(_) if FigureDefinition::named(metric).is_none() => {
                                errors.push(no_metric(path.key("metric"), metric))
                            }
                            Err(reason) => errors.push(PlanError::new(path.key(key), reason)),
                        }
                    }
                }
            }
            _ => {}
        }
    }
    if errors.is_empty() {
        Ok(elements.into())
    } else {
        Err(errors)
    }
}

/// Reads and checks the plan's `report`: the names of the figures that a sweep shows.
pub(crate) fn report(draft: &Layers) -> Result<Vec<String>, Vec<PlanError>> {
    let schema = json!({ "type": "array", "items": { "type": "string" } });
    let names: Vec<String> = checked(draft, REPORT, &schema)?;
    let names: Vec<_> = names.iter().map(|text| name(text)).collect();
    let root = Path::default().key(REPORT);
    let error_of = |(position, name): (usize, &String)| match FigureDefinition::named(name) {
        Some(_) => site(draft, root.index(position), name),
        None => Some(no_metric(root.index(position), name)),
    };
    let errors: Vec<_> = names.iter().enumerate().filter_map(error_of).collect();
    if errors.is_empty() {
        Ok(names)
    } else {
        Err(errors)
    }
}

/// Returns an error if the figure `metric` is limited to a site or a group that the plan does not have. One also counts if only the plan's tables
/// `vary` or `on` name it.
pub(crate) fn site(draft: &Layers, path: Path, metric: &str) -> Option<PlanError> {
    let site = FigureDefinition::named(metric)?.site()?;
    let tables =
        ["cluster", "client", "vary", "on"].map(|key| draft.table.get(key).map(Toml::to_string));
    let mut names = site.split(IN).map(|name| Toml::from(name).to_string());
    let name = names.find(|name| !tables.iter().flatten().any(|table| table.contains(name)))?;
    let reason =
        format!("{path} is {metric:?}, but neither cluster.sites nor client.group has {name}");
    Some(PlanError::new(path, reason))
}

/// Converts a figure's label in reports, such as `read latency p99`, to its name. Unknown text is returned unchanged.
fn name(text: &str) -> String {
    match text.parse::<short_forms::MetricName>() {
        Ok(figure) => figure.name().to_owned(),
        Err(_) => text.to_owned(),
    }
}

/// Removes the oracles (values that theory predicts for figures) from a plan. If the plan has no `report`, the figures that the oracles
/// name become its `report`, so that they are still shown.
pub(crate) fn leave_out(plan: &mut Table) {
    let Some(Toml::Array(oracles)) = plan.remove(ORACLE) else {
        return;
    };
    let mut metrics: Vec<Toml> = Vec::new();
    for metric in oracles.iter().filter_map(|oracle| oracle.get("metric")) {
        if !metrics.contains(metric) {
            metrics.push(metric.clone());
        }
    }
    if !metrics.is_empty() {
        plan.entry(REPORT).or_insert(Toml::Array(metrics));
    }
}

/// Reads the top-level `key` of the plan, after checking it against `schema`. Returns the default if the plan does not have the key.
pub(crate) fn checked<T: DeserializeOwned + Default>(
    draft: &Layers,
    key: &str,
    schema: &Value,
) -> Result<T, Vec<PlanError>> {
    match draft.table.get(key) {
        Some(value) => checked_value(key, value, schema),
        None => Ok(T::default()),
    }
}

/// Reads the `value` of a top-level `key`, after checking it against `schema`.
fn checked_value<T: DeserializeOwned>(
    key: &str,
    value: &Toml,
    schema: &Value,
) -> Result<T, Vec<PlanError>> {
    let unreadable = |error: serde_json::Error| {
        vec![PlanError::new(Path::default().key(key), error.to_string())]
    };
    let value = serde_json::to_value(value).map_err(unreadable)?;
    let whole = json!({ "type": "object", "properties": { key: schema } });
    let errors = validation::check(&whole, &json!({ key: value }));
    if !errors.is_empty() {
        return Err(errors);
    }
    serde_json::from_value(value).map_err(unreadable)
}

/// The error for a goal on an unknown figure, if the figures that resemble it count the opposite.
fn mirrored(path: &Path, goal: &Oracle) -> Option<PlanError> {
    let bound = goal.bounds().next().filter(|_| goal.goal)?;
    let why = figure_names::refusal_of_opposite(&goal.metric, bound.sign, Some(bound.limit))?;
    let path = path.key("metric");
    Some(PlanError::new(
        path.clone(),
        format!("{path} is {:?}, but {why}", goal.metric),
    ))
}

/// The error for a `name` that no metric has, with a suggestion.
fn no_metric(path: Path, name: &str) -> PlanError {
    let why = name.parse::<short_forms::MetricName>().err();
    let why = why.unwrap_or_else(|| "no metric has that name".to_owned());
    PlanError::new(path.clone(), format!("{path} is {name:?}, but {why}"))
}

/// Returns an error if `metric` is about a phase that no run with these `faults` can have.
pub(crate) fn phase(path: Path, metric: &str, faults: &BTreeSet<String>) -> Option<PlanError> {
    let phase = FigureName::parse(metric).phase?;
    if phase == WHOLE && faults.contains(phase) {
        let reason = format!(
            "{path} is about {phase:?}, which also means the whole run; give the fault another name"
        );
        return Some(PlanError::new(path, reason));
    }
    if faults.contains(phase) || [FAULTS, THE_FAULT].contains(&phase) && !faults.is_empty() {
        return None;
    }
    let phase = phase.strip_prefix("after ").unwrap_or(phase);
    let is_shared = |name: &str| {
        [None, name.split(' ').nth(1)]
            .map(unnamed_faults)
            .iter()
            .any(|shared| shared == name)
    };
    let is_known = |name: &str| {
        faults.contains(name) || name == "quiet" || name == BETWEEN_FAULTS || is_shared(name)
    };
    // The second phase of a name is “cut (2)”, and the phase of two faults is “cut + crash”.
    let (bare, number) = phase.rsplit_once(" (").unwrap_or((phase, ""));
    let bare = match number.trim_end_matches(')').parse::<u32>() {
        Ok(_) => bare,
        Err(_) => phase,
    };
    if is_known(phase) || bare.split(" + ").all(is_known) {
        return None;
    }
    let names: Vec<_> = faults.iter().map(String::as_str).collect();
    let help = match names[..] {
        [] => "the plan has no faults".to_owned(),
        _ => format!(
            "each phase is named after its active faults: {}",
            names.join(", ")
        ),
    };
    let reason = format!("{path} is about the phase {phase:?}, but no fault has that name");
    let error = PlanError::new(path, reason).help(help);
    Some(suggested(error, phase, names.into_iter()))
}

/// Checks the bounds that a goal or an oracle (a prediction from theory) sets for a figure. Returns an error if there is no bound, if the
/// bounds contradict each other, or if a bound is outside the figure's range.
fn expectation(path: &Path, oracle: &Oracle, metric: &FigureDefinition<'_>) -> Option<PlanError> {
    let given = [
        ("value", oracle.value),
        ("at_least", oracle.at_least),
        ("at_most", oracle.at_most),
    ];
    let given: Vec<_> = given
        .into_iter()
        .filter_map(|(key, bound)| Some((key, bound?)))
        .collect();
    match given[..] {
        [] => {
            let value = if oracle.goal { "" } else { "value, or " };
            let reason = format!("{path} has no bound; write {value}at_least or at_most or both");
            return Some(PlanError::new(path.clone(), reason).label("something is missing here"));
        }
        [("value", _), (other, _), ..] => {
            let reason = format!("{path} has both value and {other}; leave one of them out");
            return Some(PlanError::new(path.key(other), reason).of_key());
        }
        [(_, min), (_, max)] if min > max => {
            let reason = format!("{path}.at_most is {max}, but {path}.at_least is {min}");
            return Some(PlanError::new(path.key("at_most"), reason));
        }
        _ => {}
    }
    let (min, max) = metric.unit.bounds();
    if oracle.strict && (oracle.at_most == Some(min) || oracle.at_least == Some(max)) {
        let (side, sign, end) = match oracle.at_most == Some(min) {
            true => ("below", "<=", min),
            false => ("above", ">=", max),
        };
        let reason = format!(
            "{path} cannot be met, because {} is never {side} {end}",
            metric.name
        );
        let help = format!("write {sign} in --goal, or leave out strict in a plan");
        return Some(PlanError::new(path.key("strict"), reason).help(help));
    }
    let (key, bound) = given
        .into_iter()
        .find(|(_, bound)| !(min..=max).contains(bound))?;
    let range = if max.is_finite() {
        format!("from {min} to {max}")
    } else {
        format!("{min} or more")
    };
    let reason = format!("{path}.{key} is {bound}, but {} is {range}", metric.name);
    let error = PlanError::new(path.key(key), reason);
    Some(match metric.unit {
        Unit::Share => error.label("37% is 0.37"),
        _ => error,
    })
}

/// Checks which cell of the sweep an oracle (a predicted value) or a goal refers to. Returns an error if the named cell does not exist, or
/// if none is named although the sweep has several.
fn cell(path: &Path, oracle: &Oracle, cells: &[&str]) -> Option<PlanError> {
    let choices = format!("choose one of: {}", cells.join(", "));
    match &oracle.cell {
        None if cells.len() < 2 => None,
        None => {
            let reason = format!("{path}.cell is missing");
            let error = PlanError::new(path.clone(), reason).label("which cell?");
            Some(error.help(choices))
        }
        Some(label) if !named(label, cells).is_empty() => None,
        Some(label) if cells.is_empty() => {
            let reason = format!("{path}.cell is {label:?}, but the plan has only one cell");
            Some(PlanError::new(path.key("cell"), reason).label("leave it out"))
        }
        Some(label) => {
            let reason = format!("{path}.cell is {label:?}, but no cell has that name");
            let choices = format!("{choices}; or drop all expectations with --set 'oracle=[]'");
            let error = PlanError::new(path.key("cell"), reason).help(choices);
            let cases = cells.iter().flat_map(|cell| cell.split(" · "));
            Some(suggested(error, label, cells.iter().copied().chain(cases)))
        }
    }
}
