//! A model of Kafka brokers that replicate records, get sick, crash and heal. Each has a log per
//! replica, a disk, and its own copy of the metadata.

mod log;
mod partition;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_controller::crashes::ConnectionId;
use dmq_controller::elections::{Found, Questions};
use dmq_controller::stalls::{Question, Reading};
use dmq_ids::{DirectoryId, LogIndex, Rng};
use dmq_metadata::kafka::{BrokerFeature, FEATURES, Registration};
use dmq_metadata::log_dirs::{Directory, LogDirs, Space};
use dmq_metadata::quarantine::awaits_replica;
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerIncarnation, Command, CreateTopic, Host, Image, LeaderEpoch,
    Listener, Partition, PartitionKey, RegisterBroker, TopicConfigs, TopicId, TopicLayout,
    TopicName,
};
use dmq_rebalance::sizes::Report;
use dmq_replica::Heartbeat;
use uuid::Uuid;

use self::partition::SimPartition;
use super::history::Violation;
use super::params::{MS, SECOND};

/// The time between two steps of the brokers.
pub(super) const STEP: u64 = 250 * MS;
/// `kafka.brokers.election-wait-ms`, which is shorter than the longest incident.
pub(super) const ELECTION_WAIT: u64 = 100 * SECOND;
const RECORD_BYTES: u64 = 10_000;
const DISK_BYTES: u64 = 1 << 40;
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
    /// Replicates, but a firewall resets its connections with the quorum.
    Firewalled,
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
            Self::Well | Self::Slow | Self::HungMetadataDisk | Self::Firewalled | Self::Stopping
        )
    }

    /// Whether it reaches the controller, and the controller reaches it.
    pub(super) fn responds(self) -> bool {
        !matches!(self, Self::Firewalled | Self::Paused | Self::Down)
    }

    pub(super) fn fetches_metadata(self) -> bool {
        self.responds() && !matches!(self, Self::HungDisk | Self::HungMetadataDisk)
    }

    fn appends(self) -> bool {
        self.replicates() || self == Self::CutOff
    }
}

pub(super) type Brokers = BTreeMap<BrokerId, SimBroker>;

#[derive(Debug, Default)]
pub(super) struct SimBroker {
    pub(super) health: Health,
    pub(super) sick_since: u64,
    pub(super) heals_at: u64,
    /// When it last had been unable to replicate for two seconds.
    pub(super) stalled_at: Option<u64>,
    /// Whether it is down because its host is, which then neither closes nor refuses connections.
    pub(super) is_without_power: bool,
    /// Until when other files leave no space on its disk.
    pub(super) full_until: u64,
    starts: u64,
    /// Whether it has been unfenced since it started, and so has opened its port.
    is_serving: bool,
    /// The epoch of its last controlled shutdown.
    stopped: Option<BrokerEpoch>,
    read: LogIndex,
}

impl SimBroker {
    fn next_incarnation(&self) -> BrokerIncarnation {
        BrokerIncarnation(Uuid::from_u64_pair(0, self.starts + 1))
    }

    pub(super) fn process_id(&self) -> ConnectionId {
        self.starts
    }

    fn advance(&mut self, id: BrokerId, image: &Image, now: u64) {
        let Some(row) = image.broker(id) else {
            return;
        };
        match self.health {
            Health::Stopping if row.fenced => {
                (self.health, self.stopped) = (Health::Down, Some(row.epoch));
            }
            Health::Down if row.incarnation == Some(self.next_incarnation()) => {
                self.starts += 1;
                self.is_without_power = false;
                self.is_serving = false;
                self.health = Health::Well;
            }
            Health::Stopping | Health::Down => {}
            _ if now < self.heals_at => {}
            _ => self.health = Health::Well,
        }
        self.is_serving |= !row.fenced;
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
        let listener = Listener {
            name: "BROKER".parse().expect("a valid name"),
            host: Host::parse("localhost").expect("a valid host"),
            port: 9_000,
            security_protocol: "PLAINTEXT".parse().expect("a valid protocol"),
        };
        Some(Command::RegisterBroker(RegisterBroker {
            broker_id: id,
            cluster_id: None,
            incarnation: Some(self.next_incarnation()),
            host: listener.host.clone(),
            port: listener.port,
            rack: None,
            listeners: vec![listener],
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

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) brokers: Brokers,
    pub(super) topics: Vec<CreateTopic>,
    /// Whether the nodes can ask the brokers for offsets and sizes.
    pub(super) is_reachable: bool,
    /// Whether the run has outages. Its brokers then act on the metadata that they have fetched.
    /// Otherwise they know it at once, and their producers write in bursts.
    pub(super) has_outages: bool,
    partitions: BTreeMap<PartitionKey, SimPartition>,
}

impl Cluster {
    /// Draws three to five brokers, each of which is to lead one partition of every topic.
    pub(super) fn new(has_outages: bool, rng: &mut Rng) -> Self {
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
        let topics = topics.filter(|it| it.topic_id == BUSY || has_outages != rng.once_in(3));
        let brokers = (1..=count).map(|id| (BrokerId(id), SimBroker::default()));
        Self {
            brokers: brokers.collect(),
            topics: topics.collect(),
            is_reachable: !rng.once_in(5),
            has_outages,
            partitions: BTreeMap::new(),
        }
    }

    /// Lets the brokers start, heal and fetch metadata.
    pub(super) fn advance(
        &mut self,
        image: &Image,
        now: u64,
        rng: &mut Rng,
    ) -> Result<(), Violation> {
        for (&id, broker) in &mut self.brokers {
            let starts = broker.starts;
            broker.advance(id, image, now);
            let is_late = self.has_outages && broker.starts == starts && rng.once_in(3);
            let fetches = broker.health.fetches_metadata();
            if fetches && !is_late {
                broker.read = image.index();
            } else if is_late || self.has_outages || broker.health == Health::Down {
                // Without metadata, it cannot follow a new leader.
                if !fetches && now >= broker.sick_since + 2 * SECOND {
                    broker.stalled_at = Some(now);
                }
                continue;
            }
            for row in image.partitions() {
                self.partitions
                    .entry(row.key())
                    .or_default()
                    .learn(id, row, now)?;
            }
        }
        Ok(())
    }

    /// Stops a running broker at once. Without power, it loses some of the records in each log.
    pub(super) fn crash(&mut self, id: BrokerId, is_without_power: bool, rng: &mut Rng) {
        for partition in self.partitions.values_mut() {
            let kept = match rng.below(4) {
                0 if is_without_power => 0,
                1 | 2 if is_without_power => rng.between(900, 1_000),
                _ => 1_000,
            };
            partition.crash(id, kept);
        }
        if let Some(broker) = self.brokers.get_mut(&id) {
            broker.health = Health::Down;
            broker.is_without_power = is_without_power;
        }
    }

    /// Produces and copies records. Returns the ISR changes that the leaders propose.
    pub(super) fn replicate(
        &mut self,
        image: &Image,
        now: u64,
        rng: &mut Rng,
    ) -> Result<Vec<Command>, Violation> {
        let mut proposals = Vec::new();
        for ((topic, _), partition) in &mut self.partitions {
            let produced = if *topic == IDLE {
                0
            } else if !self.has_outages && rng.once_in(200) {
                20_000
            } else {
                rng.between(1, 5)
            };
            proposals.extend(partition.replicate(image, &self.brokers, produced, now, rng)?);
        }
        Ok(proposals)
    }

    /// Follows a committed change of a partition from its old row to its new one.
    pub(super) fn follow(
        &mut self,
        command: &Command,
        image: &Image,
        rows: [&Arc<Partition>; 2],
        now: u64,
    ) -> Result<(), Violation> {
        let partition = self.partitions.entry(rows[0].key()).or_default();
        partition.follow(command, image, rows, &self.brokers, now)
    }

    pub(super) fn responds(&self, id: BrokerId) -> bool {
        let broker = &self.brokers[&id];
        self.is_reachable && broker.is_serving && broker.health.responds()
    }

    /// Responds to the stall detector's `ListOffsets`.
    pub(super) fn offsets(&self, question: &Question, at: Duration) -> Option<Reading> {
        let Question { broker, mark, .. } = *question;
        let offset = |&(key, epoch): &(PartitionKey, LeaderEpoch)| {
            Some((
                key,
                epoch,
                self.partitions.get(&key)?.offset(broker, epoch, mark)?,
            ))
        };
        self.responds(broker).then(|| Reading {
            broker,
            mark,
            at,
            offsets: question.partitions.iter().filter_map(offset).collect(),
        })
    }

    /// Responds to the requests of an election. `image` is that of the node that asks.
    pub(super) fn log_ends(&self, image: &Image, questions: &Questions) -> Found {
        let mut found = Found::default();
        for (&id, keys) in questions {
            let end = |key: &PartitionKey| {
                let epoch = image.partition(key.0, key.1)?.leader_epoch;
                Some((id, *key, self.partitions.get(key)?.log_end(id, epoch)?))
            };
            if self.responds(id) {
                found.ends.extend(keys.iter().filter_map(end));
            } else {
                found.failed.insert(id);
            }
        }
        found
    }

    /// Responds to `DescribeLogDirs`.
    pub(super) fn sizes(&self, image: &Image, id: BrokerId, now: u64) -> Option<Report> {
        let size = |row: &Arc<Partition>| {
            Some((row.key(), self.partitions.get(&row.key())?.bytes_on(id)?, 0))
        };
        let replicas: Vec<_> = image.partitions_on(id, None).filter_map(size).collect();
        let log_bytes = replicas.iter().map(|(_, bytes, _)| bytes).sum();
        let is_full = now < self.brokers[&id].full_until;
        let directory = Directory {
            path: "/data".to_owned(),
            space: Some(Space {
                capacity_bytes: DISK_BYTES,
                free_bytes: if is_full { 0 } else { DISK_BYTES - log_bytes },
            }),
            logs: replicas.len() as u64,
            log_bytes,
            ..Directory::default()
        };
        let directories = vec![directory];
        self.responds(id).then(|| {
            Report::of(
                LogDirs {
                    directories,
                    replicas,
                },
                image,
                id,
            )
        })
    }
}

pub(super) fn is_heartbeat_due(id: BrokerId, now: u64) -> bool {
    (now + u64::from(id.0) * STEP).is_multiple_of(2 * SECOND)
}

/// Returns the replicas that a reassignment is adding.
pub(super) fn new_replicas(row: &Partition) -> Vec<BrokerId> {
    row.reassignment.iter().flat_map(|it| it.adding()).collect()
}

/// Returns the ISR size below which a leader rejects `acks=all` writes.
pub(super) fn minimum_isr(image: &Image, row: &Partition) -> usize {
    (image.min_insync_replicas(row.topic_id) as usize).min(row.replicas.len())
}
