//! Strategies and data types from another crate, used through the command line.

mod data_types;
mod papers;
mod program;
mod released;
mod starters;
mod weak_sessions;
mod wrong_stores;
