//! Keeps the packed latencies of a plan in a file beside its manifest, which all runs of a sweep share.
//!
//! On disk, a manifest has `stored:latencies-HASH.txt` wherever its plan has packed latencies. Reading the manifest puts them back, so
//! a plan in memory never needs a file. Neither text has a character that JSON or TOML would escape, so one replacement serves both.

use crate::sha256;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs;
use std::io::{self, Error};
use std::path::Path;
use tidemark_console::limited::{MAX_RESULT_BYTES, read_at_most};
use tidemark_core::file::{Durability, replace};
use tidemark_network::distribution::samples::{MAX_LISTED, PACKED};

/// The text of a plan, with the name of their file in place of any packed latencies.
#[must_use]
pub fn shortened(plan: &str) -> String {
    let (text, _) = separate(plan);
    text
}

/// Saves the packed latencies of a `manifest` in its `folder`, and returns the text that is left to be written.
pub fn set_aside(manifest: &str, folder: &Path) -> io::Result<String> {
    // If a user's own text looks like a reference, JSON's escape for the colon sets it apart.
    let manifest = manifest.replace("stored:latencies-", "stored\\u003alatencies-");
    let (text, names) = separate(&manifest);
    for (packed, name) in names {
        let own = folder.join(&name);
        // With a hard link, a run's folder is complete even if it is moved out of its sweep. Some file systems have no such links.
        if let Some(sweep) = sweep_of(folder) {
            let shared = sweep.join(&name);
            save(&shared, packed)?;
            let _ = fs::hard_link(shared, &own);
        }
        save(&own, packed)?;
    }
    Ok(text)
}

/// Reads the manifest at `path`, and puts back the latencies that were [set aside](set_aside). Fails if their file is missing or changed.
pub fn read_manifest(path: &Path) -> io::Result<Vec<u8>> {
    let stored = String::from_utf8(read_at_most(path, MAX_RESULT_BYTES)?).map_err(Error::other)?;
    let mut parts = stored.split(STORED);
    let mut manifest = Vec::from(parts.next().unwrap_or_default());
    let mut contents = BTreeMap::new();
    for part in parts {
        let Some((name, rest)) = split_name(part) else {
            manifest.extend([STORED, part].concat().bytes());
            continue;
        };
        let packed = match contents.entry(name) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(load(&path.with_file_name(name))?),
        };
        if (manifest.len() + packed.len()) as u64 > MAX_RESULT_BYTES {
            return Err(Error::other("with its latencies, it is too long"));
        }
        manifest.extend_from_slice(packed);
        manifest.extend_from_slice(rest.as_bytes());
    }
    Ok(manifest)
}

/// Replaces all packed latencies in `text`. Returns the new text, and what was replaced, each with the name of its file.
fn separate(mut text: &str) -> (String, BTreeMap<&str, String>) {
    let mut short = String::new();
    let mut names = BTreeMap::new();
    while let Some(start) = text.find(PACKED) {
        let steps = text[start + PACKED.len()..].bytes();
        let length = steps
            .take_while(|byte| matches!(byte, b'0'..=b'9' | b'+'))
            .count();
        let (found, rest) = text.split_at(start + PACKED.len() + length);
        text = rest;
        // A packed list is longer, so this is a user's own text.
        if length <= 2 * MAX_LISTED {
            short += found;
            continue;
        }
        let (before, packed) = found.split_at(start);
        let name = names
            .entry(packed)
            .or_insert_with(|| file_name(packed.as_bytes()));
        short.extend([before, STORED, name]);
    }
    (short + text, names)
}

/// The folder of the sweep, or of its shards, if `folder` is that of one of its runs.
fn sweep_of(folder: &Path) -> Option<&Path> {
    let runs = folder.parent().filter(|runs| runs.ends_with("runs"))?;
    runs.parent()
        .filter(|sweep| sweep.join("manifest.json").exists())
}

/// Writes the file, unless it is there and whole.
fn save(path: &Path, packed: &str) -> io::Result<()> {
    if path
        .metadata()
        .is_ok_and(|file| file.len() == packed.len() as u64)
    {
        return Ok(());
    }
    replace(path, packed.as_bytes(), Durability::Synced)
}

/// Reads a file of packed latencies, and checks them against the hash in its name.
fn load(path: &Path) -> io::Result<Vec<u8>> {
    let problem = match read_at_most(path, MAX_RESULT_BYTES) {
        Ok(packed) if path.ends_with(file_name(&packed)) => return Ok(packed),
        Ok(_) => "has changed".to_owned(),
        Err(error) => format!("cannot be read: {error}"),
    };
    let path = path.display();
    Err(Error::other(format!(
        "the latencies of its plan are in {path}, which {problem}"
    )))
}

fn file_name(packed: &[u8]) -> String {
    let sha256 = sha256::of(packed).expect("memory can be read");
    format!("latencies-{sha256:.HASH_DIGITS$}.txt")
}

/// Splits `text` after the [`file_name`] that it begins with; `None` if it begins with none.
fn split_name(text: &str) -> Option<(&str, &str)> {
    let (hash, rest) = text
        .strip_prefix("latencies-")?
        .split_at_checked(HASH_DIGITS)?;
    let rest = rest.strip_prefix(".txt")?;
    let is_hash = hash.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hash.then(|| text.split_at(text.len() - rest.len()))
}

/// Comes before the name of a file of latencies.
const STORED: &str = "stored:";
const HASH_DIGITS: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// If this fails, a question that mentions packed latencies is mangled, or makes its result unreadable.
    #[test]
    fn a_user_s_text_stays_text() {
        let question = "Is steps-ns:5 in 'stored:latencies-0123456789abcdef.txt'?";
        let samples = format!("{PACKED}1{}", "+0".repeat(MAX_LISTED));
        let manifest = json!({ "question": question, "samples": samples });
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("manifest.json");
        let text = set_aside(&manifest.to_string(), folder.path()).unwrap();
        fs::write(&path, &text).unwrap();

        let stored: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(stored["question"], question);
        assert!(stored["samples"].as_str().unwrap().starts_with(STORED));
        let read: Value = serde_json::from_slice(&read_manifest(&path).unwrap()).unwrap();
        assert_eq!(read, manifest);
        assert_eq!(shortened(question), question);
    }
}
