//! A client for Tidemark's key-value store. Begin with [`Client`].
//!
//! The client takes the addresses of several nodes, and moves to the next one if a node fails. It never repeats a write that may have
//! taken effect, but returns [`WriteError::Unknown`]. It never chooses between concurrent values either: a [`Read`] has all of them.
//!
//! With the feature `cluster`, `LocalCluster` starts nodes inside your own process, for tests.
//!
//! The manual's page `docs/guide/clients.md` has complete programs.

#![warn(missing_docs)]

mod client;
#[cfg(feature = "cluster")]
mod cluster;
mod connection;
mod error;
mod failover;
mod options;
mod read;
mod topic;
mod write;

pub use bytes::Bytes;
pub use client::Client;
#[cfg(feature = "cluster")]
pub use cluster::{ClusterError, LocalCluster};
pub use error::{Error, NodeError, WriteError};
pub use options::ClientOptions;
pub use read::{Read, Value, ValueError, Version};
pub use topic::{Record, TopicPage};
pub use write::{CompareAndSet, Context, Written};

/// Runs the programs in the manual's page on the Rust client as doc tests. They fail if a program no longer compiles, or if the page's
/// shopping cart example loses an item.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/clients.md")]
struct Manual;
