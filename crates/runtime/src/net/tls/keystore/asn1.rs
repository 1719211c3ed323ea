//! Takes DER values apart, so that a slice pattern can describe an ASN.1 structure.

use der::asn1::{AnyRef, ObjectIdentifier};
use der::{Decode, Reader, SliceReader, Tag, Tagged};

/// Why a PKCS#12 file or an encrypted key cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error("it is damaged or not DER-encoded")]
    Malformed,
    #[error("the password does not decrypt it")]
    WrongPassword,
    #[error("its contents have a different password")]
    SecondPassword,
    #[error("it uses the unsupported algorithm or type {0}")]
    Unsupported(String),
    #[error("it has too many iterations or entries")]
    TooExpensive,
}

impl From<der::Error> for ReadError {
    fn from(_: der::Error) -> Self {
        Self::Malformed
    }
}

pub(super) type Result<T, E = ReadError> = std::result::Result<T, E>;

/// Returns the items of an encoded sequence.
pub(super) fn sequence(der: &[u8]) -> Result<Vec<AnyRef<'_>>> {
    Ok(Vec::from_der(der)?)
}

/// Returns the items of a sequence, a set or an explicit tag.
pub(super) fn items(value: AnyRef<'_>) -> Result<Vec<AnyRef<'_>>> {
    let (mut reader, mut items) = (SliceReader::new(value.value())?, Vec::new());
    while !reader.is_finished() {
        items.push(reader.decode()?);
    }
    Ok(items)
}

/// Returns the first `N` items. Optional ones may follow.
pub(super) fn fields<const N: usize>(value: AnyRef<'_>) -> Result<[AnyRef<'_>; N]> {
    let fields = items(value)?.first_chunk().copied();
    fields.ok_or(ReadError::Malformed)
}

/// Returns the OID that a sequence starts with, and the next item, or NULL if there is none.
/// Algorithms, contents, bags and attributes all have this shape.
pub(super) fn typed(value: AnyRef<'_>) -> Result<(String, AnyRef<'_>)> {
    let mut items = items(value)?.into_iter();
    let oid: ObjectIdentifier = items.next().ok_or(ReadError::Malformed)?.decode_as()?;
    Ok((oid.to_string(), items.next().unwrap_or(AnyRef::NULL)))
}

pub(super) fn octets(value: AnyRef<'_>) -> Result<&[u8]> {
    let octets = (value.tag() == Tag::OctetString).then_some(value.value());
    octets.ok_or(ReadError::Malformed)
}
