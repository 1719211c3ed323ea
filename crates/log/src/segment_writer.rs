//! Initialises segment files: zero-fills spares, and encodes a new segment's header and first
//! frame.

use std::io;
use std::path::Path;

use crate::disk::{Access, Disk, DiskFile};
use crate::frame::{self, BLOCK, ChainEnd, FRAME_HEADER_BYTES};
use crate::segment::{FIRST_FRAME_OFFSET, SegmentHead, SegmentHeader};
use crate::state::Change;

/// Zero-filling syncs after this many bytes, so that log syncs never queue behind one large flush.
const ZERO_PIECE_BYTES: u64 = 4 << 20;

/// Creates a zero-filled file of `len_bytes` and syncs it. The file is not sparse, because
/// overwriting allocated blocks is what makes later `fdatasync` calls cheap.
///
/// Writes one block at a time. The kernel caches a large write as a single unit, and scans that
/// whole unit whenever any part of it is later written and synced.
pub(crate) fn write_zeros<D: Disk>(disk: &D, path: &Path, len_bytes: u64) -> io::Result<()> {
    let file = disk.open(path, Access::Create)?;
    let piece = vec![0; usize::try_from(ZERO_PIECE_BYTES.min(len_bytes)).unwrap_or(usize::MAX)];
    let mut offset = 0;
    while offset < len_bytes {
        let len = usize::try_from(len_bytes - offset).map_or(piece.len(), |l| l.min(piece.len()));
        for block in piece[..len].chunks(BLOCK) {
            file.write_at(block, offset)?;
            offset += block.len() as u64;
        }
        file.sync()?;
    }
    Ok(())
}

/// The encoded header block and first frame of a segment.
pub(crate) struct Front {
    /// The bytes to write at offset 0.
    pub(crate) bytes: Vec<u8>,
    /// The end of the frame chain after the first frame.
    pub(crate) end: ChainEnd,
    /// The changes that the first frame applies to the log.
    pub(crate) changes: [Change; 3],
}

/// Encodes a segment's header block and first frame.
pub(crate) fn front(header: &SegmentHeader, head: &SegmentHead, seed: u64) -> Front {
    let mut frame = vec![0; FRAME_HEADER_BYTES];
    frame.extend_from_slice(&head.encode());
    let end = frame::seal(&mut frame, seed, header.name.sequence, header.previous);
    let mut bytes = header.encode(seed);
    debug_assert_eq!(bytes.len() as u64, FIRST_FRAME_OFFSET);
    bytes.extend_from_slice(&frame);
    let (index, configuration) = head.configuration.clone();
    let changes = [
        Change::HardState(head.hard_state),
        Change::StartAt(head.start),
        Change::Configuration(index, configuration),
    ];
    Front {
        bytes,
        end,
        changes,
    }
}
