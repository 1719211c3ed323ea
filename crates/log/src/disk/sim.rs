//! A deterministic in-memory disk that is as hostile as POSIX allows.
//!
//! It tracks durable state separately from what the process sees. After [`SimDisk::crash`], only
//! synced data and synced directory entries are guaranteed to survive, along with an arbitrary,
//! seeded subset of the rest. Unsynced writes survive sector by sector, so a write can be torn or
//! can survive without an earlier one. Unsynced directory operations survive individually and are
//! applied in order. [`SimDisk::kill`] simulates `kill -9`: the process dies but the page cache is
//! preserved.

mod crash;
mod directories;
mod fault;
mod files;
mod state;
mod subset;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{Access, DirEntry, Disk, DiskFile};

pub use fault::{Fault, FaultKind, FiredFault, Operation};
pub use state::{DiskStats, SECTOR_BYTES};
use state::{FileId, State};

/// A simulated disk. Clones share state; use [`Self::fork`] for an independent copy.
#[derive(Clone, Debug)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

/// Selects the unsynced changes that survive a power failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survivors {
    /// Only synced changes survive.
    None,
    /// Every change survives.
    All,
    /// Each sector and directory operation survives at random, based on this seed.
    Seeded(u64),
    /// The earliest changes survive, followed by a torn write.
    Prefix {
        /// Number of writes and directory operations that survive intact.
        changes: usize,
        /// Number of bytes of the next write that also survive.
        torn_bytes: usize,
    },
    /// The units selected by `mask` survive. Units are numbered in the order they were written; see
    /// [`SimDisk::unsynced_units`].
    Chosen {
        /// Writes are split into units at multiples of this size.
        unit_bytes: usize,
        /// Unit `n` survives if bit `n` is set.
        mask: u64,
    },
}

impl SimDisk {
    /// Creates a disk that contains only `/`. The seed drives [`Disk::random`] and determines which
    /// writes a failed sync loses.
    pub fn new(seed: u64) -> Self {
        Self {
            state: Arc::new(Mutex::new(State::new(seed))),
        }
    }

    /// Copies the disk, including its pending faults and RNG state, but not its locks or open
    /// files.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self {
            state: Arc::new(Mutex::new(self.state().fork())),
        }
    }

    /// Simulates a power failure. The process dies, and unsynced changes are lost unless
    /// `survivors` selects them.
    pub fn crash(&self, survivors: Survivors) {
        self.state().crash(survivors);
    }

    /// Simulates `kill -9`. Locks and open files are released, but the page cache is preserved.
    pub fn kill(&self) {
        self.state().end_process();
    }

    /// Returns the number of unsynced changes that [`Survivors::Prefix`] can select from.
    pub fn unsynced_changes(&self) -> usize {
        self.state().unsynced_changes()
    }

    /// Returns the number of units that [`Survivors::Chosen`] can select from. Writes are split at
    /// multiples of `unit_bytes`; any other unsynced change is one unit.
    pub fn unsynced_units(&self, unit_bytes: usize) -> usize {
        self.state().unsynced_units(unit_bytes)
    }

    /// Schedules a power cut after `changes` more changes. From then on, operations fail until
    /// [`Self::crash`] or [`Self::kill`] is called.
    pub fn cut_power_after(&self, changes: u64) {
        self.state().cut_power_after(changes);
    }

    /// Returns whether the scheduled power cut has happened.
    pub fn is_without_power(&self) -> bool {
        self.state().is_without_power()
    }

    /// Cancels a scheduled power cut.
    pub fn keep_power(&self) {
        self.state().power = None;
    }

    /// Returns whether a segment write or sync has failed in the current process.
    pub fn has_failed_log(&self) -> bool {
        self.state().log_failed
    }

    /// Schedules a fault.
    pub fn inject(&self, fault: Fault) {
        self.state().faults.push(fault);
    }

    /// Removes all pending faults.
    pub fn clear_faults(&self) {
        self.state().faults.clear();
    }

    /// Returns the faults that have fired since the last call.
    pub fn take_fired_faults(&self) -> Vec<FiredFault> {
        std::mem::take(&mut self.state().fired)
    }

    /// Makes file syncs report success without persisting anything, like a disk with a volatile
    /// write cache that ignores flushes.
    pub fn set_lying(&self) {
        self.state().lies = true;
    }

    /// Limits the total size of all files. Writes that would exceed it fail with `ENOSPC`.
    pub fn set_capacity(&self, bytes: u64) {
        self.state().capacity_bytes = bytes;
    }

    pub fn stats(&self) -> DiskStats {
        self.state().stats
    }

    /// Durably flips one bit of a file to simulate bit rot.
    ///
    /// # Panics
    /// Panics if the file does not exist or `offset` is out of range.
    pub fn flip_bit(&self, path: &Path, offset: usize, bit: u8) {
        self.damage(path, |bytes| bytes[offset] ^= 1 << bit);
    }

    /// Durably modifies a file's contents, bypassing the normal write path.
    ///
    /// # Panics
    /// Panics if the file does not exist.
    pub fn damage(&self, path: &Path, change: impl FnMut(&mut Vec<u8>)) {
        assert!(
            self.state().damage(path, change),
            "no such file: {}",
            path.display()
        );
    }

    /// Returns a file's contents as the process sees them, including unsynced writes.
    pub fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        self.state().contents(path)
    }

    /// Returns the paths of all files, sorted.
    pub fn files(&self) -> Vec<PathBuf> {
        self.state().files()
    }

    /// Durably removes a file, bypassing the normal write path. Returns `false` if it does not
    /// exist.
    pub fn lose_file(&self, path: &Path) -> bool {
        self.state().lose_file(path)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Disk for SimDisk {
    type File = SimFile;
    type Lock = SimLock;

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.state().create_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.state().list(dir)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<SimFile> {
        let mut state = self.state();
        let id = state.open(path, access)?;
        let (process, path) = (state.process, path.to_path_buf());
        Ok(SimFile {
            disk: self.clone(),
            id,
            process,
            path,
            access,
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.state().rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.state().remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.state().sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<SimLock>> {
        let mut state = self.state();
        let process = state.process;
        let locked = state.lock(path)?;
        Ok(locked.map(|file| SimLock {
            disk: self.clone(),
            file,
            process,
        }))
    }

    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        Ok(self.state().is_locked(path))
    }

    fn available_bytes(&self, _dir: &Path) -> io::Result<u64> {
        Ok(self.state().available_bytes())
    }

    fn random(&self) -> io::Result<u64> {
        Ok(self.state().random.next_u64())
    }
}

/// An open file on a simulated disk. It becomes invalid when the process that opened it dies.
#[derive(Debug)]
pub struct SimFile {
    disk: SimDisk,
    id: FileId,
    process: u64,
    path: PathBuf,
    access: Access,
}

impl SimFile {
    /// Locks the disk's state. Fails if the process that opened this file has died.
    fn live(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.state();
        if state.process == self.process {
            return Ok(state);
        }
        Err(io::Error::other(
            "the process that opened this file has exited",
        ))
    }

    fn writable(&self) -> io::Result<MutexGuard<'_, State>> {
        match self.access {
            Access::Read => Err(io::ErrorKind::PermissionDenied.into()),
            Access::Write | Access::Create => self.live(),
        }
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.live()?.read_at(self.id, &self.path, buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.writable()?
            .write_at(self.id, &self.path, bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.live()?.sync(self.id, &self.path)
    }

    fn set_len(&self, len_bytes: u64) -> io::Result<()> {
        self.writable()?.set_len(self.id, &self.path, len_bytes)
    }

    fn len(&self) -> io::Result<u64> {
        self.live()?.len(self.id)
    }
}

/// A file lock on a simulated disk, released on drop.
#[derive(Debug)]
pub struct SimLock {
    disk: SimDisk,
    file: FileId,
    process: u64,
}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut state = self.disk.state();
        if state.process == self.process {
            state.locks.remove(&self.file);
        }
    }
}
