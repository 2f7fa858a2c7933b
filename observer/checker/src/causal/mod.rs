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

mod clocks;
mod order;
mod pasts;
mod sequential;
mod sessions;

use super::budget::{Budget, UnknownReason};
use crate::recording::{Recording, Value};
use crate::verdict::Verdict;
use order::{Sorter, WriteOrder};
use pasts::CausalPasts;
use sessions::{ReadsFrom, Sessions};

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
    /// Whether the recording satisfies this consistency level.
    pub verdict: Verdict,
    /// A violation, if the verdict is false.
    pub violation: Option<Violation>,
}

/// A forbidden pattern, and the operations that form it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The pattern.
    pub pattern: Pattern,
    /// The operations that form the pattern, as indices in the recording. In a cycle, each comes before the next, and the last before
    /// the first. For a read of the initial value, they are the missed write and the read. For a read of an overwritten value, they are
    /// the write that the read returned, the write that overwrote it, and the read. For a value that nobody wrote, there is only the
    /// read.
    pub witness: Vec<usize>,
}

/// The patterns that must not occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pattern {
    /// A read returned a value that nobody wrote.
    ThinAirRead,
    /// An operation comes before itself in the causal order (CO).
    CyclicCo,
    /// A read returned the initial value although a write of its key comes before it in the causal order (CO).
    WriteCoInitRead,
    /// A read returned an overwritten value: in the causal order (CO), another write lies between that value's write and the read.
    WriteCoRead,
    /// The causal order (CO) and the conflict order (CF) together have a cycle, so no single order of the writes exists.
    CyclicCf,
    /// A read returned the initial value although a write comes before it in its process's happened-before order (HB).
    WriteHbInitRead,
    /// A process's happened-before order (HB) has a cycle, so no order of the writes explains its reads.
    CyclicHb,
}

impl Consistency {
    /// Converts the result of a search for a violation. The consistency level holds if the search ended without finding one.
    fn from_search(search: Result<Option<Violation>, UnknownReason>) -> Self {
        let verdict = match &search {
            Ok(None) => Verdict::True,
            Ok(Some(_)) => Verdict::False,
            Err(reason) => Verdict::Unknown(*reason),
        };
        Self {
            verdict,
            violation: search.ok().flatten(),
        }
    }
}

impl CausalReport {
    /// A report with the same result for all three consistency levels.
    fn uniform(consistency: Consistency) -> Self {
        Self {
            cc: consistency.clone(),
            ccv: consistency.clone(),
            cm: consistency,
        }
    }

    /// The consistency levels with their names, weakest first.
    #[must_use]
    pub fn kinds(&self) -> [(&'static str, &Consistency); 3] {
        [("CC", &self.cc), ("CCv", &self.ccv), ("CM", &self.cm)]
    }
}

impl Pattern {
    /// The pattern's name in "On verifying causal consistency" (Bouajjani et al., POPL 2017).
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
    let sessions = match Sessions::new(recording, initial, budget) {
        Ok(sessions) => sessions,
        Err(reason) => return CausalReport::uniform(Consistency::from_search(Err(reason))),
    };
    // The search for patterns needs a vector clock for every operation. Most correct recordings can do without.
    match sequential::is_shown(recording, &sessions, budget) {
        Ok(true) => return CausalReport::uniform(Consistency::from_search(Ok(None))),
        Ok(false) => {}
        Err(reason) => return CausalReport::uniform(Consistency::from_search(Err(reason))),
    }
    let mut causal_pasts = match check_cc(&sessions, budget) {
        Ok(Ok(causal_pasts)) => causal_pasts,
        // A violation of CC violates CCv and CM as well.
        Ok(Err(violation)) => {
            return CausalReport::uniform(Consistency::from_search(Ok(Some(violation))));
        }
        Err(reason) => return CausalReport::uniform(Consistency::from_search(Err(reason))),
    };
    CausalReport {
        cc: Consistency::from_search(Ok(None)),
        ccv: Consistency::from_search(find_ccv_violation(&sessions, &causal_pasts, budget)),
        cm: Consistency::from_search(find_cm_violation(&sessions, &mut causal_pasts, budget)),
    }
}

/// Checks causal consistency (CC). Returns the causal past of every operation if CC holds, and otherwise a violation.
fn check_cc<'a>(
    sessions: &'a Sessions,
    budget: &mut Budget<'_>,
) -> Result<Result<CausalPasts<'a>, Violation>, UnknownReason> {
    if let Some(read) = sessions.thin_air_read {
        return Ok(Err(Violation {
            pattern: Pattern::ThinAirRead,
            witness: vec![read],
        }));
    }
    let pasts = match CausalPasts::new(sessions, budget)? {
        Ok(pasts) => pasts,
        Err(cycle) => return Ok(Err(sessions.violation(Pattern::CyclicCo, &cycle))),
    };

    // No read may return a value that was overwritten within its own causal past.
    for read in sessions.reads() {
        for write in pasts.rivals(read, budget)? {
            match sessions.node(read).source {
                ReadsFrom::Initial => {
                    return Ok(Err(
                        sessions.violation(Pattern::WriteCoInitRead, &[write, read])
                    ));
                }
                ReadsFrom::Write(returned) if pasts.precedes(returned, write) => {
                    let witness = [returned, write, read];
                    return Ok(Err(sessions.violation(Pattern::WriteCoRead, &witness)));
                }
                ReadsFrom::Write(_) | ReadsFrom::Itself => {}
            }
        }
    }
    Ok(Ok(pasts))
}

/// Looks for a violation of causal convergence (CCv). Each read implies an order between writes of its key. CCv is violated if these orders
/// and the causal order together have a cycle.
fn find_ccv_violation(
    sessions: &Sessions,
    causal: &CausalPasts<'_>,
    budget: &mut Budget<'_>,
) -> Result<Option<Violation>, UnknownReason> {
    let mut conflicts = WriteOrder::default();
    for read in sessions.reads() {
        if let ReadsFrom::Write(returned) = sessions.node(read).source {
            conflicts.add(&causal.rivals(read, budget)?, returned, budget)?;
        }
    }
    let cycle = Sorter::new(sessions)
        .sort(sessions, &conflicts, sessions.numbers(), budget)?
        .err();
    Ok(cycle.map(|cycle| sessions.violation(Pattern::CyclicCf, &cycle)))
}

/// Looks for a violation of causal memory (CM): a process whose reads no single order of the writes explains. CC must hold.
fn find_cm_violation(
    sessions: &Sessions,
    pasts: &mut CausalPasts<'_>,
    budget: &mut Budget<'_>,
) -> Result<Option<Violation>, UnknownReason> {
    for last in sessions.last_operations() {
        pasts.retract();
        let mut write_order = WriteOrder::default();
        // New pairs extend the pasts, which may imply more pairs.
        loop {
            let count = write_order.count();
            for read in sessions.reads_in_session_of(last) {
                let rivals = pasts.rivals(read, budget)?;
                if let ReadsFrom::Write(returned) = sessions.node(read).source {
                    write_order.add(&rivals, returned, budget)?;
                } else if let Some(write) = rivals.first() {
                    return Ok(Some(
                        sessions.violation(Pattern::WriteHbInitRead, &[*write, read]),
                    ));
                }
            }
            if write_order.count() == count {
                break;
            }
            if let Some(cycle) = pasts.extend(&write_order, last, budget)? {
                return Ok(Some(sessions.violation(Pattern::CyclicHb, &cycle)));
            }
        }
    }
    Ok(None)
}
