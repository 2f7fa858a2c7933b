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
    holdable: written,
};

struct CasRegister {
    calls: Vec<Access>,
    /// The values that a read returned or a cas expects.
    looked_for: BTreeSet<u32>,
    /// Whether a cas was refused, which a write of any other value can explain.
    has_refusals: bool,
}

#[derive(Clone, Copy)]
enum Access {
    Read(u32),
    RefusedCas(u32),
    Write(u32),
    Cas(u32, u32),
}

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
    let looked_for = calls.iter().filter_map(|access| match access {
        Access::Read(value) | Access::Cas(value, _) => Some(*value),
        Access::Write(_) | Access::RefusedCas(_) => None,
    });
    Box::new(CasRegister {
        looked_for: looked_for.collect(),
        has_refusals: calls.iter().any(|it| matches!(it, Access::RefusedCas(_))),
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
                self.has_refusals || self.looked_for.contains(&value)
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
        self.calls.len() * size_of::<Access>() + self.looked_for.len() * 2 * size_of::<u32>()
    }
}
