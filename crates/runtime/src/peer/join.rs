//! Asks a running quorum for its incarnation, on behalf of a node that is not formatted yet.

use std::time::{Duration, Instant};

use dmq_metadata::{ClusterId, Incarnation};
use dmq_raft::NodeId;
use dmq_replica::ReadRequest;
use futures::future::join_all;
use tonic::{Code, Status};

use super::PeerTls;
use super::connect::{Target, open_channel, within};
use super::connection_log::LinkError;
use super::proto::{self, membership_client::MembershipClient};
use crate::config::NodeAddress;
use crate::handle::Handle;

const RETRY_DELAY: Duration = Duration::from_millis(250);
/// How long a node waits for a majority. Shorter than the caller's timeout for each call.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(800);

/// A node's incarnation, or `None` if it cannot confirm a controller.
type Report = Result<Option<Incarnation>, LinkError>;

/// Returns the incarnation of the quorum that `peers` belong to. Only nodes that confirm a
/// controller count, because a node left over from before a recovery still has the old incarnation.
/// Calls `on_wait` before the first retry, and retries until `timeout`.
///
/// # Errors
/// Fails if no peer confirms a controller, or if the peers belong to different quorums.
pub async fn incarnation(
    cluster: &ClusterId,
    own: NodeId,
    peers: &[NodeAddress],
    tls: &PeerTls,
    timeout: Duration,
    on_wait: impl FnOnce(),
) -> Result<Incarnation, String> {
    let (started, mut on_wait) = (Instant::now(), Some(on_wait));
    loop {
        let calls = peers
            .iter()
            .map(|to| Box::pin(query(cluster, own, to, tls)));
        let reports = join_all(calls).await;
        let mut found = reports.iter().flatten().flatten().copied();
        if let Some(first) = found.next() {
            if found.all(|other| other == first) {
                return Ok(first);
            }
            return Err(format!(
                "the nodes belong to different quorums ({}); stop the nodes of the outdated one",
                describe(peers, &reports)
            ));
        }
        let is_rejected = |report: &Report| matches!(report, Err(LinkError::Rejected(_)));
        if reports.iter().all(is_rejected) || started.elapsed() >= timeout {
            return Err(format!(
                "no node confirmed a controller ({}); check that `dmq.kraft.cluster.nodes` lists a \
                 running member of cluster `{cluster}`, and that a majority of the voters is up",
                describe(peers, &reports)
            ));
        }
        if let Some(on_wait) = on_wait.take() {
            on_wait();
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn query(cluster: &ClusterId, own: NodeId, peer: &NodeAddress, tls: &PeerTls) -> Report {
    let target = Target {
        node: peer.id,
        address: peer.authority(),
        tls: tls.clone(),
    };
    let mut client = MembershipClient::new(open_channel(&target).await?);
    let request = proto::DescribeRequest {
        cluster_id: cluster.to_string(),
        node_id: own.0,
    };
    let call = async { client.describe(request).await.map_err(explain) };
    let reply = within(call).await?.into_inner();
    let incarnation = reply.incarnation.filter(|_| reply.controller_id != 0);
    Ok(incarnation.map(|proto::Incarnation { number, nonce }| Incarnation { number, nonce }))
}

/// Returns the controller once a majority has confirmed it. The published status is not enough: it
/// still names a controller for a while after a voter that the majority needs has stopped.
pub async fn confirmed_controller(handle: Handle) -> Option<NodeId> {
    let request = ReadRequest {
        linearizable: true,
        min_index: None,
        wait: Some(CONFIRM_TIMEOUT),
    };
    handle.read(request).await.ok()?;
    handle.status().leader_node()
}

fn explain(status: Status) -> Status {
    if status.code() == Code::Unimplemented {
        let text = "its release does not support --join; upgrade it, or pass --incarnation";
        return Status::failed_precondition(text);
    }
    status
}

fn describe(peers: &[NodeAddress], reports: &[Report]) -> String {
    let line = |(peer, report): (&NodeAddress, &Report)| {
        let state = match report {
            Ok(Some(incarnation)) => format!("incarnation {incarnation}"),
            Ok(None) => "no controller".to_owned(),
            Err(error) => error.to_string(),
        };
        format!("node {} at {}: {state}", peer.id.0, peer.authority())
    };
    let lines: Vec<String> = peers.iter().zip(reports).map(line).collect();
    lines.join("; ")
}
