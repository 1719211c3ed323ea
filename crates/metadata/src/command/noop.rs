//! `NOOP`: changes no row. The index of an idle quorum still grows, so a reader that stands still shows a lag (KIP-835).

use super::decision::Decision;
use super::{Body, Reply};
use crate::wire::{DecodeError, Wire, message};

/// The body of the command, and its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Noop;

impl Body for Noop {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        Some((Self, Reply::Noop(Self)))
    }

    #[cfg(test)]
    fn draw(_rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self)
    }
}

impl Noop {
    pub(super) fn decide(self) -> Decision {
        Decision::new(Reply::Noop(self), Vec::new())
    }
}

impl Wire for Noop {
    type Message = message::Noop;

    fn to_message(&self) -> message::Noop {
        message::Noop {}
    }

    fn from_message(_: message::Noop) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}
