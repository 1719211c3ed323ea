//! The driver thread. Each turn drains the queue and dispatches the outputs. It never performs I/O,
//! applies entries or runs SQL.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use dmq_raft::{LogIndex, MemberId};
use dmq_replica::{
    ApplierInput, Driver, DriverInput, DriverOutput, HeldImage, LogInput, PeerMessage, Response,
};
use tokio::sync::watch;

use super::commit_times::CommitTimes;
use super::outputs::{self, OutputPorts};
use super::{CATCH_UP_TICKS_DIVISOR, TURN_INPUTS_MAX, Threads};
use crate::config::TICK;
use crate::exit::Failure;
use crate::queue::{Receiver, Sender};

/// Destinations of the driver's outputs. None of them blocks.
pub struct DriverPorts {
    pub log: Sender<LogInput>,
    pub applier: Sender<ApplierInput>,
    pub snapshots: Sender<HeldImage>,
    /// Publishes the highest durable log index to the projector.
    pub durable: watch::Sender<LogIndex>,
    /// Handles all other outputs.
    pub outputs: OutputPorts,
    pub beat: Arc<LastProgress>,
}

/// Records when a thread last made progress, for `/livez`.
#[derive(Debug)]
pub struct LastProgress {
    started: Instant,
    last_ms: AtomicU64,
}

impl Default for LastProgress {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            last_ms: AtomicU64::new(0),
        }
    }
}

impl LastProgress {
    /// Records progress.
    pub fn touch(&self) {
        let now = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.last_ms.store(now, Ordering::Relaxed);
    }

    /// Returns the time since progress was last recorded.
    pub fn age(&self) -> Duration {
        let last = Duration::from_millis(self.last_ms.load(Ordering::Relaxed));
        self.started.elapsed().saturating_sub(last)
    }
}

/// Starts the driver thread, which reads its inputs from `inbox`.
pub fn spawn(
    threads: &mut Threads,
    driver: Driver,
    inbox: Receiver<DriverInput>,
    ports: DriverPorts,
    election_timeout: Duration,
) -> Result<(), Failure> {
    let ticks = dmq_replica::ticks(TICK, election_timeout);
    let clock = Clock {
        next: Instant::now() + TICK,
        catch_up_ticks_max: u32::try_from(ticks).unwrap_or(u32::MAX) / CATCH_UP_TICKS_DIVISOR,
    };
    let queue = ports.outputs.driver.clone();
    let thread = DriverThread {
        driver,
        ports,
        clock,
        commit_times: CommitTimes::default(),
        exiting: false,
    };
    let run = move || thread.run(&inbox);
    threads.start("driver", move || queue.close(), run)
}

struct DriverThread {
    driver: Driver,
    ports: DriverPorts,
    clock: Clock,
    commit_times: CommitTimes,
    /// Set once the driver has requested an exit.
    exiting: bool,
}

impl DriverThread {
    /// Runs until the driver exits or the queue is closed.
    fn run(mut self, inbox: &Receiver<DriverInput>) {
        let mut batch = Vec::new();
        while !self.exiting {
            let idle_since = Instant::now();
            if !inbox.drain_some_until(&mut batch, TURN_INPUTS_MAX, Some(self.clock.next)) {
                return;
            }
            let began = Instant::now();
            if let Some(wait) = inbox.longest_wait() {
                let queue = &self.ports.outputs.metrics.raft.queue;
                queue.observe(wait.as_secs_f64());
            }
            self.turn(&mut batch);
            let is_gathering = self.driver.pacing().groups_in_flight > 0;
            inbox.sleep_through(is_gathering.then_some(is_command));
            let (waited, worked) = (began.duration_since(idle_since), began.elapsed());
            self.ports.outputs.metrics.raft.observe_turn(waited, worked);
        }
    }

    /// Runs one turn. Queued inputs are processed before ticks, because they arrived earlier.
    fn turn(&mut self, batch: &mut Vec<DriverInput>) {
        let ticks = self.clock.elapsed();
        let ticking = (0..ticks).map(|_| DriverInput::Tick);
        self.driver.set_wall_clock(crate::ids::now());
        let output = self.driver.turn(&mut batch.drain(..).chain(ticking));
        self.dispatch(output, ticks);
        self.ports.beat.touch();
    }

    /// Dispatches the outputs in the order of the fields of `DriverOutput`.
    fn dispatch(&mut self, output: DriverOutput, ticks: u32) {
        self.write(output.log, ticks);
        if let Some(index) = output.durable {
            self.ports.durable.send_replace(index);
        }
        for (to, message) in output.send {
            self.send(to, message);
        }
        for message in output.send_snapshots {
            self.ports.outputs.send_snapshot(message);
        }
        self.observe_commits();
        let ports = &self.ports;
        if !output.applier.is_empty() {
            ports.applier.push_all_always(output.applier);
        }
        if let Some(image) = output.write_snapshot {
            ports.snapshots.push_always(image);
        }
        for digest in output.pins {
            ports.outputs.pin(digest);
        }
        for (to, digest) in output.request_pins {
            ports.outputs.request_pin(to, digest);
        }
        if let Some(reason) = output.superseded {
            ports.outputs.mark_superseded(reason);
        }
        output.alarms.into_iter().for_each(outputs::log_alarm);
        output.fenced.into_iter().for_each(outputs::log_fencing);
        if let Some(event) = &output.event {
            ports.outputs.event(event);
        }
        if output.status {
            self.ports.outputs.status(self.driver.status());
        }
        output.responses.into_iter().for_each(Response::deliver);
        if let Some(reason) = output.exit {
            self.exiting = true;
            self.ports.outputs.exit(reason);
        }
    }

    fn write(&mut self, mut log: Vec<LogInput>, ticks: u32) {
        let now = Instant::now();
        for input in &log {
            if let LogInput::Persist(persist) = input {
                self.commit_times.submitted(persist, now);
            }
        }
        log.extend(idle_tick(ticks, &self.ports.log));
        if !log.is_empty() {
            self.ports.log.push_all_always(log);
        }
    }

    fn observe_commits(&mut self) {
        let (index, now) = (self.driver.commit_index(), Instant::now());
        for took in self.commit_times.committed(index, now) {
            let commit = &self.ports.outputs.metrics.raft.commit;
            commit.observe(took.as_secs_f64());
        }
    }

    /// Sends a message to a peer. If its outbox overflows, the peer is marked unreachable in the
    /// next turn, unless the message was only a member report.
    fn send(&self, to: MemberId, message: PeerMessage) {
        let may_be_lost = matches!(message, PeerMessage::Report(_));
        if !self.ports.outputs.send(to, message) && !may_be_lost {
            let unreachable = DriverInput::Unreachable(to);
            self.ports.outputs.driver.push_always(unreachable);
        }
    }
}

const fn is_command(input: &DriverInput) -> bool {
    matches!(input, DriverInput::Propose(..))
}

/// Returns a tick for the log writer, which uses ticks to measure idle time. Returns `None` if its
/// queue is not empty: it is not idle then, and ticks would pile up while the disk hangs.
fn idle_tick(ticks: u32, log: &Sender<LogInput>) -> Option<LogInput> {
    (ticks > 0 && log.is_empty()).then_some(LogInput::Tick)
}

/// Converts elapsed time into ticks.
struct Clock {
    next: Instant,
    /// Maximum number of missed ticks to deliver in one turn after a pause.
    catch_up_ticks_max: u32,
}

impl Clock {
    fn elapsed(&mut self) -> u32 {
        let now = Instant::now();
        let Some(late) = now.checked_duration_since(self.next) else {
            return 0;
        };
        let ticks = 1 + u32::try_from(late.as_nanos() / TICK.as_nanos()).unwrap_or(u32::MAX - 1);
        if ticks > self.catch_up_ticks_max {
            self.next = now + TICK;
            return self.catch_up_ticks_max.max(1);
        }
        self.next += TICK * ticks;
        ticks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue;

    #[test]
    fn ticks_do_not_pile_up_while_the_log_writer_hangs() {
        let (log, inbox) = queue::bounded(1);
        for _ in 0..1_000 {
            log.push_all_always(idle_tick(1, &log));
        }
        assert_eq!(log.len(), 1);
        drop(inbox);
    }
}
