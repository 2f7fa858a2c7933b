//! The updates that `tidemark update` and the shell offer.

use bytes::Bytes;
use tidemark_core::span::Span;
use tidemark_replica::request::{
    Condition, ConditionalPut, Expiry, ListEnd, ListUpdate, MapUpdate, SetUpdate, Update,
};

#[derive(clap::Subcommand)]
pub(super) enum Command {
    /// Compare and set: write a value if the key holds the expected one. Prints what it held.
    Cas {
        /// The key.
        key: String,
        /// The value that the key must hold.
        expected: String,
        /// The new value.
        value: String,
    },
    /// Write a value if the key holds none. Prints what it held.
    PutIfAbsent(Assignment),
    /// Write a value. Prints what the key held.
    Swap(Assignment),
    /// Delete a key and print its last value.
    Take(KeyArgument),
    /// Append text to a value.
    Append(KeyAndValue),
    /// Make a key expire.
    Expire {
        /// The key.
        key: String,
        /// How long it lives from now on, like 10s.
        after: Span,
    },
    /// Remove the expiry of a key.
    Persist(KeyArgument),
    /// Write a last-write-wins register.
    Register(KeyAndValue),
    /// Add to a counter.
    Incr {
        /// The key.
        key: String,
        /// What to add; it may be negative.
        #[arg(default_value_t = 1, allow_negative_numbers = true)]
        amount: i64,
    },
    /// Add members to a set.
    SetAdd(KeyAndItems),
    /// Remove members from a set.
    SetRemove(KeyAndItems),
    /// Write a field of a map.
    MapPut {
        /// The key.
        key: String,
        /// The field.
        field: String,
        /// Its new value.
        value: String,
    },
    /// Remove fields from a map.
    MapRemove(KeyAndItems),
    /// Add to the number in a field of a map.
    MapIncr {
        /// The key.
        key: String,
        /// The field.
        field: String,
        /// What to add; it may be negative.
        #[arg(default_value_t = 1, allow_negative_numbers = true)]
        amount: i64,
    },
    /// Add elements at the back of a list.
    ListPush {
        #[command(flatten)]
        elements: KeyAndItems,
        #[command(flatten)]
        side: EndArgument,
    },
    /// Remove the element at the back of a list, and print it.
    ListPop {
        /// The key.
        key: String,
        #[command(flatten)]
        side: EndArgument,
    },
    /// Send a command to a histogram, or to a data type of your own. Prints the reply.
    #[command(name = "command")]
    OfDataType {
        /// The type and its command, like histogram.record or histogram.percentiles.
        name: String,
        /// The key.
        key: String,
        /// The command's arguments, like the numbers to record, or percentiles from 0 to 100. Put `--` before one like -1e-5.
        #[arg(allow_negative_numbers = true)]
        arguments: Vec<String>,
    },
}

#[derive(clap::Args)]
pub(super) struct KeyArgument {
    /// The key.
    key: String,
}

#[derive(clap::Args)]
pub(super) struct KeyAndValue {
    /// The key.
    key: String,
    /// The value, as text.
    value: String,
}

#[derive(clap::Args)]
pub(super) struct Assignment {
    #[command(flatten)]
    valued: KeyAndValue,
    /// How long the value lives, like 10s; by default for ever.
    #[arg(long, value_name = "TIME")]
    expire: Option<Span>,
}

#[derive(clap::Args)]
pub(super) struct KeyAndItems {
    /// The key.
    key: String,
    /// One or more members, fields or elements.
    #[arg(required = true)]
    items: Vec<String>,
}

#[derive(clap::Args)]
pub(super) struct EndArgument {
    /// Use the front of the list instead of the back.
    #[arg(long)]
    front: bool,
}

impl Command {
    /// The key and the update that the command asks for.
    pub(super) fn into_update(self) -> (String, Update) {
        match self {
            Self::Cas {
                key,
                expected,
                value,
            } => (
                key,
                Update::compare_and_set(Some(expected.into()), value.into()),
            ),
            Self::PutIfAbsent(assignment) => assignment.into_update(Condition::Absent),
            Self::Swap(assignment) => assignment.into_update(Condition::Always),
            Self::Take(KeyArgument { key }) => (key, Update::Take),
            Self::Append(KeyAndValue { key, value }) => (key, Update::Append(value.into())),
            Self::Expire { key, after } => (key, Update::Expire(after.0)),
            Self::Persist(KeyArgument { key }) => (key, Update::Persist),
            Self::Register(KeyAndValue { key, value }) => (key, Update::Register(value.into())),
            Self::Incr { key, amount } => (key, Update::Increment(amount)),
            Self::SetAdd(KeyAndItems { key, items }) => {
                (key, Update::Set(SetUpdate::Add(bytes(items))))
            }
            Self::SetRemove(KeyAndItems { key, items }) => {
                (key, Update::Set(SetUpdate::Remove(bytes(items))))
            }
            Self::MapPut { key, field, value } => {
                let fields = vec![(field.into(), value.into())];
                (key, Update::Map(MapUpdate::Put(fields)))
            }
            Self::MapRemove(KeyAndItems { key, items }) => {
                (key, Update::Map(MapUpdate::Remove(bytes(items))))
            }
            Self::MapIncr { key, field, amount } => {
                (key, Update::Map(MapUpdate::Increment(field.into(), amount)))
            }
            Self::ListPush { elements, side } => {
                let push = ListUpdate::Push(side.end(), bytes(elements.items));
                (elements.key, Update::List(push))
            }
            Self::ListPop { key, side } => (key, Update::List(ListUpdate::Pop(side.end(), 1))),
            Self::OfDataType {
                name,
                key,
                arguments,
            } => {
                let arguments = bytes(arguments);
                (key, Update::Command { name, arguments })
            }
        }
    }
}

impl Assignment {
    fn into_update(self, condition: Condition) -> (String, Update) {
        let assign = ConditionalPut {
            value: self.valued.value.into(),
            condition,
            expiry: self
                .expire
                .map_or(Expiry::Never, |after| Expiry::After(after.0)),
        };
        (self.valued.key, Update::Swap(assign))
    }
}

impl EndArgument {
    fn end(&self) -> ListEnd {
        if self.front {
            ListEnd::Front
        } else {
            ListEnd::Back
        }
    }
}

fn bytes(items: Vec<String>) -> Vec<Bytes> {
    items.into_iter().map(Bytes::from).collect()
}
