//! TLS for the controller's connections to Kafka brokers.

use std::io;
use std::sync::Arc;

use dmq_api::certificates::{PairError, describe};
use dmq_api::crypto;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::sign::SingleCertAndKey;
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};

use super::algorithms::ALGORITHMS;
use super::certified_key;
use crate::config::{BrokerTls, TlsFile};
use crate::net::tls::{MemberVerifier, TlsFileError};

/// Reads the files, and blocks while it does.
pub(crate) fn load(tls: &BrokerTls) -> Result<ClientConfig, TlsFileError> {
    let builder = crypto::client_builder().dangerous();
    let builder = builder.with_custom_certificate_verifier(verifier(tls)?);
    let mut config = match &tls.identity {
        Some((certificate, key)) => builder.with_client_cert_resolver(identity(certificate, key)?),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Returns the cause and the fix if a connection failed because of TLS.
pub(crate) fn explain(error: &io::Error, tls: &BrokerTls) -> Option<String> {
    use CertificateError::{NotValidForName, NotValidForNameContext, UnknownIssuer};
    Some(match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidCertificate(UnknownIssuer) => format!(
            "the broker's certificate is not from a CA in `{}`; set `kafka.brokers.ca-file` \
             to a file that has its CA",
            tls.authorities.setting
        ),
        Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            "the broker's certificate does not cover this host; reissue it, or set \
             `kafka.brokers.verify-hostname: false`"
                .to_owned()
        }
        error @ Error::InvalidCertificate(_) => {
            format!("the broker's certificate is invalid: {}", describe(error))
        }
        Error::AlertReceived(alert) => {
            format!("the broker ended the TLS handshake with {alert:?}; {CLIENT_CERTIFICATE_FIX}")
        }
        other => format!("TLS failed: {}", describe(other)),
    })
}

pub(crate) const CLIENT_CERTIFICATE_FIX: &str = "if the listener requires a client certificate, \
    set `kafka.brokers.certificate-file` to one that it trusts and that allows client authentication";

fn verifier(tls: &BrokerTls) -> Result<Arc<dyn ServerCertVerifier>, TlsFileError> {
    let (file, mut roots) = (&tls.authorities, RootCertStore::empty());
    for authority in file.certificates(&file.read()?)? {
        let added = roots.add(authority);
        added.map_err(|error| file.unusable(describe(&error)))?;
    }
    if !tls.verifies_hostname {
        let verifier = MemberVerifier::new(Arc::new(roots));
        return Ok(Arc::new(verifier.map_err(|error| file.unusable(error))?));
    }
    let provider = Arc::new(CryptoProvider {
        signature_verification_algorithms: *ALGORITHMS,
        ..CryptoProvider::clone(&crypto::provider())
    });
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    Ok(verifier.map_err(|error| file.unusable(error))?)
}

fn identity(certificate: &TlsFile, key: &TlsFile) -> Result<Arc<SingleCertAndKey>, TlsFileError> {
    let chain = certificate.certificates(&certificate.read()?)?;
    match certified_key(&chain, &key.private_key(&key.read()?)?) {
        Ok(pair) => Ok(Arc::new(pair.into())),
        Err(error @ PairError::Certificate(_)) => Err(certificate.unusable(error)),
        Err(error) => Err(key.unusable(error)),
    }
}
