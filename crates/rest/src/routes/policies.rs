//! Routes for topic policies.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::policies::{
    AlterTopicPoliciesRequest, AlterTopicPoliciesResponse, PolicyViolation, TopicPolicy,
    TopicPolicyList,
};
use dmq_api::rest::query::{ReadQuery, TryWriteQuery};
use dmq_metadata::{AlterTopicPolicies, Command, Image, Policies, Reply, Violation, min_isr};
use dmq_runtime::handle::Handle;
use utoipa_axum::routes;

use super::submit::submit_or_dry_run;
use super::summary::scan;
use crate::error::ApiError;
use crate::extract::{Read, Write};
use crate::openapi::{AuthErrors, IdempotencyKey, ReadErrors, ValidationFailed, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(list_policies, alter_policies)]
}

const POLICIES: &str = "/topic-policies";

/// Lists the topic policies, and the topics that break them.
#[utoipa::path(
    get, path = POLICIES, tag = "topics", operation_id = "listTopicPolicies",
    params(ReadQuery),
    responses((status = 200, description = "The policies", body = TopicPolicyList), ReadErrors)
)]
async fn list_policies(
    State(handle): State<Handle>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    scan(handle.read(freshness).await?, list).await
}

/// Sets and deletes topic policies. No existing topic changes.
#[utoipa::path(
    patch, path = POLICIES, tag = "topics", operation_id = "alterTopicPolicies",
    request_body = AlterTopicPoliciesRequest, security(("adminToken" = [])),
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The number of changed policies", body = AlterTopicPoliciesResponse),
        AuthErrors, ValidationFailed, WriteErrors,
    )
)]
async fn alter_policies(
    State(app): State<App>,
    write: Write<TryWriteQuery, AlterTopicPoliciesRequest>,
) -> Result<Response, ApiError> {
    let command = Command::AlterTopicPolicies(AlterTopicPolicies {
        set: write.body.set.iter().map(to_stored).collect(),
        delete: write.body.delete.clone(),
    });
    let show = |reply: &Reply| {
        let Reply::ConfigsAltered(changed) = reply else {
            return None;
        };
        let mut response = AlterTopicPoliciesResponse::default();
        response.changed = *changed;
        Some(response)
    };
    submit_or_dry_run(&app, &write, command, show).await
}

fn list(image: &Image) -> TopicPolicyList {
    let (policies, mut list) = (Policies::of(image), TopicPolicyList::default());
    list.policies = policies.all().iter().map(from_stored).collect();
    let violations = policies.violations(image, &min_isr::lowered(image));
    list.violations = violations.into_iter().map(from_violation).collect();
    list
}

fn to_stored(policy: &TopicPolicy) -> dmq_metadata::TopicPolicy {
    dmq_metadata::TopicPolicy {
        pattern: policy.pattern.clone(),
        min_replicas: policy.min_replicas,
        min_insync_replicas: policy.min_insync_replicas,
        min_retention_ms: policy.min_retention_ms,
        max_partitions: policy.max_partitions,
        protected: policy.protected,
        deletion_delay_ms: policy.deletion_delay_ms,
    }
}

fn from_stored(stored: &dmq_metadata::TopicPolicy) -> TopicPolicy {
    let mut policy = TopicPolicy::default();
    policy.pattern.clone_from(&stored.pattern);
    policy.min_replicas = stored.min_replicas;
    policy.min_insync_replicas = stored.min_insync_replicas;
    policy.min_retention_ms = stored.min_retention_ms;
    policy.max_partitions = stored.max_partitions;
    policy.protected = stored.protected;
    policy.deletion_delay_ms = stored.deletion_delay_ms;
    policy
}

fn from_violation(unmet: Violation<'_>) -> PolicyViolation {
    let mut violation = PolicyViolation::default();
    violation.topic_name = unmet.topic.to_string();
    unmet.policy.clone_into(&mut violation.pattern);
    violation.requirement = unmet.requirement;
    violation
}
