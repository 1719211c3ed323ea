//! `quorum add` and `quorum remove`: membership changes outside Kubernetes.

use anyhow::{Context as _, ensure};
use dmq_api::rest::membership::{Membership, ObserverRequest, VotersRequest};
use dmq_api::rest::quorum::{MemberResponse, QuorumResponse, VoterBody};

use crate::connect::{Connection, normalize_url};
use crate::output::{Format, joined, line};

/// Adds the node at `url` as an observer or, with `vote`, promotes it from observer to voter.
pub(crate) async fn add(
    connection: &Connection,
    url: &str,
    vote: bool,
    format: Format,
) -> anyhow::Result<()> {
    let url = normalize_url(url, connection.url.starts_with("https"))?;
    let asked = connection
        .client
        .ask::<QuorumResponse>(&url, "/quorum")
        .await;
    let node = asked
        .with_context(|| format!("cannot identify the node at {url}"))?
        .body;
    let view: QuorumResponse = connection.read("/quorum").await?;
    let (theirs, ours) = (&node.cluster_id, &view.cluster_id);
    ensure!(
        theirs == ours,
        "{url} belongs to cluster {theirs}, not to cluster {ours}"
    );
    let (theirs, ours) = (&node.incarnation, &view.incarnation);
    ensure!(
        theirs == ours,
        "{url} has incarnation {theirs}, but the quorum has {ours}; wipe that node and format it \
         with --incarnation={ours}"
    );
    let expected_membership_index = Some(view.committed_membership_index);
    let done = if vote {
        let mut voters = voters_without(&view, node.node_id);
        voters.push(VoterBody {
            id: node.node_id,
            directory_id: node.directory_id,
        });
        let request = VotersRequest {
            voters: Some(voters),
            expected_membership_index,
        };
        connection.client.change_voters(&request).await?
    } else {
        let request = ObserverRequest {
            id: Some(node.node_id),
            directory_id: Some(node.directory_id),
            expected_membership_index,
        };
        connection.client.add_observer(&request).await?
    };
    show(&done.body, format)
}

/// Removes a node from the quorum, whether it is an observer or a voter.
pub(crate) async fn remove(
    connection: &Connection,
    node: u32,
    format: Format,
) -> anyhow::Result<()> {
    let view: QuorumResponse = connection.read("/quorum").await?;
    let index = view.committed_membership_index;
    if view.observers.iter().any(|observer| observer.id == node) {
        connection.client.remove_observer(node, index).await?;
    } else {
        ensure!(
            view.voters.iter().any(|voter| voter.id == node),
            "node {node} is not a member of the quorum"
        );
        let request = VotersRequest {
            voters: Some(voters_without(&view, node)),
            expected_membership_index: Some(index),
        };
        connection.client.change_voters(&request).await?;
    }
    let removed = serde_json::json!({"nodeId": node, "removed": true});
    format.one(&removed, node, || line(&format!("node {node} removed")))
}

fn voters_without(view: &QuorumResponse, node: u32) -> Vec<VoterBody> {
    let body = |voter: &MemberResponse| VoterBody {
        id: voter.id,
        directory_id: voter.directory_id,
    };
    view.voters
        .iter()
        .filter(|voter| voter.id != node)
        .map(body)
        .collect()
}

fn show(members: &Membership, format: Format) -> anyhow::Result<()> {
    let ids = |members: &[VoterBody]| joined(members.iter().map(|member| member.id));
    let message = format!(
        "voters: {}; observers: {}",
        ids(&members.voters),
        ids(&members.observers)
    );
    format.one(members, members.membership_index, || line(&message))
}
