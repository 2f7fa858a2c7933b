//! The layers of a plan: the plans it extends, the plan itself, `[on.<back-end>]` and `--set`, each on top of the one before.

mod inheritance;

use crate::schema;
use crate::schema::validation::meanings;
use crate::source::files::FileFinder;
use crate::source::sources::ProtocolSources;
use crate::source::syntax::SyntaxMistake;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tidemark_console::diagnostic::error::{LocatedError, PlanError, PlanErrors};
use tidemark_console::diagnostic::path::{Path, PathSegment};
use tidemark_console::diagnostic::source::{self, KeyOrValue, Source, SourceKind};
use tidemark_store_interface::without_passwords;
use toml::{Table, Value as Toml};

/// A plan merged from several texts. It remembers which text set which part, so that errors can point at their source.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layers {
    /// The result of merging all layers.
    pub(crate) table: Table,
    /// The Python sources stored with the plan; `None` unless the lowest layer comes from a folder of results.
    pub(crate) sources: Option<ProtocolSources>,
    /// True if a layer is a result, or a file among results, such as a counterexample.
    pub(crate) is_from_results: bool,
    /// Where the files are that `table` names.
    pub(crate) finder: FileFinder,
    /// The built-in plan or the result on which the user's own files build; `None` if they build on neither.
    pub(crate) base: Option<Arc<BasePlan>>,
    /// The layers, from the lowest to the highest. A higher layer overrides a lower one.
    layers: Vec<Layer>,
}

/// A plan that the user has not written, merged with the plans that it extends.
#[derive(Debug)]
pub(crate) struct BasePlan {
    pub(crate) name: String,
    pub(crate) table: Table,
}

/// A text, or a part of one, that sets a part of the plan.
#[derive(Clone, Debug)]
struct Layer {
    source: Arc<Source>,
    /// Where the layer's value is in the text of `source`.
    source_path: Path,
    /// The part of the plan that the layer sets.
    root: Path,
    /// If another plan extends this layer's plan, a note for error messages that says where it does so; otherwise `None`.
    origin: Option<String>,
}

impl Layer {
    /// Where the layer's text has the key or the value of a path of the plan; `None` if the layer does not set that whole value.
    fn span_of(&self, path: &Path, side: KeyOrValue) -> Option<std::ops::Range<usize>> {
        let source_path = self.source_path.join(&path.behind(&self.root)?);
        self.source.find(&source_path, side)
    }
}

/// A new value for a path of the plan, and where it is written.
#[derive(Clone, Debug)]
pub(crate) struct PlanOverride {
    pub(crate) source: Arc<Source>,
    /// Where the change is written in the text of `source`.
    source_path: Path,
    pub(crate) path: String,
    pub(crate) value: Toml,
}

impl PlanOverride {
    /// True if `path` is the place in its source at which the change is written.
    pub(crate) fn is_written_at(&self, path: &Path) -> bool {
        self.source_path == *path
    }

    /// Where the change's value is in the text of its source.
    pub(crate) fn span(&self) -> Option<std::ops::Range<usize>> {
        self.source.find(&self.source_path, KeyOrValue::Value)
    }
}

impl Layers {
    /// Creates an empty stack of layers, for a plan whose file names are relative to `plan_folder`.
    pub(crate) fn new(plan_folder: PathBuf) -> Self {
        Self {
            finder: FileFinder::new(plan_folder),
            ..Self::default()
        }
    }

    /// Makes the plan use the current contents of each file that `layer` names. To do so, it forgets the hash and the source code that an
    /// earlier run stored for that file.
    pub(crate) fn use_current_files(&mut self, layer: &Table) {
        self.finder.add_layer(layer);
        if let Some(sources) = &mut self.sources {
            for value in layer.values() {
                sources.forget(value);
            }
        }
    }

    /// Merges the table of a whole file on top of the layers so far. `origin` says which file extends this one.
    pub(crate) fn push_file(&mut self, source: Arc<Source>, table: Table, origin: Option<String>) {
        self.use_current_files(&table);
        merge_into(&mut self.table, table);
        self.layers.push(Layer {
            source,
            source_path: Path::default(),
            root: Path::default(),
            origin,
        });
    }

    /// Applies one override as a new layer. Fails if its path is malformed, or does not fit the plan.
    pub(crate) fn change(&mut self, change: &PlanOverride) -> Result<(), PlanErrors> {
        let PlanOverride {
            source,
            source_path,
            path,
            value,
        } = change;
        let changed = path
            .parse::<Path>()
            .map_err(|error| error.to_string())
            .and_then(|root| set_at_path(&mut self.table, &root, value.clone()).map(|()| root));
        match changed {
            Ok(root) => {
                self.layers.push(Layer {
                    source: Arc::clone(source),
                    source_path: source_path.clone(),
                    root,
                    origin: None,
                });
                Ok(())
            }
            Err(reason) => {
                let error = PlanError::new(source_path.clone(), reason).of_key();
                Err(error_in_source(source, error))
            }
        }
    }

    /// Creates an override that sets `path` to `value`, for a change that is written at `place` in the plan itself, as under `[vary]` or
    /// `[on]`.
    pub(crate) fn override_at(&self, place: &Path, path: &str, value: Toml) -> PlanOverride {
        let defining_layer = self.layers.iter().rev().find_map(|layer| {
            let source_path = layer.source_path.join(&place.behind(&layer.root)?);
            layer.source.find(&source_path, KeyOrValue::Key)?;
            Some((Arc::clone(&layer.source), source_path))
        });
        let top_layer = || {
            (
                Arc::clone(&self.layers[self.layers.len() - 1].source),
                place.clone(),
            )
        };
        let (source, source_path) = defining_layer.unwrap_or_else(top_layer);
        PlanOverride {
            source,
            source_path,
            path: path.to_owned(),
            value,
        }
    }

    /// Finds where in the source texts each error is, and sorts the errors by that position.
    pub(crate) fn locate(&self, errors: Vec<PlanError>) -> PlanErrors {
        let value = serde_json::to_value(&self.table).unwrap_or_default();
        let meanings = meanings(schema::whole(), &value);
        let with_note = |error: &PlanError| match self.inheritance_note(error, &errors) {
            Some(note) => error.clone().and_help(&note),
            None => error.clone(),
        };
        let mut errors: Vec<_> = (errors.iter().map(with_note))
            .map(|error| self.locate_error(error, &meanings))
            .collect();
        errors.sort_by(|a, b| a.place().cmp(&b.place()));
        PlanErrors(errors)
    }

    /// Finds the source text and the span in it that an error points at. If the error has no label to print beside that span, `meanings`
    /// supplies the description of the plan's key as the label.
    fn locate_error(
        &self,
        mut error: PlanError,
        meanings: &BTreeMap<String, String>,
    ) -> LocatedError {
        let lengths = (0..=error.path.steps().len()).rev();
        let mut paths = lengths.map(|length| error.path.first(length).to_string());
        let meaning = paths.find_map(|path| meanings.get(&path));
        error.label = error.label.or_else(|| meaning.cloned());
        let mut path = self.existing_prefix(&error.path);
        let mut side = error.side;
        let Location { layer, span } = loop {
            if let Some(location) = self.find(&path, side) {
                // If two keys conflict, point at the one that was set last, such as the one on the command line.
                let other_key = error
                    .also
                    .as_ref()
                    .and_then(|also| self.find(also, KeyOrValue::Value));
                break match other_key {
                    Some(other_key) if other_key.layer > location.layer => other_key,
                    Some(_) | None => location,
                };
            }
            // A default is not written anywhere, so show its table.
            match path.steps().len() {
                0 => {
                    break Location {
                        layer: self.layers.len() - 1,
                        span: 0..0,
                    };
                }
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

    /// The longest prefix of `path` that exists in the merged plan.
    fn existing_prefix(&self, path: &Path) -> Path {
        let mut parent: Option<&Toml> = None;
        for (length, step) in path.steps().iter().enumerate() {
            let next = match (parent, step) {
                (None, PathSegment::Key(key)) => self.table.get(key),
                (None, PathSegment::Index(_)) => None,
                (Some(parent), PathSegment::Key(key)) => parent.get(key),
                (Some(parent), PathSegment::Index(index)) => parent.get(*index),
            };
            match next {
                Some(_) => parent = next,
                None => return path.first(length),
            }
        }
        path.clone()
    }

    /// The number of the highest layer that sets `path`, counted from the lowest.
    pub(crate) fn layer_of(&self, path: &Path) -> Option<usize> {
        Some(self.find(path, KeyOrValue::Value)?.layer)
    }

    /// Where `path` is written: in the highest layer that sets it, or else in the highest layer that sets a part of its value.
    fn find(&self, path: &Path, side: KeyOrValue) -> Option<Location> {
        let layers = || self.layers.iter().enumerate().rev();
        let sets_whole_value = layers().find_map(|(index, layer)| {
            let span = layer.span_of(path, side)?;
            Some(Location { layer: index, span })
        });
        sets_whole_value.or_else(|| {
            layers().find_map(|(index, layer)| {
                layer.root.behind(path)?;
                let span = layer.source.find(&layer.source_path, KeyOrValue::Key)?;
                Some(Location { layer: index, span })
            })
        })
    }
}

/// A position in the source text of one layer.
struct Location {
    /// The index of the layer.
    layer: usize,
    /// The range of bytes in the layer's text.
    span: std::ops::Range<usize>,
}

/// Attaches an error to its position in one source text.
pub(crate) fn error_in_source(source: &Arc<Source>, error: PlanError) -> PlanErrors {
    let span = source.find(&error.path, error.side);
    PlanErrors(vec![LocatedError {
        source: Arc::clone(source),
        span: span.unwrap_or(0..0),
        error,
        origin: None,
    }])
}

/// Parses a source text as TOML. The error for a duplicate key also says where the first one is.
pub(crate) fn parse(source: &Arc<Source>) -> Result<Table, PlanErrors> {
    source.text.parse().map_err(|error: toml::de::Error| {
        let reason = error.message().replace('\n', ", ");
        let span = error.span().unwrap_or(0..0);
        let refuse =
            |reason: &str| PlanError::new(Path::default(), format!("this is not TOML: {reason}"));
        let first = reason
            .contains("duplicate")
            .then(|| earlier_line_with_same_key(source, &span));
        PlanErrors(vec![LocatedError {
            source: Arc::clone(source),
            error: match (first.flatten(), SyntaxMistake::at(source, span.start)) {
                (Some(line), _) => refuse(&reason).help(format!("the first one is on line {line}")),
                (None, Some(mistake)) => refuse(&mistake.reason).help(mistake.remedy),
                (None, None) => refuse(&reason),
            },
            span,
            origin: None,
        }])
    })
}

/// The number of the nearest line above `span` that begins with the key or table name in `span`.
fn earlier_line_with_same_key(source: &Source, span: &std::ops::Range<usize>) -> Option<usize> {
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
pub(crate) fn parse_set(argument: &str) -> Result<PlanOverride, PlanErrors> {
    let source_of = |text: &str| {
        Arc::new(Source::new(
            format!("--set {argument}"),
            text.to_owned(),
            SourceKind::Set,
        ))
    };
    let refuse = |reason| {
        error_in_source(
            &source_of(argument),
            PlanError::new(Path::default(), reason),
        )
    };
    let text = match argument.strip_prefix('@') {
        Some(file) => source::read(file.as_ref())
            .map_err(|error| refuse(format!("{file} cannot be read: {error}")))?,
        None => argument.to_owned(),
    };
    let Some((path, value)) = text.split_once('=') else {
        return Err(refuse(format!(
            "--set {argument:?} is not written as key=value; write it like --set replication.r=2"
        )));
    };
    let source = source_of(&text);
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
        source_path: Path::default(),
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
    for text in sets {
        layers.change(&parse_set(text)?)?;
    }
    Ok(layers.table)
}

/// Merges `above` into `below`, table by table. A table with a different `kind`, and any value that is not a table, replaces the old
/// value.
fn merge_into(below: &mut Table, above: Table) {
    for (key, value) in above {
        match (below.get_mut(&key), value) {
            (Some(Toml::Table(old)), Toml::Table(new))
                if new
                    .get("kind")
                    .is_none_or(|kind| Some(kind) == old.get("kind")) =>
            {
                merge_into(old, new);
            }
            (_, value) => {
                below.insert(key, value);
            }
        }
    }
}

/// Sets the value at a path. Creates missing tables, but not missing elements of lists.
fn set_at_path(table: &mut Table, path: &Path, value: Toml) -> Result<(), String> {
    let (first, rest) = match path.steps() {
        [PathSegment::Key(first), rest @ ..] => (first, rest),
        [] | [PathSegment::Index(_), ..] => return Err(format!("{path} is not a key")),
    };
    if rest.is_empty() {
        merge_into(table, Table::from_iter([(first.clone(), value)]));
        return Ok(());
    }
    let empty = || Toml::Table(Table::new());
    let mut place = table.entry(first.clone()).or_insert_with(empty);
    for (position, step) in rest.iter().enumerate() {
        let here = path.first(position + 1);
        let is_last = position + 1 == rest.len();
        // A stored plan spells out its constant service time, in whose place a path like `sim.service.exponential` puts a distribution.
        if place.is_str() && here == Path::default().key("sim").key("service") {
            *place = empty();
        }
        place = match (place, step) {
            (Toml::Table(inner), PathSegment::Key(key)) if is_last => {
                merge_into(inner, Table::from_iter([(key.clone(), value)]));
                return Ok(());
            }
            (Toml::Table(inner), PathSegment::Key(key)) => {
                inner.entry(key.clone()).or_insert_with(empty)
            }
            (Toml::Array(list), PathSegment::Index(index)) => {
                let last = list.len().checked_sub(1);
                list.get_mut(*index).ok_or_else(|| match last {
                    Some(last) => format!(
                        "there is no {here}[{index}]; elements are counted from 0, and the last is {here}[{last}]"
                    ),
                    None => format!("there is no {here}[{index}], because {here} is empty; set the whole list"),
                })?
            }
            (Toml::Array(list), PathSegment::Key(key)) => {
                // A key that the first element lacks may rule that element out, as `loss` does beside `latency`.
                let is_new = list.first().is_none_or(|first| first.get(key).is_none());
                let whole = format!(", or set the whole list, like {here}=[{{ {key} = {value} }}]");
                let whole = if is_new && is_last { &whole } else { "" };
                return Err(format!(
                    "{here} is a list; change an element, like {here}[0].{key}{whole}"
                ));
            }
            (other, _) => return Err(format!("{here} is {other}, not a table")),
        };
    }
    *place = value;
    Ok(())
}

/// True if a setting, written as `key=value`, gives a password to another store or to a command.
pub(crate) fn has_password(set: &str) -> bool {
    let pairs = Vec::from_iter(
        set.split('=')
            .map(|part| part.trim_matches([' ', '"', '\''])),
    )
    .join("=");
    let words = pairs.split([' ', ',', '[', ']', '"', '\'']);
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()).map(str::to_owned));
    let is_for_program = ["system", "command"].iter().any(|key| set.contains(key));
    is_for_program && without_passwords(&words) != words
}
