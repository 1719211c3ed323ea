//! A node's TLS and authentication status, including which files it has loaded.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

/// A node's TLS and authentication status. Fingerprints are SHA-256 hashes written as 64 hex
/// digits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SecurityResponse {
    /// TLS on the peer port.
    pub peers: TlsResponse,
    /// TLS on the REST port and the controller port.
    pub server: TlsResponse,
    /// TLS on the management port.
    pub management: TlsResponse,
    /// Fingerprint of the loaded `auth.file`, or null if accounts are disabled.
    pub accounts: Option<String>,
}

/// The TLS status of one port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TlsResponse {
    /// Which connections the port accepts.
    pub mode: TlsMode,
    /// Fingerprint of the certificate used for new connections, or null if TLS is disabled.
    pub certificate: Option<String>,
    /// Fingerprints of the trusted CA certificates.
    pub authorities: Vec<String>,
}

/// Which connections a port accepts.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// Plaintext only.
    #[default]
    Disabled,
    /// Both plaintext and TLS.
    Permissive,
    /// TLS only.
    Required,
}

impl TlsMode {
    /// Returns the mode as it is written in `tls.<port>.mode`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Permissive => "permissive",
            Self::Required => "required",
        }
    }
}

/// Returns the hex-encoded SHA-256 hash of a file or a DER certificate.
pub fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}
