//! Replays records as a broker does, parsing only the fields that identify what they change.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::records::{Record, RecordBatchDecoder};

use super::require;

/// The key of the voters, which no metadata record type has.
const VOTERS: u8 = u8::MAX;

/// A broker's metadata image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    /// The latest record about each resource, by record type and identifying fields.
    rows: BTreeMap<Vec<u8>, Bytes>,
    is_in_transaction: bool,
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
            Some(6) => drop(self.rows.insert(vec![VOTERS], value)),
            Some(_) => {}
            None => {
                let replayed = self.replay_metadata(&value);
                replayed.ok_or_else(|| format!("failed to replay {record:?}"))?;
            }
        }
        Ok(())
    }

    fn replay_metadata(&mut self, value: &Bytes) -> Option<()> {
        let [1, kind, _version, body @ ..] = &value[..] else {
            return None;
        };
        let (row, is_put) = match *kind {
            0 | 1 => (key(0, body.get(..4)?), *kind == 0),
            2 => {
                let row = key(2, body.get(string_end(body, 0)?..)?.get(..16)?);
                if self.rows.contains_key(&row) {
                    return None;
                }
                (row, true)
            }
            3 => {
                let topic = body.get(4..20)?;
                self.rows.get(&key(2, topic))?;
                (key(3, &[topic, body.get(..4)?].concat()), true)
            }
            4 => {
                let end = string_end(body, string_end(body, 1)?)?;
                (key(4, body.get(..end)?), *body.get(end)? != 0)
            }
            9 => return self.remove_topic(body.get(..16)?),
            11 | 22 => (key(11, body.get(..=string_end(body, 0)?)?), *kind == 11),
            14 => {
                // The entity and the key are followed by a double, the flag and the tags.
                let (name, rest) = body.split_last_chunk::<10>()?;
                (key(14, name), rest[8] == 0)
            }
            18 | 19 => return self.replay_acl(*kind == 18, body.get(..16)?, value),
            12 => {
                let (name, level) = body.split_at_checked(string_end(body, 0)?)?;
                (key(12, name), !level.starts_with(&[0, 0]))
            }
            20 => return Some(()),
            23 | 24 => {
                let begins = *kind == 23;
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

    /// A broker fails if it adds an ID that it has, or removes one that it lacks.
    fn replay_acl(&mut self, is_put: bool, id: &[u8], value: &Bytes) -> Option<()> {
        if is_put {
            let replaced = self.rows.insert(key(18, id), value.clone());
            replaced.is_none().then_some(())
        } else {
            self.rows.remove(&key(18, id)).map(drop)
        }
    }

    fn remove_topic(&mut self, id: &[u8]) -> Option<()> {
        let topic = self.rows.remove(&key(2, id))?;
        let name = topic.get(3..string_end(&topic, 3)?)?;
        let (partitions, configs) = (key(3, id), key(4, &key(2, name)));
        self.rows
            .retain(|row, _| !row.starts_with(&partitions) && !row.starts_with(&configs));
        Some(())
    }
}

fn key(kind: u8, fields: &[u8]) -> Vec<u8> {
    [&[kind][..], fields].concat()
}

fn control_type(record: &Record) -> Option<u8> {
    let key = record.key.as_ref().filter(|_| record.control)?;
    key.last().copied()
}

/// Returns the position after the compact string that starts at `start`.
fn string_end(bytes: &[u8], start: usize) -> Option<usize> {
    let mut length = 0;
    for (position, byte) in bytes.get(start..)?.iter().take(4).enumerate() {
        length |= usize::from(byte & 0x7f) << (7 * position);
        if *byte < 0x80 {
            return Some(start + position + length.max(1));
        }
    }
    None
}
