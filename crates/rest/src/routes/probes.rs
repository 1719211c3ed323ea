//! Probes that check whether a member is safe to stop, and whether it has caught up after a
//! restart.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::query::{PostRestartQuery, PreRestartQuery};
use dmq_api::rest::quorum::{PostRestartResponse, PreRestartResponse};
use dmq_metadata::{LogIndex, MemberId, NodeId};
use dmq_replica::{ReadRequest, Status};
use dmq_runtime::handle::Handle;
use dmq_runtime::status::{has_confirmed, last_contact};
use dmq_settings::quorum::{CONTACT_MAX_MS, LAG_MAX, majority};
use utoipa_axum::routes;

use super::confirm;
use crate::error::ApiError;
use crate::extract::Params;
use crate::http::respond;
use crate::state::Routes;

/// How long the post-restart probe waits for an index to be applied. A follower only learns of a
/// commit from the controller's next message, so under constant writes it would always appear to
/// lag without this wait.
const APPLY_WAIT: Duration = Duration::from_millis(500);

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(probe_pre_restart), routes!(probe_post_restart)]
}

/// Checks whether a member can be stopped without losing a caught-up majority.
///
/// Only the controller serves this probe.
#[utoipa::path(
    get, path = "/quorum/probe/pre-restart", tag = "quorum", operation_id = "probePreRestart",
    params(PreRestartQuery),
    responses(
        (status = 200, description = "The probe result", body = PreRestartResponse),
        (status = 422, description = "The node is not a member of the quorum"),
        (status = 503, description = "This node is not the controller, or a majority did not confirm it. Send the request \
             to the controller, with `nodeId`"),
    )
)]
pub(super) async fn probe_pre_restart(
    State(handle): State<Handle>,
    Params(query): Params<PreRestartQuery>,
) -> Result<Response, ApiError> {
    let status = confirm::confirmed_leader(&handle).await?;
    let node = query.node_id.map_or(status.node(), NodeId);
    respond::json(&pre_restart(&status, node)?)
}

/// Decides from the controller's status whether `node` is safe to stop.
fn pre_restart(status: &Status, node: NodeId) -> Result<PreRestartResponse, ApiError> {
    if !status.members().any(|member| member.node == node) {
        let rule = "not a member of the quorum";
        return Err(ApiError::invalid("nodeId", node, rule));
    }
    let (_, members) = &status.configuration;
    let sets = [
        (&members.voters, "voters"),
        (&members.outgoing, "outgoing voters"),
    ];
    let short = sets
        .into_iter()
        .find_map(|(set, what)| majority_shortfall(status, set, node, what));
    let others = members.voters.iter().filter(|voter| voter.node != node);
    let successors = others.filter(|voter| unavailable_reason(status, **voter).is_none());
    Ok(PreRestartResponse {
        node_id: node.0,
        safe: short.is_none(),
        reason: short,
        is_leader: status.node() == node,
        successors: successors.map(|voter| voter.node.0).collect(),
        majority: u32::try_from(majority(members.voters.len())).unwrap_or(u32::MAX),
        commit_index: status.commit.0,
    })
}

/// Explains why `set` would lack a caught-up majority without `node`. Returns `None` if the
/// majority survives, or if `node` is not in the set. During joint consensus, both voter sets must
/// pass.
fn majority_shortfall(
    status: &Status,
    set: &BTreeSet<MemberId>,
    node: NodeId,
    what: &str,
) -> Option<String> {
    let remaining: Vec<&MemberId> = set.iter().filter(|voter| voter.node != node).collect();
    if remaining.len() == set.len() {
        return None;
    }
    let missing: Vec<String> = remaining
        .iter()
        .filter_map(|voter| {
            Some(format!(
                "{} {}",
                voter.node,
                unavailable_reason(status, **voter)?
            ))
        })
        .collect();
    let (left, needed) = (remaining.len() - missing.len(), majority(set.len()));
    if left >= needed {
        return None;
    }
    let all = set.len();
    let text =
        format!("only {left} of {all} {what} would be up and caught up, but {needed} are required");
    if missing.is_empty() {
        return Some(text);
    }
    Some(format!("{text}; voter {}", missing.join(", voter ")))
}

/// Returns the reason why a voter could not take over now, phrased to follow "voter N".
fn unavailable_reason(status: &Status, voter: MemberId) -> Option<String> {
    if voter.node == status.node() {
        return status.stopping.then(|| "is shutting down".to_owned());
    }
    let Some(progress) = status.progress(voter) else {
        return Some("is unknown to the controller".to_owned());
    };
    let lag = status.last.index.0.saturating_sub(progress.matched.0);
    match last_contact(progress) {
        None => Some("has not responded to this controller yet".to_owned()),
        Some(silent) if silent.as_millis() > CONTACT_MAX_MS.into() => Some(format!(
            "has been unresponsive for {} ms",
            silent.as_millis()
        )),
        Some(_) if progress.stopping => Some("is shutting down".to_owned()),
        Some(_) if progress.in_snapshot => Some("is receiving a snapshot".to_owned()),
        Some(_) if !has_confirmed(progress) => {
            Some("has not acknowledged any entries yet".to_owned())
        }
        Some(_) if lag > LAG_MAX => Some(format!("is {lag} entries behind")),
        Some(_) => None,
    }
}

/// Checks whether this node has caught up since it started.
#[utoipa::path(
    get, path = "/quorum/probe/post-restart", tag = "quorum", operation_id = "probePostRestart",
    params(PostRestartQuery),
    responses((status = 200, description = "The probe result", body = PostRestartResponse))
)]
pub(super) async fn probe_post_restart(
    State(handle): State<Handle>,
    Params(query): Params<PostRestartQuery>,
) -> Result<Response, ApiError> {
    let wanted = LogIndex(query.index.unwrap_or(0));
    let applied = applied(&handle, wanted).await;
    respond::json(&post_restart(&handle.status(), wanted, applied))
}

/// Returns the applied index, after waiting briefly for it to reach `wanted`.
async fn applied(handle: &Handle, wanted: LogIndex) -> LogIndex {
    let published = handle.status().applied.index;
    if published >= wanted {
        return published;
    }
    let read = ReadRequest {
        linearizable: false,
        min_index: Some(wanted),
        wait: Some(APPLY_WAIT),
    };
    match handle.read(read).await {
        Ok(view) => view.last.index,
        Err(_) => handle.status().applied.index,
    }
}

fn post_restart(status: &Status, wanted: LogIndex, applied: LogIndex) -> PostRestartResponse {
    let reason = if status.stopping {
        Some("the node is shutting down".to_owned())
    } else if let Some(reason) = status.out_of_service() {
        Some(reason.to_owned())
    } else if status.leader.is_none() {
        Some("the node does not know of a current controller".to_owned())
    } else if !status.ready {
        Some("the node is still catching up after startup".to_owned())
    } else if applied < wanted {
        Some(format!(
            "index {wanted} has not been applied yet; the node is at index {applied}"
        ))
    } else {
        None
    };
    PostRestartResponse {
        node_id: status.node().0,
        caught_up: reason.is_none(),
        reason,
        applied_index: applied.0,
        leader_id: status.leader_node().map(|leader| leader.0),
        term: status.term.0,
    }
}
