//! Client for the nodes' REST API. Every request has a short timeout, because the IP of a dead pod
//! may never respond.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use dmq_api::client::{Client, ClientError, EventStream, SILENCE_MAX};
use dmq_api::rest::batch::{BatchResponse, ElectionItem, ElectionsRequest};
use dmq_api::rest::broker_health::{BrokerHealth, BrokerPostRestart, BrokerPreRestart};
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::configs::{AlterConfigsRequest, AlterConfigsResponse, ConfigsResponse};
use dmq_api::rest::controller::ControllerResponse;
use dmq_api::rest::features::{FeaturesResponse, SetFeaturesRequest};
use dmq_api::rest::membership::{ObserverRequest, VotersRequest};
use dmq_api::rest::plans::LoadResponse;
use dmq_api::rest::policies::{
    AlterTopicPoliciesRequest, AlterTopicPoliciesResponse, TopicPolicyList,
};
use dmq_api::rest::quorum::{
    InitializeRequest, PostRestartResponse, PreRestartResponse, QuorumResponse, TransferRequest,
    TransferResponse, VoterBody,
};
use dmq_api::rest::summary::PartitionList;
use dmq_api::rest::topics::ElectionType;
use http::Method;
use tokio::time::timeout;

use crate::access::{Access, Token};
use crate::observed::Voter;
use crate::plan::MemberChange;

/// Timeout for a read request, including connecting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The status must show a lost member within five seconds. Detection takes an event stream timeout
/// followed by a request timeout.
const _: () = assert!(SILENCE_MAX.as_secs() + REQUEST_TIMEOUT.as_secs() < 5);
/// Kept short so that a new leader appears in the status quickly.
const GRACE: Duration = Duration::from_millis(500);
/// Timeout for opening an event stream.
const STREAM_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a membership change, which a majority must commit.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for raising the feature level or changing configs. The next reconcile retries.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

const CLUSTER_CONFIGS: &str = "/configs/brokers/default";
pub(crate) const TOPIC_POLICIES: &str = "/topic-policies";

/// Queries nodes over a shared connection pool.
#[derive(Debug)]
pub struct MemberClient {
    access: Access,
    http: Client,
    pub(crate) request_timeout: Duration,
    /// How long to wait for the other nodes once a leader is confirmed.
    pub(crate) grace: Duration,
}

/// A failed request to a node.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The node returned an error or is unreachable.
    #[error("{}", crate::error::chain(.0))]
    Client(#[from] ClientError),
    #[error("no response within {REQUEST_TIMEOUT:?}")]
    Timeout,
}

impl MemberClient {
    /// Creates a client with no TLS or token.
    ///
    /// # Errors
    /// Fails if the HTTP client cannot be built.
    pub fn new() -> Result<Self, ClientError> {
        Self::open(&Access::default())
    }

    /// Returns a client for one quorum. Quorums without TLS or accounts share `self`.
    pub fn with(self: &Arc<Self>, access: &Access) -> Result<Arc<Self>, ClientError> {
        if *access == Access::default() {
            return Ok(Arc::clone(self));
        }
        Self::open(access).map(Arc::new)
    }

    fn open(access: &Access) -> Result<Self, ClientError> {
        // Every request specifies its own URL, so this one is never used.
        let http = access.client("http://localhost")?;
        Ok(Self {
            access: access.clone(),
            http,
            request_timeout: REQUEST_TIMEOUT,
            grace: GRACE,
        })
    }

    /// Builds a client that sends its requests only to `url`, with the admin token.
    pub(crate) fn admin(&self, url: &str, token: &Token) -> Result<Client, ClientError> {
        let client = self.access.client(url)?.with_token(token.reveal())?;
        Ok(client.without_following().with_deadline(WRITE_TIMEOUT))
    }

    /// Returns the node's local view of the quorum.
    pub async fn quorum(&self, url: &str) -> Result<QuorumResponse, RequestError> {
        self.ask(url, "/quorum").await
    }

    /// Returns the node's view of the quorum after a majority has confirmed the leader. Fails
    /// without that confirmation.
    pub async fn confirmed_quorum(&self, url: &str) -> Result<QuorumResponse, RequestError> {
        self.ask(url, "/quorum?consistency=linearizable").await
    }

    /// Returns the node's view of the controller, along with the node's version.
    pub async fn controller(&self, url: &str) -> Result<ControllerResponse, RequestError> {
        self.ask(url, "/controller").await
    }

    /// Checks whether the node has caught up to `index`.
    pub async fn post_restart(
        &self,
        url: &str,
        index: u64,
    ) -> Result<PostRestartResponse, RequestError> {
        let path = format!("/quorum/probe/post-restart?index={index}");
        self.ask(url, &path).await
    }

    /// Checks whether a member can be stopped safely. `url` must point to the controller.
    pub async fn pre_restart(
        &self,
        url: &str,
        node: u32,
    ) -> Result<PreRestartResponse, RequestError> {
        let path = format!("/quorum/probe/pre-restart?nodeId={node}");
        self.ask(url, &path).await
    }

    /// Returns the active feature level and the levels that the node supports.
    pub async fn features(&self, url: &str) -> Result<FeaturesResponse, RequestError> {
        self.ask(url, "/features").await
    }

    /// Returns the verdict on the whole cluster.
    pub async fn health(&self, url: &str) -> Result<ClusterHealth, RequestError> {
        self.ask(url, "/health").await
    }

    /// Returns the node's verdict on the brokers.
    pub async fn broker_health(&self, url: &str) -> Result<BrokerHealth, RequestError> {
        self.ask(url, "/broker-health").await
    }

    /// Checks whether a broker is back in all its ISRs.
    pub async fn broker_post_restart(
        &self,
        url: &str,
        broker: u32,
    ) -> Result<BrokerPostRestart, RequestError> {
        self.ask(url, &format!("/brokers/{broker}/probe/post-restart"))
            .await
    }

    /// Checks whether a broker can stop. Partitions that could never spare it do not count, or they
    /// would block maintenance for ever.
    pub async fn broker_pre_restart(
        &self,
        url: &str,
        broker: u32,
    ) -> Result<BrokerPreRestart, RequestError> {
        let path = format!("/brokers/{broker}/probe/pre-restart?acceptDowntime=true");
        self.ask(url, &path).await
    }

    /// Returns every broker that is registered or has replicas.
    pub async fn load(&self, url: &str) -> Result<LoadResponse, RequestError> {
        self.ask(url, "/load").await
    }

    /// Makes the node scan all topics for violations, so call it only if the policies are needed.
    pub async fn topic_policies(&self, url: &str) -> Result<TopicPolicyList, RequestError> {
        self.ask(url, TOPIC_POLICIES).await
    }

    pub async fn cluster_configs(&self, url: &str) -> Result<ConfigsResponse, RequestError> {
        self.ask(url, CLUSTER_CONFIGS).await
    }

    pub async fn alter_cluster_configs(
        &self,
        url: &str,
        request: &AlterConfigsRequest,
    ) -> Result<AlterConfigsResponse, ClientError> {
        let client = self.access.client(url)?.with_deadline(WRITE_TIMEOUT);
        let response = client.write(Method::PATCH, CLUSTER_CONFIGS, Some(request));
        Ok(response.await?.body)
    }

    /// Runs a preferred election for every partition that has another leader.
    pub async fn elect_preferred(&self, url: &str) -> Result<(), ClientError> {
        let (client, mut after) = (self.access.client(url)?, String::new());
        loop {
            let path = format!("/partitions?limit=1000{after}");
            let page: PartitionList = client.read(&path).await?.body;
            let rows = page.partitions.into_iter();
            let moved = rows
                .filter(|row| row.partition.leader_id != row.partition.replicas.first().copied());
            let items = moved.map(|it| ElectionItem {
                topic_name: it.topic_name,
                partition_id: it.partition.partition_id,
                kind: Some(ElectionType::Preferred),
                ..ElectionItem::default()
            });
            let request = ElectionsRequest {
                partitions: items.collect(),
            };
            if !request.partitions.is_empty() {
                client
                    .write::<_, BatchResponse>(Method::POST, "/elections", Some(&request))
                    .await?;
            }
            let Some(next) = page.next else { return Ok(()) };
            after = format!("&after={next}");
        }
    }

    /// Opens the node's event stream.
    pub async fn events(&self, url: &str) -> Result<EventStream, RequestError> {
        match timeout(STREAM_TIMEOUT, self.http.events_of(url)).await {
            Ok(stream) => Ok(stream?),
            Err(_) => Err(RequestError::Timeout),
        }
    }

    async fn ask<T: serde::de::DeserializeOwned>(
        &self,
        url: &str,
        path: &str,
    ) -> Result<T, RequestError> {
        match timeout(self.request_timeout, self.http.ask(url, path)).await {
            Ok(response) => Ok(response?.body),
            Err(_) => Err(RequestError::Timeout),
        }
    }
}

/// Initialises the quorum with the given voters. `url` must point to the voter with the lowest ID.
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

/// Changes the membership and waits for the commit. `client` must try the controller first.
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

/// Raises the feature level. `client` must try the controller first.
pub async fn raise_feature_level(client: Client, level: u32) -> Result<(), ClientError> {
    let request = SetFeaturesRequest {
        feature_level: Some(level),
        flags: None,
    };
    let client = client.with_deadline(WRITE_TIMEOUT);
    client.set_features(&request).await.map(|_| ())
}

/// Changes the topic policies, and returns whether any has changed.
pub async fn alter_topic_policies(
    client: Client,
    request: &AlterTopicPoliciesRequest,
) -> Result<bool, ClientError> {
    let client = client.with_deadline(WRITE_TIMEOUT);
    let response = client.write(Method::PATCH, TOPIC_POLICIES, Some(request));
    let response: AlterTopicPoliciesResponse = response.await?.body;
    Ok(response.changed > 0)
}

/// Transfers leadership to `target`. `client` must try the controller first.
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
    client
        .transfer(&request)
        .await
        .map(|response| response.body)
}

fn body(voter: &Voter) -> VoterBody {
    VoterBody {
        id: voter.id,
        directory_id: voter.directory_id,
    }
}

/// Builds a pod's REST URL. Returns `None` if `ip` is not a valid IP address.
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
    fn url_supports_ipv4_and_ipv6() {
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
