//! `SET_BROKER_MIN_ISR` stores the `min.insync.replicas` that a Kafka broker really uses. See
//! [`crate::rules::kafka::broker_min_isr`].

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerEpoch, BrokerId};
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
use crate::rules::election::successor;
use crate::rules::kafka::broker_min_isr;

/// What the controller has read from a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetBrokerMinIsr {
    pub broker_id: BrokerId,
    pub epoch: BrokerEpoch,
    /// It is stored only if it is below the cluster's default.
    pub minimum: u32,
}

impl Body for SetBrokerMinIsr {
    fn check(&self) -> Result<(), Rejection> {
        if self.minimum > 0 {
            return Ok(());
        }
        let code = RejectionCode::InvalidRequest;
        Err(Rejection::new(
            code,
            "minimum",
            self.minimum,
            "must be positive",
        ))
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            broker_id: BrokerId(3),
            epoch: BrokerEpoch(2),
            minimum: 1,
        };
        Some((body, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            broker_id: BrokerId(rng.scaled(6)),
            epoch: BrokerEpoch(rng.scaled(20).into()),
            minimum: rng.scaled(3),
        })
    }
}

impl SetBrokerMinIsr {
    /// The broker may have used its minimum for a while, so the replicas that have already left its
    /// ISRs lose their eligibility too.
    pub(super) fn decide(self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let broker = context.broker(self.broker_id, self.epoch)?.id;
        let lower = Some(self.minimum).filter(|minimum| *minimum < image.default_min_isr());
        let mut changes = Vec::from_iter(broker_min_isr::update(image, broker, lower));
        if lower.is_some() {
            let mut image = image.clone();
            image.update(&changes)?;
            let mut led = image.partitions_on_any(&[broker]);
            led.retain(|old| old.leader == Some(broker) && old.eligible.is_some());
            let narrowed = led.into_iter();
            let narrowed = narrowed.filter_map(|old| successor(&image, old, Partition::clone(old)));
            changes.extend(narrowed.map(Change::PutPartition));
        }
        Ok(Decision::for_kafka(changes))
    }
}

wire_struct! { SetBrokerMinIsr = SetBrokerMinIsr { broker_id, epoch, minimum } }

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RejectionCode::StaleBrokerEpoch;
    use crate::fixtures::serving;
    use crate::tests::fixtures::{Cluster, assigned, brokers, set};
    use crate::{Command, MIN_INSYNC_REPLICAS};

    fn report(cluster: &Cluster, broker: u32, minimum: u32) -> Command {
        Command::SetBrokerMinIsr(SetBrokerMinIsr {
            broker_id: BrokerId(broker),
            epoch: cluster.broker(broker).epoch,
            minimum,
        })
    }

    fn eligible(cluster: &Cluster, topic: &str) -> Vec<BrokerId> {
        cluster.partition(topic, 0).eligible_replicas().to_vec()
    }

    #[test]
    fn replica_that_leaves_a_leader_with_a_lower_minimum_is_not_eligible() {
        for is_known_in_advance in [false, true] {
            let mut cluster = serving(3);
            cluster.expect(assigned("inherits", &[&[1, 2]]));
            cluster.expect(assigned("own", &[&[1, 2]]));
            cluster.expect(set("own", MIN_INSYNC_REPLICAS, "2"));
            cluster.expect(assigned("other-leader", &[&[3, 2]]));
            if is_known_in_advance {
                cluster.expect(report(&cluster, 1, 1));
            }
            cluster.fence(2);
            if !is_known_in_advance {
                assert_eq!(eligible(&cluster, "inherits"), brokers(&[2]));
                cluster.expect(report(&cluster, 1, 1));
            }
            assert_eq!(eligible(&cluster, "inherits"), []);
            assert_eq!(eligible(&cluster, "own"), brokers(&[2]));
            assert_eq!(eligible(&cluster, "other-leader"), brokers(&[2]));
            cluster.fence(1);
            cluster.unfence(2);
            assert_eq!(cluster.partition("inherits", 0).leader, None);
        }
    }

    #[test]
    fn eligibility_ends_when_a_broker_with_a_lower_minimum_takes_over() {
        let mut cluster = serving(2);
        cluster.expect(assigned("orders", &[&[1, 2]]));
        cluster.expect(report(&cluster, 2, 1));
        cluster.fence(2);
        cluster.fence(1);
        assert_eq!(eligible(&cluster, "orders"), brokers(&[1, 2]));
        cluster.unfence(2);
        assert_eq!(eligible(&cluster, "orders"), []);
    }

    #[test]
    fn lower_minimum_outlasts_a_restart_until_the_new_process_reports_the_default() {
        let mut cluster = serving(2);
        cluster.expect(report(&cluster, 1, 1));
        let outdated = report(&cluster, 1, 2);
        cluster.fence(1);
        cluster.restart(1, true);
        cluster.unfence(1);
        cluster.expect_rejection(outdated, StaleBrokerEpoch, "brokerEpoch");
        assert_eq!(cluster.image.reported_min_isr(BrokerId(1)), Some(1));
        cluster.expect(report(&cluster, 1, 2));
        cluster.expect(assigned("orders", &[&[1, 2]]));
        cluster.fence(2);
        assert_eq!(eligible(&cluster, "orders"), brokers(&[2]));
    }
}
