//! Executes the requests that are translated into commands.

use std::sync::Arc;

use dmq_kafka::auth::Client;
use dmq_kafka::{
    Call, Encoded, Failure, FrameError, Outcome, Requires, Respond, Responder, ResponseError,
};
use dmq_metadata::{Command, Principal};
use dmq_runtime::brokers::uptime;
use dmq_runtime::controller::longest_log::prepare_elections;
use dmq_runtime::handle::CommandRequest;

use super::lanes::Workers;
use super::quorum;
use super::service::Service;

impl Service {
    /// Everything that takes time in proportion to the request runs on `workers`, including its
    /// ACL lookups and freeing it.
    pub(super) async fn call(
        &self,
        call: Call,
        responder: Responder,
        client: &Client,
        workers: &Workers,
    ) -> Encoded {
        let call = Arc::new(call);
        let executed = self.execute(&call, client, workers).await;
        let (service, client) = (self.clone(), client.clone());
        let respond = move || match executed {
            Ok((respond, outcomes)) => {
                let (view, mut quorum) = service.state();
                if call.describes_replicas() {
                    quorum::add_replicas(&mut quorum, &service.handle.status(), &service.kafka);
                }
                respond(&service.context(&view, &quorum, &client), outcomes)
            }
            Err(failure) => {
                let (request, reason) = (responder.name(), &failure.message);
                tracing::debug!(request, reason, "rejected a Kafka request");
                call.refuse(&failure)
            }
        };
        workers.run(respond).await?
    }

    /// Fails if the request as a whole was not executed.
    async fn execute(
        &self,
        call: &Arc<Call>,
        client: &Client,
        workers: &Workers,
    ) -> Result<(Respond<Encoded>, Vec<Outcome>), Failure> {
        let term = match call.requires() {
            Requires::Nothing => None,
            Requires::Leader => Some(self.active_term().await?),
        };
        let plan = {
            let (service, call, client) = (self.clone(), Arc::clone(call), client.clone());
            move || {
                let (view, quorum) = service.state();
                call.plan(&service.context(&view, &quorum, &client))
            }
        };
        let plan = workers.run(plan).await.map_err(internal)?;
        if let Some(term) = term
            && (plan.commands.is_empty() || plan.validate_only)
        {
            self.confirm(term).await?;
        }
        let sender = call.forwarded_client().unwrap_or(client).recorded_as();
        let outcomes = if plan.validate_only {
            self.preview(plan.commands, sender, workers).await?
        } else {
            self.propose_all(plan.commands, &sender).await
        };
        if let Some(broker) = plan.fetched_by
            && outcomes.iter().all(Result::is_ok)
        {
            self.fetched_by(broker).await?;
        }
        Ok((plan.respond, outcomes))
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
    async fn propose(&self, mut command: Command, sender: &Principal) -> Result<Outcome, Failure> {
        let registering = match &command {
            Command::RegisterBroker(register) => Some(register.broker_id),
            _ => None,
        };
        let outcome = match command.check() {
            Ok(()) => {
                let prepared = prepare_elections(&self.handle, &self.brokers, &mut command).await;
                prepared.map_err(|error| self.failure(error))?;
                let write = self.handle.propose(request(command, sender)).await;
                write.map_err(|error| self.failure(error))?.outcome
            }
            Err(rejection) => Err(rejection),
        };
        // The response has no message, so the reason would otherwise be lost.
        if let Some(broker) = registering {
            self.kafka
                .activity
                .unsupported()
                .record(broker, &outcome, uptime());
            if let Err(error) = &outcome {
                tracing::warn!(broker = broker.0, %error, "rejected the registration of a Kafka broker");
            }
        }
        Ok(outcome.map_err(Failure::from))
    }

    /// Evaluates each command as if it were the next entry.
    async fn preview(
        &self,
        commands: Vec<Command>,
        sender: Principal,
        workers: &Workers,
    ) -> Result<Vec<Outcome>, Failure> {
        let (view, handle) = (self.kafka.view(), self.handle.clone());
        let preview = move |command| {
            let outcome = handle.preview(&view.image, request(command, &sender));
            outcome.map_err(Failure::from)
        };
        let previews = workers.run(move || commands.into_iter().map(preview).collect());
        previews.await.map_err(internal)
    }
}

pub(super) fn request(command: Command, sender: &Principal) -> CommandRequest {
    CommandRequest {
        principal: sender.clone(),
        ..CommandRequest::own(command)
    }
}

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn internal(error: FrameError) -> Failure {
    Failure::new(ResponseError::UnknownServerError, error.to_string())
}
