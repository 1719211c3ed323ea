//! Passes the heartbeats of Kafka brokers to the controller's sessions.

use dmq_kafka::auth::Client;
use dmq_kafka::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use dmq_kafka::{Failure, Responder, heartbeat};
use dmq_metadata::BrokerSession;
use dmq_metadata::liveness::Heartbeat;
use dmq_replica::{HeartbeatOutcome, RequestError};
use dmq_runtime::brokers::uptime;
use dmq_runtime::controller::Presence;
use dmq_runtime::handle::HandleError;

use super::calls;
use super::service::Service;

impl Service {
    pub(super) async fn heartbeat(
        &self,
        request: &BrokerHeartbeatRequest,
        responder: Responder,
        client: &Client,
        presence: &Presence<'_>,
    ) -> Result<BrokerHeartbeatResponse, Failure> {
        self.active_term().await?;
        responder.authorize(&self.access(&self.kafka.view(), client))?;
        let offset = request.current_metadata_offset;
        let read = self.kafka.applied().log.index_at(offset);
        let view = self.kafka.view();
        let (command, mut heartbeat) = heartbeat::plan(request, &view.image, read)?;
        let end = u64::try_from(offset).ok().map(|last| last + 1);
        heartbeat.want_fence |= end.is_some_and(|end| {
            let positions = self.kafka.positions();
            positions.must_fence(&view.image, heartbeat.broker_id, end)
        });
        drop(view);
        presence.identify(heartbeat.broker_id);
        if let Some(command) = command {
            // The session must not expire while the command waits for the log.
            self.renew(heartbeat.renewal()).await?;
            let request = calls::request(command, &client.recorded_as());
            match self.handle.propose(request).await {
                Ok(write) => drop(write.outcome?),
                // Every heartbeat repeats the failed directories.
                Err(HandleError::Refused(RequestError::BrokersHeld)) => {}
                Err(error) => return Err(self.failure(error)),
            }
        }
        let outcome = self.renew(heartbeat).await?;
        presence.record_heartbeat();
        if let Some(end) = end
            && !outcome.should_shut_down
        {
            self.kafka.positions().record_applied(outcome.broker, end);
        }
        if self.kafka.fences_crashed_brokers && !outcome.fenced && !outcome.should_shut_down {
            let (broker_id, epoch) = (outcome.broker, outcome.epoch);
            let session = BrokerSession { broker_id, epoch };
            self.kafka
                .activity
                .crashes()
                .locate(session, client.address);
        }
        // The response omits a quarantine, because a starting broker would not open its ports.
        Ok(BrokerHeartbeatResponse::default()
            .with_is_caught_up(outcome.caught_up)
            .with_is_fenced(outcome.fenced)
            .with_should_shut_down(outcome.should_shut_down))
    }

    async fn renew(&self, heartbeat: Heartbeat) -> Result<HeartbeatOutcome, Failure> {
        let outcome = self.handle.heartbeat(heartbeat).await;
        let outcome = outcome.map_err(|error| self.failure(error))?;
        let mut positions = self.kafka.positions();
        // During a hold, a broker needs no registration to shut down.
        if !outcome.should_shut_down {
            positions.record_heartbeat(outcome.broker, uptime());
        }
        Ok(outcome)
    }
}
