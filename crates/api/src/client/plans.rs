//! Typed methods for cordons, broker load, reassignment plans and move jobs.

use std::time::Duration;

use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::{ATTEMPT_TIMEOUT, Answer, Call, Client, ClientError, Raw, Target};
use crate::rest::jobs::{Job, JobList, JobRequest, JobState, JobUpdate, ReleasedThrottle};
use crate::rest::plans::{LoadResponse, Plan, PlanSpec, ThrottlesResponse};

const PLAN: &str = "/reassignments:plan";
const JOBS: &str = "/move-jobs";
/// Long enough to wait for another plan, and then compute and download a million moves.
const PLAN_TIMEOUT: Duration = Duration::from_mins(3);

impl Client {
    /// Cordons a broker, so that it gets no new replicas. Succeeds if it is already cordoned.
    pub async fn cordon_broker(&self, id: u32) -> Result<Answer<()>, ClientError> {
        self.set_cordon(Method::PUT, id).await
    }

    /// Uncordons a broker. Succeeds if it is not cordoned.
    pub async fn uncordon_broker(&self, id: u32) -> Result<Answer<()>, ClientError> {
        self.set_cordon(Method::DELETE, id).await
    }

    async fn set_cordon(&self, method: Method, id: u32) -> Result<Answer<()>, ClientError> {
        let path = format!("/brokers/{id}/cordon");
        let raw = self.submit(method, &path, None::<&()>).await?;
        Ok(raw.without_body())
    }

    /// Returns the load of every broker, with a linearizable read.
    pub async fn load(&self) -> Result<Answer<LoadResponse>, ClientError> {
        self.read("/load?consistency=linearizable").await
    }

    /// Returns the replication throttles that are set, with a linearizable read.
    pub async fn throttles(&self) -> Result<Answer<ThrottlesResponse>, ClientError> {
        self.read("/reassignments/throttles?consistency=linearizable")
            .await
    }

    /// Plans reassignments on any node, without starting them. Retries stop at the client's
    /// deadline, but a node that is working on the plan gets up to three minutes.
    pub async fn plan(&self, spec: &PlanSpec) -> Result<Answer<Plan>, ClientError> {
        self.post_plan(PLAN, spec, Target::Any).await
    }

    /// Submits a job, or resumes the unfinished one with the same goal. All attempts share one
    /// submission ID, which is random unless the request has one.
    pub async fn submit_job(&self, request: &JobRequest) -> Result<Answer<Job>, ClientError> {
        let mut request = request.clone();
        request.submission_id.get_or_insert_with(Uuid::new_v4);
        self.post_plan(JOBS, &request, Target::Controller).await
    }

    /// Lists the move jobs.
    pub async fn jobs(&self) -> Result<Answer<JobList>, ClientError> {
        let call = Call::new(Method::GET, JOBS, None);
        self.until_deadline(&call, Target::Controller)
            .await?
            .decode()
    }

    /// Returns a move job.
    pub async fn job(&self, id: u64) -> Result<Answer<Job>, ClientError> {
        let call = Call::new(Method::GET, &format!("{JOBS}/{id}"), None);
        self.until_deadline(&call, Target::Controller)
            .await?
            .decode()
    }

    /// Pauses, resumes, cancels or throttles a move job. After an unknown outcome, it retries only
    /// a pause or a cancellation, because anything else could undo another client's change.
    pub async fn update_job(
        &self,
        id: u64,
        update: &JobUpdate,
    ) -> Result<Answer<Job>, ClientError> {
        let body = serde_json::to_vec(update).map_err(ClientError::Encode)?;
        let mut call = Call::new(Method::PATCH, &format!("{JOBS}/{id}"), Some(body.into()));
        let stops = matches!(update.state, Some(JobState::Paused | JobState::Cancelled));
        call.slow_read = stops.then_some(self.deadline.min(ATTEMPT_TIMEOUT));
        self.until_deadline(&call, Target::Controller)
            .await?
            .decode()
    }

    /// Removes the throttles of jobs and of `dmqctl` that no move needs.
    pub async fn release_throttles(&self) -> Result<Answer<ReleasedThrottle>, ClientError> {
        let path = "/reassignments/throttles";
        self.write(Method::DELETE, path, None::<&()>).await
    }

    async fn post_plan<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
        target: Target,
    ) -> Result<Answer<T>, ClientError> {
        let body = serde_json::to_vec(request).map_err(ClientError::Encode)?;
        let mut call = Call::new(Method::POST, path, Some(body.into()));
        call.slow_read = Some(PLAN_TIMEOUT);
        self.until_deadline(&call, target)
            .await
            .and_then(Raw::decode)
    }
}
