//! What follows a read once it has its quorum: a reply or a write.

use super::header::Header;
use super::quorums::Writing;
use crate::request::Update;
use crate::versioning::Versions;

/// The purpose of the read.
pub(super) enum Then {
    /// Return the result to the client.
    Reply,
    /// Find the versions that a write must supersede. The write is an update, or a delete without a context if the update is `None`.
    Write(Writing, Option<Box<Update>>),
}

/// A write that follows a read.
pub(super) struct Sequel {
    pub(super) header: Header,
    pub(super) writing: Writing,
    /// `None` for a delete.
    pub(super) update: Option<Box<Update>>,
    /// The versions that it supersedes.
    pub(super) read: Versions,
}
