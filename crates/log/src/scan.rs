//! Reads and validates an entire log without modifying it. Used by recovery and `log verify`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::{Access, Disk, DiskFile};
use crate::error::{Corruption, IoFailure, OpenError};
use crate::frame::{BLOCK, ChainEnd, FrameHeader};
use crate::frames::{Frame, FrameWalk, PlacedRecord};
use crate::identity::IdentityFile;
use crate::record::Record;
use crate::segment::{
    BadSegment, FIRST_FRAME_OFFSET, SEGMENT_SUFFIX, Segment, SegmentHeader, SegmentName,
};
use crate::state::{Change, Contents, Slot};

/// The result of [`scan`].
pub(crate) struct Scan<F> {
    pub(crate) contents: Contents,
    pub(crate) segments: BTreeMap<u64, Arc<Segment<F>>>,
    pub(crate) tail: Tail,
    /// Number of valid frames.
    pub(crate) frames: u64,
}

/// The end of the newest segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tail {
    /// Byte offset of the first bad or unwritten frame.
    pub(crate) offset: u64,
    /// The last valid frame.
    pub(crate) end: ChainEnd,
    /// Whether the last valid frame is empty.
    pub(crate) last_is_empty: bool,
    /// Whether a partially written frame follows the last valid one.
    pub(crate) torn: bool,
    /// Byte offset of the first valid frame that is not known to be durable.
    pub(crate) unsynced_offset: u64,
}

/// An item that a scan reports to its visitor.
pub(crate) enum ScanItem<'a> {
    /// The start of a segment.
    Segment(&'a Path, SegmentName),
    /// A valid frame.
    Frame(&'a Path, &'a Frame, &'a [PlacedRecord]),
}

/// Scans the log in `dir`. Opens the newest segment with `newest_access` and the others read-only.
pub(crate) fn scan<D: Disk>(
    disk: &D,
    dir: &Path,
    file: &IdentityFile,
    newest_access: Access,
    visit: &mut dyn FnMut(ScanItem<'_>),
) -> Result<Scan<D::File>, OpenError> {
    let names = segment_names(disk, dir)?;
    let mut scanner = Scanner {
        file,
        contents: Contents::default(),
        before: None,
        frames: 0,
        visit,
    };
    let mut segments = BTreeMap::new();
    let mut tail = None;
    for (position, name) in names.iter().enumerate() {
        let is_newest = position + 1 == names.len();
        let access = if is_newest {
            newest_access
        } else {
            Access::Read
        };
        let segment = open_segment(disk, dir, *name, file.segment_bytes, access)?;
        tail = Some(scanner.segment(&segment, is_newest)?);
        segments.insert(name.sequence, Arc::new(segment));
    }
    let Scanner {
        contents, frames, ..
    } = scanner;
    match tail {
        Some(tail) => Ok(Scan {
            contents,
            segments,
            tail,
            frames,
        }),
        None => Err(corrupt(dir, 0, "no log segments found").into()),
    }
}

fn corrupt(file: &Path, offset: u64, reason: impl Into<String>) -> Corruption {
    Corruption {
        file: file.into(),
        offset,
        reason: reason.into(),
    }
}

/// Lists the segments, oldest first. Fails if their sequence numbers have a gap.
fn segment_names<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<SegmentName>, OpenError> {
    let entries = match disk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(corrupt(dir, 0, "the log directory is missing").into());
        }
        other => other.map_err(IoFailure::on("list", dir))?,
    };
    let mut names = Vec::new();
    for entry in entries
        .iter()
        .filter(|entry| entry.name.ends_with(SEGMENT_SUFFIX))
    {
        let bad_name = || corrupt(&dir.join(&entry.name), 0, "invalid segment file name");
        names.push(SegmentName::parse(&entry.name).ok_or_else(bad_name)?);
    }
    names.sort();
    match names
        .windows(2)
        .find(|pair| pair[1].sequence != pair[0].sequence + 1)
    {
        Some(gap) => {
            let reason = format!(
                "expected segment {} after segment {}",
                gap[0].sequence + 1,
                gap[0].sequence
            );
            Err(corrupt(&gap[1].path(dir), 0, reason).into())
        }
        None => Ok(names),
    }
}

fn open_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    name: SegmentName,
    segment_bytes: u64,
    access: Access,
) -> Result<Segment<D::File>, OpenError> {
    let path = name.path(dir);
    let file = disk
        .open(&path, access)
        .map_err(IoFailure::on("open", &path))?;
    let len = file.len().map_err(IoFailure::on("stat", &path))?;
    if len != segment_bytes {
        let reason = format!("the segment has {len} bytes, expected {segment_bytes}");
        return Err(corrupt(&path, len.min(segment_bytes), reason).into());
    }
    Ok(Segment { path, name, file })
}

struct Scanner<'a, 'v> {
    file: &'a IdentityFile,
    contents: Contents,
    /// The path, end offset and last frame of the previous segment, if any.
    before: Option<(PathBuf, u64, ChainEnd)>,
    frames: u64,
    visit: &'v mut dyn FnMut(ScanItem<'_>),
}

impl Scanner<'_, '_> {
    fn segment<F: DiskFile>(
        &mut self,
        segment: &Segment<F>,
        is_newest: bool,
    ) -> Result<Tail, OpenError> {
        let header = self.header(segment)?;
        (self.visit)(ScanItem::Segment(&segment.path, header.name));
        let IdentityFile {
            segment_bytes,
            header_seed,
            ..
        } = *self.file;
        let mut walk = FrameWalk::new(segment, segment_bytes, header_seed, header.previous);
        let frames = self.frames(segment, &mut walk)?;
        self.before = Some((segment.path.clone(), walk.offset, walk.end));
        let tail = Tail {
            offset: walk.offset,
            end: walk.end,
            last_is_empty: frames
                .last()
                .is_some_and(|(_, header)| header.body_bytes == 0),
            torn: false,
            unsynced_offset: walk.offset,
        };
        if !is_newest {
            return Ok(tail);
        }
        let tail_synced_to = walk
            .max_synced_to_in_tail()
            .map_err(IoFailure::on("read", &segment.path))?;
        let synced_to = synced_to(segment, &walk, &frames, tail_synced_to)?;
        let unsynced = frames.iter().find(|(_, header)| header.number > synced_to);
        let unsynced_offset = unsynced.map_or(walk.offset, |(at, _)| *at);
        Ok(Tail {
            torn: tail_synced_to.is_some(),
            unsynced_offset,
            ..tail
        })
    }

    /// Reads and validates the header block, which must link to the previous segment.
    fn header<F: DiskFile>(&self, segment: &Segment<F>) -> Result<SegmentHeader, OpenError> {
        let path = &segment.path;
        let mut block = vec![0; BLOCK];
        segment
            .file
            .read_exact_at(&mut block, 0)
            .map_err(IoFailure::on("read", path))?;
        let header =
            SegmentHeader::decode(&block, self.file.header_seed).map_err(|bad| match bad {
                BadSegment::Damaged => corrupt(path, 0, "invalid segment header"),
                BadSegment::Version(found) => {
                    corrupt(path, 0, format!("unsupported format version {found}"))
                }
            })?;
        if header.name != segment.name {
            return Err(corrupt(path, 0, "the segment header does not match the file name").into());
        }
        if header.identity != self.file.identity {
            let reason = format!(
                "the segment belongs to another data directory ({})",
                header.identity
            );
            return Err(corrupt(path, 0, reason).into());
        }
        self.check_chain(&header)?;
        Ok(header)
    }

    /// Checks that a segment links to the last valid frame of the previous one. A mismatch is
    /// reported against the previous segment, where the chain broke.
    fn check_chain(&self, header: &SegmentHeader) -> Result<(), Corruption> {
        match &self.before {
            Some((path, offset, end)) if *end != header.previous => {
                let (found, wanted) = (end.number, header.previous.number);
                let reason = format!(
                    "the last valid frame is {found}, but the next segment continues from frame \
                     {wanted}"
                );
                Err(corrupt(path, *offset, reason))
            }
            _ => Ok(()),
        }
    }

    /// Applies all valid frames of a segment.
    fn frames<F: DiskFile>(
        &mut self,
        segment: &Segment<F>,
        walk: &mut FrameWalk<'_, F>,
    ) -> Result<Vec<(u64, FrameHeader)>, OpenError> {
        let path = &segment.path;
        let mut frames = Vec::new();
        while let Some(frame) = walk.next().map_err(IoFailure::on("read", path))? {
            let is_first = frames.is_empty();
            let here = |reason: &str| corrupt(path, frame.offset, reason);
            let records = frame
                .records()
                .ok_or_else(|| here("the frame contains a malformed record"))?;
            if is_first {
                check_head(segment.name, &records).map_err(here)?;
            }
            if !records.is_empty() && walk.offset >= self.file.segment_bytes {
                // The writer always reserves the last block for the empty frame that protects this
                // one.
                return Err(here("the frame overlaps the segment's reserved last block").into());
            }
            self.take(segment.name, is_first, &records).map_err(here)?;
            (self.visit)(ScanItem::Frame(path, &frame, &records));
            frames.push((frame.offset, frame.header));
        }
        if frames.is_empty() {
            return Err(corrupt(path, FIRST_FRAME_OFFSET, "the first frame is invalid").into());
        }
        self.frames += frames.len() as u64;
        Ok(frames)
    }

    fn take(
        &mut self,
        name: SegmentName,
        is_first: bool,
        records: &[PlacedRecord],
    ) -> Result<(), &'static str> {
        for placed in records {
            let change = change_of(name, placed);
            let is_head = matches!(change, Change::StartAt(_) | Change::Configuration(..));
            if is_head && !is_first {
                return Err("start point outside the first frame of a segment");
            }
            self.contents.apply(change)?;
        }
        Ok(())
    }
}

/// Returns the last frame known to be durable. A bad frame up to that point is corruption; a later
/// one is a torn write.
fn synced_to<F: DiskFile>(
    segment: &Segment<F>,
    walk: &FrameWalk<'_, F>,
    frames: &[(u64, FrameHeader)],
    tail_synced_to: Option<u64>,
) -> Result<u64, Corruption> {
    let good = frames.iter().map(|(_, header)| header.synced_to).max();
    let synced_to = good.max(tail_synced_to).unwrap_or(0);
    let first_bad = walk.end.number + 1;
    if first_bad <= synced_to {
        let reason = format!(
            "frame {first_bad} is invalid, but a later header shows that frames up to \
             {synced_to} were synced"
        );
        return Err(corrupt(&segment.path, walk.offset, reason));
    }
    Ok(synced_to)
}

/// Checks that a segment's first frame has exactly the records of a
/// [`crate::segment::SegmentHead`].
fn check_head(name: SegmentName, records: &[PlacedRecord]) -> Result<(), &'static str> {
    let mut kinds = records.iter().map(|placed| &placed.record);
    match (kinds.next(), kinds.next(), kinds.next(), kinds.next()) {
        (
            Some(Record::HardState(_)),
            Some(Record::StartAt(start)),
            Some(Record::Configuration(..)),
            None,
        ) if start.index.next() == name.first_index => Ok(()),
        _ => Err("the first frame must contain the hard state, start point and configuration"),
    }
}

/// Converts a record into a change. Entry payloads stay on disk.
fn change_of(name: SegmentName, placed: &PlacedRecord) -> Change {
    match &placed.record {
        Record::HardState(state) => Change::HardState(*state),
        Record::Truncate(from) => Change::Truncate(*from),
        Record::StartAt(at) => Change::StartAt(*at),
        Record::Configuration(index, configuration) => {
            Change::Configuration(*index, configuration.clone())
        }
        Record::Entry(entry) => {
            let slot = Slot {
                term: entry.term,
                segment: name.sequence,
                offset: u32::try_from(placed.offset).unwrap_or(u32::MAX),
                payload_bytes: u32::try_from(entry.payload.len()).unwrap_or(u32::MAX),
                crc: placed.crc,
                kind: entry.kind,
            };
            Change::Entry(entry.index, slot, placed.configuration.clone())
        }
    }
}
