//! Controller-only work: fencing and unfencing brokers, and reaching a supported feature level.

use std::time::Duration;

use dmq_metadata::{
    BrokerId, BrokerSession, Command, Envelope, FeatureLevel, LogTime, Principal, RequestId, floor,
};
use dmq_raft::Term;

use super::Driver;
use super::image::ImageState;
use super::sessions::Sessions;
use crate::{RequestError, ticks};

/// How long fencing waits after a crash, so that brokers that crash together are fenced together.
const CRASH_WINDOW: Duration = Duration::from_millis(100);

/// This member's responsibilities in the current term.
#[derive(Debug)]
pub(super) enum ControllerState {
    Follower,
    /// Dropped when leadership is lost, so that each term starts with fresh state.
    Active(Box<ActiveController>),
}

/// The controller's state for one term.
#[derive(Debug)]
pub(super) struct ActiveController {
    /// Whether an entry of this term has been applied, so that the image includes all earlier
    /// terms.
    is_confirmed: bool,
    level_proposed: bool,
    pub(super) sessions: Sessions,
}

impl ActiveController {
    /// Records that an entry of this term has been applied.
    pub(super) fn confirm(&mut self, image: &ImageState, redial_ticks: u64) {
        if !std::mem::replace(&mut self.is_confirmed, true) {
            self.sessions.take_over(image, redial_ticks);
        }
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Allows the controller's own commands to be proposed again after they failed to be appended.
    pub(super) fn retry(&mut self) {
        self.level_proposed = false;
    }
}

impl Driver {
    pub(super) fn on_elected(&mut self) {
        self.out.counters.elected += 1;
        self.image.clock.restart(self.now);
        self.end_transfer();
        self.controller = ControllerState::Active(Box::new(ActiveController {
            is_confirmed: false,
            level_proposed: false,
            sessions: Sessions::new(self.settings.session_ticks, self.image.brokers()),
        }));
    }

    /// Cleans up after this member loses leadership of `term`.
    pub(super) fn on_leadership_lost(&mut self, term: Term) {
        self.controller = ControllerState::Follower;
        self.pacing.leadership_lost();
        self.requests.writes.orphan(self.now, term);
        let until = self.now + self.settings.undecided_ticks;
        self.requests.changes.orphan(until);
        self.snapshots.resends.forget();
        let cooldown = self.settings.transfer_cooldown_ticks;
        self.transfer.limits.leadership_lost(self.now, cooldown);
    }

    /// Expires broker sessions, unless the image is far behind and may be missing new
    /// registrations, or heartbeats may have arrived that the driver has not seen.
    pub(super) fn tick_sessions(&mut self) {
        self.watch_missing_brokers();
        let is_paused = self.is_leadership_frozen() || self.awaits_first_broker();
        if let ControllerState::Active(active) = &mut self.controller
            && active.is_confirmed
            && !self.image.backlog.is_long(self.now)
            && !self.requests.heartbeats.delayed
        {
            let expired = active.sessions.tick(self.image.brokers(), is_paused);
            self.out.counters.sessions_timed_out += expired;
        }
    }

    /// Ends the broker's session, unless leadership is frozen. Brokers that were stopped during a
    /// hold must time out together after it.
    pub(super) fn broker_crashed(&mut self, session: BrokerSession) {
        if !self.is_leadership_frozen()
            && let ControllerState::Active(active) = &mut self.controller
        {
            let window = ticks(self.settings.tick, CRASH_WINDOW);
            active.sessions.crash(session, window);
        }
    }

    pub(super) fn starting_brokers(&self) -> Vec<BrokerId> {
        match &self.controller {
            ControllerState::Active(active) => active.sessions.starting(&self.image),
            ControllerState::Follower => Vec::new(),
        }
    }

    pub(super) fn is_shutdown_delayed(&self) -> bool {
        matches!(&self.controller, ControllerState::Active(it) if it.sessions.is_shutdown_delayed())
    }

    /// Returns the commands that the controller proposes on its own. None is returned again while
    /// it is in flight.
    pub(super) fn own_commands(&mut self) -> Vec<Command> {
        let is_frozen = self.is_leadership_frozen();
        let ControllerState::Active(active) = &mut self.controller else {
            return Vec::new();
        };
        if !active.is_confirmed || self.image.is_stopped() {
            return Vec::new();
        }
        let level = self.image.feature_level();
        if level >= FeatureLevel::MIN && !is_frozen {
            return active.sessions.take_due(&self.image);
        }
        if level >= FeatureLevel::MIN || active.level_proposed {
            return Vec::new();
        }
        let commands = if level == FeatureLevel::ZERO {
            let common = self.reports.common_level(self.core.configuration());
            let initial = common.map(|common| common.max(FeatureLevel::MIN));
            Vec::from_iter(initial.map(Command::SetFeatureLevel))
        } else {
            floor::raise(level, self.image.brokers())
        };
        active.level_proposed = !commands.is_empty();
        commands
    }

    /// Wraps one of the controller's own commands. The seed only needs to vary between commands.
    pub(super) fn own_envelope(&self, command: Command) -> Envelope {
        let evidence = match &self.controller {
            ControllerState::Active(active) => active.sessions.evidence(&command),
            ControllerState::Follower => Vec::new(),
        };
        Envelope {
            request_id: RequestId::default(),
            principal: Principal::controller(),
            idempotency: None,
            log_time: LogTime::default(),
            wall_clock: self.wall_clock,
            seed: self.core.term().0.rotate_left(32) ^ self.now,
            is_admin: false,
            state_budget: None,
            evidence,
            command,
        }
    }
}

pub(super) fn cannot_apply() -> RequestError {
    let text = "this controller cannot apply the log: its version does not support the next entry";
    RequestError::Unavailable(text.into())
}
