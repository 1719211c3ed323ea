//! `ALLOCATE_PRODUCER_IDS` allocates a block of IDs for idempotent producers to a broker (KIP-730).

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::ids::{BrokerEpoch, BrokerId};
use crate::rows::rejection::Rejection;
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;

/// The number of producer IDs in a block.
pub const PRODUCER_ID_BLOCK: u32 = 1_000;

/// A broker's request for a block of producer IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllocateProducerIds {
    pub broker_id: BrokerId,
    pub epoch: BrokerEpoch,
}

impl Body for AllocateProducerIds {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (broker_id, epoch) = (BrokerId(3), BrokerEpoch(300));
        Some((
            Self { broker_id, epoch },
            Reply::ProducerIdsAllocated(u64::MAX),
        ))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let (broker_id, epoch) = (BrokerId(rng.scaled(6)), BrokerEpoch(rng.between(2, 12)));
        Some(Self { broker_id, epoch })
    }
}

impl AllocateProducerIds {
    /// Derives the block from the entry's index. Blocks never overlap, because an index is never
    /// reused, even after a forced recovery.
    pub(super) fn decide(self, context: &Context<'_>) -> Result<Decision, Rejection> {
        context.broker(self.broker_id, self.epoch)?;
        let first = context.index.0.saturating_mul(PRODUCER_ID_BLOCK.into());
        Ok(Decision::new(
            Reply::ProducerIdsAllocated(first),
            Vec::new(),
        ))
    }
}

wire_struct! { AllocateProducerIds = AllocateProducerIds { broker_id, epoch } }
