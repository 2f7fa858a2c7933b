//! Parses the axes under `[vary]`. An *axis* is one thing that a sweep varies, such as R, and a *case* is one of its values.

use crate::errors::suggested;
use crate::keys::{SEED, SWEEP_KEYS};
use tidemark_console::diagnostic::error::PlanError;
use tidemark_console::diagnostic::path::Path;
use tidemark_metrics::sweep as observed;
use tidemark_metrics::sweep::choice::AXIS as CHOICE;
use toml::Value as Toml;

/// One thing that a sweep varies.
pub(super) struct Axis {
    pub(super) name: String,
    pub(super) cases: Vec<Case>,
}

/// One value of an axis.
pub(super) struct Case {
    pub(super) label: String,
    pub(super) changes: Vec<CaseChange>,
}

/// One override that a sweep applies to the plan: the path of a setting, and its new value.
#[derive(Clone)]
pub(super) struct CaseChange {
    /// The name of the axis under which the plan writes the change.
    pub(super) axis: String,
    /// Where the plan writes the change, for error messages.
    pub(super) written_at: Path,
    /// The path of the setting.
    pub(super) path: String,
    pub(super) value: Toml,
}

impl Axis {
    /// Converts this axis of a sweep to the observer's type, which has only the axis's name and the labels of its values.
    pub(super) fn observed(&self) -> observed::Axis {
        observed::Axis {
            name: self.name.clone(),
            cases: self.cases.iter().map(|case| case.label.clone()).collect(),
        }
    }

    /// Parses one key of `[vary]`: either `"a.path" = [values]`, or a name with a table of cases. Returns `None` if the axis, or each
    /// of its cases, is dropped with `false`.
    pub(super) fn read(path: &Path, name: &str, value: &Toml) -> Result<Option<Self>, PlanError> {
        if name.contains(char::is_control) {
            let reason = format!(
                "an axis is called {name:?}, but a name must have no line breaks or control characters"
            );
            return Err(PlanError::new(path.clone(), reason));
        }
        let cases: Vec<Case> = match value {
            Toml::Array(values) => {
                let setting = name.rsplit('.').next().unwrap_or(name);
                let case = |(index, value): (usize, &Toml)| Case {
                    label: match value {
                        Toml::String(text) => format!("{setting} = {text}"),
                        other => format!("{setting} = {other}"),
                    },
                    changes: vec![CaseChange {
                        axis: name.to_owned(),
                        written_at: path.index(index),
                        path: name.to_owned(),
                        value: value.clone(),
                    }],
                };
                values.iter().enumerate().map(case).collect()
            }
            Toml::Table(cases) => {
                // A plan can drop a case that it inherits through `extends` by setting it to `false`.
                let kept = cases
                    .iter()
                    .filter(|(_, changes)| changes.as_bool() != Some(false));
                let case =
                    |(label, changes): (&String, &Toml)| Case::read(path, name, label, changes);
                kept.map(case).collect::<Result<_, _>>()?
            }
            Toml::Boolean(false) if name != "seeds" => return Ok(None),
            other => {
                let advice = match name {
                    "seeds" => format!("write seed = {{ count = {other} }}"),
                    _ => format!(
                        "if {name:?} is a setting, list its values, like [1, 2, 3]; otherwise give a table of named cases"
                    ),
                };
                let reason = format!("{path} is {other}; {advice}");
                return Err(PlanError::new(path.clone(), reason));
            }
        };
        if cases.is_empty() {
            let all_were_dropped = value.as_table().is_some_and(|cases| !cases.is_empty());
            if all_were_dropped {
                return Ok(None);
            }
            return Err(PlanError::new(path.clone(), format!("{path} has no cases")));
        }
        for change in cases.iter().flat_map(|case| &case.changes) {
            let changed = &change.path;
            let first = changed.split('.').next().unwrap_or(changed);
            if first == SEED || SWEEP_KEYS.contains(&first) {
                let reason = format!(
                    "{path} changes {changed}, which must be the same in every cell; seeds are listed \
                     in vary.seed"
                );
                return Err(PlanError::new(change.written_at.clone(), reason));
            }
        }
        Ok(Some(Self {
            name: name.to_owned(),
            cases,
        }))
    }
}

/// Joins the axes with these `names` into one axis of choices, which has a case for each combination of theirs, and comes first. The plan
/// lists the names at `path`.
pub(super) fn with_choices(
    mut axes: Vec<Axis>,
    path: &Path,
    names: &[Toml],
) -> Result<Vec<Axis>, PlanError> {
    let mut joined = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let Some(place) = axes
            .iter()
            .position(|axis| name.as_str() == Some(&axis.name))
        else {
            let others = Vec::from_iter(axes.iter().map(|axis| axis.name.as_str()));
            let remedy = match &others[..] {
                [] => "list the axes whose cases you choose among, or write [vary.choice] with named cases".to_owned(),
                _ => format!("choose one of: {}", others.join(", ")),
            };
            let reason = format!(
                "{path}[{index}] is {name}, but vary has no further axis of that name; {remedy}"
            );
            let error = PlanError::new(path.index(index), reason);
            return Err(suggested(
                error,
                name.as_str().unwrap_or_default(),
                others.into_iter(),
            ));
        };
        joined.push(axes.remove(place));
    }
    let combination = |number| {
        let cases = joined.iter().zip(case_indices(&joined, number));
        let cases = Vec::from_iter(cases.map(|(axis, case)| &axis.cases[case]));
        Case {
            label: Vec::from_iter(cases.iter().map(|case| case.label.as_str())).join(" · "),
            changes: cases.iter().flat_map(|case| case.changes.clone()).collect(),
        }
    };
    if !joined.is_empty() {
        let count = joined.iter().map(|axis| axis.cases.len()).product();
        let cases = (0..count).map(combination).collect();
        axes.insert(
            0,
            Axis {
                name: CHOICE.to_owned(),
                cases,
            },
        );
    }
    Ok(axes)
}

/// True if some axis of the table `vary` gives the top-level `key` a new value in each of its cases.
pub(super) fn replaces_in_all_cells(vary: &Toml, key: &str) -> bool {
    let axes = vary.as_table().into_iter().flat_map(|axes| axes.values());
    let replaces = |cases: &toml::Table| {
        let mut kept = cases.values().filter(|case| case.is_table()).peekable();
        kept.peek().is_some() && kept.all(|case| case.get(key).is_some())
    };
    vary.get(key).is_some_and(Toml::is_array) || axes.filter_map(Toml::as_table).any(replaces)
}

impl Case {
    /// Parses one named value of a sweep's axis. `label` is its name, and `changes` is the table of settings that it overrides. `name` is
    /// the name of the axis, and `axis` is where the plan defines the axis.
    fn read(axis: &Path, name: &str, label: &str, changes: &Toml) -> Result<Self, PlanError> {
        let case_path = axis.key(label);
        let reason = match changes {
            Toml::Table(changes) => {
                let change = |(path, value): (&String, &Toml)| CaseChange {
                    axis: name.to_owned(),
                    written_at: case_path.key(path),
                    path: path.clone(),
                    value: value.clone(),
                };
                // These words say nothing without the name of the axis.
                let is_bare = ["on", "off", "yes", "no", "true", "false"].contains(&label);
                return Ok(Self {
                    label: if is_bare {
                        format!("{name} = {label}")
                    } else {
                        label.to_owned()
                    },
                    changes: changes.iter().map(change).collect(),
                });
            }
            Toml::Array(_) => format!(
                "{case_path} is a list, but a case is a table of changes; to vary a setting, put its name in quotes: \
                 \"{name}.{label}\" = {changes}"
            ),
            other => format!(
                "{case_path} is {other}, but a case is a table of changes; write it like {label} = \
                 {{ \"replication.r\" = 2 }}"
            ),
        };
        Err(PlanError::new(case_path, reason))
    }
}

/// The index of the case on each axis for the cell with this number. The last axis changes fastest.
pub(super) fn case_indices(axes: &[Axis], mut number: usize) -> Vec<usize> {
    let mut indices = Vec::new();
    for axis in axes.iter().rev() {
        indices.push(number % axis.cases.len());
        number /= axis.cases.len();
    }
    indices.reverse();
    indices
}
