//! Summaries for the terminal, in at most 100 columns. Those of a run, a sweep and a comparison share one [`Outline`].

mod comparison;
mod measured;
mod run;
mod showdown;

pub use crate::outline::{NextStep, Outline, Verbosity};
pub use crate::terminal::{claims, held_claims, incidents, notes, open_claims};
pub use comparison::{ComparedCell, ComparedResult, ComparisonOverview};
pub use measured::{MeasurementOverview, measured};
pub use run::RunQuestion;
pub use showdown::showdown;
