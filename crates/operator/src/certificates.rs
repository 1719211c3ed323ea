//! Parses and validates the certificates in Secrets. The `ca` module issues new ones.

pub mod brokers;
mod ca;
pub(crate) mod listener;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use dmq_api::certificates::{self as diagnosis, PairError};
use dmq_api::crypto;
use dmq_api::rest::security::fingerprint;
use dmq_ca::since_epoch;
use dmq_crd::TlsPort;
use dmq_crd::names::key;
use dmq_files::pem::clean_pem;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use rustls::RootCertStore;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use x509_parser::extensions::GeneralName;

pub use self::ca::{
    InSecret, Pair, authority_of, issue, issue_as, issue_client, new_authority, signer_keys,
    signers,
};
use crate::observed::{Bundle, Certificate};

/// DER-encoded CA certificates, keyed by fingerprint.
pub type Authorities = BTreeMap<String, CertificateDer<'static>>;

/// Parses the certificate bundle in a Secret and checks that a node could load it. Expiry is not
/// checked.
///
/// # Errors
/// The message names the offending key and the problem, and never includes the Secret's content.
pub fn bundle(secret: &Secret) -> Result<Bundle, String> {
    bundle_of(secret, &chain_with_key(secret)?, "server", verify)
}

/// Verifies a certificate and its intermediates for one role, server or client.
type Verify = fn(
    &CertificateDer<'_>,
    &[CertificateDer<'_>],
    &RootCertStore,
    UnixTime,
) -> Result<(), rustls::Error>;

/// Describes a chain that is not empty, and finds its CA in the Secret.
fn bundle_of(
    secret: &Secret,
    chain: &[CertificateDer<'static>],
    role: &str,
    verify: Verify,
) -> Result<Bundle, String> {
    let leaf = describe_chain(chain)?;
    let authorities = authorities(secret)?;
    let (mut signers, mut rejection) = (Vec::new(), None);
    for authority in authorities.values() {
        match verify(
            &chain[0],
            &chain[1..],
            &store([authority])?,
            unix_time(leaf.not_before),
        ) {
            Ok(()) => signers.push(describe(authority)?),
            Err(error) => rejection = Some(error),
        }
    }
    // A CA that was renewed with the same key may appear twice. Use the one that expires last.
    let signer = signers
        .into_iter()
        .max_by_key(|signer| signer.not_after)
        .ok_or_else(|| {
            let why = rejection.map_or_default(|error| diagnosis::describe(&error));
            format!("tls.crt is not a {role} certificate signed by a CA in ca.crt ({why})")
        })?;
    Ok(Bundle {
        leaf,
        limiting_ca: first_to_expire(chain, &signer),
        signer,
        authorities: authorities.into_keys().collect(),
    })
}

/// Like [`Bundle::limiting_ca`], but also for a certificate that has become unusable.
pub fn limiting_ca(secret: &Secret) -> Option<Range<Timestamp>> {
    let roots = certificates(secret, key::AUTHORITIES).ok()?;
    let roots = roots.iter().filter_map(|it| describe(it).ok());
    let chain = certificates(secret, key::CERTIFICATE).ok()?;
    first_to_expire(&chain, &roots.max_by_key(|it| it.not_after)?)
}

/// Returns the lifetime of the CA that expires first, if it does so before the chain's leaf.
fn first_to_expire(chain: &[CertificateDer<'_>], root: &Certificate) -> Option<Range<Timestamp>> {
    let mut chain = chain.iter().filter_map(|it| describe(it).ok());
    let leaf = chain.next()?;
    let first = chain.chain([root.clone()]).min_by_key(|it| it.not_after)?;
    (first.not_after < leaf.not_after).then_some(first.not_before..first.not_after)
}

/// Like [`bundle`], but also checks the validity period, the required names, and client
/// authentication for the peer port.
pub fn usable_bundle(
    secret: &Secret,
    port: TlsPort,
    needed: &BTreeSet<String>,
    now: Timestamp,
) -> Result<Bundle, String> {
    let (bundle, chain) = (bundle(secret)?, certificates(secret, key::CERTIFICATE)?);
    check_validity(&bundle.leaf, now)?;
    let is_named =
        |name: &&str| bundle.leaf.names.contains(*name) || verify_host(&chain[0], name).is_ok();
    let lacking: Vec<&str> = needed
        .iter()
        .map(String::as_str)
        .filter(|name| !is_named(name))
        .collect();
    if !lacking.is_empty() {
        return Err(format!(
            "tls.crt lacks the subject alternative names {}",
            lacking.join(", ")
        ));
    }
    if port == TlsPort::Peers {
        let trusted = store(authorities(secret)?.values())?;
        brokers::verify_client(&chain[0], &chain[1..], &trusted, unix_time(now))
            .map_err(|error| format!("tls.crt must also allow client authentication ({error})"))?;
    }
    Ok(bundle)
}

fn check_validity(leaf: &Certificate, now: Timestamp) -> Result<(), String> {
    let (from, until) = (leaf.not_before, leaf.not_after);
    if !(from..until).contains(&now) {
        return Err(format!("tls.crt is only valid from {from} until {until}"));
    }
    Ok(())
}

/// Returns the expiry of each CA in a Secret's `ca.crt`, by fingerprint. Every CA that
/// [`authorities`] returns is included; one that cannot be parsed counts as expired.
pub fn expiries(secret: &Secret) -> BTreeMap<String, Timestamp> {
    let all = authorities(secret).unwrap_or_default().into_iter();
    all.map(|(fingerprint, one)| {
        let end = describe(&one).map_or(Timestamp::UNIX_EPOCH, |one| one.not_after);
        (fingerprint, end)
    })
    .collect()
}

/// Returns the CAs in a Secret's `ca.crt`.
pub fn authorities(secret: &Secret) -> Result<Authorities, String> {
    let all = certificates(secret, key::AUTHORITIES)?.into_iter();
    Ok(all.map(|one| (fingerprint(&one), one)).collect())
}

/// Parses the certificates under `key`. Fails if there are none.
pub fn certificates(secret: &Secret, key: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let read: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(pem_text(secret, key)?.as_bytes()).collect();
    // Discard the parser's error, which quotes a line that may be part of a private key.
    let read = read.ok().filter(|all| !all.is_empty());
    read.ok_or_else(|| format!("{key} must contain PEM certificates (-----BEGIN CERTIFICATE-----)"))
}

/// Returns the value of `key`.
pub fn value<'a>(secret: &'a Secret, key: &str) -> Result<&'a [u8], String> {
    let value = secret.data.as_ref().and_then(|data| data.get(key));
    Ok(&value.ok_or_else(|| format!("missing key {key}"))?.0)
}

/// Returns the PEM file under `key`, repaired so that nodes of any release can read a copy.
pub fn pem_text(secret: &Secret, key: &str) -> Result<String, String> {
    let text = String::from_utf8(clean_pem(value(secret, key)?)).ok();
    text.filter(|text| !text.contains('\0')).ok_or_else(|| {
        format!(
            "{key} is binary, such as DER or PKCS#12, or UTF-16 without a byte order mark; \
                 convert it to PEM in UTF-8"
        )
    })
}

/// Encodes certificates as a PEM bundle.
pub fn to_pem<'a>(certificates: impl IntoIterator<Item = &'a CertificateDer<'static>>) -> String {
    let form = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    let each = certificates
        .into_iter()
        .map(|one| pem::encode_config(&pem::Pem::new("CERTIFICATE", one.to_vec()), form));
    each.collect()
}

/// Builds a trust store from the given CAs.
pub(crate) fn store<'a>(
    authorities: impl IntoIterator<Item = &'a CertificateDer<'static>>,
) -> Result<RootCertStore, String> {
    let mut store = RootCertStore::empty();
    for authority in authorities {
        store
            .add(authority.clone())
            .map_err(|error| format!("ca.crt: {}", diagnosis::describe(&error)))?;
    }
    Ok(store)
}

/// Verifies that a server certificate chains to one of the CAs.
pub(crate) fn verify(
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    authorities: &RootCertStore,
    at: UnixTime,
) -> Result<(), rustls::Error> {
    let algorithms = crypto::provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(leaf)?,
        authorities,
        intermediates,
        at,
        algorithms,
    )
}

/// Verifies that a certificate is valid for `host`, allowing wildcards.
pub(crate) fn verify_host(leaf: &CertificateDer<'_>, host: &str) -> Result<(), rustls::Error> {
    let host = ServerName::try_from(host).map_err(|_| rustls::Error::UnsupportedNameType)?;
    verify_server_name(&ParsedCertificate::try_from(leaf)?, &host)
}

/// Returns a Secret's certificate chain after checking that the private key matches the leaf.
fn chain_with_key(secret: &Secret) -> Result<Vec<CertificateDer<'static>>, String> {
    let chain = certificates(secret, key::CERTIFICATE)?;
    let key = PrivateKeyDer::from_pem_slice(pem_text(secret, key::PRIVATE_KEY)?.as_bytes());
    let key = key.map_err(|_| "tls.key must be an unencrypted PEM private key")?;
    match diagnosis::check_pair(&chain, &key) {
        Ok(()) => Ok(chain),
        Err(error @ PairError::UnsupportedKey) => Err(format!("tls.key: {error}")),
        Err(error @ PairError::KeyMismatch) => {
            Err(format!("tls.key does not match tls.crt: {error}"))
        }
        Err(PairError::Certificate(reason)) => Err(format!("tls.crt: {reason}")),
    }
}

/// Describes the leaf of a chain that is not empty, with the period in which the whole chain is valid.
fn describe_chain(chain: &[CertificateDer<'_>]) -> Result<Certificate, String> {
    let mut leaf = describe(&chain[0])?;
    for intermediate in &chain[1..] {
        let other = describe(intermediate)?;
        leaf.not_before = leaf.not_before.max(other.not_before);
        leaf.not_after = leaf.not_after.min(other.not_after);
    }
    Ok(leaf)
}

fn describe(certificate: &CertificateDer<'_>) -> Result<Certificate, String> {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    let (_, parsed) = parsed.map_err(|error| format!("failed to parse a certificate ({error})"))?;
    let alternatives = parsed.subject_alternative_name().ok().flatten();
    let names = alternatives
        .iter()
        .flat_map(|extension| &extension.value.general_names);
    let names = names.filter_map(|name| match name {
        GeneralName::DNSName(name) | GeneralName::URI(name) => Some((*name).to_owned()),
        _ => None,
    });
    // Certificates with no expiry use the last second of 9999, which `Timestamp` cannot represent.
    let time = |second| Timestamp::from_second(second).unwrap_or(Timestamp::MAX);
    Ok(Certificate {
        fingerprint: fingerprint(certificate),
        not_before: time(parsed.validity().not_before.timestamp()),
        not_after: time(parsed.validity().not_after.timestamp()),
        names: names.collect(),
    })
}

fn unix_time(at: Timestamp) -> UnixTime {
    UnixTime::since_unix_epoch(since_epoch(at))
}
