//! Fault injection for the simulated disk.

use std::io;
use std::path::Path;

/// A kind of operation that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read,
    /// Writing to a file, or changing its length.
    Write,
    Sync,
    /// Creating, renaming or removing a directory entry.
    Name,
    SyncDir,
}

/// The error that a fault returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// `EIO`. A failed sync loses some of the unsynced writes. The process can still read them and
    /// later syncs succeed, because Linux marks such pages clean.
    Io,
    /// `ENOSPC`. The operation has no effect.
    NoSpace,
    /// `EACCES`. The operation has no effect.
    Denied,
}

/// A scheduled fault. It fires once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub operation: Operation,
    /// Matches only paths whose file name contains this string. An empty string matches all.
    pub name_contains: String,
    /// Number of matching operations that succeed before the fault fires.
    pub after: u32,
    pub kind: FaultKind,
}

/// A fault that has fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FiredFault {
    pub operation: Operation,
    pub kind: FaultKind,
    /// File name of the affected path.
    pub name: String,
}

impl FiredFault {
    /// Returns whether a segment write or sync failed. If so, the process must exit without
    /// touching any segment again.
    pub(super) fn is_fatal_to_log(&self) -> bool {
        is_segment(&self.name) && matches!(self.operation, Operation::Write | Operation::Sync)
    }
}

pub(super) fn is_segment(name: &str) -> bool {
    Path::new(name)
        .extension()
        .is_some_and(|extension| extension == "seg")
}

pub(super) fn name_of(path: &Path) -> std::borrow::Cow<'_, str> {
    path.file_name()
        .map_or_default(|name| name.to_string_lossy())
}

impl FaultKind {
    pub(super) fn error(self) -> io::Error {
        match self {
            Self::Io => io::Error::other("input/output error (simulated)"),
            Self::NoSpace => io::ErrorKind::StorageFull.into(),
            Self::Denied => io::ErrorKind::PermissionDenied.into(),
        }
    }
}

/// Counts an operation against the first matching fault, and returns that fault if it fires.
pub(super) fn fire_fault(
    faults: &mut Vec<Fault>,
    operation: Operation,
    path: &Path,
) -> Option<FiredFault> {
    if faults.is_empty() {
        return None;
    }
    let name = name_of(path);
    let matches =
        |fault: &Fault| fault.operation == operation && name.contains(fault.name_contains.as_str());
    let position = faults.iter().position(matches)?;
    match faults[position].after.checked_sub(1) {
        Some(left) => {
            faults[position].after = left;
            None
        }
        None => Some(FiredFault {
            operation,
            kind: faults.remove(position).kind,
            name: name.into_owned(),
        }),
    }
}
