//! Turns the events of one run into figures: it judges every read, and finds why it was stale.
//!
//! It does not know how nodes decide or networks fail, never judges a read by the clocks under test, and draws nothing.
//!
//! Begin with [`observe::observe`], then [`judge`]. A new metric is a file in `metric/`.

pub mod cause;
#[doc(hidden)]
pub mod chains;
#[doc(hidden)]
pub mod estimate;
pub mod figure;
pub mod figures;
pub mod hlog;
mod holdings;
pub mod judge;
mod messages;
#[doc(hidden)]
pub mod metric;
pub mod observe;
pub mod oracle;
mod phases;
pub mod ring;
pub mod rows;
#[doc(hidden)]
pub mod sample;
mod site;
#[doc(hidden)]
pub mod tally;
