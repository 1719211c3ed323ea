//! Matches the host of an ACL against a client's address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Whether `host` is `*`, the address in any spelling, or a CIDR block that contains the address.
pub(super) fn matches(host: &str, address: IpAddr) -> bool {
    // Java treats an IPv4-mapped address as IPv4.
    match (host.split_once('/'), address.to_canonical()) {
        (None, address) => host == "*" || parse(host) == Some(address),
        (Some((network, bits)), IpAddr::V4(address)) => in_v4(network, bits, address) == Some(true),
        (Some((network, bits)), IpAddr::V6(address)) => in_v6(network, bits, address) == Some(true),
    }
}

/// Whether `host` is a valid CIDR block.
pub(crate) fn is_subnet(host: &str) -> bool {
    host.split_once('/').is_some_and(|(network, bits)| {
        in_v4(network, bits, Ipv4Addr::LOCALHOST).is_some()
            || in_v6(network, bits, Ipv6Addr::LOCALHOST).is_some()
    })
}

fn parse(host: &str) -> Option<IpAddr> {
    let address = host.parse().ok().or_else(|| parse_v6(host).map(IpAddr::V6));
    address.map(|address| address.to_canonical())
}

/// Kafka accepts brackets, a zone and extra leading zeros.
fn parse_v6(text: &str) -> Option<Ipv6Addr> {
    let text = text.trim_matches(['[', ']']).split('%').next()?;
    let groups = text.split(':').map(|group| {
        u16::from_str_radix(group, 16).map_or_else(|_| group.to_owned(), |it| format!("{it:x}"))
    });
    groups.collect::<Vec<_>>().join(":").parse().ok()
}

/// Returns `None` if the block is invalid. Unlike Rust, Kafka accepts leading zeros.
fn in_v4(network: &str, bits: &str, address: Ipv4Addr) -> Option<bool> {
    let number = |text: &str| {
        let is_digits = text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse::<u8>().ok().filter(|_| is_digits)
    };
    let octets: Vec<u8> = network.split('.').map(number).collect::<Option<_>>()?;
    let network = u32::from_be_bytes(octets.try_into().ok()?);
    let bits = u32::from(number(bits).filter(|bits| *bits <= 32)?);
    // Kafka counts 0.0.0.0 as outside every block.
    Some(!address.is_unspecified() && (network ^ address.to_bits()).leading_zeros() >= bits)
}

/// Returns `None` if the block is invalid.
fn in_v6(network: &str, bits: &str, address: Ipv6Addr) -> Option<bool> {
    let network = parse_v6(network)?;
    let bits = bits.parse::<u32>().ok().filter(|bits| *bits <= 128)?;
    let shared = (network.to_bits() ^ address.to_bits()).leading_zeros();
    network.to_ipv4_mapped().is_none().then_some(shared >= bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(cases: &[(&str, &str, bool)]) {
        for (address, host, expected) in cases {
            let found = matches(host, address.parse().unwrap());
            assert_eq!(found, *expected, "{address} in {host}");
        }
    }

    #[test]
    fn plain_host_matches_its_address_in_any_spelling() {
        check(&[
            ("10.0.0.1", "*", true),
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.10", "10.0.0.1", false),
            ("::ffff:10.0.0.1", "10.0.0.1", true),
            ("127.0.0.1", "localhost", false),
            ("::1", "::1", true),
            ("::1", "::2", false),
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("10.0.0.1", "::10.0.0.1", false),
            ("2001:db8::1", "2001:db8::1", true),
            ("2001:db8::1", "[2001:0db8::0001]", true),
            ("::1", "0:0:0:0:0:0:0:1", true),
            ("2001:db8::1", "2001:db8:0:0:0:0:0:1", true),
            ("2001:db8::1", "2001:DB8:0:0:0:0:0:1", true),
        ]);
    }

    /// The expected values are the results of Kafka 4.4.0.
    #[test]
    fn cidr_block_matches_as_in_kafka() {
        check(&[
            ("0.0.0.0", "0.0.0.0/0", false),
            ("1.2.3.4", "0.0.0.0/0", true),
            ("10.0.0.0", "10.0.0.0/8", true),
            ("10.255.255.255", "10.1.2.3/8", true),
            ("10.0.0.1", "010.0.0.0/08", true),
            ("10.0.0.1", "10.0.0.1/32", true),
            ("10.0.0.1", "10.0.0.1/33", false),
            ("10.0.0.1", "10.0.0.0/+8", false),
            ("10.0.0.1", "::/0", false),
            ("10.0.0.1", "::ffff:10.0.0.0/104", false),
            ("::1", "0.0.0.0/0", false),
            ("::1", "::/0", true),
            ("::", "::/0", true),
            ("::1", "::ffff:0:0/8", false),
            ("2001:db8::1", "2001:DB8::5/32", true),
            ("2001:db8::1", "[2001:db8::]/32", true),
            ("2001:db8::1", "2001:db8::/+32", true),
            ("2001:db8::1", "2001:db8::%1/32", true),
            ("2001:db8::1", "2001:00db8::/32", true),
        ]);
    }

    #[test]
    fn cidr_block_ends_at_its_prefix_length() {
        check(&[
            ("10.0.0.127", "10.0.0.0/25", true),
            ("10.0.0.128", "10.0.0.0/25", false),
            ("2001:db8:7fff::", "2001:db8::/33", true),
            ("2001:db8:8000::", "2001:db8::/33", false),
        ]);
    }
}
