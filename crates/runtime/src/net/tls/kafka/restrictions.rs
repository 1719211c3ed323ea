//! What a CA can forbid, and Java's trust manager enforces, but our libraries leave to the caller:
//! key usages, the Netscape certificate type, and name constraints on the subject. The subject is
//! the client's principal, so a laxer rule than KRaft's could admit a super user.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rustls::pki_types::CertificateDer;
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::NameConstraints;
use x509_cert::ext::pkix::constraints::name::GeneralSubtree;
use x509_cert::ext::pkix::name::GeneralName as Base;
use x509_parser::asn1_rs::Tag;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, KeyUsage, ParsedExtension};
use x509_parser::oid_registry::{
    OID_X509_COMMON_NAME, OID_X509_EXT_CERT_TYPE, OID_X509_EXT_NAME_CONSTRAINTS,
};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::{AttributeTypeAndValue, X509Version};

/// Why a chain with valid signatures cannot identify a client.
#[derive(Debug, thiserror::Error)]
pub(super) enum Violation {
    #[error(
        "the issuer in the truststore (tls.kafka.ca-file) is not a CA certificate, or its key \
         usage does not allow it to sign certificates; reissue it with \
         basicConstraints=critical,CA:TRUE and keyUsage=keyCertSign"
    )]
    RootUsage,
    #[error(
        "the key usage of an intermediate does not allow it to sign certificates; reissue it with \
         keyUsage=keyCertSign"
    )]
    IntermediateUsage,
    #[error(
        "the key usage of the certificate does not allow signatures; reissue it with \
         keyUsage=digitalSignature"
    )]
    ClientUsage,
    #[error(
        "the Netscape type of the certificate does not include SSL clients; reissue it without \
         nsCertType"
    )]
    NetscapeType,
    #[error(
        "the CN or email address in the subject of the certificate or an intermediate violates a \
         name constraint; reissue it within the limits of its CAs"
    )]
    SubjectName,
    #[error("a certificate in the chain has a malformed field or extension; reissue it")]
    Malformed,
}

/// A root needs `CA:TRUE` unless it predates extensions.
pub(super) fn may_issue(root: &CertificateDer<'_>) -> bool {
    parse(root).is_ok_and(|root| {
        let is_ca = root.version() != X509Version::V3 || root.is_ca();
        is_ca && allows(&root, KeyUsage::key_cert_sign)
    })
}

/// Checks a verified path. `intermediates` starts with the client's issuer, and excludes the root,
/// whose name constraints Java ignores.
pub(super) fn check(
    client: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Result<(), Violation> {
    let client = parse(client)?;
    if !allows(&client, KeyUsage::digital_signature) {
        return Err(Violation::ClientUsage);
    }
    if !netscape_type_allows_clients(&client) {
        return Err(Violation::NetscapeType);
    }
    let mut names = subject_names(&client);
    for issuer in intermediates {
        let issuer = parse(issuer)?;
        if !allows(&issuer, KeyUsage::key_cert_sign) {
            return Err(Violation::IntermediateUsage);
        }
        if let Some(constraints) = name_constraints(&issuer)?
            && !names.iter().all(|name| name.satisfies(&constraints))
        {
            return Err(Violation::SubjectName);
        }
        // RFC 5280 exempts the certificate with which a CA changes its own key.
        if issuer.subject().as_raw() != issuer.issuer().as_raw() {
            names.extend(subject_names(&issuer));
        }
    }
    Ok(())
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Violation> {
    let (_, parsed) = parse_x509_certificate(der).map_err(|_| Violation::Malformed)?;
    Ok(parsed)
}

/// A missing key usage allows everything, and a malformed one nothing.
fn allows(certificate: &X509Certificate<'_>, purpose: fn(&KeyUsage) -> bool) -> bool {
    let usage = certificate.key_usage();
    usage.is_ok_and(|usage| usage.is_none_or(|it| purpose(it.value)))
}

fn netscape_type_allows_clients(certificate: &X509Certificate<'_>) -> bool {
    let extensions = certificate.iter_extensions();
    let mut types = extensions.filter(|it| it.oid == OID_X509_EXT_CERT_TYPE);
    types.all(|it| match it.parsed_extension() {
        ParsedExtension::NSCertType(bits) => bits.ssl_client(),
        _ => false,
    })
}

/// `x509_parser` would drop a list of subtrees that it cannot read, so `x509_cert` decodes them.
fn name_constraints(issuer: &X509Certificate<'_>) -> Result<Option<NameConstraints>, Violation> {
    let extension = issuer.get_extension_unique(&OID_X509_EXT_NAME_CONSTRAINTS);
    let extension = extension.map_err(|_| Violation::Malformed)?;
    let decoded = extension.map(|it| NameConstraints::from_der(it.value));
    decoded.transpose().map_err(|_| Violation::Malformed)
}

/// Returns the parts of the subject that stand in for a missing subject alternative name.
fn subject_names(certificate: &X509Certificate<'_>) -> Vec<SubjectName> {
    let sans: &[GeneralName<'_>] = match certificate.subject_alternative_name() {
        Ok(Some(extension)) => &extension.value.general_names,
        _ => &[],
    };
    let subject = certificate.subject();
    let common_names = subject.iter_rdn().filter_map(|rdn| {
        rdn.iter()
            .find(|it| *it.attr_type() == OID_X509_COMMON_NAME)
    });
    let host = common_names.last().map(text).and_then(SubjectName::host);
    let host = host.filter(|host| !sans.iter().any(|san| host.is_replaced_by(san)));
    let mut names: Vec<_> = host.into_iter().collect();
    if sans.is_empty() {
        names.extend(subject.iter_email().map(text).map(SubjectName::Email));
    }
    names
}

/// Decodes any string type to lower case. Constraints are ASCII, so only that needs to be exact.
fn text(attribute: &AttributeTypeAndValue<'_>) -> String {
    let width = match attribute.attr_value().tag() {
        Tag::UniversalString => 4,
        Tag::BmpString => 2,
        _ => 1,
    };
    let characters = attribute.as_slice().chunks(width).map(|unit| match unit {
        [byte] | [0, byte] | [0, 0, 0, byte] => char::from(byte.to_ascii_lowercase()),
        _ => char::REPLACEMENT_CHARACTER,
    });
    characters.collect()
}

enum SubjectName {
    Dns(String),
    Ip(IpAddr),
    Email(String),
}

impl SubjectName {
    /// Interprets a CN. No constraint applies to one that is neither an address nor a DNS name.
    fn host(name: String) -> Option<Self> {
        if let Some(address) = ipv4(&name) {
            // Java takes a plain number for an address, and then does not check it.
            return name.contains('.').then_some(Self::Ip(address.into()));
        }
        if let Ok(address) = name.parse::<Ipv6Addr>() {
            return Some(Self::Ip(address.to_canonical()));
        }
        let is_dns = name.split('.').all(|label| {
            label.starts_with(|first: char| first.is_ascii_alphanumeric())
                && label
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || it == '-')
        });
        is_dns.then_some(Self::Dns(name))
    }

    fn is_replaced_by(&self, san: &GeneralName<'_>) -> bool {
        matches!(
            (self, san),
            (Self::Dns(_), GeneralName::DNSName(_)) | (Self::Ip(_), GeneralName::IPAddress(_))
        )
    }

    fn satisfies(&self, constraints: &NameConstraints) -> bool {
        let is_in_any = |subtrees: Option<&[GeneralSubtree]>| {
            let results = subtrees?.iter().filter_map(|it| self.is_within(&it.base));
            results.max()
        };
        is_in_any(constraints.permitted_subtrees.as_deref()) != Some(false)
            && is_in_any(constraints.excluded_subtrees.as_deref()) != Some(true)
    }

    /// Returns `None` if the constraint is for another type of name.
    fn is_within(&self, base: &Base) -> Option<bool> {
        Some(match (self, base) {
            (Self::Dns(name), Base::DnsName(base)) => is_in_domain(name, '.', base.as_str()),
            (Self::Email(name), Base::Rfc822Name(base)) => is_in_domain(name, '@', base.as_str()),
            (Self::Ip(address), Base::IpAddress(base)) => match address {
                IpAddr::V4(address) => is_in_subnet(&address.octets(), base.as_bytes()),
                IpAddr::V6(address) => is_in_subnet(&address.octets(), base.as_bytes()),
            },
            _ => return None,
        })
    }
}

/// Parses Java's decimal forms, in which the last number fills the remaining bytes, as in `10.1`.
fn ipv4(name: &str) -> Option<Ipv4Addr> {
    if name.len() > "255.255.255.255".len() || name.contains('+') {
        return None;
    }
    let mut parts = name.split('.');
    let mut octets = parts.next_back()?.parse::<u32>().ok()?.to_be_bytes();
    for (index, part) in parts.enumerate() {
        if index == 3 || octets[index] != 0 {
            return None;
        }
        octets[index] = part.parse().ok()?;
    }
    Some(octets.into())
}

fn is_in_domain(name: &str, separator: char, domain: &str) -> bool {
    let Some(prefix) = name.strip_suffix(domain.to_ascii_lowercase().as_str()) else {
        return false;
    };
    prefix.is_empty() || prefix.ends_with(separator) || domain.is_empty() || domain.starts_with('.')
}

/// `subnet` is an address followed by a mask.
fn is_in_subnet(address: &[u8], subnet: &[u8]) -> bool {
    let (network, mask) = subnet.split_at(subnet.len() / 2);
    let masked = address.iter().zip(mask).map(|(byte, mask)| byte & mask);
    address.len() == mask.len() && masked.eq(network.iter().copied())
}
