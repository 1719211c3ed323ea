//! Reads record batches one at a time, and checks that they form a log.
//!
//! A batch's checksum does not cover its offset or epoch. Those are checked against the batch
//! before it instead.

use std::io::Read;

use super::fields::{DecodeResult, Fields};

/// The batch's offset and length, which the length does not count.
const PREFIX_BYTES: u64 = 12;
/// KRaft's own limit is 8 MiB.
const BATCH_BYTES_MAX: u32 = 64 << 20;
const MAGIC: i8 = 2;
const COMPRESSION_ATTRIBUTE: i16 = 0x07;
const CONTROL_ATTRIBUTE: i16 = 0x20;

/// The end of a log or checkpoint. As in a Raft election, the greater one is more up to date.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The epoch of the last record.
    pub epoch: u32,
    /// The offset after the last record.
    pub end_offset: u64,
}

/// Why a file cannot be read. The caller adds its name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at byte {byte}: {reason}")]
pub struct ReadError {
    /// The start of the batch.
    pub byte: u64,
    pub reason: String,
}

/// Tells a batch from the one that another history has at the same offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchId {
    pub base_offset: u64,
    pub end_offset: u64,
    /// In Unix milliseconds.
    pub timestamp: i64,
    checksum: u32,
}

/// A batch whose checksum is correct.
pub(super) struct Batch<'a> {
    pub(super) base_offset: u64,
    pub(super) epoch: u32,
    pub(super) timestamp: i64,
    pub(super) is_control: bool,
    checksum: u32,
    count: u32,
    records: &'a [u8],
}

/// Follows the segments after a checkpoint, to find the end of the log.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scan {
    position: Position,
    has_read_segment: bool,
}

impl Scan {
    pub fn after(checkpoint: Position) -> Self {
        Self {
            position: checkpoint,
            has_read_segment: false,
        }
    }

    pub fn position(&self) -> Position {
        self.position
    }

    /// Checks the next segment, whose name has the offset `base`, without decoding its records.
    /// `seen` gets every valid batch. After an error, the position is the end of the last of them.
    pub fn read_segment(
        &mut self,
        base: u64,
        input: impl Read,
        mut seen: impl FnMut(BatchId),
    ) -> Result<(), ReadError> {
        self.visit(base, input, |batch, _| {
            seen(BatchId {
                base_offset: batch.base_offset,
                end_offset: batch.end_offset(),
                timestamp: batch.timestamp,
                checksum: batch.checksum,
            });
            Ok(())
        })
    }

    /// Passes each batch to `visit`, with the first offset that nothing before it has covered.
    pub(super) fn visit(
        &mut self,
        base: u64,
        input: impl Read,
        mut visit: impl FnMut(&Batch<'_>, u64) -> Result<(), String>,
    ) -> Result<(), ReadError> {
        let end = self.position.end_offset;
        if base > end || (base < end && self.has_read_segment) {
            let reason = format!(
                "the segment starts at offset {base}, but the files before it end at offset {end}"
            );
            return Err(ReadError { byte: 0, reason });
        }
        self.has_read_segment = true;
        let read = read_batches(input, base, |batch| {
            let Position { epoch, end_offset } = self.position;
            if batch.end_offset() <= end_offset {
                return visit(batch, end_offset);
            }
            // A leader starts its epoch with a control batch.
            if batch.epoch < epoch || (batch.epoch > epoch && !batch.is_control) {
                return Err(format!("expected epoch {epoch}, found {}", batch.epoch));
            }
            self.position = Position {
                epoch: batch.epoch,
                end_offset: batch.end_offset(),
            };
            visit(batch, end_offset)
        });
        read.map(drop)
    }
}

/// Passes each batch of a file to `visit`, and returns the file's size. The offsets must continue
/// from `next` without gaps.
pub(super) fn read_batches(
    mut input: impl Read,
    mut next: u64,
    mut visit: impl FnMut(&Batch<'_>) -> Result<(), String>,
) -> Result<u64, ReadError> {
    let (mut buffer, mut byte) = (Vec::new(), 0);
    loop {
        let failed = move |reason| ReadError { byte, reason };
        if !read_next(&mut input, &mut buffer).map_err(failed)? {
            return Ok(byte);
        }
        let batch = Batch::parse(&buffer).map_err(|reason| failed(reason.to_owned()))?;
        if batch.base_offset != next {
            let found = batch.base_offset;
            return Err(failed(format!("expected offset {next}, found {found}")));
        }
        visit(&batch).map_err(failed)?;
        next = batch.end_offset();
        byte += buffer.len() as u64;
    }
}

/// Reads one batch into `buffer`, or returns `false` at the end of the file. The buffer grows with
/// the bytes that are read, and not with the length that the batch declares.
fn read_next(input: &mut impl Read, buffer: &mut Vec<u8>) -> Result<bool, String> {
    let mut append =
        |buffer: &mut Vec<u8>, count: u64| match input.by_ref().take(count).read_to_end(buffer) {
            Ok(read) => Ok(read as u64 == count),
            Err(error) => Err(format!("failed to read: {error}")),
        };
    let truncated = || "the file ends within a batch".to_owned();
    buffer.clear();
    append(buffer, PREFIX_BYTES)?;
    if buffer.is_empty() {
        return Ok(false);
    }
    let length = buffer.get(8..).and_then(<[u8]>::first_chunk::<4>);
    let length = u32::from_be_bytes(*length.ok_or_else(truncated)?);
    if !(1..=BATCH_BYTES_MAX).contains(&length) {
        return Err(format!("invalid batch length {length}"));
    }
    if append(buffer, length.into())? {
        Ok(true)
    } else {
        Err(truncated())
    }
}

impl<'a> Batch<'a> {
    fn parse(bytes: &'a [u8]) -> DecodeResult<Self> {
        let mut fields = Fields::new(bytes);
        let base_offset = fields.natural64()?;
        fields.int32()?; // The length.
        let epoch = fields.natural32()?;
        if fields.int8()? != MAGIC {
            return Err("this is not a record batch of format 2");
        }
        let checksum = u32::from_be_bytes(fields.fixed()?);
        if checksum != crc32c::crc32c(fields.rest()) {
            return Err("CRC-32C checksum mismatch");
        }
        let attributes = fields.int16()?;
        if attributes & COMPRESSION_ATTRIBUTE != 0 {
            return Err("the batch is compressed, which KRaft never does");
        }
        let last_delta = fields.natural32()?;
        fields.int64()?; // The first timestamp.
        let timestamp = fields.int64()?;
        fields.fixed::<14>()?; // The producer's ID, epoch and sequence number.
        let count = fields.natural32()?;
        if count != last_delta + 1 {
            return Err("the batch has a gap in its offsets");
        }
        Ok(Self {
            base_offset,
            epoch,
            timestamp,
            is_control: attributes & CONTROL_ATTRIBUTE != 0,
            checksum,
            count,
            records: fields.rest(),
        })
    }

    pub(super) fn end_offset(&self) -> u64 {
        self.base_offset + u64::from(self.count)
    }

    /// Passes the offset, key and value of each record to `visit`. Null is passed as empty.
    pub(super) fn for_each(
        &self,
        mut visit: impl FnMut(u64, &[u8], &[u8]) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut records = Fields::new(self.records);
        for delta in 0..self.count {
            let offset = self.base_offset + u64::from(delta);
            let record = key_and_value(&mut records, delta).map_err(str::to_owned);
            record
                .and_then(|(key, value)| visit(offset, key, value))
                .map_err(|reason| format!("record at offset {offset}: {reason}"))?;
        }
        records.end().map_err(str::to_owned)
    }
}

fn key_and_value<'a>(records: &mut Fields<'a>, delta: u32) -> DecodeResult<(&'a [u8], &'a [u8])> {
    let length = records.zigzag()?;
    let mut record = Fields::new(records.take(length)?);
    record.int8()?; // The attributes.
    record.zigzag()?; // The timestamp delta.
    if record.zigzag()? != i64::from(delta) {
        return Err("the batch has a gap in its offsets");
    }
    let length = record.zigzag()?;
    let key = record.take(length.max(0))?;
    let length = record.zigzag()?;
    let value = record.take(length.max(0))?;
    if record.zigzag()? != 0 {
        return Err("the record has headers");
    }
    record.end().map(|()| (key, value))
}
