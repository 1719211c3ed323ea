//! Names that people choose. Each type checks its rule when it is made, so a value is always valid.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

use crate::rejection::{Rejection, RejectionCode};
use crate::wire::{DecodeError, Wire, malformed, wire_list};

/// Longest topic name, in characters (Kafka's `Topic.MAX_NAME_LENGTH`).
const TOPIC_NAME_LENGTH_MAX: usize = 249;
/// Longest cluster id, in characters.
const CLUSTER_ID_LENGTH_MAX: usize = 64;
/// Longest principal, in bytes.
const PRINCIPAL_LENGTH_MAX: usize = 255;
/// Longest idempotency key, in characters.
const IDEMPOTENCY_KEY_LENGTH_MAX: usize = 255;
/// Longest host name, in characters (RFC 1123).
const HOST_LENGTH_MAX: usize = 253;
/// Longest rack name, in bytes.
const RACK_LENGTH_MAX: usize = 249;
/// Longest name of a listener or of a feature flag, in characters.
const LABEL_LENGTH_MAX: usize = 64;
/// Longest id of an application, in bytes.
const APP_ID_LENGTH_MAX: usize = 249;
/// Kafka's security protocols.
const SECURITY_PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Defines a checked string that is cheap to clone.
macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// The characters of the name.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl std::str::FromStr for $name {
            type Err = Rejection;

            fn from_str(text: &str) -> Result<Self, Rejection> {
                Self::parse(text)
            }
        }

        impl Wire for $name {
            type Message = String;

            fn to_message(&self) -> String {
                self.as_str().to_owned()
            }

            fn from_message(text: String) -> Result<Self, DecodeError> {
                Self::parse(&text).map_err(|rejection| malformed("name", rejection.message))
            }
        }
    };
}

name! {
    /// Name of a DMQ cluster: 1 to 64 of `[A-Za-z0-9_-]`. Never changes.
    ClusterId
}
name! {
    /// Name of a topic by Kafka's rules: 1 to 249 of `[A-Za-z0-9._-]`, neither `.` nor `..`.
    TopicName
}
name! {
    /// The sender of a request, as authentication names it: 1 to 255 bytes without control characters.
    Principal
}
name! {
    /// A client's `Idempotency-Key`: 1 to 255 visible ASCII characters.
    IdempotencyKey
}
name! {
    /// Host name or IP address that a broker advertises: 1 to 253 of `[A-Za-z0-9.:_%[]-]`.
    Host
}
name! {
    /// Rack of a broker: 1 to 249 bytes without control characters.
    Rack
}
name! {
    /// Name of a broker's listener: 1 to 64 of `[A-Z0-9._-]`.
    ListenerName
}
name! {
    /// Security protocol of a listener, by Kafka's name.
    SecurityProtocol
}
name! {
    /// Name of a feature flag: 1 to 64 of `[a-z0-9._-]`.
    FlagName
}
name! {
    /// Id of an application that consumes a topic: 1 to 249 bytes without control characters.
    AppId
}

wire_list!(FlagName);

impl ClusterId {
    /// Checks a cluster id.
    ///
    /// # Errors
    /// `INVALID_REQUEST` on field `clusterId`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
        let fits = fits(text, CLUSTER_ID_LENGTH_MAX) && text.chars().all(allowed);
        take(
            text,
            fits,
            RejectionCode::InvalidRequest,
            "clusterId",
            "1 to 64 of [A-Za-z0-9_-]",
        )
        .map(Self)
    }
}

/// A map by name can be searched with any text, because names sort as their text does.
impl Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl TopicName {
    /// Checks a topic name.
    ///
    /// # Errors
    /// `INVALID_TOPIC` on field `topicName`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let fits = fits(text, TOPIC_NAME_LENGTH_MAX)
            && text.chars().all(allowed)
            && !matches!(text, "." | "..");
        let rule = "1 to 249 of [a-zA-Z0-9._-], and neither \".\" nor \"..\"";
        take(text, fits, RejectionCode::InvalidTopic, "topicName", rule).map(Self)
    }

    /// The name with `.` replaced by `_`, as in Kafka's metric names. Two topics must not share it.
    pub fn collision_form(&self) -> String {
        self.0.replace('.', "_")
    }

    /// Whether another name may have the same [`Self::collision_form`].
    pub fn can_collide(&self) -> bool {
        self.0.contains(['.', '_'])
    }
}

impl Principal {
    /// Checks a principal.
    ///
    /// # Errors
    /// `INVALID_REQUEST` on field `principal`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "1 to 255 bytes without control characters";
        let fits = fits(text, PRINCIPAL_LENGTH_MAX) && !text.chars().any(char::is_control);
        take(text, fits, RejectionCode::InvalidRequest, "principal", rule).map(Self)
    }

    /// The principal of requests without authentication.
    pub fn anonymous() -> Self {
        Self(Arc::from("anonymous"))
    }

    /// The principal of commands that the controller itself proposes: it fences and unfences brokers.
    pub fn controller() -> Self {
        Self(Arc::from("controller"))
    }
}

impl IdempotencyKey {
    /// Checks an idempotency key.
    ///
    /// # Errors
    /// `INVALID_REQUEST` on field `Idempotency-Key`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "1 to 255 visible ASCII characters";
        let fits = fits(text, IDEMPOTENCY_KEY_LENGTH_MAX)
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        take(
            text,
            fits,
            RejectionCode::InvalidRequest,
            "Idempotency-Key",
            rule,
        )
        .map(Self)
    }
}

impl Host {
    /// Checks a host name or address.
    ///
    /// # Errors
    /// `INVALID_REGISTRATION` on field `host`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let allowed = |c: char| {
            c.is_ascii_alphanumeric() || matches!(c, '.' | ':' | '_' | '%' | '[' | ']' | '-')
        };
        let rule = "a host name or IP address of 1 to 253 characters of [A-Za-z0-9.:_%[]-]";
        let fits = fits(text, HOST_LENGTH_MAX) && text.chars().all(allowed);
        take(text, fits, RejectionCode::InvalidRegistration, "host", rule).map(Self)
    }
}

impl Rack {
    /// Checks a rack name.
    ///
    /// # Errors
    /// `INVALID_REGISTRATION` on field `rack`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "1 to 249 bytes without control characters";
        let fits = fits(text, RACK_LENGTH_MAX) && !text.chars().any(char::is_control);
        take(text, fits, RejectionCode::InvalidRegistration, "rack", rule).map(Self)
    }
}

impl ListenerName {
    /// Checks the name of a listener. Letter case does not count.
    ///
    /// # Errors
    /// `INVALID_REGISTRATION` on field `listeners.name`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let code = RejectionCode::InvalidRegistration;
        label(&text.to_ascii_uppercase(), code, "listeners.name").map(Self)
    }
}

impl SecurityProtocol {
    /// Checks the name of a protocol. Letter case does not count.
    ///
    /// # Errors
    /// `INVALID_REGISTRATION` on field `listeners.securityProtocol`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let text = text.to_ascii_uppercase();
        let rule = format!("one of {}", SECURITY_PROTOCOLS.join(", "));
        let (code, field) = (
            RejectionCode::InvalidRegistration,
            "listeners.securityProtocol",
        );
        take(
            &text,
            SECURITY_PROTOCOLS.contains(&&*text),
            code,
            field,
            &rule,
        )
        .map(Self)
    }
}

impl FlagName {
    /// Checks the name of a flag. Letter case does not count.
    ///
    /// # Errors
    /// `INVALID_REQUEST` on field `flags`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let code = RejectionCode::InvalidRequest;
        label(&text.to_ascii_lowercase(), code, "flags").map(Self)
    }
}

impl AppId {
    /// Checks the id of an application.
    ///
    /// # Errors
    /// `INVALID_REQUEST` on field `appId`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "1 to 249 bytes without control characters";
        let fits = fits(text, APP_ID_LENGTH_MAX) && !text.chars().any(char::is_control);
        take(text, fits, RejectionCode::InvalidRequest, "appId", rule).map(Self)
    }
}

fn label(text: &str, code: RejectionCode, field: &str) -> Result<Arc<str>, Rejection> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let fits = fits(text, LABEL_LENGTH_MAX) && text.chars().all(allowed);
    take(text, fits, code, field, "1 to 64 of [A-Za-z0-9._-]")
}

fn fits(text: &str, length_max: usize) -> bool {
    !text.is_empty() && text.len() <= length_max
}

fn take(
    text: &str,
    fits: bool,
    code: RejectionCode,
    field: &str,
    rule: &str,
) -> Result<Arc<str>, Rejection> {
    if fits {
        Ok(Arc::from(text))
    } else {
        Err(Rejection::new(code, field, text, rule))
    }
}
