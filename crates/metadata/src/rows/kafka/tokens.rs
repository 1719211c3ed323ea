//! Delegation tokens. Each one is a property in [`Scope::DelegationTokens`], named after its ID.
//!
//! Nothing here is secret. A token's password is an HMAC of its ID, which brokers and nodes compute
//! from a key in their own configuration.

use std::fmt;

use super::property_codec::{self, invalid};
use crate::rows::ids::WallTime;
use crate::rows::property::Property;
use crate::rows::rejection::Rejection;
use crate::rows::scope::{PropertyKey, Scope};
use crate::rows::wire::wire_struct;

/// The most renewers of one token. It keeps the row within a snapshot record.
pub const RENEWERS_MAX: usize = 100;
const ID_LENGTH_MAX: usize = 255;

/// Lets a client log in to the brokers as `owner`. Principals have the form `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    pub id: String,
    pub owner: String,
    /// Who has created it.
    pub requester: String,
    pub renewers: Vec<String>,
    pub issued_at: WallTime,
    pub expires_at: WallTime,
    /// No renewal extends it beyond this.
    pub renewable_until: WallTime,
}

impl DelegationToken {
    /// Checks that the token may be stored.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `tokenId`, `renewers` or `principal`.
    pub fn check(&self) -> Result<(), Rejection> {
        property_codec::check("tokenId", &self.id, ID_LENGTH_MAX)?;
        if self.renewers.len() > RENEWERS_MAX {
            let rule = format!("a token can have at most {RENEWERS_MAX} renewers");
            return Err(invalid("renewers", self.renewers.len(), &rule));
        }
        for principal in self.renewers.iter().chain([&self.owner, &self.requester]) {
            property_codec::check_name("principal", principal)?;
            // A broker could not load its metadata.
            if !principal.contains(':') {
                return Err(invalid("principal", principal, "must be Type:name"));
            }
        }
        Ok(())
    }

    pub fn is_expired(&self, now: WallTime) -> bool {
        self.expires_at.min(self.renewable_until) < now
    }

    /// Whether `principal` may renew the token, or make it expire.
    pub fn is_managed_by(&self, principal: &str) -> bool {
        self.owner == principal || self.renewers.iter().any(|it| it == principal)
    }

    pub fn key(&self) -> PropertyKey {
        Scope::DelegationTokens.key(&self.id)
    }

    /// The value has the three times, the owner, the requester and then each renewer.
    pub fn to_property(&self) -> Property {
        let times = [self.issued_at, self.expires_at, self.renewable_until];
        let times = times.map(|time| time.0.to_string());
        let principals = [&self.owner, &self.requester].into_iter();
        let fields = times.iter().chain(principals).chain(&self.renewers);
        let value = property_codec::join(&fields.map(String::as_str).collect::<Vec<_>>());
        let PropertyKey { scope, name } = self.key();
        Property { scope, name, value }
    }

    /// Reverses [`Self::to_property`].
    pub(crate) fn from_property(row: &Property) -> Option<Self> {
        let mut fields = property_codec::fields(&row.value);
        let mut time = || fields.next()?.parse().ok().map(WallTime);
        let token = Self {
            id: row.name.clone(),
            issued_at: time()?,
            expires_at: time()?,
            renewable_until: time()?,
            owner: fields.next()?,
            requester: fields.next()?,
            renewers: fields.collect(),
        };
        (token.check().is_ok() && token.to_property() == *row).then_some(token)
    }
}

/// Prints a single line, with the owner quoted and escaped.
impl fmt::Display for DelegationToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?}", self.id.escape_debug(), self.owner)
    }
}

wire_struct! {
    DelegationToken = DelegationToken {
        id, owner, requester, renewers, issued_at, expires_at, renewable_until,
    }
}
