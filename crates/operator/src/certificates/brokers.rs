//! The Kafka brokers' client certificate, and the key store in which they receive it.

use std::sync::Arc;

use dmq_api::certificates::check_pair;
use dmq_api::rest::security::clean_pem;
use dmq_crd::names::key;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;

use super::{Pair, bundle_of, certificates, chain_with_key, check_validity, pem_text, to_pem};
use crate::observed::Bundle;

/// Parses the brokers' certificate from cert-manager or the user, and checks that Kafka can load
/// it and that it has the principal that the nodes expect.
pub fn given_bundle(secret: &Secret, common_name: &str, now: Timestamp) -> Result<Bundle, String> {
    let chain = chain_with_key(secret)?;
    let bundle = bundle_of(secret, &chain, "client", verify_client)?;
    check_validity(&bundle.leaf, now)?;
    pkcs8(&pem_text(secret, key::PRIVATE_KEY)?)?;
    let parsed = x509_parser::parse_x509_certificate(&chain[0]);
    let subject = parsed.map(|(_, parsed)| parsed.subject().to_string());
    let subject = subject.unwrap_or_default();
    if subject != format!("CN={common_name}") {
        return Err(format!(
            "tls.crt has the subject '{}', but it must be exactly CN={common_name}",
            subject.escape_debug()
        ));
    }
    Ok(bundle)
}

/// Parses the Secret `<name>-kafka`. Returns `None` if a broker could not use it.
pub fn published_bundle(secret: &Secret) -> Option<Bundle> {
    let chain = certificates(secret, key::KEYSTORE).ok()?;
    let private_key = pkcs8(&pem_text(secret, key::KEYSTORE).ok()?).ok()?;
    check_pair(&chain, &PrivateKeyDer::Pkcs8(private_key)).ok()?;
    bundle_of(secret, &chain, "client", verify_client).ok()
}

/// Renders a PEM key store. Both parts are re-encoded, so that Kafka sees nothing else that the
/// source contained.
pub fn keystore(pair: &Pair) -> Result<String, String> {
    let private_key = key_to_pem(&pkcs8(&pair.key)?);
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(&clean_pem(pair.certificate.as_bytes())).collect();
    let chain = chain.map_err(|_| "tls.crt must contain PEM certificates")?;
    Ok(private_key + &to_pem(&chain))
}

pub(super) fn key_to_pem(key: &PrivatePkcs8KeyDer<'_>) -> String {
    let form = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new("PRIVATE KEY", key.secret_pkcs8_der()), form)
}

/// Verifies that a client certificate chains to one of the CAs.
pub(crate) fn verify_client(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    authorities: &RootCertStore,
    at: UnixTime,
) -> Result<(), rustls::Error> {
    let verifier = WebPkiClientVerifier::builder(Arc::new(authorities.clone())).build();
    let verifier = verifier.map_err(|error| rustls::Error::General(error.to_string()))?;
    verifier.verify_client_cert(leaf, intermediates, at)?;
    Ok(())
}

pub(super) fn pkcs8(text: &str) -> Result<PrivatePkcs8KeyDer<'static>, &'static str> {
    PrivatePkcs8KeyDer::from_pem_slice(text.as_bytes()).map_err(|_| {
        "tls.key must be in PKCS#8 format (-----BEGIN PRIVATE KEY-----), because Kafka reads no \
         other; convert it with `openssl pkcs8 -topk8 -nocrypt`"
    })
}
