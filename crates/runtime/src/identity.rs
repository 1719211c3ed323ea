//! The node's identity, as stored in its data directory.

use dmq_metadata::{ClusterId, Incarnation};
use dmq_raft::MemberId;

/// The identity that `format` wrote into the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    pub cluster: ClusterId,
    /// Identifies the log history. Changes on every recovery or restore.
    pub incarnation: Incarnation,
    /// The node ID and directory ID.
    pub member: MemberId,
}

/// Parses the display form of an [`Incarnation`]: `1` for the first one, otherwise
/// `<number>-<16 hex digits>`.
pub fn parse_incarnation(text: &str) -> Result<Incarnation, String> {
    let rule = || {
        format!(
            "`{text}` is not an incarnation; expected <number> or <number>-<hex nonce>, with a \
             number of at least 1"
        )
    };
    let (number, nonce) = match text.split_once('-') {
        None => (text, 0),
        Some((number, nonce)) => (number, u64::from_str_radix(nonce, 16).map_err(|_| rule())?),
    };
    match number.parse() {
        Ok(number) if number > 0 => Ok(Incarnation { number, nonce }),
        _ => Err(rule()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incarnation_round_trips_through_display() {
        for incarnation in [
            Incarnation::FIRST,
            Incarnation {
                number: 3,
                nonce: 0x00ab_cdef_0123_4567,
            },
        ] {
            assert_eq!(parse_incarnation(&incarnation.to_string()), Ok(incarnation));
        }
    }

    #[test]
    fn malformed_incarnations_are_rejected() {
        for text in ["", "0", "-1", "1-", "1-xyz", "one", "1-2-3"] {
            assert!(parse_incarnation(text).is_err(), "{text}");
        }
    }
}
