//! The state of a disk, which its faults change and its mounts obey.

#![expect(clippy::disallowed_methods, reason = "a shell: a slow sync waits")]

use super::unsynced::{PAGE, UnsyncedFiles};
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, thread};

/// What outlives a server's process.
#[derive(Default)]
pub(super) struct DiskState {
    pub(super) unsynced: UnsyncedFiles,
    /// A mount from before the last power loss fails every call.
    pub(super) power_losses: u64,
    /// Whether any file was written since the load began.
    pub(super) was_written: bool,
    /// Whether any sync has arrived since then.
    pub(super) was_synced: bool,
    /// Whether the power is about to be cut. No sync finishes meanwhile.
    pub(super) holds_syncs: bool,
    /// Up to which byte `fallocate` has reserved space, by inode.
    pub(super) reserved: BTreeMap<u64, u64>,
    pub(super) is_full: bool,
    /// How much longer a sync takes.
    pub(super) sync_delay: Duration,
    /// Raising it ends the delay of the syncs that are under way.
    pub(super) releases: u64,
    /// How many calls have failed for lack of space, and how many syncs were delayed.
    pub(super) refusals: u64,
    pub(super) slow_syncs: u64,
}

/// A sync, with the state of the disk at its start.
pub(super) struct PendingSync {
    inode: u64,
    due: Instant,
    releases: u64,
    power_losses: u64,
}

impl DiskState {
    pub(super) fn pending_sync(&mut self, inode: u64) -> PendingSync {
        self.was_synced = true;
        PendingSync {
            inode,
            due: Instant::now() + self.sync_delay,
            releases: self.releases,
            power_losses: self.power_losses,
        }
    }

    /// Returns how far a write gets. On a full disk, it can only fill the blocks that its file has.
    pub(super) fn make_room(&mut self, file: &File, bytes: Range<u64>) -> io::Result<u64> {
        if !self.is_full {
            return Ok(bytes.end);
        }
        let about = file.metadata()?;
        let allocated = match about.blocks() * 512 {
            // Only a sparse file is asked for its holes, because space that was set aside looks like one too.
            size if size < about.len() => {
                seek(file, SeekFrom::Hole(bytes.start)).map_or(0, |hole| match hole {
                    hole if hole == bytes.start => 0,
                    hole => hole.next_multiple_of(PAGE),
                })
            }
            // Blocks beyond the end may only be the guess of the file system below.
            size => {
                let reserved = self
                    .reserved
                    .get(&about.ino())
                    .map_or(0, |it| size.min(*it));
                about.len().max(reserved).next_multiple_of(PAGE)
            }
        };
        match allocated {
            _ if allocated >= bytes.end => Ok(bytes.end),
            _ if allocated > bytes.start => self.allocate().map(|()| bytes.end).or(Ok(allocated)),
            _ => self.allocate().map(|()| bytes.end),
        }
    }

    /// Fails if the disk is full.
    pub(super) fn allocate(&mut self) -> io::Result<()> {
        self.refusals += u64::from(self.is_full);
        match self.is_full {
            true => Err(Errno::NOSPC.into()),
            false => Ok(()),
        }
    }
}

/// Waits out a sync's delay, and then makes its file durable, unless the power has failed meanwhile. The kernel sends no write to the
/// file in that time. The real file is synced too, so that this takes as long as it would without FUSE.
pub(super) fn complete_sync(
    disk: &Mutex<DiskState>,
    file: &File,
    sync: &PendingSync,
) -> io::Result<()> {
    while let Some(left) = sync.due.checked_duration_since(Instant::now())
        && lock(disk).releases == sync.releases
    {
        thread::sleep(left.min(Duration::from_millis(2)));
    }
    file.sync_data()?;
    let mut disk = loop {
        if let Some(state) = Some(lock(disk)).filter(|it| !it.holds_syncs) {
            break state;
        }
        thread::sleep(Duration::from_millis(1));
    };
    if disk.power_losses != sync.power_losses {
        return Err(Errno::IO.into());
    }
    disk.unsynced.sync(sync.inode);
    Ok(())
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
