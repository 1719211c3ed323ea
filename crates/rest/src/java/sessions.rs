//! Handles registrations and heartbeats of Java brokers, applying the decisions made in `contacts`.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::brokers::RegisterBrokerRequest;
use dmq_api::rest::query::WriteQuery;
use dmq_metadata::{BrokerEpoch, BrokerId, Command, LogIndex};
use dmq_replica::{Heartbeat, HeartbeatOutcome};
use dmq_runtime::handle::Handle;

use super::liveness::{Contacts, Verdict, java_broker};
use crate::error::ApiError;
use crate::extract::Write;
use crate::routes::brokers::{register_broker, to_register};
use crate::routes::confirm;
use crate::routes::submit::submit_own;
use crate::state::App;

/// The sessions of the Java brokers, shared by the routes and the push tasks.
pub(super) struct Sessions {
    contacts: Mutex<Contacts>,
    /// Serialises registration and unfencing, so that each decision sees the result of the previous
    /// one.
    transition: tokio::sync::Mutex<()>,
}

impl Sessions {
    pub(super) fn new() -> Self {
        Self {
            contacts: Mutex::new(Contacts::new(Instant::now())),
            transition: tokio::sync::Mutex::new(()),
        }
    }

    pub(super) fn contacts(&self) -> MutexGuard<'_, Contacts> {
        self.contacts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a Java broker. They register only at startup, so the previous process at the same
    /// address must have exited. Fencing it removes it from the ISR of every partition that may
    /// have accepted writes without it.
    pub(super) async fn register(
        &self,
        app: &App,
        mut write: Write<WriteQuery, RegisterBrokerRequest>,
    ) -> Result<Response, ApiError> {
        let handle = &app.handle;
        let new = to_register(&write.body)?;
        let _transition = self.transition.lock().await;
        confirm::confirmed_leader(handle).await?;
        let view = handle.view();
        let image = &view.image;
        self.contacts().reset(new.broker_id);
        if let Some(old) = java_broker(image, new.broker_id)
            && (&old.host, old.port) == (&new.host, new.port)
            && (new.cluster_id.as_ref()).is_none_or(|id| id == image.cluster_id())
        {
            let commands = self.contacts().fence_restarted(image, old);
            for command in commands {
                submit_own(handle, command).await?;
            }
            // Passing the previous epoch keeps the restarted broker in its remaining ISRs. This is
            // safe because they belong to offline partitions, which have accepted no writes.
            write.body.previous_broker_epoch = Some(old.epoch.0);
        }
        register_broker(State(app.clone()), write).await
    }

    /// Handles a heartbeat, or a response to a push that was sent to the broker at `epoch`.
    pub(super) async fn heartbeat(
        &self,
        handle: &Handle,
        id: BrokerId,
        epoch: Option<BrokerEpoch>,
    ) -> Result<HeartbeatOutcome, ApiError> {
        confirm::require_leader(&handle.status())?;
        let is_fenced = (handle.view().image.broker(id)).is_some_and(|broker| broker.fenced);
        let _transition = if is_fenced {
            Some(self.transition.lock().await)
        } else {
            None
        };
        let view = handle.view();
        let verdict = java_broker(&view.image, id)
            .filter(|broker| epoch.is_none_or(|epoch| epoch == broker.epoch))
            .map_or(Verdict::Ordinary, |broker| {
                self.contacts().heard(&view.image, broker, Instant::now())
            });
        let heartbeat = Heartbeat {
            broker_id: id,
            epoch,
            // Reporting index 0 makes the broker look behind, so it renews its session but stays
            // fenced.
            metadata_index: (verdict != Verdict::Ordinary).then_some(LogIndex(0)),
            want_fence: false,
            want_shut_down: false,
            awaits_replica: false,
        };
        let response = handle.heartbeat(heartbeat).await?;
        if let Verdict::Unfence(sessions) = verdict {
            let command = Command::UnfenceBrokers(sessions);
            submit_own(handle, command).await?;
        }
        Ok(response)
    }
}
