//! Reads the primitive types of Kafka's encoding, without trusting any length.

use dmq_metadata::BrokerId;
use uuid::Uuid;

/// The error says what is wrong with the bytes.
pub(super) type DecodeResult<T> = Result<T, &'static str>;

/// The most items that an array allocates before they have been read.
const PREALLOCATED_MAX: usize = 16;

/// The bytes that have not been read yet.
pub(super) struct Fields<'a> {
    rest: &'a [u8],
    /// The last tagged field that was skipped because it is unknown.
    pub(super) unknown_tag: Option<u64>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(rest: &'a [u8]) -> Self {
        Self {
            rest,
            unknown_tag: None,
        }
    }

    /// Checks that every byte has been read.
    pub(super) fn end(&self) -> DecodeResult<()> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err("unexpected bytes after the last field")
        }
    }

    pub(super) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub(super) fn take(&mut self, length: impl TryInto<usize>) -> DecodeResult<&'a [u8]> {
        let split = length.try_into().ok();
        let split = split.and_then(|length| self.rest.split_at_checked(length));
        let (taken, rest) = split.ok_or("a field does not fit in its record")?;
        self.rest = rest;
        Ok(taken)
    }

    pub(super) fn fixed<const N: usize>(&mut self) -> DecodeResult<[u8; N]> {
        let split = self.rest.split_first_chunk();
        let (taken, rest) = split.ok_or("a field does not fit in its record")?;
        self.rest = rest;
        Ok(*taken)
    }

    pub(super) fn int8(&mut self) -> DecodeResult<i8> {
        self.fixed().map(i8::from_be_bytes)
    }

    pub(super) fn int16(&mut self) -> DecodeResult<i16> {
        self.fixed().map(i16::from_be_bytes)
    }

    pub(super) fn int32(&mut self) -> DecodeResult<i32> {
        self.fixed().map(i32::from_be_bytes)
    }

    pub(super) fn int64(&mut self) -> DecodeResult<i64> {
        self.fixed().map(i64::from_be_bytes)
    }

    /// Reads an `int32` that must not be negative.
    pub(super) fn natural32(&mut self) -> DecodeResult<u32> {
        u32::try_from(self.int32()?).map_err(|_| "an ID, epoch or count is negative")
    }

    /// Reads an `int64` that must not be negative.
    pub(super) fn natural64(&mut self) -> DecodeResult<u64> {
        u64::try_from(self.int64()?).map_err(|_| "an ID, epoch or offset is negative")
    }

    pub(super) fn boolean(&mut self) -> DecodeResult<bool> {
        Ok(self.int8()? != 0)
    }

    pub(super) fn uuid(&mut self) -> DecodeResult<Uuid> {
        self.fixed().map(Uuid::from_bytes)
    }

    pub(super) fn broker(&mut self) -> DecodeResult<BrokerId> {
        self.natural32().map(BrokerId)
    }

    pub(super) fn varint(&mut self) -> DecodeResult<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = self.fixed()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err("a varint is too long")
    }

    pub(super) fn zigzag(&mut self) -> DecodeResult<i64> {
        let value = self.varint()?;
        Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed())
    }

    /// Reads the length of a compact string or array, which is `None` for null.
    fn length(&mut self) -> DecodeResult<Option<u64>> {
        Ok(self.varint()?.checked_sub(1))
    }

    pub(super) fn bytes(&mut self) -> DecodeResult<Vec<u8>> {
        let length = required(self.length()?)?;
        self.take(length).map(<[u8]>::to_vec)
    }

    pub(super) fn nullable_string(&mut self) -> DecodeResult<Option<String>> {
        let Some(length) = self.length()? else {
            return Ok(None);
        };
        let text = str::from_utf8(self.take(length)?).map_err(|_| "a string is not UTF-8")?;
        Ok(Some(text.to_owned()))
    }

    pub(super) fn string(&mut self) -> DecodeResult<String> {
        required(self.nullable_string()?)
    }

    /// Every item takes at least one byte, so a false length fails at the end of the record.
    pub(super) fn nullable_array<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> DecodeResult<T>,
    ) -> DecodeResult<Option<Box<[T]>>> {
        let Some(length) = self.length()? else {
            return Ok(None);
        };
        let expected = usize::try_from(length).unwrap_or(usize::MAX);
        let mut items = Vec::with_capacity(expected.min(PREALLOCATED_MAX));
        for _ in 0..length {
            items.push(item(self)?);
        }
        Ok(Some(items.into_boxed_slice()))
    }

    pub(super) fn array<T>(
        &mut self,
        item: impl FnMut(&mut Self) -> DecodeResult<T>,
    ) -> DecodeResult<Box<[T]>> {
        required(self.nullable_array(item)?)
    }

    /// Reads an array of structs that have no known tagged fields.
    pub(super) fn structs<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> DecodeResult<T>,
    ) -> DecodeResult<Box<[T]>> {
        self.array(|fields| {
            let value = item(fields)?;
            fields.no_tags().map(|()| value)
        })
    }

    /// Reads the tagged fields that end a struct. `field` returns whether it knows the tag.
    pub(super) fn tags(
        &mut self,
        mut field: impl FnMut(u64, &mut Self) -> DecodeResult<bool>,
    ) -> DecodeResult<()> {
        for _ in 0..self.varint()? {
            let (tag, length) = (self.varint()?, self.varint()?);
            let mut value = Self::new(self.take(length)?);
            if field(tag, &mut value)? {
                value.end()?;
            } else {
                self.unknown_tag = Some(tag);
            }
        }
        Ok(())
    }

    pub(super) fn no_tags(&mut self) -> DecodeResult<()> {
        self.tags(|_, _| Ok(false))
    }
}

fn required<T>(value: Option<T>) -> DecodeResult<T> {
    value.ok_or("a required field is null")
}
