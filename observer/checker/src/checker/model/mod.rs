//! The seam of models: which functions the objects of a recording have, and what they do.

mod cas_register;
mod counter;
mod kv_append;
mod register;
mod set;

use crate::recording::{Call, Recorded, Value};

/// A model, and the initial value of its objects.
#[derive(Clone, Debug)]
pub struct Model {
    entry: &'static Entry,
    initial: Value,
}

/// An entry in the list of models, named after its file.
#[derive(Debug)]
pub struct Entry {
    /// The name that `--model` takes.
    pub name: &'static str,
    /// A one-sentence description for tables.
    pub about: &'static str,
    /// The functions that the model supports.
    pub functions: &'static [&'static str],
    /// The initial value of an object, unless the user sets one.
    pub initial: fn() -> Value,
    /// The initial values that an object may have.
    pub begins: Admitted,
    /// The arguments that all functions but `read` accept.
    pub takes: Admitted,
    pub(crate) pending: Pending,
    /// Builds the object of one key from its initial value and its distinct calls.
    pub(crate) object: fn(&Value, &[&Call]) -> Box<dyn Object>,
}

/// A set of allowed values.
#[derive(Clone, Copy, Debug)]
pub struct Admitted {
    /// The values in words: `an integer`.
    pub words: &'static str,
    /// Whether a value is allowed.
    pub admits: fn(&Value) -> bool,
}

/// When a search lets an operation of unknown outcome take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pending {
    /// Just before a read that needs it, since only reads can tell whether it happened.
    WhenRead,
    Anywhere,
}

/// The object of one key, as a search sees it. Calls and states are numbers, and the initial state is 0.
pub(crate) trait Object {
    /// Returns the state after a call, or `None` if the call would have answered differently in this state.
    fn step(&mut self, state: u32, call: u32) -> Option<u32>;

    /// Whether `read` is still possible after `state` if nothing overwrites the object in between.
    fn may_lead(&mut self, state: u32, read: u32) -> bool {
        let _ = (state, read);
        true
    }

    /// Whether the initial state or some call's result allows `read`. May be false only if all other calls are always possible;
    /// otherwise another operation may be the one that cannot be placed.
    fn is_possible(&self, read: u32) -> bool {
        let _ = read;
        true
    }

    /// The calls that make `read` possible in `state` if they take effect just before it. Only for [`Pending::WhenRead`].
    fn help(&mut self, state: u32, read: u32) -> Vec<u32> {
        let _ = (state, read);
        Vec::new()
    }

    /// Whether any operation can tell that `call`, which changes the object, took effect.
    fn is_noticed(&self, call: u32) -> bool {
        let _ = call;
        true
    }

    /// Whether `call` replaces the whole object: it is possible in every state, and its result is always the same.
    fn overwrites(&self, call: u32) -> bool {
        let _ = call;
        false
    }

    fn only_reads(&self, call: u32) -> bool;

    fn bytes(&self) -> usize;
}

/// Why a model cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ModelError {
    /// There is no model of this name.
    #[error("there is no model {name:?}; choose one of: {}", names().join(", "))]
    Unknown {
        /// The name asked for.
        name: String,
    },
    /// The model's objects cannot have this initial value.
    #[error("the initial value is {value}, but for a {model} it must be {begins}")]
    Initial {
        /// The model's name.
        model: &'static str,
        /// The value asked for.
        value: Value,
        /// The values allowed, in words.
        begins: &'static str,
    },
    /// An operation calls a function that the model does not support.
    #[error(
        "a {model} has no function {function:?}; it has: {}",
        functions.join(", ")
    )]
    Function {
        /// The line where the operation begins.
        line: u64,
        /// The model's name.
        model: &'static str,
        /// The function called.
        function: &'static str,
        /// The functions that the model supports.
        functions: &'static [&'static str],
    },
    /// An operation calls a function with an argument that it does not accept.
    #[error("the {function} of a {model} takes {takes}, not {value}")]
    Argument {
        /// The line where the operation begins.
        line: u64,
        /// The model's name.
        model: &'static str,
        /// The function called.
        function: &'static str,
        /// The arguments that it accepts, in words.
        takes: &'static str,
        /// The argument.
        value: Value,
    },
}

impl ModelError {
    /// The line of the file that the error is about, if any.
    #[must_use]
    pub fn line(&self) -> Option<u64> {
        match self {
            Self::Unknown { .. } | Self::Initial { .. } => None,
            Self::Function { line, .. } | Self::Argument { line, .. } => Some(*line),
        }
    }
}

impl Model {
    /// Returns the model called `name`. Its objects start as `initial`, or as the model's default. Fails if either is not allowed.
    pub fn new(name: &str, initial: Option<Value>) -> Result<Self, ModelError> {
        let Some(entry) = ENTRIES.iter().find(|entry| entry.name == name) else {
            let name = name.to_owned();
            return Err(ModelError::Unknown { name });
        };
        let initial = initial.unwrap_or_else(entry.initial);
        if !(entry.begins.admits)(&initial) {
            return Err(ModelError::Initial {
                model: entry.name,
                value: initial,
                begins: entry.begins.words,
            });
        }
        Ok(Self { entry, initial })
    }

    /// The model's entry in [`ENTRIES`].
    #[must_use]
    pub fn entry(&self) -> &'static Entry {
        self.entry
    }

    /// The initial value of its objects.
    #[must_use]
    pub fn initial(&self) -> &Value {
        &self.initial
    }

    /// Whether the model is the plain register, which can only be read and written.
    #[must_use]
    pub fn is_register(&self) -> bool {
        self.entry.name == register::ENTRY.name
    }

    /// Checks that the model supports an operation's function and accepts its arguments.
    pub fn admit(&self, operation: &Recorded) -> Result<(), ModelError> {
        let Entry {
            name: model,
            functions,
            takes,
            ..
        } = self.entry;
        let (line, function) = (operation.line, operation.call.function());
        if !functions.contains(&function) {
            return Err(ModelError::Function {
                line,
                model,
                function,
                functions,
            });
        }
        // What a read returned is not checked: a wrong value is the store's mistake, not the file's.
        let given = match &operation.call {
            Call::Read(_) => [None, None],
            Call::Write(value) | Call::Append(value) | Call::Add(value) => [Some(value), None],
            Call::Cas(from, to) => [Some(from), Some(to)],
        };
        let wrong = given
            .into_iter()
            .flatten()
            .find(|value| !(takes.admits)(value));
        wrong.map_or(Ok(()), |value| {
            Err(ModelError::Argument {
                line,
                model,
                function,
                takes: takes.words,
                value: value.clone(),
            })
        })
    }
}

const ANYTHING: Admitted = Admitted {
    words: "any value",
    admits: |_| true,
};

/// The names of all models.
#[must_use]
pub fn names() -> Vec<&'static str> {
    ENTRIES.iter().map(|entry| entry.name).collect()
}

/// Every model.
pub const ENTRIES: &[Entry] = &[
    register::ENTRY,
    cas_register::ENTRY,
    kv_append::ENTRY,
    counter::ENTRY,
    set::ENTRY,
];
