//! Replays Kafka's metadata records. `kafka-protocol` does not define them, and this decoder shares
//! no code with our encoder.

use anyhow::{Context as _, bail, ensure};
use uuid::Uuid;

use super::state::{Acl, Broker, Entity, Partition, State, TOPIC, Topic};

/// Applies one record. Types that do not affect the compared state are skipped.
pub(super) fn replay(state: &mut State, value: &[u8]) -> anyhow::Result<()> {
    let reader = &mut Reader(value);
    let (_frame, kind, _version) = (reader.varint()?, reader.varint()?, reader.varint()?);
    match kind {
        0 => register_broker(state, reader)?,
        1 => {
            state.brokers.remove(&reader.i32()?);
        }
        2 => {
            let (name, id) = (reader.string()?, reader.uuid()?);
            let topic = Topic {
                id,
                ..Topic::default()
            };
            state.topics.insert(name, topic);
        }
        3 => put_partition(state, reader)?,
        4 => {
            let key = (reader.i8()?, reader.string()?, reader.string()?);
            match reader.nullable_string()? {
                Some(value) => state.configs.insert(key, value),
                None => state.configs.remove(&key),
            };
        }
        5 => change_partition(state, reader)?,
        9 => {
            let id = reader.uuid()?;
            let State {
                topics, configs, ..
            } = state;
            topics.retain(|_, topic| topic.id != id);
            configs.retain(|(kind, name, _), _| *kind != TOPIC || topics.contains_key(name));
        }
        11 => {
            let key = (reader.string()?, reader.i8()?);
            let secrets = [reader.bytes()?, reader.bytes()?, reader.bytes()?];
            state.credentials.insert(key, (reader.i32()?, secrets));
        }
        12 => {
            let (name, level) = (reader.string()?, i16::from_be_bytes(reader.array()?));
            state.features.insert(name, level);
            state.features.retain(|_, level| *level != 0);
        }
        14 => put_quota(state, reader)?,
        17 => change_broker(state, reader)?,
        18 => add_acl(state, reader)?,
        19 => {
            let removed = state.acls.remove(&reader.uuid()?);
            ensure!(removed.is_some(), "the ACL does not exist");
        }
        22 => {
            state.credentials.remove(&(reader.string()?, reader.i8()?));
        }
        28 => clear_eligible(state, &reader.string()?),
        _ => {}
    }
    Ok(())
}

fn add_acl(state: &mut State, reader: &mut Reader<'_>) -> anyhow::Result<()> {
    let id = reader.uuid()?;
    let acl = Acl {
        kind: reader.i8()?,
        name: reader.string()?,
        pattern: reader.i8()?,
        principal: reader.string()?,
        host: reader.string()?,
        operation: reader.i8()?,
        permission: reader.i8()?,
    };
    let replaced = state.acls.insert(id, acl);
    ensure!(replaced.is_none(), "the ACL's ID is already in use");
    Ok(())
}

fn put_quota(state: &mut State, reader: &mut Reader<'_>) -> anyhow::Result<()> {
    let mut entity = Entity::new();
    for _ in 0..reader.length()? {
        entity.insert(reader.string()?, reader.nullable_string()?);
        reader.tags()?;
    }
    let (key, value) = (
        (entity, reader.string()?),
        f64::from_be_bytes(reader.array()?),
    );
    let is_removed = reader.i8()? != 0;
    if is_removed {
        state.quotas.remove(&key);
    } else {
        state.quotas.insert(key, value);
    }
    Ok(())
}

fn register_broker(state: &mut State, reader: &mut Reader<'_>) -> anyhow::Result<()> {
    let (id, _is_migrating) = (reader.i32()?, reader.i8()?);
    let (incarnation, epoch) = (reader.uuid()?, i64::from_be_bytes(reader.array()?));
    // An endpoint has two strings and a feature has one. Both end with two 16-bit numbers.
    for strings in [2, 1] {
        for _ in 0..reader.length()? {
            for _ in 0..strings {
                reader.string()?;
            }
            reader.take(4)?;
            reader.tags()?;
        }
    }
    let _rack = reader.nullable_string()?;
    let (is_fenced, is_shutting_down) = (reader.i8()? != 0, reader.i8()? != 0);
    let broker = Broker {
        epoch,
        incarnation,
        is_fenced,
        is_shutting_down,
    };
    state.brokers.insert(id, broker);
    Ok(())
}

fn change_broker(state: &mut State, reader: &mut Reader<'_>) -> anyhow::Result<()> {
    let broker = state.brokers.get_mut(&reader.i32()?);
    let broker = broker.context("the broker is not registered")?;
    reader.take(8)?;
    for (tag, mut field) in reader.tags()? {
        match tag {
            0 => broker.is_fenced = field.i8()? > 0,
            1 => broker.is_shutting_down = field.i8()? > 0,
            _ => {}
        }
    }
    Ok(())
}

fn topic(state: &mut State, id: Uuid) -> anyhow::Result<&mut Topic> {
    let topic = state.topics.values_mut().find(|topic| topic.id == id);
    topic.context("the topic does not exist")
}

fn put_partition(state: &mut State, reader: &mut Reader<'_>) -> anyhow::Result<()> {
    let (index, topic_id) = (reader.i32()?, reader.uuid()?);
    let mut partition = Partition {
        replicas: reader.ids()?,
        isr: reader.ids()?,
        removing: reader.ids()?,
        adding: reader.ids()?,
        leader: reader.i32()?,
        leader_epoch: reader.i32()?,
        epoch: reader.i32()?,
        ..Partition::default()
    };
    let directories = reader.length()?;
    reader.take(16 * directories)?;
    for (tag, mut field) in reader.tags()? {
        match tag {
            0 => partition.recovery = field.i8()?,
            1 => partition.eligible = field.ids()?,
            2 => partition.last_leader = field.ids()?,
            _ => {}
        }
    }
    topic(state, topic_id)?.partitions.insert(index, partition);
    Ok(())
}

fn change_partition(state: &mut State, reader: &mut Reader<'_>) -> anyhow::Result<()> {
    let (index, topic_id) = (reader.i32()?, reader.uuid()?);
    let partition = topic(state, topic_id)?.partitions.get_mut(&index);
    let partition = partition.context("the partition does not exist")?;
    partition.epoch += 1;
    for (tag, mut field) in reader.tags()? {
        match tag {
            0 => partition.isr = field.ids()?,
            1 => {
                partition.leader = field.i32()?;
                partition.leader_epoch += 1;
            }
            2 => partition.replicas = field.ids()?,
            3 => partition.removing = field.ids()?,
            4 => partition.adding = field.ids()?,
            5 => partition.recovery = field.i8()?,
            6 => partition.eligible = field.ids()?,
            7 => partition.last_leader = field.ids()?,
            _ => {}
        }
    }
    Ok(())
}

/// An empty name selects all topics.
fn clear_eligible(state: &mut State, only: &str) {
    let topics = state.topics.iter_mut();
    let topics = topics.filter(|(name, _)| only.is_empty() || name.as_str() == only);
    for partition in topics.flat_map(|(_, topic)| topic.partitions.values_mut()) {
        if !partition.eligible.is_empty() || !partition.last_leader.is_empty() {
            partition.eligible.clear();
            partition.last_leader.clear();
            partition.epoch += 1;
        }
    }
}

/// Reads Kafka's flexible encoding.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> anyhow::Result<&'a [u8]> {
        let (head, rest) = self
            .0
            .split_at_checked(length)
            .context("the record is truncated")?;
        self.0 = rest;
        Ok(head)
    }

    fn array<const N: usize>(&mut self) -> anyhow::Result<[u8; N]> {
        Ok(self.take(N)?.try_into()?)
    }

    fn i8(&mut self) -> anyhow::Result<i8> {
        self.array().map(i8::from_be_bytes)
    }

    fn i32(&mut self) -> anyhow::Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    fn uuid(&mut self) -> anyhow::Result<Uuid> {
        self.array().map(Uuid::from_bytes)
    }

    fn varint(&mut self) -> anyhow::Result<usize> {
        let mut value = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array::<1>()?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        bail!("a varint is too long")
    }

    /// Reads the length of an array. Null counts as empty.
    fn length(&mut self) -> anyhow::Result<usize> {
        Ok(self.varint()?.saturating_sub(1))
    }

    fn nullable_string(&mut self) -> anyhow::Result<Option<String>> {
        let Some(length) = self.varint()?.checked_sub(1) else {
            return Ok(None);
        };
        Ok(Some(String::from_utf8(self.take(length)?.to_vec())?))
    }

    fn string(&mut self) -> anyhow::Result<String> {
        self.nullable_string()?.context("a string is null")
    }

    fn bytes(&mut self) -> anyhow::Result<Vec<u8>> {
        let length = self.length()?;
        Ok(self.take(length)?.to_vec())
    }

    fn ids(&mut self) -> anyhow::Result<Vec<i32>> {
        let length = self.length()?;
        (0..length).map(|_| self.i32()).collect()
    }

    fn tags(&mut self) -> anyhow::Result<Vec<(usize, Self)>> {
        let mut fields = Vec::new();
        for _ in 0..self.varint()? {
            let (tag, length) = (self.varint()?, self.varint()?);
            fields.push((tag, Self(self.take(length)?)));
        }
        Ok(fields)
    }
}
