//! The trait that the body of every command implements.

use crate::ids::FeatureLevel;
use crate::rejection::Rejection;
#[cfg(test)]
use crate::reply::Reply;

/// The body of a command.
pub(crate) trait Body: Sized {
    /// The lowest feature level that knows all fields that are set. An older voter would drop the others or stop before them.
    fn since(&self) -> FeatureLevel {
        FeatureLevel::ZERO
    }

    /// Checks what needs no image. See [`crate::Command::check`].
    fn check(&self) -> Result<(), Rejection> {
        Ok(())
    }

    /// A body and an answer to it. Tests keep their bytes for ever. Every new command has them; those of the first ones are in
    /// `tests/golden.rs`.
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        None
    }

    /// A body for random histories of brokers 0 to 5 and topics `a` and `b.c`. Every new command has one; the first ones are
    /// drawn in `tests/properties.rs`.
    #[cfg(test)]
    fn draw(_rng: &mut dmq_ids::Rng) -> Option<Self> {
        None
    }
}
