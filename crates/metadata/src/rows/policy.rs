//! Topic policies, each of which is a property in [`Scope::TopicPolicies`].

use std::fmt;

use super::names::TopicName;
use super::property::Property;
use super::rejection::{Rejection, RejectionCode};
use super::scope::Scope;
use super::topic::check_delay;
use super::wire::{wire_list, wire_struct};

/// The rules for the topics that match a pattern. A field that is `None` is inherited from the next
/// less specific policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicPolicy {
    /// A topic's name, or a prefix followed by `*`. It also identifies the policy.
    pub pattern: String,
    pub min_replicas: Option<u32>,
    pub min_insync_replicas: Option<u32>,
    pub min_retention_ms: Option<u64>,
    pub max_partitions: Option<u32>,
    /// Whether the topics keep their records: no deletion, no shorter retention and no end of
    /// compaction.
    pub protected: Option<bool>,
    /// How long a deleted topic can be undeleted.
    pub deletion_delay_ms: Option<u64>,
}

impl TopicPolicy {
    /// Returns how specifically the policy names the topic, or `None` if it does not match.
    pub(crate) fn specificity(&self, topic: &TopicName) -> Option<usize> {
        match self.pattern.strip_suffix('*') {
            Some(prefix) => topic.as_str().starts_with(prefix).then_some(prefix.len()),
            None => (topic.as_str() == self.pattern).then_some(usize::MAX),
        }
    }

    pub(crate) fn check(&self) -> Result<(), Rejection> {
        let invalid = |field, value: &str, rule| {
            Err(Rejection::new(
                RejectionCode::InvalidRequest,
                field,
                value,
                rule,
            ))
        };
        let name = self.pattern.strip_suffix('*').unwrap_or(&self.pattern);
        if self.pattern != "*" && TopicName::parse(name).is_err() {
            let rule = "must be a topic's name, or a prefix followed by one *";
            return invalid("pattern", &self.pattern, rule);
        }
        if self.to_string().is_empty() {
            return invalid(
                "pattern",
                &self.pattern,
                "the policy must set at least one field",
            );
        }
        check_delay("deletionDelayMs", self.deletion_delay_ms.unwrap_or(0))?;
        let counts = [
            ("minReplicas", self.min_replicas),
            ("minInsyncReplicas", self.min_insync_replicas),
            ("maxPartitions", self.max_partitions),
        ];
        match counts.into_iter().find(|(_, count)| *count == Some(0)) {
            Some((field, _)) => invalid(field, "0", "must be at least 1"),
            None => Ok(()),
        }
    }

    pub(crate) fn row(&self) -> Property {
        Property {
            scope: Scope::TopicPolicies,
            name: self.pattern.clone(),
            value: self.to_string(),
        }
    }

    pub(crate) fn from_row(row: &Property) -> Option<Self> {
        let mut policy = Self {
            pattern: row.name.clone(),
            ..Self::default()
        };
        for field in row.value.split(' ') {
            match field.split_once('=')? {
                ("minReplicas", value) => policy.min_replicas = Some(value.parse().ok()?),
                ("minInsyncReplicas", value) => {
                    policy.min_insync_replicas = Some(value.parse().ok()?);
                }
                ("minRetentionMs", value) => policy.min_retention_ms = Some(value.parse().ok()?),
                ("maxPartitions", value) => policy.max_partitions = Some(value.parse().ok()?),
                ("protected", value) => policy.protected = Some(value.parse().ok()?),
                ("deletionDelayMs", value) => policy.deletion_delay_ms = Some(value.parse().ok()?),
                _ => return None,
            }
        }
        Some(policy)
    }
}

/// Lists the fields that are set, as in `minReplicas=3 protected=true`. This is the stored value.
impl fmt::Display for TopicPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn field(name: &str, value: Option<impl fmt::Display>) -> Option<String> {
            value.map(|value| format!("{name}={value}"))
        }
        let fields = [
            field("minReplicas", self.min_replicas),
            field("minInsyncReplicas", self.min_insync_replicas),
            field("minRetentionMs", self.min_retention_ms),
            field("maxPartitions", self.max_partitions),
            field("protected", self.protected),
            field("deletionDelayMs", self.deletion_delay_ms),
        ];
        f.write_str(&fields.into_iter().flatten().collect::<Vec<_>>().join(" "))
    }
}

wire_struct! {
    TopicPolicy = TopicPolicy {
        pattern, min_replicas, min_insync_replicas, min_retention_ms, max_partitions, protected,
        deletion_delay_ms,
    }
}
wire_list!(TopicPolicy);
