//! The accounts of REST.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rule::set_list;
use crate::store::SecretRef;

/// The accounts of REST.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Auth {
    /// A Secret whose key `accounts.yaml` has accounts in the form of the nodes' `auth.file`. A change restarts nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users_secret_ref: Option<SecretRef>,
    /// Roles for which the operator makes a token, in the key `token` of the Secret `<name>-<role>-token`: `broker`, `writer`, `reader`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 3), transform = set_list)]
    pub tokens: Vec<TokenRole>,
    /// Callers need an account. With `false` the tokens are only made, so that clients can get them first. A change restarts the
    /// nodes one by one.
    pub required: bool,
}

impl Default for Auth {
    fn default() -> Self {
        Self {
            users_secret_ref: None,
            tokens: Vec::new(),
            required: true,
        }
    }
}

/// The role of a token that the operator makes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum TokenRole {
    /// Any broker.
    Broker,
    /// Changes topics.
    Writer,
    /// Only reads.
    Reader,
}

impl TokenRole {
    /// The role as users write it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Broker => "broker",
            Self::Writer => "writer",
            Self::Reader => "reader",
        }
    }
}
