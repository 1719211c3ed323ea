//! Replays records as a broker does. It keeps their bytes, so that states are compared exactly.

use std::collections::BTreeMap;

use bytes::Bytes;
use dmq_metadata::{BrokerId, TopicId};
use kafka_protocol::records::{Record, RecordBatchDecoder};
use uuid::Uuid;

use super::require;
use crate::migrate::import::records::{QuotaId, Record as Metadata};

/// Kafka's config resource type for topics.
const TOPIC: i8 = 2;

/// A broker's metadata image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    /// The latest record about each resource.
    rows: BTreeMap<Key, Bytes>,
    is_in_transaction: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Voters,
    Broker(BrokerId),
    Topic(TopicId),
    Partition(TopicId, u32),
    Config((i8, String), String),
    Feature(String),
    Acl(Uuid),
    Credential((String, i8)),
    Quota(QuotaId),
}

/// Decodes batches and verifies their checksums.
pub(super) fn decode(mut bytes: Bytes) -> Result<Vec<Record>, String> {
    let batches = RecordBatchDecoder::decode_all(&mut bytes).map_err(|error| error.to_string())?;
    Ok(batches.into_iter().flat_map(|it| it.records).collect())
}

impl State {
    pub(super) fn of_snapshot(bytes: Bytes) -> Result<Self, String> {
        let records = decode(bytes)?;
        let ends = [records.first(), records.last()].map(|record| record.and_then(control_type));
        require(ends == [Some(3), Some(4)], "no snapshot header or footer")?;
        let mut state = Self::default();
        records.iter().try_for_each(|record| state.replay(record))?;
        Ok(state)
    }

    pub(super) fn replay(&mut self, record: &Record) -> Result<(), String> {
        let value = record.value.clone().unwrap_or_default();
        match control_type(record) {
            Some(6) => drop(self.rows.insert(Key::Voters, value)),
            Some(_) => {}
            None => {
                let replayed = self.replay_metadata(&value);
                replayed.ok_or_else(|| format!("failed to replay {record:?}"))?;
            }
        }
        Ok(())
    }

    fn replay_metadata(&mut self, value: &Bytes) -> Option<()> {
        let has = |key| self.rows.contains_key(&key);
        // A broker fails if it adds a topic or an ACL that it has, or refers to one that it lacks.
        let (row, is_put) = match Metadata::decode(value).ok()? {
            Metadata::Broker(id, row) => (Key::Broker(id), row.is_some()),
            Metadata::Topic(id, None) => return self.remove_topic(id),
            Metadata::Topic(id, _) if !has(Key::Topic(id)) => (Key::Topic(id), true),
            Metadata::Partition(id, n, _) if has(Key::Topic(id)) => (Key::Partition(id, n), true),
            Metadata::Config(owner, name, value) => (Key::Config(owner, name), value.is_some()),
            Metadata::Feature(name, level) => (Key::Feature(name), level != 0),
            Metadata::Acl(id, acl) if has(Key::Acl(id)) != acl.is_some() => {
                (Key::Acl(id), acl.is_some())
            }
            Metadata::Credential(user, it) => (Key::Credential(user), it.is_some()),
            Metadata::Quota(id, value) => (Key::Quota(id), value.is_some()),
            Metadata::NoOp => return Some(()),
            marker @ (Metadata::Begin | Metadata::End) => {
                let begins = matches!(marker, Metadata::Begin);
                let was_open = std::mem::replace(&mut self.is_in_transaction, begins);
                return (was_open != begins).then_some(());
            }
            _ => return None,
        };
        if is_put {
            self.rows.insert(row, value.clone());
        } else {
            self.rows.remove(&row);
        }
        Some(())
    }

    fn remove_topic(&mut self, id: TopicId) -> Option<()> {
        let record = self.rows.remove(&Key::Topic(id))?;
        let Ok(Metadata::Topic(_, Some(name))) = Metadata::decode(&record) else {
            return None;
        };
        self.rows.retain(|key, _| match key {
            Key::Partition(topic, _) => *topic != id,
            Key::Config((TOPIC, topic), _) => *topic != name,
            _ => true,
        });
        Some(())
    }
}

fn control_type(record: &Record) -> Option<u8> {
    let key = record.key.as_ref().filter(|_| record.control)?;
    key.last().copied()
}
