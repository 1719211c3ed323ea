//! The TLS settings of clients.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};

use super::ClientError;
use crate::rest::security::clean_pem;

/// Trusts the authorities of a PEM file, and no others.
///
/// # Errors
/// [`ClientError::InvalidAuthorities`] if the file has no certificate, or a broken one.
pub fn trusting(pem: &[u8]) -> Result<ClientConfig, ClientError> {
    let mut authorities = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&clean_pem(pem)) {
        let added = certificate.ok().and_then(|one| authorities.add(one).ok());
        added.ok_or(ClientError::InvalidAuthorities)?;
    }
    if authorities.is_empty() {
        return Err(ClientError::InvalidAuthorities);
    }
    Ok(settings(authorities))
}

/// The beginning of every HTTP client: no proxy, and no trusted authority. `reqwest` has no TLS settings of its own in our build.
pub fn http_builder() -> reqwest::ClientBuilder {
    let tls = settings(RootCertStore::empty());
    reqwest::Client::builder()
        .no_proxy()
        .tls_backend_preconfigured(tls)
}

fn settings(authorities: RootCertStore) -> ClientConfig {
    // The workspace has one cryptography library, so rustls needs no choice.
    ClientConfig::builder()
        .with_root_certificates(authorities)
        .with_no_client_auth()
}
