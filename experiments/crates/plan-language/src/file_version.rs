//! Tells whether a file has changed, so that what was read from it can be cached.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// A file as it is now. What was read from it stays valid for as long as this stays the same.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileVersion {
    path: PathBuf,
    bytes: u64,
    modified: Option<SystemTime>,
}

impl FileVersion {
    /// `None` unless `path` leads to a plain file.
    pub(crate) fn of(path: &Path) -> Option<Self> {
        let metadata = path.metadata().ok().filter(std::fs::Metadata::is_file)?;
        Some(Self {
            path: path.canonicalize().ok()?,
            bytes: metadata.len(),
            modified: metadata.modified().ok(),
        })
    }
}
