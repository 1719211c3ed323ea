//! A small data directory for the targets to corrupt. The on-disk format is reimplemented here from
//! its documentation, so that a bug shared by the real reader and writer cannot go unnoticed.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use dmq_log::sim::SimDisk;
use dmq_log::{
    DataDir, DataDirError, FormatOptions, Identity, Incarnation, Log, LogOptions, OpenError,
    Record, RecoveredLog,
};
use dmq_raft::{Entry, EntryKind, HardState, LogIndex, MemberId, Term};

use super::length;
use super::membership::member;

/// Eight blocks.
pub(super) const SEGMENT_BYTES: u64 = 32 << 10;
pub(super) const BLOCK: usize = 4096;
const ROOT: &str = "/data/node-1";
const FRAME_HEADER_BYTES: usize = 64;

/// Returns the path of the data directory.
pub(super) fn root() -> &'static Path {
    Path::new(ROOT)
}

/// Returns the path of the only segment in a new directory.
pub(super) fn segment() -> PathBuf {
    root().join(format!("log/{:020}-{:020}.seg", 1, 1))
}

/// Returns an independent copy of a disk that holds a freshly formatted directory.
pub(super) fn formatted() -> SimDisk {
    static FORMATTED: OnceLock<SimDisk> = OnceLock::new();
    let disk = FORMATTED.get_or_init(|| {
        let disk = SimDisk::new(7);
        let options = FormatOptions {
            if_empty: false,
            segment_bytes: SEGMENT_BYTES,
        };
        let done = DataDir::format(&disk, root(), &identity(), &options);
        assert!(done.is_ok(), "{done:?}");
        disk
    });
    disk.fork()
}

/// Returns the identity that the directory is formatted with.
pub(super) fn identity() -> Identity {
    let MemberId { node, directory } = member(1);
    Identity {
        cluster_id: "dmq".into(),
        incarnation: Incarnation::FIRST,
        node,
        directory,
    }
}

/// Returns the random seed of all header checksums, which is stored at offset 20 of the identity
/// file.
pub(super) fn header_seed(disk: &SimDisk) -> u64 {
    let bytes = disk.contents(&root().join("identity")).unwrap_or_default();
    let seed = bytes.get(20..28).and_then(|seed| seed.first_chunk());
    seed.map_or(0, |seed| u64::from_le_bytes(*seed))
}

/// Opens the directory and its log. Panics unless any failure is a validation error for this
/// directory.
pub(super) fn open(disk: &SimDisk) -> Result<(Log<SimDisk>, RecoveredLog), String> {
    let dir = DataDir::open(disk, root()).map_err(|error| expect_invalid_dir(&error))?;
    Log::open(&dir, LogOptions::default()).map_err(|error| expect_corrupt(&error))
}

fn expect_invalid_dir(error: &DataDirError) -> String {
    assert!(
        matches!(
            error,
            DataDirError::Damaged { .. }
                | DataDirError::Version { .. }
                | DataDirError::Pinned { .. }
        ),
        "{error}"
    );
    error.to_string()
}

fn expect_corrupt(error: &OpenError) -> String {
    let OpenError::Corrupt(corruption) = error else {
        panic!("expected a corruption error, got: {error}")
    };
    assert!(corruption.file.starts_with(root()), "{corruption}");
    corruption.reason.clone()
}

/// The header fields of a frame that do not depend on its body.
#[derive(Clone, Copy, Debug)]
pub(super) struct FrameFields {
    /// Sequence number of the segment.
    pub(super) sequence: u64,
    pub(super) number: u64,
    /// Number of the last durable frame.
    pub(super) synced_to: u64,
    /// Checksum of the previous frame's header.
    pub(super) previous_crc: u32,
}

/// Encodes a frame, padded to a whole number of blocks. Returns it with its header checksum.
pub(super) fn frame(seed: u64, fields: FrameFields, body: &[u8]) -> (Vec<u8>, u32) {
    let mut out = b"DMQFRAME".to_vec();
    out.extend(fields.sequence.to_le_bytes());
    out.extend(fields.number.to_le_bytes());
    out.extend(fields.synced_to.to_le_bytes());
    out.extend(length(body));
    out.extend(crc32c::crc32c(body).to_le_bytes());
    out.extend(fields.previous_crc.to_le_bytes());
    out.resize(FRAME_HEADER_BYTES - 4, 0);
    let crc = seeded_crc(seed, &out);
    out.extend(crc.to_le_bytes());
    out.extend_from_slice(body);
    out.resize(out.len().next_multiple_of(BLOCK), 0);
    (out, crc)
}

/// Computes a CRC32C that is prefixed with the directory's seed.
pub(super) fn seeded_crc(seed: u64, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&seed.to_le_bytes()), bytes)
}

/// Encodes a record.
pub(super) fn record(record: &Record) -> Vec<u8> {
    let mut vote = Vec::new();
    let (kind_of_record, kind, term, index, payload) = match record {
        Record::Entry(entry) => {
            let kind = match entry.kind {
                EntryKind::Noop => 0,
                EntryKind::Command => 1,
                EntryKind::Configuration => 2,
            };
            (1, kind, entry.term.0, entry.index.0, entry.payload.to_vec())
        }
        Record::HardState(HardState { term, vote: given }) => {
            if let Some(member) = given {
                vote.extend(member.node.0.to_le_bytes());
                vote.extend(member.directory.as_u128().to_le_bytes());
            }
            (2, u8::from(given.is_some()), term.0, 0, vote)
        }
        Record::Truncate(from) => (3, 0, 0, from.0, Vec::new()),
        Record::StartAt(at) => (4, 0, at.term.0, at.index.0, Vec::new()),
        Record::Configuration(index, configuration) => {
            (5, 0, 0, index.0, configuration.encode().to_vec())
        }
    };
    let mut out = length(&payload).to_vec();
    out.extend([kind_of_record, kind, 0, 0]);
    out.extend(term.to_le_bytes());
    out.extend(index.to_le_bytes());
    out.extend(payload);
    out
}

/// Builds the record of a command entry.
pub(super) fn command(index: u64, term: u64, payload: &[u8]) -> Record {
    Record::Entry(Entry {
        index: LogIndex(index),
        term: Term(term),
        kind: EntryKind::Command,
        payload: payload.to_vec().into(),
    })
}

pub(super) fn hard_state(term: u64, vote: Option<u32>) -> Record {
    Record::HardState(HardState {
        term: Term(term),
        vote: vote.map(member),
    })
}
