//! Hashing for blob digests, image keys and cache directory names.

use sha2::{Digest as _, Sha256};

/// Returns the SHA-256 of `bytes` in hex.
pub(crate) fn hash(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}
