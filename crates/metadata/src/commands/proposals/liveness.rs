//! Tracks broker liveness from heartbeats. This state exists only in the controller's memory and is
//! never written to the log.
//!
//! [`Sessions::overdue`] returns the brokers whose sessions have timed out, so that the controller
//! can fence them. A fenced broker is unfenced once it reports that it has read its own
//! registration. Both are only proposals: each command carries the broker epoch, and has no effect
//! if that epoch is stale by the time it is applied.

mod incarnations;

use std::collections::BTreeMap;

pub use self::incarnations::Incarnations;
use crate::commands::{BrokerSession, Command, RegisterBroker};
use crate::image::Brokers;
use crate::rows::broker::Broker;
use crate::rows::ids::{BrokerEpoch, BrokerId, LogIndex};
use crate::rows::rejection::{Rejection, RejectionCode};

/// How often per session timeout KRaft looks for expired sessions.
const KRAFT_CHECKS_PER_TIMEOUT: u64 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    pub broker_id: BrokerId,
    /// The broker epoch. `None` skips the check.
    pub epoch: Option<BrokerEpoch>,
    /// The last log index that the broker has read. `None` is treated as caught up.
    pub metadata_index: Option<LogIndex>,
    /// Whether the broker is asking to be fenced or to stay fenced.
    pub want_fence: bool,
    /// Whether the broker is asking for a controlled shutdown. Requires a feature level that
    /// supports `SHUT_DOWN_BROKER`.
    pub want_shut_down: bool,
    /// Whether that shutdown [awaits a replica](crate::quarantine::awaits_replica). It then starts
    /// up to one session timeout later.
    pub awaits_replica: bool,
}

/// The response to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// The broker's current epoch.
    pub epoch: BrokerEpoch,
    /// Whether the broker has read its own registration.
    pub is_caught_up: bool,
    pub is_fenced: bool,
    /// The command that the controller should propose to fence, unfence or shut down the broker, if
    /// any.
    pub propose: Option<Command>,
}

/// The sessions of all brokers. The caller chooses the unit of time.
#[derive(Clone, Debug)]
pub struct Sessions {
    timeout: u64,
    last_seen: BTreeMap<BrokerId, LastSeen>,
}

/// The last heartbeat received for a registration.
#[derive(Clone, Copy, Debug)]
struct LastSeen {
    epoch: BrokerEpoch,
    at: u64,
    /// The last log index that the broker has read. `None` is treated as caught up.
    read: Option<LogIndex>,
    /// The time of the first heartbeat during the current controlled shutdown.
    shutdown_at: Option<u64>,
    /// Until when the shutdown that it has asked for may wait for a replica.
    delayed_until: Option<u64>,
    /// The state that the broker asked for, or `None` if this controller has not had a heartbeat
    /// yet.
    intent: Option<Intent>,
    /// Whether the process is known to have exited since then.
    has_crashed: bool,
    /// The session does not time out before this, because the broker may still be dialling the
    /// previous controller.
    redial_until: Option<u64>,
    /// How long the session outlasts its timeout.
    grace: u64,
}

#[derive(Clone, Copy, Debug)]
enum Intent {
    Serve,
    Fence,
    ShutDown,
}

impl Heartbeat {
    /// Returns a heartbeat that only renews the session. It unfences no broker, because it claims
    /// not to have read the registration.
    #[must_use]
    pub fn renewal(self) -> Self {
        Self {
            metadata_index: Some(LogIndex(0)),
            want_fence: false,
            want_shut_down: false,
            ..self
        }
    }

    fn intent(&self) -> Intent {
        if self.want_shut_down {
            Intent::ShutDown
        } else if self.want_fence {
            Intent::Fence
        } else {
            Intent::Serve
        }
    }
}

impl Sessions {
    /// Creates the sessions for a new controller. Every broker gets a full timeout, regardless of
    /// when it last sent a heartbeat.
    pub fn new(timeout: u64, now: u64, brokers: &Brokers) -> Self {
        let mut sessions = Self {
            timeout,
            last_seen: BTreeMap::new(),
        };
        sessions.observe(now, brokers);
        sessions
    }

    /// Starts sessions for new registrations and drops those of old ones. Must be called whenever
    /// the brokers change.
    pub fn observe(&mut self, now: u64, brokers: &Brokers) {
        self.last_seen.retain(|id, last_seen| {
            brokers
                .get(id)
                .is_some_and(|broker| broker.epoch == last_seen.epoch)
        });
        for broker in brokers.values() {
            self.last_seen.entry(broker.id).or_insert(LastSeen {
                epoch: broker.epoch,
                at: now,
                read: Some(LogIndex(0)),
                shutdown_at: None,
                delayed_until: None,
                intent: None,
                has_crashed: false,
                redial_until: None,
                grace: grace(self.timeout, broker),
            });
        }
    }

    /// Gives every unfenced broker a full timeout, in which its session also blocks a new instance.
    /// Brokers that have stopped are then fenced together, and keep their places in the ISRs.
    pub fn extend(&mut self, now: u64, brokers: &Brokers) {
        for (id, last_seen) in &mut self.last_seen {
            if brokers.get(id).is_some_and(|broker| !broker.fenced) {
                (last_seen.at, last_seen.intent) = (now, Some(Intent::Serve));
                last_seen.has_crashed = false;
            }
        }
    }

    /// Lets no unfenced Kafka broker time out before `until`, unless it sends a heartbeat first.
    pub fn allow_redial(&mut self, until: u64, brokers: &Brokers) {
        for (id, last_seen) in &mut self.last_seen {
            if brokers
                .get(id)
                .is_some_and(|it| it.kafka.is_some() && !it.fenced)
            {
                last_seen.redial_until = Some(until);
            }
        }
    }

    /// Leaves the broker only its session timeout, without a grace period or time to redial.
    pub fn end_grace(&mut self, broker: BrokerId) {
        if let Some(last_seen) = self.last_seen.get_mut(&broker) {
            (last_seen.grace, last_seen.redial_until) = (0, None);
        }
    }

    /// Ends a session as its timeout would, until the next heartbeat. Returns whether that is news.
    pub fn crash(&mut self, session: BrokerSession) -> bool {
        let last_seen = self.last_seen.get_mut(&session.broker_id);
        let current = last_seen.filter(|last_seen| last_seen.epoch == session.epoch);
        current.is_some_and(|last_seen| !std::mem::replace(&mut last_seen.has_crashed, true))
    }

    /// Forgets the crashes if no broker is left to take over. Fencing would gain nothing then, and
    /// the cause may be a firewall in front of all brokers.
    pub fn dismiss_total_crash(&mut self, now: u64, brokers: &Brokers) {
        let is_serving = |id: &BrokerId| brokers.get(id).is_some_and(|broker| !broker.fenced);
        let mut all = self
            .last_seen
            .iter()
            .filter(|(id, _)| !is_quarantined(brokers, **id));
        if !all.any(|(id, last_seen)| is_serving(id) && !self.has_ended(now, last_seen)) {
            let serving = self.last_seen.iter_mut().filter(|(id, _)| is_serving(id));
            serving.for_each(|(_, last_seen)| last_seen.has_crashed = false);
        }
    }

    pub fn has_crashed(&self, broker: BrokerId) -> bool {
        self.last_seen.get(&broker).is_some_and(|it| it.has_crashed)
    }

    /// Returns the brokers whose heartbeats show that they are still starting, sorted by ID. A Kafka
    /// broker asks to stay fenced until it has recovered its logs.
    pub fn starting(&self, now: u64, runs: &Incarnations) -> Vec<BrokerId> {
        let starting = self.last_seen.iter().filter(|(id, last_seen)| {
            matches!(last_seen.intent, Some(Intent::Fence))
                && !runs.was_unfenced(**id)
                && !self.has_ended(now, last_seen)
        });
        starting.map(|(id, _)| *id).collect()
    }

    /// Whether a controlled shutdown is waiting for a replica to rejoin an ISR.
    pub fn is_shutdown_delayed(&self, now: u64) -> bool {
        (self.last_seen.values()).any(|it| it.delayed_until > Some(now))
    }

    fn has_ended(&self, now: u64, last_seen: &LastSeen) -> bool {
        let has_timed_out = now.saturating_sub(last_seen.at) >= self.timeout + last_seen.grace
            && last_seen.redial_until.is_none_or(|until| now >= until);
        last_seen.has_crashed || has_timed_out
    }

    /// Records a heartbeat and returns the response.
    ///
    /// # Errors
    /// Returns `BROKER_ID_NOT_REGISTERED` or `STALE_BROKER_EPOCH` if the broker must register
    /// again.
    pub fn heartbeat(
        &mut self,
        now: u64,
        brokers: &Brokers,
        heartbeat: &Heartbeat,
    ) -> Result<HeartbeatReply, Rejection> {
        let broker = find(brokers, heartbeat)?;
        let previous = self.last_seen.get(&broker.id);
        let deadline = previous.and_then(|it| it.delayed_until);
        // A replica that did not rejoin may not read the log either, and gets no second timeout.
        let began = previous.and_then(|it| it.shutdown_at);
        let began = began.or(deadline.map(|at| at - self.timeout));
        let delayed_until = (heartbeat.awaits_replica && broker.is_running())
            .then(|| deadline.unwrap_or(now + self.timeout));
        let heartbeat = &Heartbeat {
            want_shut_down: heartbeat.want_shut_down && delayed_until <= Some(now),
            ..*heartbeat
        };
        let last_seen = LastSeen {
            epoch: broker.epoch,
            at: now,
            read: heartbeat.metadata_index,
            shutdown_at: broker.shutdown_index.map(|_| began.unwrap_or(now)),
            delayed_until,
            intent: Some(heartbeat.intent()),
            has_crashed: false,
            redial_until: None,
            grace: grace(self.timeout, broker),
        };
        self.last_seen.insert(broker.id, last_seen);
        let is_caught_up = heartbeat
            .metadata_index
            .is_none_or(|index| index >= broker.registered_index);
        Ok(HeartbeatReply {
            epoch: broker.epoch,
            is_caught_up,
            is_fenced: broker.fenced,
            propose: proposal(broker, is_caught_up, heartbeat, || {
                self.may_stop(now, brokers, broker)
            }),
        })
    }

    /// Returns the epoch of the broker's current instance if its session should block this
    /// registration, even while that instance is fenced.
    ///
    /// A session ends with a timeout, a crash or a controlled shutdown. Until then, it blocks the
    /// instance that it replaced. It blocks new instances only while its heartbeats show that it is
    /// starting up; an instance that has been serving and then asks to be fenced releases its ID.
    pub fn blocking_epoch(
        &self,
        now: u64,
        runs: &Incarnations,
        register: &RegisterBroker,
    ) -> Option<BrokerEpoch> {
        let last_seen = self.last_seen.get(&register.broker_id)?;
        let blocks = match last_seen.intent {
            Some(Intent::ShutDown) => false,
            Some(Intent::Serve) => true,
            Some(Intent::Fence) if !runs.was_unfenced(register.broker_id) => true,
            Some(Intent::Fence) | None => runs.is_predecessor(register),
        };
        (blocks && !self.has_ended(now, last_seen)).then_some(last_seen.epoch)
    }

    /// Whether a broker in controlled shutdown can stop. It keeps serving until all active brokers
    /// have seen the new leaders, for at most one session timeout. It does not wait for a
    /// quarantined broker, which may be unable to read the log.
    fn may_stop(&self, now: u64, brokers: &Brokers, stopping: &Broker) -> bool {
        let last_seen = |broker: &Broker| self.last_seen.get(&broker.id);
        let has_read = |broker: &Broker| {
            let read = last_seen(broker).and_then(|last_seen| last_seen.read);
            read.is_none() || read >= stopping.shutdown_index
        };
        let began = last_seen(stopping).and_then(|last_seen| last_seen.shutdown_at);
        began.is_some_and(|began| now.saturating_sub(began) >= self.timeout)
            || brokers
                .values()
                .all(|broker| !broker.is_active() || has_read(broker))
    }

    /// Returns the unfenced brokers that have crashed or whose sessions have timed out, sorted by ID.
    ///
    /// If all the remaining brokers have missed heartbeats for two thirds of the timeout, none of
    /// them could take over. In that case the list is empty until the last session times out, so
    /// that all brokers are fenced together and their replicas stay in sync.
    pub fn overdue(&self, now: u64, brokers: &Brokers) -> Vec<BrokerSession> {
        let silence = |last_seen: &LastSeen| now.saturating_sub(last_seen.at);
        let session = |(id, last_seen): (&BrokerId, &LastSeen)| BrokerSession {
            broker_id: *id,
            epoch: last_seen.epoch,
        };
        let serving = self.last_seen.iter();
        let serving = serving.filter(|last_seen| serves(brokers, session(*last_seen)));
        let (ended, mut others): (Vec<_>, Vec<_>) =
            serving.partition(|(_, last_seen)| self.has_ended(now, last_seen));
        others.retain(|(id, _)| !is_quarantined(brokers, **id));
        let is_quiet =
            |(_, last_seen): &(_, &LastSeen)| silence(last_seen) >= self.timeout - self.timeout / 3;
        if !others.is_empty() && others.iter().all(is_quiet) {
            return Vec::new();
        }
        ended.into_iter().map(session).collect()
    }
}

/// A Kafka broker is spared for as long as KRaft may take to notice its expired session. Fencing it
/// sooner would lose `acks=1` records after a pause that is harmless on KRaft.
fn grace(timeout: u64, broker: &Broker) -> u64 {
    match broker.kafka {
        Some(_) => timeout.div_ceil(KRAFT_CHECKS_PER_TIMEOUT),
        None => 0,
    }
}

fn find<'a>(brokers: &'a Brokers, heartbeat: &Heartbeat) -> Result<&'a Broker, Rejection> {
    let id = heartbeat.broker_id;
    let broker = brokers.get(&id).ok_or_else(|| {
        let rule = "the broker is not registered; register it first";
        Rejection::new(RejectionCode::BrokerIdNotRegistered, "brokerId", id, rule)
    })?;
    match heartbeat.epoch.filter(|epoch| *epoch != broker.epoch) {
        None => Ok(broker),
        Some(epoch) => {
            let rule = format!("the broker's current epoch is {}", broker.epoch);
            let code = RejectionCode::StaleBrokerEpoch;
            Err(Rejection::new(code, "brokerEpoch", epoch, &rule))
        }
    }
}

fn proposal(
    broker: &Broker,
    is_caught_up: bool,
    heartbeat: &Heartbeat,
    may_stop: impl FnOnce() -> bool,
) -> Option<Command> {
    let session = BrokerSession {
        broker_id: broker.id,
        epoch: broker.epoch,
    };
    if !heartbeat.want_fence && !heartbeat.want_shut_down {
        return (!broker.is_running() && is_caught_up).then_some(Command::UnfenceBroker(session));
    }
    if !heartbeat.want_fence && broker.is_running() {
        return Some(Command::ShutDownBroker(session));
    }
    let is_due = !broker.fenced && (heartbeat.want_fence || may_stop());
    is_due.then_some(Command::FenceBroker(session))
}

/// Such a broker sends heartbeats, but is out of the ISRs and cannot take over from another.
fn is_quarantined(brokers: &Brokers, id: BrokerId) -> bool {
    brokers.get(&id).is_some_and(|it| it.is_quarantined())
}

/// Whether the session's epoch is current and the broker is unfenced.
fn serves(brokers: &Brokers, session: BrokerSession) -> bool {
    let broker = brokers.get(&session.broker_id);
    broker.is_some_and(|broker| broker.epoch == session.epoch && !broker.fenced)
}
