//! What the controller and the members that poll it report to each other.

use std::net::IpAddr;

use dmq_api::rest::broker_health::BrokerProblem;
use dmq_api::rest::health::QuorumHealth;
use dmq_health::OpenPort;
use dmq_health::quorum::MemberDetails;
use serde::{Deserialize, Serialize};
use tonic::metadata::{MetadataMap, MetadataValue};

use crate::peer::proto;

/// The gRPC metadata with a member's database warnings. 0.6.0 sends and reads them there.
const DATABASE_WARNING: &str = "dmq-database-warning";
const DATABASE_WARNINGS_MAX: usize = 4;
/// The gRPC metadata with the fingerprint of a member's key for delegation tokens.
const TOKEN_KEY: &str = "dmq-token-key";
/// The gRPC metadata with the name of each of a member's open ports.
const OPEN_PORT: &str = "dmq-open-port";

/// What a member reports about itself.
#[derive(Clone, Debug, Default)]
pub struct SelfReport {
    pub(super) details: proto::MemberDetails,
    pub(super) database_warnings: Vec<String>,
    pub(super) token_key: Option<u32>,
    pub(super) open_ports: Vec<OpenPort>,
}

impl SelfReport {
    pub fn received(details: proto::MemberDetails, metadata: &MetadataMap) -> Self {
        let warnings = metadata.get_all(DATABASE_WARNING).iter();
        let warnings = warnings.filter_map(|warning| warning.to_str().ok().map(str::to_owned));
        let open = metadata.get_all(OPEN_PORT);
        let is_open = |port: &OpenPort| open.iter().any(|name| name == port.name());
        Self {
            details,
            open_ports: OpenPort::ALL.into_iter().filter(is_open).collect(),
            database_warnings: warnings.take(DATABASE_WARNINGS_MAX).collect(),
            token_key: (metadata.get(TOKEN_KEY)).and_then(|it| it.to_str().ok()?.parse().ok()),
        }
    }

    pub(super) fn details(&self) -> MemberDetails<'_> {
        MemberDetails {
            version: &self.details.version,
            certificate_expires_at: self.details.certificate_expires_at,
            disk_percent_used: self.details.disk_percent_used,
        }
    }

    /// Returns the metadata to send along with the details.
    pub(super) fn metadata(&self) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        for warning in self.database_warnings.iter().flat_map(|text| text.parse()) {
            metadata.append(DATABASE_WARNING, warning);
        }
        if let Some(fingerprint) = self.token_key {
            metadata.insert(TOKEN_KEY, fingerprint.into());
        }
        for port in &self.open_ports {
            metadata.append(OPEN_PORT, MetadataValue::from_static(port.name()));
        }
        metadata
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ControllerReport {
    #[serde(flatten)]
    pub(super) verdict: QuorumHealth,
    /// The typed form of the verdict's problems.
    pub(super) findings: Vec<BrokerProblem>,
    pub(super) warnings: Vec<BrokerProblem>,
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
