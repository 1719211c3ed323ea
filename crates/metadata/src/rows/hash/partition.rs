//! Encodes a partition's protobuf message directly from the row. The generated type would copy the
//! replica and ISR lists first, which matters because every ISR change hashes a partition and a
//! snapshot can contain a million of them. A test checks that both encodings match.

use bytes::BufMut;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len, message};

use crate::rows::ids::BrokerId;
use crate::rows::partition::Partition;
use crate::rows::wire::Wire;

/// Returns the number of bytes that [`write`] produces.
pub(crate) fn size(row: &Partition) -> usize {
    let topic = key_len(1) + 1 + 16;
    let lists = list_size(3, &row.replicas) + list_size(4, &row.isr);
    let leader = row
        .leader
        .map_or(0, |leader| key_len(5) + varint_size(leader.0));
    let numbers: usize = numbers(row)
        .map(|(tag, number)| number_size(tag, number))
        .iter()
        .sum();
    let reassignment = row.reassignment.as_ref();
    let reassignment =
        reassignment.map_or(0, |moving| message::encoded_len(9, &moving.to_message()));
    let eligible = row.eligible.as_ref();
    let eligible = eligible.map_or(0, |set| message::encoded_len(10, &set.to_message()));
    let directories = match row.directories.as_bytes().len() {
        0 => 0,
        length => key_len(11) + encoded_len_varint(length as u64) + length,
    };
    let departures = row.departures.iter();
    let departures: usize = departures
        .map(|it| message::encoded_len(12, &it.to_message()))
        .sum();
    topic + lists + leader + numbers + reassignment + eligible + directories + departures
}

/// Encodes the row as a `Partition` message.
pub(crate) fn write(row: &Partition, buffer: &mut impl BufMut) {
    let [id, leader_epoch, epoch, recovery] = numbers(row);
    encode_key(1, WireType::LengthDelimited, buffer);
    encode_varint(16, buffer);
    buffer.put_slice(row.topic_id.0.as_bytes());
    write_number(id, buffer);
    write_list(3, &row.replicas, buffer);
    write_list(4, &row.isr, buffer);
    if let Some(leader) = row.leader {
        encode_key(5, WireType::Varint, buffer);
        encode_varint(leader.0.into(), buffer);
    }
    for number in [leader_epoch, epoch, recovery] {
        write_number(number, buffer);
    }
    if let Some(reassignment) = &row.reassignment {
        message::encode(9, &reassignment.to_message(), buffer);
    }
    if let Some(eligible) = &row.eligible {
        message::encode(10, &eligible.to_message(), buffer);
    }
    let directories = row.directories.as_bytes();
    if !directories.is_empty() {
        encode_key(11, WireType::LengthDelimited, buffer);
        encode_varint(directories.len() as u64, buffer);
        buffer.put_slice(directories);
    }
    for departure in &row.departures {
        message::encode(12, &departure.to_message(), buffer);
    }
}

/// Returns the scalar fields as `(tag, value)` pairs.
fn numbers(row: &Partition) -> [(u32, u32); 4] {
    [
        (2, row.partition_id.0),
        (6, row.leader_epoch.0),
        (7, row.partition_epoch.0),
        (8, row.recovery.to_message()),
    ]
}

/// Returns the encoded size of a scalar field. Zero is the default and is omitted.
fn number_size(tag: u32, number: u32) -> usize {
    if number == 0 {
        0
    } else {
        key_len(tag) + varint_size(number)
    }
}

fn write_number((tag, number): (u32, u32), buffer: &mut impl BufMut) {
    if number != 0 {
        encode_key(tag, WireType::Varint, buffer);
        encode_varint(number.into(), buffer);
    }
}

/// Returns the encoded size of a packed list. An empty list is omitted.
fn list_size(tag: u32, brokers: &[BrokerId]) -> usize {
    if brokers.is_empty() {
        return 0;
    }
    let content = content_size(brokers);
    key_len(tag) + encoded_len_varint(content as u64) + content
}

fn write_list(tag: u32, brokers: &[BrokerId], buffer: &mut impl BufMut) {
    if brokers.is_empty() {
        return;
    }
    encode_key(tag, WireType::LengthDelimited, buffer);
    encode_varint(content_size(brokers) as u64, buffer);
    for broker in brokers {
        encode_varint(broker.0.into(), buffer);
    }
}

fn content_size(brokers: &[BrokerId]) -> usize {
    brokers.iter().map(|broker| varint_size(broker.0)).sum()
}

fn varint_size(number: u32) -> usize {
    encoded_len_varint(number.into())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message;
    use uuid::Uuid;

    use super::{size, write};
    use crate::rows::ids::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionId, TopicId};
    use crate::rows::partition::{LeaderRecovery, Partition};
    use crate::rows::wire::Wire;

    /// Generates numbers with a mix of varint lengths.
    fn number() -> impl Strategy<Value = u32> {
        prop_oneof![Just(0), 0_u32..200, any::<u32>()]
    }

    fn brokers() -> impl Strategy<Value = Vec<BrokerId>> {
        prop::collection::vec(number().prop_map(BrokerId), 0..100)
    }

    prop_compose! {
        fn partition()(
            topic: u128, recovering: bool, numbers in [number(), number(), number()],
            replicas in brokers(), isr in brokers(), leader in prop::option::of(number()),
            moving in prop::option::of((brokers(), brokers())),
            eligible in brokers(), last_leader in prop::option::of(number()),
            directories in prop::collection::vec(prop::option::of(any::<u128>()), 0..12),
            departures in prop::collection::vec((number(), number()), 0..4),
        ) -> Partition {
            Partition {
                topic_id: TopicId(Uuid::from_u128(topic)),
                partition_id: PartitionId(numbers[0]),
                replicas,
                isr,
                leader: leader.map(BrokerId),
                leader_epoch: LeaderEpoch(numbers[1]),
                partition_epoch: PartitionEpoch(numbers[2]),
                recovery: if recovering { LeaderRecovery::Recovering } else { LeaderRecovery::Recovered },
                reassignment: moving.map(|(original, target)| Box::new(crate::Reassignment { original, target })),
                eligible: crate::Eligible::new(eligible, last_leader.map(BrokerId)),
                directories: directories.into_iter().map(|id| id.map(crate::DirectoryId::from_u128)).collect(),
                departures: departures.into_iter().map(|(broker, epoch)| crate::Departure { broker: BrokerId(broker), leader_epoch: LeaderEpoch(epoch) }).collect(),
            }
        }
    }

    proptest! {
        #[test]
        fn direct_encoding_matches_generated_encoding(row in partition()) {
            let mut direct = Vec::new();
            write(&row, &mut direct);
            prop_assert_eq!(direct.len(), size(&row));
            prop_assert_eq!(direct, row.to_message().encode_to_vec());
        }
    }
}
