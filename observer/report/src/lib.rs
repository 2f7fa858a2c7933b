//! Shows figures to people: summaries for a terminal, HTML reports, plots, and the story of a stale read.
//!
//! It knows neither plans nor back-ends, runs nothing, and writes no file. Figures come to it finished.
//!
//! Begin with [`pages::page`] and [`summary::text`].

mod caveats;
pub mod claims;
pub mod compat;
pub mod coverage;
pub mod explain;
pub mod failures;
pub mod findings;
pub mod goals;
pub mod losses;
mod main_figures;
pub mod overview;
pub mod pages;
pub mod plot;
pub mod preface;
pub mod replicas;
pub mod setup;
pub mod showdown;
pub mod style;
pub mod summary;
mod sweep_opening;
pub mod table;
mod terms;
#[cfg(test)]
mod testing;
pub mod timeline;
pub mod uncertainty;
pub mod wrapping;
