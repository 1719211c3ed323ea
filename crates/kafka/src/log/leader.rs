//! The checks that `Fetch` and `FetchSnapshot` share, and the leader that their responses name.

use std::cmp::Ordering;

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;

use crate::context::Context;
use crate::epoch;

/// The most record bytes in a response, unless a single batch is larger.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// A leader that a broker can safely be told about.
#[derive(Clone, Debug)]
pub(crate) struct Leader {
    pub(crate) id: i32,
    pub(crate) epoch: i32,
    pub(crate) host: StrBytes,
    pub(crate) port: u16,
    pub(crate) is_local: bool,
}

impl Leader {
    /// Returns the leader to name to the broker `replica`.
    ///
    /// # Errors
    /// Returns the error for the response as a whole, which a broker retries after a backoff.
    pub(crate) fn find(
        context: &Context<'_>,
        cluster_id: Option<&StrBytes>,
        replica: i32,
    ) -> Result<Self, ResponseError> {
        if cluster_id.is_some_and(|id| id.as_str() != context.image.cluster_id().as_str()) {
            return Err(ResponseError::InconsistentClusterId);
        }
        // Only this error makes a broker try its other bootstrap servers. It also hides the term
        // of a candidate, which would make the broker ignore a leader that is still in office.
        let leader = Self::current(context).ok_or(ResponseError::BrokerNotAvailable)?;
        if leader.id == replica {
            return Err(ResponseError::DuplicateBrokerRegistration);
        }
        Ok(leader)
    }

    /// A leader without an address counts as unknown, because naming it would stop the broker.
    fn current(context: &Context<'_>) -> Option<Self> {
        let node = context.quorum.leader?;
        let mut voters = context.image.kafka_voters().into_iter();
        let voter = voters.find(|voter| voter.node == node)?;
        Some(Self {
            id: context.image.kafka_id(node),
            epoch: epoch::leader(context.quorum.term)?,
            host: StrBytes::from_string(voter.host.to_string()),
            port: voter.port,
            is_local: node == context.quorum.own,
        })
    }

    /// Checks that this node leads the epoch that the broker is in.
    ///
    /// # Errors
    /// Returns the error for the partition.
    pub(crate) fn admit(&self, epoch: i32) -> Result<(), ResponseError> {
        match epoch.cmp(&self.epoch) {
            Ordering::Less => Err(ResponseError::FencedLeaderEpoch),
            Ordering::Greater => Err(ResponseError::UnknownLeaderEpoch),
            Ordering::Equal if self.is_local => Ok(()),
            Ordering::Equal => Err(ResponseError::NotLeaderOrFollower),
        }
    }
}

/// Returns the number of record bytes to send for a request's `MaxBytes`.
pub(crate) fn size_limit(requested: i32) -> usize {
    usize::try_from(requested).map_or(1, |bytes| bytes.clamp(1, RESPONSE_BYTES_MAX))
}
