//! Brokers and partitions as KRaft stores them, and the records that change them.

use dmq_metadata::kafka::BrokerFeature;
use dmq_metadata::{BrokerId, LeaderRecovery};
use uuid::Uuid;

use super::fields::{DecodeResult, Fields};

const NO_LEADER: i32 = -1;
const NO_LEADER_CHANGE: i32 = -2;

/// Smaller than a `Vec`, which matters with a million partitions.
type Brokers = Box<[BrokerId]>;

#[derive(Debug, Default)]
pub(crate) struct PartitionRow {
    pub(super) replicas: Brokers,
    pub(super) isr: Brokers,
    pub(super) removing: Brokers,
    pub(super) adding: Brokers,
    pub(super) leader: Option<BrokerId>,
    pub(super) recovery: LeaderRecovery,
    pub(super) leader_epoch: u32,
    pub(super) partition_epoch: u32,
    /// Empty if no replica has one.
    pub(super) directories: Box<[Uuid]>,
    pub(super) eligible: Brokers,
    /// KRaft keeps the last leader here, and ignores the list unless it has exactly one member.
    pub(super) last_known: Box<[i32]>,
}

/// A field that is `None` stays as it is.
#[derive(Debug)]
pub(crate) struct PartitionChange {
    isr: Option<Brokers>,
    leader: i32,
    replicas: Option<Brokers>,
    removing: Option<Brokers>,
    adding: Option<Brokers>,
    recovery: Option<LeaderRecovery>,
    eligible: Option<Brokers>,
    last_known: Option<Box<[i32]>>,
    directories: Option<Box<[Uuid]>>,
}

impl PartitionRow {
    /// Reads a `PartitionRecord` from its list of replicas onwards.
    pub(super) fn decode(fields: &mut Fields<'_>, version: u64) -> DecodeResult<Self> {
        let mut row = Self {
            replicas: fields.array(Fields::broker)?,
            isr: fields.array(Fields::broker)?,
            removing: fields.array(Fields::broker)?,
            adding: fields.array(Fields::broker)?,
            leader: leader(fields.int32()?)?,
            leader_epoch: fields.natural32()?,
            partition_epoch: fields.natural32()?,
            ..Self::default()
        };
        if version >= 1 {
            row.directories = fields.array(Fields::uuid)?;
        }
        fields.tags(|tag, value| {
            match (tag, version) {
                (0, _) => row.recovery = recovery(value)?.ok_or("invalid recovery state")?,
                (1, 2..) => row.eligible = brokers(value)?.unwrap_or_default(),
                (2, 2..) => {
                    row.last_known = value.nullable_array(Fields::int32)?.unwrap_or_default();
                }
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(row)
    }

    /// Every change raises the partition epoch. One that names a leader, even the same one, raises
    /// the leader epoch too.
    pub(super) fn merge(&mut self, change: PartitionChange) -> DecodeResult<()> {
        fn update<T>(field: &mut T, value: Option<T>) {
            if let Some(value) = value {
                *field = value;
            }
        }
        if change.leader != NO_LEADER_CHANGE {
            self.leader = leader(change.leader)?;
            self.leader_epoch = self.leader_epoch.saturating_add(1);
        }
        self.partition_epoch = self.partition_epoch.saturating_add(1);
        update(&mut self.isr, change.isr);
        update(&mut self.replicas, change.replicas);
        update(&mut self.removing, change.removing);
        update(&mut self.adding, change.adding);
        update(&mut self.recovery, change.recovery);
        update(&mut self.eligible, change.eligible);
        update(&mut self.last_known, change.last_known);
        update(&mut self.directories, change.directories);
        Ok(())
    }

    /// Returns the number of replicas before the copy in progress, if there is one.
    pub(super) fn copied_from(&self) -> Option<u32> {
        let count = self.replicas.len().checked_sub(self.adding.len())?;
        (count.try_into().ok()).filter(|_| !self.adding.is_empty())
    }

    /// Applies a `ClearElrRecord`, which counts as a change only if there is something to clear.
    pub(super) fn clear_eligible(&mut self) {
        if !self.eligible.is_empty() || !self.last_known.is_empty() {
            (self.eligible, self.last_known) = Default::default();
            self.partition_epoch = self.partition_epoch.saturating_add(1);
        }
    }
}

impl PartitionChange {
    /// Reads the tagged fields of a `PartitionChangeRecord`.
    pub(super) fn decode(fields: &mut Fields<'_>, version: u64) -> DecodeResult<Self> {
        let mut change = Self {
            isr: None,
            leader: NO_LEADER_CHANGE,
            replicas: None,
            removing: None,
            adding: None,
            recovery: None,
            eligible: None,
            last_known: None,
            directories: None,
        };
        fields.tags(|tag, value| {
            match (tag, version) {
                (0, _) => change.isr = brokers(value)?,
                (1, _) => change.leader = value.int32()?,
                (2, _) => change.replicas = brokers(value)?,
                (3, _) => change.removing = brokers(value)?,
                (4, _) => change.adding = brokers(value)?,
                (5, _) => change.recovery = recovery(value)?,
                (6, 2..) => change.eligible = brokers(value)?,
                (7, 2..) => change.last_known = value.nullable_array(Fields::int32)?,
                (8, 1..) => change.directories = value.nullable_array(Fields::uuid)?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(change)
    }
}

fn brokers(fields: &mut Fields<'_>) -> DecodeResult<Option<Brokers>> {
    fields.nullable_array(Fields::broker)
}

fn leader(id: i32) -> DecodeResult<Option<BrokerId>> {
    match u32::try_from(id) {
        Ok(id) => Ok(Some(BrokerId(id))),
        Err(_) if id == NO_LEADER => Ok(None),
        Err(_) => Err("invalid leader ID"),
    }
}

fn recovery(fields: &mut Fields<'_>) -> DecodeResult<Option<LeaderRecovery>> {
    match fields.int8()? {
        -1 => Ok(None),
        0 => Ok(Some(LeaderRecovery::Recovered)),
        1 => Ok(Some(LeaderRecovery::Recovering)),
        _ => Err("invalid recovery state"),
    }
}

/// A listener in the registration of a broker or controller.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub name: String,
    pub host: String,
    pub port: u16,
    /// Kafka's ID of the security protocol.
    pub protocol: i16,
}

#[derive(Debug, Default)]
pub(crate) struct BrokerRow {
    pub(super) uses_zookeeper: bool,
    pub(super) incarnation: Uuid,
    pub(super) epoch: u64,
    pub(super) endpoints: Box<[Endpoint]>,
    pub(super) features: Box<[BrokerFeature]>,
    pub(super) rack: Option<String>,
    pub(super) is_fenced: bool,
    pub(super) is_shutting_down: bool,
    pub(super) directories: Box<[Uuid]>,
    pub(super) cordoned: Box<[Uuid]>,
}

/// A field that is `None`, `false` or empty stays as it is.
#[derive(Debug, Default)]
pub(crate) struct BrokerChange {
    epoch: u64,
    is_fenced: Option<bool>,
    starts_shutdown: bool,
    directories: Box<[Uuid]>,
    cordoned: Option<Box<[Uuid]>>,
}

/// Reads the listeners of a broker or controller.
pub(super) fn endpoints(fields: &mut Fields<'_>) -> DecodeResult<Box<[Endpoint]>> {
    fields.structs(|fields| {
        Ok(Endpoint {
            name: fields.string()?,
            host: fields.string()?,
            port: u16::from_be_bytes(fields.fixed()?),
            protocol: fields.int16()?,
        })
    })
}

/// Reads the supported features of a broker or controller.
pub(super) fn features(fields: &mut Fields<'_>) -> DecodeResult<Box<[BrokerFeature]>> {
    fields.structs(|fields| {
        Ok(BrokerFeature {
            name: fields.string()?,
            min: fields.int16()?,
            max: fields.int16()?,
        })
    })
}

impl BrokerRow {
    /// Reads a `RegisterBrokerRecord` after its broker ID.
    pub(super) fn decode(fields: &mut Fields<'_>, version: u64) -> DecodeResult<Self> {
        let mut row = Self {
            uses_zookeeper: version >= 2 && fields.boolean()?,
            incarnation: fields.uuid()?,
            epoch: fields.natural64()?,
            endpoints: endpoints(fields)?,
            features: features(fields)?,
            rack: fields.nullable_string()?,
            is_fenced: fields.boolean()?,
            is_shutting_down: version >= 1 && fields.boolean()?,
            ..Self::default()
        };
        fields.tags(|tag, value| {
            match (tag, version) {
                (0, 3..) => row.directories = value.array(Fields::uuid)?,
                (1, 4..) => row.cordoned = value.nullable_array(Fields::uuid)?.unwrap_or_default(),
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(row)
    }

    pub(super) fn merge(&mut self, change: BrokerChange) -> DecodeResult<()> {
        if change.epoch != self.epoch {
            return Err("it changes a broker that has another epoch");
        }
        self.is_fenced = change.is_fenced.unwrap_or(self.is_fenced);
        self.is_shutting_down |= change.starts_shutdown;
        if !change.directories.is_empty() {
            self.directories = change.directories;
        }
        if let Some(cordoned) = change.cordoned {
            self.cordoned = cordoned;
        }
        Ok(())
    }
}

impl BrokerChange {
    /// Reads a `FenceBrokerRecord` or an `UnfenceBrokerRecord` after its broker ID.
    pub(super) fn decode_fencing(fields: &mut Fields<'_>, is_fenced: bool) -> DecodeResult<Self> {
        let change = Self {
            epoch: fields.natural64()?,
            is_fenced: Some(is_fenced),
            ..Self::default()
        };
        fields.no_tags().map(|()| change)
    }

    /// Reads a `BrokerRegistrationChangeRecord` after its broker ID.
    pub(super) fn decode(fields: &mut Fields<'_>, version: u64) -> DecodeResult<Self> {
        let mut change = Self {
            epoch: fields.natural64()?,
            ..Self::default()
        };
        fields.tags(|tag, value| {
            match (tag, version) {
                (0, _) => {
                    let fencing = value.int8()?;
                    change.is_fenced = (fencing != 0).then_some(fencing > 0);
                }
                (1, 1..) => change.starts_shutdown = value.boolean()?,
                (2, 2..) => change.directories = value.array(Fields::uuid)?,
                (3, 3..) => change.cordoned = value.nullable_array(Fields::uuid)?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(change)
    }
}
