//! Reads whole files, unless they are too long to be what was asked for.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Reads a file of at most this many bytes.
pub fn read_at_most(path: &Path, most: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    match file.metadata()?.len() > most {
        true => Err(too_long(most)),
        false => take_at_most(file, most),
    }
}

/// Reads a stream of at most this many bytes.
pub fn take_at_most(input: impl Read, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match input.take(most + 1).read_to_end(&mut bytes)? as u64 > most {
        true => Err(too_long(most)),
        false => Ok(bytes),
    }
}

fn too_long(most: u64) -> io::Error {
    let why = format!(
        "it is longer than {} MiB, the limit for such a file",
        most >> 20
    );
    io::Error::new(io::ErrorKind::FileTooLarge, why)
}

/// The limit for a manifest, or a file of figures.
pub const OF_RESULTS: u64 = 512 << 20;
