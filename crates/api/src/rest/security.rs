//! A node's TLS and authentication status, including which files it has loaded.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use utoipa::ToSchema;

use crate::files::text;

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

/// Repairs what would make the PEM parser skip a section: UTF-16, the indentation of text that was
/// copied from YAML, and the byte order marks and missing newlines of concatenated files.
///
/// The result is UTF-8. It contains a zero byte only if the file is binary.
pub fn clean_pem(file: &[u8]) -> Vec<u8> {
    let bytes = text::normalize(file).unwrap_or_else(|_| file.to_vec());
    let text = String::from_utf8_lossy(&bytes).replace('\u{feff}', "");
    let text = text.replace("----------BEGIN", "-----\n-----BEGIN");
    let lines: Vec<&str> = text.split('\n').map(str::trim).collect();
    lines.join("\n").into_bytes()
}

/// Returns the hex-encoded SHA-256 hash of a file or a DER certificate.
pub fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pem_is_the_same_however_it_is_indented_and_encoded() {
        let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        for indent in ["", "    ", "\t", "\u{a0}"] {
            let indented = format!("{indent}{}", pem.replace('\n', &format!("\n{indent}")));
            for file in text::as_saved(&indented) {
                assert_eq!(clean_pem(&file), pem.as_bytes(), "{file:?}");
            }
        }
    }
}
