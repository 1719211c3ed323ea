//! `ADOPT_REPLICAS` gives restored partitions the replicas, ISR and leader that they have in a held
//! broker's copy of the metadata.
//!
//! A replica that was drained after the backup is empty. Taking it out of the ISR would not be
//! enough: an unclean election could still choose it, and its successor would delete the records.

use std::sync::Arc;

use super::alter_reassignment::resized;
use super::body::Body;
use super::decision::{Context, Decision, count, repeated};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, PartitionId, TopicId};
use crate::rows::kafka::HoldCause;
use crate::rows::partition::{Eligible, LeaderRecovery, Partition};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::wire::{wire_list, wire_struct};
use crate::rules::directories;
use crate::rules::election::{elect, successor, with_leader_and_isr};

/// The most partitions in one command, and the most replicas of each.
const ITEMS_MAX: usize = 1_000;

/// Part of a broker's copy of the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdoptReplicas {
    /// The end offset of the copy.
    pub offset: u64,
    /// Whether to use the copy although a newer state may exist.
    pub accepts_older: bool,
    pub partitions: Vec<AdoptedPartition>,
    /// Brokers that follow this quorum only because they were reinstalled or behind. The image
    /// cannot tell them from those of a history that the user has chosen.
    pub stale_brokers: Vec<BrokerId>,
}

/// Where a partition's records are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdoptedPartition {
    pub topic_id: TopicId,
    pub partition_id: PartitionId,
    pub replicas: Vec<BrokerId>,
    /// The replicas that have every committed record.
    pub complete: Vec<BrokerId>,
    /// The current or last leader.
    pub leader: BrokerId,
}

impl Body for AdoptReplicas {
    fn check(&self) -> Result<(), Rejection> {
        let keys = self
            .partitions
            .iter()
            .map(|it| (it.topic_id, it.partition_id));
        if self.partitions.len() > ITEMS_MAX || repeated(keys).is_some() {
            let rule = format!("expected at most {ITEMS_MAX} distinct partitions");
            return Err(invalid("partitions", self.partitions.len(), &rule));
        }
        if self.stale_brokers.len() > ITEMS_MAX {
            let rule = format!("expected at most {ITEMS_MAX} brokers");
            return Err(invalid("staleBrokers", self.stale_brokers.len(), &rule));
        }
        self.partitions.iter().try_for_each(AdoptedPartition::check)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        use crate::tests::fixtures::{brokers, topic_id};
        let body = Self {
            offset: 9,
            accepts_older: true,
            stale_brokers: Vec::new(),
            partitions: vec![AdoptedPartition {
                topic_id: topic_id("orders"),
                partition_id: PartitionId(0),
                replicas: brokers(&[3, 2]),
                complete: brokers(&[2]),
                leader: BrokerId(2),
            }],
        };
        Some((body, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(_rng: &mut dmq_ids::Rng) -> Option<Self> {
        Self::example().map(|(body, _)| body)
    }
}

impl AdoptReplicas {
    /// Skips the partitions that do not exist or cannot adopt, and replies with how many changed.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        self.check_offset(image)?;
        for partition in &self.partitions {
            partition.check_election(image)?;
        }
        let rows = self
            .partitions
            .iter()
            .filter_map(|it| it.revise(image, &self.stale_brokers));
        let rows: Vec<_> = rows.collect();
        let (reply, mut changes) = (Reply::KafkaUpdated(count(rows.len())), Vec::new());
        for row in rows {
            let topic = image
                .topic_by_id(row.topic_id)
                .and_then(|it| resized(it, &row));
            changes.push(Change::PutPartition(row));
            changes.extend(topic);
        }
        Ok(Decision::new(reply, changes))
    }

    fn check_offset(&self, image: &Image) -> Result<(), Rejection> {
        let offset = self.offset;
        let held = image
            .active_holds()
            .filter(|it| it.cause == HoldCause::Lost && !image.is_abandoned_offset(it.offset));
        let newest = held.max_by_key(|it| it.offset);
        let mut unchecked = image.unchecked_brokers().iter().copied();
        let absent = unchecked.find(|id| !is_held(image, *id));
        let rule = if !image.is_lost_offset(offset) {
            "the copy has no changes that this quorum has lost; use that of a held broker"
                .to_owned()
        } else if self.accepts_older {
            return Ok(());
        } else if image.is_abandoned_offset(offset) {
            "the copy is from a history that you rejected in the rebuild; to use its replicas \
             anyway, pass --accept-older-copy"
                .to_owned()
        } else if let Some(hold) = newest.filter(|it| it.offset > offset) {
            format!(
                "broker {} has a newer copy; use that one, or pass --accept-older-copy if it is gone",
                hold.broker
            )
        } else if let Some(id) = absent {
            format!(
                "broker {id} has not fetched, and may have a newer copy; start it once, or pass \
                 --accept-older-copy if it is gone"
            )
        } else if image.lost_offsets().iter().any(|it| it.start > offset) {
            "the copy may be older than the restored state; use a newer one, or pass \
             --accept-older-copy"
                .to_owned()
        } else {
            return Ok(());
        };
        Err(invalid("offset", offset, &rule))
    }
}

impl Image {
    /// Whether a held broker's copy knows best where the partition's records are. An ISR member that
    /// follows this quorum may have records that the copy's history lacks.
    pub fn can_adopt_replicas(&self, partition: &Partition, stale: &[BrokerId]) -> bool {
        let members = match partition.isr.as_slice() {
            [] => partition.eligible_replicas(),
            isr => isr,
        };
        let mut members = members.iter().filter(|id| !stale.contains(id));
        members.all(|id| self.is_unchecked(*id) || is_held(self, *id))
    }
}

fn is_held(image: &Image, id: BrokerId) -> bool {
    image.active_holds().any(|hold| hold.broker == id)
}

impl AdoptedPartition {
    /// Describes a partition of the copy. A move in progress is abandoned, because its throttle and
    /// lowered minimum are lost, but a new replica that has caught up stays.
    pub fn of(row: &Partition) -> Option<Self> {
        let moving = row.reassignment.as_ref();
        let original = moving.map_or(&row.replicas, |moving| &moving.original);
        let leader = row.leader.or(row.last_known_leader());
        let leader = leader.or(original.first().copied())?;
        let (mut replicas, mut complete) = (row.replicas.clone(), row.replicas.clone());
        complete.retain(|id| row.has_committed_records(*id));
        replicas.retain(|id| original.contains(id) || complete.contains(id) || *id == leader);
        Some(Self {
            topic_id: row.topic_id,
            partition_id: row.partition_id,
            replicas,
            complete,
            leader,
        })
    }

    fn check(&self) -> Result<(), Rejection> {
        let (replicas, mut named) = (&self.replicas, self.complete.iter().chain([&self.leader]));
        if replicas.len().max(self.complete.len()) <= ITEMS_MAX
            && repeated(replicas.iter().copied()).is_none()
            && replicas.iter().all(|id| i32::try_from(id.0).is_ok())
            && named.all(|id| replicas.contains(id))
        {
            return Ok(());
        }
        let rule = format!(
            "expected at most {ITEMS_MAX} distinct Kafka broker IDs, including the leader and the \
             complete replicas"
        );
        let name = format!("{}:{}", self.topic_id, self.partition_id);
        Err(invalid("replicas", name, &rule))
    }

    /// The restored state may not know that the complete replicas are online, and must not give up
    /// on them for that reason.
    fn check_election(&self, image: &Image) -> Result<(), Rejection> {
        let is_running = |id: &BrokerId| image.is_running(*id);
        if let Some(topic) = image.topic_by_id(self.topic_id)
            && image.allows_unclean(topic.id)
            && !self.complete.iter().any(is_running)
            && self.replicas.iter().any(is_running)
        {
            let rule = "a replica that lacks records would be elected; set \
                        unclean.leader.election.enable=false on the topic until all brokers are back";
            let name = format!("{}-{}", topic.name, self.partition_id);
            return Err(invalid("partitions", name, rule));
        }
        Ok(())
    }

    fn revise(&self, image: &Image, stale: &[BrokerId]) -> Option<Arc<Partition>> {
        let old = image.partition(self.topic_id, self.partition_id);
        let old = old.filter(|old| image.can_adopt_replicas(old, stale))?;
        // A broker that joined after the backup must register again. If it has the only complete
        // replica, the partition waits for it as its last known leader.
        let mut isr = self.replicas.clone();
        isr.retain(|id| self.complete.contains(id) && image.broker(*id).is_some());
        let row = Partition {
            replicas: self.replicas.clone(),
            leader: isr.contains(&self.leader).then_some(self.leader),
            isr,
            recovery: LeaderRecovery::Recovered,
            reassignment: None,
            eligible: Eligible::new(Vec::new(), Some(self.leader)),
            directories: directories::place(image, Some(&**old), &self.replicas),
            departures: old.departures.clone(),
            ..**old
        };
        let new = elect(image, &row, |id| image.is_running(id));
        successor(image, old, with_leader_and_isr(image, &row, new))
    }
}

fn invalid(field: &str, value: impl std::fmt::Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidRequest, field, value, rule)
}

wire_struct! { AdoptReplicas = AdoptReplicas { offset, accepts_older, partitions, stale_brokers } }
wire_struct! {
    AdoptedPartition = AdoptedPartition { topic_id, partition_id, replicas, complete, leader }
}
wire_list!(AdoptedPartition);

#[cfg(test)]
mod tests {
    use dmq_ids::Rng;

    use super::*;
    use crate::kafka::Hold;
    use crate::tests::fixtures::{Cluster, assigned, brokers, reassign, set};
    use crate::tests::generators::one_of;
    use crate::tests::kafka::{confirm, kafka_broker, recover, serving};
    use crate::{Command, DirectoryId, UpdateKafkaHolds};

    /// Backs up a partition on brokers 1 and 2, makes changes, and restores the backup. Broker 4 is
    /// not in the backup. Also returns the brokers' copy.
    fn restored(change: impl FnOnce(&mut Cluster)) -> (Cluster, AdoptReplicas) {
        let mut cluster = serving(3);
        cluster.expect(assigned("t", &[&[1, 2]]));
        let backup = cluster.image.clone();
        cluster.expect(Command::RegisterBroker(kafka_broker(4)));
        cluster.unfence(4);
        change(&mut cluster);
        let copy = AdoptReplicas {
            offset: cluster.image.kafka_offset(),
            accepts_older: true,
            stale_brokers: Vec::new(),
            partitions: vec![AdoptedPartition::of(&cluster.partition("t", 0)).unwrap()],
        };
        cluster.image = backup;
        recover(&mut cluster);
        (cluster, copy)
    }

    fn drain(cluster: &mut Cluster) {
        cluster.expect(reassign("t", 0, &[3, 2]));
        cluster.set_isr("t", 0, &[3, 2, 1]);
    }

    #[test]
    fn replica_that_lacks_records_never_leads_after_an_adoption() {
        for seed in 0..200 {
            let (mut rng, mut truth) = (Rng::new(seed), None);
            let (mut cluster, copy) = restored(|cluster| {
                for _ in 0..3 {
                    let mut target = [1, 2, 3, 4];
                    target.rotate_left(one_of(&mut rng, &[0, 1, 2, 3]));
                    cluster.expect(reassign("t", 0, &target[..2]));
                    let row = cluster.partition("t", 0);
                    let mut isr: Vec<u32> = row.replicas.iter().map(|id| id.0).collect();
                    isr.retain(|id| row.leader == Some(BrokerId(*id)) || !rng.once_in(4));
                    cluster.set_isr("t", 0, &isr);
                }
                truth = Some(cluster.partition("t", 0));
            });
            let truth = truth.unwrap();
            cluster.expect(Command::AdoptReplicas(copy));
            cluster.expect(confirm());
            for id in 1..=3 {
                let row = cluster.partition("t", 0);
                let mut candidates = row.isr.iter().chain(row.eligible_replicas());
                assert!(
                    candidates.all(|id| truth.has_committed_records(*id)),
                    "{seed}"
                );
                assert!(
                    row.replicas.iter().all(|id| truth.is_replica(*id)),
                    "{seed}"
                );
                assert!(truth.isr.iter().all(|id| row.is_replica(*id)), "{seed}");
                assert!(row.leader_epoch.0 > truth.leader_epoch.0, "{seed}");
                cluster.fence(id);
            }
        }
    }

    #[test]
    fn copy_must_be_the_newest_and_have_lost_changes() {
        let (mut cluster, mut copy) = restored(drain);
        copy.accepts_older = false;
        let rejection = cluster.reject(Command::AdoptReplicas(copy.clone()));
        assert!(rejection.message.contains("broker 1 has not fetched"));
        let holds = vec![Hold {
            broker: BrokerId(2),
            directory: DirectoryId::from_u128(1_002),
            offset: copy.offset + 1,
            cause: HoldCause::Lost,
        }];
        let checked = Vec::new();
        cluster.expect(Command::UpdateKafkaHolds(UpdateKafkaHolds {
            holds,
            checked,
            served: Vec::new(),
        }));
        let rejection = cluster.reject(Command::AdoptReplicas(copy.clone()));
        assert!(rejection.message.contains("broker 2 has a newer copy"));
        copy.accepts_older = true;
        let adopt = Command::AdoptReplicas(copy);
        for changed in [1, 0] {
            assert_eq!(cluster.expect(adopt.clone()), Reply::KafkaUpdated(changed));
        }
        assert_eq!(cluster.partition("t", 0).isr, brokers(&[3, 2]));
        cluster.expect(confirm());
        cluster.expect_rejection(adopt, RejectionCode::InvalidRequest, "offset");
    }

    #[test]
    fn partition_with_an_isr_member_that_follows_this_quorum_is_left_alone_unless_that_is_stale() {
        let (mut cluster, mut copy) = restored(drain);
        let (holds, checked) = (Vec::new(), brokers(&[1]));
        cluster.expect(Command::UpdateKafkaHolds(UpdateKafkaHolds {
            holds,
            checked,
            served: Vec::new(),
        }));
        assert_eq!(
            cluster.expect(Command::AdoptReplicas(copy.clone())),
            Reply::KafkaUpdated(0)
        );
        copy.stale_brokers = brokers(&[1]);
        cluster.expect(Command::AdoptReplicas(copy));
        assert_eq!(cluster.partition("t", 0).isr, brokers(&[3, 2]));
    }

    #[test]
    fn adoption_that_would_elect_uncleanly_is_rejected() {
        let (mut cluster, copy) = restored(|cluster| {
            cluster.expect(set("t", "min.insync.replicas", "1"));
            cluster.expect(reassign("t", 0, &[4, 2]));
            cluster.set_isr("t", 0, &[4, 2, 1]);
            cluster.fence(2);
        });
        cluster.expect(set("t", "unclean.leader.election.enable", "true"));
        let adopt = Command::AdoptReplicas(copy);
        cluster.expect_rejection(adopt, RejectionCode::InvalidRequest, "partitions");
    }

    #[test]
    fn inconsistent_replicas_are_rejected() {
        for replicas in [&[][..], &[3], &[2, 2], &[2, u32::MAX]] {
            let (mut copy, _) = AdoptReplicas::example().unwrap();
            copy.partitions[0].replicas = brokers(replicas);
            assert!(copy.check().is_err(), "{replicas:?}");
        }
    }
}
