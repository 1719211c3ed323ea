//! Fuzzes snapshot content, which is an ordered sequence of rows whose hash must match the header.

use dmq_metadata::Image;
use dmq_metadata::snapshot::{self, Reader, SnapshotError};

use super::metadata::fixture;
use crate::{Target, Verdict};

pub(super) const TARGET: Target = Target {
    name: "snapshot_content",
    run,
    seeds,
    memory_base: 1 << 20,
    memory_factor: 1024,
};

/// Treats the input as a protobuf message whose first field holds the records. Any other bytes are
/// passed through unchanged.
///
/// Reading in one piece and in small chunks must give the same result, and an accepted image must
/// survive a round trip. On a hash mismatch, the hash is corrected and the read is retried, so that
/// the fuzzer reaches the later checks.
fn run(input: &[u8]) -> Verdict {
    let bytes = content(input);
    let (bytes, result) = match read(&bytes, bytes.len()) {
        Err(SnapshotError::HashMismatch { found, expected }) => {
            let bytes = replaced(&bytes, &expected.0.to_be_bytes(), &found.0.to_be_bytes());
            let result = read(&bytes, bytes.len());
            (bytes, result)
        }
        other => (bytes, other),
    };
    let in_pieces = read(&bytes, 7);
    match (&result, &in_pieces) {
        (Ok(one), Ok(other)) => assert_eq!(one.state_hash(), other.state_hash()),
        (one, other) => assert_eq!(one.as_ref().err(), other.as_ref().err()),
    }
    match result {
        Err(error) => Verdict::refused(&error),
        Ok(image) => {
            assert_eq!(
                image.state_hash(),
                image.rehash(),
                "state hash does not match the rows"
            );
            let written = write(&image);
            let again = read(&written, written.len()).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(again.state_hash(), image.state_hash());
            assert_eq!(
                write(&again),
                written,
                "snapshot encoding is not deterministic"
            );
            Verdict::accepted(&image.counts())
        }
    }
}

/// Protobuf key of field 1 with the length-delimited wire type.
const KEY: u8 = 1 << 3 | 2;

/// Strips the protobuf keys, leaving length-prefixed records as they appear in a snapshot.
fn content(mut input: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    while let Some((&KEY, rest)) = input.split_first() {
        let Some((len, head)) = varint(rest) else {
            break;
        };
        let end = head.saturating_add(len).min(rest.len());
        out.extend_from_slice(&rest[..end]);
        input = &rest[end..];
    }
    out.extend_from_slice(input);
    out
}

/// Decodes a varint. Returns its value and its size in bytes.
fn varint(bytes: &[u8]) -> Option<(usize, usize)> {
    let mut len = 0;
    for (at, byte) in bytes.iter().take(9).enumerate() {
        len |= usize::from(byte & 0x7f) << (7 * at);
        if *byte < 0x80 {
            return Some((len, at + 1));
        }
    }
    None
}

/// Wraps snapshot content in a protobuf message. This is the inverse of `content`.
fn message(content: &[u8]) -> Vec<u8> {
    let (mut out, mut rest) = (Vec::new(), content);
    while let Some((len, head)) = varint(rest) {
        let end = (head + len).min(rest.len());
        out.push(KEY);
        out.extend_from_slice(&rest[..end]);
        rest = &rest[end..];
    }
    out
}

fn read(bytes: &[u8], piece: usize) -> Result<Image, SnapshotError> {
    let mut reader = Reader::new();
    for piece in bytes.chunks(piece.max(1)) {
        reader.push(piece)?;
    }
    reader.finish()
}

fn write(image: &Image) -> Vec<u8> {
    let mut out = Vec::new();
    let sink = |piece: &[u8]| {
        out.extend_from_slice(piece);
        Ok::<_, std::convert::Infallible>(())
    };
    match snapshot::write(image, sink) {
        Ok(()) => out,
    }
}

/// Replaces the first occurrence of `old`. The header comes first, so that is the header's hash.
fn replaced(bytes: &[u8], old: &[u8], new: &[u8]) -> Vec<u8> {
    let mut out = bytes.to_vec();
    if let Some(at) = bytes.windows(old.len()).position(|window| window == old) {
        out[at..at + new.len()].copy_from_slice(new);
    }
    out
}

fn seeds() -> Vec<Vec<u8>> {
    let empty = Image::new(fixture().image.cluster_id().clone());
    [empty, fixture().image.clone()]
        .iter()
        .map(|image| message(&write(image)))
        .collect()
}
