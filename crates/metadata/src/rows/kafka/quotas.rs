//! Kafka's client quotas, which brokers and the Kafka listener enforce. They are unrelated to an
//! account's REST quota.
//!
//! Each one is a property in [`Scope::ClientQuotas`]. Its name holds the user, the client ID, the
//! IP address and the quota's name. The first three are empty if the entity lacks that part, `*`
//! for the default, and otherwise `=` followed by the name.

use std::fmt;

use core::net::IpAddr;

use super::property_codec::{self, invalid};
use crate::rows::property::Property;
use crate::rows::rejection::Rejection;
use crate::rows::scope::{PropertyKey, Scope};
use crate::rows::wire::{DecodeError, Wire, message, present};

/// Enough for the decimal form of any double.
const VALUE_LENGTH_MAX: usize = 400;
/// The largest 64-bit integer, as it is printed after rounding to a double.
const LONG_MAX: u64 = 9_223_372_036_854_776_000;
const INT_MAX: u64 = 2_147_483_647;
/// The largest decimal places that Kafka ignores in a whole number.
const ROUNDING_ERROR_MAX: &str = "000001";

/// A quota's name, and its maximum if it must be a whole number.
type QuotaSpec = (&'static str, Option<u64>);

const CLIENT_QUOTAS: &[QuotaSpec] = &[
    ("consumer_byte_rate", Some(LONG_MAX)),
    ("controller_mutation_rate", None),
    ("producer_byte_rate", Some(LONG_MAX)),
    ("request_percentage", None),
];
const IP_QUOTAS: &[QuotaSpec] = &[("connection_creation_rate", Some(INT_MAX))];

/// One part of a [`QuotaEntity`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityName {
    /// Every user, client ID or address that has no quota of its own.
    Default,
    Named(String),
}

/// The clients that a quota applies to: a user, a client ID, both, or an IP address.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    pub user: Option<EntityName>,
    pub client_id: Option<EntityName>,
    pub ip: Option<EntityName>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaKey {
    pub entity: QuotaEntity,
    /// Kafka's name for the quota, such as `producer_byte_rate`.
    pub name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quota {
    pub key: QuotaKey,
    /// A positive decimal number as `f64` displays it, because this crate has no floating point.
    pub value: String,
}

impl EntityName {
    /// Returns the name, or `None` for the default.
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Default => None,
            Self::Named(name) => Some(name),
        }
    }

    fn to_field(&self) -> String {
        self.name()
            .map_or_else(|| "*".to_owned(), |name| format!("={name}"))
    }

    fn from_field(field: &str) -> Option<Self> {
        match field.strip_prefix('=') {
            Some(name) => Some(Self::Named(name.to_owned())),
            None => (field == "*").then_some(Self::Default),
        }
    }
}

impl QuotaEntity {
    /// Iterates over the parts that are present, with Kafka's names for their types.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &EntityName)> {
        let all = [
            ("user", &self.user),
            ("client-id", &self.client_id),
            ("ip", &self.ip),
        ];
        all.into_iter()
            .filter_map(|(kind, name)| Some((kind, name.as_ref()?)))
    }

    /// Checks that the entity may have quotas.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `entity`, `user`, `client-id` or `ip`.
    pub fn check(&self) -> Result<(), Rejection> {
        let has_client = self.user.is_some() || self.client_id.is_some();
        if has_client == self.ip.is_some() {
            let rule = "must be a user, a client ID, both of these, or only an IP address";
            return Err(invalid("entity", self, rule));
        }
        for (kind, name) in self.parts() {
            if let Some(name) = name.name() {
                property_codec::check_name(kind, name)?;
            }
        }
        // A broker that fails to resolve a host name skips its remaining quota changes.
        match self.ip.as_ref().and_then(EntityName::name) {
            Some(ip) if ip.parse::<IpAddr>().is_err() => {
                let rule = "must be an IPv4 or IPv6 address; host names are not supported";
                Err(invalid("ip", ip, rule))
            }
            _ => Ok(()),
        }
    }
}

/// Prints a single line, with the names quoted and escaped.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |(kind, name): (&str, &EntityName)| match name {
            EntityName::Default => format!("the default {kind}"),
            EntityName::Named(name) => format!("{kind} {name:?}"),
        };
        f.write_str(&self.parts().map(part).collect::<Vec<_>>().join(" and "))
    }
}

impl QuotaKey {
    /// Returns the key of a property, or `None` if it is not a quota.
    pub fn from_key(scope: &Scope, name: &str) -> Option<Self> {
        if *scope != Scope::ClientQuotas {
            return None;
        }
        let [user, client_id, ip, name] = property_codec::split(name)?;
        let entity = QuotaEntity {
            user: EntityName::from_field(&user),
            client_id: EntityName::from_field(&client_id),
            ip: EntityName::from_field(&ip),
        };
        Some(Self { entity, name })
    }

    pub fn key(&self) -> PropertyKey {
        let entity = &self.entity;
        let [user, client_id, ip] = [&entity.user, &entity.client_id, &entity.ip]
            .map(|part| part.as_ref().map_or_default(EntityName::to_field));
        PropertyKey {
            scope: Scope::ClientQuotas,
            name: property_codec::join(&[&user, &client_id, &ip, &self.name]),
        }
    }
}

impl fmt::Display for QuotaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.name.escape_debug(), self.entity)
    }
}

impl Quota {
    /// Checks that the quota may be set.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST`, on field `key` for an unknown quota, and on a field named after
    /// the quota for an invalid value. See also [`QuotaEntity::check`].
    pub fn check(&self) -> Result<(), Rejection> {
        let QuotaKey { entity, name } = &self.key;
        entity.check()?;
        let specs = if entity.ip.is_some() {
            IP_QUOTAS
        } else {
            CLIENT_QUOTAS
        };
        let Some((_, whole_max)) = specs.iter().find(|spec| spec.0 == name.as_str()) else {
            let known: Vec<&str> = specs.iter().map(|spec| spec.0).collect();
            let rule = format!("unknown quota; this entity supports {}", known.join(", "));
            return Err(invalid("key", name, &rule));
        };
        let rule = match (positive_decimal(&self.value), *whole_max) {
            (None, _) => "must be a finite number greater than 0".to_owned(),
            (Some((whole, fraction)), Some(max)) if !is_whole_up_to(whole, fraction, max) => {
                format!("must be a whole number of at most {max}")
            }
            _ => return Ok(()),
        };
        Err(invalid(name, &self.value, &rule))
    }

    pub fn to_property(&self) -> Property {
        let (PropertyKey { scope, name }, value) = (self.key.key(), self.value.clone());
        Property { scope, name, value }
    }

    /// Reverses [`Self::to_property`]. Any other spelling is rejected, because lookups would miss it.
    pub(crate) fn from_property(row: &Property) -> Option<Self> {
        let key = QuotaKey::from_key(&row.scope, &row.name)?;
        let value = row.value.clone();
        let is_valid = key.key().name == row.name && positive_decimal(&value).is_some();
        is_valid.then_some(Self { key, value })
    }
}

/// Returns the digits before and after the point, if `value` is the shortest decimal form of a
/// positive number. Equal numbers therefore have equal text.
fn positive_decimal(value: &str) -> Option<(&str, &str)> {
    let (whole, fraction) = value.split_once('.').unwrap_or((value, ""));
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let is_valid = value.len() <= VALUE_LENGTH_MAX
        && is_digits(whole)
        && is_digits(fraction)
        && !value.ends_with('.')
        && !fraction.ends_with('0')
        && match whole {
            "" => false,
            "0" => !fraction.is_empty(),
            _ => !whole.starts_with('0'),
        };
    is_valid.then_some((whole, fraction))
}

fn is_whole_up_to(whole: &str, fraction: &str, max: u64) -> bool {
    let fits = |whole: u64| whole < max || (whole == max && fraction.is_empty());
    fraction <= ROUNDING_ERROR_MAX && whole.parse().is_ok_and(fits)
}

impl Wire for EntityName {
    type Message = message::QuotaEntityName;

    fn to_message(&self) -> message::QuotaEntityName {
        let name = self.name().map(str::to_owned);
        message::QuotaEntityName { name }
    }

    fn from_message(message: message::QuotaEntityName) -> Result<Self, DecodeError> {
        Ok(message.name.map_or(Self::Default, Self::Named))
    }
}

impl Wire for QuotaEntity {
    type Message = Option<message::QuotaEntity>;

    fn to_message(&self) -> Self::Message {
        Some(message::QuotaEntity {
            user: self.user.to_message(),
            client_id: self.client_id.to_message(),
            ip: self.ip.to_message(),
        })
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let message = present("quota entity", message)?;
        Ok(Self {
            user: Wire::from_message(message.user)?,
            client_id: Wire::from_message(message.client_id)?,
            ip: Wire::from_message(message.ip)?,
        })
    }
}
