//! Quarantines, which keep a sick broker out of leadership and ISRs despite its heartbeats.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Request body of `PUT /brokers/{id}/quarantine`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct QuarantineRequest {
    /// The reason, which every reader can see. One line of at most 512 bytes.
    pub reason: Option<String>,
}

/// Response to `PUT /brokers/{id}/quarantine`, assessed just before the write. The lists are
/// complete and disjoint, and have names such as `orders-3`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct QuarantineImpact {
    /// Broker ID.
    pub broker_id: u32,
    /// Number of partitions that get another leader.
    pub moved_leaders: u32,
    /// The partitions that cannot spare the broker, and keep it as their leader or in their ISR.
    pub kept_partitions: Vec<String>,
    /// The partitions that fall or stay below their minimum ISR without the broker.
    pub under_min_isr_partitions: Vec<String>,
    /// The partitions that are already below their minimum ISR, but can recover without the broker.
    pub lagging_partitions: Vec<String>,
}

/// A broker that is quarantined or on probation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BrokerQuarantine {
    /// Broker ID.
    pub broker_id: u32,
    /// What the broker may do.
    pub stage: QuarantineStage,
    /// Whether the controller imposed it, and will therefore end it.
    pub is_automatic: bool,
    /// The controller's evidence, or the administrator's reason. May be empty.
    pub reason: String,
    /// When this stage started, in Unix milliseconds.
    pub since_ms: i64,
    /// Number of recent relapses. Each delays the automatic release.
    pub strikes: u32,
}

/// The stage of a quarantine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[non_exhaustive]
pub enum QuarantineStage {
    /// The broker serves only the partitions that cannot spare it.
    #[default]
    Quarantined,
    /// The broker joins ISRs, but is the last choice in elections.
    Probation,
    /// A stage that this client does not know.
    #[serde(other)]
    Other,
}
