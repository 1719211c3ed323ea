//! The state of the simulated disk, both as the process sees it and as it is persisted.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use dmq_ids::Rng;

use super::fault::{self, Fault, FiredFault, Operation};

/// The unit of atomic writes, in bytes.
pub const SECTOR_BYTES: usize = 512;

/// Counters of the operations performed on a simulated disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskStats {
    /// Number of mutating operations: writes, syncs and directory operations.
    pub changes: u64,
    pub writes: u64,
    pub written_bytes: u64,
    /// Number of file and directory syncs.
    pub syncs: u64,
    /// Number of segment writes and syncs that a process attempted after one had already failed.
    pub after_failure: u64,
}

/// Identifies a file across renames, like an inode number.
pub(super) type FileId = u64;

/// The target of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Node {
    File(FileId),
    Dir,
}

pub(super) type Names = BTreeMap<PathBuf, Node>;

/// A file's contents, as the process sees them and as they are persisted.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    pub(super) seen: Vec<u8>,
    pub(super) durable: Vec<u8>,
}

/// A change that is not durable yet.
#[derive(Clone, Debug)]
pub(super) enum Change {
    Write {
        file: FileId,
        offset: usize,
        bytes: Vec<u8>,
    },
    Length {
        file: FileId,
        len: usize,
    },
    /// An atomic update to entries of one directory.
    Names {
        dir: PathBuf,
        set: Vec<(PathBuf, Option<Node>)>,
    },
    /// A directory rename, which moves everything below it.
    MoveDir {
        dir: PathBuf,
        from: PathBuf,
        to: PathBuf,
    },
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) files: BTreeMap<FileId, Content>,
    pub(super) names: Names,
    pub(super) durable_names: Names,
    /// Oldest first.
    pub(super) unsynced: Vec<Change>,
    pub(super) next_file: FileId,
    /// ID of the current process. Handles opened by earlier processes are invalid.
    pub(super) process: u64,
    /// Locks are keyed by file ID, so they survive renames.
    pub(super) locks: BTreeSet<FileId>,
    pub(super) faults: Vec<Fault>,
    /// Faults that have fired but have not been collected yet.
    pub(super) fired: Vec<FiredFault>,
    /// Whether a segment write or sync has failed in the current process.
    pub(super) log_failed: bool,
    /// Whether file syncs report success without persisting anything.
    pub(super) lies: bool,
    pub(super) capacity_bytes: u64,
    pub(super) stats: DiskStats,
    pub(super) random: Rng,
    /// Number of changes left before the scheduled power cut.
    pub(super) power: Option<u64>,
}

impl State {
    pub(super) fn new(seed: u64) -> Self {
        let root = Names::from([(PathBuf::from("/"), Node::Dir)]);
        Self {
            files: BTreeMap::new(),
            names: root.clone(),
            durable_names: root,
            unsynced: Vec::new(),
            next_file: 1,
            process: 1,
            locks: BTreeSet::new(),
            faults: Vec::new(),
            fired: Vec::new(),
            log_failed: false,
            lies: false,
            capacity_bytes: u64::MAX,
            stats: DiskStats::default(),
            random: Rng::new(seed),
            power: None,
        }
    }

    pub(super) fn fork(&self) -> Self {
        Self {
            files: self.files.clone(),
            names: self.names.clone(),
            durable_names: self.durable_names.clone(),
            unsynced: self.unsynced.clone(),
            next_file: self.next_file,
            process: self.process,
            locks: BTreeSet::new(),
            faults: self.faults.clone(),
            fired: Vec::new(),
            log_failed: self.log_failed,
            lies: self.lies,
            capacity_bytes: self.capacity_bytes,
            stats: self.stats,
            random: self.random.clone(),
            power: self.power,
        }
    }

    pub(super) fn cut_power_after(&mut self, changes: u64) {
        self.power = Some(changes);
    }

    pub(super) fn is_without_power(&self) -> bool {
        self.power == Some(0)
    }

    pub(super) fn unsynced_changes(&self) -> usize {
        self.unsynced.len()
    }

    pub(super) fn check_power(&self) -> io::Result<()> {
        if self.is_without_power() {
            Err(io::Error::other("power failure (simulated)"))
        } else {
            Ok(())
        }
    }

    /// Counts a mutating operation, and fails it if the power is off or a fault fires.
    pub(super) fn begin_change(&mut self, operation: Operation, path: &Path) -> io::Result<()> {
        self.check_power()?;
        self.power = self.power.map(|left| left - 1);
        self.stats.changes += 1;
        let bytes_too = matches!(operation, Operation::Write | Operation::Sync);
        if self.log_failed && bytes_too && fault::is_segment(&fault::name_of(path)) {
            self.stats.after_failure += 1;
        }
        self.fire_fault(operation, path)
    }

    /// Returns an error if an injected fault fires on this operation.
    pub(super) fn fire_fault(&mut self, operation: Operation, path: &Path) -> io::Result<()> {
        let Some(fired) = fault::fire_fault(&mut self.faults, operation, path) else {
            return Ok(());
        };
        let error = fired.kind.error();
        self.log_failed |= fired.is_fatal_to_log();
        self.fired.push(fired);
        Err(error)
    }

    pub(super) fn damage(&mut self, path: &Path, mut change: impl FnMut(&mut Vec<u8>)) -> bool {
        let Some(Node::File(id)) = self.names.get(path).copied() else {
            return false;
        };
        let Some(content) = self.files.get_mut(&id) else {
            return false;
        };
        change(&mut content.seen);
        change(&mut content.durable);
        true
    }

    pub(super) fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        match self.names.get(path)? {
            Node::File(id) => self.files.get(id).map(|content| content.seen.clone()),
            Node::Dir => None,
        }
    }

    pub(super) fn files(&self) -> Vec<PathBuf> {
        let files = self
            .names
            .iter()
            .filter(|(_, node)| matches!(node, Node::File(_)));
        files.map(|(path, _)| path.clone()).collect()
    }

    pub(super) fn lose_file(&mut self, path: &Path) -> bool {
        self.durable_names.remove(path);
        self.names.remove(path).is_some()
    }
}
