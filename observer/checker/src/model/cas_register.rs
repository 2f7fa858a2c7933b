//! A register with compare-and-set (cas), which writes only if the register holds the expected value. A failed cas changed nothing.

use super::{ANYTHING, ModelEntry, PendingPolicy, SequentialObject, written};
use crate::recording::{Call, Value};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const ENTRY: ModelEntry = ModelEntry {
    name: "cas-register",
    about: "a register with compare-and-set",
    functions: &["read", "write", "cas"],
    initial: || Value::Nil,
    begins: ANYTHING,
    takes: ANYTHING,
    pending: PendingPolicy::Anywhere,
    object,
    reachable_values: written,
};

/// A register with compare-and-set. Its state is the number of the value that it holds; the initial value has number 0.
struct CasRegister {
    calls: Vec<Access>,
    /// The values that a read returned or a cas expects.
    observed_values: BTreeSet<u32>,
    /// True if some cas was refused. A write of any value may then matter, because it can explain the refusal.
    has_refusals: bool,
}

/// A call, with its values replaced by their numbers.
#[derive(Clone, Copy)]
enum Access {
    Read(u32),
    /// A cas that failed because the register did not hold this value.
    RefusedCas(u32),
    Write(u32),
    /// A successful cas, from the first value to the second.
    Cas(u32, u32),
}

/// Builds the register of one key from its initial value and its distinct calls. Gives each distinct value a number.
fn object(initial: &Value, calls: &[&Call]) -> Box<dyn SequentialObject> {
    let mut numbers = BTreeMap::from([(initial, 0)]);
    let mut number = |value| {
        let next = numbers.len() as u32;
        *numbers.entry(value).or_insert(next)
    };
    let accesses = calls.iter().map(|access| match access {
        call if let Some(expected) = call.refused_value() => Access::RefusedCas(number(expected)),
        Call::Read(Some(value)) => Access::Read(number(value)),
        Call::Write(value) => Access::Write(number(value)),
        Call::Cas(from, to) => Access::Cas(number(from), number(to)),
        Call::Read(None) | Call::Append(_) | Call::Add(_) => {
            unreachable!("the model does not support {access}")
        }
    });
    let calls: Vec<_> = accesses.collect();
    let observed_values = calls.iter().filter_map(|access| match access {
        Access::Read(value) | Access::Cas(value, _) => Some(*value),
        Access::Write(_) | Access::RefusedCas(_) => None,
    });
    Box::new(CasRegister {
        observed_values: observed_values.collect(),
        has_refusals: calls
            .iter()
            .any(|access| matches!(access, Access::RefusedCas(_))),
        calls,
    })
}

impl SequentialObject for CasRegister {
    fn step(&mut self, state: u32, call: u32) -> Option<u32> {
        match self.calls[call as usize] {
            Access::Read(value) => (value == state).then_some(state),
            Access::RefusedCas(expected) => (expected != state).then_some(state),
            Access::Write(value) => Some(value),
            Access::Cas(from, to) => (from == state).then_some(to),
        }
    }

    fn is_noticed(&self, call: u32) -> bool {
        match self.calls[call as usize] {
            Access::Read(_) | Access::RefusedCas(_) => true,
            Access::Write(value) | Access::Cas(_, value) => {
                self.has_refusals || self.observed_values.contains(&value)
            }
        }
    }

    fn overwrites(&self, call: u32) -> bool {
        matches!(self.calls[call as usize], Access::Write(_))
    }

    fn only_reads(&self, call: u32) -> bool {
        matches!(
            self.calls[call as usize],
            Access::Read(_) | Access::RefusedCas(_)
        )
    }

    fn bytes(&self) -> usize {
        self.calls.len() * size_of::<Access>() + self.observed_values.len() * 2 * size_of::<u32>()
    }
}
