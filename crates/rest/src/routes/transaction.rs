//! Routes that run transactions and look up the outcome of an earlier write.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::batch::OperationBody;
use dmq_api::rest::query;
use dmq_api::rest::transaction::{
    ComparedField, ComparisonBody, ComparisonOp, RequestResponse, TransactionRequest,
    TransactionResponse,
};
use dmq_api::status::Code;
use dmq_metadata::{
    Batch, BrokerId, Command, Comparison, ConfigSpec, DedupKey, Operation, PartitionId, Principal,
    Relation, Reply, Subject, Transaction, min_isr,
};
use dmq_replica::{Ack, View};
use dmq_runtime::handle::{CommandRequest, Handle};
use http::request::Parts;
use serde::Deserialize;
use utoipa_axum::routes;

use super::operation;
use super::submit::{dry_run, linearizable, submit};
use super::topics::topic_ref;
use crate::auth::{Caller, admission};
use crate::error::{ApiError, required};
use crate::extract::{NoBody, Params, Path, Write, WriteParams};
use crate::http::respond;
use crate::openapi::{IdempotencyKey, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(transact), routes!(get_request)]
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct TransactionQuery {
    /// When to acknowledge the write. Default: `projected`.
    #[param(inline)]
    ack: Option<query::Ack>,
    /// Timeout in milliseconds, after which the response is 504 and the outcome is unknown. Range:
    /// 1 to 60000. Default: 10000.
    timeout_ms: Option<u64>,
    /// Validate the request against the latest state and return the expected result without
    /// applying it.
    validate_only: Option<bool>,
    /// If `then` copies a partition that has fewer replicas than `min.insync.replicas`, lower that
    /// config of its topic until the copy ends, so that it keeps accepting writes.
    keep_writable: Option<bool>,
    /// Let `keepWritable` do so even if other partitions of the topic have more replicas. They can
    /// then lose acknowledged records if their leader fails. A move that gains replicas is allowed
    /// without this, although it has the same risk.
    accept_lower_min_isr: Option<bool>,
}

impl WriteParams for TransactionQuery {
    fn ack(&self) -> Option<query::Ack> {
        self.ack
    }

    fn timeout_ms(&self) -> Option<u64> {
        self.timeout_ms
    }
}

/// Runs a transaction.
///
/// Evaluates `compare`, then atomically runs either `then` or `else`. If any operation is rejected,
/// nothing is changed and that operation's error is returned.
#[utoipa::path(
    post, path = "/txn", tag = "topics", operation_id = "transact",
    request_body = TransactionRequest,
    params(TransactionQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The selected branch was applied", body = TransactionResponse),
        (status = 404, description = "An operation refers to a topic or partition that does not exist"),
        (status = 409, description = "An operation conflicts with the current state"),
        WriteErrors,
    )
)]
async fn transact(
    State(app): State<App>,
    write: Write<TransactionQuery, TransactionRequest>,
) -> Result<Response, ApiError> {
    let body = &write.body;
    let compare = each("compare", body.compare.as_deref(), to_comparison)?;
    let (then_topics, then) = branch(&app.handle, "then", body.then.as_deref())?;
    let (else_topics, otherwise) = branch(&app.handle, "else", body.otherwise.as_deref())?;
    let is_dry_run = write.query.validate_only == Some(true);
    let show = |reply: &Reply| {
        let Reply::TransactionDone(done) = reply else {
            return None;
        };
        let topics = if done.holds {
            &then_topics
        } else {
            &else_topics
        };
        // This leaves out the operations that `keepWritable` appends.
        let results = topics.iter().zip(&done.outcomes);
        Some(TransactionResponse {
            succeeded: done.holds,
            results: results
                .map(|(topic, outcome)| operation::result(topic, outcome, is_dry_run))
                .collect(),
        })
    };
    let command = Command::Transaction(Transaction {
        compare,
        then,
        otherwise,
    });
    let mut request = write.command(command)?;
    if write.query.keep_writable == Some(true) {
        let view = app.handle.read(linearizable(&request)).await?;
        if let Command::Transaction(transaction) = &mut request.command {
            if write.query.accept_lower_min_isr != Some(true) {
                min_isr::check_others(&view.image, transaction)?;
            }
            min_isr::keep_writable(&view.image, transaction)?;
        }
        request.command.check()?;
    }
    if is_dry_run {
        return dry_run(&app, request, show).await;
    }
    submit(&app, request).await?.respond(show)
}

/// Converts a branch into its topic names, as given in the request, and its operations.
fn branch(
    handle: &Handle,
    field: &str,
    bodies: Option<&[OperationBody]>,
) -> Result<(Vec<String>, Vec<Operation>), ApiError> {
    let pairs = each(field, bodies, |body| {
        let item = operation::any(body, &handle.view().image);
        Ok((item.topic, item.operation?))
    })?;
    Ok(pairs.into_iter().unzip())
}

/// Converts every item of a list. Errors include the position of the offending item.
fn each<B, T>(
    field: &str,
    bodies: Option<&[B]>,
    convert: impl Fn(&B) -> Result<T, ApiError>,
) -> Result<Vec<T>, ApiError> {
    let bodies = bodies.unwrap_or_default();
    operation::check_length(field, bodies.len(), 0)?;
    let named = |(position, body)| {
        convert(body).map_err(|error| error.within(&format!("{field}[{position}]")))
    };
    bodies.iter().enumerate().map(named).collect()
}

fn to_comparison(body: &ComparisonBody) -> Result<Comparison, ApiError> {
    let subject = to_subject(body)?;
    let given = body.value.to_string();
    let value = if let Subject::Setting(_, name) = &subject {
        ConfigSpec::find(None, name)?.comparable("value", &given)?
    } else {
        let number = given.trim().parse::<i128>();
        number
            .map_err(|_| ApiError::invalid("value", &given, "expected an integer"))?
            .to_string()
    };
    let relation = match body.op.unwrap_or_default() {
        ComparisonOp::Equal => Relation::Equal,
        ComparisonOp::NotEqual => Relation::NotEqual,
        ComparisonOp::Less => Relation::Less,
        ComparisonOp::Greater => Relation::Greater,
    };
    Ok(Comparison {
        subject,
        relation,
        value,
    })
}

fn to_subject(body: &ComparisonBody) -> Result<Subject, ApiError> {
    let topic = || topic_ref(required(body.topic_name.as_deref(), "topicName")?);
    let partition = || required(body.partition_id, "partitionId").map(PartitionId);
    Ok(match body.field {
        ComparedField::CreatedIndex => Subject::CreatedIndex(topic()?),
        ComparedField::NumPartitions => Subject::PartitionCount(topic()?),
        ComparedField::Config => {
            let spec = ConfigSpec::find(None, required(body.name.as_deref(), "name")?)?;
            Subject::Setting(topic()?, spec.name.to_owned())
        }
        ComparedField::LeaderId => Subject::Leader(topic()?, partition()?),
        ComparedField::LeaderEpoch => Subject::LeaderEpoch(topic()?, partition()?),
        ComparedField::PartitionEpoch => Subject::PartitionEpoch(topic()?, partition()?),
        ComparedField::BrokerEpoch => {
            Subject::BrokerEpoch(BrokerId(required(body.broker_id, "brokerId")?))
        }
    })
}

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
struct RequestPath {
    /// The `Idempotency-Key` of the write
    id: String,
}

/// Returns the outcome of a write that the caller made in the last five minutes.
///
/// Only the controller can confirm that a write did not happen.
#[utoipa::path(
    get, path = "/requests/{id}", tag = "cluster", operation_id = "getRequest",
    params(RequestPath),
    responses(
        (status = 200, description = "The write is in the log", body = RequestResponse),
        (status = 404, description = "The write did not happen, or is more than five minutes old"),
        WriteErrors,
    )
)]
async fn get_request(
    State(app): State<App>,
    caller: Caller,
    Path(path): Path<RequestPath>,
    parts: Parts,
    Params(NoBody {}): Params<NoBody>,
) -> Result<Response, ApiError> {
    let key = dmq_metadata::IdempotencyKey::parse(&path.id)?;
    let names = admission::names_of(&parts, &app).await;
    let find = |view: &View| {
        names
            .iter()
            .find_map(|name| recorded_outcome(view, name, &key))
    };
    let handle = &app.handle;
    let mut view = handle.view();
    if find(&view).is_none() {
        // The write may still be queued, or appended but uncommitted. Committing an empty entry
        // after it resolves both cases.
        let barrier = CommandRequest {
            command: Command::Batch(Batch::default()),
            principal: caller.principal.clone(),
            is_admin: caller.is_admin,
            idempotency: None,
            ack: Ack::Applied,
            timeout: None,
            evidence: Vec::new(),
        };
        submit(&app, barrier).await?;
        view = handle.view();
    }
    let Some(found) = find(&view) else {
        let rule = format!(
            "no write by `{}` is recorded under this idempotency key",
            caller.principal
        );
        let error = ApiError::of_field(Code::UnknownRequest, "id", &path.id, &rule);
        return Err(error.at(view.last.index, view.last.term));
    };
    respond::viewed(&view, &found)
}

fn recorded_outcome(
    view: &View,
    name: &Principal,
    key: &dmq_metadata::IdempotencyKey,
) -> Option<RequestResponse> {
    let key = &DedupKey {
        principal: name.clone(),
        key: key.clone(),
    };
    let entry = view
        .image
        .dedup(key)
        .filter(|entry| !entry.is_expired(view.image.log_time()))?;
    let error = entry.outcome.clone().err();
    Some(RequestResponse {
        id: key.key.to_string(),
        index: entry.index.0,
        applied: error.is_none(),
        error: error.map(|rejection| ApiError::from(rejection).recorded().problem().clone()),
    })
}
