//! Typed accessors for the table of values. Errors include the key, the value, its origin and what
//! was expected.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use dmq_files::path;
use dmq_metadata::{ClusterId, NodeId};
use dmq_settings::table::{CLUSTER_ID, CLUSTER_NODES, ID_MAX, LOG_DIR, NODE_ID, STORE_URL};
use dmq_settings::{Kind, Setting};
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

use super::sources::{RawValue, Table};
use super::{ConfigError, NodeAddress, Origin};

/// A quorum has at most 7 voters, but the address book may also list members that are joining or
/// leaving.
const NODES_MAX: usize = 32;
/// Describes a valid cluster ID, for error messages.
pub(super) const CLUSTER_ID_RULE: &str =
    "1 to 64 characters from A-Z a-z 0-9 _ -, optionally ending in = or ==";

pub(super) struct Values<'a> {
    pub(super) table: &'a Table,
}

impl Values<'_> {
    pub(super) fn invalid(
        &self,
        key: Setting,
        value: impl std::fmt::Display,
        rule: impl Into<String>,
    ) -> ConfigError {
        let origin = self
            .table
            .get(key.path)
            .map_or(Origin::Default, |given| given.origin.clone());
        let mut value = value.to_string();
        if key.path == STORE_URL.path {
            value = dmq_store::redact(&value);
        }
        ConfigError::Invalid {
            key: key.to_string(),
            value,
            origin,
            rule: rule.into(),
        }
    }

    pub(super) fn optional(&self, key: Setting) -> Result<Option<u64>, ConfigError> {
        let Some(RawValue { value, .. }) = self.table.get(key.path) else {
            return Ok(None);
        };
        let text = display(value);
        match key.number(&text) {
            Some(number) => Ok(Some(number)),
            None => Err(self.invalid(key, text, key.rule())),
        }
    }

    pub(super) fn number(&self, key: Setting) -> Result<u64, ConfigError> {
        Ok(self
            .optional(key)?
            .unwrap_or_else(|| key.default.parse().unwrap_or(0)))
    }

    pub(super) fn signed(&self, key: Setting) -> Result<i64, ConfigError> {
        let given = self.table.get(key.path);
        let text = given.map_or_else(|| key.default.to_owned(), |given| display(&given.value));
        key.signed(&text)
            .ok_or_else(|| self.invalid(key, &text, key.rule()))
    }

    pub(super) fn millis(&self, key: Setting) -> Result<Duration, ConfigError> {
        self.number(key).map(Duration::from_millis)
    }

    /// Returns the value as a trimmed string. YAML numbers are accepted too.
    pub(super) fn text(&self, key: Setting) -> Result<Option<String>, ConfigError> {
        let Some(RawValue { value, .. }) = self.table.get(key.path) else {
            return Ok(None);
        };
        let text = display(value).trim().to_owned();
        if text.is_empty() || value.is_array() || value.is_object() {
            let rule = match key.kind {
                Kind::List(_) => key.rule(),
                _ => "a non-empty string".to_owned(),
            };
            return Err(self.invalid(key, text, rule));
        }
        Ok(Some(text))
    }

    /// Returns the items of a list, which may also be on separate lines. Skips empty items.
    pub(super) fn list(&self, key: Setting) -> Result<Vec<String>, ConfigError> {
        let text = self.text(key)?.unwrap_or_default();
        let items = text.split(|it| it == '\n' || Some(it) == key.kind.separator());
        let items = items.map(str::trim).filter(|item| !item.is_empty());
        Ok(items.map(str::to_owned).collect())
    }

    /// Parses `true` or `false`, ignoring case.
    pub(super) fn flag(&self, key: Setting) -> Result<bool, ConfigError> {
        let text = self.text(key)?.unwrap_or_else(|| key.default.to_owned());
        text.to_ascii_lowercase()
            .parse()
            .map_err(|_| self.invalid(key, text, "true or false"))
    }

    /// Returns the value as a path, with `~` expanded.
    pub(super) fn path(&self, key: Setting) -> Result<Option<PathBuf>, ConfigError> {
        let expand =
            |text: String| path::expand(&text).map_err(|rule| self.invalid(key, &text, rule));
        self.text(key)?.map(expand).transpose()
    }

    pub(super) fn cluster_id(&self) -> Result<Option<ClusterId>, ConfigError> {
        let parse = |text: String| {
            ClusterId::parse(&text).map_err(|_| self.invalid(CLUSTER_ID, text, CLUSTER_ID_RULE))
        };
        self.text(CLUSTER_ID)?.map(parse).transpose()
    }

    pub(super) fn log_dir(&self) -> Result<PathBuf, ConfigError> {
        Ok(self
            .path(LOG_DIR)?
            .unwrap_or_else(|| LOG_DIR.default.into()))
    }

    pub(super) fn nodes(&self) -> Result<Vec<NodeAddress>, ConfigError> {
        let rule = "a list of {id, host, port}, one for each node of the quorum";
        let Some(RawValue { value, .. }) = self.table.get(CLUSTER_NODES.path) else {
            return Err(ConfigError::Missing {
                key: CLUSTER_NODES.path,
                rule,
            });
        };
        let entries = match value {
            Value::Array(entries) if !entries.is_empty() && entries.len() <= NODES_MAX => entries,
            Value::Array(entries) => {
                let rule = format!("1 to {NODES_MAX} entries");
                return Err(self.invalid(
                    CLUSTER_NODES,
                    format!("{} entries", entries.len()),
                    rule,
                ));
            }
            other => return Err(self.invalid(CLUSTER_NODES, display(other), rule)),
        };
        let nodes = entries
            .iter()
            .map(|entry| self.node(entry))
            .collect::<Result<Vec<_>, _>>()?;
        self.distinct(&nodes)?;
        Ok(nodes)
    }

    fn node(&self, entry: &Value) -> Result<NodeAddress, ConfigError> {
        let broken = |rule: String| self.invalid(CLUSTER_NODES, display(entry), rule);
        let raw = Entry::deserialize(entry)
            .map_err(|error| broken(format!("each entry to be {{id, host, port}} ({error})")))?;
        let id = u32::try_from(raw.id)
            .ok()
            .filter(|id| (1..=ID_MAX).contains(&u64::from(*id)));
        let id = id.ok_or_else(|| broken(format!("`id` to be {}", NODE_ID.rule())))?;
        let port = u16::try_from(raw.port).ok().filter(|port| *port != 0);
        let port = port.ok_or_else(|| broken("`port` to be between 1 and 65535".to_owned()))?;
        let host = without_brackets(raw.host.trim());
        if !is_host(host) {
            return Err(broken(
                "`host` to be a host name or an IP address".to_owned(),
            ));
        }
        Ok(NodeAddress {
            id: NodeId(id),
            host: host.to_owned(),
            port,
        })
    }

    fn distinct(&self, nodes: &[NodeAddress]) -> Result<(), ConfigError> {
        let mut addresses = BTreeMap::new();
        let mut ids = BTreeSet::new();
        for node in nodes {
            if !ids.insert(node.id) {
                let rule = "unique node IDs";
                return Err(self.invalid(CLUSTER_NODES, format!("id {}", node.id.0), rule));
            }
            if let Some(other) = addresses.insert(node.authority().to_lowercase(), node.id) {
                let value = format!(
                    "{} of node {} and node {}",
                    node.authority(),
                    other.0,
                    node.id.0
                );
                return Err(self.invalid(CLUSTER_NODES, value, "a unique host:port for each node"));
            }
        }
        Ok(())
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    #[serde(deserialize_with = "whole")]
    id: i64,
    host: String,
    #[serde(deserialize_with = "whole")]
    port: i64,
}

/// Deserialises an integer, even if it is quoted.
fn whole<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    let text = display(&Value::deserialize(deserializer)?);
    let number = text.trim().parse();
    number.map_err(|_| D::Error::custom(format!("`{text}` is not a whole number")))
}

/// Strips the URL-style brackets from an IPv6 address, turning `[::1]` into `::1`.
pub(crate) fn without_brackets(host: &str) -> &str {
    let inner = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    inner
        .filter(|inner| inner.parse::<Ipv6Addr>().is_ok())
        .unwrap_or(host)
}

pub(crate) fn is_host(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
        || (!text.is_empty()
            && text.len() <= 253
            && text.split('.').all(|label| {
                !label.is_empty()
                    && label.len() <= 63
                    && label
                        .bytes()
                        .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
            }))
}

/// Converts a number that has already passed its range check to a narrower type.
pub(super) fn narrow<T: TryFrom<u64> + Default>(number: u64) -> T {
    T::try_from(number).unwrap_or_default()
}

/// Formats a value, without quotes around a string.
pub(super) fn display(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
