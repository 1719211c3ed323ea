//! TLS configuration for clients.

use dmq_files::pem::clean_pem;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};

use super::ClientError;
use crate::crypto;

/// Builds a TLS config that trusts only the CA certificates in `pem`.
///
/// # Errors
/// [`ClientError::InvalidAuthorities`] if `pem` contains no certificates or an invalid one.
pub fn trusting(pem: &[u8]) -> Result<ClientConfig, ClientError> {
    roots(pem).map(settings)
}

pub(super) fn roots(pem: &[u8]) -> Result<RootCertStore, ClientError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&clean_pem(pem)) {
        let added = certificate.ok().and_then(|one| roots.add(one).ok());
        added.ok_or(ClientError::InvalidAuthorities)?;
    }
    if roots.is_empty() {
        return Err(ClientError::InvalidAuthorities);
    }
    Ok(roots)
}

/// Returns the base builder for all HTTP clients, with no proxy and no trusted CAs. `reqwest` is
/// built without a default TLS config, so one must be supplied.
pub fn http_builder() -> reqwest::ClientBuilder {
    let tls = settings(RootCertStore::empty());
    reqwest::Client::builder()
        .no_proxy()
        .tls_backend_preconfigured(tls)
}

pub(super) fn settings(roots: RootCertStore) -> ClientConfig {
    crypto::client_builder()
        .with_root_certificates(roots)
        .with_no_client_auth()
}
