//! The identity of a data directory, and the file that stores it.
//!
//! ```text
//! identity:  magic "DMQIDENT" | version u32 | segment_bytes u64 | header_seed u64
//!          | incarnation number u64, nonce u64 | node u32 | directory u128
//!          | cluster id: length u32, UTF-8 | CRC32C of the above u32
//! ```

use std::fmt;

use dmq_ids::{DirectoryId, Incarnation, MemberId, NodeId};

use crate::codec::{Fields, put_sized};
use crate::format_version::{DATA_DIR_VERSION, is_readable};

const MAGIC: &[u8; 8] = b"DMQIDENT";

/// The owner of a data directory. Written once by `format` and never changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Name of the DMQ cluster: 1-64 characters from `[A-Za-z0-9_-]`, optionally ending in `=`
    /// or `==`.
    pub cluster_id: String,
    /// The log history that this directory belongs to.
    pub incarnation: Incarnation,
    pub node: NodeId,
    pub directory: DirectoryId,
}

impl Identity {
    /// Returns the ID of the member that uses this directory.
    pub fn member(&self) -> MemberId {
        MemberId {
            node: self.node,
            directory: self.directory,
        }
    }

    /// Returns whether the cluster, incarnation and node match, ignoring the directory ID.
    pub fn is_same_node(&self, other: &Self) -> bool {
        self.cluster_id == other.cluster_id
            && self.incarnation == other.incarnation
            && self.node == other.node
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            cluster_id,
            incarnation,
            node,
            directory,
        } = self;
        write!(
            f,
            "cluster {cluster_id}, incarnation {incarnation}, node {node}, "
        )?;
        write!(f, "directory {directory}")
    }
}

/// The contents of the identity file: the identity plus the log's format parameters.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct IdentityFile {
    pub(crate) identity: Identity,
    /// The fixed size of this directory's segments.
    pub(crate) segment_bytes: u64,
    /// Seeds every frame header checksum, so that a payload cannot forge a header. It must never be
    /// logged, which is why this type does not implement `Debug`.
    pub(crate) header_seed: u64,
}

/// An error from decoding an identity file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BadIdentity {
    /// The format version is not supported.
    Version(u32),
    /// The file is corrupt or is not an identity file.
    Damaged,
}

impl IdentityFile {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Identity {
            cluster_id,
            incarnation,
            node,
            directory,
        } = &self.identity;
        let mut out = MAGIC.to_vec();
        out.extend_from_slice(&DATA_DIR_VERSION.to_le_bytes());
        out.extend_from_slice(&self.segment_bytes.to_le_bytes());
        out.extend_from_slice(&self.header_seed.to_le_bytes());
        out.extend_from_slice(&incarnation.number.to_le_bytes());
        out.extend_from_slice(&incarnation.nonce.to_le_bytes());
        out.extend_from_slice(&node.0.to_le_bytes());
        out.extend_from_slice(&directory.as_u128().to_le_bytes());
        put_sized(&mut out, cluster_id.as_bytes());
        out.extend_from_slice(&crc32c::crc32c(&out).to_le_bytes());
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, BadIdentity> {
        let (body, crc) = bytes.split_last_chunk::<4>().ok_or(BadIdentity::Damaged)?;
        if crc32c::crc32c(body) != u32::from_le_bytes(*crc) || !body.starts_with(MAGIC) {
            return Err(BadIdentity::Damaged);
        }
        let mut fields = Fields(&body[MAGIC.len()..]);
        let version = fields.u32().ok_or(BadIdentity::Damaged)?;
        if !is_readable(version, DATA_DIR_VERSION) {
            return Err(BadIdentity::Version(version));
        }
        Self::decode_fields(&mut fields)
            .filter(|_| fields.is_empty())
            .ok_or(BadIdentity::Damaged)
    }

    fn decode_fields(fields: &mut Fields<'_>) -> Option<Self> {
        let segment_bytes = fields.u64()?;
        let header_seed = fields.u64()?;
        let incarnation = Incarnation {
            number: fields.number()?,
            nonce: fields.u64()?,
        };
        let node = NodeId(fields.u32()?);
        let directory = DirectoryId::from_u128(fields.u128()?);
        let cluster_id = fields.text()?;
        let identity = Identity {
            cluster_id,
            incarnation,
            node,
            directory,
        };
        Some(Self {
            identity,
            segment_bytes,
            header_seed,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> IdentityFile {
        IdentityFile {
            identity: Identity {
                cluster_id: "dmq".into(),
                incarnation: Incarnation {
                    number: 2,
                    nonce: 77,
                },
                node: NodeId(3),
                directory: DirectoryId::from_u128(0x1234_5678),
            },
            segment_bytes: 1 << 16,
            header_seed: 99,
        }
    }

    #[test]
    fn identity_round_trips() {
        assert!(IdentityFile::decode(&example().encode()) == Ok(example()));
    }

    #[test]
    fn corrupt_or_truncated_identity_is_rejected() {
        let bytes = example().encode();
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(
                IdentityFile::decode(&flipped) == Err(BadIdentity::Damaged),
                "bit {bit}"
            );
        }
        for len in 0..bytes.len() {
            assert!(
                IdentityFile::decode(&bytes[..len]) == Err(BadIdentity::Damaged),
                "{len}"
            );
        }
    }

    #[test]
    fn unsupported_version_is_reported() {
        let mut bytes = example().encode();
        bytes.truncate(bytes.len() - 4);
        bytes[8..12].copy_from_slice(&9u32.to_le_bytes());
        let crc = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        assert!(IdentityFile::decode(&bytes) == Err(BadIdentity::Version(9)));
    }
}
