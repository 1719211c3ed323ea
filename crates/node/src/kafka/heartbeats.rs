//! Passes the heartbeats of Kafka brokers to the controller's sessions.

use std::time::Instant;

use dmq_kafka::auth::Client;
use dmq_kafka::heartbeat::{self, Step};
use dmq_kafka::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use dmq_kafka::{Failure, Responder};
use dmq_metadata::{Image, liveness};
use dmq_replica::{Heartbeat, HeartbeatOutcome};

use super::service::Service;

impl Service {
    pub(super) async fn heartbeat(
        &self,
        request: &BrokerHeartbeatRequest,
        responder: Responder,
        client: &Client,
    ) -> Result<BrokerHeartbeatResponse, Failure> {
        let term = self.active_term().await?;
        responder.authorize(&self.access(&self.kafka.view(), client))?;
        let offset = request.current_metadata_offset;
        let read = self.kafka.applied().log.index_at(offset);
        let is_frozen = self.kafka.is_frozen();
        let step = heartbeat::plan(request, &self.kafka.view().image, read, is_frozen);
        let (command, mut heartbeat) = match step {
            Ok(Step::Renew(command, heartbeat)) => (command, heartbeat),
            Ok(Step::LetShutDown) => {
                // If no broker turns out to be held, a later heartbeat moves the leaders first.
                let may_exit = self.kafka.is_any_held();
                return Ok(BrokerHeartbeatResponse::default().with_should_shut_down(may_exit));
            }
            Err(failure) => {
                // A deposed leader may be missing the latest registration.
                self.confirm(term).await?;
                return Err(failure);
            }
        };
        let broker = heartbeat.broker_id.0;
        heartbeat.want_fence |= self.kafka.is_stray(broker);
        self.kafka
            .positions()
            .record_heartbeat(broker, Instant::now());
        if let Some(command) = command {
            // The session must not expire while the command waits for the log.
            let view = self.kafka.view();
            let renewal = view
                .image
                .broker(heartbeat.broker_id)
                .map(|it| heartbeat::renewal(it));
            drop(view);
            if let Some(renewal) = renewal {
                self.renew(renewal).await?;
            }
            self.propose(*command, &client.recorded_as()).await??;
        }
        let outcome = self.renew(heartbeat).await?;
        Ok(BrokerHeartbeatResponse::default()
            .with_is_caught_up(outcome.caught_up)
            .with_is_fenced(outcome.fenced)
            .with_should_shut_down(outcome.should_shut_down))
    }

    /// Keeps every unfenced broker from being fenced, whether or not it is running.
    pub(super) async fn renew_all_sessions(&self, image: &Image) {
        let mut renewals = Vec::new();
        for broker in image.brokers() {
            if !broker.fenced {
                renewals.push(self.renew(heartbeat::renewal(broker)));
            }
        }
        // A renewal fails only if the session or this node's leadership has ended.
        futures::future::join_all(renewals).await;
    }

    async fn renew(&self, heartbeat: liveness::Heartbeat) -> Result<HeartbeatOutcome, Failure> {
        let heartbeat = Heartbeat {
            broker: heartbeat.broker_id,
            epoch: heartbeat.epoch,
            seen: heartbeat.metadata_index,
            want_fence: heartbeat.want_fence,
            want_shut_down: heartbeat.want_shut_down,
        };
        let outcome = self.handle.heartbeat(heartbeat).await;
        outcome.map_err(|error| self.failure(error))
    }
}
