//! Decides when to ask each Kafka broker for the `min.insync.replicas` that it really uses.
//!
//! A broker falls below the cluster's default only when it starts, or when the default rises, so it
//! is asked at once in those cases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dmq_kafka::client::min_isr::Reading;
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, Command, FeatureLevel, Image, SetBrokerMinIsr};

use crate::backoff::Failures;

/// The time between steps.
pub const TICK: Duration = Duration::from_millis(250);
/// How soon a broker that has a lower minimum, or that has not responded, is asked again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The memory of the active controller during one term.
#[derive(Debug)]
pub struct MinIsrChecks {
    /// How often the other brokers are asked. A broker logs each denial.
    interval: Duration,
    latest: BTreeMap<BrokerId, Check>,
}

#[derive(Clone, Copy, Debug)]
struct Check {
    epoch: BrokerEpoch,
    /// The cluster's default when the request was sent.
    default: u32,
    sent_at: Duration,
    is_in_flight: bool,
    /// The latest one of this broker epoch.
    reading: Option<Reading>,
    failures: Option<Failures>,
}

impl MinIsrChecks {
    pub fn new(interval: Duration) -> Self {
        let latest = BTreeMap::new();
        Self { interval, latest }
    }

    /// Returns the brokers to ask now. Each reading must be passed to [`Self::receive`].
    pub fn step(&mut self, image: &Image, now: Duration) -> Vec<Arc<Broker>> {
        if image.feature_level() < FeatureLevel::BROKER_MIN_ISR {
            return Vec::new();
        }
        let default = image.default_min_isr();
        let mut due = Vec::new();
        for broker in image.brokers() {
            let may_be_lower = default > 1 || image.reported_min_isr(broker.id).is_some();
            if broker.fenced || broker.kafka.is_none() || !may_be_lower {
                self.latest.remove(&broker.id);
                continue;
            }
            let last = self.latest.get(&broker.id).copied();
            let last = last.filter(|last| last.epoch == broker.epoch);
            if last.is_none_or(|last| self.is_due(&last, image, broker.id, now)) {
                let check = Check {
                    epoch: broker.epoch,
                    default,
                    sent_at: now,
                    is_in_flight: true,
                    reading: last.and_then(|last| last.reading),
                    failures: last.and_then(|last| last.failures),
                };
                self.latest.insert(broker.id, check);
                due.push(Arc::clone(broker));
            }
        }
        self.latest.retain(|id, _| image.broker(*id).is_some());
        due
    }

    fn is_due(&self, last: &Check, image: &Image, broker: BrokerId, now: Duration) -> bool {
        let default = image.default_min_isr();
        let waited = now.saturating_sub(last.sent_at);
        if last.is_in_flight {
            return false;
        }
        if last.default != default || waited >= self.interval {
            return true;
        }
        let is_unsettled = match last.reading {
            Some(Reading::Minimum(minimum)) => {
                minimum < default || image.reported_min_isr(broker).is_some()
            }
            Some(Reading::Denied) => false,
            Some(Reading::Failed) | None => last.failures.is_none_or(|run| run.is_retry_due(now)),
        };
        is_unsettled && waited >= RETRY_DELAY
    }

    /// Returns the command that stores the reading, unless the image has it. Only a reported value
    /// changes what is stored.
    pub fn receive(
        &mut self,
        image: &Image,
        broker: &Broker,
        reading: Reading,
        now: Duration,
    ) -> Option<Command> {
        let check = self.latest.get_mut(&broker.id);
        let check = check.filter(|check| check.epoch == broker.epoch)?;
        (check.is_in_flight, check.reading) = (false, Some(reading));
        check.failures = (reading == Reading::Failed)
            .then(|| Failures::after(check.failures, check.sent_at, now));
        let Reading::Minimum(minimum) = reading else {
            return None;
        };
        let lower = (minimum < image.default_min_isr()).then_some(minimum);
        (lower != image.reported_min_isr(broker.id)).then(|| store(broker, minimum))
    }

    /// Returns the running brokers that have denied their latest request.
    pub fn denying(&self) -> BTreeSet<BrokerId> {
        let checks = self.latest.iter();
        let denied = checks.filter(|(_, check)| check.reading == Some(Reading::Denied));
        denied.map(|(id, _)| *id).collect()
    }
}

/// Returns the commands that forget what the brokers have reported, for a controller that does not
/// connect to them, and so would never learn of a repair.
pub fn forget_all(image: &Image) -> Vec<Command> {
    let brokers = image.brokers();
    let stored = brokers.filter(|broker| image.reported_min_isr(broker.id).is_some());
    stored
        .map(|broker| store(broker, image.default_min_isr()))
        .collect()
}

fn store(broker: &Broker, minimum: u32) -> Command {
    Command::SetBrokerMinIsr(SetBrokerMinIsr {
        broker_id: broker.id,
        epoch: broker.epoch,
        minimum,
    })
}

#[cfg(test)]
mod tests {
    use dmq_metadata::MIN_INSYNC_REPLICAS;
    use dmq_metadata::fixtures::{Cluster, restart_kafka_broker, serving, serving_at, set};

    use super::*;

    struct Scene {
        cluster: Cluster,
        checks: MinIsrChecks,
    }

    impl Scene {
        fn new(cluster: Cluster) -> Self {
            let checks = MinIsrChecks::new(Duration::from_secs(30));
            Self { cluster, checks }
        }

        /// Returns the brokers that are asked at this second, all of which respond alike.
        fn step(&mut self, second: u64, reading: Reading) -> Vec<u32> {
            let now = Duration::from_secs(second);
            let asked = self.checks.step(&self.cluster.image, now);
            for broker in &asked {
                let image = &self.cluster.image;
                if let Some(command) = self.checks.receive(image, broker, reading, now) {
                    self.cluster.expect(command);
                }
            }
            asked.iter().map(|broker| broker.id.0).collect()
        }

        fn stored(&self) -> Option<u32> {
            self.cluster.image.reported_min_isr(BrokerId(1))
        }
    }

    #[test]
    fn broker_is_asked_at_once_after_a_restart_or_a_new_default() {
        let mut scene = Scene::new(serving(2));
        assert_eq!(scene.step(0, Reading::Minimum(2)), [1, 2]);
        assert!(scene.step(5, Reading::Minimum(2)).is_empty());
        scene.cluster.fence(1);
        let restart = restart_kafka_broker(&scene.cluster.image, 1);
        scene.cluster.expect(restart);
        scene.cluster.unfence(1);
        assert_eq!(scene.step(5, Reading::Minimum(2)), [1]);
        let raise = set("brokers/default", MIN_INSYNC_REPLICAS, "3");
        scene.cluster.expect(raise);
        assert_eq!(scene.step(5, Reading::Minimum(2)), [1, 2]);
        assert_eq!(scene.stored(), Some(2));
        assert_eq!(scene.step(6, Reading::Minimum(3)), [1, 2]);
        assert_eq!(scene.stored(), None);
    }

    #[test]
    fn lower_minimum_stays_through_a_failure_and_a_denial() {
        let mut scene = Scene::new(serving(1));
        for (second, reading) in (0..).zip([Reading::Minimum(1), Reading::Failed, Reading::Denied])
        {
            assert_eq!(scene.step(second, reading), [1]);
            assert_eq!(scene.stored(), Some(1));
        }
        assert_eq!(scene.checks.denying(), [BrokerId(1)].into());
        assert!(scene.step(31, Reading::Minimum(2)).is_empty());
        for command in forget_all(&scene.cluster.image) {
            scene.cluster.expect(command);
        }
        assert_eq!(scene.stored(), None);
        assert_eq!(scene.step(32, Reading::Minimum(2)), [1]);
        assert!(scene.checks.denying().is_empty());
    }

    #[test]
    fn no_broker_is_asked_at_a_level_that_cannot_store_its_minimum() {
        let mut scene = Scene::new(serving_at(FeatureLevel(10), 1));
        assert!(scene.step(0, Reading::Minimum(1)).is_empty());
    }
}
