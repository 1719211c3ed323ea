//! `quorum add` and `quorum remove`: membership changes outside Kubernetes.

mod promotion;

use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use dmq_api::certificates::explain;
use dmq_api::client::ClientError;
use dmq_api::rest::membership::{Membership, VotersRequest};
use dmq_api::rest::quorum::{MemberResponse, QuorumResponse, VoterBody};

use crate::connect::{Connection, normalize_url};
use crate::hints;
use crate::output::{Format, joined, line, print_stderr};

/// Adds the node at `url` as an observer. With `promote_within`, also makes it a voter, unless it
/// makes no progress for that long.
pub(crate) async fn add(
    connection: &Connection,
    url: &str,
    promote_within: Option<Duration>,
    format: Format,
) -> anyhow::Result<()> {
    let url = normalize_url(url, connection.url.starts_with("https"))?;
    let node = identify(connection, &url, promote_within.unwrap_or_default())
        .await
        .map_err(|error| unidentified(&url, error))?;
    let view = current_view(connection).await?;
    let (theirs, ours) = (&node.cluster_id, &view.cluster_id);
    ensure!(
        theirs == ours,
        "{url} belongs to cluster {theirs}, not to cluster {ours}; check the address and that \
         node's `dmq.kraft.cluster.id`"
    );
    let (theirs, ours) = (&node.incarnation, &view.incarnation);
    ensure!(
        theirs == ours,
        "{url} has incarnation {theirs}, but the quorum has {ours}; {}",
        incarnation_advice(theirs, ours)
    );
    let node = VoterBody {
        id: node.node_id,
        directory_id: node.directory_id,
    };
    let members = match promote_within {
        Some(timeout) => Box::pin(promotion::run(connection, &url, node, timeout)).await?,
        None => promotion::add_observer(connection, &view, node).await?,
    };
    show(&members, format)
}

/// A node of a later incarnation may hold the only result of a recovery, so it must not be told to
/// discard its data.
fn incarnation_advice(theirs: &str, ours: &str) -> &'static str {
    let number = |incarnation: &str| incarnation.split('-').next()?.parse::<u64>().ok();
    if number(theirs) > number(ours) {
        "that node may hold the result of a later recovery or restore, so check which quorum is \
         current before you discard either"
    } else {
        "stop that node and format it with `dmq-metadata format --join --replace`"
    }
}

/// Fetches a node's own view. Waits up to `timeout` for a node that is still starting.
async fn identify(
    connection: &Connection,
    url: &str,
    timeout: Duration,
) -> Result<QuorumResponse, ClientError> {
    let (started, mut has_reported) = (Instant::now(), false);
    loop {
        match connection.client.ask(url, "/quorum").await {
            Err(error @ ClientError::Transport(_))
                if explain(&error).is_none() && started.elapsed() < timeout => {}
            result => return result.map(|response| response.body),
        }
        if !has_reported {
            has_reported = true;
            let seconds = timeout.as_secs();
            print_stderr(&format!("Waiting up to {seconds} s for {url} to respond."));
        }
        tokio::time::sleep(promotion::POLL_INTERVAL).await;
    }
}

/// The usual hint blames `--url`, but here it is the new node's address that is wrong.
fn unidentified(url: &str, error: ClientError) -> anyhow::Error {
    let error = anyhow::Error::new(error).context(format!("cannot identify the node at {url}"));
    let hint = "Start that node, and give its REST port rather than its peer port.";
    anyhow!(hints::explain(&error).replace(hints::WRONG_ADDRESS, hint))
}

/// Reads the membership that a change is based on, which must not be stale even with `--local`.
async fn current_view(connection: &Connection) -> Result<QuorumResponse, ClientError> {
    let path = "/quorum?consistency=linearizable";
    Ok(connection.client.read(path).await?.body)
}

/// Removes a node from the quorum, whether it is an observer or a voter.
pub(crate) async fn remove(
    connection: &Connection,
    node: u32,
    format: Format,
) -> anyhow::Result<()> {
    let view = current_view(connection).await?;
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

fn body(member: &MemberResponse) -> VoterBody {
    VoterBody {
        id: member.id,
        directory_id: member.directory_id,
    }
}

fn voters_without(view: &QuorumResponse, node: u32) -> Vec<VoterBody> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_of_a_later_incarnation_is_not_told_to_reformat() {
        for (theirs, ours, reformats) in [
            ("1", "2-a", true),
            ("2-b", "2-a", true),
            ("10-a", "9-b", false),
        ] {
            let advice = incarnation_advice(theirs, ours);
            assert_eq!(advice.contains("--replace"), reformats, "{theirs}");
        }
    }
}
