//! Predicts staleness and latency of a quorum store with the WARS model.
//!
//! It never sees an event.
//!
//! Begin with [`predict::predict`].

pub mod predict;
