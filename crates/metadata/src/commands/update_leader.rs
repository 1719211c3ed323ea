//! `UPDATE_LEADER` runs a leader election on request. It extends Kafka's `ElectLeaders` with
//! designated elections and epoch checks.

use super::body::Body;
use super::decision::{Context, Decision};
use crate::image::Image;
use crate::rows::ids::{BrokerId, FeatureLevel, LeaderEpoch, PartitionEpoch, PartitionId};
use crate::rows::log_ends::Coverage;
use crate::rows::partition::{LeaderRecovery, Partition};
use crate::rows::rejection::{Rejection, RejectionCause, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::topic::TopicRef;
use crate::rows::wire::{DecodeError, Wire, message, present};
use crate::rules::directories::is_offline;
use crate::rules::election::{LeaderAndIsr, elect, revise};
use crate::rules::longest_log::{self, LogChoice};

/// A request to elect a leader for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateLeader {
    pub topic: TopicRef,
    pub partition_id: PartitionId,
    pub election: Election,
    /// If set, must match the current leader epoch.
    pub leader_epoch: Option<LeaderEpoch>,
    /// If set, must match the current partition epoch.
    pub partition_epoch: Option<PartitionEpoch>,
}

/// The election type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// Elects the first replica, if it is in sync.
    Preferred,
    /// Elects a leader for an offline partition, preferring an in-sync replica. If there is none
    /// and `unclean.leader.election.enable` is true, any active replica can be elected, which may
    /// lose acknowledged records. A cluster that serves Kafka does not require that config.
    Unclean,
    /// Elects the given broker, if it is in sync.
    Designated(BrokerId),
    /// An unclean election whose winner the controller has chosen. Where logs are compared, the
    /// controller replaces every [`Self::Unclean`] with this.
    LongestLog(LogChoice),
    /// An unclean election that no client has requested, with the winner if logs are compared. It
    /// takes place only if the topic's config still allows it.
    Automatic(Option<LogChoice>),
}

impl Election {
    /// Returns the result of the comparison of logs, if there was one.
    pub fn choice(self) -> Option<LogChoice> {
        match self {
            Self::LongestLog(choice) => Some(choice),
            Self::Automatic(choice) => choice,
            Self::Preferred | Self::Unclean | Self::Designated(_) => None,
        }
    }
}

impl Body for UpdateLeader {
    fn since(&self) -> FeatureLevel {
        match self.election {
            Election::LongestLog(_) => FeatureLevel::LONGEST_LOG,
            Election::Automatic(_) => FeatureLevel::AUTOMATIC_ELECTIONS,
            Election::Preferred | Election::Unclean | Election::Designated(_) => FeatureLevel::ZERO,
        }
    }
}

impl UpdateLeader {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let topic = context.topic(&self.topic)?;
        let partition = context.partition(topic, self.partition_id)?;
        self.check_epochs(partition)?;
        let new = match self.election {
            Election::Preferred => preferred(context.image, partition)?,
            Election::Designated(broker) => designated(context.image, partition, broker)?,
            Election::Unclean => unclean(context.image, partition, None)?,
            Election::LongestLog(choice) => unclean(context.image, partition, Some(choice))?,
            Election::Automatic(choice) => automatic(context.image, partition, choice)?,
        };
        Ok(Decision::for_partition(
            partition,
            revise(context.image, partition, new),
            Reply::LeaderElected,
        ))
    }

    /// Rejects the election if an epoch in the request does not match the partition's current
    /// epoch.
    fn check_epochs(&self, partition: &Partition) -> Result<(), Rejection> {
        let current = partition.leader_epoch;
        if let Some(epoch) = self.leader_epoch.filter(|epoch| *epoch != current) {
            let rule = format!("the current leader epoch is {current}");
            let code = RejectionCode::FencedLeaderEpoch;
            return Err(Rejection::new(code, "leaderEpoch", epoch, &rule));
        }
        let current = partition.partition_epoch;
        if let Some(epoch) = self.partition_epoch.filter(|epoch| *epoch != current) {
            let rule = format!("the current partition epoch is {current}");
            let code = RejectionCode::InvalidUpdateVersion;
            return Err(Rejection::new(code, "partitionEpoch", epoch, &rule));
        }
        Ok(())
    }
}

fn preferred(image: &Image, partition: &Partition) -> Result<LeaderAndIsr, Rejection> {
    let reject = |rule: &str| {
        let code = RejectionCode::PreferredLeaderNotAvailable;
        Err(Rejection::new(code, "type", "PREFERRED", rule))
    };
    let Some(broker) = partition.preferred_leader() else {
        return reject("the partition has no replicas");
    };
    if partition.leader == Some(broker) {
        return Err(not_needed("type", "PREFERRED", broker));
    }
    match obstacle(image, partition, broker) {
        None => Ok(led_by(partition, broker)),
        Some((obstacle, _)) => reject(&format!(
            "the preferred replica, broker {broker}, {obstacle}"
        )),
    }
}

fn designated(
    image: &Image,
    partition: &Partition,
    broker: BrokerId,
) -> Result<LeaderAndIsr, Rejection> {
    if partition.leader == Some(broker) {
        return Err(not_needed("brokerId", broker, broker));
    }
    let Some((obstacle, cause)) = obstacle(image, partition, broker) else {
        return Ok(led_by(partition, broker));
    };
    let rule = format!("the broker {obstacle}");
    let code = RejectionCode::IneligibleReplica;
    Err(Rejection::new(code, "brokerId", broker, &rule).due_to(cause))
}

fn automatic(
    image: &Image,
    partition: &Partition,
    choice: Option<LogChoice>,
) -> Result<LeaderAndIsr, Rejection> {
    let is_complete = choice.is_some_and(|choice| choice.coverage == Coverage::Complete);
    if is_complete || longest_log::has_fallback(image, partition) {
        return unclean(image, partition, choice);
    }
    let rule = "the topic no longer allows an automatic unclean election";
    let code = RejectionCode::EligibleLeadersNotAvailable;
    Err(Rejection::new(code, "type", "UNCLEAN", rule))
}

fn unclean(
    image: &Image,
    partition: &Partition,
    choice: Option<LogChoice>,
) -> Result<LeaderAndIsr, Rejection> {
    if let Some(leader) = partition.leader {
        return Err(not_needed("type", "UNCLEAN", leader));
    }
    let new = elect(image, partition, |broker| image.is_running(broker));
    if new.leader.is_some() {
        return Ok(new);
    }
    // In Kafka, the config controls only automatic elections.
    if image.serves_kafka()
        && let Some(first) = longest_log::candidates(image, partition).next()
    {
        let leader = match choice {
            Some(choice) if choice.is_current(image, partition) => choice.broker,
            None if !longest_log::applies(image, partition) => first,
            _ => {
                let rule = if choice.is_none() && image.feature_level() >= FeatureLevel::GAPS {
                    "the replicas have not finished reporting their logs; retry"
                } else {
                    "the partition or a broker changed while the logs were compared; retry"
                };
                let code = RejectionCode::EligibleLeadersNotAvailable;
                return Err(Rejection::new(code, "type", "UNCLEAN", rule));
            }
        };
        return Ok(LeaderAndIsr {
            leader: Some(leader),
            isr: vec![leader],
            recovery: LeaderRecovery::Recovering,
        });
    }
    let is_held_back = |id: &BrokerId| image.is_running(*id) && image.is_quarantined(*id);
    let rule = if partition.replicas.iter().any(is_held_back) {
        "no in-sync replica is available, and a quarantined broker must be released before it can \
         be elected uncleanly"
    } else if image.serves_kafka() {
        "every replica is on a fenced broker or in an offline log directory"
    } else if image.allows_unclean(partition.topic_id) {
        "every replica is on a fenced broker"
    } else {
        "no in-sync replica is available, and unclean.leader.election.enable is false for the \
         topic"
    };
    let code = RejectionCode::EligibleLeadersNotAvailable;
    Err(Rejection::new(code, "type", "UNCLEAN", rule))
}

/// Returns the reason that the broker cannot be elected, or `None` if it can.
fn obstacle(
    image: &Image,
    partition: &Partition,
    broker: BrokerId,
) -> Option<(&'static str, Option<RejectionCause>)> {
    if !partition.is_replica(broker) {
        Some(("is not a replica of the partition", None))
    } else if image.is_quarantined(broker) {
        Some(("is quarantined", None))
    } else if image.quarantine(broker).is_some() {
        Some(("is on probation after a quarantine", None))
    } else if partition.has_committed_records(broker) && !image.is_running(broker) {
        Some(("is fenced", Some(RejectionCause::FencedBrokers)))
    } else if is_offline(image, partition, broker) {
        Some(("has its replica in an offline log directory", None))
    } else if !partition.is_in_sync(broker) {
        Some(("is not in sync", None))
    } else if image.has_gap(partition, broker) {
        Some(("has a gap in its log", None))
    } else {
        None
    }
}

fn led_by(partition: &Partition, broker: BrokerId) -> LeaderAndIsr {
    LeaderAndIsr {
        leader: Some(broker),
        ..LeaderAndIsr::of(partition)
    }
}

fn not_needed(field: &str, value: impl std::fmt::Display, leader: BrokerId) -> Rejection {
    let rule = format!("broker {leader} is already the leader");
    Rejection::new(RejectionCode::ElectionNotNeeded, field, value, &rule)
}

impl Wire for UpdateLeader {
    type Message = message::UpdateLeader;

    fn to_message(&self) -> message::UpdateLeader {
        let (election, designated) = match self.election {
            Election::Preferred => (1, 0),
            Election::Unclean => (2, 0),
            Election::Designated(broker) => (3, broker.0),
            Election::LongestLog(_) => (4, 0),
            Election::Automatic(_) => (5, 0),
        };
        message::UpdateLeader {
            topic: self.topic.to_message(),
            partition_id: self.partition_id.to_message(),
            election,
            designated,
            leader_epoch: self.leader_epoch.to_message(),
            partition_epoch: self.partition_epoch.to_message(),
            choice: self.election.choice().map(|choice| choice.to_message()),
        }
    }

    fn from_message(message: message::UpdateLeader) -> Result<Self, DecodeError> {
        let election = match message.election {
            1 => Election::Preferred,
            2 => Election::Unclean,
            3 => Election::Designated(BrokerId(message.designated)),
            4 => Election::LongestLog(Wire::from_message(present("log choice", message.choice)?)?),
            5 => Election::Automatic(message.choice.map(Wire::from_message).transpose()?),
            other => return Err(DecodeError::UnknownEntry(format!("election type {other}"))),
        };
        Ok(Self {
            topic: TopicRef::from_message(message.topic)?,
            partition_id: PartitionId::from_message(message.partition_id)?,
            election,
            leader_epoch: Wire::from_message(message.leader_epoch)?,
            partition_epoch: Wire::from_message(message.partition_epoch)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{
        ElectionNotNeeded, EligibleLeadersNotAvailable, FencedLeaderEpoch, IneligibleReplica,
        InvalidUpdateVersion, PreferredLeaderNotAvailable,
    };
    use crate::tests::fixtures::{Cluster, assigned, elect, leader_and_isr, unclean_topic};
    use crate::{BrokerId, Command, Election, LeaderEpoch, PartitionEpoch, UpdateLeader};

    fn cluster() -> Cluster {
        let mut cluster = Cluster::with_brokers(3);
        cluster.expect(assigned("orders", &[&[1, 2]]));
        cluster
    }

    fn designate(broker: u32) -> Command {
        elect("orders", 0, Election::Designated(BrokerId(broker)))
    }

    #[test]
    fn electing_a_specific_broker_bumps_leader_and_partition_epochs() {
        let mut cluster = cluster();
        cluster.expect(designate(2));
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 2 isr [1, 2] epochs 1/1"
        );
        assert_eq!(cluster.image.counts().preferred_leader_imbalance, 1);
        cluster.expect(elect("orders", 0, Election::Preferred));
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 1 isr [1, 2] epochs 2/2"
        );
        assert_eq!(cluster.image.counts().preferred_leader_imbalance, 0);
    }

    #[test]
    fn electing_the_current_leader_is_rejected() {
        let mut cluster = cluster();
        cluster.expect_rejection(designate(1), ElectionNotNeeded, "brokerId");
        cluster.expect_rejection(
            elect("orders", 0, Election::Preferred),
            ElectionNotNeeded,
            "type",
        );
        cluster.expect_rejection(
            elect("orders", 0, Election::Unclean),
            ElectionNotNeeded,
            "type",
        );
    }

    #[test]
    fn designated_leader_must_be_an_active_in_sync_replica() {
        let mut cluster = cluster();
        cluster.expect_rejection(designate(3), IneligibleReplica, "brokerId");
        cluster.set_isr("orders", 0, &[1]);
        cluster.expect_rejection(designate(2), IneligibleReplica, "brokerId");
        cluster.fence(2);
        cluster.expect_rejection(designate(2), IneligibleReplica, "brokerId");
    }

    #[test]
    fn preferred_election_requires_preferred_replica_in_isr() {
        let mut cluster = cluster();
        cluster.fence(1);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 2 isr [2] epochs 1/1"
        );
        let preferred = || elect("orders", 0, Election::Preferred);
        cluster.expect_rejection(preferred(), PreferredLeaderNotAvailable, "type");
        cluster.unfence(1);
        cluster.expect_rejection(preferred(), PreferredLeaderNotAvailable, "type");
        cluster.set_isr("orders", 0, &[1, 2]);
        cluster.expect(preferred());
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 1 isr [1, 2] epochs 2/3"
        );
    }

    #[test]
    fn unclean_election_is_rejected_unless_enabled() {
        let mut cluster = cluster();
        cluster.set_isr("orders", 0, &[1]);
        cluster.fence(1);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader none isr [] eligible [1] epochs 1/2"
        );
        let unclean = elect("orders", 0, Election::Unclean);
        cluster.expect_rejection(unclean, EligibleLeadersNotAvailable, "type");
    }

    #[test]
    fn unclean_election_requires_an_active_replica() {
        let mut cluster = Cluster::with_brokers(2);
        cluster.expect(unclean_topic("orders", &[&[1]]));
        cluster.fence(1);
        let unclean = elect("orders", 0, Election::Unclean);
        cluster.expect_rejection(unclean, EligibleLeadersNotAvailable, "type");
    }

    #[test]
    fn election_with_mismatched_epoch_is_rejected() {
        let mut cluster = cluster();
        let Command::UpdateLeader(update) = designate(2) else {
            unreachable!()
        };
        let leader = UpdateLeader {
            leader_epoch: Some(LeaderEpoch(1)),
            ..update.clone()
        };
        cluster.expect_rejection(
            Command::UpdateLeader(leader),
            FencedLeaderEpoch,
            "leaderEpoch",
        );
        let partition = UpdateLeader {
            partition_epoch: Some(PartitionEpoch(1)),
            ..update.clone()
        };
        let code = InvalidUpdateVersion;
        cluster.expect_rejection(Command::UpdateLeader(partition), code, "partitionEpoch");
        let right = UpdateLeader {
            leader_epoch: Some(LeaderEpoch(0)),
            partition_epoch: Some(PartitionEpoch(0)),
            ..update
        };
        cluster.expect(Command::UpdateLeader(right));
    }
}
