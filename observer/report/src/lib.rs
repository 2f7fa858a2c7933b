//! Shows figures to people: summaries for a terminal, HTML reports, plots, and the story of a stale read.
//!
//! It knows neither plans nor back-ends, runs nothing, and writes no file. Figures come to it finished.
//!
//! Begin with [`pages::page`] for the report of a run, and with [`summary::Outline`] for what the terminal shows of a run, a sweep or a
//! comparison. Text and tables are built once, as a `Document`, which is then shown in the terminal, as HTML or as Markdown.

mod causes;
mod caveats;
pub mod claims;
pub mod coverage;
mod document;
pub mod doubts;
pub mod explain;
pub mod findings;
pub mod goals;
mod latency;
pub mod losses;
mod main_figures;
mod outline;
pub mod overview;
pub mod pages;
pub mod plot;
pub mod replicas;
pub mod setup;
pub mod showdown;
pub mod style;
pub mod summary;
pub mod sweep;
pub mod table;
mod terminal;
mod terms;
#[cfg(test)]
mod testing;
mod theory;
pub mod timeline;
pub mod uncertainty;
mod values;
pub mod wrapping;
