//! A whole protocol in Python. Its node is a built-in one, which hands each input to an interpreter and carries out what comes back.

mod interpreter;
mod node;
mod value;

use interpreter::{Interpreter, Sources, sources_of};
use node::PythonProtocol;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_core::registry::{Entry, OptionError, Options};
use tidemark_core::span::Span;
use tidemark_replica::declaration::Declaration;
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
    /// Only a resolved plan has them.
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
    /// The sources that the plan holds of its file, or else those on disk.
    fn sources(&self) -> Result<Sources, String> {
        match self.sources.modules.first() {
            Some([_, file, _]) if *file == self.file => Ok(self.sources.modules.clone()),
            _ => sources_of(&self.file),
        }
    }

    /// The options for Python, each with its seconds if it is a time.
    fn with_seconds(&self) -> Value {
        let seconds = |value: &Value| Some(value.as_str()?.parse::<Span>().ok()?.0.as_secs_f64());
        let each = self
            .options
            .iter()
            .map(|(name, value)| json!([name, value.to_string(), seconds(value)]));
        each.collect()
    }
}

/// What the class says about itself.
#[derive(Deserialize)]
struct ClassDescription {
    options: Options,
    #[serde(flatten)]
    declaration: Declaration,
}

/// Loads the file, and asks its class for the defaults of its options, its promises and its placement.
fn resolve(table: &Options) -> Result<Options, OptionError> {
    let given: PythonOptions = own_options(table)?;
    let of_file =
        |reason: String| OptionError::of("file", format!("file is {:?}, but {reason}", given.file));
    let sources = given.sources().map_err(of_file)?;
    let answer = Interpreter::of_this_thread()
        .and_then(|it| it.ask(&json!(["describe", sources, given.with_seconds()])));
    let mut described = match answer.map_err(of_file)?.as_slice() {
        [kind, Value::String(option), Value::String(reason)] if kind == "bad option" => {
            return Err(OptionError::of(
                format!("options.{option}"),
                format!("{option} {reason}"),
            ));
        }
        [kind, Value::String(reason)] if kind == "error" => {
            return Err(of_file(format!("it cannot be used:\n{reason}")));
        }
        [_, described] => ClassDescription::deserialize(described)
            .map_err(|error| of_file(format!("its class is wrong: {error}")))?,
        _ => return Err(of_file("Python's answer cannot be read".to_owned())),
    };
    described.declaration.check().map_err(of_file)?;
    // Python writes its times in microseconds.
    for value in described.options.values_mut() {
        let time = value
            .as_str()
            .filter(|it| it.ends_with("us"))
            .and_then(|it| it.parse::<Span>().ok());
        *value = time.map_or_else(|| value.take(), |it| it.to_string().into());
    }
    let mut resolved = Options::from_iter([
        ("file".to_owned(), sources[0][1].clone().into()),
        ("options".to_owned(), described.options.into()),
        ("sources".to_owned(), json!({ "modules": sources })),
    ]);
    let source = Vec::from_iter(sources.iter().map(|it| it[2].as_str())).join("\0");
    let source_hash = Some(format!("{:016x}", xxh3_64(source.as_bytes())));
    Declaration {
        source_hash,
        ..described.declaration
    }
    .write_to(&mut resolved);
    Ok(resolved)
}
