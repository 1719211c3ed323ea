//! `POST /reassignments:plan`, which plans reassignments without starting them.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::PREFIX;
use dmq_api::rest::plans::{BrokerChange, Goal as PlanGoal, Load, Move, Plan, PlanSpec};
use dmq_api::rest::sizes::ByteSize;
use dmq_api::status::Code;
use dmq_metadata::moves::{CheckKind, Goal, GoalKind, JobSpec};
use dmq_metadata::{BrokerId, Image};
use dmq_rebalance::assessment::{
    AssessedBroker, AssessedMove, Assessment, PlanRequest, assess, resolve_file,
};
use dmq_replica::ReadRequest;
use dmq_runtime::brokers::Snapshot;
use http::{HeaderMap, Method};
use serde::Deserialize;
use tokio::sync::{Semaphore, SemaphorePermit};
use utoipa_axum::routes;

use super::load::rack_of;
use super::sizes::millis;
use super::topics::topic_ref;
use crate::error::{ApiError, required};
use crate::extract::{Params, Upload, timeout};
use crate::http::respond;
use crate::http::streaming::{self, ChunkWriter, Disconnected, around};
use crate::state::{App, Routes};

const PLAN: &str = "/reassignments:plan";

/// Each pattern can take a scan of all topics.
const PATTERNS_MAX: usize = 100;
const PATTERN_LENGTH_MAX: usize = 255;

const GOALS: [(PlanGoal, GoalKind); 6] = [
    (PlanGoal::Drain, GoalKind::Drain),
    (PlanGoal::Rebalance, GoalKind::Rebalance),
    (PlanGoal::ReplicationFactor, GoalKind::ReplicationFactor),
    (PlanGoal::RebalanceLeaders, GoalKind::RebalanceLeaders),
    (PlanGoal::Demote, GoalKind::Demote),
    (PlanGoal::Assignments, GoalKind::File),
];

/// How long a request waits for earlier plans.
const QUEUE_TIMEOUT: Duration = Duration::from_mins(1);

/// Allows one plan at a time, until its response has been written. Planning therefore uses at most
/// one core and the memory of one plan. Scans have their own permit and never wait for a plan.
static PLAN_PERMIT: Semaphore = Semaphore::const_new(1);

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(plan_reassignments)]
}

/// Whether a request changes nothing. A plan is a `POST` only because it has a body.
pub(crate) fn is_read(method: &Method, path: &str) -> bool {
    method.is_safe() || path.strip_prefix(PREFIX) == Some(PLAN)
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PlanQuery {
    /// Timeout for the linearizable read, in milliseconds. Range: 1 to 60000. Default: 5000.
    timeout_ms: Option<u64>,
}

/// Plans a drain, a rebalance, a demotion or a change of replication factor, or assesses a plan file.
///
/// This request changes nothing and needs only the reader role. Any node serves it, from a
/// linearizable read. The response is streamed, so discard it if the transfer is interrupted.
#[utoipa::path(
    post, path = PLAN, tag = "partitions", operation_id = "planReassignments",
    request_body = PlanSpec,
    params(PlanQuery),
    responses(
        (status = 200, description = "The plan", body = Plan),
        (status = 404, description = "No such topic or broker, or a pattern matches no topic"),
        (status = 422, description = "The request is invalid, or too few brokers accept replicas"),
        (status = 503, description = "This node cannot reach the controller, or is busy with other plans. \
             Retry, or try another node"),
    )
)]
async fn plan_reassignments(
    State(app): State<App>,
    headers: HeaderMap,
    Params(query): Params<PlanQuery>,
    upload: Upload<PlanSpec>,
) -> Result<Response, ApiError> {
    let read = ReadRequest {
        linearizable: true,
        min_index: None,
        wait: timeout(query.timeout_ms)?,
    };
    // Read only after the wait, so that the plan is current and waiting requests hold no old state.
    let permit = wait_for_turn().await?;
    let request = upload.parse().await?;
    validate(&request)?;
    let view = app.handle.read(read).await?;
    // Measure after the read, so that the sizes include every move that the state shows as done.
    let sizes = app.brokers.fresh_sizes().await;
    let (index, term) = (view.last.index, view.last.term);
    let image = view.image.clone();
    // The thread holds the permit until it finishes, even if the client disconnects.
    let task = tokio::task::spawn_blocking(move || {
        let image = &view.image;
        let planned = to_request(image, &request).and_then(|request| {
            let assessment = assess(image, &sizes, &request)?;
            Ok((summary(image, &sizes, &assessment), assessment.moves))
        });
        (planned, permit)
    });
    let (planned, permit) = task
        .await
        .map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
    let planned = planned.map_err(|error| error.at(index, term))?;
    let response = streaming::json(&headers, move |chunks| {
        write(chunks, image, planned, permit)
    })?;
    Ok(respond::with_position(response, index, term))
}

pub(crate) async fn wait_for_turn() -> Result<SemaphorePermit<'static>, ApiError> {
    let waited = tokio::time::timeout(QUEUE_TIMEOUT, PLAN_PERMIT.acquire()).await;
    waited.ok().and_then(Result::ok).ok_or_else(|| {
        let detail = "this node is busy with other reassignment plans; retry later";
        ApiError::new(Code::Overloaded, detail)
    })
}

/// Converts the moves one at a time, so that a large plan is never held in memory twice.
async fn write(
    mut chunks: ChunkWriter,
    image: Image,
    (plan, moves): (Plan, Vec<AssessedMove>),
    _permit: SemaphorePermit<'static>,
) -> Result<ChunkWriter, Disconnected> {
    let [head, tail] = around("moves", &plan);
    chunks.text(&head).await?;
    let moves = moves.into_iter().filter_map(move |it| to_move(&image, &it));
    chunks.list(moves).await?;
    chunks.text(&tail).await?;
    chunks.text("\n").await?;
    Ok(chunks)
}

/// Performs the validation that does not depend on the metadata.
fn validate(spec: &PlanSpec) -> Result<(), ApiError> {
    let takes_brokers = matches!(spec.goal, PlanGoal::Drain | PlanGoal::Demote);
    let is_factor = spec.goal == PlanGoal::ReplicationFactor;
    let is_file = spec.goal == PlanGoal::Assignments;
    let (factor, excluded) = (spec.replication_factor, &spec.excluded_topics);
    for (field, is_set, is_required, is_allowed) in [
        ("brokers", spec.brokers.is_some(), takes_brokers, false),
        ("topics", spec.topics.is_some(), is_factor, !is_file),
        ("excludedTopics", excluded.is_some(), false, !is_file),
        ("replicationFactor", factor.is_some(), is_factor, false),
        ("assignments", spec.assignments.is_some(), is_file, false),
    ] {
        if is_required {
            required(is_set.then_some(()), field)?;
        } else if is_set && !is_allowed {
            return Err(ApiError::invalid(
                field,
                "set",
                "this goal does not allow it",
            ));
        }
    }
    if spec.brokers.as_ref().is_some_and(Vec::is_empty) {
        return Err(ApiError::invalid(
            "brokers",
            "[]",
            "list at least one broker",
        ));
    }
    if spec.topics.as_ref().is_some_and(Vec::is_empty) {
        return Err(ApiError::invalid("topics", "[]", "list at least one topic"));
    }
    if let Some(percent) = (spec.max_disk_percent).filter(|it| !(1..=100).contains(it)) {
        let rule = "the percentage must be between 1 and 100";
        return Err(ApiError::invalid("maxDiskPercent", percent, rule));
    }
    check_throttle(spec.throttle, spec.no_throttle)
}

pub(super) fn check_throttle(rate: Option<u64>, no_throttle: bool) -> Result<(), ApiError> {
    if let Some(rate) = rate.filter(|it| no_throttle || !(1..=1 << 62).contains(it)) {
        let rule = "the rate must be from 1 to 2^62, and cannot be combined with noThrottle";
        return Err(ApiError::invalid("throttle", rate, rule));
    }
    Ok(())
}

/// Sorts the goal's lists, because equal goals identify the same job.
pub(crate) fn to_request(image: &Image, spec: &PlanSpec) -> Result<PlanRequest, ApiError> {
    validate(spec)?;
    let (_, kind) = required(GOALS.into_iter().find(|it| it.0 == spec.goal), "goal")?;
    let brokers: BTreeSet<u32> = spec.brokers.iter().flatten().copied().collect();
    let mut request = PlanRequest::new(Goal {
        kind,
        brokers: brokers.into_iter().map(BrokerId).collect(),
        replication_factor: spec.replication_factor.unwrap_or(0),
        topics: selectors(image, "topics", spec.topics.as_deref())?,
        excluded_topics: selectors(image, "excludedTopics", spec.excluded_topics.as_deref())?,
        ..Goal::default()
    });
    if let Some(entries) = &spec.assignments {
        let entries = entries
            .iter()
            .map(|it| (it.topic.as_str(), it.partition, it.replicas.as_slice()));
        let moves = resolve_file(image, entries)?;
        (request.goal, request.moves) = (Goal::file(&moves), Some(moves));
    }
    request.max_disk_percent = spec
        .max_disk_percent
        .map_or(request.max_disk_percent, u32::from);
    // A client that executes the plan itself expects all of its moves.
    request.accepts_lower_min_isr = spec.accept_lower_min_isr.unwrap_or(true);
    (request.throttle, request.no_throttle) = (spec.throttle, spec.no_throttle);
    request.show_rate = |rate| format!("{}/s", ByteSize::new(rate));
    Ok(request)
}

/// Replaces topic IDs with names.
fn selectors(
    image: &Image,
    field: &str,
    entries: Option<&[String]>,
) -> Result<Vec<String>, ApiError> {
    let entries = entries.unwrap_or_default();
    let mut patterns = entries.iter().filter(|it| it.contains('*')).enumerate();
    if let Some((_, entry)) =
        patterns.find(|(at, it)| *at >= PATTERNS_MAX || it.len() > PATTERN_LENGTH_MAX)
    {
        let rule =
            format!("list at most {PATTERNS_MAX} patterns of {PATTERN_LENGTH_MAX} characters");
        return Err(ApiError::invalid(field, entry, &rule));
    }
    let name = |entry: &String| {
        let topic = topic_ref(entry).ok().and_then(|it| image.live_topic(&it));
        topic.map_or_else(|| entry.clone(), |it| it.name.to_string())
    };
    let names: BTreeSet<String> = entries.iter().map(name).collect();
    Ok(names.into_iter().collect())
}

/// Returns the request that a job executes, without the entries of a file.
pub(crate) fn to_spec(job: &JobSpec) -> PlanSpec {
    let (goal, mut spec) = (&job.goal, PlanSpec::default());
    let listed = |entries: &[String]| (!entries.is_empty()).then(|| entries.to_vec());
    spec.goal = GOALS
        .iter()
        .find(|it| it.1 == goal.kind)
        .map_or(spec.goal, |it| it.0);
    spec.brokers = (!goal.brokers.is_empty()).then(|| numbers(&goal.brokers));
    (spec.topics, spec.excluded_topics) = (listed(&goal.topics), listed(&goal.excluded_topics));
    spec.replication_factor = (goal.replication_factor > 0).then_some(goal.replication_factor);
    spec.max_disk_percent = job.limits.max_disk_percent.try_into().ok();
    spec.accept_lower_min_isr = Some(job.accepts_lower_min_isr);
    spec.throttle = job.throttle;
    spec
}

pub(crate) fn check_name(kind: CheckKind) -> &'static str {
    match kind {
        CheckKind::FewerReplicas => "FEWER_REPLICAS",
        CheckKind::FewerRacks => "FEWER_RACKS",
        CheckKind::MixedRacks => "MIXED_RACKS",
        CheckKind::UnknownSizes => "UNKNOWN_SIZES",
        CheckKind::UnknownFreeSpace => "UNKNOWN_FREE_SPACE",
        CheckKind::FullerDisk => "FULLER_DISK",
        CheckKind::DiskLimit => "DISK_LIMIT",
        CheckKind::Throttle => "THROTTLE",
    }
}

/// Returns the response without its moves, because those are streamed.
fn summary(image: &Image, sizes: &Snapshot, assessment: &Assessment) -> Plan {
    let (mut plan, checks) = (Plan::default(), assessment.checks.iter());
    let brokers = assessment.brokers.iter();
    plan.brokers = brokers.map(|it| to_change(image, sizes, it)).collect();
    (plan.check_kinds, plan.checks) = checks
        .map(|it| (check_name(it.0).to_owned(), it.1.clone()))
        .unzip();
    plan.warnings = [assessment.warnings.as_slice(), plan.checks.as_slice()].concat();
    plan.notes.clone_from(&assessment.notes);
    plan.unknown_reason.clone_from(&assessment.unknown_reason);
    (plan.skipped, plan.bytes) = (assessment.skipped, assessment.bytes);
    plan.sizes_age_ms = sizes.age().map(millis);
    plan
}

fn to_change(image: &Image, sizes: &Snapshot, broker: &AssessedBroker) -> BrokerChange {
    let (id, loads) = (
        broker.change.id,
        [broker.change.before, broker.change.after],
    );
    let [before, after] = loads.map(|it| Load {
        replicas: it.replicas,
        leaders: it.leaders,
    });
    let mut change = BrokerChange::default();
    (change.id, change.rack) = (id, rack_of(image, BrokerId(id)));
    (change.before, change.after) = (before, after);
    let has_sizes = sizes.unknown_reason().is_none();
    [change.bytes_before, change.bytes_after] =
        loads.map(|it| (has_sizes && it.unmeasured == 0).then_some(it.bytes));
    change.disk_percent_after = broker.percent;
    (change.fullest_directory_percent, change.fullest_directory) = broker.fullest.clone().unzip();
    change
}

fn to_move(image: &Image, planned: &AssessedMove) -> Option<Move> {
    let partition = &planned.partition;
    let mut step = Move::default();
    step.topic_name = image.topic_by_id(partition.topic_id)?.name.to_string();
    step.topic_id = partition.topic_id.0;
    step.partition_id = partition.partition_id.0;
    step.from = numbers(partition.target());
    step.to = numbers(&planned.to);
    step.bytes = planned.bytes;
    Some(step)
}

fn numbers(brokers: &[BrokerId]) -> Vec<u32> {
    brokers.iter().map(|id| id.0).collect()
}
