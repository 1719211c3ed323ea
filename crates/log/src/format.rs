//! Creates a data directory. If `format` is interrupted, the next run starts over.

use std::io;
use std::path::Path;

use dmq_raft::{Configuration, EntryId, HardState, LogIndex};

use crate::crash_point::reach;
use crate::disk::{self, Access, DirEntry, Disk, DiskFile};
use crate::error::DataDirError;
use crate::frame::{BLOCK_BYTES, ChainEnd};
use crate::identity::{Identity, IdentityFile};
use crate::layout::{
    FORMATTING, IDENTITY, LOCK, LOG, ORIGIN, RESTORED, SNAPSHOTS, is_formatted, read_identity,
    reject_unfinished, take_lock,
};
use crate::segment::{SegmentHead, SegmentHeader, SegmentName};
use crate::segment_writer;

pub const SEGMENT_BYTES_DEFAULT: u64 = 64 << 20;
/// Valid segment sizes. The size must also be a multiple of 4 KiB.
pub const SEGMENT_BYTES_RANGE: std::ops::RangeInclusive<u64> = (16 << 10)..=(1 << 30);

/// Entries that an empty directory may contain: the lock file, and `lost+found` on a new file
/// system.
const IGNORED: [&str; 2] = [LOCK, "lost+found"];

#[derive(Clone, Debug)]
pub struct FormatOptions {
    /// Succeed without changes if the directory is already formatted for the same node.
    pub if_empty: bool,
    /// Size of each segment, within [`SEGMENT_BYTES_RANGE`]. Defaults to 64 MiB.
    pub segment_bytes: u64,
}

impl Default for FormatOptions {
    fn default() -> Self {
        Self {
            if_empty: false,
            segment_bytes: segment_bytes_default(),
        }
    }
}

/// Returns the default segment size. Crash point tests override it to switch segments often.
fn segment_bytes_default() -> u64 {
    #[cfg(all(feature = "crash-points", debug_assertions))]
    if let Some(bytes) = std::env::var("DMQ_SEGMENT_BYTES")
        .ok()
        .and_then(|text| text.parse().ok())
    {
        return bytes;
    }
    SEGMENT_BYTES_DEFAULT
}

/// The outcome of `format`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormatOutcome {
    Created(Identity),
    /// The directory was already formatted, possibly with a different directory ID. Only returned
    /// with `if_empty`.
    Already(Identity),
}

/// Formats a directory; see [`crate::DataDir::format`].
pub(crate) fn format<D: Disk>(
    disk: &D,
    root: &Path,
    identity: &Identity,
    options: &FormatOptions,
) -> Result<FormatOutcome, DataDirError> {
    validate(identity, options)?;
    reject_unfinished(disk, root)?;
    create_dirs(disk, root).map_err(|error| DataDirError::io("create", root, &error))?;
    // Check again. A recovery briefly renames the directory away, and we must not format a new one
    // in that gap.
    reject_unfinished(disk, root)?;
    let _lock = take_lock(disk, root)?;
    if is_formatted(disk, root)? {
        return already_formatted(disk, root, identity, options);
    }
    check_empty(disk, root)?;
    write(disk, root, identity, options)
        .map_err(|error| DataDirError::io("write", root, &error))?;
    Ok(FormatOutcome::Created(identity.clone()))
}

/// Formats a staging directory, overwriting the contents. No member is using it yet.
pub(crate) fn format_staging<D: Disk>(
    disk: &D,
    staging: &Path,
    identity: &Identity,
    options: &FormatOptions,
) -> Result<(), DataDirError> {
    validate(identity, options)?;
    create_dirs(disk, staging).map_err(|error| DataDirError::io("create", staging, &error))?;
    let _lock = take_lock(disk, staging)?;
    write(disk, staging, identity, options)
        .map_err(|error| DataDirError::io("write", staging, &error))
}

fn validate(identity: &Identity, options: &FormatOptions) -> Result<(), DataDirError> {
    let invalid = |key, value: String, rule| Err(DataDirError::Invalid { key, value, rule });
    let id = &identity.cluster_id;
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-';
    let unpadded = id.strip_suffix("==").or(id.strip_suffix('=')).unwrap_or(id);
    if id.len() > 64 || unpadded.is_empty() || !unpadded.bytes().all(legal) {
        return invalid(
            "cluster id",
            id.clone(),
            "1-64 characters from [A-Za-z0-9_-], optionally ending in = or ==",
        );
    }
    if identity.node.0 == 0 {
        return invalid("node id", "0".into(), "at least 1");
    }
    let bytes = options.segment_bytes;
    if !SEGMENT_BYTES_RANGE.contains(&bytes) || !bytes.is_multiple_of(BLOCK_BYTES) {
        return invalid(
            "segment size",
            bytes.to_string(),
            "a multiple of 4 KiB between 16 KiB and 1 GiB",
        );
    }
    Ok(())
}

fn already_formatted<D: Disk>(
    disk: &D,
    root: &Path,
    wanted: &Identity,
    options: &FormatOptions,
) -> Result<FormatOutcome, DataDirError> {
    let found = read_identity(disk, root)?.identity;
    if options.if_empty && found.is_same_node(wanted) {
        return Ok(FormatOutcome::Already(found));
    }
    Err(DataDirError::AlreadyFormatted {
        path: root.into(),
        identity: Box::new(found),
    })
}

/// Fails if the directory is not empty. Leftovers from an interrupted format are safe to overwrite,
/// because it never reported success.
fn check_empty<D: Disk>(disk: &D, root: &Path) -> Result<(), DataDirError> {
    let entries = disk
        .list(root)
        .map_err(|error| DataDirError::io("list", root, &error))?;
    if entries.iter().any(|entry| entry.name == FORMATTING) {
        return Ok(());
    }
    let foreign = entries
        .into_iter()
        .find(|entry| !IGNORED.contains(&entry.name.as_str()));
    match foreign {
        Some(DirEntry { name, .. }) => Err(DataDirError::NotEmpty {
            path: root.into(),
            found: name,
        }),
        None => Ok(()),
    }
}

/// Writes the directory's contents. Order matters: the `formatting` marker is made durable first,
/// and is removed only after everything else is durable.
fn write<D: Disk>(
    disk: &D,
    root: &Path,
    identity: &Identity,
    options: &FormatOptions,
) -> io::Result<()> {
    let mark = root.join(FORMATTING);
    if !disk::exists(disk, &mark)? {
        disk.open(&mark, Access::Create)?.sync()?;
    }
    disk.sync_dir(root)?;
    reach("format-marked")?;
    let (log, snapshots) = (root.join(LOG), root.join(SNAPSHOTS));
    for name in [ORIGIN, RESTORED, IDENTITY] {
        disk::remove_if_exists(disk, &root.join(name))?;
    }
    for dir in [&log, &snapshots] {
        disk.create_dir(dir)?;
        clear(disk, dir)?;
    }
    disk.sync_dir(root)?;
    let file = IdentityFile {
        identity: identity.clone(),
        segment_bytes: options.segment_bytes,
        header_seed: disk.random()?,
    };
    write_first_segment(disk, &log, &file)?;
    let points = ["format-identity-synced", "format-identity-renamed"];
    disk::write_atomically(disk, &root.join(IDENTITY), &file.encode(), points)?;
    reach("format-whole")?;
    disk.remove(&mark)?;
    reach("format-unmarked")?;
    disk.sync_dir(root)
}

fn clear<D: Disk>(disk: &D, dir: &Path) -> io::Result<()> {
    for entry in disk.list(dir)? {
        disk.remove(&dir.join(entry.name))?;
    }
    Ok(())
}

/// Writes segment 1. Because it always exists after `format`, a log without segments is known to be
/// corrupt.
fn write_first_segment<D: Disk>(disk: &D, dir: &Path, file: &IdentityFile) -> io::Result<()> {
    let name = SegmentName {
        sequence: 1,
        first_index: LogIndex(1),
    };
    let header = SegmentHeader {
        name,
        previous: ChainEnd::default(),
        identity: file.identity.clone(),
    };
    let head = SegmentHead {
        hard_state: HardState::default(),
        start: EntryId::ZERO,
        configuration: (LogIndex(0), Configuration::default()),
    };
    let path = disk::with_suffix(&name.path(dir), disk::TEMPORARY_SUFFIX);
    segment_writer::write_zeros(disk, &path, file.segment_bytes)?;
    let front = segment_writer::front(&header, &head, file.header_seed);
    let segment = disk.open(&path, Access::Write)?;
    segment.write_at(&front.bytes, 0)?;
    segment.sync()?;
    reach("format-segment-synced")?;
    disk.rename(&path, &name.path(dir))?;
    reach("format-segment-renamed")?;
    disk.sync_dir(dir)
}

/// Durably creates a directory and its parents. Syncs the parent even if the directory already
/// exists, because an interrupted `format` may not have done so.
fn create_dirs<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    if path.parent().is_none() {
        return Ok(());
    }
    let parent = disk::parent(path);
    let exists = disk.list(path).is_ok();
    if !exists {
        if parent != Path::new(".") {
            create_dirs(disk, parent)?;
        }
        disk.create_dir(path)?;
    }
    match disk.sync_dir(parent) {
        Err(error) if exists && error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        other => other,
    }
}
