//! A model of Kafka brokers that replicate records, get sick, crash and heal. Each has a log per
//! replica, a disk, and its own copy of the metadata.

mod cluster;
mod log;
mod partition;

use std::collections::BTreeMap;

use dmq_controller::crashes::ConnectionId;
use dmq_ids::{DirectoryId, LogIndex};
use dmq_metadata::kafka::{BrokerFeature, FEATURES, Registration};
use dmq_metadata::quarantine::awaits_replica;
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerIncarnation, Command, Host, Image, Listener, Partition,
    RegisterBroker, TopicId,
};
use dmq_replica::Heartbeat;
use uuid::Uuid;

pub(super) use self::cluster::Cluster;
use super::params::{MS, SECOND};

/// The time between two steps of the brokers.
pub(super) const STEP: u64 = 250 * MS;
/// `kafka.brokers.election-wait-ms`, for the topics that allow unclean elections.
pub(super) const ELECTION_WAIT: u64 = 60 * SECOND;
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
    /// The end of its metadata log.
    pub(super) read_offset: u64,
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
