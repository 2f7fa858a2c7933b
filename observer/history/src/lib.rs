//! A run's events as tables in files, and the service that collects them from processes.
//!
//! It judges nothing, and knows no metric.
//!
//! Begin with [`history`].

#[doc(hidden)]
pub mod fingerprint;
pub mod history;
#[doc(hidden)]
pub mod manifest;
#[cfg(feature = "service")]
pub mod service;
