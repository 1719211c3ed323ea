//! The Kafka brokers' client certificate, and the key store in which they receive it.

use std::sync::Arc;

use dmq_api::certificates::check_pair;
use dmq_api::crypto;
use dmq_crd::names::key;
use dmq_files::pem::clean_pem;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use pkcs8::PrivateKeyInfoRef;
use pkcs8::der::asn1::OctetStringRef;
use pkcs8::der::{Decode as _, Encode as _};
use pkcs8::spki::SubjectPublicKeyInfoRef;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;

use super::{Pair, bundle_of, certificates, chain_with_key, check_validity, pem_text, to_pem};
use crate::observed::Bundle;

/// Parses the brokers' certificate from cert-manager or the user, and checks that it has the
/// principal that the nodes expect.
pub fn given_bundle(secret: &Secret, common_name: &str, now: Timestamp) -> Result<Bundle, String> {
    let chain = chain_with_key(secret)?;
    let bundle = bundle_of(secret, &chain, "client", verify_client)?;
    check_validity(&bundle.leaf, now)?;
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
    let private_key = pem_text(secret, key::KEYSTORE).ok()?;
    let private_key = PrivatePkcs8KeyDer::from_pem_slice(private_key.as_bytes()).ok()?;
    check_pair(&chain, &PrivateKeyDer::Pkcs8(private_key)).ok()?;
    bundle_of(secret, &chain, "client", verify_client).ok()
}

/// Renders a PEM key store. Both parts are re-encoded, so that Kafka sees nothing else that the
/// source contained.
pub fn keystore(pair: &Pair) -> Result<String, String> {
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(&clean_pem(pair.certificate.as_bytes())).collect();
    let chain = chain.unwrap_or_default();
    let leaf = chain
        .first()
        .ok_or("tls.crt must contain PEM certificates")?;
    Ok(key_to_pem(&to_pkcs8(&pair.key, leaf)?) + &to_pem(&chain))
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
    let roots = Arc::new(authorities.clone());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, crypto::provider()).build();
    let verifier = verifier.map_err(|error| rustls::Error::General(error.to_string()))?;
    verifier.verify_client_cert(leaf, intermediates, at)?;
    Ok(())
}

/// Parses the key of `leaf`, and converts it to PKCS#8, because Kafka reads no other format. That
/// is a PKCS#1 or SEC1 key together with its algorithm, which the certificate names too.
pub(super) fn to_pkcs8(
    text: &str,
    leaf: &CertificateDer<'_>,
) -> Result<PrivatePkcs8KeyDer<'static>, &'static str> {
    let wrap = |key: &[u8]| {
        let (_, leaf) = x509_parser::parse_x509_certificate(leaf).ok()?;
        let public = SubjectPublicKeyInfoRef::from_der(leaf.public_key().raw).ok()?;
        let info = PrivateKeyInfoRef::new(public.algorithm, OctetStringRef::new(key).ok()?);
        Some(info.to_der().ok()?.into())
    };
    let key = match PrivateKeyDer::from_pem_slice(text.as_bytes()) {
        Ok(PrivateKeyDer::Pkcs8(key)) => Some(key),
        Ok(key) => wrap(key.secret_der()),
        Err(_) => None,
    };
    key.ok_or("tls.key must be an unencrypted PEM private key")
}
