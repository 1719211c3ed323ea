//! Property scopes and keys.

use std::fmt;

use super::ids::{BrokerId, NodeId};
use super::names::{Principal, ResourceName};
use super::rejection::{Rejection, RejectionCode};
use super::wire::{DecodeError, Wire, malformed, wire_struct};

/// The name that selects the defaults for all brokers or all users.
const DEFAULT: &str = "default";

/// The resource that a property belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// A broker, or the defaults for all brokers and topics if `None`.
    Broker(Option<BrokerId>),
    /// A user, or the defaults for all users if `None`.
    User(Option<Principal>),
    /// A Kafka consumer, share or streams group. The group does not need to exist.
    Group(ResourceName),
    /// A Kafka client metrics subscription.
    ClientMetrics(ResourceName),
    /// Kafka's ACLs.
    Acls,
    /// Kafka's client quotas.
    ClientQuotas,
    /// The SCRAM credentials of Kafka users. Every value is sensitive.
    ScramCredentials,
    /// Kafka's delegation tokens.
    DelegationTokens,
    /// A quorum member's registration.
    Controller(NodeId),
    /// The Kafka voters, the base of their IDs, the lost offsets and the holds.
    Kafka,
    /// What must be restored after replica moves.
    Undo,
    /// The levels of Kafka's features.
    KafkaFeatures,
    /// The demotions, with one row per demoted broker.
    Demotions,
    /// The cordons, with one row per cordoned broker.
    Cordons,
    /// The move jobs, with their pending and running moves.
    MoveJobs,
    /// The topic policies, with one row per pattern.
    TopicPolicies,
    /// The feature flags, with one row per enabled flag. This scope must sort last.
    Flags,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PropertyKey {
    pub scope: Scope,
    pub name: String,
}

wire_struct! { PropertyKey = PropertyKey { scope, name } }

impl Scope {
    /// Parses `brokers/1`, `brokers/default`, `users/NAME`, `users/default`, `groups/NAME`,
    /// `client-metrics/NAME`, `acls`, `client-quotas`, `scram-credentials`, `delegation-tokens`,
    /// `controllers/1`, `kafka`, `undo`, `kafka-features`, `demotions`, `cordons`, `move-jobs`,
    /// `topic-policies` or `flags`.
    ///
    /// # Errors
    /// Returns `INVALID_REQUEST` on field `name` or `principal`.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let invalid =
            |value: &str, rule| Rejection::new(RejectionCode::InvalidRequest, "name", value, rule);
        match text.split_once('/') {
            Some(("brokers", DEFAULT)) => Ok(Self::Broker(None)),
            Some(("brokers", id)) => match id.parse() {
                Ok(id) => Ok(Self::Broker(Some(BrokerId(id)))),
                Err(_) => Err(invalid(id, "must be a broker ID or 'default'")),
            },
            Some(("users", DEFAULT)) => Ok(Self::User(None)),
            Some(("users", name)) => Ok(Self::User(Some(Principal::parse(name)?))),
            Some(("groups", name)) => ResourceName::parse(name).map(Self::Group),
            Some(("client-metrics", name)) => ResourceName::parse(name).map(Self::ClientMetrics),
            Some(("controllers", id)) => match id.parse() {
                Ok(id) => Ok(Self::Controller(NodeId(id))),
                Err(_) => Err(invalid(id, "must be a node ID")),
            },
            None if text == "acls" => Ok(Self::Acls),
            None if text == "client-quotas" => Ok(Self::ClientQuotas),
            None if text == "scram-credentials" => Ok(Self::ScramCredentials),
            None if text == "delegation-tokens" => Ok(Self::DelegationTokens),
            None if text == "undo" => Ok(Self::Undo),
            None if text == "kafka" => Ok(Self::Kafka),
            None if text == "kafka-features" => Ok(Self::KafkaFeatures),
            None if text == "demotions" => Ok(Self::Demotions),
            None if text == "cordons" => Ok(Self::Cordons),
            None if text == "move-jobs" => Ok(Self::MoveJobs),
            None if text == "topic-policies" => Ok(Self::TopicPolicies),
            None if text == "flags" => Ok(Self::Flags),
            _ => Err(invalid(
                text,
                "must be a resource such as brokers/ID, users/NAME or groups/NAME",
            )),
        }
    }

    /// Returns the key for `name` in this scope.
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
            Self::Group(name) => write!(f, "groups/{name}"),
            Self::ClientMetrics(name) => write!(f, "client-metrics/{name}"),
            Self::Acls => f.write_str("acls"),
            Self::ClientQuotas => f.write_str("client-quotas"),
            Self::ScramCredentials => f.write_str("scram-credentials"),
            Self::DelegationTokens => f.write_str("delegation-tokens"),
            Self::Controller(id) => write!(f, "controllers/{id}"),
            Self::Undo => f.write_str("undo"),
            Self::Kafka => f.write_str("kafka"),
            Self::KafkaFeatures => f.write_str("kafka-features"),
            Self::Demotions => f.write_str("demotions"),
            Self::Cordons => f.write_str("cordons"),
            Self::MoveJobs => f.write_str("move-jobs"),
            Self::TopicPolicies => f.write_str("topic-policies"),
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
