//! Reads whole files, unless they are too long to be what was asked for.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Reads a whole file. Fails if it is longer than `max_bytes`.
pub fn read_at_most(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    if length > max_bytes {
        return Err(too_long(max_bytes));
    }
    fill(Vec::with_capacity(length as usize + 1), file, max_bytes)
}

/// Reads a stream to its end. Fails if it is longer than `max_bytes`.
pub fn take_at_most(input: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    fill(Vec::new(), input, max_bytes)
}

fn fill(mut bytes: Vec<u8>, input: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    // One byte more than the limit shows whether the stream is longer.
    let length = input.take(max_bytes + 1).read_to_end(&mut bytes)? as u64;
    if length > max_bytes {
        return Err(too_long(max_bytes));
    }
    Ok(bytes)
}

fn too_long(max_bytes: u64) -> io::Error {
    let why = format!(
        "it is longer than {} MiB, the limit for such a file",
        max_bytes >> 20
    );
    io::Error::new(io::ErrorKind::FileTooLarge, why)
}

/// The size limit in bytes for a run's manifest, or a file of figures.
pub const MAX_RESULT_BYTES: u64 = 512 << 20;
