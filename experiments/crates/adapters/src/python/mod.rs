//! A whole protocol in Python. Its node is a built-in one, which hands each input to an interpreter and carries out what comes back.

mod interpreter;
mod key_guesser;
mod marshal;
mod node;
mod pickle;
#[cfg(target_os = "linux")]
mod shared_core;
mod value;

use interpreter::{Interpreter, Sources, sources_of};
use node::PythonProtocol;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_console::consent;
use tidemark_console::suggestion::meant;
use tidemark_core::registry::{Entry, OptionError, Options};
use tidemark_core::span::Span;
use tidemark_replica::declaration::{Declaration, DeclaredPromise};
use tidemark_replica::plugin::{self, build_protocol, own_options, schema_with_declaration};
use tidemark_replica::replication::Build;
use xxhash_rust::xxh3::xxh3_64;

/// The replication kind `python`.
pub const ENTRY: Entry<Build> = Entry {
    name: "python",
    about: "a whole protocol of your own, as a class in a Python file",
    promises: &[],
    resolve,
    schema: schema_with_declaration::<PythonOptions>,
    build: build_protocol::<PythonProtocol>,
};

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PythonOptions {
    /// The file, relative to the plan. It defines one subclass of `tidemark.protocol.Protocol`.
    file: String,
    /// Values for the attributes of that class.
    #[serde(default)]
    options: Options,
    /// The source code of the protocol's Python modules. Tidemark fills it in when it resolves the plan.
    #[serde(default)]
    #[schemars(skip)]
    sources: StoredSources,
}

#[derive(Default, Serialize, Deserialize)]
struct StoredSources {
    modules: Sources,
}

impl plugin::Options for PythonOptions {}

impl PythonOptions {
    /// The sources stored in the plan if they belong to `file`, and otherwise those on disk.
    fn sources(&self) -> Result<Sources, String> {
        match self.sources.modules.first() {
            Some([_, file, _]) if *file == self.file => Ok(self.sources.modules.clone()),
            _ => sources_of(&self.file),
        }
    }

    /// The options for Python, each as `[name, JSON text, seconds]`. The seconds are null unless the value is a duration.
    fn with_seconds(&self) -> Value {
        let seconds = |value: &Value| Some(value.as_str()?.parse::<Span>().ok()?.0.as_secs_f64());
        let each = self
            .options
            .iter()
            .map(|(name, value)| json!([name, value.to_string(), seconds(value)]));
        each.collect()
    }
}

/// What a Python protocol's class declares: the default values of its options, the guarantees that it promises, and where it places keys.
#[derive(Deserialize)]
struct ClassDescription {
    options: Options,
    #[serde(flatten)]
    declaration: Declaration,
}

/// Fails unless `name` is one of the guarantees that a protocol can promise. The error suggests the most similar valid name.
fn check_promise_name(name: &str) -> Result<(), String> {
    if DeclaredPromise::deserialize(Value::from(name)).is_ok() {
        return Ok(());
    }
    let names = DeclaredPromise::ALL.map(DeclaredPromise::name);
    let advice = match meant(name, names.iter().map(String::as_str)) {
        Some(closest) => format!("did you mean {closest:?}?"),
        None => format!("choose among {}", names.join(", ")),
    };
    Err(format!("its promise {name:?} is unknown; {advice}"))
}

/// Loads the file, and asks its class for the defaults of its options, its promises and its placement. If no code may run, what a stored
/// plan has recorded of these must do.
fn resolve(table: &Options) -> Result<Options, OptionError> {
    let given: PythonOptions = own_options(table)?;
    if let Err(refusal) = consent::check() {
        let modules = &given.sources.modules;
        // A cell of a sweep may have another protocol than the one that the plan declares.
        let is_its_own = |declared: &Declaration| {
            modules.is_empty() || declared.source_hash == Some(hash_of(modules))
        };
        let declared = Declaration::of(table).filter(is_its_own);
        return declared
            .map(|_| table.clone())
            .ok_or_else(|| OptionError::of("file", refusal.to_string()));
    }
    let file_error =
        |reason: String| OptionError::of("file", format!("file is {:?}, but {reason}", given.file));
    let sources = given.sources().map_err(file_error)?;
    let answer = Interpreter::of_this_thread().and_then(|interpreter| {
        interpreter.ask(&json!(["describe", sources, given.with_seconds()]))
    });
    let mut described = match answer.map_err(file_error)?.as_slice() {
        [kind, Value::String(option), Value::String(reason)] if kind == "bad option" => {
            return Err(OptionError::of(
                format!("options.{option}"),
                format!("{option} {reason}"),
            ));
        }
        [kind, Value::String(reason)] if kind == "error" => {
            return Err(file_error(format!("it cannot be used:\n{reason}")));
        }
        [_, described] => {
            let promises = described["promises"].as_array().into_iter().flatten();
            let mut names = promises.filter_map(Value::as_str);
            names.try_for_each(check_promise_name).map_err(file_error)?;
            ClassDescription::deserialize(described)
                .map_err(|error| file_error(format!("its class is wrong: {error}")))?
        }
        _ => return Err(file_error("Python's answer cannot be read".to_owned())),
    };
    described.declaration.check().map_err(file_error)?;
    // Python writes durations in microseconds. Rewrite them in their usual form.
    for value in described.options.values_mut() {
        if let Some(text) = value.as_str()
            && text.ends_with("us")
            && let Ok(duration) = text.parse::<Span>()
        {
            *value = duration.to_string().into();
        }
    }
    let [_, file, _] = &sources[0];
    let mut resolved = Options::from_iter([
        ("file".to_owned(), file.clone().into()),
        ("options".to_owned(), described.options.into()),
        ("sources".to_owned(), json!({ "modules": sources })),
    ]);
    Declaration {
        source_hash: Some(hash_of(&sources)),
        ..described.declaration
    }
    .write_to(&mut resolved);
    Ok(resolved)
}

fn hash_of(sources: &Sources) -> String {
    let source = Vec::from_iter(sources.iter().map(|[_, _, source]| source.as_str())).join("\0");
    format!("{:016x}", xxh3_64(source.as_bytes()))
}
