//! Graceful shutdown, and exit after a failure.

use dmq_raft::LogIndex;

use super::Driver;
use crate::{ExitReason, RequestError, Settings};

/// The shutdown phase of the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ShutdownPhase {
    Running,
    /// Still the controller. Proposals are deferred while leadership is transferred.
    Transferring {
        /// The tick at which deferred proposals are rejected and shutdown continues without a
        /// successor.
        until: u64,
        /// Any reason other than `Stopped` exits the process right after the transfer.
        reason: ExitReason,
    },
    /// Still responding to requests, so that clients can find the new controller.
    Draining {
        until: u64,
    },
    /// Waiting for the projector to write the remaining entries.
    Flushing {
        until: u64,
    },
    /// The process must exit in this turn.
    Failed(ExitReason),
    Finished,
}

/// The inputs to the phase transitions, sampled once per turn.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct View {
    now: u64,
    leads: bool,
    /// Whether another voter exists that is not shutting down.
    has_successor: bool,
    /// Whether requests are pending in the driver or the runtime.
    busy: bool,
    /// Whether the database has caught up or cannot make progress, and no snapshot is in progress.
    flushed: bool,
}

impl ShutdownPhase {
    /// Starts the shutdown. Once it has started, only a failure changes its course.
    fn begin(&mut self, reason: ExitReason, now: u64, leads: bool, settings: &Settings) {
        match self {
            Self::Running if leads => {
                let until = now + settings.defer_ticks;
                *self = Self::Transferring { until, reason };
            }
            Self::Transferring { reason: first, .. } if *first == ExitReason::Stopped => {
                *first = reason;
            }
            Self::Running | Self::Draining { .. } | Self::Flushing { .. }
                if reason != ExitReason::Stopped =>
            {
                *self = Self::Failed(reason);
            }
            Self::Running => {
                let until = now + settings.linger_ticks;
                *self = Self::Draining { until };
            }
            _ => {}
        }
    }

    /// Returns the next phase if the current one is complete.
    fn next(&self, view: View, settings: &Settings) -> Option<Self> {
        let now = view.now;
        match self {
            Self::Transferring { until, reason }
                if !view.leads || !view.has_successor || now >= *until =>
            {
                Some(match reason {
                    ExitReason::Stopped => Self::Draining {
                        until: now + settings.linger_ticks,
                    },
                    failure => Self::Failed(failure.clone()),
                })
            }
            Self::Draining { until } if !view.busy || now >= *until => Some(Self::Flushing {
                until: now + settings.flush_ticks,
            }),
            Self::Flushing { until } if view.flushed || now >= *until => Some(Self::Finished),
            _ => None,
        }
    }

    pub(super) fn has_begun(&self) -> bool {
        *self != Self::Running
    }

    pub(super) fn is_transferring(&self) -> bool {
        matches!(self, Self::Transferring { .. })
    }

    /// Whether proposals are still deferred rather than rejected.
    pub(super) fn defers(&self, now: u64) -> bool {
        matches!(self, Self::Transferring { until, .. } if now < *until)
    }
}

impl Driver {
    /// Handles SIGTERM. Further signals are ignored.
    pub(super) fn stop(&mut self) {
        if !self.shutdown.has_begun() {
            self.snapshots.begin_shutdown();
            self.end(ExitReason::Stopped);
        }
    }

    /// Starts shutting down. A controller transfers leadership first.
    pub(super) fn end(&mut self, reason: ExitReason) {
        let has_begun = self.shutdown.has_begun();
        let leads = self.core.leads();
        self.shutdown.begin(reason, self.now, leads, &self.settings);
        if !has_begun {
            self.resign();
        }
    }

    /// Advances through every shutdown phase that is complete.
    pub(super) fn advance_ending(&mut self) {
        if !self.shutdown.has_begun() {
            return;
        }
        let applied = self.image.applied().index;
        let view = View {
            now: self.now,
            leads: self.core.leads(),
            has_successor: self.core.has_successor(),
            busy: self.waiting() > 0 || !self.requests.is_drained,
            flushed: !self.snapshots.is_busy(self.now) && self.database.is_flushed(applied),
        };
        while let Some(next) = self.shutdown.next(view, &self.settings) {
            self.shutdown = next;
        }
        match self.shutdown.clone() {
            ShutdownPhase::Failed(reason) => self.exit(reason),
            ShutdownPhase::Finished => self.exit(ExitReason::Stopped),
            _ => {}
        }
    }

    /// Completes all pending requests and exits immediately.
    pub(super) fn exit(&mut self, reason: ExitReason) {
        let writes = self.requests.writes.drain();
        self.writes_decided(writes);
        self.respond_up_to(LogIndex(u64::MAX));
        for reply in self.snapshots.drain() {
            self.out.fail(reply, RequestError::Stopping);
        }
        let responses = &mut self.out.turn.responses;
        responses.extend(self.requests.reads.drain());
        responses.extend(self.bootstrap.drain());
        responses.extend(self.requests.changes.drain());
        self.release_admin_commands(true);
        let mut commands = std::mem::take(&mut self.requests.deferred);
        commands.append(&mut self.requests.arrived);
        self.reject_all(commands, &RequestError::Stopping);
        self.fail_transfers(&RequestError::Stopping);
        self.fail_heartbeats(&RequestError::Stopping);
        self.out.turn.exit.get_or_insert(reason);
        self.shutdown = ShutdownPhase::Finished;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings() -> Settings {
        Settings {
            defer_ticks: 5,
            linger_ticks: 30,
            flush_ticks: 50,
            ..Settings::for_test()
        }
    }

    fn next(shutdown: &ShutdownPhase, view: View) -> Option<ShutdownPhase> {
        shutdown.next(view, &settings())
    }

    /// Returns the state right after SIGTERM.
    fn stopped(now: u64, leads: bool) -> ShutdownPhase {
        let mut shutdown = ShutdownPhase::Running;
        shutdown.begin(ExitReason::Stopped, now, leads, &settings());
        shutdown
    }

    fn corrupt() -> ExitReason {
        ExitReason::Corrupt("the hash differs".into())
    }

    fn view(now: u64, leads: bool, busy: bool, flushed: bool) -> View {
        View {
            now,
            leads,
            has_successor: true,
            busy,
            flushed,
        }
    }

    #[test]
    fn controller_transfers_leadership_then_drains_and_flushes() {
        let shutdown = stopped(100, true);
        assert!(shutdown.defers(104) && !shutdown.defers(105));
        assert_eq!(next(&shutdown, view(101, true, true, false)), None);
        let shutdown = next(&shutdown, view(103, false, true, false)).unwrap();
        assert_eq!(shutdown, ShutdownPhase::Draining { until: 133 });
        let shutdown = next(&shutdown, view(110, false, false, false)).unwrap();
        assert_eq!(shutdown, ShutdownPhase::Flushing { until: 160 });
        assert_eq!(next(&shutdown, view(159, false, false, false)), None);
        let shutdown = next(&shutdown, view(111, false, false, true));
        assert_eq!(shutdown, Some(ShutdownPhase::Finished));
    }

    #[test]
    fn each_shutdown_phase_has_its_own_timeout() {
        let mut shutdown = stopped(0, true);
        let mut ends = Vec::new();
        for now in 0..200 {
            if let Some(next) = next(&shutdown, view(now, true, true, false)) {
                ends.push(now);
                shutdown = next;
            }
        }
        assert_eq!(shutdown, ShutdownPhase::Finished);
        assert_eq!(ends, vec![5, 35, 85]);
    }

    #[test]
    fn transfer_is_skipped_without_another_voter() {
        let alone = View {
            has_successor: false,
            ..view(1, true, true, true)
        };
        let next = next(&stopped(0, true), alone);
        assert_eq!(next, Some(ShutdownPhase::Draining { until: 31 }));
    }

    #[test]
    fn unresponsive_successor_delays_shutdown_by_one_timeout() {
        let shutdown = stopped(0, true);
        let idle = view(4, true, false, true);
        assert_eq!(next(&shutdown, idle), None);
        let late = View { now: 5, ..idle };
        let shutdown = next(&shutdown, late).unwrap();
        assert_eq!(shutdown, ShutdownPhase::Draining { until: 35 });
        let shutdown = next(&shutdown, late).unwrap();
        assert_eq!(shutdown, ShutdownPhase::Flushing { until: 55 });
        assert_eq!(next(&shutdown, late), Some(ShutdownPhase::Finished));
    }

    #[test]
    fn second_signal_does_not_restart_shutdown() {
        for leads in [true, false] {
            let mut shutdown = stopped(0, leads);
            shutdown.begin(ExitReason::Stopped, 20, false, &settings());
            assert_eq!(shutdown, stopped(0, leads));
        }
    }

    #[test]
    fn failed_node_exits_immediately_unless_it_must_transfer_leadership() {
        for mut shutdown in [ShutdownPhase::Running, stopped(0, false)] {
            shutdown.begin(corrupt(), 1, false, &settings());
            assert_eq!(shutdown, ShutdownPhase::Failed(corrupt()));
        }
        for mut shutdown in [ShutdownPhase::Running, stopped(1, true)] {
            shutdown.begin(corrupt(), 1, true, &settings());
            assert_eq!(next(&shutdown, view(2, true, false, true)), None);
            let next = next(&shutdown, view(3, false, true, false));
            assert_eq!(next, Some(ShutdownPhase::Failed(corrupt())));
        }
    }
}
