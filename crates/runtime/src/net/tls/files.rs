//! Loads a port's PEM files: the certificate chain, its private key and the trusted CAs.

use std::ops::Range;
use std::sync::Arc;

use dmq_api::certificates::{PairError, check_pair, describe};
use dmq_files::pem::clean_pem;
use dmq_settings::table;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::kafka::certified_key;
use super::validity::validity;
use crate::config::{TlsFile, TlsFiles, file_watcher};

const FILE_BYTES_MAX: u32 = 1 << 20;

/// An error loading a PEM file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot use `{}` ({}): {reason}", .file.setting, .file.path.display())]
pub struct TlsFileError {
    pub file: TlsFile,
    pub reason: String,
}

/// The raw contents of the files.
#[derive(PartialEq, Eq)]
pub struct Contents {
    certificate: Vec<u8>,
    key: Vec<u8>,
    authorities: Option<Vec<u8>>,
}

/// The parsed certificates and key.
pub struct Material {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
    pub authorities: Arc<RootCertStore>,
    /// The certificates from which `authorities` was built.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    /// Validity period of the CA that expires last, since a CA file may still contain expired ones.
    pub(crate) authority_validity: Option<Range<u64>>,
}

impl TlsFile {
    /// Builds an error for this file.
    pub fn unusable(&self, reason: impl std::fmt::Display) -> TlsFileError {
        TlsFileError {
            file: self.clone(),
            reason: format!("{reason}"),
        }
    }

    pub(super) fn read(&self) -> Result<Vec<u8>, TlsFileError> {
        let content = file_watcher::read(&self.path, FILE_BYTES_MAX);
        let pem = clean_pem(&content.map_err(|error| self.unusable(error))?);
        if pem.contains(&0) {
            let reason = "the file is binary, such as DER or PKCS#12, or UTF-16 without a byte \
                          order mark; convert it to PEM in UTF-8";
            return Err(self.unusable(reason));
        }
        Ok(pem)
    }

    pub(super) fn private_key(&self, pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsFileError> {
        PrivateKeyDer::from_pem_slice(pem).map_err(|_| {
            self.unusable("no unencrypted private key found (expected -----BEGIN PRIVATE KEY-----)")
        })
    }

    pub(super) fn certificates(
        &self,
        content: &[u8],
    ) -> Result<Vec<CertificateDer<'static>>, TlsFileError> {
        let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(content).collect();
        // Discard the parser's error: it quotes the offending line, which may be part of a private
        // key.
        let broken = "malformed PEM section; check that the line breaks are intact";
        let certificates = read.map_err(|_| self.unusable(broken))?;
        if certificates.is_empty() {
            return Err(
                self.unusable("no certificate found (expected -----BEGIN CERTIFICATE-----)")
            );
        }
        Ok(certificates)
    }
}

impl TlsFiles {
    /// Reads the files without parsing them.
    ///
    /// # Errors
    /// Fails if a file is missing, too large or not text.
    pub fn read(&self) -> Result<Contents, TlsFileError> {
        Ok(Contents {
            certificate: self.certificate.read()?,
            key: self.key.read()?,
            authorities: self.authorities.as_ref().map(TlsFile::read).transpose()?,
        })
    }

    /// Parses the certificates and the key.
    ///
    /// # Errors
    /// Fails if a file has invalid contents or the key does not match the certificate.
    pub fn material(&self, contents: &Contents) -> Result<Material, TlsFileError> {
        let chain = self.certificate.certificates(&contents.certificate)?;
        let key = self.key.private_key(&contents.key)?;
        let pair = if self.key.setting == table::TLS_KAFKA_KEY_FILE.path {
            certified_key(&chain, &key).map(drop)
        } else {
            check_pair(&chain, &key)
        };
        pair.map_err(|error| self.blame(&error))?;
        let (mut authorities, mut trusted) = (RootCertStore::empty(), Vec::new());
        if let (Some(file), Some(content)) = (&self.authorities, &contents.authorities) {
            trusted = file.certificates(content)?;
            for authority in &trusted {
                authorities
                    .add(authority.clone())
                    .map_err(|error| file.unusable(describe(&error)))?;
            }
        }
        // A CA whose dates cannot be parsed is treated as never expiring.
        let validities = trusted.iter().map(|ca| validity(ca).unwrap_or(0..u64::MAX));
        Ok(Material {
            chain,
            key,
            authorities: Arc::new(authorities),
            authority_validity: validities.max_by_key(|valid| valid.end),
            trusted,
        })
    }

    pub(crate) fn blame(&self, error: &PairError) -> TlsFileError {
        match error {
            PairError::UnsupportedKey => self.key.unusable(error),
            PairError::KeyMismatch => self.key.unusable(format!(
                "the key does not work with the certificate in `{}`: {error}",
                self.certificate.path.display()
            )),
            PairError::Certificate(_) => self.certificate.unusable(error),
        }
    }
}
