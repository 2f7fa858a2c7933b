//! Checks whether a recording of registers is causally consistent, by looking for patterns that must not occur.
//!
//! A process's operations are ordered as it issued them (program order, PO), and a write comes before the reads that returned its
//! value (reads-from, RF). Together they imply the causal order, CO. Three levels are checked:
//!
//! - **CC**: each read is explained by some order of the writes in its causal past.
//! - **CCv**: one order of the writes explains all reads, as with replicas that converge.
//! - **CM**: for each process, one order explains all its reads, as with memories that apply writes one by one.
//!
//! CCv and CM each imply CC, but neither implies the other.
//!
//! Every read orders the writes of its key: the other writes in its past come before the write that it returned. If "past" means
//! the causal past, these pairs are the conflict order, CF. If the past of one process's reads also grows by these pairs, the
//! result is the process's happened-before order, HB.
//!
//! A write of unknown outcome counts only if it was read. It comes after the earlier operations of its process, but not before the later
//! ones: the process did not wait for it. Otherwise a linearizable history could fail to be causal.
//!
//! Reference: Bouajjani, Enea, Guerraoui and Hamza, On verifying causal consistency, POPL 2017, §5 (bad patterns; tables 3 and 4).
//! Departs from it in that CM is checked only at the last operation of each process: whatever comes before an earlier operation
//! comes before the last one too.

mod before;
mod pasts;
mod sessions;

use super::budget::{Budget, UnknownReason};
use crate::recording::{Recording, Value};
use crate::verdict::Verdict;
use before::WriteOrder;
use pasts::CausalPasts;
use sessions::{OperationNode, ReadsFrom, Sessions};

/// The result of checking a recording for causal consistency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CausalReport {
    /// Causal consistency.
    pub cc: Consistency,
    /// Causal convergence.
    pub ccv: Consistency,
    /// Causal memory.
    pub cm: Consistency,
}

/// The result for one consistency level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consistency {
    /// Whether the recording satisfies it.
    pub verdict: Verdict,
    /// A violation, if the verdict is false.
    pub violation: Option<Violation>,
}

/// A forbidden pattern, and the operations that form it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The pattern.
    pub pattern: Pattern,
    /// The operations, as indices in the recording. In a cycle, each comes before the next and the last before the first. Other
    /// patterns list them in order: write and read, or the read's own write, the write in between and the read.
    pub witness: Vec<usize>,
}

/// The patterns that must not occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pattern {
    /// A read returned a value that nobody wrote.
    ThinAirRead,
    /// An operation comes before itself in CO.
    CyclicCo,
    /// A read returned the initial value although a write comes before it in CO.
    WriteCoInitRead,
    /// A read returned a value although, in CO, another write comes after that value's write and before the read.
    WriteCoRead,
    /// CO and CF together have a cycle, so no single order of the writes exists.
    CyclicCf,
    /// A read returned the initial value although a write comes before it in its process's HB.
    WriteHbInitRead,
    /// A process's HB has a cycle, so no order of the writes explains its reads.
    CyclicHb,
}

impl CausalReport {
    /// The consistency levels with their names, weakest first.
    #[must_use]
    pub fn kinds(&self) -> [(&'static str, &Consistency); 3] {
        [("CC", &self.cc), ("CCv", &self.ccv), ("CM", &self.cm)]
    }
}

impl Pattern {
    /// The pattern's name in the paper.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::ThinAirRead => "ThinAirRead",
            Self::CyclicCo => "CyclicCO",
            Self::WriteCoInitRead => "WriteCOInitRead",
            Self::WriteCoRead => "WriteCORead",
            Self::CyclicCf => "CyclicCF",
            Self::WriteHbInitRead => "WriteHBInitRead",
            Self::CyclicHb => "CyclicHB",
        }
    }
}

/// Checks a recording of registers that all start as `initial`. Each value may be written to a register only once. Functions
/// other than `read` and `write` are ignored.
pub fn check(recording: &Recording, initial: &Value, budget: &mut Budget<'_>) -> CausalReport {
    let unknown = |doubt| Consistency {
        verdict: Verdict::Unknown(doubt),
        violation: None,
    };
    let found = |found: Result<Option<Violation>, UnknownReason>| match found {
        Ok(violation) => Consistency {
            verdict: match violation {
                Some(_) => Verdict::False,
                None => Verdict::True,
            },
            violation,
        },
        Err(doubt) => unknown(doubt),
    };
    let all = |consistency: Consistency| CausalReport {
        cc: consistency.clone(),
        ccv: consistency.clone(),
        cm: consistency,
    };
    let (sessions, causal) = match causal(recording, initial, budget) {
        Ok((sessions, Ok(causal))) => (sessions, causal),
        // What violates CC violates CCv and CM as well.
        Ok((_, Err(violation))) => return all(found(Ok(Some(violation)))),
        Err(doubt) => return all(unknown(doubt)),
    };
    CausalReport {
        cc: found(Ok(None)),
        ccv: found(converges(&sessions, &causal, budget)),
        cm: found(is_memory(&sessions, &causal, budget)),
    }
}

/// Returns the sessions and their causal order, or a violation of CC.
fn causal(
    recording: &Recording,
    initial: &Value,
    budget: &mut Budget<'_>,
) -> Result<(Sessions, Result<CausalPasts, Violation>), UnknownReason> {
    let sessions = Sessions::new(recording, initial, budget)?;
    let violation = |pattern, nodes: &[u32]| sessions.violation(pattern, nodes);
    let found = 'found: {
        if let Some(read) = sessions.thin_air {
            let witness = vec![read];
            break 'found Err(Violation {
                pattern: Pattern::ThinAirRead,
                witness,
            });
        }
        let pasts = match CausalPasts::new(&sessions, &WriteOrder::default(), None, budget)? {
            Ok(pasts) => pasts,
            Err(cycle) => break 'found Err(violation(Pattern::CyclicCo, &cycle)),
        };
        for read in sessions.reads() {
            let OperationNode { key, source, .. } = *sessions.node(read);
            budget.spend(sessions.writers(key))?;
            for write in sessions.last_writes(key, pasts.of(read)) {
                match source {
                    ReadsFrom::Initial => {
                        break 'found Err(violation(Pattern::WriteCoInitRead, &[write, read]));
                    }
                    ReadsFrom::Write(own)
                        if own != write && pasts.precedes(&sessions, own, write) =>
                    {
                        break 'found Err(violation(Pattern::WriteCoRead, &[own, write, read]));
                    }
                    ReadsFrom::Write(_) | ReadsFrom::Itself => {}
                }
            }
        }
        Ok(pasts)
    };
    Ok((sessions, found))
}

/// Looks for a violation of CCv.
fn converges(
    sessions: &Sessions,
    causal: &CausalPasts,
    budget: &mut Budget<'_>,
) -> Result<Option<Violation>, UnknownReason> {
    let mut conflicts = WriteOrder::default();
    for read in sessions.reads() {
        budget.spend(sessions.writers(sessions.node(read).key))?;
        conflicts.add_of(sessions, read, causal);
    }
    let cycle = CausalPasts::order(sessions, &conflicts, None, budget)?.err();
    Ok(cycle.map(|cycle| sessions.violation(Pattern::CyclicCf, &cycle)))
}

/// Looks for a violation of CM.
fn is_memory(
    sessions: &Sessions,
    causal: &CausalPasts,
    budget: &mut Budget<'_>,
) -> Result<Option<Violation>, UnknownReason> {
    for last in sessions.lasts() {
        let reads = || sessions.reads_of(last);
        let mut before = WriteOrder::default();
        for read in reads() {
            budget.spend(sessions.writers(sessions.node(read).key))?;
            before.add_of(sessions, read, causal);
        }
        // New pairs extend the pasts, which may imply more pairs.
        let mut grows = before.count() > 0;
        while grows {
            let past = Some(causal.of(last));
            let pasts = match CausalPasts::new(sessions, &before, past, budget)? {
                Ok(pasts) => pasts,
                Err(cycle) => return Ok(Some(sessions.violation(Pattern::CyclicHb, &cycle))),
            };
            let count = before.count();
            for read in reads() {
                let OperationNode { key, source, .. } = *sessions.node(read);
                budget.spend(sessions.writers(key))?;
                if source == ReadsFrom::Initial
                    && let Some(write) = sessions.last_writes(key, pasts.of(read)).next()
                {
                    return Ok(Some(
                        sessions.violation(Pattern::WriteHbInitRead, &[write, read]),
                    ));
                }
                before.add_of(sessions, read, &pasts);
            }
            grows = before.count() > count;
        }
    }
    Ok(None)
}
