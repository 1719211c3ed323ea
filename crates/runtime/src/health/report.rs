//! What the controller tells the members that poll it. Older releases read only the verdict.

use std::net::IpAddr;

use dmq_api::rest::broker_health::BrokerProblem;
use dmq_api::rest::health::QuorumHealth;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ControllerReport {
    #[serde(flatten)]
    pub(super) verdict: QuorumHealth,
    /// The typed form of the verdict's problems.
    #[serde(default)]
    pub(super) findings: Vec<BrokerProblem>,
    #[serde(default)]
    pub(super) broker_addresses: Vec<BrokerAddress>,
}

impl ControllerReport {
    pub fn to_json(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }
}

/// The address from which an instance of a Kafka broker sends its heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerAddress {
    pub broker: u32,
    pub epoch: u64,
    pub ip: IpAddr,
}
