//! The REST interface of the nodes. Every request has a short limit, because a pod that died may leave an address that never
//! answers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use dmq_api::client::{Client, ClientError, EventStream, SILENCE_MAX};
use dmq_api::rest::controller::ControllerResponse;
use dmq_api::rest::features::{FeaturesResponse, SetFeaturesRequest};
use dmq_api::rest::membership::{ObserverRequest, VotersRequest};
use dmq_api::rest::quorum::{
    InitializeRequest, PostRestartResponse, PreRestartResponse, QuorumResponse, TransferRequest,
    TransferResponse, VoterBody,
};
use tokio::time::timeout;

use crate::access::Access;
use crate::observed::Voter;
use crate::plan::MemberChange;

/// Limit for one question, including the connection.
pub const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The status shows within five seconds that a member is gone. First its stream of events has to end, then a question has to
/// fail.
const _: () = assert!(SILENCE_MAX.as_secs() + ASK_TIMEOUT.as_secs() < 5);
/// Limit for the beginning of a stream of events.
const STREAM_TIMEOUT: Duration = Duration::from_secs(3);
/// Limit for a change of the members: a majority has to store the new configuration.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Limit for a raise of the feature level. The next pass tries again.
const RAISE_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks the nodes. All requests share one pool of connections.
#[derive(Debug)]
pub struct Nodes {
    http: Client,
}

/// Why a node did not answer a question.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// The node refused, or the operator cannot reach it.
    #[error("{}", crate::error::chain(.0))]
    Client(#[from] ClientError),
    /// The node did not answer in time.
    #[error("no answer within {ASK_TIMEOUT:?}")]
    Silent,
}

impl Nodes {
    /// A pool without connections.
    ///
    /// # Errors
    /// If the HTTP client cannot be set up.
    pub fn new() -> Result<Self, ClientError> {
        Self::open(&Access::default())
    }

    /// The pool for one quorum. Quorums without TLS and accounts share this one.
    pub fn with(self: &Arc<Self>, access: &Access) -> Result<Arc<Self>, ClientError> {
        if *access == Access::default() {
            return Ok(Arc::clone(self));
        }
        Self::open(access).map(Arc::new)
    }

    fn open(access: &Access) -> Result<Self, ClientError> {
        // Every request names its node, so this address is never used.
        let http = access.client("http://localhost")?;
        Ok(Self { http })
    }

    /// The quorum in the view of this node.
    pub async fn quorum(&self, url: &str) -> Result<QuorumResponse, AskError> {
        self.ask(url, "/quorum").await
    }

    /// The quorum in the view of this node, after a majority confirmed the leader. An error without a confirmation.
    pub async fn confirmed_quorum(&self, url: &str) -> Result<QuorumResponse, AskError> {
        self.ask(url, "/quorum?consistency=linearizable").await
    }

    /// The controller in the view of this node, and the version of the node.
    pub async fn controller(&self, url: &str) -> Result<ControllerResponse, AskError> {
        self.ask(url, "/controller").await
    }

    /// Whether this node has caught up to an index.
    pub async fn post_restart(
        &self,
        url: &str,
        index: u64,
    ) -> Result<PostRestartResponse, AskError> {
        let path = format!("/quorum/probe/post-restart?index={index}");
        self.ask(url, &path).await
    }

    /// Whether a member may be stopped. The address has to be the controller's.
    pub async fn pre_restart(&self, url: &str, node: u32) -> Result<PreRestartResponse, AskError> {
        let path = format!("/quorum/probe/pre-restart?nodeId={node}");
        self.ask(url, &path).await
    }

    /// The feature level in force, and those that this node knows.
    pub async fn features(&self, url: &str) -> Result<FeaturesResponse, AskError> {
        self.ask(url, "/features").await
    }

    /// Follows the events of this node.
    pub async fn events(&self, url: &str) -> Result<EventStream, AskError> {
        match timeout(STREAM_TIMEOUT, self.http.events_of(url)).await {
            Ok(stream) => Ok(stream?),
            Err(_) => Err(AskError::Silent),
        }
    }

    async fn ask<T: serde::de::DeserializeOwned>(
        &self,
        url: &str,
        path: &str,
    ) -> Result<T, AskError> {
        match timeout(ASK_TIMEOUT, self.http.ask(url, path)).await {
            Ok(answer) => Ok(answer?.body),
            Err(_) => Err(AskError::Silent),
        }
    }
}

/// Initializes the quorum with these voters. The address has to be that of the voter with the lowest id.
pub async fn initialize(
    client: Client,
    url: &str,
    cluster_id: &str,
    incarnation: &str,
    voters: &[Voter],
) -> Result<(), ClientError> {
    let request = InitializeRequest {
        cluster_id: Some(cluster_id.to_owned()),
        incarnation: Some(incarnation.to_owned()),
        voters: Some(voters.iter().map(body).collect()),
    };
    let client = client.with_deadline(CHANGE_TIMEOUT);
    client.initialize(url, &request).await.map(|_| ())
}

/// Changes the members, and returns when the change is committed. The client has to begin with the controller.
pub async fn change_members(
    client: Client,
    change: &MemberChange,
    expected_index: u64,
) -> Result<(), ClientError> {
    let client = client.with_deadline(CHANGE_TIMEOUT);
    match change {
        MemberChange::AddObserver(member) => {
            let request = ObserverRequest {
                id: Some(member.id),
                directory_id: Some(member.directory_id),
                expected_membership_index: Some(expected_index),
            };
            client.add_observer(&request).await.map(|_| ())
        }
        MemberChange::RemoveObserver(id) => client
            .remove_observer(*id, expected_index)
            .await
            .map(|_| ()),
        MemberChange::Voters { voters, .. } => {
            let request = VotersRequest {
                voters: Some(voters.iter().map(body).collect()),
                expected_membership_index: Some(expected_index),
            };
            client.change_voters(&request).await.map(|_| ())
        }
    }
}

/// Raises the feature level. The client has to begin with the controller.
pub async fn raise_feature_level(client: Client, level: u32) -> Result<(), ClientError> {
    let request = SetFeaturesRequest {
        feature_level: Some(level),
        flags: None,
    };
    let client = client.with_deadline(RAISE_TIMEOUT);
    client.set_features(&request).await.map(|_| ())
}

/// Moves leadership. The client has to begin with the controller.
pub async fn transfer(
    client: Client,
    target: u32,
    expected_term: u64,
    within: Duration,
) -> Result<TransferResponse, ClientError> {
    let request = TransferRequest {
        target: Some(target),
        expected_term: Some(expected_term),
    };
    let client = client.with_deadline(within);
    client.transfer(&request).await.map(|answer| answer.body)
}

fn body(voter: &Voter) -> VoterBody {
    VoterBody {
        id: voter.id,
        directory_id: voter.directory_id,
    }
}

/// The REST address of a pod; `None` if the text is not an address.
pub fn url(ip: &str, port: u16, has_tls: bool) -> Option<String> {
    let scheme = if has_tls { "https" } else { "http" };
    match ip.parse().ok()? {
        IpAddr::V4(address) => Some(format!("{scheme}://{address}:{port}")),
        IpAddr::V6(address) => Some(format!("{scheme}://[{address}]:{port}")),
    }
}

#[cfg(test)]
mod tests {
    use super::url;

    #[test]
    fn an_address_of_either_family_makes_a_url() {
        assert_eq!(
            url("10.0.0.7", 8080, false).as_deref(),
            Some("http://10.0.0.7:8080")
        );
        assert_eq!(
            url("fd00::7", 8080, true).as_deref(),
            Some("https://[fd00::7]:8080")
        );
        assert_eq!(url("", 8080, false), None);
    }
}
