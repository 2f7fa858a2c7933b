//! A first CRDT: a set in which an addition wins against a concurrent removal.
//!
//! Reference: Shapiro, Preguiça, Baquero, Zawirski, A comprehensive study of convergent and commutative replicated data types, 2011,
//! §3.3.5 (observed-remove set). Departs from it: a version vector takes the place of tombstones.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use tidemark::strategy::{Author, Bytes, Crdt, DataType, Value};

/// The state of one key.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Idea {
    /// The additions that no command has removed or replaced.
    additions: BTreeSet<Addition>,
    /// How many additions of each actor this state has seen.
    seen: BTreeMap<u64, u64>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Addition {
    member: String,
    actor: u64,
    number: u64,
}

#[derive(Deserialize)]
pub(crate) enum Command {
    Add(String),
    Remove(String),
}

impl DataType for Idea {
    type Command = Command;

    /// Replies with the number of members.
    fn apply(&mut self, command: Command, author: Author) -> Result<Vec<Bytes>, String> {
        let (Command::Add(member) | Command::Remove(member)) = &command;
        self.additions.retain(|addition| addition.member != *member);
        if let Command::Add(member) = command {
            let number = self.seen.entry(author.actor).or_default();
            *number += 1;
            self.additions.insert(Addition {
                member,
                actor: author.actor,
                number: *number,
            });
        }
        Ok(vec![self.members().len().to_string().into()])
    }

    fn value(&self) -> Value {
        Value::Set(self.members().into_iter().collect())
    }
}

impl Crdt for Idea {
    fn merge(&mut self, mut other: Self) {
        // A state that has seen an addition but lacks it has removed it.
        self.additions
            .retain(|addition| other.additions.contains(addition) || !addition.is_in(&other.seen));
        other
            .additions
            .retain(|addition| !addition.is_in(&self.seen));
        self.additions.extend(other.additions);
        for (actor, number) in other.seen {
            let seen = self.seen.entry(actor).or_default();
            *seen = number.max(*seen);
        }
    }
}

impl Idea {
    fn members(&self) -> BTreeSet<Bytes> {
        let members = self
            .additions
            .iter()
            .map(|addition| addition.member.clone().into());
        members.collect()
    }
}

impl Addition {
    /// True if the version vector `seen` covers this addition.
    fn is_in(&self, seen: &BTreeMap<u64, u64>) -> bool {
        seen.get(&self.actor) >= Some(&self.number)
    }
}
