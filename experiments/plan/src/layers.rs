//! The layers of a plan: the plans it extends, the plan itself, `[on.<back-end>]` and `--set`, each on top of the one before.

use super::schema;
use super::validation::meanings;
use crate::sources::ProtocolSources;
use std::collections::BTreeMap;
use std::sync::Arc;
use tidemark_support::diagnostic::error::{LocatedError, PlanError, PlanErrors};
use tidemark_support::diagnostic::path::{Path, PathSegment};
use tidemark_support::diagnostic::source::{self, KeyOrValue, Source, SourceKind};
use toml::{Table, Value as Toml};

#[derive(Clone, Debug, Default)]
pub(super) struct Layers {
    pub(super) table: Table,
    /// `None` unless the lowest layer is a result.
    pub(super) sources: Option<ProtocolSources>,
    /// From the lowest to the highest.
    layers: Vec<Layer>,
}

/// A text, or a part of one, that sets a part of the plan.
#[derive(Clone, Debug)]
struct Layer {
    source: Arc<Source>,
    /// The part of the text.
    inside: Path,
    /// The part of the plan.
    root: Path,
    origin: Option<String>,
}

/// A new value for a path of the plan, and where it is written.
#[derive(Clone, Debug)]
pub(super) struct PlanOverride {
    pub(super) source: Arc<Source>,
    /// The part of the text.
    inside: Path,
    pub(super) path: String,
    pub(super) value: Toml,
}

impl Layers {
    pub(super) fn lay(&mut self, source: Arc<Source>, table: Table, origin: Option<String>) {
        if let Some(sources) = &mut self.sources {
            table.values().for_each(|it| sources.forget(it));
        }
        lay_over(&mut self.table, table);
        self.layers.push(Layer {
            source,
            inside: Path::default(),
            root: Path::default(),
            origin,
        });
    }

    pub(super) fn change(&mut self, change: &PlanOverride) -> Result<(), PlanErrors> {
        let PlanOverride {
            source,
            inside,
            path,
            value,
        } = change;
        let changed = path
            .parse::<Path>()
            .map_err(|error| error.to_string())
            .and_then(|root| put(&mut self.table, &root, value.clone()).map(|()| root));
        match changed {
            Ok(root) => {
                self.layers.push(Layer {
                    source: Arc::clone(source),
                    inside: inside.clone(),
                    root,
                    origin: None,
                });
                Ok(())
            }
            Err(reason) => {
                let error = PlanError::new(inside.clone(), reason).of_key();
                Err(in_source(source, error))
            }
        }
    }

    /// A change that the plan itself makes at `place`.
    pub(super) fn written(&self, place: &Path, path: &str, value: Toml) -> PlanOverride {
        let found = self.layers.iter().rev().find_map(|layer| {
            let inside = layer.inside.join(&place.behind(&layer.root)?);
            layer.source.find(&inside, KeyOrValue::Key)?;
            Some((Arc::clone(&layer.source), inside))
        });
        let last = || {
            (
                Arc::clone(&self.layers[self.layers.len() - 1].source),
                place.clone(),
            )
        };
        let (source, inside) = found.unwrap_or_else(last);
        PlanOverride {
            source,
            inside,
            path: path.to_owned(),
            value,
        }
    }

    pub(super) fn locate(&self, errors: Vec<PlanError>) -> PlanErrors {
        let value = serde_json::to_value(&self.table).unwrap_or_default();
        let meanings = meanings(schema::whole(), &value);
        let errors = errors.into_iter();
        let mut errors: Vec<_> = errors.map(|error| self.place(error, &meanings)).collect();
        errors.sort_by(|one, other| one.place().cmp(&other.place()));
        PlanErrors(errors)
    }

    fn place(&self, mut error: PlanError, meanings: &BTreeMap<String, String>) -> LocatedError {
        let lengths = (0..=error.path.steps().len()).rev();
        let mut paths = lengths.map(|length| error.path.first(length).to_string());
        let meaning = paths.find_map(|path| meanings.get(&path));
        error.label = error.label.or_else(|| meaning.cloned());
        let mut path = self.existing(&error.path);
        let mut side = error.side;
        let (layer, span) = loop {
            if let Some(found) = self.find(&path, side) {
                let also = error
                    .also
                    .as_ref()
                    .and_then(|also| self.find(also, KeyOrValue::Value));
                break match also {
                    Some(later) if later.0 > found.0 => later,
                    Some(_) | None => found,
                };
            }
            // A default is not written anywhere, so show its table.
            match path.steps().len() {
                0 => break (self.layers.len() - 1, 0..0),
                length => path = path.first(length - 1),
            }
            side = KeyOrValue::Value;
        };
        let layer = &self.layers[layer];
        LocatedError {
            source: Arc::clone(&layer.source),
            span,
            error,
            origin: layer.origin.clone(),
        }
    }

    /// The longest part of a path that exists.
    fn existing(&self, path: &Path) -> Path {
        let mut place: Option<&Toml> = None;
        for (length, step) in path.steps().iter().enumerate() {
            let next = match (place, step) {
                (None, PathSegment::Key(key)) => self.table.get(key),
                (None, PathSegment::Index(_)) => None,
                (Some(place), PathSegment::Key(key)) => place.get(key),
                (Some(place), PathSegment::Index(index)) => place.get(*index),
            };
            match next {
                Some(_) => place = next,
                None => return path.first(length),
            }
        }
        path.clone()
    }

    /// The last layer that sets a path, or else the last that sets a part of its value, and where in the text.
    fn find(&self, path: &Path, side: KeyOrValue) -> Option<(usize, std::ops::Range<usize>)> {
        let layers = || self.layers.iter().enumerate().rev();
        let whole = layers().find_map(|(index, layer)| {
            let inside = layer.inside.join(&path.behind(&layer.root)?);
            Some((index, layer.source.find(&inside, side)?))
        });
        whole.or_else(|| {
            layers().find_map(|(index, layer)| {
                layer.root.behind(path)?;
                Some((index, layer.source.find(&layer.inside, KeyOrValue::Key)?))
            })
        })
    }
}

pub(super) fn in_source(source: &Arc<Source>, error: PlanError) -> PlanErrors {
    let span = source.find(&error.path, error.side);
    PlanErrors(vec![LocatedError {
        source: Arc::clone(source),
        span: span.unwrap_or(0..0),
        error,
        origin: None,
    }])
}

pub(super) fn parse(source: &Arc<Source>) -> Result<Table, PlanErrors> {
    source.text.parse().map_err(|error: toml::de::Error| {
        let reason = error.message().replace('\n', ", ");
        let span = error.span().unwrap_or(0..0);
        let mistake = PlanError::new(Path::default(), format!("this is not TOML: {reason}"));
        let first = reason.contains("duplicate").then(|| before(source, &span));
        PlanErrors(vec![LocatedError {
            source: Arc::clone(source),
            error: match first.flatten() {
                Some(line) => mistake.help(format!("the first one is on line {line}")),
                None => mistake,
            },
            span,
            origin: None,
        }])
    })
}

/// The last line above this place that begins with the same word.
fn before(source: &Source, span: &std::ops::Range<usize>) -> Option<usize> {
    let word = source.text.get(span.clone())?;
    let (line, _) = source.line_and_column(span.start);
    let above: Vec<_> = source.text.lines().take(line - 1).collect();
    let begins = |line: &&str| {
        let rest = line.trim_start().trim_start_matches('[').strip_prefix(word);
        rest.is_some_and(|rest| {
            !rest.starts_with(|c: char| c.is_alphanumeric() || "-_".contains(c))
        })
    };
    above.iter().rposition(begins).map(|index| index + 1)
}

/// Parses `--set key=value`. A value that is not TOML, such as a bare word, is text. `--set @file` reads `key=value` from a file.
pub(super) fn set(argument: &str) -> Result<PlanOverride, PlanErrors> {
    let source_of = |text: &str| {
        Arc::new(Source::new(
            format!("--set {argument}"),
            text.to_owned(),
            SourceKind::Set,
        ))
    };
    let refuse = |reason| {
        in_source(
            &source_of(argument),
            PlanError::new(Path::default(), reason),
        )
    };
    let text = match argument.strip_prefix('@') {
        Some(file) => source::read(file.as_ref())
            .and_then(|bytes| String::from_utf8(bytes).map_err(std::io::Error::other))
            .map_err(|error| refuse(format!("{file} cannot be read: {error}")))?,
        None => argument.to_owned(),
    };
    let text = text.trim_start_matches('\u{feff}');
    let Some((path, value)) = text.split_once('=') else {
        return Err(refuse(format!(
            "--set {argument:?} is not written as key=value"
        )));
    };
    let source = source_of(text);
    let value = value.trim();
    let parsed: Result<Table, _> = format!("value = {value}").parse();
    if parsed.as_ref().is_ok_and(|table| table.len() > 1) {
        return Err(refuse(
            "it has several keys; give each its own --set".to_owned(),
        ));
    }
    let parsed = parsed.ok().and_then(|mut table| table.remove("value"));
    Ok(PlanOverride {
        source,
        inside: Path::default(),
        path: path.trim().to_owned(),
        value: parsed.unwrap_or_else(|| Toml::String(value.to_owned())),
    })
}

/// Applies changes like those of `--set` to the table of a plan.
pub fn with_settings(table: Table, sets: &[String]) -> Result<Table, PlanErrors> {
    let mut layers = Layers {
        table,
        ..Layers::default()
    };
    sets.iter()
        .try_for_each(|text| layers.change(&set(text)?))?;
    Ok(layers.table)
}

/// Merges tables, but a table of another `kind` or any other value replaces what was there.
fn lay_over(below: &mut Table, above: Table) {
    for (key, value) in above {
        match (below.get_mut(&key), value) {
            (Some(Toml::Table(old)), Toml::Table(new))
                if new
                    .get("kind")
                    .is_none_or(|kind| Some(kind) == old.get("kind")) =>
            {
                lay_over(old, new);
            }
            (_, value) => {
                below.insert(key, value);
            }
        }
    }
}

/// Sets the value at a path. Creates missing tables, but not missing elements of lists.
fn put(table: &mut Table, path: &Path, value: Toml) -> Result<(), String> {
    let (first, rest) = match path.steps() {
        [PathSegment::Key(first), rest @ ..] => (first, rest),
        [] | [PathSegment::Index(_), ..] => return Err(format!("{path} is not a key")),
    };
    if rest.is_empty() {
        lay_over(table, Table::from_iter([(first.clone(), value)]));
        return Ok(());
    }
    let empty = || Toml::Table(Table::new());
    let mut place = table.entry(first.clone()).or_insert_with(empty);
    for (at, step) in rest.iter().enumerate() {
        let here = path.first(at + 1);
        let is_last = at + 1 == rest.len();
        place = match (place, step) {
            (Toml::Table(inner), PathSegment::Key(key)) if is_last => {
                lay_over(inner, Table::from_iter([(key.clone(), value)]));
                return Ok(());
            }
            (Toml::Table(inner), PathSegment::Key(key)) => {
                inner.entry(key.clone()).or_insert_with(empty)
            }
            (Toml::Array(list), PathSegment::Index(index)) => {
                let length = list.len();
                list.get_mut(*index).ok_or_else(|| {
                    format!("{here} has {length} elements, counted from 0, but no element {index}")
                })?
            }
            (Toml::Array(_), PathSegment::Key(key)) => {
                return Err(format!(
                    "{here} is a list; name an element, like {here}[0].{key}"
                ));
            }
            (other, _) => return Err(format!("{here} is {other}, not a table")),
        };
    }
    *place = value;
    Ok(())
}
