//! Tracks how far the database lags behind the image, and holds the responses that wait for it.

use std::collections::VecDeque;

use dmq_raft::LogIndex;

use super::Driver;
use super::lag::{Lag, Positions};
use crate::{Ack, AlarmKind, CommittedWrite, ProjectionHealth, ProjectionReport, Reply};

/// The projector's last reported state, and the responses waiting on it.
#[derive(Debug)]
pub(super) struct Database {
    /// The last index written to the database.
    index: LogIndex,
    health: ProjectionHealth,
    pub(super) lag: Lag,
    /// Responses to applied writes, in index order.
    waiting: VecDeque<WaitingResponse>,
    /// The maximum time a response is held.
    wait_ticks: u64,
}

#[derive(Debug)]
struct WaitingResponse {
    reply: Reply<CommittedWrite>,
    write: CommittedWrite,
    /// The tick at which the response is sent regardless of the database.
    until: u64,
}

impl Database {
    pub(super) fn new(wait_ticks: u64) -> Self {
        Self {
            index: LogIndex(0),
            health: ProjectionHealth::Down(None),
            lag: Lag::default(),
            waiting: VecDeque::new(),
            wait_ticks,
        }
    }

    pub(super) fn index(&self) -> LogIndex {
        self.index
    }

    pub(super) fn health(&self) -> &ProjectionHealth {
        &self.health
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Whether the database has reached `applied`, or cannot make progress.
    pub(super) fn is_flushed(&self, applied: LogIndex) -> bool {
        self.health != ProjectionHealth::Healthy || self.index >= applied
    }

    /// Updates the lag measurement and returns whether the database is keeping up.
    fn observe(&mut self, now: u64, applied: LogIndex) -> bool {
        let positions = Positions {
            applied,
            projected: self.index,
            healthy: self.health == ProjectionHealth::Healthy,
        };
        self.lag.observe(now, positions, self.wait_ticks);
        !self.lag.is_behind()
    }

    /// Whether responses wait for the database. They do not while it is unhealthy, or late and
    /// still catching up.
    fn is_waited_for(&self) -> bool {
        self.health == ProjectionHealth::Healthy && !self.lag.is_late()
    }

    fn hold(&mut self, reply: Reply<CommittedWrite>, write: CommittedWrite, now: u64) {
        let until = now + self.wait_ticks;
        self.waiting.push_back(WaitingResponse {
            reply,
            write,
            until,
        });
    }

    /// Pops the next response if its write is at or below `index`, or if it has timed out.
    fn next_response(
        &mut self,
        index: LogIndex,
        now: u64,
    ) -> Option<(Reply<CommittedWrite>, CommittedWrite)> {
        let first = self.waiting.front()?;
        let waits = first.write.id.index > index && now < first.until;
        if waits {
            return None;
        }
        let first = self.waiting.pop_front()?;
        Some((first.reply, first.write))
    }

    /// Whether the oldest held response has timed out.
    fn is_overdue(&self, now: u64) -> bool {
        let first = self.waiting.front();
        first.is_some_and(|first| first.write.id.index > self.index && now >= first.until)
    }
}

impl Driver {
    /// Handles the projector's report of the database position and health.
    pub(super) fn projection(&mut self, report: ProjectionReport) {
        let ProjectionReport { index, health } = report;
        let stopped = match &health {
            ProjectionHealth::Stopped(reason) => Some(reason.clone()),
            _ => None,
        };
        self.out.alarm(AlarmKind::ProjectionStopped, stopped);
        (self.database.index, self.database.health) = (index, health);
        self.watch_database();
        self.respond_to_projected();
    }

    /// Measures the lag against the entries that are both applied and locally durable, because the
    /// database receives no others.
    pub(super) fn watch_database(&mut self) {
        let goal = self.image.applied().index.min(self.log.durable());
        let keeps_up = self.database.observe(self.now, goal);
        self.reports.record_projection(keeps_up);
    }

    /// Whether the database has been lagging or unhealthy for a sustained period.
    pub(super) fn database_lags(&self) -> bool {
        let lag = &self.database.lag;
        lag.is_behind_for(self.now, self.settings.lag_ticks)
    }

    /// Responds now, or once the database has the write. Rejections change nothing, so they never
    /// wait.
    pub(super) fn write_applied(
        &mut self,
        reply: Reply<CommittedWrite>,
        ack: Ack,
        write: CommittedWrite,
    ) {
        let waits = ack == Ack::Projected
            && write.outcome.is_ok()
            && self.waits_for_database()
            && write.id.index > self.database.index;
        if waits {
            self.database.hold(reply, write, self.now);
        } else {
            self.respond_to_write(reply, write);
        }
    }

    fn respond_to_write(&mut self, reply: Reply<CommittedWrite>, mut write: CommittedWrite) {
        write.projected = self.database.index;
        self.out.response(reply, Ok(write));
    }

    /// Whether to hold responses. The database only receives locally durable entries, so with a
    /// slow log disk every response would be delayed.
    fn waits_for_database(&self) -> bool {
        self.database.is_waited_for() && !self.log.disk.is_slow(self.now)
    }

    /// Responds to the writes that have reached the database. If a response times out or the
    /// database is down, all held responses are released: the database never turns a committed
    /// write into an error.
    pub(super) fn respond_to_projected(&mut self) {
        if self.database.is_overdue(self.now) {
            self.database.lag.missed(self.now);
        }
        if self.waits_for_database() {
            self.respond_up_to(self.database.index);
        } else {
            self.respond_up_to(LogIndex(u64::MAX));
        }
    }

    /// Responds to all writes up to `index`, and to those that have timed out.
    pub(super) fn respond_up_to(&mut self, index: LogIndex) {
        while let Some((reply, write)) = self.database.next_response(index, self.now) {
            self.respond_to_write(reply, write);
        }
    }
}
