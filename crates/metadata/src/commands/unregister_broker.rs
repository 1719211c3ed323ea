//! `UNREGISTER_BROKER` permanently removes a broker's registration (KIP-631).
//!
//! The broker stays in replica assignments, so a new broker that registers with the same ID takes
//! over its replicas.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, count};
use super::groups::move_to_active;
use super::set_cordon::uncordon;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::BrokerId;
use crate::rows::partition::Partition;
use crate::rows::rejection::Rejection;
use crate::rows::reply::{Reply, SessionChanged};
use crate::rows::wire::wire_struct;
use crate::rules::election::{after_data_loss, elect, revise};
use crate::rules::eligibility;

/// A request to unregister a broker, which may still be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnregisterBroker {
    pub broker_id: BrokerId,
}

impl Body for UnregisterBroker {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let broker_id = BrokerId(6);
        let reply = Reply::BrokerUnregistered(SessionChanged {
            broker_id,
            epoch: crate::rows::ids::BrokerEpoch(600),
            partitions_changed: 7,
        });
        Some((Self { broker_id }, reply))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let broker_id = BrokerId(rng.scaled(6));
        Some(Self { broker_id })
    }
}

impl UnregisterBroker {
    pub(super) fn decide(self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let broker = context.registered(self.broker_id)?;
        let affected = context.image.partitions_on_any(&[broker.id]).into_iter();
        let left = affected.filter_map(|partition| without(context.image, partition, broker.id));
        let mut changes: Vec<Change> = left.map(Change::PutPartition).collect();
        let reply = Reply::BrokerUnregistered(SessionChanged {
            broker_id: broker.id,
            epoch: broker.epoch,
            partitions_changed: count(changes.len()),
        });
        let mut active = context.image.active_brokers();
        active.retain(|id| *id != broker.id);
        changes.extend(move_to_active(context.image, &active, context.wall_clock));
        changes.extend(uncordon(context.image, broker.id));
        changes.push(Change::DeleteBroker(broker.id));
        Ok(Decision::new(reply, changes))
    }
}

/// Removes the broker from the partition's leadership and ISR, and returns `None` if nothing
/// changes. A new broker with the same ID may have no data, so the broker is kept only if it is the
/// last member of an ISR that must not be empty.
fn without(image: &Image, partition: &Partition, gone: BrokerId) -> Option<Arc<Partition>> {
    if eligibility::applies(image, partition) {
        return after_data_loss(image, partition, gone);
    }
    let is_running = |broker: BrokerId| broker != gone && image.is_running(broker);
    let mut new = elect(image, partition, is_running);
    if new.isr.len() > 1 {
        new.isr.retain(|member| *member != gone);
    }
    revise(image, partition, new)
}

wire_struct! { UnregisterBroker = UnregisterBroker { broker_id } }

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{BrokerIdNotRegistered, StaleBrokerEpoch};
    use crate::tests::fixtures::{
        Cluster, assigned, create, leader_and_isr, register, unclean_topic,
    };
    use crate::{BrokerId, Command, Reply, SessionChanged, UnregisterBroker};

    fn unregister(id: u32) -> Command {
        Command::UnregisterBroker(UnregisterBroker {
            broker_id: BrokerId(id),
        })
    }

    #[test]
    fn unregistered_broker_leaves_isr_but_stays_in_replicas() {
        let mut cluster = Cluster::with_brokers(3);
        cluster.expect(assigned("orders", &[&[1, 2], &[2, 1], &[1, 3], &[2, 3]]));
        cluster.set_isr("orders", 2, &[1]);
        let changed = SessionChanged {
            broker_id: BrokerId(1),
            epoch: cluster.broker(1).epoch,
            partitions_changed: 3,
        };
        let reply = cluster.expect(unregister(1));
        assert_eq!(reply, Reply::BrokerUnregistered(changed));
        assert_eq!(
            [0, 1, 2, 3].map(|at| leader_and_isr(&cluster.partition("orders", at))),
            [
                "leader 2 isr [2] epochs 1/1",
                "leader 2 isr [2] epochs 0/1",
                "leader none isr [] epochs 1/2",
                "leader 2 isr [2, 3] epochs 0/0"
            ]
        );
        assert!(cluster.partition("orders", 0).is_replica(BrokerId(1)));
        assert_eq!(cluster.image.broker(BrokerId(1)), None);
        let counts = cluster.image.counts();
        assert_eq!((counts.active_brokers, counts.fenced_brokers), (2, 0));
    }

    #[test]
    fn unregistering_triggers_unclean_election_if_enabled() {
        let mut cluster = Cluster::with_brokers(2);
        cluster.expect(unclean_topic("orders", &[&[1, 2]]));
        cluster.set_isr("orders", 0, &[1]);
        cluster.expect(unregister(1));
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 2 isr [2] epochs 1/2 recovering"
        );
    }

    /// When all replicas are fenced together, the first to return normally becomes leader. This
    /// must not apply to a new broker that reuses an old ID, because it may have no data.
    #[test]
    fn broker_reusing_an_id_leads_only_if_no_other_replica_is_eligible() {
        let mut cluster = Cluster::with_brokers(2);
        cluster.expect(assigned("orders", &[&[1, 2]]));
        cluster.expect(assigned("alone", &[&[1]]));
        let all = cluster.sessions(&[1, 2]);
        cluster.expect(Command::FenceBrokers(all));
        cluster.expect(unregister(1));
        cluster.start_broker(1);
        let seen = |cluster: &Cluster, topic| leader_and_isr(&cluster.partition(topic, 0));
        assert_eq!(
            seen(&cluster, "orders"),
            "leader none isr [] eligible [2] epochs 1/2"
        );
        assert_eq!(
            seen(&cluster, "alone"),
            "leader 1 isr [1] epochs 2/3 recovering"
        );
        cluster.unfence(2);
        assert_eq!(seen(&cluster, "orders"), "leader 2 isr [2] epochs 2/3");
    }

    #[test]
    fn unregistered_instance_reregisters_with_new_epoch() {
        let mut cluster = Cluster::with_brokers(1);
        let old = cluster.session(1);
        cluster.expect(unregister(1));
        cluster.expect_rejection(Command::FenceBroker(old), BrokerIdNotRegistered, "brokerId");
        cluster.expect(register(1));
        let new = cluster.broker(1);
        assert!(new.fenced && new.epoch > old.epoch, "{new:?}");
        let unfence = Command::UnfenceBroker(old);
        cluster.expect_rejection(unfence, StaleBrokerEpoch, "brokerEpoch");
    }

    #[test]
    fn unregistered_broker_is_unknown_and_gets_no_new_replicas() {
        let mut cluster = Cluster::with_brokers(3);
        cluster.expect(unregister(2));
        cluster.expect_rejection(unregister(2), BrokerIdNotRegistered, "brokerId");
        cluster.expect(create("orders", 4, 2));
        assert!(cluster.image.partitions_on_any(&[BrokerId(2)]).is_empty());
    }
}
