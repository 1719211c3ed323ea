//! Parses the properties that store Kafka's state. The image accepts a row only if it parses.

use std::ops::Range;
use std::sync::Arc;

use super::elections::{COMPARISON_WORKED, LOG_COMPARISON, UNCLEAN_ELECTIONS, UncleanElections};
use super::holds::{self, HOLDS, UNCHECKED};
use super::properties::{
    ABANDONED_OFFSETS, BROKER_MIN_ISR, BrokerMinimums, INTACT, LOST_OFFSETS, REMOVAL_PREFIX,
    SERVED, parse_minimums, parse_offsets, parse_removal, parse_served,
};
use super::replica_rows::{CEILINGS, GAPS};
use super::voters::{self, ID_BASE, VOTERS};
use super::{Acl, DelegationToken, Hold, Quota, ScramCredential, Voter, features};
use crate::rows::ceilings::Ceiling;
use crate::rows::ids::{BrokerId, DirectoryId};
use crate::rows::partition::ReplicaKey;
use crate::rows::property::Property;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::{PropertyKey, Scope};
use crate::rows::undo::Undo;

/// The content of a property that stores Kafka's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KafkaValue {
    Acl(Acl),
    Quota(Quota),
    Credential(ScramCredential),
    Token(DelegationToken),
    /// A feature's name, and its level, which is above 0.
    Feature(&'static str, i16),
    /// The number that is added to a node ID to get its Kafka ID.
    IdBase(i32),
    /// The voters with their Kafka IDs, in ID order.
    Voters(Arc<[(i32, Voter)]>),
    LostOffsets(Arc<[Range<u64>]>),
    AbandonedOffsets(Arc<[Range<u64>]>),
    Holds(Arc<[Hold]>),
    BrokerMinIsr(Arc<BrokerMinimums>),
    /// In ID order.
    Unchecked(Arc<[BrokerId]>),
    LogComparison,
    ComparisonWorked,
    Ceiling(ReplicaKey, Ceiling),
    Gap(ReplicaKey, u64),
    UncleanElections(Arc<UncleanElections>),
    /// In ID order.
    Served(Arc<[DirectoryId]>),
    /// The end offset of the last entry that removed a replica from the broker.
    RemovalOffset(BrokerId, u64),
    /// The brokers that cannot have dropped a SCRAM credential, in ID order.
    IntactCredentials(Arc<[BrokerId]>),
}

/// A property that does not have the format of its scope. The value is omitted, because it may be
/// sensitive.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the row {:?} in {} has an invalid name or value", .0.name, .0.scope)]
pub struct MalformedRow(pub PropertyKey);

impl From<MalformedRow> for Rejection {
    fn from(MalformedRow(key): MalformedRow) -> Self {
        let rule = format!("it cannot be stored in {}", key.scope);
        Self::new(RejectionCode::InvalidRequest, "name", key.name, &rule)
    }
}

impl KafkaValue {
    /// Parses a property, or returns `None` if its scope does not store Kafka's state.
    ///
    /// # Errors
    /// Fails if no command could have written the row in this format.
    pub fn parse(row: &Property) -> Result<Option<Self>, MalformedRow> {
        let Property { scope, name, value } = row;
        let parsed = match (scope, name.as_str()) {
            (Scope::Acls, _) => Acl::from_property(row).map(Self::Acl),
            (Scope::ClientQuotas, _) => Quota::from_property(row).map(Self::Quota),
            (Scope::ScramCredentials, _) => {
                ScramCredential::from_property(row).map(Self::Credential)
            }
            (Scope::DelegationTokens, _) => DelegationToken::from_property(row).map(Self::Token),
            (Scope::KafkaFeatures, _) => {
                features::parse(name, value).map(|(name, level)| Self::Feature(name, level))
            }
            (Scope::Kafka, ID_BASE) => voters::parse_base(value).map(Self::IdBase),
            (Scope::Kafka, VOTERS) => voters::parse(value).map(Self::Voters),
            (Scope::Kafka, LOST_OFFSETS) => parse_offsets(value).map(Self::LostOffsets),
            (Scope::Kafka, ABANDONED_OFFSETS) => parse_offsets(value).map(Self::AbandonedOffsets),
            (Scope::Kafka, HOLDS) => holds::parse(value).map(Self::Holds),
            (Scope::Kafka, UNCHECKED) => holds::parse_brokers(value).map(Self::Unchecked),
            (Scope::Kafka, BROKER_MIN_ISR) => parse_minimums(value).map(Self::BrokerMinIsr),
            (Scope::Kafka, SERVED) => parse_served(value).map(Self::Served),
            (Scope::Kafka, LOG_COMPARISON) => (value == "true").then_some(Self::LogComparison),
            (Scope::Kafka, UNCLEAN_ELECTIONS) => {
                UncleanElections::parse(value).map(|it| Self::UncleanElections(Arc::new(it)))
            }
            (Scope::Kafka, COMPARISON_WORKED) => {
                (value == "true").then_some(Self::ComparisonWorked)
            }
            (Scope::Kafka, INTACT) => holds::parse_brokers(value).map(Self::IntactCredentials),
            (Scope::Kafka, _) if name.starts_with(REMOVAL_PREFIX) => {
                let parsed = parse_removal(name, value);
                parsed.map(|(broker, end)| Self::RemovalOffset(broker, end))
            }
            (Scope::Kafka, _) if let Some(replica) = CEILINGS.parse(name) => {
                Ceiling::parse(value).map(|ceiling| Self::Ceiling(replica, ceiling))
            }
            (Scope::Kafka, _) if let Some(replica) = GAPS.parse(name) => {
                value.parse().ok().map(|offset| Self::Gap(replica, offset))
            }
            (Scope::Kafka, _) => None,
            (Scope::Undo, _) if Undo::parse(name, value).is_none() => None,
            _ => return Ok(None),
        };
        parsed.map(Some).ok_or_else(|| MalformedRow(row.key()))
    }
}
