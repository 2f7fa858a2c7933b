//! The verdict of a judging command: which claims held, which were broken, and which were not judged.
//!
//! A command begins a [`Verdict`] with the [`Incident`]s of its run, and adds every [`Claim`] that applies. The exit code, the lines in
//! the terminal, the report and JSON all come from that one list. A claim holds only with the [`Chances`] that it had to break,
//! and only if no [`MissingObservations`] could break it.

mod chances;
mod claim;
mod conclusion;
mod coverage;
mod incident;
mod missing;
mod reason;
mod render;
mod terminal;
mod verdict;

pub use chances::Chances;
pub use claim::{Claim, ClaimKind, JudgedValue, Status};
pub use conclusion::Conclusion;
pub use coverage::{Answer, Chance, ChanceRow, Coverage, RequestClass};
pub use incident::{Incident, Overload, SHORTEST_TIMEOUT_MS};
pub use missing::{AVOID_OVERWRITES, MissingObservations, MissingValue, ObservationKind};
pub use reason::{NotJudgedReason, ReasonKind};
pub use terminal::{ClaimLine, LineRole};
pub use verdict::{ClaimEntry, ClaimSource, Outcome, Verdict};
