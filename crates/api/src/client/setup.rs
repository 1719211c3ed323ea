//! Validates addresses, and loads the PEM files that a user gives a command-line tool.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use dmq_files::path::resolve;
use dmq_files::pem::clean_pem;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use super::{ClientError, tls};
use crate::certificates::{PairError, check_pair, describe};
use crate::crypto;
use crate::rest::PREFIX;

/// Several times the size of a bundle of all public CAs.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Why an address or a file is unusable. The message names the flag, the cause and the fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SetupError(String);

/// The values of `--ca-file`, `--cert-file` and `--key-file`.
#[derive(Clone, Debug, Default)]
pub struct TlsFlags {
    /// The CAs to trust instead of the system trust store.
    pub ca_file: Option<PathBuf>,
    /// The client certificate, followed by any intermediates.
    pub cert_file: Option<PathBuf>,
    /// The certificate's private key, unless `cert_file` contains it.
    pub key_file: Option<PathBuf>,
}

impl TlsFlags {
    /// Whether any file is given, in which case an address without a scheme means HTTPS.
    pub fn is_set(&self) -> bool {
        self.ca_file.is_some() || self.cert_file.is_some() || self.key_file.is_some()
    }

    /// Loads the TLS config for connecting to `urls`, or returns `None` if none is needed.
    pub fn load(&self, urls: &[String]) -> Result<Option<ClientConfig>, SetupError> {
        if !self.is_set() && !urls.iter().any(|url| url.starts_with("https:")) {
            return Ok(None);
        }
        let Some(cert_file) = &self.cert_file else {
            if self.key_file.is_some() {
                return Err(SetupError("--key-file requires --cert-file".to_owned()));
            }
            return Ok(Some(tls::settings(self.roots()?)));
        };
        if let Some(url) = urls.iter().find(|url| !url.starts_with("https:")) {
            return Err(SetupError(format!(
                "{url}: a client certificate requires HTTPS; use an https:// address"
            )));
        }
        let certificate = Pem::read("--cert-file", cert_file)?;
        let separate = self.key_file.as_deref();
        let separate = separate
            .map(|file| Pem::read("--key-file", file))
            .transpose()?;
        let key = separate.as_ref().unwrap_or(&certificate);
        let (chain, private) = (certificate.chain()?, key.private_key()?);
        check_pair(&chain, &private).map_err(|error| match error {
            PairError::Certificate(_) => certificate.unusable(error),
            PairError::UnsupportedKey | PairError::KeyMismatch => key.unusable(error),
        })?;
        crypto::client_builder()
            .with_root_certificates(self.roots()?)
            .with_client_auth_cert(chain, private)
            .map(Some)
            .map_err(|error| certificate.unusable(describe(&error)))
    }

    fn roots(&self) -> Result<RootCertStore, SetupError> {
        let Some(file) = &self.ca_file else {
            return system_roots();
        };
        let pem = Pem::read("--ca-file", file)?;
        tls::roots(&pem.text).map_err(|error| pem.unusable(error))
    }
}

/// Loads the operating system's CAs, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR` if set.
fn system_roots() -> Result<RootCertStore, SetupError> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    // A system store often has a few certificates that cannot be parsed, which is harmless.
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let cause = found.errors.first();
        let cause = cause.map_or_else(String::new, |error| format!(" ({error})"));
        return Err(SetupError(format!(
            "the system trust store has no CA certificates{cause}; pass the CA with --ca-file"
        )));
    }
    Ok(roots)
}

/// The contents of a PEM file, and the flag that named it.
struct Pem<'a> {
    flag: &'static str,
    path: &'a Path,
    text: Vec<u8>,
}

impl<'a> Pem<'a> {
    fn read(flag: &'static str, path: &'a Path) -> Result<Self, SetupError> {
        let text = Vec::new();
        let mut pem = Self { flag, path, text };
        let mut bytes = Vec::new();
        let length = File::open(resolve(path).map_err(|error| pem.unusable(error))?)
            .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
            .map_err(|error| pem.unusable(error))?;
        if length as u64 > FILE_BYTES_MAX {
            return Err(pem.unusable("the file is larger than 4 MiB, so it is not a PEM file"));
        }
        pem.text = clean_pem(&bytes);
        if pem.text.contains(&0) {
            let reason = "the file is binary, such as DER or PKCS#12, or UTF-16 without a byte \
                          order mark; convert it to PEM in UTF-8";
            return Err(pem.unusable(reason));
        }
        Ok(pem)
    }

    fn chain(&self) -> Result<Vec<CertificateDer<'static>>, SetupError> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.text).collect();
        // Discard the parser's error: it quotes the offending line, which may be part of a key.
        match chain {
            Ok(chain) if !chain.is_empty() => Ok(chain),
            _ if self.is_encrypted() && self.contains("BEGIN CERTIFICATE") => Err(self.encrypted()),
            Ok(_) => {
                Err(self.unusable("no certificate found (expected -----BEGIN CERTIFICATE-----)"))
            }
            Err(_) => {
                Err(self.unusable("malformed PEM section; check that the line breaks are intact"))
            }
        }
    }

    fn private_key(&self) -> Result<PrivateKeyDer<'static>, SetupError> {
        if self.is_encrypted() {
            return Err(self.encrypted());
        }
        PrivateKeyDer::from_pem_slice(&self.text).map_err(|_| {
            self.unusable(
                "no private key found (expected -----BEGIN PRIVATE KEY-----); pass the \
                 certificate's key with --key-file",
            )
        })
    }

    /// Whether the file has an encrypted key in PKCS#8 or in OpenSSL's traditional format.
    fn is_encrypted(&self) -> bool {
        self.contains("BEGIN ENCRYPTED PRIVATE KEY") || self.contains("Proc-Type: 4,ENCRYPTED")
    }

    fn encrypted(&self) -> SetupError {
        self.unusable(
            "the private key is encrypted; write a decrypted copy with `openssl pkey -in FILE \
             -out COPY`",
        )
    }

    fn contains(&self, part: &str) -> bool {
        String::from_utf8_lossy(&self.text).contains(part)
    }

    fn unusable(&self, reason: impl std::fmt::Display) -> SetupError {
        SetupError(format!("{}={}: {reason}", self.flag, self.path.display()))
    }
}

/// Normalises an address as a user types it, by stripping the API path and adding a missing scheme,
/// which is `https` if `is_tls`.
pub fn normalize_address(text: &str, is_tls: bool) -> Result<String, SetupError> {
    let url = text
        .trim()
        .trim_end_matches('/')
        .trim_end_matches(PREFIX)
        .to_ascii_lowercase();
    let scheme = match (url.contains("://"), is_tls) {
        (true, _) => "",
        (false, true) => "https://",
        (false, false) => "http://",
    };
    let port = url
        .rsplit_once(':')
        .and_then(|(_, port)| port.parse::<u64>().ok());
    if port.is_some_and(|port| !(1..=65_535).contains(&port)) {
        return Err(SetupError(format!(
            "{url}: the port must be between 1 and 65535"
        )));
    }
    address(&format!("{scheme}{url}")).map_err(|error| SetupError(error.to_string()))
}

/// Upgrades the leader's URL to `https://` if `asked` uses TLS. A node in permissive mode
/// advertises `http://`, and following that would send the token in plaintext.
pub fn as_secure_as(asked: &str, leader: String) -> String {
    match leader.strip_prefix("http://") {
        Some(rest) if asked.starts_with("https://") => format!("https://{rest}"),
        _ => leader,
    }
}

/// Validates an `http://host:port` or `https://host:port` URL and strips trailing slashes.
pub fn address(text: &str) -> Result<String, ClientError> {
    let trimmed = text.trim_end_matches('/');
    let is_http = trimmed.parse::<http::Uri>().is_ok_and(|uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some()
            && uri.path() == "/"
    });
    if is_http {
        Ok(trimmed.to_owned())
    } else {
        Err(ClientError::InvalidAddress(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_supplied_addresses_are_normalised() {
        for typed in [
            "node:80",
            " HTTP://Node:80/\r",
            "http://node:80/api/v1/metadata/",
        ] {
            assert_eq!(normalize_address(typed, false).unwrap(), "http://node:80");
        }
        for (typed, is_tls) in [("node:80", true), ("https://node:80", false)] {
            assert_eq!(normalize_address(typed, is_tls).unwrap(), "https://node:80");
        }
        for invalid in ["ftp://node", "node/topics", "a b", "node:80800"] {
            assert!(normalize_address(invalid, false).is_err(), "{invalid}");
        }
    }

    #[test]
    fn plaintext_addresses_need_no_trust_store() {
        let loaded = TlsFlags::default().load(&["http://node:80".to_owned()]);
        assert!(loaded.unwrap().is_none());
    }
}
