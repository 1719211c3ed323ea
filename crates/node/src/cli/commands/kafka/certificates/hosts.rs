//! Predicts whether a broker accepts a certificate for a host. Java differs from `webpki` here: it
//! falls back to the common name, and allows more wildcards in certificates of private CAs.

use std::fmt;
use std::net::IpAddr;

use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

/// The hosts that a certificate is for.
#[derive(Default)]
pub(super) struct Names {
    dns: Vec<String>,
    addresses: Vec<IpAddr>,
}

impl Names {
    pub(super) fn of(certificate: &[u8]) -> Self {
        let mut names = Self::default();
        let Ok((_, parsed)) = parse_x509_certificate(certificate) else {
            return names;
        };
        let extension = parsed.subject_alternative_name().ok().flatten();
        for name in extension.iter().flat_map(|it| &it.value.general_names) {
            match *name {
                GeneralName::DNSName(name) => names.dns.push(name.to_owned()),
                GeneralName::IPAddress(bytes) => {
                    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                    let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                    names.addresses.extend(address);
                }
                _ => {}
            }
        }
        if names.dns.is_empty() {
            let common = parsed.subject().iter_common_name().last();
            let common = common.and_then(|name| name.as_str().ok());
            names.dns.extend(common.map(str::to_owned));
        }
        names
    }

    pub(super) fn cover(&self, host: &str) -> bool {
        if let Ok(address) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
            return self.addresses.contains(&address);
        }
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        self.dns.iter().any(|name| {
            let name = name.to_ascii_lowercase();
            let (patterns, labels) = (name.split('.'), host.split('.'));
            patterns.clone().count() == labels.clone().count()
                && patterns.zip(labels).all(|(it, label)| matches(it, label))
        })
    }
}

fn matches(pattern: &str, label: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => label
            .strip_prefix(start)
            .is_some_and(|it| it.ends_with(end)),
        None => pattern == label,
    }
}

impl fmt::Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dns = self.dns.iter().map(|name| format!("DNS:{name}"));
        let addresses = self.addresses.iter().map(|it| format!("IP:{it}"));
        let all: Vec<String> = dns.chain(addresses).collect();
        if all.is_empty() {
            return f.write_str("has no host names");
        }
        write!(f, "only {}", all.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::Names;

    #[test]
    fn host_is_matched_as_in_java() {
        for (common, alternative, host, is_covered) in [
            ("meta-1", "", "META-1", true),
            ("meta-1", "10.0.0.1", "meta-1", true),
            ("meta-1", "other", "meta-1", false),
            ("10.0.0.1", "", "10.0.0.1", false),
            ("", "10.0.0.1", "10.0.0.1", true),
            ("", "::1", "[0::1]", true),
            ("", "*.shop.test", "meta-1.shop.test", true),
            ("", "*.shop.test", "a.meta-1.shop.test", false),
            ("", "*.shop.test", "shop.test", false),
            ("", "meta-*.shop.test", "meta-1.shop.test", true),
            ("", "meta-*.shop.test", "kafka-1.shop.test", false),
        ] {
            let names: Vec<String> = alternative.split_terminator(' ').map(Into::into).collect();
            let mut params = CertificateParams::new(names).unwrap();
            params.distinguished_name.push(DnType::CommonName, common);
            let made = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            let names = Names::of(made.der());
            assert_eq!(names.cover(host), is_covered, "{host}: {names}");
        }
    }
}
