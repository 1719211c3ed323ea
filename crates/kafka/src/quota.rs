//! Kafka's `controller_mutation_rate` quota (KIP-599), which limits the partitions that a client
//! creates and deletes. Usage is in the controller's memory, so a failover resets it.

#[cfg(test)]
mod tests;

use std::time::Duration;

use dmq_metadata::kafka::{EntityName, QuotaEntity, QuotaKey};
use dmq_metadata::{
    Envelope, Image, LogTime, Operation, Principal, Reply, RequestId, WallTime, preview,
};
use kafka_protocol::ResponseError;
use ring::digest;

use crate::failure::Failure;
use crate::token_bucket::{Limit, TokenBuckets};

const RATE: &str = "controller_mutation_rate";
/// Validating an item costs as much as placing its replicas, so a client that is over its quota
/// gets that for only this many items of a request.
const VALIDATED_MAX: usize = 8;

/// A digest of the user and the client ID that share a bucket, because those can be long.
type Owner = Vec<u8>;

/// What all clients have used of their quotas.
#[derive(Debug)]
pub struct Usage {
    buckets: TokenBuckets<Owner>,
    burst: Duration,
}

/// Charges the requests of one client.
#[derive(Clone, Copy, Debug)]
pub struct Meter<'a> {
    usage: &'a Usage,
    now: Duration,
    principal: &'a str,
    client_id: &'a str,
}

/// How a request treats a client that has exceeded its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Rejects its items.
    Strict,
    /// Only makes it wait afterwards, because its version lacks the error code.
    Permissive,
}

impl Usage {
    /// A client can use the quota of `burst` at once.
    pub fn new(burst: Duration) -> Self {
        let buckets = TokenBuckets::default();
        Self { buckets, burst }
    }

    /// Returns the meter of a connection. `now` counts from any fixed point in time.
    pub fn meter<'a>(&'a self, principal: &'a str, now: Duration) -> Meter<'a> {
        Meter {
            usage: self,
            now,
            principal,
            client_id: "",
        }
    }
}

impl Mode {
    pub(crate) fn of(version: i16, strict_since: i16) -> Self {
        if version >= strict_since {
            Self::Strict
        } else {
            Self::Permissive
        }
    }
}

impl<'a> Meter<'a> {
    /// Returns the meter of a request. Only a forwarded request has a principal of its own.
    pub(crate) fn of(self, principal: Option<&'a str>, client_id: &'a str) -> Self {
        Self {
            principal: principal.unwrap_or(self.principal),
            client_id,
            ..self
        }
    }

    /// Charges the items in order, and fails those that exceed the quota. Returns how long the
    /// client must wait. As in KRaft, an invalid item is free and keeps its own error.
    pub(crate) fn charge<'i>(
        self,
        image: &Image,
        mode: Mode,
        items: impl Iterator<Item = &'i mut Result<Operation, Failure>>,
    ) -> Duration {
        let (buckets, mut throttle) = (&self.usage.buckets, Duration::ZERO);
        let Some((owner, limit)) = self.quota(image) else {
            return throttle;
        };
        let mut rejected = 0;
        for item in items {
            let Ok(operation) = item else { continue };
            if rejected < VALIDATED_MAX {
                let Some(cost) = cost(image, operation) else {
                    continue;
                };
                if mode == Mode::Permissive {
                    throttle = buckets.overdraw(&owner, limit, cost, self.now);
                    continue;
                }
                let Err(wait) = buckets.take(&owner, limit, cost, self.now) else {
                    continue;
                };
                throttle = wait;
            }
            rejected += 1;
            let message = format!(
                "the client has exceeded its {RATE} of {} partitions per second; retry in {} ms",
                limit.rate,
                millis(throttle)
            );
            let error = ResponseError::ThrottlingQuotaExceeded;
            *item = Err(Failure::new(error, message));
        }
        throttle
    }

    /// Finds the most specific quota. The user takes precedence over the client ID. Clients share a
    /// bucket if they agree in the parts that the quota's entity has.
    fn quota(self, image: &Image) -> Option<(Owner, Limit)> {
        let (_, user) = self.principal.split_once(':').unwrap_or_default();
        // An empty name matches nothing, not even a default.
        let choices = |name: &str| {
            let all = [EntityName::Named(name.to_owned()), EntityName::Default];
            let matching = all.into_iter().filter(|_| !name.is_empty());
            matching.map(Some).chain([None]).collect::<Vec<_>>()
        };
        let (users, clients) = (choices(user), choices(self.client_id));
        let mut keys = users.iter().flat_map(|user| {
            clients.iter().map(|client_id| QuotaKey {
                entity: QuotaEntity {
                    user: user.clone(),
                    client_id: client_id.clone(),
                    ip: None,
                },
                name: RATE.to_owned(),
            })
        });
        let (rate, key) = keys.find_map(|key| Some((image.quota(&key)?.parse().ok()?, key)))?;
        let user = key.entity.user.map_or("", |_| user);
        let client_id = key.entity.client_id.map_or("", |_| self.client_id);
        let names = format!("{}:{user}{client_id}", user.len());
        let owner = digest::digest(&digest::SHA256, names.as_bytes());
        let burst = self.usage.burst;
        Some((owner.as_ref().to_vec(), Limit { rate, burst }))
    }
}

/// Returns the value for a response's `throttle_time_ms`.
pub(crate) fn millis(throttle: Duration) -> i32 {
    i32::try_from(throttle.as_millis()).unwrap_or(i32::MAX)
}

/// Returns the partitions that an operation creates or deletes, or `None` if it would be rejected.
fn cost(image: &Image, operation: &Operation) -> Option<u32> {
    let envelope = Envelope {
        request_id: RequestId::default(),
        principal: Principal::anonymous(),
        idempotency: None,
        log_time: LogTime(0),
        wall_clock: WallTime::default(),
        seed: 0,
        is_admin: true,
        state_budget: None,
        evidence: Vec::new(),
        command: operation.clone().into(),
    };
    let existing = |id| image.topic_by_id(id).map(|topic| topic.partition_count);
    match preview(image, &envelope).ok()? {
        Reply::TopicCreated(created) => Some(created.partition_count),
        Reply::PartitionsCreated(grown) => {
            grown.partition_count.checked_sub(existing(grown.topic_id)?)
        }
        Reply::TopicDeleted(deleted) => existing(deleted.topic_id),
        _ => None,
    }
}
