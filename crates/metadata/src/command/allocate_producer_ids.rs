//! `ALLOCATE_PRODUCER_IDS`: gives a broker a block of ids for idempotent producers (KIP-730).

use super::body::Body;
use super::decision::{Context, Decision};
use crate::ids::{BrokerEpoch, BrokerId};
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::wire::wire_struct;

/// Ids in one block.
pub const PRODUCER_ID_BLOCK: u32 = 1_000;

/// The broker that asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllocateProducerIds {
    /// Number of the broker.
    pub broker_id: BrokerId,
    /// Epoch of its registration.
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
    /// The index of the entry names the block. No index is used twice, not even after a forced recovery.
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
