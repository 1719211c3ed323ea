//! What the nodes report about themselves and the quorum.

use std::collections::BTreeMap;

use dmq_api::rest::broker_health::BrokerHealth;
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::controller::NodeState;
use dmq_api::rest::features::FeaturesResponse;
use dmq_api::rest::policies::TopicPolicy;
use dmq_api::rest::quorum::{
    MemberResponse, PostRestartResponse, PreRestartResponse, QuorumResponse,
};
use dmq_crd::names;

/// A node's own report of its state.
#[derive(Clone, Debug)]
pub struct Member {
    /// The node's response to `GET /quorum`.
    pub quorum: QuorumResponse,
    /// Version of the node binary.
    pub version: String,
    /// The response to `GET /quorum/probe/post-restart` for the leader's commit index, if the node
    /// responded.
    pub post_restart: Option<PostRestartResponse>,
}

/// Whether the member has a membership configuration.
pub(crate) fn is_initialized(member: &Member) -> bool {
    let quorum = &member.quorum;
    quorum.state != NodeState::Uninitialized
        || !quorum.voters.is_empty()
        || quorum.membership_index > 0
}

/// A leader confirmed by a majority.
#[derive(Clone, Debug)]
pub struct Leader {
    pub id: u32,
    pub term: u64,
    /// The leader's response to `GET /quorum?consistency=linearizable`, which includes every
    /// member's replication progress.
    pub quorum: QuorumResponse,
    /// The leader's response to `GET /features`, if it responded.
    pub features: Option<FeaturesResponse>,
    /// The leader's response to `GET /broker-health`, if it responded.
    pub brokers: Option<BrokerHealth>,
    /// The leader's response to `GET /health`, if it responded.
    pub health: Option<ClusterHealth>,
    /// The leader's topic policies, if the spec has `topicPolicies` and the leader responded.
    pub topic_policies: Option<Vec<TopicPolicy>>,
    /// The leader's response to `GET /quorum/probe/pre-restart` for each voter, by node ID.
    pub pre_restart: BTreeMap<u32, PreRestartResponse>,
}

impl Leader {
    /// Returns the ordinal of the leader's pod.
    pub fn ordinal(&self) -> i32 {
        names::ordinal(self.id)
    }

    /// Returns the voter that runs in the pod with this ordinal.
    pub fn voter(&self, ordinal: i32) -> Option<&MemberResponse> {
        let id = names::node_id(ordinal);
        self.quorum.voters.iter().find(|voter| voter.id == id)
    }

    /// Whether the node is a voter, including an outgoing voter during a membership change.
    pub fn has_voter(&self, id: u32) -> bool {
        let outgoing = self.quorum.outgoing_voters.iter().flatten();
        let mut voters = self.quorum.voters.iter().chain(outgoing);
        voters.any(|voter| voter.id == id)
    }

    /// Whether the node is a voter or an observer.
    pub fn has_member(&self, id: u32) -> bool {
        self.has_voter(id) || self.observer(id).is_some()
    }

    pub fn observer(&self, id: u32) -> Option<&MemberResponse> {
        let mut observers = self.quorum.observers.iter();
        observers.find(|observer| observer.id == id)
    }

    /// Whether a membership change is in progress.
    pub fn is_changing_members(&self) -> bool {
        let quorum = &self.quorum;
        quorum.outgoing_voters.is_some()
            || quorum.membership_index != quorum.committed_membership_index
    }
}
