//! Strategies from another crate, used through the command line.

mod papers;
mod program;
mod starters;
mod wrong_stores;
