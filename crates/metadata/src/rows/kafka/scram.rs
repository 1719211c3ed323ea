//! SCRAM credentials. Each one is a property in [`Scope::ScramCredentials`], named after its user
//! and mechanism. The value is sensitive: it holds the iterations, the salt and both keys.

use std::fmt;
use std::ops::RangeInclusive;

use super::property_codec::{self, coded, invalid};
use crate::rows::property::Property;
use crate::rows::rejection::Rejection;
use crate::rows::scope::{PropertyKey, Scope};
use crate::rows::wire::{DecodeError, Wire, from_hex, message, to_hex, wire_list, wire_struct};

/// The numbers of iterations that Kafka accepts.
pub const SCRAM_ITERATIONS: RangeInclusive<u32> = 4_096..=16_384;

/// The maximum length in bytes of the salt and of each key.
const SECRET_LENGTH_MAX: usize = 1_024;

coded! {
    /// A SCRAM mechanism.
    ScramMechanism {
        Sha256 = 1 "SCRAM-SHA-256",
        Sha512 = 2 "SCRAM-SHA-512",
    }
}

/// Identifies a credential. A user can have one for each mechanism.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScramUser {
    pub name: String,
    pub mechanism: ScramMechanism,
}

/// What a server needs to verify a password (RFC 5802). It must only be sent to brokers.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub user: ScramUser,
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
    pub iterations: u32,
}

impl ScramUser {
    /// Returns the user of a property, or `None` if it is not a credential.
    pub fn from_key(scope: &Scope, name: &str) -> Option<Self> {
        if *scope != Scope::ScramCredentials {
            return None;
        }
        let [name, mechanism] = property_codec::split(name)?;
        let mechanism = ScramMechanism::from_name(&mechanism)?;
        Some(Self { name, mechanism })
    }

    pub fn key(&self) -> PropertyKey {
        PropertyKey {
            scope: Scope::ScramCredentials,
            name: property_codec::join(&[&self.name, self.mechanism.as_str()]),
        }
    }

    /// Checks that the user may have a credential.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `user`.
    pub fn check(&self) -> Result<(), Rejection> {
        property_codec::check_name("user", &self.name)
    }
}

/// Prints a single line, with the name quoted and escaped.
impl fmt::Display for ScramUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?}", self.mechanism, self.name)
    }
}

impl ScramCredential {
    /// Checks that the credential may be stored.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `user`, `iterations`, `salt`, `storedKey` or `serverKey`.
    pub fn check(&self) -> Result<(), Rejection> {
        self.user.check()?;
        if !SCRAM_ITERATIONS.contains(&self.iterations) {
            let (min, max) = SCRAM_ITERATIONS.into_inner();
            let rule = format!("must be from {min} to {max}");
            return Err(invalid("iterations", self.iterations, &rule));
        }
        for (field, secret) in [
            ("salt", &self.salt),
            ("storedKey", &self.stored_key),
            ("serverKey", &self.server_key),
        ] {
            if secret.len() > SECRET_LENGTH_MAX {
                let rule = format!("must be at most {SECRET_LENGTH_MAX} bytes");
                return Err(invalid(field, "(hidden)", &rule));
            }
        }
        Ok(())
    }

    pub fn to_property(&self) -> Property {
        let PropertyKey { scope, name } = self.user.key();
        let value = property_codec::join(&[
            &self.iterations.to_string(),
            &to_hex(&self.salt),
            &to_hex(&self.stored_key),
            &to_hex(&self.server_key),
        ]);
        Property { scope, name, value }
    }

    /// Reverses [`Self::to_property`]. Any other spelling is rejected, because lookups would miss it.
    pub(crate) fn from_property(row: &Property) -> Option<Self> {
        let [iterations, salt, stored_key, server_key] = property_codec::split(&row.value)?;
        let credential = Self {
            user: ScramUser::from_key(&row.scope, &row.name)?,
            salt: from_hex(&salt)?,
            stored_key: from_hex(&stored_key)?,
            server_key: from_hex(&server_key)?,
            iterations: iterations.parse().ok()?,
        };
        (credential.to_property() == *row).then_some(credential)
    }
}

/// Shows only the user, because `log dump` prints commands.
impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ScramCredential {{ {}: (hidden) }}", self.user)
    }
}

wire_struct! { ScramUser = ScramUser { name, mechanism } }
wire_list!(ScramUser);
wire_list!(ScramCredential);

impl Wire for ScramCredential {
    type Message = message::ScramCredential;

    fn to_message(&self) -> message::ScramCredential {
        message::ScramCredential {
            name: self.user.name.clone(),
            mechanism: self.user.mechanism.to_message(),
            salt: self.salt.clone(),
            stored_key: self.stored_key.clone(),
            server_key: self.server_key.clone(),
            iterations: self.iterations,
        }
    }

    fn from_message(message: message::ScramCredential) -> Result<Self, DecodeError> {
        Ok(Self {
            user: ScramUser {
                name: message.name,
                mechanism: ScramMechanism::from_message(message.mechanism)?,
            },
            salt: message.salt,
            stored_key: message.stored_key,
            server_key: message.server_key,
            iterations: message.iterations,
        })
    }
}
