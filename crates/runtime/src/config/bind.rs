//! The addresses that a node binds its ports to.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

/// Where a node listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bind {
    /// A single address. `::` also accepts IPv4 connections.
    One(IpAddr),
    /// The IPv4 and IPv6 loopback addresses, where available.
    Loopback,
    /// All IPv4 and IPv6 addresses, where available.
    All,
}

impl Bind {
    /// Defaults to loopback for a single-machine quorum and to all addresses otherwise. A node on a
    /// loopback address other than `localhost` binds only that address, so that nodes can share
    /// port numbers.
    pub(super) fn default_for(own_host: &str) -> Self {
        match own_host.parse::<Ipv4Addr>() {
            Ok(ip) if ip.is_loopback() && ip != Ipv4Addr::LOCALHOST => Self::One(ip.into()),
            _ if is_loopback(own_host) => Self::Loopback,
            _ => Self::All,
        }
    }

    /// Parses `server.host`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("localhost") {
            return Some(Self::Loopback);
        }
        super::values::without_brackets(text)
            .parse()
            .ok()
            .map(Self::One)
    }

    /// Whether only local clients can connect.
    pub fn is_loopback(self) -> bool {
        match self {
            Self::One(address) => address.is_loopback(),
            Self::Loopback => true,
            Self::All => false,
        }
    }
}

impl fmt::Display for Bind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(address) => address.fmt(f),
            Self::Loopback => f.write_str("localhost"),
            Self::All => f.write_str("all addresses"),
        }
    }
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_bind_address_depends_on_the_configured_host() {
        for (host, expected) in [
            ("127.0.0.11", Bind::One([127, 0, 0, 11].into())),
            ("127.0.0.1", Bind::Loopback),
            ("::1", Bind::Loopback),
            ("LocalHost", Bind::Loopback),
            ("10.0.0.11", Bind::All),
            ("meta-1.example", Bind::All),
        ] {
            assert_eq!(Bind::default_for(host), expected, "{host}");
        }
    }
}
