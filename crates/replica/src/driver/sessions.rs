//! Broker sessions on the controller. Sessions are kept in memory; only the commands that fence and
//! unfence brokers are written to the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_metadata::events::{EventSubject, Evidence};
use dmq_metadata::liveness::{self, HeartbeatReply};
use dmq_metadata::{
    Broker, BrokerEpoch, BrokerId, BrokerSession, Brokers, Command, RegisterBroker,
};
use dmq_raft::LogIndex;

use super::image::ImageState;
use super::presumed_dead::PresumedDead;
use crate::{FenceReason, Heartbeat, RequestError};

/// Maximum number of sessions per command, so that the command fits in one entry.
const SESSIONS_PER_COMMAND_MAX: usize = 10_000;

/// All broker sessions during one controller term.
#[derive(Clone, Debug)]
pub(super) struct Sessions {
    alive: liveness::Sessions,
    /// Counts the ticks in which the image was up to date and heartbeats got through. Only those
    /// count towards session timeouts.
    clock: u64,
    /// The next command for each broker, triggered by its last heartbeat or by a timeout.
    due: BTreeMap<BrokerId, Command>,
    /// The index of the controller's last own command. Further commands wait until it is applied.
    proposed: LogIndex,
    /// The brokers changed by the commands up to `proposed`. Their rows in the image are stale.
    in_flight: BTreeSet<BrokerId>,
    /// The sessions that were overdue at the last tick.
    silent: BTreeSet<BrokerSession>,
    /// No session is overdue before this tick, because further crashes may be reported.
    gathering_until: u64,
    /// Whether a registered broker has sent a heartbeat, or tried to register again.
    was_reached: bool,
    /// The reason for the latest decision to fence each broker.
    reasons: BTreeMap<BrokerSession, FenceReason>,
    presumed_dead: PresumedDead,
}

impl Sessions {
    /// Gives every broker a fresh session, which expires after `timeout` ticks without a heartbeat.
    pub(super) fn new(timeout: u64, brokers: &Brokers) -> Self {
        Self {
            alive: liveness::Sessions::new(timeout, 0, brokers),
            clock: 0,
            due: BTreeMap::new(),
            proposed: LogIndex(0),
            in_flight: BTreeSet::new(),
            silent: BTreeSet::new(),
            gathering_until: 0,
            was_reached: false,
            reasons: BTreeMap::new(),
            presumed_dead: PresumedDead::default(),
        }
    }

    /// Takes over the brokers of earlier terms, once the image has them all. The log does not record
    /// why a broker was fenced, so any fenced one may have crashed.
    pub(super) fn take_over(&mut self, image: &ImageState, redial_ticks: u64) {
        self.alive
            .allow_redial(self.clock + redial_ticks, image.brokers());
        for broker in image.brokers().values() {
            self.presumed_dead.add(broker, image.applied().index);
        }
    }

    /// Updates the sessions after a broker has changed, given all brokers before and after. Returns
    /// those that this controller has thereby fenced.
    pub(super) fn observe(
        &mut self,
        before: &Brokers,
        after: &Brokers,
        applied: LogIndex,
    ) -> Vec<(BrokerSession, FenceReason)> {
        self.alive.observe(self.clock, after);
        let is_fenced = |brokers, session: &_| registered(brokers, session).map(|it| it.fenced);
        let reasons = &mut self.reasons;
        reasons.retain(|session, _| is_fenced(after, session).is_some());
        let fenced = reasons.iter().filter(|(session, _)| {
            (is_fenced(before, session), is_fenced(after, session)) == (Some(false), Some(true))
        });
        let fenced: Vec<_> = fenced
            .map(|(session, reason)| (*session, *reason))
            .collect();
        self.presumed_dead.observe(after);
        for (session, reason) in &fenced {
            if *reason == FenceReason::Crashed
                && let Some(broker) = registered(after, session)
            {
                // A late heartbeat may have renewed the session while the command was in flight.
                self.alive.crash(*session);
                self.presumed_dead.add(broker, applied);
            }
        }
        fenced
    }

    /// Returns why each broker is fenced, if the command fences any.
    pub(super) fn evidence(&self, command: &Command) -> Vec<Evidence> {
        let sessions = match command {
            Command::FenceBroker(session) => std::slice::from_ref(session),
            Command::FenceBrokers(sessions) => sessions,
            _ => &[],
        };
        let evidence = |session: &BrokerSession| {
            Some(Evidence {
                subject: EventSubject::broker(session.broker_id),
                text: self.reasons.get(session)?.name().to_owned(),
            })
        };
        sessions.iter().filter_map(evidence).collect()
    }

    pub(super) fn starting(&self, image: &ImageState) -> Vec<BrokerId> {
        self.alive.starting(self.clock, &image.runs)
    }

    pub(super) fn is_shutdown_delayed(&self) -> bool {
        self.alive.is_shutdown_delayed(self.clock)
    }

    /// Ends a session. Its broker is fenced once no crash has been reported for `window` ticks.
    pub(super) fn crash(&mut self, session: BrokerSession, window: u64) {
        if self.alive.crash(session) {
            self.gathering_until = self.clock + window;
        }
    }

    /// Returns for how many ticks brokers have been able to reach this controller.
    pub(super) fn age(&self) -> u64 {
        self.clock
    }

    pub(super) fn was_reached(&self) -> bool {
        self.was_reached
    }

    /// Renews the broker's session. Returns `None` while a command for the broker is due or in
    /// flight; the caller passes the heartbeat again after [`Self::settle`]. While leadership is
    /// frozen, no command becomes due. A stray is fenced as if it had asked to be.
    pub(super) fn heartbeat(
        &mut self,
        heartbeat: &Heartbeat,
        image: &ImageState,
        is_frozen: bool,
        is_stray: bool,
    ) -> Result<Option<HeartbeatReply>, RequestError> {
        let reason = match (heartbeat.want_shut_down, is_stray) {
            (true, _) => FenceReason::ControlledShutdown,
            (false, true) => FenceReason::Held,
            (false, false) => FenceReason::Requested,
        };
        let (broker, brokers) = (heartbeat.broker_id, image.brokers());
        let heartbeat = Heartbeat {
            want_fence: heartbeat.want_fence || is_stray,
            ..*heartbeat
        };
        // It must not renew the session either, which would lock out the restarted broker.
        if let Some(row) = brokers.get(&broker)
            && self.presumed_dead.is_late(row, &heartbeat)
        {
            self.was_reached = true;
            let reply = HeartbeatReply {
                epoch: row.epoch,
                is_caught_up: false,
                is_fenced: true,
                propose: None,
            };
            return Ok((!self.in_flight.contains(&broker)).then_some(reply));
        }
        let reply = self.alive.heartbeat(self.clock, brokers, &heartbeat);
        let mut reply = reply.map_err(RequestError::Rejected)?;
        self.was_reached = true;
        self.due.remove(&broker);
        if self.in_flight.contains(&broker) {
            return Ok(None);
        }
        let Some(command) = reply.propose.take().filter(|_| !is_frozen) else {
            return Ok(Some(reply));
        };
        if let Command::FenceBroker(session) = command {
            self.reasons.insert(session, reason);
        }
        self.due.insert(broker, command);
        Ok(None)
    }

    /// Returns whether every proposed command has been applied, and if so clears the in-flight set.
    pub(super) fn settle(&mut self, applied: LogIndex) -> bool {
        let is_settled = applied >= self.proposed;
        if is_settled {
            self.in_flight.clear();
        }
        is_settled
    }

    /// Stamps a registration with the sessions that it must not replace. These include any session
    /// that is not in the image yet, so the second of two racing registrations is rejected.
    pub(super) fn stamp(&mut self, register: &mut RegisterBroker, image: &ImageState) {
        let blocking = self.alive.blocking_epoch(self.clock, &image.runs, register);
        let current = image.brokers().get(&register.broker_id);
        // A restarted broker cannot send a heartbeat until its old session has expired.
        let is_ours = (register.cluster_id.iter()).all(|id| *id == image.cluster_id);
        if current.is_some() && is_ours {
            self.was_reached = true;
            self.alive.end_grace(register.broker_id);
        }
        // An imported epoch may be above every index, and its successor then takes the next one.
        let successor = current.map_or(0, |broker| broker.epoch.0.saturating_add(1));
        let unapplied = BrokerEpoch(image.applied().index.next().0.max(successor));
        register.live_from_epoch = Some(blocking.unwrap_or(unapplied));
    }

    /// Advances the session clock and schedules fencing for the sessions that have ended. Returns
    /// the number that have newly timed out. None ends while they are paused.
    pub(super) fn tick(&mut self, brokers: &Brokers, is_paused: bool) -> u64 {
        self.clock += 1;
        if is_paused {
            self.alive.extend(self.clock, brokers);
            self.due.clear();
        }
        if self.clock < self.gathering_until {
            return 0;
        }
        self.alive.dismiss_total_crash(self.clock, brokers);
        let silent = BTreeSet::from_iter(self.alive.overdue(self.clock, brokers));
        let command = |session: &BrokerSession| (session.broker_id, Command::FenceBroker(*session));
        self.due.extend(silent.iter().map(command));
        let mut timed_out = 0;
        for session in silent.difference(&self.silent) {
            let reason = if self.alive.has_crashed(session.broker_id) {
                FenceReason::Crashed
            } else {
                timed_out += 1;
                FenceReason::SessionTimeout
            };
            self.reasons.insert(*session, reason);
        }
        self.silent = silent;
        timed_out
    }

    /// Returns the commands to propose now. Returns nothing until the earlier ones are applied;
    /// whatever is due by then is batched, so that each partition changes only once.
    pub(super) fn take_due(&mut self, image: &ImageState) -> Vec<Command> {
        if image.applied().index < self.proposed {
            return Vec::new();
        }
        let mut commands = Vec::new();
        while commands.len() < SESSIONS_PER_COMMAND_MAX
            && let Some((broker, command)) = self.due.pop_first()
        {
            if is_needed(&command, image.brokers()) {
                self.in_flight.insert(broker);
                commands.push(command);
            }
        }
        merge_commands(commands)
    }

    /// Records that one of the controller's own commands was appended at `index`.
    pub(super) fn proposed(&mut self, index: LogIndex) {
        self.proposed = index;
    }
}

fn registered<'a>(brokers: &'a Brokers, session: &BrokerSession) -> Option<&'a Arc<Broker>> {
    let broker = brokers.get(&session.broker_id);
    broker.filter(|broker| broker.epoch == session.epoch)
}

/// Whether the command would change the broker.
fn is_needed(command: &Command, brokers: &Brokers) -> bool {
    let registered = |session| registered(brokers, session);
    match command {
        Command::FenceBroker(session) => registered(session).is_some_and(|broker| !broker.fenced),
        Command::UnfenceBroker(session) => {
            registered(session).is_some_and(|broker| !broker.is_running())
        }
        Command::ShutDownBroker(session) => {
            registered(session).is_some_and(|broker| broker.is_running())
        }
        _ => false,
    }
}

/// Merges all fences into one command and all unfences into another. Controlled shutdowns stay
/// separate.
fn merge_commands(commands: Vec<Command>) -> Vec<Command> {
    let (mut ended, mut begun, mut shutdowns) = (Vec::new(), Vec::new(), Vec::new());
    for command in commands {
        match command {
            Command::FenceBroker(session) => ended.push(session),
            Command::UnfenceBroker(session) => begun.push(session),
            shutdown => shutdowns.push(shutdown),
        }
    }
    let ended = match ended.as_slice() {
        [] => None,
        [session] => Some(Command::FenceBroker(*session)),
        _ => Some(Command::FenceBrokers(ended)),
    };
    let begun = match begun.as_slice() {
        [] => None,
        [session] => Some(Command::UnfenceBroker(*session)),
        _ => Some(Command::UnfenceBrokers(begun)),
    };
    ended.into_iter().chain(begun).chain(shutdowns).collect()
}
