//! Properties, which store the configs of everything but topics, controller registration fields,
//! feature flags, cordons, move jobs and Kafka's state.

use std::fmt;

use super::config::{is_sensitive, is_unhashed};
use super::scope::{PropertyKey, Scope};
use super::wire::wire_struct;

/// A named value within a scope. Defaults are not stored.
#[derive(Clone, PartialEq, Eq)]
pub struct Property {
    pub scope: Scope,
    pub name: String,
    /// May be sensitive. Apart from the Raft log and snapshots, only [`Self::visible_value`] may be
    /// exposed outside the process.
    pub value: String,
}

wire_struct! { Property = Property { scope, name, value } }

impl Property {
    pub fn key(&self) -> PropertyKey {
        self.scope.key(&self.name)
    }

    /// Returns the value, or `None` if it is sensitive.
    pub fn visible_value(&self) -> Option<&str> {
        let is_hidden = match self.scope {
            Scope::Broker(_) => is_sensitive(&self.name),
            Scope::ScramCredentials => true,
            _ => false,
        };
        (!is_hidden).then_some(&self.value)
    }

    /// Returns the value, or nothing if the state hash excludes it.
    pub(crate) fn hashed_value(&self) -> &str {
        match self.scope {
            Scope::Broker(_) if is_unhashed(&self.name) => "",
            Scope::Broker(_) => &self.value,
            _ => self.visible_value().unwrap_or_default(),
        }
    }
}

impl fmt::Debug for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.visible_value().unwrap_or("(hidden)");
        let name = self.name.escape_debug();
        write!(f, "Property {{ {} {name}: {value:?} }}", self.scope)
    }
}
