//! `NOOP` changes no rows. It keeps the log index advancing on an idle quorum, so that a stalled
//! reader shows up as lag (KIP-835).

use super::body::Body;
use super::decision::Decision;
use crate::rows::reply::{Noop, Reply};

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
