//! User-supplied names. Each type is validated on construction, so its values are always valid.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

use super::rejection::{Rejection, RejectionCode};
use super::wire::{DecodeError, Wire, malformed, wire_list};

/// Matches Kafka's `Topic.MAX_NAME_LENGTH`.
const TOPIC_NAME_LENGTH_MAX: usize = 249;
const CLUSTER_ID_LENGTH_MAX: usize = 64;
/// Measured in bytes.
const PRINCIPAL_LENGTH_MAX: usize = 255;
const IDEMPOTENCY_KEY_LENGTH_MAX: usize = 255;
/// The limit from RFC 1123.
const HOST_LENGTH_MAX: usize = 253;
/// Measured in bytes.
const RACK_LENGTH_MAX: usize = 249;
/// Applies to listener names and feature flag names.
const LABEL_LENGTH_MAX: usize = 64;
/// Measured in bytes.
const APP_ID_LENGTH_MAX: usize = 249;
/// Measured in bytes.
const RESOURCE_NAME_LENGTH_MAX: usize = 255;
/// The security protocols that Kafka defines.
const SECURITY_PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Defines a validated string type that is cheap to clone.
macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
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
    /// The immutable ID of a DMQ cluster: 1 to 64 characters from `[A-Za-z0-9_-]`. The last one or
    /// two may be Base64 padding, which Koperator generated.
    ClusterId
}
name! {
    /// A valid Kafka topic name: 1 to 249 characters from `[A-Za-z0-9._-]`, other than `.` and
    /// `..`.
    TopicName
}
name! {
    /// The authenticated sender of a request: 1 to 255 bytes with no control characters.
    Principal
}
name! {
    /// A client's `Idempotency-Key`: 1 to 255 visible ASCII characters.
    IdempotencyKey
}
name! {
    /// A broker's advertised host name or IP address: 1 to 253 characters from
    /// `[A-Za-z0-9.:_%[]-]`.
    Host
}
name! {
    /// A broker's rack: 1 to 249 bytes with no control characters.
    Rack
}
name! {
    /// A listener name: 1 to 64 characters from `[A-Z0-9._-]`.
    ListenerName
}
name! {
    /// The Kafka name of a listener's security protocol.
    SecurityProtocol
}
name! {
    /// A feature flag name: 1 to 64 characters from `[a-z0-9._-]`.
    FlagName
}
name! {
    /// The ID of a consuming application: 1 to 249 bytes with no control characters.
    AppId
}
name! {
    /// The name of a Kafka group or client metrics subscription: 1 to 255 bytes with no control
    /// characters.
    ResourceName
}

wire_list!(FlagName);

impl ClusterId {
    /// Parses a cluster ID.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `clusterId`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
        let padded = text.strip_suffix("==").or(text.strip_suffix('='));
        let unpadded = padded.unwrap_or(text);
        let fits = fits(text, CLUSTER_ID_LENGTH_MAX)
            && !unpadded.is_empty()
            && unpadded.chars().all(allowed);
        accept_if(
            text,
            fits,
            RejectionCode::InvalidRequest,
            "clusterId",
            "must be 1 to 64 characters from [A-Za-z0-9_-], optionally ending in = or ==",
        )
        .map(Self)
    }

    /// Whether it ends in `=`, which a node below feature level 7 fails to decode.
    pub(crate) fn is_padded(&self) -> bool {
        self.0.ends_with('=')
    }
}

/// Allows maps keyed by topic name to be searched with a `&str`. Both types have the same ordering.
impl Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl TopicName {
    /// Parses a topic name.
    ///
    /// # Errors
    /// Returns `INVALID_TOPIC` on field `topicName`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let fits = fits(text, TOPIC_NAME_LENGTH_MAX)
            && text.chars().all(allowed)
            && !matches!(text, "." | "..");
        let rule = "must be 1 to 249 characters from [a-zA-Z0-9._-], and not \".\" or \"..\"";
        accept_if(text, fits, RejectionCode::InvalidTopic, "topicName", rule).map(Self)
    }

    /// Whether Kafka's coordinators keep their state in this topic.
    pub fn is_internal(&self) -> bool {
        matches!(
            self.as_str(),
            "__consumer_offsets" | "__transaction_state" | "__share_group_state"
        )
    }

    /// Returns the name with `.` replaced by `_`, as it appears in Kafka's metric names. This form
    /// must be unique across topics.
    pub fn collision_form(&self) -> String {
        self.0.replace('.', "_")
    }

    /// Whether a different name could have the same [`Self::collision_form`].
    pub fn can_collide(&self) -> bool {
        self.0.contains(['.', '_'])
    }
}

impl Principal {
    /// Parses a principal.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `principal`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "must be 1 to 255 bytes with no control characters";
        let fits = fits(text, PRINCIPAL_LENGTH_MAX) && !text.chars().any(char::is_control);
        accept_if(text, fits, RejectionCode::InvalidRequest, "principal", rule).map(Self)
    }

    /// Returns the principal used for unauthenticated requests.
    pub fn anonymous() -> Self {
        Self(Arc::from("anonymous"))
    }

    /// Returns the principal used for commands that the controller proposes itself, such as fencing
    /// a broker.
    pub fn controller() -> Self {
        Self(Arc::from("controller"))
    }

    /// Returns the actor of what a broker reports about itself.
    pub(crate) fn broker(id: crate::rows::ids::BrokerId) -> Self {
        Self(Arc::from(format!("broker/{id}")))
    }

    /// Drops what the principal acts for, as in `operator/DmqTopic/orders`.
    pub(crate) fn account(&self) -> Self {
        match self.0.split_once('/') {
            Some((account, _)) => Self(Arc::from(account)),
            None => self.clone(),
        }
    }
}

impl IdempotencyKey {
    /// Parses an idempotency key.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `Idempotency-Key`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "must be 1 to 255 visible ASCII characters";
        let fits = fits(text, IDEMPOTENCY_KEY_LENGTH_MAX)
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        accept_if(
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
    /// Parses a host name or IP address.
    ///
    /// # Errors
    /// Returns `INVALID_REGISTRATION` on field `host`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let allowed = |c: char| {
            c.is_ascii_alphanumeric() || matches!(c, '.' | ':' | '_' | '%' | '[' | ']' | '-')
        };
        let rule =
            "must be a host name or IP address (1 to 253 characters from [A-Za-z0-9.:_%[]-])";
        let fits = fits(text, HOST_LENGTH_MAX) && text.chars().all(allowed);
        accept_if(text, fits, RejectionCode::InvalidRegistration, "host", rule).map(Self)
    }
}

impl Rack {
    /// Parses a rack name.
    ///
    /// # Errors
    /// Returns `INVALID_REGISTRATION` on field `rack`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "must be 1 to 249 bytes with no control characters";
        let fits = fits(text, RACK_LENGTH_MAX) && !text.chars().any(char::is_control);
        accept_if(text, fits, RejectionCode::InvalidRegistration, "rack", rule).map(Self)
    }
}

impl ListenerName {
    /// Parses a listener name and converts it to upper case.
    ///
    /// # Errors
    /// Returns `INVALID_REGISTRATION` on field `listeners.name`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let code = RejectionCode::InvalidRegistration;
        label(&text.to_ascii_uppercase(), code, "listeners.name").map(Self)
    }
}

impl SecurityProtocol {
    /// Parses a security protocol name, ignoring case.
    ///
    /// # Errors
    /// Returns `INVALID_REGISTRATION` on field `listeners.securityProtocol`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let text = text.to_ascii_uppercase();
        let rule = format!("must be one of {}", SECURITY_PROTOCOLS.join(", "));
        let (code, field) = (
            RejectionCode::InvalidRegistration,
            "listeners.securityProtocol",
        );
        accept_if(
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
    /// Parses a flag name and converts it to lower case.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `flags`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let code = RejectionCode::InvalidRequest;
        label(&text.to_ascii_lowercase(), code, "flags").map(Self)
    }
}

impl ResourceName {
    /// Parses the name of a group or subscription.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `name`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "must be 1 to 255 bytes with no control characters";
        let fits = fits(text, RESOURCE_NAME_LENGTH_MAX) && !text.chars().any(char::is_control);
        accept_if(text, fits, RejectionCode::InvalidRequest, "name", rule).map(Self)
    }
}

impl AppId {
    /// Parses an application ID.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `appId`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let rule = "must be 1 to 249 bytes with no control characters";
        let fits = fits(text, APP_ID_LENGTH_MAX) && !text.chars().any(char::is_control);
        accept_if(text, fits, RejectionCode::InvalidRequest, "appId", rule).map(Self)
    }
}

fn label(text: &str, code: RejectionCode, field: &str) -> Result<Arc<str>, Rejection> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let fits = fits(text, LABEL_LENGTH_MAX) && text.chars().all(allowed);
    accept_if(
        text,
        fits,
        code,
        field,
        "must be 1 to 64 characters from [A-Za-z0-9._-]",
    )
}

fn fits(text: &str, length_max: usize) -> bool {
    !text.is_empty() && text.len() <= length_max
}

fn accept_if(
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
