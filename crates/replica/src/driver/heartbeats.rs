//! Broker heartbeats. A response describes the broker after the heartbeat has taken effect, so a
//! heartbeat waits until the commands for its broker are applied. Each broker's heartbeats take
//! effect in arrival order, even if the client has stopped waiting.

use std::collections::{BTreeMap, VecDeque};

use dmq_metadata::{BrokerEpoch, BrokerId};

use super::Driver;
use super::controller::{ControllerState, cannot_apply};
use super::reads::Reader;
use crate::{Heartbeat, HeartbeatOutcome, Reply, RequestError};

/// A response, an error, or `Ok(None)` while the heartbeat has not taken effect.
type CheckResult = Result<Option<HeartbeatOutcome>, RequestError>;

/// The heartbeats that have not taken effect yet.
#[derive(Debug, Default)]
pub(super) struct Heartbeats {
    /// Oldest first. No queue is empty.
    queues: BTreeMap<BrokerId, VecDeque<WaitingHeartbeat>>,
    len: usize,
    /// Whether further heartbeats may be waiting in the runtime.
    pub(super) delayed: bool,
}

#[derive(Debug)]
struct WaitingHeartbeat {
    heartbeat: Heartbeat,
    reply: Reply<HeartbeatOutcome>,
    /// The tick at which the wait times out.
    until: u64,
}

impl Heartbeats {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    fn brokers(&self) -> Vec<BrokerId> {
        self.queues.keys().copied().collect()
    }

    fn first(&self, broker: BrokerId) -> Option<&WaitingHeartbeat> {
        self.queues.get(&broker)?.front()
    }

    fn push(&mut self, waiting: WaitingHeartbeat) {
        let queue = self.queues.entry(waiting.heartbeat.broker_id).or_default();
        queue.push_back(waiting);
        self.len += 1;
    }

    fn pop(&mut self, broker: BrokerId) -> Option<WaitingHeartbeat> {
        let queue = self.queues.get_mut(&broker)?;
        let first = queue.pop_front()?;
        if queue.is_empty() {
            self.queues.remove(&broker);
        }
        self.len -= 1;
        Some(first)
    }
}

impl Driver {
    /// Handles a heartbeat. Leadership is confirmed with a majority before rejecting it, because a
    /// stale controller may be missing the latest registrations.
    pub(super) fn heartbeat(&mut self, heartbeat: Heartbeat, reply: Reply<HeartbeatOutcome>) {
        match self.check_heartbeat(&heartbeat) {
            Err(RequestError::Rejected(_)) => {
                self.confirm_controller(Reader::Heartbeat(heartbeat, reply));
            }
            checked => self.respond_or_queue(heartbeat, reply, checked),
        }
    }

    /// Checks the heartbeat again once leadership is confirmed. A rejection is now final.
    pub(super) fn recheck_heartbeat(
        &mut self,
        heartbeat: Heartbeat,
        reply: Reply<HeartbeatOutcome>,
    ) {
        let checked = self.check_heartbeat(&heartbeat);
        self.respond_or_queue(heartbeat, reply, checked);
    }

    fn respond_or_queue(
        &mut self,
        heartbeat: Heartbeat,
        reply: Reply<HeartbeatOutcome>,
        checked: CheckResult,
    ) {
        let heartbeats = &mut self.requests.heartbeats;
        match checked {
            Err(error) => self.out.fail(reply, error),
            Ok(Some(response)) if heartbeats.first(heartbeat.broker_id).is_none() => {
                self.respond_to_heartbeat(reply, response);
            }
            Ok(_) if heartbeats.len() >= self.settings.waiters_max => {
                self.out.fail(reply, RequestError::Overloaded);
            }
            Ok(_) => heartbeats.push(WaitingHeartbeat {
                heartbeat,
                reply,
                until: self.now + self.settings.heartbeat_wait_ticks,
            }),
        }
    }

    /// Renews the broker's session and schedules the command that the heartbeat needs next.
    fn check_heartbeat(&mut self, heartbeat: &Heartbeat) -> CheckResult {
        let (id, is_frozen) = (heartbeat.broker_id, self.is_leadership_frozen());
        let (is_any_held, is_stray) = (self.is_any_broker_held(), self.is_stray(id));
        let ControllerState::Active(active) = &mut self.controller else {
            return Err(self.core.not_controller());
        };
        if self.image.is_stopped() {
            return Err(cannot_apply());
        }
        if !active.is_confirmed() {
            let text = "this controller was just elected; try again";
            return Err(RequestError::Unavailable(text.into()));
        }
        let broker = self.image.brokers().get(&id);
        // Stopping the brokers is the first step of a safe recovery. Their registrations may have
        // been lost too, so the epoch is not checked.
        if is_any_held && heartbeat.want_shut_down {
            return Ok(Some(HeartbeatOutcome {
                broker: id,
                epoch: broker.map_or(BrokerEpoch(0), |broker| broker.epoch),
                caught_up: false,
                fenced: broker.is_none_or(|broker| broker.fenced),
                should_shut_down: true,
                applied: self.image.applied(),
            }));
        }
        let is_stray = is_stray && broker.is_some_and(|broker| broker.kafka.is_some());
        let session = active
            .sessions
            .heartbeat(heartbeat, &self.image, is_frozen, is_stray)?;
        Ok(session.map(|session| HeartbeatOutcome {
            broker: heartbeat.broker_id,
            epoch: session.epoch,
            caught_up: session.is_caught_up,
            fenced: session.is_fenced,
            should_shut_down: heartbeat.want_shut_down && session.is_fenced,
            applied: self.image.applied(),
        }))
    }

    /// Sends the response. Approving a shutdown cannot be undone, so leadership is confirmed first:
    /// a newer controller may have unfenced the broker.
    fn respond_to_heartbeat(&mut self, reply: Reply<HeartbeatOutcome>, response: HeartbeatOutcome) {
        if response.should_shut_down {
            self.confirm_controller(Reader::Shutdown(response, reply));
        } else {
            self.out.response(reply, Ok(response));
        }
    }

    /// Approves the shutdown if leadership was confirmed in the term that produced the response.
    pub(super) fn approve_shutdown(
        &mut self,
        response: HeartbeatOutcome,
        reply: Reply<HeartbeatOutcome>,
    ) {
        if self.core.leads() && self.core.term() == response.applied.term {
            self.out.response(reply, Ok(response));
        } else {
            self.out.fail(reply, self.core.not_controller());
        }
    }

    /// Responds to the heartbeats that have taken effect or failed, and schedules the next commands
    /// for the rest. Must run before the controller proposes its own commands.
    pub(super) fn serve_heartbeats(&mut self) {
        if let ControllerState::Active(active) = &mut self.controller
            && !self.image.is_stopped()
            && !active.sessions.settle(self.image.applied().index)
        {
            return;
        }
        for broker in self.requests.heartbeats.brokers() {
            while self.serve_first_heartbeat(broker).is_some() {}
        }
    }

    /// Returns `None` if the broker's queue is empty or has to wait.
    fn serve_first_heartbeat(&mut self, broker: BrokerId) -> Option<()> {
        let heartbeat = self.requests.heartbeats.first(broker)?.heartbeat;
        let result = self.check_heartbeat(&heartbeat).transpose()?;
        let reply = self.requests.heartbeats.pop(broker)?.reply;
        match result {
            Ok(response) => self.respond_to_heartbeat(reply, response),
            Err(error) => self.out.fail(reply, error),
        }
        Some(())
    }

    pub(super) fn expire_heartbeats(&mut self) {
        if self.requests.heartbeats.len() > 0 {
            let text = "timed out waiting for the broker's state change to be applied; \
                        send the heartbeat again";
            self.fail_heartbeats_until(self.now, &RequestError::Unavailable(text.into()));
        }
    }

    pub(super) fn fail_heartbeats(&mut self, error: &RequestError) {
        self.fail_heartbeats_until(u64::MAX, error);
    }

    fn fail_heartbeats_until(&mut self, tick: u64, error: &RequestError) {
        let heartbeats = &mut self.requests.heartbeats;
        for broker in heartbeats.brokers() {
            while heartbeats
                .first(broker)
                .is_some_and(|first| first.until <= tick)
                && let Some(first) = heartbeats.pop(broker)
            {
                self.out.fail(first.reply, error.clone());
            }
        }
    }
}
