//! Binary encoding of change sets, and of outcomes as they are stored in the database.

use prost::Message;

use super::changes::{Change, Changes};
use super::reply::Outcome;
use super::wire::{DecodeError, Wire, decode, known, message};

pub fn encode_outcome(outcome: &Outcome) -> Vec<u8> {
    outcome.to_message().encode_to_vec()
}

/// Decodes an outcome.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_outcome(bytes: &[u8]) -> Result<Outcome, DecodeError> {
    Outcome::from_message(decode("outcome", bytes)?)
}

pub fn encode_changes(changes: &Changes) -> Vec<u8> {
    changes.to_message().encode_to_vec()
}

/// Decodes the change set of one entry.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_changes(bytes: &[u8]) -> Result<Changes, DecodeError> {
    Changes::from_message(decode("changes", bytes)?)
}

/// Encodes one row of a change set. The result has no format version, so it must not be stored.
pub fn encode_change(change: &Change) -> Vec<u8> {
    let kind = Some(change.to_message());
    message::Change { kind }.encode_to_vec()
}

/// Decodes one row of a change set.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_change(bytes: &[u8]) -> Result<Change, DecodeError> {
    let row: message::Change = decode("a change", bytes)?;
    Change::from_message(known("a change", row.kind)?)
}
