//! What protects a node, and which files the node has loaded.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

/// What protects a node. Every fingerprint is a SHA-256 in 64 hex digits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SecurityResponse {
    /// The port for peers.
    pub peers: TlsResponse,
    /// The REST port and the controller port.
    pub server: TlsResponse,
    /// The management port.
    pub management: TlsResponse,
    /// Fingerprint of the `auth.file` in use; null without accounts.
    pub accounts: Option<String>,
}

/// TLS on one port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TlsResponse {
    /// What the port takes.
    pub mode: TlsMode,
    /// Fingerprint of the certificate for new connections; null without TLS.
    pub certificate: Option<String>,
    /// Fingerprints of the trusted authorities.
    pub authorities: Vec<String>,
}

/// What a port takes.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// Only plain text.
    #[default]
    Disabled,
    /// Plain text and TLS.
    Permissive,
    /// Only TLS.
    Required,
}

impl TlsMode {
    /// The value of the setting `tls.<port>.mode`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Permissive => "permissive",
            Self::Required => "required",
        }
    }
}

/// A PEM file without what hides a section from its reader: the byte-order marks and missing line ends of files that were joined.
pub fn clean_pem(file: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(file).replace('\u{feff}', "");
    text.replace("----------BEGIN", "-----\n-----BEGIN")
        .into_bytes()
}

/// The fingerprint of a file, or of a certificate in DER.
pub fn fingerprint(bytes: &[u8]) -> String {
    format!("{:x}", Sha256::digest(bytes))
}
