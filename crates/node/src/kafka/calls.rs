//! Executes the requests that are translated into commands.

use std::sync::Arc;

use dmq_kafka::auth::Client;
use dmq_kafka::{Call, Encoded, Failure, Outcome, Plan, Requires, ResponseError};
use dmq_metadata::{Command, Envelope, Principal};

use super::quorum;
use super::service::Service;
use crate::runtime::handle::CommandRequest;
use crate::runtime::ids::new_request_id;
use crate::runtime::member::now;

impl Service {
    /// Fails if the request as a whole was not executed.
    pub(super) async fn call(&self, call: &Arc<Call>, client: &Client) -> Result<Encoded, Failure> {
        let term = match call.requires() {
            Requires::Nothing => None,
            Requires::Leader | Requires::NoHeldBroker => Some(self.active_term().await?),
        };
        if call.requires() == Requires::NoHeldBroker && self.kafka.is_frozen() {
            let message = "partition leadership is frozen while a broker is held; run `dmqctl \
                           kafka status`";
            return Err(Failure::new(ResponseError::RequestTimedOut, message));
        }
        let plan = self.plan(Arc::clone(call), client.clone()).await?;
        if let Some(term) = term
            && (plan.commands.is_empty() || plan.validate_only)
        {
            self.confirm(term).await?;
        }
        let sender = call.forwarded_client().unwrap_or(client).recorded_as();
        let outcomes = if plan.validate_only {
            self.preview(plan.commands, sender).await?
        } else {
            self.propose_all(plan.commands, &sender).await
        };
        let (view, mut quorum) = self.state();
        if call.describes_replicas() {
            quorum::add_replicas(&mut quorum, &self.handle.status(), &self.kafka);
        }
        Ok((plan.respond)(
            &self.context(&view, &quorum, client),
            outcomes,
        ))
    }

    /// Runs on a blocking thread, because a large request needs many ACL lookups even if all of it
    /// is denied, and must not delay heartbeats.
    async fn plan(&self, call: Arc<Call>, client: Client) -> Result<Plan<Encoded>, Failure> {
        let service = self.clone();
        blocking(move || {
            let (view, quorum) = service.state();
            call.plan(&service.context(&view, &quorum, &client))
        })
        .await
    }

    /// Proposes one command at a time, so that a large request does not hold up other clients.
    async fn propose_all(&self, commands: Vec<Command>, sender: &Principal) -> Vec<Outcome> {
        let count = commands.len();
        let mut outcomes = Vec::with_capacity(count);
        for command in commands {
            match self.propose(command, sender).await {
                Ok(outcome) => outcomes.push(outcome),
                // The remaining commands would fail too, each after its own timeout.
                Err(failure) if failure.error.is_retriable() => {
                    outcomes.resize(count, Err(failure));
                    break;
                }
                Err(failure) => outcomes.push(Err(failure)),
            }
        }
        outcomes
    }

    /// Fails if the command was not decided.
    pub(super) async fn propose(
        &self,
        command: Command,
        sender: &Principal,
    ) -> Result<Outcome, Failure> {
        let registering = match &command {
            Command::RegisterBroker(register) => Some(register.broker_id.0),
            _ => None,
        };
        let outcome = match command.check() {
            Ok(()) => {
                let request = CommandRequest {
                    principal: sender.clone(),
                    ..CommandRequest::own(command)
                };
                let write = self.handle.propose(request).await;
                write.map_err(|error| self.failure(error))?.outcome
            }
            Err(rejection) => Err(rejection),
        };
        // The response has no message, so the reason would otherwise be lost.
        if let (Some(broker), Err(error)) = (registering, &outcome) {
            tracing::warn!(broker, %error, "rejected the registration of a Kafka broker");
        }
        Ok(outcome.map_err(Failure::from))
    }

    /// Evaluates each command as if it were the next entry.
    async fn preview(
        &self,
        commands: Vec<Command>,
        sender: Principal,
    ) -> Result<Vec<Outcome>, Failure> {
        let (view, state_budget) = (self.kafka.view(), self.handle.status().state_budget);
        let preview = move |command| {
            let envelope = Envelope {
                request_id: new_request_id(),
                principal: sender.clone(),
                idempotency: None,
                log_time: view.image.log_time(),
                wall_clock: now(),
                seed: 0,
                is_admin: false,
                state_budget,
                command,
            };
            dmq_metadata::preview(&view.image, &envelope).map_err(Failure::from)
        };
        blocking(move || commands.into_iter().map(preview).collect()).await
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| Failure::new(ResponseError::UnknownServerError, error.to_string()))
}
