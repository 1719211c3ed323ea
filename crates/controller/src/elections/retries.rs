//! When elections stop waiting for a broker that an automatic connection does not reach.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_metadata::{BrokerEpoch, BrokerId, Image, PartitionKey};

use super::{Found, Questions};
use crate::backoff::Failures;

/// A broker opens its port only after it is unfenced, so its first failures prove nothing.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(8);

/// The online brokers that cannot be asked for the log ends of offline partitions.
#[derive(Clone, Debug, Default)]
pub(super) struct ElectionRetries(BTreeMap<BrokerId, Asked>);

#[derive(Clone, Debug)]
struct Asked {
    epoch: BrokerEpoch,
    partitions: BTreeSet<PartitionKey>,
    /// `None` if this round skips the broker.
    sent_at: Option<Duration>,
    failures: Option<Failures>,
}

impl ElectionRetries {
    /// Starts a round, and removes the questions for the brokers that are in their backoff. A restart
    /// or an additional partition starts over, because the cause of the failures may not apply to it.
    pub(super) fn start(&mut self, image: &Image, questions: &mut Questions, now: Duration) {
        let before = std::mem::take(&mut self.0);
        questions.retain(|id, keys| {
            let partitions: BTreeSet<_> = keys.iter().map(|it| it.key).collect();
            let Some(broker) = image.broker(*id) else {
                return true;
            };
            let epoch = broker.epoch;
            let same = before
                .get(id)
                .filter(|it| it.epoch == epoch && partitions.is_subset(&it.partitions));
            let failures = same.and_then(|it| it.failures);
            let sent_at = failures
                .is_none_or(|it| it.is_retry_due(now))
                .then_some(now);
            self.0.insert(
                *id,
                Asked {
                    epoch,
                    partitions,
                    sent_at,
                    failures,
                },
            );
            sent_at.is_some()
        });
    }

    /// Ends the round, and returns the brokers that are no longer worth waiting for.
    pub(super) fn finish(&mut self, found: &Found, now: Duration) -> BTreeSet<BrokerId> {
        // A broker can close every connection, and still make progress on each.
        let responsive: BTreeSet<BrokerId> = found.ends.iter().map(|(id, ..)| *id).collect();
        let mut unreachable = BTreeSet::new();
        for (id, asked) in &mut self.0 {
            if let Some(sent_at) = asked.sent_at {
                let has_failed = found.failed.contains(id) && !responsive.contains(id);
                // A round lasts as long as its slowest broker, so a single one proves nothing.
                let failed_at = asked.failures.map_or(sent_at, |_| now);
                asked.failures =
                    has_failed.then(|| Failures::after(asked.failures, sent_at, failed_at));
            }
            if asked
                .failures
                .is_some_and(|it| it.span() >= UNREACHABLE_AFTER)
            {
                unreachable.insert(*id);
            }
        }
        unreachable
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::PartitionId;
    use dmq_metadata::fixtures::{Cluster, assigned, serving, topic_id};
    use dmq_metadata::longest_log::LogEnd;

    use super::*;

    const BROKER: BrokerId = BrokerId(2);

    fn key(partition: u32) -> PartitionKey {
        (topic_id("t"), PartitionId(partition))
    }

    /// A broker that is asked about offline partitions, and fails.
    struct Rounds {
        cluster: Cluster,
        retries: ElectionRetries,
        keys: Vec<PartitionKey>,
        found: Found,
        requests: usize,
    }

    impl Rounds {
        fn new() -> Self {
            let mut cluster = serving(2);
            cluster.expect(assigned("t", &[&[1], &[1]]));
            cluster.fence(1);
            Self {
                cluster,
                retries: ElectionRetries::default(),
                keys: vec![key(0)],
                found: Found {
                    failed: [BROKER].into(),
                    ..Found::default()
                },
                requests: 0,
            }
        }

        /// Runs a round between two seconds, and returns whether the broker is then unreachable.
        fn run(&mut self, start: u64, end: u64) -> bool {
            let mut questions =
                [(BROKER, self.keys.iter().map(|key| (*key).into()).collect())].into();
            self.retries.start(
                &self.cluster.image,
                &mut questions,
                Duration::from_secs(start),
            );
            self.requests += questions.len();
            self.retries
                .finish(&self.found, Duration::from_secs(end))
                .contains(&BROKER)
        }
    }

    #[test]
    fn failing_broker_is_unreachable_within_seconds_and_then_rarely_asked() {
        let mut rounds = Rounds::new();
        for second in 0..3_600 {
            assert_eq!(rounds.run(second, second), second >= 9, "{second}");
        }
        assert!((60..90).contains(&rounds.requests), "{}", rounds.requests);
    }

    #[test]
    fn single_failure_proves_nothing_however_long_its_round() {
        let mut rounds = Rounds::new();
        assert_eq!([rounds.run(0, 15), rounds.run(15, 20)], [false, true]);
    }

    #[test]
    fn progress_a_restart_or_another_partition_starts_over() {
        const END: LogEnd = LogEnd::new(None, 0);
        let changes: [fn(&mut Rounds); 4] = [
            |it| it.found.failed.clear(),
            |it| it.found.ends.push((BROKER, key(0).into(), END)),
            |it| it.keys.push(key(1)),
            |it| {
                it.cluster.fence(BROKER.0);
                crate::fixtures::restart(&mut it.cluster, BROKER.0);
            },
        ];
        for change in changes {
            let mut rounds = Rounds::new();
            assert_eq!([rounds.run(0, 5), rounds.run(5, 10)], [false, true]);
            change(&mut rounds);
            assert!(!rounds.run(20, 20));
        }
    }
}
