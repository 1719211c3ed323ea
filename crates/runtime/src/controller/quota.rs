//! Per-user mutation quotas (KIP-599). A single request may exceed the quota; the user is then
//! throttled until the debt is paid off. Usage is tracked only on the controller and resets on
//! failover.

use std::time::{Duration, Instant};

use dmq_kafka::token_bucket::{Limit, TokenBuckets};
use dmq_metadata::{
    AlterConfigs, Command, ConfigResource, CreateTopic, Image, Operation, Outcome, Principal,
    Scope, TopicLayout, TopicRef,
};

/// The user config key that sets the quota.
pub const RATE: &str = "controller_mutation_rate";

/// A user may use this much of its quota at once.
const BURST: Duration = Duration::from_secs(1);

/// What each user has used of its quota.
#[derive(Debug)]
pub struct Quotas {
    buckets: TokenBuckets<Principal>,
    started: Instant,
}

impl Default for Quotas {
    fn default() -> Self {
        Self {
            buckets: TokenBuckets::default(),
            started: Instant::now(),
        }
    }
}

impl Quotas {
    /// Adds `cost` to the user's debt.
    ///
    /// # Errors
    /// Returns the time to wait if the user already owes more than one second's worth of quota.
    pub fn charge(
        &self,
        user: &Principal,
        rate: u32,
        cost: u32,
        now: Instant,
    ) -> Result<(), Duration> {
        let limit = Limit {
            rate: f64::from(rate.max(1)),
            burst: BURST,
        };
        let now = now.saturating_duration_since(self.started);
        self.buckets.take(user, limit, cost, now)
    }

    /// Refunds the cost of a request that had no effect.
    pub fn refund(&self, user: &Principal, cost: u32) {
        self.buckets.refund(user, cost);
    }
}

/// Returns the user's quota in mutations per second, or `None` if it is unlimited.
pub fn rate(image: &Image, user: &Principal) -> Option<u32> {
    image
        .setting(&Scope::User(Some(user.clone())), RATE)?
        .parse()
        .ok()
}

/// Returns the quota cost of a command: 1 per partition created or deleted, and 1 for any other
/// topic change. Broker and cluster administration commands are free.
pub fn cost(image: &Image, command: &Command) -> u32 {
    let partitions = |topic: &TopicRef| image.topic(topic).map_or(0, |topic| topic.partition_count);
    let sum = |operations: &[Operation]| {
        costs(image, operations)
            .into_iter()
            .fold(0, u32::saturating_add)
    };
    match command {
        Command::CreateTopic(CreateTopic { layout, .. }) => match layout {
            TopicLayout::Automatic { partitions, .. } => *partitions,
            TopicLayout::Assigned(assigned) => u32::try_from(assigned.len()).unwrap_or(u32::MAX),
        },
        Command::DeleteTopic(delete) => partitions(&delete.topic).max(1),
        Command::CreatePartitions(create) => {
            let added = create.count.saturating_sub(partitions(&create.topic));
            added.clamp(1, dmq_metadata::PARTITIONS_PER_COMMAND_MAX)
        }
        Command::AlterConfigs(AlterConfigs {
            resource: ConfigResource::Scope(Scope::User(_)),
            ..
        }) => 0,
        Command::UpdateLeader(_) | Command::AlterReassignment(_) | Command::AlterConfigs(_) => 1,
        // `GET /requests/{id}` writes an empty batch.
        Command::Batch(batch) if batch.operations.is_empty() => 1,
        Command::Batch(batch) => sum(&batch.operations),
        Command::Transaction(transaction) => {
            sum(&transaction.then).max(sum(&transaction.otherwise))
        }
        _ => 0,
    }
}

pub fn costs(image: &Image, operations: &[Operation]) -> Vec<u32> {
    let of = |operation: &Operation| cost(image, &operation.clone().into());
    operations.iter().map(of).collect()
}

/// Returns the total cost of the rejected operations.
pub fn rejected_cost(costs: &[u32], outcomes: &[Outcome]) -> u32 {
    let rejected = costs
        .iter()
        .zip(outcomes)
        .filter(|(_, outcome)| outcome.is_err());
    rejected.map(|(cost, _)| *cost).fold(0, u32::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_usage_is_tracked_per_user_and_decays_at_the_quota_rate() {
        let (quotas, start) = (Quotas::default(), Instant::now());
        let (user, other) = (Principal::anonymous(), Principal::controller());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(quotas.charge(&user, 10, 9, start), Ok(()));
        assert_eq!(quotas.charge(&user, 10, 91, start), Ok(()));
        assert_eq!(
            quotas.charge(&user, 10, 1, start),
            Err(Duration::from_secs(9))
        );
        assert_eq!(quotas.charge(&other, 10, 1, start), Ok(()));
        assert_eq!(
            quotas.charge(&user, 10, 1, after(5)),
            Err(Duration::from_secs(4))
        );
        assert_eq!(quotas.charge(&user, 10, 500, after(10)), Ok(()));
        quotas.refund(&user, 500);
        assert_eq!(quotas.charge(&user, 10, 1, after(10)), Ok(()));
    }
}
