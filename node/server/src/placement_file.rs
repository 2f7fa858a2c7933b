//! The file `placement.json` in a data folder, which records the settings that decide where keys belong.
//!
//! A restart moves no keys. With another seed, other zones or other weights, a node would ask the wrong replicas, and answer "not found".

use crate::discovery::differences;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use tidemark_replica::config::Config;
use tidemark_replica::replica::{PlacementChange, PlacementSettings, Replica};
use tidemark_replica::storage::{PLACEMENT_FILE, may_have_keys};

/// Why a node does not start with its plan on its data folder.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlacementError {
    #[error(
        "it was written with other settings, so the node would not find its keys: {0}; start the node with the earlier settings, or \
         delete {PLACEMENT_FILE} in that folder to accept the new ones, which does not move any keys"
    )]
    MovesKeys(String),
    #[error(
        "{PLACEMENT_FILE} is damaged: {0}; delete that file if the plan is the one with which the data was written"
    )]
    Damaged(#[from] serde_json::Error),
    #[error(
        "{PLACEMENT_FILE} has format {0}, but this version reads formats up to {FORMAT}; use a newer version"
    )]
    LaterFormat(u64),
    #[error("{PLACEMENT_FILE} cannot be read: {0}")]
    Unreadable(#[from] io::Error),
}

/// Refuses a configuration that places keys otherwise than the folder records. Records any other configuration for the next start.
pub(crate) fn check(
    folder: &Path,
    config: &Config,
    replica: &Replica,
    warn: impl Fn(&str),
) -> Result<(), PlacementError> {
    let current = PlacementSettings::of(config);
    match read(folder)? {
        Some(earlier) if earlier == current => return Ok(()),
        Some(earlier) => {
            let changes = describe_changes(&earlier, &current);
            match replica.placement_change(&earlier, config) {
                PlacementChange::MovesKeys => return Err(PlacementError::MovesKeys(changes)),
                PlacementChange::ReordersReplicas => {
                    let warning = format!(
                        "{changes}; every key keeps its replicas, but give all nodes the same plan before the members change"
                    );
                    warn(&warning);
                }
                PlacementChange::Nothing => {}
            }
        }
        None if may_have_keys(replica.storage()) => {
            let warning = format!(
                "{PLACEMENT_FILE} is missing, as in a folder of an earlier release; the node assumes that its keys were written with this \
                 plan's seed, zones and partitioner"
            );
            warn(&warning);
        }
        None => {}
    }
    // Only warn, because a node with a full disk can still serve reads.
    if let Err(error) = write(folder, current) {
        warn(&format!("{PLACEMENT_FILE} cannot be written: {error}"));
    }
    Ok(())
}

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct PlacementFile {
    format: u64,
    settings: PlacementSettings,
}

/// Reads the recorded settings; `None` if the file does not exist.
fn read(folder: &Path) -> Result<Option<PlacementSettings>, PlacementError> {
    let bytes = match fs::read(folder.join(PLACEMENT_FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        bytes => bytes?,
    };
    // An editor may have added a byte order mark.
    let content: Value =
        serde_json::from_slice(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes))?;
    if let Some(format) = content["format"].as_u64().filter(|format| *format > FORMAT) {
        return Err(PlacementError::LaterFormat(format));
    }
    let file: PlacementFile = serde_json::from_value(content)?;
    Ok(Some(file.settings))
}

/// Replaces the file atomically, and syncs it.
fn write(folder: &Path, settings: PlacementSettings) -> io::Result<()> {
    let content = PlacementFile {
        format: FORMAT,
        settings,
    };
    let path = folder.join(PLACEMENT_FILE);
    let unfinished = path.with_extension("new");
    let mut file = File::create(&unfinished)?;
    file.write_all(&serde_json::to_vec_pretty(&content)?)?;
    file.sync_all()?;
    fs::rename(unfinished, path)?;
    File::open(folder)?.sync_all()
}

/// Lists the settings that differ, like `seed was 7, and is now 8`.
fn describe_changes(earlier: &PlacementSettings, current: &PlacementSettings) -> String {
    let describe = |value: &Value| {
        if value.is_null() {
            "not set".to_owned()
        } else {
            value.to_string()
        }
    };
    let mut changes = Vec::new();
    for difference in differences("", &json!(current), &json!(earlier)) {
        let change = format!(
            "{} was {}, and is now {}",
            difference.key,
            describe(&difference.theirs),
            describe(&difference.mine)
        );
        // A key that both sides have is reported from each side.
        if !changes.contains(&change) {
            changes.push(change);
        }
    }
    changes.join("; ")
}

/// The version of the file's format.
const FORMAT: u64 = 1;
