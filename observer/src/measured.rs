//! Every number that the report, the plots and the terminal show for a run. Written to `metrics.json`.
//!
//! This module only gathers the names. Each curve and list is defined beside the [metric](crate::metric) that computes it.

pub use crate::figures_of_run::{DERIVED_GOODPUT, Figures};
pub use crate::metric::causes::{CauseRow, Causes, CureRow};
pub use crate::metric::convergence::LAST_READS;
pub use crate::metric::exposure::FaultFigures;
pub use crate::metric::failures::FailureRow;
pub use crate::metric::freshness::{Arrivals, Freshness, PROBABILITIES, TVisibility, ZERO_AGE_MS};
pub use crate::metric::gaps::GapFigures;
pub use crate::metric::latency::LatencyCurve;
pub use crate::metric::lifecycle::LossEpisode;
pub use crate::metric::members::MemberChange;
pub use crate::metric::multi_key::{AnomalyCauseRow, AnomalyFigures, MultiKeyFigures};
pub use crate::metric::per_node::NodeRequests;
pub use crate::metric::sessions::{Guarantee, SessionShare};
pub use crate::metric::siblings::SiblingCount;
pub use crate::metric::sides::SideFigures;
pub use crate::metric::staleness::UnjudgedReads;
pub use crate::metric::worst_occurrence::WorstOccurrence;
pub use crate::run_figures::{
    ExcludedCount, FigureSelection, PhaseFigures, RunFigures, StoreTraits, TimeBin,
};
pub use crate::summary_row::{IntervalKind, SummaryRow};
pub use crate::value::{EXAMPLES, LEFT_OUT, MaybeMeasured, NamedValue, Value, WHOLE};
