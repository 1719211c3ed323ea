//! The bytes of outcomes, as databases keep them, and of change sets.

use prost::Message;

use crate::changes::Changes;
use crate::reply::Outcome;
use crate::wire::{DecodeError, Wire, decode};

/// Bytes of an outcome.
pub fn encode_outcome(outcome: &Outcome) -> Vec<u8> {
    outcome.to_message().encode_to_vec()
}

/// Reads an outcome.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_outcome(bytes: &[u8]) -> Result<Outcome, DecodeError> {
    Outcome::from_message(decode("outcome", bytes)?)
}

/// Bytes of the effect of one entry.
pub fn encode_changes(changes: &Changes) -> Vec<u8> {
    changes.to_message().encode_to_vec()
}

/// Reads the effect of one entry.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_changes(bytes: &[u8]) -> Result<Changes, DecodeError> {
    Changes::from_message(decode("changes", bytes)?)
}
