//! Routes that describe and initialise the quorum, and transfer leadership.

use std::collections::BTreeSet;

use axum::Extension;
use axum::extract::{Request, State};
use axum::response::Response;
use dmq_api::rest::header::FORWARDED_BY;
use dmq_api::rest::query::ReadQuery;
use dmq_api::rest::quorum::{
    InitializeRequest, InitializeResponse, MemberResponse, NodeResponse, ProjectionResponse,
    QuorumResponse, TransferRequest, TransferResponse, VoterBody,
};
use dmq_api::rest::security::SecurityResponse;
use dmq_metadata::{
    ClusterId, ControllerRegistration, DirectoryId, FeatureLevel, Image, MemberId, NodeId, Term,
};
use dmq_replica::{RequestError, Status};
use dmq_runtime::controller::registration;
use dmq_runtime::handle::{Handle, HandleError};
use dmq_runtime::identity::parse_incarnation;
use dmq_runtime::status::{PublishedStatus, last_contact};
use http::StatusCode;
use utoipa_axum::routes;

use super::{confirm, convert};
use crate::auth::Caller;
use crate::error::{ApiError, required};
use crate::extract::{Json, Params, body, freshness, optional};
use crate::http::forward::{BufferedRequest, ForwardOutcome};
use crate::http::{controller_port, respond};
use crate::openapi::{AuthErrors, ValidationFailed};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(get_quorum),
        routes!(initialize_quorum),
        routes!(transfer_leadership),
    ]
}

const VOTERS_MAX: usize = 7;
/// Log index of the initial configuration.
const FIRST_MEMBERSHIP: u64 = 1;

/// Describes the quorum as this node sees it.
///
/// The controller also reports each member's replication progress. With `consistency=linearizable`,
/// any node first has a majority confirm the controller. `leaderId` and `term` then refer to the
/// confirmed controller and are never null.
#[utoipa::path(
    get, path = "/quorum", tag = "quorum", operation_id = "getQuorum",
    params(ReadQuery),
    responses(
        (status = 200, description = "The quorum", body = QuorumResponse),
        (status = 503, description = "A majority did not respond, or the controller changed (only with \
             `consistency=linearizable`)"),
        (status = 504, description = "Timed out waiting for `minIndex` to be applied"),
    )
)]
pub(super) async fn get_quorum(
    State(app): State<App>,
    Params(query): Params<ReadQuery>,
) -> Result<Response, ApiError> {
    let status = if query == ReadQuery::default() {
        app.handle.status()
    } else {
        confirm::status(&app.handle, freshness(&query)?).await?
    };
    let response = respond::json(&QuorumResponse {
        controller_port: app.forwarder.controller_port(),
        security: SecurityResponse {
            peers: app.tls.peers.report(),
            server: app.tls.server.report(),
            management: app.tls.management.report(),
            accounts: app.gate.accounts_fingerprint(),
        },
        disk: *app.disk.borrow(),
        ..quorum(&status, &app.handle.view().image)
    })?;
    Ok(respond::with_position(
        response,
        status.applied.index,
        status.term,
    ))
}

/// Builds the response from `status`. The caller fills in the controller port, security and disk
/// fields.
fn quorum(status: &PublishedStatus, image: &Image) -> QuorumResponse {
    let (membership_index, members) = &status.configuration;
    let show = |members: &BTreeSet<MemberId>| -> Vec<MemberResponse> {
        members.iter().map(|row| member(status, *row)).collect()
    };
    let voters = show(&members.voters);
    let identity = &status.identity;
    QuorumResponse {
        cluster_id: identity.cluster_id.clone(),
        incarnation: identity.incarnation.to_string(),
        node_id: identity.member.node.0,
        directory_id: identity.member.directory.0,
        state: convert::state(status.role),
        leader_id: status.leader_node().map(|leader| leader.0),
        leader_url: status.leader_url.clone(),
        controller_port: None,
        term: status.term.0,
        commit_index: status.commit.0,
        last_index: status.last.index.0,
        last_term: status.last.term.0,
        durable_index: status.durable.0,
        applied_index: status.applied.index.0,
        log_start_index: status.start.index.0,
        projection: projection(status),
        membership_index: membership_index.0,
        committed_membership_index: status.committed_membership_index.0,
        max_follower_lag: voters.iter().filter_map(|voter| voter.lag).max(),
        max_follower_lag_time_ms: max_lag_time_ms(&voters),
        outgoing_voters: (!members.outgoing.is_empty()).then(|| show(&members.outgoing)),
        voters,
        observers: members
            .learners
            .iter()
            .map(|row| observer(status, *row))
            .collect(),
        transferring_to: status.transferring.map(|target| target.0),
        ready: status.ready,
        stopping: status.stopping,
        alarms: convert::alarms(status),
        security: SecurityResponse::default(),
        disk: None,
        nodes: status
            .members()
            .filter_map(|row| node(status, image, row))
            .collect(),
    }
}

/// Describes a member's node. If it is not registered, a follower falls back to the feature levels
/// relayed by the controller, and may not know its URL.
fn node(status: &PublishedStatus, image: &Image, id: MemberId) -> Option<NodeResponse> {
    let known = registration::known(status, image, id);
    let registered = known.is_some() && known == ControllerRegistration::of(image, id.node);
    let row = status.rows.iter().find(|row| row.member == id);
    let (url, (lowest, highest)) = match known {
        Some(known) => (Some(known.url), (known.level_min, known.level_max)),
        None => (member(status, id).url, row?.features),
    };
    Some(NodeResponse {
        id: id.node.0,
        url,
        supported_min: lowest.max(FeatureLevel::MIN).0,
        supported_max: highest.0,
        registered,
        directory_id: Some(id.directory.0),
        alarms: row.map_or_default(|row| row.alarms.clone()),
    })
}

/// Returns the longest time since any voter was caught up, or `None` if a voter has never caught
/// up.
fn max_lag_time_ms(voters: &[MemberResponse]) -> Option<u64> {
    let times: Option<Vec<u64>> = voters.iter().map(|voter| voter.last_caught_up_ms).collect();
    times?.into_iter().max()
}

fn projection(status: &Status) -> ProjectionResponse {
    ProjectionResponse {
        index: status.projected.0,
        lag: status.applied.index.0.saturating_sub(status.projected.0),
        healthy: status.projection_is_healthy(),
        stopped: status.projection_has_stopped(),
        error: status.projection_error().map(str::to_owned),
    }
}

fn member(status: &PublishedStatus, member: MemberId) -> MemberResponse {
    let progress = status.progress(member);
    let contact = status.contacts.get(&member).cloned().unwrap_or_default();
    let milliseconds = |time: Option<std::time::Duration>| {
        time.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
    };
    MemberResponse {
        id: member.node.0,
        directory_id: member.directory.0,
        peer_address: contact.peer_address,
        url: contact.url,
        matched_index: progress.map(|progress| progress.matched.0),
        lag: progress.map(|progress| status.last.index.0.saturating_sub(progress.matched.0)),
        last_contact_ms: milliseconds(progress.and_then(last_contact)),
        last_caught_up_ms: milliseconds(contact.last_caught_up),
        receiving_snapshot: progress.map(|progress| progress.in_snapshot),
        stopping: progress.map(|progress| progress.stopping),
        caught_up: None,
    }
}

fn observer(status: &PublishedStatus, observer: MemberId) -> MemberResponse {
    MemberResponse {
        caught_up: status.progress(observer).map(|progress| progress.caught_up),
        ..member(status, observer)
    }
}

/// Bootstraps a quorum from uninitialised nodes.
///
/// Send the request to the voter with the lowest id. It is safe to retry.
#[utoipa::path(
    post, path = "/quorum:initialize", tag = "quorum", operation_id = "initializeQuorum",
    request_body = InitializeRequest, security(("adminToken" = [])),
    responses(
        (status = 200, description = "The first log entry (index 1, term 1) is durable", body = InitializeResponse),
        AuthErrors,
        (status = 409, description = "The node belongs to a different cluster, is not the voter with the lowest id, is \
             not empty, or has already accepted a different initialisation request"),
        ValidationFailed,
        (status = 503, description = "A voter is not responding"),
        (status = 504, description = "Outcome unknown"),
    )
)]
pub(super) async fn initialize_quorum(
    State(handle): State<Handle>,
    Json(body): Json<InitializeRequest>,
) -> Result<Response, ApiError> {
    let request = to_initialize(&body)?;
    let voters = request.voters.iter().map(convert::voter).collect();
    handle.initialize(request).await?;
    respond::json(&InitializeResponse {
        membership_index: FIRST_MEMBERSHIP,
        voters,
    })
}

fn to_initialize(body: &InitializeRequest) -> Result<dmq_replica::InitializeRequest, ApiError> {
    let cluster = required(body.cluster_id.as_deref(), "clusterId")?;
    let incarnation = required(body.incarnation.as_deref(), "incarnation")?;
    let voters = required(body.voters.as_deref(), "voters")?;
    Ok(dmq_replica::InitializeRequest {
        cluster_id: ClusterId::parse(cluster)?.to_string(),
        incarnation: parse_incarnation(incarnation).map_err(|_| {
            let rule = "expected <number> or <number>-<16 hex digits>, as returned by GET /quorum";
            ApiError::invalid("incarnation", incarnation, rule)
        })?,
        voters: to_voters(voters)?,
    })
}

/// Validates and converts the voter list of a request.
pub(super) fn to_voters(bodies: &[VoterBody]) -> Result<BTreeSet<MemberId>, ApiError> {
    if bodies.is_empty() || bodies.len() > VOTERS_MAX {
        return Err(bad_voters(
            &format!("{} voters", bodies.len()),
            "a quorum must have 1 to 7 voters",
        ));
    }
    let mut voters: Vec<MemberId> = bodies
        .iter()
        .map(|body| to_voter(body).map_err(|(value, rule)| bad_voters(&value, rule)))
        .collect::<Result<_, _>>()?;
    voters.sort_unstable();
    match voters
        .windows(2)
        .find(|pair| matches!(pair, [a, b] if a.node == b.node))
    {
        Some(pair) => {
            let id = pair.first().map_or(0, |voter| voter.node.0);
            Err(bad_voters(
                &format!("id {id} twice"),
                "node ids must be unique",
            ))
        }
        None => Ok(voters.into_iter().collect()),
    }
}

/// Validates one member. On failure, returns the invalid value and the rule it violates.
pub(super) fn to_voter(body: &VoterBody) -> Result<MemberId, (String, &'static str)> {
    if body.id == 0 {
        return Err(("id 0".to_owned(), "node ids must be at least 1"));
    }
    if body.directory_id.is_nil() {
        return Err((
            body.directory_id.to_string(),
            "the directory id must not be the nil UUID",
        ));
    }
    Ok(MemberId {
        node: NodeId(body.id),
        directory: DirectoryId(body.directory_id),
    })
}

fn bad_voters(value: &str, rule: &str) -> ApiError {
    ApiError::invalid("voters", value, rule)
}

/// Transfers leadership to another voter, and responds once it is the leader.
///
/// Any node accepts the request and forwards it to the controller, which checks the token again.
#[utoipa::path(
    post, path = "/quorum/leader:transfer", tag = "quorum", operation_id = "transferLeadership",
    request_body(content = Option<TransferRequest>), security(("adminToken" = [])),
    responses(
        (status = 200, description = "The new leader", body = TransferResponse),
        AuthErrors,
        (status = 409, description = "The current term is not `expectedTerm`, or another transfer is in progress"),
        (status = 422, description = "The target is not a voter"),
        (status = 503, description = "This node could not forward the request to the controller, or the target did not \
             take over"),
        (status = 504, description = "Outcome unknown"),
    )
)]
pub(super) async fn transfer_leadership(
    State(app): State<App>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, ApiError> {
    let (parts, content) = request.into_parts();
    let body = body::read(&parts.headers, content).await?;
    let params: TransferRequest = optional(&parts, &body)?;
    let transfer = dmq_replica::TransferRequest {
        to: params.target.map(NodeId),
        expected_term: params.expected_term.map(Term),
        actor: Some(caller.principal),
    };
    match app.handle.transfer(transfer).await {
        Ok(done) => respond::json(&TransferResponse {
            leader_id: done.to.0,
            term: done.term.0,
        }),
        Err(error) => forward_transfer(&app, error, &BufferedRequest { parts, body }).await,
    }
}

/// Forwards the transfer to the controller, which clients may be unable to reach directly. If the
/// controller is unreachable or denies the request, returns the original error, which identifies
/// the controller.
async fn forward_transfer(
    app: &App,
    error: HandleError,
    request: &BufferedRequest,
) -> Result<Response, ApiError> {
    let controller = match error {
        HandleError::NotController { leader, .. } => leader,
        _ => None,
    };
    let was_forwarded = request.parts.headers.contains_key(FORWARDED_BY);
    let Some(controller) = controller.filter(|_| !was_forwarded) else {
        return Err(error.into());
    };
    match controller_port::send(app, controller, request).await {
        ForwardOutcome::Answered(response) if !is_auth_failure(response.status()) => Ok(response),
        ForwardOutcome::Unanswered(reason) => Err(RequestError::Undecided(reason).into()),
        ForwardOutcome::Answered(_) | ForwardOutcome::Not(_) => Err(error.into()),
    }
}

fn is_auth_failure(status: StatusCode) -> bool {
    matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
}
