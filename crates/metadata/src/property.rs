//! The row of a setting of brokers or users, of a field of a controller's registration, or of a feature flag.

use std::fmt;

use crate::config::is_sensitive;
use crate::scope::{PropertyKey, Scope};
use crate::wire::wire_struct;

/// A value that differs from its default.
#[derive(Clone, PartialEq, Eq)]
pub struct Property {
    /// The owner of the value.
    pub scope: Scope,
    /// Name of the setting or flag.
    pub name: String,
    /// May be sensitive: only [`Self::shown`] may leave the process, except in log and snapshots.
    pub value: String,
}

wire_struct! { Property = Property { scope, name, value } }

impl Property {
    /// The key of this row.
    pub fn key(&self) -> PropertyKey {
        self.scope.key(&self.name)
    }

    /// The value; `None` if it is sensitive.
    pub fn shown(&self) -> Option<&str> {
        let is_hidden = matches!(self.scope, Scope::Broker(_)) && is_sensitive(&self.name);
        (!is_hidden).then_some(&self.value)
    }
}

impl fmt::Debug for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.shown().unwrap_or("(hidden)");
        write!(f, "Property {{ {} {}: {value:?} }}", self.scope, self.name)
    }
}
