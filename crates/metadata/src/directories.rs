//! The log directory of each replica (KIP-858).
//!
//! A directory is online while the registration of its broker lists it. A replica in any other
//! directory can neither lead nor be in the ISR of an online partition.

use std::sync::Arc;

use crate::broker::Broker;
use crate::ids::{BrokerId, DirectoryId};
use crate::image::Image;
use crate::partition::Partition;
use crate::quarantine::is_barred;
use crate::wire::{DecodeError, Wire, malformed};

/// The size of an encoded directory ID.
const ID_BYTES: usize = 16;

/// The log directories of a partition's replicas, in assignment order. Empty unless a replica was
/// placed on a Kafka broker or assigned by one.
///
/// It adds a single pointer to the row, and versions of the row share the list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directories(Option<Arc<DirectoryBytes>>);

/// The directory IDs in big-endian form, with zero for an unassigned replica. Never empty.
#[derive(Debug, PartialEq, Eq)]
struct DirectoryBytes(Box<[[u8; ID_BYTES]]>);

impl Directories {
    /// Iterates over the directories. `None` stands for an unassigned replica.
    pub fn iter(&self) -> impl Iterator<Item = Option<DirectoryId>> {
        self.ids().iter().copied().map(decode)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the directory of the replica at `position`, or `None` if it is unassigned.
    pub(crate) fn get(&self, position: usize) -> Option<DirectoryId> {
        decode(*self.ids().get(position)?)
    }

    /// Returns the protobuf encoding.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.ids().as_flattened()
    }

    fn ids(&self) -> &[[u8; ID_BYTES]] {
        match &self.0 {
            Some(encoded) => &encoded.0,
            None => &[],
        }
    }
}

fn decode(bytes: [u8; ID_BYTES]) -> Option<DirectoryId> {
    assigned(DirectoryId::from_u128(u128::from_be_bytes(bytes)))
}

/// Returns `None` for the IDs that Kafka uses for a migrating (0) or unassigned (1) replica.
pub(crate) fn assigned(directory: DirectoryId) -> Option<DirectoryId> {
    (directory.as_u128() > 1).then_some(directory)
}

impl FromIterator<Option<DirectoryId>> for Directories {
    fn from_iter<I: IntoIterator<Item = Option<DirectoryId>>>(directories: I) -> Self {
        let encode = |directory: Option<DirectoryId>| {
            let id = directory.and_then(assigned).map_or(0, DirectoryId::as_u128);
            id.to_be_bytes()
        };
        let ids: Box<[[u8; ID_BYTES]]> = directories.into_iter().map(encode).collect();
        Self((!ids.is_empty()).then(|| Arc::new(DirectoryBytes(ids))))
    }
}

impl Wire for Directories {
    type Message = Vec<u8>;

    fn to_message(&self) -> Vec<u8> {
        self.as_bytes().to_vec()
    }

    fn from_message(bytes: Vec<u8>) -> Result<Self, DecodeError> {
        let (ids, rest) = bytes.as_chunks::<ID_BYTES>();
        if !rest.is_empty() {
            let reason = format!("expected a multiple of 16 bytes, found {}", bytes.len());
            return Err(malformed("log directories", reason));
        }
        Ok(ids.iter().copied().map(decode).collect())
    }
}

/// Returns the broker's online directories, or `None` if it is not a Kafka broker.
pub(crate) fn online(broker: &Broker) -> Option<&[DirectoryId]> {
    Some(broker.kafka.as_ref()?.directories.as_slice())
}

fn online_on(image: &Image, broker: BrokerId) -> Option<&[DirectoryId]> {
    online(image.broker(broker)?)
}

/// Whether the broker's replica is in a directory that has failed or is no longer registered. An
/// unassigned replica is not.
pub(crate) fn is_offline(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    partition.directory_of(broker).is_some_and(|directory| {
        online_on(image, broker).is_some_and(|online| !online.contains(&directory))
    })
}

impl Image {
    /// Returns the replicas that are in an offline directory, each with that directory.
    pub fn offline_replicas(
        &self,
        partition: &Partition,
    ) -> impl Iterator<Item = (BrokerId, DirectoryId)> {
        // Most replicas are in a live ISR, which saves looking up their brokers.
        let replicas = partition.replicas.iter().copied();
        replicas
            .filter(move |id| partition.leader.is_none() || !partition.is_in_sync(*id))
            .filter(move |id| is_offline(self, partition, *id))
            .filter_map(move |id| Some((id, partition.directory_of(id)?)))
    }
}

/// Whether the replica could lead a partition that has no better candidate.
pub(crate) fn is_available(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    image.is_running(broker)
        && !is_offline(image, partition, broker)
        && !is_barred(image, partition, broker)
}

/// Returns the directories for `replicas`. Those that `old` already has keep theirs. A new replica
/// gets its broker's only directory, and is unassigned if the broker has a choice.
pub(crate) fn place(image: &Image, old: Option<&Partition>, replicas: &[BrokerId]) -> Directories {
    let existing = |broker: BrokerId| old.filter(|old| old.is_replica(broker));
    let is_new_on_kafka =
        |broker: &BrokerId| existing(*broker).is_none() && online_on(image, *broker).is_some();
    let is_tracked = old.is_some_and(|old| !old.directories.is_empty())
        || (image.serves_kafka() && replicas.iter().any(is_new_on_kafka));
    if !is_tracked {
        return Directories::default();
    }
    let directory = |broker: &BrokerId| match (existing(*broker), online_on(image, *broker)) {
        (Some(old), _) => old.directory_of(*broker),
        (None, Some([only])) => Some(*only),
        (None, _) => None,
    };
    replicas.iter().map(directory).collect()
}

#[cfg(test)]
mod tests {
    use super::Directories;
    use crate::DirectoryId;
    use crate::wire::Wire;

    #[test]
    fn unused_directories_cost_one_pointer_and_no_bytes() {
        assert_eq!(size_of::<Directories>(), size_of::<usize>());
        assert!(Directories::default().to_message().is_empty());
        assert_eq!(
            Directories::from_message(Vec::new()),
            Ok(Directories::default())
        );
    }

    #[test]
    fn encoding_round_trips_and_treats_placeholder_ids_as_unassigned() {
        let id = |number| Some(DirectoryId::from_u128(number));
        let directories: Directories = [id(0), id(1), id(2), None, id(500)].into_iter().collect();
        assert!(directories.iter().eq([None, None, id(2), None, id(500)]));
        assert_eq!(
            Directories::from_message(directories.to_message()),
            Ok(directories)
        );
    }

    #[test]
    fn truncated_directory_id_is_rejected() {
        assert!(Directories::from_message(vec![7; 17]).is_err());
    }
}
