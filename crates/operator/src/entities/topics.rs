//! Creates, changes and deletes the topics of `DmqTopic` resources.

use std::time::Duration;

use dmq_api::problem::Problem;
use dmq_api::rest::batch::{BatchResponse, OperationBody, TopicItem, TopicsBatchRequest};
use dmq_api::rest::configs::AlterConfigsResponse;
use dmq_api::rest::jobs::{JobRequest, JobState, JobUpdate};
use dmq_api::rest::policies::TopicPolicyList;
use dmq_api::rest::topics::{CreatePartitionsRequest, TopicResponse};
use dmq_api::status::Code;
use dmq_crd::{DmqMetadataCluster, DmqTopic, DmqTopicStatus};
use dmq_operator_core::entities::topics::{self, ReplicasStep, TopicPlan, TopicUpdate, Topics};
use dmq_operator_core::entities::{Claim, Entity as _, Progress, Verdict, reason};
use dmq_operator_core::topic_policies;
use http::Method;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde::de::IgnoredAny;
use tokio::sync::Semaphore;

use super::pass::Reconcile;
use super::quorum::{Change, Quorum, Writer};
use crate::error::{Error, ErrorContext as _};
use crate::member_client::TOPIC_POLICIES;

/// No job starts while the quorum has this many, which leaves room for those of people.
const JOBS_MAX: usize = 10;
/// Time for whatever deletes a topic's resource to delete the quorum's too.
const DELETION_DELAY: Duration = Duration::from_secs(15);
/// After this, a deleted resource goes and its topic stays, unless a policy protects the topic.
const DELETION_TIMEOUT: Duration = Duration::from_mins(5);

pub(super) struct State {
    topics: Topics,
    /// The jobs that this pass may still start.
    free_jobs: Semaphore,
}

impl Reconcile for DmqTopic {
    type State = State;

    async fn read(quorum: &Quorum) -> Result<State, Error> {
        check_policies(quorum).await?;
        let jobs = quorum
            .client
            .jobs()
            .await
            .doing("listing the jobs")?
            .body
            .jobs;
        let snapshot = quorum.read(Topics::SNAPSHOT).await?;
        let summary = quorum.read(Topics::SUMMARY).await?;
        let ranges = quorum.read(Topics::RANGES).await?;
        let mut topics = Topics::new(snapshot, &summary, &ranges);
        topics.set_defaults(&quorum.read("/configs/brokers/default").await?);
        let deleted = quorum.read_pages(Topics::DELETED, |page| topics.add_deleted(page));
        or_empty_if_too_old(deleted.await)?;
        let unfinished = jobs.iter().filter(|it| !it.state.is_finished()).count();
        topics.jobs = jobs;
        Ok(State {
            topics,
            free_jobs: Semaphore::new(JOBS_MAX.saturating_sub(unfinished)),
        })
    }

    async fn apply(
        &self,
        quorum: &Quorum,
        state: &State,
        status: &mut DmqTopicStatus,
    ) -> Result<Verdict, Verdict> {
        let (name, writer) = (self.topic_name(), quorum.writer(self)?);
        let before = status.clone();
        match topics::plan(self, &state.topics, status)? {
            TopicPlan::Create(body) => {
                let change = Change {
                    method: Method::POST,
                    path: "/topics".to_owned(),
                    body: &body,
                };
                writer.check::<_, IgnoredAny>(&change).await?;
                let created: TopicResponse = writer.write(&change).await?;
                (status.job, status.unmanaged_configs) = (None, Vec::new());
                topics::record(status, name, &created.into(), &state.topics);
                Ok(Verdict::ready())
            }
            TopicPlan::Undelete(id) => {
                let path = format!("/deleted-topics/id:{id}/undelete");
                let sent = writer
                    .client
                    .write::<(), IgnoredAny>(Method::POST, &path, None);
                sent.await.map_err(|error| writer.verdict(&error))?;
                let message = "The topic is undeleted, and the spec is applied next";
                Ok(Verdict::reconciling(reason::ACCEPTED, message))
            }
            TopicPlan::Update(changes) => {
                let updated = update(self, quorum, state, *changes, status).await;
                updated.inspect_err(|_| topics::retract(status, before))
            }
        }
    }

    async fn clean_up(
        &self,
        kubernetes: &Client,
        quorum: Result<(&Quorum, &State), Verdict>,
        claim: &Claim,
    ) -> Result<(), Verdict> {
        let deleted_at = self.metadata.deletion_timestamp.as_ref();
        let age = deleted_at.map(|it| Timestamp::now().duration_since(it.0));
        let age = age
            .and_then(|it| Duration::try_from(it).ok())
            .unwrap_or_default();
        let Some(id) = self.status().and_then(|it| it.topic_id.as_ref()) else {
            return Ok(());
        };
        let protection = topics::reported_protection(self);
        if *claim != Claim::Sole {
            log_kept(self, "another resource names it");
            return Ok(());
        } else if age > DELETION_TIMEOUT && protection.is_none() {
            log_kept(self, "it could not be deleted in time");
            return Ok(());
        } else if age < DELETION_DELAY && protection.is_none() {
            let message = "The topic is about to be deleted";
            return Err(Verdict::reconciling(reason::DELETING, message));
        }
        let deleted = delete(self, id, kubernetes, quorum).await;
        // An outage must not erase the protection from the status, or the timeout would apply.
        deleted.map_err(|verdict| match protection {
            Some(protection) if verdict.progress != Progress::Stalled => protection,
            _ => verdict,
        })
    }
}

/// No topic may change ahead of the policies that the quorum's spec asks for.
async fn check_policies(quorum: &Quorum) -> Result<(), Error> {
    let wanted = quorum.cluster.spec.topic_policies.as_deref();
    let Some(wanted) = wanted.filter(|policies| !policies.is_empty()) else {
        return Ok(());
    };
    let current: TopicPolicyList = or_empty_if_too_old(quorum.read(TOPIC_POLICIES).await)?;
    if topic_policies::changes(wanted, &current.policies).is_some() {
        let why = "its spec.topicPolicies is not in force yet; see its status";
        return Err(Error::Unusable(why.to_owned()));
    }
    Ok(())
}

/// Nodes of 0.6.0 have neither policies nor deleted topics, and no route for them.
fn or_empty_if_too_old<T: Default>(list: Result<T, Error>) -> Result<T, Error> {
    match list {
        Err(Error::Node { source, .. }) if source.problem().is_some_and(|it| it.status == 404) => {
            Ok(T::default())
        }
        list => list,
    }
}

async fn delete(
    resource: &DmqTopic,
    id: &str,
    kubernetes: &Client,
    quorum: Result<(&Quorum, &State), Verdict>,
) -> Result<(), Verdict> {
    if !is_deletion_intended(resource, kubernetes).await? {
        let why = "its quorum or namespace is being deleted too, or its policy has changed";
        log_kept(resource, why);
        return Ok(());
    }
    let (quorum, state) = quorum?;
    let topic = state.topics.by_name.get(resource.topic_name());
    if topic.is_none_or(|topic| topic.id != id) {
        return Ok(());
    }
    let writer = quorum.writer(resource)?;
    if let Some(violation) = check_deletion(&writer, resource.topic_name()).await? {
        return Err(topics::protected(&violation));
    }
    let (name, reference) = (resource.topic_name(), format!("id:{id}"));
    let (deleted, when) = match resource.deletion_delay_ms() {
        0 => (writer.client.delete_topic(&reference).await, String::new()),
        delay_ms => (
            writer.client.delete_topic_later(&reference, delay_ms).await,
            format!(" after {delay_ms} ms, unless a DmqTopic names it again"),
        ),
    };
    deleted.map_err(|error| writer.verdict(&error))?;
    let note = format!("Deleted topic {name}, which discards its records{when}");
    quorum.report_loss(resource, &note).await;
    Ok(())
}

/// Returns the problem if a policy forbids the deletion. Nodes of 0.6.0 have a dry run only for a batch.
async fn check_deletion(writer: &Writer<'_>, topic: &str) -> Result<Option<Problem>, Verdict> {
    let operation = OperationBody {
        delete_topic: Some(TopicItem {
            topic_name: topic.to_owned(),
        }),
        ..OperationBody::default()
    };
    let change = Change {
        method: Method::POST,
        path: "/topics:batch".to_owned(),
        body: &TopicsBatchRequest {
            operations: vec![operation],
        },
    };
    let response: BatchResponse = writer.check(&change).await?;
    let mut problems = response
        .results
        .into_iter()
        .filter_map(|result| result.error);
    Ok(problems.find(|problem| problem.code == Code::PolicyViolation.row().name))
}

fn log_kept(resource: &DmqTopic, why: &str) {
    let (namespace, topic) = (resource.namespace(), resource.topic_name());
    tracing::warn!(
        namespace,
        topic,
        why,
        "keeping the topic of a deleted DmqTopic"
    );
}

async fn update(
    resource: &DmqTopic,
    quorum: &Quorum,
    state: &State,
    update: TopicUpdate,
    status: &mut DmqTopicStatus,
) -> Result<Verdict, Verdict> {
    let (name, writer) = (resource.topic_name(), &quorum.writer(resource)?);
    let mut configs = update.configs.as_ref().map(|body| Change {
        method: Method::PATCH,
        path: format!("/configs/topics/{name}"),
        body,
    });
    let count = update.partitions.map(|count| CreatePartitionsRequest {
        count,
        assignments: None,
    });
    let partitions = count.as_ref().map(|body| Change {
        method: Method::POST,
        path: format!("/topics/{name}/partitions"),
        body,
    });
    if let Some(change) = &configs
        && writer
            .check::<_, AlterConfigsResponse>(change)
            .await?
            .changed
            == 0
    {
        configs = None;
    }
    if let Some(change) = &partitions {
        writer.check::<_, IgnoredAny>(change).await?;
    }
    let job = match &update.replicas {
        Some(ReplicasStep::Start(request)) => Some(preview(writer, state, request).await?),
        _ => None,
    };
    if let Some(change) = &configs {
        writer.write::<_, IgnoredAny>(change).await?;
        if let Some(loss) = &update.loss {
            let note =
                format!("Changed the configs of topic {name}, which may discard records: {loss}");
            quorum.report_loss(resource, &note).await;
        }
    }
    if let Some(change) = &partitions {
        writer.write::<_, IgnoredAny>(change).await?;
        status.partitions = update.partitions.map(i64::from);
    }
    let job = match (job, &update.replicas) {
        (Some(Err(waiting)), _) => return Ok(waiting),
        (Some(Ok(request)), _) => writer.client.submit_job(&request).await,
        (None, Some(ReplicasStep::Cancel(id))) => {
            let mut cancel = JobUpdate::default();
            cancel.state = Some(JobState::Cancelled);
            writer.client.update_job(*id, &cancel).await
        }
        (None, _) => return Ok(update.verdict),
    };
    let job = job.map_err(|error| writer.verdict(&error))?.body;
    topics::record_job(status, &job);
    Ok(topics::progress(&job))
}

/// Fails if the controller rejects the replication factor. The inner error means that the job has
/// to wait, which holds up no other change.
async fn preview(
    writer: &Writer<'_>,
    state: &State,
    request: &JobRequest,
) -> Result<Result<JobRequest, Verdict>, Verdict> {
    let Ok(permit) = state.free_jobs.try_acquire() else {
        let message = format!("The job starts once the quorum has fewer than {JOBS_MAX}");
        return Ok(Err(Verdict::reconciling(
            reason::CHANGING_REPLICAS,
            message,
        )));
    };
    let plan = writer.client.plan(&request.plan).await;
    let plan = plan.map_err(|error| writer.verdict(&error))?.body;
    Ok(topics::job_request(request.clone(), plan).inspect(|_| permit.forget()))
}

/// Whether the resource still asks for the deletion, and is not just going with its quorum or
/// namespace. The caches may be too old to tell.
async fn is_deletion_intended(resource: &DmqTopic, client: &Client) -> Result<bool, Error> {
    let namespace = &resource.namespace().unwrap_or_default();
    let topics: Api<DmqTopic> = Api::namespaced(client.clone(), namespace);
    let live = topics
        .get_opt(&resource.name_any())
        .await
        .doing("reading the DmqTopic")?;
    let clusters: Api<DmqMetadataCluster> = Api::namespaced(client.clone(), namespace);
    let cluster = clusters
        .get_opt(resource.cluster())
        .await
        .doing("reading the quorum")?;
    if !live.is_some_and(|it| it.uid() == resource.uid() && it.needs_clean_up())
        || cluster.is_none_or(|it| it.is_deleted())
    {
        return Ok(false);
    }
    // A terminating namespace may not have reached the quorum yet. The operator may not read
    // namespaces, but that one rejects new resources, even in a dry run.
    let probe = ServiceAccount {
        metadata: ObjectMeta {
            name: Some("default".to_owned()),
            ..ObjectMeta::default()
        },
        ..ServiceAccount::default()
    };
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    match Api::namespaced(client.clone(), namespace)
        .create(&dry_run, &probe)
        .await
    {
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(true),
        outcome => match outcome.doing("checking whether the namespace is being deleted") {
            Err(error) if error.reason() == "changed" => Ok(false),
            outcome => outcome.map(|_| true),
        },
    }
}
