//! A model of Kafka brokers that replicate records, get sick and heal. A log is only its end offset,
//! and every broker knows the committed metadata at once.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_controller::stalls::{Mark, Question, Reading};
use dmq_ids::{DirectoryId, LogIndex, Rng};
use dmq_metadata::kafka::{BrokerFeature, FEATURES, Registration};
use dmq_metadata::quarantine::awaits_replica;
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerIncarnation, Command, CreateTopic, Host, Image, IsrMember,
    LeaderEpoch, LeaderRecovery, Partition, PartitionKey, RegisterBroker, TopicConfigs, TopicId,
    TopicLayout, TopicName, TopicRef, UpdatePartition,
};
use dmq_replica::Heartbeat;
use uuid::Uuid;

use super::history::Violation;
use super::params::SECOND;

/// Kafka's `replica.lag.time.max.ms`.
pub(super) const LAG_MAX: u64 = 30 * SECOND;
/// Every run has this topic, with three replicas, a minimum ISR of two, and steady writes.
pub(super) const BUSY: TopicId = TopicId(Uuid::from_u128(100));
const IDLE: TopicId = TopicId(Uuid::from_u128(101));

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Health {
    Well,
    /// Copies records more slowly than they are produced.
    Slow,
    /// Reaches the controller and the clients, but no other broker.
    CutOff,
    /// Writes neither records nor metadata, but sends heartbeats.
    HungDisk,
    /// Writes no records. The metadata log is on another disk.
    HungDataDisk,
    /// Writes no metadata, but replicates.
    HungMetadataDisk,
    /// Does nothing, and later continues with the same registration.
    Paused,
    /// Asks for a controlled shutdown, and exits once it is fenced.
    Stopping,
    /// Has exited, and later registers again.
    #[default]
    Down,
}

impl Health {
    pub(super) fn replicates(self) -> bool {
        matches!(
            self,
            Self::Well | Self::Slow | Self::HungMetadataDisk | Self::Stopping
        )
    }

    pub(super) fn responds(self) -> bool {
        !matches!(self, Self::Paused | Self::Down)
    }

    pub(super) fn fetches_metadata(self) -> bool {
        self.responds() && !matches!(self, Self::HungDisk | Self::HungMetadataDisk)
    }

    fn appends(self) -> bool {
        self.replicates() || self == Self::CutOff
    }
}

#[derive(Debug, Default)]
pub(super) struct SimBroker {
    pub(super) health: Health,
    pub(super) sick_since: u64,
    pub(super) heals_at: u64,
    /// When it last had been unable to replicate for two seconds.
    pub(super) stalled_at: Option<u64>,
    starts: u128,
    /// The epoch of its last controlled shutdown.
    stopped: Option<BrokerEpoch>,
    read: LogIndex,
}

impl SimBroker {
    fn next_incarnation(&self) -> BrokerIncarnation {
        BrokerIncarnation(Uuid::from_u128(self.starts + 1))
    }

    pub(super) fn advance(&mut self, id: BrokerId, image: &Image, now: u64) {
        let Some(row) = image.broker(id) else {
            return;
        };
        match self.health {
            Health::Stopping if row.fenced => {
                (self.health, self.stopped) = (Health::Down, Some(row.epoch));
            }
            Health::Down if row.incarnation == Some(self.next_incarnation()) => {
                self.starts += 1;
                self.health = Health::Well;
            }
            Health::Stopping | Health::Down => {}
            _ if now < self.heals_at => {}
            _ => self.health = Health::Well,
        }
        if self.health.fetches_metadata() {
            self.read = image.index();
        }
        if !self.health.replicates() && now >= self.sick_since + 2 * SECOND {
            self.stalled_at = Some(now);
        }
    }

    pub(super) fn heartbeat(&self, id: BrokerId, image: &Image) -> Option<Heartbeat> {
        let row = image.broker(id).filter(|_| self.health.responds())?;
        let want_shut_down = self.health == Health::Stopping;
        Some(Heartbeat {
            broker_id: id,
            epoch: Some(row.epoch),
            metadata_index: Some(self.read),
            want_fence: false,
            want_shut_down,
            awaits_replica: want_shut_down && awaits_replica(image, id),
        })
    }

    pub(super) fn registration(&self, id: BrokerId, now: u64) -> Option<Command> {
        if self.health != Health::Down || now < self.heals_at {
            return None;
        }
        let features = FEATURES.iter().map(|it| BrokerFeature {
            name: it.name.to_owned(),
            min: 0,
            max: it.max,
        });
        Some(Command::RegisterBroker(RegisterBroker {
            broker_id: id,
            cluster_id: None,
            incarnation: Some(self.next_incarnation()),
            host: Host::parse("localhost").expect("a valid host"),
            port: 9_000,
            rack: None,
            listeners: Vec::new(),
            features: None,
            previous_epoch: self.stopped,
            live_from_epoch: None,
            kafka: Some(Box::new(Registration {
                features: features.collect(),
                directories: vec![DirectoryId::from_u128(2_000 + u128::from(id.0))],
                cordoned: Vec::new(),
            })),
        }))
    }
}

#[derive(Debug, Default)]
struct Replica {
    end: u64,
    caught_up_at: u64,
}

#[derive(Debug, Default)]
struct Log {
    replicas: BTreeMap<BrokerId, Replica>,
    high_watermark: u64,
}

impl Log {
    fn end(&self, id: BrokerId) -> u64 {
        self.replicas.get(&id).map_or(0, |it| it.end)
    }
}

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) brokers: BTreeMap<BrokerId, SimBroker>,
    pub(super) topics: Vec<CreateTopic>,
    logs: BTreeMap<PartitionKey, Log>,
}

impl Cluster {
    /// Draws three to five brokers, each of which is to lead one partition of every topic.
    pub(super) fn new(rng: &mut Rng) -> Self {
        let count = 3 + rng.scaled(3);
        let kinds = [
            ("busy", 3, None),
            ("idle", 3, None),
            ("single", 1, None),
            ("pair", 2, None),
            ("lax", 3, Some(("min.insync.replicas", "1"))),
            (
                "unclean",
                3,
                Some(("unclean.leader.election.enable", "true")),
            ),
        ];
        let topics = (BUSY.0.as_u128()..).zip(kinds);
        let topics = topics.map(|(id, (name, factor, config))| {
            let replicas = |first: u32| {
                let positions = first..first + factor;
                positions.map(|it| BrokerId(1 + it % count)).collect()
            };
            CreateTopic {
                topic_id: TopicId(Uuid::from_u128(id)),
                name: TopicName::parse(name).expect("a valid name"),
                layout: TopicLayout::Assigned((0..count).map(replicas).collect()),
                configs: TopicConfigs::parse(config).expect("a valid config"),
            }
        });
        let topics = topics.filter(|it| it.topic_id == BUSY || rng.once_in(3));
        let brokers = (1..=count).map(|id| (BrokerId(id), SimBroker::default()));
        Self {
            brokers: brokers.collect(),
            topics: topics.collect(),
            logs: BTreeMap::new(),
        }
    }

    pub(super) fn health(&self, id: BrokerId) -> Health {
        self.brokers[&id].health
    }

    /// Produces and copies a partition's records. Returns the ISR change that its leader wants.
    pub(super) fn replicate(
        &mut self,
        image: &Image,
        row: &Partition,
        now: u64,
        rng: &mut Rng,
    ) -> Option<Command> {
        let leader = row.leader.filter(|id| self.health(*id).appends())?;
        let is_reachable = self.health(leader).replicates();
        let log = self.logs.entry(row.key()).or_default();
        let is_writable = row.isr.len() >= minimum_isr(image, row);
        let produced = match (is_writable && row.topic_id != IDLE, rng.once_in(200)) {
            (false, _) => 0,
            (true, false) => rng.between(1, 5),
            (true, true) => 20_000,
        };
        let (end, mut isr) = (log.end(leader) + produced, Vec::new());
        for &id in &row.replicas {
            let (health, replica) = (
                self.brokers[&id].health,
                log.replicas.entry(id).or_default(),
            );
            let fetches = is_reachable && health.replicates() && rng.chance(900);
            if id == leader {
                replica.end = end;
            } else if fetches {
                replica.end = end.min(replica.end + if health == Health::Slow { 1 } else { 1_000 });
            }
            if replica.end == end {
                replica.caught_up_at = now;
            }
            let stays = row.is_in_sync(id) && now < replica.caught_up_at + LAG_MAX;
            if stays || (fetches && replica.end == end && image.is_active(id)) {
                isr.push(id);
            }
        }
        if is_writable {
            log.high_watermark = row.isr.iter().map(|id| log.end(*id)).min()?;
        }
        if isr == row.isr && row.recovery == LeaderRecovery::Recovered {
            return None;
        }
        let member = |broker_id| IsrMember {
            broker_id,
            broker_epoch: image.broker(broker_id).map(|it| it.epoch),
        };
        Some(Command::UpdatePartition(UpdatePartition {
            topic: TopicRef::Id(row.topic_id),
            partition_id: row.partition_id,
            broker_id: leader,
            broker_epoch: image.broker(leader)?.epoch,
            leader_epoch: row.leader_epoch,
            partition_epoch: row.partition_epoch,
            new_isr: isr.into_iter().map(member).collect(),
            recovery: LeaderRecovery::Recovered,
        }))
    }

    /// Follows a committed change of a partition, and checks that it loses no committed record.
    pub(super) fn follow(
        &mut self,
        command: &Command,
        old: &Partition,
        new: &Partition,
        now: u64,
    ) -> Result<(), Violation> {
        let log = self.logs.entry(new.key()).or_default();
        if let Command::UpdatePartition(update) = command {
            // A real leader has waited for a new member ever since it proposed the change.
            for member in &update.new_isr {
                let replica = log.replicas.entry(member.broker_id).or_default();
                replica.end = replica.end.max(log.high_watermark);
            }
        }
        let Some(leader) = new.leader else {
            return Ok(());
        };
        if new.is_unclean_successor_of(old) {
            log.high_watermark = log.high_watermark.min(log.end(leader));
        }
        if new.isr.iter().any(|id| log.end(*id) < log.high_watermark) {
            return Err(format!(
                "an in-sync replica lacks committed records after {command:?}: {new:?}, {log:?}"
            ));
        }
        if new.leader != old.leader {
            let end = log.end(leader);
            for replica in log.replicas.values_mut() {
                (replica.end, replica.caught_up_at) = (replica.end.min(end), now);
            }
        }
        Ok(())
    }

    /// Responds to `ListOffsets`.
    pub(super) fn respond(&self, image: &Image, question: &Question, now: u64) -> Reading {
        let offset = |&(key, epoch): &(PartitionKey, LeaderEpoch)| {
            let (row, log) = (image.partition(key.0, key.1)?, self.logs.get(&key)?);
            let offset = match question.mark {
                Mark::LogEnd => log.end(question.broker),
                Mark::HighWatermark => log.high_watermark,
            };
            (row.leader_epoch == epoch).then_some((key, epoch, offset))
        };
        Reading {
            broker: question.broker,
            mark: question.mark,
            at: Duration::from_micros(now),
            offsets: question.partitions.iter().filter_map(offset).collect(),
        }
    }
}

/// Returns the ISR size below which a leader rejects `acks=all` writes.
pub(super) fn minimum_isr(image: &Image, row: &Partition) -> usize {
    (image.min_insync_replicas(row.topic_id) as usize).min(row.replicas.len())
}
