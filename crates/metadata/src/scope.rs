//! The owner of a property, and the key that owner and name form.

use std::fmt;

use crate::ids::{BrokerId, NodeId};
use crate::names::Principal;
use crate::rejection::{Rejection, RejectionCode};
use crate::wire::{DecodeError, Wire, malformed, wire_struct};

/// The name that stands for all brokers or all users.
const DEFAULT: &str = "default";

/// The owner of a property.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// One broker; `None`: the defaults of all brokers and topics.
    Broker(Option<BrokerId>),
    /// One user; `None`: the defaults of all users.
    User(Option<Principal>),
    /// The registration of a member of the quorum.
    Controller(NodeId),
    /// The feature flags. Each flag that is on has a row. This scope sorts last.
    Flags,
}

/// Key of a property.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PropertyKey {
    /// The owner of the value.
    pub scope: Scope,
    /// Name of the setting or flag.
    pub name: String,
}

wire_struct! { PropertyKey = PropertyKey { scope, name } }

impl Scope {
    /// Reads `brokers/1`, `brokers/default`, `users/NAME`, `users/default`, `controllers/1` or `flags`.
    ///
    /// # Errors
    /// `INVALID_REQUEST` on field `name` or `principal`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let refusal =
            |value: &str, rule| Rejection::new(RejectionCode::InvalidRequest, "name", value, rule);
        match text.split_once('/') {
            Some(("brokers", DEFAULT)) => Ok(Self::Broker(None)),
            Some(("brokers", id)) => match id.parse() {
                Ok(id) => Ok(Self::Broker(Some(BrokerId(id)))),
                Err(_) => Err(refusal(id, "the number of a broker, or default")),
            },
            Some(("users", DEFAULT)) => Ok(Self::User(None)),
            Some(("users", name)) => Ok(Self::User(Some(Principal::parse(name)?))),
            Some(("controllers", id)) => match id.parse() {
                Ok(id) => Ok(Self::Controller(NodeId(id))),
                Err(_) => Err(refusal(id, "the number of a node")),
            },
            None if text == "flags" => Ok(Self::Flags),
            _ => Err(refusal(text, "a broker, a user, a controller or the flags")),
        }
    }

    /// The key of a name in this scope.
    pub fn key(&self, name: &str) -> PropertyKey {
        PropertyKey {
            scope: self.clone(),
            name: name.to_owned(),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker(Some(id)) => write!(f, "brokers/{id}"),
            Self::Broker(None) => write!(f, "brokers/{DEFAULT}"),
            Self::User(Some(name)) => write!(f, "users/{name}"),
            Self::User(None) => write!(f, "users/{DEFAULT}"),
            Self::Controller(id) => write!(f, "controllers/{id}"),
            Self::Flags => f.write_str("flags"),
        }
    }
}

impl Wire for Scope {
    type Message = String;

    fn to_message(&self) -> String {
        self.to_string()
    }

    fn from_message(text: String) -> Result<Self, DecodeError> {
        Self::parse(&text).map_err(|rejection| malformed("scope", rejection.message))
    }
}
