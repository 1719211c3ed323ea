//! The verdict on the whole cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::broker_health::BrokerProblem;

/// Response to `GET /health`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClusterHealth {
    /// Whether there are no problems.
    pub healthy: bool,
    /// A sentence that names the worst problem, if there is any.
    pub headline: String,
    /// What is wrong, with causes before their effects.
    pub problems: Vec<BrokerProblem>,
    /// What needs attention, but does not make the cluster unhealthy.
    pub warnings: Vec<BrokerProblem>,
    /// Unfinished work that may be deliberate: jobs, cordons and throttles.
    pub notes: Vec<BrokerProblem>,
    /// The voters that are up, but have not reported their disk usage to the controller.
    pub unchecked_nodes: Vec<u32>,
}
