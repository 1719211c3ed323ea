//! The SCRAM credentials with which users log in to Kafka.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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

/// Omits the secrets.
impl fmt::Debug for NewScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewScramCredential")
            .field("user", &self.user)
            .field("mechanism", &self.mechanism)
            .finish_non_exhaustive()
    }
}
