//! The log directory of each replica (KIP-858).

use std::sync::Arc;

use super::ids::DirectoryId;
use super::wire::{DecodeError, Wire, malformed};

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

#[cfg(test)]
mod tests {
    use super::Directories;
    use crate::DirectoryId;
    use crate::rows::wire::Wire;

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
