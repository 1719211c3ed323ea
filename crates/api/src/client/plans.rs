//! Typed methods for cordons, broker load and reassignment plans.

use std::time::Duration;

use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Answer, Call, Client, ClientError, Raw, Target};
use crate::rest::planning::{Plan, PlanSpec};
use crate::rest::plans::{LoadResponse, PlanRequest, PlanResponse, ThrottlesResponse};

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
    pub async fn plan(&self, request: &PlanRequest) -> Result<Answer<PlanResponse>, ClientError> {
        self.request_plan(request).await
    }

    /// Like [`Self::plan`], with all goals and options, and with sizes and checks in the response.
    pub async fn plan_moves(&self, spec: &PlanSpec) -> Result<Answer<Plan>, ClientError> {
        self.request_plan(spec).await
    }

    async fn request_plan<T: DeserializeOwned>(
        &self,
        request: &impl Serialize,
    ) -> Result<Answer<T>, ClientError> {
        let body = serde_json::to_vec(request).map_err(ClientError::Encode)?;
        let mut call = Call::new(Method::POST, "/reassignments:plan", Some(body.into()));
        call.slow_read = Some(PLAN_TIMEOUT);
        self.until_deadline(&call, Target::Any)
            .await
            .and_then(Raw::decode)
    }
}
