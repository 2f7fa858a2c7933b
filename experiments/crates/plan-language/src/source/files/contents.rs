//! Identifies files by the SHA-256 of their contents.

use crate::file_version::FileVersion;
use crate::sha256;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

/// The hash of a file, in hexadecimal; `None` unless it is a plain file that can be read.
///
/// The hash is cached for as long as the file stays the same, so the cells of a sweep read a long trace only once.
pub(super) fn hash_file(path: &Path) -> Option<String> {
    static HASHES: Mutex<BTreeMap<FileVersion, String>> = Mutex::new(BTreeMap::new());
    let version = FileVersion::of(path)?;
    let mut hashes = HASHES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = hashes.get(&version) {
        return Some(known.clone());
    }
    let sha256 = File::open(path).and_then(sha256::of).ok()?;
    hashes.insert(version, sha256.clone());
    Some(sha256)
}

/// The hash of a Python module's file, from its stored `source`, which has one character for each byte.
pub(super) fn hash_source(source: &str) -> String {
    let bytes = Vec::from_iter(source.chars().map(|character| character as u8));
    sha256::of(bytes.as_slice()).expect("memory can be read")
}

/// The file name for a copy of the file `name` that is stored beside a manifest. It is also a valid key of a Kubernetes ConfigMap.
pub(super) fn name_of_copy(name: &str, sha256: &str) -> String {
    let file_name = name.rsplit('/').next().unwrap_or(name);
    let is_unusual = |character: char| !character.is_ascii_alphanumeric() && character != '.';
    format!("{sha256:.16}-{:.200}", file_name.replace(is_unusual, "-"))
}
