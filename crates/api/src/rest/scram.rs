//! The SCRAM credentials with which users log in to Kafka.

use std::fmt;
use std::num::NonZeroU32;

use ring::{digest, pbkdf2};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Kafka's name for SCRAM with SHA-256.
pub const SHA_256: &str = "SCRAM-SHA-256";
/// Kafka's name for SCRAM with SHA-512.
pub const SHA_512: &str = "SCRAM-SHA-512";
/// The number of iterations that Kafka's tools use.
pub const ITERATIONS_DEFAULT: u32 = 4_096;

/// Response to `GET /kafka/scram-credentials`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScramCredentialList {
    /// All credentials, ordered by user and mechanism.
    pub credentials: Vec<ScramCredentialInfo>,
}

/// A stored credential, without its salt and keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScramCredentialInfo {
    /// User name, without the `User:` prefix.
    pub user: String,
    /// `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    pub mechanism: String,
    /// Number of PBKDF2 iterations.
    pub iterations: u32,
    /// Whether brokers may be logging in as this user, so that a change could lock them out.
    #[serde(
        default,
        skip_serializing_if = "std::ops::Not::not",
        rename = "mayBeBroker"
    )]
    pub may_be_broker: bool,
    /// A digest of the salt, by which a client can recognise a credential that it has set.
    #[serde(rename = "saltDigest")]
    pub salt_digest: String,
}

/// Body of `PATCH /kafka/scram-credentials`. The changes are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct AlterScramRequest {
    /// Credentials to create or replace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set: Option<Vec<NewScramCredential>>,
    /// Credentials to delete. Those that do not exist are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<Vec<ScramCredentialKey>>,
}

/// A credential to store. As in Kafka's protocol, the client hashes the password.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct NewScramCredential {
    /// User name, without the `User:` prefix.
    pub user: String,
    /// `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    pub mechanism: String,
    /// Number of PBKDF2 iterations. Range: 4096 to 16384.
    pub iterations: u32,
    /// A random salt of 1 to 1024 bytes, in hexadecimal.
    pub salt: String,
    /// The PBKDF2 hash of the password (`SaltedPassword` in RFC 5802), in hexadecimal. It is enough
    /// to log in, so it is not stored.
    pub salted_password: String,
}

/// Identifies a credential. A user can have one for each mechanism.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct ScramCredentialKey {
    /// User name, without the `User:` prefix.
    pub user: String,
    /// `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    pub mechanism: String,
}

/// Response to `PATCH /kafka/scram-credentials`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AlterScramResponse {
    /// Number of credentials that were set or deleted.
    pub changed: u32,
}

impl NewScramCredential {
    /// Hashes a password as in RFC 5802, but like Kafka without normalising it. Returns `None` if
    /// the mechanism is unknown or `iterations` is 0.
    pub fn from_password(
        user: &str,
        mechanism: &str,
        password: &str,
        salt: &[u8],
        iterations: u32,
    ) -> Option<Self> {
        let (algorithm, length) = match mechanism {
            SHA_256 => (pbkdf2::PBKDF2_HMAC_SHA256, digest::SHA256_OUTPUT_LEN),
            SHA_512 => (pbkdf2::PBKDF2_HMAC_SHA512, digest::SHA512_OUTPUT_LEN),
            _ => return None,
        };
        let (rounds, mut hash) = (NonZeroU32::new(iterations)?, vec![0; length]);
        pbkdf2::derive(algorithm, rounds, salt, password.as_bytes(), &mut hash);
        Some(Self {
            user: user.to_owned(),
            mechanism: mechanism.to_owned(),
            iterations,
            salt: hex::encode(salt),
            salted_password: hex::encode(hash),
        })
    }
}

/// Writes a random number in base 36, as Kafka's tools do for a salt. The Kafka listener invents
/// such salts for unknown users, so any other form would reveal that a user exists.
pub fn salt(random: u128) -> Vec<u8> {
    let quotients = std::iter::successors(Some(random), |it| Some(it / 36).filter(|it| *it > 0));
    let digits = quotients.filter_map(|it| char::from_digit(u32::try_from(it % 36).ok()?, 36));
    let mut salt = digits.collect::<String>().into_bytes();
    salt.reverse();
    salt
}

/// Returns [`ScramCredentialInfo::salt_digest`] for a salt.
pub fn salt_digest(salt: &[u8]) -> String {
    hex::encode(digest::digest(&digest::SHA256, salt))
}

/// Omits the secrets.
impl fmt::Debug for NewScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewScramCredential")
            .field("user", &self.user)
            .field("mechanism", &self.mechanism)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The well-known test vector for PBKDF2-HMAC-SHA256.
    #[test]
    fn request_has_the_hash_instead_of_the_password() {
        let credential =
            NewScramCredential::from_password("ann", SHA_256, "password", b"salt", 4_096).unwrap();
        assert_eq!(
            credential.salted_password,
            "c5e478d59288c841aa530db6845c4c8d962893a001ce4e11a4963873aa98134a"
        );
        assert_eq!(credential.salt, "73616c74");
        assert!(!format!("{credential:?}").contains("c5e478"));
    }

    #[test]
    fn salt_is_the_number_in_base_36() {
        for number in [0, 35, 36, 1 << 100, u128::MAX] {
            let text = String::from_utf8(salt(number)).unwrap();
            assert_eq!(u128::from_str_radix(&text, 36), Ok(number));
        }
    }
}
