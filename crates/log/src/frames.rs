//! Iterates over the frames of a segment, and inspects the data after the first bad frame.

use std::io;

use dmq_raft::{Configuration, EntryKind};

use crate::codec::Fields;
use crate::disk::DiskFile;
use crate::error::IoFailure;
use crate::frame::{BLOCK, BLOCK_BYTES, ChainEnd, FRAME_HEADER_BYTES, FrameHeader};
use crate::record::{self, Record};
use crate::segment::{FIRST_FRAME_OFFSET, Segment};

/// Size of each read when scanning a segment's tail.
const WINDOW_BYTES: u64 = 1 << 20;

/// A frame that has valid checksums and continues the chain.
#[derive(Clone, Debug)]
pub(crate) struct Frame {
    /// Byte offset within the segment.
    pub(crate) offset: u64,
    pub(crate) header: FrameHeader,
    pub(crate) body: Vec<u8>,
}

/// A record and its location.
#[derive(Clone, Debug)]
pub(crate) struct PlacedRecord {
    /// Byte offset within the segment.
    pub(crate) offset: u64,
    /// CRC32C of the encoded record.
    pub(crate) crc: u32,
    pub(crate) record: Record,
    /// The decoded configuration, if the record is a configuration entry.
    pub(crate) configuration: Option<Configuration>,
}

/// A cursor over the frames of a segment.
pub(crate) struct FrameWalk<'a, F> {
    file: &'a F,
    sequence: u64,
    seed: u64,
    segment_bytes: u64,
    /// Byte offset of the next frame.
    pub(crate) offset: u64,
    /// The last valid frame.
    pub(crate) end: ChainEnd,
}

impl<'a, F: DiskFile> FrameWalk<'a, F> {
    /// Starts at the segment's first frame, which must link to `end`.
    pub(crate) fn new(
        segment: &'a Segment<F>,
        segment_bytes: u64,
        seed: u64,
        end: ChainEnd,
    ) -> Self {
        let sequence = segment.name.sequence;
        Self {
            file: &segment.file,
            sequence,
            seed,
            segment_bytes,
            offset: FIRST_FRAME_OFFSET,
            end,
        }
    }

    /// Returns the next frame, or `None` at the first bad frame or the end of the segment.
    pub(crate) fn next(&mut self) -> io::Result<Option<Frame>> {
        if self.offset >= self.segment_bytes {
            return Ok(None);
        }
        let mut block = vec![0; BLOCK];
        self.file.read_exact_at(&mut block, self.offset)?;
        let Some((header, crc)) = FrameHeader::decode(&block[..FRAME_HEADER_BYTES], self.seed)
        else {
            return Ok(None);
        };
        if !self.follows(&header) {
            return Ok(None);
        }
        let Some(body) = self.read_body(&header, block)? else {
            return Ok(None);
        };
        let frame = Frame {
            offset: self.offset,
            header,
            body,
        };
        self.offset += header.frame_bytes();
        self.end = ChainEnd {
            number: header.number,
            crc,
        };
        Ok(Some(frame))
    }

    fn follows(&self, header: &FrameHeader) -> bool {
        header.sequence == self.sequence
            && header.number == self.end.number + 1
            && header.previous_crc == self.end.crc.0
            && header.synced_to < header.number
            && header.frame_bytes() <= self.segment_bytes - self.offset
    }

    fn read_body(&self, header: &FrameHeader, mut block: Vec<u8>) -> io::Result<Option<Vec<u8>>> {
        let end = FRAME_HEADER_BYTES + header.body_bytes as usize;
        if end > BLOCK {
            block.resize(end, 0);
            self.file
                .read_exact_at(&mut block[BLOCK..], self.offset + BLOCK_BYTES)?;
        }
        let body = block[FRAME_HEADER_BYTES..end].to_vec();
        let is_good = crc32c::crc32c(&body) == header.body_crc;
        Ok(is_good.then_some(body))
    }

    /// Returns the highest `synced_to` in this segment's remaining headers. Frames after a bad one
    /// cannot be used, but their headers still prove which frames were durable.
    pub(crate) fn max_synced_to_in_tail(&self) -> io::Result<Option<u64>> {
        let mut largest = None;
        for_windows(self.file, self.offset, self.segment_bytes, |_, window| {
            for block in window.as_chunks::<BLOCK>().0 {
                if let Some((header, _)) =
                    FrameHeader::decode(&block[..FRAME_HEADER_BYTES], self.seed)
                    && header.sequence == self.sequence
                {
                    largest = largest.max(Some(header.synced_to));
                }
            }
            Ok(())
        })?;
        Ok(largest)
    }
}

impl Frame {
    /// Decodes the frame's records. Returns `None` if any of them is malformed.
    pub(crate) fn records(&self) -> Option<Vec<PlacedRecord>> {
        let mut records = Vec::new();
        let mut rest = Fields(&self.body);
        while !rest.is_empty() {
            let at = self.body.len() - rest.0.len();
            let (record, len) = record::decode(rest.0)?;
            let crc = crc32c::crc32c(rest.bytes(len)?);
            let offset = self.offset + (FRAME_HEADER_BYTES + at) as u64;
            let configuration = configuration_of(&record)?;
            records.push(PlacedRecord {
                offset,
                crc,
                record,
                configuration,
            });
        }
        Some(records)
    }
}

/// Decodes the payload of a configuration entry. Returns `None` if it is malformed, and
/// `Some(None)` for any other record.
#[expect(
    clippy::option_option,
    reason = "distinguishes a malformed configuration from an absent one"
)]
fn configuration_of(record: &Record) -> Option<Option<Configuration>> {
    match record {
        Record::Entry(entry) if entry.kind == EntryKind::Configuration => {
            Configuration::decode(&entry.payload).ok().map(Some)
        }
        _ => Some(None),
    }
}

/// Zeroes a segment from `from` to its end, skipping blocks that are already zero. Returns the
/// number of bytes written.
pub(crate) fn zero_tail<F: DiskFile>(
    segment: &Segment<F>,
    from: u64,
    segment_bytes: u64,
) -> Result<u64, IoFailure> {
    let mut zeroed = 0;
    let zeros = [0; BLOCK];
    for_windows(&segment.file, from, segment_bytes, |offset, window| {
        for (block, at) in window.chunks(BLOCK).zip((offset..).step_by(BLOCK)) {
            if block != &zeros[..block.len()] {
                segment.file.write_at(&zeros[..block.len()], at)?;
                zeroed += block.len() as u64;
            }
        }
        Ok(())
    })
    .map_err(IoFailure::on("zero the tail of", &segment.path))?;
    Ok(zeroed)
}

fn for_windows<F: DiskFile>(
    file: &F,
    from: u64,
    to: u64,
    mut visit: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut offset = from;
    let mut window = Vec::new();
    while offset < to {
        let len = WINDOW_BYTES.min(to - offset);
        window.resize(usize::try_from(len).unwrap_or(BLOCK), 0);
        file.read_exact_at(&mut window, offset)?;
        visit(offset, &window)?;
        offset += len;
    }
    Ok(())
}
