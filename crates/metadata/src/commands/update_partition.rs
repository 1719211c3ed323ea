//! `UPDATE_PARTITION` lets a partition's leader change its ISR. It follows Kafka's
//! `AlterPartition`, including KIP-704 (leader recovery), KIP-841 (fenced brokers) and KIP-903
//! (restarted brokers).

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use crate::image::Image;
use crate::rows::ids::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionId};
use crate::rows::partition::{LeaderRecovery, Partition};
use crate::rows::rejection::{Rejection, RejectionCause, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::topic::TopicRef;
use crate::rows::wire::{wire_list, wire_struct};
use crate::rules::election::{LeaderAndIsr, revise};
use crate::rules::{directories, quarantine};

/// An ISR change proposed by a partition's leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdatePartition {
    pub topic: TopicRef,
    pub partition_id: PartitionId,
    /// The sender, which must be the partition's leader.
    pub broker_id: BrokerId,
    /// The sender's broker epoch.
    pub broker_epoch: BrokerEpoch,
    /// The leader epoch last seen by the sender.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch last seen by the sender.
    pub partition_epoch: PartitionEpoch,
    pub new_isr: Vec<IsrMember>,
    /// Whether the leader has recovered from an unclean election.
    pub recovery: LeaderRecovery,
}

/// A member of a proposed ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsrMember {
    pub broker_id: BrokerId,
    /// The broker's epoch when it last fetched from the leader (KIP-903). `None` skips the check.
    pub broker_epoch: Option<BrokerEpoch>,
}

impl Body for UpdatePartition {
    fn check(&self) -> Result<(), Rejection> {
        if self.new_isr.is_empty() {
            return Err(invalid("isr", "[]", "must contain at least the leader"));
        }
        match repeated(self.members()) {
            Some(broker) => Err(invalid(
                "isr",
                broker,
                "the broker is listed more than once",
            )),
            None => Ok(()),
        }
    }
}

impl UpdatePartition {
    /// Runs the checks in the same order as Kafka.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        context.broker(self.broker_id, self.broker_epoch)?;
        let topic = context.topic(&self.topic)?;
        let partition = context.partition(topic, self.partition_id)?;
        self.check_epochs(partition)?;
        self.check_members(partition)?;
        self.check_recovery(partition)?;
        for member in &self.new_isr {
            check_eligible(context.image, partition, member)?;
        }
        let mut isr = partition.replicas.clone();
        isr.retain(|broker| self.members().any(|member| member == *broker));
        let new = LeaderAndIsr {
            leader: partition.leader,
            isr,
            recovery: self.recovery,
        };
        Ok(Decision::for_partition(
            partition,
            revise(context.image, partition, new),
            Reply::PartitionUpdated,
        ))
    }

    fn members(&self) -> impl Iterator<Item = BrokerId> {
        self.new_isr.iter().map(|member| member.broker_id)
    }

    /// Checks the epochs, and that the sender is the leader. Newer epochs mean that the sender has
    /// talked to a newer controller. Older epochs mean that it must refresh its metadata.
    fn check_epochs(&self, partition: &Partition) -> Result<(), Rejection> {
        let by_leader_epoch = |code, rule| {
            let rule = format!("{rule} {}", partition.leader_epoch);
            (code, "leaderEpoch", self.leader_epoch.0, rule)
        };
        let by_partition_epoch = |code, rule| {
            let rule = format!("{rule} {}", partition.partition_epoch);
            (code, "partitionEpoch", self.partition_epoch.0, rule)
        };
        let ahead = "the caller is ahead of this controller, whose current epoch is";
        let (code, field, epoch, rule) = if self.partition_epoch > partition.partition_epoch {
            by_partition_epoch(RejectionCode::NotController, ahead)
        } else if self.leader_epoch > partition.leader_epoch {
            by_leader_epoch(RejectionCode::NotController, ahead)
        } else if self.leader_epoch < partition.leader_epoch {
            let rule = "the current leader epoch is";
            by_leader_epoch(RejectionCode::FencedLeaderEpoch, rule)
        } else if partition.leader != Some(self.broker_id) {
            let leader = partition.leader.map(|leader| leader.to_string());
            let leader = leader.as_deref().unwrap_or("none");
            let rule = "only the leader can change the ISR, and the current leader is";
            return Err(invalid(
                "brokerId",
                self.broker_id,
                &format!("{rule} {leader}"),
            ));
        } else if self.partition_epoch < partition.partition_epoch {
            let rule = "the current partition epoch is";
            by_partition_epoch(RejectionCode::InvalidUpdateVersion, rule)
        } else {
            return Ok(());
        };
        Err(Rejection::new(code, field, epoch, &rule))
    }

    /// Checks that the ISR is a subset of the replicas and contains the leader.
    fn check_members(&self, partition: &Partition) -> Result<(), Rejection> {
        if let Some(broker) = self.members().find(|id| !partition.is_replica(*id)) {
            let rule = format!(
                "the broker is not one of the partition's replicas {}",
                list(partition.replicas.iter().copied())
            );
            return Err(invalid("isr", broker, &rule));
        }
        if self.members().any(|id| Some(id) == partition.leader) {
            return Ok(());
        }
        let rule = format!("must contain the leader (broker {})", self.broker_id);
        Err(invalid("isr", list(self.members()), &rule))
    }

    /// Checks the leader recovery state. Only an unclean election can start a recovery, and a
    /// recovering leader must be the only ISR member.
    fn check_recovery(&self, partition: &Partition) -> Result<(), Rejection> {
        let rule = if self.recovery == LeaderRecovery::Recovered {
            return Ok(());
        } else if partition.recovery == LeaderRecovery::Recovered {
            "the leader has already recovered; only an unclean election can start a recovery"
        } else if self.new_isr.len() > 1 {
            "the ISR must contain only the leader while it is recovering"
        } else {
            return Ok(());
        };
        Err(invalid("leaderRecoveryState", "RECOVERING", rule))
    }
}

/// Checks that a proposed ISR member is registered and active, is in an online log directory, and
/// has not restarted since its last fetch.
fn check_eligible(
    image: &Image,
    partition: &Partition,
    member: &IsrMember,
) -> Result<(), Rejection> {
    let reject = |rule: &str| {
        let code = RejectionCode::IneligibleReplica;
        Err(Rejection::new(code, "isr", member.broker_id, rule))
    };
    let Some(broker) = image.broker(member.broker_id) else {
        return reject("the broker is not registered");
    };
    if broker.fenced {
        return reject("the broker is fenced")
            .map_err(|it| it.due_to(RejectionCause::FencedBrokers));
    }
    if !broker.is_running() {
        return reject("the broker is shutting down");
    }
    if quarantine::applies(image, partition, broker.id) && !partition.is_in_sync(broker.id) {
        return reject("the broker is quarantined");
    }
    if directories::is_offline(image, partition, member.broker_id) {
        return reject("the replica is in an offline log directory");
    }
    if member
        .broker_epoch
        .is_some_and(|epoch| epoch != broker.epoch)
    {
        return reject(&format!("the broker's current epoch is {}", broker.epoch));
    }
    Ok(())
}

fn invalid(field: &str, value: impl std::fmt::Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidRequest, field, value, rule)
}

fn list(brokers: impl Iterator<Item = BrokerId>) -> String {
    let numbers: Vec<String> = brokers.map(|broker| broker.to_string()).collect();
    format!("[{}]", numbers.join(", "))
}

wire_struct! {
    UpdatePartition = UpdatePartition {
        topic, partition_id, broker_id, broker_epoch, leader_epoch, partition_epoch, new_isr,
        recovery,
    }
}

wire_struct! { IsrMember = IsrMember { broker_id, broker_epoch } }

wire_list!(IsrMember);

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{
        self, BrokerIdNotRegistered, FencedLeaderEpoch, IneligibleReplica, InvalidRequest,
        InvalidUpdateVersion, NotController, StaleBrokerEpoch, UnknownTopicOrPartition,
    };
    use crate::tests::fixtures::{
        Cluster, assigned, by_name, elect, leader_and_isr, member, unclean_topic,
    };
    use crate::{
        BrokerEpoch, BrokerId, Command, Election, LeaderEpoch, LeaderRecovery, PartitionEpoch,
        PartitionId, UpdatePartition,
    };

    /// Returns a cluster in which topic `orders` has one partition on brokers 1, 2 and 3, led by
    /// broker 1.
    fn cluster() -> Cluster {
        let mut cluster = Cluster::with_brokers(3);
        cluster.expect(assigned("orders", &[&[1, 2, 3]]));
        cluster
    }

    fn assert_rejected(
        change: impl FnOnce(&mut UpdatePartition),
        code: RejectionCode,
        field: &str,
    ) {
        let mut cluster = cluster();
        let mut proposal = cluster.isr_proposal("orders", 0, &[1, 2]);
        change(&mut proposal);
        cluster.expect_rejection(Command::UpdatePartition(proposal), code, field);
    }

    #[test]
    fn isr_change_bumps_only_the_partition_epoch() {
        let mut cluster = cluster();
        cluster.set_isr("orders", 0, &[1]);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 1 isr [1] epochs 0/1"
        );
        cluster.set_isr("orders", 0, &[3, 1]);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 1 isr [1, 3] epochs 0/2"
        );
    }

    #[test]
    fn unchanged_isr_is_a_no_op() {
        let mut cluster = cluster();
        let before = cluster.image.state_hash();
        cluster.set_isr("orders", 0, &[3, 2, 1]);
        assert_eq!(
            cluster.partition("orders", 0).partition_epoch,
            PartitionEpoch(0)
        );
        assert_eq!(cluster.image.state_hash(), before);
    }

    #[test]
    fn second_proposal_with_same_epoch_is_rejected() {
        let mut cluster = cluster();
        let proposal = cluster.isr_proposal("orders", 0, &[1, 2]);
        cluster.expect(Command::UpdatePartition(proposal.clone()));
        let code = InvalidUpdateVersion;
        cluster.expect_rejection(Command::UpdatePartition(proposal), code, "partitionEpoch");
    }

    #[test]
    fn stale_leader_epoch_is_rejected() {
        let mut cluster = cluster();
        let proposal = cluster.isr_proposal("orders", 0, &[1]);
        cluster.expect(elect("orders", 0, Election::Designated(BrokerId(2))));
        let code = FencedLeaderEpoch;
        cluster.expect_rejection(Command::UpdatePartition(proposal), code, "leaderEpoch");
    }

    #[test]
    fn future_epochs_are_rejected_with_not_controller() {
        assert_rejected(
            |p| p.leader_epoch = LeaderEpoch(9),
            NotController,
            "leaderEpoch",
        );
        assert_rejected(
            |p| p.partition_epoch = PartitionEpoch(9),
            NotController,
            "partitionEpoch",
        );
    }

    #[test]
    fn sender_must_be_leader_with_current_broker_epoch() {
        let mut cluster = cluster();
        let mut proposal = cluster.isr_proposal("orders", 0, &[1, 2]);
        proposal.broker_id = BrokerId(2);
        proposal.broker_epoch = cluster.broker(2).epoch;
        cluster.expect_rejection(
            Command::UpdatePartition(proposal),
            InvalidRequest,
            "brokerId",
        );
        assert_rejected(
            |p| p.broker_epoch = BrokerEpoch(1),
            StaleBrokerEpoch,
            "brokerEpoch",
        );
        assert_rejected(
            |p| p.broker_id = BrokerId(77),
            BrokerIdNotRegistered,
            "brokerId",
        );
    }

    #[test]
    fn isr_must_be_subset_of_replicas_and_contain_leader() {
        assert_rejected(|p| p.new_isr = vec![], InvalidRequest, "isr");
        assert_rejected(|p| p.new_isr = vec![member(2)], InvalidRequest, "isr");
        assert_rejected(|p| p.new_isr.push(member(1)), InvalidRequest, "isr");
        assert_rejected(|p| p.new_isr.push(member(4)), InvalidRequest, "isr");
    }

    #[test]
    fn unknown_topic_or_partition_is_rejected() {
        assert_rejected(
            |p| p.topic = by_name("payments"),
            UnknownTopicOrPartition,
            "topicName",
        );
        assert_rejected(
            |p| p.partition_id = PartitionId(1),
            UnknownTopicOrPartition,
            "partitionId",
        );
    }

    #[test]
    fn fenced_or_restarted_brokers_cannot_join_isr() {
        let mut cluster = cluster();
        cluster.fence(3);
        let proposal = cluster.isr_proposal("orders", 0, &[1, 2, 3]);
        cluster.expect_rejection(Command::UpdatePartition(proposal), IneligibleReplica, "isr");

        let mut proposal = cluster.isr_proposal("orders", 0, &[1, 2]);
        proposal.new_isr[1].broker_epoch = Some(BrokerEpoch(1));
        cluster.expect_rejection(
            Command::UpdatePartition(proposal.clone()),
            IneligibleReplica,
            "isr",
        );
        proposal.new_isr[1].broker_epoch = Some(cluster.broker(2).epoch);
        cluster.expect(Command::UpdatePartition(proposal));
    }

    #[test]
    fn isr_cannot_expand_until_leader_has_recovered() {
        let mut cluster = Cluster::with_brokers(2);
        cluster.expect(unclean_topic("orders", &[&[1, 2]]));
        cluster.set_isr("orders", 0, &[1]);
        cluster.fence(1);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 2 isr [2] epochs 1/2 recovering"
        );
        cluster.unfence(1);
        let recovering = UpdatePartition {
            recovery: LeaderRecovery::Recovering,
            ..cluster.isr_proposal("orders", 0, &[1, 2])
        };
        let field = "leaderRecoveryState";
        cluster.expect_rejection(Command::UpdatePartition(recovering), InvalidRequest, field);
        cluster.set_isr("orders", 0, &[1, 2]);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 2 isr [1, 2] epochs 1/3"
        );
        let again = UpdatePartition {
            recovery: LeaderRecovery::Recovering,
            ..cluster.isr_proposal("orders", 0, &[2])
        };
        cluster.expect_rejection(Command::UpdatePartition(again), InvalidRequest, field);
    }
}
