//! The database as the driver knows it: how far it is behind the image, and the answers that wait for it.

use std::collections::VecDeque;

use dmq_raft::LogIndex;

use super::Driver;
use super::lag::{Lag, Places};
use crate::{Ack, AlarmKind, CommittedWrite, ProjectionHealth, ProjectionReport, Reply};

/// What the projector last told, and what waits for it.
#[derive(Debug)]
pub(super) struct Database {
    /// Up to here it has everything.
    index: LogIndex,
    health: ProjectionHealth,
    pub(super) lag: Lag,
    /// Answers to applied writes, in the order of their index.
    waiting: VecDeque<Waiting>,
    /// The longest wait, in ticks.
    wait_ticks: u64,
}

#[derive(Debug)]
struct Waiting {
    reply: Reply<CommittedWrite>,
    write: CommittedWrite,
    /// When the answer leaves without the database, in ticks.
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

    /// How many answers wait.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Whether it has everything up to this index, or cannot go on.
    pub(super) fn is_flushed(&self, applied: LogIndex) -> bool {
        self.health != ProjectionHealth::Healthy || self.index >= applied
    }

    /// Measures how far it is behind. Returns whether it keeps up.
    fn observe(&mut self, now: u64, applied: LogIndex) -> bool {
        let places = Places {
            applied,
            projected: self.index,
            healthy: self.health == ProjectionHealth::Healthy,
        };
        self.lag.observe(now, places, self.wait_ticks);
        !self.lag.is_behind()
    }

    /// Answers do not wait for a database that is down, nor for one that was late and has not caught up since.
    fn is_waited_for(&self) -> bool {
        self.health == ProjectionHealth::Healthy && !self.lag.is_late()
    }

    fn hold(&mut self, reply: Reply<CommittedWrite>, write: CommittedWrite, now: u64) {
        let until = now + self.wait_ticks;
        self.waiting.push_back(Waiting {
            reply,
            write,
            until,
        });
    }

    /// The next answer whose write is in the database at `index`, or whose time is over.
    fn next_answer(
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

    /// Whether the first answer has waited too long.
    fn is_overdue(&self, now: u64) -> bool {
        let first = self.waiting.front();
        first.is_some_and(|first| first.write.id.index > self.index && now >= first.until)
    }
}

impl Driver {
    /// The projector tells where the database is, and how.
    pub(super) fn projection(&mut self, report: ProjectionReport) {
        let ProjectionReport { index, health } = report;
        let stopped = match &health {
            ProjectionHealth::Stopped(reason) => Some(reason.clone()),
            _ => None,
        };
        self.out.alarm(AlarmKind::ProjectionStopped, stopped);
        (self.database.index, self.database.health) = (index, health);
        self.watch_database();
        self.answer_projected();
    }

    /// Measures how far the database is behind what it may have: it gets nothing before the log has it here.
    pub(super) fn watch_database(&mut self) {
        let goal = self.image.applied().index.min(self.log.durable());
        let keeps_up = self.database.observe(self.now, goal);
        self.reports.note_projection(keeps_up);
    }

    /// Whether the database has not kept up for a while, for whatever reason.
    pub(super) fn database_lags(&self) -> bool {
        let lag = &self.database.lag;
        lag.is_behind_for(self.now, self.settings.lag_ticks)
    }

    /// Answers now, or when the database has the write. A rejection changed nothing, so it never waits.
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
            self.answer_write(reply, write);
        }
    }

    fn answer_write(&mut self, reply: Reply<CommittedWrite>, mut write: CommittedWrite) {
        write.projected = self.database.index;
        self.out.answer(reply, Ok(write));
    }

    /// The database gets only what is durable here. So while the disk of the log is slow, every answer would wait.
    fn waits_for_database(&self) -> bool {
        self.database.is_waited_for() && !self.log.disk.is_slow(self.now)
    }

    /// Answers what the database has. Once an answer has waited long enough, or the database is down, all answers
    /// leave: a database never turns a committed write into an error.
    pub(super) fn answer_projected(&mut self) {
        if self.database.is_overdue(self.now) {
            self.database.lag.missed(self.now);
        }
        if self.waits_for_database() {
            self.answer_up_to(self.database.index);
        } else {
            self.answer_up_to(LogIndex(u64::MAX));
        }
    }

    /// Answers all writes up to this index, and those whose time is over.
    pub(super) fn answer_up_to(&mut self, index: LogIndex) {
        while let Some((reply, write)) = self.database.next_answer(index, self.now) {
            self.answer_write(reply, write);
        }
    }
}
