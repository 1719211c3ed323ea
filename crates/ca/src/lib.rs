//! Creates CAs and issues certificates, for the operator and for `dmqctl provision`. All keys are
//! ECDSA P-256.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
pub use rcgen::Error;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SanType, date_time_ymd,
};

/// Certificates are backdated by this much to tolerate clock skew.
const BACKDATED: Duration = Duration::from_hours(2);

/// A PEM-encoded certificate and private key.
pub struct Pair {
    /// The leaf certificate, followed by any intermediates.
    pub certificate: String,
    pub key: String,
}

impl Pair {
    /// Whether certificates can be issued with this pair as their CA.
    pub fn can_sign(&self) -> bool {
        issuer(self).is_ok()
    }
}

/// Generates a CA. Its name ends with a timestamp, because some clients identify CAs by name.
pub fn new_authority(name: &str, days: i32, now: Timestamp) -> Result<Pair, Error> {
    let mut params = params(&format!("{name} {}", now.as_millisecond()), days, now);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate()?;
    Ok(Pair {
        certificate: params.self_signed(&key)?.pem(),
        key: key.serialize_pem(),
    })
}

/// Issues a node certificate with a new key.
pub fn issue(
    authority: &Pair,
    names: &BTreeSet<String>,
    days: i32,
    now: Timestamp,
) -> Result<Pair, Error> {
    issue_as(authority, "dmq-metadata", names, days, now)
}

/// Issues a certificate with a new key, for a server that is also a client. Each name is an IP
/// address, a URI or a DNS name.
pub fn issue_as(
    authority: &Pair,
    common_name: &str,
    names: &BTreeSet<String>,
    days: i32,
    now: Timestamp,
) -> Result<Pair, Error> {
    let mut params = params(common_name, days, now);
    for name in names {
        params.subject_alt_names.push(match name.parse() {
            Ok(address) => SanType::IpAddress(address),
            Err(_) if name.contains(':') => SanType::URI(name.as_str().try_into()?),
            Err(_) => SanType::DnsName(name.as_str().try_into()?),
        });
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
) -> Result<Pair, Error> {
    let mut params = params(common_name, 0, now);
    params.not_after = date_time_ymd(1970, 1, 1) + since_epoch(until);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    sign(params, authority)
}

fn sign(mut params: CertificateParams, authority: &Pair) -> Result<Pair, Error> {
    params.is_ca = IsCa::ExplicitNoCa;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    let key = KeyPair::generate()?;
    Ok(Pair {
        certificate: params.signed_by(&key, &issuer(authority)?)?.pem(),
        key: key.serialize_pem(),
    })
}

fn issuer(authority: &Pair) -> Result<Issuer<'static, KeyPair>, Error> {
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

/// Returns the whole seconds since 1970, or zero for an earlier time.
pub fn since_epoch(at: Timestamp) -> Duration {
    Duration::from_secs(u64::try_from(at.as_second()).unwrap_or_default())
}
