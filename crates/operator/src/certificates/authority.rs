//! The operator's own authority, and the certificates that it signs. All keys are ECDSA P-256.

use std::collections::BTreeSet;
use std::time::Duration;

use dmq_crd::names::key;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SanType, date_time_ymd,
};

use super::{certificates, chain_with_key, describe, since_epoch, text};
use crate::observed::Certificate;

/// A certificate is valid from this long before it was made, for machines whose clock is behind.
const BACKDATED: Duration = Duration::from_hours(2);

/// A certificate and its key, in PEM.
pub struct Pair {
    /// The certificate, then the intermediate ones.
    pub certificate: String,
    /// The key.
    pub key: String,
}

impl Pair {
    /// The pair in a Secret.
    pub fn of(secret: &Secret) -> Result<Self, String> {
        Ok(Self {
            certificate: text(secret, key::CERTIFICATE)?.to_owned(),
            key: text(secret, key::PRIVATE_KEY)?.to_owned(),
        })
    }

    /// The content of a Secret with this pair and these authorities.
    pub fn with<'a>(&'a self, authorities: &'a str) -> [(&'static str, &'a str); 3] {
        [
            (key::CERTIFICATE, &self.certificate),
            (key::PRIVATE_KEY, &self.key),
            (key::AUTHORITIES, authorities),
        ]
    }
}

/// A new authority. Its name ends with the time, since some clients tell authorities apart by name.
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

/// The authority in a Secret, if the Secret is as the operator wrote it.
pub fn authority_of(secret: &Secret) -> Option<Certificate> {
    let chain = chain_with_key(secret).ok()?;
    issuer(&Pair::of(secret).ok()?).ok()?;
    let is_whole = certificates(secret, key::AUTHORITIES).ok()? == chain;
    describe(&chain[0]).ok().filter(|_| is_whole)
}

/// A certificate for the nodes, with a new key.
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
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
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
