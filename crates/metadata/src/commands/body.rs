//! The trait implemented by every command body.

use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::Rejection;
#[cfg(test)]
use crate::rows::reply::Reply;

/// The payload of a command.
pub(crate) trait Body: Sized {
    /// Returns the lowest feature level that supports every field that is set. An older voter would
    /// ignore newer fields or fail to decode them.
    fn since(&self) -> FeatureLevel {
        FeatureLevel::ZERO
    }

    /// Performs the validation that does not depend on the image. See [`crate::Command::check`].
    fn check(&self) -> Result<(), Rejection> {
        Ok(())
    }

    /// Returns an example body and reply, whose encoding is pinned by the golden tests. Every new
    /// command must provide one. The examples for the oldest commands are in `tests/golden.rs`.
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        None
    }

    /// Generates a random body for property tests, using brokers 0 to 5 and topics `a` and `b.c`.
    /// Every new command must implement this. The generators for the oldest commands are in
    /// `tests/properties.rs`.
    #[cfg(test)]
    fn draw(_rng: &mut dmq_ids::Rng) -> Option<Self> {
        None
    }
}
