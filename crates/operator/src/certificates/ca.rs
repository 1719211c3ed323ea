//! The operator's built-in CA and the certificates that it issues. All keys are ECDSA P-256.

use std::collections::BTreeSet;
use std::time::Duration;

use dmq_crd::names::key;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SanType, date_time_ymd,
};

use super::{certificates, chain_with_key, describe, pem_text, since_epoch};
use crate::observed::Certificate;

/// Certificates are backdated by this much to tolerate clock skew.
const BACKDATED: Duration = Duration::from_hours(2);

/// A PEM-encoded certificate and private key.
pub struct Pair {
    /// The leaf certificate, followed by any intermediates.
    pub certificate: String,
    pub key: String,
}

impl Pair {
    /// Reads the certificate and key from a Secret.
    pub fn of(secret: &Secret) -> Result<Self, String> {
        Ok(Self {
            certificate: pem_text(secret, key::CERTIFICATE)?,
            key: pem_text(secret, key::PRIVATE_KEY)?,
        })
    }

    /// Returns the Secret data for this pair and the given CA bundle.
    pub fn with<'a>(&'a self, authorities: &'a str) -> [(&'static str, &'a str); 3] {
        [
            (key::CERTIFICATE, &self.certificate),
            (key::PRIVATE_KEY, &self.key),
            (key::AUTHORITIES, authorities),
        ]
    }
}

/// Generates a CA. Its name ends with a timestamp, because some clients identify CAs by name.
pub fn new_authority(name: &str, days: i32, now: Timestamp) -> Result<Pair, rcgen::Error> {
    let mut params = params(&format!("{name} {}", now.as_millisecond()), days, now);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate()?;
    Ok(Pair {
        certificate: params.self_signed(&key)?.pem(),
        key: key.serialize_pem(),
    })
}

/// Returns the CA certificate in a Secret, or `None` if the Secret does not hold a complete, usable
/// CA.
pub fn authority_of(secret: &Secret) -> Option<Certificate> {
    let chain = chain_with_key(secret).ok()?;
    issuer(&Pair::of(secret).ok()?).ok()?;
    let is_whole = certificates(secret, key::AUTHORITIES).ok()? == chain;
    describe(&chain[0]).ok().filter(|_| is_whole)
}

/// Returns the Secret keys of the certificate and the private key at this position in [`signers`].
pub fn signer_keys(position: usize) -> [String; 2] {
    ["crt", "key"].map(|extension| format!("signer-{position}.{extension}"))
}

/// Returns the usable CAs in `<name>-kafka-trust` that have a private key, oldest first.
pub fn signers(secret: &Secret) -> Vec<(Certificate, Pair)> {
    let trusted = certificates(secret, key::AUTHORITIES).unwrap_or_default();
    let read = |position: usize| {
        let [certificate, key] = signer_keys(position);
        let der = certificates(secret, &certificate).ok()?.pop()?;
        let pair = Pair {
            certificate: pem_text(secret, &certificate).ok()?,
            key: pem_text(secret, &key).ok()?,
        };
        issuer(&pair).ok().filter(|_| trusted.contains(&der))?;
        Some((describe(&der).ok()?, pair))
    };
    (0..trusted.len()).filter_map(read).collect()
}

/// Issues a node certificate with a new key.
pub fn issue(
    authority: &Pair,
    names: &BTreeSet<String>,
    days: i32,
    now: Timestamp,
) -> Result<Pair, rcgen::Error> {
    let mut params = params("dmq-metadata", days, now);
    for name in names {
        let kind = if name.contains(':') {
            SanType::URI
        } else {
            SanType::DnsName
        };
        params
            .subject_alt_names
            .push(kind(name.as_str().try_into()?));
    }
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    sign(params, authority)
}

/// Issues a client certificate with a new key.
pub fn issue_client(
    authority: &Pair,
    common_name: &str,
    until: Timestamp,
    now: Timestamp,
) -> Result<Pair, rcgen::Error> {
    let mut params = params(common_name, 0, now);
    params.not_after = date_time_ymd(1970, 1, 1) + since_epoch(until);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    sign(params, authority)
}

fn sign(mut params: CertificateParams, authority: &Pair) -> Result<Pair, rcgen::Error> {
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    let key = KeyPair::generate()?;
    Ok(Pair {
        certificate: params.signed_by(&key, &issuer(authority)?)?.pem(),
        key: key.serialize_pem(),
    })
}

fn issuer(authority: &Pair) -> Result<Issuer<'static, KeyPair>, rcgen::Error> {
    Issuer::from_ca_cert_pem(&authority.certificate, KeyPair::from_pem(&authority.key)?)
}

fn params(name: &str, days: i32, now: Timestamp) -> CertificateParams {
    let now = date_time_ymd(1970, 1, 1) + since_epoch(now);
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = now - BACKDATED;
    params.not_after = now + Duration::from_hours(24) * days.unsigned_abs();
    params
}
