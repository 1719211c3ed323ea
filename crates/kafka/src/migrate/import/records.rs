//! Decodes the metadata records and control records of every Kafka version up to 4.4.

use std::collections::BTreeMap;

use dmq_metadata::kafka::{
    Acl, AclOperation, DelegationToken, PatternType, Permission, ResourceType, ScramCredential,
    ScramMechanism, ScramUser,
};
use dmq_metadata::{BrokerId, TopicId, WallTime};
use uuid::Uuid;

use super::fields::{DecodeResult, Fields};
use super::rows::{self, BrokerChange, BrokerRow, Endpoint, PartitionChange, PartitionRow};

/// The name, host and port of each listener.
type Listeners = Vec<(String, String, u16)>;
/// The listeners of each voter.
pub type Voters = BTreeMap<u32, Listeners>;

/// The entity types and names of a quota, sorted, and the name of the quota.
pub(crate) type QuotaId = (Box<[(String, Option<String>)]>, String);

/// A metadata record. `None` in a variant's last field removes what the others name.
pub(crate) enum Record {
    Broker(BrokerId, Option<Box<BrokerRow>>),
    ChangeBroker(BrokerId, Box<BrokerChange>),
    Topic(TopicId, Option<String>),
    Partition(TopicId, u32, Box<PartitionRow>),
    ChangePartition(TopicId, u32, Box<PartitionChange>),
    /// An empty name selects all topics.
    ClearEligible(String),
    /// The resource's type and name, and the config's name and value.
    Config((i8, String), String, Option<String>),
    Feature(String, i16),
    Acl(Uuid, Option<Box<Acl>>),
    Credential((String, i8), Option<Box<ScramCredential>>),
    Quota(QuotaId, Option<f64>),
    Token(String, Option<Box<DelegationToken>>),
    Controller(i32, Option<Box<[Endpoint]>>),
    NextProducerId(u64),
    ZookeeperMigration(i8),
    Begin,
    End,
    Abort,
    NoOp,
    /// Describes a record that has something that this version does not know.
    Unknown(String),
}

/// A control record of KRaft's Raft layer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Control {
    Header,
    Footer,
    Voters(Voters),
    /// A leader change or a `kraft.version`, neither of which outlives the quorum.
    Other,
    Unknown(String),
}

/// Returns the highest known version of a record type.
pub fn record_version_max(kind: u64) -> Option<u64> {
    match kind {
        0 => Some(4),
        3 | 5 => Some(2),
        17 => Some(3),
        1 | 2 | 4 | 7..=12 | 14 | 15 | 18..=29 => Some(0),
        _ => None,
    }
}

impl Record {
    pub(crate) fn decode(value: &[u8]) -> DecodeResult<Self> {
        // Our own logs can register and unregister a placeholder with the ID -1, which is no broker.
        if matches!(value, [1, 0 | 1, _, 0xff, 0xff, 0xff, 0xff, ..]) {
            return Ok(Self::NoOp);
        }
        let fields = &mut Fields::new(value);
        let (frame, kind, version) = (fields.varint()?, fields.varint()?, fields.varint()?);
        if frame != 1 {
            return Ok(Self::Unknown(format!("record frame version {frame}")));
        }
        if record_version_max(kind).is_none_or(|max| version > max) {
            let name = format!("record type {kind}, version {version}");
            return Ok(Self::Unknown(name));
        }
        let record = if let Some(record) = with_tags(fields, kind, version)? {
            record
        } else {
            let record = without_tags(fields, kind)?;
            fields.no_tags()?;
            record
        };
        fields.end()?;
        Ok(fields.unknown_tag.map_or(record, |tag| {
            Self::Unknown(format!("tagged field {tag} in record type {kind}"))
        }))
    }
}

/// Reads a whole record if it is of a type that reads its own tagged fields.
fn with_tags(fields: &mut Fields<'_>, kind: u64, version: u64) -> DecodeResult<Option<Record>> {
    Ok(Some(match kind {
        0 => {
            let id = fields.broker()?;
            Record::Broker(id, Some(Box::new(BrokerRow::decode(fields, version)?)))
        }
        3 => {
            let (number, topic) = (fields.natural32()?, TopicId(fields.uuid()?));
            let row = PartitionRow::decode(fields, version)?;
            Record::Partition(topic, number, Box::new(row))
        }
        5 => {
            let (number, topic) = (fields.natural32()?, TopicId(fields.uuid()?));
            let change = PartitionChange::decode(fields, version)?;
            Record::ChangePartition(topic, number, Box::new(change))
        }
        7 | 8 => {
            let id = fields.broker()?;
            let change = BrokerChange::decode_fencing(fields, kind == 7)?;
            Record::ChangeBroker(id, Box::new(change))
        }
        17 => {
            let id = fields.broker()?;
            Record::ChangeBroker(id, Box::new(BrokerChange::decode(fields, version)?))
        }
        23 | 25 => {
            // Tag 0 is the name of the transaction, or the reason for aborting it.
            fields.tags(|tag, value| Ok(tag == 0 && value.nullable_string().map(|_| true)?))?;
            if kind == 23 {
                Record::Begin
            } else {
                Record::Abort
            }
        }
        _ => return Ok(None),
    }))
}

/// Reads any other record, up to its tagged fields.
fn without_tags(fields: &mut Fields<'_>, kind: u64) -> DecodeResult<Record> {
    Ok(match kind {
        1 => {
            let (id, _epoch) = (fields.broker()?, fields.int64()?);
            Record::Broker(id, None)
        }
        2 => {
            let name = fields.string()?;
            Record::Topic(TopicId(fields.uuid()?), Some(name))
        }
        4 => {
            let resource = (fields.int8()?, fields.string()?);
            Record::Config(resource, fields.string()?, fields.nullable_string()?)
        }
        9 => Record::Topic(TopicId(fields.uuid()?), None),
        10 => token(fields)?,
        11 => credential(fields)?,
        12 => Record::Feature(fields.string()?, fields.int16()?),
        14 => {
            let mut entity = fields.structs(|it| Ok((it.string()?, it.nullable_string()?)))?;
            entity.sort();
            let (name, value) = (fields.string()?, f64::from_be_bytes(fields.fixed()?));
            let is_removed = fields.boolean()?;
            Record::Quota((entity, name), (!is_removed).then_some(value))
        }
        15 => {
            fields.fixed::<12>()?; // The broker's ID and epoch.
            Record::NextProducerId(fields.natural64()?)
        }
        18 => acl(fields)?,
        19 => Record::Acl(fields.uuid()?, None),
        20 => Record::NoOp,
        21 => Record::ZookeeperMigration(fields.int8()?),
        22 => Record::Credential((fields.string()?, fields.int8()?), None),
        24 => Record::End,
        26 => Record::Token(fields.string()?, None),
        27 => {
            let id = fields.int32()?;
            fields.fixed::<17>()?; // The incarnation ID, and a flag for ZooKeeper.
            let endpoints = rows::endpoints(fields)?;
            rows::features(fields)?;
            Record::Controller(id, Some(endpoints))
        }
        28 => Record::ClearEligible(fields.string()?),
        29 => Record::Controller(fields.int32()?, None),
        _ => return Err("the record type has no decoder"),
    })
}

fn credential(fields: &mut Fields<'_>) -> DecodeResult<Record> {
    let (name, code) = (fields.string()?, fields.int8()?);
    let (salt, stored_key, server_key) = (fields.bytes()?, fields.bytes()?, fields.bytes()?);
    let iterations = fields.natural32()?;
    let Some(mechanism) = ScramMechanism::from_code(code) else {
        return Ok(Record::Unknown(format!("SCRAM mechanism {code}")));
    };
    let key = (name.clone(), code);
    let credential = ScramCredential {
        user: ScramUser { name, mechanism },
        salt,
        stored_key,
        server_key,
        iterations,
    };
    Ok(Record::Credential(key, Some(Box::new(credential))))
}

fn token(fields: &mut Fields<'_>) -> DecodeResult<Record> {
    let token = DelegationToken {
        owner: fields.string()?,
        requester: fields.string()?,
        renewers: fields.array(Fields::string)?.into(),
        issued_at: WallTime(fields.int64()?),
        renewable_until: WallTime(fields.int64()?),
        expires_at: WallTime(fields.int64()?),
        id: fields.string()?,
    };
    Ok(Record::Token(token.id.clone(), Some(Box::new(token))))
}

fn acl(fields: &mut Fields<'_>) -> DecodeResult<Record> {
    let (id, resource, resource_name) = (fields.uuid()?, fields.int8()?, fields.string()?);
    let (pattern, principal, host) = (fields.int8()?, fields.string()?, fields.string()?);
    let (operation, permission) = (fields.int8()?, fields.int8()?);
    let known = move || {
        Some(Acl {
            resource_type: ResourceType::from_code(resource)?,
            pattern: PatternType::from_code(pattern)?,
            resource_name,
            principal,
            host,
            operation: AclOperation::from_code(operation)?,
            permission: Permission::from_code(permission)?,
        })
    };
    Ok(match known() {
        Some(acl) => Record::Acl(id, Some(Box::new(acl))),
        None => Record::Unknown(format!(
            "kind of ACL (resource type {resource}, pattern type {pattern}, operation \
             {operation}, permission {permission})"
        )),
    })
}

impl Control {
    pub(super) fn decode(key: &[u8], value: &[u8]) -> DecodeResult<Self> {
        let mut key = Fields::new(key);
        let (_key_version, kind) = (key.int16()?, key.int16()?);
        let fields = &mut Fields::new(value);
        let version = fields.int16()?;
        let control = match (kind, version) {
            (2, _) => return Ok(Self::Other),
            (3, 0) => fields.int64().map(|_| Self::Header)?,
            (4, 0) => Self::Footer,
            (5, 0) => match fields.int16()? {
                0 | 1 => Self::Other,
                level => Self::Unknown(format!("kraft.version {level}")),
            },
            (6, 0) => Self::Voters(fields.structs(voter)?.into_iter().collect()),
            _ => {
                let name = format!("control record type {kind}, version {version}");
                return Ok(Self::Unknown(name));
            }
        };
        fields.no_tags()?;
        fields.end()?;
        Ok(fields.unknown_tag.map_or(control, |tag| {
            Self::Unknown(format!("tagged field {tag} in control record type {kind}"))
        }))
    }
}

/// Reads a voter, and returns its ID and listeners.
fn voter(fields: &mut Fields<'_>) -> DecodeResult<(u32, Listeners)> {
    let (id, _directory) = (fields.natural32()?, fields.uuid()?);
    let listeners =
        fields.structs(|it| Ok((it.string()?, it.string()?, u16::from_be_bytes(it.fixed()?))))?;
    fields.fixed::<4>()?; // The supported range of `kraft.version`.
    fields.no_tags().map(|()| (id, listeners.into_vec()))
}
