//! Host names and IP addresses, as they are given on the command line and in `cluster.yaml`.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};

/// A lowercase DNS name or a canonical IP address. It needs no quoting in a path, a script or a
/// properties file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Host(String);

impl Host {
    /// Returns `host:port`, with an IPv6 address in brackets.
    pub(super) fn with(&self, port: u16) -> String {
        format!("{}:{port}", self.in_url())
    }

    pub(super) fn in_url(&self) -> String {
        if self.0.contains(':') {
            format!("[{self}]")
        } else {
            self.0.clone()
        }
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.0 == "localhost" || self.0.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let bracketed = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        if let Ok(address) = bracketed.unwrap_or(text).parse::<IpAddr>() {
            let address = address.to_canonical();
            if address.is_unspecified() || address.is_multicast() {
                return Err(format!("{address} is not the address of a host"));
            }
            return Ok(Self(address.to_string()));
        }
        // Java rejects a certificate's name that has an underscore or a final dot.
        if DnsName::try_from(text).is_err() || text.contains('_') || text.ends_with('.') {
            return Err(format!(
                "'{}' is not a host name or an IP address; ports belong in cluster.yaml",
                text.escape_debug()
            ));
        }
        Ok(Self(text.to_ascii_lowercase()))
    }
}

impl TryFrom<String> for Host {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A host with an optional node or broker ID, written as `[ID=]HOST`.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) id: Option<u32>,
    pub(super) host: Host,
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((id, host)) = text.split_once('=') else {
            let host = text.parse()?;
            return Ok(Self { id: None, host });
        };
        let id = id.trim().parse();
        Ok(Self {
            id: Some(id.map_err(|_| "the ID before `=` must be a whole number")?),
            host: host.parse()?,
        })
    }
}

/// A host to forget, written as `HOST`, `nodes/HOST` or `brokers/HOST`.
#[derive(Clone)]
pub(super) struct Removal {
    pub(super) host: Host,
    pub(super) node: bool,
    pub(super) broker: bool,
}

impl FromStr for Removal {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (node, broker) = (text.strip_prefix("nodes/"), text.strip_prefix("brokers/"));
        Ok(Self {
            host: node.or(broker).unwrap_or(text).parse()?,
            node: broker.is_none(),
            broker: node.is_none(),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn hosts_are_normalised() {
        for (text, address) in [
            ("Meta-1.Example.org", "meta-1.example.org:1"),
            ("192.0.2.1", "192.0.2.1:1"),
            ("[2001:DB8:0::1]", "[2001:db8::1]:1"),
            ("::ffff:192.0.2.1", "192.0.2.1:1"),
        ] {
            assert_eq!(text.parse::<Host>().unwrap().with(1), address);
        }
        for text in ["", "..", "a:1", "a_b", "a.", "*.a", "0.0.0.0", "1.2.3.256"] {
            assert!(text.parse::<Host>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn hosts_need_no_quoting_and_parse_again(text in r"[-aB1.:/ '$\[\]\n]{0,6}") {
            if let Ok(host) = text.parse::<Host>() {
                let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-.:".contains(&byte);
                prop_assert!(host.0.bytes().all(is_plain) && !host.0.starts_with(['-', '.']));
                prop_assert_eq!(host.in_url().parse(), Ok(host));
            }
        }
    }
}
